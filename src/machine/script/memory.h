/* memory.h: the heap of a script: one address range, allocated so that a script gets the same addresses on every node
 * and in every run. This is required because Lua's tables order some keys by address, tostring shows addresses, and the
 * point at which a script runs out of memory depends on its garbage.
 *
 * The used part of the heap can be saved as an image and restored in a few microseconds. Each run starts from the image
 * of its compiled script, regardless of earlier runs. Private to the folder. */
#ifndef HF_SCRIPT_MEMORY_H
#define HF_SCRIPT_MEMORY_H

#include <stddef.h>
#include <stdint.h>

/* The range of the memory limit of a run. */
#define SCRIPT_MEMORY_MIN (UINT64_C(16) << 20)
#define SCRIPT_MEMORY_MAX (UINT64_C(1) << 30)

#define SCRIPT_SIZES 128u

/* At the start of the block, and part of its images. Its size determines all addresses, so it must not change. */
struct script_heap {
    uint64_t top;             /* bytes allocated from the block so far, including freed ones */
    uint64_t live;            /* bytes in use */
    uint64_t work;            /* grows with allocations, to charge for copying and clearing */
    bool may_exceed;          /* allocations ignore the limit while the block has room */
    void *free[SCRIPT_SIZES]; /* linked lists of free blocks, by size class */
};

struct script_image {
    uint8_t *bytes;
    size_t len;
};

/* is_fixed: maps the block at the address that all nodes use; a process has one such block. Returns NULL if the mapping
 * fails. */
struct script_heap *script_heap_new(bool is_fixed);
void script_heap_free(struct script_heap *h);
/* Limits the bytes in use. Free blocks are not coalesced, so the heap may grow to four times the limit. */
void script_heap_limit(struct script_heap *h, uint64_t bytes);
/* Discards all allocations, and returns the pages of a large run to the system. */
void script_heap_clear(struct script_heap *h);
/* Reallocates like lua_Alloc; old_size must be exact. Returns NULL if the limit is reached. */
void *script_heap_change(struct script_heap *h, void *ptr, size_t old_size, size_t new_size);

void script_image_save(const struct script_heap *h, struct script_image *out);
void script_image_put_back(struct script_heap *h, const struct script_image *image);
void script_image_free(struct script_image *image);

#endif
