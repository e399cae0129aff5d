/* audit.c: see audit.h. */
#include "sql/audit.h"

#include "pipeline/call.h"
#include "pipeline/ddl.h"
#include "pipeline/pipeline.h"
#include "sql/pages.h"
#include "sql/sql.h"
#include "value/read.h"

#include <stdio.h>

#define REFUSED "SQLITE_AUTH"

/* A refusal of the guard names a table in quotes, or else concerns a kind of statement that nobody may use. */
static void audit_refusal(const struct hf_audit_event *e, struct hf_slice message)
{
    const uint8_t *quote = memchr(message.ptr, '"', message.len), *last = message.ptr + message.len - 1;
    bool has_table = quote != NULL && quote < last;
    struct hf_slice object = has_table ? hf_slice(quote + 1, (size_t)(last - quote - 1)) : message;

    hf_audit_write(&(struct hf_audit_event){.kind = HF_AUDIT_DENIED,
                                            .client = e->client,
                                            .command = e->command,
                                            .database = e->database,
                                            .objects = &object,
                                            .n_objects = 1,
                                            .reason = has_table ? "table" : "statement"});
}

static void audit_change(struct hf_audit_event e, const struct hf_ddl *ddl)
{
    struct hf_buf names = {0};
    struct hf_slice objects[2];
    char reason[32];
    size_t name_len;

    hf_buf_reserve(&names, 0);
    hf_ddl_unquote(ddl->name, &names);
    name_len = names.len;
    hf_ddl_unquote(ddl->new_name, &names);
    objects[0] = hf_slice(names.data, name_len);
    objects[1] = hf_slice(names.data + name_len, names.len - name_len);
    snprintf(reason, sizeof reason, "%s %s", ddl->verb, ddl->kind);
    e.kind = HF_AUDIT_SCHEMA;
    e.reason = reason;
    e.objects = objects;
    e.n_objects = ddl->new_name.len != 0 ? 2 : 1;
    hf_audit_write(&e);
    hf_buf_free(&names);
}

/* A deployment counts as a change of the schema, because it needs the same permissions. */
static void audit_statement(struct hf_audit_event e, struct hf_slice sql)
{
    struct hf_call_text call;
    struct hf_ddl ddl;

    if (hf_ddl_parse(sql, &ddl))
        audit_change(e, &ddl);
    else if (hf_is_call(sql) && hf_call_parse(sql, &call) == NULL && hf_slice_is(call.name, HF_CALL_DEPLOY))
        audit_change(e, &(struct hf_ddl){.verb = "deploy", .kind = "code", .name = hf_slice_str(HF_CALL_TABLE)});
}

static void audit_step(struct hf_audit_event e, const struct hf_step *step, struct hf_slice message)
{
    struct hf_slice sql = step->sql;

    if (hf_slice_is(e.error, REFUSED) && message.len != 0) {
        audit_refusal(&e, message);
        if (step->kind != HF_STEP_SEQUENCE)
            return;
    }
    if (step->kind == HF_STEP_EXECUTE)
        audit_statement(e, sql);
    if (step->kind != HF_STEP_SEQUENCE)
        return;
    if (e.error.len != 0) /* the statements before the one that failed have taken effect */
        e.error = hf_slice_str(HF_SQL_UNKNOWN);
    for (; sql.len != 0; sql = hf_ddl_skip(sql))
        audit_statement(e, sql);
}

/* The reply of SQL.PAGES COMMIT reports whether the schema has changed. Without a result, it may have. */
static void audit_pages(struct hf_audit_event e, const struct hf_command *command, struct hf_slice answer)
{
    struct hf_reader in = hf_reader(answer);

    (void)hf_take_array(&in);
    (void)hf_take_bulk(&in);
    (void)hf_take_int(&in);
    e.kind = command->audit.kind;
    e.reason = "pages";
    if (hf_take_count(&in, 1) != 0 || hf_slice_is(e.error, HF_SQL_UNKNOWN))
        hf_audit_write(&e);
}

void hf_sql_audit(const struct hf_audit_event *event, const struct hf_command *command, const struct hf_args *args,
                  struct hf_slice answer)
{
    struct hf_reply none = {.discard = true};
    struct hf_reader in = hf_reader(answer);
    uint8_t tag = hf_read_u8(&in);
    struct hf_slice request, text = hf_read_slice(&in);
    struct hf_audit_event e = *event;
    struct hf_buf scratch = {0};
    struct hf_pipeline pipeline;
    struct hf_results results;
    struct hf_step_result result;
    struct hf_step step;
    bool has_results = tag == HF_REPLY_BULK && hf_results_parse(text, &results) == NULL;

    e.command = command->name;
    if (!hf_slice_eq(hf_sql_database_name(args), hf_slice_str(HF_SQL_DEFAULT_DATABASE)))
        e.database = hf_sql_database_name(args);
    if (hf_sql_is_pages(args)) {
        audit_pages(e, command, answer);
        return;
    }
    if (tag == HF_REPLY_ERROR && text.len > e.error.len)
        text = hf_slice(text.ptr + e.error.len + 1, text.len - e.error.len - 1);
    if (hf_sql_request(args, &scratch, &request, &none) && hf_pipeline_parse(request, &pipeline) == NULL) {
        while (hf_step_next(&pipeline.steps, &step)) {
            if (has_results && (!hf_result_next(&results.steps, &result) || result.status == HF_STEP_SKIPPED))
                continue;
            if (has_results)
                e.error = result.status == HF_STEP_FAILED ? result.code : hf_slice(NULL, 0);
            audit_step(e, &step, has_results ? result.message : text);
        }
    }
    hf_buf_free(&scratch);
}
