/* topic.h: declarations shared by topic.c, topic_check.c and topic_ends.c. */
#ifndef HF_IMPORT_TOPIC_H
#define HF_IMPORT_TOPIC_H

#include "import/internal.h"

struct import_topic {
    struct import *im;
    const struct import_source *source;
    struct hf_slice groups;        /* of import_list_groups */
    struct hf_slice from, to;      /* its names in the source and in the cluster */
    const redisReply *description; /* in the source */
};

/* Runs HF.TOPIC CREATE for a closed copy, or with a `mode`, HF.TOPIC REPLACE. The result is as for import_call. */
redisReply *import_define_topic(const struct import_topic *t, const char *mode, struct hf_slice ends);

/* Returns the reply to HF.TOPIC REPLACE CHECK. NULL: the cluster or the user lacks it, or the import has ended. */
redisReply *import_try_replace(const struct import_topic *t);

/* `ends` has a u64 for each partition. Raises them above every offset that a closed topic with this reply to
 * HF.TOPIC OFFSETS can have issued. may_be_old: the cluster may be below HF_LEVEL_GAPS. */
void import_raise_ends(const struct import_topic *t, const redisReply *offsets, bool may_be_old, struct hf_buf *ends);
/* R453: without HF.TOPIC REPLACE, a key has the ends until the copy has reached them. Saving none deletes it. */
bool import_load_ends(struct import *im, struct hf_slice topic, struct hf_buf *ends);
bool import_save_ends(struct import *im, struct hf_slice topic, struct hf_slice ends);

/* Both report each reason for returning false with import_fail. */
/* Returns false if the source is only one shard, and lacks a partition. */
bool import_has_partitions(const struct import_topic *t);
/* Returns false if a group could not receive its offsets in the topic. */
bool import_check_groups(const struct import_topic *t);

/* R451: for --existing replace, finds what would make the import of its remaining topics and groups fail. Returns false
 * if the import must not begin. */
bool import_check_replacements(struct import *im, const struct import_source *s);

#endif
