/* locate.c: see locate.h. */
#include "members/locate.h"

#include "members/internal.h"

#include <stdio.h>

static bool is_address(struct hf_slice address)
{
    struct hf_member one[HF_MEMBERS_MAX];
    char text[300], why[8];
    uint32_t n;

    if (address.len == 0 || address.len > 255 || memchr(address.ptr, 0, address.len) != NULL)
        return false;
    snprintf(text, sizeof text, "1=%.*s", (int)address.len, (const char *)address.ptr);
    return hf_members_parse(text, one, &n, why, sizeof why) == 0 && n == 1 && hf_address_is_dialable(one[0].address);
}

void hf_addresses_add(struct hf_addresses *list, struct hf_slice address)
{
    for (uint32_t i = 0; i < list->n; i++)
        if (hf_slice_eq(address, hf_slice_str(list->items[i])))
            return;
    if (list->n < HF_MEMBERS_MAX && is_address(address))
        snprintf(list->items[list->n++], sizeof list->items[0], "%.*s", (int)address.len, (const char *)address.ptr);
}

void hf_addresses_add_list(struct hf_addresses *list, const char *text)
{
    for (size_t len; *text; text += len + (text[len] == ',')) {
        len = strcspn(text, ",");
        hf_addresses_add(list, hf_slice(text, len));
    }
}

void hf_addresses_add_shard(struct hf_addresses *list, const struct hf_map *map, uint32_t shard)
{
    for (int votes = 1; votes >= 0 && map != NULL && shard < hf_map_n_listed(map); votes--) {
        const struct hf_map_shard *s = &map->shards[shard];

        for (uint32_t i = 0; i < s->n_nodes; i++)
            if (s->nodes[i].id != 0 && s->nodes[i].is_voter == (votes != 0))
                hf_addresses_add(list, hf_slice_str(s->nodes[i].address));
    }
}

void hf_addresses_put(struct hf_buf *out, const struct hf_addresses *list)
{
    hf_buf_put_u8(out, (uint8_t)list->n);
    for (uint32_t i = 0; i < list->n; i++)
        hf_buf_put_slice(out, hf_slice_str(list->items[i]));
}

bool hf_addresses_read(struct hf_reader *in, struct hf_addresses *out)
{
    out->n = 0;
    for (unsigned n = hf_read_u8(in); n > 0 && !in->failed; n--)
        hf_addresses_add(out, hf_read_slice(in));
    return !in->failed;
}

void hf_locate_put(struct hf_buf *out, const struct hf_locate *q)
{
    hf_buf_put_u8(out, q->is_member);
    hf_buf_put_u32(out, q->shard);
    hf_buf_put_u64(out, q->former_store_id);
    hf_buf_put_u64(out, q->split_version);
    hf_buf_put_u64(out, q->node.store_id);
    hf_buf_put_u32(out, q->node.level);
    hf_buf_put_u64(out, (uint64_t)q->node.free_bytes);
    hf_buf_put_slice(out, hf_slice_str(q->node.name));
    hf_buf_put_slice(out, hf_slice_str(q->node.machine));
    hf_buf_put_slice(out, hf_slice_str(q->node.zone));
    hf_buf_put_slice(out, hf_slice_str(q->node.address));
    if (q->node.topics_free_bytes != 0)
        hf_buf_put_u64(out, q->node.topics_free_bytes);
}

static bool take_word(struct hf_reader *in, char *out, size_t size)
{
    return hf_members_take_text(in, out, size) && strchr(out, ' ') == NULL;
}

/* A later release may append fields to both messages. */
bool hf_locate_decode(struct hf_slice bytes, struct hf_locate *out)
{
    struct hf_reader in = hf_reader(bytes);
    struct hf_idle_node *node = &out->node;
    bool ok;

    *out = (struct hf_locate){.is_member = hf_read_u8(&in) != 0};
    out->shard = hf_read_u32(&in);
    out->former_store_id = hf_read_u64(&in);
    out->split_version = hf_read_u64(&in);
    node->store_id = hf_read_u64(&in);
    node->level = hf_read_u32(&in);
    node->free_bytes = (int64_t)hf_read_u64(&in);
    ok = take_word(&in, node->name, sizeof node->name) && take_word(&in, node->machine, sizeof node->machine) &&
         take_word(&in, node->zone, sizeof node->zone) && take_word(&in, node->address, sizeof node->address) &&
         out->shard < HF_SHARDS_MAX && node->free_bytes >= -1;
    node->topics_free_bytes = hf_read_u64(&in); /* optional */
    return ok;
}

void hf_located_put(struct hf_buf *out, const struct hf_located *a)
{
    hf_buf_put_u8(out, (uint8_t)a->code);
    hf_buf_put_u64(out, a->index);
    hf_buf_put_slice(out, hf_slice_str(a->text));
    hf_addresses_put(out, &a->addresses);
}

bool hf_located_decode(struct hf_slice bytes, struct hf_located *out)
{
    struct hf_reader in = hf_reader(bytes);
    uint8_t code = hf_read_u8(&in);

    if (code >= HF_LOCATED_CODES)
        return false;
    out->code = (enum hf_located_code)code;
    out->index = hf_read_u64(&in);
    return hf_members_take_text(&in, out->text, sizeof out->text) && hf_addresses_read(&in, &out->addresses);
}

void hf_locate_send_buf(struct hf_link *link, uint8_t type, struct hf_buf *message)
{
    struct hf_slice bytes = hf_buf_slice(message);

    if (hf_link_send(link, type, false, &bytes, 1) < 0)
        HF_LOG_DEBUG("consensus", "message not sent", "type=%u", type);
    hf_buf_free(message);
}

void hf_locate_send(struct hf_link *link, const struct hf_locate *q)
{
    struct hf_buf buf = {0};

    hf_locate_put(&buf, q);
    hf_locate_send_buf(link, HF_MSG_LOCATE, &buf);
}

void hf_located_send(struct hf_link *link, const struct hf_located *a)
{
    struct hf_buf buf = {0};

    hf_located_put(&buf, a);
    hf_locate_send_buf(link, HF_MSG_LOCATED, &buf);
}

/* Maps are made only by shard 0's log, and a shard that has finished its split is in every later one. Only a recovery
 * changes its incarnation. */
bool hf_split_is_canceled(const struct hf_map *map, uint32_t shard, const uint8_t incarnation[16],
                          uint64_t split_version)
{
    if (map == NULL || split_version == 0 || map->version <= split_version)
        return false;
    return shard >= hf_map_n_listed(map) ||
           (map->shards[shard].generation == 0 && memcmp(map->shards[shard].incarnation, incarnation, 16) != 0);
}
