/* test_pressure.c: clients that write as fast as back-pressure allows while the writer is slow, on virtual time. */
#include "fake_table.h"

#include "apply/pressure.h"

#define MEMORY     (UINT64_C(1000) << 20)
#define TABLES     (MEMORY / 8)
#define TICK_BYTES (MEMORY / 1000) /* clients could write so much in a tick: the whole memory in ten seconds */
#define TICKS_A_S  100u
#define FELT       (PRESSURE_EASY + 100) /* the pauses keep clients at about this pressure */

struct model {
    struct pressure_facts f;
    unsigned ticks[3], tick; /* that each stage takes; of the present one */
};

static void advance_writer(struct model *m)
{
    struct pressure_facts *f = &m->f;

    if (++m->tick >= m->ticks[f->stage]) {
        m->tick = 0;
        f->stage = f->stage == WRITER_COMMITS ? WRITER_CHECKPOINTS : WRITER_COMMITS;
        f->frozen_bytes = f->stage == WRITER_COMMITS ? f->changed_bytes : 0;
        f->changed_bytes -= f->frozen_bytes;
        if (f->stage == WRITER_COMMITS)
            f->generation_bytes = f->frozen_bytes;
    }
    f->done_permille = 1000 * m->tick / m->ticks[f->stage];
    f->held_bytes = TABLES + f->changed_bytes + f->frozen_bytes;
}

/* Return the bytes that clients write in the next second. */
static uint64_t run_second(struct model *m)
{
    uint64_t bytes = 0;

    for (unsigned i = 0; i < TICKS_A_S; i++) {
        advance_writer(m);
        ck_assert_uint_lt(m->f.held_bytes, MEMORY / 1000 * PRESSURE_FULL);
        if (pressure_of(&m->f) < FELT) {
            m->f.changed_bytes += TICK_BYTES;
            bytes += TICK_BYTES;
        }
    }
    return bytes;
}

START_TEST(test_clients_of_a_slow_writer_get_on_in_every_second)
{
    static const unsigned seconds[][2] = {{30, 15}, {10, 10}, {20, 3}, {4, 2}};
    struct model m = {.f = {.memory_max = MEMORY},
                      .ticks = {1, seconds[_i][0] * TICKS_A_S, seconds[_i][1] * TICKS_A_S}};
    uint64_t cycle_s = seconds[_i][0] + seconds[_i][1], all = 0, slowest = UINT64_MAX;

    for (unsigned i = 0; i < 2 * cycle_s; i++)
        run_second(&m);
    for (unsigned i = 0; i < 4 * cycle_s; i++) {
        uint64_t bytes = run_second(&m);

        all += bytes;
        slowest = bytes < slowest ? bytes : slowest;
    }
    ck_assert_uint_ge(all / 4, MEMORY / 3); /* generations are large */
    ck_assert_uint_ge(slowest, all / (4 * cycle_s) / 4);
}
END_TEST

START_TEST(test_the_ends_depend_on_the_memory_alone)
{
    for (unsigned stage = WRITER_IDLE; stage <= WRITER_CHECKPOINTS; stage++)
        for (uint64_t frozen = 0; frozen <= MEMORY / 4; frozen += MEMORY / 8) {
            struct pressure_facts f = {.memory_max = MEMORY,
                                       .frozen_bytes = frozen,
                                       .generation_bytes = frozen,
                                       .stage = (enum writer_stage)stage,
                                       .done_permille = _i ? 1000 : 0};
            uint32_t before = 0;

            for (; f.changed_bytes < 2 * MEMORY; f.changed_bytes += MEMORY / 100) {
                uint32_t now;

                f.held_bytes = TABLES + f.changed_bytes + frozen;
                now = pressure_of(&f);
                ck_assert(now >= before && now <= 1000);
                ck_assert(f.held_bytes > MEMORY / 2 || now <= PRESSURE_EASY);
                ck_assert((f.held_bytes > MEMORY / 8 * 7 + MEMORY / 1000) == (now > PRESSURE_FULL));
                before = now;
            }
        }
}
END_TEST

TCase *pressure_case(void)
{
    TCase *tc = tcase_create("pressure");

    tcase_add_loop_test(tc, test_clients_of_a_slow_writer_get_on_in_every_second, 0, 4);
    tcase_add_loop_test(tc, test_the_ends_depend_on_the_memory_alone, 0, 2);
    return tc;
}
