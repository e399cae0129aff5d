/* hyperlog.c: HyperLogLog cardinality estimates. The format is that of Redis, so values copied from Redis remain
 * usable. A HyperLogLog is a string:
 *
 *   0   "HYLL"
 *   4   u8 encoding: 0 = dense, 1 = sparse
 *   5   3 unused bytes
 *   8   u64 cached cardinality; the highest bit is set if it is stale
 *   16  16384 registers of 6 bits
 *
 * The dense encoding packs the registers in order, starting at the lowest bit of the first byte. The sparse encoding is
 * a sequence of runs that covers all registers:
 *
 *   00nnnnnn            n + 1 zeros
 *   01nnnnnn nnnnnnnn   n + 1 zeros
 *   1vvvvvnn            n + 1 times v + 1
 *
 * The hash of an element selects a register and a value; the register keeps the maximum. A client can store any string
 * under a key, so the contents are never trusted. */
#include "types/collection.h"

#include "base/util.h"
#include "command/args.h"
#include "command/ops.h"
#include "command/rows.h"
#include "store/long.h"
#include "store/meter.h"
#include "types/loops.h"
#include "types/types.h"

#include <math.h>

#define INDEX_BITS    14u
#define N_REGISTERS   (1u << INDEX_BITS)
#define VALUE_MAX     (64u - INDEX_BITS + 1) /* of an element; 6 bits can hold more, which counts for nothing */
#define N_VALUES      64u
#define HEADER_BYTES  16u
#define FORM_AT       4u
#define NUMBER_AT     8u
#define OUT_OF_DATE   0x80u /* in the last byte of the header */
#define DENSE_BYTES   (HEADER_BYTES + N_REGISTERS * 6 / 8)
#define LONGEST_BYTES (HEADER_BYTES + N_REGISTERS * 2) /* of a sparse one that covers no register twice */

/* What does not fit into these becomes dense. The first one is the default of Redis' hll-sparse-max-bytes. Part of the
 * replicated semantics, so constants. */
#define SPARSE_BYTES_MAX 3000u
#define SPARSE_VALUE_MAX 32u
#define SHORT_ZEROS_MAX  64u
#define SPARSE_RUN_MAX   4u

/* Keys that one PFCOUNT or PFMERGE reads: each takes some microseconds. */
#define KEYS_MAX     16384u
#define ERR_KEYS     "ERR one command can read 16384 HyperLogLogs at most"
#define ERR_NO_MAGIC "WRONGTYPE Key is not a valid HyperLogLog string value."
#define ERR_DAMAGED  "INVALIDOBJ Corrupted HLL object detected"
static_assert(KEYS_MAX == 16384, "the text above names the limit");
static_assert(N_REGISTERS == HF_REGISTERS, "the loops cover all registers");

enum form { DENSE = 0, SPARSE = 1 };

/* ---- registers ----------------------------------------------------------------------------------- */

/* Four registers are three bytes. */
static uint32_t load_four(const uint8_t *p)
{
    return (uint32_t)p[0] | (uint32_t)p[1] << 8 | (uint32_t)p[2] << 16;
}

static uint8_t dense_get(const uint8_t *dense, uint32_t at)
{
    return (load_four(dense + at / 4 * 3) >> at % 4 * 6) & 63;
}

static void dense_put(uint8_t *dense, uint32_t at, uint8_t value)
{
    uint8_t *p = dense + at / 4 * 3;
    uint32_t shift = at % 4 * 6, four = (load_four(p) & ~(63u << shift)) | (uint32_t)value << shift;

    p[0] = (uint8_t)four;
    p[1] = (uint8_t)(four >> 8);
    p[2] = (uint8_t)(four >> 16);
}

static void raise_to(uint8_t *at, uint32_t value)
{
    *at = *at < value ? (uint8_t)value : *at;
}

struct run {
    uint32_t value, n;
};

/* Reads the run at this offset. If its second byte is missing, *at passes the end. */
static struct run read_run(struct hf_slice runs, size_t *at)
{
    uint32_t first = runs.ptr[(*at)++];

    if (first & 0x80)
        return (struct run){(first >> 2 & 31) + 1, (first & 3) + 1};
    if (!(first & 0x40))
        return (struct run){0, first + 1};
    return (struct run){0, ((first & 63) << 8 | (++*at <= runs.len ? runs.ptr[*at - 1] : 0)) + 1};
}

