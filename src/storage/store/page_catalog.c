/* page_catalog.c: see page_catalog.h. */
#include "store/page_catalog.h"

#include "base/assert.h"
#include "store/realm_pages.h"

#include <string.h>

#define ROOT            1u
#define HEADER_BYTES    3u
#define HEIGHT_MAX      8u
#define ANY_HEIGHT      UINT8_MAX
#define ENTRY_BYTES_MAX (2u + 2 * UINT8_MAX)
#define SHORT_BYTES     (12u + PAGE_RUN_BYTES) /* file, max_bytes and RUN_FILE */
#define LONG_BYTES      (SHORT_BYTES + 4 + 2 * PAGE_RUN_BYTES)
#define HAS_OPTIONS     0x80000000u /* in the number of the file */
#define FIRST_NAME      "0"         /* all other keys precede it */

static_assert(LONG_BYTES + 1 + HF_PAGES_NAME_MAX <= UINT8_MAX, "a value has a length of one byte");

struct page_name page_name_of(struct hf_slice name)
{
    struct page_name out = {.len = (uint8_t)name.len};

    HF_ASSERT(name.len <= HF_PAGES_NAME_MAX);
    if (name.len != 0)
        memcpy(out.bytes, name.ptr, name.len);
    return out;
}

static const char digits[] = "0123456789abcdef";

struct hf_slice hf_realm_database(uint64_t realm, struct hf_realm_database *buffer)
{
    *buffer = (struct hf_realm_database){HF_REALM_DATABASE_MARK};
    for (size_t i = sizeof buffer->name - 2; i > 0; i--, realm >>= 4)
        buffer->name[i] = digits[realm & 15];
    return hf_slice(buffer->name, sizeof buffer->name - 1);
}

uint64_t hf_realm_of_database(struct hf_slice name)
{
    uint64_t realm = 0;

    if (name.len != sizeof(struct hf_realm_database) - 1 || name.ptr[0] != HF_REALM_DATABASE_MARK[0])
        return 0;
    for (size_t i = 1; i < name.len; i++) {
        const char *digit = memchr(digits, name.ptr[i], sizeof digits - 1);

        if (digit == NULL)
            return 0;
        realm = realm << 4 | (uint64_t)(digit - digits);
    }
    return realm;
}

struct page_database page_database_default(const struct page_head *head)
{
    struct page_database db = {
        .file = head->file, .new_file = head->file + 1, .options = head->catalog.default_options};

    memcpy(db.runs, head->runs, sizeof db.runs);
    return db;
}

void page_database_switch(struct page_database *db)
{
    db->file = db->new_file;
    db->runs[RUN_FILE] = db->runs[RUN_NEW_FILE];
    db->runs[RUN_FILE].part_ms = 0;
    db->runs[RUN_TAIL] = db->runs[RUN_NEW_FILE] = (struct page_run){0};
    db->source.len = 0;
}

/* ---- the tree ------------------------------------------------------------------------------------ */

/* It has room for one entry more than a page. */
struct node {
    uint8_t bytes[PAGE_BYTES + ENTRY_BYTES_MAX];
    size_t end;
};

static bool malformed(struct catalog *c)
{
    c->is_malformed = c->is_malformed || c->err == 0;
    c->err = c->err != 0 ? c->err : HF_E_CORRUPT;
    return false;
}

static struct hf_slice key_at(const struct node *n, size_t at)
{
    return hf_slice(n->bytes + at + 2, n->bytes[at]);
}

static struct hf_slice value_at(const struct node *n, size_t at)
{
    return hf_slice(n->bytes + at + 2 + n->bytes[at], n->bytes[at + 1]);
}

static size_t next_at(const struct node *n, size_t at)
{
    return at + 2 + n->bytes[at] + n->bytes[at + 1];
}

static bool read_page(struct catalog *c, uint32_t number, uint8_t *out)
{
    if (number == 0 || number > c->head.n_pages)
        return malformed(c);
    if (c->err == 0)
        c->err = c->read(c, number, out);
    return c->err == 0;
}

