/* cadence.c: see cadence.h. */
#include "base/cadence.h"

#define MS_NS UINT64_C(1000000)
/* A shorter round trip takes effect immediately, a longer one after one or two periods. */
#define PERIOD_NS (3000 * MS_NS)
/* The spacing is an eighth of the round trip, within these bounds. It exceeds the upper one only if the largest window
 * would not last for two round trips otherwise. */
#define SPACINGS_PER_ROUND_TRIP 8u
#define SPACING_MIN_NS          (MS_NS / 4)
#define SPACING_MAX_NS          (3 * MS_NS / 2)

void hf_cadence_sent(struct hf_cadence *c, uint64_t id, uint64_t now_ns)
{
    c->sent_ns = now_ns;
    if (c->timed_id != 0)
        return;
    c->timed_id = id;
    c->timed_ns = now_ns;
}

void hf_cadence_answered(struct hf_cadence *c, uint64_t id, uint64_t now_ns)
{
    if (c->timed_id == 0 || id < c->timed_id)
        return;
    if (id == c->timed_id) /* otherwise that message or its reply was lost */
        hf_cadence_sample(c, now_ns - c->timed_ns, now_ns);
    c->timed_id = 0;
}

void hf_cadence_sample(struct hf_cadence *c, uint64_t round_trip_ns, uint64_t now_ns)
{
    uint64_t ns = round_trip_ns > 0 ? round_trip_ns : 1;

    if (now_ns >= c->period_end_ns) {
        c->round_trip_ns = c->period_min_ns;
        c->period_min_ns = ns;
        c->period_end_ns = now_ns + PERIOD_NS;
    }
    if (ns < c->period_min_ns)
        c->period_min_ns = ns;
    if (c->round_trip_ns == 0 || ns < c->round_trip_ns)
        c->round_trip_ns = ns;
}

uint64_t hf_cadence_spacing_ns(const struct hf_cadence *c)
{
    uint64_t ns = c->round_trip_ns / SPACINGS_PER_ROUND_TRIP;
    uint64_t least_ns = 2 * c->round_trip_ns / (HF_CADENCE_WINDOW_MAX - HF_CADENCE_WINDOW_MIN);

    ns = ns < SPACING_MIN_NS ? SPACING_MIN_NS : ns > SPACING_MAX_NS ? SPACING_MAX_NS : ns;
    return ns > least_ns ? ns : least_ns;
}

uint32_t hf_cadence_window(const struct hf_cadence *c)
{
    return HF_CADENCE_WINDOW_MIN + 2 * (uint32_t)(c->round_trip_ns / hf_cadence_spacing_ns(c));
}

uint32_t hf_cadence_left_ms(const struct hf_cadence *c, uint64_t spacing_ns, uint64_t now_ns)
{
    uint64_t due_ns = c->sent_ns + spacing_ns;

    return due_ns > now_ns ? (uint32_t)((due_ns - now_ns + MS_NS - 1) / MS_NS) : 0;
}

uint32_t hf_cadence_wait_ms(const struct hf_cadence *c, uint64_t n_in_flight, uint64_t now_ns)
{
    if (n_in_flight < HF_CADENCE_WINDOW_MIN)
        return 0;
    if (n_in_flight >= hf_cadence_window(c))
        return UINT32_MAX;
    return hf_cadence_left_ms(c, hf_cadence_spacing_ns(c), now_ns);
}
