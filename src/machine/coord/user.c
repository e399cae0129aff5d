/* user.c: the ACL commands. Users are stored in the state as text (acl/acl.h), so they are the same on all nodes, in
 * backups and after a failover. The log contains no cleartext passwords, because planning converts the words to their
 * plain form.
 *
 * The user `default` always exists. It has no stored text until it is first changed. */
#include "acl/binding.h"
#include "acl/passwords.h"
#include "command/args.h"
#include "command/configure.h"
#include "command/ops.h"
#include "command/rows.h"
#include "coord/users.h"
#include "coord/verifier.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/util.h"
#include "command/hidden.h"
#include "command/local_ops.h"
#include "command/operation.h"
#include "entry/entry.h"
#include "store/users.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/random.h>

static_assert(HF_ACL_NAME_MAX == HF_USER_NAME_MAX && HF_ACL_USERS_MAX == HF_USERS_MAX, "the store has the same room");

#define DEFAULT_USER "default"
#define ERR_ROOM     "ERR there is no room: the limit is %u users, of %u bytes in total"

/* ---- SETUSER, DELUSER ---------------------------------------------------------------------------- */

static int refuse_name(struct hf_plan *plan, struct hf_slice name)
{
    if (name.len > HF_ACL_NAME_MAX)
        return hf_plan_refuse(plan, "ERR the name of a user can have at most 255 bytes");
    if (name.len == 0)
        return hf_plan_refuse(plan, "ERR the name of a user cannot be empty");
    for (size_t i = 0; i < name.len; i++)
        if (name.ptr[i] == ' ' || name.ptr[i] == 0 || (name.ptr[i] >= '\t' && name.ptr[i] <= '\r'))
            return hf_plan_refuse(plan, "ERR Usernames can't contain spaces or null characters");
    return 0;
}

static int plan_setuser(struct hf_plan *plan, const struct hf_args *args)
{
    struct hf_buf plain = {0}, error = {0};
    int rc = refuse_name(plan, args->at[2]);

    if (rc != 0)
        return rc;
    if (hf_acl_plain(args->at + 3, args->n - 3, &plain, &error)) {
        hf_plan_put_bytes(plan, args->at[2]);
        hf_plan_put_bytes(plan, hf_buf_slice(&plain));
        hf_plan_needs(plan, hf_acl_plain_rates_level(hf_buf_slice(&plain)));
        if (hf_acl_plain_has_kafka(hf_buf_slice(&plain)))
            hf_plan_needs(plan, HF_LEVEL_KAFKA_ADMIN);
    } else {
        hf_reply_errorf(&plan->refusal, "ERR %.*s", (int)error.len, (const char *)error.data);
        rc = -1;
    }
    hf_buf_free(&plain);
    hf_buf_free(&error);
    return rc;
}

void hf_users_refuse(struct hf_store *s, const struct hf_buf *error, struct hf_reply *out)
{
    if (error->len == 0)
        hf_reply_errorf(out, ERR_ROOM, hf_store_users_limit(s).n, hf_store_users_limit(s).bytes);
    else
        hf_reply_errorf(out, "ERR %.*s", (int)error->len, (const char *)error->data);
}

static void apply_setuser(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice name = hf_read_slice(in), plain = hf_read_slice(in);
    struct hf_buf error = {0};
    struct hf_acl_user *u;

    if (name.len > HF_ACL_NAME_MAX)
        in->failed = true;
    if (!hf_reader_done(in))
        return;
    u = hf_passwords_stored_user(cx->store, name);
    if (hf_passwords_change_user(cx, name, u, plain, &error))
        hf_reply_ok(out);
    else
        hf_users_refuse(cx->store, &error, out);
    hf_verifiers_prune(cx, name);
    hf_acl_user_free(u);
    hf_buf_free(&error);
}

static bool delete_user(struct hf_apply_ctx *cx, struct hf_slice name)
{
    if (!hf_binding_delete_user(cx, name))
        return false;
    hf_verifiers_prune(cx, name);
    return true;
}

