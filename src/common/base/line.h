/* line.h: puts one line of a log together, in memory of its own. Control characters and broken UTF-8 are escaped:
 * what a client sent cannot forge a line or change the order in which it is displayed. Any thread. */
#ifndef HF_BASE_LINE_H
#define HF_BASE_LINE_H

#include <stdbool.h>
#include <stddef.h>

#define HF_LINE_BYTES 4096u /* as much as the kernel writes into a pipe in one piece */
/* Kept for what closes a line: "...", quotes, brackets, newline. The caller writes that to text + len itself. */
#define HF_LINE_ROOM 16u

struct hf_line {
    char text[HF_LINE_BYTES];
    size_t len;
    bool is_cut; /* something did not fit: that and all behind it is left out */
};

void hf_line_put(struct hf_line *l, const char *p, size_t n);
void hf_line_put_str(struct hf_line *l, const char *s);
/* Control characters, including the bidirectional ones, and broken UTF-8 escaped; quotes and backslashes too for JSON,
 * where a byte that belongs to no character becomes U+FFFD. */
void hf_line_put_escaped(struct hf_line *l, const char *s, size_t n, bool json);
/* ,"name":"value" */
void hf_line_put_member(struct hf_line *l, const char *name, const char *value);
/* The wall clock in UTC: 2026-01-02T03:04:05.678Z */
void hf_line_put_time(struct hf_line *l);

#endif
