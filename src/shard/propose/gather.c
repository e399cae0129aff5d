/* gather.c: see gather.h. */
#include "propose/gather.h"

#define FEW_COMMANDS 8u
/* An entry of this size has waited enough. */
#define ENOUGH_BYTES (32u << 10)
/* Nor is it worth waiting for clients to come back once an entry has so many commands. */
#define ENOUGH_COMMANDS 24u
#define WAIT_MS_MAX     3u
#define MS_NS           UINT64_C(1000000)
/* A commit that always takes this long waits for the network or the disk, not for a processor. */
#define SLOW_COMMIT_NS (3 * MS_NS / 2)
/* With slow commits: if the expected clients have not returned this often, no entry waits for them for some time. */
#define MISSES_MAX    4u
#define UNEXPECTED_NS (500 * MS_NS)

static bool is_slow(const struct hf_gather *g)
{
    return g->cadence.round_trip_ns >= SLOW_COMMIT_NS;
}

/* Whether clients that were answered together share their next entry, although others are in flight. The first of them
 * would otherwise start a sync for which the rest must wait. */
static bool keeps_groups(const struct hf_gather *g, uint64_t now_ns)
{
    return is_slow(g) && g->n_under_way + g->n_before + g->n_expected > FEW_COMMANDS && now_ns >= g->unexpected_ns;
}

void hf_gather_submitted(struct hf_gather *g, uint32_t n_commands, uint64_t now_ns)
{
    g->n_under_way += n_commands;
    g->cadence.sent_ns = now_ns;
    if (n_commands < g->n_expected && ++g->n_misses == MISSES_MAX) {
        g->n_misses = 0;
        g->unexpected_ns = now_ns + UNEXPECTED_NS;
    } else if (n_commands >= g->n_expected && g->n_expected > FEW_COMMANDS) {
        g->n_misses = 0;
    }
    g->n_expected = 0;
}

void hf_gather_decided(struct hf_gather *g, uint32_t n_commands)
{
    g->n_under_way -= n_commands;
    g->n_before = n_commands;
}

/* The clients that get their answers now are about to come back. An entry that left at once would make them wait for
 * two commits, so it waits for them, for half the time of one at most. */
void hf_gather_committed(struct hf_gather *g, size_t bytes, uint32_t n_open, uint64_t took_ns, uint64_t now_ns)
{
    bool keeps = keeps_groups(g, now_ns);
    /* Entries that have shared a sync are committed together, and their clients become one group. The first commit sets
     * the deadline. */
    bool joins = keeps && g->n_expected != 0 && (now_ns < g->expected_ns || n_open != 0);
    uint32_t n = g->n_before + (joins ? g->n_expected : n_open);

    g->n_expected = n <= FEW_COMMANDS && !keeps ? 0 : n < ENOUGH_COMMANDS ? n : ENOUGH_COMMANDS;
    if (!joins)
        g->expected_ns = now_ns + (took_ns / 2 < MS_NS ? took_ns / 2 : MS_NS);
    /* The time of a large entry includes its transfer, so it is only an upper bound. */
    if (bytes < ENOUGH_BYTES || g->cadence.round_trip_ns == 0 || took_ns < g->cadence.round_trip_ns)
        hf_cadence_sample(&g->cadence, took_ns, now_ns);
}

uint32_t hf_gather_window(const struct hf_gather *g)
{
    if (g->window != 0)
        return g->window;
    return is_slow(g) ? hf_cadence_window(&g->cadence) : HF_CADENCE_WINDOW_MIN;
}

/* Even a configured window must last for the time of a commit. */
static uint64_t spacing_ns(const struct hf_gather *g)
{
    uint64_t ns = hf_cadence_spacing_ns(&g->cadence), share_ns = g->cadence.round_trip_ns / hf_gather_window(g);

    return ns > share_ns ? ns : share_ns;
}

uint32_t hf_gather_wait_ms(const struct hf_gather *g, const struct hf_gathered *open, uint64_t now_ns)
{
    bool wants_more = g->n_under_way + g->n_before > FEW_COMMANDS && open->bytes < ENOUGH_BYTES;
    bool expects_more = open->bytes < ENOUGH_BYTES && open->n_commands < g->n_expected && now_ns < g->expected_ns;

    if (expects_more && (open->n_entries_before == 0 || keeps_groups(g, now_ns)))
        return 1;
    if (open->n_entries_before == 0)
        return 0;
    if (!is_slow(g))
        return wants_more && now_ns - g->cadence.sent_ns < WAIT_MS_MAX * MS_NS ? WAIT_MS_MAX : 0;
    if (!wants_more && open->n_entries_before < HF_CADENCE_WINDOW_MIN)
        return 0;
    return hf_cadence_left_ms(&g->cadence, spacing_ns(g), now_ns);
}
