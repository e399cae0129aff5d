/* binding.h: stores users so that the rule tenant=NAME agrees with the records of tenants (R595). State thread only,
 * except for the first function. */
#ifndef HF_ACL_BINDING_H
#define HF_ACL_BINDING_H

#include "acl/tenant_record.h"

/* Returns the tenant in the text of a user; empty = none. */
struct hf_slice hf_binding_tenant(struct hf_slice text);
/* Reports whether the user may get this text: its tenant exists and does not change. Otherwise appends the reason. */
bool hf_binding_check(struct hf_store *s, struct hf_slice name, struct hf_slice text, struct hf_buf *error);
/* Reports whether the tenant may have this many users. Otherwise appends the reason. */
bool hf_binding_has_room(struct hf_slice tenant, uint32_t n_users, struct hf_buf *error);
/* Checks and stores a user, and reports it in the feed. On failure, `error` stays empty if the cluster has no room. */
bool hf_binding_put_user(struct hf_apply_ctx *cx, struct hf_slice name, struct hf_slice text, struct hf_buf *error);
/* Returns false if there is no such user. */
bool hf_binding_delete_user(struct hf_apply_ctx *cx, struct hf_slice name);

#endif
