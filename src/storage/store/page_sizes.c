/* page_sizes.c: see page_sizes.h. */
#include "store/page_sizes.h"

#include "store/page_cache.h"
#include "store/realm_pages.h"

#define NAMES_BYTES_MAX (64u << 10)

/* Near the limit, the free pages count too. */
static bool is_resized(const struct page_database *old, const struct page_database *db)
{
    return !old || !db || old->runs[RUN_FILE].n != db->runs[RUN_FILE].n || old->max_bytes != db->max_bytes ||
           old->source.len != db->source.len ||
           (db->max_bytes != 0 && (uint64_t)db->runs[RUN_FILE].n * HF_PAGE_SIZE >= db->max_bytes - db->max_bytes / 10);
}

void pages_note_size(struct hf_pages *p, const struct page_database *old, const struct page_database *db)
{
    struct hf_slice name = page_name_slice(db ? &db->name : &old->name);

    if (!is_resized(old, db) || hf_realm_of_database(name) != 0)
        return;
    pthread_mutex_lock(&p->mutex);
    if (p->resized.len >= NAMES_BYTES_MAX) { /* an empty name means all */
        p->resized.len = p->published_bytes = 0;
        name.len = 0;
    }
    hf_buf_put_slice(&p->resized, name);
    pthread_mutex_unlock(&p->mutex);
}

bool hf_pages_take_resized(struct hf_pages *p, struct hf_buf *names)
{
    bool is_complete;

    pthread_mutex_lock(&p->mutex);
    is_complete = p->n_cleared_seen == p->n_cleared;
    p->n_cleared_seen = p->n_cleared;
    if (p->published_bytes != 0) {
        is_complete &= hf_load_u32(p->resized.data) != 0;
        hf_buf_put(names, p->resized.data, p->published_bytes);
        p->resized.len -= p->published_bytes;
        memmove(p->resized.data, p->resized.data + p->published_bytes, p->resized.len);
        p->published_bytes = 0;
    }
    pthread_mutex_unlock(&p->mutex);
    return is_complete;
}
