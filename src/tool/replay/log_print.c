/* log_print.c: selects the commands of an entry, and prints each as a line of text or JSON. */
#include "replay/log.h"

#include "acl/sender.h"
#include "acl/tenant_record.h"
#include "base/json.h"
#include "base/util.h"
#include "command/realm.h"
#include "entry/senders.h"
#include "replay/replay.h"
#include "sql/ops.h"
#include "tenant/tenant.h"
#include "tool/times.h"

#include <errno.h>
#include <inttypes.h>

/* Limits of a line of text without --full. */
#define VALUE_BYTES_MAX 100u
#define NAME_BYTES_MAX  1024u
#define WORDS_MAX       32u
#define CALL_BYTES_MAX  200u /* of the arguments, and of the message */

struct visit {
    struct log_printer *p;
    struct log_place place;
    struct hf_slice sender;
    const struct hf_rendered *script; /* whose records are being printed */
    /* What `examine` has found in the command. */
    bool has_call, is_selected, may_append;
};

/* ---- filters ------------------------------------------------------------------------------------- */

static bool matches_any(const struct hf_buf *patterns, struct hf_slice text, bool ignores_case)
{
    for (struct hf_reader in = hf_reader(hf_buf_slice(patterns)); hf_reader_left(&in) != 0;)
        if (hf_glob_match(hf_read_slice(&in), text, ignores_case))
            return true;
    return false;
}

bool log_matches(const struct hf_buf *patterns, struct hf_slice text)
{
    return patterns->len == 0 || matches_any(patterns, text, false);
}

struct hf_slice log_user(struct hf_slice sender, unsigned flags)
{
    struct hf_slice user = hf_sender_user(sender);

    return user.len != 0 || user.ptr == NULL || (flags & HF_RENDER_BY_NODE) ? user : hf_slice_str("default");
}

/* A realm without a name may belong to any tenant of its slot. */
static bool selects_tenant(const struct log_filter *f, const struct log_place *place)
{
    if (f->tenant == NULL)
        return !f->is_root_only || place->realm == 0;
    if (place->tenant.len != 0)
        return hf_slice_eq(place->tenant, hf_slice_str(f->tenant));
    return place->realm != 0 && hf_realm_slot(place->realm) == hf_hash_slot(hf_slice_str(f->tenant));
}

bool log_selects_place(const struct log_filter *f, const struct log_place *place)
{
    return place->time_ms >= f->since_ms && place->time_ms <= f->until_ms && selects_tenant(f, place) &&
           !(place->index == f->first_index && place->command < f->first_command) &&
           !(place->index == f->last_index && f->last_command != 0 && place->command > f->last_command) &&
           (f->users.len == 0 || (place->user.len != 0 && log_matches(&f->users, place->user)));
}

bool log_selects_name(const struct log_filter *f, struct hf_slice text)
{
    unsigned n_words = 0;

    for (size_t i = 0; i <= text.len && n_words < 2; i++) {
        if (i < text.len && text.ptr[i] != ' ')
            continue;
        if (matches_any(&f->commands, hf_slice(text.ptr, i), true))
            return true;
        n_words++;
    }
    return f->commands.len == 0;
}

static bool is_selected_word(const struct log_filter *f, const struct hf_rendered *c, uint32_t i)
{
    return (c->kinds[i] == HF_RENDER_KEY && matches_any(&f->keys, c->words.at[i], false)) ||
           (c->kinds[i] == HF_RENDER_TOPIC && matches_any(&f->topics, c->words.at[i], false));
}

static bool selects_keys(const struct log_filter *f, const struct hf_rendered *c)
{
    if (f->tenant != NULL && (c->op == HF_OP_TENANT_DROP || c->op == HF_OP_TENANT_SWITCH)) /* all its data ends */
        return true;
    if (f->keys.len != 0 ? c->flags & HF_RENDER_ALL_KEYS : f->topics.len == 0 && f->sql_databases.len == 0)
        return true;
    if (c->sql_database.len != 0 && matches_any(&f->sql_databases, c->sql_database, false))
        return true;
    for (uint32_t i = 0; i < c->words.n; i++)
        if (is_selected_word(f, c, i))
            return true;
    return false;
}

