/* command.c: HF.SPACE. Its reply adds up a summary of each shard, which with one shard is that of this node.
 *
 * summary = i64 total{TOTALS}, then one `line` after another: u8 enum line_kind, u8 enum item, bytes name, bytes text,
 *           i64 size */
#include "base/mem.h"
#include "command/usage.h"
#include "quota/internal.h"
#include "route/collect.h"

#include <inttypes.h>
#include <stdlib.h>

enum { TOTAL_FREE_IN_TABLES = KINDS, TOTAL_FREE_IN_DATABASE, TOTAL_NAMED_DATABASES, TOTALS };
enum line_kind { LINE_SIZE, LINE_REFUSAL, LINE_LOST_TRIGGER /* its text is bytes table, bytes trigger */ };

struct line {
    uint8_t kind, item;
    struct hf_slice name, text;
    int64_t bytes;
    size_t order;
};

struct sum {
    int64_t totals[TOTALS];
    struct hf_buf lines;
};

struct waiting {
    struct hf_list_node in_list;
    struct hf_quota *q;
    struct hf_dispatch_req *req;
    size_t count;
    struct hf_collection *collection;
};

/* ---- the summary of this shard ------------------------------------------------------------------- */

static void put_line(struct hf_buf *to, struct line line)
{
    hf_buf_put_u8(to, line.kind);
    hf_buf_put_u8(to, line.item);
    hf_buf_put_slice(to, line.name);
    hf_buf_put_slice(to, line.text);
    hf_buf_put_u64(to, (uint64_t)line.bytes);
}

static void put_sizes(struct hf_buf *to, enum item item, const struct ranking *r)
{
    for (size_t i = 0; i < r->n; i++)
        put_line(to, (struct line){LINE_SIZE, (uint8_t)item, r->at[i].label, hf_slice_str(""), r->at[i].value, 0});
}

/* Empties `text`. */
static void put_refusal(struct hf_buf *to, enum item item, struct hf_slice name, struct hf_buf *text)
{
    put_line(to, (struct line){LINE_REFUSAL, (uint8_t)item, name, hf_buf_slice(text), 0, 0});
    text->len = 0;
}

static void put_holder(struct hf_buf *to, enum item item, struct hf_sample holder)
{
    struct hf_buf text = {0};

    if (item == ITEM_TENANT)
        hf_buf_printf(&text, "the tenant '%.*s' has ", (int)holder.label.len, (const char *)holder.label.ptr);
    else
        hf_buf_printf(&text, "the root has ");
    quota_put_bytes(&text, (uint64_t)holder.value);
    hf_buf_printf(&text, ", and cannot add data until the disk has more room");
    put_refusal(to, item, holder.label, &text);
    hf_buf_free(&text);
}

static void put_refusals(const struct hf_quota *q, const struct usage *u, struct hf_buf *to)
{
    const struct database_list *full = &q->databases.known.full;
    bool is_root_refused = holders_disks_for(q, holders_root_bytes(q)).low != 0;
    const bool applies[] = {
        [REASON_DISK] = q->disks.low != 0 || is_root_refused || u->refused.n != 0,
        [REASON_TOPICS_RESERVE] = q->disks.low == 0 && q->disks.topics != 0,
        [REASON_TABLES_RESERVE] = q->disks.low == 0 && q->disks.tables != 0,
        [REASON_TOPICS] = quota_are_topics_full(q),
        [REASON_TABLES] = quota_are_tables_full(q, u),
    };
    struct hf_buf text = {0};

    for (enum reason reason = REASON_DISK; reason <= REASON_TABLES; reason++) {
        if (!applies[reason])
            continue;
        quota_put_reason(q, reason, hf_slice_str(""), &text);
        put_refusal(to, ITEM_NONE, hf_slice_str(""), &text);
    }
    if (is_root_refused && q->holders.is_divided)
        put_holder(to, ITEM_NONE, (struct hf_sample){hf_slice_str(""), (int64_t)holders_root_bytes(q)});
    for (size_t i = 0; i < u->refused.n; i++)
        put_holder(to, ITEM_TENANT, u->refused.at[i]);
    for (const struct hf_sample *topic = u->topics.at; topic < u->topics.at + u->topics.n; topic++) {
        if (!quota_is_topic_full(q, topic_sizes_find(&q->topics, 0, topic->label)))
            continue;
        quota_put_reason(q, REASON_TOPIC, topic->label, &text);
        put_refusal(to, ITEM_TOPIC, topic->label, &text);
    }
    for (size_t i = 0; i < full->n; i++) {
        hf_buf_printf(&text, "SQL database '%s' cannot grow beyond its MAXBYTES (", full->at[i].name);
        quota_put_bytes(&text, full->at[i].max_bytes);
        hf_buf_printf(&text, "): delete rows or drop a table, or raise the limit with SQL.DATABASE ALTER");
        put_refusal(to, ITEM_DATABASE, hf_slice_str(full->at[i].name), &text);
    }
    hf_buf_free(&text);
}

