/* wire.c: parses commands, looks up their rows, and encodes replies. Runs on the connection's I/O thread if it has one,
 * and must therefore not use the connection or the node. See wire.h.
 *
 * A write begins in `decode` and ends in `encode`. docs/internals/core.md lists the files between the two.
 *
 * Input is parsed directly from the stream's buffer if nothing is left over, otherwise from `in`. Every read produces a
 * block, even if it completes no command, because the loop thread keeps the statistics and the time limits. */
#include "redis/wire.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/util.h"

#include <inttypes.h>

/* Room for records in a block, unless a single record needs more. */
#define BLOCK_BYTES (32u << 10)
/* The codec pauses after producing this many bytes of records at once. The record of a short command is many times
 * larger than its input. */
#define AHEAD_BYTES (256u << 10)
/* The input buffer of a longer command is handed over instead of being copied, unless more input than that follows. */
#define COPIED_BYTES_MAX (16u << 10)
/* A longer command needs a reservation, which includes some room for the options after a value. */
#define UNRESERVED_BYTES_MAX (256u << 10)
#define OPTIONS_BYTES        4096u
/* The block of a single command usually has room for its reply. */
#define REPLY_BYTES 256u
/* For HF_NET_OUTPUT_STORE. The send buffer of a client on Linux has up to 4 MiB. */
#define STORED_BYTES_MAX (6u << 20)

struct wire {
    struct hf_stream_codec codec;
    struct hf_env *clock;
    struct hf_counter *sent;
    struct hf_resp_limits limits;
    struct hf_resp_parser parser;
    struct hf_buf in;           /* received but not parsed; usually empty and unallocated */
    struct hf_net_block *block; /* being filled */
    size_t ahead_bytes;
    size_t reserved;     /* for the incomplete command; during a pause, only requested */
    const char *refusal; /* of that request */
    bool has_received, is_paused, is_ignoring;
    bool are_limits_current; /* for the next command: all earlier ones have run */
    struct hf_buf reply;     /* the flat reply that is being encoded in parts */
    struct hf_resp_place place;
};

static struct wire *wire_of(struct hf_stream_codec *codec)
{
    return HF_CONTAINER_OF(codec, struct wire, codec);
}

/* ---- blocks -------------------------------------------------------------------------------------- */

static struct hf_net_block *new_block(size_t cap, bool is_output)
{
    struct hf_net_block *b = hf_malloc(sizeof *b + cap);

    *b = (struct hf_net_block){.cap = cap, .is_output = is_output};
    return b;
}

static size_t aligned(size_t size)
{
    return (size + 7) & ~(size_t)7;
}

static struct hf_net_output *next_output(struct hf_net_block *b)
{
    struct hf_net_output *record = (void *)(b->records + b->at);

    if (b->at == b->len)
        return NULL;
    b->at += sizeof *record + (record->kind == HF_NET_OUTPUT_SHORT ? aligned(record->until) : 0);
    return record;
}

/* A write takes about as long as encoding this much. */
#define WRITE_BYTES 2048u

static _Atomic size_t load;

void hf_net_block_count_load(struct hf_net_block *b)
{
    b->load = WRITE_BYTES + b->message.bytes;
    atomic_fetch_add_explicit(&load, b->load, memory_order_relaxed);
}

size_t hf_net_wire_load(void)
{
    return atomic_load_explicit(&load, memory_order_relaxed);
}

void hf_net_block_free(struct hf_net_block *b)
{
    struct hf_net_output *record;

    if (b == NULL)
        return;
    while (b->is_output && (record = next_output(b)) != NULL)
        if (record->kind == HF_NET_OUTPUT_REPLY || record->kind == HF_NET_OUTPUT_RAW)
            hf_buf_free(&record->bytes);
    if (b->load != 0)
        atomic_fetch_sub_explicit(&load, b->load, memory_order_relaxed);
    hf_free(b->large.data);
    hf_free(b);
}

