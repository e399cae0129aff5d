/* window.c: limits the bytes and the work that are proposed and not applied, so that a further command takes little
 * longer than in an empty log; see turns.h. */
#include "base/util.h"
#include "dispatch/turns.h"

#define BYTES_MIN   (UINT64_C(64) << 10)
#define BYTES_FIRST (UINT64_C(4) << 20)
#define BYTES_MAX   (UINT64_C(64) << 20)
/* The goal exceeds the base by at least this time. */
#define SLACK_NS MS_NS
/* It is longer by this time while no other user would notice. */
#define ALONE_NS (100 * MS_NS)
/* Work may exceed the goal by this time, because busy processors delay the commits that supply the state thread. */
#define BUSY_NS MS_NS
/* The state thread is idle during the commit of a command that is alone in the log. That is acceptable if the command
 * takes so many times the base. */
#define SHARED_BASES 12u
#define ALONE_BASES  64u
/* Only a commit with so few bytes in flight measures the base, or a standing queue would raise its own limit. */
#define NO_QUEUE_BYTES (16u << 10)
/* Without such a commit, the log is drained for a probe after the sum of these times. That costs two bases. */
#define PROBE_NS      (500 * MS_NS)
#define PROBE_BASES   30u
#define ALONE_PERIODS 10u

void hf_window_set_shared(struct window *w, bool is_shared)
{
    uint64_t queue_ns = 3 * w->base_ns / 2; /* under load, an entry also waits for the sync that is in progress */

    w->is_shared = is_shared;
    w->goal_ns = w->base_ns + (queue_ns > SLACK_NS ? queue_ns : SLACK_NS) + (is_shared ? 0 : ALONE_NS);
}

void hf_window_init(struct window *w)
{
    *w = (struct window){.bytes = BYTES_FIRST};
    hf_window_set_shared(w, false);
}

static void set_base(struct window *w, uint64_t base_ns, uint64_t now_ns)
{
    w->base_ns = base_ns != 0 ? base_ns : 1;
    w->measured_ns = now_ns;
    hf_window_set_shared(w, w->is_shared);
}

bool hf_window_needs_probe(const struct window *w, uint64_t now_ns)
{
    uint64_t period_ns = (PROBE_NS + PROBE_BASES * w->base_ns) * (w->is_shared ? 1 : ALONE_PERIODS);

    return w->base_ns == 0 || now_ns > w->measured_ns + period_ns;
}

/* One slow probe may be an accident. */
void hf_window_probed(struct window *w, uint64_t took_ns, uint64_t now_ns)
{
    uint64_t before_ns = w->probed_ns > w->base_ns ? w->probed_ns : w->base_ns;

    w->probed_ns = took_ns;
    set_base(w, before_ns != 0 ? hf_min_u64(took_ns, before_ns) : took_ns, now_ns);
}

/* The base falls quickly and rises slowly, so it is below the median. */
static uint64_t next_base(uint64_t base_ns, uint64_t took_ns)
{
    if (base_ns == 0)
        return took_ns;
    return took_ns < base_ns ? base_ns - (base_ns - took_ns) / 4
                             : base_ns + hf_min_u64(took_ns - base_ns, 2 * base_ns) / 32;
}

void hf_window_sample(struct window *w, const struct hf_propose_req *op)
{
    uint64_t took_ns = op->committed_ns - op->turn.proposed_ns, took_us = took_ns / 1000 + 1, fitting;

    if (op->turn.bytes_in_flight <= NO_QUEUE_BYTES)
        set_base(w, next_base(w->base_ns, took_ns), op->committed_ns);
    /* Part of the time does not depend on the size, so this is a lower bound after a fast commit, and an upper bound
     * after a slow one. */
    fitting = hf_min_u64(op->turn.bytes_in_flight * (w->goal_ns / 1000) / took_us, BYTES_MAX);
    if (fitting < BYTES_MIN)
        fitting = BYTES_MIN;
    if (took_ns <= w->goal_ns && fitting > w->bytes)
        w->bytes += (fitting - w->bytes) / 4;
    else if (took_ns > w->goal_ns && fitting < w->bytes && op->turn.bytes_in_flight > BYTES_MIN)
        w->bytes -= (w->bytes - fitting) / 4;
}

bool hf_window_has_room(const struct window *w, const struct load *load)
{
    bool has_time = load->work_ns < w->goal_ns + BUSY_NS;

    if (w->is_draining)
        return false;
    if (load->bytes < w->bytes && has_time)
        return true;
    if (load->n > 1 || (w->is_shared && load->bytes >= w->bytes))
        return false;
    return has_time || load->work_ns < w->base_ns * (w->is_shared ? SHARED_BASES : ALONE_BASES);
}
