/* redis.h: the COMMAND INFO metadata of the commands that Redis also has. The command table and COMMAND use it. */
#ifndef HF_COMMAND_REDIS_H
#define HF_COMMAND_REDIS_H

#include "base/buf.h"

#define HF_REDIS_KEYS_MAX 3u

struct hf_redis_row {
    const char *name;       /* "get", "client|list" */
    const char *flags;      /* separated by spaces */
    const char *categories; /* ACL categories, without the @ */
    /* The key flags, one string for each role that keys have in the command; NULL = none. A string may begin with "? "
     * if the data determines the key, or with the keyword that precedes the key. */
    const char *keys[HF_REDIS_KEYS_MAX];
};

/* All Redis 8 commands by topic, with the names separated by spaces. A group without a title ends the array. */
struct hf_redis_group {
    const char *title, *names;
};
extern const struct hf_redis_group hf_redis_groups[];
/* Both ignore case. hf_redis_has_category knows only the categories that Holdfast lacks. */
bool hf_redis_has_command(struct hf_slice name);
bool hf_redis_has_category(struct hf_slice name);

/* Returns NULL if Redis does not have the command. */
const struct hf_redis_row *hf_redis_row_of(const char *name);

#endif
