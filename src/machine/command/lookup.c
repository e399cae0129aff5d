/* lookup.c: key lookups and expiry checks for read handlers. An object that has expired by the leader's clock but not
 * by log time can be reported neither as live (its time has passed) nor as absent (it would reappear after a failover
 * to a node with a slower clock). The read therefore requests a tick, which advances log time, and runs again
 * afterwards. */
#include "base/util.h"
#include "command/args.h"
#include "store/meter.h"

#include "store/items.h"
#include "store/long.h"
#include "store/usage.h"
#include "value/claim.h"

#define MATCHED_BYTES_A_STEP 2u

bool hf_read_is_due(struct hf_read_ctx *cx, int64_t expires_at_ms)
{
    if (expires_at_ms == 0 || expires_at_ms > cx->clock_ms)
        return false;
    cx->needs_tick = true;
    return true;
}

int64_t hf_read_left_ms(const struct hf_read_ctx *cx, int64_t expires_at_ms)
{
    int64_t now = hf_store_log_time_ms(cx->store);

    if (now < cx->shown_clock_ms)
        now = cx->shown_clock_ms;
    return expires_at_ms > now ? expires_at_ms - now : 0;
}

bool hf_read_is_too_long(struct hf_read_ctx *cx, struct hf_reply *out, size_t start)
{
    if ((cx->turn && cx->turn->is_over) || hf_reply_is_refused(out))
        return true;
    if (cx->bytes_max == 0 || out->buf.len - start <= cx->bytes_max)
        return false;
    cx->is_too_long = true;
    return true;
}

bool hf_match_counted(struct hf_store *s, struct hf_slice pattern, struct hf_slice text, bool nocase)
{
    uint64_t steps = hf_store_steps_left(s);
    uint64_t given = steps == UINT64_MAX ? steps : (steps + 1) * MATCHED_BYTES_A_STEP, left = given;
    bool matches = (steps != 0 || hf_store_charge(s, 0)) && hf_glob_match_within(pattern, text, nocase, &left);

    return hf_store_charge(s, (given - left) / MATCHED_BYTES_A_STEP) && matches;
}

bool hf_read_has_all(struct hf_read_ctx *cx, uint64_t n_steps)
{
    if (!cx->turn)
        return hf_store_charge(cx->store, n_steps);
    if (cx->turn->is_over || !cx->turn->has_all(cx->turn, n_steps))
        return false;
    cx->store = NULL; /* others use it now */
    return true;
}

static bool seen(struct hf_read_ctx *cx, struct hf_slice key, bool is_found, const struct hf_row *row)
{
    if (!is_found) {
        cx->misses++;
        return false;
    }
    if (hf_read_is_due(cx, row->expires_at_ms))
        return false;
    cx->hits++;
    if (!cx->is_passive)
        hf_store_note_read(cx->store, key);
    return true;
}

bool hf_read_row(struct hf_read_ctx *cx, struct hf_slice key, struct hf_row *row, struct hf_string *string)
{
    return seen(cx, key, hf_store_get_unless_long(cx->store, key, row, string), row);
}

void hf_reply_string(struct hf_reply *out, struct hf_store *s, const struct hf_string *string, uint64_t from,
                     uint64_t n)
{
    hf_store_read_string_to(s, string, from, n, hf_reply_bulk_space(out, n));
}

bool hf_read_peek(struct hf_read_ctx *cx, struct hf_slice key, struct hf_row *row)
{
    return seen(cx, key, hf_store_peek(cx->store, key, row), row);
}

bool hf_read_string(struct hf_read_ctx *cx, struct hf_slice key, struct hf_row *row, struct hf_string *string)
{
    return seen(cx, key, hf_store_find_string(cx->store, key, row, string), row);
}

bool hf_read_item(struct hf_read_ctx *cx, struct hf_slice key, struct hf_slice name, struct hf_item *item)
{
    return hf_store_item_get(cx->store, key, name, item) && !hf_read_is_due(cx, item->expires_at_ms);
}