void hf_net_block_reuse(struct hf_net_block *b)
{
    if (b->large.data != NULL)
        hf_buf_free(&b->large);
    b->message = (struct hf_message){0};
    b->at = b->len = 0;
    b->is_output = true;
}

/* Gives the records of *b this length. */
static inline struct hf_net_block *extend(struct hf_net_block **b, size_t len)
{
    if (len > (*b)->cap) {
        (*b)->cap += len;
        *b = hf_realloc(*b, sizeof **b + (*b)->cap);
    }
    (*b)->len = len;
    return *b;
}

void hf_net_block_put(struct hf_net_block **b, const struct hf_net_output *record, size_t bytes)
{
    struct hf_net_block *to;

    if (*b == NULL)
        *b = new_block(REPLY_BYTES, true);
    to = extend(b, (*b)->len + sizeof *record);
    memcpy(to->records + to->len - sizeof *record, record, sizeof *record);
    to->message.bytes += bytes;
    to->short_at = record->kind == HF_NET_OUTPUT_SHORT ? to->len : 0;
}

static struct hf_net_output *last_short(struct hf_net_block *b)
{
    return (void *)(b->records + b->short_at - sizeof(struct hf_net_output));
}

void hf_net_block_put_short(struct hf_net_block **b, struct hf_slice reply, int protocol)
{
    struct hf_net_block *to;
    size_t at;

    if (*b == NULL || (*b)->short_at == 0 || last_short(*b)->protocol != protocol)
        hf_net_block_put(b, &(struct hf_net_output){.kind = HF_NET_OUTPUT_SHORT, .protocol = protocol}, 0);
    at = (*b)->short_at + last_short(*b)->until;
    to = extend(b, aligned(at + reply.len));
    memcpy(to->records + at, reply.ptr, reply.len);
    last_short(to)->until += reply.len;
    to->message.bytes += reply.len;
}

/* ---- input --------------------------------------------------------------------------------------- */

/* Passes the block to the loop thread, where on_message in conn.c receives it. */
static void emit_block(struct wire *w, size_t received)
{
    struct hf_net_block *b = w->block != NULL ? w->block : new_block(0, false);

    b->message.bytes = sizeof *b + b->cap + b->large.cap;
    b->is_skipping = w->parser.is_skipping;
    b->skips_line = w->parser.skips_line;
    b->received = received;
    b->received_ms = w->clock->boot_ms(w->clock);
    b->limits = w->limits;
    w->block = NULL;
    hf_codec_emit(&w->codec, &b->message);
}

/* Returns room for `size` bytes. `left` is the amount of input that follows. */
static void *reserve(struct wire *w, size_t size, size_t left)
{
    if (w->block != NULL && w->block->cap - w->block->len < size)
        emit_block(w, 0);
    if (w->block == NULL)
        w->block = new_block(size + hf_min_u64(REPLY_BYTES + 3 * left, BLOCK_BYTES), false);
    w->block->len += size;
    w->ahead_bytes += size;
    return w->block->records + w->block->len - size;
}

/* Appends a record to the block. Its words are copied, because the stream reuses its buffer before the loop thread runs
 * the command. Without is_copied, the caller hands the buffer over. */
static struct hf_net_input *add_input(struct wire *w, enum hf_net_input_kind kind, const struct hf_args *args,
                                      bool is_copied, size_t left)
{
    size_t size = sizeof(struct hf_net_input) + args->n * sizeof(struct hf_slice);
    struct hf_net_input *record;
    uint8_t *bytes;

    for (uint32_t i = 0; is_copied && i < args->n; i++)
        size += args->at[i].len;
    size = aligned(size);
    record = reserve(w, size, left);
    *record = (struct hf_net_input){.size = size, .kind = kind, .n_words = args->n};
    bytes = (uint8_t *)(record->words + args->n);
    for (uint32_t i = 0; i < args->n; i++) {
        record->words[i] = args->at[i];
        if (!is_copied)
            continue;
        if (args->at[i].len != 0)
            memcpy(bytes, args->at[i].ptr, args->at[i].len);
        record->words[i].ptr = bytes;
        bytes += args->at[i].len;
    }
    return record;
}

