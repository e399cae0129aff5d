/* edit.c: see edit.h. */
#include "coord/edit.h"

#include "acl/passwords.h"
#include "base/mem.h"
#include "command/args.h"
#include "coord/verifier.h"

#define ERR_ROOM "There is no room: the users of the cluster have reached their limit."

static const struct hf_slice nothing = {(const uint8_t *)"", 0};

static void put_result(struct hf_buf *out, uint32_t index, enum hf_edit_status status, struct hf_slice user,
                       struct hf_slice message)
{
    hf_buf_put_u32(out, index);
    hf_buf_put_u8(out, (uint8_t)status);
    hf_buf_put_slice(out, user);
    hf_buf_put_slice(out, message);
}

static bool is_default(struct hf_slice name)
{
    return hf_slice_eq(name, hf_slice_str("default"));
}

/* Returns NULL if the user does not exist. */
static struct hf_acl_user *find_user(struct hf_store *s, struct hf_slice name)
{
    struct hf_slice text;

    if (hf_store_user_get(s, name, &text))
        return hf_acl_user_parse(text);
    return is_default(name) ? hf_acl_user_default() : NULL;
}

static struct hf_acl_user *new_user(void)
{
    return hf_acl_user_parse(hf_slice_str("on"));
}

static enum hf_edit_status refuse(struct hf_buf *error, enum hf_edit_status status, const char *message)
{
    hf_buf_printf(error, "%s", message);
    return status;
}

static enum hf_edit_status store(struct hf_apply_ctx *cx, struct hf_slice name, struct hf_acl_user *u,
                                 struct hf_slice plain, struct hf_buf *error)
{
    if (hf_passwords_change_user(cx, name, u, plain, error))
        return HF_EDIT_DONE;
    return refuse(error, HF_EDIT_REFUSED, error->len == 0 ? ERR_ROOM : "");
}

/* ---- rules and quotas ---------------------------------------------------------------------------- */

/* As in Kafka, a change of a credential ends all earlier logins of its mechanism, so also those with a password. */
static enum hf_edit_status change_rules(struct hf_apply_ctx *cx, struct hf_slice name, struct hf_acl_user *u,
                                        struct hf_slice plain, struct hf_buf *error)
{
    bool is_replaced[HF_SCRAM_HASHES] = {false};
    enum hf_edit_status status;

    for (struct hf_reader in = hf_reader(plain); hf_reader_left(&in) != 0 && !in.failed;) {
        struct hf_credential credential;
        enum hf_scram_hash hash;
        struct hf_slice value;

        if (!hf_acl_is_credential_rule(hf_read_slice(&in), &hash, &value))
            continue;
        is_replaced[hash] = true;
        if (value.len != 0 && !hf_acl_user_needs_password(u))
            return refuse(error, HF_EDIT_REFUSED,
                          "The user has the rule nopass, which a credential would end for all protocols. Use another "
                          "user, or first set a password with ACL SETUSER.");
        if (value.len == 0 && !hf_acl_user_credential(u, hash, &credential) && !hf_verifiers_exist(cx, name, hash))
            return refuse(error, HF_EDIT_NOT_FOUND, "The user has no credential for this mechanism.");
    }
    status = store(cx, name, u, plain, error);
    for (enum hf_scram_hash hash = HF_SCRAM_SHA_256; hash <= HF_SCRAM_SHA_512; hash++)
        if (status == HF_EDIT_DONE && is_replaced[hash])
            hf_verifiers_disable(cx, name, hash);
    return status;
}

static enum hf_edit_status change_quotas(struct hf_apply_ctx *cx, struct hf_slice name, struct hf_acl_user *u,
                                         struct hf_slice data, bool only_validates, struct hf_buf *error)
{
    enum hf_edit_status status = HF_EDIT_DONE;
    struct hf_reader in = hf_reader(data);
    struct hf_buf plain = {0};
    uint64_t quotas[HF_QUOTAS];
    bool differs = false;

    hf_acl_user_quotas(u, quotas);
    for (unsigned i = 0; i < HF_QUOTAS; i++) {
        uint64_t value = hf_read_u64(&in);

        if (value == HF_EDIT_UNCHANGED)
            continue;
        differs = differs || quotas[i] != value;
        quotas[i] = value;
    }
    if (!hf_acl_quota_rules(quotas, &plain))
        status = refuse(error, HF_EDIT_REFUSED,
                        "A user has one limit for produced and fetched bytes together, so producer_byte_rate and "
                        "consumer_byte_rate cannot differ. Set both in one request, or remove one.");
    else if (differs && !only_validates)
        status = store(cx, name, u, hf_buf_slice(&plain), error);
    hf_buf_free(&plain);
    return status;
}

static void change_users(struct hf_apply_ctx *cx, struct hf_slice kind, struct hf_reader in, struct hf_buf *out)
{
    for (uint32_t i = 0; hf_reader_left(&in) != 0; i++) {
        struct hf_slice name = hf_read_slice(&in), data = hf_read_slice(&in);
        struct hf_acl_user *u = find_user(cx->store, name);
        struct hf_buf error = {0};
        enum hf_edit_status status;

        if (u == NULL)
            u = new_user();
        if (hf_slice_is(kind, "rules"))
            status = change_rules(cx, name, u, data, &error);
        else
            status = change_quotas(cx, name, u, data, hf_slice_is(kind, "validate"), &error);
        put_result(out, i, status, name, hf_buf_slice(&error));
        hf_acl_user_free(u);
        hf_buf_free(&error);
    }
}