/* `lost` is the list of sql/triggers.h. */
static void put_lost_triggers(struct hf_reader lost, struct hf_buf *to)
{
    while (hf_reader_left(&lost) != 0 && !lost.failed) {
        struct hf_slice database = hf_read_slice(&lost);
        const uint8_t *start = lost.p;

        (void)hf_read_slice(&lost);
        (void)hf_read_slice(&lost);
        put_line(to, (struct line){LINE_LOST_TRIGGER, ITEM_DATABASE, database,
                                   hf_slice(start, (size_t)(lost.p - start)), 0, 0});
    }
}

/* Reads what the command's handler has returned. Returns false if the reply is an error, or has become one. */
static bool take_handled(const struct hf_quota *q, struct hf_dispatch_req *req, size_t *count, struct hf_reader *lost)
{
    struct hf_reader in = hf_reader(hf_buf_slice(&req->reply.buf));
    uint8_t tag = hf_read_u8(&in);

    if (tag != HF_REPLY_INT && tag != HF_REPLY_BULK)
        return false;
    if (q->is_stopped) {
        req->reply.buf.len = 0;
        hf_reply_error(&req->reply, "TRYAGAIN the node is stopping");
        return false;
    }
    *lost = tag == HF_REPLY_BULK ? hf_reader(hf_read_slice(&in)) : in;
    *count = (size_t)hf_read_u64(lost);
    return true;
}

static void put_summary(const struct hf_quota *q, const struct hf_rights_user *user, size_t n_max,
                        struct hf_reader lost, struct hf_buf *to)
{
    struct usage u = quota_gather(q, user, n_max);

    for (int i = 0; i < KINDS; i++)
        hf_buf_put_u64(to, (uint64_t)u.kinds[i].value);
    hf_buf_put_u64(to, (uint64_t)u.tables_free_bytes);
    hf_buf_put_u64(to, (uint64_t)u.database_free_bytes);
    hf_buf_put_u64(to, u.n_databases - 1);
    put_sizes(to, ITEM_TOPIC, &u.topics);
    put_sizes(to, ITEM_TABLE, &u.tables);
    put_sizes(to, ITEM_DATABASE, &u.databases);
    put_sizes(to, ITEM_TENANT, &u.tenants);
    put_refusals(q, &u, to);
    put_lost_triggers(lost, to);
    quota_free_usage(&u);
}

static bool on_usage(struct hf_command_hook *hook, struct hf_dispatch_req *req)
{
    const struct hf_quota *q = hook->data;
    struct hf_buf summary = {0};
    struct hf_reader lost;
    size_t count;

    if (!take_handled(q, req, &count, &lost))
        return false;
    put_summary(q, NULL, count, lost, &summary);
    req->reply.buf.len = 0;
    hf_reply_bulk(&req->reply, hf_buf_slice(&summary));
    hf_buf_free(&summary);
    return false;
}

/* ---- the sum ------------------------------------------------------------------------------------- */

/* The sum borrows from the summary. */
static void add_summary(struct sum *sum, struct hf_slice summary)
{
    struct hf_reader in = hf_reader(summary);

    for (int i = 0; i < TOTALS; i++)
        sum->totals[i] = (int64_t)((uint64_t)sum->totals[i] + hf_read_u64(&in));
    while (!in.failed && hf_reader_left(&in) != 0) {
        struct line line = {.kind = hf_read_u8(&in), .order = sum->lines.len};

        line.item = hf_read_u8(&in);
        line.name = hf_read_slice(&in);
        line.text = hf_read_slice(&in);
        line.bytes = (int64_t)hf_read_u64(&in);
        if (!in.failed && line.item < ITEMS)
            hf_buf_put(&sum->lines, &line, sizeof line);
    }
}

