/* answer.h: parses a server's reply in RESP2, as its bytes arrive. The values of a reply form one array, in which the
 * elements of an array follow its header. */
#ifndef HF_EXTENSION_ANSWER_H
#define HF_EXTENSION_ANSWER_H

#include "base/buf.h"

#define HF_ANSWER_BYTES_MAX  (UINT32_C(256) << 20)
#define HF_ANSWER_VALUES_MAX (UINT32_C(1) << 20)
#define HF_ANSWER_LINE_MAX   (UINT32_C(1) << 20) /* an error or a status */

enum hf_answer_kind { HF_ANSWER_NIL, HF_ANSWER_STRING, HF_ANSWER_ERROR, HF_ANSWER_INTEGER, HF_ANSWER_ARRAY };

struct hf_answer {
    enum hf_answer_kind kind;
    int64_t number;        /* an integer, or the length of an array */
    struct hf_slice bytes; /* a string or an error, followed by a zero byte; otherwise "" */
};

/* Zero it before each reply. */
struct hf_answer_scan {
    size_t n_bytes, n_values; /* that are complete */
    size_t n_announced;       /* the elements of all arrays so far */
};

enum hf_answer_state { HF_ANSWER_INCOMPLETE, HF_ANSWER_COMPLETE, HF_ANSWER_MALFORMED };

/* Continues to look for the end of the reply with which `input` begins. */
enum hf_answer_state hf_answer_scan(struct hf_answer_scan *scan, struct hf_slice input);
/* Fills scan->n_values values from a complete reply. It terminates the strings in place. */
void hf_answer_decode(const struct hf_answer_scan *scan, uint8_t *input, struct hf_answer *values);

/* The length of an array, and 0 for any other value. */
size_t hf_answer_count(const struct hf_answer *array);
/* The value after `value` and its elements. The first element of an array is `array + 1`. */
const struct hf_answer *hf_answer_next(const struct hf_answer *value);
/* Element i, and the value after a name in an array of pairs. Both take linear time, and return a nil if there is
 * none. */
const struct hf_answer *hf_answer_at(const struct hf_answer *array, size_t i);
const struct hf_answer *hf_answer_field(const struct hf_answer *pairs, const char *name);

static inline const char *hf_answer_text(const struct hf_answer *value)
{
    return (const char *)value->bytes.ptr;
}

#endif