static bool load(struct catalog *c, uint32_t number, unsigned height, struct node *n)
{
    size_t at = HEADER_BYTES;

    if (!read_page(c, number, n->bytes))
        return false;
    n->end = hf_load_u16(n->bytes + 1);
    if (n->end > PAGE_BYTES || (height == ANY_HEIGHT ? n->bytes[0] > HEIGHT_MAX : n->bytes[0] != height))
        return malformed(c);
    while (at + 2 <= n->end && (n->bytes[0] == 0 || n->bytes[at + 1] == sizeof(uint32_t)))
        at = next_at(n, at);
    return (at == n->end && (n->bytes[0] == 0 || at != HEADER_BYTES)) || malformed(c);
}

static void write_page(struct catalog *c, uint32_t number, const uint8_t *bytes)
{
    if (c->err != 0)
        return;
    c->write(c, number, bytes);
    c->head.n_pages += number > c->head.n_pages;
}

/* Writes the entries from `from` to `to` as a page. */
static void store(struct catalog *c, uint32_t number, const struct node *n, size_t from, size_t to)
{
    uint8_t page[PAGE_BYTES] = {n->bytes[0]};

    hf_store_u16(page + 1, (uint16_t)(HEADER_BYTES + to - from));
    memcpy(page + HEADER_BYTES, n->bytes + from, to - from);
    write_page(c, number, page);
}

static uint32_t store_new(struct catalog *c, const struct node *n, size_t from, size_t to)
{
    uint32_t number = c->head.first_free != 0 ? c->head.first_free : c->head.n_pages + 1;
    uint8_t page[PAGE_BYTES];

    if (c->head.first_free != 0 && read_page(c, number, page))
        c->head.first_free = hf_load_u32(page);
    store(c, number, n, from, to);
    return number;
}

static void free_page(struct catalog *c, uint32_t number)
{
    uint8_t page[PAGE_BYTES] = {0};

    hf_store_u32(page, c->head.first_free);
    write_page(c, number, page);
    c->head.first_free = number;
}

/* In a leaf, returns the first entry that does not precede the key; otherwise the child that may contain it. */
static size_t seek(const struct node *n, struct hf_slice key)
{
    size_t at = HEADER_BYTES;

    if (n->bytes[0] == 0)
        while (at < n->end && hf_slice_cmp(key_at(n, at), key) < 0)
            at = next_at(n, at);
    else
        while (next_at(n, at) < n->end && hf_slice_cmp(key_at(n, next_at(n, at)), key) <= 0)
            at = next_at(n, at);
    return at;
}

static void remove_entry(struct node *n, size_t at)
{
    size_t next = next_at(n, at);

    memmove(n->bytes + at, n->bytes + next, n->end - next);
    n->end -= next - at;
}

static void insert_entry(struct node *n, size_t at, struct hf_slice key, struct hf_slice value)
{
    size_t len = 2 + key.len + value.len;

    memmove(n->bytes + at + len, n->bytes + at, n->end - at);
    n->bytes[at] = (uint8_t)key.len;
    n->bytes[at + 1] = (uint8_t)value.len;
    memcpy(n->bytes + at + 2, key.ptr, key.len);
    memcpy(n->bytes + at + 2 + key.len, value.ptr, value.len);
    n->end += len;
}

static void insert_child(struct node *n, size_t at, struct hf_slice key, uint32_t child)
{
    uint8_t value[sizeof child];

    hf_store_u32(value, child);
    insert_entry(n, at, key, hf_slice(value, sizeof value));
}

static size_t middle_of(const struct node *n)
{
    size_t at = HEADER_BYTES;

    while (at < n->end / 2)
        at = next_at(n, at);
    return at;
}

