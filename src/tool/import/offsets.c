/* offsets.c: sets the offsets of consumer groups to those of the source. One transaction sets all offsets of a group.
 * See internal.h. */
#include "import/internal.h"

#include "base/mem.h"
#include "base/util.h"
#include "group/group.h"
#include "topic/topic.h"

#include <inttypes.h>

struct change {
    struct import *im;
    struct hf_slice group;
    const redisReply *old, *now; /* HF.GROUP OFFSETS in the source and in the cluster */
    struct hf_buf words;         /* of the commands of HF.TXN */
    uint32_t n_words, n_commands;
    uint64_t n_offsets;
    struct hf_buf report; /* lines that are printed once the offsets have changed */
};

static struct hf_slice topic_of(const redisReply *row)
{
    return hf_tool_bytes(hf_tool_field(row, "topic"));
}

/* The rows of a topic are consecutive. Returns the index after those that begin at `first`. */
static size_t end_of_topic(const redisReply *rows, size_t first)
{
    size_t end = first + 1;

    while (end < rows->elements && hf_slice_eq(topic_of(rows->element[end]), topic_of(rows->element[first])))
        end++;
    return end;
}

static void add_command(struct change *c, const struct hf_slice *words, size_t n)
{
    hf_tool_put_word(&c->words, NUMBER(n));
    for (size_t i = 0; i < n; i++)
        hf_tool_put_word(&c->words, words[i]);
    c->n_words += (uint32_t)n + 1;
    c->n_commands++;
}

static void put_offset(struct hf_buf *out, int64_t offset)
{
    if (offset < 0)
        hf_buf_printf(out, "none");
    else
        hf_buf_printf(out, "%" PRId64, offset);
}

/* -1 is no offset. The name has the arguments of HF.GROUP COMMIT. */
static void decide(struct change *c, struct hf_slice topic, size_t partition, int64_t now, int64_t wanted,
                   const char *remark)
{
    struct hf_buf name = {0};

    hf_buf_put(&name, c->group.ptr, c->group.len);
    hf_buf_printf(&name, " %.*s %zu ", (int)topic.len, (const char *)topic.ptr, partition);
    put_offset(&name, wanted);
    c->n_offsets += import_decide(c->im, IMPORT_OFFSETS, hf_buf_slice(&name), now >= 0);
    if (c->im->pass != IMPORT_CHECKING && (now < 0 || c->im->plan->existing == IMPORT_REPLACE)) {
        hf_buf_printf(&c->report, "holdfast: group ");
        hf_tool_print_quoted(&c->report, (const char *)c->group.ptr, c->group.len);
        hf_buf_printf(&c->report, ", topic %.*s, partition %zu: from ", (int)topic.len, (const char *)topic.ptr,
                      partition);
        put_offset(&c->report, now);
        hf_buf_printf(&c->report, " to ");
        put_offset(&c->report, wanted);
        hf_buf_printf(&c->report, "%s\n", remark);
    }
    hf_buf_free(&name);
}

/* The offsets of one partition in the source and in the cluster; NULL = none. */
struct pair {
    const redisReply *old, *now;
};

static int64_t offset_of(const redisReply *row)
{
    return row != NULL ? (int64_t)hf_tool_uint(row, "offset") : -1;
}

/* A consumer whose offset is out of range would follow auto.offset.reset, and by default skip all records. */
static void plan_partition(struct change *c, struct hf_slice topic, size_t partition, struct pair pair,
                           const redisReply *range)
{
    int64_t old = offset_of(pair.old), now = offset_of(pair.now), first = (int64_t)hf_tool_uint(range, "first");
    int64_t wanted = old >= 0 && old < first ? first : old;

    if (wanted != now)
        decide(c, topic, partition, now, wanted, wanted != old ? ", because the earlier records were deleted" : "");
    else if (now >= 0)
        c->im->counts[IMPORT_KEPT]++;
    if (wanted >= 0 && (now < 0 || c->im->plan->existing == IMPORT_REPLACE))
        add_command(c, WORDS(W("HF.GROUP"), W("COMMIT"), c->group, topic, NUMBER(partition), NUMBER(wanted),
                             W("METADATA"), hf_tool_bytes(hf_tool_field(pair.old, "metadata"))));
}

