/* test_script.c: runs the scripts in tests/golden/dispatch/NAME.txt. Each begins with a line "== name" and has its own
 * world. A line that begins with a letter, a digit or @ is an action; the indented lines below it list all its effects,
 * in order. `CK_FORK=no unit_dispatch --rewrite` regenerates them.
 *
 *   a> words           lane a, opened at its first command, receives a command
 *   9 term 3> words    node 2 forwards a command of its client 9 to the leader of term 3
 *   @leader T, @candidate T, @follower T LEADER    set this node's role; leader 0: none is known
 *   @turn, @pass MS    end a loop turn; advance time
 *   @commit, @apply    all entries of the log; @refuse_entries, @take_entries: the log refuses or accepts new ones
 *   @gates, @fail_gates, @read, @reads    pending gates pass or fail; the state answers one read, or all.
 *                      The key "due" has expired by the clock but not by log time
 *   @fail_indexes      a follower gets no read index, and forwards its reads
 *   @carry             deliver the messages between this node and node 2; @answer N, @refuse N, @garble N: node 2's
 *                      response to the N-th command that it received
 *   @down, @up, @link 3, @down_from    the link to node 2; a link to node 3; the link on which node 2 sends
 *   @settle            run until nothing more can happen on this node
 *   @close a, @forget a, @close_when_answered a    close a lane, with or without returning its commands
 *   @nospace, @space   refuse writes, or accept them again
 *   @lane_queue N      (first in a script) a lane is full at N commands
 *   @finish            stop the node */
#include "fixture.h"

#include "base/assert.h"
#include "base/mem.h"

#include <ctype.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

static const char *const names[] = {"leader", "elsewhere", "closing", "remote"};
#define N_NAMES (sizeof names / sizeof names[0])

/* ---- what happens ------------------------------------------------------------------------------------- */

static struct hf_buf trace; /* of the story so far, with its own lines */

static void tell(const char *fmt, ...) __attribute__((format(printf, 1, 2)));

static void tell(const char *fmt, ...)
{
    char line[400];
    va_list ap;

    va_start(ap, fmt);
    vsnprintf(line, sizeof line, fmt, ap);
    va_end(ap);
    for (size_t n = strlen(line); n > 0 && line[n - 1] == ' '; n--) /* some errors end so */
        line[n - 1] = 0;
    hf_buf_printf(&trace, "  %s\n", line);
}

#define LANES        4
#define COMMANDS     64
#define REMOTE_CALLS 8

struct command {
    struct request *r; /* first in it: what the dispatcher has */
    unsigned lane, number;
    bool is_released;
};

static struct {
    struct hf_lane *lane;
    unsigned n;
    bool is_full, closes_when_answered;
} lanes[LANES];
static struct command commands[COMMANDS];
static unsigned n_commands;

struct remote_call {
    struct hf_proxy_call call;
    unsigned client, number;
    int calls;
};
static struct remote_call remote_calls[REMOTE_CALLS];
static unsigned n_remote_calls;
static bool is_finished;

static struct command *command_of(const struct hf_dispatch_req *req)
{
    for (unsigned i = 0; i < n_commands; i++)
        if (commands[i].r && &commands[i].r->req == req)
            return &commands[i];
    ck_abort_msg("a command that nobody submitted");
}

static void on_release(struct hf_dispatch_req *req)
{
    struct command *c = command_of(req);

    ck_assert(!c->is_released && c->r->calls == 0);
    c->is_released = true;
    tell("%c%u is given back", 'a' + (int)c->lane, c->number);
}

static const char *shown(struct hf_slice flat, char *out, size_t size)
{
    ck_assert(hf_reply_is_valid(flat));
    snprintf(out, size, "%.*s", (int)(flat.len > 5 ? flat.len - 5 : 0), (const char *)flat.ptr + 5);
    return out[0] ? out : "(nil)";
}

