/* value.c: validates, assigns and prints the value of one setting in struct hf_config. */
#include "base/address.h"
#include "base/event_letters.h"
#include "base/mem.h"
#include "base/utf8.h"
#include "base/util.h"
#include "config/table.h"
#include "consensus/consensus.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define KB UINT64_C(1024)
#define MB (KB * 1024)
#define GB (MB * 1024)

static void *field(const struct hf_config *c, const struct hf_setting *s)
{
    return (char *)(uintptr_t)c + s->offset;
}

/* The word of the list, up to its '|'; for a parameter that Redis has, whatever the case. NULL: there is none. */
static const char *find_choice(const struct hf_setting *s, const char *value)
{
    size_t n = strlen(value);

    for (const char *at = s->choices; *at; at += strcspn(at, "|"), at += *at == '|') {
        if (strcspn(at, "|") == n && (s->redis ? strncasecmp(at, value, n) : strncmp(at, value, n)) == 0)
            return at;
    }
    return NULL;
}

void hf_setting_format_limit(char *out, size_t cap, enum hf_setting_type type, uint64_t v)
{
    if (type == BYTES && v >= GB && v % GB == 0)
        snprintf(out, cap, "%" PRIu64 "gb", v / GB);
    else if (type == BYTES && v >= MB && v % MB == 0)
        snprintf(out, cap, "%" PRIu64 "mb", v / MB);
    else if (type == BYTES && v >= KB && v % KB == 0)
        snprintf(out, cap, "%" PRIu64 "kb", v / KB);
    else
        snprintf(out, cap, "%" PRIu64, v);
}

