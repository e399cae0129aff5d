/* run.c: schedules the requests of `holdfast bench` and processes their replies. See bench.h.
 *
 * Without a rate (closed loop), each client sends new requests when its previous ones are answered. With a rate (open
 * loop), request k is due k / rate seconds after the start, regardless of the servers. Any client with room sends it,
 * and its latency is measured from its due time. A server that stalls for a second therefore delays all requests of
 * that second, as it would for real users. */
#include "base/mem.h"
#include "bench/link.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

#define SECOND_NS    1000000000u
#define LOOK_NS      50000000u   /* between two looks at what takes too long */
#define CONNECT_NS   2000000000u /* for a connection and its first answers */
#define START_NS     5000000000u /* for all connections at the beginning */
#define TIMER_NS     20000u      /* requests due within this time leave together */
#define SECURE_TIMES 6u          /* as long for all of this with TLS, whose handshakes take milliseconds each */
#define READ_BYTES   (256u * 1024)
#define EVENTS       256
#define REST_STEPS   1000000u /* requests that were never sent are counted in so many groups */

uint64_t hf_bench_now(void)
{
    struct timespec ts;

    clock_gettime(CLOCK_MONOTONIC, &ts);
    return (uint64_t)ts.tv_sec * SECOND_NS + (uint64_t)ts.tv_nsec;
}

/* ---- the pace ---------------------------------------------------------------------------------------------------- */

static void take_room(struct hf_bench_run *run, struct hf_bench_link *c)
{
    if (c->has_room || run->plan->rate == 0 || c->n == run->plan->pipeline)
        return;
    c->has_room = true;
    c->next_with_room = NULL;
    if (run->first_with_room)
        run->last_with_room->next_with_room = c;
    else
        run->first_with_room = c;
    run->last_with_room = c;
    run->n_with_room++;
}

static struct hf_bench_link *pop_room(struct hf_bench_run *run)
{
    struct hf_bench_link *c = run->first_with_room;

    run->first_with_room = c->next_with_room;
    run->n_with_room--;
    c->has_room = false;
    return c;
}

static bool is_sending(const struct hf_bench_run *run)
{
    return run->begun > 0 && !run->is_over && (run->plan->requests == 0 || run->n_counted < run->plan->requests);
}

static uint64_t due_of(const struct hf_bench_run *run, uint64_t k)
{
    uint64_t rate = run->plan->rate;

    return run->begun + k / rate * SECOND_NS + (k % rate * SECOND_NS + rate - 1) / rate;
}

static void add_request(struct hf_bench_run *run, struct hf_bench_link *c, uint64_t due)
{
    uint32_t kind = hf_bench_load_choose(run->load);
    uint32_t n_replies = run->load->requests[kind].n_replies + (hf_bench_link_renew(run, c) ? 1 : 0);

    if (c->n == 0)
        c->heard_ns = run->now;
    c->session.seq++;
    c->session.lowest = c->session.seq - c->n;
    hf_bench_load_put(run->load, kind, &c->session, &c->out);
    c->sent[(c->first + c->n++) % run->plan->pipeline] = (struct hf_bench_sent){due, kind, n_replies};
    run->sent++;
    run->n_counted += due >= run->counted_from;
    run->under_way++;
}

/* Closed loop: the next requests, when the last ones are answered. */
static void send_next(struct hf_bench_run *run, struct hf_bench_link *c)
{
    if (run->plan->rate > 0 || c->n > 0 || !hf_bench_link_is_ready(c) || run->now >= run->end)
        return;
    for (uint32_t i = 0; i < run->plan->pipeline && is_sending(run); i++)
        add_request(run, c, run->now);
    hf_bench_link_flush(run, c);
}

/* How many requests were due within this time from the beginning. */
static uint64_t count_within(const struct hf_bench_run *run, uint64_t ns)
{
    uint64_t rate = run->plan->rate;

    return ns / SECOND_NS * rate + ns % SECOND_NS * rate / SECOND_NS + 1;
}

/* Those that belong to the warm-up. */
static uint64_t count_warmup(const struct hf_bench_run *run)
{
    return run->plan->warmup_ns > 0 ? count_within(run, run->plan->warmup_ns - 1) : 0;
}

