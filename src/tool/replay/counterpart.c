/* counterpart.c: finds the position at which another shard has applied its part of a command. See target.h.
 * A cut at one time for all shards would lack the writes of a shard that applied its part later.
 *
 * A change of the common log names the entry of shard 0 that made it. The parts of FLUSHALL and FLUSHDB have nothing in
 * common, and cluster clients even send them one by one, so they are matched by their times and their order. */
#include "replay/target.h"

#include "command/carrier.h"
#include "common/common.h"
#include "local/local.h"

#include <stdlib.h>

struct command {
    const struct hf_log_entry *entry;
    uint32_t number; /* from 1 */
    int64_t time_ms;
    uint16_t op;
    uint8_t database;
    struct hf_slice payload;
};

/* Sets c->op and c->database to those of the command inside a carrier. A tenant's command has no counterpart and is
 * none, so it gets op 0 (R676). */
static void unwrap(struct command *c)
{
    struct hf_reader in = hf_reader(c->payload);

    c->database = 0;
    if (c->op == HF_OP_IN) {
        struct hf_carrier carrier = hf_carrier_read(&in);

        c->database = carrier.database;
        c->op = carrier.realm == 0 ? hf_read_u16(&in) : 0;
    }
}

static bool is_flush(uint16_t op)
{
    return op == HF_OP_FLUSHALL || op == HF_OP_FLUSHDB;
}

/* Visits the commands of the entries from first to last that the archive has, until `visit` returns false. */
static int scan(const struct hf_archive_catalog *c, uint64_t first, uint64_t last,
                bool (*visit)(void *data, const struct command *command), void *data, struct hf_object_call *call)
{
    bool is_going_on = true;
    int rc = 0;

    for (size_t i = 0; rc == 0 && is_going_on && i < c->n_spans; i++) {
        const struct hf_archive_span *span = &c->spans[i];
        struct hf_archive_reader *reader =
            hf_archive_reader_open(c, first > span->first_index ? first : span->first_index,
                                   last < span->last_index ? last : span->last_index, call);
        struct hf_archive_entry e;

        while (is_going_on && (rc = hf_archive_reader_next(reader, &e)) == 1) {
            struct command command = {.entry = e.entry, .time_ms = e.time_ms};
            struct hf_entry_reader in;

            if (e.entry->type != HF_ENTRY_COMMAND || hf_entry_decode(&in, hf_slice(e.entry->data, e.entry->len)) != 0)
                continue;
            while (is_going_on && hf_entry_next(&in, &command.op, &command.payload)) {
                command.number++;
                unwrap(&command);
                is_going_on = visit(data, &command);
            }
        }
        hf_archive_reader_close(reader);
        rc = rc > 0 ? 0 : rc;
    }
    return rc;
}

/* Finds an index before which no entry is near the subject. */
static int find_window(const struct subject *s, const struct hf_archive_catalog *c, uint64_t *first,
                       struct hf_object_call *call)
{
    int rc = hf_archive_index_at(c, s->time_ms - COUNTERPART_WINDOW_MS, first, call);

    return rc == HF_E_AGAIN ? 0 : rc;
}

/* ---- flushes --------------------------------------------------------------------------------------------- */

struct flush {
    uint64_t index;
    uint32_t command;
    int64_t time_ms;
};

struct flushes {
    const struct flush *at;
    size_t n;
};

struct collecting {
    const struct subject *subject;
    struct hf_buf *out;
};

static struct flushes flushes_in(const struct hf_buf *buf)
{
    return (struct flushes){(const struct flush *)(const void *)buf->data, buf->len / sizeof(struct flush)};
}

static bool collect_flush(void *data, const struct command *c)
{
    const struct collecting *to = data;
    const struct subject *s = to->subject;

    if (c->op == s->op && (c->op == HF_OP_FLUSHALL || c->database == s->database) &&
        c->time_ms >= s->time_ms - COUNTERPART_WINDOW_MS)
        hf_buf_put(to->out, &(struct flush){c->entry->index, c->number, c->time_ms}, sizeof(struct flush));
    return c->time_ms <= s->time_ms + COUNTERPART_WINDOW_MS;
}

static int collect_flushes(const struct subject *s, const struct hf_archive_catalog *c, struct hf_buf *out,
                           struct hf_object_call *call)
{
    uint64_t first = 0;
    int rc = find_window(s, c, &first, call);

    return rc != 0 ? rc : scan(c, first, UINT64_MAX, collect_flush, &(struct collecting){s, out}, call);
}

static size_t find_nearest(struct flushes f, int64_t time_ms)
{
    size_t best = 0;

    for (size_t i = 1; i < f.n; i++)
        if (llabs(f.at[i].time_ms - time_ms) < llabs(f.at[best].time_ms - time_ms))
            best = i;
    return best;
}

/* Returns the series of flushes in quick succession that includes f.at[i]. */
static struct flushes burst_of(struct flushes f, size_t i)
{
    size_t first = i, last = i;

    while (first > 0 && f.at[first].time_ms - f.at[first - 1].time_ms <= COUNTERPART_BURST_MS)
        first--;
    while (last + 1 < f.n && f.at[last + 1].time_ms - f.at[last].time_ms <= COUNTERPART_BURST_MS)
        last++;
    return (struct flushes){f.at + first, last - first + 1};
}

/* Within a burst, the delay of a part can exceed the interval, so the order decides. Returns an index in `other`, or
 * other.n if the nearest one belongs to another flush. */
