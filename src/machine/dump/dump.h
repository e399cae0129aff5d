/* dump.h: the command table rows of DUMP and RESTORE, and the reading of values that are too large for a dump. */
#ifndef HF_DUMP_DUMP_H
#define HF_DUMP_DUMP_H

#include "command/command.h"
#include "rdb/rdb.h"

extern const struct hf_command hf_commands_dump[];

enum hf_rdb_kind hf_dump_kind(enum hf_type type);
/* Both visit an existing key in the order of its dump, with bounded memory. They return false if cb has stopped the
 * visit; cb must not call the store. A string is reported in pieces. */
bool hf_dump_items(struct hf_store *s, struct hf_slice key, hf_rdb_item_cb cb, void *data);
bool hf_dump_stream(struct hf_store *s, struct hf_slice key, hf_rdb_stream_cb cb, void *data);

#endif
