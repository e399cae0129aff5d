/* backup_shards.c: `holdfast backup` of a cluster with several shards (backup_set.h). Each shard is fetched by its own
 * thread, because a node discards a copy that is not read. */
#include "data/backup_set.h"

#include "base/mem.h"
#include "tool/info.h"
#include "tool/json.h"
#include "tool/shards.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#define ATTEMPTS_MAX  5u
#define BUSY_ATTEMPTS 2u   /* afterwards, a shard that seems busy counts as unreachable */
#define RETRY_MS      1000 /* the pause of a failed attempt has ended by then */
#define PREPARE_S     75   /* longer than a node takes to give up */

struct attempt;

struct part {
    struct attempt *attempt;
    uint32_t shard;
    const char *node;
    redisContext *link; /* for PREPARE and CANCEL */
    char *path;
    pthread_t thread;
    bool has_thread;
    enum hf_backup_outcome outcome; /* 0 = another part failed first */
    struct hf_backup_info info;
    uint64_t file_bytes;
    char why[HF_WHY_BYTES / 2];
};

struct attempt {
    struct hf_tool *tool;
    const struct hf_backup_target *target;
    struct hf_backup_set set;
    enum hf_backup_records records;
    bool prints_result;
    atomic_bool has_failed;
    uint32_t n_parts;
    struct part parts[HF_SHARDS_MAX];
};

bool hf_backup_is_sharded(struct hf_tool *tool)
{
    redisReply *info = redisCommand(tool->link, "INFO raft shards");
    bool is_sharded = info && info->type == REDIS_REPLY_STRING && hf_info_number(info, "shards") > 1;

    if (is_sharded)
        hf_info_text(info, "raft_cluster_id", tool->client.cluster, sizeof tool->client.cluster);
    freeReplyObject(info);
    return is_sharded;
}

/* ---- the restore point ----------------------------------------------------------------------------------- */

/* Successive attempts use the followers in turn, and then the leader. Returns NULL if no member has an address. */
static const char *choose_member(const struct hf_listing *l, uint32_t shard, unsigned turn)
{
    const char *found[HF_SHARD_NODES_MAX] = {0};
    unsigned n = 0;

    for (int is_leader = 0; is_leader < 2; is_leader++)
        for (const struct hf_listed_node *m = l->nodes; m < l->nodes + l->n_nodes && n < HF_SHARD_NODES_MAX; m++)
            if (m->shard == shard && m->is_connected && *m->address && (m->is_ready || is_leader) &&
                (strcmp(m->name, l->shards[shard].leader) == 0) == is_leader)
                found[n++] = m->address;
    return n != 0 ? found[turn % n] : NULL;
}

/* A shard that is busy with long commands is listed as unreachable, although its members have a leader. */
static const char *find_busy_member(const struct hf_tool *tool, const struct hf_listing *l, uint32_t shard)
{
    char why[HF_WHY_BYTES];

    for (const struct hf_listed_node *m = l->nodes; m < l->nodes + l->n_nodes; m++) {
        redisContext *link =
            m->shard == shard && *m->address ? hf_tool_connect_member(tool, m->address, why, sizeof why) : NULL;
        redisReply *info = link ? redisCommand(link, "INFO raft") : NULL;
        bool has_leader = info && info->type == REDIS_REPLY_STRING && hf_info_number(info, "raft_leader_id") != 0;

        freeReplyObject(info);
        redisFree(link);
        if (has_leader)
            return m->address;
    }
    return NULL;
}

static bool choose_members(struct attempt *a, const struct hf_listing *l, unsigned turn)
{
    for (uint32_t shard = 0; shard < l->n_shards; shard++) {
        enum hf_listed_state state = l->shards[shard].state;
        const char *node = state == HF_LISTED_SERVING ? choose_member(l, shard, turn) : NULL;

        if (state == HF_LISTED_SPLITTING || state == HF_LISTED_CLEANING)
            return hf_tool_fail(
                false, "shard %" PRIu32 " is being split or is cleaning up; repeat the backup afterwards", shard);
        if (!node && turn < BUSY_ATTEMPTS)
            node = find_busy_member(a->tool, l, shard);
        if (node)
            a->parts[a->n_parts++] = (struct part){.attempt = a, .shard = shard, .node = node};
        else if (a->target->may_be_partial)
            a->set.missing |= UINT64_C(1) << shard;
        else
            return hf_tool_fail(
                false, "shard %" PRIu32 " is unreachable; holdfast backup --partial saves the other shards", shard);
    }
    return a->n_parts != 0 || hf_tool_fail(false, "all shards are unreachable");
}

