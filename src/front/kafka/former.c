/* former.c: remembers the voters of all shards, so that one that is removed remains a broker for as long as one that
 * has failed. A coordinator must not disappear from the metadata before librdkafka has found the next. */
#include "kafka/internal.h"

#include "base/mem.h"

static struct hf_kafka_voter *find_or_add(struct hf_list *voters, uint64_t id)
{
    struct hf_kafka_voter *added;

    HF_LIST_EACH (struct hf_kafka_voter, v, voters, in_shard)
        if (v->member.id == id)
            return v;
    added = hf_calloc(1, sizeof *added);
    hf_list_append(voters, &added->in_shard);
    return added;
}

static void forget_expired(struct hf_list *voters, uint64_t now_ms)
{
    HF_LIST_EACH_SAFE (struct hf_kafka_voter, v, voters, in_shard) {
        if (v->until_ms <= now_ms) {
            hf_list_remove(voters, &v->in_shard);
            hf_free(v);
        }
    }
}

void hf_kafka_voters_note(struct hf_kafka *kafka, enum hf_kafka_listener listener,
                          const struct hf_kafka_members *members)
{
    struct hf_list *voters = &kafka->ports[listener].voters[members->shard];
    uint64_t now_ms = kafka->common.env->boot_ms(kafka->common.env);

    HF_LIST_EACH (struct hf_kafka_voter, v, voters, in_shard) {
        v->is_removed = true;
        for (uint32_t i = 0; i < members->n; i++)
            v->is_removed &= members->at[i].id != v->member.id;
        if (v->until_ms == UINT64_MAX)
            v->until_ms = now_ms + HF_VIEW_RECENT_MS;
    }
    for (const struct hf_kafka_member *m = members->at; m < members->at + members->n; m++) {
        if (m->is_voter && m->is_connected && *m->address) {
            struct hf_kafka_voter *v = find_or_add(voters, m->id);

            v->member = *m;
            v->until_ms = UINT64_MAX;
        }
    }
    forget_expired(voters, now_ms);
}

void hf_kafka_voters_free(struct hf_kafka *kafka)
{
    for (unsigned listener = 0; listener < HF_KAFKA_LISTENERS; listener++)
        for (uint32_t shard = 0; shard < HF_SHARDS_MAX; shard++)
            forget_expired(&kafka->ports[listener].voters[shard], UINT64_MAX);
}
