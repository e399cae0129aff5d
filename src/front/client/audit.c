/* audit.c: writes the audit log's lines about a client: its connection and disconnection, its logins, and the commands
 * whose rows ask for it. */
#include "client/internal.h"

#include "sql/audit.h"

#include "base/util.h"

/* The first word of an error, else empty. An empty reply means that the client left first, except for LOCAL commands,
 * which need not reply. */
static struct hf_slice error_of(const struct hf_command *command, struct hf_slice flat)
{
    struct hf_reader in = hf_reader(flat);
    struct hf_slice text;
    size_t n = 0;

    if (flat.len == 0)
        return hf_slice_str(command->flags & HF_CMD_LOCAL ? "" : "UNKNOWN");
    if (hf_reply_first_tag(flat) != HF_REPLY_ERROR)
        return hf_slice(NULL, 0);
    (void)hf_read_u8(&in);
    text = hf_read_slice(&in);
    while (n < text.len && text.ptr[n] != ' ')
        n++;
    return n != 0 ? hf_slice(text.ptr, n) : hf_slice_str("ERR");
}

struct hf_audit_client hf_login_audit_client(const struct hf_login *l)
{
    return (struct hf_audit_client){.id = l->client->id,
                                    .address = l->client->addr,
                                    .certificate = l->client->certificate_name,
                                    .tenant =
                                        l->client->tenant ? hf_tenants_name(l->client->tenant) : hf_slice(NULL, 0),
                                    .user = l->client->authenticated ? l->client->user : hf_slice(NULL, 0)};
}

void hf_login_audit_connection(const struct hf_login *l, enum hf_audit_kind kind)
{
    if (hf_audit_wants(kind))
        hf_audit_write(&(struct hf_audit_event){.kind = kind, .client = hf_login_audit_client(l)});
}

/* A mistyped command may have a password in place of the name, so only the names of existing users are logged. */
void hf_login_audit_attempt(const struct hf_login *l, struct hf_slice user, bool is_user, bool is_in)
{
    struct hf_audit_event e = {.kind = HF_AUDIT_LOGIN,
                               .client = hf_login_audit_client(l),
                               .command = l->client->last_command,
                               .reason = is_user ? NULL : "unknown user",
                               .error = hf_slice_str(is_in            ? ""
                                                     : l->is_in_doubt ? "LOADING"
                                                                      : "WRONGPASS")};

    e.client.user = is_user ? user : hf_slice(NULL, 0);
    hf_audit_write(&e);
}

/* ---- commands -------------------------------------------------------------------------------------- */

static bool skip_key(void *data, struct hf_slice key, bool is_prefix, unsigned access)
{
    (void)data;
    (void)key;
    (void)is_prefix;
    (void)access;
    return true;
}

static void name_objects(struct hf_audit_event *e, const struct hf_command *command, const struct hf_args *args)
{
    uint32_t first = command->audit.first, step = command->audit.step != 0 ? command->audit.step : 1;

    e->kind = command->audit.kind;
    e->command = command->name;
    if (first == 0 || first >= args->n)
        return;
    e->objects = args->at + first;
    e->step = step;
    e->n_objects = (args->n - first + step - 1) / step;
    if (command->audit.n != 0 && e->n_objects > command->audit.n)
        e->n_objects = command->audit.n;
}

struct search {
    struct hf_slice name;
    bool is_found;
};

static void compare(void *arg, const char *name, const char *value)
{
    struct search *s = arg;

    (void)value;
    s->is_found |= hf_slice_is(s->name, name);
}

/* If a word is missing from a failed CONFIG SET, a value or even a password may be in the place of a name. */
static void leave_out_values(struct hf_audit_event *e, const struct hf_local_ops *ops)
{
    for (uint32_t i = 0; i < e->n_objects; i++) {
        struct search s = {.name = e->objects[(size_t)i * e->step]};

        ops->config_get(ops->data, s.name, compare, &s);
        if (!s.is_found)
            e->n_objects = i;
    }
}

/* A nested command. The replies of the commands that wrap others have no common way to show whether it ran. */
static bool audit_inside(void *data, const struct hf_args *words)
{
    struct hf_inside inside = {.data = data, .on_command = audit_inside, .on_key = skip_key};
    struct hf_audit_event e = *(const struct hf_audit_event *)data;
    struct hf_reply none = {.discard = true};
    const struct hf_command *command = hf_command_resolve(words, &none);

    if (command == NULL)
        return true;
    name_objects(&e, command, words);
    if (command->flags & HF_CMD_SQL && hf_audit_wants(HF_AUDIT_SCHEMA))
        hf_sql_audit(&e, command, words, hf_slice(NULL, 0));
    else
        hf_audit_write(&e);
    if (command->flags & HF_CMD_WRAPS && command->visit != NULL)
        command->visit(words, &inside);
    return true;
}

void hf_login_audit(const struct hf_login *l, const struct hf_command *command, const struct hf_args *args,
                    struct hf_slice answer, uint64_t index, uint64_t term)
{
    struct hf_audit_event e = {
        .client = hf_login_audit_client(l), .error = error_of(command, answer), .index = index, .term = term};
    struct hf_reader in = hf_reader(answer);
    struct hf_slice name;

    /* A refusal has been logged as such. */
    if (hf_slice_eq(e.error, hf_slice_str("NOPERM")))
        return;
    if (command->flags & HF_CMD_WRAPS && command->visit != NULL) {
        struct hf_inside inside = {.data = &e, .on_command = audit_inside, .on_key = skip_key};

        e.reason = command->name;
        if (e.error.len == 0)
            e.error = hf_slice_str("UNKNOWN");
        command->visit(args, &inside);
        return;
    }
    if (command->flags & HF_CMD_SQL) {
        hf_sql_audit(&e, command, args, answer);
        return;
    }
    name_objects(&e, command, args);
    if (e.kind == HF_AUDIT_SETTINGS && e.error.len != 0)
        leave_out_values(&e, l->clients->node);
    if (command->audit.is_named_by_answer && hf_reply_first_tag(answer) == HF_REPLY_BULK) {
        (void)hf_read_u8(&in);
        name = hf_read_slice(&in);
        e.objects = &name;
        e.n_objects = 1;
    }
    hf_audit_write(&e);
}