/* How many requests were due until now, or the end. */
static uint64_t count_due(const struct hf_bench_run *run)
{
    uint64_t n = count_within(run, (run->now < run->end ? run->now : run->end - 1) - run->begun);
    uint64_t most = count_warmup(run) + run->plan->requests;

    return run->plan->requests > 0 && n > most ? most : n;
}

/* Open loop: all that is due, spread over the clients that have room. */
static void send_due(struct hf_bench_run *run)
{
    while (is_sending(run) && run->n_with_room > 0) {
        uint64_t n_due = count_due(run), share;
        struct hf_bench_link *c;

        if (n_due <= run->sent)
            break;
        share = (n_due - run->sent + run->n_with_room - 1) / run->n_with_room;
        c = pop_room(run);
        if (!hf_bench_link_is_ready(c))
            continue;
        for (; share > 0 && c->n < run->plan->pipeline && n_due > run->sent; share--)
            add_request(run, c, due_of(run, run->sent));
        take_room(run, c);
        hf_bench_link_flush(run, c);
    }
}

/* Wakes the loop when the next request is due. */
static void set_timer(struct hf_bench_run *run)
{
    uint64_t at;
    struct itimerspec when = {0};

    if (run->plan->rate == 0 || !is_sending(run) || run->n_with_room == 0)
        return;
    at = due_of(run, run->sent);
    if (at < run->now + TIMER_NS)
        at = run->now + TIMER_NS;
    if (at > run->end)
        at = run->end;
    if (at == run->timer_at)
        return;
    run->timer_at = at;
    when.it_value = (struct timespec){.tv_sec = (time_t)(at / SECOND_NS), .tv_nsec = (long)(at % SECOND_NS)};
    timerfd_settime(run->timer, TFD_TIMER_ABSTIME, &when, NULL);
}

/* ---- answers ----------------------------------------------------------------------------------------------------- */

/* False: the connection is of no use and was dropped. */
static bool take_greeting(struct hf_bench_run *run, struct hf_bench_link *c)
{
    /* A node that has no password yet is asked all the same, as hf_tool_connect does it. */
    if (c->answer.has_error && !strstr(c->answer.error, "without any password configured")) {
        hf_bench_link_drop(run, c, c->answer.error);
        return false;
    }
    c->answer.has_error = false;
    c->session.id = c->answer.integer;
    if (--c->greetings_left == 0) {
        run->n_ready++;
        if (run->begun > 0)
            run->result->n_reconnects++;
        take_room(run, c);
    }
    return true;
}

static void take_reply(struct hf_bench_run *run, struct hf_bench_link *c)
{
    if (c->n > 0) { /* else more than was asked for: a last word before the connection is closed */
        if (++c->replies < c->sent[c->first].n_replies)
            return;
        hf_bench_link_end_request(run, c, c->answer.has_error ? c->answer.error : NULL);
    }
    c->answer.has_error = false;
}

static void take_answers(struct hf_bench_run *run, struct hf_bench_link *c)
{
    ssize_t n = c->ssl ? hf_secure_read(c->ssl, run->buf, READ_BYTES) : read(c->fd, run->buf, READ_BYTES);
    const uint8_t *at = run->buf;
    bool is_http = run->plan->http_head.len > 0;
    int whole;

    if (n < 0 && (errno == EAGAIN || errno == EINTR)) {
        if (c->ssl)
            hf_bench_link_flush(run, c); /* a step of the handshake, and what waited for it */
        return;
    }
    if (n <= 0) {
        if (n < 0)
            hf_bench_link_drop_by_errno(run, c);
        else
            hf_bench_link_drop(run, c, "the server closed the connection");
        return;
    }
    c->heard_ns = run->now;
    while ((whole = (is_http ? hf_bench_answer_read_http : hf_bench_answer_read)(&c->answer, &at, run->buf + n)) > 0) {
        if (c->greetings_left == 0)
            take_reply(run, c);
        else if (!take_greeting(run, c))
            return;
    }
    if (whole < 0) {
        hf_bench_link_drop(
            run, c, is_http ? "the server does not send HTTP" : "the server's reply is not in the Redis protocol");
        return;
    }
    take_room(run, c);
    send_next(run, c);
}

