/* log_effects.c: prints the changes of keys that a replayed entry has made, each with its cause. */
#include "replay/log.h"

#include "base/json.h"
#include "command/ops.h"
#include "command/realm.h"
#include "command/stored_map.h"
#include "entry/senders.h"
#include "replay/replay.h"
#include "sql/ops.h"

#include <ctype.h>
#include <inttypes.h>

/* The cause is repeated for each key that the command has changed, so it is short even with --full. */
#define CAUSE_WORDS_MAX 8u

/* The command whose changes are being printed. It is rendered only if one of them is selected. */
struct cause {
    struct log_printer *p;
    struct hf_store *store;
    const struct hf_slots *slots; /* of the shard; NULL = all */
    enum hf_untagged untagged;
    uint16_t op; /* 0 = none: the changes are those of expiry */
    struct hf_slice payload;
    uint32_t n_parts;
    uint16_t shown_op; /* of the command in `text`; 0 = that is a transaction */
    struct hf_buf text;
    bool is_selected;
};

static void note_part(void *data, const struct hf_rendered *c)
{
    struct cause *cause = data;
    const struct log_filter *f = &cause->p->filter;
    struct hf_buf *text = &cause->text;

    if (c->flags & HF_RENDER_INTERNAL)
        return;
    for (unsigned i = 0; i < c->n_via; i++)
        cause->is_selected = cause->is_selected || log_selects_name(f, hf_buf_slice(&c->via[i]));
    if (cause->n_parts++ == 0) {
        cause->shown_op = c->op;
        log_put_words(cause->p, text, c, CAUSE_WORDS_MAX);
        for (unsigned i = 0; i < c->n_via; i++)
            hf_buf_printf(text, "%s%.*s", i == 0 ? " via " : ", ", (int)c->via[i].len, (const char *)c->via[i].data);
    } else if (cause->n_parts == 2 && cause->shown_op != HF_OP_TXN && cause->op != HF_OP_SQL &&
               cause->op != HF_OP_SQL_ONCE) {
        /* The feed has the op of a change, but not which part of the transaction had that op. */
        cause->shown_op = 0;
        text->len = 0;
        hf_buf_printf(text, "MULTI");
    }
}

/* Describes the cause in p->name, and returns whether --command selects it. */
static bool describe(struct cause *cause, const struct hf_feed_record *r, bool is_expiry)
{
    const struct hf_command *row = hf_command_by_op(r->op);
    struct log_printer *p = cause->p;

    p->name.len = 0;
    if (is_expiry || cause->op == 0) {
        if (is_expiry && r->change.ended_lease != 0)
            hf_buf_printf(&p->name, "the end of lease %" PRIu64, r->change.ended_lease);
        else
            hf_buf_printf(&p->name, is_expiry ? "its expiry time" : "the expiry of fields");
        return p->filter.commands.len == 0;
    }
    if (cause->n_parts == 0)
        log_render(p, cause->op, cause->payload, note_part, cause);
    if (row && r->op != cause->shown_op && row->name[0] != '_') {
        for (const char *c = row->name; *c != '\0'; c++)
            hf_buf_put_u8(&p->name, *c == '|' ? ' ' : (uint8_t)toupper((unsigned char)*c));
        hf_buf_printf(&p->name, " in ");
    }
    hf_buf_put(&p->name, cause->text.data, cause->text.len);
    return cause->is_selected || log_selects_name(&p->filter, hf_buf_slice(&p->name)) ||
           log_selects_name(&p->filter, hf_buf_slice(&cause->text));
}

static void print_effect(struct cause *cause, struct log_place place, const struct hf_feed_record *r,
                         const char *effect, bool is_expiry)
{
    const struct hf_change *c = &r->change;
    struct log_printer *p = cause->p;

    if (is_expiry)
        place.user.len = 0;
    if (!log_selects_place(&p->filter, &place) || !describe(cause, r, is_expiry))
        return;
    log_begin_line(p, &place, c->database);
    if (p->is_json) {
        hf_buf_printf(&p->line, ",\"effect\":\"%s\",\"key\":", effect);
        if (c->is_all)
            hf_buf_printf(&p->line, "null");
        else
            hf_json_string(&p->line, c->key, HF_JSON_TOOL);
        hf_buf_printf(&p->line, ",\"by\":");
        hf_json_string(&p->line, hf_buf_slice(&p->name), HF_JSON_TOOL);
    } else {
        hf_buf_printf(&p->line, "%s%s", effect, c->is_all ? "" : " ");
        if (!c->is_all)
            hf_render_quote(&p->line, c->key, SIZE_MAX);
        hf_buf_printf(&p->line, "  # by ");
        hf_buf_put(&p->line, p->name.data, p->name.len);
    }
    log_end_line(p);
}

