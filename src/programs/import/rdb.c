/* rdb.c: reads the dump.rdb of Redis. The whole file is validated before the first key is sent, and values are sent in
 * the encoding that the file uses. See internal.h. */
#include "import/internal.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

static bool open_file(const char *path, struct hf_slice *bytes)
{
    char reason[128];
    struct stat st;
    void *at = MAP_FAILED;
    int fd = open(path, O_RDONLY | O_CLOEXEC);

    if (fd >= 0 && fstat(fd, &st) == 0) {
        if (!S_ISREG(st.st_mode) || st.st_size == 0) {
            fprintf(stderr, "holdfast: %s is %s\n", path, st.st_size == 0 ? "empty" : "no regular file");
            close(fd);
            return false;
        }
        at = mmap(NULL, (size_t)st.st_size, PROT_READ, MAP_PRIVATE, fd, 0);
    }
    if (at == MAP_FAILED)
        fprintf(stderr, "holdfast: cannot read %s: %s\n", path, strerror_r(errno, reason, sizeof reason));
    else
        *bytes = hf_slice(at, (size_t)st.st_size);
    if (fd >= 0)
        close(fd);
    return at != MAP_FAILED;
}

static bool say_damage(const char *path, const char *what, uint64_t at)
{
    fprintf(stderr, "holdfast: %s %s (byte %" PRIu64 "); nothing was imported\n", path, what, at);
    return false;
}

static bool check_file(const char *path, struct hf_slice bytes)
{
    struct hf_rdb_record record;
    struct hf_rdb_file f;
    struct hf_buf room = {0};
    enum hf_rdb_found found;
    bool is_good = false;
    uint64_t at;

    if (!hf_rdb_file_open(&f, bytes)) {
        if (f.version > 0)
            fprintf(stderr, "holdfast: %s has version %" PRIu32 " of Redis' format; versions up to %u can be read\n",
                    path, f.version, HF_RDB_VERSION_MAX);
        else
            fprintf(stderr, "holdfast: %s is no dump of Redis (a dump.rdb, which SAVE writes) and no backup\n", path);
        return false;
    }
    do
        found = hf_rdb_file_next(&f, &room, &record);
    while (found == HF_RDB_KEY || found == HF_RDB_FUNCTIONS);
    at = (uint64_t)(f.in.p - bytes.ptr);
    if (found == HF_RDB_NEWER)
        fprintf(stderr,
                "holdfast: %s has a value of type %u, which only newer releases of Redis write; nothing was imported\n",
                path, record.type);
    else if (found == HF_RDB_BROKEN)
        say_damage(path, "ends too early, or is damaged", at);
    else if (!hf_rdb_file_sum_is_right(&f, bytes))
        say_damage(path, "is damaged: its checksum is wrong", at);
    else if (hf_reader_left(&f.in) > 0)
        say_damage(path, "goes on behind its end, as the append-only files of older releases do: let Redis SAVE", at);
    else
        is_good = true;
    hf_rdb_file_close(&f);
    hf_buf_free(&room);
    return is_good;
}

bool import_open_rdb(struct import_source *s, const char *path)
{
    return open_file(path, &s->rdb) && check_file(path, s->rdb);
}

bool import_rdb(struct import *im, const struct import_source *s)
{
    const struct import_plan *plan = im->plan;
    struct hf_tool_progress progress;
    struct import_key key = {0};
    struct hf_buf room = {0};
    struct hf_rdb_file file;
    bool is_ok = true;

    (void)hf_rdb_file_open(&file, s->rdb);
    hf_tool_progress_begin(&progress, im->pass == IMPORT_WRITING ? "importing" : "checking", s->rdb.len, true,
                           plan->is_quiet || im->pass == IMPORT_LISTING);
    while (is_ok) {
        enum hf_rdb_found found = hf_rdb_file_next(&file, &room, &key.record);
        struct hf_reader library = hf_reader(key.record.rest);

        if (found != HF_RDB_KEY && found != HF_RDB_FUNCTIONS)
            break;
        if (found == HF_RDB_FUNCTIONS)
            is_ok = !plan->has_functions || (import_flush_keys(im) && import_library(im, &library));
        else if (plan->has_keys && (plan->database == UINT64_MAX || plan->database == key.record.database) &&
                 import_matches(&plan->key_patterns, key.record.key))
            is_ok = import_key(im, &key) && (!hf_tool_is_stopped() || import_flush_keys(im));
        hf_tool_progress_step(&progress, (uint64_t)(file.in.p - s->rdb.ptr));
    }
    is_ok = is_ok && import_flush_keys(im);
    if (is_ok)
        hf_tool_progress_step(&progress, s->rdb.len);
    hf_tool_progress_end(&progress);
    hf_rdb_file_close(&file);
    hf_buf_free(&room);
    return is_ok;
}
