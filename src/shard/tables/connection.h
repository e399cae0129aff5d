/* connection.h: an engine, and the account of its memory. Loop thread only.
 *
 * An engine passes from client to client, and a transaction can outlive its lane. Each engine is therefore a holder of
 * its own (base/holders.h), which belongs to the tenant or user that it serves, and whose end is that of its
 * transaction. While it serves nobody, it counts for the node. */
#ifndef HF_TABLES_CONNECTION_H
#define HF_TABLES_CONNECTION_H

#include "base/holders.h"
#include "base/worker.h"
#include "dispatch/dispatch.h"
#include "engine/engine.h"

#define HF_THREAD_SQL_CLOSE "hf-sql-close"

#define HF_SQL_ENDED_FOR_MEMORY                                                                                        \
    "the transaction was rolled back because the memory of the node is short, and its user held the most"

struct hf_sql_connection {
    struct hf_engine *engine;
    struct hf_holder holder; /* if it is ended, the transaction must be rolled back */
    uint32_t payer;          /* of all jobs that use the engine */
    uint64_t owner;          /* hf_tenants_account */
    bool awaits_client;      /* it has a transaction and no request */
    uint64_t idle_bytes;     /* that count for the node */
    struct hf_job closing;
};

/* `holders` may be NULL, and the connection then seems to have no memory. */
struct hf_sql_connection *hf_sql_connection_new(struct hf_env *env, struct hf_holders *holders, const char *temp_dir,
                                                bool is_writer);
/* From now on, it works for this user, or for nobody. */
void hf_sql_connection_serve(struct hf_sql_connection *c, const struct hf_rights_user *user);
void hf_sql_connection_rest(struct hf_sql_connection *c);
/* The engine is freed on the worker, because it may have temporary files. */
void hf_sql_connection_close(struct hf_sql_connection *c, struct hf_env *env, struct hf_worker *closer);

#endif
