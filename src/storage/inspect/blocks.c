/* blocks.c: see blocks.h. */
#include "inspect/blocks.h"

#include "base/mem.h"
#include "inspect/hold.h"
#include "inspect/show_internal.h"

#define WALK_PAGE_BLOCKS 16384u

void hf_block_list_free(struct hf_block_list *list)
{
    hf_free(list->blocks);
    hf_buf_free(&list->remote);
    list->blocks = NULL;
    list->n = 0;
}

/* Leaves *value empty if the state has no segment table. */
static int read_table_row(sqlite3 *db, uint64_t key_seed, struct hf_buf *value)
{
    struct hf_slice key = hf_slice_str(HF_SEGMENT_TABLE_KEY);
    uint64_t group =
        hash_group(key_hash(key_seed, HF_DATABASE_BROKER, key), group_bits_in(STORE_GROUP_BITS, HF_DATABASE_BROKER));
    sqlite3_stmt *st = NULL;
    int rc = sqlite3_prepare_v2(db, "SELECT value FROM keys WHERE slot BETWEEN ?1 AND ?2 AND key = ?3", -1, &st, NULL);

    if (rc != SQLITE_OK)
        return rc;
    sqlite3_bind_int64(st, 1, rowid_at(HF_DATABASE_BROKER, group, 0));
    sqlite3_bind_int64(st, 2, rowid_at(HF_DATABASE_BROKER, group, STORE_ORDINAL_MAX));
    sqlite3_bind_blob64(st, 3, key.ptr, key.len, SQLITE_STATIC);
    rc = sqlite3_step(st);
    if (rc == SQLITE_ROW) {
        const void *bytes = sqlite3_column_blob(st, 0);

        hf_buf_put(value, bytes, (size_t)sqlite3_column_bytes(st, 0));
    }
    sqlite3_finalize(st);
    return rc == SQLITE_ROW || rc == SQLITE_DONE ? SQLITE_OK : rc;
}

/* The first item of the table has the id of the next segment. */
static int find_last_segment(struct hf_block_list *list, struct show_items *items, struct hf_slice table)
{
    struct hf_slice name = {0}, unused;
    int rc = show_items_start(items, HF_TYPE_STREAM, table, 0);

    if (rc != SQLITE_OK || (rc = show_items_next(items)) != SQLITE_ROW)
        return rc;
    rc = show_items_open(items, &name, &unused);
    if (rc == SQLITE_OK && (items->item.position != 0 || name.len != 8))
        rc = SQLITE_CORRUPT;
    if (rc == SQLITE_OK)
        list->last_segment = hf_load_u64(name.ptr) - 1;
    return rc;
}

/* Returns SQLITE_OK if the page is full, and SQLITE_DONE at the end of the list. */
static int read_page(struct hf_block_list *list, struct show_items *items, struct hf_slice table)
{
    int rc = list->last_segment == 0 ? find_last_segment(list, items, table) : SQLITE_OK;

    if (rc == SQLITE_OK)
        rc = show_items_start(items, HF_TYPE_STREAM, table, list->segment);
    while (rc == SQLITE_OK && (rc = show_items_next(items)) == SQLITE_ROW) {
        struct hf_slice name, unused;
        struct hf_segment segment;
        struct hf_block block;
        enum hf_segment_item kind;

        if (items->item.position > list->last_segment)
            return SQLITE_DONE;
        rc = show_items_open(items, &name, &unused);
        if (rc != SQLITE_OK)
            break;
        kind = hf_segment_decode_item(items->item.position, name, &segment, &block);
        if (kind == HF_SEGMENT_ITEM_SEGMENT && segment.place == HF_SEGMENT_REMOTE && !list->with_remote) {
            list->n_remote++;
            rc = show_items_start(items, HF_TYPE_STREAM, table, segment.id + 1);
        } else if (kind == HF_SEGMENT_ITEM_SEGMENT && segment.place == HF_SEGMENT_REMOTE) {
            hf_buf_put(&list->remote, &segment, sizeof segment);
        } else if (kind == HF_SEGMENT_ITEM_BLOCK &&
                   (block.segment > list->segment || block.position >= list->position)) {
            if (list->n == list->n_max) {
                list->segment = block.segment;
                list->position = block.position;
                break;
            }
            list->blocks[list->n++] = block;
        }
    }
    return rc;
}

/* r->db must be in a read transaction, or its file must not change. */
static int list_blocks(struct hf_block_list *list, const struct refusal *r)
{
    struct show_items items = {.db = r->db};
    struct facts facts = {0};
    struct hf_buf table = {0};
    int rc, err = disk_read_facts(r, &facts);

    list->n = 0;
    list->n_remote = 0;
    list->remote.len = 0;
    if (err == 0) {
        rc = read_table_row(r->db, facts.key_seed, &table);
        if (rc == SQLITE_OK && table.len != 0) {
            list->blocks = hf_realloc(list->blocks, list->n_max * sizeof *list->blocks);
            rc = read_page(list, &items, hf_buf_slice(&table));
        }
        list->is_last = table.len == 0 || rc == SQLITE_DONE;
        if (rc != SQLITE_OK && rc != SQLITE_DONE)
            err = disk_refuse_sqlite(r, rc, "cannot read the segment table");
    }
    show_items_free(&items);
    hf_buf_free(&table);
    disk_free_facts(&facts);
    return err;
}

int hf_block_list_live(struct hf_block_list *list, const char *path, const char *vfs, char *why, size_t why_size)
{
    struct refusal r = {path, NULL, false, why, why_size};
    int err = hold_connect(&r, vfs, SQLITE_OPEN_READONLY);

    if (err == 0) {
        int rc = sqlite3_exec(r.db, "BEGIN", NULL, NULL, NULL);

        err = rc == SQLITE_OK ? list_blocks(list, &r) : disk_refuse_sqlite(&r, rc, "cannot read the state database");
    }
    sqlite3_close(r.db);
    return err;
}

int hf_block_list_closed(struct hf_block_list *list, const char *path, const char *vfs, char *why, size_t why_size)
{
    struct refusal r = {path, NULL, false, why, why_size};
    int err = disk_open_closed(&r, vfs);

    if (err == HF_E_LOCKED && vfs == NULL)
        err = inspect_open_with_wal(&r);
    if (err == 0)
        err = list_blocks(list, &r);
    sqlite3_close(r.db);
    return err;
}

int hf_block_list_held(struct hf_block_list *list, struct hf_store_hold *hold, char *why, size_t why_size)
{
    struct refusal r = hold_connection(hold, why, why_size);

    return list_blocks(list, &r);
}

int hf_block_walk_next(struct hf_block_walk *w, const struct hf_block **out, char *why, size_t why_size)
{
    *out = NULL;
    while (w->at == w->list.n && !w->list.is_last) {
        int rc;

        w->list.n_max = WALK_PAGE_BLOCKS;
        w->at = 0;
        rc = hf_block_list_closed(&w->list, w->database, NULL, why, why_size);
        if (rc != 0)
            return rc;
        w->n_remote += w->list.n_remote;
    }
    if (w->at < w->list.n)
        *out = &w->list.blocks[w->at++];
    return 0;
}
