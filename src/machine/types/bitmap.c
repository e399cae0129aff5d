/* bitmap.c: strings as arrays of bits. Long strings are read and written in chunks, so accessing a bit costs one chunk,
 * and scanning a whole string needs memory for only one. */
#include "types/bitmap.h"

#include "command/ops.h"
#include "command/rows.h"
#include "types/collection.h"
#include "types/loops.h"
#include "types/types.h"

#include "base/mem.h"
#include "base/util.h"
#include "store/meter.h"

#include <string.h>

/* More than what the store keeps of what it reads, so that a long string does not push everything else out. */
#define PART_BYTES (256u << 10)

/* ---- what all share ------------------------------------------------------------------------------ */

bool hf_parse_bit_offset(struct hf_slice text, unsigned unit, uint64_t *offset)
{
    bool is_multiple = unit != 0 && text.len != 0 && text.ptr[0] == '#';
    int64_t n;

    if (is_multiple)
        text = hf_slice(text.ptr + 1, text.len - 1);
    if (!hf_parse_int64(text, &n) || n < 0 || (uint64_t)n >= HF_STRING_BITS_MAX)
        return false;
    *offset = (uint64_t)n * (is_multiple ? unit : 1);
    return *offset < HF_STRING_BITS_MAX;
}

static bool may_use(bool is_found, const struct hf_row *row, struct hf_string *string, struct hf_reply *out)
{
    if (!is_found)
        *string = (struct hf_string){0};
    if (!is_found || row->type == HF_TYPE_STRING)
        return true;
    hf_reply_error(out, HF_ERR_WRONGTYPE);
    return false;
}

bool hf_bits_may_apply(struct hf_apply_ctx *cx, struct hf_slice key, struct hf_string *string, struct hf_reply *out)
{
    struct hf_row row;
    bool is_found = hf_store_find_string(cx->store, key, &row, string);

    return may_use(is_found, &row, string, out);
}

bool hf_bits_may_read(struct hf_read_ctx *cx, struct hf_slice key, struct hf_string *string, bool *is_there,
                      struct hf_reply *out)
{
    struct hf_row row;

    *is_there = hf_read_string(cx, key, &row, string);
    return may_use(*is_there, &row, string, out);
}

/* A part of the string that begins at this byte and ends at `end` at the latest. Empty: the store has failed. */
static struct hf_slice read_part(struct hf_store *s, const struct hf_string *string, uint64_t at, uint64_t end)
{
    return hf_store_read_string(s, string, at, end - at < PART_BYTES ? end - at : PART_BYTES);
}

/* Counts the same work as reading those parts. */
static void visit_parts(struct hf_store *s, const struct hf_string *string, uint64_t at, uint64_t end, hf_piece_cb cb,
                        void *data)
{
    while (at < end && hf_store_visit_string(s, string, at, hf_min_u64(end - at, PART_BYTES), cb, data))
        at += PART_BYTES;
}

static uint8_t read_byte(struct hf_store *s, const struct hf_string *string, uint64_t at)
{
    struct hf_slice byte = hf_slice(NULL, 0);

    if (at < string->len)
        byte = hf_store_read_string(s, string, at, 1);
    return byte.len != 0 ? byte.ptr[0] : 0;
}

static uint8_t mask_of(uint64_t offset)
{
    return (uint8_t)(0x80 >> offset % 8);
}

/* ---- SETBIT, GETBIT ------------------------------------------------------------------------------ */

#define ERR_BIT "ERR bit is not an integer or out of range"

static int plan_setbit(struct hf_plan *plan, const struct hf_args *args)
{
    uint64_t offset;
    int64_t bit;

    if (!hf_parse_bit_offset(args->at[2], 0, &offset))
        return hf_plan_refuse(plan, HF_ERR_BIT_OFFSET);
    if (!hf_arg_int64(args, 3, &bit) || (bit != 0 && bit != 1))
        return hf_plan_refuse(plan, ERR_BIT);
    hf_buf_put_u64(&plan->payload, offset);
    hf_buf_put_u8(&plan->payload, (uint8_t)bit);
    hf_plan_put_bytes(plan, args->at[1]);
    return 0;
}

