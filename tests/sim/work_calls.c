/* work_calls.c: see work_app.h. Each call that takes effect appends its number to a journal in a table and to a list.
 * It moves money to the next account, either at once, or into an escrow from which a timer pays it. A deployment
 * replaces the program and a view, which both contain its number. Some calls fail after all their changes: by a
 * refusal, an error, a failing command or a rollback.
 *
 * Every reply and every error of a function shows the state that it began with: the length and a hash of the journal,
 * the balances, and the releases of the program and the view. In the end, the journal is replayed.
 *
 * - It has each acknowledged call once, and no failed one. The list is equal to it. Each of its delayed transfers is
 *   paid once, and no other. All states have the initial sum (R1100).
 * - Every state that was shown is one of the replay, and not older than a reply that preceded its request. An
 *   acknowledged call follows the state that it has shown (R1101).
 * - The program and the view have the release of the last deployment in that state, also in a copy (R1102). */
#include "sim/work_app.h"

#include "base/mem.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define ACCOUNTS 3u
#define ESCROW   ACCOUNTS
#define INITIAL  10
#define MODULUS  1000003
#define DELAY_MS 1500u

const char hf_sim_calls_schema[] = "CREATE TABLE app_account(id INTEGER PRIMARY KEY, balance)"
                                   "|CREATE TABLE app_journal(n INTEGER PRIMARY KEY, entry, hash)"
                                   "|INSERT INTO app_account VALUES (0, 10), (1, 10), (2, 10), (3, 0)"
                                   "|INSERT INTO app_journal VALUES (0, 0, 0)";

/* `pay` has no guard, so each firing of a timer shows. */
const char hf_sim_calls_program[] =
    "function app.look()\n"
    "  local last = sql.row(\"SELECT n, hash FROM app_journal ORDER BY n DESC LIMIT 1\")\n"
    "  local state = {last.n, last.hash, RELEASE, sql.row(\"SELECT n FROM app_release\").n}\n"
    "  for i, row in ipairs(sql.query(\"SELECT balance FROM app_account ORDER BY id\")) do\n"
    "    state[4 + i] = row.balance\n"
    "  end\n"
    "  return \"<<\" .. table.concat(state, \" \") .. \">>\"\n"
    "end\n"
    "local function post(entry, from, to, amount)\n"
    "  sql.exec(\"INSERT INTO app_journal SELECT n + 1, ?1, (hash * 31 + ?1 + 1000003) % 1000003 \" ..\n"
    "           \"FROM app_journal ORDER BY n DESC LIMIT 1\", entry)\n"
    "  sql.command(\"RPUSH\", PREFIX .. \"journal\", entry)\n"
    "  sql.exec(\"UPDATE app_account SET balance = balance + ? WHERE id = ?\", amount, to)\n"
    "  return sql.row(\"UPDATE app_account SET balance = balance - ? WHERE id = ? RETURNING *\", amount, "
    "from).balance\n"
    "end\n"
    "function app.pay(number, to, amount) post(-number, 3, to, amount) end\n"
    "function app.transfer(number, from, amount, delay, ending)\n"
    "  local state, to = app.look(), (from + 1) % 3\n"
    "  if delay ~= 0 then\n"
    "    sql.timer(TIMER .. number, delay > 0 and sql.now() + delay or 1, \"pay\", number, to, amount)\n"
    "  end\n"
    "  if post(number, from, delay ~= 0 and 3 or to, amount) < 0 then sql.fail(state) end\n"
    "  if ending == 1 then error(state) end\n"
    "  if ending == 2 then sql.command(\"LSET\", PREFIX .. \"none\", 0, 0) end\n"
    "  return state\n"
    "end\n";

enum ending { ENDING_NORMAL, ENDING_ERROR, ENDING_COMMAND, ENDING_ROLLBACK };
enum call_fate { CALL_OPEN, CALL_DONE, CALL_POOR, CALL_FAILED };

