/* backup_file.c: writing and reading backups; the format is in backup_file.h. */
#include "data/backup_file.h"

#include "base/crashpoint.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/sync_steps.h"
#include "base/util.h"
#include "tool/tools.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>
#include <zstd.h>

#define FRAME_FRONT      0x184D2A50u
#define FRAME_END        0x184D2A51u
#define FRAME_RECORDS    0x184D2A52u
#define FORMAT           1
#define FORMAT_RECORDS   2
#define PIECE_BYTES_MAX  (4u << 20) /* of blocks in one frame */
#define JSON_BYTES_MAX   65536u
#define HASH_TEXT        33
#define FRAME_HEAD_BYTES 8u
/* Beyond that, files of this file system do not keep their numbers. */
#define OPEN_ATTEMPTS_MAX  10u
#define SUMS_BYTES_MAX     256 /* of the last frame; it has about 170 */
#define READ_BYTES         (1u << 20)
#define CONTEXT            "backup"
#define SEALED_CHUNK_BYTES (HF_CIPHER_CHUNK_BYTES + HF_CIPHER_CHUNK_OVERHEAD)

static struct hf_keys *keys; /* of --key-file */

static int fail_errno(char *why, size_t why_size, const char *what, const char *path)
{
    char reason[128];

    snprintf(why, why_size, "%s %s: %s", what, path, strerror_r(errno, reason, sizeof reason));
    return -1;
}

static void hash_text(const struct hf_hasher *state, char out[HASH_TEXT])
{
    uint8_t bytes[16];

    hf_hasher_get_bytes(state, bytes);
    hf_format_hex(out, bytes, sizeof bytes);
}

/* ---- encryption ------------------------------------------------------------------------------------------- */

bool hf_backup_use_key_file(const char *path)
{
    struct hf_keys *read;
    char why[1024];

    if (!path)
        return true;
    if (hf_keys_read(path, &read, why, sizeof why) != 0)
        return hf_tool_fail(false, "%s", why);
    hf_keys_free(keys);
    keys = read;
    return true;
}

const char *hf_backup_key_id(void)
{
    return keys ? hf_keys_id(keys) : NULL;
}

const char *hf_backup_tmp(const char *tmp)
{
    return tmp || keys ? hf_tool_tmp_dir(tmp) : NULL;
}

/* key_id may be NULL. */
static bool is_encrypted(int fd, char *key_id)
{
    uint8_t header[HF_CIPHER_HEADER_BYTES];
    ssize_t n = pread(fd, header, sizeof header, 0);

    return hf_is_sealed(hf_slice(header, n > 0 ? (size_t)n : 0), key_id);
}

/* Whether an encrypted file ends with its last chunk, which is the only short one. */
static bool has_last_chunk(int fd, uint64_t size)
{
    uint64_t n = (size - HF_CIPHER_HEADER_BYTES) % SEALED_CHUNK_BYTES;
    uint8_t length[2];

    return pread(fd, length, sizeof length, (off_t)(size - n)) == (ssize_t)sizeof length &&
           hf_load_u16(length) + HF_CIPHER_CHUNK_OVERHEAD == n;
}

/* ---- the two JSON objects --------------------------------------------------------------------------------- */

/* In these two functions, `json` may be NULL. */
static bool get_number(const json_t *json, const char *name, uint64_t *out)
{
    const json_t *value = json_object_get(json, name);

    *out = (uint64_t)json_integer_value(value);
    return json_is_integer(value) && json_integer_value(value) >= 0;
}

/* Accepts only text that needs no escaping, because callers print it as it is. */
static bool get_text(const json_t *json, const char *name, char *out, size_t cap)
{
    const char *text = json_string_value(json_object_get(json, name));
    size_t n = 0;

    while (text && text[n] >= ' ' && text[n] != '"' && text[n] != '\\')
        n++;
    if (!text || text[n] || n >= cap)
        return false;
    memcpy(out, text, n + 1);
    return true;
}

static bool parse_records(const json_t *json, struct hf_backup_info *info)
{
    char name[8];

    if (get_text(json, "records", name, sizeof name))
        info->records = hf_backup_records_parse(hf_slice_str(name));
    return info->records != HF_BACKUP_UNSPECIFIED && get_number(json, "record_bytes", &info->record_bytes) &&
           get_number(json, "remote_segments", &info->n_remote) &&
           (info->records != HF_BACKUP_NO_RECORDS || info->record_bytes == 0);
}

