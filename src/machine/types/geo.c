/* geo.c: the geospatial commands. Positions are stored in sorted sets, encoded as scores (geohash.h).
 *
 * In the payload of a write, a search is: u8 flags (1: around a member, 2: a box, 4: ANY, 8: store distances instead of
 * positions), u8 enum order, i64 count (0 = all), bytes member, and doubles for longitude, latitude, width, height and
 * metres per unit. */
#include "types/zset.h"

#include "command/args.h"
#include "command/ops.h"
#include "command/rows.h"
#include "store/meter.h"
#include "types/geohash.h"
#include "types/types.h"

#include "base/assert.h"
#include "base/mem.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>

/* Members that one search measures, part of the replicated semantics. They are hardly more than those in the area, and
 * fewer where only the nearest ones or any are asked for. */
#define SEARCH_MAX          4194304u
#define HF_ERR_SEARCH_LARGE "ERR nothing was done: more than 4194304 members are near, search in a smaller area"
static_assert(SEARCH_MAX == 4194304, "the text above names the limit");
/* Members for which it pays to look at the parts of a cell. */
#define MEASURE_STEPS 15u /* of a distance */
#define SPLIT_MIN     256u

enum order { ORDER_NONE, ORDER_ASC, ORDER_DESC };

struct search {
    bool has_member, has_place, has_area, is_any, has_store, stores_distance;
    bool with_distance, with_hash, with_place;
    struct hf_slice member, to;
    struct hf_area area;
    double unit; /* metres */
    enum order order;
    int64_t count; /* 0 = all */
};

/* ---- arguments ----------------------------------------------------------------------------------- */

/* All parsers return false with the error in err. */
static bool refuse(struct hf_reply *err, const char *text)
{
    hf_reply_error(err, text);
    return false;
}

static bool parse_place(struct hf_place *place, const struct hf_args *args, uint32_t at, struct hf_reply *err)
{
    if (!hf_parse_score(args->at[at], &place->longitude) || !hf_parse_score(args->at[at + 1], &place->latitude))
        return refuse(err, HF_ERR_NOT_FLOAT);
    if (hf_place_is_valid(place))
        return true;
    hf_reply_errorf(err, "ERR invalid longitude,latitude pair %f,%f", place->longitude, place->latitude);
    return false;
}

static bool parse_unit(double *metres, const struct hf_args *args, uint32_t at, struct hf_reply *err)
{
    static const struct {
        const char *word;
        double metres;
    } units[] = {{"M", 1}, {"KM", 1000}, {"FT", 0.3048}, {"MI", 1609.34}};

    for (size_t i = 0; i < sizeof units / sizeof units[0]; i++) {
        if (hf_arg_is(args, at, units[i].word)) {
            *metres = units[i].metres;
            return true;
        }
    }
    return refuse(err, "ERR unsupported unit provided. please use M, KM, FT, MI");
}

static bool parse_radius(struct search *s, const struct hf_args *args, uint32_t at, struct hf_reply *err)
{
    double radius;

    if (!hf_parse_score(args->at[at], &radius))
        return refuse(err, "ERR need numeric radius");
    if (radius < 0)
        return refuse(err, "ERR radius cannot be negative");
    s->has_area = true;
    if (!parse_unit(&s->unit, args, at + 1, err))
        return false;
    s->area.width = s->area.height = radius * s->unit;
    return true;
}

static bool parse_box(struct search *s, const struct hf_args *args, uint32_t at, struct hf_reply *err)
{
    double width, height;

    if (!hf_parse_score(args->at[at], &width))
        return refuse(err, "ERR need numeric width");
    if (!hf_parse_score(args->at[at + 1], &height))
        return refuse(err, "ERR need numeric height");
    if (width < 0 || height < 0)
        return refuse(err, "ERR height or width cannot be negative");
    s->has_area = s->area.is_box = true;
    if (!parse_unit(&s->unit, args, at + 2, err))
        return false;
    s->area.width = width * s->unit;
    s->area.height = height * s->unit;
    return true;
}

/* What GEOSEARCH and GEOSEARCHSTORE say by words and the older commands by the order of their arguments. Returns how
 * many arguments it is, 0 for none of these, -1 for an error. */