static size_t match_flush(const struct subject *s, struct flushes other)
{
    struct flushes own = flushes_in(&s->flushes), ours, theirs;
    const struct flush *back;
    size_t i = 0, nearest;

    while (i < own.n && (own.at[i].index != s->index || own.at[i].command != s->command))
        i++;
    if (i == own.n || other.n == 0)
        return other.n;
    nearest = find_nearest(other, s->time_ms);
    back = &own.at[find_nearest(own, other.at[nearest].time_ms)];
    ours = burst_of(own, i);
    theirs = burst_of(other, nearest);
    if (back < ours.at || back >= ours.at + ours.n)
        return other.n;
    if (ours.n != theirs.n || ours.at[ours.n - 1].time_ms - ours.at[0].time_ms > COUNTERPART_WINDOW_MS / 2)
        return nearest;
    return (size_t)((theirs.at - other.at) + (&own.at[i] - ours.at));
}

static int find_flush(const struct subject *s, const struct hf_history *h, struct target *out, bool *is_found,
                      struct hf_object_call *call)
{
    struct hf_buf flushes = {0};
    int rc = collect_flushes(s, h->catalog, &flushes, call);
    struct flushes other = flushes_in(&flushes);
    size_t match = match_flush(s, other);

    *is_found = rc == 0 && match < other.n;
    if (*is_found)
        *out = moment_before((uint32_t)h->place.shard, other.at[match].index, other.at[match].command);
    hf_buf_free(&flushes);
    return rc;
}

/* ---- changes of the common log --------------------------------------------------------------------------- */

struct search {
    const struct subject *subject;
    uint32_t shard;
    bool has_earlier; /* a change before the subject was seen */
    bool is_passed;   /* the subject's change, or a later one */
    bool is_found;
    uint64_t position; /* at the beginning of the batch that was found */
    struct target found;
};

/* A batch may be repeated, and a shard may apply only its beginning. The first of those that begin last has therefore
 * applied the change. */
static bool find_in_batch(void *data, const struct command *c)
{
    struct search *s = data;
    struct hf_reader in = hf_reader(c->payload);
    struct hf_slice change = {0};
    uint64_t position, index = 0;
    uint32_t n_earlier = 0;

    if (c->op != HF_OP_COMMON && c->op != HF_OP_COMMON_RIGHTS && c->op != HF_OP_COMMON_REPLACE)
        return true;
    (void)hf_read_u32(&in);
    position = hf_read_u64(&in);
    (void)hf_read_bytes(&in, c->op == HF_OP_COMMON_REPLACE ? 12 : 8);
    for (; !in.failed && hf_reader_left(&in) != 0; n_earlier++) {
        change = hf_read_slice(&in);
        index = change.len >= sizeof index ? hf_load_u64(change.ptr) : 0;
        if (index >= s->subject->index)
            break;
    }
    s->has_earlier = s->has_earlier || n_earlier != 0;
    if (index < s->subject->index)
        return true;
    s->is_passed = true;
    if (index > s->subject->index && (s->is_found || c->op != HF_OP_COMMON_REPLACE))
        return false;
    if (s->is_found && position <= s->position)
        return true;
    s->is_found = true;
    s->position = position;
    if (n_earlier == 0)
        s->found = moment_before(s->shard, c->entry->index, c->number);
    else
        s->found = (struct target){.kind = TARGET_INDEX,
                                   .shard = s->shard,
                                   .index = c->entry->index,
                                   .command = c->number,
                                   .change_at = (uint32_t)(change.ptr - c->entry->data)};
    return true;
}

/* A shard that was unreachable may receive the change at any later time, and serves its clients until then. */
static int find_change(const struct subject *subject, const struct hf_history *h, struct target *out, bool *is_found,
                       struct hf_object_call *call)
{
    const struct hf_command *row = hf_command_by_op(subject->op);
    bool is_common = row != NULL && (row->flags & HF_CMD_COMMON);
    struct search s = {.subject = subject, .shard = (uint32_t)h->place.shard};
    uint64_t first = 0;
    int rc = find_window(subject, h->catalog, &first, call);

    if (rc == 0)
        rc = scan(h->catalog, first, UINT64_MAX, find_in_batch, &s, call);
    if (rc == 0 && is_common && !s.is_found && !s.has_earlier && first != 0) /* its clock may be far behind */
        rc = scan(h->catalog, 0, first - 1, find_in_batch, &s, call);
    *is_found = s.is_found || (is_common && !s.is_passed);
    if (*is_found)
        *out = s.is_found ? s.found : (struct target){.kind = TARGET_LATEST, .shard = s.shard};
    return rc;
}

/* ---- the subject ----------------------------------------------------------------------------------------- */

static bool take_subject(void *data, const struct command *c)
{
    struct subject *s = data;

    s->time_ms = c->time_ms;
    if (c->number != s->command)
        return true;
    s->op = c->op;
    s->database = c->database;
    return false;
}

int subject_read(struct subject *s, struct hf_object_call *call)
{
    int rc = scan(s->catalog, s->index, s->index, take_subject, s, call);

    hf_commands_init();
    return rc == 0 && is_flush(s->op) ? collect_flushes(s, s->catalog, &s->flushes, call) : rc;
}

int subject_find(const struct subject *s, const struct hf_history *h, struct target *out, bool *is_found,
                 struct hf_object_call *call)
{
    *is_found = false;
    if (is_flush(s->op))
        return find_flush(s, h, out, is_found, call);
    return s->shard == 0 && s->op != 0 ? find_change(s, h, out, is_found, call) : 0;
}

void subject_free(struct subject *s)
{
    hf_buf_free(&s->flushes);
}
