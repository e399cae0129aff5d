/* gather.c: see gather.h. */
#include "propose/gather.h"

#include <stdbool.h>

#define FEW_COMMANDS 8u
/* An entry of this size has waited enough. */
#define ENOUGH_BYTES (32u << 10)
/* Nor is it worth waiting for clients to come back once an entry has so many commands. */
#define ENOUGH_COMMANDS 24u
#define WAIT_MS_MAX     3u
#define MS_NS           UINT64_C(1000000)

void hf_gather_submitted(struct hf_gather *g, uint32_t n_commands, uint64_t now_ns)
{
    g->n_under_way += n_commands;
    g->submitted_ns = now_ns;
    g->n_expected = 0;
}

void hf_gather_decided(struct hf_gather *g, uint32_t n_commands)
{
    g->n_under_way -= n_commands;
    g->n_before = n_commands;
}

/* The clients that get their answers now are about to come back. An entry that left at once would make them wait for
 * two commits, so it waits for them, for half the time of one at most. */
void hf_gather_committed(struct hf_gather *g, uint32_t n_open, uint64_t took_ns, uint64_t now_ns)
{
    uint32_t n = g->n_before + n_open;

    g->n_expected = n <= FEW_COMMANDS ? 0 : n < ENOUGH_COMMANDS ? n : ENOUGH_COMMANDS;
    g->expected_ns = now_ns + (took_ns / 2 < MS_NS ? took_ns / 2 : MS_NS);
}

uint32_t hf_gather_wait_ms(const struct hf_gather *g, const struct hf_gathered *open, uint64_t now_ns)
{
    bool is_busy = g->n_under_way + g->n_before > FEW_COMMANDS;

    if (open->bytes >= ENOUGH_BYTES)
        return 0;
    if (open->n_entries_before == 0)
        return open->n_commands < g->n_expected && now_ns < g->expected_ns ? 1 : 0;
    return is_busy && now_ns - g->submitted_ns < WAIT_MS_MAX * MS_NS ? WAIT_MS_MAX : 0;
}
