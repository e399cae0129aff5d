/* backup_save.c: see backup_save.h. */
#include "data/backup_save.h"

#include "base/mem.h"
#include "data/backup_extract.h"
#include "inspect/scrub.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#define PIECE_BYTES (1u << 20)

struct saving {
    struct hf_backup_source *source;
    const struct hf_backup_target *target;
    struct hf_backup_info *info;
    struct hf_backup_writer *writer;
    FILE *raw;
    char *raw_path, *clean_path;
    struct hf_buf ranges; /* of struct hf_backup_range: the blocks of an extracted tenant */
    FILE *blocks;         /* its further ones; NULL = its segments stay as they are */
    bool has_write_failed;
    struct hf_tool_progress progress; /* of the rewrite */
    char *why;
    size_t why_size;
};

static enum hf_backup_outcome fail_errno(const struct saving *s, const char *what, const char *path)
{
    char reason[128];

    snprintf(s->why, s->why_size, "%s %s: %s", what, path, strerror_r(errno, reason, sizeof reason));
    return HF_BACKUP_FAILED;
}

/* ---- from the node ---------------------------------------------------------------------------------------- */

static int write_chunk(void *data, const void *bytes, size_t n, char *why, size_t why_size)
{
    struct saving *s = data;

    if (s->writer) {
        s->has_write_failed = hf_backup_write(s->writer, bytes, n, why, why_size) != 0;
    } else if (fwrite(bytes, 1, n, s->raw) != n) {
        fail_errno(s, "cannot write", s->raw_path);
        s->has_write_failed = true;
    }
    return s->has_write_failed ? -1 : 0;
}

static enum hf_backup_outcome fetch(struct saving *s, uint64_t database_bytes, uint64_t record_bytes)
{
    struct hf_backup_sink sink = {s, write_chunk};
    struct hf_tool_progress progress;
    bool is_read;

    hf_tool_progress_begin(&progress, s->target->is_database || s->source->tenant ? "fetching" : "backing up",
                           s->source->done + database_bytes + record_bytes, true, s->target->is_quiet);
    is_read = hf_backup_fetch(s->source, database_bytes, &sink, &progress, s->why, s->why_size) &&
              hf_backup_fetch(s->source, record_bytes, &sink, &progress, s->why, s->why_size);
    hf_tool_progress_end(&progress);
    if (is_read)
        return HF_BACKUP_SAVED;
    return s->has_write_failed ? HF_BACKUP_FAILED : HF_BACKUP_SOURCE_FAILED;
}

static enum hf_backup_outcome fetch_all(struct saving *s)
{
    return fetch(s, s->info->bytes, s->info->record_bytes);
}

/* ---- by way of a rewrite ---------------------------------------------------------------------------------- */

static enum hf_backup_outcome fetch_raw(struct saving *s)
{
    int fd = open(s->raw_path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    enum hf_backup_outcome outcome;
    struct statvfs disk;
    char needed[32];

    if (fd < 0)
        return fail_errno(s, "cannot create", s->raw_path);
    if (!s->target->is_database && fstatvfs(fd, &disk) == 0 &&
        (uint64_t)disk.f_bavail * disk.f_frsize / 2 < s->info->bytes) {
        hf_tool_format_bytes(needed, sizeof needed, 2 * s->info->bytes);
        snprintf(s->why, s->why_size,
                 "%s cannot remove deleted data from its copy, and removing it here needs %s of free disk space: "
                 "choose another directory with --tmp%s",
                 s->source->node, needed, s->source->tenant ? "" : ", or keep the deleted data with --raw");
        close(fd);
        return HF_BACKUP_SOURCE_FAILED;
    }
    s->raw = fdopen(fd, "w");
    if (!s->raw) {
        close(fd);
        return fail_errno(s, "cannot write", s->raw_path);
    }
    outcome = fetch(s, s->info->bytes, 0);
    if (fclose(s->raw) != 0 && outcome == HF_BACKUP_SAVED)
        return fail_errno(s, "cannot write", s->raw_path);
    return outcome;
}

static bool show_progress(void *data, uint64_t done, uint64_t total)
{
    struct saving *s = data;

    s->progress.total = total;
    hf_tool_progress_step(&s->progress, done);
    hf_backup_keep_open(s->source);
    return !hf_tool_is_stopped();
}

static enum hf_backup_outcome rewrite(struct saving *s)
{
    char reason[600] = "";
    mode_t mask = umask(077);
    struct stat st;
    int rc;

