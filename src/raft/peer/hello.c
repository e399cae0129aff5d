/* hello.c: encoding of hellos and refusals, and the list of endpoints. The layouts are in frame.h. */
#include "peer/frame.h"

#include "base/drill.h"

#include <inttypes.h>
#include <stdio.h>

#define FLAG_FORMED     1u
#define ABLE_TO_ENCRYPT 1u
#define TOO_OLD                                                                                                        \
    "one of the two nodes runs a release before 0.6.0: stop all nodes of the cluster and upgrade them together, or "   \
    "upgrade them one at a time to 0.6.0 and finalize that first (docs/operate/upgrading.md)"

const char *hf_endpoints_find(const struct hf_endpoints *list, uint8_t protocol)
{
    for (unsigned i = 0; i < list->n; i++)
        if (list->items[i].protocol == protocol)
            return list->items[i].address;
    return "";
}

void hf_endpoints_add(struct hf_endpoints *list, uint8_t protocol, const char *address)
{
    if (!*address || list->n == HF_ENDPOINTS_MAX || *hf_endpoints_find(list, protocol))
        return;
    list->items[list->n].protocol = protocol;
    snprintf(list->items[list->n].address, sizeof list->items[0].address, "%s", address);
    list->n++;
}

static void put_string(struct hf_buf *out, const char *s)
{
    size_t len = strnlen(s, HF_HELLO_STRINGS_BYTES);

    hf_buf_put_u8(out, (uint8_t)len);
    hf_buf_put(out, s, len);
}

/* The addresses of the first three protocols have fields of their own, so the list has the rest. An
 * endpoint that would make the hello longer than `end` is left out. */
static void put_list(struct hf_buf *out, const struct hf_endpoints *list, size_t end)
{
    size_t count_at = out->len;

    hf_buf_put_u8(out, 0);
    for (const struct hf_endpoint *e = list->items; e < list->items + list->n; e++) {
        if (e->protocol <= HF_PROTOCOL_SENTINEL || out->len + 2 + strlen(e->address) > end)
            continue;
        hf_buf_put_u8(out, e->protocol);
        put_string(out, e->address);
        out->data[count_at]++;
    }
}

/* A drill has protocol versions of its own, so that every release of the original cluster refuses its nodes. */
#define DRILL_FAMILY 0x4400u

static uint16_t own_family(void)
{
    return hf_drill_is_on() ? DRILL_FAMILY : 0;
}

void hf_hello_put(struct hf_buf *out, const struct hf_hello *h)
{
    size_t start = out->len, probes_bytes = 1 + 4 * (size_t)h->probes.n, len;
    size_t bytes_max = HF_HELLO_BYTES_MAX - sizeof h->process_id - sizeof h->tenure_ms;
    const char *sentinel = hf_endpoints_find(&h->endpoints, HF_PROTOCOL_SENTINEL);

    hf_buf_put_u16(out, h->protocol_min | own_family());
    hf_buf_put_u16(out, h->protocol_max | own_family());
    hf_buf_put_u8(out, (uint8_t)h->channel);
    hf_buf_put_u8(out, h->is_formed ? FLAG_FORMED : 0);
    hf_buf_put(out, h->cluster_id, sizeof(h->cluster_id));
    hf_buf_put(out, h->incarnation, sizeof(h->incarnation));
    hf_buf_put_u64(out, h->node_id);
    hf_buf_put_u64(out, h->target_id);
    hf_buf_put_u64(out, h->store_id);
    put_string(out, h->address);
    put_string(out, hf_endpoints_find(&h->endpoints, HF_PROTOCOL_REDIS));
    put_string(out, hf_endpoints_find(&h->endpoints, HF_PROTOCOL_REDIS_CLUSTER));
    hf_buf_put_u8(out, h->has_tls ? ABLE_TO_ENCRYPT : 0);
    hf_buf_put_u8(out, h->has_secret ? sizeof(h->nonce) : 0);
    if (h->has_secret)
        hf_buf_put(out, h->nonce, sizeof(h->nonce));
    /* Four addresses of the greatest length exceed the limit. Clients can do without this one. */
    len = out->len - start + 1 + strlen(sentinel) + probes_bytes + 1;
    put_string(out, len <= bytes_max ? sentinel : "");
    hf_buf_put_u8(out, (uint8_t)h->probes.n);
    for (unsigned i = 0; i < h->probes.n; i++)
        hf_buf_put_u32(out, h->probes.hashes[i]);

    put_list(out, &h->endpoints, start + bytes_max);
    if (h->channel == HF_CHANNEL_SHARD) {
        hf_buf_put_u32(out, h->shard);
        hf_buf_put_u32(out, h->generation);
    }
    hf_buf_put_u64(out, h->process_id);
    hf_buf_put_u64(out, h->tenure_ms);
}

/* Addresses appear in logs and in replies to clients, so they must be printable. */
static bool read_string(struct hf_reader *in, char out[256])
{
    struct hf_slice s = hf_read_bytes(in, hf_read_u8(in));

    for (size_t i = 0; i < s.len; i++) {
        if (s.ptr[i] <= 0x20 || s.ptr[i] > 0x7e)
            return false;
    }
    if (s.len != 0)
        memcpy(out, s.ptr, s.len);
    out[s.len] = '\0';
    return !in->failed;
}

