/* scrub.h: reads all of this node's data at rest, once in each period and on request, and reports damage to
 * integrity.h. Loop thread only; the reading is done by the thread "hf-scrub". */
#ifndef HF_INTEGRITY_SCRUB_H
#define HF_INTEGRITY_SCRUB_H

#include "consensus/consensus.h"
#include "integrity/integrity.h"

struct hf_scrub;

struct hf_scrub_policy {
    uint64_t period_ms;  /* from the start of one scrub to the start of the next; 0 = on request only */
    uint64_t rate_bytes; /* read per second; 0 = unlimited */
};

struct hf_scrub_config {
    const char *dir; /* the data directory; borrowed */
    const char *vfs; /* SQLite VFS or NULL; copied */
    struct hf_scrub_policy policy;
    struct hf_records *records; /* borrowed; NULL = the node has no blocks */
};

struct hf_scrub_events {
    void *data;
    /* The live database; NULL while there is none. */
    const char *(*live_path)(void *data);
    /* Whether the scrub may hold the database now: only one holder at a time is possible. */
    bool (*may_hold)(void *data);
    /* A segment has damaged or missing blocks. This is not a fault of the state. Required with `records`. */
    void (*on_bad_segment)(void *data, uint64_t segment);
};

/* Reads DIR/scrubbed, the record of the last completed scrub. */
struct hf_scrub *hf_scrub_open(struct hf_env *env, const struct hf_scrub_config *config,
                               const struct hf_scrub_events *events, struct hf_consensus *consensus,
                               struct hf_integrity *integrity, struct hf_stats *stats);
/* Call after hf_members_close. Cancels the reading and waits for the thread. */
void hf_scrub_close(struct hf_scrub *s);
void hf_scrub_set_policy(struct hf_scrub *s, struct hf_scrub_policy policy);

/* Makes the scrub release the database for another job, and pause briefly. Call repeatedly until it returns true, which
 * means that the scrub holds nothing. */
bool hf_scrub_yield(struct hf_scrub *s);

/* Reports damage to the state that may have passed the checksums, so that replies since the last scrub may have been
 * wrong. */
void hf_scrub_report(struct hf_scrub *s, const char *why);

/* Requests a check: a scrub without a rate limit that starts after this call. Returns its number, counted from 1. */
uint64_t hf_scrub_request(struct hf_scrub *s);

enum hf_scrub_result { HF_SCRUB_NONE = 0, HF_SCRUB_OK, HF_SCRUB_DAMAGED, HF_SCRUB_FAILED, HF_SCRUB_RESULTS };
/* "none", "ok", "damaged" or "failed". */
const char *hf_scrub_result_name(enum hf_scrub_result result);

struct hf_scrub_status {
    const char *step; /* "idle", "waiting", "journal", "pages", "structure", "rows" or "blocks" */
    uint32_t percent;
    int64_t completed_ms; /* wall clock: the start of the last scrub or check that found no damage; 0 = never */
    /* The numbers of the last requested check and of the last finished one, and the latter's result. */
    uint64_t requested, ended;
    enum hf_scrub_result result;
    const char *detail; /* borrowed until the next turn of the loop */
};
struct hf_scrub_status hf_scrub_status(const struct hf_scrub *s);
/* Appends lines for INFO. */
void hf_scrub_put_info(const struct hf_scrub *s, struct hf_buf *out);

#endif