static void add_error(struct wire *w, enum hf_net_input_kind kind, const char *text)
{
    struct hf_slice word = hf_slice(text, strlen(text) + 1);

    (void)add_input(w, kind, &(struct hf_args){&word, 1}, true, 0);
    w->is_ignoring = kind != HF_NET_INPUT_REFUSED;
}

static void set_paused(struct wire *w, bool is_paused)
{
    w->is_paused = is_paused;
    hf_codec_pause(&w->codec, is_paused);
}

/* Stops parsing until the loop thread has run all commands so far, and replies with HF_NET_OUTPUT_CONTINUE. */
static void ask_to_continue(struct wire *w)
{
    (void)reserve(w, 0, 0);
    w->block->is_paused = true;
    set_paused(w, true);
}

/* The command at the start of the input is incomplete. The reservation grows by a fraction of what has arrived, because
 * each pause repeats the parsing. */
static void check_room(struct wire *w, struct hf_slice input)
{
    size_t bytes = w->parser.needed > input.len ? w->parser.needed : input.len;

    if (bytes <= UNRESERVED_BYTES_MAX || bytes <= w->reserved)
        return;
    if (w->refusal != NULL) {
        hf_resp_reject(&w->parser);
        add_error(w, HF_NET_INPUT_REFUSED, w->refusal);
        w->refusal = NULL;
        return;
    }
    ask_to_continue(w);
    w->block->wanted = w->reserved = bytes + input.len / 4 + OPTIONS_BYTES;
    w->block->row = hf_command_find(hf_resp_name(&w->parser, input));
}

/* Moves `in` to the block, except for the input from this offset on. */
static void hand_over(struct wire *w, size_t from)
{
    struct hf_buf *large = &w->block->large;

    *large = w->in;
    w->in = (struct hf_buf){0};
    if (from != large->len)
        hf_buf_put(&w->in, large->data + from, large->len - from);
    hf_codec_note_kept(&w->codec, w->in.len); /* or the loop thread could count the command twice */
    emit_block(w, 0);
}

/* Turns each complete command into a record, with its row of the command table. Returns the part of the input that
 * remains. If the input is `in`, that may be another buffer afterwards.
 *
 * An error is reported only if the limits are current. Otherwise an earlier command, such as AUTH, may still raise
 * them, so the codec waits for that command and parses this one again. */
static struct hf_slice parse(struct wire *w, struct hf_slice input)
{
    struct hf_resp_parser *p = &w->parser;

    w->ahead_bytes = 0;
    while (input.len != 0 && !w->is_paused && !w->is_ignoring) {
        bool may_refuse = w->are_limits_current || p->is_skipping, is_inline = input.ptr[0] != '*';
        enum hf_resp_status status;
        size_t used;

        if (w->ahead_bytes >= AHEAD_BYTES) {
            ask_to_continue(w);
            break;
        }
        status = hf_resp_parse(p, input, &used);
        w->are_limits_current = false;
        if (status == HF_RESP_MORE) {
            if (p->is_skipping)
                break;
            check_room(w, input);
            if (!p->is_skipping)
                break;
            continue;
        }
        w->reserved = 0;
        w->refusal = NULL;
        if (status == HF_RESP_ERROR && may_refuse) {
            add_error(w, p->is_skipping ? HF_NET_INPUT_REFUSED : HF_NET_INPUT_MALFORMED, p->error);
        } else if (status == HF_RESP_ERROR) {
            hf_resp_parser_free(p);
            ask_to_continue(w);
        } else {
            bool is_copied = used <= COPIED_BYTES_MAX || is_inline || w->in.len == 0 || used < input.len - used;

            input = hf_slice(input.ptr + used, input.len - used);
            if (p->args.n == 0)
                continue;
            add_input(w, is_inline ? HF_NET_INPUT_INLINE : HF_NET_INPUT_COMMAND, &p->args, is_copied,
                      is_copied ? input.len : 0)
                ->command = hf_command_resolve(&p->args, &(struct hf_reply){.discard = true});
            if (!is_copied) {
                hand_over(w, w->in.len - input.len);
                input = hf_buf_slice(&w->in);
            }
        }
    }
    return w->is_ignoring ? hf_slice(NULL, 0) : input;
}

