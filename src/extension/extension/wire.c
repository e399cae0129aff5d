/* wire.c: see wire.h. */
#include "extension/wire.h"

#include "base/util.h"
#include "extension/decode.h"
#include "extension/session.h"

#include <holdfast/errors.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#define QUEUE_MS       60000u /* one wait for the writer */
#define UPGRADE_MS     10u    /* a transaction that has read succeeds only if the holder does not commit */
#define SERVER_KEEP_MS 10000u /* the server keeps a lock on a newer version beyond the first renewal */
#define SERVER_TURN_MS 1000u  /* and a turn, in case this process stops */
#define TURN_MS        10u    /* the library returns a turn that SQLite does not use */
#define PIN_MS         50u    /* until the node is asked to retain the version for a cursor that stays open */
#define PAUSE_FACTOR   10u    /* times the duration of a failed confirmation, until the next one */
#define LARGE_BYTES    (256u << 10)

#define PAGES(w, subcommand) W("SQL.PAGES"), W(subcommand), W((w)->database)

/* ---- handles ------------------------------------------------------------------------------------------- */

static bool set_up(struct hf_wire *w, const char *database, hf_wire_parameter_fn *parameter, void *data)
{
    struct settings s;

    if (!settings_read(&s, parameter, data, &w->failure))
        return false;
    if (snprintf(w->database, sizeof w->database, "%s", database) >= (int)sizeof w->database)
        return FAIL(&w->failure, HF_WIRE_NO_DATABASE, "the name of the database is too long");
    client_lock();
    w->login = login_use(&s, &w->failure);
    client_unlock();
    if (!w->login)
        return false;
    w->key = login_key(w->login, database);
    w->level = s.level;
    w->timeout_ms = s.timeout_ms;
    return true;
}

enum hf_wire_result hf_wire_open(const char *database, hf_wire_parameter_fn *parameter, void *data,
                                 struct hf_wire **out, char why[HF_WIRE_WHY_BYTES])
{
    struct hf_wire *w = pool_init() ? calloc(1, sizeof *w) : NULL;
    enum hf_wire_result result;

    *out = w && set_up(w, database, parameter, data) ? w : NULL;
    if (*out)
        return HF_WIRE_OK;
    snprintf(why, HF_WIRE_WHY_BYTES, "%s", w ? w->failure.why : "out of memory");
    result = w ? w->failure.result : HF_WIRE_NO_MEMORY;
    free(w);
    return result;
}

void hf_wire_set_waits(struct hf_wire *w, hf_wire_patience_fn *patience, bool (*is_interrupted)(void *data), void *data)
{
    w->patience = patience;
    w->interrupt = (struct hf_reach_interrupt){is_interrupted, data};
}

void hf_wire_close(struct hf_wire *w)
{
    if (!w)
        return;
    hf_wire_end(w);
    client_lock();
    w->login->n_users--;
    client_unlock();
    received_free(&w->reply);
    bytes_free(&w->room);
    free(w);
}

uint64_t hf_wire_login(const struct hf_wire *w)
{
    return w->login->id;
}

const char *hf_wire_why(const struct hf_wire *w)
{
    return w->failure.why;
}

static enum hf_wire_result finish(struct hf_wire *w, bool ok)
{
    if (w->socket)
        session_prepare_exit();
    request_leave(w);
    return ok ? HF_WIRE_OK : w->failure.result;
}

static bool reject(struct hf_wire *w)
{
    (void)request_reject(w);
    return w->room.failed && FAIL_MEMORY(&w->failure);
}

/* Has the snapshot or the lock renewed from now on, first after the usual time or `first_ms`. */
static void schedule(struct hf_wire *w, uint64_t first_ms)
{
    struct pooled *p = w->socket;

    if (!p)
        return;
    p->holds = w->has_lock ? HOLDS_LOCK : HOLDS_SNAPSHOT;
    p->channel.was_refused = false;
    p->due_ms = p->channel.active_ms + hf_min_u64(first_ms, w->login->cluster->renewal_ms);
}

