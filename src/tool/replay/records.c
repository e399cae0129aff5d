/* records.c: see records.h. Every block is compared with its hash in the state, wherever it comes from. The files
 * therefore need no checkpoint, and any base of the history can replace an extent that is missing or damaged. */
#include "replay/records.h"

#include "base/crashpoint.h"
#include "base/mem.h"
#include "inspect/blocks.h"
#include "records/tiered.h"
#include "tool/stop.h"

#include <inttypes.h>
#include <stdlib.h>

#define TIER_READ_BYTES (8u << 20)

struct manifest {
    bool is_read;
    struct hf_archive_extents extents;
};

struct records {
    const struct hf_archive_catalog *catalog;
    const struct hf_replay_options *options;
    struct work_folder *w;
    char *why;
    struct hf_object_call call;
    struct hf_object_store *tier; /* NULL once it has failed */
    struct manifest *manifests;   /* for each base of the catalog */
    size_t own;                   /* the base of the replay */
    struct hf_buf in_tier;        /* u64 ids of the segments whose objects were verified */
    char lacking[HF_KEY_ID_SIZE]; /* the missing key that was reported last */
    struct hf_segment_files files;
    struct hf_tool_progress progress;
    /* The segment whose bytes are arriving. */
    struct hf_store *store;
    struct hf_segment segment;
    uint64_t position; /* of the block that `bytes` begins */
    struct hf_buf bytes;
    bool is_writing;
};

struct records *records_open(const struct hf_archive_catalog *catalog, const struct hf_archive_base *base,
                             const struct hf_replay_options *options, struct work_folder *w, char *why)
{
    struct records *r = hf_malloc(sizeof *r);

    *r = (struct records){.catalog = catalog,
                          .options = options,
                          .w = w,
                          .why = why,
                          .call.is_canceled = hf_tool_stop_flag(),
                          .tier = options->tier,
                          .manifests = hf_calloc(catalog->n_bases, sizeof *r->manifests),
                          .own = (size_t)(base - catalog->bases),
                          .files = {.fs = &w->fs, .dir = w->records}};
    return r;
}

void records_close(struct records *r)
{
    if (!r)
        return;
    for (size_t i = 0; i < r->catalog->n_bases; i++)
        hf_archive_extents_free(&r->manifests[i].extents);
    hf_free(r->manifests);
    hf_buf_free(&r->in_tier);
    hf_buf_free(&r->bytes);
    hf_segment_files_close(&r->files);
    hf_free(r);
}

static int explain(struct records *r, int rc)
{
    if (rc != 0)
        snprintf(r->why, HF_WHY_BYTES, "%s", r->call.why);
    return rc;
}

/* ---- blocks ----------------------------------------------------------------------------------------------- */

static bool find_block(const struct records *r, uint64_t position, struct hf_block *out)
{
    return hf_segment_blocks(r->store, r->segment.id, position, out, 1) == 1 && out->position == position;
}

static void begin_blocks(struct records *r, uint64_t position, bool is_writing)
{
    r->position = position;
    r->bytes.len = 0;
    r->is_writing = is_writing;
}

/* Ignores the bytes after the end of the segment, which a later base may have. An error is explained in r->call. */
static int take_bytes(struct records *r, struct hf_slice bytes)
{
    struct hf_block block;
    int rc = 0;

    for (size_t at = 0, n; rc == 0 && at < bytes.len && r->position < r->segment.length; at += n) {
        if (!find_block(r, r->position, &block))
            break;
        n = block.length - r->bytes.len < bytes.len - at ? block.length - r->bytes.len : bytes.len - at;
        hf_buf_put(&r->bytes, bytes.ptr + at, n);
        if (r->bytes.len < block.length)
            break;
        if (!hf_block_matches(&block, hf_buf_slice(&r->bytes))) {
            snprintf(r->call.why, sizeof r->call.why,
                     "the copy of segment %" PRIu64 " is damaged: the block at byte %" PRIu64 " has another hash",
                     block.segment, block.position);
            return HF_E_CORRUPT;
        }
        if (r->is_writing)
            rc = hf_segment_files_write(&r->files, &block, hf_buf_slice(&r->bytes), r->call.why, sizeof r->call.why);
        r->position += block.length;
        r->bytes.len = 0;
    }
    return rc == 0 && hf_tool_is_stopped() ? HF_E_CANCELED : rc;
}

/* The position of the first block from this one on that the file lacks, or the length of the segment. */
static uint64_t find_missing(struct records *r, uint64_t position)
{
    struct hf_block block;

    for (; position < r->segment.length && find_block(r, position, &block); position += block.length) {
        r->bytes.len = 0;
        if (hf_block_load(&r->w->fs, r->w->records, &block, &r->bytes) != 0)
            break;
    }
    return position;
}

/* ---- the tier --------------------------------------------------------------------------------------------- */

