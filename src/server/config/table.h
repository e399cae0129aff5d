/* table.h: declarations private to the folder config.
 *
 *   table.c     the table of settings
 *   value.c     validation, assignment and printing of one setting
 *   redis.c     Redis' value formats, and its parameters without effect
 *   foreign.c   alternatives to directives of redis.conf
 *   config.c    the sources at startup: environment, file, command line
 *   processes.c the settings of each node of a machine
 *   file.c      the syntax of the configuration file
 *   password.c  client passwords
 *   secret.c    the secret between nodes
 *   conceal.c   which values are secret, and their removal from the command line
 *   change.c    CONFIG GET and SET, DIR/settings, cluster settings
 *   text.c      --help, the sample file, docs/reference/configuration.md */
#ifndef HF_CONFIG_TABLE_H
#define HF_CONFIG_TABLE_H

#include "config/config.h"

#include <string.h>

/* The types whose syntax is not obvious:
 *   TEXT     any text; not empty if `low` is 1
 *   SECRET   text that never appears in a log or a report
 *   URL      text whose user information and query are secret
 *   WORD     at most `high` letters, digits, '.', '_' and '-'
 *   WORDS    at most `high` comma-separated names of zones
 *   ADDRESS  at most `high` comma-separated host:port
 *   LISTEN   host:port whose host may be * or missing; not empty if `low` is 1
 *   MEMBERS  comma-separated id=host:port
 *   LIMITS   the syntax of client-output-buffer-limit
 *   EVENTS   the letters of notify-keyspace-events
 *   TOPIC    the row of hf_defaults whose index is `low`
 *   THREADS  a number, or "auto" for HF_CONFIG_AUTO */
enum hf_setting_type {
    TEXT,
    SECRET,
    URL,
    WORD,
    WORDS,
    ADDRESS,
    LISTEN,
    MEMBERS,
    LIMITS,
    EVENTS,
    TOPIC,
    CHOICE,
    NUMBER,
    THREADS,
    BYTES,
    MILLIS,
    SECONDS,
    FLAG
};
/* How CONFIG SET may change a setting: not at all (FIXED); for this node (LIVE); for the whole cluster, overriding each
 * node's startup value (CLUSTER); or for the whole cluster, as its only source (REPLICATED). */
enum hf_setting_scope { FIXED, LIVE, CLUSTER, REPLICATED };

struct hf_setting {
    const char *name;
    enum hf_setting_type type;
    size_t offset;
    const char *value;  /* the default, in the syntax of the file */
    uint64_t low, high; /* the range of a number */
    enum hf_setting_scope scope;
    const char *redis;   /* its name in Redis, or NULL */
    const char *choices; /* CHOICE: "a|b|c" */
    const char *section; /* set in the first row of each section */
    const char *help;
};
extern const struct hf_setting hf_settings_table[];
extern const size_t hf_n_settings;