/* While a large command arrives, the memory doubles with what has arrived but ends at what the command needs, so that
 * neither a length line alone nor the last doubling wastes memory. */
static void keep(struct wire *w, struct hf_slice bytes)
{
    struct hf_buf *in = &w->in;
    size_t len = in->len + bytes.len, most = w->reserved != 0 ? w->reserved : w->parser.needed;

    if (bytes.len == 0)
        return;
    if (len > in->cap && (most > len || w->reserved != 0)) {
        size_t cap = hf_min_u64(2 * in->cap, most);

        in->cap = cap > len ? cap : len;
        in->data = hf_realloc(in->data, in->cap);
    }
    hf_buf_put(in, bytes.ptr, bytes.len);
}

static void parse_kept(struct wire *w)
{
    struct hf_buf *in = &w->in;
    size_t left = parse(w, hf_buf_slice(in)).len;

    if (left == 0) {
        hf_buf_free(in);
    } else if (left != in->len) {
        hf_buf_consume(in, in->len - left);
        if (in->cap > 4 * BLOCK_BYTES && left < in->cap / 4 && w->parser.needed < in->cap / 4) {
            in->cap = left;
            in->data = hf_realloc(in->data, in->cap);
        }
    }
}

/* Reports the input that is still buffered, which counts in maxmemory-clients, and emits the block. */
static void finish_input(struct wire *w, size_t received)
{
    /* Large commands leave large arrays. */
    if (w->in.len == 0 && !w->parser.is_skipping && (w->parser.cap > 16 || w->parser.scratch.cap > 256))
        hf_resp_parser_free(&w->parser);
    hf_codec_note_kept(&w->codec, w->in.len != 0 ? w->in.len + w->parser.cap * 2 * sizeof(struct hf_slice) : 0);
    if (w->in.len >= STORED_BYTES_MAX)
        hf_codec_read_ahead(&w->codec, false);
    if (w->block != NULL || received != 0)
        emit_block(w, received);
}

/* The first step of every command: bytes have arrived from the client. A TLS handshake begins with 0x16 0x03. */
static void decode(struct hf_stream_codec *codec, const uint8_t *bytes, size_t n)
{
    struct wire *w = wire_of(codec);

    if (!w->has_received && n >= 2 && bytes[0] == 0x16 && bytes[1] == 3)
        add_error(w, HF_NET_INPUT_TLS, "ERR this port does not use TLS: connect without --tls");
    w->has_received = true;
    if (w->in.len == 0) {
        keep(w, parse(w, hf_slice(bytes, n)));
    } else {
        keep(w, hf_slice(bytes, n));
        parse_kept(w);
    }
    finish_input(w, n);
}

/* Applies a record that concerns the input, and parses what has arrived during the pause. */
static void control(struct wire *w, const struct hf_net_output *record)
{
    if (record->kind == HF_NET_OUTPUT_IGNORE)
        w->is_ignoring = true;
    else
        w->limits = record->limits;
    if (!w->parser.is_skipping) /* an incomplete command is parsed again with these limits */
        hf_resp_parser_free(&w->parser);
    if (record->kind != HF_NET_OUTPUT_LIMITS) {
        hf_codec_read_ahead(&w->codec, false);
        set_paused(w, false);
    }
    w->are_limits_current = record->kind == HF_NET_OUTPUT_CONTINUE;
    w->refusal = record->refusal;
    if (w->refusal != NULL)
        w->reserved = 0;
    parse_kept(w);
    w->refusal = NULL;
    w->are_limits_current = false;
    (void)reserve(w, 0, 0); /* reports the state of the parser even if no command is complete */
    finish_input(w, 0);
}

