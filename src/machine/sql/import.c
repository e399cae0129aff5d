/* import.c: SQL.IMPORT, with which `holdfast import` replaces an SQL database. The pages are sent ahead as a new file,
 * and one command makes it the current one. Both subcommands may be repeated after UNKNOWN. */
#include "sql/internal.h"

#include "command/args.h"
#include "command/rows.h"
#include "sql/ops.h"
#include "store/realms.h"

#include <string.h>

#define ERR_EXISTS "EXISTS the cluster has SQL tables, which an import would replace"
#define ERR_FULL   "SQLITE_FULL the import is larger than the MAXBYTES of the database"
#define ERR_GONE   "ERR earlier pages of this import are missing: it has expired, or another import has begun"

/* Offsets in page 1: https://sqlite.org/fileformat.html */
#define AT_PAGE_SIZE   16u
#define AT_VACUUM_ROOT 52u
#define AT_ENCODING    56u
#define AT_SCHEMA      100u
#define TABLE_LEAF     13u

/* Pages of 4,096 bytes with 96 reserved, no WAL, no auto_vacuum, and UTF-8 or no encoding yet. */
static bool is_first_page(const uint8_t *page)
{
    static const uint8_t format[] = {HF_PAGE_SIZE >> 8, 0, 1, 1, HF_PAGE_RESERVE};

    return memcmp(page, "SQLite format 3", 16) == 0 && memcmp(page + AT_PAGE_SIZE, format, sizeof format) == 0 &&
           hf_load_u32(page + AT_VACUUM_ROOT) == 0 && page[AT_ENCODING + 3] <= 1;
}

/* Whether sqlite_schema has a row. */
static bool has_schema(struct hf_store *s)
{
    uint8_t page[HF_PAGE_BYTES];

    return hf_store_page_get(s, 1, page) && (page[AT_SCHEMA] != TABLE_LEAF || hf_load_u16(page + AT_SCHEMA + 3) != 0);
}

static bool names_database(const struct hf_args *args)
{
    return args->n >= 7 && hf_arg_is(args, args->n - 2, "DATABASE");
}

struct hf_slice hf_sql_imported_database(const struct hf_args *args)
{
    return names_database(args) ? args->at[args->n - 1] : hf_slice_str("");
}

/* The arguments that both subcommands have. */
static int plan_common(struct hf_plan *plan, const struct hf_args *args, uint64_t *number)
{
    struct hf_slice name = hf_sql_imported_database(args);
    uint32_t n = names_database(args) ? args->n - 2 : args->n;
    uint64_t id;

    if (names_database(args) && !hf_pages_name_is_valid(name)) {
        hf_sql_reply_no_database(&plan->refusal, name);
        return -1;
    }
    if (n > 6 || (n == 6 && !hf_arg_is(args, 5, "replace")))
        return hf_plan_refuse(plan, "ERR syntax error");
    if (!hf_arg_id(args, 2, &id) || !hf_arg_id(args, 3, number) || *number >= UINT32_MAX)
        return hf_plan_refuse(plan, "ERR value is not an integer or out of range");
    hf_buf_put_u8(&plan->payload, n == 6);
    hf_buf_put_u64(&plan->payload, id);
    hf_buf_put_u32(&plan->payload, (uint32_t)*number);
    hf_plan_put_bytes(plan, args->at[4]);
    if (names_database(args))
        hf_plan_needs(plan, HF_LEVEL_DATABASES);
    if (!hf_pages_is_default(name))
        hf_plan_put_bytes(plan, name);
    return 0;
}

/* Reads the end of a payload and selects its database. If it returns true, the caller must select `default` later. */
static bool select_database(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice name = hf_reader_left(in) != 0 ? hf_read_slice(in) : hf_slice(NULL, 0);
    struct hf_realm_database buffer;

    if (!hf_reader_done(in) || !sql_prepare_name(cx->store, &name, &buffer, out))
        return false;
    if (hf_store_pages_select(cx->store, name))
        return true;
    hf_sql_reply_no_database(out, name);
    return false;
}

static bool exceeds_limit(struct hf_store *s, uint64_t n_pages)
{
    uint64_t max_bytes = hf_store_pages_selected(s).max_bytes;
    struct hf_sql_allowance limit = {max_bytes, max_bytes};

    if (hf_store_entered(s) != 0)
        limit = hf_sql_allowance_of(s, hf_store_entered(s));
    return limit.max_bytes != 0 && n_pages > limit.page_bytes / HF_PAGE_SIZE;
}

static void reply_full(const struct hf_store *s, struct hf_reply *out)
{
    hf_reply_error(out,
                   hf_store_entered(s) != 0 ? "NOSPACE the import would exceed the max-bytes of the tenant" : ERR_FULL);
}

static int plan_pages(struct hf_plan *plan, const struct hf_args *args)
{
    struct hf_slice pages = args->at[4];
    uint64_t first = 0;

    if (plan_common(plan, args, &first) != 0)
        return -1;
    if (pages.len % HF_PAGE_BYTES != 0 || pages.len > (size_t)HF_SQL_IMPORT_PAGES_MAX * HF_PAGE_BYTES)
        return hf_plan_refuse(plan, "ERR a part of an import has at most 256 pages of 4000 bytes");
    if (first == 1 && pages.len != 0 && !is_first_page(pages.ptr))
        return hf_plan_refuse(plan, "ERR this is not a SQLite database in the format that `holdfast import` sends");
    return 0;
}

