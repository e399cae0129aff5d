/* topic.c: imports topics with their committed records, at the original offsets, and the offsets of their groups.
 *
 * A topic is created with a max.message.bytes that admits no batch, and gets its own value last. Until then only the
 * import can append, so the end of each partition is the position from which it resumes. See internal.h. */
#include "import/topic.h"

#include "base/crashpoint.h"
#include "base/mem.h"
#include "batch/gaps.h"
#include "group/group.h"
#include "topic/fence.h"
#include "topic/place.h"
#include "topic/topic.h"

#include <inttypes.h>

#define AT_ATTRIBUTES_LOW 22u /* in a batch */
#define AT_PRODUCER       43u /* id, epoch and sequence */
#define PRODUCER_BYTES    14u

/* Closes a topic that is about to be replaced. A resumed import would take IMPORT_LIMIT_CLOSED for its own copy. */
#define LIMIT_REPLACED "6"

struct copy {
    struct import *im;
    const struct import_source *source;
    struct hf_buf groups; /* their names */
    struct hf_tool_progress progress;
    /* The current topic. */
    struct hf_slice from, to;
    const redisReply *description;
    struct hf_slice offsets; /* of collect_offsets */
    bool has_offsets;        /* those of its groups are imported */
    /* The current partition. */
    const struct import_shard *shard;
    uint64_t id; /* of the topic */
    uint32_t partition;
    int64_t end, next_end; /* in the cluster, before and after `batches` */
    uint64_t n_records;
    struct hf_buf batches, piece, gaps;
    bool follows_gap; /* the first of `batches` */
};

/* Frees the reply. Returns false after an error other than the one that a repetition of the command causes. */
static bool succeeds(struct copy *c, redisReply *reply, const char *of_repetition)
{
    bool is_ok = reply && (!hf_tool_is_error(reply, NULL) ||
                           (of_repetition && c->im->is_repeated && hf_tool_is_error(reply, of_repetition)));

    if (reply && !is_ok)
        import_fail(c->im, IMPORT_TOPICS, c->to, reply->str);
    freeReplyObject(reply);
    return is_ok;
}

/* ---- records --------------------------------------------------------------------------------------------- */

static bool send_batches(struct copy *c)
{
    struct hf_slice words[] = {
        W("HF.TOPIC"), W("RESTORE"), c->to, NUMBER(c->partition), NUMBER(c->end), hf_buf_slice(&c->batches), W("GAP")};
    size_t n = sizeof words / sizeof words[0];
    bool is_ok = succeeds(c, import_call(c->im, words, n - !c->follows_gap), "FENCED");

    c->follows_gap = false;
    hf_crash_point("import-records");
    if (is_ok)
        c->im->counts[IMPORT_RECORDS] += c->n_records;
    c->end = c->next_end;
    c->batches.len = c->n_records = 0;
    return is_ok && import_save_position(c->im, false);
}

/* The ids of producers have no meaning in the new topic, and may belong to others in another cluster. */
static bool add_batch(struct copy *c, const struct hf_batch *batch)
{
    int64_t last = hf_batch_last_offset(batch);
    bool follows_gap =
        hf_gaps_distance(hf_buf_slice(&c->gaps), c->next_end, batch->base_offset) < batch->base_offset - c->next_end;
    uint8_t *bytes;

    if (c->batches.len != 0 && (follows_gap || c->batches.len + batch->bytes.len > IMPORT_SEND_BYTES) &&
        !send_batches(c))
        return false;
    c->follows_gap |= follows_gap;
    hf_buf_put(&c->batches, batch->bytes.ptr, batch->bytes.len);
    bytes = c->batches.data + c->batches.len - batch->bytes.len;
    bytes[AT_ATTRIBUTES_LOW] &= (uint8_t)~HF_BATCH_TRANSACTIONAL;
    memset(bytes + AT_PRODUCER, 0xFF, PRODUCER_BYTES);
    hf_batch_set_max_timestamp(bytes, batch->max_timestamp); /* for the checksum */
    c->n_records += (uint64_t)(batch->count < last + 1 - c->next_end ? batch->count : last + 1 - c->next_end);
    c->next_end = last + 1;
    return true;
}

