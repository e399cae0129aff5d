/* commands.c: checks and applies the rows of hf_commands. Like the commands of a script, they are planned and checked
 * against the user's rights on every node, at the position of their transaction in the log. */
#include "sql/internal.h"

#include "acl/acl.h"
#include "base/mem.h"
#include "base/notices.h"
#include "base/util.h"
#include "command/args.h"
#include "command/budget.h"
#include "command/confine.h"
#include "command/debts.h"
#include "command/feed.h"
#include "command/limit.h"
#include "command/nest.h"
#include "command/ops.h"
#include "command/realm_limit.h"
#include "command/variable.h"
#include "pipeline/schema_events.h"
#include "store/meter.h"
#include "store/settings.h"
#include "store/size.h"

#define TABLE "hf_commands"

/* The text of a flat error. */
static struct hf_slice text_of(const struct hf_reply *error)
{
    struct hf_reader in = hf_reader(hf_buf_slice(&error->buf));

    (void)hf_read_u8(&in);
    return hf_read_slice(&in);
}

/* Only writes of data. Their effects can be undone, and they are useful without their replies. */
static bool is_allowed(const struct hf_command *row)
{
    if (strcmp(row->name, "hf.produce") == 0 || strcmp(row->name, "hf.group|commit") == 0)
        return true;
    if ((row->flags & HF_CMD_ADMIN) || row->waits != NULL || row->op == HF_OP_LOCK ||
        row->doc.group == HF_GROUP_SCRIPTING || row->doc.group == HF_GROUP_TOPIC)
        return false;
    return hf_command_has_keys(row) || row->channels != HF_CHANNELS_NONE;
}

/* Returns the row of EVAL, EVALSHA or FCALL, or NULL. A script that only reads also runs as a write here, because its
 * error undoes the transaction. */
static const struct hf_command *find_script(const struct hf_args *words)
{
    const struct hf_command *row = words->n >= 3 ? hf_command_find(words->at[0]) : NULL;

    return row != NULL && (row->op == HF_OP_EVAL || row->op == HF_OP_EVALSHA || row->op == HF_OP_FCALL) ? row : NULL;
}

/* Returns the row with its plan, or NULL with the error in plan->refusal. */
static const struct hf_command *plan_command(struct hf_plan *plan, const struct hf_args *words, const char *outer)
{
    const struct hf_command *row = hf_plan_is_at(plan, HF_LEVEL_TRIGGERS) ? find_script(words) : NULL;

    if (row != NULL) {
        if (hf_command_plan(row, plan, words) != 0)
            return NULL;
        hf_plan_needs(plan, HF_LEVEL_TRIGGERS);
        return row;
    }
    plan->refusal.buf.len = 0;
    row = hf_nested_resolve(words, 0, outer, &plan->refusal);
    if (row != NULL && !is_allowed(row)) {
        hf_reply_errorf(&plan->refusal, "ERR '%s' can not be used inside '%s'", row->name, outer);
        return NULL;
    }
    return row != NULL && hf_command_plan(row, plan, words) == 0 ? row : NULL;
}

const struct hf_command *hf_sql_plan_deferred(struct hf_plan *plan, const struct hf_args *words, const char *outer)
{
    const struct hf_command *row;

    if (!hf_arg_is(words, 0, "sql.exec"))
        return plan_command(plan, words, outer);
    row = hf_command_resolve(words, &plan->refusal);
    return row != NULL && hf_command_plan(row, plan, words) == 0 ? row : NULL;
}

static bool lacks_level(const struct hf_command *row, const struct hf_plan *plan, uint32_t level, struct hf_reply *out)
{
    if (plan->level > level)
        hf_reply_errorf(out, "ERR '%s' needs feature level %u, and this cluster has %u", row->name, plan->level, level);
    return plan->level > level;
}

bool hf_sql_put_command(uint32_t level, const struct hf_slice *words, size_t n, struct hf_buf *out,
                        struct hf_buf *error)
{
    struct hf_plan plan = {0};
    struct hf_args args = {(struct hf_slice *)(uintptr_t)words, (uint32_t)n};
    const struct hf_command *row = plan_command(&plan, &args, TABLE);
    bool is_valid = row != NULL && !lacks_level(row, &plan, level, &plan.refusal);
    struct hf_slice problem = text_of(&plan.refusal);

    if (is_valid) {
        hf_buf_put_u32(out, (uint32_t)n);
        for (size_t i = 0; i < n; i++)
            hf_buf_put_slice(out, words[i]);
    }
    hf_buf_put(error, problem.ptr, problem.len);
    hf_plan_free(&plan);
    return is_valid;
}

