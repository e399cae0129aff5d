/* work_string.c: the workload of strings that are long enough to be stored in chunks. Clients write and read ranges,
 * mostly at chunk boundaries. audit.c checks the replies. */
#include "sim/sim.h"

#include <inttypes.h>
#include <stdio.h>

#define STRINGS 3u
#define CHUNK   8192u /* as in src/storage/disk/tree_node.h; wrong answers do not depend on it */
#define CHUNKS  12u

static unsigned below(struct sim *s, unsigned n)
{
    return (unsigned)hf_prng_below(&s->prng, n);
}

static void on_nothing(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    (void)s;
    (void)r;
    (void)answer;
    (void)reply;
}

void hf_sim_work_string(struct sim *s, struct client *c)
{
    unsigned key = below(s, STRINGS), other = (key + 1) % STRINGS, what = below(s, 64);
    unsigned at = CHUNK * (1 + below(s, CHUNKS)) - below(s, 12);
    enum hf_read_level level;
    uint64_t bound_ms;
    char text[TEXT_MAX];

    if (what == 0)
        snprintf(text, sizeof text, "DEL S%u", key);
    else if (what == 1)
        snprintf(text, sizeof text, "RENAME S%u S%u", key, other);
    else if (what == 2)
        snprintf(text, sizeof text, "COPY S%u S%u REPLACE", key, other);
    else if (what == 3)
        snprintf(text, sizeof text, "PEXPIRE S%u %u", key, 20 + below(s, 500));
    else if (what == 4)
        snprintf(text, sizeof text, "SET S%u %" PRIu64, key, ++s->next_value);
    else if (what == 5)
        snprintf(text, sizeof text, "GET S%u", key);
    else if (what < 15)
        snprintf(text, sizeof text, "APPEND S%u %" PRIu64, key, ++s->next_value);
    else if (what < 25)
        snprintf(text, sizeof text, "SETRANGE S%u %u %" PRIu64, key, at, ++s->next_value);
    else if (what < 35)
        snprintf(text, sizeof text, "STRLEN S%u", key);
    else
        snprintf(text, sizeof text, "GETRANGE S%u %u %u", key, at, at + below(s, 20));
    level = hf_sim_choose_level(s, &bound_ms);
    hf_sim_send(s, c, text, level, bound_ms, on_nothing);
}
