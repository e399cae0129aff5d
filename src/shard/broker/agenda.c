/* agenda.c: see agenda.h. A step works on copies of its subjects, and its results can only advance a visit, so a change
 * that is noted meanwhile causes another one. */
#include "broker/agenda.h"

#include "base/assert.h"
#include "base/hash.h"
#include "base/heap.h"
#include "base/mem.h"
#include "base/table.h"
#include "command/realm.h"
#include "topic/topic.h"

#include <stdio.h>

#define TAKEN_MAX 512u /* subjects that are due, in one step */
#define TAKEN_MIN 8u

struct entry {
    struct hf_table_link link;
    /* A ring of the entries of a tenant's realm. It always includes the one for HF_SUBJECT_REALM. */
    struct entry *next, *previous;
    uint64_t realm;
    int64_t due_ms;
    union hf_agenda_value value;
    uint32_t position; /* in the heap */
    uint16_t partition, name_len;
    uint8_t kind;
    bool is_seen; /* it was visited since the last scan began */
    uint8_t name[];
};
static_assert(HF_TOPIC_PARTITIONS_MAX <= UINT16_MAX, "the partition of an entry");

/* A subject in a step. */
struct task {
    struct hf_subject subject; /* without name.ptr */
    size_t name_at, result_at, result_len;
    uint64_t number;
    int64_t due_ms;
    bool is_visited;
};

struct scan {
    bool is_active;
    uint64_t realm, cursor;
};

/* It belongs to the state thread during its read. */
struct step {
    struct hf_state_read read;
    struct hf_visit visit;
    struct hf_buf tasks, names;
    struct hf_reply results;
    struct scan scan;
};

struct hf_agenda {
    const struct hf_agenda_type *type;
    void *data;
    struct hf_state *state;
    struct hf_counter *visits;
    uint64_t seed;
    struct hf_table entries;
    struct hf_heap heap;
    struct scan scan;
    bool wants_scan;  /* after the current one: restarts could starve the last subjects */
    bool is_cleared;  /* during this step */
    size_t n_visited; /* by the last step that had no time for all */
    struct step step;
};

/* ---- entries ------------------------------------------------------------------------------------- */

static bool is_due_before(const void *a, const void *b)
{
    return ((const struct entry *)a)->due_ms < ((const struct entry *)b)->due_ms;
}

static const struct hf_heap_order by_due = {is_due_before, offsetof(struct entry, position)};

static uint64_t hash_of(const struct hf_agenda *a, const struct hf_subject *s)
{
    return hf_hash64(s->name.len != 0 ? s->name.ptr : (const uint8_t *)"", s->name.len,
                     a->seed + s->realm * 0x9e3779b97f4a7c15u + s->partition);
}

static struct entry *find(const struct hf_agenda *a, const struct hf_subject *s)
{
    struct entry *e = hf_table_find(&a->entries, hash_of(a, s));

    while (e != NULL && (e->realm != s->realm || e->kind != s->kind || e->partition != s->partition ||
                         !hf_slice_eq(hf_slice(e->name, e->name_len), s->name)))
        e = hf_table_find_next(&e->link);
    return e;
}

static struct entry *find_or_insert(struct hf_agenda *a, const struct hf_subject *s)
{
    struct entry *e = find(a, s);

    if (e != NULL)
        return e;
    HF_ASSERT(s->name.len <= HF_SUBJECT_NAME_MAX);
    e = hf_calloc(1, sizeof *e + s->name.len);
    e->next = e->previous = e;
    e->realm = s->realm;
    e->due_ms = HF_VISIT_NEVER;
    e->partition = (uint16_t)s->partition;
    e->name_len = (uint16_t)s->name.len;
    e->kind = (uint8_t)s->kind;
    if (s->name.len != 0)
        memcpy(e->name, s->name.ptr, s->name.len);
    hf_table_add(&a->entries, &e->link, hash_of(a, s));
    return e;
}

static struct entry *ensure(struct hf_agenda *a, const struct hf_subject *s)
{
    struct entry *e = find_or_insert(a, s);

    if (s->realm != 0 && s->kind != HF_SUBJECT_REALM && e->next == e) {
        e->previous = find_or_insert(a, &(struct hf_subject){.realm = s->realm, .kind = HF_SUBJECT_REALM});
        e->next = e->previous->next;
        e->previous->next = e->next->previous = e;
    }
    return e;
}

