/* pages.c: the rows and arguments of SQL.PAGES; see pages.h. */
#include "sql/pages.h"

#include "command/args.h"
#include "command/rows.h"
#include "sql/internal.h"
#include "sql/ops.h"

#define RANGES_AT 4u

#define ERR_SYNTAX  "ERR syntax error"
#define ERR_INTEGER "ERR value is not an integer or out of range"

/* ---- arguments ----------------------------------------------------------------------------------- */

enum hf_sql_pages_kind hf_sql_pages_kind_of(const struct hf_args *args)
{
    static const char *const names[HF_SQL_PAGES_OTHER] = {"begin", "read", "end", "lock", "unlock", "write", "commit"};
    enum hf_sql_pages_kind kind = HF_SQL_PAGES_BEGIN;

    while (kind < HF_SQL_PAGES_OTHER && !hf_arg_is(args, 1, names[kind]))
        kind++;
    return kind;
}

static bool parse_u64(const struct hf_args *args, uint32_t i, uint64_t *out)
{
    int64_t value;

    if (!hf_arg_int64(args, i, &value) || value < 0)
        return false;
    *out = (uint64_t)value;
    return true;
}

static bool parse_u32(const struct hf_args *args, uint32_t i, uint32_t *out)
{
    uint64_t value;

    if (!parse_u64(args, i, &value) || value > UINT32_MAX)
        return false;
    *out = (uint32_t)value;
    return true;
}

static bool parse_version(struct hf_slice word, struct hf_pages_version *out)
{
    struct hf_reader in = hf_reader(word);

    out->file = hf_read_u32(&in);
    out->state.n_pages = hf_read_u32(&in);
    out->state.sum.half[0] = hf_read_u64(&in);
    out->state.sum.half[1] = hf_read_u64(&in);
    return word.len == HF_SQL_VERSION_BYTES;
}

struct hf_sql_pages_range hf_sql_pages_range_at(const struct hf_args *args, uint32_t i)
{
    struct hf_sql_pages_range range = {0};

    (void)parse_u32(args, RANGES_AT + 2 * i, &range.first);
    (void)parse_u32(args, RANGES_AT + 2 * i + 1, &range.count);
    return range;
}

static const char *parse_ranges(const struct hf_args *args, struct hf_sql_pages_request *r)
{
    if ((args->n - RANGES_AT) % 2 != 0)
        return ERR_SYNTAX;
    for (; r->n_ranges < (args->n - RANGES_AT) / 2; r->n_ranges++) {
        struct hf_sql_pages_range range = hf_sql_pages_range_at(args, r->n_ranges);

        if (range.first == 0 || range.count == 0)
            return ERR_INTEGER;
        if (range.count > HF_SQL_PAGES_READ_MAX - r->n_pages)
            return "ERR one request can read at most 256 pages";
        if ((uint64_t)range.first + range.count - 1 > r->version.state.n_pages)
            return "ERR a page is past the end of this version of the database";
        r->n_pages += range.count;
    }
    return NULL;
}

static const char *parse_lock(const struct hf_args *args, struct hf_sql_pages_request *r)
{
    if (args->n > 6)
        return ERR_SYNTAX;
    r->keep_ms = HF_SQL_PAGES_KEEP_MS;
    return parse_u64(args, 4, &r->wait_ms) && (args->n == 5 || parse_u64(args, 5, &r->keep_ms)) ? NULL : ERR_INTEGER;
}

static bool parse_commit(const struct hf_args *args, struct hf_sql_pages_request *r)
{
    r->diffs = args->at[6];
    r->commands = args->at[7];
    return parse_u32(args, 4, &r->n_pages) && parse_u32(args, 5, &r->n_parts) && hf_arg_id(args, 8, &r->session) &&
           hf_arg_id(args, 9, &r->seq) && parse_u64(args, 10, &r->ack);
}

