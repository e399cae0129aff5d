/* fuzz_proxy.c: the records of forwarded commands and their replies. Two proxies communicate over links whose data the
 * input delivers, modifies and interrupts. Each call must complete exactly once, each opened remote client must be
 * closed, and no node may reply on behalf of another.
 *
 * The input is a sequence of steps: u8 action, u8 argument, and the step's data. */
#include "fuzz.h"

#include "doubles.h"

#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"
#include "proxy/proxy.h"
#include "resp/resp.h"

enum step {
    CALL,     /* the caller sends a command of client argument % 8: u8 length and so many bytes as its word */
    CARRY,    /* what is on its way arrives and is answered later */
    ANSWER,   /* the oldest command that waits gets an answer */
    REFUSE,   /* or is refused */
    TO_SERVE, /* a record reaches the server: argument is its kind, then u8 length and bytes; its length is right */
    TO_CALL,  /* a record reaches the caller */
    RAW,      /* a message reaches the server: u8 length and bytes */
    RAW_BACK, /* a message reaches the caller */
    BREAK,    /* the link breaks, and is there again */
    END,      /* client argument % 8 is gone */
    PASS,     /* argument * 4 ms */
    BUSY,     /* the link takes nothing, or does again */
    STEPS
};

#define WAITING_MAX 256u
#define CALLS_MAX   256u

static const struct hf_resp_limits limits = {
    .bulk_bytes_max = 1 << 16, .query_bytes_max = 1 << 17, .args_max = 64, .inline_bytes_max = 1024};

struct remote_state {
    struct remote_state *next;
    struct hf_proxy_remote *remote;
};
struct waiting { /* a command without its answer */
    struct remote_state *of;
    uint64_t sequence;
};
struct call {
    struct hf_proxy_call call;
    bool is_out;
    uint64_t client;
};

static struct test_env te;
static struct hf_proxy *caller, *server;
static struct hf_link near, far;
static struct waiting waiting[WAITING_MAX];
static uint32_t n_waiting;
static struct call calls[CALLS_MAX];
static int n_open;

static void *open_remote(void *data, struct hf_proxy_remote *remote)
{
    struct remote_state *r = hf_calloc(1, sizeof(*r));

    (void)data;
    r->remote = remote;
    n_open++;
    return r;
}

static void take_command(void *state, uint64_t sequence, uint64_t term, const struct hf_request *request,
                         const struct hf_args *args)
{
    struct remote_state *r = state;
    uint32_t sum = hf_crc32c(0, request->user.ptr, request->user.len);

    (void)term;
    HF_ASSERT(args->n > 0);
    sum = hf_crc32c(sum, request->carrier.user.ptr, request->carrier.user.len);
    if (request->wait)
        sum = hf_crc32c(sum, request->wait->known.ptr, request->wait->known.len);
    for (uint32_t i = 0; i < args->n; i++)
        sum = hf_crc32c(sum, args->at[i].ptr, args->at[i].len);
    if (n_waiting == WAITING_MAX || sum % 4 == 3) {
        hf_proxy_refuse(r->remote, sequence);
        return;
    }
    waiting[n_waiting++] = (struct waiting){r, sequence};
}

static void take_ask(void *state, uint64_t sequence, const struct hf_request *request, const struct hf_args *args)
{
    take_command(state, sequence, 0, request, args);
}

static void take_leave(void *state)
{
    HF_ASSERT(state != NULL);
}

static void take_tell(void *state, uint64_t node, struct hf_slice bytes)
{
    HF_ASSERT(state != NULL && node != 0);
    (void)hf_crc32c(0, bytes.ptr, bytes.len);
}

static void close_remote(void *state)
{
    uint32_t kept = 0;

    for (uint32_t i = 0; i < n_waiting; i++)
        if (waiting[i].of != state)
            waiting[kept++] = waiting[i];
    n_waiting = kept;
    n_open--;
    hf_free(state);
}

static void answer(bool is_refused)
{
    struct hf_reply reply = {0};
    struct waiting w = waiting[0];

    if (n_waiting == 0)
        return;
    n_waiting--;
    memmove(waiting, waiting + 1, n_waiting * sizeof(waiting[0]));
    hf_reply_status(&reply, "OK");
    if (is_refused)
        hf_proxy_refuse(w.of->remote, w.sequence);
    else
        hf_proxy_answer(w.of->remote, w.sequence, w.sequence, &reply.buf);
    hf_reply_free(&reply);
}

static void on_outcome(struct hf_proxy_call *call, enum hf_proxy_fate outcome, struct hf_slice reply)
{
    struct call *c = call->data;

    HF_ASSERT(c->is_out);
    HF_ASSERT((outcome == HF_PROXY_ANSWERED) == (reply.len != 0));
    HF_ASSERT(outcome != HF_PROXY_ANSWERED || hf_reply_is_valid(reply));
    c->is_out = false;
}

