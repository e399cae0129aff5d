/* lcs.c: the longest common subsequence of two strings.
 *
 * L(i, j) is its length for the first i bytes of one string and the first j bytes of the other. Along a row, L grows by
 * 0 or 1 per column, so one bit represents a column and one addition computes 64 columns (Hyyrö, "Bit-parallel
 * LCS-length computation revisited", 2004). If several subsequences have this length, the result is the one that Redis
 * returns. */
#include "command/args.h"
#include "command/rows.h"
#include "store/long.h"
#include "types/types.h"

#include "base/mem.h"

#include <stdckdint.h>

#define COLUMNS      64u
#define CELLS_A_STEP 128u

/* The product of both lengths, with COLUMNS added to each. It takes about 10 ms and 32 MiB. Redis' default settings
 * allow strings of 11584 bytes each; these are 16320. */
#define CELLS_MAX (1ull << 28)
#define ERR_CELLS                                                                                                      \
    "ERR the strings are too long for LCS: their lengths, with 64 added to each, have a product above 268435456"
static_assert(CELLS_MAX == 268435456, "the text above names the limit");

struct strings {
    struct hf_slice a, b;
    uint64_t *rows; /* a.len for each COLUMNS of b: a bit is 0 where L is one more than in the column before. NULL when
                     * only the length is asked for */
    size_t length;  /* of the longest common subsequence */
};

/* COLUMNS of the table from column `from` on. carries has those of each row, from the columns before to the next. */
static void compute_columns(struct strings *s, size_t from, uint64_t masks[256], uint8_t *carries)
{
    size_t n = s->b.len - from < COLUMNS ? s->b.len - from : COLUMNS;
    uint64_t *rows = s->rows ? s->rows + from / COLUMNS * s->a.len : NULL;
    uint64_t row = UINT64_MAX;

    for (size_t j = 0; j < n; j++)
        masks[s->b.ptr[from + j]] |= 1ull << j;
    for (size_t i = 0; i < s->a.len; i++) {
        uint64_t same = row & masks[s->a.ptr[i]], sum;
        bool is_over = ckd_add(&sum, row, same);

        is_over |= ckd_add(&sum, sum, carries[i]);
        carries[i] = is_over;
        row = sum | (row & ~same);
        if (rows)
            rows[i] = row;
    }
    for (size_t j = 0; j < n; j++)
        masks[s->b.ptr[from + j]] = 0;
    s->length += (size_t)__builtin_popcountll(~row);
}

static void compute(struct strings *s)
{
    uint8_t *carries = hf_calloc(s->a.len + 1, 1);
    uint64_t masks[256] = {0}; /* by byte: the columns that have it */

    for (size_t from = 0; from < s->b.len; from += COLUMNS)
        compute_columns(s, from, masks, carries);
    hf_free(carries);
}

/* ---- the way back -------------------------------------------------------------------------------- */

/* Bytes that both have in a row, a and b being the places of the first one. */
struct match {
    size_t a, b, n;
};

/* The last match within the first *i bytes of a and *j of b that belongs to the subsequence. They become its place. */
static bool find_match(const struct strings *s, size_t *i, size_t *j, struct match *match)
{
    match->n = 0;
    while (*i > 0 && *j > 0) {
        if (s->a.ptr[*i - 1] == s->b.ptr[*j - 1]) {
            --*i;
            --*j;
            match->n++;
        } else if (match->n != 0) {
            break;
        } else if (s->rows[(*j - 1) / COLUMNS * s->a.len + *i - 1] >> (*j - 1) % COLUMNS & 1) {
            --*j; /* L is the same there */
        } else {
            --*i;
        }
    }
    match->a = *i;
    match->b = *j;
    return match->n != 0;
}

static void reply_subsequence(const struct strings *s, struct hf_reply *out)
{
    uint8_t *text = hf_malloc(s->length + 1);
    size_t i = s->a.len, j = s->b.len, left = s->length;
    struct match match;

    while (find_match(s, &i, &j, &match)) {
        left -= match.n;
        memcpy(text + left, s->a.ptr + match.a, match.n);
    }
    hf_reply_bulk(out, hf_slice(text, s->length));
    hf_free(text);
}

static void reply_range(struct hf_reply *out, size_t first, size_t n)
{
    hf_reply_array(out, 2);
    hf_reply_int(out, (int64_t)first);
    hf_reply_int(out, (int64_t)(first + n - 1));
}

