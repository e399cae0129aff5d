/* revoke.c: the state changes that give the user `default` passwords and revoke them. See passwords.h. */
#include "acl/binding.h"
#include "acl/internal.h"
#include "acl/passwords.h"
#include "command/feed.h"

#include <inttypes.h>
#include <stdio.h>

static_assert(sizeof((struct hf_passwords *)0)->revoked <= HF_SETTING_VALUE_MAX, "the list is one setting");
static_assert(HF_PASSWORDS_NODES_MAX < HF_PASSWORDS_REVOKED_MAX, "some revoked password can always be forgotten");

static void take_setting(void *data, struct hf_slice name, struct hf_slice value)
{
    hf_passwords_take(data, name, value);
}

void hf_passwords_read(struct hf_store *s, struct hf_passwords *out)
{
    memset(out, 0, sizeof *out);
    hf_store_setting_visit(s, take_setting, out);
}

struct hf_acl_user *hf_passwords_stored_user(struct hf_store *s, struct hf_slice name)
{
    struct hf_slice text;

    if (hf_store_user_get(s, name, &text))
        return hf_acl_user_parse(text);
    return hf_slice_eq(name, hf_slice_str("default")) ? hf_acl_user_default() : hf_acl_user_new();
}

bool hf_passwords_are_replicated(struct hf_store *s, struct hf_reply *out)
{
    struct hf_slice value;
    bool is_there = hf_store_setting_get(s, hf_slice_str(HF_PASSWORDS_REPLICATED), &value);

    if (is_there && out != NULL)
        hf_reply_error(out, "TRYAGAIN the upgrade was finalized meanwhile; the password was not changed");
    return is_there;
}

static void put(struct hf_apply_ctx *cx, const char *name, struct hf_slice value)
{
    hf_store_setting_put(cx->store, hf_slice_str(name), value);
    cx->are_settings_changed = true;
}

static void put_index(struct hf_apply_ctx *cx, const char *name)
{
    char text[24];

    snprintf(text, sizeof text, "%" PRIu64, cx->revision >> 16);
    put(cx, name, hf_slice_str(text));
}

/* ---- the list of revoked passwords ------------------------------------------------------------------- */

static void put_revoked(struct hf_apply_ctx *cx, const struct hf_passwords *p)
{
    put(cx, HF_PASSWORDS_REVOKED, hf_slice(p->revoked, p->n_revoked * sizeof p->revoked[0]));
}

static void forget(struct hf_passwords *p, uint32_t i)
{
    if (i < p->n_revoked)
        memmove(p->revoked + i, p->revoked + i + 1, (--p->n_revoked - i) * sizeof p->revoked[0]);
}

/* hash: at least HF_PASSWORDS_REVOKED_CHARS characters. */
static void revoke_hash(struct hf_passwords *p, const char *hash)
{
    uint32_t oldest = 0;

    if (hf_passwords_is_revoked(p, hash))
        return;
    if (p->n_revoked == HF_PASSWORDS_REVOKED_MAX) {
        while (acl_is_registered(p, p->revoked[oldest]))
            oldest++;
        forget(p, oldest);
    }
    memcpy(p->revoked[p->n_revoked++], hash, sizeof p->revoked[0]);
}

/* `default` had its own passwords `before` and has those of `after` now. */
static void revoke_own(struct hf_passwords *p, const struct hf_acl_user *before, const struct hf_acl_user *after)
{
    for (uint32_t i = 0; i < before->passwords.n; i++) {
        struct hf_slice hash = acl_slice(&before->passwords.at[i]);

        if (hash.len == HF_ACL_HASH_CHARS && acl_list_find(&after->passwords, hash) == NULL)
            revoke_hash(p, (const char *)hash.ptr);
    }
}

static void revoke_clusters(struct hf_apply_ctx *cx, struct hf_passwords *p)
{
    revoke_hash(p, p->cluster);
    put(cx, HF_PASSWORDS_CLUSTER, hf_slice("", 0));
}

/* ---- ACL SETUSER ------------------------------------------------------------------------------------- */

struct removal {
    bool is_any;   /* some word removes passwords */
    bool is_reset; /* some word removes all of them */
    bool is_nopass;
};

static struct removal find_removal(struct hf_slice plain)
{
    struct hf_reader in = hf_reader(plain);
    struct removal r = {0};

    while (hf_reader_left(&in) != 0 && !in.failed) {
        struct hf_slice word = hf_read_slice(&in), value;
        enum hf_scram_hash hash;

        r.is_any = r.is_any || hf_acl_is_credential_rule(word, &hash, &value); /* it replaces the previous one */
        r.is_nopass = r.is_nopass || hf_slice_is(word, "nopass");
        r.is_reset = r.is_reset || acl_is_password_reset(word);
        r.is_any = r.is_any || r.is_reset || (word.len != 0 && word.ptr[0] == '!');
    }
    return r;
}

