/* fake_store.h: the part of the store that snapshot uses, on the simulated disks: a "database" is a page that says what
 * it is and as many bytes as one likes, drawn from its index. Paths begin with "nX/", which tells whose disk. */
#ifndef HF_TEST_SNAPSHOT_FAKE_STORE_H
#define HF_TEST_SNAPSHOT_FAKE_STORE_H

#include "base/buf.h"
#include "base/fs.h"
#include "inspect/scrub.h"

#define FAKE_NODES 4
#define FAKE_PAGE  4096u

struct fake_live { /* what the running store of a node committed last */
    uint64_t index, term, configuration_index, bytes;
    uint32_t level;
    const char *configuration;
    uint64_t wal_bytes;
    /* faults */
    int open_rc;        /* of hf_store_hold_open */
    int read_rc;        /* of a read that passes fail_at bytes, */
    uint64_t fail_at;   /* once */
    uint64_t damage_at; /* a bit of this byte is wrong in what is read from the present hold; 0 = none */
    int verify_rc;
    bool is_damaged; /* hf_store_hold_prepare finds it, if it is asked to verify */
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
