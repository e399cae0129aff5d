/* view.c: a view is u64 leader, u64 term, u32 level, u8 count, and a slice for each member. That slice has u64 id,
 * u8 flags, and slices with the name, the three addresses, the zone and the two addresses for Kafka. */
#include "mesh/view.h"

#include <string.h>

#define FLAG_VOTER     1u
#define FLAG_CONNECTED 2u
#define FLAG_RECENT    4u

void hf_view_encode(const struct hf_view *view, struct hf_buf *out)
{
    struct hf_buf member = {0};

    hf_buf_put_u64(out, view->leader);
    hf_buf_put_u64(out, view->term);
    hf_buf_put_u32(out, view->level);
    hf_buf_put_u8(out, (uint8_t)view->n_members);
    for (const struct hf_view_member *m = view->members; m < view->members + view->n_members; m++) {
        member.len = 0;
        hf_buf_put_u64(&member, m->id);
        hf_buf_put_u8(&member, (uint8_t)((m->is_voter ? FLAG_VOTER : 0) | (m->is_connected ? FLAG_CONNECTED : 0) |
                                         (m->is_recent ? FLAG_RECENT : 0)));
        hf_buf_put_slice(&member, hf_slice_str(m->name));
        hf_buf_put_slice(&member, hf_slice_str(m->address));
        hf_buf_put_slice(&member, hf_slice_str(m->client_address));
        hf_buf_put_slice(&member, hf_slice_str(m->cluster_address));
        hf_buf_put_slice(&member, hf_slice_str(m->zone));
        hf_buf_put_slice(&member, hf_slice_str(m->kafka_addresses[0]));
        hf_buf_put_slice(&member, hf_slice_str(m->kafka_addresses[1]));
        hf_buf_put_slice(out, hf_buf_slice(&member));
    }
    hf_buf_free(&member);
}

/* These texts appear in logs and in replies to clients, so they must be printable. */
static bool read_text(struct hf_reader *in, char *out, size_t size)
{
    struct hf_slice text = hf_read_slice(in);

    if (in->failed || text.len >= size)
        return false;
    for (size_t i = 0; i < text.len; i++) {
        if (text.ptr[i] <= ' ' || text.ptr[i] > '~')
            return false;
        out[i] = (char)text.ptr[i];
    }
    out[text.len] = '\0';
    return true;
}

static bool decode_member(struct hf_slice bytes, struct hf_view_member *m)
{
    struct hf_reader in = hf_reader(bytes);
    uint8_t flags;

    m->id = hf_read_u64(&in);
    flags = hf_read_u8(&in);
    m->is_voter = (flags & FLAG_VOTER) != 0;
    m->is_connected = (flags & FLAG_CONNECTED) != 0;
    m->is_recent = (flags & FLAG_RECENT) != 0;
    return m->id != 0 && read_text(&in, m->name, sizeof m->name) && read_text(&in, m->address, sizeof m->address) &&
           read_text(&in, m->client_address, sizeof m->client_address) &&
           read_text(&in, m->cluster_address, sizeof m->cluster_address) && read_text(&in, m->zone, sizeof m->zone) &&
           read_text(&in, m->kafka_addresses[0], sizeof m->kafka_addresses[0]) &&
           read_text(&in, m->kafka_addresses[1], sizeof m->kafka_addresses[1]);
}

bool hf_view_decode(struct hf_slice bytes, struct hf_view *out)
{
    struct hf_reader in = hf_reader(bytes);

    out->leader = hf_read_u64(&in);
    out->term = hf_read_u64(&in);
    out->level = hf_read_u32(&in);
    out->n_members = hf_read_u8(&in);
    if (in.failed || out->n_members > HF_SHARD_NODES_MAX)
        return false;
    for (uint32_t i = 0; i < out->n_members; i++)
        if (!decode_member(hf_read_slice(&in), &out->members[i]))
            return false;
    return true;
}