static int plan_deluser(struct hf_plan *plan, const struct hf_args *args)
{
    for (uint32_t i = 2; i < args->n; i++)
        if (hf_users_is_default(args->at[i]))
            return hf_plan_refuse(plan, "ERR The 'default' user cannot be removed");
    hf_buf_put_u32(&plan->payload, args->n - 2);
    for (uint32_t i = 2; i < args->n; i++)
        hf_plan_put_bytes(plan, args->at[i]);
    return 0;
}

static void apply_deluser(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    int64_t n_deleted = 0;

    for (uint32_t n = hf_read_u32(in); n > 0 && !in->failed; n--) {
        struct hf_slice name = hf_read_slice(in);

        n_deleted += !in->failed && !hf_users_is_default(name) && delete_user(cx, name);
    }
    hf_reply_int(out, n_deleted);
}

/* ---- the users of a tenant ----------------------------------------------------------------------- */

bool hf_users_create_for_tenant(struct hf_apply_ctx *cx, struct hf_slice tenant, struct hf_slice hash,
                                struct hf_reply *out)
{
    struct hf_buf text = {0}, error = {0};
    struct hf_slice known;
    bool is_done = false;

    hf_buf_printf(&text, "on sanitize-payload #%.*s tenant=%.*s ~* &* +@all", (int)hash.len, (const char *)hash.ptr,
                  (int)tenant.len, (const char *)tenant.ptr);
    if (hf_store_user_get(cx->store, tenant, &known))
        hf_buf_printf(&error, "user '%.*s' already exists", (int)tenant.len, (const char *)tenant.ptr);
    else
        is_done = hf_binding_put_user(cx, tenant, hf_buf_slice(&text), &error);
    if (!is_done)
        hf_users_refuse(cx->store, &error, out);
    hf_buf_free(&text);
    hf_buf_free(&error);
    return is_done;
}

void hf_users_drop_tenant(struct hf_apply_ctx *cx, struct hf_slice tenant)
{
    struct hf_tenant_record record;
    struct hf_buf names = {0};

    if (!hf_tenant_record_get(cx->store, tenant, &record))
        return;
    hf_buf_put(&names, record.users.ptr, record.users.len);
    hf_tenant_record_delete(cx, tenant);
    for (struct hf_reader in = hf_reader(hf_buf_slice(&names)); hf_reader_left(&in) != 0 && !in.failed;)
        (void)delete_user(cx, hf_read_slice(&in));
    hf_buf_free(&names);
}

/* ---- all at once --------------------------------------------------------------------------------- */

/* Names must rise, so that one walk beside the state's users finds who is gone. */
static bool is_list_of_users(struct hf_slice users, uint32_t *n, uint64_t *bytes)
{
    struct hf_reader in = hf_reader(users);
    struct hf_slice name = {0}, text, before;

    for (*n = 0, *bytes = 0; hf_reader_left(&in) != 0 && !in.failed; ++*n) {
        before = name;
        name = hf_read_slice(&in);
        text = hf_read_slice(&in);
        if (name.len > HF_ACL_NAME_MAX || text.len == 0 || (*n != 0 && hf_slice_cmp(before, name) >= 0))
            return false;
        *bytes += 1 + name.len + text.len;
    }
    return !in.failed;
}

static int plan_users(struct hf_plan *plan, const struct hf_args *args)
{
    uint32_t n;
    uint64_t bytes;

    if (!is_list_of_users(args->at[2], &n, &bytes))
        return hf_plan_refuse(plan, "ERR the list of users is malformed");
    if (n > HF_USERS_MAX || bytes > HF_USERS_BYTES_MAX)
        hf_plan_needs(plan, HF_LEVEL_TENANTS);
    if (n > HF_MANY_USERS_MAX || bytes > HF_MANY_USERS_BYTES_MAX) {
        hf_reply_errorf(&plan->refusal, ERR_ROOM, HF_MANY_USERS_MAX, HF_MANY_USERS_BYTES_MAX);
        return -1;
    }
    for (struct hf_reader in = hf_reader(args->at[2]); hf_reader_left(&in) != 0;) {
        struct hf_slice text;

        (void)hf_read_slice(&in);
        text = hf_read_slice(&in);
        hf_plan_needs(plan, hf_acl_text_rates_level(text));
        if (hf_acl_text_has_kafka(text))
            hf_plan_needs(plan, HF_LEVEL_KAFKA_ADMIN);
    }
    hf_buf_put_u8(&plan->payload, hf_arg_is(args, 1, "first"));
    hf_buf_put(&plan->payload, args->at[2].ptr, args->at[2].len);
    return 0;
}

