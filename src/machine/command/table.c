/* table.c: builds the command table once per process, and looks up rows by name, by arguments and by op.
 *
 * Rows are defined as constants beside their handlers. They are copied here so that each row and subcommand can be
 * given an id. After hf_command_table_init the table is read-only and may be used from any thread. */
#include "command/category.h"
#include "command/command.h"

#include "base/assert.h"
#include "base/mem.h"
#include "command/budget.h"
#include "command/carrier.h"
#include "command/follow.h"
#include "command/metrics.h"
#include "command/operation.h"
#include "command/ops.h"
#include "command/realm.h"
#include "command/rows.h"

#include <stdio.h>

#define ROWS_MAX       576
#define HASH_BUCKETS   1024 /* power of two, at least twice the top-level rows */
#define NAME_BYTES_MAX 32

/* Set once by hf_command_table_init, constant afterwards. */
static struct {
    bool is_ready, allows_tenants;
    struct hf_command rows[ROWS_MAX];       /* by id; the arrays of subcommands follow the top-level rows */
    struct hf_command subrows[ROWS_MAX];    /* arrays of subcommands, each ended by a row without a name */
    const struct hf_command *at[ROWS_MAX];  /* by id */
    const struct hf_command *all[ROWS_MAX]; /* top-level rows, NULL at the end */
    const struct hf_command *by_op[HF_OP_LIMIT];
    struct hf_command internal[256]; /* rows without an id; ended by a row without a name */
    struct hf_command variants[32];  /* of hf_command_reader and hf_command_local; ended likewise */
    uint16_t hash[HASH_BUCKETS];     /* 1 + position in all; 0 = free */
    uint16_t n_ids, n_all;
} table;

static uint8_t lower(uint8_t c)
{
    return c >= 'A' && c <= 'Z' ? (uint8_t)(c + ('a' - 'A')) : c;
}

/* FNV-1a over the lower-case name. */
static uint32_t name_hash(struct hf_slice name)
{
    uint32_t h = 2166136261u;

    for (size_t i = 0; i < name.len; i++)
        h = (h ^ lower(name.ptr[i])) * 16777619u;
    return h ^ (h >> 15);
}

static void give_op(struct hf_command *row)
{
    if (row->op == 0)
        return;
    HF_ASSERT(row->op < HF_OP_LIMIT);
    if (table.by_op[row->op] != NULL) { /* another form of the command that it stands for */
        HF_ASSERT(row->stands_for != NULL && row->apply == table.by_op[row->op]->apply);
        return;
    }
    table.by_op[row->op] = row;
    row->has_demand = hf_row_has_demand(row);
}

static struct hf_command *add_variant(const struct hf_command *row)
{
    struct hf_command *variant = table.variants;

    while (variant->name != NULL)
        variant++;
    HF_ASSERT(variant + 1 < table.variants + sizeof(table.variants) / sizeof(table.variants[0]));
    *variant = *row;
    return variant;
}

static void add_reader(const struct hf_command *row)
{
    struct hf_command *reader = add_variant(row);

    reader->op = 0;
    reader->flags = (row->flags & ~(uint32_t)(HF_CMD_WRITE | HF_CMD_DENYOOM | HF_CMD_MAY_READ)) | HF_CMD_READ;
    reader->plan = NULL;
    reader->apply = NULL;
    reader->only_reads = NULL;
    reader->seems_to_read = NULL;
}

static const struct hf_command *find_variant(const struct hf_command *row)
{
    const struct hf_command *variant = table.variants;

    while (variant->id != row->id)
        variant++;
    return variant;
}

const struct hf_command *hf_command_reader(const struct hf_command *row)
{
    return find_variant(row);
}

const struct hf_command *hf_command_local(const struct hf_command *row)
{
    return find_variant(row);
}

void hf_command_learn(struct hf_store *store)
{
    for (uint16_t id = 0; id < table.n_ids; id++)
        if (table.at[id]->learn != NULL)
            table.at[id]->learn(store);
}

static void give_id(struct hf_command *row)
{
    HF_ASSERT(table.n_ids < ROWS_MAX);
    row->id = table.n_ids;
    row->categories |= command_categories(row);
    command_derive_access(row);
    table.at[table.n_ids++] = row;
    give_op(row);
    if (row->only_reads != NULL || row->seems_to_read != NULL || row->flags & HF_CMD_MAY_READ)
        add_reader(row);
    else if ((row->flags & HF_CMD_READ) && row->local != NULL)
        add_variant(row)->flags ^= HF_CMD_READ | HF_CMD_LOCAL;
}

