/* kafka_groups.c: reads the offsets of the source's consumer groups, and copies them. See kafka.h. */
#include "import/kafka.h"

#include "base/mem.h"
#include "base/util.h"

#include <inttypes.h>
#include <stdlib.h>

struct listing {
    char *name;
    rd_kafka_consumer_group_state_t state;
};

struct visit {
    struct kafka_move *m;
    struct listing *groups;
    size_t n;
    bool is_listed; /* by the source, and not taken from the command line */
    bool compares;
    void (*visit)(void *data, const struct kafka_group *group);
    void *data;
};

/* ---- the names ------------------------------------------------------------------------------------------- */

static void add_group(struct visit *v, struct hf_slice name, rd_kafka_consumer_group_state_t state)
{
    const struct hf_buf *excluded = &v->m->options->excluded_groups;

    if (!import_matches(&v->m->im.plan->group_patterns, name) || (excluded->len != 0 && import_matches(excluded, name)))
        return;
    if (v->n % 64 == 0)
        v->groups = hf_realloc(v->groups, (v->n + 64) * sizeof *v->groups);
    v->groups[v->n++] = (struct listing){hf_asprintf("%.*s", KAFKA_TEXT(name)), state};
}

static void take_names_of_options(struct visit *v)
{
    const struct hf_buf *patterns = &v->m->im.plan->group_patterns;

    if (patterns->len == 0)
        (void)kafka_lose(v->m, "the source does not list its groups, so none is copied unless --group names it");
    else
        kafka_warn(v->m, "the source does not list its groups, so running consumers are not detected");
    for (struct hf_reader in = hf_reader(hf_buf_slice(patterns)); hf_reader_left(&in) != 0;)
        add_group(v, hf_read_slice(&in), RD_KAFKA_CONSUMER_GROUP_STATE_EMPTY);
}

static void warn_of_unused_patterns(struct visit *v)
{
    for (struct hf_reader in = hf_reader(hf_buf_slice(&v->m->im.plan->group_patterns)); hf_reader_left(&in) != 0;) {
        struct hf_slice pattern = hf_read_slice(&in);
        size_t i = 0;

        while (i < v->n && !hf_glob_match(pattern, W(v->groups[i].name), false))
            i++;
        if (i == v->n)
            kafka_warn(v->m, "the source has no group to import that matches '%.*s'", KAFKA_TEXT(pattern));
    }
}

static int compare_groups(const void *a, const void *b)
{
    return strcmp(((const struct listing *)a)->name, ((const struct listing *)b)->name);
}

static void list_groups(struct visit *v)
{
    const rd_kafka_ConsumerGroupListing_t **groups = NULL;
    rd_kafka_resp_err_t error;
    struct kafka_admin admin;
    size_t n = 0, n_errors = 0;

    kafka_admin_begin(v->m, v->m->client, &admin, RD_KAFKA_ADMIN_OP_LISTCONSUMERGROUPS);
    rd_kafka_ListConsumerGroups(v->m->client, admin.options, admin.queue);
    if ((error = kafka_admin_wait(v->m, &admin)) == RD_KAFKA_RESP_ERR_NO_ERROR) {
        const rd_kafka_ListConsumerGroups_result_t *result = rd_kafka_event_ListConsumerGroups_result(admin.result);
        const rd_kafka_error_t **errors = rd_kafka_ListConsumerGroups_result_errors(result, &n_errors);

        error = n_errors != 0 ? rd_kafka_error_code(errors[0]) : error;
        groups = rd_kafka_ListConsumerGroups_result_valid(result, &n);
    }
    for (size_t i = 0; i < n; i++)
        add_group(v, W(rd_kafka_ConsumerGroupListing_group_id(groups[i])),
                  rd_kafka_ConsumerGroupListing_state(groups[i]));
    kafka_admin_free(&admin);
    v->is_listed = error != RD_KAFKA_RESP_ERR__UNSUPPORTED_FEATURE;
    if (!v->is_listed)
        take_names_of_options(v);
    else if (error != RD_KAFKA_RESP_ERR_NO_ERROR)
        (void)kafka_source_error(v->m, NULL, "list the groups", error);
    else
        warn_of_unused_patterns(v);
    if (v->n != 0)
        qsort(v->groups, v->n, sizeof *v->groups, compare_groups);
}

/* Kafka before 2.6 lists groups without their states. */
static bool has_members(struct kafka_move *m, const struct listing *group)
{
    const struct rd_kafka_group_list *list;
    rd_kafka_resp_err_t error;
    bool is_found;

    if (group->state != RD_KAFKA_CONSUMER_GROUP_STATE_UNKNOWN)
        return group->state != RD_KAFKA_CONSUMER_GROUP_STATE_EMPTY &&
               group->state != RD_KAFKA_CONSUMER_GROUP_STATE_DEAD;
    error = rd_kafka_list_groups(m->client, group->name, &list, kafka_timeout_ms(m));
    if (error != RD_KAFKA_RESP_ERR_NO_ERROR && error != RD_KAFKA_RESP_ERR__PARTIAL)
        return !kafka_source_error(m, NULL, "describe the groups", error);
    /* librdkafka does not know all states of the newer protocol either, whose members this call does not return. */
    is_found = list->group_cnt == 0;
    for (int i = 0; i < list->group_cnt; i++)
        is_found = is_found || strcmp(list->groups[i].state, "Empty") != 0;
    rd_kafka_group_list_destroy(list);
    return is_found;
}

