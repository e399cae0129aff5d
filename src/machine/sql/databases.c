/* databases.c: SQL.DATABASE, which manages the named databases. */
#include "sql/internal.h"

#include "base/util.h"
#include "command/args.h"
#include "command/rows.h"
#include "command/slot.h"
#include "command/stored_map.h"
#include "sql/ops.h"
#include "sql/triggers.h"
#include "store/realms.h"

#include <stdio.h>
#include <string.h>

#define COPY_STEP_PAGES 256u
#define COUNT_DEFAULT   1000u
#define EXAMINED_MAX    10000u     /* names in one LIST */
#define LISTED_BYTES    (4u << 20) /* no further database is added to such a reply */
#define KEPT_LIMIT      UINT64_MAX
#define PATTERN_MAX     1024u
#define SHOWN_NAME_MAX  (HF_PAGES_NAME_MAX + 2)

#define ERR_SYNTAX "ERR syntax error"
#define ERR_NAME   "ERR " HF_PAGES_NAME_RULE

static int shown_len(struct hf_slice name)
{
    return (int)(name.len < SHOWN_NAME_MAX ? name.len : SHOWN_NAME_MAX);
}

void hf_sql_reply_no_database(struct hf_reply *out, struct hf_slice name)
{
    hf_reply_errorf(out, "NODATABASE there is no SQL database '%.*s'", shown_len(name),
                    name.len != 0 ? (const char *)name.ptr : "");
}

/* ---- permissions --------------------------------------------------------------------------------- */

/* A refusal borrows the key beyond the visit. */
static bool visit_key(const struct hf_inside *inside, const char *before, struct hf_slice name, const char *after,
                      bool is_prefix, unsigned access)
{
    static thread_local char key[SHOWN_NAME_MAX + 32];

    snprintf(key, sizeof key, "%s%.*s%s", before, shown_len(name), name.len != 0 ? (const char *)name.ptr : "", after);
    return inside->on_key == NULL || inside->on_key(inside->data, hf_slice_str(key), is_prefix, access);
}

bool sql_visit_all_tables(const struct hf_inside *inside, struct hf_slice name, unsigned access)
{
    if (hf_pages_is_default(name))
        return visit_key(inside, "table:", hf_slice_str(""), "", true, access);
    return visit_key(inside, "{", name, "}:database", false, access) &&
           visit_key(inside, "{", name, "}:table:", true, access);
}

void sql_visit_schema(const struct hf_inside *inside, struct hf_slice name)
{
    if (hf_pages_is_default(name))
        (void)visit_key(inside, "schema:", hf_slice_str(""), "", true, HF_ACCESS_WRITE);
    else
        (void)visit_key(inside, "{", name, "}:schema:", true, HF_ACCESS_WRITE);
}

/* The key is outside of `{NAME}:*`, so that a tenant cannot raise its own limit. */
static void visit_name(const struct hf_args *args, const struct hf_inside *inside)
{
    (void)visit_key(inside, "database:", args->at[2], "", false, HF_ACCESS_WRITE);
}

/* ---- arguments ----------------------------------------------------------------------------------- */

/* Returns the position of the value of the option, among the pairs from `first` on, or 0. */
static uint32_t find_option(const struct hf_args *args, uint32_t first, const char *word)
{
    for (uint32_t i = first; i + 1 < args->n; i += 2)
        if (hf_arg_is(args, i, word))
            return i + 1;
    return 0;
}

/* Appends the u64 limit of argument `at`, or no limit if that is 0. */
static int plan_limit(struct hf_plan *plan, const struct hf_args *args, uint32_t at)
{
    struct hf_slice word = at != 0 ? args->at[at] : hf_slice_str("0");
    char text[32] = "";
    uint64_t bytes;

    if (word.len - 1 < sizeof text - 1)
        memcpy(text, word.ptr, word.len);
    if (strlen(text) != word.len || !hf_parse_bytes(text, &bytes) || bytes > INT64_MAX)
        return hf_plan_refuse(plan,
                              "ERR MAXBYTES must be a number of bytes, such as 1048576 or 1mb, or 0 for no limit");
    hf_buf_put_u64(&plan->payload, bytes);
    return 0;
}

