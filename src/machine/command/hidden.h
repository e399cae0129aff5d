/* hidden.h: the names of the commands that only nodes submit (hf_command_internal). */
#ifndef HF_COMMAND_HIDDEN_H
#define HF_COMMAND_HIDDEN_H

#include <stdbool.h>
#include <stdint.h>

#define HF_COMMAND_SETTING      "_setting"      /* name value: sets a replicated setting; "" deletes */
#define HF_COMMAND_READ_SETTING "_read-setting" /* name: log index, value or nil */
/* How users come from an ACL file: "all" takes the place of those that there are, "first" is for a cluster that has
 * none; then names and texts as hf_acl_file_read gives them. Returns 1, or 0 when nothing was done. */
#define HF_COMMAND_USERS "_users"
/* A node reports its subscriber counts (types/publish.c); the argument is the payload of HF_OP_SUBSCRIBERS. */
#define HF_COMMAND_SUBSCRIBERS "_subscribers"
/* READ: a string with u64 node, u64 session, u64 number of the last report for each node that has reported. */
#define HF_COMMAND_REPORTERS "_reporters"
/* id hash since: registers the requirepass of a node (acl/passwords.h) */
#define HF_COMMAND_NODE_PASSWORD "_node-password"
#define HF_COMMAND_LEVEL         "_level" /* level: raises the cluster's feature level */
/* EXEC on its way: "_exec", number of watched keys, then key and version (decimal) of each, then for each command of
 * the transaction the number of its words, and the words. */
#define HF_COMMAND_EXEC     "_exec"
#define HF_TXN_COMMANDS_MAX 65535u /* of one transaction, EXEC's or HF.TXN's; of HF.TXN both branches together */
#define HF_TXN_COMPARES_MAX 65535u /* of one HF.TXN; watched keys of one EXEC */
/* READ: "_versions" key...: an array of the keys' versions, 0 for one that is absent (WATCH). */
#define HF_COMMAND_VERSIONS "_versions"

#endif