/* Consumers reach the end of a partition only through a batch. */
static bool add_empty_batch(struct copy *c, int64_t offset)
{
    struct hf_batch_writer writer;
    struct hf_batch batch;

    c->piece.len = 0;
    hf_batch_begin(&writer, &c->piece);
    writer.header.base_offset = offset;
    return hf_batch_parse(hf_batch_finish(&writer), &batch) == HF_BATCH_OK && add_batch(c, &batch);
}

static void report_missing(struct copy *c, int64_t first, int64_t last, int rc)
{
    char why[256];

    snprintf(why, sizeof why, "offsets %" PRId64 " to %" PRId64 " of partition %" PRIu32 ": %s", first, last,
             c->partition, rc == HF_E_NOENT ? "the backup does not contain them" : hf_strerror(rc));
    import_fail(c->im, IMPORT_TOPICS, c->to, why);
}

static bool add_piece(struct copy *c)
{
    struct hf_batch batch;

    for (struct hf_slice rest = hf_buf_slice(&c->piece); hf_batch_next(&rest, &batch);)
        if (hf_batch_last_offset(&batch) >= c->next_end &&
            hf_partition_has_committed(c->shard->store, c->id, c->partition, &batch) && !add_batch(c, &batch))
            return false;
    hf_tool_progress_step(&c->progress, c->progress.done + c->piece.len);
    return true;
}

static bool copy_partition(struct copy *c, int64_t first, int64_t end)
{
    struct hf_store *store = c->shard->store;
    struct hf_fs fs = c->source->fs;
    int64_t last, missing = -1, at;
    struct hf_piece piece;

    c->batches.len = c->n_records = 0;
    c->follows_gap = false;
    hf_partition_gaps(store, c->id, c->partition, &c->gaps);
    if (c->end < first) {
        c->end = c->next_end = first;
        if (!send_batches(c))
            return false;
    }
    for (at = c->next_end = c->end; hf_partition_piece(store, c->id, c->partition, at, &piece, &last); at = last + 1) {
        int rc = 0;

        c->piece.len = 0;
        hf_buf_put(&c->piece, piece.batches.ptr, piece.batches.len);
        if (piece.batches.len == 0)
            rc = hf_block_load(&fs, c->shard->topics_dir, &piece.block, &c->piece);
        if (rc == HF_E_NOENT) {
            missing = missing < 0 ? at : missing;
            continue;
        }
        if (missing >= 0)
            report_missing(c, missing, at - 1, HF_E_NOENT);
        missing = -1;
        if (rc != 0)
            report_missing(c, at, last, rc);
        if (rc != 0 || !add_piece(c))
            return false;
    }
    if (missing >= 0)
        report_missing(c, missing, at - 1, HF_E_NOENT);
    if (hf_store_error(store, NULL) != 0 || (c->next_end < end && !add_empty_batch(c, end - 1)))
        return false;
    return c->batches.len == 0 || send_batches(c);
}

static bool copy_records(struct copy *c)
{
    redisReply *present = import_call(c->im, WORDS(W("HF.TOPIC"), W("OFFSETS"), c->to));
    uint64_t n_partitions = hf_tool_uint(c->description, "partitions");
    struct hf_partition_offsets original;
    bool is_ok = present != NULL;

    if (is_ok && present->elements < n_partitions) {
        import_fail(c->im, IMPORT_TOPICS, c->to, present->str ? present->str : "another client has changed it");
        is_ok = false;
    }
    for (c->partition = 0; is_ok && c->partition < n_partitions; c->partition++) {
        c->shard = import_shard_of_partition(c->source, c->from, c->partition, &c->id);
        c->end = (int64_t)hf_tool_uint(present->element[c->partition], "end");
        is_ok = c->shard && hf_store_error(c->shard->store, NULL) == 0 &&
                (c->id == 0 || (hf_partition_offsets(c->shard->store, c->id, c->partition, &original) &&
                                copy_partition(c, original.first, original.end)));
        if (c->shard)
            hf_store_rest(c->shard->store);
    }
    freeReplyObject(present);
    return is_ok;
}