static int parse_shape(struct search *s, const struct hf_args *args, uint32_t i, struct hf_reply *err)
{
    uint32_t n = args->n - i;

    if (hf_arg_is(args, i, "FROMMEMBER") && n > 1 && !s->has_place) {
        s->has_member = true;
        s->member = args->at[i + 1];
        return 2;
    }
    if (hf_arg_is(args, i, "FROMLONLAT") && n > 2 && !s->has_member) {
        s->has_place = true;
        return parse_place(&s->area.center, args, i + 1, err) ? 3 : -1;
    }
    if (hf_arg_is(args, i, "BYRADIUS") && n > 2 && !s->area.is_box)
        return parse_radius(s, args, i + 1, err) ? 3 : -1;
    if (hf_arg_is(args, i, "BYBOX") && n > 3 && (!s->has_area || s->area.is_box))
        return parse_box(s, args, i + 1, err) ? 4 : -1;
    return 0;
}

static bool parse_count(struct search *s, const struct hf_args *args, uint32_t at, struct hf_reply *err)
{
    if (!hf_arg_int64(args, at, &s->count))
        return refuse(err, HF_ERR_NOT_INTEGER);
    return s->count > 0 || refuse(err, "ERR COUNT must be > 0");
}

/* The same for the options that all commands have. */
static int parse_option(struct search *s, const struct hf_args *args, uint32_t i, struct hf_reply *err)
{
    if (hf_arg_is(args, i, "COUNT") && i + 1 < args->n)
        return parse_count(s, args, i + 1, err) ? 2 : -1;
    if (hf_arg_is(args, i, "WITHDIST"))
        s->with_distance = true;
    else if (hf_arg_is(args, i, "WITHHASH"))
        s->with_hash = true;
    else if (hf_arg_is(args, i, "WITHCOORD"))
        s->with_place = true;
    else if (hf_arg_is(args, i, "ANY"))
        s->is_any = true;
    else if (hf_arg_is(args, i, "ASC"))
        s->order = ORDER_ASC;
    else if (hf_arg_is(args, i, "DESC"))
        s->order = ORDER_DESC;
    else
        return 0;
    return 1;
}

enum form { FORM_SEARCH, FORM_SEARCHSTORE, FORM_RADIUS, FORM_READ_RADIUS };

/* Where a result goes: a word of its own in GEOSEARCHSTORE, which names the key before, and STORE or STOREDIST with a
 * key in GEORADIUS. */
static int parse_store(struct search *s, const struct hf_args *args, uint32_t i, enum form form)
{
    bool is_distance = hf_arg_is(args, i, "STOREDIST");

    if (form == FORM_SEARCHSTORE && is_distance) {
        s->stores_distance = true;
        return 1;
    }
    if (form != FORM_RADIUS || i + 1 == args->n || !(is_distance || hf_arg_is(args, i, "STORE")))
        return 0;
    s->has_store = true;
    s->stores_distance = is_distance;
    s->to = args->at[i + 1];
    return 2;
}

static bool parse_options(struct search *s, const struct hf_args *args, uint32_t from, enum form form,
                          struct hf_reply *err)
{
    bool is_search = form == FORM_SEARCH || form == FORM_SEARCHSTORE;
    int n;

    for (uint32_t i = from; i < args->n; i += (uint32_t)n) {
        n = parse_option(s, args, i, err);
        if (n == 0)
            n = parse_store(s, args, i, form);
        if (n == 0 && is_search)
            n = parse_shape(s, args, i, err);
        if (n < 0)
            return false;
        if (n == 0)
            return refuse(err, HF_ERR_SYNTAX);
    }
    if (s->has_store && (s->with_distance || s->with_hash || s->with_place)) {
        hf_reply_errorf(err, "ERR %s is not compatible with WITHDIST, WITHHASH and WITHCOORD options",
                        is_search ? "GEOSEARCHSTORE" : "STORE option in GEORADIUS");
        return false;
    }
    if (!s->has_member && !s->has_place) {
        hf_reply_errorf(err, "ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for %.*s",
                        (int)args->at[0].len, (const char *)args->at[0].ptr);
        return false;
    }
    if (!s->has_area) {
        hf_reply_errorf(err, "ERR exactly one of BYRADIUS and BYBOX can be specified for %.*s", (int)args->at[0].len,
                        (const char *)args->at[0].ptr);
        return false;
    }
    if (s->is_any && s->count == 0)
        return refuse(err, "ERR the ANY argument requires COUNT argument");
    if (s->count != 0 && s->order == ORDER_NONE && !s->is_any)
        s->order = ORDER_ASC; /* the nearest ones */
    return true;
}

