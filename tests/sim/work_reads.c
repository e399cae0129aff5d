/* work_reads.c: the read workload: reads at every level on every node, tokens passed between clients, and writes to its
 * own keys. audit.c checks the replies. */
#include "sim/sim.h"

#include <inttypes.h>
#include <stdio.h>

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

/* A key that some workload of this seed uses. */
static void choose_key(struct sim *s, char *out, size_t size)
{
    switch (below(s, 8)) {
    case 0:
        snprintf(out, size, "k%u", s->key_base + below(s, 4));
        break;
    case 1:
        snprintf(out, size, "b%u", below(s, 6));
        break;
    case 2:
        snprintf(out, size, "l%u", s->list_base + below(s, 4));
        break;
    case 3:
        snprintf(out, size, "L%u", below(s, LOCKS));
        break;
    case 4:
        snprintf(out, size, "e%u", below(s, below(s, 3) ? 6 : 30));
        break;
    case 5:
        snprintf(out, size, "h%u", below(s, 4));
        break;
    default:
        snprintf(out, size, "s%u", below(s, 8));
        break;
    }
}

static void send_read(struct sim *s, struct client *c)
{
    static const char *const commands[] = {"GET", "GET", "MGET", "HF.GETV", "EXISTS", "_versions"};
    unsigned which = below(s, 6);
    enum hf_read_level level;
    uint64_t bound_ms;
    char text[128], key[3][24];

    for (unsigned i = 0; i < 3; i++)
        choose_key(s, key[i], sizeof key[i]);
    if (below(s, 12) == 0)
        snprintf(text, sizeof text, "%s LIST", below(s, 2) ? "HF.SESSION" : "HF.LEASE");
    else if (below(s, 12) == 0 && s->n_counters > 0)
        snprintf(text, sizeof text, "HF.SESSION INFO %" PRIu64, s->counters[below(s, s->n_counters)].session);
    else if (which == 0 || which == 1 || which == 3)
        snprintf(text, sizeof text, "%s %s", commands[which], key[0]);
    else
        snprintf(text, sizeof text, "%s %s %s %s", commands[which], key[0], key[1], key[2]);
    level = hf_sim_choose_level(s, &bound_ms);
    hf_sim_send(s, c, text, level, bound_ms, on_nothing);
}

static void send_write(struct sim *s, struct client *c)
{
    unsigned key = below(s, 8);
    char text[128];

    switch (below(s, 6)) {
    case 0:
    case 1:
        snprintf(text, sizeof text, "SET s%u %" PRIu64, key, ++s->next_value);
        break;
    case 2:
        snprintf(text, sizeof text, "INCR s%u", key);
        break;
    case 3:
        snprintf(text, sizeof text, "MSET s%u %" PRIu64 " s%u %" PRIu64, key, s->next_value + 1, below(s, 8),
                 s->next_value + 2);
        s->next_value += 2;
        break;
    case 4:
        snprintf(text, sizeof text, "DEL s%u s%u", key, below(s, 8));
        break;
    default:
        snprintf(text, sizeof text, "SET s%u %" PRIu64 " PX %u", key, ++s->next_value, 20 + below(s, 600));
        break;
    }
    hf_sim_send(s, c, text, HF_READ_LINEARIZABLE, 0, on_nothing);
}

/* Causal use: what another client saw, on whatever node, this one sees too after it has waited for its token. */
static void take_token(struct sim *s, struct client *c)
{
    enum hf_read_level level;
    uint64_t bound_ms;
    char text[64], key[24];
    struct request *r;

    snprintf(text, sizeof text, "HF.WAIT %" PRIu64 " %u", s->token, below(s, 1500));
    r = hf_sim_send(s, c, text, HF_READ_LINEARIZABLE, 0, on_nothing);
    r->args[0] = s->token;
    choose_key(s, key, sizeof key);
    snprintf(text, sizeof text, "GET %s", key);
    level = hf_sim_choose_level(s, &bound_ms);
    hf_sim_send(s, c, text, level, bound_ms, on_nothing);
    hf_sim_send(s, c, text, HF_READ_SESSION, 0, on_nothing);
}

void hf_sim_work_reads(struct sim *s, struct client *c)
{
    if (below(s, 3) == 0)
        s->token = hf_lane_token(c->lane);
    if (below(s, 6) == 0 && s->token != 0) {
        take_token(s, c);
        return;
    }
    for (unsigned n = below(s, 3) == 0 ? 2 + below(s, PIPELINE_MAX - 1) : 1; n > 0; n--)
        if (below(s, 3) == 0)
            send_write(s, c);
        else
            send_read(s, c);
}