/* ---- the offsets of groups ------------------------------------------------------------------------------- */

/* The pending commits. Each name has the arguments of HF.GROUP COMMIT, for an operator whose group had members. */
struct commits {
    struct import *im;
    struct hf_buf names;
    size_t ends[IMPORT_BATCH_KEYS + 1], n; /* name i is from ends[i] to ends[i + 1] */
};

/* An offset that exists was committed during the import, or by an earlier attempt of this command. */
static bool on_committed(void *data, size_t i, redisReply *reply)
{
    const struct commits *p = data;
    bool exists = hf_tool_is_error(reply, "FENCED");

    if (hf_tool_is_error(reply, NULL) && !exists)
        import_fail(p->im, IMPORT_OFFSETS, hf_slice(p->names.data + p->ends[i], p->ends[i + 1] - p->ends[i]),
                    reply->str);
    else
        p->im->counts[exists && !p->im->is_repeated ? IMPORT_KEPT : IMPORT_OFFSETS]++;
    return false;
}

static void send_commits(struct commits *p)
{
    if (p->n != 0)
        (void)import_run(p->im, on_committed, p);
    p->n = p->names.len = 0;
}

static void copy_offset(struct copy *c, struct commits *p, struct hf_reader *in)
{
    struct hf_slice group = hf_read_slice(in), metadata = hf_read_slice(in);
    uint64_t partition = hf_read_u64(in), offset = hf_read_u64(in);
    size_t start = p->names.len;

    hf_buf_put(&p->names, group.ptr, group.len);
    hf_buf_printf(&p->names, " %.*s %" PRIu64 " %" PRIu64, (int)c->to.len, (const char *)c->to.ptr, partition, offset);
    if (import_decide(c->im, IMPORT_OFFSETS, hf_slice(p->names.data + start, p->names.len - start), false)) {
        hf_tool_add(&c->im->request, WORDS(W("HF.GROUP"), W("COMMIT"), group, c->to, NUMBER(partition), NUMBER(offset),
                                           W("IFEQ"), W("-1"), W("METADATA"), metadata));
        p->ends[++p->n] = p->names.len;
    }
    p->names.len = p->ends[p->n];
    if (p->n == IMPORT_BATCH_KEYS || c->im->request.bytes.len >= IMPORT_SEND_BYTES)
        send_commits(p);
}

static bool copy_offsets(struct copy *c)
{
    struct commits pending = {.im = c->im};

    for (struct hf_reader in = hf_reader(c->offsets); hf_reader_left(&in) != 0 && c->im->exit == HF_TOOL_OK;)
        copy_offset(c, &pending, &in);
    send_commits(&pending);
    hf_buf_free(&pending.names);
    return c->im->exit == HF_TOOL_OK;
}

/* Appends the offsets of a group to a buffer for each of the topics. Asking for one topic costs as much as for all. */
static void collect_offsets(const struct copy *c, struct hf_slice group, const redisReply *topics, struct hf_buf *out)
{
    redisReply *rows =
        import_read(import_shard_of(c->source, hf_group_slot(group))->store, WORDS(W("HF.GROUP"), W("OFFSETS"), group));

    for (size_t i = 0, k = 0, n = topics->elements; i < rows->elements; i++) {
        const redisReply *row = rows->element[i];
        struct hf_slice topic = hf_tool_bytes(hf_tool_field(row, "topic"));
        size_t n_left = n;

        for (; n_left != 0 && !hf_slice_eq(hf_tool_bytes(topics->element[k]), topic); n_left--)
            k = (k + 1) % n;
        if (n_left == 0 || !import_matches(&c->im->plan->topic_patterns, topic))
            continue;
        hf_buf_put_slice(&out[k], group);
        hf_buf_put_slice(&out[k], hf_tool_bytes(hf_tool_field(row, "metadata")));
        hf_buf_put_u64(&out[k], hf_tool_uint(row, "partition"));
        hf_buf_put_u64(&out[k], hf_tool_uint(row, "offset"));
    }
    freeReplyObject(rows);
}