/* Changes *n and the pages below it, and returns whether the caller must store it. value NULL deletes. */
static bool change(struct catalog *c, struct node *n, struct hf_slice key, const struct hf_slice *value)
{
    size_t at = seek(n, key), middle;
    struct node child;
    uint32_t number;

    if (n->bytes[0] == 0) {
        if (at < n->end && hf_slice_eq(key_at(n, at), key))
            remove_entry(n, at);
        if (value)
            insert_entry(n, at, key, *value);
        return true;
    }
    number = hf_load_u32(value_at(n, at).ptr);
    if (!load(c, number, n->bytes[0] - 1u, &child) || !change(c, &child, key, value))
        return false;
    if (child.end == HEADER_BYTES) {
        free_page(c, number);
        remove_entry(n, at);
        return true;
    }
    middle = child.end > PAGE_BYTES ? middle_of(&child) : child.end;
    store(c, number, &child, HEADER_BYTES, middle);
    if (middle != child.end)
        insert_child(n, next_at(n, at), key_at(&child, middle), store_new(c, &child, middle, child.end));
    return middle != child.end;
}

static void put_entry(struct catalog *c, struct hf_slice key, const struct hf_slice *value)
{
    struct node root = {.end = HEADER_BYTES};

    if ((c->head.n_pages != 0 && !load(c, ROOT, ANY_HEIGHT, &root)) || !change(c, &root, key, value))
        return;
    if (root.end == HEADER_BYTES)
        root.bytes[0] = 0;
    if (root.end > PAGE_BYTES) {
        struct node top = {.bytes = {(uint8_t)(root.bytes[0] + 1)}, .end = HEADER_BYTES};
        size_t middle = middle_of(&root);

        insert_child(&top, top.end, hf_slice_str(""), store_new(c, &root, HEADER_BYTES, middle));
        insert_child(&top, top.end, key_at(&root, middle), store_new(c, &root, middle, root.end));
        root = top;
    }
    store(c, ROOT, &root, HEADER_BYTES, root.end);
}

struct walk {
    struct catalog *c;
    struct hf_slice from;
    bool (*on_entry)(struct walk *w, struct hf_slice key, struct hf_slice value);
    bool (*on_database)(void *data, const struct page_database *db);
    void *data;
    uint32_t n_loaded; /* bounds the walk in a damaged tree */
};

static bool walk_below(struct walk *w, uint32_t number, unsigned height)
{
    struct node n;

    if (++w->n_loaded > w->c->head.n_pages)
        return malformed(w->c);
    if (!load(w->c, number, height, &n))
        return false;
    for (size_t at = seek(&n, w->from); at < n.end; at = next_at(&n, at))
        if (n.bytes[0] == 0 ? !w->on_entry(w, key_at(&n, at), value_at(&n, at))
                            : !walk_below(w, hf_load_u32(value_at(&n, at).ptr), n.bytes[0] - 1u))
            return false;
    return true;
}

static void walk(struct walk *w)
{
    if (w->c->head.n_pages != 0)
        (void)walk_below(w, ROOT, ANY_HEIGHT);
}

/* ---- databases ----------------------------------------------------------------------------------- */

/* The value is u32 file, u64 max_bytes and RUN_FILE. A busy database adds u32 new file, its other runs and its
 * source. With HAS_OPTIONS, the value ends with u8 options. */
static struct hf_slice encode(const struct page_database *db, uint8_t out[UINT8_MAX])
{
    size_t len = page_database_is_busy(db) ? LONG_BYTES + db->source.len : SHORT_BYTES;

    hf_store_u32(out, db->file | (db->options != 0 ? HAS_OPTIONS : 0));
    hf_store_u64(out + 4, db->max_bytes);
    page_run_write(&db->runs[RUN_FILE], out + 12);
    hf_store_u32(out + SHORT_BYTES, db->new_file);
    page_run_write(&db->runs[RUN_TAIL], out + SHORT_BYTES + 4);
    page_run_write(&db->runs[RUN_NEW_FILE], out + SHORT_BYTES + 4 + PAGE_RUN_BYTES);
    memcpy(out + LONG_BYTES, db->source.bytes, db->source.len);
    if (db->options != 0)
        out[len++] = (uint8_t)db->options;
    return hf_slice(out, len);
}

