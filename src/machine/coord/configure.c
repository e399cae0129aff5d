/* configure.c: applies the changes of a node's configuration; see command/configure.h. */
#include "command/configure.h"

#include "acl/binding.h"
#include "acl/passwords.h"
#include "command/args.h"
#include "coord/users.h"
#include "coord/verifier.h"

#define VERSION_BYTES_MAX 64u

struct change {
    enum hf_configure_password rule;
    struct hf_slice hash, version, lines;
    bool is_first;
};

struct line {
    struct hf_slice name, former, text;
};

static bool next_line(struct hf_reader *in, struct line *out)
{
    if (hf_reader_left(in) == 0 || in->failed)
        return false;
    out->name = hf_read_slice(in);
    out->former = hf_read_slice(in);
    out->text = hf_read_slice(in);
    in->failed = in->failed || out->name.len == 0 || out->name.len > HF_ACL_NAME_MAX;
    return !in->failed;
}

static void read_change(struct hf_reader *in, struct change *out)
{
    uint8_t rule = hf_read_u8(in);
    struct hf_reader lines;
    struct line line;

    out->rule = (enum hf_configure_password)rule;
    out->hash = hf_read_slice(in);
    out->is_first = hf_read_u8(in) != 0;
    out->version = hf_read_slice(in);
    out->lines = hf_read_bytes(in, hf_reader_left(in));
    lines = hf_reader(out->lines);
    while (next_line(&lines, &line))
        continue;
    in->failed = in->failed || lines.failed || rule > HF_CONFIGURE_ALWAYS || out->version.len > VERSION_BYTES_MAX ||
                 (out->hash.len != 0 && !hf_acl_is_hash(out->hash));
}

int hf_configure_plan(struct hf_plan *plan, const struct hf_args *args)
{
    struct hf_reader in = hf_reader(args->at[1]);
    struct change change;

    read_change(&in, &change);
    if (!hf_reader_done(&in))
        return hf_plan_refuse(plan, HF_ERR_SYNTAX);
    hf_buf_put(&plan->payload, args->at[1].ptr, args->at[1].len);
    return 0;
}

/* ---- the password -------------------------------------------------------------------------------- */

static bool replace_password(struct hf_apply_ctx *cx, const struct change *c, const struct hf_passwords *p,
                             struct hf_buf *error)
{
    struct hf_slice name = hf_slice_str("default");
    struct hf_acl_user *u = hf_passwords_stored_user(cx->store, name);
    bool is_new = !hf_acl_user_has_hash(u, c->hash) && !hf_passwords_is_revoked(p, (const char *)c->hash.ptr);
    bool is_done = true;

    if (c->rule == HF_CONFIGURE_ALWAYS ||
        (is_new && (c->rule == HF_CONFIGURE_IF_NEW || !hf_acl_user_needs_password(u)))) {
        uint8_t word[1 + HF_ACL_HASH_CHARS] = {'#'};
        struct hf_buf plain = {0};

        memcpy(word + 1, c->hash.ptr, HF_ACL_HASH_CHARS);
        hf_buf_put_slice(&plain, hf_slice_str("resetpass"));
        hf_buf_put_slice(&plain, hf_slice(word, sizeof word));
        is_done = hf_passwords_change_user(cx, name, u, hf_buf_slice(&plain), error);
        hf_verifiers_prune(cx, name);
        hf_buf_free(&plain);
    }
    hf_acl_user_free(u);
    return is_done;
}

/* ---- the users ----------------------------------------------------------------------------------- */

static void find_other_user(void *data, struct hf_slice name, struct hf_slice text)
{
    (void)text;
    *(bool *)data |= !hf_users_is_default(name);
}

static bool takes_users(struct hf_store *s, const struct change *c)
{
    struct hf_slice version;
    bool has_users = hf_store_setting_get(s, hf_slice_str(HF_PASSWORDS_ACL_FILE), &version);

    if (c->version.len == 0 || (has_users && hf_slice_eq(version, c->version)))
        return false;
    if (c->is_first)
        hf_store_user_visit(s, find_other_user, &has_users);
    return !(c->is_first && has_users);
}

static struct hf_acl_user *merge(struct hf_store *s, const struct line *line)
{
    struct hf_acl_user *next = hf_acl_user_parse(line->text), *stored = hf_passwords_stored_user(s, line->name);
    struct hf_acl_user *former = line->former.len != 0 ? hf_acl_user_parse(line->former) : NULL;

    hf_passwords_merge(next, former, stored, hf_users_is_default(line->name));
    hf_acl_user_free(former);
    hf_acl_user_free(stored);
    return next;
}

static bool may_change(struct hf_store *s, const struct line *line, struct hf_buf *error)
{
    struct hf_acl_user *next;
    bool is_allowed;

    if (line->text.len == 0)
        return true;
    if (!hf_binding_check(s, line->name, line->text, error))
        return false;
    if (!hf_users_is_default(line->name))
        return true;
    next = merge(s, line);
    is_allowed = hf_passwords_may_load(s, next, error);
    hf_acl_user_free(next);
    return is_allowed;
}

/* As in ACL LOAD, the user that was created with a tenant stays. So does `default`, with its rules, because the initial
 * ones would grant more. */
static bool change_user(struct hf_apply_ctx *cx, const struct line *line, struct hf_buf *error)
{
    bool is_done = true;

    if (line->text.len != 0) {
        struct hf_acl_user *next = merge(cx->store, line);

        is_done = hf_passwords_put_user(cx, line->name, next, error);
        hf_acl_user_free(next);
    } else if (!hf_users_is_default(line->name) && !hf_slice_eq(hf_binding_tenant(line->former), line->name)) {
        (void)hf_binding_delete_user(cx, line->name);
    }
    hf_verifiers_prune(cx, line->name);
    return is_done;
}

/* Only a lack of room can leave a part of the changes undone. The deletions are then made nevertheless. */
static bool change_users(struct hf_apply_ctx *cx, const struct change *c, struct hf_buf *error)
{
    struct hf_buf later = {0};
    bool is_done = true;
    struct line line;

    for (struct hf_reader in = hf_reader(c->lines); next_line(&in, &line);)
        is_done = change_user(cx, &line, is_done ? error : &later) && is_done;
    if (is_done)
        hf_passwords_note_acl_file(cx, c->version);
    hf_buf_free(&later);
    return is_done;
}

void hf_configure_apply(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_buf error = {0};
    struct hf_passwords p;
    struct change c;
    struct line line;
    bool has_users, is_done = true;

    read_change(in, &c);
    if (!hf_reader_done(in))
        return;
    hf_passwords_read(cx->store, &p);
    has_users = takes_users(cx->store, &c);
    for (struct hf_reader lines = hf_reader(c.lines); has_users && is_done && next_line(&lines, &line);)
        is_done = may_change(cx->store, &line, &error);
    /* The password comes first, so that the passwords of `default` in a new cluster's ACL file are added to it. */
    is_done = is_done && (c.hash.len == 0 || replace_password(cx, &c, &p, &error));
    if (is_done && (!has_users || change_users(cx, &c, &error)))
        hf_reply_ok(out);
    else
        hf_users_refuse(cx->store, &error, out);
    hf_buf_free(&error);
}