static const struct option {
    const char *word, *field, *off, *on;
    uint8_t bit;
} options[] = {
    {"COMMANDS", "commands", "run", "discard", HF_PAGES_DISCARDS_COMMANDS},
    {"COMMANDS", "commands", NULL, "refuse", HF_PAGES_REFUSES_COMMANDS},
    {"RECURSIVETRIGGERS", "recursive-triggers", "off", "on", HF_PAGES_RECURSIVE_TRIGGERS},
};
#define N_OPTIONS (sizeof options / sizeof options[0])

/* Reports whether the arguments after the name are these options and n_others further pairs. */
static bool parse_switches(const struct hf_args *args, uint32_t n_others, struct hf_pages_switches *out)
{
    uint32_t n = n_others;

    *out = (struct hf_pages_switches){0};
    for (const struct option *o = options; o < options + N_OPTIONS; o++) {
        uint32_t at = find_option(args, 3, o->word);

        if (at != 0 && hf_slice_is(args->at[at], o->on))
            out->on |= o->bit;
        else if (at != 0 && o->off != NULL && hf_slice_is(args->at[at], o->off))
            out->off |= o->bit;
        else
            continue;
        n++;
    }
    return args->n == 3 + 2 * n;
}

static int plan_switches(struct hf_plan *plan, struct hf_pages_switches switches)
{
    if ((switches.on | switches.off) != 0) {
        plan->level = switches.on & HF_PAGES_REFUSES_COMMANDS ? HF_LEVEL_REBUILDS : HF_LEVEL_TRIGGERS;
        hf_buf_put_u8(&plan->payload, switches.on);
        hf_buf_put_u8(&plan->payload, switches.off);
    }
    return 0;
}

static struct hf_pages_switches read_switches(struct hf_reader *in)
{
    struct hf_pages_switches switches = {0};

    if (hf_reader_left(in) != 0) {
        switches.on = hf_read_u8(in);
        switches.off = hf_read_u8(in);
    }
    if ((switches.on | switches.off) & HF_PAGES_COMMANDS) /* the value replaces the others */
        switches.off |= (uint8_t)(HF_PAGES_COMMANDS & ~switches.on);
    return switches;
}

static struct hf_slice read_name(struct hf_reader *in)
{
    struct hf_slice name = hf_read_slice(in);

    in->failed = in->failed || !hf_pages_name_is_valid(name);
    return name;
}

/* ---- CREATE -------------------------------------------------------------------------------------- */

static void visit_create(const struct hf_args *args, const struct hf_inside *inside)
{
    uint32_t from = find_option(args, 3, "FROM");

    if (visit_key(inside, "database:", args->at[2], "", false, HF_ACCESS_WRITE) && from != 0)
        sql_visit_all_tables(inside, args->at[from], HF_ACCESS_READ);
}

static int plan_creation(struct hf_plan *plan, const struct hf_args *args, struct hf_pages_switches *switches)
{
    uint32_t from = find_option(args, 3, "FROM"), limit = find_option(args, 3, "MAXBYTES");

    if (!parse_switches(args, (uint32_t)((from != 0) + (limit != 0)), switches))
        return hf_plan_refuse(plan, ERR_SYNTAX);
    if (!hf_pages_name_is_valid(args->at[2]))
        return hf_plan_refuse(plan, ERR_NAME);
    if (from != 0 && !hf_pages_name_is_valid(args->at[from])) {
        hf_sql_reply_no_database(&plan->refusal, args->at[from]);
        return -1;
    }
    hf_plan_put_bytes(plan, args->at[2]);
    hf_plan_put_bytes(plan, from != 0 ? args->at[from] : hf_slice_str(""));
    return plan_limit(plan, args, limit);
}

static int plan_create(struct hf_plan *plan, const struct hf_args *args)
{
    struct hf_pages_switches switches;

    return plan_creation(plan, args, &switches) == 0 ? plan_switches(plan, switches) : -1;
}

struct hf_slice hf_sql_copied_database(const struct hf_command *row, const struct hf_args *args)
{
    uint32_t from = row->op == HF_OP_SQL_CREATE ? find_option(args, 3, "FROM") : 0;

    return from != 0 ? args->at[from] : hf_slice_str("");
}

uint64_t hf_sql_incomplete_copy(struct hf_slice reply)
{
    struct hf_reader in = hf_reader(reply);

    return hf_read_u8(&in) == HF_REPLY_INT ? hf_read_u64(&in) : 0;
}