/* Compares the users of the state with the list that replaces them. */
struct replacement {
    struct hf_reader list;
    struct hf_slice next; /* the last name that was read from it */
    bool has_next, has_users;
    struct hf_buf gone; /* names */
    uint32_t n;         /* of the resulting users */
    uint64_t bytes;
    struct hf_slice *tenants; /* one for each of them that has a tenant */
    uint32_t n_bound, cap;
};

static void count_bound(struct replacement *r, struct hf_slice tenant)
{
    if (tenant.len == 0)
        return;
    if (r->n_bound == r->cap) {
        r->cap = 2 * r->cap + 16;
        r->tenants = hf_realloc(r->tenants, r->cap * sizeof *r->tenants);
    }
    r->tenants[r->n_bound++] = tenant;
}

/* The user that was created with a tenant stays, because nobody has written it in a file. */
static void compare_user(void *data, struct hf_slice name, struct hf_slice text)
{
    struct replacement *r = data;

    r->has_users = true;
    while ((!r->has_next || hf_slice_cmp(r->next, name) < 0) && hf_reader_left(&r->list) != 0) {
        r->next = hf_read_slice(&r->list);
        (void)hf_read_slice(&r->list);
        r->has_next = true;
    }
    if (r->has_next && hf_slice_eq(r->next, name))
        return;
    if (name.len == 0 || !hf_slice_eq(hf_binding_tenant(text), name)) {
        hf_buf_put_slice(&r->gone, name);
        return;
    }
    r->n++;
    r->bytes += 1 + name.len + text.len;
    count_bound(r, name);
}

static int compare_names(const void *a, const void *b)
{
    return hf_slice_cmp(*(const struct hf_slice *)a, *(const struct hf_slice *)b);
}

static bool is_acceptable(struct hf_store *s, struct hf_slice users, struct replacement *r, struct hf_buf *error)
{
    for (struct hf_reader in = hf_reader(users); hf_reader_left(&in) != 0;) {
        struct hf_slice name = hf_read_slice(&in), text = hf_read_slice(&in);

        if (!hf_binding_check(s, name, text, error))
            return false;
        count_bound(r, hf_binding_tenant(text));
    }
    if (r->n_bound != 0)
        qsort(r->tenants, r->n_bound, sizeof *r->tenants, compare_names);
    for (uint32_t i = 0, first = 0; i < r->n_bound; i++) {
        if (!hf_slice_eq(r->tenants[i], r->tenants[first]))
            first = i;
        if (!hf_binding_has_room(r->tenants[i], i - first + 1, error))
            return false;
    }
    return r->n <= hf_store_users_limit(s).n && r->bytes <= hf_store_users_limit(s).bytes;
}

/* Deletes first, so that there is room. */
static void replace_users(struct hf_apply_ctx *cx, struct hf_slice gone, struct hf_slice users, bool omits_default,
                          struct hf_buf *error)
{
    for (struct hf_reader in = hf_reader(gone); hf_reader_left(&in) != 0;) {
        struct hf_slice name = hf_read_slice(&in);

        if (!omits_default || !hf_users_is_default(name))
            (void)delete_user(cx, name);
    }
    for (struct hf_reader in = hf_reader(users); hf_reader_left(&in) != 0;) {
        struct hf_slice name = hf_read_slice(&in), text = hf_read_slice(&in), known;

        if ((omits_default && hf_users_is_default(name)) ||
            (hf_store_user_get(cx->store, name, &known) && hf_slice_eq(known, text)))
            continue;
        (void)hf_binding_put_user(cx, name, text, error);
        hf_verifiers_prune(cx, name);
    }
}

/* A file that lists no password for `default` leaves it those that it has. */
static bool load_default(struct hf_apply_ctx *cx, const struct hf_acl_user *before, struct hf_acl_user *after,
                         struct hf_buf *error)
{
    char listed[HF_ACL_HASH_CHARS + 1];

