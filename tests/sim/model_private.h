/* model_private.h: the model's state, shared by model.c (states and reads), model_ops.c (commands), model_key.c (those
 * on keys of any type, and what expires), model_hash.c, model_items.c and model_stream.c. */
#ifndef HF_SIM_MODEL_PRIVATE_H
#define HF_SIM_MODEL_PRIVATE_H

#include "base/util.h"
#include "sim/model.h"

/* One state of a field, from an entry on. One that has expired is there until an entry removes it. */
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

/* A hash from its first field to its last one, whatever the name of its key is meanwhile. */
struct model_hash {
    struct model_hash *next;    /* of all that ever were */
    struct model_key *key;      /* NULL: it is gone */
    struct model_field *fields; /* that it ever had, in the order in which it is walked */
    uint32_t n, cap, n_there;
    int64_t due_ms; /* no field that is there expires earlier */
};

/* One state of a key, from an entry on. */
struct model_row {
    uint64_t index;
    int type; /* enum hf_type; NONE: absent */
    uint64_t version;
    int64_t expires_at_ms;
    uint64_t lease;
    struct model_hash *hash; /* of type HASH; its fields have states of their own */
    char *value;
    size_t len;
};

struct model_key {
    struct model_key *next, *newer;
    char *name;
    size_t len;
    struct model_row *rows;
    uint32_t n, cap;
    bool is_there;  /* maybe dead, and not removed yet */
    bool is_mortal; /* listed as such: it has an expiry, a lease or fields */
};

/* One state of a lease or a session, from an entry on. */
struct model_span {
    uint64_t index;
    int64_t ttl_ms, expires_at_ms;
    bool is_ended;
    uint64_t lowest_seq; /* of a session, as the next one */
    uint32_t n_results;
};

struct model_result {
    struct model_result *next;
    uint64_t seq, hash[2];
    struct hf_buf reply;
};

/* For a command that waits (_wait). */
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
    struct model_result *results; /* of a session, now */
    bool is_removed;              /* a lease that has ended, with its last key */
};

struct model_entry {
    int64_t log_time_ms; /* after it */
    int64_t offset_ms;   /* then: wall clock less log time */
    uint64_t sum[2];     /* of its bytes, type and term */
    uint32_t n;
    struct hf_model_command *commands;
};

#define MODEL_BUCKETS 4096u

struct hf_model {
    uint64_t first, index; /* entries first..index are there */
    struct model_entry *entries;
    size_t cap;
    struct model_key *keys[MODEL_BUCKETS], *newest_key;
    struct model_thing *leases, *last_lease, *sessions, *last_session;
    struct model_taken *taken;
    struct hf_buf functions; /* each state of the one that clients call: u64 index, u8 1 if it only reads */
    struct model_key **mortals;
    size_t n_mortals, mortals_cap;
    struct model_hash *hashes;
    uint32_t level;
    uint64_t key_seed; /* decides in which order the fields of a hash are walked */
    struct hf_model_command *by_sum[MODEL_BUCKETS];
    /* the command that runs */
    int64_t now_ms, offset_ms;
    struct hf_prng prng; /* what it draws, it draws on every node */
    uint64_t revision, given_revision;
    const char *problem;
};

/* A key as of the newest state, or as of an earlier one; NULL when it is absent or dead. */
const struct model_row *hf_model_row(struct hf_model *m, struct hf_slice key);
const struct model_row *hf_model_row_at(struct hf_model *m, struct hf_slice key, uint64_t index);
/* When a live key dies, by its own expiry or its lease's; 0 = never. */
int64_t hf_model_end_of(struct hf_model *m, const struct model_row *r, uint64_t index);
/* The state of a lease or session then; NULL when there is none alive. */
const struct model_span *hf_model_span_at(struct hf_model *m, const struct model_thing *t, uint64_t index);
struct model_thing *hf_model_thing(struct model_thing *first, uint64_t id);
int64_t hf_model_log_time_at(const struct hf_model *m, uint64_t index);
/* Changes, by the entry that is being applied. put: the value is copied; type NONE deletes. */
void hf_model_put(struct hf_model *m, struct hf_slice key, const struct model_row *row, struct hf_slice value);
/* What is dead leaves its place. */
void hf_model_bury(struct model_key *k);
/* The state to change of a lease or session. */
struct model_span *hf_model_change(struct hf_model *m, struct model_thing *t);
struct model_thing *hf_model_add(struct hf_model *m, struct model_thing **first, struct model_thing **last);