/* ---- definitions ----------------------------------------------------------------------------------------- */

static const redisReply *setting_of(const redisReply *description, const char *name)
{
    const redisReply *settings = hf_tool_field(description, "settings");

    return settings ? hf_tool_field(settings, name) : NULL;
}

/* Returns the number of the given settings, and sets *has_limit if IMPORT_LIMIT_SETTING is one of them. With `out`, it
 * also appends the words for the others. */
static uint32_t put_settings(const redisReply *description, struct hf_buf *out, bool *has_limit)
{
    const redisReply *given = hf_tool_field(description, "overrides");

    *has_limit = false;
    for (size_t i = 0; i < given->elements; i++) {
        const char *name = given->element[i]->str;

        if (strcmp(name, IMPORT_LIMIT_SETTING) == 0) {
            *has_limit = true;
        } else if (out) {
            hf_tool_put_word(out, W("SET"));
            hf_tool_put_word(out, W(name));
            hf_tool_put_word(out, hf_tool_bytes(setting_of(description, name)));
        }
    }
    return (uint32_t)given->elements;
}

redisReply *import_define_topic(const struct import_topic *t, const char *mode, struct hf_slice ends)
{
    struct hf_buf *out = &t->im->request.bytes;
    bool has_limit;
    uint32_t n = put_settings(t->description, NULL, &has_limit);

    import_put_command(t->im, (mode ? 7 : 5) + 3 * (n + !has_limit), "HF.TOPIC");
    hf_tool_put_word(out, W(mode ? "REPLACE" : "CREATE"));
    hf_tool_put_word(out, t->to);
    if (mode) {
        hf_tool_put_word(out, W(mode));
        hf_tool_put_word(out, ends);
    }
    hf_tool_put_word(out, W("PARTITIONS"));
    hf_tool_put_word(out, NUMBER(hf_tool_uint(t->description, "partitions")));
    (void)put_settings(t->description, out, &has_limit);
    hf_tool_put_word(out, W("SET"));
    hf_tool_put_word(out, W(IMPORT_LIMIT_SETTING));
    hf_tool_put_word(out, W(IMPORT_LIMIT_CLOSED));
    return import_reply(t->im);
}

static bool close_old_topic(struct copy *c)
{
    hf_tool_add(&c->im->request,
                WORDS(W("HF.TOPIC"), W("ALTER"), c->to, W("SET"), W(IMPORT_LIMIT_SETTING), W(LIMIT_REPLACED)));
    return succeeds(c, import_reply(c->im), NULL);
}

/* R450: a shard passes the end of a partition on to its successor only if it has both. Otherwise the end must not
 * change after the import has read it. */
static bool close_if_partitions_leave(struct copy *c)
{
    redisReply *old = import_call(c->im, WORDS(W("HF.TOPIC"), W("DESCRIBE"), c->to));
    bool must_close = hf_tool_count(old) != 0 && hf_tool_field(old, "slots") != NULL &&
                      (hf_tool_uint(old, "partitions") > hf_tool_uint(c->description, "partitions") ||
                       !hf_slice_eq(hf_tool_bytes(setting_of(old, HF_TOPIC_TAG_SETTING)),
                                    hf_tool_bytes(setting_of(c->description, HF_TOPIC_TAG_SETTING))));

    if (!succeeds(c, old, NULL))
        return false;
    return !must_close || close_old_topic(c);
}