void hf_command_table_init(const struct hf_command *const *sources, const struct hf_command *const *internal)
{
    size_t n_sub = 0, n_internal = 0;

    if (table.is_ready)
        return;
    for (; *sources != NULL; sources++) {
        for (const struct hf_command *source = *sources; source->name != NULL; source++) {
            struct hf_command *row = &table.rows[table.n_all];
            uint32_t bucket = name_hash(hf_slice_str(source->name)) % HASH_BUCKETS;

            HF_ASSERT(table.n_all < HASH_BUCKETS / 2);
            *row = *source;
            give_id(row);
            table.all[table.n_all++] = row;
            while (table.hash[bucket] != 0)
                bucket = (bucket + 1) % HASH_BUCKETS;
            table.hash[bucket] = table.n_all;
            if (row->subcommands == NULL)
                continue;
            row->subcommands = &table.subrows[n_sub];
            for (const struct hf_command *sub = source->subcommands; sub->name != NULL; sub++) {
                HF_ASSERT(n_sub < ROWS_MAX - 1);
                table.subrows[n_sub] = *sub;
                give_id(&table.subrows[n_sub++]);
            }
            table.subrows[n_sub++].name = NULL;
        }
    }
    for (; *internal != NULL; internal++) {
        for (const struct hf_command *source = *internal; source->name != NULL; source++) {
            struct hf_command *row = &table.internal[n_internal++];

            HF_ASSERT(n_internal < sizeof(table.internal) / sizeof(table.internal[0]));
            HF_ASSERT(source->name[0] == '_');
            *row = *source;
            row->id = UINT16_MAX;
            command_derive_access(row);
            give_op(row);
        }
    }
    table.is_ready = true;
}

static void allow_tenants(struct hf_command *rows, const struct hf_command *source)
{
    for (; rows->name != NULL; rows++) {
        if (rows->name != source->name)
            continue;
        rows->flags |= HF_CMD_TENANT;
        for (const struct hf_command *sub = rows->subcommands; sub != NULL && sub->name != NULL; sub++)
            table.subrows[sub - table.subrows].flags |= HF_CMD_TENANT;
    }
}

void hf_command_table_allow_tenants(const struct hf_command *const *sources)
{
    if (table.allows_tenants)
        return;
    table.allows_tenants = true;
    for (; *sources != NULL; sources++) {
        for (const struct hf_command *source = *sources; source->name != NULL; source++) {
            allow_tenants(table.rows, source);
            allow_tenants(table.internal, source);
        }
    }
    for (size_t i = 0; i < sizeof table.subrows / sizeof table.subrows[0]; i++)
        if (table.subrows[i].local == hf_local_help)
            table.subrows[i].flags |= HF_CMD_TENANT;
    for (struct hf_command *variant = table.variants; variant->name != NULL; variant++)
        variant->flags |= table.at[variant->id]->flags & HF_CMD_TENANT;
}

const struct hf_command *hf_command_find(struct hf_slice name)
{
    uint32_t bucket;

    HF_ASSERT(table.is_ready);
    if (name.len > NAME_BYTES_MAX)
        return NULL;
    for (bucket = name_hash(name) % HASH_BUCKETS; table.hash[bucket] != 0; bucket = (bucket + 1) % HASH_BUCKETS) {
        const struct hf_command *row = table.all[table.hash[bucket] - 1];

        if (hf_slice_is(name, row->name))
            return row;
    }
    return NULL;
}

/* Redis quotes up to 128 bytes of the name, and of the arguments until 128 bytes of them are reached. */
static void unknown_command(const struct hf_args *args, struct hf_reply *err)
{
    struct hf_buf text = {0};
    size_t start;
    size_t n = args->at[0].len < 128 ? args->at[0].len : 128;

    hf_buf_printf(&text, "ERR unknown command '");
    hf_buf_put(&text, args->at[0].ptr, n);
    hf_buf_printf(&text, "', with args beginning with: ");
    start = text.len;
    for (uint32_t i = 1; i < args->n && text.len - start < 128; i++) {
        size_t left = 128 - (text.len - start);

        hf_buf_put_u8(&text, '\'');
        hf_buf_put(&text, args->at[i].ptr, args->at[i].len < left ? args->at[i].len : left);
        hf_buf_put(&text, "' ", 2);
    }
    /* The error is a C string: what follows a zero byte would be lost, so show such bytes as spaces. */
    for (size_t i = 0; i < text.len; i++) {
        if (text.data[i] == 0)
            text.data[i] = ' ';
    }
    hf_buf_put_u8(&text, 0);
    hf_reply_error(err, (const char *)text.data);
    hf_buf_free(&text);
}

