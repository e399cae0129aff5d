/* settings.c: see settings.h. An invalid value is not repeated in its message: after a mistake in a URI, it can contain
 * the password. */
#include "extension/settings.h"

#include "base/util.h"
#include "reach/reach.h"
#include "reach/variables.h"

#include <stdlib.h>

const char *const level_names[] = {"linearizable", "session", "bounded", "eventual", NULL};

struct source {
    hf_wire_parameter_fn *parameter;
    void *data;
    struct failure *failure;
};

static const char *or_empty(const char *text)
{
    return text ? text : "";
}

static const char *look_up(const struct source *from, const char *name, const char *otherwise)
{
    const char *value = from->parameter ? from->parameter(from->data, name) : NULL;

    return value ? value : otherwise;
}

static int index_of(const char *const *names, const char *text)
{
    for (int i = 0; names[i]; i++)
        if (strcmp(names[i], text) == 0)
            return i;
    return -1;
}

static bool parse_ms(const char *text, uint32_t *out)
{
    int64_t n;

    if (!hf_parse_int64(hf_slice_str(text), &n) || n < 1 || n > HF_REACH_TIMEOUT_MS_MAX)
        return false;
    *out = (uint32_t)n;
    return true;
}

static bool read_timeout(const struct source *from, uint32_t *out)
{
    const char *text = look_up(from, "timeout", hf_reach_variable("HOLDFAST_SQLITE_TIMEOUT"));

    *out = HF_REACH_TIMEOUT_MS;
    return !text || parse_ms(text, out) ||
           FAIL(from->failure, HF_WIRE_MISCONFIGURED,
                "the parameter timeout or HOLDFAST_SQLITE_TIMEOUT must be from 1 to %u milliseconds",
                HF_REACH_TIMEOUT_MS_MAX);
}

static bool read_level(const struct source *from, struct level *out)
{
    static const char bounded[] = "bounded:";
    const char *text = look_up(from, "consistency", hf_reach_variable("HOLDFAST_SQLITE_CONSISTENCY"));
    int kind = text ? index_of(level_names, text) : LEVEL_LINEARIZABLE;

    if (text && hf_has_prefix_str(hf_slice_str(text), bounded) && parse_ms(text + strlen(bounded), &out->bound_ms))
        kind = LEVEL_BOUNDED;
    else if (kind < 0 || kind == LEVEL_BOUNDED)
        return FAIL(from->failure, HF_WIRE_MISCONFIGURED,
                    "the parameter consistency or HOLDFAST_SQLITE_CONSISTENCY must be linearizable, session, "
                    "bounded:MS or eventual");
    out->kind = (enum level_kind)kind;
    return true;
}

static bool read_nodes(const struct source *from, enum node_choice *out)
{
    static const char *const names[] = {"leader", "any", "given", NULL};
    const char *text = look_up(from, "nodes", hf_reach_variable("HOLDFAST_SQLITE_NODES"));
    int choice = text ? index_of(names, text) : NODES_LEADER;

    if (choice < 0)
        return FAIL(from->failure, HF_WIRE_MISCONFIGURED,
                    "the parameter nodes or HOLDFAST_SQLITE_NODES must be leader, any or given");
    *out = (enum node_choice)choice;
    return true;
}

/* An empty name is an error, because it would select the root. The name appears in messages. */
static bool read_name(const struct source *from, const char *name, const char *variable, const char **out)
{
    const char *text = look_up(from, name, hf_reach_getenv(variable));

    *out = or_empty(text);
    if (text && !*text)
        return FAIL(from->failure, HF_WIRE_MISCONFIGURED, "%s or the parameter %s is empty", variable, name);
    return !strstr(*out, "password=") ||
           FAIL(from->failure, HF_WIRE_MISCONFIGURED, "the parameters %s and password must be separated by &", name);
}

static bool read_tls(const struct hf_reach_variables *v, struct tls_settings *out, struct failure *f)
{
    static const char *const off[] = {"no", "0", "false", "off", NULL};

    *out = (struct tls_settings){.is_on = hf_reach_is_yes(v->tls),
                                 .is_insecure = hf_reach_is_yes(hf_reach_variable("HOLDFAST_SQLITE_INSECURE")),
                                 .ca_file = or_empty(v->ca_file),
                                 .cert_file = or_empty(v->cert_file),
                                 .key_file = or_empty(v->key_file),
                                 .sni = or_empty(v->sni)};
    if (out->is_on && v->ca_file && !*v->ca_file)
        return FAIL(f, HF_WIRE_MISCONFIGURED, "HOLDFAST_CACERT is empty; unset it to trust the system's certificates");
    return !v->tls || out->is_on || index_of(off, v->tls) >= 0 ||
           FAIL(f, HF_WIRE_MISCONFIGURED, "HOLDFAST_TLS must be yes or no");
}

/* A password or certificate that the program has set excludes the kept server and user. The root of a node at the
 * default address may need no password, and would then receive the data. */
static bool check_login(const struct hf_reach_variables *v, const struct settings *s, struct failure *f)
{
    return v->servers || *s->user || *s->tenant ||
           !(hf_reach_kept_variable("HOLDFAST_USER") || hf_reach_kept_variable("HOLDFAST_SQLITE_TENANT")) ||
           FAIL(f, HF_WIRE_MISCONFIGURED,
                "the program has lost HOLDFAST_USER or HOLDFAST_SQLITE_TENANT, and has only a part of a login; set "
                "HOLDFAST_SERVER and the whole login, or none of them");
}

bool settings_read(struct settings *s, hf_wire_parameter_fn *parameter, void *data, struct failure *f)
{
    const struct hf_reach_variables v = hf_reach_read_variables();
    const struct source from = {parameter, data, f};

    *s = (struct settings){.servers = v.servers ? v.servers : HF_REACH_SERVER_DEFAULT,
                           .password = or_empty(look_up(&from, "password", v.password))};
    return read_tls(&v, &s->tls, f) && read_name(&from, "user", "HOLDFAST_USER", &s->user) &&
           read_name(&from, "tenant", "HOLDFAST_SQLITE_TENANT", &s->tenant) && check_login(&v, s, f) &&
           read_timeout(&from, &s->timeout_ms) && read_level(&from, &s->level) && read_nodes(&from, &s->nodes);
}

void *settings_keep(size_t size, const char **const texts[])
{
    size_t total = size;
    char *block;

    for (size_t i = 0; texts[i]; i++)
        total += strlen(*texts[i]) + 1;
    block = calloc(1, total);
    for (size_t i = 0; block && texts[i]; i++) {
        size_t n = strlen(*texts[i]) + 1;

        *texts[i] = memcpy(block + size, *texts[i], n);
        size += n;
    }
    return block;
}