/* Appends any number of equal registers. */
static void put_run(struct hf_buf *string, struct run run)
{
    for (uint32_t n; run.n != 0; run.n -= n) {
        n = run.value != 0 && run.n > SPARSE_RUN_MAX ? SPARSE_RUN_MAX : run.n;
        if (n > SHORT_ZEROS_MAX)
            hf_buf_put_u8(string, (uint8_t)(0x40 | (n - 1) >> 8));
        hf_buf_put_u8(string, (uint8_t)(run.value != 0 ? 0x80 | (run.value - 1) << 2 | (n - 1) : n - 1));
    }
}

/* False: the runs do not cover the registers exactly. */
static bool merge_sparse(uint8_t *registers, struct hf_slice runs)
{
    uint32_t at = 0;
    size_t offset = 0;

    while (offset < runs.len) {
        struct run run = read_run(runs, &offset);

        if (run.n > N_REGISTERS - at)
            return false;
        for (uint32_t i = 0; i < run.n && run.value != 0; i++)
            raise_to(registers + at + i, run.value);
        at += run.n;
    }
    return at == N_REGISTERS && offset == runs.len;
}

/* Raises registers to those of a string that may_use has let pass. False: it is damaged. */
static bool merge(uint8_t *registers, struct hf_slice string)
{
    struct hf_slice rest = hf_slice(string.ptr + HEADER_BYTES, string.len - HEADER_BYTES);

    if (string.ptr[FORM_AT] == SPARSE)
        return merge_sparse(registers, rest);
    hf_loops()->merge_dense(registers, rest.ptr);
    return true;
}

static uint32_t count_equal(const uint8_t *registers, uint32_t first)
{
    uint32_t at = first;

    for (; at + 8 <= N_REGISTERS; at += 8) {
        uint64_t others = hf_load_u64(registers + at) ^ registers[first] * 0x0101010101010101ull;

        if (others != 0)
            return at + (uint32_t)__builtin_ctzll(others) / 8 - first;
    }
    while (at < N_REGISTERS && registers[at] == registers[first])
        at++;
    return at - first;
}

/* Appends them to the header. False: they need the dense form. */
static bool put_sparse(struct hf_buf *string, const uint8_t *registers)
{
    for (uint32_t at = 0, n; at < N_REGISTERS && string->len <= SPARSE_BYTES_MAX; at += n) {
        if (registers[at] > SPARSE_VALUE_MAX)
            return false;
        n = count_equal(registers, at);
        put_run(string, (struct run){registers[at], n});
    }
    return string->len <= SPARSE_BYTES_MAX;
}

static const uint8_t new_header[HEADER_BYTES] = {'H', 'Y', 'L', 'L', SPARSE, [HEADER_BYTES - 1] = OUT_OF_DATE};

/* Makes a string of registers. */
static void put_string(struct hf_buf *string, const uint8_t *registers, enum form form)
{
    hf_buf_put(string, new_header, sizeof new_header);
    if (form == SPARSE && put_sparse(string, registers))
        return;
    string->len = HEADER_BYTES;
    hf_loops()->put_dense(hf_buf_reserve(string, DENSE_BYTES - HEADER_BYTES + 2), registers);
    string->len = DENSE_BYTES;
    string->data[FORM_AT] = DENSE;
}

/* ---- changing runs in place ---------------------------------------------------------------------- */

struct place {
    size_t offset;  /* of a run */
    uint32_t first; /* its first register */
};

#define MEASURED_BYTES 64u

/* Finds a run shortly before this register, or the first. False: put_sparse would not have written these runs. */
static bool find_run(struct hf_slice runs, uint32_t wanted, struct place *before)
{
    uint8_t padded[2 + SPARSE_BYTES_MAX + 2], *bytes = padded + 2;
    uint32_t first = 0;

    if (runs.len > SPARSE_BYTES_MAX)
        return false;
    memcpy(bytes, runs.ptr, runs.len);
    padded[0] = padded[1] = bytes[runs.len] = bytes[runs.len + 1] = 0xff;
    for (size_t at = 0; at < runs.len; at += MEASURED_BYTES) {
        if (first < wanted && padded[at + 1] >> 6 != 1) /* it is not in the middle of a run */
            *before = (struct place){at, first};
        first += hf_loops()->measure_runs(hf_slice(bytes + at, hf_min_u64(runs.len - at, MEASURED_BYTES)));
    }
    /* The last run must have its second byte. */
    return first == N_REGISTERS && (bytes[runs.len - 1] >> 6 != 1 || padded[runs.len] >> 6 == 1);
}