const char *hf_sql_pages_parse(const struct hf_args *args, struct hf_sql_pages_request *out)
{
    *out = (struct hf_sql_pages_request){.kind = hf_sql_pages_kind_of(args), .database = args->at[2]};
    out->has_version = args->n > 3 && out->kind != HF_SQL_PAGES_WRITE && out->kind != HF_SQL_PAGES_OTHER;
    if (out->has_version && !parse_version(args->at[3], &out->version))
        return "ERR a version has 24 bytes";
    switch (out->kind) {
    case HF_SQL_PAGES_BEGIN:
        return args->n <= 4 ? NULL : ERR_SYNTAX;
    case HF_SQL_PAGES_READ:
        return parse_ranges(args, out);
    case HF_SQL_PAGES_LOCK:
        return parse_lock(args, out);
    case HF_SQL_PAGES_WRITE:
        out->diffs = args->at[3];
        break;
    case HF_SQL_PAGES_COMMIT:
        if (!parse_commit(args, out))
            return ERR_INTEGER;
        return out->ack <= out->seq ? NULL : "ERR the acknowledged number is above the sequence number";
    case HF_SQL_PAGES_END:
    case HF_SQL_PAGES_UNLOCK:
    case HF_SQL_PAGES_OTHER:
        break;
    }
    return NULL;
}

/* ---- replies ------------------------------------------------------------------------------------- */

void hf_sql_pages_put_version(struct hf_pages_version version, struct hf_reply *out)
{
    uint8_t bytes[HF_SQL_VERSION_BYTES];

    hf_store_u32(bytes, version.file);
    hf_store_u32(bytes + 4, version.state.n_pages);
    hf_store_u64(bytes + 8, version.state.sum.half[0]);
    hf_store_u64(bytes + 16, version.state.sum.half[1]);
    hf_reply_bulk(out, hf_slice(bytes, sizeof bytes));
}

static void attach_pages(struct hf_pages_snapshot *snapshot, struct hf_slice numbers, struct hf_reply *out)
{
    uint8_t pages[HF_SQL_PAGES_ATTACHED_MAX][4 + HF_PAGE_BYTES];
    struct hf_reader in = hf_reader(numbers);
    size_t n = 0;

    for (unsigned i = 0; i < HF_SQL_PAGES_ATTACHED_MAX && hf_reader_left(&in) != 0; i++) {
        uint32_t number = hf_read_u32(&in);

        hf_store_u32(pages[n], number);
        if (hf_pages_read_cached(snapshot, number, pages[n] + 4) == 0)
            n++;
    }
    hf_reply_bulk(out, n != 0 ? hf_slice(pages, n * sizeof pages[0]) : hf_slice_str(""));
}

bool hf_sql_pages_reply_version(struct hf_pages_snapshot *snapshot, const struct hf_pages_version *since,
                                struct hf_reply *out)
{
    struct hf_buf numbers = {0};
    bool is_known;

    hf_pages_watch(snapshot);
    is_known = since != NULL && hf_pages_changed_since(snapshot, *since, &numbers);
    hf_sql_pages_put_version(hf_pages_version_of(snapshot), out);
    if (is_known)
        hf_reply_bulk(out, hf_buf_slice(&numbers));
    else
        hf_reply_null(out);
    if (!is_known && snapshot->state.n_pages != 0)
        hf_buf_put_u32(&numbers, 1);
    attach_pages(snapshot, hf_buf_slice(&numbers), out);
    hf_buf_free(&numbers);
    return is_known;
}

/* ---- rows ---------------------------------------------------------------------------------------- */

/* This plan is never proposed: the writer builds its own from the arguments. */
static int plan_request(struct hf_plan *plan, const struct hf_args *args)
{
    struct hf_sql_pages_request request;
    const char *problem = hf_sql_pages_parse(args, &request);

    if (problem != NULL)
        return hf_plan_refuse(plan, problem);
    plan->op = HF_OP_SQL_STATEMENT;
    hf_plan_put_bytes(plan, hf_slice_str(""));
    return 0;
}

static void refuse_read(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_sql_pages_request request;
    const char *problem = hf_sql_pages_parse(args, &request);

    (void)cx;
    hf_reply_error(out, problem != NULL ? problem : "ERR SQL can not be used here");
}

