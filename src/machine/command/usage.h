/* usage.h: the internal READ commands by which shards exchange what counts towards a limit of the whole cluster. Each
 * runs on a leader, where a hook replaces its reply with a string. */
#ifndef HF_COMMAND_USAGE_H
#define HF_COMMAND_USAGE_H

#define HF_COMMAND_RATES         "_rates"         /* client/rates.c */
#define HF_COMMAND_SIZES         "_sizes"         /* quota/shards.c */
#define HF_COMMAND_TOPIC_CHANGES "_topic-changes" /* broker/recent.c */
#define HF_COMMAND_USAGE         "_usage"         /* quota/command.c */

#endif