    hf_passwords_first(after, listed);
    if (!*listed)
        hf_passwords_merge(after, NULL, before, true);
    return hf_passwords_may_load(cx->store, after, error) &&
           hf_passwords_put_user(cx, hf_slice_str(DEFAULT_USER), after, error);
}

/* False: `out` has the error. */
static bool replace_passwords(struct hf_apply_ctx *cx, struct hf_slice users, bool is_replicated, struct hf_reply *out)
{
    struct hf_acl_user *before = hf_passwords_stored_user(cx->store, hf_slice_str(DEFAULT_USER));
    struct hf_acl_user *after = hf_acl_default_among(users);
    struct hf_buf error = {0};
    bool is_done = is_replicated ? load_default(cx, before, after, &error)
                                 : hf_passwords_replace_default(cx, before, after, &error);

    if (!is_done)
        hf_users_refuse(cx->store, &error, out);
    else if (is_replicated)
        hf_verifiers_prune(cx, hf_slice_str(DEFAULT_USER));
    hf_acl_user_free(before);
    hf_acl_user_free(after);
    hf_buf_free(&error);
    return is_done;
}

static void apply_users(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    bool is_first = hf_read_u8(in) != 0, is_replicated = hf_passwords_are_replicated(cx->store, NULL);
    struct hf_slice users = hf_read_bytes(in, hf_reader_left(in));
    struct replacement r = {.list = hf_reader(users)};
    struct hf_buf error = {0};

    in->failed = in->failed || !is_list_of_users(users, &r.n, &r.bytes);
    if (!hf_reader_done(in))
        return;
    hf_store_user_visit(cx->store, compare_user, &r);
    if (is_first && r.has_users) {
        hf_reply_int(out, 0);
    } else if (!is_acceptable(cx->store, users, &r, &error)) {
        hf_users_refuse(cx->store, &error, out);
    } else if (is_first || replace_passwords(cx, users, is_replicated, out)) {
        replace_users(cx, hf_buf_slice(&r.gone), users, is_replicated && !is_first, &error);
        hf_reply_int(out, 1);
    }
    hf_buf_free(&error);
    hf_buf_free(&r.gone);
    hf_free(r.tenants);
}

/* ---- the requirepass of a node ------------------------------------------------------------------- */

static int plan_node_password(struct hf_plan *plan, const struct hf_args *args)
{
    int64_t id, since;

    if (!hf_arg_int64(args, 1, &id) || id < 1 || !hf_arg_int64(args, 3, &since) || since < 0 ||
        (args->at[2].len != 0 && !hf_acl_is_hash(args->at[2])))
        return hf_plan_refuse(plan, "ERR this is not the password of a node");
    hf_buf_put_u64(&plan->payload, (uint64_t)id);
    hf_plan_put_bytes(plan, args->at[2]);
    hf_buf_put_u64(&plan->payload, (uint64_t)since);
    return 0;
}

static void apply_node_password(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    uint64_t id = hf_read_u64(in);
    struct hf_slice hash = hf_read_slice(in);
    uint64_t since = hf_read_u64(in);
    char text[HF_ACL_HASH_CHARS + 1] = "";

    in->failed = in->failed || (hash.len != 0 && !hf_acl_is_hash(hash));
    if (!hf_reader_done(in) || hf_passwords_are_replicated(cx->store, out))
        return;
    if (hash.len != 0)
        memcpy(text, hash.ptr, hash.len);
    if (hf_passwords_register(cx, id, text, since))
        hf_reply_ok(out);
    else
        hf_reply_error(out, "ERR too many nodes have registered a password");
}

/* ---- LIST, USERS, GETUSER, DRYRUN ---------------------------------------------------------------- */

/* With the passwords that come from settings. */
static struct hf_acl_user *find_default(struct hf_store *s)
{
    struct hf_acl_user *u = hf_passwords_stored_user(s, hf_slice_str(DEFAULT_USER));
    struct hf_passwords passwords;

    hf_passwords_read(s, &passwords);
    hf_passwords_add_to(&passwords, u);
    return u;
}

