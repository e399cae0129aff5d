/* kafka.h: declarations shared by the files of `holdfast import kafka://`. docs/internals/kafka-import.md has the
 * design.
 *
 * A move consists of rounds. Each round reads the state of the cluster and then that of the source, and copies the
 * difference, so a move has no position of its own. All calls block. */
#ifndef HF_IMPORT_KAFKA_H
#define HF_IMPORT_KAFKA_H

#include "batch/batch.h"
#include "import/internal.h"
#include "import/live.h"

#include <librdkafka/rdkafka.h>
#include <pthread.h>

#define KAFKA_WINDOW 64u /* partitions that are read at the same time */

/* The offsets of a partition's first record, and after its last stable one. */
struct kafka_range {
    int64_t first, end;
};

struct kafka_partition {
    struct kafka_range source, copy;
    int64_t copy_stable; /* before copy.end if an open topic has an open transaction */
    int64_t high;        /* the source's end including open transactions, read before source.end */
    /* Kept from round to round. */
    struct kafka_watch {
        int64_t first_high; /* when this process first read it */
        int64_t end;        /* the last source.end, */
        uint64_t since_ms;  /* and since when a transaction has kept it there; 0 = nothing has been read */
        uint64_t read_ms;
    } watch;
    double estimated_bytes;                                      /* by --check */
    int64_t compared_end;                                        /* of kafka_compare, */
    bool has_singles;                                            /* which has found records on one side only */
    enum { KAFKA_TRUSTED, KAFKA_DOUBTED, KAFKA_COMPARED } trust; /* in the keys of a compacted copy */
    bool is_known; /* it has a leader, so `source` is valid after kafka_read_ranges */
};

struct kafka_topic {
    char *name;
    struct kafka_partition *partitions;
    uint32_t n_partitions, n_copy_partitions;
    enum import_presence presence; /* in the cluster */
    struct hf_buf settings;        /* of the source; see kafka_next_setting */
    uint64_t ends;                 /* the sum of the source's ends, which is kept from round to round */
    bool is_recorded;              /* the cluster has recorded that the copy belongs to a move from this source */
    int64_t opened_ends;           /* and `ends` when that move opened it, or -1 */
    uint64_t copied_ms;            /* the end of the last round that copied all of it, or 0; also kept */
    char copy_id[33];
    bool is_compacted, has_retention; /* the parts of cleanup.policy */
    bool has_assumed_settings;
    bool is_skipped;   /* for the rest of this round */
    bool is_different; /* the copy has records that the source does not have */
};

/* A partition that is being read. librdkafka's threads use `label` and `codec` under kafka_move.lock. */
struct kafka_slot {
    struct kafka_topic *topic; /* NULL = free */
    uint32_t partition;
    rd_kafka_topic_t *handle;
    char label[280];
    enum hf_codec codec; /* that the partition uses at the source */
};

struct kafka_move {
    struct import im; /* the client of the cluster, the counts, and the exit code */
    const struct import_live *options;
    int codec; /* of --compression, or -1 */

    /* kafka_source.c */
    char *servers; /* as in the URL, without credentials */
    char source_id[128];
    struct hf_upstream login;
    rd_kafka_t *client, *uncommitted_client, *group_client;
    rd_kafka_resp_err_t link_error; /* the most significant error of a connection, */
    char link_text[512];            /* and its description */
    bool is_down, must_wake;
    pthread_mutex_t lock;
    bool has_codec_line; /* librdkafka's log has had the line that names a codec; under the lock */
    struct kafka_slot slots[KAFKA_WINDOW];

    /* The selected topics, ordered by name. */
    struct kafka_topic *topics;
    size_t n_topics;
    int32_t broker; /* one that can describe them; -1 = the controller */
    unsigned n_listings;

    /* The current round. */
    bool is_first;       /* no earlier round has examined the cluster */
    bool compares_all;   /* also partitions without new records are compared with their copies */
    bool has_ended;      /* another process has opened all topics */
    bool is_incomplete;  /* another round may complete it */
    uint64_t n_failures; /* that no further round resolves */
    char why[1024];      /* for is_incomplete; may be empty */
    char busy[1280];     /* a sign that the source is in use; "" = none */
    uint64_t n_groups, n_offsets;
    uint64_t lag; /* the offsets that the copy lacked at its start */

    bool has_caught_up;
    uint32_t offsets_sum; /* the checksum of the groups' offsets in the last round */

    /* kafka_report.c */
    struct hf_buf noted;
    void (*on_finding)(struct kafka_move *m, struct hf_slice text); /* if set, it gets warnings and failures, */
    bool is_failure;                                                /* and this distinguishes them */
    void *step;                                                     /* the state of --check or --verify */
};

/* ---- kafka_report.c -------------------------------------------------------------------------------------- */

#define KAFKA_FORMAT(i) __attribute__((format(printf, i, (i) + 1)))

