/* bitfield.c: BITFIELD: strings as arrays of integers of any width. A command is a list of steps, each of which sees
 * the writes of the earlier ones. A step has 20 bytes in the payload: u8 kind, u8 overflow, u8 1 = signed, u8 width,
 * u64 offset, i64 value. */
#include "types/bitmap.h"

#include "command/ops.h"
#include "command/rows.h"
#include "types/collection.h"
#include "types/types.h"

#include <stdckdint.h>
#include <string.h>

/* In payloads: these numbers are for ever. */
enum kind { KIND_GET, KIND_SET, KIND_INCRBY, KIND_OVERFLOW /* in arguments only */ };
enum overflow { OVERFLOW_WRAP, OVERFLOW_SAT, OVERFLOW_FAIL };

struct step {
    unsigned kind, overflow;
    bool is_signed;
    unsigned width;  /* in bits; 1 to 64, and 63 without a sign */
    uint64_t offset; /* in bits */
    int64_t value;   /* to set or to add */
};

/* The byte behind the last one that the integer touches. */
static uint64_t end_of(const struct step *step)
{
    return (step->offset + step->width + 7) / 8;
}

/* ---- arguments ----------------------------------------------------------------------------------- */

#define ERR_TYPE "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is."

static bool parse_type(struct hf_slice text, struct step *step)
{
    int64_t width;

    if (text.len == 0 || (text.ptr[0] != 'i' && text.ptr[0] != 'u'))
        return false;
    step->is_signed = text.ptr[0] == 'i';
    if (!hf_parse_int64(hf_slice(text.ptr + 1, text.len - 1), &width) || width < 1 || width > 63 + step->is_signed)
        return false;
    step->width = (unsigned)width;
    return true;
}

static const char *parse_overflow(const struct hf_args *args, uint32_t i, struct step *step)
{
    static const char *const words[] = {"WRAP", "SAT", "FAIL"};

    for (unsigned k = 0; k < sizeof words / sizeof words[0]; k++) {
        if (hf_arg_is(args, i, words[k])) {
            step->overflow = k;
            return NULL;
        }
    }
    return "ERR Invalid OVERFLOW type specified";
}

/* The step that begins at argument *at, which then is the one behind it. What OVERFLOW says holds for all steps that
 * follow, so `step` is the one before. NULL, or the error. */
static const char *parse_step(const struct hf_args *args, uint32_t *at, struct step *step)
{
    static const struct {
        const char *word;
        uint32_t n_words;
    } kinds[] = {{"GET", 3}, {"SET", 4}, {"INCRBY", 4}, {"OVERFLOW", 2}};
    uint32_t i = *at;

    for (step->kind = KIND_GET; step->kind <= KIND_OVERFLOW; step->kind++)
        if (hf_arg_is(args, i, kinds[step->kind].word) && args->n - i >= kinds[step->kind].n_words)
            break;
    if (step->kind > KIND_OVERFLOW)
        return HF_ERR_SYNTAX;
    *at += kinds[step->kind].n_words;
    if (step->kind == KIND_OVERFLOW)
        return parse_overflow(args, i + 1, step);
    if (!parse_type(args->at[i + 1], step))
        return ERR_TYPE;
    if (!hf_parse_bit_offset(args->at[i + 2], step->width, &step->offset))
        return HF_ERR_BIT_OFFSET;
    step->value = 0;
    if (step->kind == KIND_GET)
        return NULL;
    if (end_of(step) > HF_STRING_BYTES_MAX)
        return HF_ERR_BIT_OFFSET;
    return hf_arg_int64(args, i + 3, &step->value) ? NULL : HF_ERR_NOT_INTEGER;
}

static int plan_bitfield(struct hf_plan *plan, const struct hf_args *args)
{
    struct step step = {0};
    const char *error;
    uint32_t n = 0;

    hf_plan_put_bytes(plan, args->at[1]);
    for (uint32_t i = 2; i < args->n;) {
        error = parse_step(args, &i, &step);
        if (error)
            return hf_plan_refuse(plan, error);
        if (step.kind == KIND_OVERFLOW)
            continue;
        if (++n > HF_ITEMS_MAX) {
            plan->refusal.buf.len = 0;
            hf_reply_errorf(&plan->refusal, "ERR one command can have %u operations at most", HF_ITEMS_MAX);
            return HF_E_INVALID;
        }
        hf_buf_put_u8(&plan->payload, (uint8_t)step.kind);
        hf_buf_put_u8(&plan->payload, (uint8_t)step.overflow);
        hf_buf_put_u8(&plan->payload, step.is_signed);
        hf_buf_put_u8(&plan->payload, (uint8_t)step.width);
        hf_buf_put_u64(&plan->payload, step.offset);
        hf_plan_put_int64(plan, step.value);
    }
    return 0;
}