static int by_subject(const void *left, const void *right)
{
    const struct line *a = left, *b = right;
    int c = a->kind != b->kind ? a->kind - b->kind : a->item - b->item;

    c = c != 0 ? c : hf_slice_cmp(a->name, b->name);
    return c != 0 ? c : hf_slice_cmp(a->text, b->text);
}

static int by_order(const void *left, const void *right)
{
    const struct line *a = left, *b = right;

    return (a->order > b->order) - (a->order < b->order);
}

/* Combines the lines of the same subject, and returns how many remain. */
static size_t combine(struct line *lines, size_t n)
{
    size_t last = 0;

    if (n == 0)
        return 0;
    qsort(lines, n, sizeof *lines, by_subject);
    for (size_t i = 1; i < n; i++) {
        if (by_subject(&lines[last], &lines[i]) != 0)
            lines[++last] = lines[i];
        else
            lines[last].bytes = (int64_t)((uint64_t)lines[last].bytes + (uint64_t)lines[i].bytes);
    }
    qsort(lines, last + 1, sizeof *lines, by_order);
    return last + 1;
}

/* ---- the reply ----------------------------------------------------------------------------------- */

struct view {
    const struct line *lines;
    size_t n, count;
    const struct hf_rights_user *user;
};

static void reply_number(struct hf_reply *out, const char *name, int64_t value)
{
    hf_reply_bulk_str(out, name);
    hf_reply_int(out, value);
}

static void reply_largest(struct hf_reply *out, const char *name, const struct view *v, enum item item)
{
    struct ranking r = {.at = hf_calloc(v->count + 1, sizeof *r.at), .n_max = v->count};

    for (size_t i = 0; i < v->n; i++)
        if (v->lines[i].kind == LINE_SIZE && v->lines[i].item == item)
            quota_rank(&r, (struct hf_sample){v->lines[i].name, v->lines[i].bytes}, v->user, item);
    hf_reply_bulk_str(out, name);
    hf_reply_array(out, (uint32_t)r.n);
    for (size_t i = 0; i < r.n; i++) {
        hf_reply_array(out, 2);
        hf_reply_bulk(out, r.at[i].label);
        hf_reply_int(out, r.at[i].value);
    }
    hf_free(r.at);
}

static void reply_refusals(struct hf_reply *out, const struct view *v)
{
    size_t shown[ITEMS] = {0}, mark;
    uint32_t n = 0;

    hf_reply_bulk_str(out, "refusals");
    mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    for (size_t i = 0; i < v->n; i++) {
        const struct line *line = &v->lines[i];

        if (line->kind != LINE_REFUSAL ||
            (line->item != ITEM_NONE &&
             (shown[line->item] == v->count || !quota_may_see(v->user, (enum item)line->item, line->name))))
            continue;
        shown[line->item]++;
        hf_reply_bulk(out, line->text);
        n++;
    }
    hf_reply_end(out, mark, n);
}

static void reply_lost_triggers(struct hf_reply *out, const struct view *v)
{
    size_t n = 0, mark;

    hf_reply_bulk_str(out, "first-lost-triggers");
    mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    for (size_t i = 0; i < v->n; i++) {
        const struct line *line = &v->lines[i];
        struct hf_reader names = hf_reader(line->text);

        if (line->kind != LINE_LOST_TRIGGER || !quota_may_see(v->user, ITEM_DATABASE, line->name) || n++ >= v->count)
            continue;
        hf_reply_array(out, 3);
        hf_reply_bulk(out, line->name);
        hf_reply_bulk(out, hf_read_slice(&names));
        hf_reply_bulk(out, hf_read_slice(&names));
    }
    hf_reply_end(out, mark, (uint32_t)(n < v->count ? n : v->count));
    reply_number(out, "lost-triggers", (int64_t)n);
}

