/* clock.c: see clock.h. Computes in microseconds, like the boot clock, so that no reading is rounded twice. */
#include "propose/clock.h"

#include "base/assert.h"

/* Readings come from the log and from other nodes; what is outside these bounds (the year 36812) is brought inside
 * before it is multiplied. */
#define MS_MAX INT64_C(1099511627776000)
/* How far a word of the leader takes the clock back at most. It comes once a second, and no boot clock is wrong by a
 * hundredth. */
#define BACK_US 10000

static int64_t us_from_ms(int64_t ms)
{
    if (ms > MS_MAX)
        ms = MS_MAX;
    if (ms < 0)
        ms = 0;
    return ms * 1000;
}

static int64_t now_us(const struct hf_clock *c, uint64_t boot_us)
{
    HF_ASSERT(boot_us >= c->base_boot_us);
    return c->base_us + (int64_t)(boot_us - c->base_boot_us);
}

void hf_clock_set(struct hf_clock *c, int64_t now_ms, uint64_t boot_us)
{
    *c = (struct hf_clock){.base_us = us_from_ms(now_ms), .base_boot_us = boot_us, .is_known = true};
}

int64_t hf_clock_now(const struct hf_clock *c, uint64_t boot_us)
{
    return now_us(c, boot_us) / 1000;
}

void hf_clock_raise(struct hf_clock *c, int64_t stamp_ms, uint64_t boot_us)
{
    int64_t stamp = us_from_ms(stamp_ms);

    if (c->is_known && stamp > now_us(c, boot_us))
        *c = (struct hf_clock){.base_us = stamp, .base_boot_us = boot_us, .is_known = true};
}

void hf_clock_hear(struct hf_clock *c, int64_t now_ms, uint64_t boot_us)
{
    int64_t ahead;

    if (!c->is_known) {
        hf_clock_set(c, now_ms, boot_us);
        return;
    }
    hf_clock_raise(c, now_ms, boot_us);
    ahead = now_us(c, boot_us) - us_from_ms(now_ms);
    c->base_us -= ahead < BACK_US ? ahead : BACK_US;
}

int64_t hf_clock_passed_ms(int64_t ahead_ms)
{
    return ahead_ms > 0 && ahead_ms <= HF_CLOCK_DOWN_MAX_MS ? ahead_ms : 0;
}