static void reply_matches(const struct strings *s, struct hf_reply *out, int64_t n_min, bool has_length)
{
    size_t i = s->a.len, j = s->b.len, mark;
    struct match match;
    uint32_t n = 0;

    hf_reply_map(out, 2);
    hf_reply_bulk_str(out, "matches");
    mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    while (find_match(s, &i, &j, &match)) {
        if ((int64_t)match.n < n_min)
            continue;
        hf_reply_array(out, has_length ? 3 : 2);
        reply_range(out, match.a, match.n);
        reply_range(out, match.b, match.n);
        if (has_length)
            hf_reply_int(out, (int64_t)match.n);
        n++;
    }
    hf_reply_end(out, mark, n);
    hf_reply_bulk_str(out, "len");
    hf_reply_int(out, (int64_t)s->length);
}

/* ---- LCS ----------------------------------------------------------------------------------------- */

struct options {
    bool wants_length, wants_matches, wants_match_length;
    int64_t n_min;
};

static const char *read_options(const struct hf_args *args, struct options *options)
{
    for (uint32_t i = 3; i < args->n; i++) {
        if (hf_arg_is(args, i, "LEN"))
            options->wants_length = true;
        else if (hf_arg_is(args, i, "IDX"))
            options->wants_matches = true;
        else if (hf_arg_is(args, i, "WITHMATCHLEN"))
            options->wants_match_length = true;
        else if (!hf_arg_is(args, i, "MINMATCHLEN") || i + 1 == args->n)
            return HF_ERR_SYNTAX;
        else if (!hf_arg_int64(args, ++i, &options->n_min))
            return HF_ERR_NOT_INTEGER;
    }
    if (options->wants_length && options->wants_matches)
        return "ERR If you want both the length and indexes, please just use IDX.";
    return NULL;
}

/* Copies a string, the other one having so many bytes at least: the store lends one at a time. NULL, or the error. */
static const char *copy_string(struct hf_read_ctx *cx, struct hf_slice key, size_t other, struct hf_buf *out)
{
    struct hf_string string;
    struct hf_slice bytes;
    struct hf_row row;

    if (!hf_read_string(cx, key, &row, &string))
        return NULL;
    if (row.type != HF_TYPE_STRING)
        return "ERR The specified keys must contain string values";
    if ((string.len + COLUMNS) * (other + COLUMNS) > CELLS_MAX)
        return ERR_CELLS;
    bytes = hf_store_read_string(cx->store, &string, 0, string.len);
    hf_buf_put(out, bytes.ptr, bytes.len);
    return NULL;
}

static void reply_strings(struct strings *s, const struct options *options, struct hf_reply *out)
{
    if (!options->wants_length)
        s->rows = hf_malloc((s->b.len + COLUMNS - 1) / COLUMNS * s->a.len * sizeof s->rows[0] + 1);
    compute(s);
    if (options->wants_length)
        hf_reply_int(out, (int64_t)s->length);
    else if (options->wants_matches)
        reply_matches(s, out, options->n_min, options->wants_match_length);
    else
        reply_subsequence(s, out);
    hf_free(s->rows);
}

static void read_lcs(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_buf a = {0}, b = {0};
    struct options options = {0};
    const char *error = read_options(args, &options);

    if (!error)
        error = copy_string(cx, args->at[1], 0, &a);
    if (!error)
        error = copy_string(cx, args->at[2], a.len, &b);
    if (error) {
        hf_reply_error(out, error);
    } else if (hf_read_has_all(cx, (a.len + COLUMNS) * (b.len + COLUMNS) / CELLS_A_STEP + a.len + b.len)) {
        struct strings s = {.a = hf_buf_slice(&a), .b = hf_buf_slice(&b)};

        reply_strings(&s, &options, out);
    }
    hf_buf_free(&a);
    hf_buf_free(&b);
}

const struct hf_command hf_commands_lcs[] = {
    {
        .name = "lcs",
        .level = HF_LEVEL_COLLECTIONS,
        .arity = -3,
        .flags = HF_CMD_READ,
        .keys = HF_TWO_KEYS,
        .read = read_lcs,
        .doc = {.group = HF_GROUP_STRING,
                .summary =
                    "Returns the longest common subsequence of two strings, its length, or its positions in both.",
                .since = "7.0.0",
                .complexity = "O(N M) with N and M the lengths of the strings, whose product has a limit",
                .args = "key1:key key2:key [LEN] [IDX] [MINMATCHLEN min-match-len:integer] [WITHMATCHLEN]"},
    },
    {.name = NULL},
};
