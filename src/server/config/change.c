/* change.c: settings at run time: CONFIG GET and CONFIG SET, the file DIR/settings that stores the changes for this
 * node, and the cluster's settings that override the startup values. See config.h. */
#include "base/address.h"
#include "base/assert.h"
#include "base/event_letters.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/util.h"
#include "config/conceal.h"
#include "config/table.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define VALUE_MAX      1024u
#define FILE_BYTES_MAX (1u << 20)
#define FILE_FIRST     "holdfast-settings "
#define FILE_VERSION   1

/* By place in the tables; NULL = none. */
struct hf_config_run {
    char **origin;              /* where the value at the start came from */
    char **kept;                /* set at run time for this node: in the file */
    char **own;                 /* of a setting that the cluster's replaced: what it was before */
    char **unset;               /* the warning about a value that is ignored (hf_config_note_unset) */
    char **inert;               /* values of Redis' parameters without effect */
    bool *is_inert_kept;        /* set at run time: in the file */
    int64_t units[HF_DEFAULTS]; /* of the values at the start; 0 = none */
};

/* The row that has the value: aliases stand behind it. */
static size_t row_of(size_t i)
{
    while (hf_redis_parameters[i].way == HF_REDIS_ALIAS)
        i--;
    return i;
}

struct hf_config_run *hf_config_run_new(void)
{
    struct hf_config_run *run = hf_calloc(1, sizeof *run);

    run->origin = hf_calloc(hf_n_settings, sizeof *run->origin);
    run->kept = hf_calloc(hf_n_settings, sizeof *run->kept);
    run->own = hf_calloc(hf_n_settings, sizeof *run->own);
    run->unset = hf_calloc(hf_n_settings, sizeof *run->unset);
    run->inert = hf_calloc(hf_n_redis_parameters, sizeof *run->inert);
    run->is_inert_kept = hf_calloc(hf_n_redis_parameters, sizeof *run->is_inert_kept);
    for (size_t i = 0; i < hf_n_redis_parameters; i++)
        run->inert[i] = hf_strdup(hf_redis_parameters[row_of(i)].value);
    return run;
}

void hf_config_run_free(struct hf_config_run *run)
{
    if (!run)
        return;
    for (size_t i = 0; i < hf_n_settings; i++) {
        hf_free(run->origin[i]);
        hf_free(run->kept[i]);
        hf_free(run->own[i]);
        hf_free(run->unset[i]);
    }
    for (size_t i = 0; i < hf_n_redis_parameters; i++)
        hf_free(run->inert[i]);
    hf_free(run->origin);
    hf_free(run->kept);
    hf_free(run->own);
    hf_free(run->unset);
    hf_free(run->inert);
    hf_free(run->is_inert_kept);
    hf_free(run);
}

static size_t place_of(const struct hf_setting *s)
{
    return (size_t)(s - hf_settings_table);
}

static void replace_text(char **at, const char *text)
{
    hf_free(*at);
    *at = text ? hf_strdup(text) : NULL;
}

void hf_config_note_origin(struct hf_config *c, const struct hf_setting *s, const char *origin)
{
    replace_text(&c->run->origin[place_of(s)], origin);
}

const char *hf_config_origin(const struct hf_config *c, const struct hf_setting *s)
{
    return c->run->origin[place_of(s)];
}

bool hf_config_note_unit(struct hf_config *c, const struct hf_setting *s, int64_t unit)
{
    int64_t *given = &c->run->units[s->low];

    if (*given != 0 && *given < unit)
        return false;
    *given = unit;
    return true;
}

const char *hf_config_startup_value(const struct hf_config *c, const struct hf_default *d)
{
    size_t place = place_of(hf_setting_find(d->name, strlen(d->name)));

    if (c->run->origin[place] == NULL)
        return NULL;
    return c->run->own[place] != NULL ? c->run->own[place] : c->topic_defaults[d - hf_defaults];
}

void hf_config_note_unset(struct hf_config *c, const struct hf_setting *s, const char *value, const char *source)
{
    char **warning = &c->run->unset[place_of(s)];

    if (hf_slice_is(hf_slice_str(value), s->value))
        return;
    hf_free(*warning);
    *warning = hf_asprintf("%s has no effect; set it again with CONFIG SET", source);
}

