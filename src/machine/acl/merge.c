/* merge.c: combines the passwords in a changed line of an ACL file with those that commands have changed. */
#include "acl/internal.h"
#include "acl/passwords.h"

static bool has_password(const struct hf_acl_user *u, const struct acl_text *hash)
{
    return acl_list_find(&u->passwords, acl_slice(hash)) != NULL;
}

/* Adds the passwords of `from`, except those that `unless` has and `but` lacks. `but` may be NULL. */
static void add_passwords(struct acl_list *to, const struct hf_acl_user *from, const struct hf_acl_user *unless,
                          const struct hf_acl_user *but)
{
    for (uint32_t i = 0; i < from->passwords.n; i++) {
        const struct acl_text *hash = &from->passwords.at[i];
        bool is_omitted = unless != NULL && has_password(unless, hash) && (but == NULL || !has_password(but, hash));

        if (!is_omitted && acl_list_find(to, acl_slice(hash)) == NULL)
            (void)acl_list_add(to, acl_slice(hash), 0);
    }
}

void hf_passwords_merge(struct hf_acl_user *line, const struct hf_acl_user *former, const struct hf_acl_user *stored,
                        bool is_default)
{
    bool is_nopass_edited = former == NULL || former->is_without_password != line->is_without_password;
    struct acl_list merged = {0};

    if (is_nopass_edited && line->is_without_password && !is_default)
        return;
    add_passwords(&merged, stored, former, line);
    add_passwords(&merged, line, former, NULL);
    /* A file that was saved before the cluster got its password must neither open the cluster nor lock it. */
    if (is_default && merged.n == 0)
        add_passwords(&merged, stored, NULL, NULL);
    line->is_without_password = merged.n == 0 && (is_nopass_edited ? line : stored)->is_without_password;
    acl_list_clear(&line->passwords);
    line->passwords = merged;
}

bool hf_passwords_revives(const struct hf_passwords *p, const struct hf_acl_user *stored,
                          const struct hf_acl_user *next)
{
    for (uint32_t i = 0; i < next->passwords.n; i++) {
        const struct acl_text *hash = &next->passwords.at[i];

        if (hash->len == HF_ACL_HASH_CHARS && !has_password(stored, hash) &&
            hf_passwords_is_revoked(p, (const char *)hash->ptr))
            return true;
    }
    return false;
}

void hf_passwords_first(const struct hf_acl_user *u, char out[HF_ACL_HASH_CHARS + 1])
{
    size_t n = u->passwords.n != 0 && u->passwords.at[0].len == HF_ACL_HASH_CHARS ? HF_ACL_HASH_CHARS : 0;

    if (n != 0)
        memcpy(out, u->passwords.at[0].ptr, n);
    out[n] = 0;
}
