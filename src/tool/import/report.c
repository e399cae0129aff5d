/* report.c: decides what happens to an object that exists, and counts and names the results. See internal.h. */
#include "import/internal.h"

#include "base/json.h"

#include <inttypes.h>

#define NAMED_MAX 20u /* of the objects that exist or are left out; a dry run names all */

static const struct {
    const char *object, *member, *text;
} names[IMPORT_COUNTS] = {
    [IMPORT_KEYS] = {"key", "imported", NULL},
    [IMPORT_LIBRARIES] = {"library", "function_libraries", "function libraries"},
    [IMPORT_SCRIPTS] = {"script", "scripts", "scripts"},
    [IMPORT_USERS] = {"user", "users", "users"},
    [IMPORT_SETTINGS] = {"setting", "settings", "settings"},
    [IMPORT_TOPICS] = {"topic", "topics", "topics"},
    [IMPORT_OFFSETS] = {"offset", "group_offsets", "group offsets"},
    [IMPORT_TABLES] = {"table", "tables", "tables"},
    [IMPORT_ROWS] = {"row", "rows", "rows"},
    [IMPORT_TIMERS] = {"timer", "timers", "timers"},
    [IMPORT_RECORDS] = {NULL, "records", "records"},
    [IMPORT_REPLACED] = {NULL, "replaced", "in place of existing ones"},
    [IMPORT_KEPT] = {NULL, "kept", "kept as they were"},
    [IMPORT_EXPIRED] = {NULL, "expired", "had expired"},
    [IMPORT_LEFT_OUT] = {NULL, "left_out", "left out"},
    [IMPORT_CONFLICTS] = {NULL, "conflicts", "already exist"},
    [IMPORT_FAILED] = {NULL, "failed", "not imported"},
    [IMPORT_ELSEWHERE] = {NULL, "other_databases", NULL},
    [IMPORT_ORPHANS] = {NULL, "foreign_key_violations", "violate foreign keys"},
};

static void print(struct hf_buf *text, FILE *to)
{
    fwrite(text->data, 1, text->len, to);
    hf_buf_free(text);
}

static void put_object(struct hf_buf *out, const struct import *im, enum import_count kind, struct hf_slice name)
{
    if (kind != IMPORT_KEYS)
        hf_buf_printf(out, "%s ", names[kind].object);
    hf_tool_print_quoted(out, (const char *)name.ptr, name.len);
    if (kind == IMPORT_KEYS && im->database != 0)
        hf_buf_printf(out, " of database %" PRIu64, im->database);
}

static void warn(const struct import *im, const char *what, enum import_count kind, struct hf_slice name,
                 const char *why)
{
    struct hf_buf line = {0};

    hf_buf_printf(&line, "holdfast: %s: ", what);
    put_object(&line, im, kind, name);
    hf_buf_printf(&line, ": %s\n", why);
    print(&line, stderr);
}

static void count_and_warn(struct import *im, enum import_count count, const char *what, enum import_count kind,
                           struct hf_slice name, const char *why)
{
    if (++im->counts[count] <= NAMED_MAX || im->pass == IMPORT_LISTING)
        warn(im, what, kind, name, why);
    else if (im->counts[count] == NAMED_MAX + 1)
        hf_tool_error("%s: further names omitted; --dry-run lists all", what);
}

/* The changes are printed as they are found, so they are the first member of the JSON object. */
static void list_change(struct import *im, const char *action, enum import_count kind, struct hf_slice name)
{
    struct hf_buf line = {0};

    if (im->tool->style == HF_TOOL_JSON) {
        hf_buf_printf(&line, "%s{\"action\":\"%s\",\"kind\":\"%s\",\"name\":", im->n_listed ? "," : "{\"changes\":[",
                      action, names[kind].object);
        hf_json_string(&line, name, HF_JSON_TOOL);
        if (kind == IMPORT_KEYS)
            hf_buf_printf(&line, ",\"database\":%" PRIu64, im->database);
        hf_buf_put_u8(&line, '}');
    } else {
        hf_buf_printf(&line, "%s ", action);
        put_object(&line, im, kind, name);
        hf_buf_put_u8(&line, '\n');
    }
    im->n_listed++;
    print(&line, stdout);
}

bool import_decide(struct import *im, enum import_count kind, struct hf_slice name, bool exists)
{
    /* After an interruption, what exists may come from this import. */
    if (exists && im->plan->existing == IMPORT_FAIL && !im->is_resumed) {
        count_and_warn(im, IMPORT_CONFLICTS, "not imported", kind, name, "it already exists");
    } else if (exists && im->plan->existing != IMPORT_REPLACE) {
        im->counts[IMPORT_KEPT]++;
    } else if (im->pass == IMPORT_WRITING) {
        return true;
    } else if (im->pass == IMPORT_LISTING) {
        list_change(im, exists ? "replace" : "create", kind, name);
        im->counts[kind]++;
        im->counts[IMPORT_REPLACED] += exists;
    }
    return false;
}

bool import_settle(struct import *im, enum import_count kind, struct hf_slice name, redisReply *reply)
{
    if (!reply)
        return false;
    if (hf_tool_is_error(reply, NULL))
        import_fail(im, kind, name, reply->str);
    else
        im->counts[kind]++;
    freeReplyObject(reply);
    return true;
}

void import_fail(struct import *im, enum import_count kind, struct hf_slice name, const char *why)
{
    if (im->pass == IMPORT_CHECKING || (im->plan && im->plan->is_staged && im->exit != HF_TOOL_OK))
        return;
    if (im->plan && im->plan->is_staged)
        im->exit = HF_TOOL_FAILED;
    im->counts[IMPORT_FAILED]++;
    warn(im, "not imported", kind, name, why);
}

void import_leave_out(struct import *im, enum import_count kind, struct hf_slice name, const char *why)
{
    if (im->pass != IMPORT_CHECKING)
        count_and_warn(im, IMPORT_LEFT_OUT, "left out", kind, name, why);
}

static void print_json(const struct import *im)
{
    if (im->pass != IMPORT_LISTING)
        printf("{");
    else
        printf("%s],", im->n_listed ? "" : "{\"changes\":[");
    for (int i = 0; i < IMPORT_COUNTS; i++)
        if (i != IMPORT_REPLACED || im->pass == IMPORT_LISTING)
            printf("%s\"%s\":%" PRIu64, i ? "," : "", names[i].member, im->counts[i]);
    printf("}\n");
}

void import_print_result(const struct import *im)
{
    if (im->tool->style == HF_TOOL_JSON) {
        print_json(im);
        return;
    }
    printf("%" PRIu64 " keys %simported", im->counts[IMPORT_KEYS], im->pass == IMPORT_LISTING ? "would be " : "");
    for (int i = 0; i < IMPORT_COUNTS; i++) {
        uint64_t n = im->counts[i] + (i == IMPORT_FAILED ? im->counts[IMPORT_ELSEWHERE] : 0);

        if (n != 0 && names[i].text)
            printf(", %" PRIu64 " %s", n, names[i].text);
    }
    printf("\n");
}
