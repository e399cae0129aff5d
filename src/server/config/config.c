/* config.c: loads the settings from their sources at startup. See config.h. */
#include "base/address.h"
#include "base/mem.h"
#include "base/secret.h"
#include "base/util.h"
#include "config/processes.h"
#include "config/table.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* ---- sources ------------------------------------------------------------------------------------------ */

static bool load_environment(struct hf_config *c, char *err, size_t err_size)
{
    for (size_t i = 0; i < hf_n_settings; i++) {
        char name[HF_VARIABLE_BYTES], why[256];
        const char *value;

        hf_setting_variable(&hf_settings_table[i], name);
        value = getenv(name);
        if (!value || hf_setting_was_flag(&hf_settings_table[i]))
            continue;
        if (hf_setting_is_of_eviction(&hf_settings_table[i])) {
            hf_config_note_unset(c, &hf_settings_table[i], value, name);
        } else if (!hf_setting_give(c, &hf_settings_table[i], 1, value, name, why, sizeof why)) {
            snprintf(err, err_size, "environment variable %s: %s", name, why);
            return false;
        }
    }
    return true;
}

/* len: of the option without its value, which may be secret. */
static void describe_unknown(const char *arg, size_t len, char *err, size_t err_size)
{
    char name[64] = "", shown[81];

    snprintf(shown, sizeof shown, "%.*s", (int)len,
             hf_url_has_secret(hf_slice_str(arg)) && *arg != '-' ? HF_REDACTED : arg);
    if (strncmp(arg, "--", 2) == 0)
        snprintf(name, sizeof name, "%.*s", (int)(len - 2), arg + 2);
    if (hf_redis_advice(name) != NULL)
        snprintf(err, err_size, "unknown option '--%s': %s", name, hf_redis_advice(name));
    else if (*arg != '-')
        snprintf(err, err_size, "unexpected argument '%s': a configuration file needs --config", shown);
    else
        snprintf(err, err_size, "unknown option '%s' (try --help-all)", shown);
}

struct flag {
    const char *name, *value;
    size_t n;
};

static bool read_process(const char *value, int *process, char *err, size_t err_size)
{
    int64_t index;

    if (!hf_parse_int64(hf_slice_str(value), &index) || index < 0 || index >= HF_PROCESSES_MAX) {
        snprintf(err, err_size, "--process must be from 0 to %d, not '%.60s'", HF_PROCESSES_MAX - 1, value);
        return false;
    }
    *process = (int)index;
    return true;
}

/* Take argv apart: settings into flags, the rest into want, path and process. */
static bool read_flags(int argc, char **argv, struct flag *flags, size_t *n, const char **path, int *process,
                       enum hf_config_want *want, char *err, size_t err_size)
{
    for (int i = 1; i < argc; i++) {
        const char *arg = argv[i], *equals = strchr(arg, '='), *value = NULL;
        size_t len = equals ? (size_t)(equals - arg) : strlen(arg);
        int64_t unit;

        if (strcmp(arg, "--help") == 0 || strcmp(arg, "-h") == 0) {
            *want = HF_CONFIG_HELP;
            continue;
        }
        if (strcmp(arg, "--help-all") == 0) {
            *want = HF_CONFIG_HELP_ALL;
            continue;
        }
        if (strcmp(arg, "--check") == 0 || strncmp(arg, "--check=", 8) == 0) {
            *want = HF_CONFIG_CHECK;
            if (equals)
                *path = equals + 1;
            else if (i + 1 < argc && argv[i + 1][0] != '-')
                *path = argv[++i];
            continue;
        }
        if (strcmp(arg, "--version") == 0) {
            *want = HF_CONFIG_VERSION;
            continue;
        }
        if (strcmp(arg, "--print-config") == 0) {
            *want = HF_CONFIG_PRINT_CONFIG;
            continue;
        }
        if (strcmp(arg, "--print-docs") == 0) {
            *want = HF_CONFIG_PRINT_DOCS;
            continue;
        }
        bool is_file = len == 8 && strncmp(arg, "--config", 8) == 0;
        bool is_process = len == 9 && strncmp(arg, "--process", 9) == 0;

        if (strncmp(arg, "--", 2) != 0 || (!is_file && !is_process && !hf_setting_find_any(arg + 2, len - 2, &unit))) {
            describe_unknown(arg, len, err, err_size);
            return false;
        }
        value = equals ? equals + 1 : i + 1 < argc ? argv[++i] : NULL;
        if (!value) {
            snprintf(err, err_size, "%.80s needs a value", arg);
            return false;
        }
        if (is_file) {
            *path = value;
            continue;
        }
        if (is_process) {
            if (!read_process(value, process, err, err_size))
                return false;
            continue;
        }
        flags[*n].name = arg + 2;
        flags[*n].n = len - 2;
        flags[(*n)++].value = value;
    }
    return true;
}

