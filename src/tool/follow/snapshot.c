/* snapshot.c: loads the RDB file that a primary has sent. See shard.h. */
#include "follow/shard.h"

#include "resp/resp.h"

#include <errno.h>
#include <inttypes.h>
#include <sys/mman.h>

#define WINDOW_BYTES (4u << 20) /* of the file stay mapped; a multiple of every page size */
#define SUM_BYTES    8u
#define CHECK_KEYS   1024u /* between checks for an interruption */

/* Without this, the resident size of the process would grow to the size of the file. */
static void release_pages(struct hf_slice bytes, size_t *released, size_t at)
{
    size_t end = at - at % WINDOW_BYTES;

    if (end > *released)
        (void)madvise((void *)(uintptr_t)(bytes.ptr + *released), end - *released, MADV_DONTNEED);
    *released = end;
}

/* A primary with `rdbchecksum no` writes 0. */
static bool has_right_sum(struct hf_slice bytes)
{
    size_t end = bytes.len - SUM_BYTES, released = 0;
    uint64_t sum = hf_load_u64(bytes.ptr + end), crc = 0;

    for (size_t at = 0; sum != 0 && at < end; at += WINDOW_BYTES) {
        crc = hf_rdb_crc64(crc, bytes.ptr + at, end - at < WINDOW_BYTES ? end - at : WINDOW_BYTES);
        release_pages(bytes, &released, at);
    }
    return crc == sum;
}

bool follow_image_open(const struct follow_shard *shard, const struct follow_spool *spool, struct follow_image *image)
{
    void *at = spool->end > SUM_BYTES ? mmap(NULL, spool->end, PROT_READ, MAP_PRIVATE, spool->fd, 0) : NULL;
    const char *server = shard->source.server;
    struct hf_rdb_record record;
    struct hf_buf room = {0};
    struct hf_rdb_file file;
    char reason[128];
    bool is_ok;

    *image = (struct follow_image){0};
    if (at == MAP_FAILED)
        return hf_tool_fail(false, "cannot read the snapshot of %s: %s", server,
                            strerror_r(errno, reason, sizeof reason));
    image->bytes = hf_slice(at, at ? spool->end : 0);
    is_ok = hf_rdb_file_open(&file, image->bytes) && has_right_sum(image->bytes);
    if (is_ok)
        image->is_empty = hf_rdb_file_next(&file, &room, &record) == HF_RDB_END;
    else if (file.version > HF_RDB_VERSION_MAX && !hf_rdb_file_open(&file, image->bytes))
        hf_tool_error("the snapshot of %s has RDB version %" PRIu32 ", which this release cannot read", server,
                      file.version);
    else
        hf_tool_error("the snapshot of %s is damaged", server);
    hf_rdb_file_close(&file);
    hf_buf_free(&room);
    return is_ok;
}

void follow_image_close(struct follow_image *image)
{
    if (image->bytes.ptr)
        munmap((void *)(uintptr_t)image->bytes.ptr, image->bytes.len);
}

static bool load_library(const struct follow_shard *shard, const struct hf_rdb_record *record, struct hf_buf *room)
{
    struct hf_slice words[] = {hf_slice_str("FUNCTION"), hf_slice_str("LOAD"), hf_slice_str("REPLACE"), {0}};
    struct hf_reader in = hf_reader(record->rest);

    if (hf_rdb_take_library(&in, HF_RESP_BULK_BYTES_LIMIT, room, &words[3]) == HF_RDB_OK)
        return follow_load(shard->applier, 0, words, 4);
    return hf_tool_fail(false, "a function library in the snapshot of %s is damaged", shard->source.server);
}

static bool load_record(struct follow_shard *shard, enum hf_rdb_found found, const struct hf_rdb_record *record,
                        struct hf_buf *room)
{
    if (found == HF_RDB_FUNCTIONS)
        return load_library(shard, record, room);
    if (found == HF_RDB_KEY) {
        shard->n_keys++;
        return follow_shard_owns(shard, record->key) && shard->options->load_key(shard->applier, record);
    }
    if (found == HF_RDB_NEWER)
        hf_tool_error("the snapshot of %s has a record of type %u, which this release cannot read",
                      shard->source.server, record->type);
    else
        hf_tool_error("the snapshot of %s is damaged", shard->source.server);
    return false;
}

static bool is_interrupted(const struct follow_shard *shard)
{
    struct follow_reception reception = follow_receiver_status(shard->receiver);

    return *shard->is_stopping || reception.has_snapshot || reception.link == FOLLOW_LINK_FAILED;
}

enum follow_loaded follow_image_load(struct follow_shard *shard, const struct follow_image *image)
{
    enum follow_loaded result = FOLLOW_LOADED;
    struct hf_rdb_record record;
    struct hf_buf room = {0};
    struct hf_rdb_file file;
    enum hf_rdb_found found;
    size_t released = 0;

    shard->n_keys = shard->loaded_bytes = 0;
    shard->snapshot_bytes = image->bytes.len;
    (void)hf_rdb_file_open(&file, image->bytes);
    while (result == FOLLOW_LOADED && (found = hf_rdb_file_next(&file, &room, &record)) != HF_RDB_END) {
        size_t at = (size_t)(file.in.p - image->bytes.ptr);

        if (!load_record(shard, found, &record, &room))
            result = FOLLOW_NOT_LOADED;
        else if ((shard->n_keys % CHECK_KEYS == 0 || *shard->is_stopping) && is_interrupted(shard))
            result = FOLLOW_INTERRUPTED;
        shard->loaded_bytes = at;
        release_pages(image->bytes, &released, at);
    }
    hf_rdb_file_close(&file);
    hf_buf_free(&room);
    return result;
}
