/* time.c: times on the command line and in the output. */
#include "topics/internal.h"

#include "tool/times.h"

bool topics_parse_time(const char *text, int64_t *ms)
{
    return hf_time_option("--since", text, HF_TIME_NEEDS_ZONE | HF_TIME_QUIET, ms);
}

void topics_put_time(struct hf_buf *out, int64_t ms)
{
    char text[HF_TIME_SIZE];

    hf_buf_printf(out, "%s", hf_time_format(ms, text));
}
