/* category.c: the ACL categories of commands. Redis commands have the categories that Redis gives them (redis.c); those
 * of other commands are derived from their flags and group.
 *
 * Scripts are checked while the log is applied, so a rule must allow the same commands on all nodes, even across
 * releases. tests/golden/acl/commands.txt records the released categories. */
#include "command/category.h"

#include "command/ops.h"
#include "command/redis.h"

#include <string.h>

static const char *const names[HF_CATEGORIES] = {
    "keyspace", "read",   "write",       "set",       "sortedset",  "list",        "hash",
    "string",   "bitmap", "hyperloglog", "geo",       "stream",     "pubsub",      "admin",
    "fast",     "slow",   "blocking",    "dangerous", "connection", "transaction", "scripting",
};

const char *hf_category_name(unsigned i)
{
    return names[i];
}

uint32_t hf_category_find(struct hf_slice name)
{
    for (unsigned i = 0; i < HF_CATEGORIES; i++)
        if (hf_slice_is(name, names[i]))
            return UINT32_C(1) << i;
    return 0;
}

static uint32_t of_words(const char *words)
{
    uint32_t categories = 0;

    while (*words != '\0') {
        size_t n = strcspn(words, " ");

        categories |= hf_category_find(hf_slice(words, n));
        words += n + (words[n] == ' ');
    }
    return categories;
}

static uint32_t of_group(const struct hf_command *row)
{
    switch (row->doc.group) {
    case HF_GROUP_CONNECTION:
        return HF_CATEGORY_CONNECTION;
    case HF_GROUP_GENERIC:
        return HF_CATEGORY_KEYSPACE;
    case HF_GROUP_STRING:
        return HF_CATEGORY_STRING;
    case HF_GROUP_HASH:
        return HF_CATEGORY_HASH;
    case HF_GROUP_LIST:
        return HF_CATEGORY_LIST;
    case HF_GROUP_SET:
        return HF_CATEGORY_SET;
    case HF_GROUP_SORTED_SET:
        return HF_CATEGORY_SORTED_SET;
    case HF_GROUP_BITMAP:
        return HF_CATEGORY_BITMAP;
    case HF_GROUP_HYPERLOGLOG:
        return HF_CATEGORY_HYPERLOGLOG;
    case HF_GROUP_GEO:
        return HF_CATEGORY_GEO;
    case HF_GROUP_STREAM:
    case HF_GROUP_TOPIC:
        return HF_CATEGORY_STREAM;
    case HF_GROUP_PUBSUB:
        return HF_CATEGORY_PUBSUB;
    case HF_GROUP_HOLDFAST:
        return row->keys.first != 0 && !hf_has_prefix_str(hf_slice_str(row->name), "hf.timer|") ? HF_CATEGORY_STRING
                                                                                                : 0;
    case HF_GROUP_TRANSACTIONS:
        return HF_CATEGORY_TRANSACTION;
    case HF_GROUP_SCRIPTING:
        return HF_CATEGORY_SCRIPTING;
    case HF_GROUP_SERVER:
    case HF_GROUP_CLUSTER:
    case HF_GROUP_SQL:
        return 0;
    }
    return 0;
}

uint32_t command_categories(const struct hf_command *row)
{
    const struct hf_redis_row *redis = hf_redis_row_of(row->op == HF_OP_RESTORE ? "restore" : row->name);
    uint32_t categories = 0;

    if (redis != NULL)
        return of_words(redis->categories);
    /* Neither +@read nor +@write may grant the administration of tenants. */
    if ((row->flags & HF_CMD_ADMIN) && hf_has_prefix_str(hf_slice_str(row->name), "hf.tenant|"))
        return HF_CATEGORY_ADMIN | HF_CATEGORY_DANGEROUS | HF_CATEGORY_SLOW;
    /* Pages contain deleted rows, and bypass triggers and constraints. */
    if ((row->flags & (HF_CMD_SQL | HF_CMD_READ)) && hf_has_prefix_str(hf_slice_str(row->name), "sql.pages|"))
        return HF_CATEGORY_DANGEROUS | HF_CATEGORY_SLOW;
    /* SQL.IMPORT stores unchecked pages, so +@write must not grant it. */
    if ((row->flags & HF_CMD_WRITE) && !(row->doc.group == HF_GROUP_SQL && (row->flags & HF_CMD_ADMIN)))
        categories |= HF_CATEGORY_WRITE;
    /* The pages that SQL.EXPORT returns contain deleted rows, and the other two cover the data of all users, so
     * +@read must not grant them. */
    if ((row->flags & HF_CMD_READ) && !(row->flags & HF_CMD_NOGATE) && strcmp(row->name, "sql.export") != 0 &&
        strcmp(row->name, "hf.shard|sizes") != 0 && strcmp(row->name, "hf.upgrade|check") != 0)
        categories |= HF_CATEGORY_READ;
    if (row->flags & HF_CMD_ADMIN)
        categories |= HF_CATEGORY_ADMIN;
    if (row->flags & (HF_CMD_ADMIN | HF_CMD_SLOW_READ))
        categories |= HF_CATEGORY_DANGEROUS;
    return categories | of_group(row) | (row->flags & HF_CMD_FAST ? HF_CATEGORY_FAST : HF_CATEGORY_SLOW);
}