/* GEORADIUS and its kin have the center and the radius first. */
static bool parse_radius_search(struct search *s, const struct hf_args *args, bool has_member, enum form form,
                                struct hf_reply *err)
{
    uint32_t at = has_member ? 3 : 4;

    s->has_member = has_member;
    s->has_place = !has_member;
    if (has_member)
        s->member = args->at[2];
    else if (!parse_place(&s->area.center, args, 2, err))
        return false;
    return parse_radius(s, args, at, err) && parse_options(s, args, at + 2, form, err);
}

/* ---- finding ------------------------------------------------------------------------------------- */

/* Members are kept by their ranks, which hold until the set is changed. */
struct found {
    double distance; /* metres */
    uint32_t turn;   /* when it was found: the first one of equal distances comes first */
    uint64_t rank;
};

struct finder {
    struct hf_store *store;
    struct hf_slice key;
    const struct search *search;
    struct hf_area area;
    struct found *at;
    uint32_t n, cap, n_seen;
    uint64_t rank; /* of the next member */
    bool is_full;  /* out: there are more than SEARCH_MAX */
};

static int compare_found(const void *a, const void *b)
{
    const struct found *x = a, *y = b;

    if (x->distance != y->distance)
        return x->distance < y->distance ? -1 : 1;
    return (x->turn > y->turn) - (x->turn < y->turn);
}

static int compare_found_back(const void *a, const void *b)
{
    const struct found *x = a, *y = b;

    return x->distance != y->distance ? -compare_found(a, b) : compare_found(a, b);
}

/* Sorts what was found as the search asks, and forgets what it does not. */
static void cut(struct finder *f)
{
    if (f->n != 0 && f->search->order != ORDER_NONE && hf_store_charge(f->store, hf_sort_steps(f->n, 0)))
        qsort(f->at, f->n, sizeof f->at[0], f->search->order == ORDER_ASC ? compare_found : compare_found_back);
    if (f->search->count != 0 && f->n > f->search->count)
        f->n = (uint32_t)f->search->count;
}

static bool is_enough(const struct finder *f)
{
    return f->is_full || (f->search->is_any && f->n == f->search->count);
}

static bool measure(void *data, const struct hf_item *item)
{
    struct finder *f = data;
    struct hf_place place = hf_place_of(hf_item_score(item));
    struct found found = {.turn = f->n_seen, .rank = f->rank++};

    (void)hf_store_charge(f->store, MEASURE_STEPS);
    f->is_full = f->n_seen++ == SEARCH_MAX;
    if (is_enough(f) || !hf_area_has(&f->area, &place, &found.distance))
        return !is_enough(f);
    if (f->n == f->cap) {
        /* Of many, the few that are asked for need no more memory than twice their own. */
        if (!f->search->is_any && f->search->count != 0 && f->search->count <= f->cap / 2)
            cut(f);
        if (f->n == f->cap) {
            f->cap = f->cap ? f->cap * 2 : 64;
            f->at = hf_realloc(f->at, f->cap * sizeof f->at[0]);
        }
    }
    f->at[f->n++] = found;
    return !is_enough(f);
}

static uint64_t count_cell(const struct finder *f, const struct hf_cell *cell, uint64_t *from)
{
    struct hf_score_range scores = hf_cell_scores(cell);

    *from = hf_store_items_before(f->store, f->key, &(struct hf_bound){.place = hf_score_order(scores.min)});
    return hf_store_items_before(f->store, f->key, &(struct hf_bound){.place = hf_score_order(scores.end)}) - *from;
}

/* Measures the members of a cell, without those parts of a full one that the area does not reach. */
static void search_cell(struct finder *f, const struct hf_cell *cell)
{
    uint64_t from, n = count_cell(f, cell, &from);
    struct hf_cell parts[4];
    uint32_t n_parts;

    if (n < SPLIT_MIN || cell->level == HF_CELL_LEVEL_MAX) {
        f->rank = from;
        hf_store_items_walk(f->store, f->key, from, n, false, measure, f);
        return;
    }
    (void)hf_store_charge(f->store, 4 * MEASURE_STEPS);
    n_parts = hf_cell_parts(cell, &f->area, parts);
    for (uint32_t i = 0; i < n_parts && !is_enough(f); i++)
        search_cell(f, &parts[i]);
}

