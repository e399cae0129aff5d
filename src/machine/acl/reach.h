/* reach.h: bounds the topics or groups that a user's patterns can match. Any thread. */
#ifndef HF_ACL_REACH_H
#define HF_ACL_REACH_H

#include "acl/acl.h"

/* `kind` is "topic:" or "group:". Calls cb with names and prefixes, which together cover all that the user's key
 * patterns and Kafka ACLs of that kind match, and possibly more. Returns false if cb does, or if any name may match. */
typedef bool hf_acl_reach_cb(void *data, struct hf_slice name, bool is_prefix);
bool hf_acl_reach(const struct hf_acl_user *u, const char *kind, hf_acl_reach_cb *cb, void *data);

#endif
