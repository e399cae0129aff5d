/* pause.h: CLIENT PAUSE applies to the whole cluster, because a client can reach the data through any node. The pause
 * is a replicated setting, so it survives a change of leader. types/pause.c writes it, and dispatch/pause.c enforces
 * it. */
#ifndef HF_COMMAND_PAUSE_H
#define HF_COMMAND_PAUSE_H

#include "base/util.h"

/* Level 5. The numbers are permanent, like those of ops.h. */
enum {
    HF_OP_CLIENT_PAUSE = 228,   /* u8 1 = ALL, i64 milliseconds */
    HF_OP_CLIENT_UNPAUSE = 229, /* empty */
};

/* The value is 'a' for ALL or 'w' for WRITE, followed by the end in decimal. */
#define HF_SETTING_PAUSE "pause"

struct hf_pause {
    int64_t until_ms; /* log time; 0 = no pause */
    bool is_all;      /* reads are paused too */
};

static inline struct hf_pause hf_pause_parse(struct hf_slice value)
{
    int64_t until_ms;

    if (value.len == 0 || !hf_parse_int64(hf_slice(value.ptr + 1, value.len - 1), &until_ms))
        return (struct hf_pause){0};
    return (struct hf_pause){until_ms, value.ptr[0] == 'a'};
}

#endif
