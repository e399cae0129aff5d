/* summary.c: reads values in pages and reduces them to hashes. See side.h.
 *
 * Each key advances through steps, one request at a time, and the requests of many keys share a pipeline. The hash of a
 * collection is the sum of the hashes of its items, so it does not depend on their order or on the size of a page. */
#include "follow/side.h"

#include "base/hash.h"
#include "base/mem.h"
#include "base/util.h"

#include <inttypes.h>
#include <stdlib.h>
#include <time.h>

/* Pages begin small and grow, because most values are small and the server buffers the replies of a pipeline. */
#define FIRST_PAGE_BYTES  (16u << 10) /* holds a whole HyperLogLog */
#define PAGE_BYTES_MAX    (1u << 20)
#define ROUND_BYTES       (4u << 20) /* the expected replies of one pipeline */
#define ITEM_BYTES_GUESS  1024u
#define PAGE_ITEMS_MAX    1024u
#define HYPERLOG_HEADER   16u
#define HYPERLOG_COUNTERS 16384u

enum step {
    STEP_TYPE,
    STEP_EXPIRY,
    STEP_STRING,
    STEP_LIST,
    STEP_SET,
    STEP_SORTED_SET,
    STEP_HASH,
    STEP_FIELD_EXPIRY,
    STEP_ENTRIES,
    STEP_LAST_ID,
    STEP_GROUPS,
    STEP_PENDING,
    STEP_LIBRARY,
    STEP_DONE,
};

struct reading {
    struct hf_slice name;
    struct summary *out;
    enum step step;
    char cursor[48]; /* of a scan, or the start of the next range of IDs */
    uint64_t page_items, item_bytes;
    redisReply *kept; /* the page of fields whose expiry times are read, or the groups */
    size_t group;
};

struct pass {
    struct side *side;
    bool reads_values;
    int64_t now_ms;
    struct hf_tool_request request;
};

static uint64_t mix(uint64_t hash, struct hf_slice text)
{
    return hf_hash64(text.ptr, text.len, hash);
}

static uint64_t mix_number(uint64_t hash, uint64_t n)
{
    return hf_hash64(&n, sizeof n, hash);
}

static struct hf_slice text_at(const redisReply *array, size_t i)
{
    return hf_tool_bytes(hf_tool_at(array, i));
}

/* ---- requests -------------------------------------------------------------------------------------------- */

#define PUT(p, ...) hf_tool_add(&(p)->request, WORDS(__VA_ARGS__))

static void put(struct pass *p, const struct hf_slice *words, size_t n, size_t n_more)
{
    hf_tool_begin(&p->request, n + n_more);
    for (size_t i = 0; i < n; i++)
        hf_tool_put_word(&p->request.bytes, words[i]);
}

static void put_field_expiry(struct pass *p, const struct reading *r)
{
    const redisReply *pairs = hf_tool_at(r->kept, 1);
    size_t n = pairs->elements / 2;

    put(p, (struct hf_slice[]){W("HPEXPIRETIME"), r->name, W("FIELDS"), NUMBER(n)}, 4, n);
    for (size_t i = 0; i < n; i++)
        hf_tool_put_word(&p->request.bytes, text_at(pairs, 2 * i));
}

static uint64_t string_page_bytes(const struct reading *r)
{
    return r->out->size == 0 ? FIRST_PAGE_BYTES : PAGE_BYTES_MAX;
}

static struct hf_slice group_name(const struct reading *r)
{
    return hf_tool_bytes(hf_tool_field(hf_tool_at(r->kept, r->group), "name"));
}

/* Adds the next request of the key, and returns the expected size of its reply. */
static uint64_t put_request(struct pass *p, const struct reading *r)
{
    struct hf_slice key = r->name, cursor = W(r->cursor), count = NUMBER(r->page_items);
    uint64_t done = r->out->size;

    switch (r->step) {
    case STEP_TYPE:
        PUT(p, W("TYPE"), key);
        return 0;
    case STEP_EXPIRY:
        PUT(p, W(p->side->has_expire_time ? "PEXPIRETIME" : "PTTL"), key);
        return 0;
    case STEP_STRING:
        PUT(p, W("GETRANGE"), key, NUMBER(done), NUMBER(done + string_page_bytes(r) - 1));
        return string_page_bytes(r);
    case STEP_LIST:
        PUT(p, W("LRANGE"), key, NUMBER(done), NUMBER(done + r->page_items - 1));
        break;
    case STEP_SET:
        PUT(p, W("SSCAN"), key, cursor, W("COUNT"), count);
        break;
    case STEP_SORTED_SET:
        PUT(p, W("ZRANGE"), key, NUMBER(done), NUMBER(done + r->page_items - 1), W("WITHSCORES"));
        break;
    case STEP_HASH:
        PUT(p, W("HSCAN"), key, cursor, W("COUNT"), count);
        break;
    case STEP_FIELD_EXPIRY:
        put_field_expiry(p, r);
        break;
    case STEP_ENTRIES:
        PUT(p, W("XRANGE"), key, cursor, W("+"), W("COUNT"), count);
        break;
    case STEP_LAST_ID:
        PUT(p, W("XINFO"), W("STREAM"), key);
        break;
    case STEP_GROUPS:
        PUT(p, W("XINFO"), W("GROUPS"), key);
        break;
    case STEP_PENDING:
        PUT(p, W("XPENDING"), key, group_name(r), cursor, W("+"), count);
        break;
    case STEP_LIBRARY:
    case STEP_DONE:
        PUT(p, W("FUNCTION"), W("LIST"), W("LIBRARYNAME"), key, W("WITHCODE"));
        break;
    }
    return r->page_items * r->item_bytes;
}

