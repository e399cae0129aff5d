/* text.c: the map as replicated settings, in the format that map.h describes. */
#include "base/mem.h"
#include "base/util.h"
#include "map/fields.h"
#include "map/map.h"
#include "map/ownership.h"
#include "map/recovery.h"

#include <inttypes.h>
#include <stdio.h>

#define SPLIT_WORD "split"

static bool is_field(struct hf_slice text)
{
    for (size_t i = 0; i < text.len; i++)
        if (text.ptr[i] <= ' ')
            return false;
    return true;
}

static struct hf_slice shard_setting(uint32_t shard, char name[24])
{
    return hf_slice(name, (size_t)snprintf(name, 24, HF_SETTING_SHARD_PREFIX "%" PRIu32, shard));
}

/* ---- encoding ------------------------------------------------------------------------------------ */

static bool put_field(struct hf_buf *out, const char *text)
{
    hf_buf_printf(out, " %s", text);
    return is_field(hf_slice_str(text));
}

static bool encode_shard(const struct hf_map_shard *s, struct hf_buf *out)
{
    char incarnation[2 * sizeof s->incarnation + 1];
    bool ok;

    hf_format_hex(incarnation, s->incarnation, sizeof s->incarnation);
    hf_buf_printf(out, "%s %" PRIu32 " %" PRIu32 " %d", incarnation, s->generation, s->level, s->is_cleaning);
    ok = put_field(out, s->preferred) && put_field(out, s->machines);
    hf_buf_printf(out, " %" PRIu32, s->staged_voters);
    ok = ok && put_field(out, s->staged);
    for (const struct hf_map_node *n = s->nodes; ok && n < s->nodes + s->n_nodes; n++) {
        hf_buf_printf(out, "\n%s %" PRIu64 " %016" PRIx64 " %d", n->name, n->id, n->store_id, n->is_voter);
        ok = is_field(hf_slice_str(n->name)) && n->id <= INT64_MAX && put_field(out, n->machine) &&
             put_field(out, n->zone) && put_field(out, n->address);
    }
    return ok;
}

static void encode_owners(const struct hf_map *m, struct hf_buf *out)
{
    struct hf_slots slots;

    hf_buf_printf(out, "%" PRIu64, m->version);
    if (m->untagged != HF_UNTAGGED_SPREAD)
        hf_buf_printf(out, " %s", hf_untagged_name(m->untagged));
    for (uint32_t id = 0; id < m->n_shards; id++) {
        hf_map_slots_of(m, id, &slots);
        hf_buf_put_u8(out, '\n');
        hf_slots_format(&slots, out);
    }
    if (m->split.is_pending) {
        hf_buf_printf(out, "\n" SPLIT_WORD " %" PRIu32 " ", m->split.parent);
        hf_slots_format(&m->split.slots, out);
    }
}

/* Empties `value`. */
static bool put_setting(struct hf_buf *out, struct hf_slice name, struct hf_buf *value)
{
    bool fits = value->len <= HF_MAP_TEXT_BYTES_MAX;

    hf_buf_put_slice(out, name);
    hf_buf_put_slice(out, hf_buf_slice(value));
    value->len = 0;
    return fits;
}

bool hf_map_encode(const struct hf_map *m, struct hf_buf *out)
{
    struct hf_buf value = {0};
    size_t start = out->len;
    char name[24];
    bool ok;

    encode_owners(m, &value);
    ok = put_setting(out, hf_slice_str(HF_SETTING_MAP), &value);
    for (uint32_t id = 0; ok && id < hf_map_n_listed(m); id++)
        ok = encode_shard(&m->shards[id], &value) && put_setting(out, shard_setting(id, name), &value);
    hf_buf_free(&value);
    if (!ok)
        out->len = start;
    return ok;
}

/* ---- decoding ------------------------------------------------------------------------------------ */

/* Returns an empty value if there is no such setting. */
static struct hf_slice find_setting(struct hf_slice settings, struct hf_slice wanted)
{
    struct hf_reader in = hf_reader(settings);

    while (!in.failed && hf_reader_left(&in) != 0) {
        struct hf_slice name = hf_read_slice(&in), value = hf_read_slice(&in);

        if (hf_slice_eq(name, wanted))
            return value;
    }
    return hf_slice("", 0);
}

/* The readers below remove a field from the line, and clear *ok if it is malformed. */
static uint64_t read_number(struct hf_slice *line, int64_t max, bool *ok)
{
    int64_t n;

    if (hf_parse_int64(map_next_field(line, ' '), &n) && n >= 0 && n <= max)
        return (uint64_t)n;
    *ok = false;
    return 0;
}

