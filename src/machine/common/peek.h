/* peek.h: reads the commands of the common log without applying them. Any thread. */
#ifndef HF_COMMON_PEEK_H
#define HF_COMMON_PEEK_H

#include "base/buf.h"

/* Calls cb with each value that a batch or an image has for this setting, in order. Other ops have none. */
void hf_common_peek_setting(uint16_t op, struct hf_slice payload, const char *name,
                            void (*cb)(void *data, struct hf_slice value), void *data);

#endif
