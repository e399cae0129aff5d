/* times.h: times as people type them, and as the tool prints them. All are in milliseconds since 1970. */
#ifndef HF_TOOL_TIMES_H
#define HF_TOOL_TIMES_H

#include <stddef.h>
#include <stdint.h>

#define HF_TIME_SIZE 96

int64_t hf_time_now(void);
/* Parses ISO 8601, a time of day ("14:30", "yesterday 9pm"), an age ("10m ago", "2 hours ago"), "now" or a Unix time.
 * A time without a zone is local. On failure, `why` has the cause without the text. */
bool hf_time_parse(const char *text, int64_t now_ms, int64_t *ms, bool *lacks_zone, char *why, size_t why_size);

enum hf_time_flags {
    HF_TIME_QUIET = 1, /* print only an error */
    /* For consume and group. Scripts that omit the zone may mean UTC, so local time would be wrong. */
    HF_TIME_NEEDS_ZONE = 2,
};
/* Parses the value of an option; every subcommand reads times through this function. Prints an error, or how the value
 * was read, on stderr. */
bool hf_time_option(const char *option, const char *text, unsigned flags, int64_t *ms);
/* Returns `out` with "2026-03-01T14:30:00.000Z", or with "-" for a time that has no such form. */
const char *hf_time_format(int64_t ms, char out[HF_TIME_SIZE]);

#endif