/* Frees the sum. */
static void reply_sum(struct hf_dispatch_req *req, size_t count, struct sum *sum)
{
    static const char *const names[] = {"keys", "topics", "tables", "journal", "free-in-tables", "free-in-database"};
    struct line *lines = (struct line *)(void *)sum->lines.data;
    const struct view v = {lines, combine(lines, sum->lines.len / sizeof *lines), count, req->user};
    struct hf_reply *out = &req->reply;

    out->buf.len = 0;
    hf_reply_map(out, TOTAL_NAMED_DATABASES + 8);
    for (int i = 0; i < TOTAL_NAMED_DATABASES; i++)
        reply_number(out, names[i], sum->totals[i]);
    reply_largest(out, "largest-topics", &v, ITEM_TOPIC);
    reply_largest(out, "largest-tables", &v, ITEM_TABLE);
    reply_refusals(out, &v);
    reply_number(out, "sql-databases", sum->totals[TOTAL_NAMED_DATABASES] + 1);
    reply_largest(out, "largest-sql-databases", &v, ITEM_DATABASE);
    reply_lost_triggers(out, &v);
    reply_largest(out, "largest-tenants", &v, ITEM_TENANT);
    hf_buf_free(&sum->lines);
}

static void finish(struct waiting *w)
{
    hf_list_remove(&w->q->space_commands, &w->in_list);
    hf_hook_finish(w->req);
    hf_free(w);
}

static void on_summaries(void *data, const struct hf_slice *replies, uint32_t n_shards)
{
    struct waiting *w = data;
    struct hf_buf missing = {0}, text = {0};
    struct sum sum = {0};

    for (int i = 0; i < TOTALS; i++)
        hf_buf_put_u64(&missing, 0);
    for (uint32_t k = 0; k < n_shards; k++) {
        struct hf_reader in = hf_reader(replies[k]);

        if (hf_read_u8(&in) == HF_REPLY_BULK) {
            add_summary(&sum, hf_read_slice(&in));
            continue;
        }
        hf_buf_printf(&text, "shard %" PRIu32 " is unreachable, and its data is not counted", k);
        put_refusal(&missing, ITEM_NONE, hf_slice_str(""), &text);
    }
    add_summary(&sum, hf_buf_slice(&missing));
    reply_sum(w->req, w->count, &sum);
    hf_buf_free(&missing);
    hf_buf_free(&text);
    finish(w);
}

static bool on_space(struct hf_command_hook *hook, struct hf_dispatch_req *req)
{
    struct hf_quota *q = hook->data;
    struct hf_reader lost;
    const struct hf_map *map = hf_mesh_map(q->parts.mesh);
    struct hf_slice word = hf_slice_str(HF_COMMAND_USAGE);
    struct hf_buf summary = {0};
    struct sum sum = {0};
    size_t count;

    if (!take_handled(q, req, &count, &lost))
        return false;
    if (map != NULL && map->n_shards > 1) {
        struct waiting *w = hf_malloc(sizeof *w);
        uint64_t reached = 0; /* a status must not wait for the others */

        for (uint32_t k = 0; k < map->n_shards; k++)
            reached |= (uint64_t)hf_mesh_reaches_leader(q->parts.mesh, k) << k;
        *w = (struct waiting){.q = q, .req = req, .count = count};
        hf_list_append(&q->space_commands, &w->in_list);
        w->collection =
            hf_collect(q->parts.router, &(struct hf_args){&word, 1}, reached, HF_READ_LINEARIZABLE, on_summaries, w);
        return true;
    }
    put_summary(q, req->user, count, lost, &summary);
    add_summary(&sum, hf_buf_slice(&summary));
    reply_sum(req, count, &sum);
    hf_buf_free(&summary);
    return false;
}

void space_command_start(struct hf_quota *q)
{
    q->space_hook = (struct hf_command_hook){
        .data = q, .command = hf_command_find(hf_slice_str("hf.space")), .may_keep = true, .on_reply = on_space};
    q->usage_hook = (struct hf_command_hook){.data = q,
                                             .command = hf_command_internal(hf_slice_str(HF_COMMAND_USAGE)),
                                             .is_for_leader = true,
                                             .on_reply = on_usage};
    hf_dispatcher_add_hook(q->parts.dispatcher, &q->space_hook);
    hf_dispatcher_add_hook(q->parts.dispatcher, &q->usage_hook);
}

void space_command_stop(struct hf_quota *q)
{
    struct waiting *w;

    while ((w = HF_LIST_FIRST(struct waiting, &q->space_commands, in_list)) != NULL) {
        hf_collect_cancel(w->collection);
        w->req->reply.buf.len = 0;
        hf_reply_error(&w->req->reply, "TRYAGAIN the node is stopping");
        finish(w);
    }
}
