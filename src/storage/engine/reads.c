/* reads.c: see reads.h.
 *
 *   saved   the sum of the pages that were read, and entries until the end
 *   entry   u8 kind. Unless that is ENTRY_GAP: a step without a condition, u64 `now`, and two slices: the key of its
 *           random numbers and its digest
 *
 * A client can send a list of its own. That affects only the isolation of its own transaction, because the statements
 * run with its permissions and cannot write. */
#include "engine/reads.h"

#include "base/hash.h"
#include "engine/connection.h"

#define ENTRY_HEAD_BYTES 80u /* at most */
#define LIST_BYTES_MAX   (2 * (size_t)HF_ENGINE_READS_BYTES_MAX)
#define KEPT_BYTES_MAX   (16u << 10)

enum entry_kind {
    ENTRY_CONTROL, /* changes the state of the transaction, so it is always repeated */
    ENTRY_READ,
    ENTRY_GAP, /* reads are missing */
};

struct entry {
    enum entry_kind kind;
    struct hf_step step;
    uint64_t wall_ms;
    struct hf_slice key, digest;
};

/* ---- random numbers ---------------------------------------------------------------------------------- */

static void mix(uint32_t *x, unsigned a, unsigned b, unsigned c, unsigned d)
{
    static const unsigned shifts[] = {16, 12, 8, 7};

    for (unsigned i = 0; i < 4; i++) {
        uint32_t *sum = &x[i % 2 == 0 ? a : c], *other = &x[i % 2 == 0 ? d : b];

        *sum += x[i % 2 == 0 ? b : d];
        *other ^= *sum;
        *other = *other << shifts[i] | *other >> (32 - shifts[i]);
    }
}

/* ChaCha20, because applications use these numbers as secrets. */
static void fill_block(struct reads *reads)
{
    uint64_t number = reads->n_drawn / sizeof reads->block;
    uint32_t input[16] = {0x61707865, 0x3320646e, 0x79622d32, 0x6b206574}, x[16];

    for (size_t i = 0; i < 8; i++)
        input[4 + i] = hf_load_u32(reads->key + 4 * i);
    input[12] = (uint32_t)number;
    input[13] = (uint32_t)(number >> 32);
    memcpy(x, input, sizeof x);
    for (unsigned round = 0; round < 20; round++) {
        unsigned slant = round % 2;

        for (unsigned i = 0; i < 4; i++)
            mix(x, i, 4 + (i + slant) % 4, 8 + (i + 2 * slant) % 4, 12 + (i + 3 * slant) % 4);
    }
    for (size_t i = 0; i < 16; i++)
        hf_store_u32(reads->block + 4 * i, x[i] + input[i]);
}

static void draw(struct reads *reads, uint8_t *out, int n)
{
    if (!reads->now.is_recording && !reads->is_repeating) {
        sqlite3_randomness(n, out);
        return;
    }
    if (!reads->has_key) {
        sqlite3_randomness(sizeof reads->key, reads->key);
        reads->has_key = true;
        reads->n_drawn = 0;
    }
    for (int i = 0; i < n; i++) {
        if (reads->n_drawn % sizeof reads->block == 0)
            fill_block(reads);
        out[i] = reads->block[reads->n_drawn++ % sizeof reads->block];
    }
}

static void function_random(sqlite3_context *context, int n, sqlite3_value **args)
{
    uint8_t bytes[8];
    int64_t value;

    (void)n;
    (void)args;
    draw(sqlite3_user_data(context), bytes, sizeof bytes);
    value = (int64_t)hf_load_u64(bytes);
    sqlite3_result_int64(context, value != INT64_MIN ? value : 0); /* abs() must not overflow */
}

static void function_randomblob(sqlite3_context *context, int n, sqlite3_value **args)
{
    int64_t wanted = sqlite3_value_int64(args[0]), len = wanted > 1 ? wanted : 1;
    uint8_t *bytes;

    (void)n;
    if (len > sqlite3_limit(sqlite3_context_db_handle(context), SQLITE_LIMIT_LENGTH, -1)) {
        sqlite3_result_error_toobig(context);
        return;
    }
    bytes = sqlite3_malloc((int)len);
    if (bytes == NULL) {
        sqlite3_result_error_nomem(context);
        return;
    }
    draw(sqlite3_user_data(context), bytes, (int)len);
    sqlite3_result_blob(context, bytes, (int)len, sqlite3_free);
}

int reads_add_functions(struct reads *reads, sqlite3 *db)
{
    int flags = SQLITE_UTF8 | SQLITE_INNOCUOUS;
    int rc = sqlite3_create_function(db, "random", 0, flags, reads, function_random, NULL, NULL);

    if (rc == SQLITE_OK)
        rc = sqlite3_create_function(db, "randomblob", 1, flags, reads, function_randomblob, NULL, NULL);
    return rc;
}

/* ---- recording --------------------------------------------------------------------------------------- */