static void unknown_subcommand(const struct hf_command *container, struct hf_slice name, struct hf_reply *err)
{
    char upper[NAME_BYTES_MAX + 1] = "";

    for (size_t i = 0; container->name[i] != '\0'; i++)
        upper[i] = (char)(container->name[i] >= 'a' && container->name[i] <= 'z' ? container->name[i] - ('a' - 'A')
                                                                                 : container->name[i]);
    hf_reply_errorf(err, "ERR unknown subcommand '%.*s'. Try %s HELP.", (int)(name.len < 128 ? name.len : 128),
                    (const char *)name.ptr, upper);
}

static const struct hf_command *find_subcommand(const struct hf_command *container, struct hf_slice name)
{
    for (const struct hf_command *sub = container->subcommands; sub->name != NULL; sub++) {
        if (hf_slice_is(name, strchr(sub->name, '|') + 1))
            return sub;
    }
    return NULL;
}

const struct hf_command *hf_command_find_full(struct hf_slice name)
{
    const uint8_t *bar = name.len != 0 ? memchr(name.ptr, '|', name.len) : NULL;
    size_t before = bar != NULL ? (size_t)(bar - name.ptr) : name.len;
    const struct hf_command *row = hf_command_find(hf_slice(name.ptr, before));

    if (row == NULL || bar == NULL)
        return row;
    return row->subcommands != NULL ? find_subcommand(row, hf_slice(bar + 1, name.len - before - 1)) : NULL;
}

static bool has_handler(const struct hf_command *row)
{
    return row->plan != NULL || row->read != NULL || row->local != NULL || row->operate != NULL ||
           row->special != HF_SPECIAL_NONE;
}

const struct hf_command *hf_command_resolve(const struct hf_args *args, struct hf_reply *err)
{
    const struct hf_command *row;

    HF_ASSERT(args->n > 0);
    row = hf_command_find(args->at[0]);
    if (row == NULL) {
        unknown_command(args, err);
        return NULL;
    }
    if (row->subcommands != NULL && args->n > 1) {
        const struct hf_command *sub = find_subcommand(row, args->at[1]);

        if (sub == NULL) {
            unknown_subcommand(row, args->at[1], err);
            return NULL;
        }
        row = sub;
    }
    if (!has_handler(row) || (row->arity > 0 && args->n != (uint32_t)row->arity) ||
        (row->arity < 0 && args->n < (uint32_t)-row->arity)) {
        hf_reply_errorf(err, "ERR wrong number of arguments for '%s' command", row->name);
        return NULL;
    }
    return row->only_reads != NULL && row->only_reads(args) ? hf_command_reader(row) : row;
}

const struct hf_command *hf_command_resolve_of_node(const struct hf_args *args, struct hf_reply *err)
{
    const struct hf_command *row = hf_command_resolve(args, err);

    if (row == NULL || row->flags & HF_CMD_OF_NODE ||
        ((row->flags & (HF_CMD_READ | HF_CMD_NOGATE)) == (HF_CMD_READ | HF_CMD_NOGATE) &&
         row->special == HF_SPECIAL_NONE))
        return row;
    hf_reply_errorf(err, "ERR '%s' is not a status command, so HF.NODE cannot run it", row->name);
    return NULL;
}

const struct hf_command *hf_command_by_op(uint16_t op)
{
    HF_ASSERT(table.is_ready);
    return op < HF_OP_LIMIT ? table.by_op[op] : NULL;
}

static void visit_planned(unsigned database, uint16_t op, struct hf_slice payload,
                          void (*cb)(void *data, unsigned database, struct hf_slice key), void *data)
{
    struct hf_reader in = hf_reader(payload);
    const struct hf_command *row = hf_command_by_op(op);

    if (row == NULL || row->planned_keys.form == HF_PLANNED_NONE || database >= HF_DATABASES_MAX)
        return;
    hf_read_bytes(&in, row->planned_keys.offset);
    for (uint32_t n = row->planned_keys.form == HF_PLANNED_KEY ? 1 : hf_read_u32(&in); n != 0; n--) {
        struct hf_slice key = hf_read_slice(&in);

        if (in.failed)
            return;
        cb(data, database, key);
        if (row->planned_keys.form == HF_PLANNED_PAIRS)
            (void)hf_read_slice(&in);
        if (op == HF_OP_RESTORE) { /* another key may follow its dump */
            (void)hf_read_slice(&in);
            (void)hf_read_u64(&in);
            n++;
        }
    }
}

