/* topics.c: keeps the size of each topic. Appends count as soon as the feed reports them, which is before their clients
 * have a reply. Everything else, such as retention and the tier, is found by sweeps, which read all partitions in
 * bounded steps. */
#include "base/assert.h"
#include "base/hash.h"
#include "base/mem.h"
#include "command/feed.h"
#include "quota/internal.h"
#include "topic/sizes.h"
#include "topic/topic.h"

#define NS_PER_MS 1000000u

/* A sweep begins `share` times the duration of the previous one after that one began, within these bounds. */
static const struct pace {
    uint64_t min_ms, max_ms, share;
} with_limits = {50, 2000, 20}, without_limits = {1000, 10000, 100};

struct sized_topic *topic_sizes_find(const struct topic_sizes *sizes, struct hf_slice name)
{
    struct sized_topic *t = hf_table_find(&sizes->table, hf_hash64(name.ptr, name.len, sizes->seed));

    while (t != NULL && !hf_slice_eq(t->name, name))
        t = hf_table_find_next(&t->link);
    return t;
}

static struct sized_topic *touch(struct topic_sizes *sizes, struct hf_slice name)
{
    struct sized_topic *t = topic_sizes_find(sizes, name);

    if (t == NULL) {
        t = hf_calloc(1, sizeof *t + name.len);
        t->name = hf_slice(memcpy(t->name_bytes, name.ptr, name.len), name.len);
        hf_table_add(&sizes->table, &t->link, hf_hash64(name.ptr, name.len, sizes->seed));
    }
    if (t->step != sizes->step)
        t->step_bytes = 0;
    t->step = sizes->step;
    t->sweep = sizes->sweep;
    return t;
}

static void resize(struct topic_sizes *sizes, struct sized_topic *t, uint64_t bytes)
{
    sizes->bytes += bytes - t->bytes;
    t->bytes = bytes;
}

/* ---- the feed ------------------------------------------------------------------------------------ */

/* Returns whether the append has reached a limit. */
static bool add_append(struct hf_quota *q, struct hf_slice name, uint64_t index, uint32_t bytes)
{
    struct sized_topic *t = touch(&q->topics, name);
    bool was_full = quota_is_topic_full(q, t), were_full = quota_are_topics_full(q);

    if (index <= t->measured_index)
        return false;
    resize(&q->topics, t, t->bytes + bytes);
    t->step_bytes += bytes;
    t->appended_index = index;
    return was_full != quota_is_topic_full(q, t) || were_full != quota_are_topics_full(q);
}

/* An HF_FEED_APPEND follows the record that names its partition. */
static void on_feed(void *data, struct hf_slice records)
{
    struct hf_quota *q = data;
    struct hf_reader in = hf_reader(records);
    uint64_t index = 0, n_changes = 0, n_appends = 0;
    bool has_reached_limit = false;
    struct hf_slice name = {0};
    struct hf_feed_record r;
    uint32_t partition;

    while (hf_feed_next_except_keys(&in, &index, &r)) {
        if (r.kind == HF_FEED_APPEND && name.len != 0) {
            has_reached_limit |= add_append(q, name, index, r.append.bytes);
            n_appends++;
        } else if (r.kind == HF_FEED_BROKER) {
            n_changes += hf_partition_of_feed_name(r.name, &name, &partition) || (r.name.len && r.name.ptr[0] == 't');
        } else if (r.kind == HF_FEED_GAP) {
            n_changes++;
        }
    }
    if (n_changes > n_appends)
        q->topics.changed_ns = q->parts.env->boot_ns(q->parts.env);
    if (has_reached_limit)
        quota_review(q);
}

/* ---- sweeps -------------------------------------------------------------------------------------- */

static void run_step(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    const struct hf_state_read *read = HF_CONTAINER_OF(args, struct hf_state_read, args);
    struct topic_sizes *sizes = &((struct hf_quota *)read->data)->topics;
    struct hf_buf rows = {0};

    sizes->cursor = hf_topic_measure(cx->store, sizes->cursor, &rows);
    hf_reply_bulk(out, hf_buf_slice(&rows));
    hf_buf_free(&rows);
}