/* NULL: there is none of this name. */
static struct hf_acl_user *find_user(struct hf_store *s, struct hf_slice name)
{
    struct hf_slice text;

    if (hf_users_is_default(name))
        return find_default(s);
    return hf_store_user_get(s, name, &text) ? hf_acl_user_parse(text) : NULL;
}

struct listing {
    struct hf_reply *out;
    struct hf_buf default_text;
    uint32_t n;
    bool has_default, is_with_text;
};

static void list_one(struct listing *l, struct hf_slice name, struct hf_slice text)
{
    struct hf_buf line = {0};

    l->n++;
    if (!l->is_with_text) {
        hf_reply_bulk(l->out, name);
        return;
    }
    hf_buf_put(&line, "user ", 5);
    hf_buf_put(&line, name.ptr, name.len);
    hf_buf_put(&line, " ", 1);
    hf_buf_put(&line, text.ptr, text.len);
    hf_reply_bulk(l->out, hf_buf_slice(&line));
    hf_buf_free(&line);
}

static void list_default(struct listing *l)
{
    list_one(l, hf_slice_str(DEFAULT_USER), hf_buf_slice(&l->default_text));
    l->has_default = true;
}

/* In the order of the names; `default` may have no text in the state. */
static void visit_user(void *data, struct hf_slice name, struct hf_slice text)
{
    struct listing *l = data;

    if (!l->has_default && hf_slice_cmp(name, hf_slice_str(DEFAULT_USER)) >= 0)
        list_default(l);
    if (!hf_users_is_default(name))
        list_one(l, name, text);
}

static void list(struct hf_read_ctx *cx, struct hf_reply *out, bool is_with_text)
{
    struct listing l = {.out = out, .is_with_text = is_with_text};
    struct hf_acl_user *u = find_default(cx->store);
    size_t mark = hf_reply_begin(out, HF_REPLY_ARRAY);

    hf_acl_user_describe(u, &l.default_text);
    hf_store_user_visit(cx->store, visit_user, &l);
    if (!l.has_default)
        list_default(&l);
    hf_reply_end(out, mark, l.n);
    hf_buf_free(&l.default_text);
    hf_acl_user_free(u);
}

static void read_list(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    (void)args;
    list(cx, out, true);
}

static void read_users(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    (void)args;
    list(cx, out, false);
}

static void read_getuser(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_acl_user *u = find_user(cx->store, args->at[2]);

    if (u != NULL)
        hf_acl_user_show(u, out);
    else
        hf_reply_null(out);
    hf_acl_user_free(u);
}

static void tell_verdict(const struct hf_acl_refusal *refusal, struct hf_slice name, struct hf_reply *out)
{
    static const char *const kinds[] = {"", "", "key", "channel"};
    struct hf_buf text = {0};

    hf_buf_printf(&text, "User %.*s has no permissions to ", (int)name.len, (const char *)name.ptr);
    if (refusal->what == HF_ACL_COMMAND)
        hf_buf_printf(&text, "run the '%s' command", refusal->command->name);
    else
        hf_buf_printf(&text, "access the '%.*s' %s", (int)refusal->object.len, (const char *)refusal->object.ptr,
                      kinds[refusal->what]);
    hf_reply_bulk(out, hf_buf_slice(&text));
    hf_buf_free(&text);
}

static void read_dryrun(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_args words = {.at = args->at + 3, .n = args->n - 3};
    struct hf_acl_user *u = find_user(cx->store, args->at[2]);
    struct hf_acl_refusal refusal = {0};
    struct hf_reply error = {0};
    const struct hf_command *row;

    if (u == NULL) {
        hf_reply_errorf(out, "ERR User '%.*s' not found", (int)args->at[2].len, (const char *)args->at[2].ptr);
        return;
    }
    hf_acl_user_set_level(u, hf_store_level(cx->store));
    row = hf_command_resolve(&words, &error);
    if (row == NULL && hf_command_find(words.at[0]) == NULL)
        hf_reply_errorf(out, "ERR Command '%.*s' not found", (int)words.at[0].len, (const char *)words.at[0].ptr);
    else if (row == NULL)
        hf_buf_put(&out->buf, error.buf.data, out->discard ? 0 : error.buf.len);
    else if (row->flags & HF_CMD_ANY_USER || hf_acl_check_request(u, row, &words, &refusal) == HF_ACL_ALLOWED)
        hf_reply_ok(out);
    else
        tell_verdict(&refusal, args->at[2], out);
    hf_reply_free(&error);
    hf_acl_user_free(u);
}