struct call {
    unsigned from, amount;
    int delay_ms; /* 0 = none; negative: the timer is due at once */
    bool is_deployment;
    enum ending ending;
    enum call_fate fate;
};

struct state {
    int64_t length, hash, program, view, balances[ACCOUNTS + 1];
};

struct sighting {
    struct state state;
    uint64_t number; /* of the call; 0 = a read */
};

static uint64_t count_calls(const struct sim_app *app)
{
    return app->calls.len / sizeof(struct call);
}

static struct call *call_of(const struct sim_app *app, uint64_t number)
{
    return (struct call *)(void *)app->calls.data + (number - 1);
}

/* ---- replies -------------------------------------------------------------------------------------------- */

static bool parse_state(struct hf_slice reply, struct state *out)
{
    const uint8_t *start = memmem(reply.ptr, reply.len, "<<", 2);
    int64_t numbers[sizeof *out / sizeof(int64_t)];
    char text[160], *at = text;

    if (start == NULL)
        return false;
    snprintf(text, sizeof text, "%.*s", (int)(reply.ptr + reply.len - start - 2), (const char *)start + 2);
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++)
        numbers[i] = strtoll(at, &at, 10);
    memcpy(out, numbers, sizeof *out);
    return strncmp(at, ">>", 2) == 0;
}

/* args: the number of the call, and the length that the journal must have reached. */
static void note_state(struct sim *s, const struct request *r, struct hf_slice reply, bool has_appended)
{
    struct sighting seen = {.number = r->args[0]};
    struct sim_app *app = hf_sim_app_of(r);
    int64_t sum = 0;

    if (!parse_state(reply, &seen.state)) {
        hf_sim_complain(s, "the reply of a function of %s lacks its state", app->name);
        return;
    }
    for (unsigned i = 0; i <= ACCOUNTS; i++)
        sum += seen.state.balances[i];
    if (sum != (int64_t)ACCOUNTS * INITIAL)
        hf_sim_complain(s, "the balances of %s do not have their initial sum", app->name);
    if (seen.state.program != seen.state.view)
        hf_sim_complain(s, "the program of release %" PRId64 " runs on the schema of release %" PRId64,
                        seen.state.program, seen.state.view);
    if ((uint64_t)seen.state.length < r->args[1])
        hf_sim_complain(s, "a function of %s sees %" PRId64 " calls after %" PRIu64 " were shown", app->name,
                        seen.state.length, r->args[1]);
    if ((uint64_t)seen.state.length + has_appended > app->length)
        app->length = (uint64_t)seen.state.length + has_appended;
    hf_buf_put(&app->sightings, &seen, sizeof seen);
}

static void on_called(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct call *call = call_of(hf_sim_app_of(r), r->args[0]);
    struct hf_buf scratch = {0};
    struct hf_slice error = hf_sim_app_error(r, &scratch);

    if (answer != ANSWER_UNKNOWN)
        call->fate = CALL_FAILED;
    if (answer != ANSWER_GIVEN) {
        hf_buf_free(&scratch);
        return;
    }
    if (error.len == 0 && (call->ending == ENDING_ERROR || call->ending == ENDING_COMMAND))
        hf_sim_complain(s, "call %" PRIu64 " is acknowledged although it must fail", r->args[0]);
    else if (error.len == 0 && call->ending == ENDING_NORMAL)
        call->fate = CALL_DONE;
    else if (has_text(error, "REFUSED <<"))
        call->fate = CALL_POOR;
    if (error.len == 0 || call->fate == CALL_POOR || (call->ending == ENDING_ERROR && has_text(error, "<<")))
        note_state(s, r, reply, call->fate == CALL_DONE);
    else if (call->ending != ENDING_COMMAND || !has_text(error, "no such key"))
        hf_sim_check_app_error(s, r);
    s->tally[TALLY_CALL] += call->fate == CALL_DONE;
    s->tally[TALLY_DEPLOYMENT] += call->fate == CALL_DONE && call->is_deployment;
    hf_buf_free(&scratch);
}