static bool is_from_setting(const struct hf_passwords *p, struct hf_slice hash)
{
    bool is_valid = *p->cluster && hf_slice_is(hash, p->cluster);

    for (uint32_t i = 0; i < p->n_nodes && !is_valid; i++)
        is_valid = hf_slice_is(hash, p->nodes[i].hash) && !hf_passwords_is_revoked(p, p->nodes[i].hash);
    return is_valid;
}

/* The words as they concern the user's own passwords. "!hash" of a setting's password becomes "#hash !hash", which
 * cannot fail and ends nopass. While cluster-requirepass remains, nopass stays, so that clearing that setting still
 * removes the requirement. */
static void put_own_words(const struct hf_passwords *p, const struct hf_acl_user *u, struct hf_slice plain,
                          struct hf_buf *out)
{
    bool keeps_nopass = u->is_without_password && *p->cluster && !hf_passwords_words_revoke(plain, p->cluster);
    struct hf_reader in = hf_reader(plain);

    while (hf_reader_left(&in) != 0 && !in.failed) {
        struct hf_slice word = hf_read_slice(&in);

        keeps_nopass = keeps_nopass && (word.len == 0 || word.ptr[0] != '#');
        if (word.len != 0 && word.ptr[0] == '!' && is_from_setting(p, hf_slice(word.ptr + 1, word.len - 1))) {
            if (keeps_nopass)
                continue;
            hf_buf_put_slice(out, word);
            out->data[out->len - word.len] = '#';
        }
        hf_buf_put_slice(out, word);
    }
}

static bool store_user(struct hf_apply_ctx *cx, struct hf_slice name, const struct hf_acl_user *u, struct hf_buf *error)
{
    struct hf_buf text = {0};
    bool is_done;

    hf_acl_user_describe(u, &text);
    is_done = hf_binding_put_user(cx, name, hf_buf_slice(&text), error);
    hf_buf_free(&text);
    return is_done;
}

/* After a reset, a password that the same command adds again belongs to the user and no longer to its setting. */
static bool words_remove(struct hf_slice plain, struct removal r, const char *hash)
{
    return *hash && (r.is_reset || hf_passwords_words_revoke(plain, hash));
}

static bool change_default(struct hf_apply_ctx *cx, struct hf_slice name, struct hf_acl_user *u, struct hf_slice plain,
                           struct removal r, struct hf_buf *error)
{
    struct hf_buf words = {0}, text = {0};
    struct hf_acl_user *before;
    struct hf_passwords p;
    bool is_done;

    hf_passwords_read(cx->store, &p);
    hf_acl_user_describe(u, &text);
    before = hf_acl_user_parse(hf_buf_slice(&text));
    put_own_words(&p, u, plain, &words);
    is_done = hf_acl_user_change_plain(u, hf_buf_slice(&words), error);
    if (is_done && r.is_nopass && u->is_without_password && p.n_nodes != 0) {
        hf_buf_printf(error,
                      "nopass would have no effect on node %" PRIu64
                      ", which has a requirepass: clear it there with CONFIG SET first",
                      p.nodes[0].id);
        is_done = false;
    }
    is_done = is_done && store_user(cx, name, u, error);
    if (is_done) {
        revoke_own(&p, before, u);
        for (uint32_t i = 0; i < p.n_nodes; i++)
            if (words_remove(plain, r, p.nodes[i].hash))
                revoke_hash(&p, p.nodes[i].hash);
        if (words_remove(plain, r, p.cluster))
            revoke_clusters(cx, &p);
        if (!p.is_replicated && u->is_without_password && r.is_nopass) { /* none is left to keep out */
            p.n_revoked = 0;
            put(cx, HF_PASSWORDS_RESET, hf_slice("", 0));
        } else if (!p.is_replicated && r.is_reset) {
            put_index(cx, HF_PASSWORDS_RESET);
        }
        put_revoked(cx, &p);
    }
    hf_acl_user_free(before);
    hf_buf_free(&words);
    hf_buf_free(&text);
    return is_done;
}

bool hf_passwords_change_user(struct hf_apply_ctx *cx, struct hf_slice name, struct hf_acl_user *u,
                              struct hf_slice plain, struct hf_buf *error)
{
    struct removal r = find_removal(plain);
    bool revokes = r.is_any && hf_store_level(cx->store) >= HF_LEVEL_REVOCATION, is_done;

    if (revokes && hf_slice_eq(name, hf_slice_str("default")))
        is_done = change_default(cx, name, u, plain, r, error);
    else
        is_done = hf_acl_user_change_plain(u, plain, error) && store_user(cx, name, u, error);
    if (is_done && revokes)
        put_index(cx, HF_PASSWORDS_CHANGED);
    return is_done;
}

/* ---- ACL files --------------------------------------------------------------------------------------- */