void hf_planned_keys(uint16_t op, struct hf_slice payload,
                     void (*cb)(void *data, unsigned database, struct hf_slice key), void *data)
{
    struct hf_reader in = hf_reader(payload);
    unsigned database;

    if (op == HF_OP_IN) {
        database = hf_carrier_read(&in).database;
        op = hf_read_u16(&in);
        visit_planned(database, op, hf_read_slice(&in), cb, data);
    } else if (op == HF_OP_FOLLOW_APPLY) {
        (void)hf_read_slice(&in);
        (void)hf_read_bytes(&in, 2 * sizeof(uint64_t));
        (void)hf_read_slice(&in);
        (void)hf_read_bytes(&in, 4 * sizeof(uint64_t));
        for (uint32_t n = hf_read_u32(&in); n != 0 && !in.failed; n--) {
            database = hf_read_u8(&in);
            (void)hf_read_u8(&in);
            op = hf_read_u16(&in);
            visit_planned(database, op, hf_read_slice(&in), cb, data);
        }
    } else {
        visit_planned(0, op, payload, cb, data);
    }
}

uint32_t hf_command_raised_level(uint16_t op, struct hf_slice payload)
{
    struct hf_reader in = hf_reader(payload);

    return op == HF_OP_LEVEL ? hf_read_u32(&in) : 0;
}

const struct hf_command *hf_command_internal(struct hf_slice name)
{
    HF_ASSERT(table.is_ready);
    if (name.len < 2 || name.ptr[0] != '_')
        return NULL;
    for (const struct hf_command *row = table.internal; row->name != NULL; row++)
        if (name.ptr[1] == (uint8_t)row->name[1] && hf_slice_eq(name, hf_slice_str(row->name)))
            return row;
    return NULL;
}

const struct hf_command *hf_command_resolve_internal(const struct hf_args *args)
{
    const struct hf_command *row = hf_command_internal(args->at[0]);

    if (row == NULL)
        return NULL;
    return row->arity >= 0 ? (args->n == (uint32_t)row->arity ? row : NULL)
                           : (args->n >= (uint32_t)-row->arity ? row : NULL);
}

uint16_t hf_command_count(void)
{
    HF_ASSERT(table.is_ready);
    return table.n_ids;
}

const struct hf_command *hf_command_at(uint16_t id)
{
    HF_ASSERT(table.is_ready);
    HF_ASSERT(id < table.n_ids);
    return table.at[id];
}

const struct hf_command *const *hf_command_all(void)
{
    HF_ASSERT(table.is_ready);
    return table.all;
}

/* Whether argument i is one of those that are counted. */
static bool is_counted_key(const struct hf_command *cmd, const struct hf_args *args, int64_t i)
{
    int16_t at = cmd->keys.count_at, step = cmd->keys.step != 0 ? cmd->keys.step : 1;
    int64_t n;

    return at != 0 && i > at && at < (int64_t)args->n && hf_parse_int64(args->at[at], &n) && (i - at - 1) % step == 0 &&
           (i - at - 1) / step < n;
}

/* The keys are the first half of what follows the first word STREAMS. Argument i is thus a key unless that word is at
 * 2 * i - n or earlier, and after a key only two of those positions are new. */
static bool next_stream(const struct hf_command *cmd, const struct hf_args *args, uint32_t *at)
{
    int64_t from = cmd->keys.streams_from, last;

    if (*at == 0) {
        for (*at = (uint32_t)from; *at < args->n && !hf_slice_is(args->at[*at], "STREAMS");)
            ++*at;
        return ++*at + 1 < args->n;
    }
    last = 2 * (int64_t)++*at - args->n;
    for (int64_t i = last - 1; i <= last && *at < args->n; i++)
        if (i >= from && hf_slice_is(args->at[i], "STREAMS"))
            *at = args->n;
    return *at < args->n;
}

static bool is_key(const struct hf_command *cmd, const struct hf_args *args, int64_t i)
{
    int64_t first = cmd->keys.first, last = cmd->keys.last < 0 ? (int64_t)args->n + cmd->keys.last : cmd->keys.last;

    if (first != 0 && i >= first && i <= last && (i - first) % cmd->keys.step == 0)
        return true;
    if (is_counted_key(cmd, args, i))
        return true;
    return cmd->keys.store_from != 0 && i > cmd->keys.store_from &&
           (hf_slice_is(args->at[i - 1], "STORE") || hf_slice_is(args->at[i - 1], "STOREDIST"));
}

bool hf_command_has_keys(const struct hf_command *cmd)
{
    return cmd->keys.first != 0 || cmd->keys.count_at != 0 || cmd->keys.streams_from != 0;
}

