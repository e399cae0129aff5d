/* users.h: creates and deletes the users of a tenant. State thread only. */
#ifndef HF_COORD_USERS_H
#define HF_COORD_USERS_H

#include "command/command.h"

/* Creates the user that has the name of a tenant, whose record must exist. It may do everything in the realm. `hash` is
 * that of its password (hf_acl_hash). Returns false, with the error in `out`, if the user exists or has no room. */
bool hf_users_create_for_tenant(struct hf_apply_ctx *cx, struct hf_slice tenant, struct hf_slice hash,
                                struct hf_reply *out);
/* Deletes the record and the users of a tenant. */
void hf_users_drop_tenant(struct hf_apply_ctx *cx, struct hf_slice tenant);

#endif