static void join_run(struct hf_buf *string, struct run *open, struct run next)
{
    if (next.n != 0 && next.value != open->value) {
        put_run(string, *open);
        *open = (struct run){next.value, 0};
    }
    open->n += next.n;
}

/* Makes the same string as put_string, but encodes only the runs around the register. Leaves `changed` empty if that
 * has the value already. False: this method does not apply. */
static bool raise_in_runs(struct hf_slice string, uint32_t at, uint8_t value, struct hf_buf *changed)
{
    struct hf_slice runs = hf_slice(string.ptr + HEADER_BYTES, string.len - HEADER_BYTES);
    struct run open = {0};
    struct place p = {0};

    if (value > SPARSE_VALUE_MAX || !find_run(runs, at, &p))
        return false;
    hf_buf_reserve(changed, string.len + 3); /* one run of zeros can become two, and a value */
    hf_buf_put(changed, new_header, sizeof new_header);
    hf_buf_put(changed, runs.ptr, p.offset);
    for (size_t next = p.offset; p.offset < runs.len; p.offset = next) {
        struct run run = read_run(runs, &next);

        if (p.first > at && run.value != open.value)
            break;
        if (at - p.first >= run.n) {
            join_run(changed, &open, run);
        } else if (run.value < value) {
            join_run(changed, &open, (struct run){run.value, at - p.first});
            join_run(changed, &open, (struct run){value, 1});
            join_run(changed, &open, (struct run){run.value, p.first + run.n - at - 1});
        } else {
            changed->len = 0;
            return true;
        }
        p.first += run.n;
    }
    put_run(changed, open);
    hf_buf_put(changed, runs.ptr + p.offset, runs.len - p.offset);
    if (changed->len <= SPARSE_BYTES_MAX)
        return true;
    changed->len = 0;
    return false;
}

/* ---- elements ------------------------------------------------------------------------------------ */

/* MurmurHash64A with the seed of Redis. */
static uint64_t hash(struct hf_slice element)
{
    const uint64_t m = 0xc6a4a7935bd1e995;
    uint64_t h = 0xadc83b19 ^ element.len * m, last = 0;
    size_t whole = element.len & ~(size_t)7;

    for (size_t i = 0; i < whole; i += 8) {
        uint64_t k = hf_load_u64(element.ptr + i) * m;

        h = (h ^ (k ^ k >> 47) * m) * m;
    }
    for (size_t i = whole; i < element.len; i++)
        last |= (uint64_t)element.ptr[i] << 8 * (i - whole);
    if (whole < element.len)
        h = (h ^ last) * m;
    h = (h ^ h >> 47) * m;
    return h ^ h >> 47;
}

/* The register of an element, and the value that it has there at least. */
static uint32_t place_of(struct hf_slice element, uint8_t *value)
{
    uint64_t h = hash(element);

    *value = (uint8_t)(__builtin_ctzll(h >> INDEX_BITS | 1ull << (VALUE_MAX - 1)) + 1);
    return h & (N_REGISTERS - 1);
}

/* ---- the estimate -------------------------------------------------------------------------------- */

/* The improved raw estimator of Otmar Ertl, "New cardinality estimation algorithms for HyperLogLog sketches" (2017).
 * Its two series are summed from the largest term on, because the last digit must equal that of Redis. A transaction
 * may keep its reply in the state, so all nodes must get the same one. They do: each operation is one that IEEE 754
 * rounds exactly, and all factors of what is added are powers of two, so that it does not matter if a processor rounds
 * product and sum together. */

/* No later term of either series changes its sum, for any count of registers. */
#define SERIES_TERMS 64

/* tau(x) = (1 - x - the sum of (1 - x^(2^-k))^2 / 2^k for k >= 1) / 3, where x is the share of registers that are below
 * the highest value. */
