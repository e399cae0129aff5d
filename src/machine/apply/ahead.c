/* ahead.c: reads the rows of a job's keys and SQL pages together, before its commands run. The state thread does so
 * when many entries are queued, as after a start, or when lookups wait for the disk. It changes only what is cached. */
#include "apply/internal.h"

#include "sql/sql.h"

#define ROW_BYTES     100u /* a row takes about that much more than its key and value */
#define READ_KEYS_MAX 256u /* a read with more takes long, and has to give way to others meanwhile */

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

/* A malformed entry is reported when it is applied. */
uint64_t hf_apply_expect(struct hf_store *s, const struct hf_log_entry *e)
{
    struct window w = {.store = s, .bytes = e->len};
    struct hf_entry_reader reader;
    struct hf_slice payload;
    uint16_t op;

    if (e->type != HF_ENTRY_COMMAND || hf_entry_decode(&reader, hf_slice(e->data, e->len)) != 0)
        return 0;
    while (hf_entry_next(&reader, &op, &payload)) {
        hf_planned_keys(op, payload, expect, &w);
        w.bytes +=
            hf_store_pages_expect(s, hf_sql_planned_database(op, payload).file, hf_sql_planned_diffs(op, payload));
    }
    return w.bytes;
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
            w.bytes += hf_apply_expect(w.store, ((const struct hf_state_entry *)item)->entry);
    } while (++i < j->n && w.bytes < bytes_max);
    hf_store_read_ahead(w.store, &j->st->is_in_hurry);
    hf_store_rest(w.store);
    return i;
}
