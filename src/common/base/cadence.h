/* cadence.h: spaces out the messages of a pipelined exchange according to its measured round trip.
 *
 * Each message serves all requests that have arrived since the previous one, and costs much more than a request. A
 * small fixed window of messages in flight batches well if replies are fast. Over a distance, however, a burst fills
 * the window at once, and later requests wait a whole round trip before they are sent. The window therefore grows with
 * the round trip, and messages beyond the first few are spread evenly over it.
 *
 * The estimate is the shortest recent round trip. Longer ones include queueing, which more messages would increase. */
#ifndef HF_BASE_CADENCE_H
#define HF_BASE_CADENCE_H

#include <stdint.h>

/* This many messages may always be in flight, without spacing. */
#define HF_CADENCE_WINDOW_MIN 4u
#define HF_CADENCE_WINDOW_MAX 60u

/* Initially zero. Times are readings of the boot clock. */
struct hf_cadence {
    uint64_t round_trip_ns;      /* the minimum of the current and the previous period; 0 = not measured yet */
    uint64_t period_min_ns;      /* the minimum of the current period */
    uint64_t period_end_ns;      /* the first sample after this time begins a new period */
    uint64_t sent_ns;            /* of the latest message */
    uint64_t timed_id, timed_ns; /* the message whose reply gives the next sample; id 0 = none */
};

/* For an exchange whose messages have increasing ids above 0, and whose replies cover all earlier messages. */
void hf_cadence_sent(struct hf_cadence *c, uint64_t id, uint64_t now_ns);
void hf_cadence_answered(struct hf_cadence *c, uint64_t id, uint64_t now_ns);
/* For a caller that measures round trips and sets sent_ns itself. */
void hf_cadence_sample(struct hf_cadence *c, uint64_t round_trip_ns, uint64_t now_ns);

uint64_t hf_cadence_spacing_ns(const struct hf_cadence *c);
/* Returns the maximum number of messages in flight. */
uint32_t hf_cadence_window(const struct hf_cadence *c);
/* Returns the milliseconds until spacing_ns have passed since the latest message, rounded up. */
uint32_t hf_cadence_left_ms(const struct hf_cadence *c, uint64_t spacing_ns, uint64_t now_ns);
/* Returns 0 if a message may be sent now, UINT32_MAX if a reply must arrive first, or else the milliseconds to wait. */
uint32_t hf_cadence_wait_ms(const struct hf_cadence *c, uint64_t n_in_flight, uint64_t now_ns);

#endif