void hf_sql_plan_copy(struct hf_plan *plan, const struct hf_args *args, uint64_t id, bool abandons)
{
    plan->op = HF_OP_SQL_COPY;
    plan->level = HF_LEVEL_DATABASES;
    plan->payload.len = 0;
    (void)plan_creation(plan, args, &(struct hf_pages_switches){0});
    hf_buf_put_u64(&plan->payload, id);
    hf_buf_put_u32(&plan->payload, abandons ? 0 : COPY_STEP_PAGES);
}

static struct hf_pages_copy read_creation(struct hf_reader *in)
{
    struct hf_pages_copy c = {.name = read_name(in)};

    c.source = hf_read_slice(in);
    c.max_bytes = hf_read_u64(in);
    return c;
}

static void reply_creation(int err, const struct hf_pages_copy *c, struct hf_reply *out)
{
    if (err == 0)
        hf_reply_ok(out);
    else if (err == HF_E_AGAIN)
        hf_reply_int(out, (int64_t)c->id);
    else if (err == HF_E_EXISTS)
        hf_reply_errorf(out, "EXISTS the SQL database '%.*s' exists", (int)c->name.len, (const char *)c->name.ptr);
    else if (err == HF_E_NOENT)
        hf_sql_reply_no_database(out, c->source);
    else if (err == HF_E_NOSPC)
        hf_reply_error(out, "SQLITE_FULL the source is larger than MAXBYTES; no database was created");
    else if (err == HF_E_LIMIT)
        hf_reply_errorf(out,
                        "ERR the cluster has the maximum of %u named SQL databases, or has used all of their file "
                        "numbers",
                        HF_PAGES_DATABASES_MAX);
    else
        hf_reply_error(out, "ERR the copy was abandoned, because another command has begun to create this database, "
                            "or the source was dropped");
}

static int create_empty(struct hf_store *s, const struct hf_pages_copy *c)
{
    int err = hf_store_pages_create(s, c->name, c->max_bytes);

    if (err == 0 && c->switches.on != 0)
        (void)hf_store_pages_set_options(s, c->name, c->switches);
    return err;
}

static void apply_create(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_pages_copy c = read_creation(in);

    c.switches = read_switches(in);
    /* The commands of a copy would change the keys and topics of its source. */
    if (c.source.len != 0 && !(c.switches.off & HF_PAGES_COMMANDS) && hf_store_level(cx->store) >= HF_LEVEL_REBUILDS) {
        c.switches.on |= HF_PAGES_REFUSES_COMMANDS;
        c.switches.off |= HF_PAGES_DISCARDS_COMMANDS;
    }
    c.id = cx->revision;
    c.is_first = true;
    c.n_pages = COPY_STEP_PAGES;
    if (hf_reader_done(in))
        reply_creation(c.source.len != 0 ? hf_store_pages_copy(cx->store, &c) : create_empty(cx->store, &c), &c, out);
}

void sql_apply_copy(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_pages_copy c = read_creation(in);

    c.id = hf_read_u64(in);
    c.n_pages = hf_read_u32(in);
    in->failed = in->failed || c.id == 0;
    if (hf_reader_done(in))
        reply_creation(hf_store_pages_copy(cx->store, &c), &c, out);
}

/* ---- DROP, ALTER and DISMISS --------------------------------------------------------------------- */

/* about_default is the refusal for `default`, or NULL. */
static int plan_existing(struct hf_plan *plan, struct hf_slice name, const char *about_default)
{
    if (!hf_pages_name_is_valid(name)) {
        hf_sql_reply_no_database(&plan->refusal, name);
        return -1;
    }
    if (about_default != NULL && hf_pages_is_default(name))
        return hf_plan_refuse(plan, about_default);
    hf_plan_put_bytes(plan, name);
    return 0;
}

static void reply_change(bool is_found, struct hf_slice name, struct hf_reply *out)
{
    if (is_found)
        hf_reply_ok(out);
    else
        hf_sql_reply_no_database(out, name);
}

static int plan_drop(struct hf_plan *plan, const struct hf_args *args)
{
    return plan_existing(plan, args->at[2], "ERR the SQL database 'default' cannot be dropped");
}

static void apply_drop(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice name = read_name(in);

    if (hf_reader_done(in))
        reply_change(hf_store_pages_drop(cx->store, name), name, out);
}

