/* regexp.c: the operator REGEXP. Like the server of libSQL, it uses PCRE2 with Unicode properties, and finds no match
 * in NULL or in a text that is not UTF-8.
 *
 * PCRE2's own limit applies to each starting position, and does not count the characters that a repetition scans. A
 * callout before each item of the pattern therefore counts the work of the whole call. */
#include "dialect/internal.h"

#define PCRE2_CODE_UNIT_WIDTH 8
#include <pcre2.h>

#define PATTERN_BYTES_MAX 8192u
#define HEAP_KIB_MAX      (256u << 10)
/* A step is one character that is passed. */
#define STEPS_AN_ITEM 8u
#define STEPS_BASE    UINT64_C(200000000)
#define STEPS_A_BYTE  200u

struct pattern {
    pcre2_code *code;
    pcre2_match_data *match;
    pcre2_match_context *limits;
    bool has_references;
    /* The current call. */
    const struct options *options;
    uint64_t steps_left;
    size_t position;
};

static void *allocate(size_t bytes, void *data)
{
    (void)data;
    return sqlite3_malloc64(bytes);
}

static void release(void *p, void *data)
{
    (void)data;
    sqlite3_free(p);
}

static void free_pattern(void *data)
{
    struct pattern *p = data;

    pcre2_match_context_free(p->limits);
    pcre2_match_data_free(p->match);
    pcre2_code_free(p->code);
    sqlite3_free(p);
}

static int on_item(pcre2_callout_block *block, void *data)
{
    struct pattern *p = data;
    size_t at = block->current_position;
    uint64_t steps = STEPS_AN_ITEM + (at > p->position ? at - p->position : p->position - at);

    if (p->has_references) /* a comparison that fails does not move the position */
        steps += (at - (at < block->start_match ? at : block->start_match)) / STEPS_AN_ITEM;
    if (p->options->poll != NULL)
        p->options->poll();
    if (steps > p->steps_left)
        return PCRE2_ERROR_MATCHLIMIT;
    p->steps_left -= steps;
    p->position = at;
    return 0;
}

static void fail(sqlite3_context *context, const char *what, int error)
{
    PCRE2_UCHAR reason[128] = "";
    char message[200];

    if (error == PCRE2_ERROR_NOMEMORY || error == PCRE2_ERROR_HEAP_FAILED) {
        sqlite3_result_error_nomem(context);
        return;
    }
    (void)pcre2_get_error_message(error, reason, sizeof reason);
    sqlite3_snprintf(sizeof message, message, "%s: %s", what, reason);
    sqlite3_result_error(context, message, -1);
}

/* Returns NULL after it has set the error. */
static struct pattern *compile(sqlite3_context *context, const uint8_t *text)
{
    const uint32_t flags = PCRE2_UTF | PCRE2_UCP | PCRE2_AUTO_CALLOUT | PCRE2_NEVER_BACKSLASH_C;
    pcre2_general_context *memory = pcre2_general_context_create(allocate, release, NULL);
    pcre2_compile_context *settings = memory != NULL ? pcre2_compile_context_create(memory) : NULL;
    struct pattern *p = settings != NULL ? sqlite3_malloc(sizeof *p) : NULL;
    int error = PCRE2_ERROR_NOMEMORY;
    uint32_t n_references = 0;
    size_t offset;

    if (p != NULL) {
        pcre2_set_max_pattern_length(settings, PATTERN_BYTES_MAX);
        *p = (struct pattern){.options = sqlite3_user_data(context)};
        p->code = pcre2_compile(text, PCRE2_ZERO_TERMINATED, flags, &error, &offset, settings);
    }
    if (p != NULL && p->code != NULL) {
        error = PCRE2_ERROR_NOMEMORY;
        p->match = pcre2_match_data_create(1, memory);
        p->limits = p->match != NULL ? pcre2_match_context_create(memory) : NULL;
    }
    pcre2_compile_context_free(settings);
    pcre2_general_context_free(memory);
    if (p == NULL || p->limits == NULL) {
        if (p != NULL)
            free_pattern(p);
        fail(context, "invalid regular expression", error);
        return NULL;
    }
    (void)pcre2_pattern_info(p->code, PCRE2_INFO_BACKREFMAX, &n_references);
    p->has_references = n_references != 0;
    pcre2_set_callout(p->limits, on_item, p);
    pcre2_set_match_limit(p->limits, UINT32_MAX);
    pcre2_set_heap_limit(p->limits, HEAP_KIB_MAX);
    return p;
}

static void match(sqlite3_context *context, struct pattern *p, struct hf_slice text)
{
    int rc;

    p->steps_left = STEPS_BASE + (uint64_t)text.len * STEPS_A_BYTE;
    p->position = 0;
    rc = pcre2_match(p->code, text.ptr, text.len, 0, 0, p->match, p->limits);
    if (rc >= PCRE2_ERROR_NOMATCH || (rc <= PCRE2_ERROR_UTF8_ERR1 && rc >= PCRE2_ERROR_UTF8_ERR21))
        sqlite3_result_int(context, rc >= 0);
    else
        fail(context, "the regular expression is too complex for this text", rc);
}

void dialect_regexp(sqlite3_context *context, int argc, sqlite3_value **argv)
{
    struct pattern *kept = sqlite3_get_auxdata(context, 0), *p = kept;
    struct hf_slice text, source;

    (void)argc;
    if (sqlite3_value_type(argv[1]) == SQLITE_NULL) {
        sqlite3_result_int(context, 0);
        return;
    }
    if (sqlite3_value_type(argv[0]) == SQLITE_NULL) {
        sqlite3_result_error(context, "the regular expression is NULL", -1);
        return;
    }
    if (!dialect_get_text(context, argv[1], &text) ||
        (p == NULL && (!dialect_get_text(context, argv[0], &source) || (p = compile(context, source.ptr)) == NULL)))
        return;
    match(context, p, hf_slice_str((const char *)text.ptr));
    if (kept == NULL)
        sqlite3_set_auxdata(context, 0, p, free_pattern);
}
