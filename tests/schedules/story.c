/* story.c: see story.h. */
#include "story.h"
#include "local/local.h"

#include "base/mem.h"
#include "command/command.h"
#include "command/hidden.h"
#include "peer/internal.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define FORM_MS 8000u
#define ASK_MS  10000u
#define VISITOR (CLIENTS - 1) /* whoever asks for story_ask_at */

/* ---- messages ----------------------------------------------------------------------------------------- */

struct held {
    struct held *next;
    uint64_t from, to;
    uint8_t type;
    bool is_urgent;
    struct hf_buf bytes;
};

static struct {
    enum story_fate (*judge)(void *data, const struct story_message *m);
    void *data;
    struct held *first, **last;
    unsigned n;
    void (*garble)(void *data, uint8_t type, struct hf_buf *payload);
    void *garble_data;
    uint64_t muted[IDS_MAX]; /* by sender: bits of the receivers */
    unsigned n_muted;
} wire;

int __real_hf_link_send(struct hf_link *link, uint8_t type, bool urgent, const struct hf_slice *parts, size_t n);
int __wrap_hf_link_send(struct hf_link *link, uint8_t type, bool urgent, const struct hf_slice *parts, size_t n);

static int send_garbled(struct hf_link *link, uint8_t type, bool urgent, const struct hf_slice *parts, size_t n)
{
    struct hf_buf bytes = {0};
    struct hf_slice all;
    int rc;

    for (size_t i = 0; i < n; i++)
        hf_buf_put(&bytes, parts[i].ptr, parts[i].len);
    wire.garble(wire.garble_data, type, &bytes);
    all = hf_buf_slice(&bytes);
    rc = __real_hf_link_send(link, type, urgent, &all, 1);
    hf_buf_free(&bytes);
    return rc;
}

int __wrap_hf_link_send(struct hf_link *link, uint8_t type, bool urgent, const struct hf_slice *parts, size_t n)
{
    struct story_message m = {.from = link->p->config.self.node_id, .to = link->node_id, .type = type};
    struct hf_buf bytes = {0};
    struct held *h;

    if (wire.garble && hf_link_channel(link) == HF_CHANNEL_STATE)
        return send_garbled(link, type, urgent, parts, n);
    if (hf_link_channel(link) == HF_CHANNEL_PROXY && wire.muted[m.from % IDS_MAX] >> m.to % IDS_MAX & 1) {
        wire.n_muted++;
        return 0;
    }
    if (!wire.judge || hf_link_channel(link) != HF_CHANNEL_RAFT)
        return __real_hf_link_send(link, type, urgent, parts, n);
    for (size_t i = 0; i < n; i++)
        hf_buf_put(&bytes, parts[i].ptr, parts[i].len);
    m.payload = hf_buf_slice(&bytes);
    switch (wire.judge(wire.data, &m)) {
    case STORY_PASS:
        hf_buf_free(&bytes);
        return __real_hf_link_send(link, type, urgent, parts, n);
    case STORY_DROP:
        hf_buf_free(&bytes);
        return 0;
    case STORY_HOLD:
        break;
    }
    h = hf_calloc(1, sizeof *h);
    h->from = m.from;
    h->to = m.to;
    h->type = type;
    h->is_urgent = urgent;
    h->bytes = bytes;
    *wire.last = h;
    wire.last = &h->next;
    wire.n++;
    return 0;
}

int __real_hf_link_send_loan(struct hf_link *link, uint8_t type, struct hf_slice head, const struct hf_link_loan *loan);
int __wrap_hf_link_send_loan(struct hf_link *link, uint8_t type, struct hf_slice head, const struct hf_link_loan *loan);

/* A judge also sees the entries that are shared with the link, except large ones, whose transfer takes time. */
int __wrap_hf_link_send_loan(struct hf_link *link, uint8_t type, struct hf_slice head, const struct hf_link_loan *loan)
{
    int rc;

    if (!wire.judge || hf_link_channel(link) != HF_CHANNEL_RAFT || loan->bytes.len > HF_BUF_LARGE_BYTES)
        return __real_hf_link_send_loan(link, type, head, loan);
    rc = __wrap_hf_link_send(link, type, false, (struct hf_slice[]){head, loan->bytes}, 2);
    if (rc == 0)
        loan->release(loan->data);
    return rc;
}