/* ---- the offsets ----------------------------------------------------------------------------------------- */

static rd_kafka_topic_partition_list_t *all_partitions(const struct kafka_move *m)
{
    rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new((int)m->n_topics);

    for (const struct kafka_topic *t = m->topics; t < m->topics + m->n_topics; t++)
        for (uint32_t i = 0; i < t->n_partitions; i++)
            (void)rd_kafka_topic_partition_list_add(list, t->name, (int32_t)i);
    return list;
}

static int compare_offsets(const void *left, const void *right)
{
    const struct kafka_offset *a = left, *b = right;

    if (a->topic != b->topic)
        return a->topic < b->topic ? -1 : 1;
    return (a->partition > b->partition) - (a->partition < b->partition);
}

static rd_kafka_resp_err_t take_offsets(struct kafka_move *m, const rd_kafka_topic_partition_list_t *list,
                                        struct kafka_group *g)
{
    g->offsets = hf_calloc((size_t)list->cnt + 1, sizeof *g->offsets);
    for (const rd_kafka_topic_partition_t *p = list->elems; p < list->elems + list->cnt; p++) {
        const struct kafka_topic *t = kafka_find_topic(m, p->topic);

        if (!t || t->is_skipped || (uint32_t)p->partition >= t->n_partitions)
            continue;
        if (p->err != RD_KAFKA_RESP_ERR_NO_ERROR)
            return p->err;
        if (p->offset >= 0)
            g->offsets[g->n++] =
                (struct kafka_offset){t, (uint32_t)p->partition, p->offset, -1, {p->metadata, p->metadata_size}, false};
    }
    qsort(g->offsets, g->n, sizeof *g->offsets, compare_offsets);
    return RD_KAFKA_RESP_ERR_NO_ERROR;
}

static void take_copies(struct kafka_move *m, const redisReply *rows, struct kafka_group *g)
{
    for (size_t i = 0; i < hf_tool_count(rows); i++) {
        const redisReply *row = rows->element[i];
        struct kafka_offset key = {.topic = kafka_find_topic(m, hf_tool_text(row, "topic")),
                                   .partition = (uint32_t)hf_tool_uint(row, "partition")};
        struct kafka_offset *o = key.topic ? bsearch(&key, g->offsets, g->n, sizeof key, compare_offsets) : NULL;

        if (o) {
            o->copy_offset = (int64_t)hf_tool_uint(row, "offset");
            o->has_same_metadata = hf_slice_eq(o->metadata, hf_tool_bytes(hf_tool_field(row, "metadata")));
        }
    }
}

static void visit_group(struct visit *v, const struct listing *listing)
{
    struct kafka_move *m = v->m;
    redisReply *rows = v->compares ? import_call(&m->im, WORDS(W("HF.GROUP"), W("OFFSETS"), W(listing->name))) : NULL;
    rd_kafka_topic_partition_list_t *partitions = v->is_listed ? NULL : all_partitions(m);
    rd_kafka_ListConsumerGroupOffsets_t *request = rd_kafka_ListConsumerGroupOffsets_new(listing->name, partitions);
    struct kafka_group g = {.name = listing->name};
    rd_kafka_resp_err_t error;
    struct kafka_admin admin;
    size_t n = 0;

    kafka_admin_begin(m, m->group_client, &admin, RD_KAFKA_ADMIN_OP_LISTCONSUMERGROUPOFFSETS);
    if (m->options->cuts_over)
        (void)rd_kafka_AdminOptions_set_require_stable_offsets(admin.options, 1);
    rd_kafka_ListConsumerGroupOffsets(m->group_client, &request, 1, admin.options, admin.queue);
    if ((error = kafka_admin_wait(m, &admin)) == RD_KAFKA_RESP_ERR_NO_ERROR) {
        const rd_kafka_group_result_t **results = rd_kafka_ListConsumerGroupOffsets_result_groups(
            rd_kafka_event_ListConsumerGroupOffsets_result(admin.result), &n);

        if (n != 0 && rd_kafka_group_result_partitions(results[0]))
            error = take_offsets(m, rd_kafka_group_result_partitions(results[0]), &g);
    }
    if (error != RD_KAFKA_RESP_ERR_NO_ERROR) {
        char *what = hf_asprintf("read the offsets of group %s", g.name);

        (void)kafka_source_error(m, NULL, what, error);
        hf_free(what);
    } else if (g.n != 0 && rows && hf_tool_is_error(rows, NULL)) {
        (void)kafka_fail(m, NULL, "group %s: %s", g.name, rows->str);
    } else if (g.n != 0 && kafka_continues(m)) {
        take_copies(m, rows, &g);
        g.has_members = !m->options->follows && has_members(m, listing);
        m->n_groups++;
        m->n_offsets += g.n;
        v->visit(v->data, &g);
    }
    hf_free(g.offsets);
    kafka_admin_free(&admin);
    if (error != RD_KAFKA_RESP_ERR_NO_ERROR && error != RD_KAFKA_RESP_ERR_GROUP_AUTHORIZATION_FAILED)
        kafka_close_group_client(m);
    rd_kafka_ListConsumerGroupOffsets_destroy(request);
    if (partitions)
        rd_kafka_topic_partition_list_destroy(partitions);
    freeReplyObject(rows);
}