static void refuse_topic(struct change *c, struct hf_slice topic, const char *why)
{
    struct hf_buf name = {0};

    hf_buf_put(&name, c->group.ptr, c->group.len);
    hf_buf_printf(&name, " %.*s", (int)topic.len, (const char *)topic.ptr);
    import_fail(c->im, IMPORT_OFFSETS, hf_buf_slice(&name), why);
    hf_buf_free(&name);
}

/* The end of a partition in the source, which the group's own shard may not know. */
static int64_t end_in_source(const struct import_source *source, struct hf_slice topic, uint32_t partition)
{
    struct hf_partition_offsets offsets;
    uint64_t id;
    const struct import_shard *shard = import_shard_of_partition(source, topic, partition, &id);

    return id != 0 && hf_partition_offsets(shard->store, id, partition, &offsets) ? offsets.end : 0;
}

/* Returns false if an offset of the source is outside the topic of the cluster. */
static bool pair_up(const struct change *c, const struct import_source *source, size_t first, const redisReply *ranges,
                    struct pair *pairs)
{
    struct hf_slice topic = topic_of(c->old->element[first]);

    for (size_t i = first, end = end_of_topic(c->old, first); i < end; i++) {
        const redisReply *row = c->old->element[i];
        uint64_t partition = hf_tool_uint(row, "partition");

        if (partition >= ranges->elements ||
            (hf_tool_uint(row, "offset") > hf_tool_uint(ranges->element[partition], "end") &&
             end_in_source(source, topic, (uint32_t)partition) >
                 (int64_t)hf_tool_uint(ranges->element[partition], "end")))
            return false;
        pairs[partition].old = row;
    }
    for (size_t i = 0; i < c->now->elements; i++) {
        const redisReply *row = c->now->element[i];

        if (hf_slice_eq(topic_of(row), topic) && hf_tool_uint(row, "partition") < ranges->elements)
            pairs[hf_tool_uint(row, "partition")].now = row;
    }
    return true;
}

static void plan_topic(struct change *c, const struct import_source *source, size_t first)
{
    struct hf_slice topic = topic_of(c->old->element[first]);
    redisReply *ranges = import_call(c->im, WORDS(W("HF.TOPIC"), W("OFFSETS"), topic));
    size_t n = hf_tool_count(ranges);
    struct pair *pairs = hf_calloc(n + 1, sizeof *pairs);
    bool has_extra = false;

    if (ranges && hf_tool_is_error(ranges, NULL)) {
        refuse_topic(c, topic, ranges->str);
    } else if (ranges &&
               (!pair_up(c, source, first, ranges, pairs) || !import_is_same_topic(c->im, source, topic, topic))) {
        refuse_topic(c, topic, "the topic was created again or restored, so these offsets do not apply to its records");
    } else {
        for (size_t i = 0; i < n; i++)
            has_extra = has_extra || (pairs[i].now && !pairs[i].old);
        if (has_extra && c->im->plan->existing == IMPORT_REPLACE)
            add_command(c, WORDS(W("HF.GROUP"), W("DELETE"), c->group, W("TOPIC"), topic));
        for (size_t i = 0; i < n; i++)
            plan_partition(c, topic, i, pairs[i], hf_tool_at(ranges, i));
    }
    hf_free(pairs);
    freeReplyObject(ranges);
}

/* The group may have subscribed to such a topic since. */
static void note_other_topics(const struct change *c)
{
    for (size_t i = 0; i < c->now->elements; i = end_of_topic(c->now, i)) {
        struct hf_slice topic = topic_of(c->now->element[i]);
        struct hf_buf group = {0};
        size_t k = 0;

        while (k < c->old->elements && !hf_slice_eq(topic_of(c->old->element[k]), topic))
            k = end_of_topic(c->old, k);
        hf_tool_print_quoted(&group, (const char *)c->group.ptr, c->group.len);
        if (k == c->old->elements && import_matches(&c->im->plan->group_topic_patterns, topic))
            hf_tool_error("group %.*s had no offsets in the topic %.*s, so those are kept; `holdfast group delete "
                          "GROUP TOPIC` deletes them",
                          (int)group.len, (const char *)group.data, (int)topic.len, (const char *)topic.ptr);
        hf_buf_free(&group);
    }
}