    hf_tool_progress_begin(&s->progress, "verifying", 0, true, s->target->is_quiet);
    rc = hf_store_clean(s->raw_path, s->clean_path, show_progress, s, reason, sizeof reason);
    hf_tool_progress_end(&s->progress);
    umask(mask);
    hf_tool_remove_database(s->raw_path);
    if (rc == HF_E_CORRUPT) {
        snprintf(s->why, s->why_size, "the data of %s is damaged: %s", s->source->node, reason);
        return HF_BACKUP_SOURCE_FAILED;
    }
    if (rc != 0) {
        snprintf(s->why, s->why_size, "%s; nothing was written", rc == HF_E_CANCELED ? "stopped" : reason);
        return HF_BACKUP_FAILED;
    }
    if (stat(s->clean_path, &st) != 0)
        return fail_errno(s, "cannot read", s->clean_path);
    s->info->bytes = (uint64_t)st.st_size;
    return HF_BACKUP_SAVED;
}

static enum hf_backup_outcome extract(struct saving *s)
{
    struct hf_backup_extraction x = {.source = s->source,
                                     .fetched = s->raw_path,
                                     .path = s->clean_path,
                                     .blocks = s->blocks,
                                     .info = s->info,
                                     .ranges = &s->ranges,
                                     .why = s->why,
                                     .why_size = s->why_size};
    int rc = hf_backup_extract(&x);

    hf_tool_remove_database(s->raw_path);
    if (rc == 0)
        return HF_BACKUP_SAVED;
    return x.has_source_failed || rc == HF_E_CORRUPT || rc == HF_E_AGAIN ? HF_BACKUP_SOURCE_FAILED : HF_BACKUP_FAILED;
}

static enum hf_backup_outcome fetch_ranges(struct saving *s)
{
    const struct hf_backup_range *ranges = (const void *)s->ranges.data;
    struct hf_tool_progress progress;
    bool is_read = true;

    hf_tool_progress_begin(&progress, "fetching", s->source->bytes, true, s->target->is_quiet || s->source->is_whole);
    for (size_t i = 0; is_read && i < s->ranges.len / sizeof *ranges; i++) {
        hf_backup_seek(s->source, ranges[i].offset);
        is_read = hf_backup_fetch(s->source, ranges[i].bytes, &(struct hf_backup_sink){s, write_chunk}, &progress,
                                  s->why, s->why_size);
    }
    hf_tool_progress_end(&progress);
    return is_read ? HF_BACKUP_SAVED : s->has_write_failed ? HF_BACKUP_FAILED : HF_BACKUP_SOURCE_FAILED;
}

static enum hf_backup_outcome compress(struct saving *s, int fd, const char *name)
{
    enum hf_backup_outcome outcome = HF_BACKUP_SAVED;
    uint8_t *piece = hf_malloc(PIECE_BYTES);
    ssize_t n;

    for (off_t at = 0; outcome == HF_BACKUP_SAVED && (n = pread(fd, piece, PIECE_BYTES, at)) != 0; at += n) {
        hf_backup_keep_open(s->source);
        if (hf_tool_is_stopped()) {
            snprintf(s->why, s->why_size, "stopped; nothing was written");
            outcome = HF_BACKUP_FAILED;
        } else if (n < 0) {
            outcome = fail_errno(s, "cannot read", name);
        } else if (hf_backup_write(s->writer, piece, (size_t)n, s->why, s->why_size) != 0) {
            outcome = HF_BACKUP_FAILED;
        }
    }
    hf_free(piece);
    return outcome;
}

static enum hf_backup_outcome compress_clean(struct saving *s)
{
    int fd = open(s->clean_path, O_RDONLY | O_CLOEXEC);
    enum hf_backup_outcome outcome;