bool hf_passwords_may_load(struct hf_store *s, const struct hf_acl_user *next, struct hf_buf *error)
{
    struct hf_acl_user *stored = hf_passwords_stored_user(s, hf_slice_str("default"));
    struct hf_passwords p;
    bool revives;

    hf_passwords_read(s, &p);
    revives = hf_passwords_revives(&p, stored, next);
    if (revives)
        hf_buf_printf(error, "the ACL file gives the user default a password that was replaced: remove it from the "
                             "file, or first add it again with ACL SETUSER. Nothing was changed");
    hf_acl_user_free(stored);
    return !revives;
}

bool hf_passwords_put_user(struct hf_apply_ctx *cx, struct hf_slice name, const struct hf_acl_user *u,
                           struct hf_buf *error)
{
    struct hf_acl_user *before = hf_passwords_stored_user(cx->store, name);
    bool is_done = store_user(cx, name, u, error);

    if (is_done && hf_slice_eq(name, hf_slice_str("default"))) {
        struct hf_passwords p;

        hf_passwords_read(cx->store, &p);
        revoke_own(&p, before, u);
        put_revoked(cx, &p);
    }
    if (is_done)
        put_index(cx, HF_PASSWORDS_CHANGED);
    hf_acl_user_free(before);
    return is_done;
}

void hf_passwords_note_acl_file(struct hf_apply_ctx *cx, struct hf_slice version)
{
    put(cx, HF_PASSWORDS_ACL_FILE, version);
}

bool hf_passwords_replace_default(struct hf_apply_ctx *cx, const struct hf_acl_user *before,
                                  const struct hf_acl_user *after, struct hf_buf *error)
{
    struct hf_passwords p;

    if (hf_store_level(cx->store) < HF_LEVEL_REVOCATION)
        return true;
    hf_passwords_read(cx->store, &p);
    for (uint32_t i = 0; i < p.n_nodes; i++) {
        if (after->is_without_password && !*p.cluster && hf_passwords_is_revoked(&p, p.nodes[i].hash)) {
            hf_buf_printf(error,
                          "the ACL file gives the user default no password, and the requirepass of node %" PRIu64
                          " is revoked: no password would be valid there. Nothing was changed",
                          p.nodes[i].id);
            return false;
        }
    }
    put_index(cx, HF_PASSWORDS_CHANGED);
    if (after->passwords.n == 0)
        return true;
    revoke_own(&p, before, after);
    for (uint32_t i = 0; i < p.n_nodes; i++)
        if (hf_passwords_user_revokes(after, p.nodes[i].hash))
            revoke_hash(&p, p.nodes[i].hash);
    if (hf_passwords_user_revokes(after, p.cluster))
        revoke_clusters(cx, &p);
    put_index(cx, HF_PASSWORDS_RESET);
    put_revoked(cx, &p);
    return true;
}

/* ---- the requirepass of a node ----------------------------------------------------------------------- */

static void put_node(struct hf_apply_ctx *cx, uint64_t id, const char *hash)
{
    char name[HF_SETTING_NAME_MAX];

    snprintf(name, sizeof name, HF_PASSWORDS_NODE "%" PRIu64, id);
    put(cx, name, hf_slice_str(hash));
}

bool hf_passwords_register(struct hf_apply_ctx *cx, uint64_t id, const char *hash, uint64_t since)
{
    struct hf_passwords p;

    hf_passwords_read(cx->store, &p);
    if (*hash && !*hf_passwords_of_node(&p, id) && p.n_nodes == HF_PASSWORDS_NODES_MAX)
        return false;
    if (*hash && since == HF_PASSWORDS_SET_NOW)
        forget(&p, acl_find_revoked(&p, hash));
    else if (*hash && hf_passwords_missed_reset(&p, hash, since))
        revoke_hash(&p, hash);
    put_revoked(cx, &p);
    put_node(cx, id, hash);
    return true;
}

uint32_t hf_passwords_count(struct hf_store *s, const struct hf_passwords *p)
{
    struct hf_acl_user *u = hf_passwords_stored_user(s, hf_slice_str("default"));
    uint32_t n;

    hf_passwords_add_to(p, u);
    n = u->passwords.n;
    hf_acl_user_free(u);
    return n;
}

/* If the users leave no room for `default`, the settings remain its passwords, because it would otherwise be open. */
void hf_passwords_replicate(struct hf_apply_ctx *cx)
{
    struct hf_slice name = hf_slice_str("default");
    struct hf_acl_user *u = hf_passwords_stored_user(cx->store, name);
    struct hf_buf error = {0};
    struct hf_passwords p;

    hf_passwords_read(cx->store, &p);
    hf_passwords_add_to(&p, u);
    if ((!*p.cluster && p.n_nodes == 0) || store_user(cx, name, u, &error)) {
        for (uint32_t i = 0; i < p.n_nodes; i++)
            put_node(cx, p.nodes[i].id, "");
        put(cx, HF_PASSWORDS_CLUSTER, hf_slice("", 0));
        put(cx, HF_PASSWORDS_RESET, hf_slice("", 0));
        put(cx, HF_PASSWORDS_REPLICATED, hf_slice_str("yes"));
    }
    hf_buf_free(&error);
    hf_acl_user_free(u);
}
