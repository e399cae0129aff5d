/* monitor.c: observes and interrupts running scripts. See monitor.h. */
#include "command/monitor.h"

#include "base/log.h"
#include "command/realm.h"
#include "command/slot.h"

#include <inttypes.h>
#include <stdio.h>

#define NS_PER_MS   1000000u
#define SLOW_MS     100u
#define ANNOUNCE_MS 1000u /* the log names a script that is still running after this time */

static thread_local struct hf_monitor *attached;

struct hf_counter *hf_cross_slot_counter(struct hf_stats *st, const char *name)
{
    char labels[96];

    snprintf(labels, sizeof labels, "command=\"%s\"", name);
    return hf_stats_counter(st, HF_METRIC_CROSS_SLOT, labels,
                            "Commands that use several hash slots, which a cluster with several shards refuses");
}

void hf_monitor_init(struct hf_monitor *m, struct hf_env *env, struct hf_stats *stats)
{
    m->env = env;
    m->examples = hf_stats_examples(stats);
    m->slow = hf_stats_counter(stats, HF_METRIC_SLOW_SCRIPTS, NULL, HF_METRIC_SLOW_SCRIPTS_HELP);
    m->ended = hf_stats_counter(stats, HF_METRIC_ENDED_SCRIPTS, NULL, HF_METRIC_ENDED_SCRIPTS_HELP);
    m->busy = hf_stats_gauge(stats, HF_METRIC_BUSY_SCRIPTS, NULL, HF_METRIC_BUSY_SCRIPTS_HELP);
    m->crossings[HF_CROSSING_SCRIPT] = hf_cross_slot_counter(stats, "script");
    m->crossings[HF_CROSSING_TRIGGER] = hf_cross_slot_counter(stats, "trigger");
    atomic_init(&m->interrupt_ns, UINT64_MAX);
    atomic_init(&m->has_interrupted, false);
}

void hf_monitor_attach(struct hf_monitor *m)
{
    attached = m;
}

void hf_monitor_interrupt(struct hf_monitor *m, uint64_t delay_ms)
{
    atomic_store(&m->interrupt_ns, m->env->boot_ns(m->env) + delay_ms * NS_PER_MS);
}

void hf_monitor_count_crossing(enum hf_crossing what)
{
    if (attached)
        hf_counter_add(attached->crossings[what], 1);
}

struct hf_examples *hf_monitor_examples(void)
{
    return attached ? attached->examples : NULL;
}

void hf_monitored_begin(struct hf_monitored *run, struct hf_store *store, const char *name)
{
    struct hf_monitor *m = attached;

    *run =
        (struct hf_monitored){.monitor = m, .store = store, .name = name, .start_ns = m ? m->env->boot_ns(m->env) : 0};
}

struct field {
    char text[80];
};

/* Empty in the root. The head of the entered realm is decoded already, so this does not affect the script. */
static struct field tenant_of(const struct hf_monitored *run)
{
    uint64_t realm = hf_store_entered(run->store);
    struct hf_realm_note note;
    struct field f = {0};

    if (realm != 0 && hf_realm_note(run->store, realm, &note) != HF_REALM_ABSENT)
        snprintf(f.text, sizeof f.text, " tenant=%.*s", (int)note.tenant.len, (const char *)note.tenant.ptr);
    return f;
}

bool hf_monitored_poll(struct hf_monitored *run)
{
    struct hf_monitor *m = run->monitor;
    uint64_t now_ns, ms;

    if (!m)
        return true;
    now_ns = m->env->boot_ns(m->env);
    ms = (now_ns - run->start_ns) / NS_PER_MS;
    if (ms >= SLOW_MS && !run->is_slow) {
        run->is_slow = true;
        hf_gauge_add(m->busy, 1);
    }
    if (ms >= ANNOUNCE_MS && !run->is_announced) {
        run->is_announced = true;
        HF_LOG_WARN("script", "a script is still running", "script=%s ms=%" PRIu64 "%s", run->name, ms,
                    tenant_of(run).text);
    }
    if (now_ns < atomic_load_explicit(&m->interrupt_ns, memory_order_relaxed))
        return true;
    atomic_store(&m->has_interrupted, true);
    return false;
}

void hf_monitored_end(struct hf_monitored *run, uint64_t steps, const char *limit)
{
    struct hf_monitor *m = run->monitor;
    uint64_t ms;

    if (!m)
        return;
    ms = (m->env->boot_ns(m->env) - run->start_ns) / NS_PER_MS;
    if (run->is_slow)
        hf_gauge_add(m->busy, -1);
    if (ms >= SLOW_MS)
        hf_counter_add(m->slow, 1);
    if (limit) {
        hf_counter_add(m->ended, 1);
        HF_LOG_WARN("script", "a script exceeded a limit and was ended",
                    "script=%s limit=%s ms=%" PRIu64 " steps=%" PRIu64 "%s", run->name, limit, ms, steps,
                    tenant_of(run).text);
    } else if (ms >= SLOW_MS) {
        HF_LOG_INFO("script", "a script was slow", "script=%s ms=%" PRIu64 " steps=%" PRIu64 "%s", run->name, ms, steps,
                    tenant_of(run).text);
    }
}
