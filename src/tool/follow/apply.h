/* apply.h: applies the commands of a replication stream or an append-only file to the cluster, exactly once and in
 * order. Commands are sent in pipelined batches (HF.FOLLOW APPLY), and each batch stores the position after it.
 *
 *   follow_open                       reads the stored position
 *   follow_begin, or follow_resume    takes over from any other tool; from follow_begin on, keys do not expire
 *   (load the snapshot)               with follow_load, or on another connection
 *   follow_locate                     stores where the stream starts
 *   follow_apply ... follow_poll      follow_poll whenever the input is idle, and at least once a second
 *   follow_end                        for a file; a server is ended by the cut-over
 *
 * An applier has its own connection, and one thread at a time may use it. Calls block while too many batches are in
 * flight or the cluster is unavailable. After a function has returned false, all others do too, the reason has been
 * printed, and follow_exit returns the exit code. */
#ifndef HF_FOLLOW_APPLY_H
#define HF_FOLLOW_APPLY_H

#include "tool/tools.h"

#define FOLLOW_NAME_MAX   300u
#define FOLLOW_ID_MAX     40u
#define FOLLOW_SLOT_BYTES (16384u / 8) /* slot s is bit s % 8 of byte s / 8 */

enum follow_phase {
    FOLLOW_NONE,      /* the cluster does not follow this source */
    FOLLOW_LOADING,   /* the snapshot is incomplete: call follow_begin again */
    FOLLOW_STREAMING, /* the cluster has everything up to the offset */
};

struct follow_position {
    enum follow_phase phase;
    char id[FOLLOW_ID_MAX + 1]; /* the replication id, or whatever identifies a file */
    uint64_t offset;            /* after the last applied command, as in REPLCONF ACK; never inside a transaction */
    uint32_t database;          /* selected at that offset */
};

/* What follow_begin does with the keys of the source's slots. */
enum follow_keys {
    FOLLOW_KEYS_REFUSE, /* fails if there are any, unless the cluster already follows this source: then as DELETE */
    FOLLOW_KEYS_DELETE, /* without slots, the function libraries are deleted too */
    FOLLOW_KEYS_KEEP,   /* for files; a FLUSHALL, FLUSHDB or SWAPDB among the commands still affects all keys */
};

struct follow_applier;

/* `name` identifies the source among those that the cluster follows, and is shown in `status`. It must be the same
 * after a restart of the tool and a failover of the source: "host:port" as given, or "slots 0-5460" for a shard.
 * `slots` is NULL, or FOLLOW_SLOT_BYTES for a shard of a Redis Cluster: FLUSHALL and follow_begin then delete only the
 * keys of these slots. The applier copies `tool`, and does not use tool->link. Never returns NULL. */
struct follow_applier *follow_open(const struct hf_tool *tool, const char *name, const uint8_t *slots);
/* Executes one write command, which is in RESP, and never returns NULL. */
typedef redisReply *(*follow_execute_cb)(void *data, struct hf_slice request);
/* Opens an applier for an empty state in this process instead of a cluster. It cannot resume or delete keys. */
struct follow_applier *follow_open_local(const char *name, follow_execute_cb execute, void *data);
/* Drops the commands that were not acknowledged; call follow_drain first to avoid that. */
void follow_close(struct follow_applier *a);
/* HF_TOOL_OK while there is no error, and also after follow_is_ended has become true. */
int follow_exit(const struct follow_applier *a);
bool follow_is_failed(const struct follow_applier *a); /* whether the functions return false */
/* Whether a cut-over or `--abandon` has ended the following. The functions then return false without a message. */
bool follow_is_ended(const struct follow_applier *a);
/* The position that the cluster has acknowledged. */
const struct follow_position *follow_position(const struct follow_applier *a);
uint64_t follow_count(const struct follow_applier *a); /* acknowledged commands */

/* Starts a full load: the phase becomes FOLLOW_LOADING. It may be called in any phase, also repeatedly. */
bool follow_begin(struct follow_applier *a, enum follow_keys keys);
/* Continues in FOLLOW_STREAMING. Read follow_position afterwards, because another tool may have advanced it. */
bool follow_resume(struct follow_applier *a);
/* Adds a command of the snapshot, such as RESTORE, for this database. An error reply stops the applier. */
bool follow_load(struct follow_applier *a, uint32_t database, const struct hf_slice *words, size_t n);
/* Drains, and stores the phase FOLLOW_STREAMING with this id and offset: after the snapshot, after +CONTINUE with a new
 * id, or at the start of the next file. The selected database is kept, except that it is 0 after follow_begin; for the
 * field repl-stream-db of a snapshot, pass a SELECT with the same offset to follow_apply. */
bool follow_locate(struct follow_applier *a, const char *id, uint64_t offset);
/* Adds the next command, exactly as the source wrote it, with the offset after it. Pass every command, including
 * SELECT, MULTI, EXEC, PING and REPLCONF. The words are copied. */
bool follow_apply(struct follow_applier *a, const struct hf_slice *words, size_t n, uint64_t offset);
/* Sends what has been added, except an open transaction, and takes the replies that have arrived, without waiting for
 * others. `source_offset` is the highest offset known of the source, from which `status` computes the lag. */
bool follow_poll(struct follow_applier *a, uint64_t source_offset);
/* The socket on which replies are expected, or -1 if none is. Call follow_poll when it is readable. */
int follow_fd(const struct follow_applier *a);
/* Waits until everything is acknowledged, and discards an open transaction. Afterwards follow_position is the place at
 * which the input must continue. */
bool follow_drain(struct follow_applier *a);
bool follow_is_in_transaction(const struct follow_applier *a);
/* Drains, deletes the position, and lets keys expire again unless the cluster follows another source. */
bool follow_end(struct follow_applier *a);

#endif
