/* export.c: SQL.EXPORT, with which `holdfast export` reads one SQL database without a copy of the whole state. The
 * server keeps nothing between calls; parts with equal sums belong to the same content. */
#include "sql/internal.h"

#include "command/args.h"
#include "command/rows.h"
#include "store/realms.h"

static struct hf_slice database_of(const struct hf_args *args)
{
    return args->n == 4 ? args->at[3] : hf_slice_str(HF_PAGES_DEFAULT);
}

static void reply_pages(struct hf_pages_snapshot *snapshot, uint64_t first, struct hf_reply *out)
{
    struct hf_buf pages = {0};
    uint8_t sum[16];
    int err = 0;

    for (uint64_t n = first; n <= snapshot->state.n_pages && n - first < HF_SQL_IMPORT_PAGES_MAX && err == 0; n++) {
        err = hf_pages_read(snapshot, (uint32_t)n, hf_buf_reserve(&pages, HF_PAGE_BYTES));
        pages.len += HF_PAGE_BYTES;
    }
    hf_store_u64(sum, snapshot->state.sum.half[0]);
    hf_store_u64(sum + 8, snapshot->state.sum.half[1]);
    if (err != 0) {
        hf_reply_errorf(out, "ERR %s", hf_pages_strerror(err));
    } else {
        hf_reply_array(out, 4);
        hf_reply_int(out, (int64_t)snapshot->index);
        hf_reply_int(out, snapshot->state.n_pages);
        hf_reply_bulk(out, hf_slice(sum, sizeof sum));
        hf_reply_bulk(out, hf_buf_slice(&pages));
    }
    hf_buf_free(&pages);
}

static void read_export(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_pages_snapshot *snapshot = NULL;
    uint64_t first;
    int err;

    if (args->n != 2 && (args->n != 4 || !hf_arg_is(args, 2, "database"))) {
        hf_reply_error(out, "ERR syntax error");
        return;
    }
    if (!hf_arg_id(args, 1, &first)) {
        hf_reply_error(out, "ERR value is not an integer or out of range");
        return;
    }
    err = hf_sql_open(hf_store_pages(cx->store), hf_store_entered(cx->store), database_of(args), &snapshot);
    if (err == HF_E_NOENT)
        hf_sql_reply_no_database(out, database_of(args));
    else if (err != 0)
        hf_reply_errorf(out, "ERR %s", hf_pages_strerror(err));
    else
        reply_pages(snapshot, first, out);
    hf_pages_release(snapshot);
}

static void visit_tables(const struct hf_args *args, const struct hf_inside *inside)
{
    sql_visit_all_tables(inside, database_of(args), HF_ACCESS_READ);
}

static int32_t slot_of_database(const struct hf_args *args)
{
    return hf_sql_database_slot(database_of(args));
}

const struct hf_command hf_commands_sql_export[] = {
    {.name = "sql.export",
     .level = HF_LEVEL_DATABASES,
     .arity = -2,
     .flags = HF_CMD_READ | HF_CMD_ADMIN | HF_CMD_NO_MULTI | HF_CMD_TENANT,
     .read = read_export,
     .visit = visit_tables,
     .slot = slot_of_database,
     HF_DOC(HF_GROUP_SQL, "0.4.0", "O(1)", "first:integer [DATABASE name:string]",
            "Returns the log index, the number of pages of an SQL database, their checksum, and up to 256 pages from "
            "the given one on. `holdfast export` uses it.")},
    {.name = NULL},
};