static enum import_presence look_up(struct copy *c)
{
    redisReply *reply = import_call(c->im, WORDS(W("HF.TOPIC"), W("DESCRIBE"), c->to));
    enum import_presence presence = import_presence_of(reply);

    if (presence == IMPORT_UNKNOWN && hf_tool_is_error(reply, NULL))
        import_fail(c->im, IMPORT_TOPICS, c->to, reply->str);
    freeReplyObject(reply);
    return presence;
}

static bool create_topic(struct copy *c, const struct import_topic *t)
{
    enum import_presence presence;

    if (!succeeds(c, import_define_topic(t, NULL, W("")), "TOPICEXISTS"))
        return false;
    /* After a repetition, a producer may have created it. */
    presence = c->im->is_repeated ? look_up(c) : IMPORT_CLOSED;
    if (presence == IMPORT_ABSENT || presence == IMPORT_OPEN)
        import_fail(c->im, IMPORT_TOPICS, c->to, "another client has changed it");
    return presence == IMPORT_CLOSED;
}

/* Appends a u64 for each row of HF.TOPIC OFFSETS, which exceeds every offset that the closed partition can issue. R454:
 * each open transaction can still append a marker, and has a record after the stable offset. */
static void put_ends(const redisReply *offsets, struct hf_buf *ends)
{
    for (size_t i = 0; i < hf_tool_count(offsets); i++) {
        const redisReply *row = hf_tool_at(offsets, i);
        uint64_t end = hf_tool_uint(row, "end"), next = hf_tool_field(row, "next") ? hf_tool_uint(row, "next") : end;

        hf_buf_put_u64(ends, next + end - hf_tool_uint(row, "stable"));
    }
}

/* The groups are checked again, because earlier topics may have taken long. A repeated replacement does no harm. */
static bool replace_topic(struct copy *c, const struct import_topic *t)
{
    struct hf_buf ends = {0};
    redisReply *reply;
    bool is_ok;

    if (!import_check_groups(t) || !close_if_partitions_leave(c))
        return false;
    reply = import_call(c->im, WORDS(W("HF.TOPIC"), W("OFFSETS"), c->to));
    put_ends(reply, &ends);
    hf_crash_point("import-replace");
    is_ok = succeeds(c, reply, NULL) && succeeds(c, import_define_topic(t, "APPLY", hf_buf_slice(&ends)), NULL);
    hf_buf_free(&ends);
    if (!is_ok)
        hf_tool_error("topic %.*s may reject records until the import is repeated", (int)c->to.len,
                      (const char *)c->to.ptr);
    /* Before the records, so that a consumer that joins meanwhile cannot make the import fail. */
    c->has_offsets = is_ok && copy_offsets(c);
    return c->has_offsets;
}

/* The copy has inherited the cluster's defaults, which may differ from those of the source. */
static bool align_settings(struct copy *c, bool is_open)
{
    redisReply *description = import_call(c->im, WORDS(W("HF.TOPIC"), W("DESCRIBE"), c->to));
    const redisReply *settings = hf_tool_field(c->description, "settings");
    struct hf_buf words = {0};
    uint32_t n = 0;

    if (!description || hf_tool_is_error(description, NULL))
        return succeeds(c, description, NULL);
    for (size_t i = 0; i + 1 < hf_tool_count(settings); i += 2) {
        const char *name = settings->element[i]->str;
        struct hf_slice value = hf_tool_bytes(settings->element[i + 1]);

        if ((!is_open && strcmp(name, IMPORT_LIMIT_SETTING) == 0) ||
            hf_slice_eq(value, hf_tool_bytes(setting_of(description, name))))
            continue;
        hf_tool_put_word(&words, W("SET"));
        hf_tool_put_word(&words, W(name));
        hf_tool_put_word(&words, value);
        n++;
    }
    freeReplyObject(description);
    if (n == 0)
        return true;
    import_put_command(c->im, 3 + 3 * n, "HF.TOPIC");
    hf_tool_put_word(&c->im->request.bytes, W("ALTER"));
    hf_tool_put_word(&c->im->request.bytes, c->to);
    hf_buf_put(&c->im->request.bytes, words.data, words.len);
    hf_buf_free(&words);
    return succeeds(c, import_reply(c->im), NULL);
}