void reads_begin_run(struct hf_engine *e)
{
    struct reads *reads = &e->reads;

    if (!reads->now.is_recording || !hf_engine_in_transaction(e)) {
        reads->now = (struct reads_state){0};
        reads->list.len = 0;
        if (reads->list.cap > KEPT_BYTES_MAX)
            hf_buf_free(&reads->list);
    }
    reads->before = reads->now;
}

void reads_end_run(struct reads *reads, bool is_void)
{
    struct reads_state *now = &reads->now;

    if (is_void)
        *now = reads->before;
    reads->list.len = now->end - now->start;
    if (now->start != 0)
        memmove(reads->list.data, reads->list.data + now->start, reads->list.len);
    now->start = 0;
    now->end = reads->list.len;
}

static void digest_of(const struct reads_statement *s, uint8_t out[READS_DIGEST_BYTES])
{
    uint64_t seed = s->code != NULL ? hf_hash64(s->code, strlen(s->code), 0) : 0;
    struct hf_hash128 hash = hf_hash128_seeded(s->result.ptr, s->result.len, seed);

    hf_store_u64(out, hash.low64);
    hf_store_u64(out + 8, hash.high64);
}

/* Returns false if the transaction's entries would exceed the limit. */
static bool put_entry(struct reads *reads, const struct entry *entry, size_t bytes_max)
{
    struct hf_buf *list = &reads->list;

    if (list->len - reads->now.start + ENTRY_HEAD_BYTES + entry->step.sql.len + entry->step.args.len > bytes_max)
        return false;
    hf_buf_put_u8(list, (uint8_t)entry->kind);
    hf_step_put(list, &entry->step);
    hf_buf_put_u64(list, entry->wall_ms);
    hf_buf_put_slice(list, entry->key);
    hf_buf_put_slice(list, entry->digest);
    return true;
}

static void put_control(struct reads *reads, struct hf_slice sql)
{
    reads->now.is_recording &=
        put_entry(reads, &(struct entry){.kind = ENTRY_CONTROL, .step.sql = sql}, LIST_BYTES_MAX);
}

static void put_read(struct hf_engine *e, const struct reads_statement *s)
{
    struct reads *reads = &e->reads;
    uint8_t digest[READS_DIGEST_BYTES];
    const struct entry entry = {
        .kind = ENTRY_READ,
        .step = {.kind = s->step->kind, .omits_rows = s->step->omits_rows, .sql = s->sql, .args = s->step->args},
        .wall_ms = e->caller.wall_ms,
        .key = hf_slice(reads->key, reads->has_key ? sizeof reads->key : 0),
        .digest = hf_slice(digest, sizeof digest)};

    reads->now.has_read = true;
    if (reads->now.has_gap || e->is_read_transaction)
        return;
    digest_of(s, digest);
    reads->now.has_gap = !put_entry(reads, &entry, HF_ENGINE_READS_BYTES_MAX);
    if (reads->now.has_gap)
        hf_buf_put_u8(&reads->list, ENTRY_GAP);
}

/* The pragma may also have been set before BEGIN. */
static void note_deferred_keys(struct hf_engine *e)
{
    struct reads *reads = &e->reads;
    sqlite3_stmt *stmt = NULL;

    if (sqlite3_prepare_v2(e->db, "PRAGMA defer_foreign_keys", -1, &stmt, NULL) != SQLITE_OK ||
        sqlite3_step(stmt) != SQLITE_ROW) {
        reads->now.is_recording = false;
    } else if (sqlite3_column_int(stmt, 0) != 0 || reads->now.defers_foreign_keys) {
        reads->now.defers_foreign_keys = sqlite3_column_int(stmt, 0) != 0;
        put_control(reads, hf_slice_str(reads->now.defers_foreign_keys ? "PRAGMA defer_foreign_keys=ON"
                                                                       : "PRAGMA defer_foreign_keys=OFF"));
    }
    sqlite3_finalize(stmt);
}

/* Reports whether the transaction that this statement has begun gets a list. */
static bool is_recorded(const struct hf_engine *e, const struct reads_statement *s)
{
    if (s->kind == STATEMENT_BEGIN_READ)
        return !e->config.is_writer || e->vfs.record.library != 0;
    return !s->has_written && (e->config.is_writer || e->caller.limits.defers);
}

static void record(struct hf_engine *e, const struct reads_statement *s)
{
    struct reads *reads = &e->reads;

    if (!hf_engine_in_transaction(e))
        reads->now.is_recording = false;
    else if (!s->was_open)
        reads->now = (struct reads_state){.start = reads->list.len, .is_recording = is_recorded(e, s)};
    if (reads->now.is_recording) {
        if (s->step->kind == HF_STEP_DESCRIBE || !statement_controls_transaction(s->kind))
            put_read(e, s);
        else if (s->code == NULL)
            put_control(reads, s->sql);
        if (s->was_open ? s->kind == STATEMENT_PRAGMA : e->has_run_pragma)
            note_deferred_keys(e);
    }
    reads->now.end = reads->list.len;
}

