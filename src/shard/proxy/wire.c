/* wire.c: see wire.h. */
#include "proxy/wire.h"

#include "base/util.h"
#include "command/status.h"
#include "map/map.h"

#include <string.h>

#define WORD_TRACE   "_trace"
#define WORD_AS      "_as"
#define WORD_SHARDS  "_shards"
#define WORD_ASK     "_node"
#define WORD_LEAVE   "_leave"
#define WORD_ABANDON "_abandon"
#define WORD_TELL    "_tell"
#define WORD_FENCE   "_fence"
#define WORD_INQUIRY "_marks"

#define TRACE_BITS 56u

static void put_number(struct hf_buf *out, uint64_t n)
{
    char text[24];

    hf_buf_put_slice(out, hf_slice(text, hf_format_int64(text, (int64_t)n)));
}

/* Writes `name` and reserves the length of the next word. Returns the position for end_pair. */
static size_t begin_pair(struct hf_buf *out, const char *name)
{
    hf_buf_put_slice(out, hf_slice_str(name));
    hf_buf_put_u32(out, 0);
    return out->len;
}

static void end_pair(struct hf_buf *out, size_t start)
{
    hf_store_u32(out->data + start - 4, (uint32_t)(out->len - start));
}

static uint32_t put_request(struct hf_buf *out, const struct hf_request *r, bool is_write)
{
    uint32_t n = 0;
    size_t start;

    if (r->trace != 0) {
        hf_buf_put_slice(out, hf_slice_str(WORD_TRACE));
        put_number(out, r->trace);
        n += 2;
    }
    if (r->user.len != 0) {
        hf_buf_put_slice(out, hf_slice_str(WORD_AS));
        hf_buf_put_slice(out, r->user);
        put_number(out, r->user_index);
        n += 3;
    }
    if (r->n_shards != 0) {
        hf_buf_put_slice(out, hf_slice_str(WORD_SHARDS));
        put_number(out, r->n_shards);
        n += 2;
    }
    if (r->wait) {
        start = begin_pair(out, HF_COMMAND_WAIT);
        hf_wait_header_put(out, r->wait);
        end_pair(out, start);
        n += 2;
    }
    if (hf_carrier_is_needed(&r->carrier)) {
        size_t len;

        start = begin_pair(out, is_write ? HF_COMMAND_IN : HF_COMMAND_IN_READ);
        len = hf_carrier_print(&r->carrier, hf_buf_reserve(out, HF_CARRIER_BYTES + r->carrier.user.len));
        out->len += len;
        end_pair(out, start);
        n += 2;
    }
    return n;
}

uint32_t hf_wire_put_prefix(struct hf_buf *out, enum hf_wire_kind kind, const struct hf_request *request, bool is_write)
{
    static const char *const words[] = {[HF_WIRE_ASK] = WORD_ASK,         [HF_WIRE_LEAVE] = WORD_LEAVE,
                                        [HF_WIRE_ABANDON] = WORD_ABANDON, [HF_WIRE_TELL] = WORD_TELL,
                                        [HF_WIRE_FENCE] = WORD_FENCE,     [HF_WIRE_INQUIRY] = WORD_INQUIRY};
    uint32_t n;

    out->len = 0;
    n = request ? put_request(out, request, is_write) : 0;
    if (kind == HF_WIRE_COMMAND)
        return n;
    hf_buf_put_slice(out, hf_slice_str(words[kind]));
    return n + 1;
}

/* Reports whether the words begin with this group of n, and more follow. */
static bool begins(const struct hf_args *args, const char *name, uint32_t n)
{
    return args->n > n && hf_slice_is(args->at[0], name);
}

static void skip(struct hf_args *args, uint32_t n)
{
    args->at += n;
    args->n -= n;
}

enum hf_wire_kind hf_wire_take_prefix(struct hf_args *args, struct hf_request *request, struct hf_wait_header *wait)
{
    int64_t n;

    *request = (struct hf_request){0};
    if (begins(args, WORD_LEAVE, 0))
        return HF_WIRE_LEAVE;
    if (args->n == 1 && begins(args, WORD_ABANDON, 0))
        return HF_WIRE_ABANDON;
    if (begins(args, WORD_TELL, 1) && args->n == 2) {
        skip(args, 1);
        return HF_WIRE_TELL;
    }
    if (args->n == 2 && begins(args, WORD_FENCE, 1) && args->at[1].len == sizeof(uint64_t)) {
        skip(args, 1);
        return HF_WIRE_FENCE;
    }
    if (args->n == 2 && begins(args, WORD_INQUIRY, 1) && args->at[1].len == sizeof(uint64_t)) {
        skip(args, 1);
        return HF_WIRE_INQUIRY;
    }
    if (begins(args, WORD_TRACE, 2) && hf_parse_int64(args->at[1], &n) && n > 0 && n >> TRACE_BITS == 0) {
        request->trace = (uint64_t)n;
        skip(args, 2);
    }
    if (begins(args, WORD_AS, 3) && hf_parse_int64(args->at[2], &n)) {
        request->user = args->at[1];
        request->user_index = (uint64_t)n;
        skip(args, 3);
    }
    if (begins(args, WORD_ASK, 1)) {
        skip(args, 1);
        return HF_WIRE_ASK;
    }
    if (begins(args, WORD_SHARDS, 2) && hf_parse_int64(args->at[1], &n) && n > 0 && n <= HF_SHARDS_MAX) {
        request->n_shards = (uint32_t)n;
        skip(args, 2);
    }
    if (begins(args, HF_COMMAND_WAIT, 2)) { /* with a malformed header the command does not block */
        request->wait = hf_wait_header_read(args->at[1], wait) ? wait : NULL;
        skip(args, 2);
    }
    if ((begins(args, HF_COMMAND_IN, 2) || begins(args, HF_COMMAND_IN_READ, 2)) &&
        hf_carrier_parse(args->at[1], &request->carrier))
        skip(args, 2);
    return HF_WIRE_COMMAND;
}

enum hf_outcome hf_wire_outcome(struct hf_slice reply)
{
    static const struct {
        const char *start;
        enum hf_outcome outcome;
    } errors[] = {
        {"UNKNOWN ", HF_OUTCOME_UNKNOWN},
        {"NOLEADER ", HF_OUTCOME_NO_LEADER},
        {HF_ERR_LOADING, HF_OUTCOME_NO_LEADER},
        {"MISROUTED ", HF_OUTCOME_MISROUTED},
        {"NOSPACE ", HF_OUTCOME_NO_SPACE},
        {"OVERLOADED ", HF_OUTCOME_OVERLOADED},
        {"REVERTED ", HF_OUTCOME_OVERLOADED},
        {"NOPERM ", HF_OUTCOME_DENIED},
        {"ERR the command is too large ", HF_OUTCOME_TOO_LARGE},
        {"ERR the command was not executed: it needs feature level ", HF_OUTCOME_NEEDS_LEVEL},
    };
    struct hf_reader in = hf_reader(reply);
    struct hf_slice text;

    if (hf_read_u8(&in) != HF_REPLY_ERROR)
        return HF_OUTCOME_REPLIED;
    text = hf_read_slice(&in);
    for (size_t i = 0; i < sizeof errors / sizeof errors[0]; i++) {
        size_t n = strlen(errors[i].start);

        if (text.len >= n && memcmp(text.ptr, errors[i].start, n) == 0)
            return errors[i].outcome;
    }
    return HF_OUTCOME_REPLIED;
}
