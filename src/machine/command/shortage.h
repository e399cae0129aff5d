/* shortage.h: which commands need disk space, and what the leader has decided to refuse.
 *
 * The leader refuses most such commands before it proposes them (shard/quota). It cannot see the commands of a script
 * or of a trigger, so it also records its decision in a replicated setting, on which apply may depend. The setting
 * exists only from HF_LEVEL_QUOTAS on, and only while something is refused. */
#ifndef HF_COMMAND_SHORTAGE_H
#define HF_COMMAND_SHORTAGE_H

#include "command/command.h"

/* In ascending order. Scripts depend on the need of each command, so it is part of the replicated semantics. */
enum hf_need {
    HF_NEED_NONE,   /* it deletes, consumes, moves or renews */
    HF_NEED_LITTLE, /* a worker needs it to start, such as a lease: refused only when a disk is critical */
    HF_NEED_SCRIPT, /* it depends on the commands that the script calls */
    HF_NEED_DATA,
};
/* Of a command that contains no others. */
enum hf_need hf_row_need(const struct hf_command *row, const struct hf_args *args);

/* The value of the setting: the flags in decimal, with HF_SHORTAGE_DIVIDED "/max_bytes/topics_max_bytes", and then a
 * space and the name of each topic that is at its limit. */
#define HF_SETTING_SHORTAGE "space.shortage"

enum hf_shortage_flags {
    HF_SHORTAGE_LOW = 1 << 0,      /* a member is below min-free-disk */
    HF_SHORTAGE_CRITICAL = 1 << 1, /* a member has released its ballast */
    HF_SHORTAGE_TOPICS = 1 << 2,   /* no topic may grow */
    HF_SHORTAGE_NAMED = 1 << 3,    /* the named topics may not grow */
    HF_SHORTAGE_DIVIDED = 1 << 4,  /* from HF_LEVEL_SHARES: LOW and TOPICS concern only the root */
};

struct hf_shortage {
    unsigned flags;
    uint64_t max_bytes, topics_max_bytes; /* the sizes from which LOW and TOPICS apply to a tenant */
    struct hf_slice topics;               /* borrowed from the value */
};

struct hf_shortage hf_shortage_parse(struct hf_slice value);
/* What a tenant holds of the disk: its size, and its flushed keys until they are deleted. */
uint64_t hf_shortage_held_bytes(struct hf_store *s, uint64_t realm);
/* Returns the shortage as it applies to a tenant that holds so much. */
struct hf_shortage hf_shortage_of_tenant(struct hf_shortage shortage, uint64_t held_bytes);
/* Returns that of the entered realm. */
struct hf_shortage hf_shortage_get(struct hf_store *s);
bool hf_shortage_stops_topic(struct hf_shortage shortage, struct hf_slice name);

#define HF_SHORTAGE_HINT "holdfast status shows what uses the space, and the remedy"
#define HF_ERR_SHORTAGE  "NOSPACE the disk of a node is nearly full, so the command was not executed: " HF_SHORTAGE_HINT
#define HF_TOPIC_SHORTAGE                                                                                              \
    "the topic cannot grow, because it has reached a size limit or a disk is nearly full: " HF_SHORTAGE_HINT

#endif