static bool on_database(struct walk *w, struct hf_slice key, struct hf_slice value)
{
    struct hf_reader in = hf_reader(value);
    struct page_database db = {.file = hf_read_u32(&in)};

    if ((db.file & HAS_OPTIONS) && hf_reader_left(&in) != 0)
        db.options = *--in.end;
    db.file &= ~HAS_OPTIONS;
    db.max_bytes = hf_read_u64(&in);
    db.runs[RUN_FILE] = page_run_read(&in);
    if (hf_reader_left(&in) != 0) {
        db.new_file = hf_read_u32(&in);
        db.runs[RUN_TAIL] = page_run_read(&in);
        db.runs[RUN_NEW_FILE] = page_run_read(&in);
    }
    if (in.failed || key.len - 1 >= HF_PAGES_NAME_MAX || hf_reader_left(&in) > HF_PAGES_NAME_MAX)
        return malformed(w->c);
    db.name = page_name_of(key);
    db.source = page_name_of(hf_read_bytes(&in, hf_reader_left(&in)));
    return w->on_database(w->data, &db);
}

void page_catalog_visit(struct catalog *c, struct hf_slice from, bool (*cb)(void *data, const struct page_database *db),
                        void *data)
{
    if (from.len == 0 || from.ptr[0] < FIRST_NAME[0])
        from = hf_slice_str(FIRST_NAME);
    walk(&(struct walk){.c = c, .from = from, .on_entry = on_database, .on_database = cb, .data = data});
}

static bool take_first(void *data, const struct page_database *db)
{
    *(struct page_database *)data = *db;
    return false;
}

bool page_catalog_get(struct catalog *c, struct hf_slice name, struct page_database *out)
{
    struct page_database db = {0};

    page_catalog_visit(c, name, take_first, &db);
    if (db.name.len == 0 || !hf_slice_eq(page_name_slice(&db.name), name))
        return false;
    *out = db;
    return true;
}

struct search {
    const struct hf_slice *source;
    struct hf_buf *out;
};

static bool on_busy(struct walk *w, struct hf_slice key, struct hf_slice value)
{
    const struct search *search = w->data;
    struct page_name name;

    if (key.len == 0 || key.ptr[0] != CATALOG_BUSY)
        return false;
    if (key.len - 2 >= HF_PAGES_NAME_MAX)
        return malformed(w->c);
    name = page_name_of(hf_slice(key.ptr + 1, key.len - 1));
    if (!search->source || hf_slice_eq(*search->source, value))
        hf_buf_put(search->out, &name, sizeof name);
    return true;
}

void page_catalog_find_busy(struct catalog *c, const struct hf_slice *source, struct hf_buf *out)
{
    walk(&(struct walk){.c = c, .from = hf_slice_str(""), .on_entry = on_busy, .data = &(struct search){source, out}});
}

/* sign: 1 or -1 */
static void count(struct catalog_head *head, const struct page_database *db, uint64_t sign)
{
    if (!db || hf_realm_of_database(page_name_slice(&db->name)) != 0)
        return;
    if (db->source.len != 0)
        head->n_copies += (uint32_t)sign;
    else
        head->n_databases += (uint32_t)sign;
    head->database_pages += sign * db->runs[RUN_FILE].n;
}

void page_catalog_put(struct catalog *c, const struct page_database *old, const struct page_database *db)
{
    const struct page_database *any = db ? db : old;
    bool was_busy = old && page_database_is_busy(old), is_busy = db && page_database_is_busy(db);
    uint8_t bytes[UINT8_MAX], key[1 + HF_PAGES_NAME_MAX] = {CATALOG_BUSY};
    struct hf_slice value = db ? encode(db, bytes) : hf_slice_str("");

    HF_ASSERT(any != NULL);
    put_entry(c, page_name_slice(&any->name), db ? &value : NULL);
    count(&c->head, old, UINT64_MAX);
    count(&c->head, db, 1);
    if (was_busy == is_busy)
        return;
    memcpy(key + 1, any->name.bytes, any->name.len);
    if (is_busy)
        value = page_name_slice(&db->source);
    put_entry(c, hf_slice(key, 1u + any->name.len), is_busy ? &value : NULL);
}

/* ---- triggers ------------------------------------------------------------------------------------ */

/* The key is u8 kind, the name of the database, u8 0, u64 id of the table and u64 id of the trigger. The value is u64
 * revision, and both names, each after its u8 length. */
#define IDS_BYTES 16u
static_assert(8 + 2 * (1 + HF_TRIGGER_NAME_MAX) <= UINT8_MAX, "a value has a length of one byte");