static int plan_alter(struct hf_plan *plan, const struct hf_args *args)
{
    uint32_t limit = find_option(args, 3, "MAXBYTES");
    struct hf_pages_switches switches;

    if (!parse_switches(args, limit != 0, &switches))
        return hf_plan_refuse(plan, ERR_SYNTAX);
    if (plan_existing(plan, args->at[2],
                      limit != 0 ? "ERR only sql-max-bytes limits the SQL database 'default'" : NULL) != 0)
        return -1;
    if (limit == 0)
        hf_buf_put_u64(&plan->payload, KEPT_LIMIT);
    else if (plan_limit(plan, args, limit) != 0)
        return -1;
    return plan_switches(plan, switches);
}

static void apply_alter(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice name = read_name(in);
    uint64_t max_bytes = hf_read_u64(in);
    struct hf_pages_switches switches = read_switches(in);
    struct hf_realm_database buffer;

    if (hf_reader_done(in) && sql_prepare_name(cx->store, &name, &buffer, out))
        reply_change((max_bytes == KEPT_LIMIT || hf_store_pages_set_limit(cx->store, name, max_bytes)) &&
                         hf_store_pages_set_options(cx->store, name, switches),
                     name, out);
}

static int plan_dismiss(struct hf_plan *plan, const struct hf_args *args)
{
    if (args->n > 4)
        return hf_plan_refuse(plan, ERR_SYNTAX);
    if (plan_existing(plan, args->at[2], NULL) != 0)
        return -1;
    if (args->n == 4)
        hf_plan_put_bytes(plan, args->at[3]);
    return 0;
}

static void apply_dismiss(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice name = read_name(in);
    bool has_trigger = hf_reader_left(in) != 0;
    struct hf_slice trigger = has_trigger ? hf_read_slice(in) : hf_slice(NULL, 0);
    struct hf_realm_database buffer;

    if (!hf_reader_done(in) || !sql_prepare_name(cx->store, &name, &buffer, out))
        return;
    if (hf_store_pages_select(cx->store, name))
        hf_reply_int(out, hf_sql_triggers_dismiss(cx->store, has_trigger ? &trigger : NULL));
    else
        hf_sql_reply_no_database(out, name);
    (void)hf_store_pages_select(cx->store, hf_slice(NULL, 0));
}

/* ---- slots --------------------------------------------------------------------------------------- */

int32_t hf_sql_database_slot(struct hf_slice name)
{
    return (int32_t)hf_hash_slot(name.len != 0 ? name : hf_slice_str(HF_SQL_DEFAULT_DATABASE));
}

static int32_t slot_of_name(const struct hf_args *args)
{
    return hf_sql_database_slot(args->at[2]);
}

static int32_t slot_of_create(const struct hf_args *args)
{
    uint32_t from = find_option(args, 3, "FROM");

    return hf_slot_join(slot_of_name(args), from != 0 ? hf_sql_database_slot(args->at[from]) : HF_SLOT_NONE);
}

/* ---- LIST ---------------------------------------------------------------------------------------- */

static struct hf_slice pattern_of(const struct hf_args *args)
{
    uint32_t match = find_option(args, 2, "MATCH");

    return match != 0 ? args->at[match] : hf_slice_str("*");
}

/* The start that all matching names share. */
static struct hf_slice prefix_of(struct hf_slice pattern)
{
    size_t len = 0;

    while (len < pattern.len && strchr("*?[\\", pattern.ptr[len]) == NULL)
        len++;
    return hf_slice(pattern.ptr, len);
}

static void visit_list(const struct hf_args *args, const struct hf_inside *inside)
{
    struct hf_slice pattern = pattern_of(args), prefix = prefix_of(pattern);

    (void)visit_key(inside, "database:", prefix, "", prefix.len != pattern.len, HF_ACCESS_READ);
}

struct listing {
    struct hf_store *store;
    struct hf_slice pattern, prefix, after;
    uint64_t count;
    uint32_t n, n_examined;
    struct hf_reply items;
    struct hf_buf last; /* the last name that was examined */
    bool has_more;
    bool is_sharded; /* after a split, the store has databases of other slots for a while */
    struct hf_slots slots;
};

static void reply_database(struct hf_store *s, struct hf_slice name, const struct hf_pages_info *info,
                           struct hf_reply *out)
{
    struct hf_buf lost = {0};
    struct hf_realm_database buffer;
    struct hf_slice stored = hf_store_entered(s) != 0 ? hf_realm_database(hf_store_entered(s), &buffer) : name;
    uint32_t n_lost = hf_sql_triggers_list(s, &stored, &lost), n_fields = n_lost != 0 ? 4 : 3;