static struct step read_step(struct hf_reader *in)
{
    struct step step = {.kind = hf_read_u8(in), .overflow = hf_read_u8(in)};

    step.is_signed = hf_read_u8(in) != 0;
    step.width = hf_read_u8(in);
    step.offset = hf_read_u64(in);
    step.value = hf_payload_int64(in);
    if (step.kind > KIND_INCRBY || step.overflow > OVERFLOW_FAIL || step.width < 1 ||
        step.width > 63u + step.is_signed || step.offset >= HF_STRING_BITS_MAX ||
        (step.kind != KIND_GET && end_of(&step) > HF_STRING_BYTES_MAX))
        in->failed = true;
    return step;
}

/* ---- integers ------------------------------------------------------------------------------------ */

#define FIELD_BYTES 9u /* that 64 bits can touch */

/* The integer in the highest bits. */
static int64_t number_in(const struct step *step, uint64_t bits)
{
    unsigned rest = 64 - step->width;

    return step->is_signed ? (int64_t)bits >> rest : (int64_t)(bits >> rest);
}

static int64_t get_number(const struct step *step, const uint8_t bytes[FIELD_BYTES])
{
    unsigned skip = step->offset % 8;

    return number_in(step, __builtin_bswap64(hf_load_u64(bytes)) << skip | (uint64_t)bytes[8] >> (8 - skip));
}

static void put_number(const struct step *step, uint8_t bytes[FIELD_BYTES], int64_t number)
{
    unsigned skip = step->offset % 8, rest = 64 - step->width;
    uint64_t mask = UINT64_MAX << rest, bits = (uint64_t)number << rest;
    uint64_t old = __builtin_bswap64(hf_load_u64(bytes));

    hf_store_u64(bytes, __builtin_bswap64((old & ~(mask >> skip)) | bits >> skip));
    bytes[8] = (uint8_t)((bytes[8] & ~(mask << (8 - skip))) | bits << (8 - skip));
}

/* What is to be written where `old` is now. False: it does not fit, and nothing may be written. */
static bool next_number(const struct step *step, int64_t old, int64_t *next)
{
    int64_t max = (int64_t)(UINT64_MAX >> (64 - step->width) >> step->is_signed), min = step->is_signed ? -max - 1 : 0;
    bool is_above, is_below;

    if (step->kind == KIND_INCRBY) {
        bool is_outside = ckd_add(next, old, step->value);

        is_above = is_outside ? step->value > 0 : *next > max;
        is_below = is_outside ? step->value < 0 : *next < min;
    } else {
        *next = step->value;
        is_below = step->is_signed && *next < min;
        is_above = *next > max || (!step->is_signed && *next < 0); /* -1 is the largest number without a sign */
    }
    if (!is_above && !is_below)
        return true;
    if (step->overflow == OVERFLOW_SAT)
        *next = is_above ? max : min;
    else
        *next = number_in(step, (uint64_t)*next << (64 - step->width));
    return step->overflow != OVERFLOW_FAIL;
}

/* ---- steps --------------------------------------------------------------------------------------- */

/* The part of the string that the steps are at. A short string that is written is there as a whole, so that many steps
 * write it once. */
struct view {
    struct hf_store *store;
    struct hf_slice key;
    uint64_t revision;
    struct hf_string string;
    bool is_whole, is_changed;
    uint64_t at;
    struct hf_buf bytes; /* with zeros behind the end of the string */
};

static void write_back(struct view *v)
{
    uint64_t n = v->string.len - v->at;
    struct hf_row row;

    if (!v->is_changed)
        return;
    v->is_changed = false;
    hf_store_write_string(v->store, v->key, v->revision, v->at,
                          hf_slice(v->bytes.data, n < v->bytes.len ? n : v->bytes.len));
    (void)hf_store_find_string(v->store, v->key, &row, &v->string);
}

/* FIELD_BYTES from this one on, which the string has. */
static uint8_t *look_at(struct view *v, uint64_t at)
{
    if (v->bytes.len == 0 || at < v->at || at + FIELD_BYTES > v->at + v->bytes.len) {
        struct hf_slice there;
        uint64_t n;

        write_back(v);
        v->at = v->is_whole ? 0 : at;
        n = v->string.len - v->at;
        there = hf_store_read_string(v->store, &v->string, v->at, v->is_whole || n < FIELD_BYTES ? n : FIELD_BYTES);
        v->bytes.len = 0;
        hf_buf_put(&v->bytes, there.ptr, there.len);
        n = (v->is_whole ? n : 0) + FIELD_BYTES;
        memset(hf_buf_reserve(&v->bytes, n - there.len), 0, n - there.len);
        v->bytes.len = n;
    }
    return v->bytes.data + (at - v->at);
}

