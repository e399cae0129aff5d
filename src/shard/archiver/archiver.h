/* archiver.h: continuous backup. The leader copies the committed log and base backups to the object store that the
 * cluster setting `archive` names, and deletes what is older than the retention. Every member keeps its journal until
 * the entries are archived. archive/archive.h describes the format. With several shards, each writes its own history,
 * and the leader of shard 0 adds restore points. Loop thread only.
 *
 * While the setting is empty, this folder has no thread, timer or message. */
#ifndef HF_ARCHIVER_ARCHIVER_H
#define HF_ARCHIVER_ARCHIVER_H

#include "apply/apply.h"
#include "archive/point.h"
#include "command/operation.h"
#include "consensus/consensus.h"
#include "distributor/distributor.h"
#include "integrity/integrity.h"
#include "object/object.h"
#include "propose/propose.h"
#include "snapshot/snapshot.h"

#define HF_MSG_ARCHIVE 45u /* on the RAFT channel; see notes.c */

#define HF_ARCHIVER_URL_BYTES      1025u
#define HF_ARCHIVER_ENDPOINT_BYTES 272u
#define HF_ARCHIVER_ERROR_BYTES    768u
#define HF_ARCHIVER_OTHERS_MAX     8u
#define HF_ARCHIVER_DIVERGED       "the archive has writes that this cluster lacks"

struct hf_archiver;
struct hf_keys;

/* The settings of this node. Everything is borrowed until hf_archiver_close. */
struct hf_archiver_config {
    struct hf_object_config objects; /* `url` is ignored */
    const struct hf_keys *keys;      /* NULL = no encryption */
    struct hf_fs *fs;                /* for an archive in a directory; NULL = that of the env */
    uint64_t object_bytes;           /* of entries, at which a log object is written early; 0 = the default */
    uint64_t min_replay_bytes;       /* a shorter log does not start a base; 0 = no log does */
};

/* All are borrowed. */
struct hf_archiver_parts {
    struct hf_env *env;
    struct hf_consensus *consensus;
    struct hf_state *state;
    struct hf_proposer *proposer;
    struct hf_dispatcher *dispatcher;
    struct hf_mesh *mesh;
    struct hf_distributor *distributor;
    struct hf_snapshots *snapshots;
    struct hf_integrity *integrity;
    struct hf_stats *stats;
    struct hf_object_store *tier; /* NULL = this node has none */
    /* Whether writes may soon be refused for lack of disk space. The journal is then not kept for the archive. */
    bool (*is_disk_short)(void *data);
    void *data;
};

/* What the leader knows about the archive. The other members receive it once a second. Times are wall clock times in
 * milliseconds, and 0 means none or unknown. */
struct hf_archiver_progress {
    /* the log */
    uint64_t archived_index; /* the last entry in the archive */
    int64_t archived_ms;     /* every write that was acknowledged before this time is in the archive */
    uint64_t run_index;      /* the first entry of the unbroken run that ends at archived_index */
    /* the last gap: entries that were cut from the journal before they were archived */
    uint64_t gap_first_index, gap_last_index;
    int64_t gap_from_ms, gap_to_ms;
    /* the bases */
    uint64_t base_index, base_bytes; /* of the newest complete base */
    int64_t base_ms;
    uint64_t n_bases;
    uint64_t oldest_index; /* the oldest restorable moment */
    int64_t oldest_ms;
    uint64_t base_done_bytes, base_total_bytes; /* of the base in progress; both 0 if there is none */
    /* Requests for a base are numbered. A request is fulfilled when bases_ended reaches its number. */
    uint64_t bases_requested, bases_ended;
    /* The newest restorable moment. It is the end of the log if the run has a base, and otherwise precedes the gap. */
    uint64_t newest_index;
    int64_t newest_ms;
};

/* What else the leader has found in the archive. The other members receive it with the progress. */
struct hf_archiver_findings {
    /* The segments whose objects the tier had lost at the newest base, and a sentence with their topics and offsets. */
    uint64_t n_lost;
    char lost[1024];
    /* The histories of other clusters, and a list of the first HF_ARCHIVER_OTHERS_MAX as NAME=TIME,... The time is that
     * of the head in milliseconds, or 0 if that is unreadable. */
    uint64_t n_others;
    char others[HF_ARCHIVER_OTHERS_MAX * 56];
    uint64_t heads_sum; /* of the times of all their heads; 0 = unknown. It is not sent */
};

/* What the leader derives from its findings. It has a note of its own. */
struct hf_archiver_outlook {
    uint64_t replay_bytes, replay_limit; /* of the log after the newest base; more than the limit starts a base */
    int64_t rival_ms;                    /* when it last saw that another cluster had written its history; 0 = never */
};

/* Whether a shard can take part in a restore point. These numbers are on the wire. */
enum hf_archiver_condition {
    HF_ARCHIVER_READY,
    HF_ARCHIVER_UNREACHABLE,
    HF_ARCHIVER_RECOVERING,
    HF_ARCHIVER_FAILING,
    HF_ARCHIVER_NO_BASE,
    HF_ARCHIVER_LAGGING,
    HF_ARCHIVER_CONDITIONS
};

struct hf_archiver_shard {
    char history[HF_ARCHIVE_HISTORY_SIZE];
    uint64_t condition;
    uint64_t kept_index; /* in the last restore point before the retention; 0 = none is known */
    int64_t archived_ms, base_ms;
    int64_t gap_ms; /* the end of its last gap */
    uint64_t n_lost, pending_bytes, replay_bytes;
};