const char *hf_config_unset_warning(const struct hf_config *c)
{
    for (size_t i = 0; i < hf_n_settings; i++)
        if (c->run->unset[i] && !c->run->own[i])
            return c->run->unset[i];
    return "";
}

bool hf_config_is_default(const struct hf_config *c, const char *name)
{
    size_t place = place_of(hf_setting_find(name, strlen(name)));

    return c->run->origin[place] == NULL && c->run->kept[place] == NULL;
}

static const struct hf_setting *find_setting(struct hf_slice name)
{
    return hf_setting_find((const char *)name.ptr, name.len);
}

static int find_inert(struct hf_slice name)
{
    for (size_t i = 0; i < hf_n_redis_parameters; i++)
        if (hf_slice_is(name, hf_redis_parameters[i].name))
            return (int)row_of(i);
    return -1;
}

/* ---- CONFIG GET --------------------------------------------------------------------------------------- */

/* The two halves of --listen, under the names that Redis has for them. */
static void get_address(const struct hf_config *c, struct hf_slice pattern,
                        void (*cb)(void *arg, const char *name, const char *value), void *arg)
{
    struct hf_slice name = hf_address_host(c->listen);
    char *host = hf_asprintf("%.*s", (int)name.len, name.ptr), port[16];

    snprintf(port, sizeof port, "%d", *c->listen ? hf_address_port(c->listen) : 0);
    if (hf_glob_match(pattern, hf_slice_str("bind"), true))
        cb(arg, "bind", host);
    if (hf_glob_match(pattern, hf_slice_str("port"), true))
        cb(arg, "port", port);
    hf_free(host);
}

/* Under a name that Redis has too: its words for levels, a whole path. */
static void get_redis_form(const struct hf_setting *s, char *value, size_t cap)
{
    char here[2048], *path;

    if (s->redis && strcmp(s->redis, "loglevel") == 0) {
        snprintf(value, cap, "%s", hf_redis_level(value));
    } else if (strcmp(s->name, "dir") == 0 && *value != '/' && getcwd(here, sizeof here)) {
        path = hf_asprintf("%s/%s", here, strncmp(value, "./", 2) == 0 ? value + 2 : value);
        snprintf(value, cap, "%s", path);
        hf_free(path);
    }
}

/* A value that was given at startup has no effect until a leader has recorded it for the cluster. */
static const char *default_in_effect(const struct hf_config *c, const struct hf_default *d)
{
    size_t place = place_of(hf_setting_find(d->name, strlen(d->name)));

    return c->run->own[place] != NULL ? c->topic_defaults[d - hf_defaults] : d->value;
}

/* A pattern must have a dot to match these names, so that * does not list a value in three units. */
static void get_kafka_names(const struct hf_config *c, struct hf_slice pattern,
                            void (*cb)(void *arg, const char *name, const char *value), void *arg)
{
    if (pattern.len == 0 || memchr(pattern.ptr, '.', pattern.len) == NULL)
        return;
    for (unsigned i = 0; i < HF_DEFAULTS; i++) {
        for (unsigned k = 0; k < HF_DEFAULT_ALIASES; k++) {
            const struct hf_default_alias *alias = &hf_defaults[i].aliases[k];
            struct hf_default_text value;

            if (alias->name == NULL || !hf_glob_match(pattern, hf_slice_str(alias->name), true))
                continue;
            (void)hf_default_format(&hf_defaults[i], alias->unit, default_in_effect(c, &hf_defaults[i]), &value);
            cb(arg, alias->name, value.text);
        }
    }
}