/* ---- replies --------------------------------------------------------------------------------------------- */

static void go_to(struct reading *r, enum step step, const char *cursor)
{
    r->step = step;
    snprintf(r->cursor, sizeof r->cursor, "%s", cursor);
}

static uint64_t count_bytes(const redisReply *reply)
{
    uint64_t n = reply->len;

    for (size_t i = 0; i < reply->elements; i++)
        n += count_bytes(reply->element[i]);
    return n;
}

/* Sizes the next page by the items of this one. */
static void adapt(struct reading *r, const redisReply *page)
{
    uint64_t fit;

    r->item_bytes = count_bytes(page) / r->page_items + 1;
    fit = PAGE_BYTES_MAX / r->item_bytes + 1;
    r->page_items = 4 * r->page_items < fit ? 4 * r->page_items : fit;
    if (r->page_items > PAGE_ITEMS_MAX)
        r->page_items = PAGE_ITEMS_MAX;
}

static void take_expiry(const struct pass *p, struct reading *r, int64_t time)
{
    static const struct {
        const char *type, *cursor;
        enum step step;
    } types[] = {{"string", "", STEP_STRING},   {"list", "", STEP_LIST},  {"set", "0", STEP_SET},
                 {"zset", "", STEP_SORTED_SET}, {"hash", "0", STEP_HASH}, {"stream", "-", STEP_ENTRIES}};

    r->step = STEP_DONE;
    r->out->expiry_ms = time < 0 || p->side->has_expire_time ? time : p->now_ms + time;
    if (time != -1 && r->out->expiry_ms <= p->now_ms)
        *r->out = (struct summary){0};
    for (size_t i = 0; p->reads_values && i < sizeof types / sizeof types[0]; i++)
        if (strcmp(r->out->type, types[i].type) == 0)
            go_to(r, types[i].step, types[i].cursor);
}

/* Equal HyperLogLogs may differ in their encoding and in the cached count. Returns false for any other string. */
static bool hash_hyperlog(struct hf_slice s, uint64_t *hash)
{
    uint8_t counters[HYPERLOG_COUNTERS];
    size_t n = 0;

    if (s.len <= HYPERLOG_HEADER || memcmp(s.ptr, "HYLL", 4) != 0 || s.ptr[4] > 1)
        return false;
    if (s.ptr[4] == 0 && s.len != HYPERLOG_HEADER + HYPERLOG_COUNTERS * 6 / 8)
        return false;
    for (size_t i = HYPERLOG_HEADER; s.ptr[4] == 0 && i < s.len; i += 3)
        for (unsigned shift = 0; shift < 24; shift += 6)
            counters[n++] = (uint8_t)((s.ptr[i] | s.ptr[i + 1] << 8 | s.ptr[i + 2] << 16) >> shift & 63);
    for (size_t i = HYPERLOG_HEADER; s.ptr[4] == 1 && i < s.len; i++) {
        unsigned op = s.ptr[i], run = op >= 0x80 ? op & 3 : op & 63;

        if (op >> 6 == 1) {
            if (++i == s.len)
                return false;
            run = run << 8 | s.ptr[i];
        }
        if (++run > HYPERLOG_COUNTERS - n)
            return false;
        memset(counters + n, op >= 0x80 ? (int)(op >> 2 & 31) + 1 : 0, run);
        n += run;
    }
    *hash = mix(1, hf_slice(counters, n));
    return n == HYPERLOG_COUNTERS;
}

static void take_string(struct reading *r, struct hf_slice page)
{
    struct summary *out = r->out;
    uint64_t hash;

    if (page.len < string_page_bytes(r))
        r->step = STEP_DONE;
    if (out->size == 0 && r->step == STEP_DONE && hash_hyperlog(page, &hash)) {
        out->value = hash;
        out->size = HYPERLOG_COUNTERS;
        return;
    }
    out->value = mix(out->value, page);
    out->size += page.len;
}