    for (size_t i = 0; i < N_OPTIONS; i++)
        n_fields += (info->options & options[i].bit) != 0;
    hf_reply_map(out, n_fields);
    hf_reply_bulk_str(out, "name");
    hf_reply_bulk(out, name);
    hf_reply_bulk_str(out, "bytes");
    hf_reply_int(out, (int64_t)info->state.n_pages * HF_PAGE_SIZE);
    hf_reply_bulk_str(out, "max-bytes");
    hf_reply_int(out, (int64_t)info->max_bytes);
    for (size_t i = 0; i < N_OPTIONS; i++) {
        if (info->options & options[i].bit) {
            hf_reply_bulk_str(out, options[i].field);
            hf_reply_bulk_str(out, options[i].on);
        }
    }
    if (n_lost == 0)
        return;
    hf_reply_bulk_str(out, "lost-triggers");
    hf_reply_array(out, n_lost);
    for (struct hf_reader in = hf_reader(hf_buf_slice(&lost)); hf_reader_left(&in) != 0;) {
        (void)hf_read_slice(&in);
        hf_reply_array(out, 2);
        hf_reply_bulk(out, hf_read_slice(&in));
        hf_reply_bulk(out, hf_read_slice(&in));
    }
    hf_buf_free(&lost);
}

static bool list_one(void *data, struct hf_slice name, const struct hf_pages_info *info)
{
    struct listing *l = data;

    if (hf_slice_eq(name, l->after))
        return true;
    if (name.len < l->prefix.len || !hf_slice_eq(hf_slice(name.ptr, l->prefix.len), l->prefix) ||
        (l->prefix.len == l->pattern.len && name.len != l->prefix.len))
        return false;
    l->has_more = l->n == l->count || l->n_examined == EXAMINED_MAX || l->items.buf.len >= LISTED_BYTES;
    if (l->has_more)
        return false;
    l->n_examined++;
    l->last.len = 0;
    hf_buf_put(&l->last, name.ptr, name.len);
    if (!hf_glob_match(l->pattern, name, false) || (l->is_sharded && !hf_slots_have(&l->slots, hf_hash_slot(name))))
        return true;
    l->n++;
    reply_database(l->store, name, info, &l->items);
    return true;
}

static void list_from(struct listing *l, struct hf_slice from)
{
    uint64_t realm = hf_store_entered(l->store);
    struct hf_realm_database buffer;
    struct hf_pages_info info = {0};

    if (realm == 0) {
        hf_store_pages_visit(l->store, from, list_one, l);
    } else if (hf_slice_cmp(from, hf_slice_str(HF_PAGES_DEFAULT)) <= 0) {
        (void)hf_store_pages_info(l->store, hf_realm_database(realm, &buffer), &info);
        (void)list_one(l, hf_slice_str(HF_PAGES_DEFAULT), &info);
    }
}

uint64_t hf_sql_list_count(const struct hf_args *args)
{
    uint32_t at = find_option(args, 2, "COUNT");
    uint64_t count;

    return at != 0 && hf_arg_id(args, at, &count) ? count : COUNT_DEFAULT;
}

static void read_list(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    uint32_t after = find_option(args, 2, "AFTER"), count = find_option(args, 2, "COUNT");
    uint32_t n_options = (uint32_t)((find_option(args, 2, "MATCH") != 0) + (after != 0) + (count != 0));
    struct listing l = {.store = cx->store, .pattern = pattern_of(args), .count = COUNT_DEFAULT};

    if (args->n != 2 + 2 * n_options) {
        hf_reply_error(out, ERR_SYNTAX);
    } else if (count != 0 && !hf_arg_id(args, count, &l.count)) {
        hf_reply_error(out, "ERR COUNT must be a positive integer");
    } else if (l.pattern.len > PATTERN_MAX) {
        hf_reply_errorf(out, "ERR a pattern has at most %u bytes", PATTERN_MAX);
    } else {
        l.is_sharded = hf_stored_slots(cx->store, &l.slots);
        l.prefix = prefix_of(l.pattern);
        l.after = after != 0 ? args->at[after] : hf_slice_str("");
        list_from(&l, hf_slice_cmp(l.after, l.prefix) > 0 ? l.after : l.prefix);
        hf_reply_array(out, 2);
        if (l.has_more)
            hf_reply_bulk(out, hf_buf_slice(&l.last));
        else
            hf_reply_null(out);
        hf_reply_array(out, l.n);
        if (!out->discard)
            hf_buf_put(&out->buf, l.items.buf.data, l.items.buf.len);
    }
    hf_reply_free(&l.items);
    hf_buf_free(&l.last);
}

