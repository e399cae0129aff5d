/* rdb.c: reads the dump.rdb of Redis. The whole file is validated before the first key is sent, and values are sent in
 * the encoding that the file uses. See internal.h and files.h. */
#include "import/files.h"

#include "base/crashpoint.h"

#include <inttypes.h>

static void report_damage(const char *name, const char *what, size_t at)
{
    hf_tool_error("%s %s (byte %zu); nothing was imported", name, what, at);
}

bool import_check_rdb(const char *name, struct hf_slice bytes, size_t *len, uint64_t *n_keys, uint64_t *checksum)
{
    struct hf_rdb_record record;
    struct hf_rdb_file f;
    struct hf_buf room = {0};
    enum hf_rdb_found found;
    bool is_good = false;
    size_t released = 0;

    if (!hf_rdb_file_open(&f, bytes))
        return hf_tool_fail(false,
                            "%s has version %" PRIu32
                            " of the RDB format; versions 1 to %u (Redis) and %u to %u (Valkey) "
                            "can be read",
                            name, f.version, HF_RDB_VERSION_MAX, HF_RDB_VALKEY_MIN, HF_RDB_VALKEY_MAX);
    do {
        found = hf_rdb_file_next(&f, &room, &record);
        *n_keys += found == HF_RDB_KEY;
        hf_rdb_file_sum_up(&f, bytes);
        hf_input_release(bytes, f.summed, &released);
    } while (found == HF_RDB_KEY || found == HF_RDB_FUNCTIONS);
    if (found == HF_RDB_NEWER && record.type == HF_RDB_VALKEY_SLOT_IMPORT)
        report_damage(name, "was saved while slots were being migrated to its server, and has a part of their keys",
                      f.summed);
    else if (found == HF_RDB_NEWER)
        hf_tool_error("%s has a value of type %u, which only newer releases of Redis or Valkey write; nothing was "
                      "imported",
                      name, record.type);
    else if (found == HF_RDB_BROKEN)
        report_damage(name, "is truncated or damaged", f.summed);
    else if (!hf_rdb_file_sum_is_right(&f, bytes))
        report_damage(name, "is damaged: its checksum is wrong", f.summed);
    else
        is_good = true;
    *len = (size_t)(f.in.p - bytes.ptr);
    *checksum = f.sum;
    hf_rdb_file_close(&f);
    hf_buf_free(&room);
    return is_good;
}

bool import_rdb(struct import *im, const struct import_source *s)
{
    const struct import_plan *plan = im->plan;
    struct hf_tool_progress progress;
    struct import_key key = {0};
    struct hf_buf room = {0};
    struct hf_rdb_file file;
    size_t released = 0;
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
        hf_input_release(s->rdb, (size_t)(file.in.p - s->rdb.ptr), &released);
    }
    is_ok = is_ok && import_flush_keys(im);
    if (is_ok && im->pass == IMPORT_WRITING)
        hf_crash_point("import-keys");
    is_ok = is_ok && import_drop_position(im);
    if (is_ok)
        hf_tool_progress_step(&progress, s->rdb.len);
    hf_tool_progress_end(&progress);
    hf_rdb_file_close(&file);
    hf_buf_free(&room);
    return is_ok;
}