static int read_object(struct records *r)
{
    bool (*should_retry)(unsigned, int, const char *) = r->catalog->archive.should_retry;
    uint8_t *bytes = hf_malloc(TIER_READ_BYTES);
    int rc = 0;

    begin_blocks(r, 0, false);
    for (uint64_t at = 0, n; rc == 0 && at < r->segment.length; at += n) {
        unsigned failures = 0;

        n = r->segment.length - at < TIER_READ_BYTES ? r->segment.length - at : TIER_READ_BYTES;
        do
            rc = hf_tiered_get(r->tier, r->catalog->archive.keys, r->segment.object, at, bytes, n, &r->call);
        while (rc != 0 && !hf_archive_is_permanent(rc) && should_retry && should_retry(++failures, rc, r->call.why));
        if (rc == 0)
            rc = take_bytes(r, hf_slice(bytes, n));
    }
    hf_free(bytes);
    return rc == 0 && r->position != r->segment.length ? HF_E_CORRUPT : rc;
}

static bool is_in_tier(struct records *r)
{
    int rc = r->tier && r->segment.place == HF_SEGMENT_REMOTE ? read_object(r) : HF_E_NOENT;

    if (rc == HF_E_LOCKED && (!*r->lacking || !strstr(r->segment.object, r->lacking))) {
        (void)hf_tiered_key_id(r->segment.object, r->lacking);
        hf_tool_error("warning: objects of the tier need the key %s, which was not given, so the archive's copies are "
                      "used",
                      r->lacking);
    } else if (rc != 0 && !hf_archive_is_permanent(rc) && !hf_tool_is_stopped()) {
        hf_tool_error("warning: cannot read the tier, so the archive's copies are used: %s", r->call.why);
        r->tier = NULL;
    }
    return rc == 0;
}

bool records_are_in_tier(struct records *r, struct hf_store *store, uint64_t segment)
{
    r->store = store;
    if (!hf_segment_get(store, segment, &r->segment) || !is_in_tier(r))
        return false;
    hf_buf_put_u64(&r->in_tier, segment);
    return true;
}

/* ---- the archive ------------------------------------------------------------------------------------------ */

/* The extents are empty after a permanent error. */
static int read_manifest(struct records *r, size_t i)
{
    const struct hf_archive_base *base = &r->catalog->bases[i];
    struct hf_archive_base unused;

    if (r->manifests[i].is_read || base->n_extents == 0)
        return 0;
    r->manifests[i].is_read = true;
    return hf_archive_manifest_get(&r->catalog->archive, base->index, base->id, &unused, &r->manifests[i].extents,
                                   &r->call);
}

static int take_part(void *data, uint64_t part, uint64_t offset, struct hf_slice bytes)
{
    int rc = take_bytes(data, bytes);

    (void)part, (void)offset;
    hf_crash_point("replay-part-written");
    return rc;
}

static int read_extent(struct records *r, const struct hf_archive_extent *e, bool is_writing)
{
    begin_blocks(r, e->position, is_writing);
    return hf_archive_extent_read(&r->catalog->archive, e, take_part, r, &r->call);
}

/* Advances *missing as far as the extents of this base allow. */
static int fetch_from(struct records *r, size_t base, uint64_t *missing)
{
    const struct hf_archive_extents *extents = &r->manifests[base].extents;
    int rc = read_manifest(r, base);

    for (size_t i = hf_archive_extents_find(extents, r->segment.id); rc == 0 && i < extents->n; i++) {
        const struct hf_archive_extent *e = &extents->at[i];

        if (e->segment != r->segment.id || e->state == HF_EXTENT_ABSENT || *missing == r->segment.length)
            break;
        if (e->position > *missing || e->position + e->length <= *missing)
            continue;
        rc = read_extent(r, e, true);
        *missing = find_missing(r, r->position > *missing ? r->position : *missing);
    }
    return rc;
}

static bool was_lost_by_cluster(const struct records *r)
{
    const struct hf_archive_extents *extents = &r->manifests[r->own].extents;
    size_t i = hf_archive_extents_find(extents, r->segment.id);

    return i < extents->n && extents->at[i].segment == r->segment.id && extents->at[i].state == HF_EXTENT_ABSENT;
}

/* Tries the base of the replay, and then the others from the newest on. A permanent error means that none has it. */
static int fetch_segment(struct records *r)
{
    uint64_t missing = find_missing(r, 0);
    size_t n = r->catalog->n_bases;
    int first_rc = 0;

    for (size_t k = 0; k <= n && missing < r->segment.length; k++) {
        int rc = k == 0 ? fetch_from(r, r->own, &missing) : n - k != r->own ? fetch_from(r, n - k, &missing) : 0;

        if (rc != 0 && !hf_archive_is_permanent(rc))
            return explain(r, rc);
        if (first_rc == 0)
            first_rc = explain(r, rc);
    }
    if (missing < r->segment.length && first_rc == 0) {
        snprintf(r->why, HF_WHY_BYTES, "no base has the bytes of segment %" PRIu64 " from %" PRIu64 " on",
                 r->segment.id, missing);
        first_rc = HF_E_NOENT;
    }
    return missing < r->segment.length ? first_rc : 0;
}

