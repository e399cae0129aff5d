/* verifier.c: the SCRAM verifiers of users' passwords. They cannot be derived from a password's hash, so the node that
 * receives a cleartext password computes them. A user's salt and verifiers are one row of the broker's database, with
 * the key 'u' and the user's name, and are not part of its text. */
#include "coord/verifier.h"

#include "acl/acl.h"
#include "command/args.h"
#include "store/watch.h"

static_assert(sizeof((struct hf_verifier *)0)->hash == HF_ACL_HASH_CHARS, "a verifier names its password by hash");

static bool is_well_formed(struct hf_slice name, struct hf_slice value)
{
    return name.len <= HF_ACL_NAME_MAX && value.len > HF_VERIFIER_SALT_BYTES &&
           (value.len - HF_VERIFIER_SALT_BYTES) % sizeof(struct hf_verifier) == 0;
}

static struct hf_slice key_of(struct hf_slice name, uint8_t bytes[1 + HF_ACL_NAME_MAX])
{
    bytes[0] = 'u';
    memcpy(bytes + 1, name.ptr, name.len);
    return hf_slice(bytes, 1 + name.len);
}

void hf_verifiers_read(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    unsigned before = hf_store_selected(cx->store);
    uint8_t key[1 + HF_ACL_NAME_MAX];
    struct hf_row row;

    hf_store_select(cx->store, HF_DATABASE_BROKER);
    if (args->at[1].len <= HF_ACL_NAME_MAX && hf_store_get(cx->store, key_of(args->at[1], key), &row))
        hf_reply_bulk(out, row.value);
    else
        hf_reply_bulk_str(out, "");
    hf_store_select(cx->store, before);
}

static bool has_hash(const struct hf_buf *value, const uint8_t *hash)
{
    for (size_t at = HF_VERIFIER_SALT_BYTES; at < value->len; at += sizeof(struct hf_verifier))
        if (memcmp(value->data + at, hash, HF_ACL_HASH_CHARS) == 0)
            return true;
    return false;
}

/* Appends those verifiers of `from` that are valid for the user, have the salt of `to`, and fit. */
static void add_valid(struct hf_buf *to, struct hf_slice from, const struct hf_acl_user *user)
{
    if (from.len == 0 || (to->len != 0 && memcmp(to->data, from.ptr, HF_VERIFIER_SALT_BYTES) != 0))
        return;
    for (size_t at = HF_VERIFIER_SALT_BYTES; at < from.len; at += sizeof(struct hf_verifier)) {
        if (to->len / sizeof(struct hf_verifier) == HF_VERIFIERS_MAX || has_hash(to, from.ptr + at) ||
            !hf_acl_user_has_hash(user, hf_slice(from.ptr + at, HF_ACL_HASH_CHARS)))
            continue;
        if (to->len == 0)
            hf_buf_put(to, from.ptr, HF_VERIFIER_SALT_BYTES);
        hf_buf_put(to, from.ptr + at, sizeof(struct hf_verifier));
    }
}

static void update(struct hf_apply_ctx *cx, struct hf_slice name, struct hf_slice added)
{
    struct hf_store *s = cx->store;
    unsigned before = hf_store_selected(s);
    uint8_t bytes[1 + HF_ACL_NAME_MAX];
    struct hf_slice key = key_of(name, bytes), text;
    struct hf_acl_user *user = hf_store_user_get(s, name, &text) ? hf_acl_user_parse(text) : hf_acl_user_new();
    struct hf_buf value = {0};
    struct hf_row old;

    hf_store_report_user(s, name);
    hf_store_select(s, HF_DATABASE_BROKER);
    add_valid(&value, added, user);
    if (hf_store_get(s, key, &old))
        add_valid(&value, old.value, user);
    if (value.len != 0)
        hf_store_put(s, key, &(struct hf_row){.type = HF_TYPE_STRING, .version = 1, .value = hf_buf_slice(&value)});
    else
        (void)hf_store_del(s, key);
    hf_store_select(s, before);
    hf_buf_free(&value);
    hf_acl_user_free(user);
}

void hf_verifiers_prune(struct hf_apply_ctx *cx, struct hf_slice name)
{
    if (hf_store_count_in(cx->store, HF_DATABASE_BROKER, NULL) != 0)
        update(cx, name, hf_slice(NULL, 0));
}

static size_t keys_at(enum hf_scram_hash hash)
{
    return HF_VERIFIER_SALT_BYTES +
           (hash == HF_SCRAM_SHA_256 ? offsetof(struct hf_verifier, sha_256) : offsetof(struct hf_verifier, sha_512));
}

/* The keys of a disabled mechanism are zero, for which no proof is valid. */
bool hf_verifiers_serve(struct hf_slice stored, enum hf_scram_hash hash)
{
    static const uint8_t zeros[32];

    for (size_t at = keys_at(hash); at + sizeof zeros <= stored.len; at += sizeof(struct hf_verifier))
        if (memcmp(stored.ptr + at, zeros, sizeof zeros) != 0)
            return true;
    return false;
}

static void copy_stored(struct hf_store *s, struct hf_slice name, struct hf_buf *out)
{
    unsigned before = hf_store_selected(s);
    uint8_t key[1 + HF_ACL_NAME_MAX];
    struct hf_row row;

    hf_store_select(s, HF_DATABASE_BROKER);
    if (hf_store_get(s, key_of(name, key), &row))
        hf_buf_put(out, row.value.ptr, row.value.len);
    hf_store_select(s, before);
}

bool hf_verifiers_exist(struct hf_apply_ctx *cx, struct hf_slice name, enum hf_scram_hash hash)
{
    struct hf_buf stored = {0};
    bool exist;

    copy_stored(cx->store, name, &stored);
    exist = hf_verifiers_serve(hf_buf_slice(&stored), hash);
    hf_buf_free(&stored);
    return exist;
}

void hf_verifiers_disable(struct hf_apply_ctx *cx, struct hf_slice name, enum hf_scram_hash hash)
{
    struct hf_buf stored = {0};

    copy_stored(cx->store, name, &stored);
    for (size_t at = keys_at(hash); at < stored.len; at += sizeof(struct hf_verifier))
        memset(stored.data + at, 0, 2 * hf_scram_key_bytes(hash));
    if (stored.len != 0)
        update(cx, name, hf_buf_slice(&stored));
    hf_buf_free(&stored);
}

int hf_verifiers_plan(struct hf_plan *plan, const struct hf_args *args)
{
    if (!is_well_formed(args->at[1], args->at[2]))
        return hf_plan_refuse(plan, HF_ERR_SYNTAX);
    hf_plan_put_bytes(plan, args->at[1]);
    hf_plan_put_bytes(plan, args->at[2]);
    return 0;
}

void hf_verifiers_apply(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice name = hf_read_slice(in), added = hf_read_slice(in);

    in->failed = in->failed || !is_well_formed(name, added);
    if (!hf_reader_done(in))
        return;
    update(cx, name, added);
    hf_reply_ok(out);
}