static double tau(uint32_t n_highest)
{
    double root = (double)(N_REGISTERS - n_highest) / N_REGISTERS, sum = 1 - root;

    if (n_highest % N_REGISTERS == 0)
        return 0;
    for (int k = 1; k <= SERIES_TERMS; k++) {
        root = sqrt(root);
        sum -= ldexp((1 - root) * (1 - root), -k);
    }
    return sum / 3;
}

/* sigma(x) = x + the sum of x^(2^k) * 2^(k - 1) for k >= 1, where x is the share of registers that are 0. */
static double sigma(uint32_t n_zeros)
{
    double power = (double)n_zeros / N_REGISTERS, sum = power;

    for (int k = 1; k <= SERIES_TERMS && power != 0; k++) {
        power *= power;
        sum += ldexp(power, k - 1);
    }
    return n_zeros == N_REGISTERS ? INFINITY : sum;
}

static int64_t estimate(const uint8_t *registers)
{
    const double m = N_REGISTERS, alpha = 0.721347520444481703680; /* 1 / (2 ln 2) */
    uint32_t counts[4][N_VALUES] = {{0}};                          /* four, so that no addition waits for another */
    uint32_t n_zeros = 0;
    double z, n;

    for (uint32_t at = 0; at < N_REGISTERS; at += 8) {
        uint64_t eight = hf_load_u64(registers + at);

        if (eight == 0) {
            n_zeros += 8;
            continue;
        }
#pragma GCC unroll 8
        for (uint32_t i = 0; i < 8; i++)
            counts[i % 4][(uint8_t)(eight >> 8 * i)]++;
    }
    for (uint32_t value = 0; value < N_VALUES; value++)
        counts[0][value] += counts[1][value] + counts[2][value] + counts[3][value];

    z = m * tau(counts[0][VALUE_MAX]);
    for (uint32_t value = VALUE_MAX - 1; value > 0; value--)
        z = (z + counts[0][value]) * 0.5;
    z += m * sigma(n_zeros + counts[0][0]);
    n = alpha * m * m / z;
    if (n >= 0x1p63) /* no elements do that, but a string may hold anything */
        return INT64_MAX;
    return (int64_t)n + (n - (double)(int64_t)n >= 0.5);
}

/* ---- keys ---------------------------------------------------------------------------------------- */

#define REGISTERS_STEPS (N_REGISTERS / 8) /* for reading or writing all of them */

/* What there is to know of a string that may be a HyperLogLog. One that is longer has too many registers. */
static struct hf_slice read_start(struct hf_store *store, const struct hf_string *string)
{
    (void)hf_store_charge(store, REGISTERS_STEPS);
    return hf_store_read_start(store, string, LONGEST_BYTES + 1);
}

/* Whether the key, which is there, claims to hold a HyperLogLog. If not, out has the error. */
static bool may_use(const struct hf_row *row, struct hf_slice string, struct hf_reply *out)
{
    if (row->type != HF_TYPE_STRING) {
        hf_reply_error(out, HF_ERR_WRONGTYPE);
        return false;
    }
    if (string.len >= HEADER_BYTES && memcmp(string.ptr, "HYLL", 4) == 0 &&
        (string.ptr[FORM_AT] == SPARSE || (string.ptr[FORM_AT] == DENSE && string.len == DENSE_BYTES)))
        return true;
    hf_reply_error(out, ERR_NO_MAGIC);
    return false;
}

static bool may_merge(uint8_t *registers, const struct hf_row *row, struct hf_slice string, struct hf_reply *out)
{
    if (!may_use(row, string, out))
        return false;
    if (merge(registers, string))
        return true;
    hf_reply_error(out, ERR_DAMAGED);
    return false;
}

/* ---- PFADD --------------------------------------------------------------------------------------- */

static int plan_pfadd(struct hf_plan *plan, const struct hf_args *args)
{
    hf_plan_put_bytes(plan, args->at[1]);
    return hf_plan_items(plan, args, 2, args->n - 2, 1);
}

/* All three leave `changed` empty when no element changes a register. */

static void add_to_dense(struct hf_slice string, struct hf_reader *elements, uint32_t n, struct hf_buf *changed)
{
    for (uint32_t i = 0; i < n; i++) {
        uint8_t value;
        uint32_t at = place_of(hf_read_slice(elements), &value);

        if (value <= dense_get(string.ptr + HEADER_BYTES, at))
            continue;
        if (changed->len == 0) {
            hf_buf_put(changed, string.ptr, string.len);
            changed->data[HEADER_BYTES - 1] |= OUT_OF_DATE;
            string = hf_buf_slice(changed);
        }
        dense_put(changed->data + HEADER_BYTES, at, value);
    }
}