void hf_config_get(const struct hf_config *c, struct hf_slice pattern,
                   void (*cb)(void *arg, const char *name, const char *value), void *arg)
{
    char value[4096];

    for (size_t i = 0; i < hf_n_settings; i++) {
        const struct hf_setting *s = &hf_settings_table[i];

        if (!hf_glob_match(pattern, hf_slice_str(s->name), true) &&
            (!s->redis || !hf_glob_match(pattern, hf_slice_str(s->redis), true)))
            continue;
        if (s->type == SECRET && s->scope == FIXED) /* between nodes: no client needs it */
            continue;
        if (s->type == TOPIC)
            snprintf(value, sizeof value, "%s", default_in_effect(c, &hf_defaults[s->low]));
        else
            hf_setting_print(c, s, value, sizeof value);
        if (s->type == URL)
            hf_setting_conceal(s, value);
        if (s->redis == NULL || strcmp(s->redis, s->name) == 0)
            get_redis_form(s, value, sizeof value);
        if (hf_glob_match(pattern, hf_slice_str(s->name), true))
            cb(arg, s->name, value);
        if (s->redis && strcmp(s->redis, s->name) != 0 && hf_glob_match(pattern, hf_slice_str(s->redis), true)) {
            get_redis_form(s, value, sizeof value);
            cb(arg, s->redis, value);
        }
    }
    get_address(c, pattern, cb, arg);
    get_kafka_names(c, pattern, cb, arg);
    for (size_t i = 0; i < hf_n_redis_parameters; i++)
        if (hf_glob_match(pattern, hf_slice_str(hf_redis_parameters[i].name), true))
            cb(arg, hf_redis_parameters[i].name, c->run->inert[row_of(i)]);
}

enum hf_secrecy hf_config_secrecy(struct hf_slice name, struct hf_slice value)
{
    const struct hf_setting *s = find_setting(name);

    if (s)
        return hf_setting_is_secret(s, value) ? HF_SECRET_VALUE : HF_SECRET_NONE;
    return find_inert(name) >= 0 ? HF_SECRET_NONE : HF_SECRET_BOTH;
}

/* ---- CONFIG SET --------------------------------------------------------------------------------------- */

/* One name and value of CONFIG SET, looked up and checked. */
struct change {
    const struct hf_setting *setting; /* or NULL and */
    int inert;                        /* the index of a Redis parameter without effect */
    const char *name;
    uint64_t number;
    char value[VALUE_MAX + 1];
};

static bool read_change(struct change *out, struct hf_slice name, struct hf_slice value, char *err, size_t err_size)
{
    const struct hf_setting *s = find_setting(name);
    bool is_address = hf_slice_is(name, "bind") || hf_slice_is(name, "port");
    char why[256] = "", text[VALUE_MAX + 1];

    out->setting = s;
    out->inert = s ? -1 : find_inert(name);
    out->number = 0;
    if (!s && out->inert < 0 && !is_address) {
        snprintf(err, err_size, "Unknown option or number of arguments for CONFIG SET - '%.*s'",
                 (int)(name.len < 80 ? name.len : 80), (const char *)name.ptr);
        return false;
    }
    out->name = s ? s->name : is_address ? "listen" : hf_redis_parameters[out->inert].name;
    if (value.len > VALUE_MAX || (value.len > 0 && memchr(value.ptr, 0, value.len)))
        snprintf(why, sizeof why, "the value is too long or contains a zero byte");
    else if (is_address || (s && s->scope == FIXED))
        snprintf(why, sizeof why, "can't set immutable config");
    if (!*why) {
        snprintf(text, sizeof text, "%.*s", (int)value.len, value.len ? (const char *)value.ptr : "");
        memcpy(out->value, text, sizeof text);
        if (s ? hf_setting_check(s, text, &out->number, why, sizeof why)
              : hf_redis_check(&hf_redis_parameters[out->inert], text, out->value, sizeof out->value, why, sizeof why))
            return true;
    }
    snprintf(err, err_size, "CONFIG SET failed (possibly related to argument '%s') - %s", out->name, why);
    return false;
}

static uint64_t number_after(const struct change *changes, uint32_t n, const char *name, uint64_t present)
{
    for (uint32_t i = 0; i < n; i++)
        if (changes[i].setting && strcmp(changes[i].setting->name, name) == 0)
            return changes[i].number;
    return present;
}

/* What the changes do together: no name twice, and timeouts that fit each other. */
static bool check_changes(const struct hf_config *c, const struct change *changes, uint32_t n, char *err,
                          size_t err_size)
{
    char why[160];

    for (uint32_t i = 0; i < n; i++) {
        for (uint32_t k = 0; k < i; k++) {
            if (changes[i].name == changes[k].name) {
                snprintf(err, err_size, "CONFIG SET failed (possibly related to argument '%s') - duplicate parameter",
                         changes[i].name);
                return false;
            }
        }
    }
    if (hf_config_check_timeouts(number_after(changes, n, "heartbeat", c->heartbeat_ms),
                                 number_after(changes, n, "election-timeout", c->election_timeout_ms), why, sizeof why))
        return true;
    snprintf(err, err_size, "CONFIG SET failed - %s", why);
    return false;
}

