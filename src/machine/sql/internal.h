/* internal.h: what the files of this folder share. */
#ifndef HF_SQL_INTERNAL_H
#define HF_SQL_INTERNAL_H

#include "sql/realm.h"
#include "sql/sql.h"

/* apply.c. Reads the payload of HF_OP_SQL. */
struct hf_sql_commit sql_read_commit(struct hf_reader *in);

/* commands.c. Runs all rows of hf_commands as cx->user, or none. Returns false with the error in `out` if one failed.
 * Malformed rows mark `in` as failed. */
bool sql_apply_commands(struct hf_apply_ctx *cx, struct hf_slice commands, struct hf_reader *in, struct hf_reply *out);
/* SQL.PAGES CHECK */
void sql_read_check(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out);

/* databases.c */
/* Visits the keys that permit this access to all tables of the database. Returns false if the visit has ended. */
bool sql_visit_all_tables(const struct hf_inside *inside, struct hf_slice name, unsigned access);
/* The same for changing all of its schema. */
void sql_visit_schema(const struct hf_inside *inside, struct hf_slice name);
void sql_apply_copy(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out);

/* once.c */
void sql_apply_once(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out);
void sql_apply_refusal(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out);

/* realm.c */
/* For a write in a realm: replaces `default` or an empty name with the internal one, and creates that database if
 * necessary. Returns false with the error in `out`. In the root, it does nothing. */
bool sql_prepare_name(struct hf_store *s, struct hf_slice *name, struct hf_realm_database *buffer,
                      struct hf_reply *out);
void sql_apply_realm(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out);
void sql_apply_migrations(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out);

/* request.c */
bool sql_seems_to_read(const struct hf_args *args);
/* Of a command that hf_sql_request has accepted. */
struct hf_sql_demand sql_demand_of(const struct hf_args *args);

/* rows.c. Any use of a named database needs read or write access to the key that this visits. The tables are checked by
 * the engine. */
void sql_visit_database(struct hf_slice name, const struct hf_inside *inside);

#endif