static bool parse_info(const json_t *json, struct hf_backup_info *info)
{
    uint64_t format;

    memset(info, 0, sizeof *info);
    if (!get_number(json, "holdfast_backup", &format) ||
        (format != FORMAT && (format != FORMAT_RECORDS || !parse_records(json, info))))
        return false;
    (void)get_text(json, "history", info->history, sizeof info->history);
    return get_number(json, "index", &info->index) && get_number(json, "term", &info->term) &&
           get_number(json, "level", &info->level) && get_number(json, "bytes", &info->bytes) &&
           get_number(json, "node_id", &info->node_id) && get_text(json, "digest", info->digest, sizeof info->digest) &&
           get_text(json, "cluster_id", info->cluster_id, sizeof info->cluster_id) &&
           get_text(json, "created_at", info->created_at, sizeof info->created_at) &&
           get_text(json, "holdfast_version", info->version, sizeof info->version);
}

static void put_frame(struct hf_buf *out, uint32_t magic, const struct hf_buf *json)
{
    hf_buf_put_u32(out, magic);
    hf_buf_put_u32(out, (uint32_t)json->len);
    hf_buf_put(out, json->data, json->len);
}

/* ---- writing --------------------------------------------------------------------------------------------- */

struct hf_backup_writer {
    char *path, *part;
    int fd;
    uint64_t expected, taken, written; /* `written` counts bytes before encryption */
    struct hf_sealer *sealer;          /* NULL without a key */
    struct hf_buf sealed;              /* not written yet */
    uint64_t record_bytes;             /* expected after the database */
    struct hf_buf piece, frame;        /* blocks that are not written yet, and their compressed form */
    struct hf_sync_steps steps;        /* one sync of the whole file would hold up a node on the same disk */
    ZSTD_CStream *zstd;
    uint8_t *out;
    size_t out_size;
    struct hf_hasher database, file;
};

static void free_writer(struct hf_backup_writer *w)
{
    if (w->fd >= 0)
        close(w->fd);
    hf_sealer_free(w->sealer);
    hf_buf_free(&w->sealed);
    ZSTD_freeCStream(w->zstd);
    hf_free(w->out);
    hf_buf_free(&w->piece);
    hf_buf_free(&w->frame);
    hf_free(w->path);
    hf_free(w->part);
    hf_free(w);
}

void hf_backup_abandon(struct hf_backup_writer *w)
{
    (void)unlink(w->part);
    free_writer(w);
}

static int sync_step(struct hf_backup_writer *w, char *why, size_t why_size)
{
    uint64_t began_ms = hf_tool_now_ms();

    if (fdatasync(w->fd) != 0)
        return fail_errno(why, why_size, "cannot sync", w->part);
    hf_sync_steps_done(&w->steps, hf_tool_now_ms() - began_ms);
    return 0;
}

static int write_all(int fd, const char *path, const uint8_t *p, size_t n, char *why, size_t why_size)
{
    while (n > 0) {
        ssize_t done = write(fd, p, n);

        if (done < 0 && errno == EINTR)
            continue;
        if (done < 0)
            return fail_errno(why, why_size, "cannot write", path);
        p += done;
        n -= (size_t)done;
    }
    return 0;
}

static int put_bytes(struct hf_backup_writer *w, const void *bytes, size_t n, char *why, size_t why_size)
{
    struct hf_slice out = hf_slice(bytes, n);

    hf_hasher_add(&w->file, bytes, n);
    w->written += n;
    if (w->sealer) {
        hf_sealer_write(w->sealer, out, &w->sealed);
        out = hf_buf_slice(&w->sealed);
        w->sealed.len = 0;
    }
    if (write_all(w->fd, w->part, out.ptr, out.len, why, why_size) != 0)
        return -1;
    return hf_sync_steps_add(&w->steps, n) ? sync_step(w, why, why_size) : 0;
}