static void send_step(const struct part *p, const char *step)
{
    const struct hf_backup_set *set = &p->attempt->set;
    bool omits = set->missing != 0 && strcmp(step, "CANCEL") != 0;
    char list[HF_SET_LIST_BYTES], command[80 + HF_SET_LIST_BYTES];
    int is_written = 0;

    snprintf(command, sizeof command, "HF.BACKUP POINT %s %" PRIu64 "%s%s", step, set->point, omits ? " WITHOUT " : "",
             omits ? hf_backup_set_list_missing(set, ' ', list) : "");
    if (redisAppendCommand(p->link, command) == REDIS_OK)
        while (!is_written && redisBufferWrite(p->link, &is_written) == REDIS_OK)
            continue;
}

/* Returns HF_BACKUP_SAVED for OK, and prints any error unless is_quiet. */
static enum hf_backup_outcome await_step(const struct part *p, bool is_quiet)
{
    void *answer = NULL;
    redisReply *reply = redisGetReply(p->link, &answer) == REDIS_OK ? answer : NULL;
    enum hf_backup_outcome outcome = HF_BACKUP_SAVED;

    if (!reply || hf_tool_is_error(reply, NULL)) {
        outcome = !reply || hf_tool_is_error(reply, "TRYAGAIN") ? HF_BACKUP_SOURCE_FAILED : HF_BACKUP_FAILED;
        if (!is_quiet)
            hf_tool_error("%s: %s", p->node, reply ? reply->str : hf_tool_trouble(p->link));
    }
    freeReplyObject(reply);
    return outcome;
}

static enum hf_backup_outcome worse(enum hf_backup_outcome a, enum hf_backup_outcome b)
{
    return a > b ? a : b;
}

static enum hf_backup_outcome make_point(struct attempt *a)
{
    struct part *end = a->parts + a->n_parts;
    enum hf_backup_outcome outcome = HF_BACKUP_SAVED;

    for (struct part *p = a->parts; p < end; p++) {
        p->link = hf_tool_connect_member(a->tool, p->node, p->why, sizeof p->why);
        if (!p->link)
            return hf_tool_fail(HF_BACKUP_SOURCE_FAILED, "%s", p->why);
        redisSetTimeout(p->link, (struct timeval){.tv_sec = PREPARE_S});
    }
    for (const struct part *p = a->parts; p < end; p++)
        send_step(p, "PREPARE");
    for (const struct part *p = a->parts; p < end; p++)
        outcome = worse(outcome, await_step(p, false));
    if (outcome != HF_BACKUP_SAVED || hf_tool_is_stopped())
        return outcome;
    send_step(a->parts, "MAKE");
    return await_step(a->parts, false);
}

/* ---- the files ------------------------------------------------------------------------------------------- */

static void *fetch_part(void *data)
{
    struct part *p = data;
    struct attempt *a = p->attempt;
    struct hf_backup_source source = {.tool = a->tool, .node = p->node, .point = a->set.point, .records = a->records};
    struct hf_backup_target target = *a->target;

    target.path = p->path;
    target.is_quiet = true;
    if (hf_backup_start(&source, &p->info, p->why, sizeof p->why)) {
        if (!atomic_load(&a->has_failed))
            p->outcome = hf_backup_save(&source, &target, &p->info, &p->file_bytes, p->why, sizeof p->why);
        hf_backup_end(&source);
    } else {
        p->outcome = HF_BACKUP_SOURCE_FAILED;
    }
    if (p->outcome != HF_BACKUP_SAVED)
        atomic_store(&a->has_failed, true);
    return NULL;
}

static enum hf_backup_outcome fetch_parts(struct attempt *a)
{
    struct part *end = a->parts + a->n_parts;
    enum hf_backup_outcome outcome = HF_BACKUP_SAVED;

    for (struct part *p = a->parts; p < end; p++) {
        p->has_thread = pthread_create(&p->thread, NULL, fetch_part, p) == 0;
        if (!p->has_thread) {
            atomic_store(&a->has_failed, true);
            outcome = hf_tool_fail(HF_BACKUP_FAILED, "cannot start a thread");
        }
    }
    for (const struct part *p = a->parts; p < end; p++) {
        if (p->has_thread)
            pthread_join(p->thread, NULL);
        if (p->outcome > HF_BACKUP_SAVED)
            hf_tool_error("shard %" PRIu32 ": %s", p->shard, p->why);
        outcome = worse(outcome, p->outcome);
    }
    return outcome;
}

