/* model_script.c: the model of scripts, without Lua. A client generates its script from a few letters and passes them
 * as the last argument (work_script.c); the model interprets the letters. */
#include "base/mem.h"
#include "command/ops.h"
#include "sim/model_private.h"
#include "store/store.h"

#include <math.h>
#include <string.h>

#define KEYS_MAX 3u

/* ---- transfers ---------------------------------------------------------------------------------------- */

/* work_txn.c: moves an amount from one account to another, and fails afterwards if the first one had too little. Then
 * nothing has happened. */
static void run_transfer(struct hf_model *m, const struct hf_slice *keys, struct hf_slice text, struct hf_reply *out)
{
    int64_t amounts[2] = {0}, amount = 0;
    char digits[24];

    (void)hf_parse_int64(text, &amount);
    for (unsigned i = 0; i < 2; i++) {
        const struct model_row *r = hf_model_row(m, keys[i]);

        if (r)
            (void)hf_parse_int64(hf_slice(r->value, r->len), &amounts[i]);
    }
    if (!hf_slice_eq(keys[0], keys[1])) {
        amounts[0] -= amount;
        amounts[1] += amount;
    }
    if (amounts[0] < 0) {
        hf_reply_error(out, "POOR");
        return;
    }
    for (unsigned i = 0; i < 2; i++)
        hf_model_put_string(m, keys[i], hf_slice(digits, hf_format_int64(digits, amounts[i])), true, 0);
    hf_reply_int(out, amounts[0]);
}

/* ---- scripts made of letters -------------------------------------------------------------------------- */

struct run {
    struct hf_model *m;
    const struct hf_slice *keys;
    const char *at, *end;
    uint64_t read_index; /* unless 0, it runs as a read */
    double v;            /* the script's one variable */
    const char *error;   /* what it has raised */
};

/* False: the string is no number. */
static bool add(struct run *r, struct hf_slice key, int64_t n)
{
    const struct model_row *old = hf_model_row(r->m, key);
    int64_t value = 0;
    char digits[24];

    if (old && !hf_parse_int64(hf_slice(old->value, old->len), &value))
        return false;
    value += n;
    hf_model_put_string(r->m, key, hf_slice(digits, hf_format_int64(digits, value)), true, 0);
    r->v = (double)value;
    return true;
}

static void append(struct run *r, struct hf_slice key, char digit)
{
    const struct model_row *old = hf_model_row(r->m, key);
    struct hf_buf all = {0};

    if (old)
        hf_buf_put(&all, old->value, old->len);
    hf_buf_put_u8(&all, (uint8_t)digit);
    hf_model_put_string(r->m, key, hf_buf_slice(&all), true, 0);
    r->v = (double)all.len;
    hf_buf_free(&all);
}

/* The step at r->at, whose letter is followed by a key and a digit; `does` false: it is passed over. */
static void step(struct run *r, bool does)
{
    char what = r->at[0], digit = r->at[2];
    struct hf_slice key = r->keys[r->at[1] - '0'];
    const struct model_row *old;
    const char *body;
    int n = digit - '0';

    r->at += 3;
    switch (what) {
    case 'i':                                             /* if v%n==0 then ... end */
        step(r, does && r->v - floor(r->v / n) * n == 0); /* as Lua has it, also for large numbers */
        return;
    case 'f': /* for _=1,n do ... end */
        body = r->at;
        step(r, false);
        for (; does && n > 0 && !r->error; n--) {
            r->at = body;
            step(r, true);
        }
        return;
    default:
        break;
    }
    if (!does)
        return;
    if (r->read_index != 0 && what != 'l' && what != 'e') {
        r->error = "WRITES";
        return;
    }
    switch (what) {
    case 'a':
        if (!add(r, key, n))
            r->error = "ERR";
        break;
    case 'p': /* caught */
        if (!add(r, key, 1))
            r->v = -1;
        break;
    case 'c':
        append(r, key, digit);
        break;
    case 's':
        hf_model_put_string(r->m, key, hf_slice(&digit, 1), false, 0);
        break;
    case 'd':
        r->v = hf_model_remove(r->m, key);
        break;
    case 'l':
        old = r->read_index != 0 ? hf_model_row_at(r->m, key, r->read_index) : hf_model_row(r->m, key);
        r->v = old ? (double)old->len : 0;
        break;
    case 'e':
        r->error = "POOR";
        break;
    default:
        r->m->problem = "a script of letters that nobody knows";
        break;
    }
}

