/* work_timers.c: see work_app.h. Clients set and cancel timers with a few names: in MULTI, in a script, or in a
 * function. The same transaction appends the number of that change and the log's time to a list of events, and so does
 * each firing, which is a script or a call. Some timers fail at first, after they have appended their event. Periodic
 * ones cancel themselves at their third firing. In the end, the events are replayed.
 *
 * - They have each acknowledged change once, and no refused one. CANCEL replies whether the timer existed.
 * - A timer fires only while it is the current one of its name, not before its time, and once in each period (R1103).
 * - No timer remains (R1104).
 *
 * audit.c checks that only the shard of its slot fires a timer (R1105). */
#include "sim/work_app.h"

#include "base/mem.h"
#include "sim/kafka.h"

#include <inttypes.h>
#include <stdlib.h>

#define NAMES    4u
#define FIRINGS  3u /* of a periodic timer */
#define DELAY_MS 600u
#define BLOCK_MS 2500u

/* A change has the arguments: its number, how long its firings fail, and its command. A firing has the negative number,
 * and the name of a periodic timer. The time to live of a key measures the log's time. */
#define SCRIPT                                                                                                         \
    "local events, n = KEYS[1], tonumber(ARGV[1]) "                                                                    \
    "redis.call(\"SET\", events .. \"-epoch\", 1, \"NX\", \"PX\", 1000000000) "                                        \
    "redis.call(\"RPUSH\", events, n, 1000000000 - redis.call(\"PTTL\", events .. \"-epoch\")) "                       \
    "if n > 0 and ARGV[2] ~= \"0\" then redis.call(\"SET\", events .. -n, 1, \"PX\", ARGV[2]) end "                    \
    "if n > 0 then return ARGV[3] and redis.call(unpack(ARGV, 3)) or 0 end "                                           \
    "if redis.call(\"EXISTS\", events .. n) == 1 then error(\"blocked\") end "                                         \
    "if ARGV[2] and redis.call(\"RPUSH\", events .. \"-count\" .. n, 1) == 3 then "                                    \
    "redis.call(\"HF.TIMER\", \"CANCEL\", ARGV[2]) end"

const char hf_sim_timers_program[] =
    "function app.note(...) sql.command(\"EVAL\", [[" SCRIPT "]], 1, PREFIX .. \"events\", ...) end\n"
    "function app.change(number, block, ...) sql.command(...) app.note(number, block) end\n";

enum change_fate { CHANGE_OPEN, CHANGE_DONE, CHANGE_REFUSED };

struct change {
    unsigned name, delay_ms, every_ms, block_ms;
    bool is_cancel;
    enum change_fate fate;
    int64_t reply; /* of CANCEL; -1 = not known */
};

static uint64_t count_changes(const struct sim_app *app)
{
    return app->changes.len / sizeof(struct change);
}

static struct change *change_of(const struct sim_app *app, uint64_t number)
{
    return (struct change *)(void *)app->changes.data + (number - 1);
}

/* ---- requests ------------------------------------------------------------------------------------------- */

static void on_changed(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct change *change = change_of(hf_sim_app_of(r), r->args[0]);
    struct hf_reader in = hf_reader(reply);
    struct hf_buf scratch = {0};
    bool has_failed = answer != ANSWER_GIVEN || hf_sim_app_error(r, &scratch).len != 0;

    hf_buf_free(&scratch);
    if (answer != ANSWER_UNKNOWN)
        change->fate = has_failed ? CHANGE_REFUSED : CHANGE_DONE;
    if (answer == ANSWER_GIVEN && has_failed)
        hf_sim_check_app_error(s, r);
    if (has_failed || !change->is_cancel || hf_slice_is(r->words[0], "SQL.EXEC"))
        return;
    if (hf_slice_is(r->words[0], "_exec"))
        (void)hf_sim_read_array(&in);
    change->reply = hf_sim_read_int(&in);
}

static void put_command(struct sim *s, const struct sim_app *app, uint64_t number, struct hf_buf *out)
{
    const struct change *change = change_of(app, number);
    struct hf_sim_text name = {0}, call = {0};

    hf_sim_add(&name, "%st%u", app->prefix, change->name);
    hf_buf_printf(out, "HF.TIMER|%s|%s", change->is_cancel ? "CANCEL" : "SET", name.s);
    if (change->is_cancel)
        return;
    hf_buf_printf(out, "|IN|%u|", change->delay_ms);
    if (change->every_ms != 0)
        hf_buf_printf(out, "EVERY|%u|", change->every_ms);
    if (app_below(s, 2) == 0) {
        hf_buf_printf(out, "EVAL|%s|1|%sevents|-%" PRIu64, SCRIPT, app->prefix, number);
        if (change->every_ms != 0)
            hf_buf_printf(out, "|%s", name.s);
        return;
    }
    hf_sim_add(&call, change->every_ms != 0 ? "CALL note(-%" PRIu64 ", '%s')" : "CALL note(-%" PRIu64 "%.0s)", number,
               name.s);
    hf_sim_put_exec(app, call.s, out);
}

/* Appends words as the arguments of a call, and ends it. */
static void put_literals(const char *words, struct hf_buf *out)
{
    hf_buf_printf(out, ", '");
    for (; *words != 0; words++)
        if (*words == '|')
            hf_buf_printf(out, "', '");
        else
            hf_buf_printf(out, *words == '\'' ? "''" : "%c", *words);
    hf_buf_printf(out, "')%c", 0);
}

