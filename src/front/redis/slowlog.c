/* slowlog.c: the slow log (SLOWLOG): recent slow commands, kept as in Redis by the node to which the client is
 * connected. The duration is measured from request to reply, so it includes the time spent waiting for other nodes. */
#include "redis/internal.h"

#include "acl/tenants.h"
#include "base/mem.h"
#include "base/util.h"
#include "command/local_ops.h"
#include "command/secret.h"
#include "local/client.h"

/* As in Redis: what is left out is told in its place. */
#define WORDS_MAX      32u
#define WORD_BYTES_MAX 128u
/* The setting may say more: each takes up to 4 KiB. */
#define COMMANDS_MAX     100000u
#define TEXT_BYTES_USUAL 512u
/* The oldest entries, among which a full log chooses one to drop. */
#define CANDIDATES 128u

struct hf_net_slow {
    struct hf_slow_command shown; /* its words and texts follow in this block */
    struct hf_list_node in_log;
};

static void take_setting(void *data, const char *name, const char *value)
{
    struct hf_net_slowlog *log = data;
    int64_t n;

    if (!hf_parse_int64(hf_slice_str(value), &n))
        return;
    if (strcmp(name, "slowlog-log-slower-than") == 0)
        log->slower_than_us = n;
    else if (strcmp(name, "slowlog-max-len") == 0)
        log->n_max = (uint32_t)(n < (int64_t)COMMANDS_MAX ? n : (int64_t)COMMANDS_MAX);
}

/* A tenant must not displace the entries of one that has fewer, or those of the root. */
static struct hf_net_slow *choose_dropped(const struct hf_net_slowlog *log)
{
    struct hf_net_slow *oldest = HF_LIST_LAST(struct hf_net_slow, &log->entries, in_log);
    uint64_t n_own = hf_tally_of(&log->realms, HF_LIST_FIRST(struct hf_net_slow, &log->entries, in_log)->shown.realm);
    struct hf_list_node *node = log->entries.last;

    for (uint32_t i = 0; i < CANDIDATES && node != NULL; i++, node = node->prev) {
        struct hf_net_slow *slow = HF_CONTAINER_OF(node, struct hf_net_slow, in_log);

        if (hf_tally_of(&log->realms, slow->shown.realm) >= n_own)
            return slow;
    }
    return oldest;
}

static void cut(struct hf_net_slowlog *log, uint32_t n_max)
{
    for (; log->n > n_max; log->n--) {
        struct hf_net_slow *gone = choose_dropped(log);

        hf_tally_add(&log->realms, gone->shown.realm, -1);
        hf_list_remove(&log->entries, &gone->in_log);
        hf_free(gone);
    }
}

void hf_net_slowlog_look(struct hf_net *net)
{
    net->ops.config_get(net->ops.data, hf_slice_str("slowlog-*"), take_setting, &net->slowlog);
    cut(&net->slowlog, net->slowlog.n_max);
}

void hf_net_slowlog_clear(struct hf_net *net)
{
    cut(&net->slowlog, 0);
    hf_tally_clear(&net->slowlog.realms);
}

static void put_word(struct hf_buf *out, const struct hf_args *words, uint32_t i, uint32_t first_secret)
{
    struct hf_slice word = words->at[i], name = words->at[0];
    bool is_sql = name.len > 4 && hf_slice_is(hf_slice(name.ptr, 4), "sql.");
    /* Statements are longer than keys, so the words of an SQL command share the space of a full entry. */
    size_t bytes_max = is_sql && words->n < WORDS_MAX ? WORD_BYTES_MAX * WORDS_MAX / words->n : WORD_BYTES_MAX;

    if (i + 1 == WORDS_MAX && words->n > WORDS_MAX) {
        hf_buf_printf(out, "... (%u more arguments)", words->n - WORDS_MAX + 1);
    } else if (i >= first_secret) {
        hf_buf_printf(out, HF_REDACTED);
    } else if (word.len > bytes_max) {
        hf_buf_put(out, word.ptr, bytes_max);
        hf_buf_printf(out, "... (%zu more bytes)", word.len - bytes_max);
    } else {
        hf_buf_put(out, word.ptr, word.len);
    }
}

