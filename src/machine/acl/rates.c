/* rates.c: the rules request-rate=N, byte-rate=SIZE and max-connections=N. The fronts enforce them (client/throttle.c
 * and client/admission.c). */
#include "acl/internal.h"

#include "base/util.h"

#include <inttypes.h>

static const char requests_rule[] = "request-rate=", bytes_rule[] = "byte-rate=",
                  connections_rule[] = "max-connections=";

static bool has_prefix(struct hf_slice word, const char *prefix)
{
    return word.len >= strlen(prefix) && hf_slice_is(hf_slice(word.ptr, strlen(prefix)), prefix);
}

bool acl_is_rate(struct hf_slice word)
{
    return has_prefix(word, requests_rule) || has_prefix(word, bytes_rule) || has_prefix(word, connections_rule);
}

static const char *rule_of(struct hf_slice word)
{
    if (has_prefix(word, connections_rule))
        return connections_rule;
    return has_prefix(word, bytes_rule) ? bytes_rule : requests_rule;
}

static bool parse_rate(struct hf_slice word, uint64_t *rate)
{
    size_t at = strlen(rule_of(word)), len = word.len - at;
    char text[32] = "";

    if (len == 0 || len >= sizeof text)
        return false;
    memcpy(text, word.ptr + at, len);
    if ((rule_of(word) == bytes_rule ? strlen(text) : strspn(text, "0123456789")) != len)
        return false;
    return hf_parse_bytes(text, rate) && *rate <= HF_ACL_RATE_MAX;
}

enum acl_problem acl_rate_plain(struct hf_slice word, struct hf_buf *out)
{
    uint64_t rate;

    if (!parse_rate(word, &rate))
        return rule_of(word) == connections_rule ? ACL_BAD_CONNECTIONS : ACL_BAD_RATE;
    hf_buf_printf(out, "%s%" PRIu64, rule_of(word), rate);
    return ACL_FINE;
}

enum acl_problem acl_rate_apply(struct hf_acl_rates *rates, struct hf_slice word)
{
    if (rule_of(word) == connections_rule)
        return parse_rate(word, &rates->connections) ? ACL_FINE : ACL_BAD_CONNECTIONS;
    return parse_rate(word, rule_of(word) == bytes_rule ? &rates->bytes : &rates->requests) ? ACL_FINE : ACL_BAD_RATE;
}

struct hf_acl_rates hf_acl_user_rates(const struct hf_acl_user *u)
{
    return u->rates;
}

static uint32_t raise_level(uint32_t level, struct hf_slice word)
{
    if (level == HF_LEVEL_TENANTS || acl_is_tenant_rule(word))
        return HF_LEVEL_TENANTS;
    if (has_prefix(word, connections_rule))
        return HF_LEVEL_NEIGHBOURS;
    return level == 0 && acl_is_rate(word) ? HF_LEVEL_RATES : level;
}

uint32_t hf_acl_plain_rates_level(struct hf_slice plain)
{
    uint32_t level = 0;

    for (struct hf_reader in = hf_reader(plain); hf_reader_left(&in) != 0 && !in.failed;)
        level = raise_level(level, hf_read_slice(&in));
    return level;
}

uint32_t hf_acl_text_rates_level(struct hf_slice text)
{
    uint32_t level = 0;

    for (struct hf_slice word; acl_next_word(&text, &word);)
        level = raise_level(level, word);
    return level;
}
