/* segments.c: see segments.h. */
#include "archiver/segments.h"

#include "base/mem.h"
#include "records/tiered.h"
#include "topic/lost.h"

#include <stdlib.h>

#define TESTS_A_STEP 64u /* requests to the tier */

static_assert(HF_ARCHIVE_LOSS_SIZE >= HF_LOST_TEXT_MIN, "a manifest must have room for one range");

/* A segment of the copy. */
struct source {
    uint64_t id, length, fingerprint;
    uint64_t offset; /* within the blocks of the copy */
    char *object;    /* NULL unless it is REMOTE */
    /* The inherited extents that have its first bytes. Only those with the present key are shared, so that an old key
     * can be retired. */
    size_t first, n_matching, n_shared;
    uint64_t matching_bytes, shared_bytes;
};

struct segments {
    const struct hf_archive *archive;
    struct hf_object_store *tier; /* NULL once it has failed */
    uint64_t key;
    struct hf_archive_extents inherited, result;
    size_t result_cap;
    struct hf_buf sources; /* struct source */
    size_t n_done;
    struct hf_archive_extent extent; /* that is being written */
    bool has_losses;
};

static size_t count(const struct segments *s)
{
    return s->sources.len / sizeof(struct source);
}

static struct source *source_at(const struct segments *s, size_t i)
{
    return (struct source *)(void *)s->sources.data + i;
}

struct segments *archiver_segments_new(const struct hf_archive *archive, struct hf_object_store *tier)
{
    struct segments *s = hf_calloc(1, sizeof *s);

    s->archive = archive;
    s->tier = tier;
    s->key = archive->keys ? strtoull(hf_keys_id(archive->keys), NULL, 16) : 0;
    return s;
}

void archiver_segments_free(struct segments *s)
{
    if (!s)
        return;
    for (size_t i = 0; i < count(s); i++)
        hf_free(source_at(s, i)->object);
    hf_buf_free(&s->sources);
    hf_archive_extents_free(&s->inherited);
    hf_archive_extents_free(&s->result);
    hf_free(s);
}

/* ---- preparation --------------------------------------------------------------------------------- */

int archiver_segments_inherit(struct segments *s, struct hf_object_call *call)
{
    struct hf_archive_catalog catalog;
    int rc = hf_archive_catalog_load(s->archive, &catalog, call);

    if (rc == 0) {
        s->inherited = catalog.extents;
        catalog.extents = (struct hf_archive_extents){0};
    }
    hf_archive_catalog_free(&catalog);
    return rc;
}

/* The fingerprint keeps the bytes of a diverged node from outliving its base. */
static void add_block(const struct segments *s, struct source *g, const struct hf_block *block)
{
    const struct hf_archive_extent *e;

    g->length += block->length;
    g->fingerprint = g->fingerprint * UINT64_C(0x9e3779b97f4a7c15) + hf_load_u64(block->hash);
    if (g->first + g->n_matching == s->inherited.n)
        return;
    e = &s->inherited.at[g->first + g->n_matching];
    if (e->segment != g->id || e->state == HF_EXTENT_ABSENT || e->position != g->matching_bytes ||
        e->position + e->length != g->length || e->fingerprint != g->fingerprint)
        return;
    if (g->n_shared == g->n_matching && e->key == s->key) {
        g->n_shared++;
        g->shared_bytes = g->length;
    }
    g->n_matching++;
    g->matching_bytes = g->length;
}

void archiver_segments_add(struct segments *s, const struct hf_block_list *page)
{
    const struct hf_segment *remote = (const void *)page->remote.data;
    size_t n_remote = page->remote.len / sizeof *remote, k = 0;

    for (uint32_t i = 0; i < page->n; i++) {
        const struct source *last = count(s) != 0 ? source_at(s, count(s) - 1) : NULL;
        uint64_t id = page->blocks[i].segment;

        if (!last || last->id != id) {
            struct source g = {.id = id,
                               .offset = last ? last->offset + last->length : 0,
                               .first = hf_archive_extents_find(&s->inherited, id)};

            while (k < n_remote && remote[k].id < id)
                k++;
            if (k < n_remote && remote[k].id == id)
                g.object = hf_strdup(remote[k].object);
            hf_buf_put(&s->sources, &g, sizeof g);
        }
        add_block(s, source_at(s, count(s) - 1), &page->blocks[i]);
    }
}

uint64_t archiver_segments_new_bytes(const struct segments *s)
{
    uint64_t bytes = 0;

    for (size_t i = 0; i < count(s); i++)
        bytes += source_at(s, i)->length - source_at(s, i)->shared_bytes;
    return bytes;
}

/* ---- one segment after another ------------------------------------------------------------------- */