static void open_topic(struct copy *c)
{
    struct hf_slice limit = hf_tool_bytes(setting_of(c->description, IMPORT_LIMIT_SETTING));
    bool has_limit;

    (void)put_settings(c->description, NULL, &has_limit);
    if (has_limit)
        hf_tool_add(&c->im->request, WORDS(W("HF.TOPIC"), W("ALTER"), c->to, W("SET"), W(IMPORT_LIMIT_SETTING), limit));
    else
        hf_tool_add(&c->im->request, WORDS(W("HF.TOPIC"), W("ALTER"), c->to, W("RESET"), W(IMPORT_LIMIT_SETTING)));
    if (import_settle(c->im, IMPORT_TOPICS, c->to, import_reply(c->im)))
        (void)align_settings(c, true);
}

static void offer_other_name(struct copy *c)
{
    struct hf_buf prefix = {0}, text = {0};
    bool is_taken = true;

    for (unsigned i = 1; is_taken; i++) {
        redisReply *reply;

        prefix.len = text.len = 0;
        hf_buf_printf(&prefix, "old%.0u.", i > 1 ? i : 0);
        hf_buf_printf(&text, "%.*s%.*s", (int)prefix.len, (const char *)prefix.data, (int)c->from.len,
                      (const char *)c->from.ptr);
        reply = import_call(c->im, WORDS(W("HF.TOPIC"), W("DESCRIBE"), hf_buf_slice(&text)));
        is_taken = reply != NULL && !hf_tool_is_error(reply, NULL);
        freeReplyObject(reply);
    }
    text.len = 0;
    hf_buf_printf(&text,
                  "it was created again, for example by a producer, and does not have these records. "
                  "--topic-prefix %.*s imports them as the topic %.*s%.*s, and --existing replace deletes the new "
                  "topic first",
                  (int)prefix.len, (const char *)prefix.data, (int)prefix.len, (const char *)prefix.data,
                  (int)c->from.len, (const char *)c->from.ptr);
    hf_buf_put_u8(&text, 0);
    import_fail(c->im, IMPORT_TOPICS, c->to, (const char *)text.data);
    hf_buf_free(&prefix);
    hf_buf_free(&text);
}

/* Returns true if the topic is ready for its records. */
static bool prepare_topic(struct copy *c, bool was_interrupted)
{
    struct import *im = c->im;
    const struct import_topic t = {im, c->source, hf_buf_slice(&c->groups), c->from, c->to, c->description};
    enum import_presence presence = import_has_partitions(&t) ? look_up(c) : IMPORT_UNKNOWN;

    if (presence == IMPORT_UNKNOWN || (presence == IMPORT_CLOSED && was_interrupted))
        return presence == IMPORT_CLOSED;
    if (presence == IMPORT_CLOSED && im->plan->existing == IMPORT_KEEP) {
        import_fail(im, IMPORT_TOPICS, c->to, "another import has left it incomplete; use --existing replace");
        return false;
    }
    if (presence == IMPORT_OPEN && im->plan->existing == IMPORT_KEEP &&
        !import_is_same_topic(im, c->source, c->from, c->to)) {
        offer_other_name(c);
        return false;
    }
    if (!import_decide(im, IMPORT_TOPICS, c->to, presence != IMPORT_ABSENT)) {
        if (presence != IMPORT_ABSENT && im->plan->existing == IMPORT_KEEP)
            hf_tool_error("topic %.*s exists and is kept; see --topic-prefix and --existing replace", (int)c->to.len,
                          (const char *)c->to.ptr);
        else if (im->pass == IMPORT_LISTING && (presence == IMPORT_ABSENT || im->plan->existing == IMPORT_REPLACE))
            (void)copy_offsets(c);
        return false;
    }
    return presence == IMPORT_ABSENT ? create_topic(c, &t) : replace_topic(c, &t);
}