/* A copy may have been dropped, and a stale node may lack the database, its program or the end of the upgrade. */
static void on_looked(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    bool is_copy = r->req.args.n == 4 && hf_slice_is(r->words[2], hf_sim_app_of(r)->copy);
    struct hf_buf scratch = {0};
    struct hf_slice error = hf_sim_app_error(r, &scratch);
    bool is_stale = r->req.level != HF_READ_LINEARIZABLE;

    if (answer == ANSWER_GIVEN && error.len == 0)
        note_state(s, r, reply, false);
    else if (answer == ANSWER_GIVEN && !((is_copy || is_stale) && has_text(error, "NODATABASE")) &&
             !(is_stale && has_text(error, "no such function")) &&
             !(is_stale && s->is_upgraded && has_text(error, "CALL needs feature level")))
        hf_sim_check_app_error(s, r);
    hf_buf_free(&scratch);
}

static void on_ignored(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    (void)s, (void)r, (void)answer, (void)reply;
}

/* ---- requests ------------------------------------------------------------------------------------------- */

/* sql.now() follows the wall clocks, so a wrong one can put a timer far into the future. */
static struct call choose_call(struct sim *s)
{
    struct call call = {.from = app_below(s, ACCOUNTS), .amount = 1 + app_below(s, 9)};

    call.is_deployment = app_below(s, 6) == 0;
    if (app_below(s, 4) == 0)
        call.delay_ms = s->faults & FAULT_CLOCK ? -1 : 1 + (int)app_below(s, DELAY_MS);
    if (app_below(s, call.is_deployment ? 2 : 6) == 0)
        call.ending = (enum ending)(1 + app_below(s, 3));
    return call;
}

/* Sends the same statements as an atomic transaction of commands, which the writer undoes in another way. */
static struct request *deploy_atomically(struct sim *s, struct client *c, struct sim_app *app, uint64_t number,
                                         const char *call)
{
    struct hf_buf statements = {0}, command = {0}, text = {0};
    struct request *r;
    char *save = NULL;

    hf_sim_put_release(app, number, &statements);
    hf_buf_printf(&statements, "|%s%c", call, 0);
    hf_buf_printf(&text, "_exec|0|1|HF.ATOMIC");
    for (char *one = strtok_r((char *)statements.data, "|", &save); one != NULL; one = strtok_r(NULL, "|", &save)) {
        command.len = 0;
        hf_sim_put_exec(app, one, &command);
        hf_buf_put_u8(&command, 0);
        hf_buf_printf(&text, "|%u|%s", hf_sim_count_words((const char *)command.data), (const char *)command.data);
    }
    hf_buf_put_u8(&text, 0);
    r = hf_sim_app_send(s, c, app, (const char *)text.data, on_called);
    hf_buf_free(&statements);
    hf_buf_free(&command);
    hf_buf_free(&text);
    return r;
}

static void send_call(struct sim *s, struct client *c, struct sim_app *app)
{
    struct call call = choose_call(s);
    uint64_t number = count_calls(app) + 1;
    bool has_transaction = call.is_deployment || call.ending == ENDING_ROLLBACK;
    struct hf_sim_text statement = {0};
    struct hf_buf text = {0};
    struct request *r;

    hf_buf_put(&app->calls, &call, sizeof call);
    hf_sim_add(&statement, "CALL transfer(%" PRIu64 ", %u, %u, %d, %d)", number, call.from, call.amount, call.delay_ms,
               (int)call.ending);
    if (call.is_deployment && call.ending != ENDING_ROLLBACK && app_below(s, 2) == 0) {
        r = deploy_atomically(s, c, app, number, statement.s);
    } else if (has_transaction) {
        hf_buf_printf(&text, "BEGIN|");
        if (call.is_deployment)
            hf_sim_put_release(app, number, &text);
        hf_buf_printf(&text, "%s%s|%s%c", call.is_deployment ? "|" : "", statement.s,
                      call.ending == ENDING_ROLLBACK ? "ROLLBACK" : "COMMIT", 0);
        r = hf_sim_app_sql(s, c, app, NULL, (const char *)text.data, HF_READ_LINEARIZABLE, on_called);
    } else if (app_below(s, 2) == 0) {
        r = hf_sim_app_sql(s, c, app, NULL, statement.s, HF_READ_LINEARIZABLE, on_called);
    } else {
        struct hf_sim_text t = {0};

        hf_sim_put_exec(app, statement.s, &text);
        hf_buf_put_u8(&text, 0);
        if (app_below(s, 2) == 0)
            hf_sim_add(&t, "_exec|0|%u|", hf_sim_count_words((const char *)text.data));
        hf_sim_add(&t, "%s", (const char *)text.data);
        r = hf_sim_app_send(s, c, app, t.s, on_called);
    }
    r->args[0] = number;
    r->args[1] = app->length;
    hf_buf_free(&text);
}