static void put_info(struct hf_buf *out, const struct hf_backup_info *info)
{
    struct hf_buf json = {0};

    hf_buf_printf(&json,
                  "{\"holdfast_backup\":%d,\"index\":%" PRIu64 ",\"term\":%" PRIu64 ",\"level\":%" PRIu64
                  ",\"bytes\":%" PRIu64 ",\"digest\":\"%s\"",
                  info->records != HF_BACKUP_UNSPECIFIED ? FORMAT_RECORDS : FORMAT, info->index, info->term,
                  info->level, info->bytes, info->digest);
    if (info->records != HF_BACKUP_UNSPECIFIED)
        hf_buf_printf(&json, ",\"records\":\"%s\",\"record_bytes\":%" PRIu64 ",\"remote_segments\":%" PRIu64,
                      hf_backup_records_name(info->records), info->record_bytes, info->n_remote);
    if (*info->history)
        hf_buf_printf(&json, ",\"history\":\"%s\"", info->history);
    hf_buf_printf(&json,
                  ",\"cluster_id\":\"%s\",\"node_id\":%" PRIu64 ",\"created_at\":\"%s\",\"holdfast_version\":\"%s\"}\n",
                  info->cluster_id, info->node_id, info->created_at, info->version);
    put_frame(out, FRAME_FRONT, &json);
    hf_buf_free(&json);
}

/* The object at the end. One spelling only: no byte of it may change unnoticed, and no sum covers it. */
static void put_sums(struct hf_buf *json, uint64_t database_bytes, const char *database, uint64_t file_bytes,
                     const char *file)
{
    hf_buf_printf(json,
                  "{\"database_bytes\":%" PRIu64 ",\"database_xxh3_128\":\"%s\",\"file_bytes\":%" PRIu64
                  ",\"file_xxh3_128\":\"%s\"}\n",
                  database_bytes, database, file_bytes, file);
}

/* Whether a whole backup is in a file, by its length and its last frame: its sums are not computed. */
static bool holds_backup(int fd)
{
    char end[SUMS_BYTES_MAX];
    uint8_t head[FRAME_HEAD_BYTES];
    struct stat st;
    uint64_t at;
    const char *brace;
    json_t *sums;
    bool has_length;

    if (fstat(fd, &st) != 0 || st.st_size < SUMS_BYTES_MAX ||
        pread(fd, end, sizeof end, st.st_size - SUMS_BYTES_MAX) != SUMS_BYTES_MAX)
        return false;
    if (is_encrypted(fd, NULL))
        return has_last_chunk(fd, (uint64_t)st.st_size);
    brace = memrchr(end, '{', sizeof end);
    sums = brace ? json_loadb(brace, (size_t)(end + sizeof end - brace), 0, NULL) : NULL;
    has_length = get_number(sums, "file_bytes", &at);
    json_decref(sums);
    return has_length && at + sizeof head < (uint64_t)st.st_size &&
           pread(fd, head, sizeof head, (off_t)at) == (ssize_t)sizeof head && hf_load_u32(head) == FRAME_END &&
           at + sizeof head + hf_load_u32(head + 4) == (uint64_t)st.st_size;
}

/* Opens PATH.part for this process alone. The one that had it may have given it its final name meanwhile: then the lock
 * is that of a finished backup, which must not be touched. */
