/* feed_past.h: encodes a change that was recorded elsewhere, such as in the history for HF.WATCH. */
#ifndef HF_COMMAND_FEED_PAST_H
#define HF_COMMAND_FEED_PAST_H

#include "command/feed.h"

/* Adds a record for the entry f->index. It names no command. */
void hf_feed_past_change(struct hf_feed *f, const struct hf_change *c);

#endif
