/* backup_extract.c: see backup_extract.h. */
#include "data/backup_extract.h"

#include "data/segments.h"
#include "export/tenant.h"
#include "inspect/blocks.h"
#include "inspect/show.h"
#include "tool/stop.h"
#include "topic/remains.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#define KEEPER_MS 50

/* The extraction reports no progress, so a thread keeps the node from closing its copy as idle. */
struct keeper {
    struct hf_backup_source *source;
    atomic_bool is_done;
};

static void *keep_open(void *data)
{
    struct keeper *k = data;

    while (!atomic_load(&k->is_done)) {
        hf_backup_keep_open(k->source);
        (void)poll(NULL, 0, KEEPER_MS);
    }
    return NULL;
}

static int run_kept_open(struct hf_backup_extraction *x, int (*work)(struct hf_backup_extraction *x))
{
    struct keeper keeper = {.source = x->source};
    pthread_t thread;
    bool has_thread = pthread_create(&thread, NULL, keep_open, &keeper) == 0;
    int rc = work(x);

    atomic_store(&keeper.is_done, true);
    if (has_thread)
        (void)pthread_join(thread, NULL);
    return rc;
}

static int fail_errno(const struct hf_backup_extraction *x, const char *what)
{
    char reason[128];

    snprintf(x->why, x->why_size, "%s: %s", what, strerror_r(errno, reason, sizeof reason));
    return HF_E_IO;
}

/* ---- the database ----------------------------------------------------------------------------------------- */

static int write_database(struct hf_backup_extraction *x)
{
    struct hf_extract_spec part = {.fill = hf_export_tenant};
    struct hf_show *show = NULL;
    mode_t mask = umask(077);
    int rc = hf_show_open_store(x->fetched, HF_LEVEL_MAX, &show, x->why, x->why_size);

    snprintf(part.name, sizeof part.name, "%s", x->source->tenant);
    if (rc == 0)
        rc = hf_store_extract(hf_show_store(show), x->path, &part, hf_tool_stop_flag(), x->why, x->why_size);
    hf_show_close(show);
    umask(mask);
    return rc;
}

static int describe_database(struct hf_backup_extraction *x)
{
    struct hf_store_info found = {0};
    int rc = hf_store_verify(x->path, NULL, &found, NULL, NULL, x->why, x->why_size);

    x->info->index = found.meta.applied_index;
    x->info->bytes = found.file_bytes;
    hf_format_hex(x->info->digest, found.meta.digest, sizeof found.meta.digest);
    hf_format_hex(x->info->history, found.meta.history, sizeof found.meta.history);
    hf_store_info_free(&found);
    return rc;
}

/* ---- the places of segments ------------------------------------------------------------------------------- */

struct place {
    uint64_t segment;
    struct hf_backup_range range;
};

/* Lists the segments of a database in the order of their ids, with their places among blocks that begin at `offset`. */
static int list_places(const struct hf_backup_extraction *x, const char *database, uint64_t offset, struct hf_buf *out)
{
    struct hf_block_walk walk = {.database = database, .list.with_remote = true};
    const struct hf_block *block;
    int rc;

    for (; (rc = hf_block_walk_next(&walk, &block, x->why, x->why_size)) == 0 && block; offset += block->length) {
        if (out->len == 0 || block->position == 0)
            hf_buf_put(out, &(struct place){block->segment, {offset, 0}}, sizeof(struct place));
        ((struct place *)(void *)(out->data + out->len) - 1)->range.bytes += block->length;
    }
    hf_block_list_free(&walk.list);
    return rc;
}

static int by_segment(const void *left, const void *right)
{
    uint64_t a = ((const struct place *)left)->segment, b = ((const struct place *)right)->segment;

    return (a > b) - (a < b);
}

static const struct place *find_place(const struct hf_buf *places, uint64_t segment)
{
    return places->len == 0 ? NULL
                            : bsearch(&(struct place){.segment = segment}, places->data,
                                      places->len / sizeof(struct place), sizeof(struct place), by_segment);
}