static void hold(struct hf_wire *w, const struct hf_wire_version *version)
{
    w->version = *version;
    w->has_snapshot = true;
    schedule(w, UINT64_MAX);
}

/* Closing the socket releases the lock too. The message of an earlier failure is preserved. */
static void end_write(struct hf_wire *w, bool may_have_lock)
{
    if (may_have_lock) {
        struct failure earlier = w->failure;

        if (!request_run(w, &(struct request){.command = WORDS(PAGES(w, "UNLOCK")), .is_bound = true}))
            request_disconnect(w);
        w->failure = earlier;
    }
    w->has_lock = false;
    if (w->socket)
        w->socket->channel.has_lost_lock = false;
    session_rest(w);
    schedule(w, PIN_MS);
}

static void end_transaction(struct hf_wire *w)
{
    if (w->has_lock)
        end_write(w, true);
    w->has_snapshot = false;
}

/* ---- reading ------------------------------------------------------------------------------------------- */

/* A snapshot also ages while the machine is suspended. */
static uint64_t boot_us(void)
{
    struct timespec now;

    clock_gettime(CLOCK_BOOTTIME, &now);
    return (uint64_t)now.tv_sec * 1000000 + (uint64_t)now.tv_nsec / 1000;
}

/* The reply may be delayed, and one of a lower level is already old when the node sends it (R1025). */
static enum hf_wire_result begin(struct hf_wire *w, const struct hf_wire_version *known, struct request r,
                                 struct hf_wire_snapshot *out)
{
    uint64_t sent_us = boot_us();

    r.begin = known ? WORDS(PAGES(w, "BEGIN"), VERSION(known)) : WORDS(PAGES(w, "BEGIN"));
    request_enter(w);
    end_transaction(w);
    if (!request_run(w, &r) || !(decode_snapshot(w->reply.answer, 0, &w->room, out) || reject(w)))
        return finish(w, false);
    out->confirmed_us = r.level.kind == LEVEL_LINEARIZABLE ? sent_us : 0;
    hold(w, &out->version);
    return finish(w, true);
}

enum hf_wire_result hf_wire_begin(struct hf_wire *w, const struct hf_wire_version *known, struct hf_wire_snapshot *out)
{
    return begin(w, known, (struct request){.level = w->level}, out);
}

enum hf_wire_result hf_wire_begin_latest(struct hf_wire *w, const struct hf_wire_version *known,
                                         struct hf_wire_snapshot *out)
{
    return begin(w, known, (struct request){0}, out);
}

bool hf_wire_is_linearizable(const struct hf_wire *w)
{
    return w->level.kind == LEVEL_LINEARIZABLE;
}

/* The transaction needs a socket, so that its snapshot is renewed like any other. */
bool hf_wire_reuse(struct hf_wire *w, const struct hf_wire_version *version, uint64_t confirmed_us)
{
    bool is_same;

    if (confirmed_us == 0 || (boot_us() - confirmed_us) / 1000 >= w->level.bound_ms) /* 0 at other levels */
        return false;
    request_enter(w);
    is_same = request_borrow(w) && hf_wire_version_eq(&w->socket->version, version);
    w->version = *version;
    w->has_snapshot = w->socket && !(is_same && (w->socket->holds == HOLDS_NOTHING || w->socket->channel.was_refused));
    if (w->has_snapshot && (!is_same || w->socket->holds != HOLDS_SNAPSHOT))
        schedule(w, client_now_ms() - w->socket->channel.active_ms + PIN_MS);
    request_leave(w);
    return w->has_snapshot;
}

/* Without a leader, the node can still serve the level itself, so most queries must not wait for one. */
bool hf_wire_confirm(struct hf_wire *w, const struct hf_wire_version *known, struct hf_wire_snapshot *out)
{
    uint64_t start_ms = client_now_ms();

    if (w->level.kind != LEVEL_BOUNDED || start_ms < w->login->confirms_from_ms)
        return false;
    if (begin(w, known, (struct request){.is_single = true}, out) == HF_WIRE_OK)
        return true;
    w->login->confirms_from_ms = start_ms + (client_now_ms() - start_ms) * PAUSE_FACTOR;
    return false;
}

