/* words.h: splits a line into words by the quoting rules that Redis uses for inline commands, redis-cli and redis.conf.
 *
 * Spaces, tabs, CR and LF separate words. Double quotes allow the escapes \n \r \t \b \a and \xHH; a backslash before
 * any other character yields that character. Single quotes allow only \'. A quote may open in the middle of a word, but
 * the closing quote must end the word. Zero bytes are ordinary characters. */
#ifndef HF_BASE_WORDS_H
#define HF_BASE_WORDS_H

#include "base/buf.h"

enum hf_word {
    HF_WORD_FOUND,
    HF_WORD_NONE,     /* only white space is left */
    HF_WORD_UNCLOSED, /* a closing quote is missing */
    HF_WORD_GLUED,    /* text directly follows a closing quote */
};

/* Appends the next word of *line to `out` without its quotes and escapes, and advances *line past it. It appends no
 * more bytes than it consumes. After an error, `out` may contain part of the word. */
enum hf_word hf_words_next(struct hf_slice *line, struct hf_buf *out);

#endif