/* A bit that is as it should be changes nothing, not even the version. */
static void apply_setbit(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    uint64_t offset = hf_read_u64(in), at = offset / 8;
    uint8_t bit = hf_read_u8(in), mask = mask_of(offset), byte;
    struct hf_slice key = hf_read_slice(in);
    struct hf_string string;
    bool is_set;

    in->failed = in->failed || offset >= HF_STRING_BITS_MAX || bit > 1;
    if (!hf_reader_done(in))
        return;
    if (!hf_bits_may_apply(cx, key, &string, out))
        return;
    byte = read_byte(cx->store, &string, at);
    is_set = (byte & mask) != 0;
    hf_reply_int(out, is_set);
    if (at < string.len && is_set == bit)
        return;
    byte = (uint8_t)(bit ? byte | mask : byte & ~mask);
    hf_store_write_string(cx->store, key, cx->revision, at, hf_slice(&byte, 1));
}

static void read_getbit(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_string string;
    uint64_t offset;
    bool is_there;

    if (!hf_parse_bit_offset(args->at[2], 0, &offset))
        hf_reply_error(out, HF_ERR_BIT_OFFSET);
    else if (hf_bits_may_read(cx, args->at[1], &string, &is_there, out))
        hf_reply_int(out, (read_byte(cx->store, &string, offset / 8) & mask_of(offset)) != 0);
}

/* ---- BITCOUNT, BITPOS ---------------------------------------------------------------------------- */

/* As clients write it: both ends belong to it, and negative ones count from the end of the string. */
struct range {
    int64_t first, last;
    bool is_in_bits;
};

/* From argument `at` on: first [last [BYTE | BIT]]. NULL, or the error. */
static const char *parse_range(const struct hf_args *args, uint32_t at, struct range *r)
{
    *r = (struct range){.last = -1};
    if (args->n > at + 3)
        return HF_ERR_SYNTAX;
    if (at < args->n && !hf_arg_int64(args, at, &r->first))
        return HF_ERR_NOT_INTEGER;
    if (at + 2 < args->n) {
        r->is_in_bits = hf_arg_is(args, at + 2, "BIT");
        if (!r->is_in_bits && !hf_arg_is(args, at + 2, "BYTE"))
            return HF_ERR_SYNTAX;
    }
    if (at + 1 < args->n && !hf_arg_int64(args, at + 1, &r->last))
        return HF_ERR_NOT_INTEGER;
    return NULL;
}

/* The bits from `from` on and before `end` in a string of so many bytes. False: there are none. */
static bool find_bits(const struct range *r, uint64_t len, uint64_t *from, uint64_t *end)
{
    int64_t unit = r->is_in_bits ? 1 : 8, n = (int64_t)len * 8 / unit;
    int64_t first = r->first < 0 ? r->first + n : r->first, last = r->last < 0 ? r->last + n : r->last;

    first = first < 0 ? 0 : first;
    last = last < 0 ? 0 : last;
    last = last >= n ? n - 1 : last;
    if (first > last)
        return false;
    *from = (uint64_t)(first * unit);
    *end = (uint64_t)((last + 1) * unit);
    return true;
}

struct tally {
    uint64_t from, end; /* in bits */
    uint64_t n;
};

static void count_piece(void *data, uint64_t at, struct hf_slice piece)
{
    struct tally *t = data;

    t->n += hf_loops()->count_bits(piece);
    if (at * 8 < t->from)
        t->n -= (unsigned)__builtin_popcount(piece.ptr[0] >> (8 - t->from % 8));
    if ((at + piece.len) * 8 > t->end)
        t->n -= (unsigned)__builtin_popcount(piece.ptr[piece.len - 1] & 0xff >> t->end % 8);
}

static int64_t count_between(struct hf_store *s, const struct hf_string *string, uint64_t from, uint64_t end)
{
    struct tally t = {.from = from, .end = end};

    visit_parts(s, string, from / 8, (end + 7) / 8, count_piece, &t);
    return (int64_t)t.n;
}

static void read_bitcount(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct range range;
    const char *error = args->n == 3 ? HF_ERR_SYNTAX : parse_range(args, 2, &range);
    struct hf_string string;
    uint64_t from, end;
    bool is_there;

    if (error) {
        hf_reply_error(out, error);
        return;
    }
    if (!hf_bits_may_read(cx, args->at[1], &string, &is_there, out))
        return;
    /* Both may lie before the string, where find_bits moves them to its first byte. */
    if ((range.first < 0 && range.last < 0 && range.first > range.last) || !find_bits(&range, string.len, &from, &end))
        hf_reply_int(out, 0);
    else
        hf_reply_int(out, count_between(cx->store, &string, from, end));
}

/* How many bytes of this value stand at the beginning. */
static size_t count_equal(struct hf_slice bytes, uint8_t value)
{
    uint64_t values = value * 0x0101010101010101ull;
    size_t i = 0;

    while (i + 8 <= bytes.len && hf_load_u64(bytes.ptr + i) == values)
        i += 8;
    while (i < bytes.len && bytes.ptr[i] == value)
        i++;
    return i;
}