/* The client is blocked and may have gone. Its input is read but not parsed, so that the end of the stream is seen. */
static void store(struct wire *w)
{
    if (!w->is_paused)
        ask_to_continue(w);
    hf_codec_read_ahead(&w->codec, true);
    finish_input(w, 0);
}

/* ---- output -------------------------------------------------------------------------------------- */

/* Converts the flat reply, which is independent of the protocol (value/reply.h), to RESP as far as the record
 * allows. */
static void encode_part(struct wire *w, const struct hf_net_output *record, struct hf_buf *out)
{
    while (w->place.at < record->until)
        (void)hf_resp_encode_part(out, hf_buf_slice(&w->reply), record->protocol, &w->place,
                                  record->until == w->reply.len ? SIZE_MAX : record->until - w->place.at);
    if (record->until == w->reply.len)
        hf_buf_free(&w->reply);
}

static void encode_record(struct wire *w, struct hf_net_output *record, struct hf_buf *out)
{
    switch (record->kind) {
    case HF_NET_OUTPUT_REPLY:
        if (record->index != 0)
            hf_buf_printf(out, "|1\r\n$5\r\nindex\r\n:%" PRIu64 "\r\n", record->index);
        HF_ASSERT(w->reply.data == NULL);
        w->reply = record->bytes;
        w->place = (struct hf_resp_place){0};
        encode_part(w, record, out);
        break;
    case HF_NET_OUTPUT_SHORT:
        for (struct hf_resp_place place = {0}; place.at < record->until;)
            (void)hf_resp_encode_part(out, hf_slice(record + 1, record->until), record->protocol, &place, SIZE_MAX);
        break;
    case HF_NET_OUTPUT_PART:
        encode_part(w, record, out);
        break;
    case HF_NET_OUTPUT_RAW:
        hf_buf_put(out, record->bytes.data, record->bytes.len);
        hf_buf_free(&record->bytes);
        break;
    case HF_NET_OUTPUT_LIMITS:
    case HF_NET_OUTPUT_CONTINUE:
    case HF_NET_OUTPUT_IGNORE:
        control(w, record);
        break;
    case HF_NET_OUTPUT_STORE:
        store(w);
        break;
    }
}

/* The last step of every command: the stream sends `out`. request.c has already put the replies in order. */
static void encode(struct hf_stream_codec *codec, struct hf_message *first, struct hf_buf *out)
{
    struct hf_net_block *b = HF_CONTAINER_OF(first, struct hf_net_block, message);
    struct hf_net_output *record;

    HF_ASSERT(first->next == NULL && b->is_output);
    while ((record = next_output(b)) != NULL)
        encode_record(wire_of(codec), record, out);
    hf_net_block_free(b);
    hf_counter_add(wire_of(codec)->sent, out->len);
}

/* ---- life ---------------------------------------------------------------------------------------- */

static void discard(struct hf_message *m)
{
    hf_net_block_free(HF_CONTAINER_OF(m, struct hf_net_block, message));
}

static void free_wire(struct hf_stream_codec *codec)
{
    struct wire *w = wire_of(codec);

    hf_resp_parser_free(&w->parser);
    hf_buf_free(&w->in);
    hf_buf_free(&w->reply);
    hf_free(w);
}

struct hf_stream *hf_net_wire_attach(struct hf_stream *s, const struct hf_resp_limits *limits, struct hf_counter *sent,
                                     const struct hf_stream_events *events, void *data)
{
    static const struct hf_codec_ops ops = {.decode = decode, .encode = encode, .discard = discard, .free = free_wire};
    struct wire *w = hf_calloc(1, sizeof *w);

    w->clock = s->env;
    w->sent = sent;
    w->limits = *limits;
    hf_resp_parser_init(&w->parser, &w->limits);
    return hf_codec_attach(&w->codec, &ops, s, events, data);
}
