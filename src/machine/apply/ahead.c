/* ahead.c: reads the rows of a job's keys and SQL pages together, before its commands run. The state thread does so
 * when many entries are queued, as after a start, or when lookups wait for the disk. It changes only what is cached.
 * Otherwise it only prefetches the cached rows of a job with many commands. */
#include "apply/internal.h"

#include "command/carrier.h"
#include "command/ops.h"
#include "sql/sql.h"
#include "store/realms.h"

#define ROW_BYTES     100u        /* a row takes about that much more than its key and value */
#define READ_KEYS_MAX 256u        /* a read with more takes long, and has to give way to others meanwhile */
#define WARM_BYTES    (64u << 10) /* of rows that are loaded into the processor's cache together */

struct window {
    struct hf_store *store;
    uint64_t realm; /* of the current command */
    uint64_t bytes; /* that the rows will take in memory, about */
};

static void expect(void *data, unsigned database, struct hf_slice key)
{
    struct window *w = data;

    w->bytes += ROW_BYTES;
    hf_store_expect_in(w->store, w->realm, database, key);
}

static uint64_t realm_of(uint16_t op, struct hf_slice payload)
{
    struct hf_reader in = hf_reader(payload);

    return op == HF_OP_IN ? hf_carrier_read(&in).realm : 0;
}

/* A malformed entry is reported when it is applied. */
uint64_t hf_apply_expect(struct hf_store *s, const struct hf_log_entry *e, bool has_pages)
{
    struct window w = {.store = s, .bytes = e->len};
    struct hf_entry_reader reader;
    struct hf_slice payload;
    uint16_t op;

    if (e->type != HF_ENTRY_COMMAND || hf_entry_preview(&reader, hf_slice(e->data, e->len)) != 0)
        return 0;
    while (hf_entry_next(&reader, &op, &payload)) {
        w.realm = realm_of(op, payload);
        hf_planned_keys(op, payload, expect, &w);
        if (has_pages)
            w.bytes +=
                hf_store_pages_expect(s, hf_sql_planned_database(op, payload).file, hf_sql_planned_diffs(op, payload));
    }
    return w.bytes;
}

static void expect_read(struct window *w, const struct hf_state_read *req)
{
    const struct hf_command *row = req->command;
    struct hf_args args = req->args;
    struct hf_carrier carrier = {.realm = req->realm};
    uint32_t at = 0;

    if (req->phase != HF_READ_NEW || req->tried != NULL)
        return;
    if (row->id == UINT16_MAX && args.n > 2 && hf_slice_is(args.at[0], HF_COMMAND_IN_READ) &&
        hf_carrier_parse(args.at[1], &carrier)) {
        args = (struct hf_args){args.at + 2, args.n - 2};
        row = hf_command_resolve(&args, &(struct hf_reply){.discard = true});
    }
    w->realm = carrier.realm;
    for (unsigned n = 0; row != NULL && n < READ_KEYS_MAX && hf_command_next_key(row, &args, &at); n++)
        expect(w, carrier.database, args.at[at]);
}

uint32_t state_read_ahead(struct state_job *j, uint32_t from, bool uses_disk)
{
    struct window w = {.store = j->st->store};
    uint64_t bytes_max = uses_disk ? hf_store_memory_max(w.store) / 4 : WARM_BYTES;
    uint32_t i = from;

    do {
        uintptr_t item = j->items[i];

        if (item & ITEM_IS_READ)
            expect_read(&w, (const struct hf_state_read *)(item & ~ITEM_IS_READ));
        else
            w.bytes += hf_apply_expect(w.store, ((const struct hf_state_entry *)item)->entry, uses_disk);
    } while (++i < j->n && w.bytes < bytes_max);
    if (uses_disk)
        hf_store_read_ahead(w.store, &j->st->is_in_hurry);
    else
        hf_store_prefetch(w.store);
    hf_store_rest(w.store);
    return i;
}