/* ---- the loop -------------------------------------------------------------------------------------------------- */

static void look_at_clients(struct hf_bench_run *run)
{
    uint64_t timeout_ns = run->tool->timeout_ms * 1000000u;

    for (uint32_t i = 0; i < run->plan->clients; i++) {
        struct hf_bench_link *c = &run->clients[i];

        if (c->fd < 0 && run->now >= c->heard_ns)
            hf_bench_link_open(run, c);
        else if (c->fd >= 0 && c->greetings_left > 0 &&
                 run->now > c->heard_ns + (c->ssl ? SECURE_TIMES : 1) * (uint64_t)CONNECT_NS)
            hf_bench_link_drop(run, c, "timed out");
        else if (c->n > 0 && run->now > c->heard_ns + timeout_ns)
            hf_bench_link_drop(run, c, "timed out");
    }
}

static void end_second(struct hf_bench_run *run)
{
    struct hf_bench_result *r = run->result;

    while (run->is_counting && run->now >= run->counted_from + (r->second + 1) * SECOND_NS) {
        r->second++;
        hf_bench_print_second(run->plan, r);
        r->now = (struct hf_bench_part){0};
    }
}

static void wait_for_events(struct hf_bench_run *run)
{
    struct epoll_event events[EVENTS];
    uint64_t began;
    int n;

    hf_bench_links_write(run);
    set_timer(run);
    began = hf_bench_now();
    n = epoll_wait(run->epoll, events, EVENTS, LOOK_NS / 1000000);
    run->now = hf_bench_now();
    run->idle_ns += run->now - began;
    for (int i = 0; i < n && run->tool->is_secure; i++) {
        struct hf_bench_link *c = events[i].data.ptr;

        if (c != NULL && c->fd >= 0 && events[i].events & (EPOLLIN | EPOLLERR | EPOLLHUP))
            hf_bench_link_read(run, c);
    }
    for (int i = 0; i < n; i++) {
        struct hf_bench_link *c = events[i].data.ptr;

        if (c == NULL) {
            uint64_t times;

            (void)!read(run->timer, &times, sizeof times);
            continue;
        }
        if (i % 16 == 15)
            run->now = hf_bench_now(); /* many answers take a while */
        if (c->fd >= 0 && events[i].events & (EPOLLIN | EPOLLERR | EPOLLHUP))
            take_answers(run, c);
        if (c->fd >= 0 && events[i].events & EPOLLOUT)
            hf_bench_link_flush(run, c);
    }
}

/* All clients connect before the clock runs. */
static int connect_all(struct hf_bench_run *run)
{
    uint64_t until = run->now + (run->tool->is_secure ? SECURE_TIMES : 1) * (uint64_t)START_NS;

    while (run->n_ready < run->plan->clients && run->now < until && !hf_tool_is_stopped()) {
        look_at_clients(run);
        wait_for_events(run);
    }
    if (run->n_ready == run->plan->clients)
        return HF_TOOL_OK;
    if (!hf_tool_is_stopped())
        hf_tool_error("only %u of %u clients could connect: %s", run->n_ready, run->plan->clients, run->trouble);
    return HF_TOOL_NO_SERVER;
}

/* What was not over at the end is as slow as it is old, at least. */
static void count_rest(struct hf_bench_run *run)
{
    struct hf_bench_result *r = run->result;
    uint64_t n_due, first, step;

    for (uint32_t i = 0; i < run->plan->clients; i++) {
        const struct hf_bench_link *c = &run->clients[i];

        for (uint32_t k = 0; k < c->n; k++) {
            uint64_t due = c->sent[(c->first + k) % run->plan->pipeline].due;

            if (due < run->counted_from)
                continue;
            hf_bench_latency_add(&r->all.latency, run->now - due, 1);
            r->n_unanswered++;
        }
    }
    if (run->plan->rate == 0)
        return;
    n_due = count_due(run);
    first = run->sent > count_warmup(run) ? run->sent : count_warmup(run);
    r->n_unsent = n_due > first ? n_due - first : 0;
    step = r->n_unsent / REST_STEPS + 1;
    for (uint64_t k = first; k < n_due; k += step)
        hf_bench_latency_add(&r->all.latency, run->now - due_of(run, k), n_due - k < step ? n_due - k : step);
}

