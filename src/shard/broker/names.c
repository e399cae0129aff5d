/* names.c: see names.h. The feed adds a name before the reply of its entry, and only a visit removes one (R639). */
#include "broker/names.h"

#include "base/mem.h"
#include "broker/internal.h"
#include "command/feed.h"
#include "group/visit.h"

#include <stdlib.h>

struct hf_names {
    struct hf_broker *broker;
    enum hf_subject_kind kind;
    struct hf_feed_listener listener;
    struct hf_agenda *agenda; /* its values are the bytes of the names, and its clock is always 0 */
    struct hf_slice *at;
    size_t n, cap;
    bool is_complete; /* and sorted */
    bool is_stepping;
};

static size_t count_before(const struct hf_names *names, struct hf_slice name)
{
    size_t low = 0, high = names->n;

    while (low < high) {
        size_t middle = low + (high - low) / 2;

        if (hf_slice_cmp(names->at[middle], name) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static void add(struct hf_names *names, const struct hf_subject *subject)
{
    struct hf_slice name = subject->name;
    void *bytes;
    size_t i;

    if (hf_agenda_get(names->agenda, subject).ptr != NULL)
        return;
    if (names->n == names->cap) {
        names->cap = 2 * names->cap + 16;
        names->at = hf_realloc(names->at, names->cap * sizeof *names->at);
    }
    i = names->is_complete ? count_before(names, name) : names->n;
    memmove(names->at + i + 1, names->at + i, (names->n++ - i) * sizeof *names->at);
    bytes = memcpy(hf_malloc(name.len), name.ptr, name.len);
    names->at[i] = hf_slice(bytes, name.len);
    hf_agenda_set(names->agenda, subject, (union hf_agenda_value){.ptr = bytes});
}

static void on_visited(void *data, const struct hf_subject *subject, struct hf_slice result)
{
    struct hf_names *names = data;
    void *bytes = hf_agenda_get(names->agenda, subject).ptr;

    if (result.len != 0) {
        add(names, subject);
    } else if (bytes != NULL && names->is_complete && hf_agenda_due_ms(names->agenda, subject) == HF_VISIT_NEVER) {
        size_t i = count_before(names, subject->name);

        memmove(names->at + i, names->at + i + 1, (--names->n - i) * sizeof *names->at);
        hf_agenda_set(names->agenda, subject, (union hf_agenda_value){0});
        hf_free(bytes);
    }
}

static int compare_names(const void *a, const void *b)
{
    return hf_slice_cmp(*(const struct hf_slice *)a, *(const struct hf_slice *)b);
}

static void proceed(struct hf_names *names)
{
    if (names->is_stepping || names->broker->is_stopped)
        return;
    names->is_stepping = hf_agenda_is_scanning(names->agenda) || hf_agenda_next_ms(names->agenda) == 0;
    if (names->is_stepping) {
        hf_agenda_step(names->agenda, 0);
    } else if (!names->is_complete) {
        if (names->n > 1)
            qsort(names->at, names->n, sizeof *names->at, compare_names);
        names->is_complete = true;
    }
}

static void on_stepped(void *data, bool is_valid)
{
    struct hf_names *names = data;

    names->is_stepping = false;
    if (is_valid)
        proceed(names);
}

static void on_feed(void *data, struct hf_slice records)
{
    struct hf_names *names = data;
    struct hf_reader in = hf_reader(records);
    struct hf_feed_record r;
    uint64_t index = 0;

    while (hf_feed_next_except_keys(&in, &index, &r)) {
        struct hf_subject subject;

        if (r.kind == HF_FEED_GAP) {
            hf_agenda_clear(names->agenda);
            hf_agenda_scan(names->agenda);
            names->n = 0;
            names->is_complete = false;
        }
        if (r.kind != HF_FEED_BROKER || r.realm != 0 || hf_has_prefix_str(r.name, "c"))
            continue;
        subject = hf_subject_of_feed(0, r.name);
        if (subject.kind == names->kind) {
            add(names, &subject);
            hf_agenda_note(names->agenda, &subject, 0);
        }
    }
    proceed(names);
}

static void visit_topic(struct hf_visit *v)
{
    struct hf_topic_info info;

    if (hf_topic_find(v->store, v->subject.name, &info))
        hf_reply_ok(v->out);
}

static struct hf_names *open_names(struct hf_broker *b, enum hf_names_kind kind)
{
    static const struct hf_agenda_type types[HF_NAMES_KINDS] = {
        {"names", HF_AGENDA_ROOT, hf_topic_list, visit_topic, on_visited, on_stepped, hf_free},
        {"names", HF_AGENDA_ROOT, hf_group_list, hf_group_visit_name, on_visited, on_stepped, hf_free},
    };
    struct hf_names *names = hf_calloc(1, sizeof *names);

    names->broker = b;
    names->kind = kind == HF_NAMES_TOPICS ? HF_SUBJECT_TOPIC : HF_SUBJECT_GROUP;
    names->agenda =
        hf_agenda_open(&types[kind], names, b->parts.state, b->parts.stats, b->parts.env->boot_ns(b->parts.env));
    hf_agenda_scan(names->agenda);
    names->listener = (struct hf_feed_listener){.data = names, .on_feed = on_feed};
    hf_dispatcher_add_listener(b->parts.dispatcher, &names->listener);
    return names;
}

bool hf_names_find(struct hf_broker *b, enum hf_names_kind kind, uint64_t index, struct hf_slice prefix,
                   bool (*cb)(void *data, struct hf_slice name), void *data)
{
    struct hf_names *names = b->names[kind];

    if (b->is_stopped || hf_state_is_suspended(b->parts.state) || index > hf_state_applied_index(b->parts.state))
        return false;
    if (names == NULL)
        names = b->names[kind] = open_names(b, kind);
    proceed(names);
    if (!names->is_complete)
        return false;
    for (size_t i = count_before(names, prefix); i < names->n && hf_has_prefix(names->at[i], prefix); i++)
        if (!cb(data, names->at[i]))
            return false;
    return true;
}

void hf_names_stop(struct hf_names *names)
{
    if (names != NULL)
        hf_dispatcher_remove_listener(names->broker->parts.dispatcher, &names->listener);
}

void hf_names_close(struct hf_names *names)
{
    if (names == NULL)
        return;
    hf_agenda_close(names->agenda);
    hf_free(names->at);
    hf_free(names);
}
