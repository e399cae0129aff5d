/* import.c: `holdfast import`, which loads the keys of a dump.rdb into a running cluster.
 *
 * The whole file is validated before the first key is sent. Keys are sent as batches of RESTORE commands, in the
 * encoding that the file uses. Writing a key twice is harmless, so the last batch is resent after a failover, and the
 * whole import can be repeated. */
#include "data/import.h"

#include "base/mem.h"
#include "base/util.h"
#include "resp/resp.h"
#include "tool/options.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

/* Sent before answers are waited for. */
#define BATCH_BYTES (1u << 20)
#define BATCH_KEYS  1000u

#define PAUSE_MS      200 /* before something is tried again */
#define PAUSE_LOST_MS 800 /* and longer while no node can be reached */

static void print_help(void)
{
    printf("usage: holdfast import dump.rdb [options]\n\n"
           "Loads the keys of a file saved by Redis 2.8 to 8 into the cluster, with their expiry times. Existing\n"
           "keys are replaced. Nothing is written if the file is damaged. An import that fails midway can be\n"
           "repeated.\n\n"
           "      --keep                  do not replace existing keys\n"
           "      --quiet                 do not show progress\n"
           "      --json                  print the result as JSON\n\n"
           "Module values and arrays are skipped and listed on stderr.\n\n"
           "Exit status: 0 all keys were imported; 1 some were not, or the file is damaged; 2 invalid usage; 3 no\n"
           "server reached; 4 the cluster became unreachable during the import.\n");
}

/* ---- the file -------------------------------------------------------------------------------------------- */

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

/* Walks over all of it. False: said on stderr what is wrong. */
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
            fprintf(stderr, "holdfast: %s is no dump of Redis (a dump.rdb, which SAVE writes)\n", path);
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

/* ---- commands and answers -------------------------------------------------------------------------------- */

void hf_import_put_word(struct hf_buf *out, struct hf_slice word)
{
    hf_buf_printf(out, "$%zu\r\n", word.len);
    hf_buf_put(out, word.ptr, word.len);
    hf_buf_put(out, "\r\n", 2);
}

void hf_import_put_command(struct hf_import *im, uint32_t n, const char *name)
{
    hf_buf_printf(&im->out, "*%" PRIu32 "\r\n", n);
    hf_import_put_word(&im->out, hf_slice_str(name));
    im->n_out++;
}

bool hf_import_send(struct hf_import *im)
{
    redisContext *link = im->tool->link;
    int is_done = 0, rc = redisAppendFormattedCommand(link, (const char *)im->out.data, im->out.len);

    im->out.len = 0;
    while (rc == REDIS_OK && !is_done)
        rc = redisBufferWrite(link, &is_done);
    return rc == REDIS_OK;
}

redisReply *hf_import_receive(struct hf_import *im)
{
    void *reply = NULL;

    return redisGetReply(im->tool->link, &reply) == REDIS_OK ? reply : NULL;
}

static bool is_error(const char *error, const char *word)
{
    size_t n = strlen(word);

    return strncmp(error, word, n) == 0 && (error[n] == ' ' || error[n] == 0);
}

enum hf_import_next hf_import_judge(const char *error)
{
    static const char *const passing[] = {"UNKNOWN", "NOLEADER", "OVERLOADED", "LOADING"};

    for (size_t i = 0; i < sizeof passing / sizeof passing[0]; i++)
        if (is_error(error, passing[i]))
            return HF_IMPORT_REPEAT;
    if (!is_error(error, "NOSPACE") && !is_error(error, "NOAUTH"))
        return HF_IMPORT_GO_ON;
    fprintf(stderr, "holdfast: %s\n", error);
    return HF_IMPORT_STOP;
}

void hf_import_fail(struct hf_import *im, struct hf_slice key, uint64_t database, const char *why)
{
    hf_buf_printf(&im->said, "holdfast: not imported: ");
    hf_tool_print_quoted(&im->said, (const char *)key.ptr, key.len);
    if (database != 0)
        hf_buf_printf(&im->said, " of database %" PRIu64, database);
    hf_buf_printf(&im->said, ": %s\n", why);
    im->counts.failed++;
}