static void put_request(struct sim *s, const struct sim_app *app, uint64_t number, const char *command,
                        struct hf_buf *out)
{
    unsigned way = app_below(s, 3), block_ms = change_of(app, number)->block_ms;
    struct hf_buf call = {0};

    if (way == 0) {
        hf_buf_printf(&call, "CALL change(%" PRIu64 ", %u", number, block_ms);
        put_literals(command, &call);
        hf_sim_put_exec(app, (const char *)call.data, out);
        hf_buf_free(&call);
        return;
    }
    if (way == 1)
        hf_buf_printf(out, "_exec|0|%u|%s|6|", hf_sim_count_words(command), command);
    hf_buf_printf(out, "EVAL|%s|1|%sevents|%" PRIu64 "|%u", SCRIPT, app->prefix, number, block_ms);
    if (way == 2)
        hf_buf_printf(out, "|%s", command);
}

/* Short delays make changes meet firings. */
void hf_sim_work_timers(struct sim *s, struct client *c)
{
    struct sim_app *app = hf_sim_choose_app(s, c);
    struct change change = {.name = app_below(s, NAMES), .is_cancel = app_below(s, 4) == 0, .reply = -1};
    struct hf_buf command = {0}, text = {0};
    uint64_t number;

    if (app == NULL)
        return;
    change.delay_ms = 1 + app_below(s, app_below(s, 2) == 0 ? DELAY_MS : DELAY_MS / 10);
    change.every_ms = app_below(s, 4) == 0 ? 100 + app_below(s, 100) : 0;
    change.block_ms = app_below(s, 8) == 0 ? 1 + app_below(s, BLOCK_MS) : 0;
    hf_buf_put(&app->changes, &change, sizeof change);
    number = count_changes(app);
    put_command(s, app, number, &command);
    hf_buf_put_u8(&command, 0);
    put_request(s, app, number, (const char *)command.data, &text);
    hf_buf_put_u8(&text, 0);
    hf_sim_app_send(s, c, app, (const char *)text.data, on_changed)->args[0] = number;
    hf_buf_free(&command);
    hf_buf_free(&text);
}

/* ---- the end -------------------------------------------------------------------------------------------- */

struct timer {
    uint64_t number; /* of the change that has set it; 0 = there is none */
    int64_t due_ms;
    unsigned firings;
};

static void replay_change(struct sim *s, const struct sim_app *app, uint64_t number, int64_t now_ms, struct timer *t)
{
    const struct change *change = change_of(app, number);

    if (change->fate == CHANGE_REFUSED)
        hf_sim_complain(s, "change %" PRIu64 " of the timers of %s was refused, and has an effect", number, app->name);
    if (change->reply >= 0 && change->reply != (t->number != 0))
        hf_sim_complain(s, "CANCEL %" PRIu64 " of %s has replied %" PRId64, number, app->name, change->reply);
    *t = (struct timer){.number = change->is_cancel ? 0 : number, .due_ms = now_ms + change->delay_ms};
}

static void replay_firing(struct sim *s, const struct sim_app *app, uint64_t number, int64_t now_ms, struct timer *t)
{
    int64_t every_ms = change_of(app, number)->every_ms;

    if (t->number != number)
        hf_sim_complain(s, "timer %" PRIu64 " of %s fires after it has fired, or was replaced or canceled", number,
                        app->name);
    else if (now_ms < t->due_ms)
        hf_sim_complain(s, "timer %" PRIu64 " of %s fires %" PRId64 " ms early", number, app->name, t->due_ms - now_ms);
    if (every_ms == 0 || ++t->firings == FIRINGS)
        t->number = 0;
    else
        t->due_ms += ((now_ms - t->due_ms) / every_ms + 1) * every_ms;
}

/* Returns the number of firings. */
static uint64_t replay(struct sim *s, const struct sim_app *app, const struct hf_buf *events)
{
    uint64_t *counts = hf_calloc(count_changes(app) + 1, sizeof *counts), firings = 0;
    struct timer timers[NAMES] = {0};

    for (struct hf_reader in = hf_reader(hf_buf_slice(events)); hf_reader_left(&in) != 0 && !s->is_broken;) {
        int64_t event = (int64_t)hf_read_u64(&in), now_ms = (int64_t)hf_read_u64(&in);
        uint64_t number = (uint64_t)llabs(event);

        if (number == 0 || number > count_changes(app) || (event > 0 && counts[number]++ != 0))
            hf_sim_complain(s, "event %" PRId64 " of %s is repeated, or was never sent", event, app->name);
        else
            (event > 0 ? replay_change : replay_firing)(s, app, number, now_ms, &timers[change_of(app, number)->name]);
        firings += event < 0;
    }
    for (uint64_t number = 1; number <= count_changes(app); number++)
        if (change_of(app, number)->fate == CHANGE_DONE && counts[number] == 0)
            hf_sim_complain(s, "change %" PRIu64 " of the timers of %s was acknowledged, and is lost", number,
                            app->name);
    for (const struct timer *t = timers; t < timers + NAMES; t++)
        if (t->number != 0)
            hf_sim_complain(s, "timer %" PRIu64 " of %s has not fired in a quiet cluster", t->number, app->name);
    hf_free(counts);
    return firings;
}

void hf_sim_check_timers(struct sim *s, struct client *c, struct sim_app *app)
{
    struct hf_buf events = {0};

    if (hf_sim_read_app_list(s, c, app, "events", &events)) {
        uint64_t firings = replay(s, app, &events);

        s->tally[TALLY_FIRING] += firings - app->firings;
        app->firings = firings;
    }
    hf_buf_free(&events);
}