/* The first bit of this value; `end` when there is none. */
static uint64_t find_bit(struct hf_store *s, const struct hf_string *string, bool bit, uint64_t from, uint64_t end)
{
    uint64_t end_byte = (end + 7) / 8, found = end;
    uint8_t none = bit ? 0 : 0xff, counted = (uint8_t)(0xff >> from % 8);
    struct hf_slice part;

    for (uint64_t at = from / 8; at < end_byte && found == end; at += part.len) {
        uint8_t bits;
        size_t i = 0;

        part = read_part(s, string, at, end_byte);
        if (part.len == 0)
            break;
        bits = (part.ptr[0] ^ none) & counted;
        if (bits == 0) {
            i = 1 + count_equal(hf_slice(part.ptr + 1, part.len - 1), none);
            bits = i < part.len ? part.ptr[i] ^ none : 0;
        }
        if (bits != 0)
            found = (at + i) * 8 + (uint64_t)__builtin_clz((unsigned)bits << 24);
        counted = 0xff;
    }
    return found < end ? found : end;
}

static void read_bitpos(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_string string;
    struct range range;
    uint64_t from, end, found;
    const char *error;
    bool is_there;
    int64_t bit;

    if (!hf_arg_int64(args, 2, &bit))
        error = HF_ERR_NOT_INTEGER;
    else if (bit != 0 && bit != 1)
        error = "ERR The bit argument must be 1 or 0.";
    else
        error = parse_range(args, 3, &range);
    if (error) {
        hf_reply_error(out, error);
        return;
    }
    if (!hf_bits_may_read(cx, args->at[1], &string, &is_there, out))
        return;
    if (!is_there) {
        hf_reply_int(out, bit ? -1 : 0);
        return;
    }
    if (!find_bits(&range, string.len, &from, &end)) {
        hf_reply_int(out, -1);
        return;
    }
    found = find_bit(cx->store, &string, bit, from, end);
    /* Zeros follow the string, and belong to a range whose end was not given. */
    hf_reply_int(out, found < end || (!bit && args->n < 5) ? (int64_t)found : -1);
}

/* ---- BITOP --------------------------------------------------------------------------------------- */

#define BITOP_BYTES_MAX (4ull << 30) /* of all strings that one command reads */
/* What is computed at once. More than a part: each of them looks for all strings again, which takes long for those that
 * are not in chunks. */
#define WINDOW_BYTES (64u << 20)

#define COMBINED_BYTES_A_STEP 16u

/* All strings but the first one come first. The place of an operation is its number in payloads: they are for ever. */
static const struct operation {
    const char *name;
    uint8_t start; /* each byte of the result before any string */
    enum hf_bit_step others, first;
    uint32_t keys_min, keys_max; /* 0 = any number */
    bool clears_common;          /* the bits that several strings have */
} operations[] = {
    {"AND", 0xff, HF_BITS_AND, HF_BITS_AND, 1, 0, false},    {"OR", 0, HF_BITS_OR, HF_BITS_OR, 1, 0, false},
    {"XOR", 0, HF_BITS_XOR, HF_BITS_XOR, 1, 0, false},       {"NOT", 0xff, HF_BITS_XOR, HF_BITS_XOR, 1, 1, false},
    {"DIFF", 0xff, HF_BITS_CLEAR, HF_BITS_AND, 2, 0, false}, {"DIFF1", 0, HF_BITS_OR, HF_BITS_CLEAR, 2, 0, false},
    {"ANDOR", 0, HF_BITS_OR, HF_BITS_AND, 2, 0, false},      {"ONE", 0, HF_BITS_OR, HF_BITS_OR, 1, 0, true},
};
#define N_OPERATIONS (sizeof operations / sizeof operations[0])

static int refuse_keys(struct hf_plan *plan, const struct operation *operation)
{
    plan->refusal.buf.len = 0;
    hf_reply_errorf(&plan->refusal, "ERR BITOP %s must be called with %s.", operation->name,
                    operation->keys_max == 1 ? "a single source key" : "at least two source keys");
    return HF_E_INVALID;
}

static int plan_bitop(struct hf_plan *plan, const struct hf_args *args)
{
    uint32_t n_keys = args->n - 3;
    size_t i = 0;

    while (i < N_OPERATIONS && !hf_arg_is(args, 1, operations[i].name))
        i++;
    if (i == N_OPERATIONS)
        return hf_plan_refuse(plan, HF_ERR_SYNTAX);
    if (n_keys < operations[i].keys_min || (operations[i].keys_max != 0 && n_keys > operations[i].keys_max))
        return refuse_keys(plan, &operations[i]);
    hf_buf_put_u8(&plan->payload, (uint8_t)i);
    for (uint32_t k = 2; k < args->n; k++)
        hf_plan_put_bytes(plan, args->at[k]);
    return 0;
}

