/* redisdoc.h: generates docs/reference/redis-commands.md. */
#ifndef HF_DOCGEN_REDISDOC_H
#define HF_DOCGEN_REDISDOC_H

#include "base/buf.h"

void redisdoc_markdown(struct hf_buf *out);

#endif
