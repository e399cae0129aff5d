/* wrong.c: injects a wrong apply in test builds. See wrong.h. */
#include "apply/wrong.h"

#if HF_CRASH_POINTS
#include "base/crashpoint.h"

#include <stdlib.h>

void hf_wrong_reach(struct hf_slice payload)
{
    static thread_local const char *text;

    if (!text) {
        const char *value = getenv("HOLDFAST_MARKED_APPLY");

        text = value ? value : "";
    }
    if (*text && payload.len != 0 && memmem(payload.ptr, payload.len, text, strlen(text)))
        hf_crash_point("apply-marked");
}

struct hf_slice hf_wrong_payload(struct hf_slice payload)
{
    static thread_local const char *text;
    static thread_local uint8_t copy[4096];
    const uint8_t *found = NULL;

    if (!text) {
        const char *value = getenv("HOLDFAST_WRONG_APPLY");

        text = value ? value : "";
    }
    if (*text && payload.len != 0 && payload.len <= sizeof copy)
        found = memmem(payload.ptr, payload.len, text, strlen(text));
    if (!found)
        return payload;
    memcpy(copy, payload.ptr, payload.len);
    copy[(size_t)(found - payload.ptr) + strlen(text) - 1] ^= 1;
    return hf_slice(copy, payload.len);
}
#endif
