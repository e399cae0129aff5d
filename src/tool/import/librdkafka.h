/* librdkafka.h: librdkafka, which is loaded on demand so that no other subcommand depends on it. Release 2.0 has all of
 * these functions. */
#ifndef HF_IMPORT_LIBRDKAFKA_H
#define HF_IMPORT_LIBRDKAFKA_H

#include <librdkafka/rdkafka.h>
#include <stdbool.h>

// clang-format off
#define LIBRDKAFKA_FUNCTIONS(F)                                                                                        \
    F(conf_new) F(conf_destroy) F(conf_set) F(conf_set_opaque) F(conf_set_log_cb) F(conf_set_error_cb)                 \
    F(new) F(destroy) F(opaque) F(poll) F(err2str) F(last_error) F(error_code) F(mem_free) F(clusterid)                \
    F(metadata) F(metadata_destroy) F(offsets_for_times) F(version) F(version_str) F(conf) F(conf_get)                 \
    F(topic_partition_list_new) F(topic_partition_list_add) F(topic_partition_list_destroy)                            \
    F(topic_new) F(topic_destroy) F(consume_start_queue) F(consume_stop) F(consume_queue)                              \
    F(message_destroy) F(message_errstr) F(message_timestamp) F(message_headers) F(header_get_all)                     \
    F(queue_new) F(queue_destroy) F(queue_poll) F(event_destroy) F(event_error)                                        \
    F(AdminOptions_new) F(AdminOptions_destroy) F(AdminOptions_set_request_timeout)                                    \
    F(AdminOptions_set_require_stable_offsets) F(AdminOptions_set_broker)                                              \
    F(DescribeConfigs) F(event_DescribeConfigs_result) F(DescribeConfigs_result_resources)                             \
    F(ConfigResource_new) F(ConfigResource_destroy_array) F(ConfigResource_error) F(ConfigResource_name)               \
    F(ConfigResource_configs) F(ConfigEntry_name) F(ConfigEntry_value) F(ConfigEntry_source)                           \
    F(ListConsumerGroups) F(event_ListConsumerGroups_result) F(ListConsumerGroups_result_valid)                        \
    F(ListConsumerGroups_result_errors) F(ConsumerGroupListing_group_id) F(ConsumerGroupListing_state)                 \
    F(list_groups) F(group_list_destroy)                                                                               \
    F(ListConsumerGroupOffsets) F(ListConsumerGroupOffsets_new) F(ListConsumerGroupOffsets_destroy)                    \
    F(event_ListConsumerGroupOffsets_result) F(ListConsumerGroupOffsets_result_groups) F(group_result_partitions)
// clang-format on

/* The members are the functions without their prefix rd_kafka_. */
struct librdkafka {
#define LIBRDKAFKA_MEMBER(name) __typeof__(rd_kafka_##name) *(name);
    LIBRDKAFKA_FUNCTIONS(LIBRDKAFKA_MEMBER)
};

extern struct librdkafka rdk;

/* Fills `rdk`; the library stays loaded. Prints an error and returns false on failure. */
bool librdkafka_load(void);

#endif