bool hf_config_check(const struct hf_config *c, const struct hf_slice *names, const struct hf_slice *values, uint32_t n,
                     bool *is_cluster, char *err, size_t err_size)
{
    struct change *changes;
    bool ok = true;

    /* Twice the same name is refused, so more pairs than names cannot be right; this bounds the memory. */
    if (n > hf_n_settings + hf_n_redis_parameters) {
        snprintf(err, err_size, "CONFIG SET failed - too many parameters");
        return false;
    }
    changes = hf_calloc((size_t)n + 1, sizeof *changes);
    for (uint32_t i = 0; i < n && ok; i++) {
        ok = read_change(&changes[i], names[i], values[i], err, err_size);
        is_cluster[i] = ok && changes[i].setting && hf_setting_is_clusters(changes[i].setting);
    }
    ok = ok && check_changes(c, changes, n, err, err_size);
    hf_free(changes);
    return ok;
}

/* ---- the file ----------------------------------------------------------------------------------------- */

static void put_line(struct hf_buf *out, const char *name, const char *value)
{
    hf_buf_printf(out, "%s ", name);
    for (; *value; value++) {
        if (*value == '\n')
            hf_buf_put(out, "\\n", 2);
        else if (*value == '\\')
            hf_buf_put(out, "\\\\", 2);
        else
            hf_buf_put_u8(out, (uint8_t)*value);
    }
    hf_buf_put_u8(out, '\n');
}

/* In place; false when a backslash stands before something else. */
static bool unescape(char *value)
{
    char *to = value;

    for (const char *from = value; *from; from++) {
        if (*from == '\\') {
            from++;
            if (*from != 'n' && *from != '\\')
                return false;
            *to++ = *from == 'n' ? '\n' : '\\';
        } else {
            *to++ = *from;
        }
    }
    *to = 0;
    return true;
}

/* What the file will say of this setting; NULL = nothing. *fresh: to be freed. */
static const char *kept_with(const struct hf_config *c, size_t i, const struct change *changes, uint32_t n,
                             char **fresh, char *err, size_t err_size)
{
    for (uint32_t k = 0; k < n; k++)
        if (changes[k].setting == &hf_settings_table[i])
            return *fresh = hf_setting_complete(c, changes[k].setting, changes[k].value, err, err_size);
    return c->run->kept[i];
}

static const char *inert_with(const struct hf_config *c, size_t i, const struct change *changes, uint32_t n)
{
    if (hf_redis_parameters[i].way == HF_REDIS_IGNORED)
        return NULL;
    for (uint32_t k = 0; k < n; k++)
        if (!changes[k].setting && (size_t)changes[k].inert == i)
            return changes[k].value;
    return c->run->is_inert_kept[i] ? c->run->inert[i] : NULL;
}

static struct change *read_changes(const struct hf_slice *names, const struct hf_slice *values, uint32_t n, char *err,
                                   size_t err_size)
{
    struct change *changes = hf_calloc((size_t)n + 1, sizeof *changes);

    for (uint32_t i = 0; i < n; i++) {
        if (!read_change(&changes[i], names[i], values[i], err, err_size)) {
            hf_free(changes);
            return NULL;
        }
    }
    return changes;
}

bool hf_config_settings_with(const struct hf_config *c, const struct hf_slice *names, const struct hf_slice *values,
                             uint32_t n, struct hf_buf *out, char *err, size_t err_size)
{
    struct change *changes = read_changes(names, values, n, err, err_size);

    if (!changes)
        return false;
    *err = 0;
    hf_buf_printf(out, FILE_FIRST "%d\n", FILE_VERSION);
    for (size_t i = 0; i < hf_n_settings; i++) {
        char *fresh = NULL;
        const char *value = kept_with(c, i, changes, n, &fresh, err, err_size);

        if (value)
            put_line(out, hf_settings_table[i].name, value);
        hf_free(fresh);
    }
    for (size_t i = 0; i < hf_n_redis_parameters; i++) {
        const char *value = inert_with(c, i, changes, n);

        if (value)
            put_line(out, hf_redis_parameters[i].name, value);
    }
    hf_free(changes);
    return *err == 0;
}

