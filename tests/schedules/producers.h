/* producers.h: Kafka's producers for scripted cases, with one shard or several. Client 0 sends the requests for the
 * coordinator, and must be connected to shard 0. Each function waits for the reply and returns its first error, or
 * PRODUCER_UNKNOWN or PRODUCER_REFUSED. To send a request without waiting, pass `words` and `seen` to topics_send. */
#ifndef HF_SCHEDULES_PRODUCERS_H
#define HF_SCHEDULES_PRODUCERS_H

#include "topic/errors.h"
#include "topics.h"

#define PRODUCER_PARTITIONS 16u
#define PRODUCER_UNKNOWN    (-100) /* the request may have taken effect */
#define PRODUCER_REFUSED    (-101) /* it did not */

/* An instance of a producer with its connection. */
struct producer {
    struct topics_producer by;
    int32_t sequences[PRODUCER_PARTITIONS]; /* of one topic */
    int64_t seen;
    char words[64]; /* transactional id, producer and epoch */
};

/* These assert success. */
struct producer producer_idempotent(struct sim *s);
struct producer producer_transactional(struct sim *s, const char *id, int timeout_ms);

long producer_add(struct sim *s, struct producer *p, const char *topic, uint32_t partition);
/* Sends records as for topics_batch to this node. Only success advances the sequence number. */
long producer_send(struct sim *s, struct producer *p, struct node *n, const char *topic, uint32_t partition,
                   const char *records);
/* Adds the group to the transaction, and then an offset of a consumer that is not a member. */
long producer_offset(struct sim *s, struct producer *p, const char *group, const char *topic, uint32_t partition,
                     int offset);
long producer_end(struct sim *s, struct producer *p, bool is_commit);

#endif
