/* losses.c: see losses.h. */
#include "acl/losses.h"

#include "acl/internal.h"

#define IN_DATABASE "{DATABASE}:"

/* The kinds that exist below the level. Later ones were never open, so the list is final. */
static const struct kind {
    const char *prefix;
    bool ignores_case;
    unsigned access;         /* that a pattern needs; 0 = any */
    const char *commands[5]; /* that use such names */
} kinds[] = {
    {"table:", true, 0, {"sql.query", "sql.exec"}},
    {"schema:", true, HF_ACCESS_WRITE, {"sql.exec"}},
    {"database:", false, 0, {"sql.database"}},
    {IN_DATABASE, false, 0, {"sql.query", "sql.exec"}},
    {"topic:", false, 0, {"hf.produce", "hf.fetch", "hf.topic", "hf.group"}},
    {"group:", false, 0, {"hf.group"}},
    {"txn:", false, HF_ACCESS_WRITE, {"hf.produce"}},
};

static bool may_run_some(const struct acl_selector *s, const struct kind *kind)
{
    for (const char *const *name = kind->commands; *name != NULL; name++) {
        const struct hf_command *row = hf_command_find(hf_slice_str(*name));

        if (row != NULL && row->subcommands == NULL && acl_may_run_named(s, row->name))
            return true;
        for (row = row != NULL ? row->subcommands : NULL; row != NULL && row->name != NULL; row++)
            if (row->flags & (HF_CMD_READ | HF_CMD_WRITE) && acl_may_run_named(s, row->name))
                return true;
    }
    return false;
}

/* Appends a prefix of a named database that the pattern matches without spelling it out, as "{acme}*" does. A hash tag
 * such as that of "{user}.*" matches none. */
static bool find_database(const struct acl_text *pattern, struct hf_buf *prefix)
{
    uint32_t n = 0;
    bool has_star = false;

    if (acl_names_databases(pattern) || !acl_matches_some(pattern, hf_slice_str("{")))
        return false;
    for (; n < pattern->len && pattern->ptr[n] != '}' && pattern->ptr[n] != ':'; n++)
        has_star = has_star || pattern->ptr[n] == '*';
    if (n == pattern->len || pattern->ptr[n] == ':') {
        hf_buf_printf(prefix, IN_DATABASE);
        return has_star;
    }
    hf_buf_printf(prefix, "%.*s:", (int)n + 1, (const char *)pattern->ptr);
    return n + 1 < pattern->len && strchr("*?[\\:", pattern->ptr[n + 1]) != NULL;
}

/* Appends the prefix of the objects of this kind that the pattern loses. */
static bool find_loss(const struct acl_text *pattern, const struct kind *kind, struct hf_buf *prefix)
{
    acl_test *test = kind->ignores_case ? acl_matches_some_in_any_case : acl_matches_some;
    struct hf_slice name = hf_slice_str(kind->prefix);

    if ((pattern->access & kind->access) != kind->access || hf_slice_eq(acl_slice(pattern), hf_slice_str("*")))
        return false;
    if (kind->prefix[0] == '{')
        return find_database(pattern, prefix);
    hf_buf_put(prefix, name.ptr, name.len);
    return test(pattern, name) && !acl_test_object(pattern, name, test);
}

static bool are_all_granted(const struct acl_list *patterns, struct hf_slice prefix, unsigned access)
{
    for (uint32_t i = 0; i < patterns->n; i++)
        if ((patterns->at[i].access & access) == access && acl_test_object(&patterns->at[i], prefix, acl_covers))
            return true;
    return false;
}

void hf_acl_visit_losses(const struct hf_acl_user *u, hf_acl_loss_cb *cb, void *data)
{
    struct hf_buf prefix = {0}, all = {0};

    for (const struct acl_selector *s = u->selectors; s < u->selectors + u->n; s++) {
        const struct acl_list *patterns = &s->grants[HF_RESOURCE_KEY].patterns;

        for (uint32_t i = 0; i < patterns->n; i++) {
            const struct acl_text *pattern = &patterns->at[i];

            all.len = 0;
            for (const struct kind *kind = kinds; kind < kinds + sizeof kinds / sizeof *kinds; kind++) {
                prefix.len = 0;
                if (find_loss(pattern, kind, &prefix) && may_run_some(s, kind) &&
                    !are_all_granted(patterns, hf_buf_slice(&prefix), kind->access ? kind->access : pattern->access))
                    hf_buf_printf(&all, "%s%.*s", all.len != 0 ? " " : "", (int)prefix.len, (const char *)prefix.data);
            }
            if (all.len != 0)
                cb(data, acl_slice(pattern), hf_buf_slice(&all));
        }
    }
    hf_buf_free(&prefix);
    hf_buf_free(&all);
}
