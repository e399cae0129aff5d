/* notices.h: while an upgrade is held, the requests that this process has seen and that the next feature level would
 * treat differently. `holdfast upgrade check` lists them. They are neither replicated nor stored. Any thread. */
#ifndef HF_BASE_NOTICES_H
#define HF_BASE_NOTICES_H

#include <stdint.h>

#define HF_NOTICES_OF_KIND_MAX 32u /* a further one displaces the one that was seen least recently */
#define HF_NOTICE_BYTES        256u

struct hf_notice {
    const char *advice;            /* a string constant that states the change and the remedy; identifies the kind */
    uint64_t realm;                /* 0 = the root, or unknown */
    int64_t last_ms;               /* when it was last seen, since 1970; 0 for a finding in the stored state */
    char subject[HF_NOTICE_BYTES]; /* who is affected; it must contain no values of a request */
};
typedef void hf_notice_cb(void *data, const struct hf_notice *notice);

/* The format gives the subject, which is truncated if necessary. */
void hf_notice(const char *advice, uint64_t realm, const char *format, ...) __attribute__((format(printf, 3, 4)));
void hf_notices_visit(hf_notice_cb *cb, void *data);

#endif