/* Whether a split has left the key in this shard. */
static bool is_foreign(const struct cause *cause, const struct hf_feed_record *r)
{
    if (r->change.is_all || cause->slots == NULL)
        return false;
    return !hf_slots_have(cause->slots,
                          r->realm != 0 ? hf_realm_slot(r->realm) : hf_key_slot(r->change.key, cause->untagged));
}

/* Returns false for the expiry of a key whose realm is dead, because the tenant had lost that key before. */
static bool find_tenant(const struct cause *cause, const struct hf_feed_record *r, struct log_place *place)
{
    struct hf_realm_note note = {0};
    bool is_dead = r->realm != 0 && hf_realm_note(cause->store, r->realm, &note) == HF_REALM_DEAD;

    place->realm = r->realm;
    place->tenant = note.tenant;
    return !is_dead || cause->op != 0;
}

static void print_changes(struct cause *cause, struct log_place place, struct hf_slice feed, size_t from, size_t to)
{
    struct hf_feed_record r;
    struct hf_reader in;
    uint64_t index = 0;

    if (from == to)
        return;
    for (in = hf_reader(hf_slice(feed.ptr + from, to - from)); hf_feed_next(&in, &index, &r);) {
        const struct hf_change *c = &r.change;

        if (r.kind != HF_FEED_KEY || !(c->is_all || log_matches(&cause->p->filter.keys, c->key)))
            continue;
        if (is_foreign(cause, &r) || !find_tenant(cause, &r, &place))
            continue;
        if (c->has_expired)
            print_effect(cause, place, &r, "expired", true);
        if (c->is_all)
            print_effect(cause, place, &r, r.op == HF_OP_SWAPDB ? "swapped" : "flushed", false);
        else if (r.op == HF_OP_EVICT)
            print_effect(cause, place, &r, "evicted", false);
        else if (c->before != HF_TYPE_NONE)
            print_effect(cause, place, &r, c->after != HF_TYPE_NONE ? "changed" : "deleted", false);
        else if (c->after != HF_TYPE_NONE)
            print_effect(cause, place, &r, "created", false);
    }
}

void log_print_effects(struct log_printer *p, const struct hf_replay_step *step)
{
    const struct hf_log_entry *e = step->entry;
    struct hf_slice bytes = hf_slice(e->data, e->len);
    const struct log_place entry = {
        .index = e->index, .time_ms = hf_store_log_time_ms(step->store) + hf_store_wall_offset_ms(step->store)};
    struct hf_slots slots;
    bool has_slots = p->names_shard && step->feed.len != 0 && hf_stored_slots(step->store, &slots);
    enum hf_untagged untagged = has_slots ? hf_stored_untagged(step->store) : HF_UNTAGGED_SPREAD;
    struct cause expiry = {.p = p, .store = step->store, .slots = has_slots ? &slots : NULL, .untagged = untagged},
                 cause = expiry;
    struct hf_entry_reader reader;
    uint32_t n = step->result->n;

    print_changes(&expiry, entry, step->feed, 0, step->feed_at[0]);
    if (n != 0 && hf_entry_decode(&reader, bytes) == 0) {
        struct hf_senders_reader senders = hf_senders_reader(bytes);
        struct log_place place = entry;

        for (uint32_t i = 0; i < n && hf_entry_next(&reader, &cause.op, &cause.payload); i++) {
            cause.n_parts = 0;
            cause.text.len = 0;
            cause.is_selected = false;
            place.command = i + 1;
            place.user = log_user(hf_senders_at(&senders, i), 0);
            print_changes(&cause, place, step->feed, step->feed_at[i], step->feed_at[i + 1]);
        }
    }
    print_changes(&expiry, entry, step->feed, step->feed_at[n], step->feed.len);
    hf_buf_free(&cause.text);
}