void story_judge(enum story_fate (*judge)(void *data, const struct story_message *m), void *data)
{
    wire.judge = judge;
    wire.data = data;
}

enum story_fate story_drop_handovers(void *data, const struct story_message *m)
{
    (void)data;
    return m->type == HF_MSG_TIMEOUT_NOW ? STORY_DROP : STORY_PASS;
}

void story_garble(void (*garble)(void *data, uint8_t type, struct hf_buf *payload), void *data)
{
    wire.garble = garble;
    wire.garble_data = data;
}

void story_mute(uint64_t from, uint64_t to, bool is_muted)
{
    wire.muted[from] = (wire.muted[from] & ~(UINT64_C(1) << to)) | (uint64_t)is_muted << to;
}

unsigned story_muted(void)
{
    return wire.n_muted;
}

unsigned story_held(void)
{
    return wire.n;
}

static void forget_held(void)
{
    struct held *h;

    while ((h = wire.first) != NULL) {
        wire.first = h->next;
        hf_buf_free(&h->bytes);
        hf_free(h);
    }
    wire.last = &wire.first;
    wire.n = 0;
}

void story_release(struct sim *s)
{
    struct held *all = wire.first, *h;

    wire.first = NULL;
    forget_held();
    while ((h = all) != NULL) {
        const struct node *from = &s->nodes[h->from - 1];
        struct hf_slice part = hf_buf_slice(&h->bytes);
        struct hf_link *link = from->node ? hf_peers_link(story_member(from)->peers, h->to, HF_CHANNEL_RAFT) : NULL;

        all = h->next;
        if (link)
            ck_assert_int_eq(__real_hf_link_send(link, h->type, h->is_urgent, &part, 1), 0);
        hf_buf_free(&h->bytes);
        hf_free(h);
    }
}

void story_hand_in(struct node *to, uint64_t from, const struct raft_message *m)
{
    struct hf_buf buf = {0};

    hf_codec_put_message(&buf, m);
    hf_consensus_dispatch(story_member(to), from, (uint8_t)m->type, hf_buf_slice(&buf));
    hf_buf_free(&buf);
}

/* ---- a cluster ---------------------------------------------------------------------------------------- */

struct hf_consensus *story_member(const struct node *n)
{
    return hf_replica_consensus(n->node);
}

static void check(struct sim *s)
{
    ck_assert_msg(!s->is_broken, "at %" PRIu64 " ms: %s", hf_sim_now_ms(s), s->complaint);
}

struct sim *story_new(uint64_t seed)
{
    static bool is_ready;

    if (!is_ready) {
        hf_commands_init();
        hf_log_silence(getenv("HF_STORY_LOG") == NULL);
    }
    is_ready = true;
    wire.last = &wire.first;
    story_judge(NULL, NULL);
    story_garble(NULL, NULL);
    memset(wire.muted, 0, sizeof wire.muted);
    wire.n_muted = 0;
    forget_held();
    return hf_sim_new(seed);
}

static bool is_rewritten(const struct node *n)
{
    struct hf_state *state = hf_replica_state(n->node);
    struct hf_rewrite_status status = hf_state_rewrite_status(state);

    return status.has_checksums && strcmp(status.step, "idle") == 0;
}

static bool is_formed(struct sim *s, void *data)
{
    const struct node *l = story_leader_now(s);

    (void)data;
    for (unsigned i = 0; i < s->n; i++) {
        const struct hf_consensus *c = story_member(&s->nodes[i]);

        if (!l || hf_consensus_leader(c) != l->id ||
            hf_state_level(hf_replica_state(s->nodes[i].node)) < HF_LEVEL_FLOOR ||
            hf_state_applied_index(hf_replica_state(s->nodes[i].node)) != story_member(l)->commit_index ||
            !is_rewritten(&s->nodes[i]))
            return false;
    }
    return true;
}