void reads_note(struct hf_engine *e, const struct reads_statement *s)
{
    struct reads *reads = &e->reads;
    uint8_t digest[READS_DIGEST_BYTES];

    if (!reads->is_repeating) {
        record(e, s);
    } else if (reads->digest.len == 0) {
        reads->differs |= s->code != NULL;
    } else {
        digest_of(s, digest);
        reads->differs |= !hf_slice_eq(reads->digest, hf_slice(digest, sizeof digest));
    }
    reads->has_key = false;
}

bool hf_engine_save_reads(const struct hf_engine *e, struct hf_pages_sum sum, struct hf_buf *out)
{
    if (!e->reads.now.is_recording)
        return false;
    hf_buf_put_u64(out, sum.half[0]);
    hf_buf_put_u64(out, sum.half[1]);
    hf_buf_put(out, e->reads.list.data, e->reads.list.len);
    return true;
}

bool hf_engine_has_movable_snapshot(const struct hf_engine *e)
{
    return e->is_read_transaction && e->reads.now.is_recording;
}

enum hf_engine_deferral hf_engine_deferral(const struct hf_engine *e)
{
    if (!e->reads.now.is_recording || e->is_read_transaction || !hf_engine_in_transaction(e))
        return HF_ENGINE_NOT_DEFERRABLE;
    return e->reads.now.has_read ? HF_ENGINE_HAS_READ : HF_ENGINE_HAS_NOT_READ;
}

/* ---- repeating --------------------------------------------------------------------------------------- */

static bool next_entry(struct hf_reader *in, struct entry *entry)
{
    if (hf_reader_left(in) == 0)
        return false;
    *entry = (struct entry){.kind = (enum entry_kind)hf_read_u8(in)};
    if (entry->kind == ENTRY_GAP)
        return true;
    in->failed |= entry->kind > ENTRY_GAP || !hf_step_next(in, &entry->step);
    entry->wall_ms = hf_read_u64(in);
    entry->key = hf_read_slice(in);
    entry->digest = hf_read_slice(in);
    in->failed |= (entry->key.len != 0 && entry->key.len != READS_KEY_BYTES) || entry->wall_ms > INT64_MAX / 2 ||
                  hf_step_fault(&entry->step, 0) != NULL;
    return !in->failed;
}

/* Returns the state after the entries, which is not recording if they are malformed. */
static struct reads_state survey(struct hf_reader in)
{
    struct reads_state state = {.end = hf_reader_left(&in)};
    struct entry entry;

    while (state.end <= LIST_BYTES_MAX + 1 && next_entry(&in, &entry)) {
        state.has_read |= entry.kind != ENTRY_CONTROL;
        state.has_gap |= entry.kind == ENTRY_GAP;
    }
    state.is_recording = hf_reader_done(&in);
    return state;
}

static void repeat(struct hf_engine *e, struct hf_reader in, bool is_unchanged,
                   void (*run)(void *data, const struct hf_step *step), void *data)
{
    struct reads *reads = &e->reads;
    uint64_t wall_ms = e->caller.wall_ms;
    struct entry entry;

    reads->is_repeating = true;
    reads->differs = false;
    while (!reads->differs && next_entry(&in, &entry)) {
        if (entry.kind != ENTRY_CONTROL && is_unchanged)
            continue;
        e->caller.wall_ms = entry.wall_ms;
        reads->digest = entry.digest;
        reads->has_key = entry.key.len != 0;
        reads->n_drawn = 0;
        if (reads->has_key)
            memcpy(reads->key, entry.key.ptr, sizeof reads->key);
        run(data, &entry.step);
        reads->differs |= !hf_engine_in_transaction(e);
    }
    reads->is_repeating = reads->has_key = false;
    e->caller.wall_ms = wall_ms;
}

const char *reads_resume(struct hf_engine *e, struct hf_slice saved,
                         void (*run)(void *data, const struct hf_step *step), void *data)
{
    struct hf_reader in = hf_reader(saved);
    struct reads *reads = &e->reads;
    struct reads_state state;
    struct hf_pages_sum sum;
    bool is_unchanged;

    sum.half[0] = hf_read_u64(&in);
    sum.half[1] = hf_read_u64(&in);
    is_unchanged = !overlay_has_untaken(&e->overlay) && hf_pages_sum_eq(sum, overlay_taken_state(&e->overlay).sum);
    state = survey(in);
    if (!state.is_recording || state.end == 0)
        return READS_CONFLICT("the list of its reads is malformed");
    if (state.has_gap && !is_unchanged)
        return READS_CONFLICT("the database has changed and its reads are too many to check (use BEGIN IMMEDIATE)");
    repeat(e, in, is_unchanged, run, data);
    if (reads->differs) {
        hf_engine_rollback(e);
        return READS_CONFLICT("another write has changed what it read");
    }
    hf_buf_put(&reads->list, in.p, state.end);
    state.defers_foreign_keys = e->has_run_pragma; /* at worst, the next pragma adds a needless entry */
    reads->now = reads->before = state;
    return NULL;
}