static bool read_endpoint(struct hf_reader *in, uint8_t protocol, struct hf_endpoints *list)
{
    char address[256];

    if (!read_string(in, address))
        return false;
    hf_endpoints_add(list, protocol, address);
    return true;
}

static bool read_list(struct hf_reader *in, struct hf_endpoints *list)
{
    for (unsigned n = hf_read_u8(in); n > 0; n--) {
        uint8_t protocol = hf_read_u8(in);

        if (protocol <= HF_PROTOCOL_SENTINEL || !read_endpoint(in, protocol, list))
            return false;
    }
    return true;
}

static bool read_abilities(struct hf_reader *in, struct hf_hello *h)
{
    uint8_t abilities = hf_read_u8(in);
    struct hf_slice s = hf_read_bytes(in, hf_read_u8(in));

    h->has_tls = (abilities & ABLE_TO_ENCRYPT) != 0;
    h->has_secret = s.len != 0;
    if (s.len == sizeof(h->nonce))
        memcpy(h->nonce, s.ptr, s.len);
    return !in->failed && (abilities & ~ABLE_TO_ENCRYPT) == 0 && (s.len == 0 || s.len == sizeof(h->nonce));
}

static bool read_probes(struct hf_reader *in, struct hf_peer_probes *out)
{
    out->n = hf_read_u8(in);
    if (out->n > HF_PEER_PROBES_MAX)
        return false;
    for (unsigned i = 0; i < out->n; i++)
        out->hashes[i] = hf_read_u32(in);
    return !in->failed;
}

static void read_fixed(struct hf_reader *in, uint8_t out[16])
{
    const uint8_t *p = hf_reader_take(in, 16);

    if (p != NULL)
        memcpy(out, p, 16);
}

int hf_hello_decode(struct hf_slice bytes, const struct hf_hello *ours, struct hf_hello *out, char *why,
                    size_t why_size)
{
    struct hf_reader in = hf_reader(bytes);
    struct hf_hello h = {0};
    uint8_t channel, flags;
    bool is_good;

    h.protocol_min = hf_read_u16(&in);
    h.protocol_max = hf_read_u16(&in);
    if (in.failed || h.protocol_min == 0 || h.protocol_min > h.protocol_max) {
        snprintf(why, why_size, "malformed hello");
        return HF_E_INVALID;
    }
    if (((h.protocol_min & 0xff00u) == DRILL_FAMILY) != hf_drill_is_on()) {
        snprintf(why, why_size, "only one of the two nodes belongs to a drill");
        return HF_E_VERSION;
    }
    h.protocol_min -= own_family();
    h.protocol_max -= own_family();
    /* Checked first, because the rest may have another layout. */
    if (h.protocol_max < HF_PEER_PROTOCOL_FLOOR) {
        snprintf(why, why_size, TOO_OLD);
        return HF_E_VERSION;
    }
    if (h.protocol_max < ours->protocol_min || h.protocol_min > ours->protocol_max) {
        snprintf(why, why_size, "no protocol version in common: you support %u to %u, this node %u to %u",
                 h.protocol_min, h.protocol_max, ours->protocol_min, ours->protocol_max);
        return HF_E_VERSION;
    }
    channel = hf_read_u8(&in);
    flags = hf_read_u8(&in);
    read_fixed(&in, h.cluster_id);
    read_fixed(&in, h.incarnation);
    h.node_id = hf_read_u64(&in);
    h.target_id = hf_read_u64(&in);
    h.store_id = hf_read_u64(&in);
    is_good = read_string(&in, h.address) && read_endpoint(&in, HF_PROTOCOL_REDIS, &h.endpoints) &&
              read_endpoint(&in, HF_PROTOCOL_REDIS_CLUSTER, &h.endpoints) && read_abilities(&in, &h) &&
              read_endpoint(&in, HF_PROTOCOL_SENTINEL, &h.endpoints) && read_probes(&in, &h.probes) &&
              read_list(&in, &h.endpoints);
    if (channel == HF_CHANNEL_SHARD) {
        h.shard = hf_read_u32(&in);
        h.generation = hf_read_u32(&in);
    }
    h.process_id = hf_read_u64(&in);
    h.tenure_ms = hf_read_u64(&in);
    is_good = is_good && !in.failed;
    if (h.protocol_max <= ours->protocol_max)
        is_good = is_good && hf_reader_done(&in) && (flags & ~FLAG_FORMED) == 0;
    if (!is_good || channel >= HF_CHANNELS) {
        snprintf(why, why_size, "malformed hello");
        return HF_E_INVALID;
    }
    /* This is normal between the admission of a node and its restart. */
    if (h.node_id == 0 && channel != HF_CHANNEL_JOIN) {
        snprintf(why, why_size, "a node that is not a member yet can only ask to join");
        return HF_E_INVALID;
    }
    h.channel = (enum hf_channel)channel;
    h.is_formed = (flags & FLAG_FORMED) != 0;
    *out = h;
    return 0;
}

bool hf_refuse_decode(struct hf_slice bytes, char *out, size_t out_size)
{
    size_t n = bytes.len < out_size ? bytes.len : out_size - 1;

    for (size_t i = 0; i < n; i++)
        out[i] = (char)(bytes.ptr[i] >= 0x20 && bytes.ptr[i] <= 0x7e ? bytes.ptr[i] : '?');
    out[n] = '\0';
    return bytes.len <= HF_REFUSE_BYTES_MAX;
}