void story_begin(struct sim *s, unsigned n, unsigned n_all)
{
    s->trace = getenv("HF_STORY_LOG") != NULL;
    hf_sim_begin(s, n, n_all);
    hf_sim_watch(s);
    story_wait(s, is_formed, NULL, FORM_MS, "a cluster that serves");
}

struct sim *story_of(unsigned n, uint64_t seed)
{
    struct sim *s = story_new(seed);

    story_begin(s, n, n);
    return s;
}

void story_drop(struct sim *s)
{
    story_judge(NULL, NULL);
    forget_held();
    hf_sim_free(s);
}

void story_end(struct sim *s)
{
    story_judge(NULL, NULL);
    forget_held();
    hf_sim_settle(s);
    (void)hf_sim_verdict(s);
    check(s);
    hf_sim_free(s);
}

void story_run(struct sim *s, uint64_t ms)
{
    hf_sim_run_for(s, ms);
    check(s);
}

void story_wait(struct sim *s, bool (*is_so)(struct sim *s, void *data), void *data, uint64_t within_ms,
                const char *what)
{
    uint64_t deadline = hf_sim_now_ms(s) + within_ms;

    check(s);
    while (!is_so(s, data)) {
        ck_assert_msg(hf_sim_now_ms(s) < deadline, "no %s within %" PRIu64 " ms", what, within_ms);
        hf_sim_run_for(s, 1);
        check(s);
    }
}

bool story_step(struct sim *s)
{
    bool is_some = hf_sim_world_step(s->world, hf_sim_now_ms(s) + 1000);

    check(s);
    return is_some;
}

struct node *story_leader_now(struct sim *s)
{
    return hf_sim_leader_of(s, s->shards[0]);
}

static bool has_leader(struct sim *s, void *data)
{
    const struct node *l = story_leader_now(s);

    return l && l != data && hf_sim_is_up(l) && story_member(l)->own_term_index != 0 &&
           story_member(l)->delivered_index >= story_member(l)->own_term_index;
}

struct node *story_leader(struct sim *s, const struct node *but, uint64_t within_ms)
{
    story_wait(s, has_leader, (void *)(uintptr_t)but, within_ms, "leader");
    return story_leader_now(s);
}

struct node *story_other(struct sim *s, const struct node *a, const struct node *b)
{
    struct node *n = s->nodes;

    while (n == a || n == b)
        n++;
    return n;
}

static void on_handed_over(void *data, int rc)
{
    *(int *)data = rc;
}

void story_hand_over(struct sim *s, struct node *to)
{
    struct node *from = story_leader(s, NULL, 5000);
    uint64_t deadline = hf_sim_now_ms(s) + 5000;
    static int rc;

    rc = 1;
    hf_consensus_transfer(story_member(from), to->id, 3000, on_handed_over, &rc);
    while (rc == 1 || story_leader_now(s) != to) {
        ck_assert_msg(rc <= 0 || rc == 1, "not handed over: %d", rc);
        ck_assert_msg(hf_sim_now_ms(s) < deadline, "not handed over");
        story_run(s, 1);
    }
    ck_assert_ptr_eq(story_leader(s, NULL, 5000), to);
}

/* Also: no answer to a probe is on its way. */
static bool are_level(struct sim *s, void *data)
{
    const struct node *l = story_leader_now(s);

    (void)data;
    for (unsigned i = 0; i < s->n; i++)
        if (!l || s->nodes[i].is_probing ||
            hf_state_applied_index(hf_replica_state(s->nodes[i].node)) != story_member(l)->commit_index)
            return false;
    return true;
}

const char *story_compare_digests(struct sim *s)
{
    uint64_t index;

    do {
        story_wait(s, are_level, NULL, ASK_MS, "nodes at one index");
        index = story_member(story_leader_now(s))->commit_index;
        for (unsigned i = 0; i < s->n; i++)
            hf_sim_probe(s, &s->nodes[i]); /* which complains when they differ */
        story_wait(s, are_level, NULL, ASK_MS, "digests");
    } while (story_member(story_leader_now(s))->commit_index != index);
    ck_assert_uint_eq(s->shards[0]->digests[index % DIGESTS_MAX].index, index);
    return s->shards[0]->digests[index % DIGESTS_MAX].digest;
}