static void look(struct sim *s, struct client *c, struct sim_app *app, const char *copy, enum hf_read_level level)
{
    struct request *r =
        hf_sim_app_sql(s, c, app, copy, "BEGIN TRANSACTION READONLY|CALL look()|COMMIT", level, on_looked);

    r->args[1] = level == HF_READ_LINEARIZABLE && copy == NULL ? app->length : 0;
}

static void copy(struct sim *s, struct client *c, struct sim_app *app)
{
    struct hf_sim_text t = {0};

    if (app_below(s, 2) == 0)
        hf_sim_add(&t, "SQL.DATABASE|DROP|%s", app->copy);
    else
        hf_sim_add(&t, "SQL.DATABASE|CREATE|%s|FROM|%s", app->copy, app->name);
    hf_sim_app_send(s, c, app, t.s, on_ignored);
    look(s, c, app, app->copy, HF_READ_LINEARIZABLE);
}

void hf_sim_work_calls(struct sim *s, struct client *c)
{
    struct sim_app *app = hf_sim_choose_app(s, c);
    unsigned dice = app_below(s, 10);

    if (app == NULL)
        return;
    if (dice == 0 && app->realm == 0)
        copy(s, c, app);
    else if (dice < 3)
        look(s, c, app, NULL, (enum hf_read_level)app_below(s, 4));
    else
        for (unsigned n = 1 + app_below(s, PIPELINE_MAX - 1); n > 0; n--)
            send_call(s, c, app);
}

/* ---- the end -------------------------------------------------------------------------------------------- */

/* Where a call is in the journal; 0 = nowhere. */
struct places {
    uint64_t called, paid;
};

static void replay_entry(struct sim *s, const struct sim_app *app, int64_t entry, struct state *st, struct places *all)
{
    uint64_t number = (uint64_t)llabs(entry);
    const struct call *call = number >= 1 && number <= count_calls(app) ? call_of(app, number) : NULL;
    unsigned next = call != NULL ? (call->from + 1) % ACCOUNTS : 0;

    if (call == NULL || call->fate > CALL_DONE || call->ending != ENDING_NORMAL) {
        hf_sim_complain(s, "call %" PRId64 " of %s has an effect, although it failed", entry, app->name);
        return;
    }
    if (entry > 0 ? all[number].called != 0 : all[number].paid != 0 || all[number].called == 0 || call->delay_ms == 0) {
        hf_sim_complain(s, "the journal of %s has %" PRId64 " twice, or a payment without a timer", app->name, entry);
        return;
    }
    *(entry > 0 ? &all[number].called : &all[number].paid) = (uint64_t)++st->length;
    st->hash = (st->hash * 31 + entry + MODULUS) % MODULUS;
    st->balances[entry > 0 ? call->from : ESCROW] -= call->amount;
    st->balances[entry > 0 && call->delay_ms != 0 ? ESCROW : next] += call->amount;
    if (entry > 0 && call->is_deployment)
        st->program = st->view = entry;
    if (st->balances[call->from] < 0)
        hf_sim_complain(s, "call %" PRId64 " of %s overdraws an account", entry, app->name);
}