static void add_entry(struct hf_net_conn *c, const struct hf_args *words, uint64_t duration_us)
{
    struct hf_net_slowlog *log = &c->net->slowlog;
    uint32_t n = words->n < WORDS_MAX ? words->n : WORDS_MAX;
    size_t end[WORDS_MAX + 2];
    uint32_t first_secret = hf_command_first_secret(&(struct hf_args){words->at, n});
    struct hf_buf text = {0};
    struct hf_net_slow *slow;
    const uint8_t *p;

    (void)hf_buf_reserve(&text, TEXT_BYTES_USUAL);
    for (uint32_t i = 0; i < n; i++) {
        put_word(&text, words, i, first_secret);
        end[i] = text.len;
    }
    hf_net_login_put_address(c, &text);
    end[n] = text.len;
    if (c->client.name != NULL)
        hf_buf_put(&text, c->client.name, strlen(c->client.name));
    end[n + 1] = text.len;
    slow = hf_malloc(sizeof *slow + n * sizeof(struct hf_slice) + text.len);
    slow->shown = (struct hf_slow_command){.id = log->next_id++,
                                           .at_s = c->net->ops.wall_ms(c->net->ops.data) / 1000,
                                           .duration_us = duration_us,
                                           .words = {(struct hf_slice *)(void *)(slow + 1), n}};
    p = (const uint8_t *)(slow->shown.words.at + n);
    if (text.len != 0)
        memcpy((void *)(uintptr_t)p, text.data, text.len);
    for (uint32_t i = 0; i < n; i++)
        slow->shown.words.at[i] = hf_slice(p + (i ? end[i - 1] : 0), end[i] - (i ? end[i - 1] : 0));
    slow->shown.address = hf_slice(p + (n ? end[n - 1] : 0), end[n] - (n ? end[n - 1] : 0));
    slow->shown.client_name = hf_slice(p + end[n], end[n + 1] - end[n]);
    hf_buf_free(&text);
    if (c->login.user != NULL && c->login.user->tenant != NULL) /* it does not see the operators in its realm (R888) */
        slow->shown.realm = c->client.realm;
    hf_tally_add(&log->realms, slow->shown.realm, 1);
    hf_list_prepend(&log->entries, &slow->in_log);
    log->n++;
    cut(log, log->n_max);
}

void hf_net_slowlog_note(struct hf_net_conn *c, const struct hf_args *words, uint64_t duration_us)
{
    const struct hf_net_slowlog *log = &c->net->slowlog;
    static struct hf_slice info_name = {(const uint8_t *)"info", 4};
    static const struct hf_args info = {&info_name, 1};
    struct hf_args statements = {0};

    if (log->slower_than_us < 0 || duration_us < (uint64_t)log->slower_than_us || log->n_max == 0)
        return;
    /* The web interface polls with HF.NODE. Its round trips to distant nodes would displace all other entries. */
    if (words->n != 0 && hf_slice_is(words->at[0], "hf.node"))
        return;
    if (words->n != 0 && hf_slice_is(words->at[0], HF_COMMAND_REALM_INFO))
        words = &info;
    add_entry(c, hf_net_show_statements(words, &statements) ? &statements : words, duration_us);
    hf_free(statements.at);
}

void hf_net_slowlog_note_abandoned(struct hf_net_conn *c)
{
    const struct hf_net_request *request = c->head;

    while (request != NULL && (request->is_done || request->req.command == NULL))
        request = request->next;
    if (request != NULL && (request->req.command->flags & HF_CMD_SQL) && request->req.started_ns != 0)
        hf_net_slowlog_note(c, &request->req.args,
                            (c->net->env->boot_ns(c->net->env) - request->req.started_ns) / 1000);
}

void hf_net_slowlog_visit(struct hf_net *net, bool (*cb)(void *arg, const struct hf_slow_command *command), void *arg)
{
    HF_LIST_EACH (const struct hf_net_slow, s, &net->slowlog.entries, in_log)
        if (!cb(arg, &s->shown))
            return;
}