bool hf_sql_next_command(struct hf_reader *in, struct hf_args *words)
{
    (void)hf_schema_events_take(in);
    if (hf_reader_left(in) == 0 || in->failed)
        return false;
    words->n = hf_read_u32(in);
    if (words->n == 0 || words->n > hf_reader_left(in) / 4) {
        in->failed = true;
        return false;
    }
    words->at = hf_realloc(words->at, words->n * sizeof *words->at);
    for (uint32_t i = 0; i < words->n; i++)
        words->at[i] = hf_read_slice(in);
    return !in->failed;
}

static bool find_command(struct hf_slice commands, bool (*match)(const struct hf_command *, const struct hf_args *))
{
    struct hf_reader in = hf_reader(commands);
    struct hf_reply none = {.discard = true};
    struct hf_args words = {0};
    bool is_found = false;

    while (!is_found && hf_sql_next_command(&in, &words)) {
        const struct hf_command *row = hf_command_resolve(&words, &none);

        is_found = row != NULL && match(row, &words);
    }
    hf_free(words.at);
    return is_found;
}

bool hf_sql_commands_may_grow(struct hf_slice commands)
{
    return find_command(commands, hf_command_may_grow);
}

static bool may_have_debts(const struct hf_command *row, const struct hf_args *words)
{
    return hf_debts_are_possible(row, words, true);
}

bool hf_sql_commands_may_have_debts(struct hf_slice commands)
{
    return find_command(commands, may_have_debts);
}

uint32_t hf_sql_hash_scripts(uint32_t hash, struct hf_slice commands)
{
    struct hf_reader in = hf_reader(commands);
    struct hf_args words = {0};

    while (hf_sql_next_command(&in, &words)) {
        const struct hf_command *row = words.n >= 2 ? hf_command_find(words.at[0]) : NULL;

        if (row != NULL && hf_command_is_variable(row)) {
            struct hf_slice name = words.at[row->doc.group == HF_GROUP_SCRIPTING];

            hash = hf_crc32c(hash, name.ptr, name.len) | 1;
        }
    }
    hf_free(words.at);
    return hash;
}

/* ---- applying ------------------------------------------------------------------------------------ */

struct batch {
    struct hf_store *store;
    struct hf_apply_ctx *cx; /* NULL if the rows are only checked */
    struct hf_slice user_name;
    struct hf_acl_user *user; /* NULL: everything is allowed */
    struct hf_plan plan;
    struct hf_reply reply; /* of the last command */
    struct hf_confinement confinement;
};

static void begin_batch(struct batch *b, struct hf_slice user, struct hf_slice database, bool is_heard)
{
    struct hf_slice text, initial = hf_slice_str("default");

    b->plan = (struct hf_plan){.level_max = hf_store_level(b->store), .realm = hf_store_entered(b->store)};
    b->confinement = (struct hf_confinement){.store = b->store, .user = user, .is_heard = is_heard};
    if (b->plan.realm == 0) /* all keys of a realm are in one shard */
        hf_confine_rows(&b->confinement, database);
    b->user_name = user.len != 0 ? user : initial;
    if (hf_store_user_get(b->store, b->user_name, &text))
        b->user = hf_acl_user_parse(text);
    else if (!hf_slice_eq(b->user_name, initial))
        b->user = hf_acl_user_new(); /* it was deleted in the meantime */
    if (b->user != NULL)
        hf_acl_user_set_level(b->user, hf_store_level(b->store));
}

static void end_batch(struct batch *b)
{
    hf_acl_user_free(b->user);
    hf_plan_free(&b->plan);
    hf_reply_free(&b->reply);
}

/* With several shards, the rows may use only the slot of their database (R234). */
static bool may_use_slot(struct batch *b, const struct hf_command *row, const struct hf_args *words)
{
    hf_confinement_check(&b->confinement, row, words);
    return !b->confinement.has_failed;
}

/* NULL becomes an empty word, so a key that is computed from one would silently be the same for all rows. */
static bool has_empty_key(const struct batch *b, const struct hf_command *row, const struct hf_args *words)
{
    for (uint32_t at = 0; hf_command_next_key(row, words, &at);) {
        if (words->at[at].len != 0)
            continue;
        if (b->plan.level_max >= HF_LEVEL_NUMBERS)
            return true;
        hf_notice("A row of hf_commands will fail if its key is NULL or empty. Add a condition or ifnull.",
                  b->plan.realm, "command %s", row->name);
    }
    return false;
}

