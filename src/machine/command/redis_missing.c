/* redis_missing.c: what to use instead of the commands of Redis and Valkey that Holdfast lacks. The texts appear in
 * errors, in docs/reference/redis-commands.md and in the report of `holdfast import --check`. */
#include "command/redis.h"

#include "base/util.h"
#include "command/command.h"

#include <string.h>

/* No command has a longer name, including its subcommand. */
#define NAME_BYTES_MAX 64u

/* The names are glob patterns, and the first match applies. */
static const struct {
    const char *names, *text;
} alternatives[] = {
    {"bgrewriteaof bgsave save",
     "every acknowledged write is already on disk; use `holdfast backup` or `holdfast export --rdb` for a copy"},
    {"failover cluster|failover sentinel|failover", "use `holdfast transfer` to change the leader"},
    {"replicaof slaveof",
     "use `holdfast member` to add a node, or `holdfast import --follow` to replicate from a Redis server"},
    {"psync", "Redis cannot be a replica of Holdfast; use `holdfast export --rdb` for a copy"},
    {"migrate", "use `DUMP` and `RESTORE` for single keys, or `holdfast export --rdb` for all"},
    {"restore-asking", "use `RESTORE`"},
    {"cluster|meet cluster|forget cluster|replicate cluster|reset sentinel|monitor sentinel|remove",
     "use `holdfast member` to add and remove nodes"},
    {"cluster|links cluster|myshardid cluster|replicas cluster|slaves", "use `CLUSTER SHARDS` or `holdfast status`"},
    {"cluster|getkeysinslot clusterscan", "use `SCAN`, which returns all keys on any node"},
    {"cluster|flushslot sflush", "use `FLUSHALL`, or `SCAN` and `DEL`"},
    {"cluster|slot-stats hotkeys hotkeys|*", "use `HF.HOTKEYS`"},
    {"cluster|* trimslots",
     "slots are not assigned by clients; use `holdfast member` or `holdfast rebalance` to change the cluster"},
    {"sentinel|*", "the nodes elect their leader without Sentinel; use `holdfast status` and `CONFIG SET`"},
    {"client|capa", "omit it; every node accepts all commands without a redirection"},
    {"client|import-source", "use `holdfast import --follow`"},
    {"commandlog commandlog|*", "use `SLOWLOG`"},
    {"latency|doctor latency|graph latency|histogram", "use `SLOWLOG`, `INFO commandstats` or the metrics"},
    {"memory|doctor memory|malloc-stats", "use `INFO memory` or the metrics"},
    {"memory|purge", "use the setting `state-memory` to limit the memory of a node"},
    {"debug|*", "use `INFO`, `OBJECT`, `MEMORY USAGE` or `holdfast sql` to inspect the state"},
    {"module|load module|loadex module|unload", "there are no modules; use `FUNCTION LOAD` to run code in the server"},
    {"script|debug", "use `redis.log()`, or debug the script on a Redis server"},
    {"script|show", "use `FUNCTION LOAD` and `FUNCTION LIST WITHCODE` for code that must be read back"},
    {"pfdebug pfselftest", "these commands test Redis itself; use `PFCOUNT` or `GET` to inspect a HyperLogLog"},
    {"arcount ardel ardelrange arget argetrange argrep arinfo arinsert arlastitems arlen armget armset arnext arop "
     "arring arscan arseek arset",
     "there are no arrays; use a list, or a hash with the indexes as fields"},
    {"vadd vcard vdim vemb vgetattr vinfo vismember vlinks vrandmember vrange vrem vsetattr vsim",
     "there is no similarity search; use a vector database"},
    {"json.*", "use a hash, or a string and `cjson` in a script"},
    {"ft.*", "there is no search; use sets or sorted sets as indexes"},
    {"ts.*", "use a stream, or a sorted set with the time as score"},
    {"bf.* cf.*", "use a set, or `SETBIT` and `GETBIT` with hashes that the client computes"},
    {"cms.* topk.*", "use a sorted set with `ZINCRBY`"},
    {"tdigest.*", "use a sorted set with `ZRANK` and `ZRANGE`"},
};

const char *hf_redis_alternative(struct hf_slice name)
{
    if (name.len > NAME_BYTES_MAX || hf_command_find_full(name) != NULL)
        return NULL;
    for (size_t i = 0; i < sizeof alternatives / sizeof alternatives[0]; i++) {
        for (const char *names = alternatives[i].names; *names != '\0';) {
            size_t n = strcspn(names, " ");

            if (hf_glob_match(hf_slice(names, n), name, true))
                return alternatives[i].text;
            names += n + (names[n] == ' ');
        }
    }
    return NULL;
}

void hf_redis_add_alternative(const struct hf_args *args, struct hf_reply *error)
{
    const struct hf_command *row = hf_command_find(args->at[0]);
    struct hf_reader in = hf_reader(hf_buf_slice(&error->buf));
    struct hf_buf text = {0};
    const char *alternative = NULL;

    if (row == NULL) {
        alternative = hf_redis_alternative(args->at[0]);
    } else if (row->subcommands != NULL && args->n > 1 && args->at[1].len <= NAME_BYTES_MAX) {
        hf_buf_printf(&text, "%s|", row->name);
        hf_buf_put(&text, args->at[1].ptr, args->at[1].len);
        alternative = hf_redis_alternative(hf_buf_slice(&text));
        text.len = 0;
    }
    if (alternative != NULL) {
        struct hf_slice old;

        (void)hf_read_u8(&in);
        old = hf_read_slice(&in);
        hf_buf_put(&text, old.ptr, old.len);
        hf_buf_printf(&text, "%s(not supported by Holdfast: %s)", row != NULL ? " " : "", alternative);
        hf_buf_put_u8(&text, 0);
        error->buf.len = 0;
        hf_reply_error(error, (const char *)text.data);
    }
    hf_buf_free(&text);
}