struct source {
    struct hf_slice key;
    uint64_t len;
};

struct bitop {
    struct hf_store *store;
    const struct operation *operation;
    struct source *sources;
    uint32_t n;
    uint64_t len;             /* of the longest string, and of the result */
    uint8_t *result, *common; /* of a window; common: only with clears_common */
};

/* Finds out how long the strings are. False with the error in out. */
static bool measure_sources(struct hf_apply_ctx *cx, struct bitop *b, struct hf_reader *keys, struct hf_reply *out)
{
    uint64_t total = 0;

    for (uint32_t i = 0; i < b->n; i++) {
        struct hf_string string;

        b->sources[i].key = hf_read_slice(keys);
        if (!hf_bits_may_apply(cx, b->sources[i].key, &string, out))
            return false;
        b->sources[i].len = string.len;
        b->len = string.len > b->len ? string.len : b->len;
        total += string.len;
    }
    if (total <= BITOP_BYTES_MAX)
        return true;
    hf_reply_errorf(out, "ERR nothing was done: the strings are longer than %llu bytes together", BITOP_BYTES_MAX);
    return false;
}

/* One string's way through a window. */
struct pass {
    const struct bitop *b;
    enum hf_bit_step step;
    uint64_t from; /* of the window */
    size_t done;   /* bytes of it */
};

/* The string has zeros up to this offset in the window. They change nothing in the other steps. */
static void pass_zeros(const struct pass *p, size_t end)
{
    if (p->step == HF_BITS_AND)
        memset(p->b->result + p->done, 0, end - p->done);
}

static void combine_piece(void *data, uint64_t at, struct hf_slice piece)
{
    struct pass *p = data;

    at -= p->from;
    pass_zeros(p, at);
    if (p->b->common)
        hf_loops()->note_common(p->b->common + at, p->b->result + at, piece);
    hf_loops()->combine(p->step, p->b->result + at, piece);
    p->done = at + piece.len;
}

/* The window is n bytes from `from` on. */
static void add_source(struct bitop *b, enum hf_bit_step step, const struct source *source, uint64_t from, size_t n)
{
    uint64_t end = source->len < from + n ? source->len : from + n;
    struct pass pass = {.b = b, .step = step, .from = from};
    struct hf_string string;
    struct hf_row row;

    if (!hf_store_charge(b->store, (end > from ? end - from : 0) / COMBINED_BYTES_A_STEP +
                                       (step == HF_BITS_AND ? n / HF_BYTES_A_STEP : 1)))
        return;
    if (from < end && hf_store_find_string(b->store, source->key, &row, &string))
        visit_parts(b->store, &string, from, end, combine_piece, &pass);
    pass_zeros(&pass, n);
}

static void compute_window(struct bitop *b, uint64_t from, size_t n)
{
    memset(b->result, b->operation->start, n);
    if (b->common)
        memset(b->common, 0, n);
    for (uint32_t i = 1; i < b->n; i++)
        add_source(b, b->operation->others, &b->sources[i], from, n);
    add_source(b, b->operation->first, &b->sources[0], from, n);
    if (b->common)
        hf_loops()->combine(HF_BITS_CLEAR, b->result, hf_slice(b->common, n));
}

static bool is_source(const struct bitop *b, struct hf_slice key)
{
    for (uint32_t i = 0; i < b->n; i++)
        if (b->sources[i].len != 0 && hf_slice_eq(b->sources[i].key, key))
            return true;
    return false;
}

/* About an eighth of apply-memory, in whole MiB. */
static uint64_t window_bytes(const struct hf_store *store)
{
    uint64_t limit = hf_store_meter_limit(store);

    return limit != 0 ? hf_min_u64(WINDOW_BYTES, ((limit / 8 >> 20) + 1) << 20) : WINDOW_BYTES;
}

/* The target may be one of the strings: it is not longer than the result, and each window is read before it is written.
 */