static void free_if_unused(struct hf_agenda *a, struct entry *e)
{
    while (e != NULL && e->position == 0 && e->value.number == 0 && (e->kind != HF_SUBJECT_REALM || e->next == e)) {
        struct entry *head = e->next != e && e->next == e->previous ? e->next : NULL;

        e->previous->next = e->next;
        e->next->previous = e->previous;
        hf_table_remove(&a->entries, &e->link);
        hf_free(e);
        e = head;
    }
}

static void advance(struct hf_agenda *a, struct entry *e, int64_t due_ms)
{
    if (due_ms >= e->due_ms)
        return;
    e->due_ms = due_ms;
    if (e->position != 0)
        hf_heap_update(&a->heap, &by_due, e);
    else
        hf_heap_insert(&a->heap, &by_due, e);
}

void hf_agenda_note(struct hf_agenda *a, const struct hf_subject *subject, int64_t due_ms)
{
    if (due_ms != HF_VISIT_NEVER && (subject->realm == 0 || a->type->realms != HF_AGENDA_ROOT))
        advance(a, ensure(a, subject), due_ms);
}

int64_t hf_agenda_next_ms(const struct hf_agenda *a)
{
    const struct entry *e = hf_heap_first(&a->heap);

    return e != NULL ? e->due_ms : HF_VISIT_NEVER;
}

int64_t hf_agenda_due_ms(const struct hf_agenda *a, const struct hf_subject *subject)
{
    const struct entry *e = find(a, subject);

    return e != NULL ? e->due_ms : HF_VISIT_NEVER;
}

union hf_agenda_value hf_agenda_get(const struct hf_agenda *a, const struct hf_subject *subject)
{
    const struct entry *e = find(a, subject);

    return e != NULL ? e->value : (union hf_agenda_value){0};
}

void hf_agenda_set(struct hf_agenda *a, const struct hf_subject *subject, union hf_agenda_value value)
{
    struct entry *e = ensure(a, subject);

    e->value = value;
    free_if_unused(a, e);
}

/* ---- tasks --------------------------------------------------------------------------------------- */

static size_t count_tasks(const struct step *step)
{
    return step->tasks.len / sizeof(struct task);
}

static struct task *task_at(const struct step *step, size_t i)
{
    return (struct task *)(void *)step->tasks.data + i;
}

static struct hf_subject subject_of(const struct step *step, const struct task *t)
{
    struct hf_subject s = t->subject;

    s.name.ptr = s.name.len != 0 ? step->names.data + t->name_at : (const uint8_t *)"";
    return s;
}

static void put_task(struct step *step, struct hf_subject subject, int64_t due_ms, uint64_t number)
{
    struct task t = {.subject = subject, .name_at = step->names.len, .number = number, .due_ms = due_ms};

    HF_ASSERT(subject.name.len <= HF_SUBJECT_NAME_MAX);
    hf_buf_put(&step->names, subject.name.ptr, subject.name.len);
    hf_buf_put(&step->tasks, &t, sizeof t);
}

/* ---- on the state thread ------------------------------------------------------------------------- */

static void add_task(struct hf_visit *v, struct hf_subject subject, int64_t due_ms)
{
    subject.realm = hf_store_entered(v->store);
    put_task(HF_CONTAINER_OF(v, struct step, visit), subject, due_ms, 0);
}

/* Returns false if the duty skips this realm. Retention, for example, must not trim a topic that is being imported
 * (R637). */
static bool enter(const struct hf_agenda *a, uint64_t id)
{
    struct hf_store *s = a->step.visit.store;
    struct hf_realm_note note;
    enum hf_realm_state state;

    (void)hf_store_enter(s, id);
    if (id == 0)
        return true;
    state = hf_realm_note(s, id, &note);
    if (a->type->realms == HF_AGENDA_LIVE_AND_HIDDEN)
        return state == HF_REALM_LIVE || state == HF_REALM_HIDDEN;
    return state == HF_REALM_LIVE && note.is_complete;
}

static uint64_t list_some(struct hf_agenda *a, uint64_t cursor)
{
    struct hf_visit *v = &a->step.visit;

    if (cursor == 0)
        add_task(v, (struct hf_subject){.kind = HF_SUBJECT_REALM}, v->now_ms);
    return a->type->list != NULL ? a->type->list(v, cursor) : 0;
}