    if (fd < 0)
        return fail_errno(s, "cannot read", s->clean_path);
    outcome = compress(s, fd, s->clean_path);
    close(fd);
    if (outcome != HF_BACKUP_SAVED || s->info->record_bytes == 0)
        return outcome;
    outcome = s->source->tenant ? fetch_ranges(s) : fetch(s, 0, s->info->record_bytes);
    return outcome == HF_BACKUP_SAVED && s->blocks ? compress(s, fileno(s->blocks), "a temporary file") : outcome;
}

static char *temporary_path(const struct hf_backup_target *target, const char *suffix)
{
    const char *slash = strrchr(target->path, '/');

    if (target->tmp)
        return hf_asprintf("%s/%s.%ld.%s", target->tmp, slash ? slash + 1 : target->path, (long)getpid(), suffix);
    return hf_asprintf("%s.%ld.%s", target->path, (long)getpid(), suffix);
}

/* The file has no name. */
static enum hf_backup_outcome create_blocks(struct saving *s)
{
    char *path = temporary_path(s->target, "XXXXXX");
    int fd = mkostemp(path, O_CLOEXEC);
    enum hf_backup_outcome outcome = HF_BACKUP_SAVED;

    if (fd < 0 || unlink(path) != 0 || (s->blocks = fdopen(fd, "w")) == NULL)
        outcome = fail_errno(s, "cannot create", path);
    if (fd >= 0 && s->blocks == NULL)
        close(fd);
    hf_free(path);
    return outcome;
}

/* ---- into the file ---------------------------------------------------------------------------------------- */

static enum hf_backup_outcome write_file(struct saving *s, enum hf_backup_outcome (*fill)(struct saving *s),
                                         uint64_t *file_bytes)
{
    enum hf_backup_outcome outcome;

    if (hf_backup_create(s->target->path, s->info, s->target->level, &s->writer, s->why, s->why_size) != 0)
        return HF_BACKUP_FAILED;
    outcome = fill(s);
    if (outcome != HF_BACKUP_SAVED)
        hf_backup_abandon(s->writer);
    else if (hf_backup_finish(s->writer, s->target->replace, file_bytes, s->why, s->why_size) != 0)
        outcome = HF_BACKUP_FAILED;
    return outcome;
}

enum hf_backup_outcome hf_backup_save(struct hf_backup_source *source, const struct hf_backup_target *target,
                                      struct hf_backup_info *info, uint64_t *file_bytes, char *why, size_t why_size)
{
    struct saving s = {.source = source, .target = target, .info = info, .why = why, .why_size = why_size};
    bool replaces_segments =
        source->tenant && info->record_bytes != 0 && !target->is_database && !target->is_raw_allowed;
    enum hf_backup_outcome outcome;

    if (target->is_database && !source->is_whole) {
        s.raw_path = hf_strdup(target->path);
        outcome = fetch_raw(&s);
        if (outcome != HF_BACKUP_SAVED)
            hf_tool_remove_database(s.raw_path);
        hf_free(s.raw_path);
        return outcome;
    }
    if ((source->is_clean || target->is_raw_allowed) && !source->is_whole && !replaces_segments)
        return write_file(&s, fetch_all, file_bytes);
    s.raw_path = temporary_path(target, "raw");
    s.clean_path = target->is_database ? hf_strdup(target->path) : temporary_path(target, "live");
    outcome = replaces_segments ? create_blocks(&s) : HF_BACKUP_SAVED;
    if (outcome == HF_BACKUP_SAVED)
        outcome = fetch_raw(&s);
    if (info->record_bytes == 0)
        hf_backup_end(source);
    if (outcome == HF_BACKUP_SAVED)
        outcome = source->tenant ? extract(&s) : rewrite(&s);
    if (outcome == HF_BACKUP_SAVED && !target->is_database)
        outcome = write_file(&s, compress_clean, file_bytes);
    hf_tool_remove_database(s.raw_path);
    if (outcome != HF_BACKUP_SAVED || !target->is_database)
        hf_tool_remove_database(s.clean_path);
    if (s.blocks)
        fclose(s.blocks);
    hf_buf_free(&s.ranges);
    hf_free(s.raw_path);
    hf_free(s.clean_path);
    return outcome;
}
