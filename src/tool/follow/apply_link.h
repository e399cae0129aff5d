/* apply_link.h: a client of the cluster, for the commands with which it follows a source. */
#ifndef HF_FOLLOW_APPLY_LINK_H
#define HF_FOLLOW_APPLY_LINK_H

#include "follow/apply.h"
#include "tool/client.h"

struct follow_link {
    struct hf_tool tool;       /* a copy, with its own connection */
    int exit;                  /* HF_TOOL_OK until follow_link_fail is called */
    follow_execute_cb execute; /* if set, it gets the commands, and `tool` is unused */
    void *data;
};

/* Prints the first failure. Returns false. */
#define follow_link_fail(l, ...) hf_tool_fail_once(&(l)->exit, __VA_ARGS__)
/* Fails because the cluster has been unavailable for too long. */
bool follow_link_give_up(struct follow_link *l);
/* Prints an error and returns false if no server can be reached. */
bool follow_link_open(struct follow_link *l, const struct hf_tool *tool, uint64_t patience_ms);
/* Runs a command that is safe to repeat. Returns NULL on failure; an error reply is returned. */
redisReply *follow_link_call(struct follow_link *l, uint32_t database, int n, const char **words);
/* Returns the reply of HF.FOLLOW LIST, which is an array, or NULL on failure. */
redisReply *follow_link_list(struct follow_link *l);
/* Returns the entry of this source in that reply, or NULL. */
const redisReply *follow_link_find(const redisReply *list, const char *name);

#endif