static void read_text(struct hf_slice *line, char *out, size_t size, bool *ok)
{
    struct hf_slice field = map_next_field(line, ' ');

    if (field.len >= size || !is_field(field))
        *ok = false;
    else
        snprintf(out, size, "%.*s", (int)field.len, (const char *)field.ptr);
}

static void read_hex(struct hf_slice *line, uint8_t *out, size_t n, bool *ok)
{
    struct hf_slice field = map_next_field(line, ' ');

    memset(out, 0, n);
    *ok = *ok && field.len == 2 * n && hf_is_lower_hex(field) && hf_parse_hex(field, out);
}

static bool decode_node(struct hf_slice line, struct hf_map_node *n)
{
    uint8_t store_id[8];
    bool ok = true;

    read_text(&line, n->name, sizeof n->name, &ok);
    n->id = read_number(&line, INT64_MAX, &ok);
    read_hex(&line, store_id, sizeof store_id, &ok);
    for (size_t i = 0; i < sizeof store_id; i++)
        n->store_id = n->store_id << 8 | store_id[i];
    n->is_voter = read_number(&line, 1, &ok) != 0;
    read_text(&line, n->machine, sizeof n->machine, &ok);
    read_text(&line, n->zone, sizeof n->zone, &ok);
    read_text(&line, n->address, sizeof n->address, &ok);
    return ok && line.len == 0;
}

static bool decode_shard(struct hf_slice value, struct hf_map_shard *s)
{
    struct hf_slice line = map_next_field(&value, '\n');
    bool ok = true;

    read_hex(&line, s->incarnation, sizeof s->incarnation, &ok);
    s->generation = (uint32_t)read_number(&line, UINT32_MAX, &ok);
    s->level = (uint32_t)read_number(&line, UINT32_MAX, &ok);
    s->is_cleaning = read_number(&line, 1, &ok) != 0;
    read_text(&line, s->preferred, sizeof s->preferred, &ok);
    read_text(&line, s->machines, sizeof s->machines, &ok);
    s->staged_voters = (uint32_t)read_number(&line, HF_SHARD_NODES_MAX, &ok);
    read_text(&line, s->staged, sizeof s->staged, &ok);
    ok = ok && line.len == 0;
    while (ok && value.len != 0)
        ok = s->n_nodes < HF_SHARD_NODES_MAX && decode_node(map_next_field(&value, '\n'), &s->nodes[s->n_nodes++]);
    return ok;
}

/* Returns false if one of the slots has an owner already. */
static bool add_owner(struct hf_map *m, const struct hf_slots *slots)
{
    uint32_t first, last;

    for (uint32_t from = 0; hf_slots_next_range(slots, from, &first, &last); from = last + 1) {
        for (uint32_t slot = first; slot <= last; slot++) {
            if (m->owners[slot] != UINT8_MAX)
                return false;
            m->owners[slot] = (uint8_t)m->n_shards;
        }
    }
    m->n_shards++;
    return true;
}

/* The child takes only slots of the parent, and leaves it at least one. */
static bool decode_split(struct hf_slice line, struct hf_map *m)
{
    bool ok = true, keeps_one = false;

    m->split.is_pending = true;
    m->split.parent = (uint32_t)read_number(&line, HF_SHARDS_MAX, &ok);
    ok = ok && hf_slots_parse(line, &m->split.slots) && !hf_slots_have(&m->split.slots, 0);
    for (uint32_t slot = 0; ok && slot < HF_KEY_SLOTS; slot++) {
        if (hf_slots_have(&m->split.slots, slot))
            ok = m->owners[slot] == m->split.parent;
        else if (m->owners[slot] == m->split.parent)
            keeps_one = true;
    }
    return ok && keeps_one;
}

static bool decode_owners(struct hf_slice value, struct hf_map *m)
{
    struct hf_slice line = map_next_field(&value, '\n');
    struct hf_slots slots;
    bool ok = true;

    m->version = read_number(&line, INT64_MAX, &ok);
    (void)hf_untagged_parse(map_next_field(&line, ' '), &m->untagged);
    memset(m->owners, UINT8_MAX, sizeof m->owners);
    while (ok && value.len != 0) {
        struct hf_slice rest = line = map_next_field(&value, '\n');

        if (m->n_shards == HF_SHARDS_MAX)
            ok = false;
        else if (hf_slice_is(map_next_field(&rest, ' '), SPLIT_WORD))
            ok = value.len == 0 && decode_split(rest, m);
        else
            ok = hf_slots_parse(line, &slots) && add_owner(m, &slots);
    }
    return ok && m->owners[0] == 0 && memchr(m->owners, UINT8_MAX, sizeof m->owners) == NULL;
}