static size_t word_length(const char *text)
{
    return strspn(text, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-");
}

static bool check_word(const struct hf_setting *s, const char *value, char *err, size_t err_size)
{
    size_t n = word_length(value);

    if (n <= s->high && value[n] == 0)
        return true;
    snprintf(err, err_size, "%s must be at most %" PRIu64 " letters, digits, '.', '_' and '-', not '%.80s'", s->name,
             s->high, value);
    return false;
}

static bool check_words(const struct hf_setting *s, const char *value, char *err, size_t err_size)
{
    const char *at = value;
    uint64_t n = 0;
    bool ok = true;

    while (ok && *at) {
        size_t len = word_length(at);

        ok = len > 0 && len < HF_ZONE_BYTES && ++n <= s->high;
        at += len;
        if (ok && *at)
            ok = *at == ',' && *++at != 0;
    }
    if (!ok)
        snprintf(
            err, err_size,
            "%s must be at most %" PRIu64
            " names of up to %d letters, digits, '.', '_' and '-', separated by commas without spaces, not '%.80s'",
            s->name, s->high, HF_ZONE_BYTES - 1, value);
    return ok;
}

/* host:port; where to listen, the host may be missing and the port 0 (the kernel chooses). */
static bool is_address(struct hf_slice a, bool is_listen)
{
    char text[HF_CONFIG_ADDRESS_MAX + 1], host[HF_HOST_MAX];
    uint16_t port;

    if (a.len > HF_CONFIG_ADDRESS_MAX)
        return false;
    snprintf(text, sizeof text, "%.*s", (int)a.len, (const char *)a.ptr);
    for (const char *c = text; *c; c++)
        if ((uint8_t)*c <= ' ' || *c == 0x7f || strchr(",=#\"'", *c))
            return false;
    return hf_address_split(text, host, &port) && (is_listen || (*host && port > 0));
}

/* As many as `high` with commas between. */
static bool check_addresses(const struct hf_setting *s, const char *value, char *err, size_t err_size)
{
    const char *at = value;
    uint64_t n = 0;
    bool ok = true;

    while (ok && *at) {
        size_t len = strcspn(at, ",");

        ok = is_address(hf_slice(at, len), false) && ++n <= s->high;
        at += len;
        if (ok && *at == ',')
            ok = *++at != 0;
    }
    if (!ok)
        snprintf(err, err_size, "%s must be host:port%s, not '%.80s'", s->name,
                 s->high > 1 ? " or a comma-separated list of them" : "", value);
    return ok;
}

static bool check_listen(const struct hf_setting *s, const char *value, char *err, size_t err_size)
{
    if (is_address(hf_slice_str(value), true) || (*value == 0 && s->low == 0))
        return true;
    snprintf(err, err_size, "%s must be host:port with a port up to 65535%s, not '%.80s'", s->name,
             s->low == 0 ? ", or \"\" for none" : "", value);
    return false;
}

static bool check_members(const struct hf_setting *s, const char *value, char *err, size_t err_size)
{
    const char *at = value;
    bool ok = true;

    while (ok && *at) {
        size_t len = strcspn(at, ","), digits = strcspn(at, "=");
        int64_t id;

        ok = digits < len && hf_parse_int64(hf_slice(at, digits), &id) && id > 0 &&
             is_address(hf_slice(at + digits + 1, len - digits - 1), false);
        at += len;
        if (ok && *at == ',')
            ok = *++at != 0;
    }
    if (!ok)
        snprintf(err, err_size,
                 "%s must list each member as id=host:port, separated by commas without spaces, as in "
                 "\"1=10.0.0.1:17379,2=10.0.0.2:17379,3=10.0.0.3:17379\", not '%.200s'",
                 s->name, value);
    return ok;
}

/* Redis' words for levels. */
static const char *translate(const struct hf_setting *s, const char *value)
{
    if (s->type != CHOICE || !s->redis || strcmp(s->redis, "loglevel") != 0)
        return value;
    if (strcasecmp(value, "notice") == 0 || strcasecmp(value, "verbose") == 0)
        return "info";
    return strcasecmp(value, "warning") == 0 ? "warn" : value;
}

bool hf_setting_convert(const struct hf_setting *s, int64_t unit, const char *value, struct hf_default_text *out,
                        char *err, size_t err_size)
{
    char why[200];

    if (hf_default_parse(&hf_defaults[s->low], unit, hf_slice_str(value), out, why, sizeof why))
        return true;
    snprintf(err, err_size, "%s %s", s->name, why);
    return false;
}

bool hf_setting_check(const struct hf_setting *s, const char *value, uint64_t *number, char *err, size_t err_size)
{
    struct hf_output_limit kinds[HF_CLIENT_KINDS];
    char low[32], high[32], limits[HF_LIMITS_BYTES];
    struct hf_default_text text;
    int64_t v;

    /* The messages below quote the value. */
    if (s->type > URL && strstr(value, "://")) {
        snprintf(err, err_size, "%s cannot be a URL", s->name);
        return false;
    }
    switch (s->type) {
    case TEXT:
    case SECRET:
    case URL:
        if (*value || s->low == 0)
            return true;
        snprintf(err, err_size, "%s must not be empty", s->name);
        return false;
    case WORD:
        return check_word(s, value, err, err_size);
    case WORDS:
        return check_words(s, value, err, err_size);
    case ADDRESS:
        return check_addresses(s, value, err, err_size);
    case LISTEN:
        return check_listen(s, value, err, err_size);
    case MEMBERS:
        return check_members(s, value, err, err_size);
    case LIMITS:
        return hf_limits_merge(s, NULL, value, kinds, limits, sizeof limits, err, err_size);
    case TOPIC:
        return hf_setting_convert(s, 1, value, &text, err, err_size);
    case EVENTS:
        if (!hf_events_read(value, limits, sizeof limits))
            snprintf(err, err_size, "Invalid event class character. Use 'Ag$lshzxeKEtdn'.");
        else if (strchr(value, 'm')) /* only the node of a read knows of it, and events reach all nodes */
            snprintf(err, err_size, "the event class m (keymiss) is not supported; remove that letter");
        else
            return true;
        return false;
    case CHOICE:
        if (find_choice(s, translate(s, value)))
            return true;
        snprintf(err, err_size, "%s must be one of %s, not '%.60s'", s->name, s->choices, value);
        return false;
    case FLAG:
        if (s->scope == LIVE && s->redis) { /* as Redis takes it */
            *number = strcasecmp(value, "yes") == 0;
            if (*number || strcasecmp(value, "no") == 0)
                return true;
            snprintf(err, err_size, "argument must be 'yes' or 'no'");
            return false;
        }
        *number = strcmp(value, "yes") == 0 || strcmp(value, "true") == 0 || strcmp(value, "1") == 0;
        if (*number || strcmp(value, "no") == 0 || strcmp(value, "false") == 0 || strcmp(value, "0") == 0)
            return true;
        snprintf(err, err_size, "%s must be yes or no, not '%.60s'", s->name, value);
        return false;
    case BYTES:
        *number = 0;
        if (*value == '\0' && s->redis && s->low == 0) /* as Redis takes it */
            return true;
        if (!hf_parse_bytes(value, number)) {
            snprintf(err, err_size, "%s must be a size such as 512kb, 64mb or 1gb, not '%.60s'", s->name, value);
            return false;
        }
        break;
    case THREADS:
    case NUMBER:
    case MILLIS:
    case SECONDS:
        *number = HF_CONFIG_AUTO;
        if (s->type == THREADS && strcasecmp(value, "auto") == 0)
            return true;
        if (!hf_parse_int64(hf_slice_str(value), &v) || v < 0) {
            snprintf(err, err_size, "%s must be a whole number%s, not '%.60s'", s->name,
                     s->type == MILLIS    ? " of milliseconds"
                     : s->type == SECONDS ? " of seconds"
                     : s->type == THREADS ? " or auto"
                                          : "",
                     value);
            return false;
        }
        *number = (uint64_t)v;
        break;
    }
    if (*number == 0 && strcmp(s->value, "0") == 0) /* a default of 0 has a meaning of its own, outside the range */
        return true;
    if (*number < s->low || *number > s->high) {
        hf_setting_format_limit(low, sizeof low, s->type, s->low);
        hf_setting_format_limit(high, sizeof high, s->type, s->high);
        snprintf(err, err_size, "%s must be from %s to %s, not %.60s", s->name, low, high, value);
        return false;
    }
    return true;
}

char *hf_setting_complete(const struct hf_config *c, const struct hf_setting *s, const char *value, char *err,
                          size_t err_size)
{
    struct hf_output_limit kinds[HF_CLIENT_KINDS];
    char limits[HF_LIMITS_BYTES];
    struct hf_default_text text;
    uint64_t number;

    if (s->type == TOPIC)
        return hf_setting_convert(s, 1, value, &text, err, err_size) ? hf_strdup(text.text) : NULL;
    if (!hf_setting_check(s, value, &number, err, err_size))
        return NULL;
    if (s->type == EVENTS && hf_events_read(value, limits, sizeof limits))
        return hf_strdup(limits);
    if (s->type == CHOICE)
        return hf_asprintf("%.*s", (int)strlen(translate(s, value)), find_choice(s, translate(s, value)));
    if (s->type != LIMITS)
        return hf_strdup(value);
    return hf_limits_merge(s, c->output_limits, value, kinds, limits, sizeof limits, err, err_size) ? hf_strdup(limits)
                                                                                                    : NULL;
}

bool hf_setting_assign(struct hf_config *c, const struct hf_setting *s, const char *value, char *err, size_t err_size)
{
    char limits[HF_LIMITS_BYTES], *complete;
    uint64_t number = 0;

    if (!hf_setting_check(s, value, &number, err, err_size))
        return false;
    if (s->type == FLAG) {
        *(bool *)field(c, s) = number != 0;
    } else if (!hf_setting_is_text(s)) {
        *(uint64_t *)field(c, s) = number;
    } else {
        complete = hf_setting_complete(c, s, value, err, err_size);
        if (!complete)
            return false;
        hf_free(*(char **)field(c, s));
        *(char **)field(c, s) = complete;
        if (s->type == LIMITS)
            return hf_limits_merge(s, NULL, complete, c->output_limit, limits, sizeof limits, err, err_size);
    }
    return true;
}

bool hf_setting_give(struct hf_config *c, const struct hf_setting *s, int64_t unit, const char *value,
                     const char *origin, char *err, size_t err_size)
{
    struct hf_default_text text;

    if (s->type == TOPIC) {
        if (!hf_setting_convert(s, unit, value, &text, err, err_size))
            return false;
        if (!hf_config_note_unit(c, s, unit))
            return true;
        value = text.text;
    }
    if (s->scope == REPLICATED) {
        snprintf(err, err_size, "%s is a cluster setting: it can only be changed with CONFIG SET on a running cluster",
                 s->name);
        return false;
    }
    hf_config_note_origin(c, s, origin);
    return hf_setting_assign(c, s, value, err, err_size);
}

void hf_setting_print(const struct hf_config *c, const struct hf_setting *s, char *out, size_t cap)
{
    if (s->type == FLAG)
        snprintf(out, cap, "%s", *(bool *)field(c, s) ? "yes" : "no");
    else if (hf_setting_is_text(s))
        snprintf(out, cap, "%s", *(char **)field(c, s));
    else if (s->type == THREADS && *(uint64_t *)field(c, s) == HF_CONFIG_AUTO)
        snprintf(out, cap, "auto");
    else
        snprintf(out, cap, "%" PRIu64, *(uint64_t *)field(c, s));
}

void hf_setting_quote(const char *value, struct hf_buf *out)
{
    static const char letters[] = "nrtba", meant[] = "\n\r\t\b\a";
    bool is_text = hf_utf8_valid_len(hf_slice_str(value)) == strlen(value);
    bool is_plain = is_text && *value != 0 && *value != '#';

    for (const char *c = value; *c; c++)
        is_plain = is_plain && (uint8_t)*c > ' ' && *c != 0x7f && !strchr("\"'\\", *c);
    if (is_plain) {
        hf_buf_put(out, value, strlen(value));
        return;
    }
    hf_buf_put_u8(out, '"');
    for (const char *c = value; *c; c++) {
        const char *letter = strchr(meant, *c);

        if (letter)
            hf_buf_printf(out, "\\%c", letters[letter - meant]);
        else if (*c == '"' || *c == '\\')
            hf_buf_printf(out, "\\%c", *c);
        else if ((uint8_t)*c < ' ' || *c == 0x7f || (!is_text && (uint8_t)*c > 0x7f))
            hf_buf_printf(out, "\\x%02x", (unsigned)(uint8_t)*c);
        else
            hf_buf_put_u8(out, (uint8_t)*c);
    }
    hf_buf_put_u8(out, '"');
}

const struct hf_setting *hf_setting_find(const char *name, size_t n)
{
    for (size_t i = 0; i < hf_n_settings; i++) {
        const struct hf_setting *s = &hf_settings_table[i];

        if (hf_slice_is(hf_slice(name, n), s->name) || (s->redis && hf_slice_is(hf_slice(name, n), s->redis)))
            return s;
    }
    return NULL;
}

const struct hf_setting *hf_setting_find_any(const char *name, size_t n, int64_t *unit)
{
    const struct hf_default *d = hf_default_find(hf_slice(name, n), unit);

    return d != NULL ? hf_setting_find(d->name, strlen(d->name)) : hf_setting_find(name, n);
}

void hf_setting_clear(struct hf_config *c, const struct hf_setting *s)
{
    if (hf_setting_is_text(s))
        hf_free(*(char **)field(c, s));
}
