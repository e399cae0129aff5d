/* hidden.h: the names of the commands that only nodes submit (hf_command_internal). */
#ifndef HF_COMMAND_HIDDEN_H
#define HF_COMMAND_HIDDEN_H

#include <stdint.h>

#define HF_COMMAND_SETTING      "_setting"      /* name value: sets a replicated setting; "" deletes */
#define HF_COMMAND_READ_SETTING "_read-setting" /* name: log index, value or nil */
/* Imports the users of an ACL file. The first argument is "all" to replace the existing users, or "first" for a
 * cluster that has none; the second has the names and rules from hf_acl_file_read. Returns 1, or 0 if nothing was done.
 */
#define HF_COMMAND_USERS "_users"
/* A node reports its subscriber counts (types/publish.c); the argument is the payload of HF_OP_SUBSCRIBERS. */
#define HF_COMMAND_SUBSCRIBERS "_subscribers"
/* READ: a string with u64 node, u64 session, u64 number of the last report for each node that has reported. */
#define HF_COMMAND_REPORTERS "_reporters"
/* id hash since: registers the requirepass of a node (acl/passwords.h) */
#define HF_COMMAND_NODE_PASSWORD "_node-password"
#define HF_COMMAND_LEVEL         "_level" /* level: raises the cluster's feature level */
#define HF_COMMAND_EVICT         "_evict" /* the payload of HF_OP_EVICT: returns the number of deleted keys */
/* EXEC. Arguments: the number of watched keys, the key and decimal version of each, then for each command of the
 * transaction the number of its words and the words. */
#define HF_COMMAND_EXEC     "_exec"
#define HF_TXN_COMMANDS_MAX 65535u /* per EXEC, or in both branches of an HF.TXN together */
#define HF_TXN_COMPARES_MAX 65535u /* comparisons per HF.TXN; watched keys per EXEC */
/* READ: "_versions" key...: an array of the keys' versions (WATCH). An absent key has HF_WATCHED_ABSENT plus the index
 * of the state, or 0 below HF_LEVEL_REDIS_8. */
#define HF_COMMAND_VERSIONS "_versions"
#define HF_WATCHED_ABSENT   (UINT64_C(1) << 62)

#endif
