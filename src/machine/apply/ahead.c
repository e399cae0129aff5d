/* ahead.c: rows are read before their commands run.
 *
 * When many entries wait, as after a start, or lookups wait for the disk, those of a whole job are read together.
 *
 * When memory lacks many of the rows that are written, the leader reads them as soon as the commands are proposed. The
 * state's thread would otherwise be idle while the journals sync, and the clients would wait for one after the other.
 * That changes only what is in memory, so it does not matter whether the commands are ever committed. */
#include "apply/internal.h"

#include "base/assert.h"

#define ROW_BYTES     100u /* a row takes about that much more than its key and value */
#define READ_KEYS_MAX 256u /* a read with more takes long, and has to give way to others meanwhile */

#define EXPECTED_FOR_ONE_LOADED 8u    /* if memory has more than seven of eight rows, looking twice costs more */
#define EXPECTED_MAX            4096u /* that one burst of lookups pays for */
#define EXPECTED_IN_JOB_MIN     4u    /* for fewer, waking the thread costs more than it gains */
#define EXPECTED_IN_JOB_MAX     64u   /* the thread begins while the loop still takes commands */
#define EXPECTED_KEY_BYTES_MAX  1024u /* keys are copied */

/* ---- the keys of a job ----------------------------------------------------------------------------- */

struct window {
    struct hf_store *store;
    uint64_t bytes; /* that the rows will take in memory, about */
};

static void expect(void *data, unsigned database, struct hf_slice key)
{
    struct window *w = data;

    w->bytes += ROW_BYTES;
    hf_store_expect(w->store, database, key);
}

/* What is wrong with an entry is told when it is applied. */
static void expect_entry(struct window *w, const struct hf_log_entry *e)
{
    struct hf_entry_reader reader;
    struct hf_slice payload;
    uint16_t op;

    if (e->type != HF_ENTRY_COMMAND || hf_entry_decode(&reader, hf_slice(e->data, e->len)) != 0)
        return;
    w->bytes += e->len;
    while (hf_entry_next(&reader, &op, &payload))
        hf_planned_keys(op, payload, expect, w);
}

/* A read of another database than 0 comes inside a command that has no keys. */
static void expect_read(struct window *w, const struct hf_state_read *req)
{
    uint32_t at = 0;

    if (req->phase != HF_READ_NEW)
        return;
    for (unsigned n = 0; n < READ_KEYS_MAX && hf_command_next_key(req->command, &req->args, &at); n++)
        expect(w, 0, req->args.at[at]);
}

uint32_t state_read_ahead(struct state_job *j, uint32_t from)
{
    struct window w = {.store = j->st->store};
    uint64_t bytes_max = hf_store_memory_max(w.store) / 4;
    uint32_t i = from;

    do {
        uintptr_t item = j->items[i];

        if (item & ITEM_IS_READ)
            expect_read(&w, (const struct hf_state_read *)(item & ~ITEM_IS_READ));
        else
            expect_entry(&w, ((const struct hf_state_entry *)item)->entry);
    } while (++i < j->n && w.bytes < bytes_max);
    hf_store_read_ahead(w.store, &j->st->is_in_hurry);
    hf_store_rest(w.store);
    return i;
}

/* ---- the keys of commands that are not committed yet ----------------------------------------------- */

void state_read_expected(struct state_job *j)
{
    struct hf_reader in = hf_reader(hf_buf_slice(&j->keys));

    while (hf_reader_left(&in) != 0) {
        unsigned database = hf_read_u8(&in);

        hf_store_expect(j->st->store, database, hf_read_slice(&in));
    }
    hf_store_read_ahead(j->st->store, &j->st->is_in_hurry);
}

void state_submit_expected(struct hf_state *st)
{
    struct state_job *j = st->expected;

    st->expected = NULL;
    if (j && j->n >= EXPECTED_IN_JOB_MIN)
        state_submit(st, j);
    else if (j)
        state_job_recycle(j);
}

void state_note_loaded(struct hf_state *st, uint64_t n_rows)
{
    uint64_t n = st->n_to_expect + EXPECTED_FOR_ONE_LOADED * n_rows;

    st->n_to_expect = n < EXPECTED_MAX ? (uint32_t)n : EXPECTED_MAX;
}

static void collect(void *data, unsigned database, struct hf_slice key)
{
    struct hf_state *st = data;

    if (st->n_to_expect == 0 || key.len > EXPECTED_KEY_BYTES_MAX)
        return;
    st->n_to_expect--;
    if (!st->expected) {
        st->expected = state_job_new(st, JOB_KEYS);
        st->env->post(st->env, &st->task);
    }
    hf_buf_put_u8(&st->expected->keys, (uint8_t)database);
    hf_buf_put_slice(&st->expected->keys, key);
    if (++st->expected->n == EXPECTED_IN_JOB_MAX)
        state_submit_expected(st);
}

void hf_state_expect(struct hf_state *st, uint16_t op, struct hf_slice payload)
{
    HF_ASSERT(!st->is_closing);
    /* A thread that has work gains nothing, and the entries that come next would wait behind these keys. */
    if (st->n_to_expect != 0 && st->n_out == 0)
        hf_planned_keys(op, payload, collect, st);
}
