/* bulk.c: `holdfast cli --pipe` and `--scan`. See cli.h. */
#include "base/json.h"
#include "base/mem.h"
#include "base/text.h"
#include "resp/resp.h"
#include "tool/cli.h"
#include "tool/tenants.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <unistd.h>

/* So much is collected before it is sent; no more is read while the server does not take it. */
#define CHUNK_BYTES (1u << 16)
#define MARK_BYTES  20u /* of the last answer, as redis-cli has it */

/* ---- commands without a pause ------------------------------------------------------------------------------ */

struct stream {
    struct hf_tool *tool;
    struct hf_buf out; /* for the server; `sent` of it is gone */
    size_t sent;
    uint64_t n_replies, n_errors;
    char mark[MARK_BYTES]; /* what the last command echoes */
    bool is_marked;        /* it was sent */
    bool is_done;          /* it came back */
};

static void count_reply(struct stream *s, redisReply *reply)
{
    if (reply->type == REDIS_REPLY_ERROR) {
        fprintf(stderr, "%s\n", reply->str);
        s->n_errors++;
    }
    if (s->is_marked && reply->type == REDIS_REPLY_STRING && reply->len == MARK_BYTES &&
        memcmp(reply->str, s->mark, MARK_BYTES) == 0)
        s->is_done = true;
    else
        s->n_replies++;
    freeReplyObject(reply);
}

static bool read_replies(struct stream *s)
{
    redisContext *link = s->tool->link;
    bool is_open = redisBufferRead(link) == REDIS_OK;
    void *reply;

    /* What came before the end counts. */
    while (redisReaderGetReply(link->reader, &reply) == REDIS_OK && reply)
        count_reply(s, reply);
    return is_open;
}

/* Sends until no more than `left` bytes wait, and reads what comes meanwhile; with is_marked, until the last answer is
 * there. False: the connection broke, or nothing moved for so long (0 = no limit), said on stderr. */
static bool move(struct stream *s, size_t left, uint64_t timeout_ms)
{
    redisContext *link = s->tool->link;

    while (s->out.len - s->sent > left || (s->is_marked && !s->is_done)) {
        struct pollfd poller = {.fd = link->fd, .events = POLLIN};
        int n;

        if (s->out.len > s->sent)
            poller.events |= POLLOUT;
        n = poll(&poller, 1, timeout_ms && timeout_ms < INT_MAX ? (int)timeout_ms : -1);
        if (n < 0 && errno == EINTR)
            continue;
        if (n <= 0)
            return hf_tool_fail(false, "no answer from %s for %" PRIu64 " seconds", s->tool->link_server,
                                timeout_ms / 1000);
        if ((poller.revents & ~POLLOUT) && !read_replies(s) && !s->is_done)
            return hf_tool_fail(false, "%s has closed the connection", s->tool->link_server);
        if (poller.revents & POLLOUT) {
            ssize_t sent = send(link->fd, s->out.data + s->sent, s->out.len - s->sent, MSG_DONTWAIT | MSG_NOSIGNAL);

            s->sent += sent > 0 ? (size_t)sent : 0; /* what is wrong with the connection shows when it is read */
        }
    }
    hf_buf_consume(&s->out, s->sent);
    s->sent = 0;
    return true;
}

static void put_command(struct stream *s, const struct hf_slice *words, uint32_t n)
{
    if (n > 0 && hf_tool_would_leave_tenant(s->tool, words[0], n)) {
        hf_tool_error(HF_TOOL_LEAVES_TENANT);
        s->n_errors++;
    } else if (n > 0) {
        hf_resp_encode_request(&s->out, words, n);
    }
}

/* Commands in the protocol, among them lines as it allows them. 0 = all was sent, -1 = the connection broke, 1 = the
 * input is wrong, and why says so. */
static int send_protocol(struct stream *s, struct hf_text_stream *in, uint64_t timeout_ms, char *why, size_t why_size)
{
    struct hf_resp_limits limits = {
        .bulk_bytes_max = HF_RESP_BULK_BYTES_LIMIT,
        .query_bytes_max = UINT32_MAX,
        .args_max = INT32_MAX,
        .inline_bytes_max = INT32_MAX,
    };
    struct hf_resp_parser parser;
    struct hf_buf input = {0};
    uint64_t n_commands = 0;
    int result = 0;

    hf_resp_parser_init(&parser, &limits);
    while (result == 0) {
        enum hf_resp_status status = HF_RESP_MORE;
        size_t at = 0, consumed = 0;

        while (result == 0 && at < input.len &&
               (status = hf_resp_parse(&parser, hf_slice(input.data + at, input.len - at), &consumed)) ==
                   HF_RESP_COMMAND) {
            put_command(s, parser.args.at, parser.args.n);
            n_commands += parser.args.n > 0;
            at += consumed;
            if (s->out.len >= CHUNK_BYTES && !move(s, CHUNK_BYTES, timeout_ms))
                result = -1;
        }
        hf_buf_consume(&input, at);
        if (result != 0)
            break;
        if (status == HF_RESP_ERROR) {
            snprintf(why, why_size, "command %" PRIu64 " is not valid RESP: %s", n_commands + 1, parser.error);
            result = 1;
        } else if (hf_text_stream_peek(in) < 0) {
            if (input.len > 0)
                snprintf(why, why_size, "the input ends inside command %" PRIu64 ", which was not sent",
                         n_commands + 1);
            result = input.len > 0;
            break;
        } else {
            struct hf_slice more = hf_text_stream_take(in);

            hf_buf_put(&input, more.ptr, more.len);
        }
    }
    hf_resp_parser_free(&parser);
    hf_buf_free(&input);
    return result;
}