static void add_extent(struct segments *s, struct hf_archive_extent e, enum hf_extent_state state)
{
    if (s->result.n == s->result_cap) {
        s->result_cap = 2 * s->result_cap + 16;
        s->result.at = hf_realloc(s->result.at, s->result_cap * sizeof e);
    }
    e.state = state;
    s->result.at[s->result.n++] = e;
    s->has_losses |= state != HF_EXTENT_STORED;
}

/* Ends the current segment, which begins with n inherited extents. */
static void end_segment(struct segments *s, size_t n, enum hf_extent_state state)
{
    const struct source *g = source_at(s, s->n_done++);

    for (size_t i = 0; i < n; i++)
        add_extent(s, s->inherited.at[g->first + i], state);
    s->extent = (struct hf_archive_extent){0};
}

/* The last byte shows that the object exists and has its length. A base does not need a tier that fails, and then
 * repeats the finding of its predecessor. */
static bool is_lost(struct segments *s, const struct source *g, struct hf_object_call *call)
{
    uint64_t last = hf_tiered_bytes(g->object, g->length) - 1;
    uint8_t byte;
    int rc = s->tier ? s->tier->get(s->tier, g->object, last, &byte, 1, call) : HF_E_CONN;

    if (rc == 0 || rc == HF_E_NOENT || rc == HF_E_CORRUPT)
        return rc != 0;
    s->tier = NULL;
    return s->inherited.at[g->first].state == HF_EXTENT_ONLY_COPY;
}

void archiver_segments_share(struct segments *s, struct hf_object_call *call)
{
    for (uint32_t n_tests = 0; s->n_done < count(s) && n_tests < TESTS_A_STEP;) {
        const struct source *g = source_at(s, s->n_done);

        if (g->shared_bytes < g->length)
            return;
        n_tests += g->object != NULL;
        end_segment(s, g->n_shared, g->object && is_lost(s, g, call) ? HF_EXTENT_ONLY_COPY : HF_EXTENT_STORED);
    }
}

bool archiver_segments_next_read(const struct segments *s, uint64_t *offset, uint64_t *n)
{
    const struct source *g;

    if (archiver_segments_are_done(s))
        return false;
    g = source_at(s, s->n_done);
    *offset = g->offset + g->shared_bytes + s->extent.length;
    *n = g->length - g->shared_bytes - s->extent.length;
    return *n != 0;
}

int archiver_segments_put(struct segments *s, struct hf_archive_base *base, struct hf_slice bytes,
                          struct hf_object_call *call)
{
    const struct source *g = source_at(s, s->n_done);
    int rc;

    if (s->extent.n_parts == 0)
        s->extent = (struct hf_archive_extent){.segment = g->id,
                                               .position = g->shared_bytes,
                                               .id = base->id,
                                               .fingerprint = g->fingerprint,
                                               .key = s->key};
    rc = hf_archive_extent_put(s->archive, base, &s->extent, bytes, call);
    if (rc == 0 && g->shared_bytes + s->extent.length == g->length) {
        struct hf_archive_extent written = s->extent;

        end_segment(s, g->n_shared, HF_EXTENT_STORED);
        add_extent(s, written, HF_EXTENT_STORED);
    }
    return rc;
}

bool archiver_segments_lose(struct segments *s)
{
    const struct source *g = source_at(s, s->n_done);

    if (!g->object)
        return false;
    if (g->matching_bytes == g->length) { /* a copy with an old key is better than none */
        end_segment(s, g->n_matching, HF_EXTENT_ONLY_COPY);
    } else {
        end_segment(s, 0, HF_EXTENT_ABSENT);
        add_extent(s, (struct hf_archive_extent){.segment = g->id, .length = g->length}, HF_EXTENT_ABSENT);
    }
    return true;
}

bool archiver_segments_are_done(const struct segments *s)
{
    return s->n_done == count(s);
}

/* ---- the result ---------------------------------------------------------------------------------- */

bool archiver_segments_have_losses(const struct segments *s)
{
    return s->has_losses;
}

static void describe(const struct segments *s, struct hf_store *store, enum hf_extent_state state,
                     char out[HF_ARCHIVE_LOSS_SIZE])
{
    struct hf_buf ids = {0};

    for (size_t i = 0; i < s->result.n; i++)
        if (s->result.at[i].state == state && s->result.at[i].position == 0)
            hf_buf_put_u64(&ids, s->result.at[i].segment);
    hf_lost_describe(store, hf_buf_slice(&ids), out, HF_ARCHIVE_LOSS_SIZE);
    hf_buf_free(&ids);
}

void archiver_segments_describe(struct segments *s, struct hf_store *store)
{
    describe(s, store, HF_EXTENT_ABSENT, s->result.absent);
    describe(s, store, HF_EXTENT_ONLY_COPY, s->result.only_copies);
}

const struct hf_archive_extents *archiver_segments_extents(const struct segments *s)
{
    return &s->result;
}
