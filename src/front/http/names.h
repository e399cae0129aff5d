/* names.h: removes the series that may contain the names of tenants, users, databases, tables, topics or groups from a
 * text for Prometheus. Thread-safe; no hidden state. */
#ifndef HF_HTTP_NAMES_H
#define HF_HTTP_NAMES_H

#include "base/buf.h"

/* Appends the lines of `metrics`, except for the series with a label that is not known to be harmless. */
void hf_http_omit_names(struct hf_slice metrics, struct hf_buf *out);

#endif
