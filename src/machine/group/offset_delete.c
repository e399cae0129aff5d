/* offset_delete.c: deletes the committed offsets of single partitions, unless a member consumes their topic. */
#include "group/handlers.h"

#include "base/mem.h"

#include <stdlib.h>

/* The topics of a command, sorted and without repetitions. */
struct topics {
    struct hf_buf bytes;
    struct hf_slice *names;
    bool *is_subscribed;
    size_t n;
    bool are_all_subscribed;
};

static struct topics list_topics(struct hf_reader in)
{
    struct topics t = {0};
    size_t n_all;

    for (uint32_t n = hf_read_u32(&in); n > 0; n--) {
        hf_buf_put_slice(&t.bytes, hf_read_slice(&in));
        (void)hf_payload_int64(&in);
    }
    t.names = group_sorted(&t.bytes, &n_all);
    for (size_t i = 0; i < n_all; i++)
        if (t.n == 0 || !hf_slice_eq(t.names[i], t.names[t.n - 1]))
            t.names[t.n++] = t.names[i];
    t.is_subscribed = hf_calloc(t.n + 1, sizeof *t.is_subscribed);
    return t;
}

static int compare_names(const void *a, const void *b)
{
    return hf_slice_cmp(*(const struct hf_slice *)a, *(const struct hf_slice *)b);
}

/* All topics that the command does not name share the last flag. */
static bool *flag_of(const struct topics *t, struct hf_slice name)
{
    const struct hf_slice *found = t->n != 0 ? bsearch(&name, t->names, t->n, sizeof name, compare_names) : NULL;

    return &t->is_subscribed[found != NULL ? (size_t)(found - t->names) : t->n];
}

static void mark(void *data, struct hf_slice topic, bool is_denied)
{
    (void)is_denied;
    *flag_of(data, topic) = true;
}

static enum hf_kafka_error check_group(const struct group *g)
{
    if (!group_name_is_valid(g->name))
        return HF_KAFKA_INVALID_GROUP_ID;
    if (!g->exists)
        return HF_KAFKA_GROUP_ID_NOT_FOUND;
    if (g->n_members != 0 && !hf_slice_eq(group_text(&g->type), hf_slice_str("consumer")))
        return HF_KAFKA_NON_EMPTY_GROUP;
    return HF_KAFKA_NONE;
}

static void delete_offsets(struct group *g, struct hf_reader *in, struct hf_reply *out)
{
    struct topics t = list_topics(*in);
    uint32_t n = hf_read_u32(in);

    /* As in Kafka, a member whose metadata cannot be read may consume anything. */
    t.are_all_subscribed = !group_subscriptions_visit(g, mark, &t);
    hf_reply_array(out, 1 + n);
    hf_reply_int(out, HF_KAFKA_NONE);
    for (; n > 0; n--) {
        struct hf_slice topic = hf_read_slice(in);

        hf_reply_int(out,
                     group_offset_delete(g, topic, hf_payload_int64(in), t.are_all_subscribed || *flag_of(&t, topic)));
    }
    hf_buf_free(&t.bytes);
    hf_free(t.names);
    hf_free(t.is_subscribed);
}

void group_apply_delete_offsets(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    enum hf_kafka_error error;
    struct group g;

    if (!group_payload_is(in, GROUP_SHAPE_DELETE_OFFSETS))
        return;
    group_open(&g, cx, hf_read_slice(in));
    error = check_group(&g);
    if (error == HF_KAFKA_NONE) {
        delete_offsets(&g, in, out);
    } else {
        (void)hf_read_bytes(in, hf_reader_left(in));
        hf_reply_array(out, 1);
        hf_reply_int(out, error);
    }
    group_close(&g);
}
