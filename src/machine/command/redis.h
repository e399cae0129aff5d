/* redis.h: the words of COMMAND INFO for commands that Redis has too: of the table itself, and of COMMAND. */
#ifndef HF_COMMAND_REDIS_H
#define HF_COMMAND_REDIS_H

#include "base/buf.h"

#define HF_REDIS_KEYS_MAX 3u

struct hf_redis_row {
    const char *name;       /* "get", "client|list" */
    const char *flags;      /* words with a space between them */
    const char *categories; /* of ACLs, without the @ */
    /* What happens to keys; several where some have a part of their own; NULL = none. Before it "? " when the data tell
     * which key that is, or the word that it stands behind. */
    const char *keys[HF_REDIS_KEYS_MAX];
};

/* All commands of Redis 8 by topic, with a space between the names; ended by a group without a title. */
struct hf_redis_group {
    const char *title, *names;
};
extern const struct hf_redis_group hf_redis_groups[];
/* In any case. Categories: only those that Holdfast does not have. */
bool hf_redis_has_command(struct hf_slice name);
bool hf_redis_has_category(struct hf_slice name);

/* NULL when Redis does not have it. */
const struct hf_redis_row *hf_redis_row_of(const char *name);

#endif
