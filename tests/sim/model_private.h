/* model_private.h: the model's state, shared by model.c (states and reads), model_ops.c (commands), model_key.c (expiry
 * and commands on keys of any type) and the other model_*.c files. */
#ifndef HF_SIM_MODEL_PRIVATE_H
#define HF_SIM_MODEL_PRIVATE_H

#include "base/util.h"
#include "command/point.h"
#include "sim/model.h"

/* One state of a field, valid from an entry on. An expired field remains until an entry removes it. */
struct model_value {
    uint64_t index;
    bool is_there;
    int64_t expires_at_ms;
    char *bytes;
    size_t len;
};

struct model_field {
    uint64_t position;
    char *name;
    size_t len;
    struct model_value *values;
    uint32_t n, cap;
};

/* A hash, from the creation of its first field to the removal of its last. Renaming the key keeps the hash. */
struct model_hash {
    struct model_hash *next;    /* list of all hashes that ever existed */
    struct model_key *key;      /* NULL: deleted */
    struct model_field *fields; /* all that it ever had, in iteration order */
    uint32_t n, cap, n_there;
    int64_t due_ms; /* no existing field expires earlier */
};

/* One state of a key, valid from an entry on. */
struct model_row {
    uint64_t index;
    int type; /* enum hf_type; NONE: absent */
    uint64_t version;
    int64_t expires_at_ms;
    uint64_t lease;
    struct model_hash *hash; /* for type HASH; its fields have their own states */
    char *value;
    size_t len;
};

struct model_key {
    struct model_key *next, *newer;
    char *name;
    size_t len;
    struct model_row *rows;
    uint32_t n, cap;
    bool is_there;  /* not removed yet, but possibly expired */
    bool is_mortal; /* listed as able to expire: it has an expiry, a lease or fields */
};

/* One state of a lease or a session, valid from an entry on. */
struct model_span {
    uint64_t index;
    int64_t ttl_ms, expires_at_ms;
    bool is_ended;
    bool is_held;        /* only the common log ends it */
    uint64_t lowest_seq; /* sessions only, like the next field */
    uint32_t n_results;
};

struct model_result {
    struct model_result *next;
    uint64_t seq, hash[2];
    struct hf_buf reply;
};

/* The result kept for a blocking command (_wait). */
struct model_taken {
    struct model_taken *next;
    uint64_t session, seq;
    struct hf_buf reply;
};

struct model_thing {
    struct model_thing *next; /* in ascending order of ids */
    uint64_t id;
    struct model_span *spans;
    uint32_t n, cap;
    struct model_result *results; /* a session's current results */
    bool is_removed;              /* the lease has ended and its last key is removed */
};

struct model_entry {
    int64_t log_time_ms; /* after the entry */
    int64_t offset_ms;   /* wall clock minus log time at the entry */
    uint64_t sum[2];     /* of its bytes, type and term */
    uint32_t n;
    struct hf_model_command *commands;
};

#define MODEL_BUCKETS 4096u

struct hf_model {
    uint64_t first, index; /* the model has entries first..index */
    struct model_entry *entries;
    size_t cap;
    struct model_key *keys[MODEL_BUCKETS], *newest_key;
    struct model_thing *leases, *last_lease, *sessions, *last_session;
    struct model_taken *taken;
    struct hf_buf functions; /* each version of the workload's function: u64 index, u8 1 if read-only */
    struct model_key **mortals;
    size_t n_mortals, mortals_cap;
    struct model_hash *hashes;
    uint32_t level;
    uint64_t redis_8_index; /* of the entry that raised it to HF_LEVEL_REDIS_8; 0 = none */
    uint64_t key_seed;      /* determines the iteration order of hash fields */
    struct hf_model_command *by_sum[MODEL_BUCKETS];
    bool is_sharded;
    uint32_t shard;
    struct hf_buf absences;      /* in shard 0, for each change of the absent shards: u64 revision, u64 their bits */
    struct hf_model *origin;     /* that of shard 0, or NULL in that shard */
    uint64_t position, followed; /* in the common log, and the index of shard 0 that made its last change */
    struct hf_point point;       /* the last restore point; `index` is set only by the common log */
    void (*on_position)(void *data, struct hf_model *m, uint32_t position);
    void *position_data;
    /* the running command */
    uint64_t term;
    int64_t now_ms, offset_ms;
    struct hf_prng prng; /* yields the same numbers as on every node */
    uint64_t revision, given_revision;
    const char *problem;
};