/* Servers print the same score with different numbers of digits, and Holdfast has no -0. */
static uint64_t mix_score(uint64_t hash, const redisReply *text)
{
    double score = (text->str ? strtod(text->str, NULL) : 0) + 0.0;

    return mix(hash, hf_slice(&score, sizeof score));
}

static void take_range(struct reading *r, const redisReply *page)
{
    size_t width = r->step == STEP_LIST ? 1 : 2;

    for (size_t i = 0; i < page->elements; i += width) {
        uint64_t hash = mix(r->out->size++, text_at(page, i));

        r->out->value += width == 1 ? hash : mix_score(hash, hf_tool_at(page, i + 1));
    }
    if (page->elements < r->page_items * width)
        r->step = STEP_DONE;
    adapt(r, page);
}

static void continue_scan(struct reading *r, enum step step, const redisReply *page)
{
    const char *cursor = (const char *)text_at(page, 0).ptr;

    go_to(r, *cursor == '\0' || strcmp(cursor, "0") == 0 ? STEP_DONE : step, cursor);
    adapt(r, page);
}

static void take_members(struct reading *r, const redisReply *page)
{
    for (size_t i = 0; i < hf_tool_at(page, 1)->elements; i++, r->out->size++)
        r->out->value += mix(0, text_at(hf_tool_at(page, 1), i));
    continue_scan(r, STEP_SET, page);
}

/* `times` may be NULL. A field whose time has passed is left out, because only one side may have deleted it yet. */
static void take_fields(const struct pass *p, struct reading *r, const redisReply *page, const redisReply *times)
{
    const redisReply *pairs = hf_tool_at(page, 1);

    for (size_t i = 0; i < pairs->elements / 2; i++) {
        int64_t time = times ? hf_tool_at(times, i)->integer : -1;
        uint64_t field = mix(0, text_at(pairs, 2 * i));

        if (time != -1 && time <= p->now_ms)
            continue;
        r->out->size++;
        r->out->value += mix(field, text_at(pairs, 2 * i + 1));
        r->out->extra += time == -1 ? 0 : mix_number(field, (uint64_t)time);
    }
    continue_scan(r, STEP_HASH, page);
    if (r->step == STEP_DONE && r->out->size == 0)
        *r->out = (struct summary){0};
}

/* Returns false after the last page. Each element begins with its ID. */
static bool continue_ids(struct reading *r, const redisReply *page)
{
    const char *last = (const char *)text_at(hf_tool_at(page, page->elements - 1), 0).ptr;
    bool has_more = page->elements >= r->page_items && strcmp(last, "18446744073709551615-18446744073709551615") != 0;

    snprintf(r->cursor, sizeof r->cursor, "(%s", last);
    adapt(r, page);
    return has_more;
}

static void take_entries(struct reading *r, const redisReply *page)
{
    for (size_t i = 0; i < page->elements; i++, r->out->size++) {
        const redisReply *fields = hf_tool_at(hf_tool_at(page, i), 1);
        uint64_t hash = mix(0, text_at(hf_tool_at(page, i), 0));

        for (size_t k = 0; k < fields->elements; k++)
            hash = mix(hash, text_at(fields, k));
        r->out->value += hash;
    }
    if (!continue_ids(r, page))
        r->step = STEP_LAST_ID;
}

static void begin_group(struct reading *r, size_t group)
{
    r->group = group;
    go_to(r, group < r->kept->elements ? STEP_PENDING : STEP_DONE, "-");
    if (r->step == STEP_PENDING)
        r->out->extra +=
            mix(mix(0, group_name(r)), hf_tool_bytes(hf_tool_field(hf_tool_at(r->kept, group), "last-delivered-id")));
}

/* Delivery counts and times, and consumers without pending entries, are left out: Redis does not replicate all changes
 * to them. */
static void take_pending(struct reading *r, const redisReply *page)
{
    for (size_t i = 0; i < page->elements; i++)
        r->out->extra +=
            mix(mix(mix(1, group_name(r)), text_at(hf_tool_at(page, i), 0)), text_at(hf_tool_at(page, i), 1));
    if (!continue_ids(r, page))
        begin_group(r, r->group + 1);
}

static void take_library(struct reading *r, const redisReply *list)
{
    for (size_t i = 0; i < list->elements; i++) {
        struct hf_slice code = hf_tool_bytes(hf_tool_field(hf_tool_at(list, i), "library_code"));

        if (hf_slice_eq(hf_tool_bytes(hf_tool_field(hf_tool_at(list, i), "library_name")), r->name))
            *r->out = (struct summary){.type = "library", .expiry_ms = -1, .size = code.len, .value = mix(0, code)};
    }
    r->step = STEP_DONE;
}