/* Members make every command fail, so the offsets change together or not at all. */
static bool send_change(struct change *c)
{
    struct import *im = c->im;
    const redisReply *error;
    redisReply *reply;

    import_put_command(im, 3 + c->n_words, "HF.TXN");
    hf_tool_put_word(&im->request.bytes, W("THEN"));
    hf_tool_put_word(&im->request.bytes, NUMBER(c->n_commands));
    hf_buf_move(&im->request.bytes, &c->words);
    error = reply = import_reply(im);
    for (size_t i = 0; !hf_tool_is_error(error, NULL) && i < hf_tool_count(hf_tool_at(reply, 1)); i++)
        error = hf_tool_at(hf_tool_at(reply, 1), i);
    if (hf_tool_is_error(error, NULL)) {
        import_fail(im, IMPORT_OFFSETS, c->group, error->str);
        error = NULL;
    } else if (reply) {
        im->counts[IMPORT_OFFSETS] += c->n_offsets;
    }
    freeReplyObject(reply);
    return error != NULL;
}

/* Returns false if the group has no offsets in the selected topics. */
static bool import_group(struct import *im, const struct import_source *source, struct hf_slice group)
{
    redisReply *old =
        import_read(import_shard_of(source, hf_group_slot(group))->store, WORDS(W("HF.GROUP"), W("OFFSETS"), group));
    redisReply *now = import_call(im, WORDS(W("HF.GROUP"), W("OFFSETS"), group));
    struct change c = {.im = im, .group = group, .old = old, .now = now};
    bool is_readable = now != NULL && !hf_tool_is_error(now, NULL), has_offsets = !is_readable;

    if (now != NULL && !is_readable)
        import_fail(im, IMPORT_OFFSETS, group, now->str);
    for (size_t i = 0; is_readable && i < old->elements && im->exit == HF_TOOL_OK; i = end_of_topic(old, i)) {
        if (import_matches(&im->plan->group_topic_patterns, topic_of(old->element[i]))) {
            plan_topic(&c, source, i);
            has_offsets = true;
        }
    }
    if (is_readable && im->pass != IMPORT_CHECKING)
        note_other_topics(&c);
    if (c.report.len != 0 && (im->pass == IMPORT_LISTING || send_change(&c)))
        fwrite(c.report.data, 1, c.report.len, stderr);
    hf_buf_free(&c.words);
    hf_buf_free(&c.report);
    freeReplyObject(old);
    freeReplyObject(now);
    return has_offsets;
}

bool import_offsets(struct import *im, const struct import_source *s)
{
    struct hf_reader patterns = hf_reader(hf_buf_slice(&im->plan->group_patterns));
    struct hf_buf found = {0}; /* the names of the groups that had offsets */
    struct hf_buf groups = {0};

    if (im->plan->group_patterns.len == 0)
        return true;
    import_list_groups(s, &groups);
    for (struct hf_reader in = hf_reader(hf_buf_slice(&groups)); hf_reader_left(&in) != 0 && im->exit == HF_TOOL_OK;) {
        struct hf_slice name = hf_read_slice(&in);

        if (import_matches(&im->plan->group_patterns, name) && import_group(im, s, name))
            hf_buf_put_slice(&found, name);
    }
    while (hf_reader_left(&patterns) != 0 && im->exit == HF_TOOL_OK) {
        struct hf_reader names = hf_reader(hf_buf_slice(&found));
        struct hf_slice pattern = hf_read_slice(&patterns);
        bool has_match = false;

        while (!has_match && hf_reader_left(&names) != 0)
            has_match = hf_glob_match(pattern, hf_read_slice(&names), false);
        if (!has_match)
            import_fail(im, IMPORT_OFFSETS, pattern, "the source has no such group, or it has no offsets");
    }
    hf_buf_free(&found);
    hf_buf_free(&groups);
    return im->exit == HF_TOOL_OK;
}
