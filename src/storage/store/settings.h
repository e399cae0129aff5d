/* settings.h: the small tables that are loaded together and kept in memory: settings, scripts and users, and
 * subscriber counts. Private to src/storage. */
#ifndef HF_STORE_SETTINGS_H
#define HF_STORE_SETTINGS_H

#include "base/list.h"
#include "base/table.h"
#include "disk/page.h"
#include "store/store.h"
#include "store/subscribers.h"

#define STORE_SETTING_SEED 0x73657474696e6773ull
#define STORE_SCRIPT_SEED  0x73637269707473ull

/* One row of table `settings`. Its term of the digest is XXH3-128 with the seed STORE_SETTING_SEED of (u32 length of
 * the name, name, value). */
struct setting {
    struct hf_slice name, value; /* one allocation, owned by name.ptr */
    uint64_t digest[2];
};

#define STORE_USER_LETTER 'u' /* the prefix of users' names, and of no others */
struct script_room {
    uint32_t n;
    uint64_t bytes; /* names and texts */
};

/* Scripts and users; see scripts.c. Their terms of the digest are like those of settings, with STORE_SCRIPT_SEED. */
struct scripts {
    struct script_block **blocks; /* in byte order of the names */
    uint32_t n_blocks;
    struct script_room room, users_room, tenants_room;
    struct hf_buf removed;  /* names deleted since the last freeze */
    struct hf_list changed; /* scripts changed since then */
};

/* See subscribers.c. */
struct subscribers {
    struct hf_table table;
    struct hf_list rows[HF_SUBSCRIBER_KINDS]; /* of the root; newest first */
    struct hf_table realms;                   /* such lists of the other realms */
};

struct settings {
    struct setting *at;
    unsigned n;
    uint64_t
        name_bits; /* of all names that `at` has ever had. Each request asks for several settings that are not set */
    uint64_t digest[2]; /* sum of the terms, including scripts, subscribers and the head of the SQL pages */
    bool is_changed;    /* since the last freeze */
    struct scripts scripts;
    struct subscribers subscribers;
    struct page_head page_head; /* see pages.c */
    bool has_page_head;         /* the database had its row when it was loaded */
    bool is_page_head_changed;  /* since the last freeze */
};

/* See size.c. */
struct place_size {
    uint64_t bytes;
    uint64_t unmeasured; /* the first scan position that `bytes` does not cover; 0 = it covers all */
    bool is_changed;     /* since it was last frozen */
};

/* The sums over the keys in one place. Those of place 0 are the remainder of the totals, except for its size. */
struct database {
    uint64_t keys, expiring, digest[2];
    bool is_changed; /* since the last freeze */
    struct place_size size;
};

/* The place of each database's keys; see databases.c. */
struct places {
    uint8_t of[HF_DATABASES_MAX];
    uint16_t emptying; /* one bit per database number */
};

/* Loads all three tables. A file of release 0.1.0 may lack them, and then has no settings. */
int settings_load(const struct refusal *r, struct settings *out);
void settings_free(struct settings *t);
/* Reads the feature level: the decimal setting "level", or 1 if it is absent. */
int settings_level(const struct refusal *r, const struct settings *t, uint32_t *out);

/* Returns "" if the setting is absent. */
struct hf_slice settings_find(const struct settings *t, struct hf_slice name);
void settings_freeze(struct hf_store *s);
void settings_put(struct hf_store *s, struct hf_slice name, struct hf_slice value);

/* scripts.c: loaded, freed and frozen with the settings. */
int scripts_load(const struct refusal *r, struct settings *out);
void scripts_free(struct scripts *t);
void scripts_freeze(struct hf_store *s);
/* As hf_store_script_*, but always for the root. The visit begins at `from`, which must have the prefix. */
bool scripts_put(struct hf_store *s, struct hf_slice name, struct hf_slice text);
bool scripts_delete(struct hf_store *s, struct hf_slice name);
bool scripts_get(struct hf_store *s, struct hf_slice name, struct hf_slice *text);
void scripts_visit(struct hf_store *s, struct hf_slice prefix, struct hf_slice from,
                   bool (*cb)(void *data, struct hf_slice name, struct hf_slice text), void *data);

/* subscribers.c: loaded and freed with the settings. */
int subscribers_load(const struct refusal *r, struct settings *out);
void subscribers_free(struct subscribers *t);

/* databases.c */
/* Returns false if the setting is invalid. */
bool places_read(const struct settings *t, struct places *out);

#endif
