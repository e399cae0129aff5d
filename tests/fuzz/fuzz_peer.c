/* fuzz_peer.c: complete streams from another node or an impostor. Whatever it sends, however split, may at worst close
 * its own stream. The real peer runs on virtual time, and the input plays the other side of both accepted and dialed
 * streams. Invariants: no event is delivered from inside a call, `up` comes first and `down` exactly once, no message
 * exceeds its channel's limit, and nothing leaks once all streams have ended.
 *
 * The input is a byte that seeds the world (from 0x80 the node has a secret; from 0xc0 it also admits nodes without
 * it), followed by steps: u8 action (see below), u8 argument, and the step's data. */
#include "fuzz.h"

#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"
#include "peer/frame.h"
#include "peer/proof.h"
#include "sim/world.h"

#include <stdio.h>

enum step {
    OPEN,    /* a stream to the node; the argument's low bits say which of ours is meant from now on */
    CHOOSE,  /* one of ours */
    RAW,     /* argument bytes as they are */
    HELLO,   /* preface and a good hello: u8 node id, u8 target id (0x80: and a nonce), u8 cluster; argument: channel */
    FRAME,   /* argument: type. u8 flags, u8 length, bytes; number and checksums are right */
    LONG,    /* argument: type. u8 flags, u16 length: so many zeroes */
    WAIT,    /* argument * 16 ms */
    CLOSE,   /* ours */
    SEND,    /* the node sends argument * 256 bytes on the link that came up last */
    HANG_UP, /* the node closes that link */
    ADD,     /* the node takes member 2 + argument % 3 for one, at our address */
    REMOVE,  /* and no longer */
    WANT,    /* it wants a copy from that member, or no longer */
    ASK,     /* it asks to join, or no longer */
    PREFACE, /* ours says its preface */
    KEEPALIVE, /* and a keepalive, the way a dialer ends its handshake */
    PROVE,     /* ours proves that it knows the secret, with a reason of a refusal if the argument has 1 */
    STEPS
};

#define STREAMS     4u
#define MESSAGE_MAX (96u << 10)
#define CLUSTER     7u
#define SECRET      "known to both of them"
#define HERE        "n0:1"
#define THERE       "n1:1"

struct end { /* one stream, as the other side sees it */
    struct hf_stream *stream;
    uint16_t sequence;
    bool is_ours; /* opened here */
    struct hf_buf heard, hello;
};

static struct hf_sim_world *world;
static struct hf_env *there;
static struct end ends[STREAMS];
static unsigned chosen;
static struct hf_peers *peers;
static bool is_inside;
static int n_up, n_joining;
static struct hf_link *last_up;

/* ---- the other side ------------------------------------------------------------------------------ */

static void on_data(struct hf_stream *s, const uint8_t *bytes, size_t n)
{
    struct end *e = s->data;

    HF_ASSERT(n > 0);
    if (e != NULL && e->heard.len < 2 * HF_HELLO_BYTES_MAX)
        hf_buf_put(&e->heard, bytes, n);
}

static void on_close(struct hf_stream *s, int rc)
{
    struct end *e = s->data;

    (void)rc;
    if (e != NULL && e->stream == s)
        e->stream = NULL;
}

static const struct hf_stream_events end_events = {.on_data = on_data, .on_close = on_close};

static void close_end(struct end *e)
{
    struct hf_stream *s = e->stream;

    e->heard.len = e->hello.len = 0;
    if (s == NULL)
        return;
    e->stream = NULL;
    s->data = NULL;
    hf_stream_close(s, true);
}

static void take_end(struct hf_stream *s, bool is_ours)
{
    struct end *e = &ends[chosen];

    close_end(e);
    s->events = &end_events;
    s->data = e;
    e->stream = s;
    e->sequence = 0;
    e->is_ours = is_ours;
}

static void on_accept(void *data, struct hf_stream *s)
{
    (void)data;
    chosen = (chosen + 1) % STREAMS;
    take_end(s, false);
}

static void say(const void *bytes, size_t n)
{
    if (ends[chosen].stream != NULL && n != 0)
        (void)hf_stream_write(ends[chosen].stream, bytes, n);
}

static void say_buf(struct hf_buf *b)
{
    say(b->data, b->len);
    hf_buf_free(b);
}

static void say_frame(uint8_t type, uint8_t flags, struct hf_slice payload)
{
    struct hf_buf b = {0};

    hf_frame_put(&b, type, flags, ends[chosen].sequence++, &payload, 1);
    say_buf(&b);
}

static void say_preface(void)
{
    struct hf_buf b = {0};

    hf_frame_put_preface(&b);
    say_buf(&b);
}