static void store_result(struct hf_apply_ctx *cx, struct bitop *b, struct hf_slice to)
{
    size_t n = hf_min_u64(b->len, window_bytes(cx->store));

    if (is_source(b, to))
        hf_store_touch(cx->store, to, cx->revision, 0);
    else
        hf_store_del(cx->store, to);
    if (b->len == 0)
        return;
    b->result = hf_malloc(n);
    b->common = b->operation->clears_common ? hf_malloc(n) : NULL;
    for (uint64_t from = 0; from < b->len && hf_store_charge(cx->store, n / COMBINED_BYTES_A_STEP); from += n) {
        n = b->len - from < n ? b->len - from : n;
        compute_window(b, from, n);
        hf_store_write_string(cx->store, to, cx->revision, from, hf_slice(b->result, n));
    }
    hf_free(b->result);
    hf_free(b->common);
}

static void apply_bitop(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    uint8_t operation = hf_read_u8(in);
    struct hf_slice to = hf_read_slice(in);
    struct hf_reader keys = *in;
    struct bitop b = {.store = cx->store};

    for (; hf_reader_left(in) != 0 && !in->failed; b.n++)
        (void)hf_read_slice(in);
    in->failed = in->failed || operation >= N_OPERATIONS || b.n == 0;
    if (!hf_reader_done(in))
        return;
    b.operation = &operations[operation];
    b.sources = hf_calloc(b.n, sizeof b.sources[0]);
    if (measure_sources(cx, &b, &keys, out) && hf_apply_may_replace(cx, to, out) &&
        (b.len == 0 || hf_apply_may_copy(cx, b.len, out))) {
        store_result(cx, &b, to);
        hf_reply_int(out, (int64_t)b.len);
    }
    hf_free(b.sources);
}

/* ---- rows ---------------------------------------------------------------------------------------- */

const struct hf_command hf_commands_bitmap[] = {
    {
        .name = "setbit",
        .op = HF_OP_SETBIT,
        .level = HF_LEVEL_COLLECTIONS,
        .arity = 4,
        .flags = HF_CMD_WRITE | HF_CMD_DENYOOM,
        .keys = HF_ONE_KEY,
        .plan = plan_setbit,
        .apply = apply_setbit,
        HF_EVENT(STRING, "setbit"),
        .doc = {.group = HF_GROUP_BITMAP,
                .summary =
                    "Sets or clears a bit of a string, extending the string if necessary. Returns the previous bit.",
                .since = "2.2.0",
                .complexity = "O(log N) in the length of the string",
                .args = "key:key offset:integer value:integer"},
    },
    {
        .name = "getbit",
        .level = HF_LEVEL_COLLECTIONS,
        .arity = 3,
        .flags = HF_CMD_READ | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .read = read_getbit,
        .doc = {.group = HF_GROUP_BITMAP,
                .summary = "Returns a bit of a string, or 0 beyond its end.",
                .since = "2.2.0",
                .complexity = "O(log N) in the length of the string",
                .args = "key:key offset:integer"},
    },
    {
        .name = "bitcount",
        .level = HF_LEVEL_COLLECTIONS,
        .arity = -2,
        .flags = HF_CMD_READ,
        .keys = HF_ONE_KEY,
        .read = read_bitcount,
        .doc = {.group = HF_GROUP_BITMAP,
                .summary = "Counts the set bits in a string, or in a range of bytes or bits.",
                .since = "2.6.0",
                .complexity = "O(N) in the length of the part",
                .args = "key:key [start:integer end:integer [BYTE | BIT]]"},
    },
    {
        .name = "bitpos",
        .level = HF_LEVEL_COLLECTIONS,
        .arity = -3,
        .flags = HF_CMD_READ,
        .keys = HF_ONE_KEY,
        .read = read_bitpos,
        .doc = {.group = HF_GROUP_BITMAP,
                .summary = "Returns the position of the first set or clear bit in a string or a range of it, or -1 if "
                           "there is none.",
                .since = "2.8.7",
                .complexity = "O(N) in the length of the part",
                .args = "key:key bit:integer [start:integer [end:integer [BYTE | BIT]]]"},
    },
    {
        .name = "bitop",
        .op = HF_OP_BITOP,
        .level = HF_LEVEL_COLLECTIONS,
        .arity = -4,
        .flags = HF_CMD_WRITE | HF_CMD_DENYOOM,
        .keys = {2, -1, 1, 0, 0, 0},
        .plan = plan_bitop,
        .apply = apply_bitop,
        HF_EVENT(STRING, "set"),
        .doc = {.group = HF_GROUP_BITMAP,
                .summary = "Combines the bits of strings, stores the result, and returns its length in bytes.",
                .since = "2.6.0",
                .complexity = "O(N) in the length of all strings",
                .args = "(AND | OR | XOR | NOT | DIFF | DIFF1 | ANDOR | ONE) destkey:key key:key..."},
    },
    {.name = NULL},
};