static void apply_pages(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    bool replaces = hf_read_u8(in) != 0, is_repeated;
    struct hf_pages_ahead part = {.id = hf_read_u64(in), .is_new_file = true};

    part.first = hf_read_u32(in);
    part.pages = hf_read_slice(in);
    if (!select_database(cx, in, out))
        return;
    is_repeated = hf_store_pages_is_switched(cx->store, part.id) ||
                  (part.pages.len != 0 &&
                   part.first + part.pages.len / HF_PAGE_BYTES - 1 <= hf_store_pages_received(cx->store, part.id));
    if (!is_repeated && part.first == 1 && part.pages.len != 0 && !replaces && has_schema(cx->store))
        hf_reply_error(out, ERR_EXISTS);
    else if (!is_repeated && part.pages.len != 0 &&
             exceeds_limit(cx->store, part.first + part.pages.len / HF_PAGE_BYTES - 1))
        reply_full(cx->store, out);
    else if (is_repeated || hf_store_pages_put_ahead(cx->store, &part) || part.pages.len == 0)
        hf_reply_ok(out);
    else
        hf_reply_error(out, ERR_GONE);
    (void)hf_store_pages_select(cx->store, hf_slice(NULL, 0));
}

static bool has_pages(const struct hf_args *args)
{
    return args->at[4].len != 0;
}

static int plan_finish(struct hf_plan *plan, const struct hf_args *args)
{
    uint64_t n_pages = 0;

    if (plan_common(plan, args, &n_pages) != 0)
        return -1;
    if (args->at[4].len != 16)
        return hf_plan_refuse(plan, "ERR the sum must have 16 bytes");
    return 0;
}

static void apply_finish(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    bool replaces = hf_read_u8(in) != 0, is_repeated;
    uint64_t id = hf_read_u64(in);
    struct hf_pages_state expected = {.n_pages = hf_read_u32(in)};

    if (hf_read_u32(in) != sizeof expected.sum)
        in->failed = true;
    expected.sum.half[0] = hf_read_u64(in);
    expected.sum.half[1] = hf_read_u64(in);
    if (!select_database(cx, in, out))
        return;
    is_repeated = hf_store_pages_is_switched(cx->store, id);
    if (!is_repeated && !replaces && has_schema(cx->store))
        hf_reply_error(out, ERR_EXISTS);
    else if (!is_repeated && exceeds_limit(cx->store, expected.n_pages))
        reply_full(cx->store, out);
    else if (is_repeated || hf_store_pages_switch(cx->store, id, expected))
        hf_reply_ok(out);
    else if (hf_store_pages_received(cx->store, id) == expected.n_pages)
        hf_reply_error(out, "ERR the pages of this import have another sum");
    else
        hf_reply_error(out, ERR_GONE);
    (void)hf_store_pages_select(cx->store, hf_slice(NULL, 0));
}

static void visit_tables(const struct hf_args *args, const struct hf_inside *inside)
{
    sql_visit_all_tables(inside, hf_sql_imported_database(args), HF_ACCESS_READ | HF_ACCESS_WRITE);
}

static int32_t slot_of_database(const struct hf_args *args)
{
    return hf_sql_database_slot(hf_sql_imported_database(args));
}

#define WRITE(name_, op_, flags_, plan_, apply_)                                                                       \
    .name = "sql.import|" name_, .op = (op_), .level = HF_LEVEL_SQL, .arity = -5,                                      \
    .flags = HF_CMD_WRITE | HF_CMD_ADMIN | HF_CMD_NO_MULTI | HF_CMD_TENANT | (flags_), .plan = (plan_),                \
    .apply = (apply_), .visit = visit_tables, .slot = slot_of_database
#define DOC(...) HF_DOC(HF_GROUP_SQL, "0.3.0", __VA_ARGS__)

static const struct hf_command subcommands[] = {
    {WRITE("pages", HF_OP_SQL_IMPORT_PAGES, HF_CMD_DENYOOM, plan_pages, apply_pages), .may_grow = has_pages,
     DOC("O(N) for N pages", "id:integer first:integer pages:string [REPLACE] [DATABASE name:string]",
         "Stores consecutive pages of a new SQL database, without making them visible. An empty string abandons the "
         "import.")},
    {WRITE("finish", HF_OP_SQL_IMPORT_FINISH, 0, plan_finish, apply_finish),
     .audit = {.kind = HF_AUDIT_SCHEMA, .first = 2, .n = 1},
     DOC("O(1)", "id:integer numpages:integer sum:string [REPLACE] [DATABASE name:string]",
         "Makes the stored pages the SQL database. Without REPLACE, it fails if any table exists.")},
    HF_ROW_HELP("sql.import", HF_GROUP_SQL),
    {.name = NULL},
};

const struct hf_command hf_commands_sql_import[] = {
    {.name = "sql.import",
     .arity = -2,
     .subcommands = subcommands,
     DOC("Depends on the subcommand", "", "Replaces an SQL database. `holdfast import` uses it.")},
    {.name = NULL},
};
