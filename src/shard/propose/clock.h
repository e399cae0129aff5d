/* clock.h: the cluster's clock. It counts the time that passes and nothing else: every due time in the state is a
 * reading of it, so what was given a duration lives for that duration whatever any wall clock does.
 *
 * Each node keeps one. The leader's is the clock: it stamps the entries, and tells its reading to the others about once
 * a second. They go on counting from its last word by their own boot clocks, so whoever leads next goes on where the
 * last one was. A node that has just started does not know the clock until someone tells it.
 *
 * Wall clocks come in twice. The log has the distance between the two clocks (the offset), by which absolute times are
 * translated; and when nobody is left who has counted, because all nodes were down, the wall clocks say how long that
 * was. Pure arithmetic over the readings it is given, so that every jump of every clock can be tried in a test. */
#ifndef HF_PROPOSE_CLOCK_H
#define HF_PROPOSE_CLOCK_H

#include <stdbool.h>
#include <stdint.h>

/* The offset in the log is corrected when the voters' wall clocks differ from it by more than this. Below it absolute
 * times that were set are shown again to the millisecond. */
#define HF_CLOCK_TOLERANCE_MS 100
/* The longest time that all nodes can have been down. A wall clock that says more is wrong: a battery that is empty, a
 * year that was mistyped. */
#define HF_CLOCK_DOWN_MAX_MS (INT64_C(366) * 86400000)

struct hf_clock {
    int64_t base_us; /* the reading at base_boot_us */
    uint64_t base_boot_us;
    bool is_known;
};

/* From now on it is known, and says this. */
void hf_clock_set(struct hf_clock *c, int64_t now_ms, uint64_t boot_us);
/* Its reading now, ms. boot_us must not go back. */
int64_t hf_clock_now(const struct hf_clock *c, uint64_t boot_us);
/* An entry with this stamp is in the log: the clock is not behind it. Does nothing while it is not known. */
void hf_clock_raise(struct hf_clock *c, int64_t stamp_ms, uint64_t boot_us);
/* The node that this clock is from says that it reads this. What was on its way for long says less than was known
 * already, and our boot clock may run faster than the leader's: a later reading is taken over at once, an earlier one
 * is approached by ten milliseconds a word. */
void hf_clock_hear(struct hf_clock *c, int64_t now_ms, uint64_t boot_us);

/* All nodes were down: how much time passed meanwhile. ahead_ms: by how much the wall clocks of a majority are ahead of
 * the last moment in the log, as the log has it. 0 when that is no plausible answer: then time stood still. */
int64_t hf_clock_passed_ms(int64_t ahead_ms);

#endif