/* Adds a text to a set that lasts for the whole move, or only tests for it. Both return whether it was there. */
bool kafka_note(struct kafka_move *m, const char *format, ...) KAFKA_FORMAT(2);
bool kafka_is_noted(struct kafka_move *m, const char *format, ...) KAFKA_FORMAT(2);
/* Prints a message, unless it has been printed before. */
void kafka_warn(struct kafka_move *m, const char *format, ...) KAFKA_FORMAT(2);
/* The same for a failure, which is counted. The topic, unless it is NULL, is named and skipped. Returns false. */
bool kafka_fail(struct kafka_move *m, struct kafka_topic *t, const char *format, ...) KAFKA_FORMAT(3);
/* For what the copy omits or changes. It is a failure, which keeps the topics closed, unless that is allowed. */
bool kafka_lose(struct kafka_move *m, const char *format, ...) KAFKA_FORMAT(2);
/* Marks the round as incomplete. Returns false. */
bool kafka_postpone(struct kafka_move *m, const char *format, ...) KAFKA_FORMAT(2);
/* A failure if the source has denied access, and otherwise a reason to postpone. `what` completes "cannot ". */
bool kafka_source_error(struct kafka_move *m, struct kafka_topic *t, const char *what, rd_kafka_resp_err_t error);
/* Whether no signal and no error has ended the move. */
bool kafka_continues(const struct kafka_move *m);
/* Returns kafka_continues after the pause. */
bool kafka_pause(struct kafka_move *m, uint64_t ms);
/* Runs rounds until one is complete, has failures, or the source has been unavailable for the tool's timeout. */
bool kafka_repeat(struct kafka_move *m, void (*round)(struct kafka_move *m));
void kafka_run_round(struct kafka_move *m, void (*round)(struct kafka_move *m));

/* The arguments for "%.*s", and for a number with the ending of its noun. */
#define KAFKA_TEXT(slice) (int)(slice).len, (const char *)(slice).ptr
#define KAFKA_COUNT(n)    (n), kafka_plural(n)

static inline const char *kafka_plural(uint64_t n)
{
    return n == 1 ? "" : "s";
}

/* ---- kafka_source.c: the connection ---------------------------------------------------------------------- */

/* These set m->im.exit and print an error on failure. kafka_close is needed in either case. */
bool kafka_parse_url(struct kafka_move *m, const char *url);
bool kafka_connect(struct kafka_move *m);
void kafka_close(struct kafka_move *m);
/* The client that sees the records of open transactions. May be NULL after an error. */
rd_kafka_t *kafka_uncommitted_client(struct kafka_move *m);
/* The client that reads the offsets of groups. May be NULL after an error. librdkafka never replaces a coordinator that
 * it has cached, so close the client after a request has failed. */
rd_kafka_t *kafka_group_client(struct kafka_move *m);
void kafka_close_group_client(struct kafka_move *m);
int kafka_timeout_ms(const struct kafka_move *m); /* of a request */
/* How long to wait for something that takes a moment in a healthy source. */
uint64_t kafka_patience_ms(const struct kafka_move *m);
/* Returns -1 for an unknown name. */
int kafka_codec_of(struct hf_slice name);
/* Returns the codec for the copy of records that the slot has delivered. */
enum hf_codec kafka_codec_of_slot(struct kafka_move *m, size_t i);

/* One request of the admin API: begin it, call its function with `options` and `queue`, and finish it. */
struct kafka_admin {
    rd_kafka_AdminOptions_t *options;
    rd_kafka_queue_t *queue;
    rd_kafka_event_t *result;
};
void kafka_admin_begin(struct kafka_move *m, rd_kafka_t *client, struct kafka_admin *a, rd_kafka_admin_op_t operation);
rd_kafka_resp_err_t kafka_admin_wait(struct kafka_move *m, struct kafka_admin *a);
void kafka_admin_free(struct kafka_admin *a);

/* ---- kafka_catalog.c: the topics of the source ----------------------------------------------------------- */

bool kafka_is_selected(const struct kafka_move *m, struct hf_slice topic);
struct kafka_topic *kafka_find_topic(const struct kafka_move *m, const char *name);
void kafka_free_topics(struct kafka_move *m);
/* Replaces m->topics, or leaves them and returns false. */
bool kafka_list_topics(struct kafka_move *m);
bool kafka_read_settings(struct kafka_move *m);
bool kafka_read_ranges(struct kafka_move *m);

struct kafka_setting {
    struct hf_slice name, value;
    bool is_given; /* for the topic, and not inherited from the broker */
};
bool kafka_next_setting(struct hf_reader *in, struct kafka_setting *out);
/* Returns -1 if the topic has no such number. */
int64_t kafka_setting_number(const struct kafka_topic *t, const char *name);
/* Whether a setting decides which records a topic has, so that its inherited value is copied too. */
bool kafka_is_essential(struct hf_slice name);

/* ---- kafka_transactions.c: open transactions of the source ------------------------------------------------ */

