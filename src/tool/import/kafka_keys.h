/* kafka_keys.h: finds the keys whose last values differ between compacted partitions and their copies. A fixed number
 * of keys is in memory. The records of all others are distributed by hash over temporary files, and each file is then
 * processed in the same way. */
#ifndef HF_IMPORT_KAFKA_KEYS_H
#define HF_IMPORT_KAFKA_KEYS_H

#include "base/buf.h"
#include "base/table.h"

#include <stdio.h>

#define KAFKA_KEY_FILES 64u

/* Where a record is. KAFKA_LATER is added for one after the compared offsets, which only explains why its side lacks an
 * earlier one. */
enum { KAFKA_IN_SOURCE = 1, KAFKA_IN_COPY = 2, KAFKA_LATER = 4 };

struct kafka_key_place {
    int64_t offset;
    uint32_t topic;
    uint16_t partition, sides;
};

/* Set the first two members, and zero the others. */
struct kafka_keys {
    const char *folder;
    size_t n_max; /* in memory */
    int error;    /* the first errno of a file */
    unsigned depth;
    struct hf_table table;
    FILE *files[KAFKA_KEY_FILES];
};

/* Records may be added in any order, and repeatedly. The value of a tombstone has a null pointer. */
void kafka_keys_add(struct kafka_keys *k, struct kafka_key_place place, struct hf_slice key, struct hf_slice value);
/* Calls `differ`, unless it is NULL, with the last record of each key that differs, and frees everything. Returns 0 or
 * an errno. */
int kafka_keys_finish(struct kafka_keys *k, void (*differ)(void *data, struct kafka_key_place last), void *data);

#endif