static bool selects_command(struct log_printer *p, const struct hf_rendered *c)
{
    if (p->filter.commands.len == 0)
        return true;
    for (unsigned i = 0; i < c->n_via; i++)
        if (log_selects_name(&p->filter, hf_buf_slice(&c->via[i])))
            return true;
    p->name.len = 0;
    hf_render_quote(&p->name, c->words.at[0], NAME_BYTES_MAX);
    if (c->words.n > 1 && c->kinds[1] == HF_RENDER_PLAIN) {
        hf_buf_put_u8(&p->name, ' ');
        hf_render_quote(&p->name, c->words.at[1], NAME_BYTES_MAX);
    }
    return log_selects_name(&p->filter, hf_buf_slice(&p->name));
}

/* Returns the position of the summary among the words, or 0. */
static uint32_t find_call(const struct hf_rendered *c)
{
    const uint8_t *kind = memchr(c->kinds, HF_RENDER_CALL, c->words.n);

    return kind != NULL ? (uint32_t)(kind - c->kinds) : 0;
}

static bool selects_function(const struct log_printer *p, const struct hf_rendered *c)
{
    uint32_t at = find_call(c);

    return p->filter.functions.len == 0 ||
           (at != 0 && matches_any(&p->filter.functions, log_call_of(&p->outcome, c, c->words.at[at]).function, true));
}

static bool selects(struct log_printer *p, const struct hf_rendered *c)
{
    return (!(c->flags & HF_RENDER_INTERNAL) || p->filter.shows_all) && selects_keys(&p->filter, c) &&
           selects_command(p, c) && selects_function(p, c);
}

/* Whether the filter could select a record that this script appends. */
static bool selects_appended(struct log_printer *p, const struct hf_rendered *c)
{
    return (c->flags & HF_RENDER_SCRIPT) && p->filter.topics.len != 0 && p->filter.functions.len == 0 &&
           (selects_command(p, c) || log_selects_name(&p->filter, hf_slice_str("HF.PRODUCE")));
}

/* ---- lines --------------------------------------------------------------------------------------- */

/* A valid name needs no quotes. */
static void put_tenant(struct hf_buf *out, const char *before, const struct log_place *place, const char *after)
{
    if (place->realm == 0)
        return;
    if (hf_tenant_is_name(place->tenant))
        hf_buf_printf(out, "%s%.*s%s", before, (int)place->tenant.len, (const char *)place->tenant.ptr, after);
    else
        hf_buf_printf(out, "%s@%" PRIu64 "%s", before, place->realm, after);
}

void log_begin_line(struct log_printer *p, const struct log_place *place, unsigned database)
{
    struct hf_buf *out = &p->line;
    char time[HF_TIME_SIZE];

    out->len = 0;
    p->line_ms = place->time_ms;
    hf_buf_printf(out, "%s", p->is_json ? "{\"position\":\"" : "");
    if (p->names_shard)
        hf_buf_printf(out, "%" PRIu32 ":", p->shard);
    hf_buf_printf(out, "%" PRIu64, place->index);
    if (place->command != 0)
        hf_buf_printf(out, ".%" PRIu32, place->command);
    if (!p->is_json) {
        hf_buf_printf(out, " %s ", hf_time_format(place->time_ms, time));
        hf_render_quote(out, place->user.len != 0 ? place->user : hf_slice_str("-"), NAME_BYTES_MAX);
        hf_buf_put_u8(out, ' ');
        put_tenant(out, "", place, "/");
        hf_buf_printf(out, "db%u ", database);
        return;
    }
    hf_buf_printf(out, "\",\"index\":%" PRIu64 ",\"time\":\"%s\",\"user\":", place->index,
                  hf_time_format(place->time_ms, time));
    if (place->user.len != 0)
        hf_json_string(out, place->user, HF_JSON_TOOL);
    else
        hf_buf_printf(out, "null");
    put_tenant(out, ",\"tenant\":\"", place, "\"");
    hf_buf_printf(out, ",\"db\":%u", database);
    if (p->names_shard)
        hf_buf_printf(out, ",\"shard\":%" PRIu32, p->shard);
}