/* The same for a command in each line of a text. */
static int send_text(struct stream *s, struct hf_text_stream *in, uint64_t timeout_ms, char *why, size_t why_size)
{
    struct hf_buf line = {0};
    int result = 0, taken;

    while (result == 0 && (taken = hf_text_stream_next(in, &line, why, why_size)) != 0) {
        struct hf_cli_words w = {0};

        if (taken < 0) {
            result = 1;
        } else if (!hf_cli_words_split(&w, hf_slice(line.data, line.len))) {
            snprintf(why, why_size, "line %" PRIu64 ": a quote is not closed, or is not followed by a space",
                     in->number);
            result = 1;
        } else if (w.n > 0) {
            struct hf_slice *words = hf_malloc(w.n * sizeof *words);

            for (uint32_t i = 0; i < w.n; i++)
                words[i] = hf_slice(w.at[i], w.len[i]);
            put_command(s, words, w.n);
            hf_free(words);
            if (s->out.len >= CHUNK_BYTES && !move(s, CHUNK_BYTES, timeout_ms))
                result = -1;
        }
        hf_cli_words_free(&w);
    }
    hf_buf_free(&line);
    return result;
}

int hf_cli_pipe(struct hf_tool *tool, uint64_t timeout_ms)
{
    struct hf_text_stream in = {.fd = STDIN_FILENO, .has_quotes = true};
    struct stream s = {.tool = tool};
    struct hf_slice echo[2] = {hf_slice_str("ECHO"), hf_slice(s.mark, MARK_BYTES)};
    char why[256] = "";
    int result;

    if (!hf_tool_connect_any(tool))
        return HF_TOOL_NO_SERVER;
    result = hf_text_stream_peek(&in) == '*' ? send_protocol(&s, &in, timeout_ms, why, sizeof why)
                                             : send_text(&s, &in, timeout_ms, why, sizeof why);
    if (result >= 0) {
        if (getrandom(s.mark, MARK_BYTES, 0) != MARK_BYTES)
            memcpy(s.mark, "holdfast last answer", MARK_BYTES);
        put_command(&s, echo, 2);
        s.is_marked = true;
        printf("All data transferred. Waiting for the last reply...\n");
        fflush(stdout);
        if (!move(&s, 0, timeout_ms))
            result = -1;
        else
            printf("Last reply received from server.\n");
    }
    if (*why)
        hf_tool_error("%s", why);
    if (result < 0)
        hf_tool_error("commands without a reply may or may not have run");
    printf("errors: %" PRIu64 ", replies: %" PRIu64 "\n", s.n_errors, s.n_replies);
    hf_buf_free(&s.out);
    if (result != 0)
        return result < 0 ? HF_TOOL_NO_ANSWER : HF_TOOL_USAGE;
    return s.n_errors ? HF_TOOL_FAILED : HF_TOOL_OK;
}

/* ---- the names of all keys ---------------------------------------------------------------------------------- */

int hf_cli_scan(struct hf_tool *tool, const char *pattern, uint64_t count, int pause_ms, bool is_quoted)
{
    char cursor[32] = "0", number[24];
    const char *words[6] = {"SCAN", cursor};
    int n = 2, code = HF_TOOL_OK;

    if (pattern) {
        words[n++] = "MATCH";
        words[n++] = pattern;
    }
    if (count) {
        snprintf(number, sizeof number, "%" PRIu64, count);
        words[n++] = "COUNT";
        words[n++] = number;
    }
    if (!hf_tool_connect_any(tool))
        return HF_TOOL_NO_SERVER;
    do {
        redisReply *reply = redisCommandArgv(tool->link, n, words, NULL);
        bool is_good = reply && reply->type == REDIS_REPLY_ARRAY && reply->elements == 2 &&
                       reply->element[0]->type == REDIS_REPLY_STRING && reply->element[1]->type == REDIS_REPLY_ARRAY;
        struct hf_buf out = {0};

        if (!is_good) {
            hf_tool_error("the list is not complete: %s",
                          reply && reply->type == REDIS_REPLY_ERROR ? reply->str : hf_tool_trouble(tool->link));
            code = reply ? HF_TOOL_FAILED : HF_TOOL_NO_ANSWER;
        }
        for (size_t i = 0; is_good && i < reply->element[1]->elements; i++) {
            const redisReply *key = reply->element[1]->element[i];

            if (tool->style == HF_TOOL_JSON)
                hf_json_string(&out, hf_slice(key->str, key->len), HF_JSON_TOOL);
            else if (is_quoted)
                hf_tool_print_quoted(&out, key->str, key->len);
            else
                hf_buf_put(&out, key->str, key->len);
            hf_buf_put_u8(&out, '\n');
        }
        if (is_good)
            snprintf(cursor, sizeof cursor, "%s", reply->element[0]->str);
        if (fwrite(out.data, 1, out.len, stdout) != out.len || fflush(stdout) != 0)
            code = HF_TOOL_FAILED;
        hf_buf_free(&out);
        if (reply)
            freeReplyObject(reply);
        if (pause_ms && strcmp(cursor, "0") != 0)
            poll(NULL, 0, pause_ms);
    } while (code == HF_TOOL_OK && strcmp(cursor, "0") != 0);
    return code;
}
