/* post.h: sends text by HTTP, with libcurl, which is loaded when it is needed: with what it depends on it takes 6 MB of
 * memory. One thread at a time. */
#ifndef HF_TRACE_POST_H
#define HF_TRACE_POST_H

#include "base/buf.h"
#include "base/err.h"

struct hf_post;

/* headers: "NAME=VALUE,NAME=VALUE". Errors come with `why`: there is no libcurl, or this is no address. */
HF_MUST_CHECK int hf_post_open(const char *url, const char *headers, struct hf_post **out, char *why, size_t why_size);
/* Sends JSON and waits for the answer, a few seconds at most. False: says why. */
bool hf_post_send(struct hf_post *p, struct hf_slice json, char *why, size_t why_size);
void hf_post_close(struct hf_post *p);

#endif