void log_end_line(struct log_printer *p)
{
    hf_buf_printf(&p->line, "%s\n", p->is_json ? "}" : "");
    if (p->is_spooled &&
        fwrite(&(struct log_spooled){p->line_ms, p->line.len}, sizeof(struct log_spooled), 1, p->to) != 1)
        p->write_error = errno;
    if (p->before_line && !p->is_spooled)
        p->before_line(p->data);
    if (p->write_error == 0 && fwrite(p->line.data, 1, p->line.len, p->to) != p->line.len)
        p->write_error = errno;
    p->n_lines++;
}

void log_put_words(const struct log_printer *p, struct hf_buf *out, const struct hf_rendered *c, uint32_t n_max)
{
    uint32_t n_omitted = 0, n_extra = 0;

    for (uint32_t i = 0; i <= c->words.n; i++) {
        if (i >= n_max && i < c->words.n && (n_extra == n_max || !is_selected_word(&p->filter, c, i))) {
            n_omitted++;
            continue;
        }
        if (n_omitted != 0)
            hf_buf_printf(out, " ...(%" PRIu32 " more)", n_omitted);
        if (i == c->words.n)
            break;
        n_omitted = 0;
        n_extra += i >= n_max;
        hf_buf_put(out, " ", i != 0);
        hf_render_quote(out, c->words.at[i],
                        p->is_full || c->kinds[i] == HF_RENDER_CALL ? SIZE_MAX
                        : c->kinds[i] == HF_RENDER_VALUE            ? VALUE_BYTES_MAX
                                                                    : NAME_BYTES_MAX);
    }
}

static void put_element(struct hf_buf *out, struct hf_slice text)
{
    hf_buf_put(out, ",", out->data[out->len - 1] != '[');
    hf_json_string(out, text, HF_JSON_TOOL);
}

static void put_json(struct hf_buf *out, const struct hf_rendered *c)
{
    hf_buf_printf(out, ",\"command\":[");
    for (uint32_t i = 0; i < c->words.n; i++)
        put_element(out, c->words.at[i]);
    hf_buf_printf(out, "],\"keys\":[");
    for (uint32_t i = 0; i < c->words.n; i++)
        if (c->kinds[i] == HF_RENDER_KEY)
            put_element(out, c->words.at[i]);
    hf_buf_printf(out, "],\"via\":[");
    for (unsigned i = 0; i < c->n_via; i++)
        put_element(out, hf_buf_slice(&c->via[i]));
    hf_buf_put_u8(out, ']');
    if (c->sql_database.len != 0) {
        hf_buf_printf(out, ",\"sql_database\":");
        hf_json_string(out, c->sql_database, HF_JSON_TOOL);
    }
}

static void put_member(struct hf_buf *out, const char *before, struct hf_slice text)
{
    hf_buf_printf(out, "%s", before);
    hf_json_string(out, text, HF_JSON_TOOL);
}

static void put_json_call(struct hf_buf *out, const struct log_call *call)
{
    struct hf_slice version = call->version.len != 0 ? call->version : hf_slice_str("null");

    put_member(out, ",\"call\":{\"function\":", call->function);
    put_member(out, ",\"arguments\":", call->arguments);
    hf_buf_printf(out, ",\"version\":%.*s", (int)version.len, (const char *)version.ptr);
    put_member(out, ",\"outcome\":", call->outcome);
    put_member(out, ",\"message\":", call->message);
    hf_buf_put_u8(out, '}');
}

static void put_cut(struct hf_buf *out, const char *before, struct hf_slice text, size_t bytes_max)
{
    struct hf_slice shown = hf_render_cut(text, bytes_max);

    hf_buf_printf(out, "%s", before);
    hf_buf_put(out, shown.ptr, shown.len);
    hf_buf_put(out, "...", shown.len != text.len ? 3 : 0);
}

/* The parts are shortened separately, so that long arguments do not hide the outcome. */
static struct hf_slice call_text(struct log_printer *p, const struct log_call *call)
{
    size_t bytes_max = p->is_full || p->is_json ? SIZE_MAX : CALL_BYTES_MAX;

