/* aof.c: replays append-only files. The commands take the path of a replication stream (follow/apply.h): each is
 * applied once, an interrupted import resumes, and no key expires before its last command. The offset of a command
 * counts the bytes of all files. A command may use keys of any slots, so for several shards the files are replayed into
 * a temporary state, which is then imported like a backup. See files.h. */
#include "import/files.h"

#include "base/util.h"
#include "command/command.h"
#include "follow/apply.h"
#include "import/aof_format.h"
#include "local/local.h"

#include <inttypes.h>
#include <stdlib.h>

#define POLL_EVERY 256u /* keys or commands */

struct replay {
    struct import *im;
    const struct import_files *files;
    struct follow_applier *applier;
    struct hf_tool_progress progress;
    const char *what; /* for the progress of the commands */
    uint64_t total, n_steps;
    uint64_t from;     /* the offset up to which commands are skipped */
    uint32_t database; /* for delete_keys */
};

static bool step(struct replay *r, uint64_t offset)
{
    if (++r->n_steps % POLL_EVERY != 0)
        return true;
    hf_tool_progress_step(&r->progress, offset);
    return !hf_tool_is_stopped() && follow_poll(r->applier, r->total);
}

/* ---- commands -------------------------------------------------------------------------------------------- */

typedef bool (*command_cb)(struct replay *r, const struct hf_args *args, uint64_t offset);

/* Each file starts in database 0. */
static bool visit_commands(struct replay *r, command_cb cb)
{
    struct hf_args select = {.at = (struct hf_slice[]){W("SELECT"), W("0")}, .n = 2};
    uint64_t before = 0;
    bool is_ok = true;

    for (size_t i = 0; is_ok && i < r->files->n; before += r->files->at[i++].end) {
        const struct import_file *file = &r->files->at[i];
        bool is_at_start = r->from <= before + file->start;
        struct aof_reader in;
        size_t released = 0;

        if (r->from > before + file->end)
            continue;
        aof_open(&in, hf_slice(file->bytes.ptr, file->end), is_at_start ? file->start : r->from - before);
        is_ok = !is_at_start || cb(r, &select, before + file->start);
        while (is_ok && aof_next(&in) == AOF_COMMAND) {
            is_ok = cb(r, &in.parser.args, before + in.at) && step(r, before + in.at);
            hf_input_release(in.bytes, in.at, &released);
        }
        aof_close(&in);
    }
    return is_ok;
}

static bool apply_command(struct replay *r, const struct hf_args *args, uint64_t offset)
{
    /* A library of the cluster is replaced, like a key. */
    if (args->n == 3 && hf_slice_is(args->at[0], "FUNCTION") && hf_slice_is(args->at[1], "LOAD"))
        return follow_apply(r->applier, WORDS(args->at[0], args->at[1], W("REPLACE"), args->at[2]), offset);
    return follow_apply(r->applier, args->at, args->n, offset);
}

/* ---- a cluster that has keys ----------------------------------------------------------------------------- */

static bool has_keys(struct import *im)
{
    bool is_found = false;

    for (uint64_t database = 0; database < HF_DATABASES_MAX && !is_found; database++) {
        redisReply *reply = import_call(im, WORDS(W("SELECT"), NUMBER(database)));
        bool exists = reply && !hf_tool_is_error(reply, NULL);

        freeReplyObject(reply);
        if (!exists)
            break;
        im->database = im->tool->client.selected = database;
        reply = import_call(im, WORDS(W("DBSIZE")));
        is_found = !reply || reply->type != REDIS_REPLY_INTEGER || reply->integer != 0;
        freeReplyObject(reply);
    }
    return is_found;
}

static bool has_libraries(struct import *im)
{
    redisReply *reply = import_call(im, WORDS(W("FUNCTION"), W("LIST")));
    bool is_found = reply && hf_tool_count(reply) != 0;

    freeReplyObject(reply);
    return is_found;
}

