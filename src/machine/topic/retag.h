/* retag.h: the steps that give a tag to a topic without records, with several shards (R475). An ordinary change fails
 * with HF_RETAG_NEEDED, and the leader of shard 0 continues with these commands:
 *
 *   _topic-hold change         [error, message or hold, shards]   the empty partitions accept no records
 *   _topic-unused hold         [error, message]                   READ, in each of these shards
 *   _topic-retag hold change   [error, message]                   makes the change if the hold has lasted, and ends it
 *   _topic-release hold        OK
 *
 * The errors are Kafka's. One topic is held at a time. */
#ifndef HF_TOPIC_RETAG_H
#define HF_TOPIC_RETAG_H

#include "command/command.h"
#include "topic/errors.h"

#define HF_SETTING_HOLD      "shard.held" /* common */
#define HF_RETAG_NEEDED      "with several shards, placement.tag cannot change inside a transaction, script or HF.ONCE"
#define HF_RETAG_INTERRUPTED "nothing was executed: the change of the tag was interrupted"

/* These are for any thread. */

/* Appends each change of HF.TOPIC ALTER or _topic-alter with hf_buf_put_slice. */
void hf_retag_list_changes(const struct hf_command *row, const struct hf_args *args, struct hf_buf *out);
/* Appends the result of one change in the form of that command. */
void hf_retag_reply(const struct hf_command *row, enum hf_kafka_error error, struct hf_slice message,
                    struct hf_reply *out);

#endif
