/* sizes.c: HF.SHARD SIZES, from which holdfast rebalance chooses the slots of a split.
 *
 * cursor = u8 kind (as in a search for foreign data), u64 position, u64 sampled keys, name of an SQL database */
#include "command/args.h"
#include "placement/internal.h"
#include "store/pages.h"
#include "store/realms.h"
#include "store/scatter.h"
#include "store/size.h"
#include "topic/place.h"

#define STEP_ITEMS      1024u
#define STEP_KEY_BYTES  (256u << 10)
#define SAMPLE_KEYS_MAX 100000u /* of each numbered database */

struct sizes {
    enum hf_untagged untagged;
    unsigned kind;
    uint64_t position, n_sampled;
    struct hf_buf next_name;
    struct hf_reply pairs;
    uint32_t n;
};

static void add(void *data, uint32_t slot, uint64_t bytes)
{
    struct sizes *z = data;

    hf_reply_int(&z->pairs, hf_effective_slot((int32_t)slot, z->untagged));
    hf_reply_int(&z->pairs, (int64_t)bytes);
    z->n++;
}

static bool collect_key(void *data, struct hf_slice key, const struct hf_row *row)
{
    struct hf_buf *keys = data;

    (void)row;
    hf_buf_put_slice(keys, key);
    return keys->len < STEP_KEY_BYTES;
}

static void add_keys(struct sizes *z, struct hf_store *s)
{
    uint64_t count = hf_store_count_in(s, z->kind, NULL);
    double factor = count > SAMPLE_KEYS_MAX ? (double)count / SAMPLE_KEYS_MAX : 1;
    unsigned selected = hf_store_selected(s);
    struct hf_buf keys = {0};

    hf_store_select(s, z->kind);
    z->position = count != 0 ? hf_store_scan_scattered(s, z->position, STEP_ITEMS, collect_key, &keys) : 0;
    for (struct hf_reader in = hf_reader(hf_buf_slice(&keys)); hf_reader_left(&in) != 0; z->n_sampled++) {
        struct hf_slice key = hf_read_slice(&in);

        add(z, hf_key_slot(key, z->untagged), (uint64_t)((double)hf_store_key_size(s, key) * factor));
    }
    hf_store_select(s, selected);
    hf_buf_free(&keys);
    if (z->n_sampled >= SAMPLE_KEYS_MAX || z->position == 0)
        z->position = z->n_sampled = 0;
}

static bool add_database(void *data, struct hf_slice name, const struct hf_pages_info *info)
{
    struct sizes *z = data;

    if (z->n == STEP_ITEMS)
        hf_buf_put(&z->next_name, name.ptr, name.len);
    else
        add(z, hf_hash_slot(name), (uint64_t)info->state.n_pages * HF_PAGE_SIZE);
    return z->next_name.len == 0;
}

static void add_realms(struct sizes *z, struct hf_store *s)
{
    while (z->n < STEP_ITEMS && (z->position = hf_store_realm_next(s, HF_REALMS_ALL, z->position)) != 0) {
        struct hf_realm realm;
        bool is_alive = hf_store_realm_get(s, z->position, &realm) && realm.state != HF_REALM_DEAD;

        add(z, realm.slot, is_alive ? HF_SIZE_PER_KEY + hf_store_realm_size(s, z->position).bytes : 0);
    }
}

void placement_read_sizes(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_reader in = hf_reader(args->at[2]);
    struct hf_slice name = hf_slice_str("");
    struct hf_buf cursor = {0};
    struct sizes z = {0};

    if (!hf_untagged_parse(args->at[3], &z.untagged)) {
        hf_reply_error(out, "ERR the choice for untagged keys must be spread or together");
        return;
    }
    if (args->at[2].len != 0) {
        z.kind = hf_read_u8(&in);
        z.position = hf_read_u64(&in);
        z.n_sampled = hf_read_u64(&in);
        name = hf_read_bytes(&in, hf_reader_left(&in));
    }
    if (in.failed || z.kind >= HF_DROP_END || name.len > HF_PAGES_NAME_MAX) {
        hf_reply_error(out, "ERR invalid cursor");
        return;
    }
    if (z.kind < HF_DATABASES_MAX)
        add_keys(&z, cx->store);
    else if (z.kind == HF_DROP_SQL)
        hf_store_pages_visit(cx->store, name, add_database, &z);
    else if (z.kind == HF_DROP_PARTITION)
        z.position = hf_partition_sizes(cx->store, z.position, add, &z);
    else if (z.kind == HF_DROP_REALM)
        add_realms(&z, cx->store);
    z.kind += z.position == 0 && z.next_name.len == 0;
    hf_buf_put_u8(&cursor, (uint8_t)z.kind);
    hf_buf_put_u64(&cursor, z.position);
    hf_buf_put_u64(&cursor, z.n_sampled);
    hf_buf_put(&cursor, z.next_name.data, z.next_name.len);
    hf_reply_array(out, 2);
    hf_reply_bulk(out, hf_slice(cursor.data, z.kind < HF_DROP_END ? cursor.len : 0));
    hf_reply_array(out, 2 * z.n);
    hf_buf_put(&out->buf, z.pairs.buf.data, z.pairs.buf.len);
    hf_reply_free(&z.pairs);
    hf_buf_free(&z.next_name);
    hf_buf_free(&cursor);
}