bool hf_command_next_key(const struct hf_command *cmd, const struct hf_args *args, uint32_t *at)
{
    /* Most commands: each command of a client comes through here several times. */
    if (cmd->keys.first != 0 && (cmd->keys.count_at | cmd->keys.store_from | cmd->keys.streams_from) == 0) {
        int64_t last = cmd->keys.last < 0 ? (int64_t)args->n + cmd->keys.last : cmd->keys.last;

        *at = *at == 0 ? (uint32_t)cmd->keys.first : *at + (uint32_t)cmd->keys.step;
        return *at <= last && *at < args->n;
    }
    if (cmd->keys.streams_from != 0)
        return next_stream(cmd, args, at);
    if (!hf_command_has_keys(cmd))
        return false;
    if ((cmd->keys.first | cmd->keys.store_from) == 0 && cmd->keys.step <= 1) { /* scripts have many other arguments */
        *at = 1 + (*at > (uint32_t)cmd->keys.count_at ? *at : (uint32_t)cmd->keys.count_at);
        return *at < args->n && is_counted_key(cmd, args, *at);
    }
    while (++*at < args->n)
        if (is_key(cmd, args, *at))
            return true;
    return false;
}

/* Larger keys could not be stored beside the largest value (store.h). Checked before a key can enter the log. */
static bool has_oversized_key(const struct hf_command *cmd, const struct hf_args *args)
{
    size_t bytes = 0;

    for (uint32_t i = 1; i < args->n; i++)
        bytes += args->at[i].len;
    for (uint32_t i = 0; bytes > HF_KEY_BYTES_MAX && hf_command_next_key(cmd, args, &i);)
        if (args->at[i].len > HF_KEY_BYTES_MAX)
            return true;
    return false;
}

bool hf_command_may_queue(const struct hf_command *cmd, const struct hf_args *args, struct hf_reply *err)
{
    bool may = false;

    (void)args;
    if (cmd->flags & HF_CMD_LOCAL)
        may = !(cmd->flags & HF_CMD_FRAMING) && (cmd->special == HF_SPECIAL_NONE || cmd->special == HF_SPECIAL_SELECT);
    else if (cmd->flags & HF_CMD_READ)
        may = !(cmd->flags & HF_CMD_NOGATE) && cmd->special == HF_SPECIAL_NONE;
    else
        may = (cmd->flags & HF_CMD_WRITE) != 0;
    may = may && !(cmd->flags & HF_CMD_NO_MULTI);
    if (!may)
        hf_reply_error(err, "ERR Command not allowed inside a transaction");
    return may;
}

void hf_operation_done(struct hf_operation *op)
{
    op->cb(op);
}

int hf_command_plan(const struct hf_command *cmd, struct hf_plan *plan, const struct hf_args *args)
{
    int rc;

    HF_ASSERT(cmd->plan != NULL);
    plan->payload.len = 0;
    plan->refusal.buf.len = 0;
    plan->refusal.discard = false;
    plan->op = cmd->op;
    plan->level = cmd->level;
    plan->demand = (struct hf_demand){0};
    if (has_oversized_key(cmd, args)) {
        hf_reply_error(&plan->refusal, "ERR key is longer than 268435456 bytes");
        return -1;
    }
    rc = cmd->plan(plan, args);
    if (cmd->has_demand)
        plan->demand = hf_demand_of(cmd, args->n, plan->payload.len);
    /* A refusal without a text, or a text without a refusal, would leave the client without its answer. */
    HF_ASSERT((rc != 0) == (plan->refusal.buf.len != 0));
    return rc;
}

bool hf_plan_is_large(const struct hf_plan *p)
{
    while (p != NULL && p->payload.cap <= HF_BUF_LARGE_BYTES)
        p = p->inner;
    return p != NULL;
}

void hf_plan_free(struct hf_plan *p)
{
    if (p->inner != NULL) {
        hf_plan_free(p->inner);
        hf_free(p->inner);
        p->inner = NULL;
    }
    hf_buf_free(&p->payload);
    hf_reply_free(&p->refusal);
}

struct hf_command_stats hf_command_stats(struct hf_stats *st, uint16_t id)
{
    struct hf_command_stats s;
    char label[NAME_BYTES_MAX * 2 + 8];

    snprintf(label, sizeof(label), "cmd=\"%s\"", hf_command_at(id)->name);
    s.calls = hf_stats_counter(st, "command_calls_total", label, "Commands that ran.");
    s.rejected = hf_stats_counter(st, "command_rejected_total", label, "Commands refused before they ran.");
    s.failed = hf_stats_counter(st, "command_failed_total", label, "Commands that ran and returned an error.");
    s.duration_us = hf_stats_histogram(st, "command_duration_us", label, "Time from request to reply.");
    return s;
}
