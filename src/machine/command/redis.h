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

/* The commands that Valkey has and Redis does not, separated by spaces. */
extern const char hf_valkey_names[];

/* Returns what to use instead of a command of Redis, its bundled modules or Valkey that the command table lacks. The
 * name has the form "bgsave" or "memory|doctor", in any case. The text is static, begins in lower case and has no final
 * period. Returns NULL for a supported command and for an unknown name; hf_command_find_full distinguishes them. */
const char *hf_redis_alternative(struct hf_slice name);
/* Adds the alternative, if there is one, to the error of hf_command_resolve for these arguments. Must not be used
 * inside a log entry, where errors have to be the same in all releases. */
struct hf_args;
struct hf_reply;
void hf_redis_add_alternative(const struct hf_args *args, struct hf_reply *error);

/* Returns NULL if Redis does not have the command. */
const struct hf_redis_row *hf_redis_row_of(const char *name);

#endif
