/* damaged.c: see damaged.h. */
#include "datadir/damaged.h"

#include "base/mem.h"
#include "datadir/offline_internal.h"

#include <stdio.h>

int hf_damaged_mark(struct hf_fs *fs, const char *dir, const char *why)
{
    char *path = hf_asprintf("%s/damaged", dir);
    int rc = hf_fs_write_small(fs, path, why, strnlen(why, HF_DAMAGED_WHY_BYTES));

    hf_free(path);
    return rc;
}

int hf_damaged_check(struct hf_fs *fs, const char *dir, char *why, size_t why_size)
{
    char *path = hf_asprintf("%s/damaged", dir);
    uint8_t *text = NULL;
    size_t n;
    int rc = hf_fs_read_small(fs, path, HF_DAMAGED_WHY_BYTES, &text, &n);

    if (rc != HF_E_NOENT)
        snprintf(why, why_size, "%s; run holdfast repair --dir %s --from-peers",
                 rc == 0 ? (const char *)text : "this node found its journal damaged before it stopped", dir);
    hf_free(text);
    hf_free(path);
    return rc == HF_E_NOENT ? 0 : HF_E_CORRUPT;
}

void hf_damaged_add_member(struct hf_identity *id, const struct hf_member *member)
{
    for (uint32_t i = 0; i < id->n_members; i++)
        if (strcmp(id->members[i].address, member->address) == 0)
            return;
    if (id->n_members < HF_MEMBERS_MAX)
        id->members[id->n_members++] = *member;
}

void hf_damaged_salvage(struct hf_fs *fs, const char *dir, struct hf_identity *out)
{
    struct hf_member members[HF_MEMBERS_MAX];
    const char *roles[HF_MEMBERS_MAX];
    struct hf_offline_found f;
    uint32_t n;

    (void)!hf_offline_delete_scratch(fs, dir); /* if it remains, it is opened like any other state */
    hf_offline_find(fs, dir, &f);
    *out = f.identity;
    out->n_members = 0;
    for (uint32_t i = 0; i < f.identity.n_members; i++)
        hf_damaged_add_member(out, &f.identity.members[i]);
    n = hf_offline_members(&f, members, roles);
    for (uint32_t i = 0; i < n; i++)
        if (strcmp(roles[i], "spare") != 0)
            hf_damaged_add_member(out, &members[i]);
    hf_offline_found_free(&f);
}

int hf_damaged_finish_rejoin(struct hf_fs *fs, const char *dir, char *why, size_t why_size)
{
    struct hf_identity id;

    if (hf_identity_load_unfinished(fs, dir, &id, why, why_size) != 0 || id.unfinished != HF_UNFINISHED_REJOIN)
        return 0;
    return hf_offline_finish_rejoin(fs, dir, &id, why, why_size);
}
