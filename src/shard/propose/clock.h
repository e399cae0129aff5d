/* clock.h: the cluster's clock, which counts elapsed time only. Every expiry time in the state is a reading of it, so a
 * duration holds whatever the wall clocks do.
 *
 * Each node keeps a copy. The leader's is authoritative: it stamps the entries, and is sent to the other nodes about
 * once a second. They count on from the last reading with their own boot clocks, so the next leader continues where the
 * last one stopped. A node that has just started does not know the clock until it receives a reading.
 *
 * Wall clocks have two uses. The log contains the offset between the two clocks, which converts absolute times. And
 * after all nodes were down, the wall clocks determine for how long. The functions only compute with the readings that
 * they are given, so tests can simulate any jump of any clock. */
#ifndef HF_PROPOSE_CLOCK_H
#define HF_PROPOSE_CLOCK_H

#include <stdint.h>

/* The offset in the log is corrected when the voters' wall clocks differ from it by more than this. Within it, an
 * absolute time reads back exactly as it was set. */
#define HF_CLOCK_TOLERANCE_MS 100
/* The longest plausible downtime of all nodes. A wall clock that reports more is wrong, for example after an empty
 * battery or a mistyped year. */
#define HF_CLOCK_DOWN_MAX_MS (INT64_C(366) * 86400000)

struct hf_clock {
    int64_t base_us; /* the reading at base_boot_us */
    uint64_t base_boot_us;
    bool is_known;
};

/* Sets the clock, which is known from then on. */
void hf_clock_set(struct hf_clock *c, int64_t now_ms, uint64_t boot_us);
/* Returns the current reading in milliseconds. boot_us must not decrease. */
int64_t hf_clock_now(const struct hf_clock *c, uint64_t boot_us);
/* Advances a known clock to at least this stamp, which is in the log. */
void hf_clock_raise(struct hf_clock *c, int64_t stamp_ms, uint64_t boot_us);
/* Adjusts to a reading from the node that this clock follows. A later reading is adopted immediately. An earlier one
 * may only have been delayed, or our boot clock may run fast, so it is approached by at most 10 ms per reading. */
void hf_clock_hear(struct hf_clock *c, int64_t now_ms, uint64_t boot_us);

/* Returns the time that passed while all nodes were down. ahead_ms is the lead of a majority's wall clocks over the
 * last time in the log. If that is implausible, the result is 0. */
int64_t hf_clock_passed_ms(int64_t ahead_ms);

#endif
