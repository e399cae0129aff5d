/* answer.c: see answer.h. */
#include "extension/answer.h"

#include "base/util.h"

static const struct hf_answer nil = {.bytes = {(const uint8_t *)"", 0}};

/* Parses the line with which a value begins. For a string with a length, value->number is that length. */
static bool parse_line(uint8_t type, struct hf_slice text, struct hf_answer *value)
{
    *value = nil;
    if (type == '+' || type == '-') {
        value->kind = type == '+' ? HF_ANSWER_STRING : HF_ANSWER_ERROR;
        value->bytes = text;
        return true;
    }
    if (!hf_parse_int64(text, &value->number))
        return false;
    if (type == ':') {
        value->kind = HF_ANSWER_INTEGER;
        return true;
    }
    if (value->number == -1) {
        *value = nil;
        return true;
    }
    value->kind = type == '$' ? HF_ANSWER_STRING : HF_ANSWER_ARRAY;
    return value->number >= 0 && value->number <= HF_ANSWER_BYTES_MAX;
}

/* Parses the value at *at, without the elements of an array, and advances *at if it is complete. */
static enum hf_answer_state parse_value(struct hf_slice input, size_t *at, struct hf_answer *value)
{
    size_t left = input.len - *at, n;
    const uint8_t *start, *end;

    if (left == 0)
        return HF_ANSWER_INCOMPLETE;
    start = input.ptr + *at;
    if (*start == 0 || !strchr("+-:$*", *start))
        return HF_ANSWER_MALFORMED;
    end = memchr(start, '\n', hf_min_u64(left, HF_ANSWER_LINE_MAX));
    if (!end)
        return left < HF_ANSWER_LINE_MAX ? HF_ANSWER_INCOMPLETE : HF_ANSWER_MALFORMED;
    n = (size_t)(end + 1 - start);
    if (end[-1] != '\r' || !parse_line(*start, hf_slice(start + 1, n - 3), value))
        return HF_ANSWER_MALFORMED;
    if (*start == '$' && value->kind == HF_ANSWER_STRING) {
        value->bytes = hf_slice(end + 1, (size_t)value->number);
        value->number = 0;
        n += value->bytes.len + 2;
        if (left < n)
            return HF_ANSWER_INCOMPLETE;
        if (memcmp(start + n - 2, "\r\n", 2) != 0)
            return HF_ANSWER_MALFORMED;
    }
    *at += n;
    return HF_ANSWER_COMPLETE;
}

enum hf_answer_state hf_answer_scan(struct hf_answer_scan *scan, struct hf_slice input)
{
    while (scan->n_values <= scan->n_announced) {
        struct hf_answer value;
        enum hf_answer_state state = parse_value(input, &scan->n_bytes, &value);

        if (state != HF_ANSWER_COMPLETE)
            return state;
        scan->n_values++;
        scan->n_announced += hf_answer_count(&value);
        if (scan->n_announced >= HF_ANSWER_VALUES_MAX || scan->n_bytes > HF_ANSWER_BYTES_MAX)
            return HF_ANSWER_MALFORMED;
    }
    return HF_ANSWER_COMPLETE;
}

void hf_answer_decode(const struct hf_answer_scan *scan, uint8_t *input, struct hf_answer *values)
{
    size_t at = 0;

    while (at < scan->n_bytes && parse_value(hf_slice(input, scan->n_bytes), &at, values++) == HF_ANSWER_COMPLETE)
        input[at - 2] = 0;
}

size_t hf_answer_count(const struct hf_answer *array)
{
    return array->kind == HF_ANSWER_ARRAY ? (size_t)array->number : 0;
}

const struct hf_answer *hf_answer_next(const struct hf_answer *value)
{
    for (size_t n = 1; n != 0; n--)
        n += hf_answer_count(value++);
    return value;
}

const struct hf_answer *hf_answer_at(const struct hf_answer *array, size_t i)
{
    const struct hf_answer *element = array + 1;

    if (i >= hf_answer_count(array))
        return &nil;
    while (i-- != 0)
        element = hf_answer_next(element);
    return element;
}

const struct hf_answer *hf_answer_field(const struct hf_answer *pairs, const char *name)
{
    const struct hf_answer *key = pairs + 1;

    for (size_t n = hf_answer_count(pairs) / 2; n != 0; n--) {
        const struct hf_answer *value = hf_answer_next(key);

        if (hf_slice_eq(key->bytes, hf_slice_str(name)))
            return value;
        key = hf_answer_next(value);
    }
    return &nil;
}
