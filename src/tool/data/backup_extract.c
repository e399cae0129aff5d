/* backup_extract.c: see backup_extract.h. */
#include "data/backup_extract.h"

#include "export/tenant.h"
#include "inspect/blocks.h"
#include "inspect/show.h"
#include "tool/stop.h"

#include <poll.h>
#include <pthread.h>
#include <stdio.h>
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

static int write_database(const char *tenant, const char *whole, const char *path, struct hf_backup_info *info,
                          char *why, size_t why_size)
{
    struct hf_extract_spec part = {.fill = hf_export_tenant};
    struct hf_store_info found = {0};
    struct hf_show *show = NULL;
    mode_t mask = umask(077);
    int rc = hf_show_open_store(whole, HF_LEVEL_MAX, &show, why, why_size);

    snprintf(part.name, sizeof part.name, "%s", tenant);
    if (rc == 0)
        rc = hf_store_extract(hf_show_store(show), path, &part, hf_tool_stop_flag(), why, why_size);
    hf_show_close(show);
    umask(mask);
    if (rc == 0)
        rc = hf_store_verify(path, NULL, &found, NULL, NULL, why, why_size);
    hf_tool_remove_auxiliary_files(path);
    info->bytes = found.file_bytes;
    hf_format_hex(info->digest, found.meta.digest, sizeof found.meta.digest);
    hf_format_hex(info->history, found.meta.history, sizeof found.meta.history);
    return rc;
}

/* The blocks of `whole` begin at `offset`. Both databases list theirs in the same order. */
static int find_ranges(const char *whole, const char *path, uint64_t offset, struct hf_buf *ranges, char *why,
                       size_t why_size)
{
    struct hf_block_walk all = {.database = whole, .list.with_remote = true};
    struct hf_block_walk own = {.database = path, .list.with_remote = true};
    const struct hf_block *wanted = NULL, *block = NULL;
    struct hf_backup_range range = {0};
    int rc = hf_block_walk_next(&own, &wanted, why, why_size);

    while (rc == 0 && wanted != NULL && (rc = hf_block_walk_next(&all, &block, why, why_size)) == 0) {
        HF_ASSERT(block != NULL);
        if (block->segment == wanted->segment) {
            if (range.bytes != 0 && range.offset + range.bytes != offset) {
                hf_buf_put(ranges, &range, sizeof range);
                range.bytes = 0;
            }
            range = (struct hf_backup_range){offset - range.bytes, range.bytes + block->length};
            rc = hf_block_walk_next(&own, &wanted, why, why_size);
        }
        offset += block->length;
    }
    if (range.bytes != 0)
        hf_buf_put(ranges, &range, sizeof range);
    hf_block_list_free(&all.list);
    hf_block_list_free(&own.list);
    return rc;
}

int hf_backup_extract(struct hf_backup_source *source, const char *whole, const char *path, struct hf_backup_info *info,
                      struct hf_buf *ranges, char *why, size_t why_size)
{
    struct keeper keeper = {.source = source};
    uint64_t whole_bytes = info->bytes;
    pthread_t thread;
    bool has_thread = pthread_create(&thread, NULL, keep_open, &keeper) == 0;
    int rc = write_database(source->tenant, whole, path, info, why, why_size);

    if (rc == 0)
        rc = find_ranges(whole, path, whole_bytes, ranges, why, why_size);
    atomic_store(&keeper.is_done, true);
    if (has_thread)
        (void)pthread_join(thread, NULL);
    info->record_bytes = 0;
    for (size_t i = 0; i < ranges->len / sizeof(struct hf_backup_range); i++)
        info->record_bytes += ((const struct hf_backup_range *)(const void *)ranges->data)[i].bytes;
    if (info->record_bytes == 0)
        info->records = HF_BACKUP_UNSPECIFIED;
    if (rc != 0 && hf_tool_is_stopped())
        snprintf(why, why_size, "stopped; nothing was written");
    return rc;
}