static void on_answer(struct hf_dispatch_req *req)
{
    struct command *c = command_of(req);
    char text[300];

    hf_dispatch_format_error(req);
    ck_assert(!c->is_released);
    ck_assert_int_eq(++c->r->calls, 1);
    tell("%c%u: %s", 'a' + (int)c->lane, c->number, shown(hf_buf_slice(&req->reply.buf), text, sizeof text));
    hf_reply_free(&req->reply);
    if (lanes[c->lane].closes_when_answered && lanes[c->lane].lane) {
        hf_lane_close(lanes[c->lane].lane, on_release);
        lanes[c->lane].lane = NULL;
    }
}

static void on_lane_ready(void *data)
{
    tell("lane %c is ready", 'a' + (int)(uintptr_t)data);
}

static void on_outcome(struct hf_proxy_call *call, enum hf_proxy_fate outcome, struct hf_slice reply)
{
    struct remote_call *c = call->data;
    char text[300];

    ck_assert_int_eq(++c->calls, 1);
    tell("client %u, %u: %s", c->client, c->number,
         outcome == HF_PROXY_ANSWERED  ? shown(reply, text, sizeof text)
         : outcome == HF_PROXY_REFUSED ? "refused"
                                       : "lost");
}

static void on_read(struct hf_state *st, struct hf_state_read *read)
{
    if (read->args.n < 2 || !hf_slice_is(read->args.at[1], "due")) {
        hf_reply_status(&read->reply, "read");
        return;
    }
    ck_assert_int_gt(read->clock_ms, 0);
    read->needs_tick = st->log_time_ms < read->clock_ms;
    if (read->needs_tick)
        tell("a read needs a tick");
    else
        hf_reply_null(&read->reply);
}

/* What there was when it was last told. */
static struct {
    uint64_t last_index, applied_index;
    uint32_t gates, arrived, remote_ends;
    bool is_closed;
    char reads[200];
} seen;

static void tell_reads(void)
{
    char now[200] = "";
    size_t at = 0;

    for (const struct hf_state_read *r = state.reads; r && at < sizeof now; r = r->next) {
        at += (size_t)snprintf(now + at, sizeof now - at, "%s%s", at ? ", " : "", r->command->name);
        if (r->clock_ms == 0 && at < sizeof now) { /* without a gate */
            ck_assert_ptr_eq(r->status, last_status);
            at += (size_t)snprintf(now + at, sizeof now - at, " with this node's status");
        }
    }
    if (now[0] && strcmp(now, seen.reads) != 0)
        tell("the state is asked: %s", now);
    memcpy(seen.reads, now, sizeof now);
}

static void tell_changes(void)
{
    if (consensus.last_index != seen.last_index)
        tell("the log ends at %u", (unsigned)consensus.last_index);
    seen.last_index = consensus.last_index;
    if (state.applied_index != seen.applied_index)
        tell("applied up to %u", (unsigned)state.applied_index);
    seen.applied_index = state.applied_index;
    if (consensus.n_gates != seen.gates)
        tell("gate %u is asked for", consensus.n_gates);
    seen.gates = consensus.n_gates;
    tell_reads();
    for (; seen.arrived < n_arrived; seen.arrived++)
        tell("node 2 gets %u: %s, for term %u", seen.arrived + 1, arrived[seen.arrived].text,
             (unsigned)arrived[seen.arrived].term);
    for (; seen.remote_ends < n_remote_ends; seen.remote_ends++)
        tell("node 2 hears that a client is gone");
    if (to2.is_closed && !seen.is_closed)
        tell("the link to node 2 is closed");
    seen.is_closed = to2.is_closed;
    for (unsigned i = 0; i < LANES; i++) {
        bool is_full = lanes[i].lane && hf_lane_is_full(lanes[i].lane);

        if (is_full != lanes[i].is_full)
            tell("lane %c %s", 'a' + (int)i, is_full ? "is full" : "takes more");
        lanes[i].is_full = is_full;
    }
}

/* ---- what is done ------------------------------------------------------------------------------------- */

