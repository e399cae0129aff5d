/* step.c: the encoding of steps, and of the settings beside the map. */
#include "base/util.h"
#include "placement/internal.h"

#include <inttypes.h>
#include <stdio.h>

/* ---- steps --------------------------------------------------------------------------------------- */

void hf_map_step_put_node(struct hf_buf *out, const struct hf_map_node *node)
{
    hf_buf_put_slice(out, hf_slice_str(node->name));
    hf_buf_put_u64(out, node->id);
    hf_buf_put_u64(out, node->store_id);
    hf_buf_put_u8(out, node->is_voter);
    hf_buf_put_slice(out, hf_slice_str(node->machine));
    hf_buf_put_slice(out, hf_slice_str(node->zone));
    hf_buf_put_slice(out, hf_slice_str(node->address));
}

void hf_map_step_read_text(struct hf_reader *in, char *out, size_t size)
{
    struct hf_slice text = hf_read_slice(in);

    in->failed = in->failed || text.len >= size;
    for (size_t i = 0; i < text.len && !in->failed; i++) {
        in->failed = text.ptr[i] <= ' ';
        out[i] = (char)text.ptr[i];
    }
    out[in->failed ? 0 : text.len] = 0;
}

void hf_map_step_read_node(struct hf_reader *in, struct hf_map_node *out)
{
    hf_map_step_read_text(in, out->name, sizeof out->name);
    out->id = hf_read_u64(in);
    out->store_id = hf_read_u64(in);
    out->is_voter = hf_read_u8(in) != 0;
    hf_map_step_read_text(in, out->machine, sizeof out->machine);
    hf_map_step_read_text(in, out->zone, sizeof out->zone);
    hf_map_step_read_text(in, out->address, sizeof out->address);
    in->failed = in->failed || !*out->name;
}

static void put_entry(struct hf_buf *out, const struct hf_map_shard *entry)
{
    hf_buf_put(out, entry->incarnation, sizeof entry->incarnation);
    hf_buf_put_u32(out, entry->level);
    hf_buf_put_u8(out, entry->is_cleaning);
    hf_buf_put_u32(out, entry->n_nodes);
    for (uint32_t i = 0; i < entry->n_nodes; i++)
        hf_map_step_put_node(out, &entry->nodes[i]);
}

static bool read_entry(struct hf_slice bytes, struct hf_map_shard *out)
{
    struct hf_reader in = hf_reader(bytes);

    for (size_t i = 0; i < sizeof out->incarnation; i++)
        out->incarnation[i] = hf_read_u8(&in);
    out->level = hf_read_u32(&in);
    out->is_cleaning = hf_read_u8(&in) != 0;
    out->n_nodes = hf_read_u32(&in);
    if (out->n_nodes > HF_SHARD_NODES_MAX)
        return false;
    for (uint32_t i = 0; i < out->n_nodes; i++)
        hf_map_step_read_node(&in, &out->nodes[i]);
    return hf_reader_done(&in);
}

void hf_map_step_put(struct hf_buf *out, const struct hf_map_step *step)
{
    struct hf_buf entry = {0};

    put_entry(&entry, &step->entry);
    hf_buf_put_u32(out, step->shard);
    hf_buf_put_u64(out, step->number);
    hf_buf_put_slice(out, step->text);
    hf_buf_put_slice(out, hf_buf_slice(&entry));
    hf_buf_free(&entry);
}

bool placement_read_step(struct hf_reader *in, struct hf_map_step *out)
{
    memset(out, 0, sizeof *out);
    out->shard = hf_read_u32(in);
    out->number = hf_read_u64(in);
    out->text = hf_read_slice(in);
    if (!read_entry(hf_read_slice(in), &out->entry))
        in->failed = true;
    return hf_reader_done(in);
}

uint64_t hf_report_base(const struct hf_map_shard *entry, struct hf_slice cleanup)
{
    struct hf_buf bytes = {0};
    uint32_t sum;

    put_entry(&bytes, entry);
    if (entry->is_cleaning) /* the entry alone may be the same in two cleanups */
        hf_buf_put(&bytes, cleanup.ptr, cleanup.len);
    sum = hf_crc32c(0, bytes.data, bytes.len);
    hf_buf_free(&bytes);
    return sum;
}

bool hf_report_differs(const struct hf_map_shard *entry, const struct hf_map_shard *report)
{
    struct hf_buf a = {0}, b = {0};
    bool differs;

    put_entry(&a, entry);
    put_entry(&b, report);
    differs = !hf_slice_eq(hf_buf_slice(&a), hf_buf_slice(&b));
    hf_buf_free(&a);
    hf_buf_free(&b);
    return differs;
}

/* ---- settings ------------------------------------------------------------------------------------ */

struct hf_slice hf_settings_find(struct hf_slice settings, const char *name)
{
    struct hf_reader in = hf_reader(settings);

    while (!in.failed && hf_reader_left(&in) != 0) {
        struct hf_slice found = hf_read_slice(&in), value = hf_read_slice(&in);

        if (hf_slice_eq(found, hf_slice_str(name)))
            return value;
    }
    return hf_slice("", 0);
}

/* Removes a number and the space after it. Returns 0 if there is none. */
static int64_t take_number(struct hf_slice *text)
{
    size_t len = 0, skipped;
    int64_t n;

    while (len < text->len && text->ptr[len] != ' ')
        len++;
    if (len == 0 || !hf_parse_int64(hf_slice(text->ptr, len), &n))
        n = 0;
    skipped = len < text->len ? len + 1 : len;
    if (skipped != 0)
        *text = hf_slice(text->ptr + skipped, text->len - skipped);
    return n;
}

void placement_put_cleanup(struct hf_buf *out, const struct hf_cleanup *c)
{
    hf_buf_printf(out, "%" PRIu32 " %" PRIu32, c->n_slots, c->parent);
    for (uint32_t i = 0; i < c->n_leaving; i++)
        hf_buf_printf(out, " %" PRId64, (int64_t)c->leaving[i]);
}

struct hf_cleanup hf_cleanup_parse(struct hf_slice value)
{
    struct hf_cleanup c = {.n_slots = (uint32_t)take_number(&value)};

    c.parent = (uint32_t)take_number(&value);
    while (value.len != 0 && c.n_leaving < HF_SHARD_NODES_MAX)
        c.leaving[c.n_leaving++] = (uint64_t)take_number(&value);
    return c;
}

bool hf_cleanup_removes(const struct hf_cleanup *c, uint32_t shard, uint64_t store_id)
{
    for (uint32_t i = 0; i < c->n_leaving && shard == c->parent; i++)
        if (c->leaving[i] == store_id)
            return true;
    return false;
}

int64_t hf_shard_lock_parse(struct hf_slice value, struct hf_slice *owner)
{
    *owner = value;
    return take_number(owner);
}
