/* statement.c: see statement.h. */
#include "ui/statement.h"

#include "command/args.h"
#include "sql/sql.h"
#include "value/reply.h"

bool hf_ui_statement_rewrite(struct hf_args *args, struct hf_ui_statement *statement)
{
    struct hf_reply error = {.discard = true};

    if ((!hf_arg_is(args, 0, "sql.query") && !hf_arg_is(args, 0, "sql.exec")) ||
        args->n != (hf_sql_names_database(args) ? 4 : 2))
        return false;
    memcpy(statement->words, args->at, args->n * sizeof *args->at);
    statement->words[0] = hf_slice_str(HF_COMMAND_SQL_RUN);
    if (!hf_sql_request(args, &statement->pipeline, &statement->words[args->n - 1], &error))
        return false;
    args->at = statement->words;
    return true;
}

void hf_ui_statement_convert(struct hf_buf *flat)
{
    struct hf_reader in = hf_reader(hf_buf_slice(flat));
    struct hf_reply out = {0};

    if (hf_read_u8(&in) != HF_REPLY_BULK)
        return;
    hf_sql_reply_marking_blobs(hf_read_slice(&in), &out);
    hf_buf_free(flat);
    *flat = out.buf;
}