static void take_rows(struct topic_sizes *sizes, struct hf_slice reply, uint64_t index)
{
    struct hf_reader in = hf_reader(reply);

    (void)hf_read_u8(&in);
    for (in = hf_reader(hf_read_slice(&in)); hf_reader_left(&in) != 0;) {
        struct sized_topic *t = touch(sizes, hf_read_slice(&in));

        /* The feed of later entries may have come first. An append can then count twice, until the next sweep. */
        resize(sizes, t, hf_read_u64(&in) + (t->appended_index > index ? t->step_bytes : 0));
        t->measured_index = index;
    }
}

static void remove_deleted(struct topic_sizes *sizes)
{
    for (struct sized_topic *t = hf_table_first(&sizes->table), *next; t != NULL; t = next) {
        next = hf_table_next(&sizes->table, &t->link);
        if (t->sweep == sizes->sweep)
            continue;
        resize(sizes, t, 0);
        hf_table_remove(&sizes->table, &t->link);
        hf_free(t);
    }
}

static void start_step(struct hf_quota *q);

static void on_stepped(struct hf_state_read *read)
{
    struct hf_quota *q = read->data;
    struct topic_sizes *sizes = &q->topics;
    bool is_valid = !q->is_stopped && !read->is_failed && !hf_state_is_suspended(q->parts.state);

    if (is_valid)
        take_rows(sizes, hf_buf_slice(&read->reply.buf), read->index);
    hf_reply_free(&read->reply);
    if (is_valid && sizes->cursor != 0) {
        start_step(q);
        return;
    }
    sizes->is_sweeping = false;
    if (!is_valid)
        return;
    remove_deleted(sizes);
    sizes->sweep_ms = (q->parts.env->boot_ns(q->parts.env) - sizes->began_ns) / NS_PER_MS;
    sizes->current_ns = sizes->began_ns;
    quota_review(q);
    hf_dispatcher_wake_growing(q->parts.dispatcher);
}

static void start_step(struct hf_quota *q)
{
    static const struct hf_command row = {.name = "_topic-sizes", .flags = HF_CMD_READ, .read = run_step};

    q->topics.step++;
    q->topics.read = (struct hf_state_read){.data = q, .cb = on_stepped, .command = &row, .is_bounded = true};
    hf_state_read(q->parts.state, &q->topics.read);
}

void topic_sizes_refresh(struct hf_quota *q)
{
    struct topic_sizes *sizes = &q->topics;
    const struct pace *pace = q->limits.topic_bytes || q->limits.topics_bytes ? &with_limits : &without_limits;
    uint64_t now_ns = q->parts.env->boot_ns(q->parts.env), index = hf_state_applied_index(q->parts.state);
    uint64_t pause_ms = pace->share * sizes->sweep_ms;

    pause_ms = pause_ms < pace->min_ms ? pace->min_ms : pause_ms < pace->max_ms ? pause_ms : pace->max_ms;
    if (sizes->is_sweeping || hf_state_is_suspended(q->parts.state) ||
        (sizes->began_ns != 0 && now_ns < sizes->began_ns + pause_ms * NS_PER_MS))
        return;
    if (sizes->changed_ns < sizes->current_ns && (sizes->table.n == 0 || index == sizes->index))
        return;
    sizes->is_sweeping = true;
    sizes->sweep++;
    sizes->cursor = 0;
    sizes->index = index;
    sizes->began_ns = now_ns;
    start_step(q);
}

void topic_sizes_start(struct hf_quota *q)
{
    q->topics.listener = (struct hf_feed_listener){.data = q, .on_feed = on_feed};
    hf_dispatcher_add_listener(q->parts.dispatcher, &q->topics.listener);
}

void topic_sizes_free(struct topic_sizes *sizes)
{
    sizes->sweep++;
    remove_deleted(sizes);
    hf_table_free(&sizes->table);
}
