/* integrity.c: the present and the last fault of this node, with their log lines and metrics; see integrity.h. */
#include "integrity/integrity.h"

#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

struct hf_integrity {
    struct hf_env *env;
    struct hf_integrity_events events;
    struct hf_fault fault, last;
    char action[HF_FAULT_TEXT_BYTES];
    struct hf_gauge *present[HF_FAULT_KINDS], *from_gauge, *to_gauge;
    struct hf_counter *found[HF_FAULT_KINDS];
};

const char *hf_fault_name(enum hf_fault_kind kind)
{
    static const char *const names[HF_FAULT_KINDS] = {"ok", "undecided", "outvoted", "state-damaged",
                                                      "journal-damaged"};

    return names[kind];
}

/* The text becomes a line of INFO and a quoted field of the log, and may contain a file name. */
static void copy_text(char out[HF_FAULT_TEXT_BYTES], const char *text)
{
    snprintf(out, HF_FAULT_TEXT_BYTES, "%s", text);
    for (; *out; out++) {
        if ((unsigned char)*out < ' ')
            *out = ' ';
        else if (*out == '"')
            *out = '\'';
    }
}

static void set_gauges(struct hf_integrity *g)
{
    const struct hf_fault *shown = g->fault.kind != HF_FAULT_NONE ? &g->fault : &g->last;

    for (unsigned kind = HF_FAULT_UNDECIDED; kind < HF_FAULT_KINDS; kind++)
        hf_gauge_set(g->present[kind], kind == g->fault.kind);
    hf_gauge_set(g->from_gauge, (int64_t)shown->from_index);
    hf_gauge_set(g->to_gauge, (int64_t)shown->to_index);
}

struct hf_integrity *hf_integrity_open(struct hf_env *env, const struct hf_integrity_events *events,
                                       struct hf_stats *stats)
{
    struct hf_integrity *g = hf_calloc(1, sizeof *g);

    g->env = env;
    g->events = *events;
    for (unsigned kind = HF_FAULT_UNDECIDED; kind < HF_FAULT_KINDS; kind++) {
        char label[32];

        snprintf(label, sizeof label, "kind=\"%s\"", hf_fault_name(kind));
        g->present[kind] = hf_stats_gauge(stats, "integrity_fault", label, "1 while this node has such a fault");
        g->found[kind] =
            hf_stats_counter(stats, "integrity_faults_total", label, "Faults detected in this node's data");
    }
    g->from_gauge = hf_stats_gauge(stats, "integrity_suspect_from_index", NULL,
                                   "First index of possibly wrong answers, of the present or last fault; 0 = none");
    g->to_gauge = hf_stats_gauge(stats, "integrity_suspect_to_index", NULL,
                                 "Last index of possibly wrong answers, of the present or last fault; 0 = none");
    return g;
}

void hf_integrity_close(struct hf_integrity *g)
{
    hf_free(g);
}

static void extend_range(struct hf_integrity *g)
{
    struct hf_fault *f = &g->fault;
    uint64_t applied = g->events.applied_index(g->events.data);

    if (f->from_index != 0 && f->to_index < applied)
        f->to_index = applied;
    if (f->to_index < f->from_index)
        f->to_index = f->from_index;
    set_gauges(g);
}

const struct hf_fault *hf_integrity_fault(struct hf_integrity *g)
{
    if (g->fault.kind == HF_FAULT_UNDECIDED) /* the node keeps answering */
        extend_range(g);
    return &g->fault;
}

static void changed(struct hf_integrity *g)
{
    g->action[0] = 0;
    if (g->events.on_change)
        g->events.on_change(g->events.data);
}

void hf_integrity_report(struct hf_integrity *g, enum hf_fault_kind kind, uint64_t from_index, const char *why)
{
    struct hf_fault *f = &g->fault;
    bool is_worse = kind > f->kind;

    HF_ASSERT(kind > HF_FAULT_NONE && kind < HF_FAULT_KINDS);
    if (f->kind == HF_FAULT_NONE)
        f->found_ms = g->env->wall_ms(g->env);
    if (from_index != 0 && (f->from_index == 0 || from_index < f->from_index))
        f->from_index = from_index;
    if (is_worse) {
        f->kind = kind;
        copy_text(f->why, why);
    }
    if (is_worse || f->to_index == 0)
        extend_range(g);
    set_gauges(g);
    if (!is_worse)
        return;
    hf_counter_add(g->found[kind], 1);
    HF_LOG_ERROR("integrity", "fault detected",
                 "kind=%s suspect_from_index=%" PRIu64 " suspect_to_index=%" PRIu64 " reason=\"%s\"",
                 hf_fault_name(kind), f->from_index, f->to_index, f->why);
    changed(g);
}

void hf_integrity_set_action(struct hf_integrity *g, const char *text)
{
    char action[HF_FAULT_TEXT_BYTES];

    copy_text(action, text);
    if (strcmp(action, g->action) == 0)
        return;
    copy_text(g->action, action);
    if (action[0] != 0)
        HF_LOG_WARN("integrity", "repair status", "kind=%s action=\"%s\"", hf_fault_name(g->fault.kind), action);
}

void hf_integrity_clear(struct hf_integrity *g)
{
    if (g->fault.kind == HF_FAULT_NONE)
        return;
    g->last = *hf_integrity_fault(g);
    g->last.ended_ms = g->env->wall_ms(g->env);
    g->fault = (struct hf_fault){0};
    set_gauges(g);
    HF_LOG_INFO("integrity", "fault resolved", "kind=%s suspect_from_index=%" PRIu64 " suspect_to_index=%" PRIu64,
                hf_fault_name(g->last.kind), g->last.from_index, g->last.to_index);
    changed(g);
}

void hf_integrity_set_last(struct hf_integrity *g, const struct hf_fault *fault)
{
    g->last = *fault;
    copy_text(g->last.why, fault->why);
    set_gauges(g);
}

const struct hf_fault *hf_integrity_last(const struct hf_integrity *g)
{
    return &g->last;
}

const char *hf_integrity_action(const struct hf_integrity *g)
{
    return g->action;
}

bool hf_integrity_is_state_bad(const struct hf_integrity *g)
{
    return g->fault.kind == HF_FAULT_OUTVOTED || g->fault.kind == HF_FAULT_STATE;
}
