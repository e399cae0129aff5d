/* cut.c: see cut.h. A position belongs to one shard, the anchor. Another shard is cut before its own part of that
 * command if it has one, and otherwise at the command's time. */
#include "replay/cut.h"

#include "base/mem.h"
#include "local/local.h"
#include "replay/render.h"
#include "replay/target.h"
#include "tool/times.h"

#include <inttypes.h>

struct shard {
    const struct hf_history *first; /* its oldest selected history; NULL = the archive has none */
    struct target target;
    struct hf_moment moment; /* without a base if it cannot be restored */
    bool has_counterpart, is_covered, is_idle;
    bool exists; /* at that moment */
};

struct choice {
    struct hf_source *source;
    const struct hf_moment_options *options;
    struct target target;
    size_t cluster;
    uint32_t base_shard;    /* to which --base applies */
    struct subject subject; /* time_ms is that of the position */
    struct shard shards[HF_SHARDS_MAX];
    struct hf_cut *cut;
};

static const struct hf_history *history_of(const struct choice *c, const struct hf_moment *m)
{
    return hf_lineage_find(&c->source->lineage, m->catalog->archive.history);
}

static uint64_t base_limit(const struct choice *c, const struct hf_moment *m)
{
    return history_of(c, m)->place.shard == c->base_shard ? c->options->base : 0;
}

static uint64_t last_whole_entry(const struct hf_moment *m)
{
    return m->index - (m->n_commands != HF_MOMENT_ALL_COMMANDS);
}

/* Returns the selected history of a shard with the lowest generation above that of `after`, which may be NULL. */
static const struct hf_history *next_history(const struct choice *c, uint32_t shard, const struct hf_history *after)
{
    const struct hf_lineage *l = &c->source->lineage;
    const struct hf_history *next = NULL;

    for (const struct hf_history *h = l->at; h < l->at + l->n; h++)
        if (h->catalog && h->cluster == c->cluster && h->place.shard == shard &&
            (!after || h->place.generation > after->place.generation) &&
            (!next || h->place.generation < next->place.generation))
            next = h;
    return next;
}

static int fail_store(const struct choice *c)
{
    return hf_tool_fail(HF_TOOL_FAILED, "%s", c->source->call.why);
}

/* ---- the anchor ------------------------------------------------------------------------------------------ */

/* Returns the cluster of the selected histories if there is only one, and it has several shards; otherwise SIZE_MAX. */
static size_t only_sharded_cluster(const struct hf_lineage *l)
{
    size_t cluster = SIZE_MAX;

    for (const struct hf_history *h = l->at; h < l->at + l->n; h++) {
        if (h->catalog && (!h->is_sharded || (cluster != SIZE_MAX && h->cluster != cluster)))
            return SIZE_MAX;
        cluster = h->catalog ? h->cluster : cluster;
    }
    return cluster;
}

/* Finds the moment in the shard of the position, or else in shard 0, and thereby the cluster. */
static int find_anchor(struct choice *c)
{
    struct shard *anchor = &c->shards[c->target.shard];
    int code = moment_choose(c->source, c->cluster, &c->target, &anchor->moment);

    if (code != HF_TOOL_OK)
        return code;
    c->cluster = history_of(c, &anchor->moment)->cluster;
    anchor->target = c->target;
    anchor->is_covered = true;
    code = moment_complete(c->source, &c->target, base_limit(c, &anchor->moment), &anchor->moment);
    c->cut->time_ms = c->target.kind == TARGET_TIME ? c->target.time_ms : anchor->moment.time_ms;
    return code;
}

/* Whether this state is the whole cluster. */
static bool is_whole(const struct choice *c, const struct hf_moment *m)
{
    const struct hf_history *h = history_of(c, m);

    return !h->is_sharded || (h->place.shard == 0 && m->index <= h->place.whole_index);
}

static int take_whole(const struct choice *c, const struct hf_moment *m)
{
    c->cut->n_parts = 1;
    c->cut->parts[0].moment = *m;
    memset(&c->cut->parts[0].slots, 0xFF, sizeof c->cut->parts[0].slots);
    if (!c->options->is_quiet)
        moment_print(m, HF_SHARD_NONE);
    return HF_TOOL_OK;
}

