/* defaults.h: the cluster settings that Kafka has as settings of a broker, most of which are defaults for new topics.
 * CONFIG SET, the sources at startup and Kafka's calls all validate them here. Apply does too, so the table is part of
 * the replicated semantics. Any thread. */
#ifndef HF_DEFAULTS_DEFAULTS_H
#define HF_DEFAULTS_DEFAULTS_H

#include "base/buf.h"

/* The prefixes of their names in the state. A value that was set at run time overrides the one with which a leader was
 * started. */
#define HF_DEFAULT_SET     "config."
#define HF_DEFAULT_STARTUP "startup."

enum hf_default_id {
    HF_DEFAULT_AUTO_CREATE,
    HF_DEFAULT_PARTITIONS,
    HF_DEFAULT_OFFSETS_RETENTION,
    HF_DEFAULT_TRANSACTION_TIMEOUT,
    HF_DEFAULT_CLEANUP,
    HF_DEFAULT_RETENTION_MS,
    HF_DEFAULT_RETENTION_BYTES,
    HF_DEFAULT_SEGMENT_MS,
    HF_DEFAULT_SEGMENT_BYTES,
    HF_DEFAULT_BATCH_BYTES,
    HF_DEFAULT_TIMESTAMP_TYPE,
    HF_DEFAULT_TIMESTAMP_BEFORE,
    HF_DEFAULT_TIMESTAMP_AFTER,
    HF_DEFAULT_DIRTY_RATIO,
    HF_DEFAULT_COMPACTION_LAG_MIN,
    HF_DEFAULT_COMPACTION_LAG_MAX,
    HF_DEFAULT_TOMBSTONE_MS,
    HF_DEFAULT_LOCAL_RETENTION_MS,
    HF_DEFAULT_LOCAL_RETENTION_BYTES,
    HF_DEFAULT_GROUP_SESSION_MS,
    HF_DEFAULT_GROUP_INTERVAL_MS,
    HF_DEFAULTS
};

enum hf_default_type { HF_DEFAULT_FLAG, HF_DEFAULT_NUMBER, HF_DEFAULT_BYTES, HF_DEFAULT_RATIO, HF_DEFAULT_CHOICE };

/* One of Kafka's names. Its values count in this multiple of the setting's unit. */
struct hf_default_alias {
    const char *name;
    int64_t unit;
};
#define HF_DEFAULT_ALIASES 3

struct hf_default {
    const char *name;
    const char *setting; /* the setting of a topic whose default it is, or NULL */
    enum hf_default_type type;
    const char *value; /* if it is not set */
    int64_t min, max;
    const char *choices;                                 /* "a|b" */
    struct hf_default_alias aliases[HF_DEFAULT_ALIASES]; /* by rising unit, which is their precedence in Kafka */
};
extern const struct hf_default hf_defaults[HF_DEFAULTS];

/* Finds a setting by any of its names, ignoring case, and gets the unit of that name. Returns NULL if there is none. */
const struct hf_default *hf_default_find(struct hf_slice name, int64_t *unit);

struct hf_default_text {
    char text[32];
};
/* Converts a value in this unit to the form that is stored. Returns false with a reason if it is invalid. */
bool hf_default_parse(const struct hf_default *d, int64_t unit, struct hf_slice value, struct hf_default_text *out,
                      char *err, size_t err_size);
/* Converts a stored value to the form of an alias. Returns false if it had to be rounded up. */
bool hf_default_format(const struct hf_default *d, int64_t unit, const char *stored, struct hf_default_text *out);

#endif