/* ---- what a node answers itself ------------------------------------------------------------------ */

static void local_whoami(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    (void)args;
    hf_reply_bulk(out, cx->client->user.len != 0 ? cx->client->user : hf_slice_str(DEFAULT_USER));
}

static void local_cat(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    uint32_t category, n = 0;
    size_t mark;

    (void)cx;
    if (args->n > 3) {
        hf_reply_error(out, "ERR unknown subcommand or wrong number of arguments for 'CAT'. Try ACL HELP.");
        return;
    }
    if (args->n == 2) {
        hf_reply_array(out, HF_CATEGORIES);
        for (unsigned i = 0; i < HF_CATEGORIES; i++)
            hf_reply_bulk_str(out, hf_category_name(i));
        return;
    }
    category = hf_category_find(args->at[2]);
    if (category == 0) {
        hf_reply_errorf(out, "ERR Unknown category '%.*s'", (int)(args->at[2].len < 128 ? args->at[2].len : 128),
                        (const char *)args->at[2].ptr);
        return;
    }
    mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    for (uint16_t id = 0; id < hf_command_count(); id++) {
        if (hf_command_at(id)->categories & category) {
            hf_reply_bulk_str(out, hf_command_at(id)->name);
            n++;
        }
    }
    hf_reply_end(out, mark, n);
}

#define PASSWORD_BITS_MAX 4096

static void local_genpass(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    char text[PASSWORD_BITS_MAX / 4 + 1];
    uint8_t bytes[PASSWORD_BITS_MAX / 8];
    int64_t bits = 256;

    (void)cx;
    if (args->n > 3) {
        hf_reply_error(out, "ERR unknown subcommand or wrong number of arguments for 'GENPASS'. Try ACL HELP.");
        return;
    }
    if (args->n == 3 && !hf_arg_int64(args, 2, &bits)) {
        hf_reply_error(out, HF_ERR_NOT_INTEGER);
        return;
    }
    if (bits <= 0 || bits > PASSWORD_BITS_MAX) {
        hf_reply_errorf(out,
                        "ERR ACL GENPASS argument must be the number of bits for the output password, a positive "
                        "number up to %d",
                        PASSWORD_BITS_MAX);
        return;
    }
    /* The system gives less only for more than it is asked for here. */
    if (getrandom(bytes, sizeof bytes, 0) != sizeof bytes)
        hf_fatal("cannot get random bytes from the system");
    hf_format_hex(text, bytes, sizeof bytes);
    hf_reply_bulk(out, hf_slice(text, (size_t)(bits + 3) / 4));
}

struct refusals {
    struct hf_reply *out;
    int64_t now_ms;
    int64_t n, n_max;
};

static void put_text(struct hf_reply *out, const char *name, struct hf_slice text)
{
    hf_reply_bulk_str(out, name);
    hf_reply_bulk(out, text);
}

static void put_number(struct hf_reply *out, const char *name, int64_t n)
{
    hf_reply_bulk_str(out, name);
    hf_reply_int(out, n);
}

static bool show_refusal(void *data, const struct hf_refused *r)
{
    struct refusals *l = data;
    char age[40];

    if (l->n == l->n_max)
        return false;
    l->n++;
    hf_reply_map(l->out, 10);
    put_number(l->out, "count", (int64_t)r->count);
    put_text(l->out, "reason", hf_slice_str(r->reason));
    put_text(l->out, "context", hf_slice_str(r->context));
    put_text(l->out, "object", r->object);
    put_text(l->out, "username", r->user);
    hf_reply_bulk_str(l->out, "age-seconds");
    snprintf(age, sizeof age, "%.3f", (double)(l->now_ms - r->updated_ms) / 1000);
    hf_reply_double_text(l->out, hf_slice_str(age));
    put_text(l->out, "client-info", r->client_info);
    put_number(l->out, "entry-id", (int64_t)r->id);
    put_number(l->out, "timestamp-created", r->created_ms);
    put_number(l->out, "timestamp-last-updated", r->updated_ms);
    return true;
}