/* What the leader of shard 0 knows about the archive of several shards. All other nodes receive it. */
struct hf_archiver_summary {
    uint64_t generation, term, serial; /* of its author; they order the summaries */
    /* The last restore point, or the moment before the first split. The index is that of shard 0; 0 = none. */
    uint64_t point_index;
    int64_t point_ms;
    int64_t complete_ms; /* it has every write that was acknowledged before this time */
    int64_t oldest_ms;
    uint64_t bases_requested, bases_ended;  /* of all shards at once */
    char obstacle[HF_ARCHIVER_ERROR_BYTES]; /* why the next point is delayed; or "" */
    char error[HF_ARCHIVER_ERROR_BYTES];    /* of the first shard that has one; or "" */
    uint64_t n_shards;                      /* 0 = no summary has arrived */
    struct hf_archiver_shard shards[HF_ARCHIVE_SHARDS_MAX];
};

/* With several shards, the newest moment, the oldest time and the requests for bases are those of the summary, and so
 * is the error unless this shard has one. The other fields concern this node's shard. */
struct hf_archiver_status {
    const struct hf_archiver_summary *summary; /* NULL with one shard; valid until the next event */
    char url[HF_ARCHIVER_URL_BYTES];           /* "" = no archive; only inherited_url may be set */
    char endpoint[HF_ARCHIVER_ENDPOINT_BYTES]; /* that the cluster has recorded; "" = Amazon S3, or none */
    char inherited_url[HF_ARCHIVER_URL_BYTES]; /* without `url`: see hf_archiver_is_foreign; or "" */
    char history[33];
    char key_id[17]; /* of this node; "" = no encryption */
    struct hf_archiver_progress progress;
    struct hf_archiver_findings findings;
    struct hf_archiver_outlook outlook;
    int64_t now_ms;                           /* the cluster's wall clock, for computing ages */
    uint64_t interval_ms, base_interval_ms;   /* the settings */
    uint64_t pending_bytes;                   /* of this node's journal that are not archived */
    bool has_diverged;                        /* the history has writes that this cluster lacks */
    char error[HF_ARCHIVER_ERROR_BYTES];      /* why the leader's last attempt failed; "" = it succeeded */
    char node_error[HF_ARCHIVER_ERROR_BYTES]; /* why this node could not use the archive as the leader; or "" */
};

/* Also provides the operations of HF.ARCHIVE in `ops`. Call it before consensus starts. */
struct hf_archiver *hf_archiver_open(const struct hf_archiver_parts *parts, const struct hf_archiver_config *config,
                                     struct hf_operator_ops *ops);
/* For an orderly stop: archives the remaining entries if this node was the last to write, and calls `done`, possibly
 * from inside this call. Waits at most timeout_ms, and not at all for a store that is failing. */
void hf_archiver_drain(struct hf_archiver *a, uint64_t timeout_ms, void (*done)(void *data), void *data);
/* Cancels the transfers and ends the threads. Call it before the parts are closed. */
void hf_archiver_stop(struct hf_archiver *a);
/* Call it after the parts are closed. Both accept NULL. */
void hf_archiver_close(struct hf_archiver *a);

void hf_archiver_status(struct hf_archiver *a, struct hf_archiver_status *out);
/* The ID of the key that the cluster has recorded for its archive, or "". Valid until the next event. */
const char *hf_archiver_key_id(const struct hf_archiver *a);
/* Whether the cluster's objects may belong to another one: its archive has diverged, or it was restored from a cluster
 * with an archive, and the operator has neither set nor declined one. Such a restore stores "\nURL" as the setting. */
bool hf_archiver_is_foreign(const struct hf_archiver *a);
/* Appends the fields of a shard as NAME=VALUE,... */
void hf_archiver_format_shard(const struct hf_archiver_shard *shard, struct hf_buf *out);
/* Whether the cluster has an archive that lacks this entry. If so, the leader is asked to write it at once. */
bool hf_archiver_awaits(struct hf_archiver *a, uint64_t index);
/* Tests whether this node can use `url` as an archive. cb is called once, possibly from inside this call and at the
 * latest in hf_archiver_stop, with NULL or the reason. */
void hf_archiver_probe(struct hf_archiver *a, const char *url, void (*cb)(void *arg, const char *why), void *arg);
/* Returns the replicated value that makes `url` the archive, with this node's endpoint and encryption. Its first line
 * is the URL. The caller frees it. */
char *hf_archiver_setting_for(struct hf_archiver *a, const char *url);

/* ---- events, passed on by the replica -------------------------------------------------------------- */

/* The term that this node leads with a usable state, or 0. */
void hf_archiver_on_role(void *data, uint64_t led_term);
void hf_archiver_on_setting(void *data, struct hf_slice name, struct hf_slice value);
void hf_archiver_on_commit(struct hf_archiver *a, const struct hf_log_entry *e);
void hf_archiver_on_digest(struct hf_archiver *a, uint64_t index, const uint8_t digest[16]);
void hf_archiver_on_fault(struct hf_archiver *a);
void hf_archiver_on_durable(void *data, uint64_t index);
void hf_archiver_on_message(struct hf_archiver *a, uint64_t member, struct hf_slice payload);

#endif
