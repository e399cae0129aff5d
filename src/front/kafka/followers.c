/* followers.c: see followers.h. */
#include "kafka/followers.h"

#include <xxhash.h>

int32_t hf_kafka_route(struct hf_kafka_call *call, struct hf_slice rack)
{
    (void)call;
    (void)rack;
    return HF_KAFKA_ROUTE_HERE;
}

int32_t hf_kafka_take_route(struct hf_kafka_call *call, int32_t route, uint64_t positions)
{
    (void)call;
    (void)positions;
    return route;
}

uint64_t hf_kafka_position_hash(struct hf_slice topic, int32_t partition, int64_t offset)
{
    int64_t numbers[] = {partition, offset};

    return XXH3_64bits_withSeed(numbers, sizeof numbers, XXH3_64bits(topic.ptr, topic.len));
}