/* An import that was interrupted in its base file starts again, and replaces its own keys. */
static bool may_add(const struct replay *r, bool finds_keys)
{
    bool is_repeated = follow_position(r->applier)->phase == FOLLOW_LOADING && r->im->plan->existing != IMPORT_KEEP;

    if (r->im->plan->existing != IMPORT_REPLACE && !is_repeated && (finds_keys || has_libraries(r->im)))
        hf_tool_error("the cluster has %s, and the commands of an append-only file cannot keep any of them; use "
                      "--existing replace. Nothing was imported",
                      finds_keys ? "keys" : "function libraries");
    else if (finds_keys && r->files->sweeper)
        hf_tool_error("the append-only file contains %s, which would affect the keys that the cluster has; import "
                      "it into an empty cluster. Nothing was imported",
                      r->files->sweeper);
    else
        return true;
    return false;
}

static uint32_t database_at(const struct hf_args *args, uint32_t i, uint32_t otherwise)
{
    int64_t n;

    return i < args->n && hf_parse_int64(args->at[i], &n) && n >= 0 && n <= INT32_MAX ? (uint32_t)n : otherwise;
}

static bool delete_key(struct replay *r, uint32_t database, struct hf_slice key)
{
    return follow_load(r->applier, database, WORDS(W("UNLINK"), key));
}

/* Commands such as RPUSH and INCR would otherwise build on the cluster's values. */
static bool delete_keys(struct replay *r, const struct hf_args *args, uint64_t offset)
{
    struct hf_slice name = args->at[0];
    struct hf_reply error = {0};
    const struct hf_command *command = hf_command_resolve(args, &error);
    uint32_t target = r->database;
    bool is_ok = true;

    (void)offset;
    hf_reply_free(&error);
    if (hf_slice_is(name, "SELECT"))
        r->database = database_at(args, 1, r->database);
    if (!command)
        return args->n < 2 || !hf_slice_is(name, "RESTORE-ASKING") || delete_key(r, target, args->at[1]);
    if (hf_slice_is(name, "COPY")) {
        for (uint32_t i = 3; i < args->n; i++)
            if (hf_slice_is(args->at[i], "DB"))
                target = database_at(args, i + 1, target);
        return delete_key(r, target, args->at[2]);
    }
    if (hf_slice_is(name, "MOVE"))
        return delete_key(r, database_at(args, 2, target), args->at[1]);
    for (uint32_t at = 0; is_ok && hf_command_next_key(command, args, &at);)
        is_ok = delete_key(r, target, args->at[at]);
    return is_ok;
}

/* ---- the whole import ------------------------------------------------------------------------------------ */

static bool load_base(struct replay *r)
{
    struct hf_slice bytes = r->files->rdb;
    struct hf_rdb_record record;
    struct hf_buf room = {0};
    struct hf_rdb_file file;
    size_t released = 0;
    bool is_ok = true;

    if (!hf_rdb_file_open(&file, bytes))
        return true;
    for (enum hf_rdb_found found; is_ok && (found = hf_rdb_file_next(&file, &room, &record)) != HF_RDB_END;) {
        struct hf_reader library = hf_reader(record.rest);
        size_t at = (size_t)(file.in.p - bytes.ptr);
        struct hf_slice code;

        if (found == HF_RDB_KEY)
            is_ok = import_apply_record(r->applier, &record);
        else if (hf_rdb_take_library(&library, HF_RESP_BULK_BYTES_LIMIT, &room, &code) == HF_RDB_OK)
            is_ok = follow_load(r->applier, 0, WORDS(W("FUNCTION"), W("LOAD"), W("REPLACE"), code));
        else
            is_ok = (import_fail(r->im, IMPORT_LIBRARIES, W("?"), "it cannot be read"), false);
        is_ok = is_ok && step(r, at);
        hf_input_release(bytes, at, &released);
    }
    hf_rdb_file_close(&file);
    hf_buf_free(&room);
    return is_ok;
}

static bool run_phase(struct replay *r, const char *what, command_cb cb, const char *id)
{
    bool is_ok;

    hf_tool_progress_begin(&r->progress, what, r->total, true, r->im->plan->is_quiet);
    is_ok = (!id || (load_base(r) && follow_locate(r->applier, id, 0))) && visit_commands(r, cb);
    if (is_ok)
        hf_tool_progress_step(&r->progress, r->total);
    hf_tool_progress_end(&r->progress);
    return is_ok;
}