/* Starts when the warm-up is over. What is answered after the time is up does not count for the rate. */
static void look_at_clock(struct hf_bench_run *run, bool is_to_stop)
{
    if (!run->is_counting && run->now >= run->counted_from) {
        run->is_counting = true;
        run->idle_ns = 0;
    }
    if (run->is_counting && is_to_stop && run->result->ns == 0 && run->now > run->counted_from) {
        uint64_t ns = run->now - run->counted_from;

        hf_bench_result_stop(run->result, ns);
        run->result->busy = run->idle_ns < ns ? 1 - (double)run->idle_ns / (double)ns : 0;
    }
}

static int run_requests(struct hf_bench_run *run)
{
    uint64_t looked = 0, timeout_ns = run->tool->timeout_ms * 1000000u;
    int code = HF_TOOL_OK;

    run->begun = run->connected_ns = run->now = hf_bench_now();
    run->counted_from = run->begun + run->plan->warmup_ns;
    run->end = run->plan->ns > 0 ? run->counted_from + run->plan->ns : UINT64_MAX;
    look_at_clock(run, false);
    for (uint32_t i = 0; i < run->plan->clients; i++)
        send_next(run, &run->clients[i]);
    while ((is_sending(run) || run->under_way > 0) && !hf_tool_is_stopped()) {
        send_due(run);
        run->is_over |= run->now >= run->end;
        look_at_clock(run, run->is_over);
        if (run->is_over && run->under_way == 0)
            break;
        wait_for_events(run);
        end_second(run);
        if (run->now < looked + LOOK_NS)
            continue;
        looked = run->now;
        look_at_clients(run);
        for (uint32_t i = 0; i < run->plan->clients; i++)
            send_next(run, &run->clients[i]);
        if (run->n_ready > 0)
            run->connected_ns = run->now;
        if (run->now > run->connected_ns + timeout_ns) {
            hf_tool_error("no server can be reached any more: %s", run->trouble);
            code = HF_TOOL_NO_SERVER;
            break;
        }
    }
    look_at_clock(run, true);
    count_rest(run);
    return code;
}

int hf_bench_run(const struct hf_tool *tool, const struct hf_bench_plan *plan, const struct hf_bench_servers *servers,
                 struct hf_bench_load *load, struct hf_bench_result *result)
{
    struct hf_bench_run run = {.tool = tool, .plan = plan, .servers = servers, .load = load, .result = result};
    struct epoll_event timer_event = {.events = EPOLLIN};
    int code;

    run.epoll = epoll_create1(EPOLL_CLOEXEC);
    run.timer = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC | TFD_NONBLOCK);
    epoll_ctl(run.epoll, EPOLL_CTL_ADD, run.timer, &timer_event);
    run.clients = hf_calloc(plan->clients, sizeof *run.clients);
    run.sent_by_clients = hf_calloc((size_t)plan->clients * plan->pipeline, sizeof *run.sent_by_clients);
    run.buf = hf_malloc(READ_BYTES);
    run.now = hf_bench_now();
    for (uint32_t i = 0; i < load->n; i++)
        run.has_session |= load->requests[i].has_session;
    for (uint32_t i = 0; i < plan->clients; i++) {
        run.clients[i].fd = -1;
        run.clients[i].sent = run.sent_by_clients + (size_t)i * plan->pipeline;
        run.clients[i].server = servers->is_spread ? i % servers->n : 0;
    }
    code = connect_all(&run);
    if (code == HF_TOOL_OK)
        code = run_requests(&run);
    for (uint32_t i = 0; i < plan->clients; i++) {
        SSL_free(run.clients[i].ssl);
        hf_buf_free(&run.clients[i].wire.in);
        hf_buf_free(&run.clients[i].wire.out);
        if (run.clients[i].fd >= 0)
            close(run.clients[i].fd);
        hf_buf_free(&run.clients[i].out);
    }
    hf_free(run.clients);
    hf_free(run.sent_by_clients);
    hf_free(run.buf);
    close(run.timer);
    close(run.epoll);
    return code;
}