/* The latest state is the last resort, because a history that a recovery has replaced lacks all later commands. */
static int find_counterpart(struct choice *c, uint32_t id)
{
    struct shard *s = &c->shards[id];

    for (const struct hf_history *h = NULL; (h = next_history(c, id, h)) != NULL;) {
        if (subject_find(&c->subject, h, &s->target, &s->has_counterpart, &c->source->call) != 0)
            return fail_store(c);
        if (s->has_counterpart && s->target.kind == TARGET_INDEX)
            break;
    }
    return HF_TOOL_OK;
}

static int find_counterparts(struct choice *c)
{
    const struct target *t = &c->target;
    int code = HF_TOOL_OK;

    c->subject = (struct subject){.catalog = c->shards[t->shard].moment.catalog,
                                  .shard = t->shard,
                                  .command = t->before_command > 0 ? t->before_command : 1,
                                  .index = t->before_index,
                                  .time_ms = c->cut->time_ms};
    if (t->before_index == 0)
        return HF_TOOL_OK;
    if (subject_read(&c->subject, &c->source->call) != 0)
        return fail_store(c);
    c->cut->time_ms = c->subject.time_ms;
    for (uint32_t id = 0; code == HF_TOOL_OK && id < HF_SHARDS_MAX; id++)
        code = id != t->shard ? find_counterpart(c, id) : HF_TOOL_OK;
    return code;
}

/* ---- a moment in each shard ------------------------------------------------------------------------------ */

/* At equal times, the shards are in the order of `holdfast log`. */
static int locate_shard(struct choice *c, uint32_t id)
{
    struct shard *s = &c->shards[id];
    int n;

    if (s->is_covered)
        return HF_TOOL_OK;
    if (!s->has_counterpart && c->target.kind == TARGET_INDEX)
        s->target = (struct target){.kind = TARGET_TIME, .time_ms = c->cut->time_ms - (id > c->target.shard)};
    else if (!s->has_counterpart)
        s->target = c->target;
    s->target.shard = id;
    n = moment_find(c->source, c->cluster, &s->target, &s->moment, &s->is_idle);
    s->is_covered = n > 0;
    return n >= 0 ? HF_TOOL_OK : HF_TOOL_FAILED;
}

/* Returns the shard from which this one was split, or HF_SHARD_NONE if the archive does not have that. */
static uint32_t parent_of(const struct choice *c, uint32_t id)
{
    const struct hf_history *parent = hf_lineage_find(&c->source->lineage, c->shards[id].first->place.parent);

    return parent && parent->cluster == c->cluster && parent->place.shard < id ? (uint32_t)parent->place.shard
                                                                               : HF_SHARD_NONE;
}

/* The parent's position decides. By the child's clock, a slot could come from both sides of the split, or neither. */
static bool was_split(const struct choice *c, uint32_t id)
{
    const struct shard *s = &c->shards[id], *parent;
    uint32_t from = parent_of(c, id);

    if (from == HF_SHARD_NONE)
        return !c->shards[0].moment.base || !is_whole(c, &c->shards[0].moment);
    parent = &c->shards[from];
    return parent->exists &&
           (parent->moment.base ? last_whole_entry(&parent->moment) >= s->first->place.fork_index : s->is_covered);
}

static int locate_shards(struct choice *c)
{
    int code = HF_TOOL_OK;

    for (uint32_t id = 0; id < HF_SHARDS_MAX; id++)
        c->shards[id].first = next_history(c, id, NULL);
    for (uint32_t id = c->target.kind == TARGET_INDEX ? c->target.shard : 0; id != HF_SHARD_NONE && c->shards[id].first;
         id = parent_of(c, id))
        c->shards[id].exists = true;
    c->shards[0].exists = true;
    for (uint32_t id = 0; code == HF_TOOL_OK && id < HF_SHARDS_MAX; id++) {
        struct shard *s = &c->shards[id];

        s->target.shard = id;
        if (!s->first)
            continue;
        code = locate_shard(c, id);
        s->exists = s->exists || was_split(c, id);
    }
    return code;
}

/* Slots only move to shards with higher ids. */
static uint32_t owner_of(const struct choice *c, uint32_t slot)
{
    uint32_t id = HF_SHARDS_MAX - 1;

    while (id > 0 && !(c->shards[id].first && (c->shards[id].first->place.slots[slot / 8] >> slot % 8 & 1)))
        id--;
    while (!c->shards[id].exists)
        id = parent_of(c, id);
    return id;
}