static void add_to_sparse(uint8_t *registers, bool is_new, struct hf_reader *elements, uint32_t n,
                          struct hf_buf *changed)
{
    bool is_changed = is_new;

    for (uint32_t i = 0; i < n; i++) {
        uint8_t value;
        uint32_t at = place_of(hf_read_slice(elements), &value);

        is_changed = is_changed || value > registers[at];
        raise_to(registers + at, value);
    }
    if (is_changed)
        put_string(changed, registers, SPARSE);
}

static bool add_to_runs(struct hf_slice string, struct hf_reader element, struct hf_buf *changed)
{
    uint8_t value;
    uint32_t at = place_of(hf_read_slice(&element), &value);

    return raise_in_runs(string, at, value, changed);
}

static void apply_pfadd(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice key = hf_read_slice(in), old = {0};
    uint32_t n;
    struct hf_reader elements = hf_payload_items(in, 1, &n);
    uint8_t registers[N_REGISTERS];
    struct hf_buf changed = {0};
    struct hf_string string;
    struct hf_row row = {0};
    bool is_found;

    if (!hf_reader_done(in))
        return;
    is_found = hf_store_find_string(cx->store, key, &row, &string);
    if (is_found) {
        old = read_start(cx->store, &string);
        if (!may_use(&row, old, out))
            return;
    } else {
        row = (struct hf_row){.type = HF_TYPE_STRING};
    }
    if (is_found && old.ptr[FORM_AT] == DENSE) {
        add_to_dense(old, &elements, n, &changed);
    } else {
        (void)hf_store_charge(cx->store, REGISTERS_STEPS);
        if (!is_found || n != 1 || !add_to_runs(old, elements, &changed)) {
            memset(registers, 0, sizeof registers);
            if (is_found && !may_merge(registers, &row, old, out)) {
                hf_buf_free(&changed);
                return;
            }
            add_to_sparse(registers, !is_found, &elements, n, &changed);
        }
    }
    hf_reply_int(out, changed.len != 0);
    if (changed.len != 0) {
        row.version = cx->revision;
        row.value = hf_buf_slice(&changed);
        hf_store_put(cx->store, key, &row);
    }
    hf_buf_free(&changed);
}

/* ---- PFMERGE ------------------------------------------------------------------------------------- */

static int plan_pfmerge(struct hf_plan *plan, const struct hf_args *args)
{
    if (args->n - 1 > KEYS_MAX)
        return hf_plan_refuse(plan, ERR_KEYS);
    hf_plan_put_bytes(plan, args->at[1]);
    return hf_plan_items(plan, args, 2, args->n - 2, 1);
}

/* As may_merge, for a key that may be absent. The result is dense when one of them is. */
static bool merge_key(struct hf_apply_ctx *cx, struct hf_slice key, uint8_t *registers, enum form *form,
                      struct hf_reply *out)
{
    struct hf_string string;
    struct hf_slice start;
    struct hf_row row;

    if (!hf_store_find_string(cx->store, key, &row, &string))
        return true;
    start = read_start(cx->store, &string);
    if (!may_merge(registers, &row, start, out))
        return false;
    if (start.ptr[FORM_AT] == DENSE)
        *form = DENSE;
    return true;
}

static void apply_pfmerge(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice to = hf_read_slice(in);
    uint32_t n;
    struct hf_reader keys = hf_payload_items(in, 1, &n);
    uint8_t registers[N_REGISTERS] = {0};
    enum form form = SPARSE;
    struct hf_buf merged = {0};
    struct hf_row row = {0};

    if (!hf_reader_done(in) || !merge_key(cx, to, registers, &form, out))
        return;
    for (uint32_t i = 0; i < n; i++)
        if (!merge_key(cx, hf_read_slice(&keys), registers, &form, out))
            return;
    (void)hf_store_charge(cx->store, REGISTERS_STEPS);
    put_string(&merged, registers, form);
    if (hf_apply_may_copy(cx, merged.len, out)) {
        if (!hf_store_peek(cx->store, to, &row)) /* else it keeps its expiry or lease */
            row = (struct hf_row){.type = HF_TYPE_STRING};
        row.version = cx->revision;
        row.value = hf_buf_slice(&merged);
        hf_store_put(cx->store, to, &row);
        hf_reply_ok(out);
    }
    hf_buf_free(&merged);
}

