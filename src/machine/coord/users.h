/* users.h: what user.c shares with the other commands that change users. State thread only. */
#ifndef HF_COORD_USERS_H
#define HF_COORD_USERS_H

#include "command/command.h"

static inline bool hf_users_is_default(struct hf_slice name)
{
    return hf_slice_eq(name, hf_slice_str("default"));
}

/* Appends the error of a change. An empty one means that the cluster has no room. */
void hf_users_refuse(struct hf_store *s, const struct hf_buf *error, struct hf_reply *out);
/* Creates the user that has the name of a tenant, whose record must exist. It may do everything in the realm. `hash` is
 * that of its password (hf_acl_hash). Returns false, with the error in `out`, if the user exists or has no room. */
bool hf_users_create_for_tenant(struct hf_apply_ctx *cx, struct hf_slice tenant, struct hf_slice hash,
                                struct hf_reply *out);
/* Deletes the record and the users of a tenant. */
void hf_users_drop_tenant(struct hf_apply_ctx *cx, struct hf_slice tenant);

/* configure.c: the row of HF_COMMAND_CONFIGURE. */
int hf_configure_plan(struct hf_plan *plan, const struct hf_args *args);
void hf_configure_apply(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out);

#endif
