/* sharded.c: see sharded.h. */
#include "data/sharded.h"

#include "command/stored_map.h"
#include "common/common.h"
#include "inspect/show.h"
#include "tool/tools.h"

#include <inttypes.h>

#define PAGE_KEYS  50000u /* that one commit deletes */
#define PAGE_BYTES (8u << 20)

int hf_sharded_read_map(const char *database, struct hf_map **map, uint32_t *shard, char *why, size_t why_size)
{
    struct hf_show *show;
    int rc = hf_show_open_store(database, HF_LEVEL_MAX, &show, why, why_size);

    *map = NULL;
    if (rc != 0)
        return rc;
    *map = hf_stored_map(hf_show_store(show));
    *shard = hf_stored_shard(hf_show_store(show));
    hf_show_close(show);
    return 0;
}

void hf_sharded_slots(struct hf_store *s, struct hf_slots *out)
{
    if (!hf_stored_slots(s, out))
        memset(out, 0xFF, sizeof *out);
}

int hf_sharded_check_slots(struct hf_store *s, const struct hf_slots *slots, char *why, size_t why_size)
{
    struct hf_slots own;

    hf_sharded_slots(s, &own);
    for (uint32_t slot = 0; slot < HF_KEY_SLOTS; slot++) {
        if (hf_slots_have(slots, slot) && !hf_slots_have(&own, slot)) {
            snprintf(why, why_size,
                     "shard %" PRIu32 " did not have slot %" PRIu32 " at that moment, and the archive lacks the "
                     "history of the shard that had it",
                     hf_stored_shard(s), slot);
            return HF_E_NOENT;
        }
    }
    return 0;
}

struct page {
    struct hf_slots kept;
    enum hf_untagged untagged;
    struct hf_buf keys;
};

static bool note_foreign(void *data, struct hf_slice key, const struct hf_row *row)
{
    struct page *page = data;

    (void)row;
    if (!hf_slots_have(&page->kept, hf_key_slot(key, page->untagged)))
        hf_buf_put_slice(&page->keys, key);
    return page->keys.len < PAGE_BYTES;
}

static int drop_foreign(struct hf_store *s, unsigned database, struct page *page)
{
    uint64_t cursor = 0;
    int rc = 0;

    do {
        page->keys.len = 0;
        hf_store_select(s, database);
        cursor = hf_store_scan(s, cursor, PAGE_KEYS, note_foreign, page);
        hf_store_rest(s);
        if (page->keys.len == 0)
            continue;
        hf_store_begin(s, hf_store_meta(s)->applied_index + 1, hf_store_meta(s)->applied_term, hf_store_log_time_ms(s));
        hf_store_select(s, database);
        for (struct hf_reader in = hf_reader(hf_buf_slice(&page->keys)); hf_reader_left(&in) != 0;)
            (void)hf_store_del(s, hf_read_slice(&in));
        hf_store_end(s, hf_slice_str("trim"));
        rc = hf_store_commit(s);
    } while (rc == 0 && cursor != 0);
    return rc;
}

int hf_sharded_trim(const char *database, const struct hf_slots *needed, const struct hf_slots *kept, char *why,
                    size_t why_size)
{
    struct hf_store_config config = {.path = database, .level_max = HF_LEVEL_MAX};
    struct page page = {0};
    const char *text = "";
    struct hf_store *s;
    int rc = hf_store_open(&config, NULL, &s, why, why_size);
    bool is_mixed;

    if (rc != 0)
        return rc;
    rc = hf_sharded_check_slots(s, needed, why, why_size);
    page.untagged = hf_stored_untagged(s);
    is_mixed = rc == 0 && hf_stored_slots(s, &page.kept) && hf_common_settled_shards(s) == 0;
    for (size_t i = 0; i < sizeof kept->bits; i++)
        page.kept.bits[i] &= kept->bits[i];
    for (unsigned i = 0; is_mixed && rc == 0 && i < HF_DATABASES_MAX; i++)
        rc = hf_store_count_in(s, i, NULL) != 0 ? drop_foreign(s, i, &page) : 0;
    if (hf_store_error(s, &text) != 0) {
        rc = hf_store_error(s, NULL);
        snprintf(why, why_size, "%s", text);
    }
    hf_store_close(s);
    hf_buf_free(&page.keys);
    return rc;
}
