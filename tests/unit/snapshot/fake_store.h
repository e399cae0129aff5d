/* fake_store.h: a fake of the part of the store that snapshot uses, on simulated disks. A "database" is a header page
 * followed by any number of bytes derived from its index. Paths begin with "nX/", which selects the node's disk. */
#ifndef HF_TEST_SNAPSHOT_FAKE_STORE_H
#define HF_TEST_SNAPSHOT_FAKE_STORE_H

#include "base/buf.h"
#include "base/fs.h"
#include "inspect/scrub.h"

#define FAKE_NODES 4
#define FAKE_PAGE  4096u

struct fake_live { /* the last commit of a node's running store */
    uint64_t index, term, configuration_index, bytes;
    uint32_t level;
    const char *configuration;
    uint64_t wal_bytes;
    /* faults */
    int open_rc;        /* of hf_store_hold_open */
    int read_rc;        /* returned by the read that passes fail_at bytes */
    uint64_t fail_at;   /* the read fails only once */
    uint64_t damage_at; /* reads from the current hold flip a bit of this byte; 0 = none */
    int verify_rc;
    bool is_damaged; /* detected by hf_store_hold_prepare if it verifies */
};

struct fake_store {
    struct hf_fs *fs[FAKE_NODES];
    struct fake_live live[FAKE_NODES];
    int holds_open, held[FAKE_NODES];
    unsigned long verified;
};

extern struct fake_store fake_store;

/* The bytes of the database of this live state. */
void fake_store_image(const struct fake_live *live, struct hf_buf *out);

#endif