static void say_hello(uint8_t channel, struct hf_reader *in)
{
    struct hf_hello h = {
        .protocol_min = 1, .protocol_max = HF_PEER_PROTOCOL_MAX, .channel = channel % HF_CHANNELS, .store_id = 900};
    struct hf_buf b = {0};

    h.node_id = hf_read_u8(in);
    h.target_id = hf_read_u8(in);
    h.has_secret = h.target_id >= 0x80;
    h.target_id &= 0x7f;
    memset(h.cluster_id, hf_read_u8(in), sizeof(h.cluster_id));
    h.is_formed = (channel & 0x80) != 0;
    snprintf(h.address, sizeof(h.address), "%s", THERE);
    hf_hello_put(&b, &h);
    say_preface();
    say_frame(HF_FRAME_HELLO, 0, hf_buf_slice(&b));
    ends[chosen].hello.len = 0;
    hf_buf_put(&ends[chosen].hello, b.data, b.len);
    hf_buf_free(&b);
}

static void say_proof(struct hf_slice text)
{
    const struct end *e = &ends[chosen];
    size_t at = HF_PREFACE_BYTES + HF_FRAME_HEADER_BYTES;
    struct hf_buf hellos = {0}, payload = {0};
    struct hf_slice theirs;
    uint8_t proof[HF_PROOF_BYTES];

    if (e->heard.len < at || hf_load_u32(e->heard.data + HF_PREFACE_BYTES) > e->heard.len - at)
        return;
    theirs = hf_slice(e->heard.data + at, hf_load_u32(e->heard.data + HF_PREFACE_BYTES));
    hf_buf_put_slice(&hellos, e->is_ours ? hf_buf_slice(&e->hello) : theirs);
    hf_buf_put_slice(&hellos, e->is_ours ? theirs : hf_buf_slice(&e->hello));
    hf_proof_make(SECRET, e->is_ours ? HF_PROOF_OF_DIALER : HF_PROOF_OF_LISTENER, hf_buf_slice(&hellos), text, proof);
    hf_buf_put(&payload, proof, sizeof(proof));
    hf_buf_put(&payload, text.ptr, text.len);
    say_frame(HF_FRAME_PROOF, 0, hf_buf_slice(&payload));
    hf_buf_free(&hellos);
    hf_buf_free(&payload);
}

/* ---- the node's owner ---------------------------------------------------------------------------- */

static bool on_hello(void *data, const struct hf_hello *theirs, bool is_dialed, char *why, size_t why_size)
{
    (void)data;
    (void)is_dialed;
    HF_ASSERT(!is_inside);
    HF_ASSERT(strlen(theirs->address) < sizeof(theirs->address));
    if (theirs->cluster_id[0] == CLUSTER || theirs->channel == HF_CHANNEL_JOIN)
        return true;
    snprintf(why, why_size, "another cluster: %u", theirs->cluster_id[0]);
    return false;
}

static void on_refused(void *data, uint64_t node_id, const char *why)
{
    (void)data;
    (void)node_id;
    HF_ASSERT(!is_inside);
    HF_ASSERT(strlen(why) <= HF_REFUSE_BYTES_MAX);
}

static void on_link_up(void *data, struct hf_link *link)
{
    HF_ASSERT(!is_inside);
    HF_ASSERT(hf_link_data(link) == NULL);
    hf_link_set_data(link, data);
    n_up++;
    last_up = link;
    if (hf_link_channel(link) == HF_CHANNEL_JOIN && !hf_link_is_dialed(link)) {
        n_joining++;
        HF_ASSERT(n_joining <= (int)HF_PEER_JOIN_LINKS_MAX);
    } else {
        HF_ASSERT(hf_link_node_id(link) != 0);
    }
}

static void on_link_down(void *data, struct hf_link *link)
{
    HF_ASSERT(!is_inside);
    HF_ASSERT(hf_link_data(link) == data);
    hf_link_set_data(link, NULL);
    n_up--;
    if (hf_link_channel(link) == HF_CHANNEL_JOIN && !hf_link_is_dialed(link))
        n_joining--;
    if (last_up == link)
        last_up = NULL;
}

static void on_message(void *data, struct hf_link *link, uint8_t type, struct hf_slice payload)
{
    HF_ASSERT(!is_inside);
    HF_ASSERT(hf_link_data(link) == data);
    HF_ASSERT(type <= HF_PEER_TYPE_MAX);
    HF_ASSERT(payload.len <= (hf_link_channel(link) == HF_CHANNEL_JOIN ? HF_PEER_JOIN_MESSAGE_BYTES_MAX : MESSAGE_MAX));
    /* Every byte is looked at, so that the sanitizer sees those that are not there. */
    HF_ASSERT(hf_crc32c(0, payload.ptr, payload.len) == hf_crc32c(0, payload.ptr, payload.len));
}

static void on_progress(void *data, struct hf_link *link)
{
    HF_ASSERT(!is_inside);
    HF_ASSERT(hf_link_data(link) == data);
}

static void send_from_here(uint8_t size)
{
    uint8_t *bytes = hf_calloc(1, (size_t)size * 256 + 1);
    struct hf_slice part = hf_slice(bytes, (size_t)size * 256);

    if (last_up != NULL)
        (void)!hf_link_send(last_up, size % 16, (size & 1) != 0, &part, 1);
    hf_free(bytes);
}

/* ---- the input ----------------------------------------------------------------------------------- */

static void wait_ms(uint64_t ms)
{
    is_inside = false;
    hf_sim_world_run_until(world, hf_sim_world_now_ms(world) + ms);
    is_inside = true;
}

