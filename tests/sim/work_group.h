/* work_group.h: the consumers of the group workload. work_group.c has their lives and the checks, and
 * work_group_modern.c and work_group_classic.c have the two protocols. */
#ifndef HF_SIM_WORK_GROUP_H
#define HF_SIM_WORK_GROUP_H

#include "group/group.h"
#include "sim/kafka.h"
#include "sim/sim.h"

/* The topics are g0, g1 and so on. A set of partitions has a bit for each, at WORK_PARTITIONS * topic + partition. */
#define WORK_TOPICS     4u
#define WORK_PARTITIONS 8u
#define WORK_BITS       (WORK_TOPICS * WORK_PARTITIONS)

#define WORK_SESSION_MS   3000
#define WORK_REBALANCE_MS 2000

/* What a request says about its sender. */
struct identity {
    char member[80], instance[8];
    int64_t epoch; /* or the generation */
    /* A write under this member id has an unknown outcome. If it is applied after later ones, it reports partitions as
     * released that the consumer has received since, which neither protocol can detect. */
    bool may_be_overtaken;
};

struct sim_consumer {
    struct client *client;
    struct identity id;
    bool is_started, is_classic, is_cooperative;
    bool is_member;  /* it has completed a join */
    unsigned topics; /* a bit for each topic that it names */
    unsigned pattern;
    uint32_t owned, assigned;  /* it may still own partitions that are no longer assigned */
    uint64_t since[WORK_BITS]; /* the index of the last reply that assigned the partition */
    int64_t assigned_epoch;    /* of the last reply with an assignment */
    uint64_t confirmed_ms;     /* when it sent the last heartbeat that succeeded */
    uint64_t committed_ms;     /* the same for a commit */
    /* It owned a partition that a later reply gave to another consumer, so it must have been fenced. */
    struct {
        bool is_due, is_classic;
        struct identity id;
        unsigned bit, rival;
    } suspicion;
    /* Its last commit. `lost` is the index at which another consumer has received the partition since, or 0. */
    struct {
        struct identity id;
        unsigned bit;
        uint64_t since, lost;
    } commit;
    /* The next request, if it follows from the last reply. Each word is preceded by its length. */
    struct hf_buf next;
    hf_sim_done_cb *on_next;
    /* the consumer protocol */
    bool is_known; /* the last heartbeat succeeded, so the next may omit what has not changed */
    uint32_t reported;
    const char *assignor;
    /* the classic protocol */
    uint32_t known_partitions, revision;
};

struct hf_sim_group {
    struct sim_consumer consumers[GROUP_CLIENTS];
    const char *name; /* in most seeds with shards, it has a tag */
    unsigned n_ids;
    unsigned classic_percent;
    bool has_short_sessions;
    uint32_t partitions; /* those that are known to exist */
    unsigned growing;    /* 1 + the last bit of a topic that is being created or enlarged, or 0 */
    uint64_t topic_ids[WORK_TOPICS];
    uint64_t granted[WORK_BITS]; /* the highest `since` of any consumer */
    uint64_t changed_ms;         /* the last change of any consumer's partitions */
};

static inline uint32_t work_bits_of(unsigned topic)
{
    return ((1u << WORK_PARTITIONS) - 1) << WORK_PARTITIONS * topic;
}

/* ---- work_group.c */
unsigned work_below(struct sim *s, unsigned n);
/* Returns the number of a topic, or fails the reader. */
unsigned work_topic_of(struct hf_reader *in, struct hf_slice name);
void work_set_member(struct sim_consumer *k, struct hf_slice member);
/* Appends words that are separated by spaces to k->next; '' is an empty one. */
void work_add(struct sim_consumer *k, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
/* Begins k->next with the command, the group, the member and the instance. */
void work_begin(struct sim_consumer *k, const char *command, const struct identity *id, hf_sim_done_cb *done);
/* Every callback starts with this. Returns NULL if the consumer receives no reply. */
struct sim_consumer *work_receive(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply);
void work_complain(struct sim *s, const struct request *r, int64_t error);
/* The consumer begins to use these partitions at once. */
void work_assign_to(struct sim *s, struct sim_consumer *k, uint32_t assigned, uint64_t index);
/* The consumer stops using all others. */
void work_keep(struct sim *s, struct sim_consumer *k, uint32_t kept);

/* ---- work_group_modern.c and work_group_classic.c: these fill k->next */
#define WORK_PATTERNS 4u /* 0 is none */
unsigned work_topics_of_pattern(unsigned pattern);
void work_modern_turn(struct sim *s, struct sim_consumer *k);
void work_modern_leave(struct sim *s, struct sim_consumer *k, hf_sim_done_cb *done);
void work_classic_turn(struct sim *s, struct sim_consumer *k);

#endif