/* model_ops.c: one command of the log, or one inside another. */
void hf_model_run(struct hf_model *m, uint16_t op, struct hf_slice payload, struct hf_reply *out);
bool hf_model_is_other_type(const struct model_row *r, int type, struct hf_reply *out);
/* A string in the place of what is there, with its end of life when keeps. */
void hf_model_put_string(struct hf_model *m, struct hf_slice key, struct hf_slice value, bool keeps,
                         int64_t expires_at_ms);

/* model_key.c: false when it is another command. */
bool hf_model_run_key(struct hf_model *m, uint16_t op, struct hf_reader *in, struct hf_reply *out);
bool hf_model_remove(struct hf_model *m, struct hf_slice key);
bool hf_model_may_expire(unsigned flags, int64_t old, int64_t expires_at_ms);
/* What each entry does first: it removes up to 20 of the keys, ended leases and fields whose time is over. */
void hf_model_expire(struct hf_model *m);

/* model_wait.c: false when it is another command. */
bool hf_model_run_wait(struct hf_model *m, uint16_t op, struct hf_reader *in, struct hf_reply *out);
void hf_model_free_taken(struct hf_model *m);

/* model_hash.c: false when it is another command. */
bool hf_model_run_hash(struct hf_model *m, uint16_t op, struct hf_reader *in, struct hf_reply *out);
/* OBJECT ENCODING. False: this is no hash. */
bool hf_model_read_encoding(const struct model_row *r, uint64_t index, struct hf_reply *out);
bool hf_model_read_hash(struct hf_model *m, uint64_t index, const struct hf_args *args, struct hf_reply *out);
/* Another hash, for a key that is yet to be put, with the live fields of this one. NULL: there are none. */
struct model_hash *hf_model_copy_fields(struct hf_model *m, const struct model_hash *from);
/* Which field expires first, in the order (time, position), and when; INT64_MAX: none does. */
int64_t hf_model_first_due(struct model_hash *h, uint32_t *field);
/* The key goes with its last field. */
void hf_model_remove_field(struct hf_model *m, struct model_hash *h, uint32_t field);
void hf_model_free_hashes(struct hf_model *m);
/* Where a field, or a member of a set, stands among the others. */
uint64_t hf_model_position(const struct hf_model *m, struct hf_slice name);

/* model_items.c: false when it is another command. */
bool hf_model_run_items(struct hf_model *m, uint16_t op, struct hf_reader *in, struct hf_reply *out);
bool hf_model_read_items(struct hf_model *m, uint64_t index, const struct hf_args *args, struct hf_reply *out);

/* model_stream.c, with model_group.c: false when it is another command. */
bool hf_model_run_stream(struct hf_model *m, uint16_t op, struct hf_reader *in, struct hf_reply *out);
bool hf_model_read_stream(struct hf_model *m, uint64_t index, const struct hf_args *args, struct hf_reply *out);

/* model_script.c: false when it is another command. */
bool hf_model_run_script(struct hf_model *m, uint16_t op, struct hf_reader *in, struct hf_reply *out);
bool hf_model_read_function(struct hf_model *m, uint64_t index, const struct hf_args *args, struct hf_reply *out);

/* In answers: what is left of a time to live. */
#define MODEL_SOME_TIME INT64_MIN

#endif
