/* message.c: large push messages. All subscribers share one copy, from which each encodes a part at a time. The copy
 * counts in the account of the first subscriber that still needs it. */
#include "redis/internal.h"

#include "base/mem.h"

struct hf_net_message {
    struct hf_list shares;
    size_t len;
    uint8_t flat[];
};

struct hf_net_share {
    struct hf_list_node in_message;
    struct hf_net_message *message;
    struct hf_net_conn *conn;
    struct hf_resp_place place;
};

struct hf_net_share *hf_net_share_open(struct hf_net_conn *c, struct hf_slice flat)
{
    struct hf_net_message *m = c->net->last_message;
    struct hf_net_share *share = hf_malloc(sizeof *share);

    if (m != NULL && hf_slice_eq(hf_slice(m->flat, m->len), flat)) {
        c->shared_bytes += m->len;
    } else {
        m = c->net->last_message = hf_malloc(sizeof *m + flat.len);
        *m = (struct hf_net_message){.len = flat.len};
        memcpy(m->flat, flat.ptr, flat.len);
    }
    *share = (struct hf_net_share){.message = m, .conn = c};
    hf_list_append(&m->shares, &share->in_message);
    return share;
}

bool hf_net_share_put(struct hf_net_share *share, int protocol, size_t bytes_max)
{
    struct hf_net_output record = {.kind = HF_NET_OUTPUT_RAW};
    const struct hf_net_message *m = share->message;
    bool is_last = hf_resp_encode_part(&record.bytes, hf_slice(m->flat, m->len), protocol, &share->place, bytes_max);

    hf_net_block_put(&share->conn->out, &record, record.bytes.len);
    return is_last;
}

void hf_net_share_close(struct hf_net_share *share)
{
    struct hf_net_message *m = share->message;
    struct hf_net_conn *c = share->conn;
    bool has_paid = m->shares.first == &share->in_message;

    hf_list_remove(&m->shares, &share->in_message);
    hf_free(share);
    if (!has_paid) {
        c->shared_bytes -= m->len;
    } else if (!hf_list_is_empty(&m->shares)) {
        c = HF_LIST_FIRST(struct hf_net_share, &m->shares, in_message)->conn;
        c->shared_bytes -= m->len;
        hf_account_measure(&c->account);
    } else {
        if (c->net->last_message == m)
            c->net->last_message = NULL;
        hf_free(m);
    }
}
