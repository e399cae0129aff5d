/* edit.h: the internal command by which Kafka's calls change users (HF_LEVEL_KAFKA_ADMIN).
 *
 *   _users-edit KIND (user data)...
 *
 * | KIND     | data                                                                                            |
 * | rules    | ACLs and credentials of acl/kafka.h, each encoded by hf_buf_put_slice; all take effect or none  |
 * | quotas   | a u64 for each enum hf_acl_quota: the rate, 0 to remove it, or HF_EDIT_UNCHANGED                |
 * | validate | the same, without changing anything                                                             |
 * | delete   | a filter (hf_acl_entry_put). An empty user stands for all                                       |
 *
 * A user that does not exist is created, enabled and without permissions or passwords. The payload is the words, each
 * as bytes. The reply is a bulk string of results: u32 index of the pair, u8 enum hf_edit_status, bytes user, bytes
 * message. `delete` has a result for each matching ACL, which follows it (hf_acl_entry_put), and one without a user
 * for a filter that has failed. */
#ifndef HF_COORD_EDIT_H
#define HF_COORD_EDIT_H

#include "acl/kafka.h"
#include "command/ops.h"

#define HF_COMMAND_USERS_EDIT "_users-edit"
#define HF_OP_USERS_EDIT      (HF_OP_FIRST_GROUP - 1) /* the range of command/ops.h is full */
#define HF_EDIT_UNCHANGED     UINT64_MAX
#define HF_EDIT_FILTERS_MAX   1000u
#define HF_EDIT_MATCHES_MAX   250000u /* after so many, `delete` leaves the remaining users unchanged */

enum hf_edit_status { HF_EDIT_DONE, HF_EDIT_REFUSED, HF_EDIT_NOT_FOUND };

int hf_edit_plan(struct hf_plan *plan, const struct hf_args *args);
void hf_edit_apply(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out);

/* Reports whether a reply of _verifiers (coord.h) allows a login with this mechanism. */
bool hf_verifiers_serve(struct hf_slice stored, enum hf_scram_hash hash);

#endif