/* The nearest few are no farther away than the farthest place in any cell around the center that has as many. So a
 * smaller circle finds them, however large the one that was asked for. */
static void shrink(struct finder *f)
{
    uint32_t low = 1, high = HF_CELL_LEVEL_MAX; /* low has as many, or is none */
    uint64_t from;
    double distance;

    if (f->search->count == 0 || f->search->is_any || f->search->order != ORDER_ASC || f->area.is_box)
        return;
    while (low < high) {
        uint32_t level = (low + high + 1) / 2;
        struct hf_cell cell = hf_cell_at(&f->area.center, level, &distance);

        if (count_cell(f, &cell, &from) < (uint64_t)f->search->count) {
            high = level - 1;
            continue;
        }
        low = level;
        f->area.width = f->area.height = fmin(f->area.width, distance);
    }
}

/* False with the error in out. The caller frees f->at. */
static bool find(struct finder *f, struct hf_reply *out)
{
    struct hf_cell cells[HF_CELLS_MAX];
    struct hf_item item;
    uint32_t n_cells;

    f->area = f->search->area;
    if (f->search->has_member) {
        if (!hf_store_item_get(f->store, f->key, f->search->member, &item))
            return refuse(out, "ERR could not decode requested zset member");
        f->area.center = hf_place_of(hf_item_score(&item));
    }
    shrink(f);
    n_cells = hf_area_cells(&f->area, cells);
    for (uint32_t i = 0; i < n_cells && !is_enough(f); i++)
        search_cell(f, &cells[i]);
    if (f->is_full)
        return refuse(out, HF_ERR_SEARCH_LARGE);
    cut(f);
    return true;
}

/* ---- replies ------------------------------------------------------------------------------------- */

/* Four digits behind the point, as Redis has them. */
static void reply_distance(struct hf_reply *out, double distance)
{
    long long v = llrint(distance * 10000);
    char text[32];

    snprintf(text, sizeof(text), "%lld.%04lld", v / 10000, v % 10000);
    hf_reply_bulk_str(out, text);
}

static void reply_place(struct hf_reply *out, double score)
{
    struct hf_place place = hf_place_of(score);

    hf_reply_array(out, 2);
    hf_reply_double(out, place.longitude, HF_LEVEL_COLLECTIONS); /* the same at every level */
    hf_reply_double(out, place.latitude, HF_LEVEL_COLLECTIONS);
}

static void reply_found(struct hf_reply *out, const struct search *s, const struct hf_item *item, double distance)
{
    uint32_t n = (uint32_t)s->with_distance + s->with_hash + s->with_place;

    if (n != 0)
        hf_reply_array(out, 1 + n);
    hf_reply_bulk(out, item->name);
    if (s->with_distance)
        reply_distance(out, distance / s->unit);
    if (s->with_hash)
        hf_reply_int(out, hf_place_hash(hf_item_score(item)));
    if (s->with_place)
        reply_place(out, hf_item_score(item));
}

/* ---- GEOSEARCH, GEORADIUS, GEORADIUSBYMEMBER ----------------------------------------------------- */

static void read_search(struct hf_read_ctx *cx, struct hf_slice key, const struct search *s, struct hf_reply *out)
{
    struct finder f = {.store = cx->store, .key = key, .search = s};
    size_t start = out->buf.len, mark;
    struct hf_item item;
    bool is_there;
    uint32_t i = 0;

    if (!hf_items_may_read(cx, HF_TYPE_ZSET, key, out, &is_there))
        return;
    if (!is_there || find(&f, out)) {
        mark = hf_reply_begin(out, HF_REPLY_ARRAY);
        for (; i < f.n && !hf_read_is_too_long(cx, out, start); i++)
            if (hf_store_item_at(cx->store, key, f.at[i].rank, &item))
                reply_found(out, s, &item, f.at[i].distance);
        hf_reply_end(out, mark, i);
    }
    hf_free(f.at);
}

static void read_geosearch(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct search s = {0};

    if (parse_options(&s, args, 2, FORM_SEARCH, out))
        read_search(cx, args->at[1], &s, out);
}

static void read_georadius(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct search s = {0};

    if (parse_radius_search(&s, args, false, FORM_READ_RADIUS, out))
        read_search(cx, args->at[1], &s, out);
}

static void read_georadiusbymember(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct search s = {0};

    if (parse_radius_search(&s, args, true, FORM_READ_RADIUS, out))
        read_search(cx, args->at[1], &s, out);
}