static bool has_no_probe(struct sim *s, void *data)
{
    const struct node *n = data;

    (void)s;
    return !n->is_probing;
}

void story_stop_probes(struct sim *s, struct node *n)
{
    story_wait(s, has_no_probe, n, 3000, "end of a probe");
    n->is_probing = true;
}

void story_expect_complaint(struct sim *s, const char *part)
{
    ck_assert_msg(s->is_broken, "nobody complains of \"%s\"", part);
    ck_assert_msg(strstr(s->complaint, part) != NULL, "\"%s\" is not in: %s", part, s->complaint);
    s->is_broken = false;
}

/* ---- faults ------------------------------------------------------------------------------------------- */

void story_cut(struct sim *s, const struct node *a, const struct node *b)
{
    hf_sim_world_block(s->world, a->number, b->number, true);
    hf_sim_world_block(s->world, b->number, a->number, true);
}

void story_isolate(struct sim *s, const struct node *n)
{
    for (unsigned i = 0; i < s->n_all; i++)
        if (&s->nodes[i] != n)
            story_cut(s, n, &s->nodes[i]);
}

void story_heal_links(struct sim *s)
{
    hf_sim_world_heal(s->world);
}

void story_crash(struct sim *s, struct node *n)
{
    hf_sim_stop(s, n, true);
}

void story_start(struct sim *s, struct node *n)
{
    hf_sim_start(s, n);
    check(s);
}

void story_pause(struct sim *s, struct node *n)
{
    hf_sim_node_pause(n->fake);
    n->resume_at_ms = hf_sim_now_ms(s) + 3600000;
}

void story_resume(struct node *n)
{
    hf_sim_node_resume(n->fake);
    n->resume_at_ms = 0;
}

void story_hang(struct sim *s, struct node *n, const char *executor, uint64_t ms)
{
    hf_sim_node_hang(n->fake, executor, ms > 0 ? hf_sim_now_ms(s) + ms : 0);
    if (strcmp(executor, "hf-state") == 0)
        n->reads_hang_until_ms = hf_sim_now_ms(s) + ms;
}

void story_lag(struct sim *s, struct node *n, uint64_t ms)
{
    static struct story_answer a;
    struct node *l = story_leader_now(s);
    uint64_t last_index = hf_consensus_last_index(story_member(l));

    story_hang(s, n, "hf-journal", ms);
    story_connect(s, VISITOR, l);
    story_send(s, VISITOR, HF_COMMAND_LEVEL " 1", &a);
    story_until(s, 1, story_member(l)->commit_index > last_index);
}

void story_slow(struct node *n, uint64_t sync_ms)
{
    hf_sim_node_slow(n->fake, sync_ms);
}

/* ---- clients ------------------------------------------------------------------------------------------ */

static void put_value(struct hf_reader *in, char *out, size_t size)
{
    enum hf_reply_tag tag = (enum hf_reply_tag)hf_read_u8(in);
    size_t used = strlen(out);
    struct hf_slice v;
    uint32_t n;

    if (used > 0 && used + 1 < size)
        out[used++] = ' ';
    if (tag == HF_REPLY_INT) {
        snprintf(out + used, size - used, "%" PRId64, (int64_t)hf_read_u64(in));
    } else if (tag == HF_REPLY_ARRAY || tag == HF_REPLY_SET) {
        out[used > 0 ? used - 1 : 0] = 0;
        for (n = hf_read_u32(in); n > 0; n--)
            put_value(in, out, size);
    } else if (tag == HF_REPLY_TABLE) { /* rows of a name and a value */
        out[used > 0 ? used - 1 : 0] = 0;
        for (n = hf_read_u32(in); n > 0; n--) {
            (void)hf_read_u8(in);
            put_value(in, out, size);
            put_value(in, out, size);
        }
    } else if (tag == HF_REPLY_STATUS || tag == HF_REPLY_ERROR || tag == HF_REPLY_BULK || tag == HF_REPLY_DOUBLE) {
        v = hf_read_slice(in);
        snprintf(out + used, size - used, "%.*s", (int)v.len, (const char *)v.ptr);
    } else {
        snprintf(out + used, size - used, "(nil)");
    }
}