/* ---- deletion of ACLs ---------------------------------------------------------------------------- */

struct deletion {
    struct hf_buf *out;
    uint32_t n_filters, n_matches;
    struct hf_slice users[HF_EDIT_FILTERS_MAX];
    struct hf_acl_entry filters[HF_EDIT_FILTERS_MAX];
    /* The current user, and the filters that apply to it. */
    struct hf_slice user;
    uint32_t indexes[HF_EDIT_FILTERS_MAX];
    struct hf_acl_entry chosen[HF_EDIT_FILTERS_MAX];
};

static void on_match(void *data, uint32_t filter, const struct hf_acl_entry *entry, const char *refusal)
{
    struct deletion *d = data;

    put_result(d->out, d->indexes[filter], refusal != NULL ? HF_EDIT_REFUSED : HF_EDIT_DONE, d->user,
               refusal != NULL ? hf_slice_str(refusal) : nothing);
    hf_acl_entry_put(entry, d->out);
    d->n_matches++;
}

static void delete_of_user(struct hf_apply_ctx *cx, struct deletion *d)
{
    struct hf_buf error = {0};
    struct hf_acl_user *u;
    size_t mark = d->out->len;
    uint32_t n = 0;

    for (uint32_t i = 0; i < d->n_filters; i++) {
        if (d->users[i].len == 0 || hf_slice_eq(d->users[i], d->user)) {
            d->indexes[n] = i;
            d->chosen[n++] = d->filters[i];
        }
    }
    if (n == 0)
        return;
    u = find_user(cx->store, d->user);
    hf_acl_user_set_level(u, hf_store_level(cx->store));
    if (d->n_matches >= HF_EDIT_MATCHES_MAX)
        (void)refuse(&error, HF_EDIT_REFUSED, "The filters match too many ACLs, and only some were deleted.");
    else if (hf_acl_entries_delete(u, d->chosen, n, on_match, d))
        (void)store(cx, d->user, u, nothing, &error);
    if (error.len != 0)
        d->out->len = mark;
    for (uint32_t i = 0; i < n && error.len != 0; i++) {
        put_result(d->out, d->indexes[i], HF_EDIT_REFUSED, nothing, hf_buf_slice(&error));
        d->users[d->indexes[i]] = hf_slice_str(" "); /* a failed filter applies to no further user */
    }
    hf_acl_user_free(u);
    hf_buf_free(&error);
}

static void put_name(void *data, struct hf_slice name, struct hf_slice text)
{
    (void)text;
    if (!is_default(name))
        hf_buf_put_slice(data, name);
}

static void delete_acls(struct hf_apply_ctx *cx, struct hf_reader in, struct hf_buf *out)
{
    struct deletion *d = hf_calloc(1, sizeof *d);
    struct hf_buf names = {0};

    d->out = out;
    for (; hf_reader_left(&in) != 0; d->n_filters++) {
        struct hf_reader filter;

        d->users[d->n_filters] = hf_read_slice(&in);
        filter = hf_reader(hf_read_slice(&in));
        d->filters[d->n_filters] = hf_acl_entry_read(&filter);
    }
    hf_buf_put_slice(&names, hf_slice_str("default"));
    hf_store_user_visit(cx->store, put_name, &names);
    for (struct hf_reader each = hf_reader(hf_buf_slice(&names)); hf_reader_left(&each) != 0;) {
        d->user = hf_read_slice(&each);
        delete_of_user(cx, d);
    }
    hf_buf_free(&names);
    hf_free(d);
}

/* ---- the command --------------------------------------------------------------------------------- */

static bool is_well_formed(struct hf_reader in)
{
    struct hf_slice kind = hf_read_slice(&in);
    bool deletes = hf_slice_is(kind, "delete");

    for (uint32_t n = 0; hf_reader_left(&in) != 0 && !in.failed; n++) {
        size_t len = hf_read_slice(&in).len;

        (void)hf_read_slice(&in);
        if (deletes ? n == HF_EDIT_FILTERS_MAX : len == 0 || len > HF_ACL_NAME_MAX)
            return false;
    }
    return !in.failed &&
           (deletes || hf_slice_is(kind, "rules") || hf_slice_is(kind, "quotas") || hf_slice_is(kind, "validate"));
}

int hf_edit_plan(struct hf_plan *plan, const struct hf_args *args)
{
    for (uint32_t i = 1; i < args->n; i++)
        hf_plan_put_bytes(plan, args->at[i]);
    return is_well_formed(hf_reader(hf_buf_slice(&plan->payload))) ? 0 : hf_plan_refuse(plan, HF_ERR_SYNTAX);
}

void hf_edit_apply(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_reader words = hf_reader(hf_read_bytes(in, hf_reader_left(in)));
    struct hf_buf results = {0};
    struct hf_slice kind;

    in->failed = in->failed || !is_well_formed(words);
    if (!hf_reader_done(in))
        return;
    kind = hf_read_slice(&words);
    if (hf_slice_is(kind, "delete"))
        delete_acls(cx, words, &results);
    else
        change_users(cx, kind, words, &results);
    hf_reply_bulk(out, hf_buf_slice(&results));
    hf_buf_free(&results);
}
