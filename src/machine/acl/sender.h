/* sender.h: the sender (entry/senders.h) of a command in a realm. The command has only the id of the realm, so the
 * sender also names the tenant (R675). It is "USER TENANT", or only the name if the two are equal. The tenant is empty
 * if the leader does not know the realm. */
#ifndef HF_ACL_SENDER_H
#define HF_ACL_SENDER_H

#include "acl/rights.h"

/* `user` is NULL for a node. The result is borrowed until the next call. Loop thread only. */
struct hf_slice hf_sender_in_realm(struct hf_rights *r, const struct hf_rights_user *user, uint64_t realm);

/* The parts of any sender. The tenant is empty if it is unknown, and for realm 0. Any thread. */
struct hf_slice hf_sender_user(struct hf_slice sender);
struct hf_slice hf_sender_tenant(struct hf_slice sender, uint64_t realm);

#endif