struct trigger_search {
    hf_trigger_cb cb;
    void *data;
};

static void begin_trigger_key(struct hf_buf *key, const struct hf_slice *database, bool is_lost)
{
    hf_buf_put_u8(key, is_lost ? CATALOG_LOST : CATALOG_DETACHED);
    if (database) {
        struct hf_slice name = database->len != 0 ? *database : hf_slice_str(HF_PAGES_DEFAULT);

        hf_buf_put(key, name.ptr, name.len);
        hf_buf_put_u8(key, 0);
    }
}

static bool read_trigger_name(const uint8_t *id, struct hf_reader *in, struct hf_trigger_name *out)
{
    struct hf_slice name = hf_read_bytes(in, hf_read_u8(in));

    if (in->failed || name.len > HF_TRIGGER_NAME_MAX)
        return false;
    *out = (struct hf_trigger_name){.id = hf_load_u64(id), .len = (uint8_t)name.len};
    memcpy(out->bytes, name.ptr, name.len);
    return true;
}

static bool on_trigger(struct walk *w, struct hf_slice key, struct hf_slice value)
{
    const struct trigger_search *search = w->data;
    struct hf_reader in = hf_reader(value);
    struct hf_trigger_record record = {.revision = hf_read_u64(&in), .is_lost = w->from.ptr[0] == CATALOG_LOST};

    if (key.len < w->from.len || memcmp(key.ptr, w->from.ptr, w->from.len) != 0)
        return false;
    if (key.len <= 2 + IDS_BYTES || !read_trigger_name(key.ptr + key.len - IDS_BYTES, &in, &record.table) ||
        !read_trigger_name(key.ptr + key.len - IDS_BYTES / 2, &in, &record.trigger))
        return malformed(w->c);
    return search->cb(search->data, hf_slice(key.ptr + 1, key.len - 2 - IDS_BYTES), &record);
}

void page_catalog_visit_triggers(struct catalog *c, const struct hf_slice *database, bool is_lost, hf_trigger_cb cb,
                                 void *data)
{
    struct trigger_search search = {cb, data};
    struct hf_buf prefix = {0};

    if (is_lost && c->head.n_lost_triggers == 0)
        return;
    begin_trigger_key(&prefix, database, is_lost);
    walk(&(struct walk){.c = c, .from = hf_buf_slice(&prefix), .on_entry = on_trigger, .data = &search});
    hf_buf_free(&prefix);
}

static void put_trigger_name(struct hf_buf *key, struct hf_buf *value, const struct hf_trigger_name *name)
{
    hf_buf_put_u64(key, name->id);
    hf_buf_put_u8(value, name->len);
    hf_buf_put(value, name->bytes, name->len);
}

void page_catalog_put_trigger(struct catalog *c, struct hf_slice database, const struct hf_trigger_record *record,
                              bool adds)
{
    struct hf_buf key = {0}, value = {0};

    begin_trigger_key(&key, &database, record->is_lost);
    hf_buf_put_u64(&value, record->revision);
    put_trigger_name(&key, &value, &record->table);
    put_trigger_name(&key, &value, &record->trigger);
    put_entry(c, hf_buf_slice(&key), adds ? &(struct hf_slice){value.data, value.len} : NULL);
    if (record->is_lost)
        c->head.n_lost_triggers += adds ? 1 : UINT32_MAX;
    hf_buf_free(&key);
    hf_buf_free(&value);
}

static bool collect_trigger(void *data, struct hf_slice database, const struct hf_trigger_record *record)
{
    (void)database;
    hf_buf_put(data, record, sizeof *record);
    return true;
}

void page_catalog_forget_triggers(struct catalog *c, struct hf_slice database)
{
    struct hf_buf records = {0};

    page_catalog_visit_triggers(c, &database, true, collect_trigger, &records);
    page_catalog_visit_triggers(c, &database, false, collect_trigger, &records);
    for (size_t at = 0; at < records.len; at += sizeof(struct hf_trigger_record))
        page_catalog_put_trigger(c, database, (const void *)(records.data + at), false);
    hf_buf_free(&records);
}
