/* objects.c: which key patterns reach objects that are not keys, such as tables and topics.
 *
 * The name of an object has a prefix, which ends with its first colon: "KIND:", or "{DATABASE}:" for all that is in a
 * named SQL database. Only `*` reaches it, or a pattern that spells out this prefix, with wildcards only between the
 * braces. The rule knows no kinds, so a release that adds one extends no existing pattern but `*`. */
#include "acl/internal.h"

#include "base/util.h"
#include "entry/entry.h"

/* Returns the text up to and including its first colon; empty if it has none. */
static struct hf_slice prefix_of(struct hf_slice text)
{
    const uint8_t *colon = text.len != 0 ? memchr(text.ptr, ':', text.len) : NULL;

    return hf_slice(text.ptr, colon != NULL ? (size_t)(colon - text.ptr) + 1 : 0);
}

bool acl_names_databases(const struct acl_text *pattern)
{
    struct hf_slice prefix = prefix_of(acl_slice(pattern));

    return prefix.len > 2 && prefix.ptr[0] == '{' && prefix.ptr[prefix.len - 2] == '}';
}

bool acl_test_object(const struct acl_text *pattern, struct hf_slice name, acl_test *test)
{
    struct hf_slice spelled = prefix_of(acl_slice(pattern)), prefix = prefix_of(name);
    struct acl_text rest = *pattern;

    if (pattern->is_unconfined || hf_slice_eq(acl_slice(pattern), hf_slice_str("*")))
        return test(pattern, name);
    if (prefix.len == 0)
        return false;
    if (!acl_names_databases(pattern)) /* the test decides whether case matters */
        return acl_is_same(spelled, prefix) && test(pattern, name);
    /* The case of a database always matters, since `acme` and `ACME` can belong to different users. The parts are
     * matched separately, so that the star of "{*}:database" cannot extend into the name of a table. */
    rest.ptr += spelled.len;
    rest.len -= (uint32_t)spelled.len;
    return hf_glob_match(spelled, prefix, false) && test(&rest, hf_slice(name.ptr + prefix.len, name.len - prefix.len));
}

void hf_acl_user_set_level(struct hf_acl_user *u, uint32_t level)
{
    for (uint32_t i = 0; i < u->n; i++) {
        const struct acl_list *patterns = &u->selectors[i].grants[HF_RESOURCE_KEY].patterns;

        for (uint32_t k = 0; k < patterns->n; k++)
            patterns->at[k].is_unconfined = level < HF_LEVEL_PREFIXES;
    }
}
