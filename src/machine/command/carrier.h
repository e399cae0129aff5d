/* carrier.h: commands that carry another command together with its context. */
#ifndef HF_COMMAND_CARRIER_H
#define HF_COMMAND_CARRIER_H

#include "command/command.h"

#include <stdbool.h>
#include <stdint.h>

/* A command in another database than 0, or one of a client that must be known by what it changes: the number of the
 * database, perhaps "/" and the origin, perhaps another "/" and the user, and the words; _exec and _versions may stand
 * there too. */
#define HF_COMMAND_IN      "_in"      /* writes, and what stands in a transaction */
#define HF_COMMAND_IN_READ "_in-read" /* READ */
struct hf_carrier {
    uint8_t database;
    uint64_t origin;      /* a number that the client's node has chosen for it, 0 = none: goes into the feed */
    struct hf_slice user; /* with whose rights scripts run; "" = `default`. Borrowed */
    bool wants_reads;     /* CLIENT TRACKING: the reply is wrapped with the keys that scripts read. Feature level 5 */
};
/* Those keys while the command runs; they are no part of the state. Zero-initialise, begin, note..., end. */
#define HF_READS_BYTES_MAX (16u << 20)
struct hf_reads {
    size_t start; /* of the reply */
    struct hf_buf keys;
    bool has_too_many;
};
/* Before and after the command writes its reply. An error is not wrapped. */
void hf_reads_begin(struct hf_reads *r, struct hf_reply *out);
void hf_reads_end(struct hf_reads *r, struct hf_reply *out);
/* A script runs this READ command. r may be NULL. */
void hf_reads_note(struct hf_reads *r, const struct hf_command *cmd, const struct hf_args *args);
/* Restores the command's own reply and appends the keys, as hf_buf_put_slice writes them. False: there were too many.
 */
bool hf_reads_unwrap(struct hf_reply *reply, struct hf_buf *keys);
/* The word behind their names, there and back; and the same in the log. */
bool hf_carrier_parse(struct hf_slice word, struct hf_carrier *out);
/* Returns the length: at most HF_CARRIER_BYTES and the user. */
#define HF_CARRIER_BYTES 26u
size_t hf_carrier_print(const struct hf_carrier *carrier, uint8_t *out);
void hf_carrier_put(struct hf_buf *to, const struct hf_carrier *carrier);
struct hf_carrier hf_carrier_read(struct hf_reader *in);
#define HF_ERR_DATABASE "ERR DB index is out of range"
/* A command that waits, on its way: a header, and the words, which `_in` may carry. Its apply does not wait. */
/* Ids of sessions from here on are those of nodes, chosen by chance. Those of clients are revisions. */
#define HF_SESSION_OF_NODES  (1ull << 62)
#define HF_COMMAND_WAIT      "_wait"
#define HF_COMMAND_GIVE_BACK "_give-back" /* likewise: what it took goes back */
#define HF_COMMAND_LOOK      "_look"      /* READ, the words alone: what find_ready says */
#define HF_COMMAND_TELL      "_tell"      /* no row: a message for the listener of hf_dispatcher_listen */
#define HF_COMMAND_LEAVE     "_leave"     /* no row: the client waits no longer */
/* No row: a client's command on its way to the leader stands behind the name of its user and, in decimal, an index of
 * the log; that user's rights are known to whoever has applied it. Without this, the user is `default`. */
#define HF_COMMAND_AS "_as"
/* No row: words that HF.NODE of another node asks this one. */
#define HF_COMMAND_NODE "_node"
/* No row either, in front of all others: a command is sampled, and this is its trace (trace/trace.h). */
#define HF_COMMAND_TRACE "_trace"
struct hf_wait_header {
    uint64_t timeout_ms;   /* from now on; 0 = for ever */
    uint64_t ticket;       /* who has the lower one is served first, when a new leader lines them up again */
    uint64_t session, seq; /* what is taken is kept under these */
    bool is_uncertain;     /* something may have been taken already */
    bool has_stood;        /* in line before, at a leader that was lost */
    struct hf_slice known; /* numbers of the session whose answers have come, each as u64 */
};
#define HF_WAIT_HEADER_BYTES 33u
void hf_wait_header_put(struct hf_buf *to, const struct hf_wait_header *header);
bool hf_wait_header_read(struct hf_slice bytes, struct hf_wait_header *out);

#endif