int hf_config_write_settings(struct hf_fs *fs, const char *dir, struct hf_slice text)
{
    char *path = hf_asprintf("%s/settings", dir);
    int rc = hf_fs_write_small(fs, path, text.ptr, text.len);

    hf_free(path);
    return rc;
}

static int read_line(struct hf_config *c, char *line, char *why, size_t why_size)
{
    char *value = strchr(line, ' ');
    const struct hf_setting *s;
    char before[VALUE_MAX + 1];
    const char *origin;
    int inert;

    if (!value || !unescape(value + 1)) {
        snprintf(why, why_size, "a line does not have the form `name value`");
        return HF_E_CORRUPT;
    }
    *value++ = 0;
    s = find_setting(hf_slice_str(line));
    inert = s ? -1 : find_inert(hf_slice_str(line));
    if (inert >= 0 && hf_redis_parameters[inert].way == HF_REDIS_IGNORED)
        return 0;
    if (inert >= 0) {
        replace_text(&c->run->inert[inert], value);
        c->run->is_inert_kept[inert] = true;
        return 0;
    }
    if (s && hf_setting_is_of_eviction(s)) { /* it stays in the file, so that the warning survives a restart */
        snprintf(before, sizeof before, "the stored %s", s->name);
        hf_config_note_unset(c, s, value, before);
        replace_text(&c->run->kept[place_of(s)], value);
        return 0;
    }
    /* notify-keyspace-events belongs to the cluster now, and was a node's own in version 0.1. */
    if (!s || (s->scope != LIVE && s->type != EVENTS)) {
        HF_LOG_WARN("config", "ignoring a setting that was changed at run time and is unknown to this release",
                    "name=%.64s", line);
        return 0;
    }
    hf_setting_print(c, s, before, sizeof before);
    if (!hf_setting_assign(c, s, value, why, why_size))
        return HF_E_INVALID;
    replace_text(&c->run->kept[place_of(s)], value);
    origin = hf_config_origin(c, s);
    if (origin && strcmp(before, value) != 0 && !hf_setting_is_secret(s, hf_slice_str(before)) &&
        !hf_setting_is_secret(s, hf_slice_str(value)))
        HF_LOG_INFO("config", "a setting that was changed at run time overrides the configured value",
                    "name=%s set_at_run_time=\"%s\" given_by=%s given=\"%s\"", s->name, value, origin, before);
    else if (origin && strcmp(before, value) != 0)
        HF_LOG_INFO("config", "a setting that was changed at run time overrides the configured value",
                    "name=%s given_by=%s", s->name, origin);
    hf_config_note_origin(c, s, "CONFIG SET, kept in DIR/settings");
    return 0;
}

/* The cluster's settings are not known yet. */
static void log_unset(const struct hf_config *c)
{
    for (size_t i = 0; i < hf_n_settings; i++)
        if (c->run->unset[i])
            HF_LOG_WARN("config", "eviction settings take effect only when they are set for the whole cluster",
                        "problem=\"%s if you have not done so\"", c->run->unset[i]);
}