/* For the progress. Each shard knows the size of its own partitions. */
static uint64_t count_bytes(const struct copy *c)
{
    uint64_t bytes = 0;

    for (uint32_t i = 0; i < c->source->n_shards; i++) {
        redisReply *description = import_read(c->source->shards[i].store, WORDS(W("HF.TOPIC"), W("DESCRIBE"), c->from));

        bytes += hf_tool_is_error(description, NULL) ? 0 : hf_tool_uint(description, "bytes");
        freeReplyObject(description);
    }
    return bytes;
}

static void copy_topic(struct copy *c, bool was_interrupted)
{
    redisReply *description = import_read(c->source->store, WORDS(W("HF.TOPIC"), W("DESCRIBE"), c->from));
    const struct import_plan *plan = c->im->plan;
    struct hf_buf to = {0};

    hf_buf_printf(&to, "%s%.*s", plan->topic_prefix, (int)c->from.len, (const char *)c->from.ptr);
    c->to = hf_buf_slice(&to);
    c->description = description;
    c->has_offsets = false;
    if (!hf_tool_is_error(description, NULL) && prepare_topic(c, was_interrupted) && align_settings(c, false)) {
        bool is_copied;

        hf_tool_progress_begin(&c->progress, "importing records", count_bytes(c), true, plan->is_quiet);
        is_copied = copy_records(c);
        hf_tool_progress_end(&c->progress);
        if (is_copied && (c->has_offsets || copy_offsets(c)))
            open_topic(c);
        else if (plan->is_staged)
            import_fail(c->im, IMPORT_TOPICS, c->to, "it is incomplete");
        else
            hf_tool_error("topic %.*s is incomplete and rejects records", (int)to.len, (const char *)to.data);
    }
    hf_buf_free(&to);
    freeReplyObject(description);
}

bool import_topics(struct import *im, const struct import_source *s)
{
    struct import_position *at = &im->position;
    struct hf_reader patterns = hf_reader(hf_buf_slice(&im->plan->topic_patterns));
    redisReply *names;
    struct hf_buf *offsets;
    struct copy c = {.im = im, .source = s};
    bool was_interrupted = im->is_resumed, has_match = at->cursor != 0 || im->plan->is_whole;

    if (im->plan->topic_patterns.len == 0)
        return true;
    names = import_read(s->store, WORDS(W("HF.TOPIC"), W("LIST")));
    import_list_groups(s, &c.groups);
    offsets = hf_calloc(names->elements + 1, sizeof *offsets);
    for (struct hf_reader in = hf_reader(hf_buf_slice(&c.groups)); hf_reader_left(&in) != 0;)
        collect_offsets(&c, hf_read_slice(&in), names, offsets);
    for (; at->cursor < names->elements && im->exit == HF_TOOL_OK; at->cursor++) {
        c.from = hf_tool_bytes(names->element[at->cursor]);
        c.offsets = hf_buf_slice(&offsets[at->cursor]);
        if (!import_matches(&im->plan->topic_patterns, c.from) || !import_save_position(im, true))
            continue;
        copy_topic(&c, was_interrupted);
        was_interrupted = false;
        has_match = true;
    }
    if (!has_match && im->exit == HF_TOOL_OK)
        import_fail(im, IMPORT_TOPICS, hf_read_slice(&patterns), "the source has no such topic");
    hf_buf_free(&c.batches);
    hf_buf_free(&c.piece);
    hf_buf_free(&c.gaps);
    for (size_t i = 0; i < names->elements; i++)
        hf_buf_free(&offsets[i]);
    hf_free(offsets);
    freeReplyObject(names);
    hf_buf_free(&c.groups);
    return im->exit == HF_TOOL_OK && import_save_position(im, true);
}
