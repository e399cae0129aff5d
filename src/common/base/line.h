/* line.h: builds one log line in a fixed buffer. Control characters and invalid UTF-8 are escaped, so that text from a
 * client cannot forge a line or change the order in which it is displayed. Thread-safe. */
#ifndef HF_BASE_LINE_H
#define HF_BASE_LINE_H

#include <stddef.h>

#define HF_LINE_BYTES 4096u /* the largest atomic write to a pipe */
/* Reserved for the end of a line: "...", quotes, brackets and the newline. The caller writes these at text + len. */
#define HF_LINE_ROOM 16u

struct hf_line {
    char text[HF_LINE_BYTES];
    size_t len;
    bool is_cut; /* something did not fit; it and everything after it is omitted */
};

void hf_line_put(struct hf_line *l, const char *p, size_t n);
void hf_line_put_str(struct hf_line *l, const char *s);
/* Escapes control characters, including the bidirectional ones, and invalid UTF-8. With `json`, it also escapes quotes
 * and backslashes, and an invalid byte becomes U+FFFD. */
void hf_line_put_escaped(struct hf_line *l, const char *s, size_t n, bool json);
/* ,"name":"value" */
void hf_line_put_member(struct hf_line *l, const char *name, const char *value);
/* The wall clock in UTC: 2026-01-02T03:04:05.678Z */
void hf_line_put_time(struct hf_line *l);

#endif
