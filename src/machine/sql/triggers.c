/* triggers.c: see triggers.h. A tool may send each statement of a rebuild to another leader, so the state also records
 * the triggers whose table has not returned (R459). The events of a transaction change a copy of the database's
 * records, and only the difference is stored and logged. */
#include "sql/triggers.h"

#include "base/hash.h"
#include "base/log.h"
#include "base/mem.h"
#include "command/realm.h"
#include "command/slot.h"
#include "command/stored_map.h"
#include "pipeline/schema_events.h"
#include "store/lost_triggers.h"
#include "store/realm_pages.h"

#include <string.h>

#define RECORDS_MAX 512u /* of one database */

struct records {
    struct hf_trigger_record *at;
    uint32_t n, cap;
};

static struct hf_trigger_name name_of(struct hf_slice text)
{
    struct hf_trigger_name name = {.len = (uint8_t)(text.len < HF_TRIGGER_NAME_MAX ? text.len : HF_TRIGGER_NAME_MAX)};
    uint8_t *lower = hf_malloc(text.len + 1);

    for (size_t i = 0; i < text.len; i++)
        lower[i] = text.ptr[i] >= 'A' && text.ptr[i] <= 'Z' ? text.ptr[i] | 0x20 : text.ptr[i];
    name.id = hf_hash64(lower, text.len, 0);
    hf_free(lower);
    while (name.len != 0 && name.len < text.len && (text.ptr[name.len] & 0xc0) == 0x80)
        name.len--;
    if (name.len != 0)
        memcpy(name.bytes, text.ptr, name.len);
    return name;
}

static bool append(void *data, struct hf_slice database, const struct hf_trigger_record *record)
{
    struct records *all = data;

    (void)database;
    if (all->n == all->cap) {
        all->cap = all->cap != 0 ? 2 * all->cap : 8;
        all->at = hf_realloc(all->at, all->cap * sizeof *all->at);
    }
    all->at[all->n++] = *record;
    return true;
}

static struct records load(struct hf_store *s, struct hf_slice database)
{
    struct records all = {0};

    hf_store_triggers_visit(s, &database, true, append, &all);
    hf_store_triggers_visit(s, &database, false, append, &all);
    return all;
}

static bool has(const struct records *all, const struct hf_trigger_record *record)
{
    for (uint32_t i = 0; i < all->n; i++)
        if (all->at[i].table.id == record->table.id && all->at[i].trigger.id == record->trigger.id &&
            all->at[i].is_lost == record->is_lost)
            return true;
    return false;
}

/* At the limit, it replaces the oldest record that is not a notice. */
static void add(struct records *all, const struct hf_trigger_record *record)
{
    struct hf_trigger_record *oldest = NULL;

    if (all->n < RECORDS_MAX) {
        (void)append(all, hf_slice(NULL, 0), record);
        return;
    }
    for (uint32_t i = 0; i < all->n; i++)
        if (!all->at[i].is_lost && (oldest == NULL || all->at[i].revision < oldest->revision))
            oldest = &all->at[i];
    if (oldest != NULL)
        *oldest = *record;
}

static void apply_event(struct records *all, enum hf_schema_event event, const struct hf_trigger_record *subject)
{
    for (uint32_t i = all->n; i-- > 0;) {
        struct hf_trigger_record *record = &all->at[i];
        bool has_table = record->table.id == subject->table.id;

        if (event == HF_TABLE_APPEARED || event == HF_TABLE_VANISHED) {
            if (has_table)
                record->is_lost = event == HF_TABLE_APPEARED;
        } else if (record->trigger.id == subject->trigger.id && (has_table || event == HF_TRIGGER_DROPPED)) {
            *record = all->at[--all->n];
        }
    }
    if (event == HF_TRIGGER_DETACHED)
        add(all, subject);
}

/* A name must not end its field in the log. */
static const char *loggable(const struct hf_trigger_name *name, char out[HF_TRIGGER_NAME_MAX + 1])
{
    for (unsigned i = 0; i < name->len; i++)
        out[i] = (char)(name->bytes[i] < ' ' || strchr("\"\\", name->bytes[i]) ? '?' : name->bytes[i]);
    out[name->len] = '\0';
    return out;
}

