/* fuzz_command.c: client commands and internal commands on their real path (resolve, then plan, entry and apply, or
 * read), on a model of the store. Apply must consume every byte of what plan accepts, each command must have one valid
 * reply, and two more stores that apply the same entries must reach the same state.
 *
 * The input is a pipeline of RESP commands, inline or not, as received on a connection. */
#include "fuzz.h"

#include "harness.h"

#include "base/assert.h"
#include "base/log.h"
#include "base/util.h"
#include "command/args.h"
#include "resp/resp.h"

#define COMMANDS_MAX 200u
#define STEP_MS      7
#define OFFSET_MAX   100000 /* in a string: bytes, bits or fields */

static bool is_one_value(struct hf_slice reply)
{
    return reply.len == 0 || hf_reply_is_valid(reply);
}

/* Behind EXEC net runs what needs no state, and it answers SUBSCRIBE once for each channel; the harness does not. */
static bool is_for_net(const struct harness *h, const struct hf_args *args)
{
    struct hf_reply err = {0};
    const struct hf_command *cmd = hf_command_resolve(args, &err);

    hf_reply_free(&err);
    if (cmd == NULL || !(cmd->flags & HF_CMD_LOCAL))
        return false;
    if (cmd->flags & HF_CMD_FRAMING && cmd->flags & HF_CMD_SUBSCRIBED && cmd->special == HF_SPECIAL_NONE)
        return true;
    return h->is_in_multi &&
           (cmd->special == HF_SPECIAL_NONE || cmd->special == HF_SPECIAL_SELECT || cmd->special == HF_SPECIAL_IMPORT);
}

static bool is_far_offset(struct hf_slice word)
{
    size_t skip = word.len != 0 && word.ptr[0] == '#';
    int64_t n;

    return hf_parse_int64(hf_slice(word.ptr + skip, word.len - skip), &n) && n > OFFSET_MAX &&
           (uint64_t)n < 8 * HF_STRING_BYTES_MAX;
}

/* The model keeps every byte of a string, also zeros that nobody wrote: a short command could take it minutes and
 * gigabytes. Such a command may stand inside another one. */
static bool may_write_far(const struct hf_args *args)
{
    bool writes_at = false;

    for (uint32_t i = 0; i < args->n; i++) {
        if (writes_at && is_far_offset(args->at[i]))
            return true;
        writes_at = writes_at || hf_arg_is(args, i, "setrange") || hf_arg_is(args, i, "setbit") ||
                    hf_arg_is(args, i, "bitfield");
    }
    return false;
}

/* The model has only the root realm. */
static bool needs_realms(const struct hf_args *args)
{
    return hf_arg_is(args, 0, "hf.tenant");
}

static void run(struct harness *h, const struct hf_args *args)
{
    struct hf_buf wire = {0};
    struct hf_slice reply;

    if (is_for_net(h, args) || may_write_far(args) || needs_realms(args))
        return;
    reply = harness_run(h, args);
    HF_ASSERT(is_one_value(reply));
    for (int protocol = 2; protocol <= 3 && reply.len != 0; protocol++)
        hf_resp_encode(&wire, reply, protocol);
    hf_buf_free(&wire);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct hf_resp_limits limits = {
        .bulk_bytes_max = 4096, .query_bytes_max = 16384, .args_max = 256, .inline_bytes_max = 4096};
    struct hf_slice left = hf_slice(data, size);
    struct hf_resp_parser parser;
    static struct harness h;
    size_t consumed;

    hf_log_silence(true);
    harness_open(&h);
    hf_resp_parser_init(&parser, &limits);
    for (uint32_t n = 0; n < COMMANDS_MAX && hf_resp_parse(&parser, left, &consumed) == HF_RESP_COMMAND; n++) {
        if (parser.args.n != 0)
            run(&h, &parser.args);
        left = hf_slice(left.ptr + consumed, left.len - consumed);
        h.clock_ms += STEP_MS;
    }
    hf_resp_parser_free(&parser);
    harness_check_replay(&h);
    harness_close(&h);
    return 0;
}