/* ---- GEOSEARCHSTORE, and the older commands with STORE ------------------------------------------- */

static void put_search(struct hf_plan *plan, const struct search *s)
{
    hf_buf_put_u8(&plan->payload, (uint8_t)((s->has_member ? 1 : 0) | (s->area.is_box ? 2 : 0) | (s->is_any ? 4 : 0) |
                                            (s->stores_distance ? 8 : 0)));
    hf_buf_put_u8(&plan->payload, (uint8_t)s->order);
    hf_plan_put_int64(plan, s->count);
    hf_plan_put_bytes(plan, s->member);
    hf_plan_put_double(plan, s->area.center.longitude);
    hf_plan_put_double(plan, s->area.center.latitude);
    hf_plan_put_double(plan, s->area.width);
    hf_plan_put_double(plan, s->area.height);
    hf_plan_put_double(plan, s->unit);
}

static struct search take_search(struct hf_reader *in)
{
    unsigned flags = hf_read_u8(in);
    struct search s = {.has_member = (flags & 1) != 0, .is_any = (flags & 4) != 0, .stores_distance = (flags & 8) != 0};

    s.area.is_box = (flags & 2) != 0;
    s.order = (enum order)hf_read_u8(in);
    s.count = hf_payload_int64(in);
    s.member = hf_read_slice(in);
    s.area.center.longitude = hf_payload_double(in);
    s.area.center.latitude = hf_payload_double(in);
    s.area.width = hf_payload_double(in);
    s.area.height = hf_payload_double(in);
    s.unit = hf_payload_double(in);
    in->failed = in->failed || s.order > ORDER_DESC || s.count < 0 || !hf_place_is_valid(&s.area.center) ||
                 !(s.area.width >= 0) || !(s.area.height >= 0) || !(s.unit > 0);
    return s;
}

static int plan_search(struct hf_plan *plan, struct hf_slice to, struct hf_slice key, const struct search *s)
{
    hf_plan_put_bytes(plan, to);
    hf_plan_put_bytes(plan, key);
    put_search(plan, s);
    return 0;
}

static int plan_geosearchstore(struct hf_plan *plan, const struct hf_args *args)
{
    struct search s = {.has_store = true};

    if (!parse_options(&s, args, 3, FORM_SEARCHSTORE, &plan->refusal))
        return HF_E_INVALID;
    return plan_search(plan, args->at[1], args->at[2], &s);
}

/* Of those that may store. */
static bool only_reads(const struct hf_args *args)
{
    for (uint32_t i = 5; i + 1 < args->n; i++)
        if (hf_arg_is(args, i, "STORE") || hf_arg_is(args, i, "STOREDIST"))
            return false;
    return true;
}

static int plan_radius(struct hf_plan *plan, const struct hf_args *args, bool has_member)
{
    struct search s = {0};

    if (!parse_radius_search(&s, args, has_member, FORM_RADIUS, &plan->refusal))
        return HF_E_INVALID;
    HF_ASSERT(s.has_store); /* the others only read */
    return plan_search(plan, s.to, args->at[1], &s);
}

static int plan_georadius(struct hf_plan *plan, const struct hf_args *args)
{
    return plan_radius(plan, args, false);
}

static int plan_georadiusbymember(struct hf_plan *plan, const struct hf_args *args)
{
    return plan_radius(plan, args, true);
}

/* Each node searches for itself. All find the same members, in the same order and at the same distances, because
 * geohash.h promises the same bits. */
static void apply_search(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice to = hf_read_slice(in);
    struct hf_slice key = hf_read_slice(in);
    struct search s = take_search(in);
    struct hf_scores scores = {.collector = hf_collector_of(cx->store)};
    struct finder f = {.store = cx->store, .key = key, .search = &s};
    struct hf_item item;
    bool is_there, may = true;

    if (!hf_reader_done(in) || !hf_items_may_apply(cx, HF_TYPE_ZSET, key, out, &is_there) ||
        !hf_apply_may_replace(cx, to, out))
        return;
    if (!is_there || find(&f, out)) {
        for (uint32_t i = 0; i < f.n && may; i++)
            if (hf_store_item_at(cx->store, key, f.at[i].rank, &item))
                may = hf_scores_add(&scores, item.name,
                                    s.stores_distance ? f.at[i].distance / s.unit : hf_item_score(&item));
        if (may)
            hf_scores_store(cx, to, &scores, out);
        else
            hf_reply_error(out, HF_ERR_TOO_MUCH_WORK);
    }
    hf_scores_free(&scores);
    hf_free(f.at);
}