    p->call.len = 0;
    put_cut(&p->call, "CALL ", call->function, SIZE_MAX);
    put_cut(&p->call, "(", call->arguments, bytes_max);
    put_cut(&p->call, call->version.len != 0 ? ") v" : ")", call->version, SIZE_MAX);
    put_cut(&p->call, " -> ", call->outcome, SIZE_MAX);
    put_cut(&p->call, call->message.len != 0 ? " " : "", call->message, bytes_max);
    return hf_buf_slice(&p->call);
}

static struct hf_slice tenant_of(const struct visit *v, const struct hf_rendered *c)
{
    struct hf_reader in = hf_reader(c->payload);

    if (c->realm != 0)
        return hf_sender_tenant(v->sender, c->realm);
    if ((c->flags & HF_RENDER_UNREADABLE) && v->p->filter.tenant != NULL)
        return hf_slice_str(v->p->filter.tenant);
    return c->flags & HF_RENDER_ON_TENANT ? hf_read_slice(&in) : hf_slice_str("");
}

static bool enter_place(struct visit *v, const struct hf_rendered *c)
{
    v->place.user = log_user(v->sender, c->flags);
    v->place.realm = c->realm;
    v->place.tenant = tenant_of(v, c);
    return log_selects_place(&v->p->filter, &v->place);
}

static void print_line(struct visit *v, const struct hf_rendered *c, bool was_skipped)
{
    struct log_printer *p = v->p;
    uint32_t at = find_call(c);
    struct log_call call = {0};

    if (at != 0) {
        call = log_call_of(&p->outcome, c, c->words.at[at]);
        c->words.at[at] = call_text(p, &call);
    }
    p->has_named_key = p->has_named_key || !(c->flags & HF_RENDER_ALL_KEYS);
    log_begin_line(p, &v->place, c->database);
    if (p->is_json) {
        put_json(&p->line, c);
        if (at != 0)
            put_json_call(&p->line, &call);
        hf_buf_printf(&p->line, "%s", was_skipped ? ",\"applied\":false" : "");
    } else {
        log_put_words(p, &p->line, c, p->is_full ? UINT32_MAX : WORDS_MAX);
        for (unsigned i = 0; i < c->n_via; i++)
            hf_buf_printf(&p->line, "%s%.*s", i == 0 ? "  # via " : ", ", (int)c->via[i].len,
                          (const char *)c->via[i].data);
        if (was_skipped)
            hf_buf_printf(&p->line, "%snot applied", c->n_via == 0 ? "  # " : ", ");
    }
    log_end_line(p);
}

/* The record has the place of its script, which becomes its innermost container. */
static void print_appended(void *data, const struct hf_rendered *record)
{
    struct visit *v = data;
    struct hf_rendered c = *v->script;
    struct hf_buf *name = &c.via[c.n_via < HF_NEST_DEPTH_MAX + 1 ? c.n_via++ : HF_NEST_DEPTH_MAX];

    *name = (struct hf_buf){0};
    hf_render_quote(name, c.words.at[0], NAME_BYTES_MAX);
    if (c.words.n > 1 && !hf_slice_is(c.words.at[0], "eval")) {
        hf_buf_put_u8(name, ' ');
        hf_render_quote(name, c.words.at[1], NAME_BYTES_MAX);
    }
    c.words = record->words;
    c.kinds = record->kinds;
    if (selects(v->p, &c))
        print_line(v, &c, false);
    hf_buf_free(name);
}

/* Nothing is known about an unreadable command, so it may concern any key and any tenant. A call that did not take
 * effect says so in its outcome. */
static void print_command(void *data, const struct hf_rendered *c)
{
    struct visit *v = data;
    struct log_printer *p = v->p;
    bool was_skipped = p->outcome.is_known && find_call(c) == 0 && !log_was_applied(&p->outcome, c->part);

    if (!enter_place(v, c))
        return;
    p->n_unreadable += (c->flags & HF_RENDER_UNREADABLE) != 0;
    if ((c->flags & HF_RENDER_UNREADABLE) || (selects(p, c) && (!was_skipped || p->filter.shows_all)))
        print_line(v, c, was_skipped);
    if (p->outcome.is_known && selects_appended(p, c)) {
        p->scripted = p->scripted != NULL ? p->scripted : hf_renderer_new();
        v->script = c;
        log_render_appended(&p->outcome, c->part, p->scripted, print_appended, v);
    }
}

