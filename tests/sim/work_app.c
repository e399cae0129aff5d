/* work_app.c: see work_app.h. */
#include "sim/work_app.h"

#include "apply/internal.h"
#include "base/assert.h"
#include "base/mem.h"
#include "sim/kafka.h"

#include <inttypes.h>
#include <stdio.h>

#define BOUND_MS 200u

static uint32_t slot_of(const char *name)
{
    return hf_hash_slot(hf_slice_str(name));
}

struct sim_app *hf_sim_app_of(const struct request *r)
{
    return (struct sim_app *)(uintptr_t)r->args[2];
}

/* The tenant's user is used once the node knows it. */
static void enter(struct sim *s, struct client *c, const struct sim_app *app)
{
    c->realm = app->realm;
    if (app->realm != 0 && hf_rights_find(hf_replica_rights(s->nodes[c->at].node), hf_slice_str(app->name)) != NULL)
        c->user = app->name;
}

static struct request *leave(struct client *c, struct sim_app *app, struct request *r)
{
    c->realm = 0;
    c->user = NULL;
    r->args[2] = (uintptr_t)app;
    return r;
}

static bool is_named(const struct sim_app *app)
{
    return app->realm == 0 && strcmp(app->name, "default") != 0;
}

struct request *hf_sim_app_sql(struct sim *s, struct client *c, struct sim_app *app, const char *database,
                               const char *text, enum hf_read_level level, hf_sim_done_cb *done)
{
    enter(s, c, app);
    c->sql.database = database != NULL ? database : is_named(app) ? app->name : NULL;
    return leave(c, app, hf_sim_send_sql(s, c, NULL, text, level, BOUND_MS, done));
}

struct request *hf_sim_app_send(struct sim *s, struct client *c, struct sim_app *app, const char *text,
                                hf_sim_done_cb *done)
{
    struct hf_slice words[WORDS_MAX];
    uint32_t n = 0;

    for (; *text != 0; n++) {
        HF_ASSERT(n < WORDS_MAX);
        words[n] = hf_slice(text, strcspn(text, "|"));
        text += words[n].len + (text[words[n].len] != 0);
    }
    enter(s, c, app);
    return leave(c, app, hf_sim_send_words_to(s, c, slot_of(app->name), &(struct hf_args){words, n}, done));
}

void hf_sim_put_exec(const struct sim_app *app, const char *statement, struct hf_buf *out)
{
    if (is_named(app))
        hf_buf_printf(out, "SQL.EXEC|DATABASE|%s|%s", app->name, statement);
    else
        hf_buf_printf(out, "SQL.EXEC|%s", statement);
}

unsigned hf_sim_count_words(const char *text)
{
    unsigned n = 1;

    for (; *text != 0; text++)
        n += *text == '|';
    return n;
}

/* ---- errors --------------------------------------------------------------------------------------------- */

/* Returns the reply from its first error on. */
static struct hf_slice find_error(struct hf_slice reply)
{
    struct hf_reader in = hf_reader(reply);

    while (hf_reader_left(&in) != 0) {
        struct hf_slice rest = hf_slice(reply.ptr + reply.len - hf_reader_left(&in), hf_reader_left(&in));
        enum hf_reply_tag tag = (enum hf_reply_tag)hf_read_u8(&in);

        if (tag == HF_REPLY_ERROR)
            return rest;
        if (tag == HF_REPLY_ARRAY)
            (void)hf_read_u32(&in);
        else if (tag == HF_REPLY_INT)
            (void)hf_read_u64(&in);
        else if (tag == HF_REPLY_STATUS)
            (void)hf_read_slice(&in);
        else
            break; /* the rows of a statement; a transaction with further commands is atomic */
    }
    return hf_slice("", 0);
}

struct hf_slice hf_sim_app_error(const struct request *r, struct hf_buf *scratch)
{
    struct hf_slice reply = hf_buf_slice(&r->req.reply.buf);
    struct hf_reader error = hf_reader(find_error(reply));
    struct hf_step_result step;
    struct hf_results results;

