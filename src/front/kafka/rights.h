/* rights.h: permission checks for single topics, groups and transactional ids. Loop thread only.
 *
 * An internal command needs the permission for the public command in its row's `stands_for`, if there is one, and
 * access to each key that its `visit` reports. hf_kafka_submit checks all of that and fails the whole call, which is
 * sufficient for a request about one group or transaction. Kafka refuses topics one by one, so a handler first checks
 * each with hf_kafka_may, sets the error for those that are refused, and omits them from the command. */
#ifndef HF_KAFKA_RIGHTS_H
#define HF_KAFKA_RIGHTS_H

#include "kafka/api.h"

/* As `access`: read or write access, either of which allows a client to describe something. */
#define HF_KAFKA_DESCRIBE 0u

/* Reports whether the user may run this command on the key prefix + name, such as "topic:" "orders". `access`
 * is an enum hf_access or HF_KAFKA_DESCRIBE. The first refusals of a call are recorded in ACL LOG and in the audit
 * log. */
bool hf_kafka_may(struct hf_kafka_call *call, const char *command, const char *prefix, struct hf_slice name,
                  unsigned access);
/* The same without recording a refusal. Frequent requests refresh the rights only if this returns false for a key: the
 * leader checks their commands again, so only a recent grant can matter. */
bool hf_kafka_seems_allowed(struct hf_kafka_call *call, const char *command, const char *prefix, struct hf_slice name,
                            unsigned access);
/* The same for lists that omit what the user may not see. Call it after the read that has
 * returned the list, when this node knows the users that were in effect for it. */
bool hf_kafka_sees(struct hf_kafka_call *call, const char *command, const char *prefix, struct hf_slice name);
/* The same as hf_kafka_may for a public command without keys, such as "config|get". */
bool hf_kafka_may_run(struct hf_kafka_call *call, const char *command);
/* Return what the user may do, as the bits of a response's "authorized operations". */
int32_t hf_kafka_topic_operations(struct hf_kafka_call *call, struct hf_slice name);
int32_t hf_kafka_group_operations(struct hf_kafka_call *call, struct hf_slice name);
int32_t hf_kafka_cluster_operations(struct hf_kafka_call *call);
/* Ends a step. Runs `next` when this node knows all permissions that were changed before the request; immediately on
 * the leader. */
void hf_kafka_refresh_rights(struct hf_kafka_call *call, hf_kafka_step *next);

#endif