/* Builds the command in w->room. */
static bool build_read(struct hf_wire *w, const struct hf_wire_version *version, const struct hf_wire_range *ranges,
                       size_t n_ranges, struct words *out)
{
    const struct words head = WORDS(PAGES(w, "READ"), VERSION(version));
    size_t n = head.n + 2 * n_ranges;
    struct hf_slice *words;
    char (*texts)[24];

    bytes_truncate(&w->room, 0);
    words = (void *)bytes_append(&w->room, n * (sizeof *words + sizeof *texts));
    if (!words)
        return FAIL_MEMORY(&w->failure);
    texts = (void *)(words + n);
    memcpy(words, head.at, head.n * sizeof *words);
    for (size_t i = 0; i < 2 * n_ranges; i++)
        words[head.n + i] = channel_number(texts[i], i % 2 == 0 ? ranges[i / 2].first : ranges[i / 2].count);
    *out = (struct words){words, n};
    return true;
}

enum hf_wire_result hf_wire_read(struct hf_wire *w, const struct hf_wire_version *version,
                                 const struct hf_wire_range *ranges, size_t n_ranges, const struct hf_wire_page **pages)
{
    struct request r = {0};
    bool ok;

    request_enter(w);
    ok = build_read(w, version, ranges, n_ranges, &r.command) && request_run(w, &r) &&
         (n_ranges == 0 || decode_pages(w->reply.answer, ranges, n_ranges, &w->room, pages) || reject(w));
    if (ok && w->has_snapshot && !w->has_lock)
        hold(w, version);
    return finish(w, ok);
}

void hf_wire_end(struct hf_wire *w)
{
    request_enter(w);
    end_transaction(w);
    request_leave(w);
    if (w->reply.input.cap > CHANNEL_KEPT_BYTES) {
        received_free(&w->reply);
        bytes_free(&w->room);
    }
}

enum hf_wire_result hf_wire_query(struct hf_wire *w, const struct hf_slice *arguments, size_t n,
                                  const struct hf_answer **reply)
{
    const struct words head = WORDS(W("SQL.QUERY"), W("DATABASE"), W(w->database));
    bool ok;

    request_enter(w);
    bytes_truncate(&w->room, 0);
    bytes_put(&w->room, head.at, head.n * sizeof *head.at);
    bytes_put(&w->room, arguments, n * sizeof *arguments);
    ok = w->room.failed ? FAIL_MEMORY(&w->failure)
                        : request_run(w, &(struct request){.command = {(void *)w->room.data, head.n + n}});
    *reply = ok ? w->reply.answer : NULL;
    return finish(w, ok);
}

/* ---- the lock ------------------------------------------------------------------------------------------ */

bool hf_wire_is_locked_here(const struct hf_wire *w)
{
    bool is_locked;

    client_lock();
    is_locked = pool_has_lock(w->login, w->database);
    client_unlock();
    return is_locked;
}

static uint32_t limit_at(const struct hf_answer *reply, size_t i)
{
    const struct hf_answer *value = hf_answer_at(reply, i);

    return value->kind == HF_ANSWER_INTEGER && value->number <= UINT32_MAX ? (uint32_t)value->number : 0;
}

/* Only a request that begins a snapshot consults the handle's patience. */
static bool wait_for_writer(struct hf_wire *w, struct request r, const struct hf_wire_version *version,
                            uint32_t keep_ms, struct hf_wire_snapshot *out)
{
    for (;;) {
        bool can_queue;

        r.command = WORDS(PAGES(w, "LOCK"), VERSION(version), NUMBER(r.wait_ms), NUMBER(keep_ms));
        if (request_run(w, &r))
            break;
        if (w->failure.result != HF_WIRE_BUSY || r.begin.n == 0)
            return false;
        /* A handler so slow that its socket is closed would miss each reply, so the next request does not wait. */
        can_queue = r.error && request_consult(w, &r);
        if (request_is_interrupted(w) || r.step_us == 0)
            return false;
        r.wait_ms = can_queue ? QUEUE_MS : 0;
        r.step_us = can_queue ? r.step_us : 0;
    }
    w->socket->turn_until_ms = 0;
    w->socket->channel.has_lost_lock = false;
    w->n_parts = 0;
    w->pages_cap = limit_at(w->reply.answer, 5);
    return decode_snapshot(w->reply.answer, 1, &w->room, out) || reject(w);
}