struct hf_map *hf_map_decode(struct hf_slice settings)
{
    struct hf_slice value = find_setting(settings, hf_slice_str(HF_SETTING_MAP));
    struct hf_map *m;
    char name[24];
    bool ok;

    if (value.len == 0)
        return NULL;
    m = hf_calloc(1, sizeof *m);
    ok = decode_owners(value, m);
    m = hf_realloc(m, sizeof *m + (m->n_shards + 1) * sizeof *m->shards);
    memset(m->shards, 0, (m->n_shards + 1) * sizeof *m->shards);
    for (uint32_t id = 0; ok && id < hf_map_n_listed(m); id++)
        ok = decode_shard(find_setting(settings, shard_setting(id, name)), &m->shards[id]);
    if (ok)
        return m;
    hf_free(m);
    return NULL;
}

bool hf_map_decode_slots(struct hf_slice value, uint32_t shard, struct hf_slots *out)
{
    for (uint32_t line = 0; line <= shard && value.len != 0; line++)
        map_next_field(&value, '\n');
    return hf_slots_parse(map_next_field(&value, '\n'), out);
}

enum hf_untagged hf_map_decode_untagged(struct hf_slice value)
{
    struct hf_slice line = map_next_field(&value, '\n');
    enum hf_untagged untagged = HF_UNTAGGED_SPREAD;

    map_next_field(&line, ' ');
    (void)hf_untagged_parse(map_next_field(&line, ' '), &untagged);
    return untagged;
}

static bool ranges_have(struct hf_slice text, uint32_t slot)
{
    while (text.len != 0) {
        struct hf_slice end = map_next_field(&text, ','), start = map_next_field(&end, '-');
        int64_t first, last;

        if (hf_parse_int64(end.len != 0 ? end : start, &last) && slot <= last) /* the ranges ascend */
            return hf_parse_int64(start, &first) && first <= slot;
    }
    return false;
}

enum hf_ownership hf_map_decode_ownership(struct hf_slice value, uint32_t shard, uint32_t slot)
{
    bool is_listed = false;

    map_next_field(&value, '\n');
    for (uint32_t id = 0; value.len != 0; id++) {
        struct hf_slice line = map_next_field(&value, '\n');

        if (line.len != 0 && line.ptr[0] == SPLIT_WORD[0]) {
            map_next_field(&line, ' ');
            map_next_field(&line, ' ');
            if ((is_listed || id == shard) && ranges_have(line, slot))
                return HF_WAITING;
        } else if (id == shard) {
            is_listed = ranges_have(line, slot);
        }
    }
    return is_listed ? HF_OWNED : HF_FOREIGN;
}

uint32_t hf_map_decode_owner(struct hf_slice value, uint32_t slot)
{
    map_next_field(&value, '\n');
    for (uint32_t id = 0; value.len != 0 && id < HF_SHARDS_MAX; id++)
        if (ranges_have(map_next_field(&value, '\n'), slot))
            return id;
    return 0;
}

uint32_t hf_map_decode_own_shard(struct hf_slice settings)
{
    struct hf_slice value = find_setting(settings, hf_slice_str(HF_SETTING_OWN_SHARD));
    bool ok = true;

    return (uint32_t)read_number(&value, HF_SHARDS_MAX - 1, &ok);
}

/* ---- the mark of a recovery ---------------------------------------------------------------------- */

void hf_recovery_format(const struct hf_recovery *r, struct hf_buf *out)
{
    char incarnation[2 * sizeof r->incarnation + 1];

    hf_format_hex(incarnation, r->incarnation, sizeof r->incarnation);
    hf_buf_printf(out, "%s %" PRIu32 " %" PRIu32, incarnation, r->generation, r->n_shards);
}

struct hf_recovery hf_recovery_parse(struct hf_slice value)
{
    struct hf_recovery r = {0};
    bool ok = true;

    if (value.len == 0)
        return r;
    read_hex(&value, r.incarnation, sizeof r.incarnation, &ok);
    r.generation = (uint32_t)read_number(&value, UINT32_MAX, &ok);
    r.n_shards = (uint32_t)read_number(&value, HF_SHARDS_MAX, &ok);
    return ok ? r : (struct hf_recovery){0};
}

struct hf_recovery hf_recovery_find(struct hf_slice settings)
{
    return hf_recovery_parse(find_setting(settings, hf_slice_str(HF_SETTING_RECOVERY)));
}