static void send_call(uint8_t argument, struct hf_reader *in)
{
    size_t n = hf_read_u8(in);
    struct hf_slice words[2] = {hf_slice_str("echo"),
                                hf_read_bytes(in, n < hf_reader_left(in) ? n : hf_reader_left(in))};
    struct hf_args args = {words, 2};
    struct hf_wait_header wait = {.seq = argument};
    struct hf_request request = {.carrier = {.database = argument & 16 ? 3 : 0, .user = words[1]},
                                 .user = words[1],
                                 .trace = argument & 32,
                                 .wait = argument & 64 ? &wait : NULL};
    struct call *c = NULL;

    for (uint32_t i = 0; i < CALLS_MAX && c == NULL; i++)
        if (!calls[i].is_out)
            c = &calls[i];
    if (c == NULL)
        return;
    *c = (struct call){.client = argument % 8 + 1, .is_out = true};
    c->call.data = c;
    c->call.cb = on_outcome;
    c->call.request = argument & 128 ? &request : NULL;
    c->call.wants_index = (argument & 8) != 0;
    if (hf_proxy_send(caller, &near, c->client, 7, &args, &c->call) != 0)
        c->is_out = false;
}

static void carry_one_way(struct hf_proxy *p, struct hf_link *l)
{
    struct test_message *m;

    while ((m = test_link_take(l)) != NULL) {
        hf_proxy_on_message(p, l, m->type, hf_slice(m->bytes, m->len));
        hf_free(m);
    }
}

static void carry(void)
{
    test_env_turn(&te);
    carry_one_way(server, &far);
    test_env_turn(&te);
    carry_one_way(caller, &near);
    test_env_turn(&te);
}

static void inject(struct hf_proxy *p, struct hf_link *l, bool is_record, uint8_t kind, struct hf_reader *in)
{
    struct hf_buf b = {0};
    size_t n = hf_read_u8(in);
    struct hf_slice body = hf_read_bytes(in, n < hf_reader_left(in) ? n : hf_reader_left(in));
    uint8_t *exact;

    if (is_record) {
        hf_buf_put_u32(&b, (uint32_t)body.len + 1);
        hf_buf_put_u8(&b, kind);
    }
    hf_buf_put(&b, body.ptr, body.len);
    exact = hf_malloc(b.len + 1);
    if (b.len != 0)
        memcpy(exact, b.data, b.len);
    hf_proxy_on_message(p, l, is_record ? 1 : kind % 4, hf_slice(exact, b.len));
    hf_free(exact);
    hf_buf_free(&b);
}

static void drop_messages(struct hf_link *l)
{
    struct test_message *m;

    while ((m = test_link_take(l)) != NULL)
        hf_free(m);
}

static void break_link(void)
{
    near.is_closed = far.is_closed = true;
    hf_proxy_on_link_down(caller, &near);
    hf_proxy_on_link_down(server, &far);
    for (uint32_t i = 0; i < CALLS_MAX; i++)
        HF_ASSERT(!calls[i].is_out);
    HF_ASSERT(n_open == 0);
    drop_messages(&near);
    drop_messages(&far);
    near.is_closed = far.is_closed = near.is_busy = far.is_busy = false;
    hf_proxy_on_link_up(caller, &near);
    hf_proxy_on_link_up(server, &far);
}

static void end_client(uint64_t client)
{
    for (uint32_t i = 0; i < CALLS_MAX; i++)
        if (calls[i].is_out && calls[i].client == client)
            return;
    hf_proxy_end(caller, &near, client);
}

static void take_step(struct hf_reader *in)
{
    enum step what = hf_read_u8(in) % STEPS;
    uint8_t argument = hf_read_u8(in);

    switch (what) {
    case CALL:
        send_call(argument, in);
        break;
    case CARRY:
        carry();
        break;
    case ANSWER:
    case REFUSE:
        answer(what == REFUSE);
        break;
    case TO_SERVE:
    case RAW:
        inject(server, &far, what == TO_SERVE, argument, in);
        break;
    case TO_CALL:
    case RAW_BACK:
        inject(caller, &near, what == TO_CALL, argument, in);
        break;
    case BREAK:
        break_link();
        break;
    case END:
        end_client(argument % 8 + 1);
        break;
    case PASS:
        test_env_pass(&te, argument * 4u);
        break;
    case BUSY:
        near.is_busy = (argument & 1) != 0;
        far.is_busy = (argument & 2) != 0;
        break;
    case STEPS:
        break;
    }
    /* Who talks nonsense was cut off. */
    if (near.is_closed || far.is_closed)
        break_link();
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct hf_proxy_handler handler = {.open = open_remote,
                                                    .command = take_command,
                                                    .ask = take_ask,
                                                    .leave = take_leave,
                                                    .tell = take_tell,
                                                    .close = close_remote};
    struct hf_reader in = hf_reader(hf_slice(data, size));
    struct hf_stats *stats = hf_stats_new();

    hf_log_silence(true);
    test_env_init(&te);
    n_waiting = 0;
    n_open = 0;
    memset(calls, 0, sizeof(calls));
    HF_ASSERT(hf_proxy_open(&te.env, &limits, stats, &caller) == 0);
    HF_ASSERT(hf_proxy_open(&te.env, &limits, stats, &server) == 0);
    hf_proxy_set_handler(server, &handler);
    test_link_pair(&near, 1, &far, 2);
    hf_proxy_on_link_up(caller, &near);
    hf_proxy_on_link_up(server, &far);
    while (!in.failed && hf_reader_left(&in) != 0)
        take_step(&in);
    carry();
    hf_proxy_close(caller);
    hf_proxy_close(server);
    for (uint32_t i = 0; i < CALLS_MAX; i++)
        HF_ASSERT(!calls[i].is_out);
    HF_ASSERT(n_open == 0);
    test_link_free(&near);
    test_link_free(&far);
    hf_stats_free(stats);
    test_env_free(&te);
    return 0;
}
