/* reach.c: see reach.h. */
#include "acl/reach.h"

#include "acl/internal.h"

static bool visit_pattern(struct hf_slice pattern, struct hf_slice kind, hf_acl_reach_cb *cb, void *data)
{
    static const char special[] = {'*', '?', '[', '\\'};
    struct hf_slice literal = hf_slice(pattern.ptr, 0);

    while (literal.len < pattern.len && memchr(special, pattern.ptr[literal.len], sizeof special) == NULL)
        literal.len++;
    if (hf_has_prefix(kind, literal))
        return literal.len == pattern.len;
    return !hf_has_prefix(literal, kind) ||
           cb(data, hf_slice(literal.ptr + kind.len, literal.len - kind.len), literal.len != pattern.len);
}

static bool accepts(const struct acl_text *pattern, struct hf_slice text)
{
    (void)pattern, (void)text;
    return true;
}

bool hf_acl_reach(const struct hf_acl_user *u, const char *kind, hf_acl_reach_cb *cb, void *data)
{
    for (const struct acl_selector *s = u->selectors; s < u->selectors + u->n; s++) {
        const struct acl_grant *keys = &s->grants[HF_RESOURCE_KEY];

        if (keys->has_all)
            return false;
        for (uint32_t i = 0; i < keys->patterns.n; i++)
            if (acl_test_object(&keys->patterns.at[i], hf_slice_str(kind), accepts) &&
                !visit_pattern(acl_slice(&keys->patterns.at[i]), hf_slice_str(kind), cb, data))
                return false;
    }
    for (uint32_t i = 0; i < u->kafka_acls.n; i++) {
        struct hf_acl_entry e = acl_entry_of(&u->kafka_acls.at[i]);
        const char *prefix = acl_resources[e.resource].prefix;

        if (prefix != NULL && strcmp(prefix, kind) == 0 &&
            (acl_is_wildcard(&e) || !cb(data, e.name, e.pattern != HF_ACL_LITERAL)))
            return false;
    }
    return true;
}
