/* text.h: reads text that people write: settings, ACL files, secrets, certificates and piped commands.
 *
 * The encoding is UTF-8 without zero bytes; the error for any other names the line and the conversion. Lines end with
 * LF, CRLF or CR. Byte order marks at the start of a line and a Ctrl-Z after the last line are dropped. Thread-safe. */
#ifndef HF_BASE_TEXT_H
#define HF_BASE_TEXT_H

#include "base/buf.h"
#include "base/err.h"

/* ---- a whole text ------------------------------------------------------------------------------------ */

/* Appends the text to `out` with LF after every line, followed by a zero byte that out->len does not count.
 * Line numbers are preserved. Pipes are accepted like files.
 *
 * On failure, nothing is appended and `why` contains the cause without the file name. The result is then HF_E_INVALID,
 * HF_E_LIMIT (more than bytes_max) or a system error such as HF_E_NOENT. */
HF_MUST_CHECK int hf_text_read(const char *path, size_t bytes_max, struct hf_buf *out, char *why, size_t why_size);
HF_MUST_CHECK int hf_text_read_fd(int fd, size_t bytes_max, struct hf_buf *out, char *why, size_t why_size);
/* is_binary accepts all bytes except zero, for a format that has no escapes for binary names. */
HF_MUST_CHECK int hf_text_decode(struct hf_slice bytes, bool is_binary, struct hf_buf *out, char *why, size_t why_size);

/* Splits such a text into C strings in place. Initialize it with {.rest = (char *)text.data}. */
struct hf_text_cursor {
    char *rest;
    unsigned number; /* of the line returned last, from 1 */
};
/* The next line that is not blank, without leading and trailing spaces and tabs; NULL at the end. */
char *hf_text_next_line(struct hf_text_cursor *c);

/* ---- a stream of lines ------------------------------------------------------------------------------- */

/* Before the first use, zero all members except fd and has_quotes. */
struct hf_text_stream {
    int fd;
    bool has_quotes; /* lines are commands as redis-cli reads them: a lone CR inside quotes is data */
    uint64_t number; /* of the line read last, from 1 */
    /* May be set between lines: a byte order mark at the start of the next one is data. */
    bool is_in_literal;
    /* private */
    struct hf_slice source; /* with fd -1 */
    bool is_binary;
    bool is_cr_alone; /* the first line ended with a lone CR, so none is data */
    bool is_after_cr; /* a line has ended with CR: a following LF belongs to it */
    uint8_t bytes[1 << 14];
    size_t at, end;
    bool has_ended, has_failed;
};
/* Reads the next line without its terminator. Returns 1, 0 at the end of the text, or -1 with the cause in `why`. */
int hf_text_stream_next(struct hf_text_stream *in, struct hf_buf *line, char *why, size_t why_size);
/* Whether the line just read ended with a CR that no LF follows. Such a CR may be data. Waits for the next byte. */
bool hf_text_stream_had_lone_cr(struct hf_text_stream *in);
/* Whether all input that has arrived is consumed, so that the next call may wait. */
bool hf_text_stream_is_idle(const struct hf_text_stream *in);
/* Waits for the next byte and returns it without consuming it, or returns -1 at the end. */
int hf_text_stream_peek(struct hf_text_stream *in);
/* Waits for input and consumes all bytes that have arrived, without decoding them. The result is empty at the end, and
 * is valid until the next call. */
struct hf_slice hf_text_stream_take(struct hf_text_stream *in);

#endif
