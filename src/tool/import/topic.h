/* topic.h: declarations shared by topic.c and topic_check.c. */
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

/* Both report each reason for returning false with import_fail. */
/* Returns false if the source is only one shard, and lacks a partition. */
bool import_has_partitions(const struct import_topic *t);
/* Returns false if a group could not receive its offsets in the topic. */
bool import_check_groups(const struct import_topic *t);

/* R451: for --existing replace, finds what would make the import of its remaining topics and groups fail. Returns false
 * if the import must not begin. */
bool import_check_replacements(struct import *im, const struct import_source *s);

#endif
