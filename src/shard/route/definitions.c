/* definitions.c: the node's cache of topic definitions, which are read with `_topic-places` (topic/slots.c).
 *
 * Any entry may be stale, because the state checks each claim (command/placed.h). The node's feed removes the entries
 * of topics that change, so that this is rare. An entry also lists the shards that are known to have received it. */
#include "base/mem.h"
#include "base/util.h"
#include "command/feed.h"
#include "route/internal.h"
#include "topic/topic.h"
#include "value/read.h"

/* A full cache is emptied. The topics of one command may exceed this. */
#define DEFINITIONS_MAX 65536u

struct cached {
    struct hf_table_link link;
    struct hf_definition definition;
    uint64_t last_id;   /* of an absent topic: the highest id that the shard had given out */
    uint64_t confirmed; /* the shards that have had this definition, as bits */
    size_t name_len;
    uint8_t name[];
};

static uint64_t hash_of(const struct definitions *all, struct hf_slice name)
{
    return hf_crc32c(all->seed, name.ptr, name.len);
}

static struct cached *find(const struct definitions *all, struct hf_slice name)
{
    struct cached *c = hf_table_find(&all->table, hash_of(all, name));

    while (c && !hf_slice_eq(hf_slice(c->name, c->name_len), name))
        c = hf_table_find_next(&c->link);
    return c;
}

static void forget(struct definitions *all, struct cached *c)
{
    hf_table_remove(&all->table, &c->link);
    hf_free(c);
    all->epoch++;
}

static void forget_all(struct definitions *all)
{
    for (struct cached *c = hf_table_first(&all->table), *next; c; c = next) {
        next = hf_table_next(&all->table, &c->link);
        forget(all, c);
    }
    hf_table_free(&all->table);
}

static void on_feed(void *data, struct hf_slice records)
{
    struct definitions *all = data;
    struct hf_reader in = hf_reader(records);
    struct hf_feed_record record;
    uint64_t index = 0;

    while (all->table.n != 0 && hf_feed_next_except_keys(&in, &index, &record)) {
        struct cached *c = NULL;

        if (record.kind == HF_FEED_GAP)
            forget_all(all);
        else if (record.kind == HF_FEED_BROKER && record.realm == 0 && record.name.len > 2 && record.name.ptr[0] == 't')
            c = find(all, hf_slice(record.name.ptr + 2, record.name.len - 2));
        if (c)
            forget(all, c);
    }
}

void definitions_open(struct hf_router *r)
{
    r->definitions.seed = (uint32_t)r->parts.config->seed;
    r->definitions.listener = (struct hf_feed_listener){.data = &r->definitions, .on_feed = on_feed};
    hf_dispatcher_add_listener(r->parts.dispatcher, &r->definitions.listener);
}

void definitions_close(struct hf_router *r)
{
    hf_dispatcher_remove_listener(r->parts.dispatcher, &r->definitions.listener);
    forget_all(&r->definitions);
}

/* ---- using them ---------------------------------------------------------------------------------- */

struct use {
    const struct definitions *all;
    struct placement placement;
};

static struct hf_definition get(void *data, struct hf_slice name)
{
    struct use *use = data;
    const struct cached *c = find(use->all, name);

    if (c == NULL) {
        use->placement.is_known &= !hf_topic_name_is_valid(name);
        return (struct hf_definition){0};
    }
    use->placement.confirmed &= c->confirmed;
    use->placement.has_absent |= c->definition.id == 0;
    return c->definition;
}

struct placement definitions_place(const struct hf_router *r, const struct hf_dispatch_req *req, uint64_t seed,
                                   enum hf_untagged untagged)
{
    struct use use = {&r->definitions, {.is_known = true, .confirmed = UINT64_MAX}};
    struct hf_placed placed = hf_command_place(req->command, &req->args, &(struct hf_definitions){&use, get},
                                               (struct hf_choice){HF_SLOT_NONE, seed}, untagged);

    use.placement.slot = placed.slot;
    use.placement.claim = placed.claim;
    return use.placement;
}

void definitions_explain(const struct hf_router *r, const struct hf_dispatch_req *req, enum hf_untagged untagged,
                         struct hf_buf *out)
{
    struct use use = {.all = &r->definitions};

    hf_command_explain_slot(req->command, &req->args, &(struct hf_definitions){&use, get}, untagged, out);
}

static struct hf_definition doubt(void *data, struct hf_slice name)
{
    struct cached *c = find(data, name);

    if (c)
        c->confirmed = 0;
    return (struct hf_definition){0};
}

void definitions_doubt(struct hf_router *r, const struct hf_dispatch_req *req)
{
    (void)hf_command_place(req->command, &req->args, &(struct hf_definitions){&r->definitions, doubt},
                           (struct hf_choice){HF_SLOT_NONE, 0}, r->untagged);
}