enum hf_wire_result hf_wire_lock(struct hf_wire *w, const struct hf_wire_version *version, bool can_retry,
                                 bool *is_current, struct hf_wire_snapshot *newer)
{
    request_enter(w);
    *is_current = false;
    if (!wait_for_writer(w, (struct request){.wait_ms = can_retry ? 0 : UPGRADE_MS}, version,
                         can_retry ? SERVER_TURN_MS : 0, newer))
        return finish(w, false);
    *is_current = w->has_lock = hf_answer_at(w->reply.answer, 0)->number == 1;
    if (w->has_lock)
        hold(w, &newer->version);
    else if (can_retry)
        w->socket->turn_until_ms = client_now_ms() + TURN_MS;
    return finish(w, true);
}

/* LOCK passes no read gate, so BEGIN precedes it. The session is opened first, so that no other writer waits for it. */
enum hf_wire_result hf_wire_begin_locked(struct hf_wire *w, const struct hf_wire_version *known,
                                         struct hf_wire_snapshot *out)
{
    struct request r = {.begin = WORDS(PAGES(w, "BEGIN"), VERSION(known))};
    uint64_t sent_us = boot_us();

    request_enter(w);
    end_transaction(w);
    w->has_lock = session_take(w, w->timeout_ms, NULL) && wait_for_writer(w, r, known, SERVER_KEEP_MS, out);
    out->confirmed_us = sent_us;
    if (w->has_lock)
        hold(w, &out->version);
    else
        end_write(w, false);
    return finish(w, w->has_lock);
}

uint32_t hf_wire_pages_cap(const struct hf_wire *w)
{
    return w->pages_cap;
}

bool hf_wire_has_lost_lock(struct hf_wire *w)
{
    bool is_lost;

    if (!w->has_lock || !w->socket || w->generation != pool_generation())
        return false;
    client_lock();
    if (w->socket->channel.n_posted != 0) /* the pool's thread reads that reply only before the next renewal */
        (void)channel_check(&w->socket->channel);
    is_lost = w->socket->channel.has_lost_lock;
    client_unlock();
    return is_lost;
}

enum hf_wire_result hf_wire_check(struct hf_wire *w, struct hf_slice row)
{
    const struct words head = WORDS(PAGES(w, "CHECK"));
    struct hf_reader in = hf_reader(row);
    uint32_t n = hf_read_u32(&in);
    struct request r = {0};

    request_enter(w);
    bytes_truncate(&w->room, 0);
    bytes_put(&w->room, head.at, head.n * sizeof *head.at);
    for (uint32_t i = 0; i < n; i++) {
        struct hf_slice word = hf_read_slice(&in);

        bytes_put(&w->room, &word, sizeof word);
    }
    if (w->room.failed)
        return finish(w, FAIL_MEMORY(&w->failure));
    r.command = (struct words){(void *)w->room.data, head.n + n};
    if (!request_run(w, &r))
        return finish(w, w->failure.result != HF_WIRE_UNAVAILABLE && w->failure.result != HF_WIRE_INTERRUPTED);
    return finish(w, w->reply.answer->kind != HF_ANSWER_STRING ||
                         FAIL(&w->failure, HF_WIRE_REFUSED, "%.*s", (int)w->reply.answer->bytes.len,
                              (const char *)w->reply.answer->bytes.ptr));
}

void hf_wire_unlock(struct hf_wire *w)
{
    request_enter(w);
    if (w->has_lock)
        end_write(w, true);
    request_leave(w);
}

/* ---- committing ---------------------------------------------------------------------------------------- */