static void note_write(void *data, const struct hf_rendered *command)
{
    *(bool *)data |= !(command->flags & HF_RENDER_INTERNAL);
}

/* Whether the child's log shows that no client had written to it by its target. */
static bool is_untouched(struct choice *c, const struct shard *s)
{
    const struct hf_archive_catalog *own = s->first->catalog;
    uint64_t last = s->target.index - s->target.is_before;
    struct hf_archive_reader *reader;
    struct hf_renderer *renderer;
    struct hf_archive_entry e;
    bool is_touched = false;
    int rc = 0;

    if (s->target.kind == TARGET_LATEST || own->n_spans == 0 ||
        own->spans[0].first_index > s->first->place.fork_index + 2)
        return false;
    if (s->target.kind == TARGET_TIME && s->target.time_ms < own->spans[0].first_ms)
        return true;
    if (s->target.kind == TARGET_TIME && hf_archive_index_at(own, s->target.time_ms, &last, &c->source->call) != 0)
        return false;
    hf_commands_init();
    renderer = hf_renderer_new();
    reader = hf_archive_reader_open(own, own->spans[0].first_index, last + s->target.is_before, &c->source->call);
    while (!is_touched && (rc = hf_archive_reader_next(reader, &e)) == 1) {
        uint32_t n = e.entry->index > last ? s->target.command - 1 : HF_ENTRY_COMMANDS_MAX;
        struct hf_entry_reader in;
        struct hf_slice payload;
        uint16_t op;

        if (e.entry->type != HF_ENTRY_COMMAND || hf_entry_decode(&in, hf_slice(e.entry->data, e.entry->len)) != 0)
            continue;
        while (n-- > 0 && hf_entry_next(&in, &op, &payload))
            hf_render(renderer, op, payload, note_write, &is_touched);
    }
    hf_archive_reader_close(reader);
    hf_renderer_free(renderer);
    return !is_touched && rc == 0;
}

/* Between the fork and its first base, a child has what its parent had at the fork, until a client writes. */
static int complete_shard(struct choice *c, uint32_t id)
{
    struct shard *s = &c->shards[id];
    char time[HF_TIME_SIZE];

    if (!s->moment.base && s->first && parent_of(c, id) != HF_SHARD_NONE && is_untouched(c, s))
        s->target =
            (struct target){.kind = TARGET_INDEX, .shard = parent_of(c, id), .index = s->first->place.fork_index};
    if (!s->moment.base && moment_choose(c->source, c->cluster, &s->target, &s->moment) != HF_TOOL_OK)
        return HF_TOOL_FAILED;
    if (s->is_idle)
        hf_tool_error("warning: shard %" PRIu32
                      " was idle at %s, and has archived no write since; HF.ARCHIVE SYNC on a "
                      "running cluster rules out that one is missing",
                      id, hf_time_format(s->moment.catalog->head.complete_ms, time));
    if (s->moment.time_ms != 0) /* the anchor */
        return HF_TOOL_OK;
    return moment_complete(c->source, &s->target, base_limit(c, &s->moment), &s->moment);
}

static int ask_for_shard(const struct hf_cut *all)
{
    hf_tool_error("the cluster had %" PRIu32 " shards at that moment; select one with --shard, or that of an SQL "
                  "database with --sql-database:",
                  all->n_parts);
    for (const struct hf_cut_part *p = all->parts; p < all->parts + all->n_parts; p++) {
        struct hf_buf slots = {0};

        hf_slots_format(&p->slots, &slots);
        fprintf(stderr, "  shard %" PRIu32 "  slots %.*s\n", p->shard, (int)slots.len, (const char *)slots.data);
        hf_buf_free(&slots);
    }
    return HF_TOOL_USAGE;
}