void kafka_visit_groups(struct kafka_move *m, bool compares, void (*visit)(void *data, const struct kafka_group *group),
                        void *data)
{
    struct visit v = {.m = m, .compares = compares, .visit = visit, .data = data};

    list_groups(&v);
    for (size_t i = 0; i < v.n && kafka_continues(m) && kafka_group_client(m); i++)
        if (i == 0 || compare_groups(&v.groups[i - 1], &v.groups[i]) != 0)
            visit_group(&v, &v.groups[i]);
    for (size_t i = 0; i < v.n; i++)
        hf_free(v.groups[i].name);
    hf_free(v.groups);
}

/* ---- copying --------------------------------------------------------------------------------------------- */

struct commits {
    struct kafka_move *m;
    const char *group;
    uint32_t sum;
};

static bool on_committed(void *data, size_t i, redisReply *reply)
{
    struct commits *c = data;

    (void)i;
    if (hf_tool_is_error(reply, "FENCED") || hf_tool_is_error(reply, "NOTOPIC"))
        c->m->is_incomplete = true;
    else if (hf_tool_is_error(reply, NULL))
        (void)kafka_fail(c->m, NULL, "group %s: its offsets cannot be set in the cluster: %s", c->group, reply->str);
    return false;
}

/* An offset after the end of the copy would be out of range for a consumer. */
static int64_t wanted_offset(const struct kafka_offset *o)
{
    int64_t end = o->topic->partitions[o->partition].copy.end;

    return o->offset < end ? o->offset : end;
}

static bool must_commit(const struct kafka_offset *o)
{
    return o->topic->partitions[o->partition].is_known && (wanted_offset(o) != o->copy_offset || !o->has_same_metadata);
}

/* The topic is closed after copy_offset was read, so IFEQ fails if a cut-over or a consumer has committed since. */
static void commit_topic(struct commits *c, const struct kafka_offset *first, const struct kafka_offset *end)
{
    while (first < end && !must_commit(first))
        first++;
    if (first == end || !kafka_is_still_closed(c->m, first->topic))
        return;
    for (const struct kafka_offset *o = first; o < end; o++)
        if (must_commit(o))
            hf_tool_add(&c->m->im.request,
                        WORDS(W("HF.GROUP"), W("COMMIT"), W(c->group), W(o->topic->name), NUMBER(o->partition),
                              NUMBER(wanted_offset(o)), W("IFEQ"), NUMBER(o->copy_offset), W("METADATA"), o->metadata));
    (void)import_run(&c->m->im, on_committed, c);
}

/* Reports an offset from which the group would not read the same records as at the source. */
static void check_position(struct kafka_move *m, const struct kafka_group *g, const struct kafka_offset *o)
{
    const struct kafka_partition *p = &o->topic->partitions[o->partition];

    if (!p->is_known)
        return;
    if (wanted_offset(o) < p->copy.first && o->offset >= p->source.first)
        (void)kafka_fail(m, NULL,
                         "group %s: the cluster has deleted records of topic %s, partition %" PRIu32
                         " that the group has not read; let it read them at the source, or use --exclude-group",
                         g->name, o->topic->name, o->partition);
    else if (o->offset > p->source.end && !m->options->follows && *m->busy == 0)
        (void)kafka_lose(m,
                         "group %s: its offset in topic %s, partition %" PRIu32
                         " is after the end of the copy, so it is set "
                         "to that end",
                         g->name, o->topic->name, o->partition);
}

static void copy_group(void *data, const struct kafka_group *g)
{
    const struct kafka_offset *first = g->offsets, *end = g->offsets + g->n;
    struct commits *c = data;
    struct kafka_move *m = c->m;

    c->group = g->name;
    if (g->has_members)
        snprintf(m->busy, sizeof m->busy, "group %s has members", g->name);
    for (const struct kafka_offset *o = first; o < end; o++) {
        c->sum = hf_crc32c(c->sum, &o->offset, sizeof o->offset);
        check_position(m, g, o);
        if (o + 1 == end || o[1].topic != o->topic) {
            commit_topic(c, first, o + 1);
            first = o + 1;
        }
    }
}

void kafka_copy_offsets(struct kafka_move *m)
{
    struct commits c = {.m = m};

    kafka_visit_groups(m, true, copy_group, &c);
    if (c.sum != m->offsets_sum && !m->is_first && *m->busy == 0)
        snprintf(m->busy, sizeof m->busy, "a consumer is committing offsets");
    m->offsets_sum = c.sum;
}