static void scan_some(struct hf_agenda *a)
{
    struct scan *scan = &a->step.scan;
    size_t until = count_tasks(&a->step) + HF_VISIT_LISTED;

    for (size_t n_realms = 0; scan->is_active && count_tasks(&a->step) + n_realms < until; n_realms++) {
        scan->cursor = enter(a, scan->realm) ? list_some(a, scan->cursor) : 0;
        if (scan->cursor != 0)
            continue;
        if (a->type->realms != HF_AGENDA_ROOT)
            scan->realm = hf_store_realm_next(a->step.visit.store, HF_REALMS_BROKER, scan->realm);
        scan->is_active = scan->realm != 0;
    }
}

static void visit_subject(struct hf_agenda *a)
{
    struct hf_visit *v = &a->step.visit;

    if (!enter(a, v->subject.realm))
        return;
    if (v->subject.kind != HF_SUBJECT_EVERYTHING)
        a->type->visit(v);
    else
        for (uint64_t cursor = list_some(a, 0); cursor != 0; cursor = list_some(a, cursor))
            v->work += HF_VISIT_LISTED;
}

/* A visit may add tasks, which moves them and their names. */
static void run_task(struct hf_agenda *a, size_t i)
{
    struct step *step = &a->step;
    struct hf_visit *v = &step->visit;
    struct task t = *task_at(step, i);
    uint8_t name[HF_SUBJECT_NAME_MAX];

    v->subject = subject_of(step, &t);
    v->subject.name.ptr = memcpy(name, v->subject.name.ptr, v->subject.name.len);
    v->number = t.number;
    v->due_ms = HF_VISIT_NEVER;
    v->work++;
    t.result_at = step->results.buf.len;
    visit_subject(a);
    t.result_len = step->results.buf.len - t.result_at;
    t.due_ms = v->due_ms;
    t.is_visited = true;
    *task_at(step, i) = t;
    v->subject = (struct hf_subject){0};
}

static void run_step(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_agenda *a = HF_CONTAINER_OF(args, struct hf_state_read, args)->data;
    struct step *step = &a->step;
    unsigned before = hf_broker_enter(cx->store);

    step->visit.store = cx->store;
    scan_some(a);
    for (size_t i = 0; i < count_tasks(step) && step->visit.work < HF_VISIT_STEP_WORK; i++)
        if (task_at(step, i)->due_ms <= step->visit.now_ms)
            run_task(a, i);
    (void)hf_store_enter(cx->store, 0);
    hf_store_select(cx->store, before);
    hf_reply_ok(out);
}

/* ---- scans --------------------------------------------------------------------------------------- */

void hf_agenda_scan(struct hf_agenda *a)
{
    a->wants_scan = true;
}

bool hf_agenda_is_scanning(const struct hf_agenda *a)
{
    return a->wants_scan || a->scan.is_active;
}

static void begin_scan(struct hf_agenda *a)
{
    a->wants_scan = false;
    a->scan = (struct scan){.is_active = true};
    for (struct entry *e = hf_table_first(&a->entries); e != NULL; e = hf_table_next(&a->entries, &e->link))
        e->is_seen = false;
}

/* A subject that was not listed may have been deleted without a record in the feed. */
static void end_scan(struct hf_agenda *a)
{
    for (struct entry *e = hf_table_first(&a->entries); e != NULL; e = hf_table_next(&a->entries, &e->link))
        if (!e->is_seen && e->value.number != 0)
            advance(a, e, a->step.visit.now_ms);
}

/* ---- steps --------------------------------------------------------------------------------------- */

static void take(struct hf_agenda *a, struct entry *e)
{
    struct hf_subject subject = {e->realm, (enum hf_subject_kind)e->kind, e->partition, hf_slice(e->name, e->name_len)};

    if (e->kind == HF_SUBJECT_EVERYTHING && e->realm == 0)
        hf_agenda_scan(a);
    else
        put_task(&a->step, subject, e->due_ms, e->value.number);
    if (e->kind == HF_SUBJECT_EVERYTHING) /* a dead realm lists nothing */
        for (struct entry *other = e->next; other != e; other = other->next)
            advance(a, other, e->due_ms);
    hf_heap_remove(&a->heap, &by_due, e);
    e->due_ms = HF_VISIT_NEVER;
    free_if_unused(a, e);
}

