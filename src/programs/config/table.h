/* table.h: what the files of the configuration share, and nobody else sees.
 *
 *   table.c  the table of settings
 *   value.c  one setting and its value
 *   redis.c  the forms that values have in Redis, and its parameters that mean nothing here
 *   config.c        the sources at start: environment, file, command line
 *   file.c   the file: encoding, lines, quotes
 *   password.c  which passwords are taken
 *   secret.c    the secret between nodes
 *   change.c    while the node runs: CONFIG GET and SET, DIR/settings, the settings of the cluster
 *   text.c   --help, the sample file, docs/reference/configuration.md */
#ifndef HF_CONFIG_TABLE_H
#define HF_CONFIG_TABLE_H

#include "config/config.h"

/* TEXT: `low` 1: not empty. SECRET: text that is in no log and no report. WORD: letters, digits, '.', '_', '-', at most
 * `high` of them. ADDRESS: host:port, at most `high` with commas between. LISTEN: one where the host may be * or
 * missing; `low` 1: not empty. MEMBERS: id=host:port with commas between. LIMITS: client-output-buffer-limit's.
 * EVENTS: letters of notify-keyspace-events. */
enum hf_setting_type {
    TEXT,
    SECRET,
    WORD,
    ADDRESS,
    LISTEN,
    MEMBERS,
    LIMITS,
    EVENTS,
    CHOICE,
    NUMBER,
    BYTES,
    MILLIS,
    SECONDS,
    FLAG
};
/* Whether CONFIG SET may change it: not; for this node; for the whole cluster, also in place of what each node was
 * started with (CLUSTER), or in no other way (REPLICATED). */
enum hf_setting_scope { FIXED, LIVE, CLUSTER, REPLICATED };

struct hf_setting {
    const char *name;
    enum hf_setting_type type;
    size_t offset;
    const char *value;  /* default, as one would write it */
    uint64_t low, high; /* numbers */
    enum hf_setting_scope scope;
    const char *redis;   /* the name Redis has for it, or NULL */
    const char *choices; /* CHOICE: "a|b|c" */
    const char *section; /* first setting of a section names it */
    const char *help;
};
extern const struct hf_setting hf_settings_table[];
extern const size_t hf_n_settings;

/* A parameter of Redis that means nothing here: CONFIG GET and SET know it for the sake of tools. */
enum hf_redis_form {
    HF_REDIS_TEXT,
    HF_REDIS_NUMBER,
    HF_REDIS_BYTES,
    HF_REDIS_CHOICE,
    HF_REDIS_SAVE /* seconds and changes, in pairs */
};
enum hf_redis_way {
    HF_REDIS_KEPT,      /* has the value that it was set to */
    HF_REDIS_IGNORED,   /* takes right values, and stays what it is: that is the truth */
    HF_REDIS_IMMUTABLE, /* refused, as Redis does */
    HF_REDIS_PROTECTED, /* refused, in Redis unless enable-protected-configs says otherwise */
    HF_REDIS_ALIAS      /* another name of the row before */
};
struct hf_redis_parameter {
    const char *name, *value;
    enum hf_redis_form form;
    int64_t low, high;
    const char *choices;
    enum hf_redis_way way;
};
extern const struct hf_redis_parameter hf_redis_parameters[];
extern const size_t hf_n_redis_parameters;

#define HF_CONFIG_ADDRESS_MAX 255
/* Room for all limits of client-output-buffer-limit as text. */
#define HF_LIMITS_BYTES 256

static inline bool hf_setting_is_text(const struct hf_setting *s)
{
    return s->type <= CHOICE;
}

static inline bool hf_setting_is_clusters(const struct hf_setting *s)
{
    return s->scope >= CLUSTER;
}

/* ---- value.c ---- */

/* By our name or Redis', whatever the case; NULL = none. */
const struct hf_setting *hf_setting_find(const char *name, size_t n);
/* Parse and range-check; *number is set for numbers. */
bool hf_setting_check(const struct hf_setting *s, const char *value, uint64_t *number, char *err, size_t err_size);
bool hf_setting_assign(struct hf_config *c, const struct hf_setting *s, const char *value, char *err, size_t err_size);
/* The same at the start, from a source that is remembered. */
bool hf_setting_give(struct hf_config *c, const struct hf_setting *s, const char *value, const char *origin, char *err,
                     size_t err_size);
void hf_setting_print(const struct hf_config *c, const struct hf_setting *s, char *out, size_t cap);
/* Give its memory back. */
void hf_setting_clear(struct hf_config *c, const struct hf_setting *s);
/* The value as this setting keeps it: Redis' words for levels become ours, limits that were not named stay. In new
 * memory; NULL when the value is wrong. */
char *hf_setting_complete(const struct hf_config *c, const struct hf_setting *s, const char *value, char *err,
                          size_t err_size);
/* A value for people and for the file: as it is, or in double quotes with escapes. */
void hf_setting_quote(const char *value, struct hf_buf *out);
/* A bound as one would write it: sizes with their unit. */
void hf_setting_format_limit(char *out, size_t cap, enum hf_setting_type type, uint64_t v);

/* ---- foreign.c ---- */

/* What to do about this directive of redis.conf, which is no setting here; NULL = there is no equivalent. */
const char *hf_redis_advice(const char *name);

/* ---- redis.c ---- */

/* May CONFIG SET give it this value? out: the value as CONFIG GET shows it then. */
bool hf_redis_check(const struct hf_redis_parameter *p, const char *value, char *out, size_t cap, char *err,
                    size_t err_size);
/* Puts the limits that `value` names, or the hard one of normal clients when it is a plain size, over the present ones
 * (NULL = none yet); out: all of them, in the form of Redis' CONFIG GET. */
bool hf_limits_merge(const struct hf_setting *s, const char *present, const char *value,
                     struct hf_output_limit kinds[HF_CLIENT_KINDS], char *out, size_t cap, char *err, size_t err_size);

/* Classes of events as Redis writes them; false: there is another letter. cap: HF_EVENTS_BYTES at least. */
#define HF_EVENTS_BYTES 16
bool hf_events_read(const char *value, char *out, size_t cap);
/* Redis' word for one of our levels. */
const char *hf_redis_level(const char *level);

/* ---- file.c ---- */

/* Every line of it takes effect, or an error is told with its place. */
bool hf_config_load_file(struct hf_config *c, const char *path, char *err, size_t err_size);

/* ---- config.c ---- */

bool hf_config_check_timeouts(uint64_t heartbeat_ms, uint64_t election_timeout_ms, char *err, size_t err_size);
/* What the settings must be together. */
bool hf_config_check_together(const struct hf_config *c, char *err, size_t err_size);

/* ---- secret.c ---- */

/* What belongs to peer-secret: reads its file, and checks it. */
bool hf_config_read_secrets(struct hf_config *c, char *err, size_t err_size);

/* ---- change.c ---- */

struct hf_config_run *hf_config_run_new(void);
void hf_config_run_free(struct hf_config_run *run);
/* Where a value came from: "--maxclients", a file, a variable. */
void hf_config_note_origin(struct hf_config *c, const struct hf_setting *s, const char *origin);
/* NULL: the default holds. */
const char *hf_config_origin(const struct hf_config *c, const struct hf_setting *s);

#endif
