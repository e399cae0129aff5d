/* news.c: the queries by which a node learns whether it has the current users of its cluster. See client.h.
 *
 * A login that is wrong according to this node's users is called wrong only if those are as recent as the login (R861).
 * The news query shows that within a shard. Other shards receive users from shard 0, so a node there also compares its
 * position in the common log. It keeps that of shard 0 for a while, so that wrong logins cause no load there. */
#include "client/internal.h"

#include "base/util.h"
#include "command/hidden.h"
#include "command/status.h"
#include "dispatch/dispatch.h"

#define NEWS_WAIT_MS 2000u
/* Less than shard 0 waits for the other shards before it replies to a change of users. */
#define PROGRESS_KEPT_MS 1000u

static uint64_t now_ms(const struct hf_login *l)
{
    return l->clients->env->boot_ms(l->clients->env);
}

static struct hf_slice number(char *text, uint64_t n)
{
    return hf_slice(text, hf_format_int64(text, (int64_t)n));
}

bool hf_login_query(const struct hf_login *l, struct hf_login_words *w, struct hf_dispatch_req *req)
{
    uint64_t now = now_ms(l);

    req->args = (struct hf_args){w->at, 2};
    if (l->news.query == HF_QUERY_WAIT) {
        w->at[0] = hf_slice_str("hf.wait");
        w->at[1] = number(w->numbers[0], l->news.awaited_index);
        w->at[req->args.n++] = number(w->numbers[1], l->news.deadline_ms > now ? l->news.deadline_ms - now : 0);
        req->command = hf_command_find(w->at[0]);
        req->is_for_cluster = true; /* so that the token is an index of this shard */
        return false;
    }
    /* When the reply to a linearizable read arrives, this node has the leader's users, unless it lags so far that the
     * leader had to answer the read. */
    w->at[0] = hf_slice_str(l->news.query == HF_QUERY_NEWS ? HF_COMMAND_READ_SETTING : HF_COMMAND_COMMON_PROGRESS);
    w->at[1] = hf_slice_str(HF_PASSWORDS_CHANGED);
    req->command = hf_command_internal(w->at[0]);
    req->level = l->news.query == HF_QUERY_OWN_PROGRESS ? HF_READ_EVENTUAL : HF_READ_LINEARIZABLE;
    return l->news.query == HF_QUERY_SOURCE_PROGRESS;
}

static void take_news(struct hf_login *l, struct hf_reader *in)
{
    struct hf_clients *clients = l->clients;
    int64_t index;

    if (hf_read_u8(in) != HF_REPLY_ARRAY)
        return;
    (void)hf_read_u32(in); /* two values: the index of the read, and the setting */
    (void)hf_read_u8(in);
    clients->news_index = hf_read_u64(in);
    if (l->news.index == 0) {
        l->news.index = clients->news_index;
        l->news.deadline_ms = now_ms(l) + NEWS_WAIT_MS;
    }
    if (hf_read_u8(in) == HF_REPLY_BULK && hf_parse_int64(hf_read_slice(in), &index) &&
        (uint64_t)index > clients->revocation_index)
        clients->revocation_index = (uint64_t)index;
}

static bool read_progress(struct hf_reader *in, struct hf_common_progress *out)
{
    return hf_read_u8(in) == HF_REPLY_BULK && hf_common_progress_decode(hf_read_slice(in), out);
}

void hf_login_on_news(struct hf_login *l, struct hf_slice flat)
{
    struct hf_reader in = hf_reader(flat);
    struct hf_clients *clients = l->clients;

    if (l->news.query == HF_QUERY_NEWS) {
        take_news(l, &in);
    } else if (l->news.query == HF_QUERY_OWN_PROGRESS) {
        (void)read_progress(&in, &clients->common.own);
    } else if (l->news.query == HF_QUERY_SOURCE_PROGRESS) {
        clients->common.has_source = read_progress(&in, &clients->common.source);
        clients->common.expires_ms = now_ms(l) + PROGRESS_KEPT_MS;
    }
}

bool client_ask(struct hf_login *l, enum hf_login_query query)
{
    l->news.query = query;
    l->news.asked |= 1u << query;
    return l->news.is_continued = true;
}

static bool ask_once(struct hf_login *l, enum hf_login_query query)
{
    return !(l->news.asked & 1u << query) && client_ask(l, query);
}

static bool await_entry(struct hf_login *l)
{
    return now_ms(l) < l->news.deadline_ms && client_ask(l, HF_QUERY_WAIT);
}

/* A node that is merely busy lags for a moment, for example while a new cluster stores its first password. */
bool client_is_confirmation_near(struct hf_login *l)
{
    const struct hf_node_status *status = l->clients->node->status(l->clients->node->data);

    if (status->applied_index >= l->clients->news_index)
        l->news.deadline_ms = now_ms(l) + NEWS_WAIT_MS;
    return status->leader_id != 0 && now_ms(l) < l->news.deadline_ms;
}

bool client_must_confirm(struct hf_login *l)
{
    const struct hf_clients *clients = l->clients;
    const struct hf_node_status *status = clients->node->status(clients->node->data);

    l->is_in_doubt = true;
    if (l->news.index == 0) /* a leader asks too, because it may have been deposed, or have entries to apply */
        return status->leader_id != 0 && clients->config.refusal == NULL && ask_once(l, HF_QUERY_NEWS);
    if (status->users_index < l->news.index) {
        l->news.awaited_index = l->news.index;
        return await_entry(l);
    }
    if (status->shard != 0) {
        if (now_ms(l) >= clients->common.expires_ms && ask_once(l, HF_QUERY_SOURCE_PROGRESS))
            return true;
        if (!clients->common.has_source)
            return false;
        if (hf_common_is_ahead(&clients->common.source, &clients->common.own)) {
            if (l->news.query == HF_QUERY_OWN_PROGRESS)
                return await_entry(l);
            l->news.awaited_index = status->users_index + 1;
            return client_ask(l, HF_QUERY_OWN_PROGRESS);
        }
    }
    l->is_in_doubt = false;
    return false;
}
