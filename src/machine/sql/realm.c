/* realm.c: see realm.h. */
#include "sql/realm.h"

#include "command/realm.h"
#include "sql/internal.h"
#include "sql/ops.h"

bool hf_sql_stored_name(uint64_t realm, struct hf_slice *name, struct hf_realm_database *buffer)
{
    if (realm == 0)
        return hf_pages_name_is_valid(*name);
    if (!hf_slice_eq(*name, hf_slice_str(HF_PAGES_DEFAULT)))
        return false;
    *name = hf_realm_database(realm, buffer);
    return true;
}

int hf_sql_open(struct hf_pages *p, uint64_t realm, struct hf_slice name, struct hf_pages_snapshot **out)
{
    struct hf_realm_database buffer;

    *out = NULL;
    if (!hf_sql_stored_name(realm, &name, &buffer))
        return HF_E_NOENT;
    return realm != 0 ? hf_pages_open_realm(p, realm, true, out) : hf_pages_open(p, name, true, out);
}

struct hf_sql_allowance hf_sql_allowance_of(struct hf_store *s, uint64_t realm)
{
    struct hf_realm_size size = hf_store_realm_size(s, realm);
    uint64_t other_bytes = size.bytes - size.charged[HF_CHARGE_PAGES];
    struct hf_realm_note note;

    (void)hf_realm_note(s, realm, &note);
    return (struct hf_sql_allowance){note.max_bytes, note.max_bytes > other_bytes ? note.max_bytes - other_bytes : 0};
}

bool sql_prepare_name(struct hf_store *s, struct hf_slice *name, struct hf_realm_database *buffer, struct hf_reply *out)
{
    uint64_t realm = hf_store_entered(s);

    if (realm == 0)
        return true;
    if (!hf_pages_is_default(*name)) {
        hf_sql_reply_no_database(out, *name);
        return false;
    }
    *name = hf_realm_database(realm, buffer);
    if (hf_store_pages_create(s, *name, 0) != HF_E_LIMIT)
        return true;
    hf_reply_error(out, "ERR the cluster has used all file numbers of SQL databases");
    return false;
}

void hf_sql_plan_realm(struct hf_plan *plan, uint64_t realm)
{
    plan->op = HF_OP_SQL_REALM;
    plan->level = HF_LEVEL_TENANTS;
    plan->payload.len = 0;
    hf_buf_put_u64(&plan->payload, realm);
}

void sql_apply_realm(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice name = hf_slice_str(HF_PAGES_DEFAULT);
    uint64_t realm = hf_read_u64(in);
    struct hf_realm_database buffer;

    in->failed = in->failed || realm == 0;
    if (!hf_reader_done(in) || !hf_realm_enter(cx, realm, out))
        return;
    if (sql_prepare_name(cx->store, &name, &buffer, out))
        hf_reply_ok(out);
    hf_realm_leave(cx);
}

void hf_sql_plan_migrations(struct hf_plan *plan, uint64_t realm, struct hf_slice records)
{
    hf_sql_plan_realm(plan, realm);
    plan->op = HF_OP_SQL_MIGRATIONS;
    hf_buf_put_slice(&plan->payload, records);
}

void sql_apply_migrations(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    uint64_t realm = hf_read_u64(in);
    struct hf_row row = {.type = HF_TYPE_STRING, .version = cx->revision, .value = hf_read_slice(in)};
    unsigned database = hf_store_selected(cx->store);

    in->failed = in->failed || realm == 0 || row.value.len > HF_SETTING_VALUE_MAX;
    if (!hf_reader_done(in) || !hf_realm_enter(cx, realm, out))
        return;
    hf_store_select(cx->store, HF_DATABASE_BROKER);
    hf_store_put(cx->store, HF_REALM_MIGRATIONS_KEY, &row);
    hf_store_select(cx->store, database);
    hf_realm_leave(cx);
    hf_reply_ok(out);
}

void hf_sql_get_migrations(struct hf_store *s, uint64_t realm, struct hf_buf *out)
{
    uint64_t outer = hf_store_enter(s, realm);
    unsigned database = hf_store_selected(s);
    struct hf_row row;

    hf_store_select(s, HF_DATABASE_BROKER);
    if (hf_store_realm_size(s, realm).broker_rows != 0 && hf_store_get(s, HF_REALM_MIGRATIONS_KEY, &row))
        hf_buf_put(out, row.value.ptr, row.value.len);
    hf_store_select(s, database);
    (void)hf_store_enter(s, outer);
}
