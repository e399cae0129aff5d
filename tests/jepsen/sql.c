/* sql.c: see sql.h. */
#include "jepsen/sql.h"

#include "base/mem.h"
#include "jepsen/application.h"

#include <inttypes.h>
#include <stdarg.h>

#define READER_DELAY_NS 50000000u

void hj_sql_add(struct hj_sql *t, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    vsnprintf(t->statements[t->n++], sizeof t->statements[0], format, args);
    va_end(args);
}

void hj_sql_add_begin(struct hj_client *c, struct hj_sql *t)
{
    bool is_immediate = t->uses_extension && (c->sqlite.must_commit || hf_prng_below(&c->rng, 2));

    hj_sql_add(t, "BEGIN%s", is_immediate ? " IMMEDIATE" : "");
}

bool hj_sql_choose_extension(struct hj_client *c, struct hj_sql *t)
{
    t->uses_extension =
        hj_application_choose(c, t->is_tagged && c->cluster->o->shards ? HJ_SHARD_TAG : "default", NULL, NULL);
    return t->uses_extension;
}

const char *hj_sql_database(const struct hj_client *c)
{
    return c->cluster->o->shards ? " DATABASE " HJ_SHARD_TAG : "";
}

void hj_sql_free(struct hj_sql *t)
{
    for (uint32_t i = 0; i < t->n; i++)
        hf_free(t->values[i]);
}

static enum hj_fate read_results(struct hj_client *c, struct hj_sql *t, uint32_t first, uint32_t n)
{
    enum hj_fate fate = HJ_FATE_REPLY;
    struct hf_step_result step;
    struct hf_results results;

    if (c->reply->type != REDIS_REPLY_STRING || hf_results_parse(hf_slice(c->reply->str, c->reply->len), &results) ||
        results.count != n)
        return hj_wrong_kind(c);
    t->stream = results.stream;
    for (uint32_t i = first; hf_result_next(&results.steps, &step); i++) {
        if (step.status == HF_STEP_FAILED && fate != HJ_FATE_UNKNOWN) {
            snprintf(c->why, sizeof c->why, "%.*s %.*s", (int)step.code.len, (const char *)step.code.ptr,
                     (int)step.message.len, (const char *)step.message.ptr);
            fate = hf_slice_is(step.code, HF_SQL_UNKNOWN) ? HJ_FATE_UNKNOWN : HJ_FATE_FAILED;
        } else if (step.status == HF_STEP_OK && step.row_count != 0) {
            struct hf_sql_value value = hf_sql_value_read(&step.rows);

            t->values[i] = value.type == HF_SQL_INTEGER
                               ? hf_asprintf("%" PRId64, value.integer)
                               : hf_asprintf("%.*s", (int)value.bytes.len, (const char *)value.bytes.ptr);
        }
    }
    return fate;
}

static enum hj_fate run_on_server(struct hj_client *c, struct hj_sql *t, uint32_t first, uint32_t n, unsigned flags)
{
    struct hf_buf request = {0}, condition = {0};
    char command[64];
    enum hj_fate fate;

    hf_pipeline_begin(&request, flags, &t->stream);
    for (uint32_t i = 0; i < n; i++) {
        hf_step_put(&request, &(struct hf_step){.kind = HF_STEP_EXECUTE,
                                                .condition = hf_buf_slice(&condition),
                                                .sql = hf_slice_str(t->statements[first + i])});
        condition.len = 0;
        hf_condition_put(&condition, HF_IF_OK, i);
    }
    snprintf(command, sizeof command, "SQL.RUN%s", t->is_tagged ? hj_sql_database(c) : "");
    fate = hj_ask_bytes(c, command, hf_buf_slice(&request));
    hf_buf_free(&request);
    hf_buf_free(&condition);
    return fate == HJ_FATE_REPLY ? read_results(c, t, first, n) : fate;
}

/* Some readers are slow, so that commits and faults occur between their statements. */
static enum hj_fate run_in_application(struct hj_client *c, struct hj_sql *t, uint32_t first, uint32_t n)
{
    enum hj_fate fate = HJ_FATE_REPLY;

    for (uint32_t i = first; i < first + n && fate == HJ_FATE_REPLY; i++) {
        if (c->sqlite.stage == HJ_STAGE_READING && hf_prng_below(&c->rng, 8) == 0)
            (void)hj_sleep_until(hj_now() + (int64_t)hf_prng_below(&c->rng, READER_DELAY_NS));
        fate = hj_application_run(c, t->statements[i], &t->values[i]);
    }
    return fate;
}

enum hj_fate hj_sql_run(struct hj_client *c, struct hj_sql *t, uint32_t first, uint32_t n, unsigned flags)
{
    return t->uses_extension ? run_in_application(c, t, first, n) : run_on_server(c, t, first, n, flags);
}

bool hj_sql_run_open(struct hj_client *c, struct hj_sql *t, uint32_t first, uint32_t end)
{
    for (uint32_t i = first; i < end; i++) {
        if (hj_sql_run(c, t, i, 1, 0) != HJ_FATE_REPLY) {
            hj_disconnect(c);
            return false;
        }
    }
    return true;
}

enum hj_fate hj_sql_commit(struct hj_client *c, struct hj_sql *t, uint32_t first, bool is_interactive)
{
    if (is_interactive && !hj_sql_run_open(c, t, first, t->n - 1))
        return HJ_FATE_FAILED;
    first = is_interactive ? t->n - 1 : first;
    return hj_sql_run(c, t, first, t->n - first, HF_PIPELINE_CLOSE);
}

/* A transaction whose node is cut off holds the writer until this timeout. The default is longer than most faults. */
static bool shorten_idle_timeout(struct hj_client *c)
{
    return c->cluster->o->cluster != NULL || hj_ask(c, "CONFIG SET sql-idle-timeout 300") == HJ_FATE_REPLY;
}

bool hj_sql_prepare(struct hj_client *c, bool (*attempt)(struct hj_client *c))
{
    int64_t until = hj_now() + (int64_t)(c->cluster->o->recover_s * 1e9);

    while (!attempt(c) || !shorten_idle_timeout(c)) {
        if (hj_now() > until || !hj_sleep_until(hj_now() + 50000000)) {
            fprintf(stderr, "holdfast-jepsen: cannot create the tables: %s\n", c->why);
            return false;
        }
        hj_move(c);
    }
    return true;
}

bool hj_sql_create_database(struct hj_client *c)
{
    return !c->cluster->o->shards || hj_ask(c, "SQL.DATABASE CREATE " HJ_SHARD_TAG) == HJ_FATE_REPLY ||
           strstr(c->why, "exists") != NULL;
}