/* ---- GEOADD -------------------------------------------------------------------------------------- */

/* The leader makes scores of the places, and the rest is ZADD. */
static int plan_geoadd(struct hf_plan *plan, const struct hf_args *args)
{
    unsigned flags = 0;
    uint32_t at = 2;
    struct hf_place place;

    for (;; at++) {
        if (hf_arg_is(args, at, "NX"))
            flags |= HF_ZADD_NX;
        else if (hf_arg_is(args, at, "XX"))
            flags |= HF_ZADD_XX;
        else if (hf_arg_is(args, at, "CH"))
            flags |= HF_ZADD_CH;
        else
            break;
    }
    if (args->n == at || (args->n - at) % 3 != 0 || ((flags & HF_ZADD_NX) && (flags & HF_ZADD_XX)))
        return hf_plan_refuse(plan, HF_ERR_SYNTAX);
    if ((args->n - at) / 3 > HF_ITEMS_MAX)
        return hf_plan_items(plan, args, at, args->n - at, 3); /* which refuses it */
    hf_buf_put_u16(&plan->payload, (uint16_t)flags);
    hf_plan_put_bytes(plan, args->at[1]);
    hf_buf_put_u32(&plan->payload, (args->n - at) / 3);
    for (; at < args->n; at += 3) {
        if (!parse_place(&place, args, at, &plan->refusal))
            return HF_E_INVALID;
        if (args->at[at + 2].len + sizeof(double) > HF_ITEM_BYTES_MAX)
            return hf_plan_refuse(plan, HF_ERR_STRING_SIZE);
        hf_plan_put_double(plan, hf_place_score(&place));
        hf_plan_put_bytes(plan, args->at[at + 2]);
    }
    return 0;
}

/* ---- GEOPOS, GEOHASH, GEODIST -------------------------------------------------------------------- */

static void read_geopos(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_item item;
    bool is_there;

    if (!hf_items_may_read(cx, HF_TYPE_ZSET, args->at[1], out, &is_there))
        return;
    hf_reply_array(out, args->n - 2);
    for (uint32_t i = 2; i < args->n; i++) {
        if (is_there && hf_read_item(cx, args->at[1], args->at[i], &item))
            reply_place(out, hf_item_score(&item));
        else
            hf_reply_null_array(out);
    }
}

static void read_geohash(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_item item;
    bool is_there;
    char text[12];

    if (!hf_items_may_read(cx, HF_TYPE_ZSET, args->at[1], out, &is_there))
        return;
    hf_reply_array(out, args->n - 2);
    for (uint32_t i = 2; i < args->n; i++) {
        if (is_there && hf_read_item(cx, args->at[1], args->at[i], &item)) {
            hf_place_text(text, hf_item_score(&item));
            hf_reply_bulk_str(out, text);
        } else {
            hf_reply_null(out);
        }
    }
}

static void read_geodist(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_place places[2];
    struct hf_item item;
    double unit = 1;
    bool is_there;

    if (args->n > 5) {
        hf_reply_error(out, HF_ERR_SYNTAX);
        return;
    }
    if ((args->n == 5 && !parse_unit(&unit, args, 4, out)) ||
        !hf_items_may_read(cx, HF_TYPE_ZSET, args->at[1], out, &is_there))
        return;
    for (uint32_t i = 0; i < 2; i++) {
        if (!is_there || !hf_read_item(cx, args->at[1], args->at[2 + i], &item)) {
            hf_reply_null(out);
            return;
        }
        places[i] = hf_place_of(hf_item_score(&item));
    }
    reply_distance(out, hf_distance(&places[0], &places[1]) / unit);
}

/* ---- rows ---------------------------------------------------------------------------------------- */

#define ROW(name_, arity_, flags_, keys_)                                                                              \
    .name = (name_), .level = HF_LEVEL_COLLECTIONS, .arity = (arity_), .flags = (flags_), .keys = keys_
