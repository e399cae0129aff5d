/* pages.h: what the HTTP port says of a node. Its threads ask the loop thread and wait for it, though not for long. */
#ifndef HF_HTTP_PAGES_H
#define HF_HTTP_PAGES_H

#include "base/env.h"
#include "base/stats.h"
#include "command/command.h"
#include "command/status.h"
#include "http/admin.h"

struct hf_pages;

/* status: makes an hf_malloc'ed status of the node, on the loop thread. env and stats are borrowed. */
struct hf_pages *hf_pages_open(struct hf_env *env, struct hf_stats *stats, struct hf_node_status *(*status)(void *data),
                               void *data);
const struct hf_admin_ops *hf_pages_ops(const struct hf_pages *p);
/* From now on the node is not ready. Loop thread. NULL does nothing, also below. */
void hf_pages_say_stopping(struct hf_pages *p);
/* The loop runs no more: nobody waits for it from now on. */
void hf_pages_stop(struct hf_pages *p);
/* After the last question. */
void hf_pages_close(struct hf_pages *p);

#endif