    if (hf_reader_left(&error) != 0)
        return hf_read_u8(&error), hf_read_slice(&error);
    if (!hf_slice_is(r->words[0], "SQL.RUN") || !hf_sim_sql_results(reply, &results))
        return hf_slice("", 0);
    while (scratch->len == 0 && hf_result_next(&results.steps, &step))
        if (step.status == HF_STEP_FAILED)
            hf_buf_printf(scratch, "%.*s %.*s", (int)step.code.len, (const char *)step.code.ptr, (int)step.message.len,
                          (const char *)step.message.ptr);
    return hf_buf_slice(scratch);
}

void hf_sim_check_app_error(struct sim *s, const struct request *r)
{
    struct hf_slice reply = hf_buf_slice(&r->req.reply.buf);
    struct hf_step_result step;

    if (hf_slice_is(r->words[0], "SQL.RUN"))
        (void)hf_sim_sql_last_step(s, r, reply, &step);
    else
        hf_sim_check_sql_error(s, r, find_error(reply));
}

/* ---- creating ------------------------------------------------------------------------------------------- */

void hf_sim_put_release(const struct sim_app *app, uint64_t release, struct hf_buf *out)
{
    hf_buf_printf(out, "DROP VIEW IF EXISTS app_release|CREATE VIEW app_release AS SELECT %" PRIu64 " AS n", release);
    hf_buf_printf(out, "|CALL hf_deploy('r%" PRIu64 "', 'local app, RELEASE, PREFIX = {}, %" PRIu64 ", \"%s\"\n",
                  release, release, app->prefix);
    hf_buf_printf(out, "local TIMER = %s\n", is_named(app) ? "\"" HF_MODEL_APP_NAME "\"" : "PREFIX");
    hf_buf_printf(out, "%s%sreturn app')", hf_sim_calls_program, hf_sim_timers_program);
}

static void on_program(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct hf_buf scratch = {0};
    struct hf_slice error = hf_sim_app_error(r, &scratch);

    (void)reply;
    if (answer == ANSWER_GIVEN && (error.len == 0 || has_text(error, "table app_account already exists")))
        hf_sim_app_of(r)->has_program = true;
    else if (answer == ANSWER_GIVEN && !(s->is_upgraded && has_text(error, "CALL needs feature level")))
        hf_sim_check_app_error(s, r);
    hf_buf_free(&scratch);
}

/* A late repetition fails at the first table, so it does not replace a later release. */
static void deploy(struct sim *s, struct client *c, struct sim_app *app)
{
    struct hf_buf text = {0};

    hf_buf_printf(&text, "BEGIN|%s|", hf_sim_calls_schema);
    hf_sim_put_release(app, 0, &text);
    hf_buf_printf(&text, "|COMMIT%c", 0);
    hf_sim_app_sql(s, c, app, NULL, (const char *)text.data, HF_READ_LINEARIZABLE, on_program);
    hf_buf_free(&text);
}

static void on_created(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    (void)s;
    if (answer == ANSWER_GIVEN && (hf_reply_first_tag(reply) != HF_REPLY_ERROR || hf_sim_is_error(reply, "EXISTS")))
        hf_sim_app_of(r)->exists = true;
}

static void on_tenant(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct hf_reader in = hf_reader(reply);

    (void)s;
    if (answer != ANSWER_GIVEN || hf_read_u8(&in) == HF_REPLY_ERROR)
        return;
    (void)hf_read_u32(&in);
    for (unsigned i = 0; i < 3; i++) /* up to the value of the second field */
        (void)hf_sim_read_bulk(&in);
    hf_sim_app_of(r)->realm = (uint64_t)hf_sim_read_int(&in);
}

static void begin(struct sim *s)
{
    static const char *const names[APPS] = {"default", "bank", "guest"};

    s->apps = hf_calloc(1, sizeof *s->apps);
    for (unsigned i = 0; i < APPS; i++) {
        struct sim_app *app = &s->apps->all[i];

        app->name = names[i];
        app->exists = i == APP_DEFAULT;
        snprintf(app->prefix, sizeof app->prefix, "{%s" HF_MODEL_APP, app->name);
        for (unsigned n = 0; n == 0 || slot_of(app->copy) != slot_of(app->name); n++)
            snprintf(app->copy, sizeof app->copy, "c%u", n);
    }
}