static void check_sighting(struct sim *s, const struct sim_app *app, const struct sighting *seen,
                           const struct hf_buf *states, const struct places *all)
{
    const struct call *call = seen->number != 0 ? call_of(app, seen->number) : NULL;
    struct state expected = {.length = -1};

    if ((uint64_t)seen->state.length < states->len / sizeof expected)
        memcpy(&expected, states->data + (size_t)seen->state.length * sizeof expected, sizeof expected);
    if (call != NULL && call->is_deployment)
        expected.program = expected.view = (int64_t)seen->number;
    if (memcmp(&expected, &seen->state, sizeof expected) != 0)
        hf_sim_complain(s, "request %" PRIu64 " of %s shows a state after %" PRId64 " calls that never existed",
                        seen->number, app->name, seen->state.length);
    else if (call != NULL && call->fate == CALL_DONE && all[seen->number].called != (uint64_t)expected.length + 1)
        hf_sim_complain(s, "call %" PRIu64 " of %s was acknowledged, and does not follow the state that it has shown",
                        seen->number, app->name);
    else if (call != NULL && (call->fate == CALL_POOR) != (expected.balances[call->from] < call->amount))
        hf_sim_complain(s, "the outcome of call %" PRIu64 " of %s contradicts its balance", seen->number, app->name);
}

static void replay(struct sim *s, const struct sim_app *app, const struct hf_buf *journal)
{
    struct places *all = hf_calloc(count_calls(app) + 1, sizeof *all);
    struct state st = {.balances = {INITIAL, INITIAL, INITIAL}};
    struct hf_buf states = {0};

    hf_buf_put(&states, &st, sizeof st);
    for (size_t at = 0; at < journal->len; at += 8) {
        replay_entry(s, app, (int64_t)hf_load_u64(journal->data + at), &st, all);
        hf_buf_put(&states, &st, sizeof st);
    }
    for (size_t at = 0; at < app->sightings.len; at += sizeof(struct sighting))
        check_sighting(s, app, (const struct sighting *)(const void *)(app->sightings.data + at), &states, all);
    for (uint64_t number = 1; number <= count_calls(app); number++)
        if (all[number].called != 0 && call_of(app, number)->delay_ms != 0 && all[number].paid == 0)
            hf_sim_complain(s, "the timer of call %" PRIu64 " of %s has not fired", number, app->name);
    hf_buf_free(&states);
    hf_free(all);
}

/* args[0]: a buffer for the entries. */
static void on_journal(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct hf_step_result step = {0};

    if (answer != ANSWER_GIVEN || !hf_sim_sql_last_step(s, r, reply, &step))
        hf_sim_complain(s, "node %u does not return the journal of %s", r->client->at + 1, hf_sim_app_of(r)->name);
    for (uint64_t i = 0; i < step.row_count; i++)
        hf_buf_put_u64((void *)(uintptr_t)r->args[0], (uint64_t)hf_sql_value_read(&step.rows).integer);
}

void hf_sim_check_calls(struct sim *s, struct client *c, struct sim_app *app)
{
    static const char query[] = "SELECT entry FROM app_journal WHERE n > 0 ORDER BY n";
    struct hf_buf rows = {0}, list = {0};

    look(s, c, app, NULL, HF_READ_EVENTUAL);
    hf_sim_await(s, c);
    hf_sim_app_sql(s, c, app, NULL, query, HF_READ_EVENTUAL, on_journal)->args[0] = (uintptr_t)&rows;
    hf_sim_await(s, c);
    if (hf_sim_read_app_list(s, c, app, "journal", &list) && !hf_slice_eq(hf_buf_slice(&rows), hf_buf_slice(&list)))
        hf_sim_complain(s, "node %u has other calls in the table of %s than in its list", c->at + 1, app->name);
    hf_sim_abandon(c);
    replay(s, app, &rows);
    hf_buf_free(&rows);
    hf_buf_free(&list);
}
