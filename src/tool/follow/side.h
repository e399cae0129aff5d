/* side.h: reads one side of a comparison, which is a server of the source or the Holdfast cluster. Values are reduced
 * to summaries that do not depend on the server's encoding or order, and are read in pages, so their size does not
 * matter. A function that returns false or NULL has printed the reason and set `exit`. */
#ifndef HF_FOLLOW_SIDE_H
#define HF_FOLLOW_SIDE_H

#include "follow/source.h"
#include "tool/client.h"

#define SIDE_LIBRARIES UINT32_MAX /* in place of a database: the names are those of function libraries */
#define SIDE_TYPE_SIZE 24

struct side {
    struct hf_tool tool; /* has the connection; close it with hf_tool_disconnect */
    bool is_source;      /* the source is not connected again after a failure */
    int exit;
    bool has_expire_time, has_field_expiry; /* PEXPIRETIME and HPEXPIRETIME */
    /* private */
    uint32_t database;
    bool lacks_database; /* it then counts as empty */
};

struct summary {
    char type[SIDE_TYPE_SIZE]; /* as TYPE returns it; "" = the key does not exist, or its time has passed */
    int64_t expiry_ms;         /* -1 = none */
    uint64_t size;             /* bytes of a string, or items */
    uint64_t value;            /* a hash */
    uint64_t extra;            /* a hash of the expiry times of fields, or of a stream's last ID and groups */
    bool is_torn;              /* the key changed its type or lost a group while it was read */
};

bool side_open_source(struct side *s, const struct hf_upstream *source, const char *server);
bool side_open_cluster(struct side *s, const struct hf_tool *tool);

/* Runs a command in the format of hiredis. An error reply is returned like any other; the caller frees the reply. */
redisReply *side_call(struct side *s, const char *format, ...);
/* The same, but any reply that does not have this type is a failure. */
redisReply *side_expect(struct side *s, int type, const char *format, ...);
/* Sends a pipeline of reads. */
bool side_send(struct side *s, struct hf_tool_request *request);
#define side_fail(s, ...) hf_tool_fail_once(&(s)->exit, __VA_ARGS__)
bool side_refuse(struct side *s, const redisReply *reply); /* fails because of an unexpected reply */
/* Appends the numbers of the databases that have keys, each as u32, and adds their keys to *n_keys. */
bool side_list_databases(struct side *s, struct hf_buf *databases, uint64_t *n_keys);
bool side_select(struct side *s, uint32_t database);
/* Appends the next names of the selected database, each as by hf_buf_put_slice. The cursor begins and ends as 0. */
bool side_scan(struct side *s, uint64_t *cursor, struct hf_buf *names);
/* Returns those names as an array, which points into `names` and which the caller frees. */
struct hf_slice *side_split_names(const struct hf_buf *names, size_t *n);
/* Adds n keys to a progress whose total is an estimate. */
void side_advance(struct hf_tool_progress *progress, uint64_t n);
/* Fills out[i] for names[i]. Without `reads_values`, only the type and the expiry time are set. */
bool side_summarize(struct side *s, const struct hf_slice *names, size_t n, bool reads_values, struct summary *out);

#endif