/* ---- all segments ----------------------------------------------------------------------------------------- */

static int compare_ids(const void *a, const void *b)
{
    return memcmp(a, b, sizeof(uint64_t));
}

/* The first n_verified ids of r->in_tier are sorted. */
static int complete_segment(struct records *r, size_t n_verified, struct hf_replay *out)
{
    uint8_t id[8];
    int rc;

    hf_store_u64(id, r->segment.id);
    if ((n_verified != 0 && bsearch(id, r->in_tier.data, n_verified, sizeof id, compare_ids)) || is_in_tier(r)) {
        hf_buf_put(&out->in_tier, id, sizeof id);
        return 0;
    }
    rc = hf_tool_is_stopped() ? HF_E_CANCELED : fetch_segment(r);
    if (rc == 0) {
        hf_buf_put(&r->files.unsynced, id, sizeof id); /* an interrupted replay may have written it */
        out->n_from_archive += r->segment.place == HF_SEGMENT_REMOTE;
    } else if (hf_archive_is_permanent(rc) && (was_lost_by_cluster(r) || !r->options->needs_intact_records)) {
        if (!was_lost_by_cluster(r))
            hf_tool_error("warning: %s", r->why);
        hf_buf_put(&out->lost, id, sizeof id);
        rc = 0;
    } else if (hf_archive_is_permanent(rc)) {
        size_t n = strlen(r->why);

        snprintf(r->why + n, HF_WHY_BYTES - n, "; --skip-damaged-records restores the rest");
    }
    return rc;
}

static bool is_needed(const struct records *r)
{
    bool has_extents = false;

    for (size_t i = 0; i < r->catalog->n_bases; i++)
        has_extents |= r->catalog->bases[i].n_extents != 0;
    return has_extents || r->options->tier;
}

int records_complete(struct records *r, struct hf_store *store, struct hf_replay *out)
{
    size_t n_verified = r->in_tier.len / 8;
    uint64_t total = 0, done = 0;
    int rc = 0;

    if (!is_needed(r))
        return 0;
    r->store = store;
    if (n_verified != 0)
        qsort(r->in_tier.data, n_verified, 8, compare_ids);
    for (r->segment.id = 0; hf_segment_next(store, r->segment.id + 1, &r->segment); hf_store_rest(store))
        total += r->segment.length;
    hf_tool_progress_begin(&r->progress, "fetching records", total, true, r->options->is_quiet || total == 0);
    for (r->segment.id = 0; rc == 0 && hf_segment_next(store, r->segment.id + 1, &r->segment); hf_store_rest(store)) {
        if (r->segment.length != 0)
            rc = complete_segment(r, n_verified, out);
        hf_tool_progress_step(&r->progress, done += r->segment.length);
    }
    hf_tool_progress_end(&r->progress);
    if (rc == 0)
        rc = hf_segment_files_sync(&r->files, r->why, HF_WHY_BYTES);
    if (rc == 0) {
        hf_segment_files_remove(&r->w->fs, r->w->records, &out->in_tier);
        hf_segment_files_remove(&r->w->fs, r->w->records, &out->lost);
    }
    return rc;
}

static bool was_verified(const struct hf_archive_extents *verified, const struct hf_archive_extent *e)
{
    for (size_t i = hf_archive_extents_find(verified, e->segment);
         i < verified->n && verified->at[i].segment == e->segment; i++)
        if (verified->at[i].id == e->id && verified->at[i].fingerprint == e->fingerprint)
            return true;
    return false;
}

int records_verify(struct records *r, struct hf_store *store)
{
    struct hf_archive_extents *extents = &r->manifests[r->own].extents;
    struct hf_replay_drill *drill = r->options->drill;
    int rc = read_manifest(r, r->own);

    r->store = store;
    for (size_t i = 0; rc == 0 && i < extents->n; i++, hf_store_rest(store)) {
        const struct hf_archive_extent *e = &extents->at[i];
        bool is_last = i + 1 == extents->n || e[1].segment != e->segment;

        if (!hf_segment_get(store, e->segment, &r->segment) ||
            (is_last && e->position + e->length != r->segment.length)) {
            snprintf(r->call.why, sizeof r->call.why, "the manifest and the database disagree about segment %" PRIu64,
                     e->segment);
            rc = HF_E_CORRUPT;
        } else if (e->state != HF_EXTENT_ABSENT && !was_verified(&drill->verified, e)) {
            rc = read_extent(r, e, false);
        }
        if (hf_archive_is_permanent(rc)) {
            drill->on_damage(drill, rc, r->call.why);
            rc = 0;
        }
    }
    if (rc == 0) {
        hf_archive_extents_free(&drill->verified);
        drill->verified = *extents;
        *extents = (struct hf_archive_extents){0};
    }
    return explain(r, rc);
}