static void finish_task(struct hf_agenda *a, const struct task *t)
{
    struct hf_subject subject = subject_of(&a->step, t);
    struct hf_slice result =
        hf_slice(t->result_len != 0 ? a->step.results.buf.data + t->result_at : NULL, t->result_len);
    struct entry *e;

    hf_agenda_note(a, &subject, t->due_ms);
    if (!t->is_visited || subject.kind == HF_SUBJECT_EVERYTHING)
        return;
    a->n_visited++;
    if (a->type->on_visited != NULL)
        a->type->on_visited(a->data, &subject, result);
    e = a->scan.is_active ? find(a, &subject) : NULL;
    if (e != NULL)
        e->is_seen = true;
}

static void finish_step(struct hf_agenda *a)
{
    const struct step *step = &a->step;

    a->n_visited = 0;
    for (size_t i = 0; i < count_tasks(step) && !a->is_cleared; i++)
        finish_task(a, task_at(step, i));
    hf_counter_add(a->visits, a->n_visited);
    if (step->visit.work < HF_VISIT_STEP_WORK)
        a->n_visited = TAKEN_MAX;
    if (a->scan.is_active && !step->scan.is_active)
        end_scan(a);
    if (!a->is_cleared)
        a->scan = step->scan;
}

static void on_read(struct hf_state_read *read)
{
    struct hf_agenda *a = read->data;
    struct step *step = &a->step;
    bool is_valid = !a->is_cleared && !read->is_failed && !hf_state_is_suspended(a->state) &&
                    hf_reply_first_tag(hf_buf_slice(&read->reply.buf)) == HF_REPLY_STATUS;

    if (is_valid)
        finish_step(a);
    for (size_t i = 0; i < count_tasks(step) && !is_valid && !a->is_cleared; i++) {
        struct hf_subject subject = subject_of(step, task_at(step, i));

        hf_agenda_note(a, &subject, step->visit.now_ms);
    }
    hf_reply_free(&read->reply);
    hf_reply_free(&step->results);
    hf_buf_free(&step->tasks);
    hf_buf_free(&step->names);
    a->type->on_stepped(a->data, is_valid);
}

void hf_agenda_step(struct hf_agenda *a, int64_t now_ms)
{
    static const struct hf_command row = {.name = "_agenda", .flags = HF_CMD_READ, .read = run_step};
    size_t n_max = hf_min_u64(TAKEN_MAX, TAKEN_MIN + 2 * a->n_visited);

    a->is_cleared = false;
    a->step = (struct step){.read = {.data = a, .cb = on_read, .command = &row, .is_bounded = true},
                            .visit = {.now_ms = now_ms, .data = a->data, .out = &a->step.results, .add = add_task}};
    while (count_tasks(&a->step) < n_max && hf_agenda_next_ms(a) <= now_ms)
        take(a, hf_heap_first(&a->heap));
    if (a->wants_scan && !a->scan.is_active)
        begin_scan(a);
    a->step.scan = a->scan;
    hf_state_read(a->state, &a->step.read);
}

uint64_t hf_agenda_index(const struct hf_agenda *a)
{
    return a->step.read.index;
}

/* ---- life ---------------------------------------------------------------------------------------- */

struct hf_counter *hf_agenda_visits(struct hf_stats *stats, const char *name)
{
    char labels[48];

    snprintf(labels, sizeof labels, "duty=\"%s\"", name);
    return hf_stats_counter(stats, "duty_visits_total", labels,
                            "Topics, partitions, groups, SQL databases and tenants examined in the background");
}

struct hf_agenda *hf_agenda_open(const struct hf_agenda_type *type, void *data, struct hf_state *state,
                                 struct hf_stats *stats, uint64_t seed)
{
    struct hf_agenda *a = hf_malloc(sizeof *a);

    *a = (struct hf_agenda){.type = type, .data = data, .state = state, .seed = seed};
    a->visits = hf_agenda_visits(stats, type->name);
    return a;
}

void hf_agenda_clear(struct hf_agenda *a)
{
    for (struct entry *e = hf_table_first(&a->entries), *next; e != NULL; e = next) {
        next = hf_table_next(&a->entries, &e->link);
        if (a->type->free_value != NULL && e->value.ptr != NULL)
            a->type->free_value(e->value.ptr);
        hf_free(e);
    }
    hf_table_free(&a->entries);
    hf_heap_free(&a->heap);
    a->scan.is_active = a->wants_scan = false;
    a->is_cleared = true;
}

void hf_agenda_close(struct hf_agenda *a)
{
    if (a == NULL)
        return;
    hf_agenda_clear(a);
    hf_free(a);
}