int hf_config_load_settings(struct hf_config *c, struct hf_fs *fs, char *err, size_t err_size)
{
    char *path = hf_asprintf("%s/settings", c->dir);
    char *line, *save = NULL, why[256] = "";
    uint8_t *data = NULL;
    size_t n = 0;
    int64_t version = 0;
    int rc = hf_fs_read_small(fs, path, FILE_BYTES_MAX, &data, &n);

    replace_text(&c->given_requirepass, c->requirepass);
    if (rc == HF_E_NOENT) {
        log_unset(c);
        hf_free(path);
        return 0;
    }
    if (rc < 0)
        snprintf(why, sizeof why, "%s", rc == HF_E_CORRUPT ? "its checksum is wrong" : hf_strerror(rc));
    if (rc == 0) {
        line = strtok_r((char *)data, "\n", &save);
        if (!line || strncmp(line, FILE_FIRST, strlen(FILE_FIRST)) != 0 ||
            !hf_parse_int64(hf_slice_str(line + strlen(FILE_FIRST)), &version)) {
            rc = HF_E_CORRUPT;
            snprintf(why, sizeof why, "its header is invalid");
        } else if (version != FILE_VERSION) {
            rc = HF_E_VERSION;
            snprintf(why, sizeof why, "it has format %" PRId64 ", written by another release", version);
        }
        while (rc == 0 && (line = strtok_r(NULL, "\n", &save)) != NULL)
            rc = read_line(c, line, why, sizeof why);
    }
    if (rc == 0 && !hf_config_check_together(c, why, sizeof why))
        rc = HF_E_INVALID;
    if (rc < 0)
        snprintf(err, err_size,
                 "%s, which stores this node's CONFIG SET changes, cannot be used: %s. Delete it to start with the "
                 "configuration file and the command line, and then repeat the changes with CONFIG SET",
                 path, why);
    log_unset(c);
    hf_free(data);
    hf_free(path);
    return rc;
}

/* ---- taking effect ------------------------------------------------------------------------------------ */

static void set_one(struct hf_config *c, const struct change *change)
{
    struct hf_config_run *run = c->run;
    char err[256];

    if (change->setting) {
        char **kept = &run->kept[place_of(change->setting)];
        char *value = hf_setting_complete(c, change->setting, change->value, err, sizeof err);

        HF_ASSERT(value != NULL); /* it stands in the file already */
        hf_free(*kept);
        *kept = value;
        if (!hf_setting_assign(c, change->setting, value, err, sizeof err))
            hf_fatal("cannot apply a validated setting: %s", err);
    } else if (hf_redis_parameters[change->inert].way != HF_REDIS_IGNORED) {
        replace_text(&run->inert[change->inert], change->value);
        run->is_inert_kept[change->inert] = true;
    }
}

void hf_config_set_local(struct hf_config *c, const struct hf_slice *names, const struct hf_slice *values, uint32_t n)
{
    char err[512];
    struct change *changes = read_changes(names, values, n, err, sizeof err);

    HF_ASSERT(changes != NULL);
    for (uint32_t i = 0; i < n; i++)
        set_one(c, &changes[i]);
    hf_free(changes);
}

bool hf_config_retire_password(struct hf_config *c, bool forgets)
{
    char **kept = &c->run->kept[place_of(find_setting(hf_slice_str("requirepass")))];

    *c->requirepass = 0;
    if (!forgets || *kept == NULL)
        return false;
    replace_text(kept, NULL);
    return true;
}

bool hf_config_set_cluster(struct hf_config *c, struct hf_slice name, struct hf_slice value, char *err, size_t err_size)
{
    const struct hf_setting *s = find_setting(name);
    struct change change;
    char text[VALUE_MAX + 1], letters[HF_EVENTS_BYTES];
    char **own;

    if (!s || !hf_setting_is_clusters(s)) {
        snprintf(err, err_size, "there is no such cluster setting");
        return false;
    }
    own = &c->run->own[place_of(s)];
    if (value.len == 0) {
        bool ok = *own == NULL || hf_setting_assign(c, s, *own, err, err_size);

        replace_text(own, NULL);
        return ok;
    }
    snprintf(text, sizeof text, "%.*s", (int)value.len, (const char *)value.ptr);
    if (s->type == EVENTS && hf_events_read(text, letters, sizeof letters))
        value = hf_slice_str(letters);
    if (!read_change(&change, name, value, err, err_size))
        return false;
    if (hf_setting_is_of_eviction(s))
        replace_text(&c->run->kept[place_of(s)], NULL); /* the next version of the file omits an earlier release's */
    if (*own == NULL) {
        hf_setting_print(c, s, text, sizeof text);
        replace_text(own, text);
    }
    return hf_setting_assign(c, s, change.value, err, err_size);
}

uint64_t hf_config_heartbeat_ms(const struct hf_config *c)
{
    uint64_t most = c->election_timeout_ms / 4;

    return c->heartbeat_ms < most ? c->heartbeat_ms : most;
}