/* ---- rows ---------------------------------------------------------------------------------------- */

#define WRITE(name_, op_, arity_, flags_, plan_, apply_)                                                               \
    .name = "sql.database|" name_, .op = (op_), .level = HF_LEVEL_DATABASES, .arity = (arity_),                        \
    .flags = HF_CMD_WRITE | HF_CMD_ADMIN | HF_CMD_NO_MULTI | (flags_), .plan = (plan_), .apply = (apply_),             \
    .audit = {.kind = HF_AUDIT_SCHEMA, .first = 2}
#define SWITCHES "[COMMANDS (RUN | DISCARD | REFUSE)] [RECURSIVETRIGGERS (ON | OFF)]"
#define DOC(...) HF_DOC(HF_GROUP_SQL, "0.4.0", __VA_ARGS__)

static const struct hf_command subcommands[] = {
    {WRITE("create", HF_OP_SQL_CREATE, -3, HF_CMD_DENYOOM, plan_create, apply_create), .visit = visit_create,
     .slot = slot_of_create,
     DOC("O(log N) for N databases, plus the size of the source",
         "name:string [FROM source:string] [MAXBYTES bytes:string] " SWITCHES,
         "Creates an empty SQL database, or a consistent copy of another one. MAXBYTES limits its size. A copy "
         "inherits RECURSIVETRIGGERS, and has COMMANDS REFUSE, unless they are given.")},
    {WRITE("alter", HF_OP_SQL_ALTER, -5, HF_CMD_TENANT, plan_alter, apply_alter), .visit = visit_name,
     .slot = slot_of_name,
     DOC("O(log N) for N databases", "name:string [MAXBYTES bytes:string] " SWITCHES,
         "Changes the size limit of an SQL database (0 removes it), whether the rows of its hf_commands run, or its "
         "default for PRAGMA recursive_triggers.")},
    {WRITE("drop", HF_OP_SQL_DROP, 3, 0, plan_drop, apply_drop), .visit = visit_name, .slot = slot_of_name,
     DOC("O(log N) for N databases", "name:string", "Deletes an SQL database with all its tables.")},
    {.name = "sql.database|dismiss",
     .op = HF_OP_SQL_DISMISS,
     .level = HF_LEVEL_TRIGGERS,
     .arity = -3,
     .flags = HF_CMD_WRITE | HF_CMD_ADMIN | HF_CMD_NO_MULTI | HF_CMD_TENANT,
     .plan = plan_dismiss,
     .apply = apply_dismiss,
     .audit = {.kind = HF_AUDIT_SCHEMA, .first = 2},
     .visit = visit_name,
     .slot = slot_of_name,
     HF_DOC(HF_GROUP_SQL, "0.5.0", "O(N) for N notices", "name:string [trigger:string]",
            "Deletes the notices of an SQL database's lost triggers, or of one trigger, and returns their number.")},
    {.name = "sql.database|list",
     .level = HF_LEVEL_DATABASES,
     .arity = -2,
     .flags = HF_CMD_READ | HF_CMD_ADMIN | HF_CMD_NO_MULTI | HF_CMD_EVERY_SHARD | HF_CMD_TENANT,
     .read = read_list,
     .visit = visit_list,
     DOC("O(N) for N names examined, at most 10,000",
         "[MATCH pattern:pattern] [AFTER name:string] [COUNT count:integer]",
         "Returns the AFTER of the next call, which is null at the end, and up to COUNT (1,000) SQL databases in the "
         "order of their names. Each is a map of name, bytes and max-bytes, and where they apply, of commands, "
         "recursive-triggers and lost-triggers.")},
    HF_ROW_HELP("sql.database", HF_GROUP_SQL),
    {.name = NULL},
};

const struct hf_command hf_commands_sql_database[] = {
    {.name = "sql.database",
     .arity = -2,
     .subcommands = subcommands,
     DOC("Depends on the subcommand", "", "Manages the named SQL databases.")},
    {.name = NULL},
};