static int open_part(struct hf_backup_writer *w, char *why, size_t why_size)
{
    struct stat ours, named;
    bool is_named;
    char *aside;
    int rc;

    for (unsigned i = 1;; i++) {
        w->fd = open(w->part, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
        if (w->fd < 0)
            return fail_errno(why, why_size, "cannot create", w->part);
        /* Any other error: a file system without locks. */
        if (flock(w->fd, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK) {
            snprintf(why, why_size, "%s is being written by another process", w->part);
            return -1;
        }
        if (fstat(w->fd, &ours) != 0)
            return fail_errno(why, why_size, "cannot stat", w->part);
        is_named = stat(w->part, &named) == 0 && named.st_ino == ours.st_ino && named.st_dev == ours.st_dev;
        if (is_named || i >= OPEN_ATTEMPTS_MAX) {
            if (!holds_backup(w->fd))
                return 0;
            /* One that could not be given its name, or whose process was killed just before. */
            aside = hf_asprintf("%s.old", w->part);
            rc = rename(w->part, aside);
            if (rc != 0)
                fail_errno(why, why_size, "cannot rename the complete backup", w->part);
            else
                hf_tool_error("%s was a complete backup from an interrupted run: renamed it to %s", w->part, aside);
            hf_free(aside);
            if (rc != 0)
                return -1;
        }
        close(w->fd);
        w->fd = -1;
    }
}

int hf_backup_create(const char *path, const struct hf_backup_info *info, int level, struct hf_backup_writer **out,
                     char *why, size_t why_size)
{
    struct hf_backup_writer *w = hf_calloc(1, sizeof *w);
    size_t n = strlen(path) + sizeof ".part";
    struct hf_buf front = {0};
    int rc = -1;

    w->path = hf_strdup(path);
    w->part = hf_malloc(n);
    snprintf(w->part, n, "%s.part", path);
    w->expected = info->bytes;
    w->record_bytes = info->record_bytes;
    w->zstd = ZSTD_createCStream();
    w->out_size = ZSTD_CStreamOutSize();
    w->out = hf_malloc(w->out_size);
    if (open_part(w, why, why_size) != 0) {
        free_writer(w);
        return -1;
    }
    if (!w->zstd) {
        snprintf(why, why_size, "out of memory");
    } else if (ftruncate(w->fd, 0) != 0) {
        rc = fail_errno(why, why_size, "cannot truncate", w->part);
    } else {
        hf_hasher_start(&w->database, 0);
        hf_hasher_start(&w->file, 0);
        ZSTD_CCtx_setParameter(w->zstd, ZSTD_c_compressionLevel, level);
        ZSTD_CCtx_setParameter(w->zstd, ZSTD_c_checksumFlag, 1);
        ZSTD_CCtx_setPledgedSrcSize(w->zstd, info->bytes);
        if (keys)
            w->sealer = hf_sealer_new(keys, hf_slice_str(CONTEXT), &w->sealed);
        put_info(&front, info);
        rc = put_bytes(w, front.data, front.len, why, why_size);
        hf_buf_free(&front);
    }
    if (rc != 0) {
        hf_backup_abandon(w);
        return rc;
    }
    *out = w;
    return 0;
}

static int compress(struct hf_backup_writer *w, const void *bytes, size_t n, ZSTD_EndDirective end, char *why,
                    size_t why_size)
{
    ZSTD_inBuffer in = {bytes, n, 0};
    size_t left;

    do {
        ZSTD_outBuffer out = {w->out, w->out_size, 0};

        left = ZSTD_compressStream2(w->zstd, &out, &in, end);
        if (ZSTD_isError(left)) {
            snprintf(why, why_size, "cannot compress: %s", ZSTD_getErrorName(left));
            return -1;
        }
        if (out.pos > 0 && put_bytes(w, w->out, out.pos, why, why_size) != 0)
            return -1;
    } while (in.pos < in.size || (end == ZSTD_e_end && left != 0));
    return 0;
}

static int put_piece(struct hf_backup_writer *w, char *why, size_t why_size)
{
    size_t cap = ZSTD_compressBound(w->piece.len), n;
    uint8_t *frame = hf_buf_reserve(&w->frame, FRAME_HEAD_BYTES + cap);

    n = ZSTD_compress2(w->zstd, frame + FRAME_HEAD_BYTES, cap, w->piece.data, w->piece.len);
    if (ZSTD_isError(n)) {
        snprintf(why, why_size, "cannot compress: %s", ZSTD_getErrorName(n));
        return -1;
    }
    w->piece.len = 0;
    hf_store_u32(frame, FRAME_RECORDS);
    hf_store_u32(frame + 4, (uint32_t)n);
    return put_bytes(w, frame, FRAME_HEAD_BYTES + n, why, why_size);
}

static int put_records(struct hf_backup_writer *w, const uint8_t *bytes, size_t n, char *why, size_t why_size)
{
    int rc = w->taken == w->expected ? compress(w, NULL, 0, ZSTD_e_end, why, why_size) : 0;

    while (rc == 0 && n != 0) {
        size_t part = n < PIECE_BYTES_MAX - w->piece.len ? n : PIECE_BYTES_MAX - w->piece.len;

        hf_buf_put(&w->piece, bytes, part);
        w->taken += part;
        bytes += part;
        n -= part;
        if (w->piece.len == PIECE_BYTES_MAX || w->taken == w->expected + w->record_bytes)
            rc = put_piece(w, why, why_size);
    }
    return rc;
}

int hf_backup_write(struct hf_backup_writer *w, const void *bytes, size_t n, char *why, size_t why_size)
{
    uint64_t end = w->expected + (w->taken < w->expected ? 0 : w->record_bytes);

    if (n > end - w->taken) {
        snprintf(why, why_size, "the node sent more than the %" PRIu64 " bytes it had announced", end);
        return -1;
    }
    if (n != 0 && w->taken >= w->expected)
        return put_records(w, bytes, n, why, why_size);
    w->taken += n;
    hf_hasher_add(&w->database, bytes, n);
    return compress(w, bytes, n, ZSTD_e_continue, why, why_size);
}

int hf_backup_finish(struct hf_backup_writer *w, bool replace, uint64_t *file_bytes, char *why, size_t why_size)
{
    struct hf_buf json = {0}, frame = {0};
    char database[HASH_TEXT], file[HASH_TEXT];
    bool is_complete = false;
    int rc = -1;

    if (w->taken != w->expected + w->record_bytes) {
        snprintf(why, why_size, "the node sent %" PRIu64 " bytes but had announced %" PRIu64, w->taken,
                 w->expected + w->record_bytes);
    } else if (w->record_bytes != 0 || compress(w, NULL, 0, ZSTD_e_end, why, why_size) == 0) {
        hash_text(&w->database, database);
        hash_text(&w->file, file);
        put_sums(&json, w->expected, database, w->written, file);
        put_frame(&frame, FRAME_END, &json);
        rc = put_bytes(w, frame.data, frame.len, why, why_size);
        if (rc == 0 && w->sealer) {
            hf_sealer_finish(w->sealer, &w->sealed);
            rc = write_all(w->fd, w->part, w->sealed.data, w->sealed.len, why, why_size);
        }
        if (rc == 0 && fsync(w->fd) != 0)
            rc = fail_errno(why, why_size, "cannot sync", w->part);
        hf_crash_point("backup-synced");
        *file_bytes = w->sealer ? HF_SEALED_BYTES(w->written) : w->written;
        is_complete = rc == 0;
        if (rc == 0)
            rc = hf_tool_give_name(w->part, w->fd, w->path, replace, why, why_size);
    }
    hf_buf_free(&json);
    hf_buf_free(&frame);
    if (is_complete)
        free_writer(w);
    else
        hf_backup_abandon(w);
    return rc;
}

/* ---- reading --------------------------------------------------------------------------------------------- */

/* What is wrong is told with its place in the file. */
struct reader {
    const char *path;
    int fd;
    uint64_t size, at; /* at: of the next byte that `in` hands out */
    struct hf_buf in, sealed;
    size_t in_pos;
    struct hf_unsealer *unsealer; /* NULL if the file is not encrypted */
    char key_id[HF_KEY_ID_SIZE];
    struct hf_hasher *hash; /* of everything handed out, NULL = not now */
};

static int damaged(const struct reader *r, char *why, size_t why_size, const char *what)
{
    snprintf(why, why_size, "%s is damaged or is not a backup: %s (at byte %" PRIu64 " of %" PRIu64 ")", r->path, what,
             r->at, r->size);
    return -1;
}

static int open_reader(struct reader *r, const char *path, char *why, size_t why_size)
{
    struct stat st;

    *r = (struct reader){.path = path};
    r->fd = open(path, O_RDONLY | O_CLOEXEC);
    if (r->fd < 0)
        return fail_errno(why, why_size, "cannot open", path);
    if (fstat(r->fd, &st) != 0 || !S_ISREG(st.st_mode)) {
        snprintf(why, why_size, "%s is not a regular file", path);
        close(r->fd);
        return -1;
    }
    r->size = (uint64_t)st.st_size;
    if (is_encrypted(r->fd, r->key_id))
        r->unsealer = hf_unsealer_new(keys, hf_slice_str(CONTEXT));
    return 0;
}

static void close_reader(struct reader *r)
{
    close(r->fd);
    hf_unsealer_free(r->unsealer);
    hf_buf_free(&r->in);
    hf_buf_free(&r->sealed);
}

/* Replaces the content of `into`, which is empty at the end of the file. */
static int read_more(struct reader *r, struct hf_buf *into, char *why, size_t why_size)
{
    ssize_t n;

    into->len = 0;
    do
        n = read(r->fd, hf_buf_reserve(into, READ_BYTES), READ_BYTES);
    while (n < 0 && errno == EINTR);
    if (n < 0)
        return fail_errno(why, why_size, "cannot read", r->path);
    into->len = (size_t)n;
    return 0;
}

static int decrypt_more(struct reader *r, char *why, size_t why_size)
{
    char reason[512];
    int err;

    r->in.len = 0;
    do {
        if (read_more(r, &r->sealed, why, why_size) != 0)
            return -1;
        err = r->sealed.len != 0
                  ? hf_unsealer_write(r->unsealer, hf_buf_slice(&r->sealed), &r->in, reason, sizeof reason)
                  : hf_unsealer_finish(r->unsealer, reason, sizeof reason);
    } while (err == 0 && r->in.len == 0 && r->sealed.len != 0);
    if (err != 0)
        snprintf(why, why_size, "%s %s%s", r->path, reason, err == HF_E_PERM && !keys ? ": use --key-file" : "");
    return err != 0 ? -1 : 0;
}

/* Reads more bytes if all have been handed out. Also returns 0 at the end of the file. */
static int fill(struct reader *r, char *why, size_t why_size)
{
    if (r->in_pos < r->in.len)
        return 0;
    r->in_pos = 0;
    return r->unsealer ? decrypt_more(r, why, why_size) : read_more(r, &r->in, why, why_size);
}

static void take(struct reader *r, size_t n)
{
    if (r->hash)
        hf_hasher_add(r->hash, r->in.data + r->in_pos, n);
    r->in_pos += n;
    r->at += n;
}

static int take_exactly(struct reader *r, void *out, size_t n, char *why, size_t why_size)
{
    uint8_t *p = out;

    while (n > 0) {
        size_t part;

        if (fill(r, why, why_size) != 0)
            return -1;
        part = r->in.len - r->in_pos < n ? r->in.len - r->in_pos : n;
        if (part == 0)
            return damaged(r, why, why_size, "the file is truncated");
        memcpy(p, r->in.data + r->in_pos, part);
        take(r, part);
        p += part;
        n -= part;
    }
    return 0;
}

/* *json: hf_malloc'ed, ends with 0. */
static int take_frame(struct reader *r, uint32_t magic, char **json, char *why, size_t why_size)
{
    uint8_t head[FRAME_HEAD_BYTES];
    uint32_t n;

    if (take_exactly(r, head, sizeof head, why, why_size) != 0)
        return -1;
    n = hf_load_u32(head + 4);
    if (hf_load_u32(head) != magic || n > JSON_BYTES_MAX)
        return damaged(r, why, why_size, magic == FRAME_FRONT ? "its header is invalid" : "its trailer is invalid");
    *json = hf_malloc(n + 1);
    (*json)[n] = 0;
    if (take_exactly(r, *json, n, why, why_size) == 0)
        return 0;
    hf_free(*json);
    *json = NULL;
    return -1;
}

static int take_front(struct reader *r, struct hf_backup_info *info, char *why, size_t why_size)
{
    json_t *json;
    char *text;
    int rc = take_frame(r, FRAME_FRONT, &text, why, why_size);

    if (rc != 0)
        return rc;
    json = json_loads(text, 0, NULL);
    if (!parse_info(json, info)) {
        uint64_t format = 0;

        if (get_number(json, "holdfast_backup", &format) && format != FORMAT && format != FORMAT_RECORDS) {
            snprintf(why, why_size, "%s has format %" PRIu64 ", but this release supports formats up to %d", r->path,
                     format, FORMAT_RECORDS);
            rc = -1;
        } else {
            rc = damaged(r, why, why_size, "its description cannot be read");
        }
    } else if (keys && !r->unsealer) { /* anyone could have put it in the place of an encrypted one */
        snprintf(why, why_size, "%s is not encrypted, so the key cannot authenticate it: omit --key-file", r->path);
        rc = -1;
    }
    memcpy(info->key_id, r->key_id, sizeof info->key_id);
    json_decref(json);
    hf_free(text);
    return rc;
}

bool hf_backup_is_one(const char *path)
{
    struct stat st;
    int fd = stat(path, &st) == 0 && S_ISREG(st.st_mode) ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    uint8_t magic[4];
    bool is_one;

    if (fd < 0)
        return false;
    is_one = (read(fd, magic, sizeof magic) == (ssize_t)sizeof magic && hf_load_u32(magic) == FRAME_FRONT) ||
             is_encrypted(fd, NULL);
    close(fd);
    return is_one;
}

int hf_backup_look(const char *path, struct hf_backup_info *info, char *why, size_t why_size)
{
    struct reader r;
    int rc = open_reader(&r, path, why, why_size);

    if (rc != 0)
        return rc;
    rc = take_front(&r, info, why, why_size);
    close_reader(&r);
    return rc;
}

/* The zstd frame, up to its last byte and no further. */
static int take_database(struct reader *r, int fd, const char *to, ZSTD_DStream *zstd, struct hf_hasher *database,
                         uint64_t *bytes, bool is_quiet, char *why, size_t why_size)
{
    struct hf_tool_progress progress;
    size_t cap = ZSTD_DStreamOutSize(), left = 1;
    uint8_t *plain = hf_malloc(cap);
    int rc = 0;

    hf_tool_progress_begin(&progress, "reading", r->size, true, is_quiet);
    while (rc == 0 && left != 0) {
        ZSTD_outBuffer out = {plain, cap, 0};
        ZSTD_inBuffer in;

        rc = fill(r, why, why_size);
        if (rc != 0)
            break;
        in = (ZSTD_inBuffer){r->in.data + r->in_pos, r->in.len - r->in_pos, 0};
        left = ZSTD_decompressStream(zstd, &out, &in);
        if (ZSTD_isError(left)) {
            rc = damaged(r, why, why_size, ZSTD_getErrorName(left));
            break;
        }
        if (in.pos == 0 && out.pos == 0) {
            rc = damaged(r, why, why_size, "the file is truncated");
            break;
        }
        take(r, in.pos);
        *bytes += out.pos;
        hf_hasher_add(database, plain, out.pos);
        rc = write_all(fd, to, plain, out.pos, why, why_size);
        hf_tool_progress_step(&progress, r->at);
        if (rc == 0 && hf_tool_is_stopped()) {
            snprintf(why, why_size, "stopped");
            rc = -1;
        }
    }
    hf_tool_progress_end(&progress);
    hf_free(plain);
    return rc;
}

/* Returns the number of bytes in `plain`, or 0 after an error. */
static size_t take_piece(struct reader *r, ZSTD_DStream *zstd, struct hf_buf *packed, uint8_t *plain, uint64_t left,
                         char *why, size_t why_size)
{
    uint8_t head[FRAME_HEAD_BYTES];
    size_t n;

    if (take_exactly(r, head, sizeof head, why, why_size) != 0)
        return 0;
    n = hf_load_u32(head + 4);
    if (hf_load_u32(head) != FRAME_RECORDS || n == 0 || n > ZSTD_compressBound(PIECE_BYTES_MAX)) {
        damaged(r, why, why_size, "records are missing");
        return 0;
    }
    if (take_exactly(r, hf_buf_reserve(packed, n), n, why, why_size) != 0)
        return 0;
    n = ZSTD_decompressDCtx(zstd, plain, PIECE_BYTES_MAX, packed->data, n);
    if (!ZSTD_isError(n) && n != 0 && n <= left)
        return n;
    damaged(r, why, why_size, ZSTD_isError(n) ? ZSTD_getErrorName(n) : "its length does not match the recorded length");
    return 0;
}

static int take_records(struct reader *r, ZSTD_DStream *zstd, uint64_t left, const struct hf_backup_sink *sink,
                        bool is_quiet, char *why, size_t why_size)
{
    struct hf_tool_progress progress;
    struct hf_buf packed = {0};
    uint8_t *plain = hf_malloc(PIECE_BYTES_MAX);

    hf_tool_progress_begin(&progress, "reading records", r->size, true, is_quiet);
    while (left != 0) {
        size_t n = take_piece(r, zstd, &packed, plain, left, why, why_size);

        if (n == 0 || (sink && sink->write(sink->data, plain, n, why, why_size) != 0))
            break;
        if (hf_tool_is_stopped()) {
            snprintf(why, why_size, "stopped");
            break;
        }
        left -= n;
        hf_tool_progress_step(&progress, r->at);
    }
    hf_tool_progress_end(&progress);
    hf_buf_free(&packed);
    hf_free(plain);
    return left == 0 ? 0 : -1;
}

/* After the database and the records: the sums of what was read so far against those of the last frame, and the end of
 * the file. */
static int take_end(struct reader *r, const struct hf_backup_info *info, const struct hf_hasher *database,
                    uint64_t bytes, char *why, size_t why_size)
{
    char database_text[HASH_TEXT], file_text[HASH_TEXT], want_database[HASH_TEXT], want_file[HASH_TEXT], *text;
    uint64_t want_bytes, want_file_bytes, file_bytes = r->at;
    struct hf_buf spelled = {0};
    const char *wrong = NULL;
    json_t *json;

    hash_text(database, database_text);
    hash_text(r->hash, file_text);
    if (take_frame(r, FRAME_END, &text, why, why_size) != 0)
        return -1;
    if (fill(r, why, why_size) != 0) {
        hf_free(text);
        return -1;
    }
    json = json_loads(text, 0, NULL);
    if (!get_number(json, "database_bytes", &want_bytes) || !get_number(json, "file_bytes", &want_file_bytes) ||
        !get_text(json, "database_xxh3_128", want_database, sizeof want_database) ||
        !get_text(json, "file_xxh3_128", want_file, sizeof want_file))
        wrong = "its checksums cannot be read";
    else if (want_bytes != bytes || info->bytes != bytes || want_file_bytes != file_bytes)
        wrong = "its length does not match the recorded length";
    else if (strcmp(want_file, file_text) != 0)
        wrong = "the checksum of the file is wrong";
    else if (strcmp(want_database, database_text) != 0)
        wrong = "the checksum of the database is wrong";
    else if (r->in_pos != r->in.len)
        wrong = "it has trailing data";
    if (wrong == NULL) {
        put_sums(&spelled, bytes, database_text, file_bytes, file_text);
        if (!hf_slice_eq(hf_buf_slice(&spelled), hf_slice(text, (size_t)(r->at - file_bytes - FRAME_HEAD_BYTES))))
            wrong = "its checksums are malformed";
        hf_buf_free(&spelled);
    }
    json_decref(json);
    hf_free(text);
    return wrong ? damaged(r, why, why_size, wrong) : 0;
}

int hf_backup_unpack(const char *path, const char *to, const struct hf_backup_sink *records,
                     struct hf_backup_info *info, bool is_quiet, char *why, size_t why_size)
{
    struct reader r;
    ZSTD_DStream *zstd;
    struct hf_hasher database, file;
    uint64_t bytes = 0;
    int fd, rc = open_reader(&r, path, why, why_size);

    if (rc != 0)
        return rc;
    fd = open(to, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0) {
        rc = fail_errno(why, why_size, "cannot create", to);
        close_reader(&r);
        return rc;
    }
    zstd = ZSTD_createDStream();
    if (!zstd) {
        snprintf(why, why_size, "out of memory");
        rc = -1;
    } else {
        hf_hasher_start(&database, 0);
        hf_hasher_start(&file, 0);
        r.hash = &file;
        rc = take_front(&r, info, why, why_size);
    }
    if (rc == 0)
        rc = take_database(&r, fd, to, zstd, &database, &bytes, is_quiet, why, why_size);
    if (rc == 0 && info->record_bytes != 0)
        rc = take_records(&r, zstd, info->record_bytes, records, is_quiet, why, why_size);
    if (rc == 0)
        rc = take_end(&r, info, &database, bytes, why, why_size);
    if (rc == 0 && fsync(fd) != 0)
        rc = fail_errno(why, why_size, "cannot sync", to);
    close(fd);
    if (rc != 0)
        (void)unlink(to);
    ZSTD_freeDStream(zstd);
    close_reader(&r);
    return rc;
}
