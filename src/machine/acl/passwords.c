/* passwords.c: parses and queries the password settings that passwords.h describes. */
#include "acl/passwords.h"

#include "acl/internal.h"
#include "base/util.h"

#include <stdio.h>

static void copy_hash(char out[HF_ACL_HASH_CHARS + 1], struct hf_slice text)
{
    size_t n = text.len < HF_ACL_HASH_CHARS ? 0 : HF_ACL_HASH_CHARS;

    if (n != 0)
        memcpy(out, text.ptr + text.len - n, n);
    out[n] = 0;
}

static uint64_t number_of(struct hf_slice text)
{
    int64_t n;

    return hf_parse_int64(text, &n) ? (uint64_t)n : 0;
}

static void take_node(struct hf_passwords *p, uint64_t id, struct hf_slice hash)
{
    uint32_t i = 0;

    while (i < p->n_nodes && p->nodes[i].id != id)
        i++;
    if (hash.len == 0 && i < p->n_nodes) {
        p->nodes[i] = p->nodes[--p->n_nodes];
    } else if (hash.len != 0 && i < HF_PASSWORDS_NODES_MAX) {
        p->n_nodes += i == p->n_nodes;
        p->nodes[i].id = id;
        copy_hash(p->nodes[i].hash, hash);
    }
}

void hf_passwords_take(struct hf_passwords *p, struct hf_slice name, struct hf_slice value)
{
    size_t prefix = strlen(HF_PASSWORDS_NODE);

    if (hf_slice_is(name, HF_PASSWORDS_CLUSTER)) {
        copy_hash(p->cluster, value);
    } else if (hf_slice_is(name, HF_PASSWORDS_REPLICATED)) {
        p->is_replicated = value.len != 0;
    } else if (hf_slice_is(name, HF_PASSWORDS_RESET)) {
        p->reset_index = number_of(value);
    } else if (hf_slice_is(name, HF_PASSWORDS_CHANGED)) {
        p->changed_index = number_of(value);
    } else if (hf_slice_is(name, HF_PASSWORDS_REVOKED) && value.len <= sizeof p->revoked) {
        p->n_revoked = (uint32_t)(value.len / sizeof p->revoked[0]);
        if (value.len != 0)
            memcpy(p->revoked, value.ptr, value.len);
    } else if (name.len > prefix && memcmp(name.ptr, HF_PASSWORDS_NODE, prefix) == 0) {
        take_node(p, number_of(hf_slice(name.ptr + prefix, name.len - prefix)), value);
    }
}

const char *hf_passwords_of_node(const struct hf_passwords *p, uint64_t id)
{
    for (uint32_t i = 0; i < p->n_nodes; i++)
        if (p->nodes[i].id == id)
            return p->nodes[i].hash;
    return "";
}

bool acl_is_registered(const struct hf_passwords *p, const char *hash)
{
    for (uint32_t i = 0; i < p->n_nodes; i++)
        if (strncmp(p->nodes[i].hash, hash, HF_PASSWORDS_REVOKED_CHARS) == 0)
            return true;
    return false;
}

uint32_t acl_find_revoked(const struct hf_passwords *p, const char *hash)
{
    uint32_t i = 0;

    while (i < p->n_revoked && strncmp(p->revoked[i], hash, HF_PASSWORDS_REVOKED_CHARS) != 0)
        i++;
    return i;
}

bool hf_passwords_is_revoked(const struct hf_passwords *p, const char *hash)
{
    return acl_find_revoked(p, hash) < p->n_revoked;
}

bool hf_passwords_missed_reset(const struct hf_passwords *p, const char *hash, uint64_t since)
{
    return since < p->reset_index && !acl_is_registered(p, hash);
}

static void add_hash(struct hf_acl_user *u, const char *hash)
{
    char word[HF_ACL_HASH_CHARS + 2];

    snprintf(word, sizeof word, "#%s", hash);
    (void)acl_user_apply(u, hf_slice_str(word));
}

void hf_passwords_add_to(const struct hf_passwords *p, struct hf_acl_user *u)
{
    if (*p->cluster)
        add_hash(u, p->cluster);
    for (uint32_t i = 0; i < p->n_nodes; i++) {
        u->is_without_password = false;
        if (!hf_passwords_is_revoked(p, p->nodes[i].hash))
            add_hash(u, p->nodes[i].hash);
    }
}

bool acl_is_password_reset(struct hf_slice word)
{
    return hf_slice_is(word, "resetpass") || hf_slice_is(word, "reset") || hf_slice_is(word, "nopass");
}

bool hf_passwords_words_revoke(struct hf_slice plain, const char *hash)
{
    struct hf_reader in = hf_reader(plain);
    bool revokes = false;

    while (*hash && hf_reader_left(&in) != 0 && !in.failed) {
        struct hf_slice word = hf_read_slice(&in);

        if (acl_is_password_reset(word))
            revokes = true;
        else if (word.len != 0 && hf_slice_is(hf_slice(word.ptr + 1, word.len - 1), hash))
            revokes = word.ptr[0] == '!' || (revokes && word.ptr[0] != '#');
    }
    return revokes;
}

/* A line without passwords leaves those of the settings: ACL SAVE of release 0.2 writes one for a node that has a
 * requirepass, and loading it must neither open the cluster nor lock it. */
bool hf_passwords_user_revokes(const struct hf_acl_user *u, const char *hash)
{
    return *hash && u->passwords.n != 0 && acl_list_find(&u->passwords, hf_slice_str(hash)) == NULL;
}