static int find_ranges(struct hf_backup_extraction *x, const struct hf_buf *in_source)
{
    struct hf_backup_range range = {0};
    struct hf_buf own = {0};
    int rc = list_places(x, x->path, 0, &own);

    x->info->record_bytes = 0;
    for (size_t i = 0; i < own.len / sizeof(struct place); i++) {
        const struct place *wanted = (const struct place *)(const void *)own.data + i;
        const struct place *found = find_place(in_source, wanted->segment);

        x->info->record_bytes += wanted->range.bytes;
        if (found == NULL) /* a new one */
            continue;
        if (range.bytes != 0 && range.offset + range.bytes != found->range.offset) {
            hf_buf_put(x->ranges, &range, sizeof range);
            range.bytes = 0;
        }
        range = (struct hf_backup_range){found->range.offset - range.bytes, range.bytes + found->range.bytes};
    }
    if (range.bytes != 0)
        hf_buf_put(x->ranges, &range, sizeof range);
    if (x->info->record_bytes == 0)
        x->info->records = HF_BACKUP_UNSPECIFIED;
    hf_buf_free(&own);
    return rc;
}

/* ---- segments with deleted records ------------------------------------------------------------------------ */

struct replacement {
    struct hf_backup_extraction *x;
    const struct hf_buf *in_source;
    struct hf_tool_progress progress;
};

static int append(void *data, const void *bytes, size_t n, char *why, size_t why_size)
{
    (void)why, (void)why_size;
    hf_buf_put(data, bytes, n);
    return 0;
}

static int read_block(void *data, const struct hf_block *block, struct hf_buf *out)
{
    struct replacement *r = data;
    struct hf_backup_extraction *x = r->x;
    const struct place *place = find_place(r->in_source, block->segment);

    if (place == NULL)
        return HF_E_CORRUPT;
    hf_backup_seek(x->source, place->range.offset + block->position);
    x->has_source_failed = !hf_backup_fetch(x->source, block->length, &(struct hf_backup_sink){out, append},
                                            &r->progress, x->why, x->why_size);
    return x->has_source_failed ? HF_E_IO : 0;
}

static int write_block(void *data, struct hf_slice block)
{
    const struct hf_backup_extraction *x = ((struct replacement *)data)->x;

    if (fwrite(block.ptr, 1, block.len, x->blocks) != block.len || fflush(x->blocks) != 0)
        return fail_errno(x, "cannot write a temporary file");
    return 0;
}

static int replace_in_entry(void *data, struct hf_apply_ctx *cx)
{
    struct replacement *r = data;
    int rc;

    hf_store_select(cx->store, HF_DATABASE_BROKER);
    rc = hf_remains_replace_segments(cx, &(struct hf_remains_blocks){read_block, write_block, r});
    hf_store_select(cx->store, 0);
    if (rc == HF_E_CORRUPT)
        snprintf(r->x->why, r->x->why_size, "a block of a topic on %s is damaged", r->x->source->node);
    return rc;
}

/* Sets *is_changed if there are such segments. */
static int replace_segments(struct hf_backup_extraction *x, const struct hf_buf *in_source, bool *is_changed)
{
    struct replacement r = {.x = x, .in_source = in_source};
    struct hf_show *show = NULL;
    uint64_t index;
    int rc = hf_show_open_store(x->path, HF_LEVEL_MAX, &show, x->why, x->why_size);
    bool has_any;

    if (rc != 0)
        return rc;
    hf_store_select(hf_show_store(show), HF_DATABASE_BROKER);
    has_any = hf_remains_are_in_segments(hf_show_store(show));
    index = hf_store_meta(hf_show_store(show))->applied_index;
    hf_show_close(show);
    if (!has_any)
        return 0;
    *is_changed = true;
    hf_tool_progress_begin(&r.progress, "fetching", 0, true, true);
    rc = hf_segments_change_state(x->path, &index, replace_in_entry, &r, x->why, x->why_size);
    hf_tool_progress_end(&r.progress);
    return rc;
}

int hf_backup_extract(struct hf_backup_extraction *x)
{
    struct hf_buf in_source = {0};
    bool is_changed = x->source->is_whole;
    int rc = list_places(x, x->fetched, x->info->bytes, &in_source);

    if (rc == 0 && x->source->is_whole)
        rc = run_kept_open(x, write_database);
    else if (rc == 0 && rename(x->fetched, x->path) != 0)
        rc = fail_errno(x, "cannot rename a temporary file");
    if (rc == 0 && x->blocks != NULL)
        rc = replace_segments(x, &in_source, &is_changed);
    if (rc == 0 && is_changed)
        rc = run_kept_open(x, describe_database);
    if (rc == 0)
        rc = find_ranges(x, &in_source);
    hf_tool_remove_auxiliary_files(x->path);
    hf_buf_free(&in_source);
    if (rc != 0 && hf_tool_is_stopped())
        snprintf(x->why, x->why_size, "stopped; nothing was written");
    return rc;
}
