/* outcome.c: the outcome and the Redis error message of each cause. Clients and other nodes match these messages. */
#include "proxy/outcome.h"

#include "base/names.h"
#include "command/slot.h"
#include "command/status.h"
#include "entry/level.h"

#include <inttypes.h>

static const struct {
    enum hf_outcome outcome;
    const char *text, *after_detail; /* the latter is NULL if the message has no detail */
} causes[] = {
    [HF_CAUSE_NOT_COMMITTED] = {HF_OUTCOME_UNKNOWN,
                                "UNKNOWN outcome: leadership was lost or the time limit passed while the command was "
                                "being replicated; it may have been executed; check before retrying",
                                NULL},
    [HF_CAUSE_WRITE_LOST] = {HF_OUTCOME_UNKNOWN,
                             "UNKNOWN outcome: the connection to the leader was lost before its reply arrived; the "
                             "command may have been executed; check before retrying",
                             NULL},
    [HF_CAUSE_WAIT_LOST] = {HF_OUTCOME_UNKNOWN,
                            "UNKNOWN outcome: the leader was lost while it executed the command, and no other leader "
                            "could be reached; it may have been executed",
                            NULL},
    [HF_CAUSE_INVALID_REPLY] = {HF_OUTCOME_UNKNOWN,
                                "UNKNOWN outcome: the leader's reply could not be read; the command may have been "
                                "executed; check before retrying",
                                NULL},
    [HF_CAUSE_REPLY_TOO_LARGE] = {HF_OUTCOME_UNKNOWN,
                                  "UNKNOWN outcome: the reply is too large to be forwarded by this node; the command "
                                  "may have been executed; connect to the leader and check before retrying",
                                  NULL},
    [HF_CAUSE_LEADER_TIMEOUT] =
        {HF_OUTCOME_NO_LEADER,
         "NOLEADER No leader could be reached within the time limit; the command was not executed; retry later", NULL},
    [HF_CAUSE_READ_LOST] = {HF_OUTCOME_NO_LEADER,
                            "NOLEADER The connection to the leader was lost before the reply to this read arrived; it "
                            "has no effect; retry it",
                            NULL},
    [HF_CAUSE_HOLE] = {HF_OUTCOME_NO_LEADER,
                       "NOLEADER The connection to the leader was lost; the command was not executed, but later "
                       "commands of this connection may have been",
                       NULL},
    [HF_CAUSE_STOPPING] = {HF_OUTCOME_NO_LEADER,
                           "NOLEADER This node is shutting down; the command was not executed; retry at another node",
                           NULL},
    [HF_CAUSE_DISK_FULL] = {HF_OUTCOME_NO_SPACE, "NOSPACE the disk of node ",
                            " is nearly full, so the command was not executed: free disk space on it or delete keys "
                            "(min-free-disk is the threshold)"},
    [HF_CAUSE_REVERTED] = {HF_OUTCOME_OVERLOADED,
                           "REVERTED The leader lacks entries that a member has applied; "
                           "the command was not executed; see holdfast status",
                           NULL},
    [HF_CAUSE_SUPERSEDED] =
        {HF_OUTCOME_NO_LEADER,
         "NOLEADER This cluster was recovered elsewhere, so this copy refuses reads and writes; the "
         "command was not executed; see holdfast status",
         NULL},
    [HF_CAUSE_LEADER_BUSY] =
        {HF_OUTCOME_OVERLOADED,
         "OVERLOADED Too many commands are waiting at the leader; the command was not executed; retry later", NULL},
    [HF_CAUSE_NO_MEMORY] = {HF_OUTCOME_OVERLOADED,
                            "OVERLOADED The clients of this user hold too much of the leader's memory; the command "
                            "was not executed",
                            NULL},
    [HF_CAUSE_TOO_LARGE_FOR_LOG] = {HF_OUTCOME_TOO_LARGE,
                                    "ERR the command is too large for the log; it was not executed", NULL},
    [HF_CAUSE_TOO_LARGE_TO_FORWARD] =
        {HF_OUTCOME_TOO_LARGE, "ERR the command is too large to be forwarded to the leader; it was not executed", NULL},
    [HF_CAUSE_LOADING] = {HF_OUTCOME_NO_LEADER, HF_ERR_LOADING, NULL},
    [HF_CAUSE_HELD] = {HF_OUTCOME_NEEDS_LEVEL, "ERR the command was not executed: it needs feature level ",
                       ", and " HF_LEVEL_HELD_TEXT},
    [HF_CAUSE_MISROUTED] = {HF_OUTCOME_MISROUTED,
                            "MISROUTED This shard does not serve the slot; the command was not executed", NULL},
    [HF_CAUSE_CROSS_SLOT] = {HF_OUTCOME_REPLIED, HF_ERR_CROSSSLOT, NULL},
    [HF_CAUSE_SOME_SHARDS] = {HF_OUTCOME_UNKNOWN,
                              "UNKNOWN outcome: not every shard has confirmed the command; it may have been executed "
                              "in some of them; check before retrying",
                              NULL},
};

enum hf_outcome hf_outcome_of(enum hf_cause cause)
{
    return causes[cause].outcome;
}

void hf_cause_format(enum hf_cause cause, uint64_t detail, struct hf_reply *reply)
{
    if (cause == HF_CAUSE_NONE)
        return;
    reply->buf.len = 0;
    if (cause == HF_CAUSE_DISK_FULL)
        hf_reply_errorf(reply, "%s%s%s", causes[cause].text, HF_NODE_LABEL(detail), causes[cause].after_detail);
    else if (causes[cause].after_detail)
        hf_reply_errorf(reply, "%s%" PRIu64 "%s", causes[cause].text, detail, causes[cause].after_detail);
    else
        hf_reply_error(reply, causes[cause].text);
}
