/* json.h: writes JSON. The output is valid UTF-8 without control characters, whatever bytes the input contains. Callers
 * write brackets and numbers with hf_buf_printf. JSON is read with jansson, which cannot write arbitrary bytes or
 * unsigned 64-bit numbers. */
#ifndef HF_BASE_JSON_H
#define HF_BASE_JSON_H

#include "base/buf.h"

enum hf_json_style {
    /* Logs and HTTP: a byte that is not valid UTF-8 becomes U+FFFD. Escapes all that hf_utf8_is_control names. */
    HF_JSON_SERVER,
    /* The output of `holdfast --json`: a text with such a byte becomes {"hex":"00ff"}. Escapes the C0 and C1 controls
     * and DEL, and writes \n, \r and \t in their short form. */
    HF_JSON_TOOL,
};

/* Appends a string with its quotes. */
void hf_json_string(struct hf_buf *out, struct hf_slice text, enum hf_json_style style);
/* Appends "name":"text", after a comma unless `out` ends with an opening brace. */
void hf_json_member(struct hf_buf *out, const char *name, const char *text, enum hf_json_style style);
/* Appends {"hex":"00ff"}, for a type that is binary by definition, such as an SQL blob. */
void hf_json_hex(struct hf_buf *out, struct hf_slice bytes);

#define HF_JSON_ESCAPE_BYTES 7
/* For writers without an hf_buf: consumes the first character of a non-empty text and returns its form inside a JSON
 * string. The result points into the text or into `escape`. */
struct hf_slice hf_json_escape_next(struct hf_slice *text, enum hf_json_style style, char escape[HF_JSON_ESCAPE_BYTES]);

#endif