/* Appends the flags that hf_config_move_secrets has taken from the command line. */
static void read_moved_flags(struct flag *flags, size_t *n)
{
    for (size_t i = 0; i < hf_n_settings; i++) {
        const struct hf_setting *s = &hf_settings_table[i];
        char name[HF_VARIABLE_BYTES];

        hf_setting_variable(s, name);
        if (hf_setting_was_flag(s))
            flags[(*n)++] = (struct flag){.name = s->name, .value = getenv(name), .n = strlen(s->name)};
    }
}

bool hf_config_check_timeouts(uint64_t heartbeat_ms, uint64_t election_timeout_ms, char *err, size_t err_size)
{
    if (heartbeat_ms * 4 <= election_timeout_ms)
        return true;
    snprintf(err, err_size, "heartbeat (%" PRIu64 " ms) must be at most a quarter of election-timeout (%" PRIu64 " ms)",
             heartbeat_ms, election_timeout_ms);
    return false;
}

void hf_config_tls_address(const struct hf_config *c, char *out, size_t cap)
{
    if (*c->tls_listen || c->tls_port == 0)
        snprintf(out, cap, "%s", c->tls_listen);
    else
        hf_address_with_port(out, cap, c->listen, (unsigned)c->tls_port);
}

void hf_config_plain_address(const struct hf_config *c, char *out, size_t cap)
{
    bool has_tls = *c->tls_listen || c->tls_port != 0;

    snprintf(out, cap, "%s", has_tls && hf_address_port(c->listen) == 0 ? "" : c->listen);
}

bool hf_config_wants_tls(const struct hf_config *c)
{
    return c->tls_port != 0 || *c->tls_listen || c->cluster_tls || c->kafka_tls || c->kafka_second_tls || c->http_tls ||
           c->sql_tls || strcmp(c->tls_replication, "no") != 0;
}

bool hf_config_advertises_tls(const struct hf_config *c)
{
    char plain[HF_CONFIG_LISTEN_BYTES], tls[HF_CONFIG_LISTEN_BYTES];

    hf_config_plain_address(c, plain, sizeof plain);
    hf_config_tls_address(c, tls, sizeof tls);
    return *tls && (!*plain || hf_address_port(c->advertise) == hf_address_port(tls));
}

static bool check_unixsocket(const struct hf_config *c, char *err, size_t err_size)
{
    const char *mode = c->unixsocketperm;

    if (*c->unixsocket && (*c->unixsocket != '/' || strlen(c->unixsocket) > HF_UNIX_PATH_MAX))
        snprintf(err, err_size, "unixsocket must be an absolute path of at most %d bytes", HF_UNIX_PATH_MAX);
    else if (strpbrk(c->unixsocket, " \t\r\n"))
        snprintf(err, err_size, "unixsocket must not contain white space, which separates the fields of CLIENT LIST");
    else if (mode[strspn(mode, "01234567")] != 0 || strtoul(mode, NULL, 8) > 0777)
        snprintf(err, err_size, "unixsocketperm must be an octal number from 0 to 777");
    else
        return true;
    return false;
}

static bool check_credentials(const char *store, const char *source, const char *access_key, char *err, size_t err_size)
{
    static const char *const names[] = {"", "instance", "container", "web-identity", "none"};
    bool is_known = *source == '/';

    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        is_known = is_known || hf_slice_is(hf_slice_str(source), names[i]);
    if (!is_known)
        snprintf(err, err_size,
                 "%s-credentials must be instance, container, web-identity, none, or the absolute path of a file",
                 store);
    else if (*source && *access_key)
        snprintf(err, err_size, "%s-credentials and %s-access-key are mutually exclusive", store, store);
    return is_known && !(*source && *access_key);
}

/* The AWS_* variables replace the defaults of a store that has no access key. They may be meant for another program,
 * so an invalid value is ignored. */
static void take_aws_variables(struct hf_config *c, const char *store, const char *access_key)
{
    static const char *const pairs[][2] = {{"endpoint", "AWS_ENDPOINT_URL_S3"},
                                           {"endpoint", "AWS_ENDPOINT_URL"},
                                           {"region", "AWS_REGION"},
                                           {"region", "AWS_DEFAULT_REGION"},
                                           {"ca-file", "AWS_CA_BUNDLE"}};

    for (size_t i = 0; !*access_key && i < sizeof pairs / sizeof pairs[0]; i++) {
        const char *value = getenv(pairs[i][1]);
        char name[32], why[256];
        const struct hf_setting *s =
            hf_setting_find(name, (size_t)snprintf(name, sizeof name, "%s-%s", store, pairs[i][0]));

        if (value && *value && !hf_config_origin(c, s) && hf_setting_assign(c, s, value, why, sizeof why))
            hf_config_note_origin(c, s, pairs[i][1]);
    }
}

