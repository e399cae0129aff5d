/* input.c: the records on the standard input of `holdfast produce`. */
#include "topics/internal.h"

#include "base/err.h"
#include "base/util.h"

#include <errno.h>
#include <jansson.h>
#include <poll.h>
#include <unistd.h>

#define READ_BYTES       (256u << 10)
#define RECORD_BYTES_MAX (400u << 20) /* the largest record that a topic can allow, with six bytes of JSON for each */

/* ---- splitting ----------------------------------------------------------------------------------- */

/* Files from Windows have a carriage return before each line feed, and may begin with a byte order mark. */
static enum topics_input_result trim_line(const struct topics_input *in, struct hf_slice *line)
{
    if (in->number == 1 && (hf_has_prefix_str(*line, "\xff\xfe") || hf_has_prefix_str(*line, "\xfe\xff"))) {
        hf_tool_error("the input is in UTF-16; convert it to UTF-8, or use -z or --whole for binary records");
        return TOPICS_UNREADABLE;
    }
    if (in->number == 1 && hf_has_prefix_str(*line, "\xef\xbb\xbf"))
        *line = hf_slice(line->ptr + 3, line->len - 3);
    if (line->len != 0 && line->ptr[line->len - 1] == '\r')
        line->len--;
    return TOPICS_RECORD;
}

static bool take_record(struct topics_input *in, struct hf_slice *record)
{
    const uint8_t *end = NULL;

    if (in->delimiter >= 0 && in->searched < in->bytes.len)
        end = memchr(in->bytes.data + in->searched, in->delimiter, in->bytes.len - in->searched);
    in->searched = end ? (size_t)(end - in->bytes.data) + 1 : in->bytes.len;
    if (!end && (!in->has_ended || (in->at == in->bytes.len && (in->delimiter >= 0 || in->number != 0))))
        return false;
    *record = hf_slice(in->bytes.data + in->at, in->searched - in->at - (end != NULL));
    in->at = in->searched;
    in->number++;
    return true;
}

static bool read_more(struct topics_input *in)
{
    ssize_t n;

    if (in->at != 0)
        hf_buf_consume(&in->bytes, in->at);
    in->searched -= in->at;
    in->at = 0;
    if (in->bytes.len > RECORD_BYTES_MAX) {
        hf_tool_error("record %llu is longer than %u MiB", (unsigned long long)in->number + 1, RECORD_BYTES_MAX >> 20);
        return false;
    }
    n = read(STDIN_FILENO, hf_buf_reserve(&in->bytes, READ_BYTES), READ_BYTES);
    if (n < 0 && errno != EINTR && errno != EAGAIN) {
        hf_tool_error("cannot read standard input: %s", hf_strerror(hf_err_from_errno(errno)));
        return false;
    }
    in->bytes.len += n > 0 ? (size_t)n : 0;
    in->has_ended = n == 0;
    return true;
}

enum topics_input_result topics_read(struct topics_input *in, bool may_wait, struct hf_slice *record)
{
    struct pollfd input = {.fd = STDIN_FILENO, .events = POLLIN};

    while (!take_record(in, record)) {
        if (in->has_ended)
            return TOPICS_END;
        if (poll(&input, 1, may_wait ? -1 : 0) == 0)
            return TOPICS_NOT_YET;
        if (!read_more(in))
            return TOPICS_UNREADABLE;
    }
    return in->delimiter == '\n' ? trim_line(in, record) : TOPICS_RECORD;
}

/* ---- JSON ---------------------------------------------------------------------------------------- */

static bool add_hex(struct topics_words *w, const char *hex, size_t len)
{
    struct hf_buf bytes = {0};
    bool is_hex = hf_parse_hex(hf_slice(hex, len), hf_buf_append(&bytes, len / 2));

    if (is_hex)
        topics_word(w, hf_buf_slice(&bytes));
    hf_buf_free(&bytes);
    return is_hex;
}

/* The reverse of topics_put_json. */
static bool add_bytes(struct topics_words *w, const json_t *value)
{
    const json_t *hex = json_object_get(value, "hex");

    if (json_is_string(hex) && json_object_size(value) == 1)
        return add_hex(w, json_string_value(hex), json_string_length(hex));
    if (json_is_string(value))
        topics_word(w, hf_slice(json_string_value(value), json_string_length(value)));
    return json_is_string(value);
}

static bool is_given(const json_t *value)
{
    return value && !json_is_null(value);
}

static bool add_headers(struct topics_words *w, const json_t *headers)
{
    for (size_t i = 0; i < json_array_size(headers); i++) {
        const json_t *pair = json_array_get(headers, i);

        topics_add(w, "s", "HEADER");
        if (json_array_size(pair) != 2 || !add_bytes(w, json_array_get(pair, 0)) ||
            !add_bytes(w, json_array_get(pair, 1)))
            return false;
    }
    return !is_given(headers) || json_is_array(headers);
}

static bool has_only_known_members(const json_t *record)
{
    static const char *const names[] = {"partition", "offset", "timestamp", "key", "value", "headers"};
    size_t n = 0;

    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        n += json_object_get(record, names[i]) != NULL;
    return n == json_object_size(record);
}

static const char *add_record(struct topics_words *w, const json_t *record, struct topics_key *key_out)
{
    const json_t *key = json_object_get(record, "key"), *value = json_object_get(record, "value");
    const json_t *timestamp = json_object_get(record, "timestamp");

    if (!value || !has_only_known_members(record))
        return "a record is a JSON object with \"value\", and optionally \"key\", \"headers\" and \"timestamp\"";
    if (is_given(timestamp) && !json_is_integer(timestamp))
        return "\"timestamp\" must be milliseconds since 1970";
    if (is_given(timestamp) && json_integer_value(timestamp) != -1) /* -1: the original record has none */
        topics_add(w, "si", "TIMESTAMP", (int64_t)json_integer_value(timestamp));
    if (is_given(key)) {
        topics_add(w, "s", "KEY");
        if (!add_bytes(w, key))
            return "\"key\" must be a string, {\"hex\":\"...\"} or null";
        *key_out = topics_last_key(w);
    }
    if (!add_headers(w, json_object_get(record, "headers")))
        return "\"headers\" must be an array of [name, value], each a string or {\"hex\":\"...\"}";
    topics_add(w, "s", json_is_null(value) ? "TOMBSTONE" : "VALUE");
    return json_is_null(value) || add_bytes(w, value) ? NULL : "\"value\" must be a string, {\"hex\":\"...\"} or null";
}

const char *topics_add_json_record(struct topics_words *w, struct hf_slice line, struct topics_key *key)
{
    json_t *record = json_loadb((const char *)line.ptr, line.len, JSON_ALLOW_NUL | JSON_REJECT_DUPLICATES, NULL);
    const char *problem = record ? add_record(w, record, key) : "the line is not a JSON object";

    json_decref(record);
    return problem;
}
