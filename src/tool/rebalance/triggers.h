/* triggers.h: finds the triggers whose commands would fail with several shards, also if they have never fired. */
#ifndef HF_REBALANCE_TRIGGERS_H
#define HF_REBALANCE_TRIGGERS_H

#include "tool/tools.h"

/* `kind` has bits of enum hf_breaks. */
typedef void rebalance_trigger_cb(void *data, unsigned kind, struct hf_slice text);
/* Calls cb for each such command, and with HF_BREAKS_PERHAPS for whatever it cannot examine. */
void rebalance_examine_triggers(struct hf_tool *tool, rebalance_trigger_cb *cb, void *data);

#endif
