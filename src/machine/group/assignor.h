/* assignor.h: the assignors of Kafka's consumer group protocol, which choose an owner for each partition.
 *
 * The result depends only on the arguments and is replicated, so it must not change within a feature level. Time and
 * memory grow with the number of partitions plus the total length of the subscriptions. A subscription that equals that
 * of the preceding member costs little. */
#ifndef HF_GROUP_ASSIGNOR_H
#define HF_GROUP_ASSIGNOR_H

#include "base/buf.h"

/* These numbers are stored. */
enum group_assignor {
    /* Balances the number of partitions per member, and moves few partitions. With equal subscriptions, the numbers
     * differ by at most one, and no such assignment moves fewer. Otherwise, no partition could go to a subscriber that
     * has at least two fewer than its owner, unless a very large group exhausts the limit on the work. */
    GROUP_ASSIGNOR_UNIFORM = 0,
    /* Divides each topic into consecutive ranges, in the order of its subscribers. Topics with the same subscribers and
     * the same number of partitions are divided alike. The previous owners are ignored. */
    GROUP_ASSIGNOR_RANGE = 1,
};

#define GROUP_NO_OWNER UINT32_MAX

struct group_assignor_topic {
    uint32_t n_partitions;
    /* For each partition, an index into the members, or GROUP_NO_OWNER. On entry, it is the previous target, which need
     * not be a subscriber any more. On return, only topics without subscribers have GROUP_NO_OWNER. */
    uint32_t *owners;
};

struct group_assignor_member {
    /* Static members are ordered by instance id and precede the others, which are ordered by member id. A static member
     * thus keeps its ranges under a new member id, and the order of the array has no effect on the result. */
    struct hf_slice id, instance;
    const uint32_t *topics; /* indexes into the topics, without duplicates; members may share an array */
    uint32_t n_topics;
};

/* Returns false if no assignor has this name. */
bool group_assignor_find(struct hf_slice name, enum group_assignor *assignor);
const char *group_assignor_name(enum group_assignor assignor);

/* Rewrites the owners. The order of the topics affects the result, so it must be the same on every node. */
void group_assign(enum group_assignor assignor, const struct group_assignor_topic *topics, uint32_t n_topics,
                  const struct group_assignor_member *members, uint32_t n_members);

#endif