static void local_log(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    const struct hf_local_ops *ops = cx->ops;
    struct refusals l = {.out = out, .now_ms = ops->wall_ms(ops->data), .n_max = 10};
    size_t mark;

    if (args->n > 3) {
        hf_reply_error(out, "ERR unknown subcommand or wrong number of arguments for 'LOG'. Try ACL HELP.");
        return;
    }
    if (hf_arg_is(args, 2, "RESET")) {
        if (ops->forget_refused != NULL)
            ops->forget_refused(ops->data);
        hf_reply_ok(out);
        return;
    }
    if (args->n == 3 && !hf_arg_int64(args, 2, &l.n_max)) {
        hf_reply_error(out, HF_ERR_NOT_INTEGER);
        return;
    }
    mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    if (ops->refused != NULL && l.n_max > 0)
        ops->refused(ops->data, show_refusal, &l);
    hf_reply_end(out, mark, (uint32_t)l.n);
}

/* ---- files --------------------------------------------------------------------------------------- */

static void operate_load(struct hf_operation *op, const struct hf_operator_ops *ops, const struct hf_args *args)
{
    (void)args;
    ops->users_load(ops->data, op);
}

static void operate_save(struct hf_operation *op, const struct hf_operator_ops *ops, const struct hf_args *args)
{
    (void)args;
    ops->users_save(ops->data, op);
}

/* ---- rows ---------------------------------------------------------------------------------------- */

#define DOC(...) HF_DOC(HF_GROUP_SERVER, __VA_ARGS__)
#define WRITES   (HF_CMD_WRITE | HF_CMD_ADMIN | HF_CMD_NO_MULTI | HF_CMD_RIGHTS | HF_CMD_COMMON)
/* DRYRUN answers by the command table, which is another one in each release. */
#define READS  (HF_CMD_READ | HF_CMD_ADMIN | HF_CMD_NO_MULTI)
#define ANSWER (HF_CMD_LOCAL | HF_CMD_LOADING)