/* ---- PFCOUNT ------------------------------------------------------------------------------------- */

/* Reads cannot put the count into the string, as Redis does, so the store remembers it. */
static void count_one(struct hf_store *store, const struct hf_row *row, const struct hf_string *string,
                      struct hf_reply *out)
{
    struct hf_slice start = read_start(store, string);
    int64_t count;

    if (!may_use(row, start, out))
        return;
    if (!(start.ptr[HEADER_BYTES - 1] & OUT_OF_DATE)) { /* it comes from Redis */
        hf_reply_int(out, (int64_t)hf_load_u64(start.ptr + NUMBER_AT));
        return;
    }
    if (!hf_store_recall(store, string, &count)) {
        uint8_t registers[N_REGISTERS] = {0};

        if (!may_merge(registers, row, start, out))
            return;
        count = estimate(registers);
        hf_store_remember(store, string, count);
    }
    (void)hf_store_charge(store, REGISTERS_STEPS);
    hf_reply_int(out, count);
}

static void read_pfcount(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    uint8_t registers[N_REGISTERS];

    if (args->n - 1 > KEYS_MAX) {
        hf_reply_error(out, ERR_KEYS);
        return;
    }
    if (args->n > 2)
        memset(registers, 0, sizeof registers);
    for (uint32_t i = 1; i < args->n; i++) {
        struct hf_string string;
        struct hf_row row;

        if (!hf_read_string(cx, args->at[i], &row, &string))
            continue;
        if (args->n == 2) {
            count_one(cx->store, &row, &string, out);
            return;
        }
        if (!may_merge(registers, &row, read_start(cx->store, &string), out))
            return;
    }
    (void)hf_store_charge(cx->store, REGISTERS_STEPS);
    hf_reply_int(out, args->n > 2 ? estimate(registers) : 0);
}

/* ---- rows ---------------------------------------------------------------------------------------- */

const struct hf_command hf_commands_hyperlog[] = {
    {
        .name = "pfadd",
        .op = HF_OP_PFADD,
        .level = HF_LEVEL_COLLECTIONS,
        .arity = -2,
        .flags = HF_CMD_WRITE | HF_CMD_DENYOOM | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .plan = plan_pfadd,
        .apply = apply_pfadd,
        HF_PLANNED(KEY, 0),
        HF_EVENT(STRING, "pfadd"),
        .doc = {.group = HF_GROUP_HYPERLOGLOG,
                .summary =
                    "Adds elements to a HyperLogLog, creating it if necessary. Returns 1 if it changed, otherwise 0.",
                .since = "2.8.9",
                .complexity = "O(N) for N elements",
                .args = "key:key [element:string...]"},
    },
    {
        .name = "pfcount",
        .level = HF_LEVEL_COLLECTIONS,
        .arity = -2,
        .flags = HF_CMD_READ,
        .keys = HF_ALL_KEYS,
        .read = read_pfcount,
        .doc = {.group = HF_GROUP_HYPERLOGLOG,
                .summary = "Estimates the number of distinct elements in the union of HyperLogLogs, with a standard "
                           "error of 0.81 %.",
                .since = "2.8.9",
                .complexity = "O(N) for N keys",
                .args = "key:key..."},
    },
    {
        .name = "pfmerge",
        .op = HF_OP_PFMERGE,
        .level = HF_LEVEL_COLLECTIONS,
        .arity = -2,
        .flags = HF_CMD_WRITE | HF_CMD_DENYOOM,
        .keys = HF_ALL_KEYS,
        .plan = plan_pfmerge,
        .apply = apply_pfmerge,
        HF_EVENT(STRING, "pfadd"),
        .doc = {.group = HF_GROUP_HYPERLOGLOG,
                .summary = "Merges HyperLogLogs into the first one, creating it if necessary.",
                .since = "2.8.9",
                .complexity = "O(N) for N keys",
                .args = "destkey:key [sourcekey:key...]"},
    },
    {.name = NULL},
};