static void open_end(void)
{
    struct hf_stream *s;

    if (there->connect(there, HERE, 500, &end_events, NULL, &s) == 0)
        take_end(s, true);
}

static void say_zeroes(uint8_t type, struct hf_reader *in)
{
    uint8_t flags = hf_read_u8(in);
    size_t n = hf_read_u16(in);
    uint8_t *zeroes = hf_calloc(1, n + 1);

    say_frame(type, flags, hf_slice(zeroes, n));
    hf_free(zeroes);
}

static void say_short(uint8_t type, struct hf_reader *in)
{
    uint8_t flags = hf_read_u8(in);
    size_t n = hf_read_u8(in);

    say_frame(type, flags, hf_read_bytes(in, n < hf_reader_left(in) ? n : hf_reader_left(in)));
}

static void take_step(struct hf_reader *in)
{
    enum step what = hf_read_u8(in) % STEPS;
    uint8_t argument = hf_read_u8(in);
    uint64_t member = 2 + argument % 3;
    struct hf_slice raw;

    switch (what) {
    case OPEN:
        chosen = argument % STREAMS;
        open_end();
        break;
    case CHOOSE:
        chosen = argument % STREAMS;
        break;
    case RAW:
        raw = hf_read_bytes(in, argument < hf_reader_left(in) ? argument : hf_reader_left(in));
        say(raw.ptr, raw.len);
        break;
    case HELLO:
        say_hello(argument, in);
        break;
    case FRAME:
        say_short(argument, in);
        break;
    case LONG:
        say_zeroes(argument, in);
        break;
    case WAIT:
        wait_ms(argument * 16u);
        break;
    case CLOSE:
        close_end(&ends[chosen]);
        break;
    case SEND:
        send_from_here(argument);
        break;
    case HANG_UP:
        if (last_up != NULL)
            hf_link_close(last_up);
        break;
    case ADD:
        hf_peers_add(peers, member, THERE);
        break;
    case REMOVE:
        hf_peers_remove(peers, member);
        break;
    case WANT:
        hf_peers_want_state(peers, member, (argument & 0x80) != 0);
        break;
    case ASK:
        hf_peers_dial_join(peers, (argument & 0x80) != 0 ? THERE : NULL);
        break;
    case PREFACE:
        say_preface();
        break;
    case KEEPALIVE:
        say_frame(HF_FRAME_KEEPALIVE, 0, hf_slice(NULL, 0));
        break;
    case PROVE:
        say_proof((argument & 1) != 0 ? hf_slice_str("no room") : hf_slice(NULL, 0));
        break;
    case STEPS:
        break;
    }
    if ((argument & 0x40) != 0)
        wait_ms(20);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct hf_listener_events listener_events = {.on_accept = on_accept};
    struct hf_peers_events events = {ends, on_hello, on_refused, on_link_up, on_link_down, on_message, on_progress};
    struct hf_peers_config config = {.listen_address = HERE, .message_bytes_max = MESSAGE_MAX, .strangers_max = 3};
    struct hf_reader in = hf_reader(hf_slice(data, size));
    struct hf_stats *stats = hf_stats_new();
    struct hf_listener *listener;
    struct hf_sim_node *nodes[2];
    uint8_t seed;

    hf_log_silence(true);
    seed = hf_read_u8(&in);
    world = hf_sim_world_new(seed);
    if (seed >= 0x80)
        config.secrets.known[0] = SECRET;
    config.secrets.is_optional = seed >= 0xc0;
    for (unsigned i = 0; i < 2; i++)
        nodes[i] = hf_sim_node_new(world, i);
    there = hf_sim_node_env(nodes[1]);
    memset(ends, 0, sizeof(ends));
    chosen = 0;
    n_up = n_joining = 0;
    last_up = NULL;
    config.self.node_id = 1;
    config.self.store_id = 100;
    memset(config.self.cluster_id, CLUSTER, sizeof(config.self.cluster_id));
    is_inside = true;
    HF_ASSERT(there->listen(there, THERE, &listener_events, NULL, &listener) == 0);
    HF_ASSERT(hf_peers_open(hf_sim_node_env(nodes[0]), &config, &events, stats, &peers) == 0);
    while (!in.failed && hf_reader_left(&in) != 0)
        take_step(&in);
    /* Nobody wants anything any more. */
    for (uint64_t member = 2; member < 5; member++)
        hf_peers_remove(peers, member);
    hf_peers_dial_join(peers, NULL);
    for (unsigned i = 0; i < STREAMS; i++) {
        close_end(&ends[i]);
        hf_buf_free(&ends[i].heard);
        hf_buf_free(&ends[i].hello);
    }
    wait_ms(10000);
    HF_ASSERT(n_up == 0);
    HF_ASSERT(n_joining == 0);
    hf_peers_close(peers);
    there->listener_close(there, listener);
    hf_sim_world_run_until(world, hf_sim_world_now_ms(world) + 10000);
    hf_stats_free(stats);
    for (unsigned i = 0; i < 2; i++)
        hf_sim_node_free(nodes[i]);
    hf_sim_world_free(world);
    return 0;
}
