/* memory_store.h: an object store in memory, for the tests and the fuzzer of the archive. Only reads may be
 * concurrent. */
#ifndef HF_TESTS_MEMORY_STORE_H
#define HF_TESTS_MEMORY_STORE_H

#include "archive/archive.h"

struct memory_object {
    char name[HF_ARCHIVE_NAME_SIZE];
    struct hf_buf bytes;
};

struct memory_store {
    struct hf_object_store store;
    struct memory_object *objects; /* sorted by name */
    size_t n;
    bool ignores_conditions;
    /* A listing that is not a snapshot calls this before each object, and omits the object if it returns false. */
    bool (*on_listed)(const char *name);
    atomic_uint n_reads;
    unsigned fail_every; /* every n-th read fails, and a listing fails at its n-th object; 0 = never */
};

void memory_store_init(struct memory_store *m);
/* The bytes of an object, which the caller may change. With `creates`, a missing one is added; otherwise it is NULL. */
struct hf_buf *memory_store_find(struct memory_store *m, const char *name, bool creates);
/* Recomputes the size and the checksums in the header of an object. */
void memory_store_repair(struct hf_buf *object);

#endif
