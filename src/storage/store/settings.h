/* settings.h: the small tables that are loaded together and kept in memory: settings, scripts and users, and
 * subscriber counts. Private to src/storage. */
#ifndef HF_STORE_SETTINGS_H
#define HF_STORE_SETTINGS_H

#include "base/table.h"
#include "disk/file.h"
#include "store/store.h"
#include "store/subscribers.h"

#define STORE_SETTING_SEED 0x73657474696e6773ull
#define STORE_SCRIPT_SEED  0x73637269707473ull

/* Table `settings`, all of it, in byte order of the names. Summand of the digest: XXH3-128 with seed
 * STORE_SETTING_SEED of (u32 length of the name, name, value). */
struct setting {
    struct hf_slice name, value; /* one block, which name.ptr owns */
    uint64_t digest[2];
};

#define STORE_USER_LETTER 'u' /* begins the names of users, and no others */
struct script_room {
    uint32_t n;
    uint64_t bytes; /* names and texts */
};

/* Scripts and users; see scripts.c. Summand of the digest: as of a setting, with seed STORE_SCRIPT_SEED. */
struct script;
struct scripts {
    struct script **at; /* in byte order of the names */
    uint32_t n, cap;
    struct script_room room, users_room; /* what is taken, by scripts and by users */
    struct hf_buf removed;               /* names, since the last freezing */
    bool is_changed;                     /* likewise */
};

/* See subscribers.c. */
struct subscriber_row;
struct subscribers {
    struct hf_table table;
    struct subscriber_row *first[HF_SUBSCRIBER_KINDS];
};

struct settings {
    struct setting *at;
    unsigned n;
    uint64_t digest[2]; /* sum of the summands, those of scripts and subscribers included */
    bool is_changed;    /* since the last freezing */
    struct scripts scripts;
    struct subscribers subscribers;
};

/* The keys of one place. Number 0 has what is left of the sums over all. */
struct database {
    uint64_t keys, expiring, digest[2];
    bool is_changed; /* since the last freezing */
};

/* Where the keys of each database are; see databases.c. */
struct places {
    uint8_t of[HF_DATABASES_MAX];
    uint16_t emptying; /* bits by number */
};

/* All of the table; none when a file of the first release has no such table. */
int settings_load(const struct refusal *r, struct settings *out);
void settings_free(struct settings *t);
/* The feature level: setting "level" (decimal), 1 when it is absent. */
int settings_level(const struct refusal *r, const struct settings *t, uint32_t *out);

/* "" when there is none. */
struct hf_slice settings_find(const struct settings *t, struct hf_slice name);
void settings_freeze(struct hf_store *s);
void settings_put(struct hf_store *s, struct hf_slice name, struct hf_slice value);

/* scripts.c: the rest of the settings. */
int scripts_load(const struct refusal *r, struct settings *out);
void scripts_free(struct scripts *t);
void scripts_freeze(struct hf_store *s);

/* subscribers.c: loaded and freed with the settings. */
int subscribers_load(const struct refusal *r, struct settings *out);
void subscribers_free(struct subscribers *t);

/* databases.c */
/* False when the setting is not one that a release writes. */
bool places_read(const struct settings *t, struct places *out);

#endif