#define DOC(...) HF_DOC(HF_GROUP_GEO, __VA_ARGS__)
/* clang-format off */
#define KEY_AND_STORE(from) {1, 1, 1, 0, from, 0}
/* clang-format on */
#define NAMED "O(M log N) for M members named"
#define NEAR  "O(log N + M log M) for M members in the area, or the count"
#define UNIT  "(M | KM | FT | MI)"
#define AREA                                                                                                           \
    "(FROMMEMBER member:string | FROMLONLAT (longitude:double latitude:double)) (BYRADIUS (radius:double " UNIT        \
    ") | BYBOX (width:double height:double " UNIT "))"
#define SOME      "[ASC | DESC] [COUNT count:integer [ANY]]"
#define WITH      "[WITHCOORD] [WITHDIST] [WITHHASH]"
#define BY_PLACE  "key:key longitude:double latitude:double radius:double " UNIT " " WITH " " SOME
#define BY_MEMBER "key:key member:string radius:double " UNIT " " WITH " " SOME
#define STORE     " [STORE key:key | STOREDIST key:key]"

const struct hf_command hf_commands_geo[] = {
    {ROW("geoadd", -5, HF_CMD_WRITE | HF_CMD_DENYOOM, HF_ONE_KEY), .op = HF_OP_GEOADD, .plan = plan_geoadd,
     .apply = hf_apply_zadd, HF_EVENT(ZSET, "zadd"),
     DOC("3.2.0", NAMED, "key:key [NX | XX] [CH] (longitude:double latitude:double member:string)...",
         "Adds or updates positions in a geospatial index. Returns the number of new members.")},
    {ROW("geopos", -2, HF_CMD_READ, HF_ONE_KEY), .read = read_geopos,
     DOC("3.2.0", NAMED, "key:key [member:string...]", "Returns the longitude and latitude of members.")},
    {ROW("geohash", -2, HF_CMD_READ, HF_ONE_KEY), .read = read_geohash,
     DOC("3.2.0", NAMED, "key:key [member:string...]",
         "Returns the positions of members as geohashes of eleven characters.")},
    {ROW("geodist", -4, HF_CMD_READ, HF_ONE_KEY), .read = read_geodist,
     DOC("3.2.0", "O(log N)", "key:key member1:string member2:string [M | KM | FT | MI]",
         "Returns the distance between two members, in metres or another unit.")},
    {ROW("geosearch", -7, HF_CMD_READ, HF_ONE_KEY), .read = read_geosearch,
     DOC("6.2.0", NEAR, "key:key " AREA " " SOME " " WITH, "Returns the members within a circle or a box.")},
    {ROW("geosearchstore", -8, HF_CMD_WRITE | HF_CMD_DENYOOM, HF_TWO_KEYS), .op = HF_OP_GEOSEARCHSTORE,
     .plan = plan_geosearchstore, .apply = apply_search, HF_EVENT(ZSET, "geosearchstore"), .events.is_del_only = true,
     DOC("6.2.0", NEAR, "destination:key source:key " AREA " " SOME " [STOREDIST]",
         "Stores the members within a circle or a box, with their positions or distances, and returns their number.")},
    {ROW("georadius", -6, HF_CMD_WRITE | HF_CMD_DENYOOM, KEY_AND_STORE(6)), .op = HF_OP_GEORADIUS,
     .plan = plan_georadius, .apply = apply_search, .read = read_georadius, .only_reads = only_reads,
     HF_EVENT(ZSET, "georadiusstore"), .events.is_del_only = true,
     DOC("3.2.0", NEAR, BY_PLACE STORE, "Returns or stores the members within a radius of a position.")},
    {ROW("georadius_ro", -6, HF_CMD_READ, HF_ONE_KEY), .read = read_georadius,
     DOC("3.2.10", NEAR, BY_PLACE, "Returns the members within a radius of a position.")},
    {ROW("georadiusbymember", -5, HF_CMD_WRITE | HF_CMD_DENYOOM, KEY_AND_STORE(5)), .op = HF_OP_GEORADIUSBYMEMBER,
     .plan = plan_georadiusbymember, .apply = apply_search, .read = read_georadiusbymember, .only_reads = only_reads,
     HF_EVENT(ZSET, "georadiusstore"), .events.is_del_only = true,
     DOC("3.2.0", NEAR, BY_MEMBER STORE, "Returns or stores the members within a radius of a member.")},
    {ROW("georadiusbymember_ro", -5, HF_CMD_READ, HF_ONE_KEY), .read = read_georadiusbymember,
     DOC("3.2.10", NEAR, BY_MEMBER, "Returns the members within a radius of a member.")},
    {.name = NULL},
};
