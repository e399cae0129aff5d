/* refused.c: ACL LOG, the recent refusals of this node's clients. As in Redis, identical refusals of one user within a
 * minute share an entry with a counter. */
#include "client/internal.h"

#include "base/mem.h"
#include "base/util.h"
#include "local/client.h"

#include <string.h>

#define ENTRIES_DEFAULT 128
#define NAME_BYTES_MAX  64 /* of a command */
#define SAME_MS         60000

struct hf_refused_entry {
    struct hf_refused shown; /* its texts follow in this block */
    struct hf_refused_entry *older;
};

static void drop_after(struct hf_clients *clients, uint32_t n_max)
{
    struct hf_refused_entry **at = &clients->refused;

    for (uint32_t i = 0; i < n_max && *at; i++)
        at = &(*at)->older;
    while (*at) {
        struct hf_refused_entry *gone = *at;

        *at = gone->older;
        hf_free(gone);
    }
}

void hf_clients_refused_clear(struct hf_clients *clients)
{
    drop_after(clients, 0);
}

void hf_clients_refused_visit(const struct hf_clients *clients, bool (*cb)(void *arg, const struct hf_refused *refused),
                              void *arg)
{
    for (const struct hf_refused_entry *r = clients->refused; r && cb(arg, &r->shown); r = r->older)
        ;
}

static bool is_same(const struct hf_refused *a, const struct hf_refused *b)
{
    return a->reason == b->reason && a->context == b->context && hf_slice_eq(a->object, b->object) &&
           hf_slice_eq(a->user, b->user) && b->updated_ms - a->updated_ms <= SAME_MS;
}

/* Removes an identical entry from the list and continues its count. */
static void replace_same(struct hf_clients *clients, struct hf_refused *new)
{
    struct hf_refused_entry **at = &clients->refused, *old;

    while (*at && !is_same(&(*at)->shown, new))
        at = &(*at)->older;
    old = *at;
    if (old == NULL)
        return;
    new->id = old->shown.id;
    new->count = old->shown.count + 1;
    new->created_ms = old->shown.created_ms;
    *at = old->older;
    hf_free(old);
}

static struct hf_slice copy_to(uint8_t **at, struct hf_slice text)
{
    struct hf_slice copy = {*at, text.len};

    if (text.len != 0)
        memcpy(*at, text.ptr, text.len);
    *at += text.len;
    return copy;
}

static void take_limit(void *arg, const char *name, const char *value)
{
    (void)name;
    (void)hf_parse_int64(hf_slice_str(value), arg);
}

static uint32_t entries_max(const struct hf_clients *clients)
{
    int64_t n = ENTRIES_DEFAULT;

    clients->node->config_get(clients->node->data, hf_slice_str("acllog-max-len"), take_limit, &n);
    return (uint32_t)n;
}

/* The words are static texts. */
static void keep(const struct hf_login *l, const char *reason, const char *context, struct hf_slice object,
                 struct hf_slice user)
{
    struct hf_clients *clients = l->clients;
    int64_t now_ms = clients->node->wall_ms(clients->node->data);
    struct hf_refused shown = {.id = clients->next_refused_id,
                               .count = 1,
                               .reason = reason,
                               .context = context,
                               .object = object,
                               .user = user,
                               .created_ms = now_ms,
                               .updated_ms = now_ms};
    struct hf_refused_entry *r;
    struct hf_buf line = {0};
    uint8_t *at;

    replace_same(clients, &shown);
    clients->next_refused_id += shown.count == 1;
    hf_client_describe(&line, l->client, clients->env->boot_ms(clients->env));
    r = hf_malloc(sizeof *r + object.len + user.len + line.len);
    at = (uint8_t *)(r + 1);
    r->shown = shown;
    r->shown.object = copy_to(&at, object);
    r->shown.user = copy_to(&at, user);
    r->shown.client_info = copy_to(&at, hf_slice(line.data, line.len - 1)); /* without the end of its line */
    r->older = clients->refused;
    clients->refused = r;
    drop_after(clients, entries_max(clients));
    hf_buf_free(&line);
}

void hf_refused_login(const struct hf_login *l, struct hf_slice user)
{
    keep(l, "auth", "toplevel", hf_slice_str("AUTH"), user);
}

static void note(const struct hf_login *l, const struct hf_acl_refusal *refusal, const char *context)
{
    static const char *const reasons[] = {
        [HF_ACL_ALLOWED] = "", [HF_ACL_COMMAND] = "command", [HF_ACL_KEY] = "key", [HF_ACL_CHANNEL] = "channel"};
    struct hf_audit_client who = hf_login_audit_client(l);

    keep(l, reasons[refusal->what], context, refusal->object, l->client->user);
    if (hf_audit_wants(HF_AUDIT_DENIED))
        hf_audit_denied(&who, refusal->command->name, reasons[refusal->what], refusal->object);
}

void hf_login_note_refusal(const struct hf_login *l, const struct hf_acl_refusal *refusal)
{
    note(l, refusal, l->client->is_in_multi ? "multi" : "toplevel");
}

/* The command that the error names, which may be inside the one that the client sent. */
static struct hf_slice named_command(struct hf_slice text, struct hf_slice otherwise)
{
    static const char before[] = "permissions to run the '";
    const uint8_t *name = memmem(text.ptr, text.len, before, strlen(before)), *end;

    if (name == NULL)
        return otherwise;
    name += strlen(before);
    end = memchr(name, '\'', (size_t)(text.ptr + text.len - name));
    return end != NULL && end - name <= NAME_BYTES_MAX ? hf_slice(name, (size_t)(end - name)) : otherwise;
}

void hf_login_note_reply(struct hf_login *l, const struct hf_command *command, struct hf_slice flat)
{
    struct hf_acl_refusal refusal = {HF_ACL_COMMAND, command, hf_slice_str(command->name)};
    struct hf_reader in = hf_reader(flat);
    struct hf_slice text;

    if (l->user == NULL || hf_read_u8(&in) != HF_REPLY_ERROR)
        return;
    text = hf_read_slice(&in);
    if (text.len < 7 || memcmp(text.ptr, "NOPERM ", 7) != 0)
        return;
    if (memmem(text.ptr, text.len, "access a key", 12))
        refusal.what = HF_ACL_KEY;
    else if (memmem(text.ptr, text.len, "access a channel", 16))
        refusal.what = HF_ACL_CHANNEL;
    else
        refusal.object = named_command(text, refusal.object);
    if (memmem(text.ptr, text.len, " in script: ", 12) != NULL)
        note(l, &refusal, "lua");
    else
        note(l, &refusal, command->special == HF_SPECIAL_EXEC ? "multi" : "toplevel");
}
