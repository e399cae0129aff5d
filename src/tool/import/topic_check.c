/* topic_check.c: finds the reasons for refusing the replacement of topics, before anything is changed. See topic.h. */
#include "import/topic.h"

#include "group/group.h"
#include "topic/topic.h"

#include <inttypes.h>
#include <stdlib.h>

static bool refuse(const struct import_topic *t, const char *why)
{
    import_fail(t->im, IMPORT_TOPICS, t->to, why);
    return false;
}

/* ---- the source ------------------------------------------------------------------------------------------ */

bool import_has_partitions(const struct import_topic *t)
{
    uint64_t id;

    for (uint32_t i = 0; i < hf_tool_uint(t->description, "partitions"); i++)
        if (!import_shard_of_partition(t->source, t->from, i, &id))
            return refuse(t, "it has partitions in shards that the source lacks");
    return true;
}

/* Reads all records of a partition, and adds their size. */
static bool has_records(const struct import_topic *t, uint32_t partition, uint64_t *bytes)
{
    uint64_t id;
    const struct import_shard *shard = import_shard_of_partition(t->source, t->from, partition, &id);
    struct hf_fs fs = t->source->fs;
    struct hf_buf block = {0};
    struct hf_piece piece;
    int64_t last = -1;
    char why[256];
    int rc = 0;

    while (rc == 0 && !hf_tool_is_stopped() &&
           hf_partition_piece(shard->store, id, partition, last + 1, &piece, &last)) {
        block.len = 0;
        if (piece.batches.len == 0)
            rc = hf_block_load(&fs, shard->topics_dir, &piece.block, &block);
        *bytes += piece.batches.len + block.len;
    }
    hf_buf_free(&block);
    hf_store_rest(shard->store);
    if (rc == 0)
        rc = hf_store_error(shard->store, NULL);
    if (rc == 0)
        return true;
    snprintf(why, sizeof why, "offset %" PRId64 " of partition %" PRIu32 ": %s", last, partition,
             rc == HF_E_NOENT ? "the backup does not contain it; --topic-prefix imports the rest under another name"
                              : hf_strerror(rc));
    return refuse(t, why);
}

/* ---- groups ---------------------------------------------------------------------------------------------- */

/* The commit expects an offset that no partition reaches, so it tests permissions and members without an effect. */
static bool check_group(struct import *im, struct hf_slice group, struct hf_slice topic)
{
    redisReply *reply = im->plan->is_dry ? import_call(im, WORDS(W("HF.GROUP"), W("DESCRIBE"), group))
                                         : import_call(im, WORDS(W("HF.GROUP"), W("COMMIT"), group, topic, W("0"),
                                                                 NUMBER(INT64_MAX), W("IFEQ"), NUMBER(INT64_MAX)));
    const char *why = NULL;

    if (reply == NULL)
        return false;
    if (hf_tool_is_error(reply, NULL) && !hf_tool_is_error(reply, "FENCED"))
        why = reply->str;
    else if (hf_tool_count(reply) != 0 && hf_tool_count(hf_tool_field(reply, "members")) != 0)
        why = "GROUPBUSY the group has members; stop its consumers first";
    if (why != NULL)
        import_fail(im, IMPORT_OFFSETS, group, why);
    freeReplyObject(reply);
    return why == NULL;
}

bool import_check_groups(const struct import_topic *t)
{
    bool is_ok = true;

    for (struct hf_reader in = hf_reader(t->groups); hf_reader_left(&in) != 0;) {
        struct hf_slice group = hf_read_slice(&in);
        redisReply *offsets = import_read(import_shard_of(t->source, hf_group_slot(group))->store,
                                          WORDS(W("HF.GROUP"), W("OFFSETS"), group, t->from));

        if (offsets->elements != 0 && !check_group(t->im, group, t->to))
            is_ok = false;
        freeReplyObject(offsets);
    }
    return is_ok;
}

/* ---- the cluster ----------------------------------------------------------------------------------------- */

/* Frees the reply. */
static bool is_accepted(const struct import_topic *t, redisReply *reply)
{
    bool is_ok = reply != NULL && (!hf_tool_is_error(reply, NULL) || refuse(t, reply->str));

    freeReplyObject(reply);
    return is_ok;
}

/* The arguments are invalid, but permissions are checked first. import_call would end the import if the old topic is
 * full. */
static bool is_permitted(const struct import_topic *t, const char *subcommand)
{
    struct hf_tool_request *r = &t->im->request;

    hf_tool_add(r, WORDS(W("HF.TOPIC"), W(subcommand), t->to, W("0"), W("-1")));
    if (hf_tool_send(t->im->tool, r, HF_TOOL_ALWAYS) != HF_TOOL_ANSWERED)
        return hf_tool_fail_once(&t->im->exit, HF_TOOL_NO_ANSWER, "the cluster is unavailable (%s)",
                                 t->im->tool->client.why);
    return !hf_tool_is_error(r->replies[0], "NOPERM") || refuse(t, r->replies[0]->str);
}