static void keep(struct reading *r, redisReply **reply)
{
    freeReplyObject(r->kept);
    r->kept = *reply;
    *reply = NULL;
}

static void take_error(const struct pass *p, struct reading *r, const redisReply *reply)
{
    if (hf_tool_is_error(reply, "WRONGTYPE") || hf_tool_is_error(reply, "NOGROUP") ||
        hf_tool_is_error(reply, "ERR no such key"))
        r->out->is_torn = true;
    else if (r->step != STEP_LIBRARY || !hf_tool_is_error(reply, "ERR unknown command"))
        side_refuse(p->side, reply);
    r->step = STEP_DONE;
}

/* Sets *received to NULL if it keeps the reply. */
static void take_reply(const struct pass *p, struct reading *r, redisReply **received)
{
    const redisReply *reply = *received;

    switch (r->step) {
    case STEP_TYPE:
        r->step = hf_slice_is(hf_tool_bytes(reply), "none") ? STEP_DONE : STEP_EXPIRY;
        if (r->step == STEP_EXPIRY)
            snprintf(r->out->type, sizeof r->out->type, "%s", (const char *)hf_tool_bytes(reply).ptr);
        break;
    case STEP_EXPIRY:
        take_expiry(p, r, reply->integer);
        break;
    case STEP_STRING:
        take_string(r, hf_tool_bytes(reply));
        break;
    case STEP_LIST:
    case STEP_SORTED_SET:
        take_range(r, reply);
        break;
    case STEP_SET:
        take_members(r, reply);
        break;
    case STEP_HASH:
        if (p->side->has_field_expiry && hf_tool_at(reply, 1)->elements >= 2) {
            keep(r, received);
            r->step = STEP_FIELD_EXPIRY;
        } else {
            take_fields(p, r, reply, NULL);
        }
        break;
    case STEP_FIELD_EXPIRY:
        take_fields(p, r, r->kept, reply);
        break;
    case STEP_ENTRIES:
        take_entries(r, reply);
        break;
    case STEP_LAST_ID:
        r->out->extra = mix(0, hf_tool_bytes(hf_tool_field(reply, "last-generated-id")));
        r->step = STEP_GROUPS;
        break;
    case STEP_GROUPS:
        keep(r, received);
        begin_group(r, 0);
        break;
    case STEP_PENDING:
        take_pending(r, reply);
        break;
    case STEP_LIBRARY:
    case STEP_DONE:
        take_library(r, reply);
        break;
    }
}

/* ---- pipelines ------------------------------------------------------------------------------------------- */

/* Advances the first unfinished keys by one step each. Cursors are valid on all nodes of the cluster, so a step can be
 * repeated after a failover. Returns false if all keys are done, or on failure. */
static bool run_round(struct pass *p, struct reading *all, size_t n)
{
    uint64_t expected = 0;
    redisReply **reply;
    size_t end = 0;

    for (; end < n && expected < ROUND_BYTES; end++)
        if (all[end].step != STEP_DONE)
            expected += put_request(p, &all[end]);
    if (hf_tool_pending(&p->request) == 0 || !side_send(p->side, &p->request))
        return false;
    reply = p->request.replies;
    for (size_t i = 0; i < end && p->side->exit == HF_TOOL_OK; i++) {
        if (all[i].step == STEP_DONE)
            continue;
        if ((*reply)->type == REDIS_REPLY_ERROR)
            take_error(p, &all[i], *reply);
        else
            take_reply(p, &all[i], reply);
        reply++;
    }
    return true;
}

bool side_summarize(struct side *s, const struct hf_slice *names, size_t n, bool reads_values, struct summary *out)
{
    struct reading *all = hf_calloc(n + 1, sizeof *all);
    struct pass p = {.side = s, .reads_values = reads_values};
    struct timespec now;

    clock_gettime(CLOCK_REALTIME, &now);
    p.now_ms = (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
    for (size_t i = 0; i < n; i++) {
        out[i] = (struct summary){0};
        all[i] = (struct reading){.name = names[i],
                                  .out = &out[i],
                                  .step = s->database == SIDE_LIBRARIES ? STEP_LIBRARY : STEP_TYPE,
                                  .page_items = FIRST_PAGE_BYTES / ITEM_BYTES_GUESS,
                                  .item_bytes = ITEM_BYTES_GUESS};
    }
    while (!s->lacks_database && s->exit == HF_TOOL_OK && run_round(&p, all, n))
        continue;
    for (size_t i = 0; i < n; i++)
        freeReplyObject(all[i].kept);
    hf_free(all);
    hf_tool_request_free(&p.request);
    return s->exit == HF_TOOL_OK;
}
