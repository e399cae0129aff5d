/* code.c: the table hf_code, whose last row is the program of its database, and an engine's copy of that row.
 *
 * No number identifies a program: versions and the schema cookie repeat after a rollback, and a client can write pages.
 * The copy is therefore dropped whenever the table may have changed other than by a statement on rows, which the guard
 * keeps away from it. */
#include "engine/run.h"

#include "pipeline/call.h"

#define COLUMNS "version INTEGER PRIMARY KEY, label TEXT NOT NULL, source TEXT NOT NULL, deployed_ms INTEGER, user TEXT"

void code_forget(struct code *code)
{
    hf_buf_free(&code->label);
    hf_buf_free(&code->source);
    code->version = 0;
}

static bool run_text(struct run *r, const char *sql, struct hf_slice args, struct hf_step_result *result)
{
    return run_inner(r, &(struct hf_step){.sql = hf_slice_str(sql), .args = args}, 0, result);
}

static bool has_table(const struct hf_engine *e)
{
    return sqlite3_table_column_metadata(e->db, "main", HF_CALL_TABLE, NULL, NULL, NULL, NULL, NULL, NULL) !=
           SQLITE_ERROR;
}

/* Without a program, the version is 0. */
bool code_load(struct run *r)
{
    struct code *code = &r->e->code;
    struct hf_step_result result;
    struct hf_sql_value label, source;

    if (code->version != 0)
        return true;
    code_forget(code);
    if (!run_text(r, "SELECT version, label, source FROM " HF_CALL_TABLE " ORDER BY version DESC LIMIT 1",
                  hf_slice(NULL, 0), &result)) {
        if (r->extended_code == SQLITE_ERROR && r->e->db != NULL && !has_table(r->e))
            r->code = NULL;
        return r->code == NULL;
    }
    if (result.row_count == 0)
        return true;
    code->version = hf_sql_value_read(&result.rows).integer;
    label = hf_sql_value_read(&result.rows);
    source = hf_sql_value_read(&result.rows);
    if (code->version <= 0 || label.bytes.len > HF_CALL_LABEL_BYTES_MAX ||
        source.bytes.len > HF_CALL_SOURCE_BYTES_MAX) {
        code->version = 0;
        run_fail(r, SQLITE_ERROR, "the last row of " HF_CALL_TABLE " is not a program; rename that table");
        return false;
    }
    hf_buf_put(&code->label, label.bytes.ptr, label.bytes.len);
    hf_buf_put(&code->source, source.bytes.ptr, source.bytes.len);
    code->hash = hf_hash128(source.bytes.ptr, source.bytes.len);
    return true;
}

static void put_text(struct hf_buf *args, struct hf_slice text)
{
    hf_sql_arg_put(args, hf_slice(NULL, 0), &(struct hf_sql_value){.type = HF_SQL_TEXT, .bytes = text});
}

bool code_deploy(struct run *r, struct hf_slice label, struct hf_slice source)
{
    struct hf_engine *e = r->e;
    struct hf_step_result result;
    struct hf_buf args = {0};
    bool is_done;

    if (!code_load(r))
        return false;
    if (e->code.version != 0 && hf_slice_eq(label, hf_buf_slice(&e->code.label)) &&
        hf_slice_eq(source, hf_buf_slice(&e->code.source)))
        return true;
    put_text(&args, label);
    put_text(&args, source);
    hf_sql_arg_put(&args, hf_slice(NULL, 0),
                   &(struct hf_sql_value){.type = HF_SQL_INTEGER, .integer = (int64_t)e->caller.wall_ms});
    put_text(&args, e->caller.user_name);
    r->may_change_code = e->code.may_roll_back = true;
    is_done = run_text(r, "CREATE TABLE IF NOT EXISTS " HF_CALL_TABLE "(" COLUMNS ")", hf_slice(NULL, 0), &result) &&
              run_text(r, "INSERT INTO " HF_CALL_TABLE "(label, source, deployed_ms, user) VALUES (?, ?, ?, ?)",
                       hf_buf_slice(&args), &result);
    r->may_change_code = false;
    hf_buf_free(&args);
    code_forget(&e->code);
    return is_done && code_load(r);
}