static struct hf_renderer *renderer_of(struct log_printer *p)
{
    if (p->renderer == NULL)
        p->renderer = hf_renderer_new();
    return p->renderer;
}

void log_render(struct log_printer *p, uint16_t op, struct hf_slice payload, hf_render_cb cb, void *data)
{
    hf_render(renderer_of(p), op, payload, cb, data);
}

static void examine(void *data, const struct hf_rendered *c)
{
    struct visit *v = data;
    bool is_row = c->sql_database.len != 0 && memchr(c->kinds, HF_RENDER_TOPIC, c->words.n) != NULL, is_selected;

    v->has_call |= find_call(c) != 0;
    if (!enter_place(v, c))
        return;
    is_selected = selects(v->p, c);
    v->is_selected |= is_selected;
    v->may_append |= (is_selected && is_row && v->p->filter.topics.len != 0) || selects_appended(v->p, c);
}

/* Only such commands are printed with their outcomes, so that no line depends on where a replay has begun. */
static bool needs_outcome(struct visit *v, uint16_t op, struct hf_slice payload)
{
    if (op != HF_OP_SQL && op != HF_OP_SQL_AROUND && v->p->filter.topics.len == 0)
        return false;
    v->has_call = v->is_selected = v->may_append = false;
    log_render(v->p, op, payload, examine, v);
    return (v->has_call && v->is_selected) || v->may_append;
}

bool log_needs_replay(struct log_printer *p, const struct hf_log_entry *e, int64_t time_ms)
{
    struct visit v = {.p = p, .place = {.index = e->index, .time_ms = time_ms}};
    struct hf_slice bytes = hf_slice(e->data, e->len), payload;
    struct hf_entry_reader reader;
    struct hf_senders_reader senders;
    uint16_t op;

    if (e->type != HF_ENTRY_COMMAND || hf_entry_decode(&reader, bytes) != 0)
        return false;
    senders = hf_senders_reader(bytes);
    while (hf_entry_next(&reader, &op, &payload)) {
        v.sender = hf_senders_at(&senders, v.place.command++);
        if (needs_outcome(&v, op, payload))
            return true;
    }
    return false;
}

void log_print_entry(struct log_printer *p, const struct hf_log_entry *e, int64_t time_ms,
                     const struct hf_replay_step *step)
{
    struct visit v = {.p = p, .place = {.index = e->index, .time_ms = time_ms}};
    struct hf_slice bytes = hf_slice(e->data, e->len), payload;
    struct hf_entry_reader reader = {0};
    struct hf_senders_reader senders;
    uint16_t op;

    if (e->type == HF_ENTRY_COMMAND && hf_entry_decode(&reader, bytes) != 0) {
        log_render(p, 0, bytes, print_command, &v);
        return;
    }
    if (reader.header.count == 0) {
        hf_render_entry(renderer_of(p), e, print_command, &v);
        return;
    }
    p->lacks_outcomes = p->lacks_outcomes || (step == NULL && log_needs_replay(p, e, time_ms));
    senders = hf_senders_reader(bytes);
    for (uint32_t i = 0; hf_entry_next(&reader, &op, &payload); i++) {
        v.sender = hf_senders_at(&senders, v.place.command++);
        if (step != NULL && i < step->result->n && needs_outcome(&v, op, payload))
            log_outcome_load(&p->outcome, step, i, op);
        hf_renderer_choose(renderer_of(p), p->outcome.is_known ? log_was_applied : NULL, &p->outcome);
        log_render(p, op, payload, print_command, &v);
        hf_renderer_choose(p->renderer, NULL, NULL);
        p->outcome.is_known = false;
    }
}

void log_printer_free(struct log_printer *p)
{
    if (p->renderer)
        hf_renderer_free(p->renderer);
    if (p->scripted)
        hf_renderer_free(p->scripted);
    hf_buf_free(&p->outcome.parts);
    hf_buf_free(&p->call);
    hf_buf_free(&p->filter.functions);
    hf_buf_free(&p->filter.keys);
    hf_buf_free(&p->filter.topics);
    hf_buf_free(&p->filter.sql_databases);
    hf_buf_free(&p->filter.commands);
    hf_buf_free(&p->filter.users);
    hf_buf_free(&p->line);
    hf_buf_free(&p->name);
}