static const struct hf_command acl_subcommands[] = {
    {.name = "acl|setuser",
     .op = HF_OP_ACL_SETUSER,
     .level = HF_LEVEL_RIGHTS,
     .arity = -3,
     .flags = WRITES,
     .plan = plan_setuser,
     .apply = apply_setuser,
     .audit = {.kind = HF_AUDIT_USERS, .first = 2, .n = 1},
     .secret = {.from = 2},
     DOC("6.0.0", "O(N) in the length of the user's rules", "username:string [rule:string...]",
         "Creates or modifies a user on all nodes. The rules are applied atomically.")},
    {.name = "acl|deluser",
     .op = HF_OP_ACL_DELUSER,
     .level = HF_LEVEL_RIGHTS,
     .arity = -3,
     .flags = WRITES,
     .plan = plan_deluser,
     .apply = apply_deluser,
     .audit = {.kind = HF_AUDIT_USERS, .first = 2},
     DOC("6.0.0", "O(N) for N users", "username:string...",
         "Deletes users and closes their connections on all nodes. Returns the number of users deleted.")},
    {.name = "acl|getuser",
     .arity = 3,
     .flags = READS,
     .read = read_getuser,
     DOC("6.0.0", "O(N) in the length of the user's rules", "username:string", "Returns the rules of a user.")},
    {.name = "acl|list",
     .arity = 2,
     .flags = READS,
     .read = read_list,
     DOC("6.0.0", "O(N) for N users", "", "Returns all users as lines of an ACL file.")},
    {.name = "acl|users",
     .arity = 2,
     .flags = READS,
     .read = read_users,
     DOC("6.0.0", "O(N) for N users", "", "Returns the names of all users.")},
    {.name = "acl|dryrun",
     .arity = -4,
     .flags = READS,
     .read = read_dryrun,
     .secret = {.has_commands = true},
     DOC("7.0.0", "O(N) for N arguments", "username:string command:string [arg:string...]",
         "Reports whether a user may run a command, without running it.")},
    {.name = "acl|load",
     .arity = 2,
     .flags = HF_CMD_OPERATE | HF_CMD_ADMIN,
     .operate = operate_load,
     .audit = {.kind = HF_AUDIT_USERS},
     DOC("6.0.0", "O(N) for N users", "",
         "Replaces all users on all nodes with those in this node's ACL file. Nothing changes if the file has an "
         "error. The user that is named after its tenant is never deleted, and default keeps its passwords if the file "
         "lists none.")},
    {.name = "acl|save",
     .arity = 2,
     .flags = HF_CMD_OPERATE | HF_CMD_ADMIN,
     .operate = operate_save,
     DOC("6.0.0", "O(N) for N users", "", "Writes all users to this node's ACL file.")},
    {.name = "acl|whoami",
     .arity = 2,
     .flags = ANSWER | HF_CMD_TENANT,
     .local = local_whoami,
     DOC("6.0.0", "O(1)", "", "Returns the name of the connection's user.")},
    {.name = "acl|cat",
     .arity = -2,
     .flags = ANSWER | HF_CMD_TENANT,
     .local = local_cat,
     DOC("6.0.0", "O(N) for N commands", "[category:string]",
         "Returns the command categories, or the commands in one category.")},
    {.name = "acl|genpass",
     .arity = -2,
     .flags = ANSWER | HF_CMD_TENANT,
     .local = local_genpass,
     DOC("6.0.0", "O(1)", "[bits:integer]", "Returns a random password with the given number of bits (default 256).")},
    {.name = "acl|log",
     .arity = -2,
     .flags = ANSWER | HF_CMD_ADMIN,
     .local = local_log,
     DOC("6.0.0", "O(N) for N entries returned", "[count:integer | RESET]",
         "Returns or clears this node's log of recently denied requests.")},
    HF_ROW_HELP("acl", HF_GROUP_SERVER),
    {.name = NULL},
};

const struct hf_command hf_commands_user[] = {
    {.name = "acl",
     .arity = -2,
     .subcommands = acl_subcommands,
     DOC("6.0.0", "Depends on the subcommand", "", "Manages users and their permissions.")},
    {.name = NULL},
};

const struct hf_command hf_commands_internal_user[] = {
    {.name = HF_COMMAND_USERS,
     .op = HF_OP_USERS,
     .level = HF_LEVEL_RIGHTS,
     .arity = 3,
     .flags = WRITES,
     .plan = plan_users,
     .apply = apply_users},
    {.name = HF_COMMAND_NODE_PASSWORD,
     .op = HF_OP_NODE_PASSWORD,
     .level = HF_LEVEL_REVOCATION,
     .arity = 4,
     .flags = HF_CMD_WRITE | HF_CMD_NO_MULTI | HF_CMD_COMMON,
     .plan = plan_node_password,
     .apply = apply_node_password},
    {.name = HF_COMMAND_CONFIGURE,
     .op = HF_OP_CONFIGURE,
     .level = HF_LEVEL_ONE_PASSWORD,
     .arity = 2,
     .flags = WRITES,
     .plan = hf_configure_plan,
     .apply = hf_configure_apply},
    {.name = HF_COMMAND_VERIFIERS, .arity = 2, .flags = HF_CMD_READ | HF_CMD_NO_MULTI, .read = hf_verifiers_read},
    {.name = HF_COMMAND_VERIFIERS_ADD,
     .op = HF_OP_VERIFIERS_ADD,
     .level = HF_LEVEL_TOPICS,
     .arity = 3,
     .flags = HF_CMD_WRITE | HF_CMD_NO_MULTI | HF_CMD_COMMON,
     .plan = hf_verifiers_plan,
     .apply = hf_verifiers_apply},
    {.name = HF_COMMAND_USERS_EDIT,
     .op = HF_OP_USERS_EDIT,
     .level = HF_LEVEL_KAFKA_ADMIN,
     .arity = -2,
     .flags = WRITES,
     .stands_for = "acl|setuser",
     .plan = hf_edit_plan,
     .apply = hf_edit_apply},
    {.name = NULL},
};