/* ---- reading them -------------------------------------------------------------------------------- */

struct lookup {
    struct hf_router *router;
    struct hf_collection *collection;
    struct hf_buf names;
    uint32_t shard;
    lookup_cb *cb;
    void *data;
};

/* Ids rise, and a topic only grows. Its deletion follows all its other definitions. */
static int compare_ages(const struct cached *a, const struct cached *b)
{
    uint64_t id_a = a->definition.id != 0 ? a->definition.id : a->last_id;
    uint64_t id_b = b->definition.id != 0 ? b->definition.id : b->last_id;
    uint32_t n_a = a->definition.id != 0 ? a->definition.n_partitions : UINT32_MAX;
    uint32_t n_b = b->definition.id != 0 ? b->definition.n_partitions : UINT32_MAX;

    return id_a != id_b ? (id_a > id_b) - (id_a < id_b) : (n_a > n_b) - (n_a < n_b);
}

static bool is_same(struct hf_definition a, struct hf_definition b)
{
    return a.id == b.id && a.slot == b.slot && a.is_tagged == b.is_tagged && a.n_partitions == b.n_partitions;
}

/* Returns false if the shard has not received the cached definition yet. */
static bool learn(struct definitions *all, struct hf_slice name, const struct cached *read)
{
    struct cached *c = find(all, name);

    if (c && is_same(c->definition, read->definition)) {
        c->confirmed |= read->confirmed;
        return true;
    }
    if (c && compare_ages(read, c) < 0)
        return false;
    if (c)
        forget(all, c);
    c = hf_malloc(sizeof *c + name.len);
    *c = *read;
    c->name_len = name.len;
    memcpy(c->name, name.ptr, name.len);
    hf_table_add(&all->table, &c->link, hash_of(all, name));
    return true;
}

static bool learn_all(const struct lookup *l, struct hf_slice reply)
{
    struct definitions *all = &l->router->definitions;
    struct hf_reader in = hf_reader(reply), names = hf_reader(hf_buf_slice(&l->names));
    struct cached read = {.confirmed = UINT64_C(1) << l->shard};
    bool is_current = true;

    hf_take_tuple(&in, 2);
    read.last_id = (uint64_t)hf_take_int(&in);
    (void)hf_take_array(&in);
    if (all->table.n >= DEFINITIONS_MAX)
        forget_all(all);
    while (hf_reader_left(&names) != 0) {
        struct hf_slice name = hf_read_slice(&names);

        hf_take_tuple(&in, 4);
        read.definition.id = (uint64_t)hf_take_int(&in);
        read.definition.slot = (uint32_t)hf_take_count(&in, HF_KEY_SLOTS - 1);
        read.definition.n_partitions = (uint32_t)hf_take_count(&in, HF_TOPIC_PARTITIONS_MAX);
        read.definition.is_tagged = hf_take_int(&in) != 0;
        if (in.failed || (read.definition.id != 0 && read.definition.n_partitions == 0))
            return false;
        if (hf_topic_name_is_valid(name))
            is_current &= learn(all, name, &read);
    }
    return is_current;
}

static void on_replies(void *data, const struct hf_slice *replies, uint32_t n_shards)
{
    struct lookup *l = data;

    l->collection = NULL;
    l->cb(l->data, l->shard < n_shards && !l->router->is_stopped && learn_all(l, replies[l->shard]));
    lookup_cancel(l);
}

struct lookup *lookup_begin(struct hf_router *r, const struct hf_dispatch_req *req, uint32_t shard,
                            enum hf_read_level level, lookup_cb *cb, void *data)
{
    struct lookup *l = hf_malloc(sizeof *l);
    struct hf_slice word = hf_slice_str("_topic-places");
    struct hf_buf words = {0};

    *l = (struct lookup){.router = r, .shard = shard, .cb = cb, .data = data};
    hf_command_list_topics(req->command, &req->args, &l->names);
    hf_buf_put(&words, &word, sizeof word);
    for (struct hf_reader in = hf_reader(hf_buf_slice(&l->names)); hf_reader_left(&in) != 0;) {
        word = hf_read_slice(&in);
        hf_buf_put(&words, &word, sizeof word);
    }
    l->collection = hf_collect(r, &(struct hf_args){(void *)words.data, (uint32_t)(words.len / sizeof word)},
                               UINT64_C(1) << shard, level, on_replies, l);
    hf_buf_free(&words);
    return l;
}

void lookup_cancel(struct lookup *l)
{
    if (l == NULL)
        return;
    hf_collect_cancel(l->collection);
    hf_buf_free(&l->names);
    hf_free(l);
}