static void submit_to(unsigned lane, const char *words)
{
    struct command *c = &commands[n_commands];

    ck_assert_uint_lt(lane, LANES);
    ck_assert_uint_lt(n_commands, COMMANDS);
    if (!lanes[lane].lane) {
        lanes[lane].lane = hf_lane_open(d);
        hf_lane_set_ready_cb(lanes[lane].lane, on_lane_ready, (void *)(uintptr_t)lane);
    }
    *c = (struct command){.lane = lane, .number = ++lanes[lane].n};
    c->r = submit(lanes[lane].lane, words);
    ck_assert_int_eq(c->r->calls, 0); /* never from inside */
    c->r->req.cb = on_answer;
    n_commands++;
}

static void send_from_node_2(unsigned client, uint64_t term, char *line)
{
    struct remote_call *c = &remote_calls[n_remote_calls++];
    struct hf_slice words[6];
    struct hf_args args = {words, 0};
    char *save = NULL;

    ck_assert_uint_le(n_remote_calls, REMOTE_CALLS);
    *c = (struct remote_call){.call = {.data = c, .cb = on_outcome}, .client = client, .number = 1};
    for (unsigned i = 0; i + 1 < n_remote_calls; i++)
        c->number += remote_calls[i].client == client;
    for (char *w = strtok_r(line, " ", &save); w; w = strtok_r(NULL, " ", &save))
        words[args.n++] = hf_slice_str(w);
    ck_assert_int_eq(hf_proxy_send(other, &by2, client, term, &args, &c->call), 0);
}

static void link_2(bool is_up)
{
    void (*tell_proxy)(struct hf_proxy *, struct hf_link *) = is_up ? hf_proxy_on_link_up : hf_proxy_on_link_down;

    tell_proxy(proxy, &to2);
    tell_proxy(other, &at2);
    consensus.links[2] = is_up ? &to2 : NULL;
}

static void stop_node(void)
{
    if (!is_finished)
        finish();
    is_finished = true;
}

static void commit(void)
{
    test_consensus_commit(&consensus, consensus.last_index);
}

static void apply(void)
{
    test_state_apply(&state, UINT32_MAX);
}

static void end_turn(void)
{
    test_env_turn(&te);
}

static void pass_gates(void)
{
    test_consensus_answer_gates(&consensus, 0);
}

static void fail_gates(void)
{
    test_consensus_answer_gates(&consensus, HF_E_NOT_LEADER);
}

static void answer_read(void)
{
    test_state_answer_read(&state);
}

static void answer_reads(void)
{
    test_state_answer_reads(&state);
}

static void refuse_entries(void)
{
    consensus.submit_rc = HF_E_AGAIN;
}

static void take_entries(void)
{
    consensus.submit_rc = 0;
}

static void take_down(void)
{
    link_2(false);
}

static void bring_up(void)
{
    link_2(true);
}

static void take_down_from(void)
{
    hf_proxy_on_link_down(proxy, &from2);
    hf_proxy_on_link_down(other, &by2);
}

static void refuse_writes(void)
{
    hf_dispatcher_set_full_node(d, 3);
}

static void allow_writes(void)
{
    hf_dispatcher_set_full_node(d, 0);
}

/* A follower then forwards its reads. */
static void fail_indexes(void)
{
    test_env_turn(&te);
    while (consensus.indexes != NULL)
        test_consensus_answer_index(&consensus, HF_E_TIMEOUT, 0, 0);
}

static const struct {
    const char *name;
    void (*run)(void);
} acts[] = {
    {"turn", end_turn},
    {"commit", commit},
    {"apply", apply},
    {"gates", pass_gates},
    {"fail_gates", fail_gates},
    {"fail_indexes", fail_indexes},
    {"read", answer_read},
    {"reads", answer_reads},
    {"settle", settle},
    {"carry", carry},
    {"refuse_entries", refuse_entries},
    {"take_entries", take_entries},
    {"down", take_down},
    {"up", bring_up},
    {"down_from", take_down_from},
    {"nospace", refuse_writes},
    {"space", allow_writes},
    {"finish", stop_node},
};

