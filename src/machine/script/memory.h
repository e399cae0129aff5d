/* memory.h: the memory of a script: one block of addresses, handed out so that the same script gets the same addresses
 * on every node, every time. Lua's tables order some keys by address, tostring shows addresses, and a script that runs
 * out of memory ends where its garbage has grown too large: so all of that is the same everywhere.
 *
 * What is in use can be saved as an image and put back, which takes a few microseconds: each run begins with the image
 * of its compiled script, whatever the last one left behind. Private to the folder. */
#ifndef HF_SCRIPT_MEMORY_H
#define HF_SCRIPT_MEMORY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* The range of the limit of a run. */
#define SCRIPT_MEMORY_MIN (UINT64_C(16) << 20)
#define SCRIPT_MEMORY_MAX (UINT64_C(1) << 30)

#define SCRIPT_SIZES 128u

/* At the start of the block, and part of its images. Its size determines all addresses, so it must not change. */
struct script_heap {
    uint64_t top;    /* bytes handed out so far, those that are free again included */
    uint64_t live;   /* bytes in use */
    uint64_t work;   /* grows with what is handed out: copying and clearing take time that no instruction counts */
    bool may_exceed; /* allocations ignore the limit while the block has room */
    void *free[SCRIPT_SIZES]; /* by size, each holding the address of the next one */
};

struct script_image {
    uint8_t *bytes;
    size_t len;
};

/* is_fixed: at the address that all nodes use; there is one such block in a process. NULL: the system refuses. */
struct script_heap *script_heap_new(bool is_fixed);
/* Limit the bytes in use. Free lists are not merged, so the block may grow to four times as much. */
void script_heap_limit(struct script_heap *h, uint64_t bytes);
/* Discard all allocations, and return the pages of a large run to the system. */
void script_heap_clear(struct script_heap *h);
/* As lua_Alloc has it: old_size is exact. NULL: the limit is reached. */
void *script_heap_change(struct script_heap *h, void *ptr, size_t old_size, size_t new_size);

void script_image_save(const struct script_heap *h, struct script_image *out);
void script_image_put_back(struct script_heap *h, const struct script_image *image);
void script_image_free(struct script_image *image);

#endif
