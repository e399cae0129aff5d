/* caller.h: permissions that depend on the state, for commands that reach keys or topics without naming them: those of
 * leases, sessions and timers, HF.TOPIC LIST and HF.GROUP. They apply from HF_LEVEL_OWNERS. The results are equal on
 * all nodes. For the thread that has the store, unless a function takes no store. */
#ifndef HF_ACL_CALLER_H
#define HF_ACL_CALLER_H

#include "acl/acl.h"

#define HF_ERR_FOREIGN_LEASE   "NOPERM No permissions to access a key of this lease, or the keys of its owner"
#define HF_ERR_FOREIGN_SESSION "NOPERM This session belongs to another user"

/* Reports whether the handler of this row needs the name of its user in its context. */
bool hf_command_needs_caller(const struct hf_command *row);

/* The user of one command. Its rules are parsed only if a check needs them. */
struct hf_caller {
    struct hf_store *store;
    struct hf_slice name;
    /* private */
    const char *command;
    const struct hf_command *row;
    struct hf_acl_user *rules;
    bool is_unconfined;
    struct hf_buf related[2]; /* the owners that were compared with it, by the result */
};

/* An empty name means `default`. `command` is the name of a row. Both are borrowed. */
struct hf_caller hf_caller_open(struct hf_store *s, struct hf_slice name, const char *command);
void hf_caller_close(struct hf_caller *c);
/* Reports whether there is a key that the user may not access with the command. */
bool hf_caller_is_confined(struct hf_caller *c);
/* Reports whether the user may read this key with the command. Call hf_caller_is_confined first; this function does not
 * use the store. */
bool hf_caller_may_read(const struct hf_caller *c, struct hf_slice key);
/* Reports whether the user may read or write this topic. */
bool hf_caller_sees_topic(struct hf_caller *c, struct hf_slice topic);
/* Reports whether these rules allow reading this topic, with any command. */
bool hf_acl_may_read_topic(const struct hf_acl_user *u, struct hf_slice topic);

/* ---- owners -------------------------------------------------------------------------------------- */

#define HF_OWNERS_KEY hf_slice("U", 1) /* in HF_DATABASE_BROKER */

/* Returns the user that has created this live lease or session, or "" if none is recorded. Borrowed until the next call
 * on the store. */
struct hf_slice hf_owner_get(struct hf_store *s, uint64_t id);
/* Records it. An empty name deletes the record. Does nothing below the level. */
void hf_owner_put(struct hf_apply_ctx *cx, uint64_t id, struct hf_slice name);
bool hf_caller_owns(struct hf_caller *c, uint64_t id);
bool hf_caller_may_use_session(struct hf_caller *c, uint64_t id);

/* ---- leases -------------------------------------------------------------------------------------- */

enum hf_lease_use {
    HF_LEASE_UNUSED,
    HF_LEASE_HOLD,  /* renews it, adds a key or reads its times. Its owner may always do that */
    HF_LEASE_REACH, /* deletes or names its keys */
};

/* Returns how a command, whose arity was checked, uses a lease, and sets *id. */
enum hf_lease_use hf_lease_use_of(const struct hf_command *row, const struct hf_args *args, uint64_t *id);
/* Decides by the keys in this shard. shard/route/leases.c has consulted the others (R420). */
bool hf_caller_may_use_lease(struct hf_caller *c, uint64_t id, enum hf_lease_use use);
/* The same for one check. Returns true after writing the error. */
bool hf_lease_refuses(struct hf_store *s, struct hf_slice user, const char *command, uint64_t id, enum hf_lease_use use,
                      struct hf_reply *out);
/* Likewise, in addition, for a command of a script, which no route has seen. */
bool hf_lease_refuses_script(struct hf_store *s, struct hf_slice user, const struct hf_command *row,
                             const struct hf_args *args, struct hf_reply *out);

/* READ, in any shard: `_lease-rights user (command id)...` returns a string with u32 number of shards, and for each
 * pair u64 id and u8 flags. The id 0 stands for all leases, in ascending order. */
#define HF_COMMAND_LEASE_RIGHTS "_lease-rights"
/* `_lease-owner user (command id)...` is the same, but does not test the keys. */
#define HF_COMMAND_LEASE_OWNER "_lease-owner"
enum { HF_LEASE_IS_LIVE = 1, HF_LEASE_IS_OWN = 2, HF_LEASE_IS_FORBIDDEN = 4 };

#endif
