/* slice.c: compares a slice with a word; see buf.h. The SQLite extension contains this file, so it cannot abort. */
#include "base/buf.h"

static uint8_t lower_ascii(uint8_t c)
{
    return c >= 'A' && c <= 'Z' ? (uint8_t)(c + ('a' - 'A')) : c;
}

bool hf_slice_is(struct hf_slice s, const char *word)
{
    for (size_t i = 0; i < s.len; i++) {
        /* The final 0 of word must stop the walk even when the slice itself holds a 0 byte. */
        if (word[i] == '\0' || lower_ascii(s.ptr[i]) != lower_ascii((uint8_t)word[i]))
            return false;
    }
    return word[s.len] == '\0';
}