static int take_parts(struct choice *c, const struct hf_slots *wanted)
{
    struct hf_cut *cut = c->cut;
    uint32_t only = c->source->shard;
    uint64_t chosen = 0;

    for (uint32_t slot = 0; slot < HF_KEY_SLOTS; slot++) {
        uint32_t id = owner_of(c, slot);

        hf_slots_add(&cut->parts[id].slots, slot);
        cut->is_sharded = cut->is_sharded || id != 0;
        if ((!wanted || hf_slots_have(wanted, slot)) && (only == HF_SHARD_NONE || only == id))
            chosen |= UINT64_C(1) << id;
    }
    for (uint32_t id = 0; id < HF_SHARDS_MAX; id++)
        if (chosen >> id & 1)
            cut->parts[cut->n_parts++] = (struct hf_cut_part){.shard = id, .slots = cut->parts[id].slots};
    if (cut->n_parts == 0)
        return hf_tool_fail(HF_TOOL_FAILED, "shard %" PRIu32 " %s at that moment; omit --shard", only,
                            c->shards[only].exists ? "did not have that data" : "did not exist");
    if (!wanted && cut->n_parts > 1)
        return ask_for_shard(cut);
    for (struct hf_cut_part *p = cut->parts; p < cut->parts + cut->n_parts; p++) {
        if (complete_shard(c, p->shard) != HF_TOOL_OK)
            return HF_TOOL_FAILED;
        p->moment = c->shards[p->shard].moment;
        if (!c->options->is_quiet)
            moment_print(&p->moment, cut->is_sharded ? p->shard : HF_SHARD_NONE);
    }
    return HF_TOOL_OK;
}

/* For a time, shard 0 need not be restorable unless it must tell several clusters apart. */
static int choose_for_slots(struct choice *c, const struct hf_slots *wanted)
{
    int code;

    c->cluster = only_sharded_cluster(&c->source->lineage);
    c->cut->time_ms = c->target.time_ms;
    if (c->target.kind == TARGET_INDEX || c->cluster == SIZE_MAX) {
        code = find_anchor(c);
        if (code != HF_TOOL_OK)
            return code;
        if (is_whole(c, &c->shards[c->target.shard].moment))
            return c->source->shard == 0 || c->source->shard == HF_SHARD_NONE
                       ? take_whole(c, &c->shards[0].moment)
                       : hf_tool_fail(HF_TOOL_FAILED, "the cluster had one shard at that moment; omit --shard");
        code = find_counterparts(c);
        if (code != HF_TOOL_OK)
            return code;
    }
    code = locate_shards(c);
    return code != HF_TOOL_OK ? code : take_parts(c, wanted);
}

/* ---- a restore point ------------------------------------------------------------------------------------- */

/* The parts of a flush can be on both sides of a point. */
static bool is_too_late(const struct choice *c, const struct hf_archive_point *point)
{
    for (uint32_t id = 0; c->target.kind == TARGET_INDEX && id < point->n_shards; id++) {
        const struct target *t = &c->shards[id].target;

        /* The indexes of a shard also rise across a recovery. */
        if (t->kind == TARGET_INDEX && (id == c->target.shard || c->shards[id].has_counterpart) &&
            point->shards[id].index >
                (id == c->target.shard ? last_whole_entry(&c->shards[id].moment) : t->index - (t->command > 0)))
            return true;
    }
    return false;
}

/* Returns HF_E_NOENT if this history of shard 0 has none. */
static int find_point(struct choice *c, const struct hf_history *first, struct hf_archive_choice *out)
{
    const struct target *t = &c->target;
    const struct hf_moment *anchor = &c->shards[t->shard].moment;
    int64_t time_ms = t->kind == TARGET_TIME ? t->time_ms : INT64_MAX;
    struct hf_archive_position bound = {.index = t->kind == TARGET_INDEX ? last_whole_entry(anchor) : UINT64_MAX};
    int rc;

    if (t->kind == TARGET_INDEX && hf_lineage_is_replaced(&c->source->lineage, history_of(c, anchor)))
        time_ms = anchor->time_ms + COUNTERPART_WINDOW_MS; /* the bound does not apply to its successor */
    memcpy(bound.history, anchor->catalog->archive.history, sizeof bound.history);
    while ((rc = hf_archive_point_find(&c->source->for_points, first->name, time_ms, &bound, out, &c->source->call)) ==
               0 &&
           is_too_late(c, &out->point)) {
        bound = out->point.shards[0];
        bound.index--;
    }
    if (out->n_skipped != 0)
        hf_tool_error("warning: %" PRIu64 " later restore points cannot be used: %s", out->n_skipped, out->skipped);
    return rc;
}