/* Returns the row with its plan, or NULL with the error in b->reply. */
static const struct hf_command *admit(struct batch *b, const struct hf_args *words)
{
    const struct hf_command *row = plan_command(&b->plan, words, TABLE);
    struct hf_acl_refusal refusal;

    b->reply.buf.len = 0;
    if (row == NULL)
        hf_buf_move(&b->reply.buf, &b->plan.refusal.buf);
    else if (lacks_level(row, &b->plan, b->plan.level_max, &b->reply))
        return NULL;
    else if (has_empty_key(b, row, words))
        hf_reply_error(&b->reply, "ERR a key is NULL or empty");
    else if (hf_realm_forbids(b->store, row))
        hf_realm_refuse_row(row, &b->reply);
    else if (b->user != NULL && hf_acl_check(b->user, row, words, &refusal) != HF_ACL_ALLOWED)
        hf_acl_refuse(b->user_name, &refusal, &b->reply);
    else if (!may_use_slot(b, row, words))
        hf_reply_error(&b->reply, "CROSSSLOT the command does not use the slot of the SQL database");
    else
        return row;
    return NULL;
}

void sql_read_check(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct batch b = {.store = cx->store};

    begin_batch(&b, cx->user, args->at[2], false);
    if (admit(&b, &(struct hf_args){args->at + 3, args->n - 3}) != NULL)
        hf_reply_null(out);
    else
        hf_reply_bulk(out, text_of(&b.reply));
    end_batch(&b);
}

static void apply_command(struct batch *b, const struct hf_args *words)
{
    struct hf_store *store = b->store;
    const struct hf_command *row = admit(b, words);
    struct hf_slice payload = hf_buf_slice(&b->plan.payload);
    struct hf_reader in = hf_reader(payload);

    if (row == NULL)
        return;
    if (hf_realm_is_full(store)) {
        hf_realm_apply_full(b->cx, row, &in, &b->reply);
        hf_feed_changes(b->cx->feed, store, b->plan.op, payload);
    } else if (hf_store_is_full(store) && hf_row_growth(row) == HF_GROWTH_DIRECT) {
        hf_reply_error(&b->reply, HF_ERR_OOM);
        b->cx->is_refused = true;
    } else {
        row->apply(b->cx, &in, &b->reply);
        hf_apply_payload_end(&in, row->name);
        hf_feed_changes(b->cx->feed, store, b->plan.op, payload);
    }
}

bool sql_apply_commands(struct hf_apply_ctx *cx, struct hf_slice commands, struct hf_reader *in, struct hf_reply *out)
{
    struct batch b = {.store = cx->store, .cx = cx};
    struct hf_savepoint saved;
    struct hf_prng prng = cx->prng;
    struct hf_reader rows = hf_reader(commands);
    unsigned database = hf_store_selected(cx->store);
    struct hf_args words = {0};
    struct hf_slice name = hf_store_pages_selected_name(cx->store);
    uint32_t topic_slot = cx->topic_slot;
    bool has_failed = false;

    begin_batch(&b, cx->user, name.len != 0 ? name : hf_slice_str(HF_SQL_DEFAULT_DATABASE), hf_apply_is_heard(cx, out));
    if (hf_store_entered(cx->store) == 0)
        cx->topic_slot = (uint32_t)b.confinement.slot + 1;
    cx->sql_rows.are_running = true;
    cx->sql_rows.are_silent = out->discard;
    hf_store_select(cx->store, 0);
    saved = hf_apply_save(cx);
    while (!has_failed && hf_store_fits(cx->store, 0) && hf_sql_next_command(&rows, &words)) {
        hf_feed_part(cx->feed, words.at[0].ptr);
        apply_command(&b, &words);
        has_failed = hf_reply_first_tag(hf_buf_slice(&b.reply.buf)) == HF_REPLY_ERROR;
    }
    if (has_failed) {
        struct hf_slice text = text_of(&b.reply);

        hf_apply_undo(cx, &saved);
        cx->prng = prng; /* unlike a failed script; later commands must draw the same numbers in every release */
        hf_reply_errorf(out, "%.*s (%.*s in " TABLE "; the transaction was rolled back)", (int)text.len,
                        (const char *)text.ptr, (int)(words.at[0].len < 32 ? words.at[0].len : 32),
                        (const char *)words.at[0].ptr);
    } else {
        hf_apply_keep(cx);
    }
    hf_store_select(cx->store, database);
    cx->topic_slot = topic_slot;
    cx->sql_rows.are_running = cx->sql_rows.are_silent = false;
    in->failed = in->failed || rows.failed;
    hf_free(words.at);
    end_batch(&b);
    return !has_failed && !rows.failed;
}