static bool run_act(const char *name)
{
    for (size_t i = 0; i < sizeof acts / sizeof acts[0]; i++)
        if (strcmp(acts[i].name, name) == 0) {
            acts[i].run();
            return true;
        }
    return false;
}

static void close_lane(unsigned lane, void (*release_cb)(struct hf_dispatch_req *req))
{
    hf_lane_close(lanes[lane].lane, release_cb);
    lanes[lane].lane = NULL;
}

/* The dispatcher frees its commands. */
static void forget_lane(unsigned lane)
{
    for (unsigned i = 0; i < n_commands; i++)
        if (commands[i].lane == lane && commands[i].r->calls == 0)
            commands[i].r = NULL;
    close_lane(lane, NULL);
}

static void run_act_on_lane(const char *name, unsigned lane)
{
    ck_assert_uint_lt(lane, LANES);
    if (strcmp(name, "close") == 0)
        close_lane(lane, on_release);
    else if (strcmp(name, "forget") == 0)
        forget_lane(lane);
    else if (strcmp(name, "close_when_answered") == 0)
        lanes[lane].closes_when_answered = true;
    else
        ck_abort_msg("unknown: @%s", name);
}

static void run_act_with_number(const char *name, unsigned a, unsigned b)
{
    if (strcmp(name, "leader") == 0)
        role(HF_ROLE_LEADER, a, 1);
    else if (strcmp(name, "candidate") == 0)
        role(HF_ROLE_CANDIDATE, a, 0);
    else if (strcmp(name, "follower") == 0)
        role(HF_ROLE_FOLLOWER, a, b);
    else if (strcmp(name, "pass") == 0)
        test_env_pass(&te, a);
    else if (strcmp(name, "answer") == 0)
        answer(a - 1);
    else if (strcmp(name, "refuse") == 0)
        refuse(a - 1);
    else if (strcmp(name, "garble") == 0)
        hf_proxy_answer(arrived[a - 1].remote, arrived[a - 1].sequence, 0,
                        &(struct hf_buf){(uint8_t[]){"\x63nonsense"}, 9, 9});
    else if (strcmp(name, "link") == 0)
        consensus.links[a] = &from2;
    else
        ck_abort_msg("unknown: @%s", name);
}

static void run_line(char *line)
{
    char name[32], lane;
    unsigned a, b = 0;
    int at = 0;

    if (sscanf(line, "%u term %u> %n", &a, &b, &at) == 2 && at > 0)
        send_from_node_2(a, b, line + at);
    else if (islower((unsigned char)line[0]) && strncmp(line + 1, "> ", 2) == 0)
        submit_to((unsigned)(line[0] - 'a'), line + 3);
    else if (sscanf(line, "@%31s %u %u", name, &a, &b) >= 2)
        run_act_with_number(name, a, b);
    else if (sscanf(line, "@%31s %c", name, &lane) == 2)
        run_act_on_lane(name, (unsigned)(lane - 'a'));
    else if (line[0] != '@' || !run_act(line + 1))
        ck_abort_msg("unknown: %s", line);
}

/* ---- stories ------------------------------------------------------------------------------------------ */

static void begin_story(uint32_t lane_queue_max)
{
    memset(lanes, 0, sizeof lanes);
    memset(&seen, 0, sizeof seen);
    n_commands = n_remote_calls = 0;
    is_finished = false;
    begin_ops = NULL;
    begin_with(1 << 20, lane_queue_max);
    state.on_read = on_read;
}

static void end_story(void)
{
    for (unsigned i = 0; i < LANES && !is_finished; i++)
        if (lanes[i].lane)
            close_lane(i, on_release);
    stop_node();
    for (unsigned i = 0; i < n_commands; i++)
        hf_free(commands[i].r);
}

