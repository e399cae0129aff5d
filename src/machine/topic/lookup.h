/* lookup.h: topics by their ids, which rise in the order of creation. HF_DATABASE_BROKER must be selected. */
#ifndef HF_TOPIC_LOOKUP_H
#define HF_TOPIC_LOOKUP_H

#include "base/notices.h"
#include "store/items.h"
#include "topic/topic.h"

struct hf_topic_names {
    uint8_t uuid[HF_TOPIC_UUID_BYTES];
    uint8_t name[HF_TOPIC_NAME_MAX];
    size_t name_len;
};
/* Returns false if the topic has been deleted. */
bool hf_topic_names_of(struct hf_store *s, uint64_t id, struct hf_topic_names *out);

/* Calls cb, which must not call the store, with the name of each topic whose id is greater. Returns the last id that a
 * topic has received. */
uint64_t hf_topics_after(struct hf_store *s, uint64_t id, hf_store_item_cb cb, void *data);

/* Changes when a topic is created, grows or is deleted. */
struct hf_topics_version {
    uint8_t bytes[16];
};
struct hf_topics_version hf_topics_version(struct hf_store *s);

/* Visits the topics of the entered realm that refuse records from HF_LEVEL_REDIS_8 on. It selects the database. */
void hf_topic_visit_unwritable(struct hf_store *s, hf_notice_cb *cb, void *data);

#endif
