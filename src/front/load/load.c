/* load.c: takes about SAMPLES samples of each quantity in a second. A command is sampled with a probability in
 * proportion to its amount, and stands for everything since the previous sample. One that exceeds every possible gap
 * counts exactly. Reports combine the current period with the one before it. */
#include "load/internal.h"

#include "base/mem.h"

#define SAMPLES   256u
#define PERIOD_MS 30000u

/* The gaps are random, because a client's commands often repeat in a cycle. */
static int64_t next_gap(struct hf_load *load, struct load_sampler *s)
{
    s->gap = 1 + hf_prng_below(&load->prng, 2 * s->interval - 1);
    return (int64_t)s->gap;
}

/* Returns the amount for which a command stands. Its own has been taken from the meter. */
static uint64_t estimate(struct hf_load *load, int quantity, uint64_t amount)
{
    struct load_sampler *s = &load->samplers[quantity];
    int64_t *left = &load->meter.left[quantity];
    uint64_t sum = 0;

    if (*left > 0)
        return 0;
    if (amount >= 2 * s->interval) {
        *left += (int64_t)amount;
        sum = amount;
    }
    for (; *left <= 0; *left += next_gap(load, s))
        sum += s->gap;
    s->seen += sum;
    if (++s->n_samples % SAMPLES == 0) /* the traffic has grown */
        s->interval += s->seen / SAMPLES;
    return sum;
}

static void on_sample(struct hf_load_meter *meter, const struct hf_metered *what)
{
    struct hf_load *load = HF_CONTAINER_OF(meter, struct hf_load, meter);
    struct load_sums sums = {0};

    load->now->n_commands += meter->left[HF_QUANTITY_REQUESTS] <= 0;
    for (int q = 0; q < HF_QUANTITIES; q++)
        sums.of[q] = (double)estimate(load, q, what->amounts[q]);
    load_share(load, what, sums);
}

void hf_load_count(struct hf_load *load, const struct hf_rights_user *user, uint64_t realm,
                   const struct hf_command *command, const struct hf_args *args, size_t reply_bytes, uint64_t ns)
{
    uint64_t bytes = hf_meter_bytes(args) + reply_bytes;

    if (user != NULL && hf_meter_take(&load->meter, 1, bytes, ns))
        on_sample(&load->meter,
                  &(struct hf_metered){
                      .amounts = {1, bytes, ns}, .user = user, .realm = realm, .command = command, .args = args});
}

static void begin_period(struct hf_load *load, uint64_t now_ms)
{
    struct load_period *oldest = load->before;

    load->before = load->now;
    load->now = oldest;
    oldest->began_ms = now_ms;
    oldest->n_commands = 0;
    for (int kind = 0; kind < LOAD_KINDS; kind++)
        load_table_clear(&oldest->tables[kind]);
}

void hf_load_tick(struct hf_load *load)
{
    uint64_t now_ms = load->env->boot_ms(load->env);

    for (int q = 0; q < HF_QUANTITIES; q++) {
        struct load_sampler *s = &load->samplers[q];

        *s = (struct load_sampler){.interval = 1 + s->seen / SAMPLES};
        load->meter.left[q] = next_gap(load, s);
    }
    if (now_ms - load->now->began_ms >= PERIOD_MS)
        begin_period(load, now_ms);
}

struct hf_load_meter *hf_load_meter(struct hf_load *load)
{
    return &load->meter;
}

struct hf_load *hf_load_open(struct hf_env *env, uint64_t seed)
{
    struct hf_load *load = hf_calloc(1, sizeof *load);

    load->meter.on_sample = on_sample;
    load->env = env;
    load->seed = seed;
    hf_prng_seed(&load->prng, seed);
    load->produce = hf_command_internal(hf_slice_str("_produce"));
    load->fetch = hf_command_internal(hf_slice_str("_fetch"));
    load->now = &load->periods[0];
    load->before = &load->periods[1];
    load->now->began_ms = load->before->began_ms = env->boot_ms(env);
    hf_load_tick(load);
    return load;
}

void hf_load_close(struct hf_load *load)
{
    hf_free(load);
}
