/* refused.c: what was refused to users lately (ACL LOG), at the node that the client is connected to. The same to the
 * same user within a minute is one entry that counts, as in Redis. */
#include "redis/internal.h"

#include "base/mem.h"
#include "base/util.h"
#include "command/local_ops.h"
#include "local/client.h"

#include <string.h>

#define ENTRIES_DEFAULT 128
#define NAME_BYTES_MAX  64 /* of a command */
#define SAME_MS         60000

struct hf_net_refused {
    struct hf_refused shown; /* its texts follow in this block */
    struct hf_net_refused *older;
};

static void drop_behind(struct hf_net *net, uint32_t n_max)
{
    struct hf_net_refused **at = &net->refused;

    for (uint32_t i = 0; i < n_max && *at; i++)
        at = &(*at)->older;
    while (*at) {
        struct hf_net_refused *gone = *at;

        *at = gone->older;
        hf_free(gone);
    }
}

void hf_net_refused_clear(struct hf_net *net)
{
    drop_behind(net, 0);
}

void hf_net_refused_visit(struct hf_net *net, bool (*cb)(void *arg, const struct hf_refused *refused), void *arg)
{
    for (const struct hf_net_refused *r = net->refused; r && cb(arg, &r->shown); r = r->older)
        ;
}

static bool is_same(const struct hf_refused *a, const struct hf_refused *b)
{
    return a->reason == b->reason && a->context == b->context && hf_slice_eq(a->object, b->object) &&
           hf_slice_eq(a->user, b->user) && b->updated_ms - a->updated_ms <= SAME_MS;
}

/* Takes the like of it out of the list, and goes on with its count. */
static void replace_same(struct hf_net *net, struct hf_refused *new)
{
    struct hf_net_refused **at = &net->refused, *old;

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

static uint32_t entries_max(const struct hf_net *net)
{
    int64_t n = ENTRIES_DEFAULT;

    net->ops.config_get(net->ops.data, hf_slice_str("acllog-max-len"), take_limit, &n);
    return (uint32_t)n;
}

/* The words are static texts. */
static void keep(struct hf_net_conn *c, const char *reason, const char *context, struct hf_slice object,
                 struct hf_slice user)
{
    struct hf_net *net = c->net;
    int64_t now_ms = net->ops.wall_ms(net->ops.data);
    struct hf_refused shown = {.id = net->next_refused_id,
                               .count = 1,
                               .reason = reason,
                               .context = context,
                               .object = object,
                               .user = user,
                               .created_ms = now_ms,
                               .updated_ms = now_ms};
    struct hf_net_refused *r;
    struct hf_buf line = {0};
    uint8_t *at;

    replace_same(net, &shown);
    net->next_refused_id += shown.count == 1;
    hf_client_describe(&line, &c->client, c->active_ms);
    r = hf_malloc(sizeof *r + object.len + user.len + line.len);
    at = (uint8_t *)(r + 1);
    r->shown = shown;
    r->shown.object = copy_to(&at, object);
    r->shown.user = copy_to(&at, user);
    r->shown.client_info = copy_to(&at, hf_slice(line.data, line.len - 1)); /* without the end of its line */
    r->older = net->refused;
    net->refused = r;
    drop_behind(net, entries_max(net));
    hf_buf_free(&line);
}

void hf_net_refused_login(struct hf_net_conn *c, struct hf_slice user)
{
    keep(c, "auth", "toplevel", hf_slice_str("AUTH"), user);
}

static void note(struct hf_net_conn *c, const struct hf_acl_refusal *refusal, const char *context)
{
    static const char *const reasons[] = {
        [HF_ACL_ALLOWED] = "", [HF_ACL_COMMAND] = "command", [HF_ACL_KEY] = "key", [HF_ACL_CHANNEL] = "channel"};
    struct hf_audit_client who = hf_net_audit_client(c);

    keep(c, reasons[refusal->what], context, refusal->object, c->client.user);
    if (hf_audit_wants(HF_AUDIT_DENIED))
        hf_audit_denied(&who, refusal->command->name, reasons[refusal->what], refusal->object);
}

void hf_net_refused_note(struct hf_net_conn *c, const struct hf_acl_refusal *refusal, bool is_in_script)
{
    note(c, refusal, is_in_script ? "lua" : c->client.is_in_multi ? "multi" : "toplevel");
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

void hf_net_refused_answer(struct hf_net_conn *c, const struct hf_command *command, struct hf_slice flat)
{
    struct hf_acl_refusal refusal = {HF_ACL_COMMAND, command, hf_slice_str(command->name)};
    struct hf_reader in = hf_reader(flat);
    struct hf_slice text;

    if (c->user == NULL || hf_read_u8(&in) != HF_REPLY_ERROR)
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
        note(c, &refusal, "lua");
    else
        note(c, &refusal, command->special == HF_SPECIAL_EXEC ? "multi" : "toplevel");
}
