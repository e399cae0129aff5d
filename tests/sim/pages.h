/* pages.h: the contents of an in-memory file, as copy-on-write pages. A page of zeroes takes no memory. Most files of a
 * simulated disk are copied at each sync and power loss, and most of a journal segment is empty. */
#ifndef HF_SIM_PAGES_H
#define HF_SIM_PAGES_H

#include <stddef.h>
#include <stdint.h>

struct hf_sim_page;

struct hf_sim_pages {
    uint64_t len;            /* of the file */
    struct hf_sim_page **at; /* NULL: zeroes; bytes after `len` are zero too */
    size_t n, cap;
};

void hf_sim_pages_free(struct hf_sim_pages *p);
/* Replaces the contents of `to` with those of `from`. */
void hf_sim_pages_copy(struct hf_sim_pages *to, const struct hf_sim_pages *from);
/* The same, for files that differ only in length and in this range. */
void hf_sim_pages_copy_range(struct hf_sim_pages *to, const struct hf_sim_pages *from, uint64_t offset, uint64_t n);
void hf_sim_pages_resize(struct hf_sim_pages *p, uint64_t len);
/* Extends the file if necessary. Writes zeroes if data is NULL. */
void hf_sim_pages_write(struct hf_sim_pages *p, uint64_t offset, const void *data, size_t n);
/* Returns the number of bytes read. */
size_t hf_sim_pages_read(const struct hf_sim_pages *p, uint64_t offset, void *out, size_t n);

#endif