static void visit_to_read(const struct hf_args *args, const struct hf_inside *inside)
{
    if (inside->on_key != NULL)
        (void)sql_visit_all_tables(inside, args->at[2], HF_ACCESS_READ);
}

static void visit_to_write(const struct hf_args *args, const struct hf_inside *inside)
{
    if (inside->on_key != NULL && sql_visit_all_tables(inside, args->at[2], HF_ACCESS_READ | HF_ACCESS_WRITE))
        sql_visit_schema(inside, args->at[2]);
}

static int32_t slot_of_database(const struct hf_args *args)
{
    return hf_sql_database_slot(args->at[2]);
}

static void (*on_nodes)(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out);

void hf_sql_pages_on_nodes(void (*cb)(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out))
{
    on_nodes = cb;
}

static void local_nodes(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    on_nodes(cx, args, out);
}

#define ROW(name_, arity_, flags_)                                                                                     \
    .name = "sql.pages|" name_, .level = HF_LEVEL_PAGES, .arity = (arity_), .slot = slot_of_database,                  \
    .plan = plan_request, .flags = HF_CMD_SQL | HF_CMD_NO_MULTI | HF_CMD_TENANT | (flags_)
#define READ(name_, arity_)  ROW(name_, arity_, HF_CMD_READ), .read = refuse_read, .visit = visit_to_read
#define WRITE(name_, arity_) ROW(name_, arity_, HF_CMD_WRITE), .visit = visit_to_write
#define DOC(...)             HF_DOC(HF_GROUP_SQL, "0.5.0", __VA_ARGS__)

static const struct hf_command subcommands[] = {
    {READ("begin", -3),
     DOC("O(N) for N changed pages", "database:string [version:string]",
         "Begins a snapshot. Returns its version, and the pages that have changed since the given one.")},
    {READ("read", -4), DOC("O(N) for N pages", "database:string version:string [first:integer count:integer]...",
                           "Returns up to 256 pages of a version, and renews the snapshot.")},
    {READ("end", 3), DOC("O(1)", "database:string", "Ends the snapshot of the connection.")},
    {WRITE("lock", -5),
     DOC("O(N) for N changed pages", "database:string version:string wait-ms:integer [keep-ms:integer]",
         "Waits for the writer of the database, and reports whether the version is the current one.")},
    {WRITE("unlock", 3), DOC("O(1)", "database:string", "Releases the writer, and discards the written parts.")},
    {WRITE("write", 4),
     DOC("O(N) for N pages", "database:string differences:string", "Sends a part of a large transaction.")},
    {WRITE("commit", 11), .audit = {.kind = HF_AUDIT_SCHEMA},
     DOC("O(N) for N pages",
         "database:string version:string numpages:integer numparts:integer differences:string commands:string "
         "session:integer sequence:integer ack:integer",
         "Commits changed pages and commands exactly once, and releases the writer.")},
    {.name = "sql.pages|check",
     .arity = -4,
     .flags = HF_CMD_READ | HF_CMD_NO_MULTI | HF_CMD_TENANT,
     .slot = slot_of_database,
     .read = sql_read_check,
     .visit = visit_to_write,
     HF_DOC(HF_GROUP_SQL, "0.6.0", "O(N) in the size of the command", "database:string word:string...",
            "Returns the error with which a commit would refuse this row of hf_commands before running it, or null.")},
    {.name = "sql.pages|nodes",
     .categories = HF_CATEGORY_DANGEROUS,
     .arity = 3,
     .flags = HF_CMD_LOCAL | HF_CMD_NO_MULTI | HF_CMD_TENANT,
     .local = local_nodes,
     DOC("O(N) for N members", "database:string",
         "Returns the ID of the cluster, and the addresses of the database's leader and replicas.")},
    HF_ROW_HELP("sql.pages", HF_GROUP_SQL),
    {.name = NULL},
};

const struct hf_command hf_commands_sql_pages[] = {
    {.name = "sql.pages",
     .arity = -2,
     .subcommands = subcommands,
     DOC("Depends on the subcommand", "",
         "Reads and writes the pages of an SQL database. The SQLite extension uses it.")},
    {.name = NULL},
};
