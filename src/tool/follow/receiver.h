/* receiver.h: a replica's connection to one primary. A thread receives snapshots and the stream into spool files, so
 * the primary never waits for the Holdfast cluster, and reconnects after a break. All functions are thread-safe. */
#ifndef HF_FOLLOW_RECEIVER_H
#define HF_FOLLOW_RECEIVER_H

#include "follow/apply.h"
#include "follow/source.h"
#include "follow/spool.h"

enum follow_link_state {
    FOLLOW_LINK_DOWN,
    FOLLOW_LINK_SNAPSHOT, /* the primary prepares or sends a snapshot */
    FOLLOW_LINK_STREAM,
    FOLLOW_LINK_FAILED, /* permanently; the reason has been printed */
};

struct follow_reception {
    enum follow_link_state link;
    uint64_t snapshot_bytes;    /* received so far, with FOLLOW_LINK_SNAPSHOT */
    bool has_snapshot;          /* a complete one waits; `id` and `offset` then belong to its stream */
    char id[FOLLOW_ID_MAX + 1]; /* "" before the first snapshot */
    uint64_t offset;            /* of the last byte received */
};

struct follow_snapshot {
    struct follow_spool file;
    char id[FOLLOW_ID_MAX + 1];
    uint64_t offset;
};

struct follow_receiver;

/* Continues at `from` if the primary can; NULL requests a snapshot. Prints an error and returns NULL if no file can be
 * created in `folder`. */
struct follow_receiver *follow_receiver_start(const struct hf_upstream *source, const char *server, const char *folder,
                                              const struct follow_position *from, bool is_quiet);
void follow_receiver_stop(struct follow_receiver *r);
/* Connects to another primary, after a failover. Has no effect if the address is the current one. */
void follow_receiver_redirect(struct follow_receiver *r, const char *server);
struct follow_reception follow_receiver_status(struct follow_receiver *r);

/* Requires has_snapshot. The stream then continues after this snapshot. The caller closes its file. */
struct follow_snapshot follow_receiver_take_snapshot(struct follow_receiver *r);
/* Appends the next part of the stream to `out`. Returns false if there is none, or a snapshot must be taken first. */
bool follow_receiver_read(struct follow_receiver *r, struct hf_buf *out);
/* Waits until there may be something new, `fd` is readable (-1 = none), or the time has passed. */
void follow_receiver_wait(struct follow_receiver *r, int fd, int timeout_ms);
/* Sets the offset that is reported to the primary: periodically, or at once if is_urgent. */
void follow_receiver_acknowledge(struct follow_receiver *r, uint64_t offset, bool is_urgent);

#endif
