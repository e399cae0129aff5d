/* carrier.h: internal commands that run another command in a context: a database, or a blocking client's session. They
 * are operations of the log. The dispatcher builds them from a request (dispatch/wrap.c). */
#ifndef HF_COMMAND_CARRIER_H
#define HF_COMMAND_CARRIER_H

#include "command/command.h"

#include <stdint.h>

/* ---- the database and the client ----------------------------------------------------------------- */

/* Arguments: the carrier as "database[/origin[/user]]", then the inner command, which may be _exec or _versions. */
#define HF_COMMAND_IN      "_in"      /* for writes, and for any command in a transaction */
#define HF_COMMAND_IN_READ "_in-read" /* for reads */
#define HF_ERR_DATABASE    "ERR DB index is out of range"

struct hf_carrier {
    uint8_t database;
    uint64_t origin;      /* identifies the client in the feed; chosen by the client's node. 0 = none */
    struct hf_slice user; /* whose permissions scripts run with; "" = `default`. Borrowed */
    bool wants_reads;     /* CLIENT TRACKING: the reply is wrapped with the keys that scripts read. Feature level 5 */
    bool is_full;         /* scripts run as if above maxmemory. Only the leader sets it. Feature level 5 */
    bool is_passive;      /* of a READ: CLIENT NO-TOUCH. Never in the log. Feature level 5 */
    uint64_t realm;       /* of a tenant (store/realms.h); 0 = the root. Feature level 7 */
    /* Only with several shards. */
    uint64_t claim;         /* the slot and the definitions of topics by which it was routed (placed.h); 0 = none */
    struct hf_slice topics; /* only in the log: the names of those topics */
};

/* Returns false if the command runs as it is, without _in or _in-read. */
static inline bool hf_carrier_is_needed(const struct hf_carrier *c)
{
    return c->database != 0 || c->origin != 0 || c->user.len != 0 || c->wants_reads || c->is_full || c->is_passive ||
           c->claim != 0 || c->realm != 0;
}

/* The carrier as an argument. Its length is at most HF_CARRIER_BYTES plus that of the user, and is returned. */
#define HF_CARRIER_BYTES 72u
size_t hf_carrier_print(const struct hf_carrier *carrier, uint8_t *out);
bool hf_carrier_parse(struct hf_slice word, struct hf_carrier *out);
/* The carrier in the log. */
void hf_carrier_put(struct hf_buf *to, const struct hf_carrier *carrier);
struct hf_carrier hf_carrier_read(struct hf_reader *in);

/* Collects the keys for wants_reads while the command runs. They are not part of the state. Zero-initialize it. */
#define HF_READS_BYTES_MAX (16u << 20)
struct hf_reads {
    size_t start; /* offset of the reply */
    struct hf_buf keys;
    bool has_too_many;
};
/* Call these before and after the command writes its reply. An error is not wrapped. */
void hf_reads_begin(struct hf_reads *r, struct hf_reply *out);
void hf_reads_end(struct hf_reads *r, struct hf_reply *out);
/* Records the keys of a READ command that a script runs. r may be NULL. */
void hf_reads_note(struct hf_reads *r, const struct hf_command *cmd, const struct hf_args *args);
/* Restores the command's own reply and appends the keys, as hf_buf_put_slice writes them. Returns false if there were
 * too many. */
bool hf_reads_unwrap(struct hf_reply *reply, struct hf_buf *keys);

/* ---- blocking commands --------------------------------------------------------------------------- */

/* Arguments: a header, then the blocking command, which may be inside _in. Applying never blocks. */
#define HF_COMMAND_WAIT      "_wait"      /* runs the command once and keeps what it took */
#define HF_COMMAND_GIVE_BACK "_give-back" /* puts back what it took */
#define HF_COMMAND_LOOK      "_look"      /* READ, without a header: returns the result of find_ready */

/* Session ids from this one up belong to nodes and are random. Those of clients are revisions. */
#define HF_SESSION_OF_NODES (1ull << 62)

struct hf_wait_header {
    uint64_t timeout_ms;   /* remaining; 0 = no limit */
    uint64_t ticket;       /* a new leader queues the commands in ascending order of this */
    uint64_t session, seq; /* the result is kept under these */
    bool is_uncertain;     /* something may have been taken already */
    bool has_stood;        /* it was queued before, at a leader that was lost */
    struct hf_slice known; /* sequence numbers of the session whose replies have arrived, each as u64 */
};
#define HF_WAIT_HEADER_BYTES 33u
void hf_wait_header_put(struct hf_buf *to, const struct hf_wait_header *header);
bool hf_wait_header_read(struct hf_slice bytes, struct hf_wait_header *out);

#endif