static void on_answer(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct story_answer *a = (struct story_answer *)(uintptr_t)r->args[2];
    struct hf_slice flat = hf_buf_slice(&r->req.reply.buf);
    struct hf_reader in = hf_reader(flat);

    (void)s;
    (void)reply;
    a->is_done = true;
    a->answer = answer;
    if (flat.len > 0)
        put_value(&in, a->text, sizeof a->text);
}

void story_connect(struct sim *s, unsigned number, struct node *n)
{
    ck_assert(hf_sim_connect(&s->clients[number], n));
}

void story_send_at(struct sim *s, unsigned number, const char *text, enum hf_read_level level, uint64_t bound_ms,
                   struct story_answer *a)
{
    struct request *r;

    memset(a, 0, sizeof *a);
    r = hf_sim_send(s, &s->clients[number], text, level, bound_ms, on_answer);
    r->args[2] = (uintptr_t)a;
    if (strncmp(text, "HF.WAIT ", 8) == 0)
        r->args[0] = strtoull(text + 8, NULL, 10); /* what the simulator holds the answer against */
}

void story_send(struct sim *s, unsigned number, const char *text, struct story_answer *a)
{
    story_send_at(s, number, text, HF_READ_LINEARIZABLE, 0, a);
}

static bool is_answered(struct sim *s, void *data)
{
    (void)s;
    return ((struct story_answer *)data)->is_done;
}

void story_await(struct sim *s, struct story_answer *a, uint64_t within_ms)
{
    story_wait(s, is_answered, a, within_ms, "answer");
}

const char *story_ask(struct sim *s, unsigned number, const char *text)
{
    static struct story_answer a;

    story_send(s, number, text, &a);
    story_await(s, &a, ASK_MS);
    return a.text;
}

const char *story_askf(struct sim *s, unsigned number, const char *format, ...)
{
    char text[TEXT_MAX];
    va_list args;

    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    return story_ask(s, number, text);
}

void story_fill(struct sim *s, const char *name, unsigned n, uint64_t pause_ms)
{
    for (unsigned i = 0; i < n; i++) {
        char text[400];

        memset(text, 'v', sizeof text);
        text[snprintf(text, sizeof text, "SET %s%u ", name, i)] = 'v';
        text[sizeof text - 1] = 0;
        ck_assert_str_eq(story_ask(s, 0, text), "OK");
        if (pause_ms != 0)
            story_run(s, pause_ms);
    }
}

const char *story_ask_at(struct sim *s, struct node *n, const char *text)
{
    story_connect(s, VISITOR, n);
    return story_ask(s, VISITOR, text);
}

static struct {
    struct hf_member_request req;
    bool is_done;
    int rc;
    char text[320];
} asked;

static void on_operated(struct hf_member_request *req, int rc, const char *text)
{
    (void)req;
    asked.is_done = true;
    asked.rc = rc;
    snprintf(asked.text, sizeof asked.text, "%s", text);
}

static bool is_operated(struct sim *s, void *data)
{
    (void)s;
    (void)data;
    return asked.is_done;
}

int story_operate(struct sim *s, struct node *by, int op, const char *node, const char *other, const char **text)
{
    memset(&asked, 0, sizeof asked);
    asked.req.cb = on_operated;
    asked.req.op = op;
    asked.req.timeout_ms = 5000;
    snprintf(asked.req.node, sizeof asked.req.node, "%s", node);
    snprintf(asked.req.other, sizeof asked.req.other, "%s", other);
    hf_members_operate(story_member(by), &asked.req);
    story_wait(s, is_operated, NULL, 8000, "answer to an operator");
    if (text)
        *text = asked.text;
    return asked.rc;
}