static int take_point(struct choice *c, const struct hf_archive_point *point)
{
    struct hf_cut *cut = c->cut;
    char time[HF_TIME_SIZE];

    cut->is_sharded = cut->is_point = true;
    cut->time_ms = point->time_ms;
    if (!c->options->is_quiet)
        fprintf(stderr, "the restore point of %s, with %" PRIu64 " shards\n", hf_time_format(point->time_ms, time),
                point->n_shards);
    for (uint32_t id = 0; id < point->n_shards; id++) {
        struct target t = {.kind = TARGET_INDEX, .shard = id, .index = point->shards[id].index};
        struct hf_cut_part *p = &cut->parts[cut->n_parts++];
        const struct hf_archive_catalog *catalog;

        if (hf_archive_catalogs_get(&c->source->for_points, point->shards[id].history, &catalog, &c->source->call) != 0)
            return fail_store(c);
        p->shard = id;
        p->moment = (struct hf_moment){.catalog = catalog,
                                       .base = hf_archive_base_for(catalog, t.index),
                                       .index = t.index,
                                       .n_commands = HF_MOMENT_ALL_COMMANDS};
        if (moment_complete(c->source, &t, id == c->base_shard ? c->options->base : 0, &p->moment) != HF_TOOL_OK)
            return HF_TOOL_FAILED;
        if (!c->options->is_quiet)
            moment_print(&p->moment, id);
    }
    return HF_TOOL_OK;
}

static int take_last_whole(struct choice *c, const struct hf_history *first)
{
    struct target t = {.kind = TARGET_INDEX, .index = first->place.whole_index};
    char time[HF_TIME_SIZE];
    struct hf_moment m;

    if (moment_choose(c->source, c->cluster, &t, &m) != HF_TOOL_OK ||
        moment_complete(c->source, &t, base_limit(c, &m), &m) != HF_TOOL_OK)
        return HF_TOOL_FAILED;
    hf_tool_error("warning: the shards have no restore point up to that moment, so this is the state before the first "
                  "split, which began at %s",
                  hf_time_format(first->place.whole_ms, time));
    return take_whole(c, &m);
}

static int choose_instant(struct choice *c)
{
    const struct hf_history *oldest;
    struct hf_archive_choice *found;
    int code = find_anchor(c), rc = HF_E_NOENT;

    if (code == HF_TOOL_OK && is_whole(c, &c->shards[c->target.shard].moment))
        return take_whole(c, &c->shards[0].moment);
    if (code != HF_TOOL_OK || (code = find_counterparts(c)) != HF_TOOL_OK)
        return code;
    oldest = next_history(c, 0, NULL);
    if (!oldest)
        return hf_tool_fail(HF_TOOL_FAILED, "the archive lacks the history of shard 0, which has the restore points");
    found = hf_malloc(sizeof *found);
    for (const struct hf_history *later = NULL; rc == HF_E_NOENT && later != oldest;) {
        const struct hf_history *h = oldest;

        while (next_history(c, 0, h) != later)
            h = next_history(c, 0, h);
        later = h;
        if (c->target.shard != 0 || h->place.generation <= history_of(c, &c->shards[0].moment)->place.generation)
            rc = find_point(c, h, found);
    }
    if (rc == 0)
        code = take_point(c, &found->point);
    else
        code = rc == HF_E_NOENT && oldest->place.whole_index != 0 ? take_last_whole(c, oldest) : fail_store(c);
    hf_free(found);
    return code;
}

/* ---- both ------------------------------------------------------------------------------------------------ */

static int choose(struct hf_source *source, const struct hf_moment_options *options, bool is_instant,
                  const struct hf_slots *wanted, struct hf_cut **out)
{
    struct choice *c = hf_calloc(1, sizeof *c);
    int code = HF_TOOL_USAGE;

    c->source = source;
    c->options = options;
    c->cluster = SIZE_MAX;
    c->base_shard = source->shard != HF_SHARD_NONE ? source->shard : 0;
    *out = c->cut = hf_calloc(1, sizeof **out);
    if (moment_parse(options, source->shard, options->is_quiet, &c->target))
        code = is_instant ? choose_instant(c) : choose_for_slots(c, wanted);
    subject_free(&c->subject);
    hf_free(c);
    return code;
}

int hf_cut_at_instant(struct hf_source *source, const struct hf_moment_options *options, struct hf_cut **out)
{
    return choose(source, options, true, NULL, out);
}

int hf_cut_for_slots(struct hf_source *source, const struct hf_moment_options *options, const struct hf_slots *wanted,
                     struct hf_cut **out)
{
    return choose(source, options, false, wanted, out);
}