static void log_loss(struct hf_store *s, struct hf_slice database, const struct hf_trigger_record *record)
{
    struct hf_slice name = database.len != 0 ? database : hf_slice_str(HF_PAGES_DEFAULT);
    char table[HF_TRIGGER_NAME_MAX + 1], trigger[HF_TRIGGER_NAME_MAX + 1];
    uint64_t realm = hf_realm_of_database(database);
    struct hf_realm_note note;

    if (realm != 0 && hf_realm_note(s, realm, &note) != HF_REALM_ABSENT)
        name = note.tenant;
    HF_LOG_WARN("sql", "a table was rebuilt without its trigger", "%s=%.*s table=\"%s\" trigger=\"%s\"",
                realm != 0 ? "tenant" : "database", (int)name.len, (const char *)name.ptr,
                loggable(&record->table, table), loggable(&record->trigger, trigger));
}

bool hf_sql_triggers_apply(struct hf_apply_ctx *cx, struct hf_slice events)
{
    struct hf_slice database = hf_store_pages_selected_name(cx->store);
    struct records before = load(cx->store, database), after = load(cx->store, database);
    struct hf_reader in = hf_reader(events);

    while (hf_reader_left(&in) != 0 && !in.failed) {
        uint8_t event = hf_read_u8(&in);
        struct hf_trigger_record subject = {.table = name_of(hf_read_slice(&in)), .revision = cx->revision};

        subject.trigger = name_of(hf_read_slice(&in));
        in.failed = in.failed || event > HF_TRIGGER_DROPPED;
        if (!in.failed)
            apply_event(&after, (enum hf_schema_event)event, &subject);
    }
    for (uint32_t i = 0; i < before.n; i++)
        if (!has(&after, &before.at[i]))
            hf_store_triggers_put(cx->store, database, &before.at[i], false);
    for (uint32_t i = 0; i < after.n; i++) {
        if (has(&before, &after.at[i]))
            continue;
        hf_store_triggers_put(cx->store, database, &after.at[i], true);
        if (after.at[i].is_lost)
            log_loss(cx->store, database, &after.at[i]);
    }
    hf_free(before.at);
    hf_free(after.at);
    return !in.failed;
}

uint32_t hf_sql_triggers_dismiss(struct hf_store *s, const struct hf_slice *trigger)
{
    struct hf_slice database = hf_store_pages_selected_name(s);
    struct records all = load(s, database);
    uint64_t id = trigger != NULL ? name_of(*trigger).id : 0;
    uint32_t n = 0;

    for (uint32_t i = 0; i < all.n; i++) {
        if (all.at[i].is_lost && (trigger == NULL || all.at[i].trigger.id == id)) {
            hf_store_triggers_put(s, database, &all.at[i], false);
            n++;
        }
    }
    hf_free(all.at);
    return n;
}

struct listing {
    struct hf_store *store;
    struct hf_buf *out;
    uint32_t n;
    const struct hf_slots *slots; /* NULL = all. After a split, the store has databases of other slots for a while */
};

/* Returns false if no tenant has the realm. */
static bool put_tenant(struct listing *l, uint64_t realm)
{
    struct hf_realm_note note;
    struct hf_buf name = {0};

    if (hf_realm_note(l->store, realm, &note) != HF_REALM_LIVE)
        return false;
    hf_buf_printf(&name, "tenant:%.*s", (int)note.tenant.len, (const char *)note.tenant.ptr);
    hf_buf_put_slice(l->out, hf_buf_slice(&name));
    hf_buf_free(&name);
    return true;
}

static bool list_one(void *data, struct hf_slice database, const struct hf_trigger_record *record)
{
    struct listing *l = data;
    uint64_t realm = hf_realm_of_database(database);

    if (l->slots != NULL && !hf_slots_have(l->slots, realm != 0 ? hf_realm_slot(realm) : hf_hash_slot(database)))
        return true;
    if (realm == 0)
        hf_buf_put_slice(l->out, database);
    else if (!put_tenant(l, realm))
        return true;
    hf_buf_put_slice(l->out, hf_trigger_name_slice(&record->table));
    hf_buf_put_slice(l->out, hf_trigger_name_slice(&record->trigger));
    return ++l->n < HF_SQL_NOTICES_LISTED_MAX;
}

uint32_t hf_sql_triggers_list(struct hf_store *s, const struct hf_slice *database, struct hf_buf *out)
{
    struct hf_slots slots;
    struct listing l = {
        .store = s, .out = out, .slots = database == NULL && hf_stored_slots(s, &slots) ? &slots : NULL};

    hf_store_triggers_visit(s, database, true, list_one, &l);
    return l.n;
}