static void run_step(struct view *v, const struct step *step, struct hf_reply *out)
{
    uint64_t at = step->offset / 8;
    uint8_t *bytes;
    int64_t old, next;

    if (at >= v->string.len) {
        hf_reply_int(out, 0);
        return;
    }
    bytes = look_at(v, at);
    old = get_number(step, bytes);
    if (step->kind == KIND_GET) {
        hf_reply_int(out, old);
    } else if (next_number(step, old, &next)) {
        hf_reply_int(out, step->kind == KIND_SET ? old : next);
        if (next != old) {
            put_number(step, bytes, next);
            v->is_changed = true;
        }
    } else {
        hf_reply_null(out);
    }
}

static void apply_bitfield(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct view view = {.store = cx->store, .key = hf_read_slice(in), .revision = cx->revision};
    struct hf_reader steps = *in;
    uint64_t end = 0;
    uint32_t n = 0;

    for (; hf_reader_left(in) != 0 && !in->failed; n++) {
        struct step step = read_step(in);

        if (step.kind != KIND_GET && end_of(&step) > end)
            end = end_of(&step);
    }
    if (!hf_reader_done(in))
        return;
    if (!hf_bits_may_apply(cx, view.key, &view.string, out))
        return;
    /* As in Redis, the string has room for all that is written, even if it does not fit in the end. */
    if (end > view.string.len) {
        struct hf_row row;

        hf_store_write_string(cx->store, view.key, cx->revision, end - 1, hf_slice("", 1));
        (void)hf_store_find_string(cx->store, view.key, &row, &view.string);
    }
    view.is_whole = end != 0 && view.string.len < HF_LONG_BYTES_MIN;
    hf_reply_array(out, n);
    for (uint32_t i = 0; i < n; i++) {
        struct step step = read_step(&steps);

        run_step(&view, &step, out);
    }
    write_back(&view);
    hf_buf_free(&view.bytes);
}

/* BITFIELD with nothing but GET. Arguments that are wrong are refused by the plan. */
static bool only_reads(const struct hf_args *args)
{
    struct step step = {0};

    for (uint32_t i = 2; i < args->n;)
        if (parse_step(args, &i, &step) || (step.kind != KIND_GET && step.kind != KIND_OVERFLOW))
            return false;
    return true;
}

static void read_bitfield(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct view view = {.store = cx->store, .key = args->at[1]};
    bool is_read_only = true, is_there;
    struct step step = {0};
    const char *error = NULL;
    uint32_t n = 0;

    for (uint32_t i = 2; i < args->n && !error;) {
        error = parse_step(args, &i, &step);
        n += step.kind != KIND_OVERFLOW;
        is_read_only = is_read_only && (step.kind == KIND_GET || step.kind == KIND_OVERFLOW);
    }
    if (!error && !is_read_only)
        error = "ERR BITFIELD_RO only supports the GET subcommand";
    if (error) {
        hf_reply_error(out, error);
        return;
    }
    if (!hf_bits_may_read(cx, view.key, &view.string, &is_there, out))
        return;
    hf_reply_array(out, n);
    for (uint32_t i = 2; i < args->n;)
        if (!parse_step(args, &i, &step) && step.kind == KIND_GET)
            run_step(&view, &step, out);
    hf_buf_free(&view.bytes);
}

/* ---- rows ---------------------------------------------------------------------------------------- */

const struct hf_command hf_commands_bitfield[] = {
    {
        .name = "bitfield",
        .op = HF_OP_BITFIELD,
        .level = HF_LEVEL_COLLECTIONS,
        .arity = -2,
        .flags = HF_CMD_WRITE | HF_CMD_DENYOOM,
        .keys = HF_ONE_KEY,
        .plan = plan_bitfield,
        .apply = apply_bitfield,
        .only_reads = only_reads,
        .read = read_bitfield,
        HF_EVENT(STRING, "setbit"),
        .doc = {.group = HF_GROUP_BITMAP,
                .summary = "Atomically reads, sets and increments integers of any width in a string.",
                .since = "3.2.0",
                .complexity = "O(N log L) for N integers in L bytes",
                .args = "key:key [GET encoding:string offset:integer | [OVERFLOW (WRAP | SAT | FAIL)] (SET "
                        "encoding:string offset:integer value:integer | INCRBY encoding:string offset:integer "
                        "increment:integer)]..."},
    },
    {
        .name = "bitfield_ro",
        .level = HF_LEVEL_COLLECTIONS,
        .arity = -2,
        .flags = HF_CMD_READ | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .read = read_bitfield,
        .doc = {.group = HF_GROUP_BITMAP,
                .summary = "Reads integers of any width in a string.",
                .since = "6.0.0",
                .complexity = "O(N log L) for N integers in L bytes",
                .args = "key:key [GET encoding:string offset:integer]..."},
    },
    {.name = NULL},
};
