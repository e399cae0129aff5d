/* admin.h: what the administrative APIs have in common. A request names targets, which are topics or other resources,
 * and its response has one result for each. All these APIs use the same C structures, with schemas of their own. */
#ifndef HF_KAFKA_ADMIN_H
#define HF_KAFKA_ADMIN_H

#include "kafka/api.h"

/* Of one request. Kafka's controller has the same limit on the changes of one request. */
#define ADMIN_TARGETS_MAX 10000u

enum admin_resource { ADMIN_TOPIC = 2, ADMIN_BROKER = 4, ADMIN_GROUP = 32 };
enum admin_source {
    ADMIN_SET_FOR_TOPIC = 1,
    ADMIN_SET_FOR_CLUSTER = 3,
    ADMIN_SET_FOR_BROKER = 4,
    ADMIN_DEFAULT = 5,
    ADMIN_SET_FOR_GROUP = 8
};

struct admin_setting {
    struct hf_slice name, value, help;
    int8_t operation, source, type;
    bool is_read_only, is_default, is_sensitive;
    HF_KAFKA_ARRAY_OF(struct admin_setting) synonyms;
};

struct admin_partition {
    int32_t index;
    int64_t offset;
    int16_t error;
    HF_KAFKA_ARRAY_OF(int32_t) brokers;
};

struct admin_target {
    struct hf_slice name;
    int8_t resource;
    int32_t n_partitions;
    int16_t n_replicas;
    HF_KAFKA_ARRAY_OF(struct admin_partition) partitions;
    HF_KAFKA_ARRAY_OF(struct admin_setting) settings;
    HF_KAFKA_ARRAY_OF(struct hf_slice) keys;
    /* only in results */
    struct hf_kafka_uuid id;
    int16_t error;
    struct hf_slice message;
    bool is_open;      /* its result depends on the command */
    bool is_submitted; /* it is part of a command that changes something */
};

struct admin_message {
    HF_KAFKA_ARRAY_OF(struct admin_target) targets;
    HF_KAFKA_ARRAY_OF(struct hf_slice) names; /* in place of `targets` */
    int32_t timeout_ms, throttle_ms;
    bool only_validates, wants_synonyms, wants_help;
    int16_t n_voters;     /* not on the wire; 0 = not looked up yet */
    uint32_t from, until; /* not on the wire; the targets that the current command has considered */
};

#define ADMIN_SETTING(...)   HF_KAFKA_FIELD(struct admin_setting, __VA_ARGS__)
#define ADMIN_PARTITION(...) HF_KAFKA_FIELD(struct admin_partition, __VA_ARGS__)
#define ADMIN_TARGET(...)    HF_KAFKA_FIELD(struct admin_target, __VA_ARGS__)
#define ADMIN_MESSAGE(...)   HF_KAFKA_FIELD(struct admin_message, __VA_ARGS__)

/* How an API turns its targets into one command. */
struct admin_plan {
    const char *command;    /* internal */
    const char *permission; /* the public command, under whose name the audit log also records it */
    bool only_reads;
    bool can_validate;   /* the command's first argument is only-validate */
    bool allows_repeats; /* of a target */
    /* Optional. May settle a result with admin_refuse, or by clearing is_open. Runs before the check of permissions. */
    void (*check)(struct hf_kafka_call *call, const struct admin_target *wanted, struct admin_target *result);
    /* Appends the target's words. */
    void (*put)(struct hf_kafka_call *call, const struct admin_target *wanted);
    /* Reads its part of the reply. */
    void (*read)(struct hf_kafka_call *call, const struct admin_target *wanted, struct admin_target *result);
    /* For an API with several types of resources: the one that this plan handles, and the plan for another. The plans
     * run one after the other, and a target that has none is refused. */
    enum admin_resource resource;
    const struct admin_plan *next;
};

/* Ends a step, and eventually responds. Only the first plan is copied, and its allows_repeats is valid for all. */
void admin_start(struct hf_kafka_call *call, const struct admin_plan *plan);
/* The `fail` of all these APIs. */
void admin_fail(struct hf_kafka_call *call, int16_t error, struct hf_slice message);
/* Settles a result. The message must outlive the call. */
void admin_refuse(struct admin_target *result, int16_t error, const char *message);
/* A `put` for commands that take only names. */
void admin_put_name(struct hf_kafka_call *call, const struct admin_target *wanted);
/* A `read` for [error, message]; further elements remain in the reply. */
void admin_read_error(struct hf_kafka_call *call, const struct admin_target *wanted, struct admin_target *result);
/* Reads a list of settings as in _topic-settings. */
void admin_read_settings(struct hf_kafka_call *call, struct admin_target *result);

/* admin_broker.c: the resource type BROKER of DescribeConfigs. */
void admin_check_broker(struct hf_kafka_call *call, const struct admin_target *wanted, struct admin_target *result);
/* Adds the read-only settings to the result. */
void admin_describe_broker(struct hf_kafka_call *call, struct admin_target *result);

/* admin_group.c: the `check` and the `put` of IncrementalAlterConfigs and AlterConfigs for the resource type GROUP. */
void admin_check_group(struct hf_kafka_call *call, const struct admin_target *wanted, struct admin_target *result);
void admin_put_group_changes(struct hf_kafka_call *call, const struct admin_target *wanted);
void admin_put_group_replacement(struct hf_kafka_call *call, const struct admin_target *wanted);

#endif