static bool check_lock(struct hf_wire *w)
{
    return w->has_lock ||
           FAIL(&w->failure, HF_WIRE_LOST, "the transaction has already failed, or belongs to the parent process");
}

enum hf_wire_result hf_wire_write(struct hf_wire *w, struct hf_slice differences)
{
    struct request r = {.command = WORDS(PAGES(w, "WRITE"), differences), .is_large = true, .is_bound = true};

    request_enter(w);
    if (!check_lock(w) || !request_run(w, &r)) {
        end_write(w, w->has_lock);
        return finish(w, false);
    }
    w->n_parts++;
    schedule(w, UINT64_MAX);
    return finish(w, true);
}

/* Returns the cause if the error states that no attempt has committed or ever will, and otherwise NULL. */
static const char *cause_of_rollback(const char *error)
{
    static const char code[] = "ROLLEDBACK ";

    return error && hf_has_prefix_str(W(error), code) ? error + strlen(code) : NULL;
}

static bool ends_session(const char *error)
{
    return error && (holdfast_error_is(error, HOLDFAST_SESSIONEXPIRED) || holdfast_error_is(error, "ONCEGONE") ||
                     holdfast_error_is(error, "ONCEMISMATCH"));
}

static bool is_final(const char *error)
{
    return cause_of_rollback(error) || ends_session(error);
}

/* R714. Sets w->failure, and returns what the reply says about the session. */
static enum ticket_fate judge_failure(struct hf_wire *w, const struct request *r)
{
    const char *cause = cause_of_rollback(r->error);

    if (cause)
        failure_set(&w->failure, failure_classify(cause), "%s", cause);
    else if (r->is_in_doubt && ends_session(r->error)) /* its message says that nothing was executed */
        failure_set(&w->failure, HF_WIRE_UNKNOWN, "the reply was lost, and its session no longer has it (%.*s)",
                    (int)strcspn(r->error, " "), r->error);
    else if (r->is_in_doubt)
        w->failure.result = HF_WIRE_UNKNOWN;
    if (w->failure.result == HF_WIRE_BUSY)
        w->failure.result = HF_WIRE_LOST;
    return cause ? TICKET_ANSWERED : ends_session(r->error) ? TICKET_INVALID : TICKET_UNANSWERED;
}

static bool try_commit(struct hf_wire *w, const struct hf_wire_commit *c, struct hf_wire_committed *out,
                       enum ticket_fate *fate)
{
    struct request r = {.is_large = w->n_parts != 0 || c->differences.len + c->commands.len > LARGE_BYTES,
                        .is_final = is_final};
    struct ticket t;
    bool ok;

    *fate = TICKET_UNANSWERED;
    if (!session_take(w, (uint64_t)w->timeout_ms * (r.is_large ? 2 : 1), &t))
        return false;
    r.command = WORDS(PAGES(w, "COMMIT"), VERSION(&c->before), NUMBER(c->n_pages), NUMBER(w->n_parts), c->differences,
                      c->commands, NUMBER(t.session), NUMBER(t.seq), NUMBER(t.ack));
    ok = request_run(w, &r);
    if (ok && !decode_committed(w->reply.answer, out)) {
        ok = request_reject(w);
        r.is_in_doubt = true;
    }
    *fate = ok ? TICKET_ANSWERED : judge_failure(w, &r);
    session_return(w, &t, *fate);
    return ok;
}

enum hf_wire_result hf_wire_commit(struct hf_wire *w, const struct hf_wire_commit *commit,
                                   struct hf_wire_committed *out)
{
    enum ticket_fate fate = TICKET_UNANSWERED;
    bool ok;

    request_enter(w);
    ok = check_lock(w) && try_commit(w, commit, out, &fate);
    if (fate == TICKET_INVALID && w->failure.result != HF_WIRE_UNKNOWN)
        ok = try_commit(w, commit, out, &fate);
    if (ok)
        w->version = out->version;
    end_write(w, w->has_lock && fate != TICKET_ANSWERED);
    return finish(w, ok);
}