static void run_letters(struct hf_model *m, const struct hf_slice *keys, struct hf_slice letters, struct hf_reply *out)
{
    struct run r = {
        .m = m, .keys = keys, .at = (const char *)letters.ptr, .end = (const char *)letters.ptr + letters.len};
    struct model_row before[KEYS_MAX];
    struct hf_buf values[KEYS_MAX] = {0};

    for (unsigned i = 0; i < KEYS_MAX; i++) {
        const struct model_row *row = hf_model_row(m, keys[i]);

        before[i] = row ? *row : (struct model_row){.type = HF_TYPE_NONE};
        if (row)
            hf_buf_put(&values[i], row->value, row->len);
    }
    while (r.at < r.end && !r.error)
        step(&r, true);
    if (r.error) {
        hf_reply_error(out, r.error);
        for (unsigned i = 0; i < KEYS_MAX; i++)
            hf_model_put(m, keys[i], &before[i], hf_buf_slice(&values[i]));
    } else {
        hf_reply_int(out, (int64_t)r.v);
    }
    for (unsigned i = 0; i < KEYS_MAX; i++)
        hf_buf_free(&values[i]);
}

static void run_eval(struct hf_model *m, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice keys[KEYS_MAX] = {{0}};
    uint32_t n;

    (void)hf_read_bytes(in, 20);
    (void)hf_read_slice(in);
    n = hf_read_u32(in);
    for (uint32_t i = 0; i < n && i < KEYS_MAX; i++)
        keys[i] = hf_read_slice(in);
    (void)hf_read_u32(in);
    if (n == 2)
        run_transfer(m, keys, hf_read_slice(in), out);
    else
        run_letters(m, keys, hf_read_slice(in), out);
}

/* ---- a function --------------------------------------------------------------------------------------- */

/* It returns its key, or counts it up: that changes all the time. */
enum function { FUNCTION_ABSENT, FUNCTION_COUNTS, FUNCTION_READS };

static enum function function_at(const struct hf_model *m, uint64_t index)
{
    for (size_t at = m->functions.len; at != 0; at -= 9)
        if (hf_load_u64(m->functions.data + at - 9) <= index)
            return m->functions.data[at - 1] ? FUNCTION_READS : FUNCTION_COUNTS;
    return FUNCTION_ABSENT;
}

static void return_key(const struct model_row *row, struct hf_reply *out)
{
    if (row)
        hf_reply_bulk(out, hf_slice(row->value, row->len));
    else
        hf_reply_null(out);
}

static void load_function(struct hf_model *m, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice code;

    (void)hf_read_u8(in);
    code = hf_read_slice(in);
    hf_buf_put_u64(&m->functions, m->revision >> 16);
    hf_buf_put_u8(&m->functions, memmem(code.ptr, code.len, "no-writes", 9) != NULL);
    hf_reply_bulk_str(out, "lib");
}

void hf_model_follow_function(struct hf_model *m, uint64_t index)
{
    enum function function = function_at(m->origin, index);

    if (function == function_at(m, m->index))
        return;
    hf_buf_put_u64(&m->functions, m->index);
    hf_buf_put_u8(&m->functions, function == FUNCTION_READS);
}

static void call_function(struct hf_model *m, struct hf_reader *in, struct hf_reply *out)
{
    struct run r = {.m = m};
    struct hf_slice key;

    (void)hf_read_slice(in);
    (void)hf_read_u32(in);
    key = hf_read_slice(in);
    switch (function_at(m, m->revision >> 16)) {
    case FUNCTION_ABSENT:
        hf_reply_error(out, "ERR");
        break;
    case FUNCTION_READS:
        return_key(hf_model_row(m, key), out);
        break;
    case FUNCTION_COUNTS:
        if (add(&r, key, 1))
            hf_reply_int(out, (int64_t)r.v);
        else
            hf_reply_error(out, "ERR");
        break;
    }
}

static void read_letters(struct hf_model *m, uint64_t index, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_slice letters = args->at[args->n - 1];
    struct run r = {.m = m,
                    .keys = args->at + 3,
                    .at = (const char *)letters.ptr,
                    .end = (const char *)letters.ptr + letters.len,
                    .read_index = index};

    while (r.at < r.end && !r.error)
        step(&r, true);
    if (r.error)
        hf_reply_error(out, r.error);
    else
        hf_reply_int(out, (int64_t)r.v);
}

/* EVAL or FCALL that was answered as a read: that is only right where the code reads. */
bool hf_model_read_function(struct hf_model *m, uint64_t index, const struct hf_args *args, struct hf_reply *out)
{
    if (hf_slice_is(args->at[0], "EVAL") && args->n == 4 + KEYS_MAX) {
        read_letters(m, index, args, out);
        return true;
    }
    if (!hf_slice_is(args->at[0], "FCALL") || function_at(m, index) != FUNCTION_READS)
        return false;
    return_key(hf_model_row_at(m, args->at[3], index), out);
    return true;
}

bool hf_model_run_script(struct hf_model *m, uint16_t op, struct hf_reader *in, struct hf_reply *out)
{
    switch (op) {
    case HF_OP_EVAL:
        run_eval(m, in, out);
        return true;
    case HF_OP_FUNCTION_LOAD:
        load_function(m, in, out);
        return true;
    case HF_OP_FCALL:
        call_function(m, in, out);
        return true;
    default:
        return false;
    }
}
