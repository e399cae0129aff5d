/* realm_state.h: the store's state for realms, and the functions that its other files call. Private to this folder. */
#ifndef HF_STORE_REALM_STATE_H
#define HF_STORE_REALM_STATE_H

#include "base/table.h"
#include "store/meter.h"
#include "store/realm_format.h"

struct cached_head {
    struct realm_head now; /* id 0 = unused */
    unsigned lists;        /* realm_head_lists of the row */
    bool is_changed;       /* it may differ from the row */
};

/* A key that enters or leaves its directory, or a realm that enters or leaves a list. */
struct queued_change {
    uint64_t realm;
    uint64_t n_keys; /* realm_head_keys at that time */
    uint32_t number; /* of the keyspace or list */
    uint32_t tag;
    bool is_list, is_new;
};

struct realms {
    uint64_t entered;
    uint8_t prefix[REALM_PREFIX_BYTES]; /* of the selected database; its first byte is 0 in the root */
    bool is_used;                       /* a head has been loaded since the store was opened */
    bool is_undoing;
    unsigned current; /* the head of the entered realm, or in the root that of the last one */
    struct cached_head heads[2];
    struct hf_buf pending; /* struct queued_change */
    struct hf_buf keys[2]; /* see store_key */
    struct hf_buf encoded;
    struct hf_table scripts; /* borrowed texts, all of one realm */
    uint64_t scripts_realm;
    bool is_watched;
    struct hf_table changed; /* bare links whose hash is an id; see realm_changes.h */
};

static inline const struct realm_head *realms_head(const struct realms *t)
{
    return &t->heads[t->current].now;
}

struct work_count {
    uint64_t steps;   /* all that were counted */
    uint64_t charged; /* the part that hf_store_work omits */
    uint64_t end;     /* the value of `steps` that exceeds the meter; 0 = none */
};

/* Between aside_begin and aside_end, the functions on keys use the given keyspace. They count no work or memory and
 * do not pause, so it does not matter when they run. */
struct aside {
    uint8_t prefix[REALM_PREFIX_BYTES];
    unsigned selected;
    struct work_count work;
    struct hf_meter meter;
    struct hf_pauses *pauses;
};
struct aside aside_begin(struct hf_store *s, uint64_t realm, uint32_t keyspace);
void aside_end(struct hf_store *s, const struct aside *before);

/* ---- realms.c ------------------------------------------------------------------------------------ */

/* Replaces *to with the key of a name in the selected database. */
struct hf_slice realms_key(const struct realms *t, struct hf_buf *to, struct hf_slice name);
/* Returns the head of any realm, which is valid until the next head is needed. Cells may move, but rows do not. */
struct cached_head *realms_load(struct hf_store *s, uint64_t id);
/* Returns the head of the entered realm, marked as changed. */
struct realm_head *realms_change(struct hf_store *s);
/* A row of the entered realm enters (sign 1) or leaves (sign -1) the state. */
void realms_count(struct hf_store *s, const struct row *r, uint64_t sign);
/* Such a row is created or deleted. */
void realms_note_key(struct hf_store *s, struct hf_slice key, bool is_new);
/* Whether the stored key is in a database of the entered realm or root. If so, removes any prefix. */
bool realms_show_key(const struct hf_store *s, unsigned place, struct hf_slice *key);
/* Brings the rows of heads, directories and lists up to date. Rows may move or be evicted. */
void realms_write_back(struct hf_store *s);
/* After an undo: discards what is not written back. */
void realms_undone(struct hf_store *s);
/* Frees borrowed data and large buffers. */
void realms_rest(struct realms *t);
void realms_free(struct realms *t);

/* ---- realm_directory.c --------------------------------------------------------------------------- */

/* Call between aside_begin and aside_end. */
void directory_change(struct hf_store *s, const struct queued_change *c);
/* Gets the type, the version and the expiry column of a key. It must not call the store. */
typedef bool (*directory_cb)(void *data, uint64_t position, struct hf_slice name, const struct hf_row *row);
/* Visits the keys of a keyspace of the entered realm with from <= scan position < to, even expired ones. If cb returns
 * false, the range ends after that key's tag and position. Returns the end of the range. The order of keys with one tag
 * differs between nodes. */
uint64_t directory_visit(struct hf_store *s, uint32_t keyspace, uint64_t from, uint64_t to, directory_cb cb,
                         void *data);

/* ---- realm_keyspaces.c; all in the entered realm ------------------------------------------------- */

/* Appends the names in a database, as slices and in no particular order. */
void keyspace_list(struct hf_store *s, unsigned database, struct hf_buf *names);
/* Flushes the databases from `first` to before `end`. */
void keyspaces_flush(struct hf_store *s, unsigned first, unsigned end);
void keyspaces_swap(struct hf_store *s, unsigned a, unsigned b);

/* ---- realm_scripts.c: hf_store_script_* in the entered realm ------------------------------------- */

bool realm_script_put(struct hf_store *s, struct hf_slice name, struct hf_slice text);
bool realm_script_delete(struct hf_store *s, struct hf_slice name);
bool realm_script_get(struct hf_store *s, struct hf_slice name, struct hf_slice *text);
void realm_script_visit(struct hf_store *s, struct hf_slice prefix,
                        bool (*cb)(void *data, struct hf_slice name, struct hf_slice text), void *data);
void realm_scripts_forget(struct realms *t);

#endif
