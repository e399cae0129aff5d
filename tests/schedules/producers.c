/* producers.c: see producers.h. */
#include "producers.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

struct producer producer_idempotent(struct sim *s)
{
    const char *reply = topics_ask(s, 0, "_producer-init");
    struct producer p = {.by.id = strtoll(reply, NULL, 10)};

    ck_assert_msg(p.by.id > 0, "%s", reply);
    return p;
}

struct producer producer_transactional(struct sim *s, const char *id, int timeout_ms)
{
    const char *reply = topics_ask(s, 0, "_txn-init %s -1 -1 %d", id, timeout_ms);
    struct producer p = {.by.is_transactional = true};
    char *rest;

    story_assert_begins(reply, "[0 ");
    p.by.id = strtoll(reply + 3, &rest, 10);
    p.by.epoch = (int16_t)strtol(rest, NULL, 10);
    snprintf(p.words, sizeof p.words, "%s %" PRId64 " %d", id, p.by.id, p.by.epoch);
    return p;
}

static long failure_of(const char *reply)
{
    return strncmp(reply, "UNKNOWN", 7) == 0 ? PRODUCER_UNKNOWN : PRODUCER_REFUSED;
}

/* Notes the revision of a reply as the front does. */
static long error_of(struct producer *p, const char *reply)
{
    char *rest;

    if (reply[0] != '[')
        return failure_of(reply);
    p->seen = strtoll(reply + 1, &rest, 10);
    return strtol(rest, NULL, 10);
}

long producer_add(struct sim *s, struct producer *p, const char *topic, uint32_t partition)
{
    return error_of(p, topics_ask(s, 0, "_txn-add %s %s %u", p->words, topic, partition));
}

long producer_send(struct sim *s, struct producer *p, struct node *n, const char *topic, uint32_t partition,
                   const char *records)
{
    struct hf_slice words[WORDS_MAX];
    const char *reply;
    long error;

    ck_assert_uint_lt(partition, PRODUCER_PARTITIONS);
    p->by.sequence = p->sequences[partition];
    topics_batch(&p->by, records);
    reply = topics_ask_at(s, n, "_produce %s %u 1 @", topic, partition);
    error = reply[0] == '[' ? strtol(reply + 2, NULL, 10) : failure_of(reply);
    if (error == HF_KAFKA_NONE)
        p->sequences[partition] += (int32_t)hf_sim_split(records, words);
    return error;
}

long producer_offset(struct sim *s, struct producer *p, const char *group, const char *topic, uint32_t partition,
                     int offset)
{
    long error = error_of(p, topics_ask(s, 0, "_txn-add-group %s %s", p->words, group));

    if (error != HF_KAFKA_NONE)
        return error;
    return error_of(p, topics_ask(s, 0, "_txn-offsets %s %" PRId64 " %s '' '' -1 %s %u %d -1 ''", p->words, p->seen,
                                  group, topic, partition, offset));
}

long producer_end(struct sim *s, struct producer *p, bool is_commit)
{
    return error_of(p, topics_ask(s, 0, "_txn-end %s %" PRId64 " %d", p->words, p->seen, is_commit));
}