/* A topic accepts the request that makes it full. */
static void check_size(const struct import_topic *t, uint64_t bytes)
{
    redisReply *reply = import_call(t->im, WORDS(W("CONFIG"), W("GET"), W("topic-max-bytes")));
    const redisReply *value = hf_tool_at(reply, 1);
    uint64_t limit = value != NULL && value->str != NULL ? strtoull(value->str, NULL, 10) : 0;

    if (limit != 0 && bytes > limit + IMPORT_SEND_BYTES)
        (void)refuse(t, "it is larger than topic-max-bytes");
    freeReplyObject(reply);
}

static void check_topic(const struct import_topic *t)
{
    uint64_t bytes = 0;

    if (!import_has_partitions(t))
        return;
    if (!t->im->plan->is_dry && !(is_accepted(t, import_define_topic(t, "CHECK", W(""))) &&
                                  is_permitted(t, "RESTORE") && is_permitted(t, "ALTER")))
        return;
    if (!import_check_groups(t))
        return;
    for (uint32_t i = 0; i < hf_tool_uint(t->description, "partitions"); i++)
        if (!has_records(t, i, &bytes))
            return;
    check_size(t, bytes);
}

/* HF.TOPIC OFFSETS also fails if the shard of a partition is unreachable. */
static bool exists(const struct import_topic *t)
{
    redisReply *reply = import_call(t->im, WORDS(W("HF.TOPIC"), W("OFFSETS"), t->to));

    if (!hf_tool_is_error(reply, "NOTOPIC"))
        return is_accepted(t, reply);
    freeReplyObject(reply);
    return false;
}

/* Sets the names of the topic. Returns false if the import does not select it. */
static bool select_topic(struct import_topic *t, const redisReply *name, struct hf_buf *to)
{
    to->len = 0;
    hf_buf_printf(to, "%s%s", t->im->plan->topic_prefix, name->str);
    t->from = hf_tool_bytes(name);
    t->to = hf_buf_slice(to);
    return import_matches(&t->im->plan->topic_patterns, t->from);
}

/* Those of --group. */
static void check_selected_groups(struct import *im, const struct import_source *s, struct hf_slice groups)
{
    for (struct hf_reader in = hf_reader(groups); hf_reader_left(&in) != 0;) {
        struct hf_slice group = hf_read_slice(&in), topic = {0};
        redisReply *offsets;

        if (!import_matches(&im->plan->group_patterns, group))
            continue;
        offsets =
            import_read(import_shard_of(s, hf_group_slot(group))->store, WORDS(W("HF.GROUP"), W("OFFSETS"), group));
        for (size_t i = 0; i < offsets->elements; i++) {
            struct hf_slice previous = topic;

            topic = hf_tool_bytes(hf_tool_field(offsets->element[i], "topic"));
            if (!hf_slice_eq(topic, previous) && import_matches(&im->plan->group_topic_patterns, topic) &&
                !check_group(im, group, topic))
                break;
        }
        freeReplyObject(offsets);
    }
}

bool import_check_replacements(struct import *im, const struct import_source *s)
{
    uint64_t first = im->position.stage < (uint64_t)s->n_shards * HF_DATABASES_MAX ? 0 : im->position.cursor;
    uint64_t n_failed = im->counts[IMPORT_FAILED];
    struct import_topic t = {.im = im, .source = s};
    struct hf_buf groups = {0}, to = {0};
    bool replaces = false;
    redisReply *names;

    if (im->plan->existing != IMPORT_REPLACE || im->plan->topic_patterns.len == 0)
        return true;
    names = import_read(s->store, WORDS(W("HF.TOPIC"), W("LIST")));
    import_list_groups(s, &groups);
    t.groups = hf_buf_slice(&groups);
    for (uint64_t i = first; i < names->elements; i++)
        replaces |= select_topic(&t, names->element[i], &to) && exists(&t);
    for (uint64_t i = first; replaces && i < names->elements && im->exit == HF_TOOL_OK; i++) {
        redisReply *description;

        if (!select_topic(&t, names->element[i], &to))
            continue;
        t.description = description = import_read(s->store, WORDS(W("HF.TOPIC"), W("DESCRIBE"), t.from));
        check_topic(&t);
        freeReplyObject(description);
    }
    if (replaces && im->plan->group_patterns.len != 0)
        check_selected_groups(im, s, t.groups);
    freeReplyObject(names);
    hf_buf_free(&groups);
    hf_buf_free(&to);
    if (im->counts[IMPORT_FAILED] != n_failed)
        return hf_tool_fail(false, "nothing was changed");
    return im->exit == HF_TOOL_OK;
}