static bool start(struct replay *r, const char *id, bool replaces)
{
    return follow_begin(r->applier, FOLLOW_KEYS_KEEP) &&
           (!replaces || run_phase(r, "deleting replaced keys", delete_keys, NULL)) &&
           run_phase(r, r->what, apply_command, id);
}

static bool resume(struct replay *r)
{
    if (!follow_resume(r->applier))
        return false;
    r->from = follow_position(r->applier)->offset;
    hf_tool_error("resuming an interrupted import at byte %" PRIu64 " of %" PRIu64, r->from, r->total);
    return run_phase(r, r->what, apply_command, NULL);
}

static int print_result(const struct replay *r)
{
    const struct import_files *f = r->files;

    if (r->im->tool->style == HF_TOOL_JSON)
        printf("{\"imported\":%" PRIu64 ",\"commands\":%" PRIu64 "}\n", f->n_keys, f->n_commands);
    else
        printf("%" PRIu64 " keys and %" PRIu64 " later commands %simported\n", f->n_keys, f->n_commands,
               r->im->plan->is_dry ? "would be " : "");
    return HF_TOOL_OK;
}

static int replay(struct replay *r)
{
    const struct follow_position *position = follow_position(r->applier);
    char id[FOLLOW_ID_MAX + 1];
    bool resumes, replaces;

    snprintf(id, sizeof id, "%016" PRIx64 "%016" PRIx64, r->files->checksum, r->total);
    resumes = position->phase == FOLLOW_STREAMING && strcmp(position->id, id) == 0 && !r->im->plan->restarts;
    replaces = has_keys(r->im);
    resumes = resumes && replaces; /* the keys may have been deleted since the interruption */
    if (r->im->exit != HF_TOOL_OK || follow_is_failed(r->applier))
        return r->im->exit != HF_TOOL_OK ? r->im->exit : follow_exit(r->applier);
    if (!resumes && !may_add(r, replaces))
        return HF_TOOL_FAILED;
    if (r->im->plan->is_dry || ((resumes ? resume(r) : start(r, id, replaces)) && follow_end(r->applier)))
        return print_result(r);
    if (follow_is_ended(r->applier))
        hf_tool_error("the import was abandoned before its end");
    else if (position->phase != FOLLOW_NONE)
        hf_tool_error("the import is incomplete, and no key of the cluster expires meanwhile; run the "
                      "command again to continue, or `holdfast import --abandon`");
    return follow_exit(r->applier) != HF_TOOL_OK ? follow_exit(r->applier) : HF_TOOL_FAILED;
}

static uint64_t total_of(const struct import_files *f)
{
    uint64_t total = 0;

    for (size_t i = 0; i < f->n; i++)
        total += f->at[i].end;
    return total;
}

static bool fill_scratch(void *data, struct import_scratch *scratch)
{
    struct replay *r = data;
    bool is_ok;

    r->applier = follow_open_local("file", import_scratch_execute, scratch);
    is_ok = start(r, "file", false) && follow_end(r->applier);
    follow_close(r->applier);
    return is_ok;
}

bool import_open_aof(struct import *im, const struct import_files *f, const struct hf_replay_options *options,
                     struct import_source *source)
{
    struct replay r = {.im = im, .files = f, .what = "replaying", .total = total_of(f)};

    hf_commands_init();
    return import_open_scratch(source, options, fill_scratch, &r);
}

int import_aof(struct import *im, const struct import_files *f, const char *path)
{
    const struct import_plan *plan = im->plan;
    struct replay r = {.im = im, .files = f, .what = "importing", .total = total_of(f)};
    char name[FOLLOW_NAME_MAX], *absolute;
    int code;

    if (!plan->has_keys || !plan->has_functions || plan->key_patterns.len != 0 || plan->database != UINT64_MAX)
        return hf_tool_fail(HF_TOOL_USAGE,
                            "an append-only file is imported as a whole, because its commands depend on each "
                            "other; omit --keys, --match, --database and --functions");
    absolute = realpath(path, NULL);
    snprintf(name, sizeof name, "file:%016" PRIx64,
             hf_rdb_crc64(0, absolute ? absolute : "", absolute ? strlen(absolute) : 0));
    free(absolute);
    hf_commands_init();
    r.applier = follow_open(im->tool, name, NULL);
    code = replay(&r);
    follow_close(r.applier);
    return code;
}