static void print_result(const struct attempt *a)
{
    json_t *shards = a->tool->style == HF_TOOL_JSON ? json_array() : NULL;
    char size[32], list[HF_SET_LIST_BYTES];

    if (a->set.missing != 0)
        hf_tool_error("warning: %s is a partial backup, without shard %s", a->set.dir,
                      hf_backup_set_list_missing(&a->set, ',', list));
    for (const struct part *p = a->parts; p < a->parts + a->n_parts; p++) {
        hf_tool_format_bytes(size, sizeof size, p->file_bytes);
        if (shards)
            json_array_append_new(shards,
                                  HF_JSON_OBJECT(JSON("file", p->path), JSON("node", p->node),
                                                 JSON("index", p->info.index), JSON("file_bytes", p->file_bytes)));
        else
            printf("%s: the state at index %" PRIu64 " from %s, %s\n", p->path, p->info.index, p->node, size);
    }
    if (shards)
        hf_json_print(HF_JSON_ADD(hf_backup_set_json(&a->set, a->set.dir), JSON("shards", shards)));
}

static enum hf_backup_outcome take(struct attempt *a)
{
    struct part *end = a->parts + a->n_parts;
    enum hf_backup_outcome outcome;

    for (struct part *p = a->parts; p < end; p++)
        p->path = hf_asprintf(HF_SET_FILE, a->set.dir, p->shard);
    outcome = make_point(a);
    if (outcome == HF_BACKUP_SAVED)
        outcome = hf_tool_is_stopped() ? HF_BACKUP_FAILED : fetch_parts(a);
    if (outcome == HF_BACKUP_SAVED && !hf_backup_set_write_manifest(&a->set))
        outcome = HF_BACKUP_FAILED;
    if (outcome == HF_BACKUP_SAVED && a->prints_result)
        print_result(a);
    for (struct part *p = a->parts; p < end; p++) {
        if (outcome != HF_BACKUP_SAVED && p->link && !p->link->err) {
            send_step(p, "CANCEL");
            (void)await_step(p, true);
        }
        if (outcome != HF_BACKUP_SAVED)
            (void)unlink(p->path);
        redisFree(p->link);
        hf_free(p->path);
    }
    return outcome;
}

static enum hf_backup_outcome try_once(struct hf_tool *tool, const struct hf_backup_target *target,
                                       enum hf_backup_records records, bool prints_result, unsigned turn)
{
    struct hf_listing *l = hf_tool_connect_any(tool) ? hf_listing_ask(tool->link) : NULL;
    struct attempt *a = hf_calloc(1, sizeof *a);
    enum hf_backup_outcome outcome = HF_BACKUP_FAILED;

    hf_tool_disconnect(tool);
    a->tool = tool;
    a->target = target;
    a->records = records;
    a->prints_result = prints_result;
    if (!l) {
        hf_tool_error("cannot list the shards; a backup needs the permission for HF.SHARD LIST");
    } else if (getrandom(&a->set.point, sizeof a->set.point, 0) != (ssize_t)sizeof a->set.point) {
        hf_tool_error("cannot get random bytes");
    } else {
        a->set = (struct hf_backup_set){.dir = target->path, .point = a->set.point >> 1 | 1, .n_shards = l->n_shards};
        if (choose_members(a, l, turn))
            outcome = take(a);
    }
    hf_free(a);
    hf_free(l);
    return outcome;
}

int hf_backup_shards(struct hf_tool *tool, const struct hf_backup_target *target, enum hf_backup_records records,
                     bool prints_result)
{
    enum hf_backup_outcome outcome;
    char reason[128];

    hf_tool_disconnect(tool);
    if (mkdir(target->path, 0700) != 0)
        return hf_tool_fail(HF_TOOL_FAILED, "the backup of several shards is a new directory; cannot create %s: %s",
                            target->path, strerror_r(errno, reason, sizeof reason));
    (void)umask(077); /* hf_backup_save sets this temporarily, which would be a race between the threads */
    hf_tool_catch_signals();
    outcome = try_once(tool, target, records, prints_result, 0);
    for (unsigned turn = 1; turn < ATTEMPTS_MAX && outcome == HF_BACKUP_SOURCE_FAILED && !hf_tool_is_stopped();
         turn++) {
        hf_tool_error("trying again with a new restore point");
        (void)poll(NULL, 0, RETRY_MS);
        outcome = try_once(tool, target, records, prints_result, turn);
    }
    if (outcome == HF_BACKUP_SAVED)
        return HF_TOOL_OK;
    (void)rmdir(target->path);
    return hf_tool_fail(HF_TOOL_FAILED, "no backup was written");
}