/* Its lines, each with what really happened. */
static void run_story(const char *text, size_t len)
{
    unsigned lane_queue_max = 1000;
    const char *option = strstr(text, "\n@lane_queue ");

    trace.len = 0;
    if (option && option < text + len)
        lane_queue_max = (unsigned)strtoul(option + strlen("\n@lane_queue "), NULL, 10);
    begin_story(lane_queue_max);
    for (const char *end = text + len; text < end;) {
        size_t n = strcspn(text, "\n");
        char line[200];

        ck_assert_uint_lt(n, sizeof line);
        memcpy(line, text, n);
        line[n] = 0;
        text += n + 1;
        if (line[0] == ' ')
            continue;
        hf_buf_printf(&trace, "%s\n", line);
        if (line[0] == 0 || line[0] == '#' || line[0] == '=' || strncmp(line, "@lane_queue ", 12) == 0)
            continue;
        run_line(line);
        if (!is_finished)
            tell_changes();
    }
    hf_buf_put_u8(&trace, 0);
    trace.len--;
    end_story();
}

struct story {
    const char *file, *text;
    size_t len;
};
static struct story stories[64];
static unsigned n_stories;
static char *texts[N_NAMES];

static char *read_text(const char *name)
{
    struct hf_buf b = {0};
    char path[512];
    FILE *f;
    size_t n;

    snprintf(path, sizeof path, "%s/%s.txt", HF_GOLDEN_DIR, name);
    f = fopen(path, "rb");
    HF_ASSERT(f != NULL); /* no test runs yet */
    while ((n = fread(hf_buf_reserve(&b, 4096), 1, 4096, f)) > 0)
        b.len += n;
    fclose(f);
    hf_buf_put_u8(&b, 0);
    return (char *)b.data;
}

static void find_stories(void)
{
    n_stories = 0;
    for (size_t i = 0; i < N_NAMES; i++) {
        const char *at;

        hf_free(texts[i]);
        texts[i] = read_text(names[i]);
        for (at = strstr(texts[i], "\n== "); at; n_stories++) {
            const char *next = strstr(at + 1, "\n== ");

            HF_ASSERT(n_stories < sizeof stories / sizeof stories[0]);
            stories[n_stories] = (struct story){names[i], at + 1, next ? (size_t)(next - at) : strlen(at + 1)};
            at = next;
        }
    }
}

START_TEST(test_rewriting)
{
    for (size_t i = 0; i < N_NAMES; i++) {
        char path[512];
        FILE *f;

        snprintf(path, sizeof path, "%s/%s.txt", HF_GOLDEN_DIR, names[i]);
        f = fopen(path, "wb");
        ck_assert_ptr_nonnull(f);
        fwrite(texts[i], 1, (size_t)(strstr(texts[i], "\n== ") + 1 - texts[i]), f);
        for (unsigned k = 0; k < n_stories; k++)
            if (stories[k].file == names[i]) {
                run_story(stories[k].text, stories[k].len);
                fwrite(trace.data, 1, trace.len, f);
            }
        fclose(f);
    }
    find_stories();
}
END_TEST

START_TEST(test_story)
{
    const struct story *s = &stories[_i];
    const char *title = s->text, *a = s->text, *b;

    run_story(s->text, s->len);
    b = (const char *)trace.data;
    for (const char *end = s->text + s->len; a < end || *b;) {
        size_t n = a < end ? strcspn(a, "\n") : 0, m = strcspn(b, "\n");

        ck_assert_msg(n == m && memcmp(a, b, n) == 0, "%s.txt, %.*s: wanted \"%.*s\", got \"%.*s\"", s->file,
                      (int)strcspn(title, "\n"), title, (int)n, a, (int)m, b);
        a += a < end ? n + 1 : 0;
        b += m + (b[m] == '\n');
    }
}
END_TEST

TCase *script_case(bool is_rewriting)
{
    TCase *t = tcase_create("script");

    find_stories();
    if (is_rewriting)
        tcase_add_test(t, test_rewriting);
    tcase_add_loop_test(t, test_story, 0, (int)n_stories);
    return t;
}