/* The workload of tenants counts all realms, so it must be alone with them. */
struct sim_app *hf_sim_choose_app(struct sim *s, struct client *c)
{
    unsigned which = app_below(s, s->works >> WORK_REALM & 1 ? APP_TENANT : APPS);
    struct hf_sim_text t = {0};
    struct sim_app *app;

    if (s->apps == NULL)
        begin(s);
    app = &s->apps->all[which];
    if (!app->exists) {
        hf_sim_add(&t, which == APP_TENANT ? "HF.TENANT CREATE %s password" : "SQL.DATABASE CREATE %s", app->name);
        leave(c, app,
              hf_sim_send_to(s, c, which == APP_TENANT ? 0 : slot_of(app->name), t.s, HF_READ_LINEARIZABLE, 0,
                             on_created));
    } else if (which == APP_TENANT && app->realm == 0) {
        hf_sim_add(&t, "HF.TENANT INFO %s BRIEF", app->name);
        leave(c, app, hf_sim_send_to(s, c, 0, t.s, HF_READ_LINEARIZABLE, 0, on_tenant));
    } else if (!app->has_program) {
        deploy(s, c, app);
    }
    return app->has_program ? app : NULL;
}

/* ---- the end -------------------------------------------------------------------------------------------- */

/* args: the buffer, and the flag for its trust. */
static void on_list(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct hf_reader in = hf_reader(reply);

    if (answer == ANSWER_UNKNOWN && hf_sim_is_by_suspect(s, r)) /* the right state is lost (R69) */
        return;
    for (uint32_t n = hf_sim_read_array(&in); n > 0; n--) {
        int64_t element = 0;

        (void)hf_parse_int64(hf_sim_read_bulk(&in), &element);
        hf_buf_put_u64((void *)(uintptr_t)r->args[0], (uint64_t)element);
    }
    if (in.failed)
        hf_sim_complain(s, "node %u does not return a list of %s", r->client->at + 1, hf_sim_app_of(r)->name);
    *(bool *)(uintptr_t)r->args[1] = !in.failed;
}

bool hf_sim_read_app_list(struct sim *s, struct client *c, struct sim_app *app, const char *name, struct hf_buf *out)
{
    struct hf_sim_text t = {0};
    bool is_trusted = false;
    struct request *r;

    hf_sim_add(&t, "LRANGE|%s%s|0|-1", app->prefix, name);
    r = hf_sim_app_send(s, c, app, t.s, on_list);
    r->args[0] = (uintptr_t)out;
    r->args[1] = (uintptr_t)&is_trusted;
    hf_sim_await(s, c);
    if (c->n_busy != 0)
        hf_sim_abandon(c);
    return is_trusted;
}

void hf_sim_check_apps(struct sim *s, struct node *n)
{
    struct client *c = &s->visitor;

    /* A node that the cluster has not admitted has no state. */
    if (s->apps == NULL || hf_state_level(hf_replica_state(n->node)) < HF_LEVEL_FLOOR)
        return;
    for (struct sim_app *app = s->apps->all; app < s->apps->all + APPS; app++) {
        if (!app->has_program || !hf_sim_serves(n->shard, slot_of(app->name), UINT64_MAX))
            continue;
        if (!s->is_broken && hf_sim_connect(c, n))
            hf_sim_check_calls(s, c, app);
        if (!s->is_broken && hf_sim_connect(c, n))
            hf_sim_check_timers(s, c, app);
    }
    hf_sim_abandon(c);
}

void hf_sim_apps_free(struct sim *s)
{
    for (unsigned i = 0; s->apps != NULL && i < APPS; i++) {
        hf_buf_free(&s->apps->all[i].calls);
        hf_buf_free(&s->apps->all[i].sightings);
        hf_buf_free(&s->apps->all[i].changes);
    }
    hf_free(s->apps);
}
