/* fill.h: goes through a list of blocks, a page at a time, finds those that this node's files lack or have damaged, and
 * fetches them from a member. When a fill ends, all blocks of the list except the missed ones are on disk. Internal to
 * snapshot. */
#ifndef HF_SNAPSHOT_FILL_H
#define HF_SNAPSHOT_FILL_H

#include "inspect/blocks.h"
#include "snapshot/wire.h"

enum hf_fill_source {
    HF_FILL_MEMBER,   /* the list of the member */
    HF_FILL_INCOMING, /* of the received database */
    HF_FILL_OWN,      /* of one segment in this node's database */
};

enum hf_fill_phase {
    HF_FILL_IDLE = 0,
    HF_FILL_STARTING, /* waits for the job of an earlier fill */
    HF_FILL_LISTING,
    HF_FILL_TRUSTING, /* adds the blocks of this node's own state to `known` */
    HF_FILL_CHECKING,
    HF_FILL_FETCHING,
    HF_FILL_SYNCING,
};

/* A set of blocks, as 64-bit hashes of their references: about 16 bytes for each. */
struct hf_known_blocks {
    uint64_t *slots; /* 0 = free */
    size_t n, cap;
};

struct hf_fill {
    /* The result, and the progress. */
    int rc;
    char why[HF_COPY_WHY_MAX + 1];
    uint64_t n_lacking, n_missed; /* missed: lacking, and the member has not sent them */
    uint64_t listed_bytes, done_bytes, fetched_bytes;

    /* private */
    struct hf_snapshots *s;
    bool is_for_copy;
    enum hf_fill_phase phase;
    enum hf_fill_source source;
    uint64_t segment;
    uint64_t progress_ms;
    bool must_forget;
    /* requests */
    struct hf_link *link;
    uint64_t request; /* 0 = none is outstanding */
    uint32_t n_asked, n_answered;
    uint64_t asked_bytes; /* that have not arrived */
    struct hf_buf block;
    /* writing */
    uint64_t unsynced_bytes, syncing_bytes;
    struct hf_records_sync sync;
    /* These belong to the job while is_working. */
    bool is_working;
    struct hf_job job;
    char *path;
    struct hf_block_list list, own;
    uint32_t n_checked, n_wanted; /* the lacking blocks are moved to the front of the list */
    uint64_t good_bytes, wanted_bytes, free_bytes;
    struct hf_known_blocks known; /* checked or written earlier, and not read again */
    bool has_sync_failed;
    int job_rc;
    char job_why[HF_COPY_WHY_MAX + 1];
};

/* A fill for a copy remembers good blocks for later fills, and trusts those that this node's last commit names. */
void hf_fill_init(struct hf_fill *f, struct hf_snapshots *s, bool is_for_copy);
/* Call after the executors are closed. */
void hf_fill_free(struct hf_fill *f);

/* Replaces the fill in progress, if any. `segment` is for HF_FILL_OWN. */
void hf_fill_start(struct hf_fill *f, enum hf_fill_source source, uint64_t segment);
void hf_fill_stop(struct hf_fill *f);
/* Frees the memory of an idle fill, and with it the known blocks. */
void hf_fill_forget(struct hf_fill *f);
/* Continues the fill, from the work task. `link` leads to the member; it may change, or be NULL. Returns true once,
 * when the fill has ended. It fails after idle_ms_max without progress. */
bool hf_fill_work(struct hf_fill *f, struct hf_link *link);

/* Takes BLOCKS and BYTES, and ignores those that answer another fill. */
void hf_fill_message(struct hf_fill *f, struct hf_link *link, const struct hf_transfer_wire *w);
void hf_fill_link_down(struct hf_fill *f, struct hf_link *link);

#endif
