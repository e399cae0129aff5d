/* lost_triggers.h: the records of triggers whose table was dropped or renamed, in the catalog of the SQL databases.
 * sql/triggers.c maintains them. They are deleted when their database is dropped or replaced, and are not copied with
 * it. State thread only; changes need HF_LEVEL_TRIGGERS. */
#ifndef HF_STORE_LOST_TRIGGERS_H
#define HF_STORE_LOST_TRIGGERS_H

#include "store/pages.h"

#define HF_TRIGGER_NAME_MAX 120u

struct hf_trigger_name {
    uint64_t id; /* equal for names that SQL treats as equal */
    uint8_t len, bytes[HF_TRIGGER_NAME_MAX];
};

static inline struct hf_slice hf_trigger_name_slice(const struct hf_trigger_name *name)
{
    return hf_slice(name->bytes, name->len);
}

/* The two ids and is_lost identify it in its database. */
struct hf_trigger_record {
    struct hf_trigger_name table, trigger;
    uint64_t revision; /* of its creation */
    bool is_lost;      /* a table of that name exists again */
};

/* Returns false to end the visit. It must not change the store. */
typedef bool (*hf_trigger_cb)(void *data, struct hf_slice database, const struct hf_trigger_record *record);
/* Visits the records of one kind in a database. With NULL, it visits all databases in the order of their names. */
void hf_store_triggers_visit(struct hf_store *s, const struct hf_slice *database, bool is_lost, hf_trigger_cb cb,
                             void *data);
/* Adds a record that is absent, or removes one that is present. */
void hf_store_triggers_put(struct hf_store *s, struct hf_slice database, const struct hf_trigger_record *record,
                           bool adds);

#endif