/* A Redis parameter without effect. CONFIG GET and SET accept it for the sake of tools. */
enum hf_redis_form {
    HF_REDIS_TEXT,
    HF_REDIS_NUMBER,
    HF_REDIS_BYTES,
    HF_REDIS_CHOICE,
    HF_REDIS_SAVE /* seconds and changes, in pairs */
};
enum hf_redis_way {
    HF_REDIS_KEPT,      /* stores the value */
    HF_REDIS_IGNORED,   /* accepts valid values, but keeps the one that describes Holdfast */
    HF_REDIS_IMMUTABLE, /* rejected, as in Redis */
    HF_REDIS_PROTECTED, /* rejected, as in Redis without enable-protected-configs */
    HF_REDIS_ALIAS      /* another name for the previous row */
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
/* The buffer size for the complete text of client-output-buffer-limit. */
#define HF_LIMITS_BYTES 256

static inline bool hf_setting_is_text(const struct hf_setting *s)
{
    return s->type <= CHOICE;
}

static inline bool hf_setting_is_clusters(const struct hf_setting *s)
{
    return s->scope >= CLUSTER;
}

/* Earlier releases stored these settings for each node, or ignored them, so such values must not take effect. */
static inline bool hf_setting_is_of_eviction(const struct hf_setting *s)
{
    return s->scope == REPLICATED && (strncmp(s->name, "maxmemory", 9) == 0 || strncmp(s->name, "lfu-", 4) == 0);
}

/* ---- value.c ---- */

/* Finds a setting by its name or its Redis name, ignoring case. Returns NULL if there is none. */
const struct hf_setting *hf_setting_find(const char *name, size_t n);
/* The same at startup, where Kafka's names are accepted too. *unit is that of the name (defaults.h), or else 1. */
const struct hf_setting *hf_setting_find_any(const char *name, size_t n, int64_t *unit);
/* Converts the value of a TOPIC setting from this unit. */
bool hf_setting_convert(const struct hf_setting *s, int64_t unit, const char *value, struct hf_default_text *out,
                        char *err, size_t err_size);
/* Checks the syntax and the range. Sets *number for numeric settings. */
bool hf_setting_check(const struct hf_setting *s, const char *value, uint64_t *number, char *err, size_t err_size);
bool hf_setting_assign(struct hf_config *c, const struct hf_setting *s, const char *value, char *err, size_t err_size);
/* Assigns a value at startup and records its source. */
bool hf_setting_give(struct hf_config *c, const struct hf_setting *s, int64_t unit, const char *value,
                     const char *origin, char *err, size_t err_size);
void hf_setting_print(const struct hf_config *c, const struct hf_setting *s, char *out, size_t cap);
/* Frees the memory of the value. */
void hf_setting_clear(struct hf_config *c, const struct hf_setting *s);
/* Returns the canonical value in new memory, or NULL if the value is invalid. Redis' log levels are mapped to ours, and
 * output limits that the value omits are filled in. */
char *hf_setting_complete(const struct hf_config *c, const struct hf_setting *s, const char *value, char *err,
                          size_t err_size);
/* Appends a value for a message or the file, in double quotes with escapes if necessary. */
void hf_setting_quote(const char *value, struct hf_buf *out);
/* Formats a bound of a range; sizes get a unit. */
void hf_setting_format_limit(char *out, size_t cap, enum hf_setting_type type, uint64_t v);

/* ---- foreign.c ---- */

/* Returns advice for a directive of redis.conf that is not a setting here, or NULL if there is no equivalent. */
const char *hf_redis_advice(const char *name);

/* ---- redis.c ---- */

/* Validates a value for CONFIG SET, and writes it to `out` as CONFIG GET will show it. */
bool hf_redis_check(const struct hf_redis_parameter *p, const char *value, char *out, size_t cap, char *err,
                    size_t err_size);
/* Merges the limits in `value` into `present`, which may be NULL. A plain size is the hard limit for normal clients.
 * Writes all limits to `out` in the format of Redis' CONFIG GET. */
bool hf_limits_merge(const struct hf_setting *s, const char *present, const char *value,
                     struct hf_output_limit kinds[HF_CLIENT_KINDS], char *out, size_t cap, char *err, size_t err_size);

/* Returns Redis' name for one of our log levels. */
const char *hf_redis_level(const char *level);

/* ---- file.c ---- */

/* Applies every line of the file, or reports the errors with their line numbers. */
bool hf_config_load_file(struct hf_config *c, const char *path, char *err, size_t err_size);

/* ---- config.c ---- */

bool hf_config_check_timeouts(uint64_t heartbeat_ms, uint64_t election_timeout_ms, char *err, size_t err_size);
/* Checks the constraints between settings. */
bool hf_config_check_together(const struct hf_config *c, char *err, size_t err_size);

/* ---- secret.c ---- */

/* Reads peer-secret-file and validates the secrets. */
bool hf_config_read_secrets(struct hf_config *c, char *err, size_t err_size);

/* ---- conceal.c ---- */

bool hf_setting_is_secret(const struct hf_setting *s, struct hf_slice value);
/* Overwrites the secret parts of the value with asterisks. */
void hf_setting_conceal(const struct hf_setting *s, char *value);
/* Writes the name of the environment variable of a setting. */
#define HF_VARIABLE_BYTES 80
void hf_setting_variable(const struct hf_setting *s, char out[HF_VARIABLE_BYTES]);
/* Whether that variable stands for a flag (hf_config_move_secrets). */
bool hf_setting_was_flag(const struct hf_setting *s);

/* ---- change.c ---- */

struct hf_config_run *hf_config_run_new(void);
void hf_config_run_free(struct hf_config_run *run);
/* Records the source of a value: "--maxclients", a file or a variable. */
void hf_config_note_origin(struct hf_config *c, const struct hf_setting *s, const char *origin);
/* Records the unit of a value. Returns false if one in a smaller unit was given, which has precedence as in Kafka. */
bool hf_config_note_unit(struct hf_config *c, const struct hf_setting *s, int64_t unit);
/* Records that a value of an eviction setting is ignored. `source` begins the warning. */
void hf_config_note_unset(struct hf_config *c, const struct hf_setting *s, const char *value, const char *source);
/* Returns NULL if the setting has its default. */
const char *hf_config_origin(const struct hf_config *c, const struct hf_setting *s);

#endif
