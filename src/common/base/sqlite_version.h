/* sqlite_version.h: the text form of a version of SQLite, whose number is 3040001 for 3.40.1. */
#ifndef HF_BASE_SQLITE_VERSION_H
#define HF_BASE_SQLITE_VERSION_H

#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

struct hf_sqlite_version_text {
    char text[16];
};

static inline struct hf_sqlite_version_text hf_sqlite_version_format(uint32_t version)
{
    struct hf_sqlite_version_text out;

    snprintf(out.text, sizeof out.text, "%u.%u.%u", version / 1000000, version / 1000 % 1000, version % 1000);
    return out;
}

/* Returns 0 for an empty text. */
static inline uint32_t hf_sqlite_version_parse(const char *text)
{
    uint32_t version = 0;

    for (int i = 0; i < 3; i++) {
        char *end;

        version = version * 1000 + (uint32_t)(strtoul(text, &end, 10) % 1000);
        text = end + (*end == '.');
    }
    return version;
}

#endif