bool hf_config_check_together(const struct hf_config *c, char *err, size_t err_size)
{
    if (!check_credentials("tier", c->tier_credentials, c->tier_access_key, err, err_size) ||
        !check_credentials("archive", c->archive_credentials, c->archive_access_key, err, err_size))
        return false;
    if (!check_unixsocket(c, err, err_size))
        return false;
    if (!hf_config_check_timeouts(c->heartbeat_ms, c->election_timeout_ms, err, err_size))
        return false;
    if (*c->join && *c->peers) {
        snprintf(err, err_size,
                 "--join and --peers cannot be combined: --peers forms a new cluster, and --join joins a running one");
        return false;
    }
    if (!*c->join && (*c->replaces || c->join_as_learner)) {
        snprintf(err, err_size, "--%s requires --join", *c->replaces ? "replaces" : "join-as-learner");
        return false;
    }
    if (c->tls_port != 0 && *c->tls_listen) {
        snprintf(err, err_size, "tls-port and tls-listen cannot both be set");
        return false;
    }
    return true;
}

int hf_config_load(struct hf_config *out, int argc, char **argv, enum hf_config_want *want, char *err, size_t err_size)
{
    struct flag *flags = hf_calloc((size_t)argc + hf_n_settings, sizeof *flags);
    const char *path = NULL;
    size_t n = 0;
    bool ok = true;

    memset(out, 0, sizeof *out);
    *want = HF_CONFIG_RUN;
    out->process = -1;
    out->config_file = hf_strdup("");
    out->run = hf_config_run_new();
    for (size_t i = 0; i < hf_n_settings && ok; i++)
        ok = hf_setting_assign(out, &hf_settings_table[i], hf_settings_table[i].value, err, err_size);
    ok = ok && read_flags(argc, argv, flags, &n, &path, &out->process, want, err, err_size);
    if (ok && (*want == HF_CONFIG_RUN || *want == HF_CONFIG_CHECK)) {
        ok = load_environment(out, err, err_size);
        if (!path)
            path = getenv("HOLDFAST_CONFIG");
        if (ok && path)
            ok = hf_config_load_file(out, path, err, err_size);
        read_moved_flags(flags, &n);
        for (size_t i = 0; i < n && ok; i++) {
            int64_t unit;
            const struct hf_setting *s = hf_setting_find_any(flags[i].name, flags[i].n, &unit);
            char why[256], flag[80];

            snprintf(flag, sizeof flag, "--%s", s->name);
            ok = hf_setting_give(out, s, unit, flags[i].value, flag, why, sizeof why);
            if (!ok)
                snprintf(err, err_size, "--%s", why);
        }
        take_aws_variables(out, "tier", out->tier_access_key);
        take_aws_variables(out, "archive", out->archive_access_key);
        out->is_id_given = hf_config_origin(out, &hf_settings_table[0]) != NULL;
        out->is_processes_given = !hf_config_is_default(out, "processes");
        if (!out->is_id_given && *out->join)
            out->id = 0;
        ok = ok && hf_config_check_together(out, err, err_size) && hf_config_read_secrets(out, err, err_size);
    }
    hf_free(flags);
    if (!ok)
        hf_config_free(out);
    return ok ? 0 : HF_E_INVALID;
}

void hf_config_free(struct hf_config *c)
{
    for (size_t i = 0; i < hf_n_settings; i++)
        hf_setting_clear(c, &hf_settings_table[i]);
    hf_config_run_free(c->run);
    hf_free(c->config_file);
    hf_free(c->given_requirepass);
    hf_buf_free(&c->users);
    memset(c, 0, sizeof *c);
}

/* The page is not listed, because it accepts a login without a password only from the node's own machine. */
bool hf_config_is_exposed(const struct hf_config *c, bool is_unverified)
{
    char plain[HF_CONFIG_LISTEN_BYTES], tls[HF_CONFIG_LISTEN_BYTES];
    bool omits_tls = is_unverified && strcmp(c->tls_auth_clients, "yes") == 0;
    const struct {
        const char *address;
        bool is_tls;
    } ports[] = {{plain, false},
                 {tls, true},
                 {c->cluster_listen, c->cluster_tls},
                 {c->sentinel_listen, hf_config_advertises_tls(c)},
                 {c->kafka_listen, c->kafka_tls},
                 {c->kafka_second_listen, c->kafka_second_tls},
                 {c->sql_listen, c->sql_tls}};

    hf_config_plain_address(c, plain, sizeof plain);
    hf_config_tls_address(c, tls, sizeof tls);
    for (size_t i = 0; i < sizeof ports / sizeof ports[0]; i++)
        if (*ports[i].address && !hf_address_is_loopback(ports[i].address) && !(ports[i].is_tls && omits_tls))
            return true;
    return false;
}