int64_t hf_import_now_ms(void)
{
    struct timespec now;

    clock_gettime(CLOCK_REALTIME, &now);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

/* ---- batches --------------------------------------------------------------------------------------------- */

struct work {
    struct hf_import im;
    struct hf_rdb_file file;
    struct hf_buf room, value;
    struct sent {
        size_t at, len; /* of the key in `keys` */
        uint64_t database;
    } sent[BATCH_KEYS];
    uint32_t n_sent;
    struct hf_buf keys;
    uint64_t database; /* that the connection has selected */
    uint64_t refused;  /* one that the cluster does not have, UINT64_MAX = none yet */
    uint64_t lost_ms;  /* when the cluster was lost, 0 = it is there */
    struct hf_import_counts total;
};

static void put_restore(struct work *w, const struct hf_rdb_record *record)
{
    struct hf_buf *out = &w->im.out;
    char time[24];

    w->value.len = 0;
    hf_rdb_put_record(&w->value, record);
    hf_rdb_seal(&w->value, 0);
    hf_import_put_command(&w->im, w->im.keeps ? 5 : 6, "RESTORE");
    hf_import_put_word(out, record->key);
    hf_import_put_word(out, hf_slice(time, hf_format_int64(time, record->expires_at_ms)));
    hf_import_put_word(out, hf_buf_slice(&w->value));
    hf_import_put_word(out, hf_slice_str("ABSTTL"));
    if (!w->im.keeps)
        hf_import_put_word(out, hf_slice_str("REPLACE"));
    w->sent[w->n_sent++] = (struct sent){.at = w->keys.len, .len = record->key.len, .database = record->database};
    hf_buf_put(&w->keys, record->key.ptr, record->key.len);
}

enum step {
    STEP_BATCH,  /* it belongs to the batch, or needs nothing to be sent */
    STEP_SELECT, /* the connection must select its database first */
    STEP_LARGE,
    STEP_LIBRARY,
    STEP_END,
};

static enum step take_key(struct work *w, const struct hf_rdb_record *record)
{
    char why[128];

    if (record->database == w->refused) {
        w->im.counts.elsewhere++;
    } else if (record->expires_at_ms != 0 && record->expires_at_ms <= hf_import_now_ms()) {
        w->im.counts.expired++;
    } else if (record->kind > HF_RDB_STREAM) {
        snprintf(why, sizeof why, "it is %s", hf_rdb_kind_name(record->kind));
        hf_import_fail(&w->im, record->key, record->database, why);
    } else if (record->database != w->database) {
        return STEP_SELECT;
    } else if (hf_import_is_large(record)) {
        return STEP_LARGE;
    } else {
        put_restore(w, record);
    }
    return STEP_BATCH;
}

/* Collects keys until there are enough, or until one needs another step, which *record is then: the file stands before
 * it. */
static enum step collect(struct work *w, struct hf_rdb_record *record)
{
    struct hf_rdb_file *f = &w->file;

    w->keys.len = w->im.out.len = 0;
    w->n_sent = w->im.n_out = 0;
    while (w->n_sent < BATCH_KEYS && w->im.out.len < BATCH_BYTES) {
        struct hf_reader place = f->in;
        uint64_t database = f->database;
        enum hf_rdb_found found = hf_rdb_file_next(f, &w->room, record);
        enum step step = found == HF_RDB_KEY         ? take_key(w, record)
                         : found == HF_RDB_FUNCTIONS ? STEP_LIBRARY
                                                     : STEP_END;

        if (step != STEP_BATCH) {
            f->in = place;
            f->database = database;
            return step;
        }
    }
    return STEP_BATCH;
}

static enum hf_import_next send_batch(struct work *w)
{
    enum hf_import_next next = HF_IMPORT_GO_ON;

    if (!hf_import_send(&w->im))
        return HF_IMPORT_REPEAT;
    for (uint32_t i = 0; i < w->n_sent; i++) {
        struct hf_slice key = hf_slice(w->keys.data + w->sent[i].at, w->sent[i].len);
        redisReply *reply = hf_import_receive(&w->im);
        enum hf_import_next now = HF_IMPORT_GO_ON;

        if (!reply)
            return HF_IMPORT_REPEAT;
        if (reply->type != REDIS_REPLY_ERROR)
            w->im.counts.written++;
        else if (w->im.keeps && is_error(reply->str, "BUSYKEY"))
            w->im.counts.kept++;
        else if (next != HF_IMPORT_STOP && (now = hf_import_judge(reply->str)) == HF_IMPORT_GO_ON)
            hf_import_fail(&w->im, key, w->sent[i].database, reply->str);
        next = now > next ? now : next;
        freeReplyObject(reply);
    }
    return next;
}

static enum hf_import_next select_database(struct work *w, uint64_t database)
{
    enum hf_import_next next = HF_IMPORT_GO_ON;
    char number[24];
    redisReply *reply;

    snprintf(number, sizeof number, "%" PRIu64, database);
    hf_import_put_command(&w->im, 2, "SELECT");
    hf_import_put_word(&w->im.out, hf_slice_str(number));
    reply = hf_import_send(&w->im) ? hf_import_receive(&w->im) : NULL;
    if (!reply)
        return HF_IMPORT_REPEAT;
    if (reply->type != REDIS_REPLY_ERROR) {
        w->database = database;
    } else if ((next = hf_import_judge(reply->str)) == HF_IMPORT_GO_ON) {
        hf_buf_printf(&w->im.said, "holdfast: the keys of database %s are left out: %s\n", number, reply->str);
        w->refused = database;
    }
    freeReplyObject(reply);
    return next;
}

static enum hf_import_next load_library(struct work *w, const struct hf_rdb_record *record)
{
    enum hf_import_next next = HF_IMPORT_GO_ON;
    struct hf_reader in = hf_reader(record->rest);
    struct hf_buf room = {0};
    struct hf_slice code;
    redisReply *reply;

    if (hf_rdb_take_library(&in, HF_RESP_BULK_BYTES_LIMIT, &room, &code) != HF_RDB_OK) {
        hf_buf_printf(&w->im.said, "holdfast: a library of functions is left out: it cannot be read\n");
        w->im.counts.failed++;
        hf_buf_free(&room);
        return next;
    }
    hf_import_put_command(&w->im, w->im.keeps ? 3 : 4, "FUNCTION");
    hf_import_put_word(&w->im.out, hf_slice_str("LOAD"));
    if (!w->im.keeps)
        hf_import_put_word(&w->im.out, hf_slice_str("REPLACE"));
    hf_import_put_word(&w->im.out, code);
    hf_buf_free(&room);
    reply = hf_import_send(&w->im) ? hf_import_receive(&w->im) : NULL;
    if (!reply)
        return HF_IMPORT_REPEAT;
    if (reply->type != REDIS_REPLY_ERROR) {
        w->im.counts.libraries++;
    } else if (w->im.keeps && strstr(reply->str, "already exists")) {
        w->im.counts.kept++;
    } else if ((next = hf_import_judge(reply->str)) == HF_IMPORT_GO_ON) {
        hf_buf_printf(&w->im.said, "holdfast: a library of functions is left out: %s\n", reply->str);
        w->im.counts.failed++;
    }
    freeReplyObject(reply);
    return next;
}

/* ---- the whole file -------------------------------------------------------------------------------------- */

/* Waits a moment, and connects again if need be. False: there was no cluster for too long. */
static bool find_cluster(struct work *w)
{
    struct hf_tool *tool = w->im.tool;

    if (w->lost_ms == 0) {
        w->lost_ms = hf_tool_now_ms();
        fprintf(stderr, "holdfast: the cluster does not answer for now; trying again\n");
    }
    do {
        poll(NULL, 0, PAUSE_MS);
        if (tool->link && tool->link->err)
            hf_tool_disconnect(tool);
        if (tool->link)
            return hf_tool_now_ms() - w->lost_ms < tool->timeout_ms;
        w->database = 0;
        if (hf_tool_connect_any(tool))
            return true;
        poll(NULL, 0, PAUSE_LOST_MS);
    } while (hf_tool_now_ms() - w->lost_ms < tool->timeout_ms && !hf_tool_is_stopped());
    return false;
}

static void settle(struct work *w)
{
    struct hf_import_counts *total = &w->total, *now = &w->im.counts;

    total->written += now->written;
    total->kept += now->kept;
    total->expired += now->expired;
    total->failed += now->failed;
    total->elsewhere += now->elsewhere;
    total->libraries += now->libraries;
    if (w->im.said.len != 0)
        fwrite(w->im.said.data, 1, w->im.said.len, stderr);
    w->lost_ms = 0;
}

/* One step on in the file. *is_end: there was none. */
static enum hf_import_next go_on(struct work *w, bool *is_end)
{
    struct hf_rdb_record record;
    enum step step = collect(w, &record);

    if (w->n_sent > 0)
        return send_batch(w);
    switch (step) {
    case STEP_SELECT:
        return select_database(w, record.database);
    case STEP_LARGE:
        (void)hf_rdb_file_next(&w->file, &w->room, &record);
        return hf_import_large(&w->im, &record);
    case STEP_LIBRARY:
        (void)hf_rdb_file_next(&w->file, &w->room, &record);
        return load_library(w, &record);
    case STEP_END:
        *is_end = true;
        break;
    case STEP_BATCH:
        break;
    }
    return HF_IMPORT_GO_ON;
}

static int import_keys(struct work *w, struct hf_slice bytes, struct hf_tool_progress *progress)
{
    for (bool is_end = false; !is_end;) {
        struct hf_reader place = w->file.in;
        uint64_t database = w->file.database;
        enum hf_import_next next;

        w->im.counts = (struct hf_import_counts){0};
        w->im.said.len = 0;
        next = go_on(w, &is_end);
        if (next == HF_IMPORT_REPEAT) {
            w->file.in = place;
            w->file.database = database;
            if (!find_cluster(w)) {
                fprintf(stderr, "holdfast: the cluster was lost: do it again\n");
                return HF_TOOL_NO_ANSWER;
            }
            continue;
        }
        settle(w);
        if (next == HF_IMPORT_STOP)
            return HF_TOOL_FAILED;
        hf_tool_progress_step(progress, (uint64_t)(w->file.in.p - bytes.ptr));
        if (hf_tool_is_stopped()) {
            fprintf(stderr, "holdfast: stopped\n");
            return HF_TOOL_FAILED;
        }
    }
    return HF_TOOL_OK;
}

static void print_result(const struct hf_tool *tool, const struct hf_import_counts *c)
{
    if (tool->style == HF_TOOL_JSON) {
        printf("{\"imported\":%" PRIu64 ",\"kept\":%" PRIu64 ",\"expired\":%" PRIu64 ",\"failed\":%" PRIu64
               ",\"other_databases\":%" PRIu64 ",\"function_libraries\":%" PRIu64 "}\n",
               c->written, c->kept, c->expired, c->failed, c->elsewhere, c->libraries);
        return;
    }
    printf("%" PRIu64 " keys imported", c->written);
    if (c->kept)
        printf(", %" PRIu64 " kept as they were", c->kept);
    if (c->expired)
        printf(", %" PRIu64 " had expired", c->expired);
    if (c->failed + c->elsewhere)
        printf(", %" PRIu64 " not imported", c->failed + c->elsewhere);
    if (c->libraries)
        printf(", %" PRIu64 " libraries of functions", c->libraries);
    printf("\n");
}

static int run(struct hf_tool *tool, const char *path, bool keeps, bool is_quiet)
{
    struct work *w;
    struct hf_tool_progress progress;
    struct hf_slice bytes;
    int code;

    if (!open_file(path, &bytes))
        return HF_TOOL_FAILED;
    if (!check_file(path, bytes)) {
        munmap((void *)(uintptr_t)bytes.ptr, bytes.len);
        return HF_TOOL_FAILED;
    }
    w = hf_calloc(1, sizeof *w);
    w->im.tool = tool;
    w->im.keeps = keeps;
    w->refused = UINT64_MAX;
    if (hf_tool_connect_any(tool)) {
        hf_tool_catch_signals();
        (void)hf_rdb_file_open(&w->file, bytes);
        hf_tool_progress_begin(&progress, "importing", bytes.len, true, is_quiet);
        code = import_keys(w, bytes, &progress);
        hf_tool_progress_end(&progress);
        print_result(tool, &w->total);
        if (code == HF_TOOL_OK && w->total.failed + w->total.elsewhere > 0)
            code = HF_TOOL_FAILED;
        hf_rdb_file_close(&w->file);
    } else {
        code = HF_TOOL_NO_SERVER;
    }
    hf_buf_free(&w->im.out);
    hf_buf_free(&w->im.said);
    hf_buf_free(&w->room);
    hf_buf_free(&w->value);
    hf_buf_free(&w->keys);
    hf_free(w);
    munmap((void *)(uintptr_t)bytes.ptr, bytes.len);
    return code;
}

int hf_tool_import(struct hf_tool *tool, int argc, char **argv)
{
    const char *path = NULL;
    bool keeps = false, is_quiet = false;
    const struct hf_option options[] = {
        {"--keep", .flag = &keeps},
        {"--quiet", .flag = &is_quiet},
        {0},
    };
    int code;

    if (!hf_options_parse(tool, options, argc, argv, print_help, &path, 1, &code))
        return code;
    if (!path) {
        fprintf(stderr, "usage: holdfast import dump.rdb (see --help)\n");
        return HF_TOOL_USAGE;
    }
    return hf_tool_default_server(tool) ? run(tool, path, keeps, is_quiet) : HF_TOOL_USAGE;
}