/* All of these require the ranges. A transaction is old if it was open when this process first read its partition. */
bool kafka_has_old_transactions(const struct kafka_move *m);
/* Reads the ranges until no transaction is old, and reports those that still are after `ms`. Returns false if the
 * source cannot be read. */
bool kafka_await_transactions(struct kafka_move *m, uint64_t ms,
                              void (*report)(struct kafka_move *m, const char *text));
void kafka_warn_of_transaction(struct kafka_move *m, const char *text);
/* Warns of the transactions that have been open for `ms`, and adds the offsets that any one delays to m->lag. */
void kafka_watch_transactions(struct kafka_move *m, uint64_t ms);
/* Sets m->busy if a transaction is open. */
void kafka_find_transactions(struct kafka_move *m);

/* ---- kafka_topics.c: the topics of the cluster ----------------------------------------------------------- */

/* Sets `presence` and the ranges of the copy. */
bool kafka_look_up(struct kafka_move *m);
/* Skips the topics that are open, or sets has_ended. */
bool kafka_claim_topics(struct kafka_move *m);
/* Skips those that this move has opened earlier. Requires the ranges. */
void kafka_skip_opened(struct kafka_move *m);
/* Creates topics and partitions, and copies the settings. */
bool kafka_define_topics(struct kafka_move *m);
/* Whether a reply of HF.TOPIC DESCRIBE has this value. */
bool kafka_has_setting(const redisReply *description, const struct kafka_setting *setting);
/* Asks the cluster again, because a cut-over may have opened the topic during the round. */
bool kafka_is_still_closed(struct kafka_move *m, const struct kafka_topic *t);
/* Reports the topics with is_different, or deletes them for the next round with --replace. */
void kafka_settle_differences(struct kafka_move *m);
/* Makes all topics accept records, atomically. */
bool kafka_open_topics(struct kafka_move *m);
int kafka_abandon(struct kafka_move *m);

/* ---- kafka_read.c ---------------------------------------------------------------------------------------- */

struct kafka_record {
    int64_t offset, timestamp;
    bool has_append_time;
    struct hf_slice key, value;
    const struct hf_record_header *headers;
    size_t n_headers;
};

/* The callbacks get the index of a slot. */
struct kafka_reader {
    /* Returns the offset from which to read the partition up to its source.end, or -1 to omit it. If the source
     * deletes records that are not read yet, the partition ends and begins again with a later source.first. */
    int64_t (*begin)(void *data, size_t slot);
    /* The committed records, in order. Returns false to end the partition. */
    bool (*record)(void *data, size_t slot, const struct kafka_record *record);
    /* is_whole: there is no further record before source.end. */
    void (*end)(void *data, size_t slot, bool is_whole);
    /* Optional. No record is waiting. */
    void (*idle)(void *data);
    void *data;
};

/* Reads the known partitions of all topics that are not skipped. */
void kafka_read(struct kafka_move *m, const struct kafka_reader *reader);
/* Names the first part in which a record of HF.FETCH differs, or returns NULL. */
const char *kafka_compare_record(const struct kafka_record *record, const redisReply *copy);

/* ---- kafka_compare.c -------------------------------------------------------------------------------------- */

struct kafka_comparison {
    void (*differ)(struct kafka_move *m, struct kafka_topic *t, uint32_t partition, int64_t offset, const char *text);
    bool only_doubted;
    /* Results: the source's records, those that one side has compacted, and the offsets that the copy has deleted. */
    uint64_t n_records, n_compacted, n_expired;
};
/* Compares the offsets that both sides have reached, and may read the ranges of both again. The result is partial if
 * the round is incomplete. */
void kafka_compare(struct kafka_move *m, struct kafka_comparison *c);
/* Compares the partitions with KAFKA_DOUBTED, and sets is_different. Returns true if the copying must be resumed. */
bool kafka_resolve_doubts(struct kafka_move *m);

/* ---- kafka_records.c, kafka_groups.c, kafka_retention.c, kafka_check.c, kafka_verify.c ------------------- */

void kafka_copy_records(struct kafka_move *m);

struct kafka_offset {
    const struct kafka_topic *topic;
    uint32_t partition;
    int64_t offset, copy_offset; /* the latter is -1 for none */
    struct hf_slice metadata;
    bool has_same_metadata;
};
struct kafka_group {
    const char *name;
    bool has_members;             /* --follow does not determine it */
    struct kafka_offset *offsets; /* in topics that are not skipped; at least one */
    size_t n;
};
/* Visits the selected groups. With `compares`, it reads their offsets in the cluster before those in the source. */
void kafka_visit_groups(struct kafka_move *m, bool compares, void (*visit)(void *data, const struct kafka_group *group),
                        void *data);
void kafka_copy_offsets(struct kafka_move *m);

void kafka_check_retention(struct kafka_move *m);
/* Both return the exit code. */
int kafka_check(struct kafka_move *m);
int kafka_verify(struct kafka_move *m);

#endif