/* Return a key in the newest state or in an earlier one; NULL if it is absent or expired. */
const struct model_row *hf_model_row(struct hf_model *m, struct hf_slice key);
const struct model_row *hf_model_row_at(struct hf_model *m, struct hf_slice key, uint64_t index);
/* Returns when a live key expires, by its own expiry or its lease's; 0 = never. */
int64_t hf_model_end_of(struct hf_model *m, const struct model_row *r, uint64_t index);
/* Returns the state of a lease or session at that index; NULL if it is not alive. */
const struct model_span *hf_model_span_at(struct hf_model *m, const struct model_thing *t, uint64_t index);
struct model_thing *hf_model_thing(struct model_thing *first, uint64_t id);
int64_t hf_model_log_time_at(const struct hf_model *m, uint64_t index);
/* Changes made by the entry being applied. put copies the value; type NONE deletes the key. */
void hf_model_put(struct hf_model *m, struct hf_slice key, const struct model_row *row, struct hf_slice value);
/* Removes an expired key. */
void hf_model_bury(struct model_key *k);
/* Returns the modifiable state of a lease or session. */
struct model_span *hf_model_change(struct hf_model *m, struct model_thing *t);
struct model_thing *hf_model_add(struct hf_model *m, struct model_thing **first, struct model_thing **last);

/* model_ops.c: runs a logged command or a nested one. */
void hf_model_run(struct hf_model *m, uint16_t op, struct hf_slice payload, struct hf_reply *out);
bool hf_model_is_other_type(const struct model_row *r, int type, struct hf_reply *out);
/* Replaces the key's value by a string; with `keeps`, its expiry is preserved. */
void hf_model_put_string(struct hf_model *m, struct hf_slice key, struct hf_slice value, bool keeps,
                         int64_t expires_at_ms);

/* model_key.c: returns false for other commands. */
bool hf_model_run_key(struct hf_model *m, uint16_t op, struct hf_reader *in, struct hf_reply *out);
bool hf_model_remove(struct hf_model *m, struct hf_slice key);
bool hf_model_may_expire(unsigned flags, int64_t old, int64_t expires_at_ms);
/* The first step of each entry: removes up to 20 expired keys, ended leases and expired fields. */
void hf_model_expire(struct hf_model *m);

/* model_wait.c: returns false for other commands. */
bool hf_model_run_wait(struct hf_model *m, uint16_t op, struct hf_reader *in, struct hf_reply *out);
void hf_model_free_taken(struct hf_model *m);

/* model_hash.c: returns false for other commands. */
bool hf_model_run_hash(struct hf_model *m, uint16_t op, struct hf_reader *in, struct hf_reply *out);
/* OBJECT ENCODING. Returns false if the row is not a hash. */
bool hf_model_read_encoding(const struct model_row *r, uint64_t index, struct hf_reply *out);
bool hf_model_read_hash(struct hf_model *m, uint64_t index, const struct hf_args *args, struct hf_reply *out);
/* Returns a new hash with the live fields of `from`, for a key that is put later; NULL if there are none. */
struct model_hash *hf_model_copy_fields(struct hf_model *m, const struct model_hash *from);
/* Finds the first field to expire, by (time, position), and returns its time; INT64_MAX if none expires. */
int64_t hf_model_first_due(struct model_hash *h, uint32_t *field);
/* Removing the last field deletes the key. */
void hf_model_remove_field(struct hf_model *m, struct model_hash *h, uint32_t field);
void hf_model_free_hashes(struct hf_model *m);
/* Returns the sort position of a field or set member. */
uint64_t hf_model_position(const struct hf_model *m, struct hf_slice name);

/* model_items.c: returns false for other commands. */
bool hf_model_run_items(struct hf_model *m, uint16_t op, struct hf_reader *in, struct hf_reply *out);
bool hf_model_read_items(struct hf_model *m, uint64_t index, const struct hf_args *args, struct hf_reply *out);

/* model_stream.c and model_group.c: returns false for other commands. */
bool hf_model_run_stream(struct hf_model *m, uint16_t op, struct hf_reader *in, struct hf_reply *out);
bool hf_model_read_stream(struct hf_model *m, uint64_t index, const struct hf_args *args, struct hf_reply *out);

/* model_script.c: returns false for other commands. */
bool hf_model_run_script(struct hf_model *m, uint16_t op, struct hf_reader *in, struct hf_reply *out);
bool hf_model_read_function(struct hf_model *m, uint64_t index, const struct hf_args *args, struct hf_reply *out);

/* Copies the function that shard 0 had at this index. */
void hf_model_follow_function(struct hf_model *m, uint64_t index);

/* model_common.c: returns false for other commands. */
bool hf_model_run_common(struct hf_model *m, uint16_t op, struct hf_reader *in);
/* Reports whether this shard may not have received the lease or session yet. */
bool hf_model_awaits(const struct hf_model *m, uint64_t id);

/* Placeholder for a remaining time to live in a reply. */
#define MODEL_SOME_TIME INT64_MIN

#endif
