/* list.c: HF.TENANT LIST and INFO. Each shard lists the tenants whose realms it has, and the route merges the pages. */
#include "base/mem.h"
#include "command/slot.h"
#include "command/stored_map.h"
#include "tenant/internal.h"

#define COUNT_DEFAULT 100u
#define COUNT_MAX     10000u
#define RECORD_FIELDS 6u
#define REALM_FIELDS  7u

struct page {
    struct hf_slice after;
    uint32_t count;
    bool is_brief;
    struct hf_map *map; /* NULL with one shard */
    uint32_t shard, n;
    struct hf_buf names;
};

static const char *parse(const struct hf_args *args, struct page *p)
{
    *p = (struct page){.after = hf_slice_str(""), .count = COUNT_DEFAULT};
    for (uint32_t i = 2; i < args->n; i++) {
        int64_t count;

        if (hf_arg_is(args, i, "BRIEF")) {
            p->is_brief = true;
        } else if (hf_arg_is(args, i, "AFTER") && i + 1 < args->n) {
            p->after = args->at[++i];
            p->after.len = (size_t)hf_min_u64(p->after.len, HF_TENANT_NAME_MAX);
        } else if (hf_arg_is(args, i, "COUNT") && i + 1 < args->n) {
            if (!hf_arg_int64(args, ++i, &count) || count < 1 || count > COUNT_MAX)
                return "ERR COUNT must be between 1 and 10000";
            p->count = (uint32_t)count;
        } else {
            return HF_ERR_SYNTAX;
        }
    }
    return NULL;
}

uint32_t hf_tenant_list_count(const struct hf_args *args)
{
    struct page p;

    return parse(args, &p) == NULL ? p.count : 0;
}

int32_t tenant_slot_of_list(const struct hf_args *args)
{
    struct page p;

    return parse(args, &p) != NULL || p.is_brief ? 0 : HF_SLOT_ALL;
}

int32_t tenant_slot_of_info(const struct hf_args *args)
{
    return args->n == 3 ? (int32_t)hf_hash_slot(args->at[2]) : 0;
}

static uint32_t shard_of(const struct page *p, struct hf_slice name)
{
    return p->map != NULL ? p->map->owners[hf_hash_slot(name)] : 0;
}

static void put_number(struct hf_reply *out, const char *field, uint64_t n)
{
    hf_reply_bulk_str(out, field);
    hf_reply_int(out, (int64_t)n);
}

static void show_realms(struct hf_store *s, const struct hf_tenant *t, struct hf_reply *out)
{
    struct hf_realm_size size = {0};
    const char *state = "staged";

    if (t->record.realm != 0) {
        size = hf_store_realm_size(s, t->record.realm);
        state = hf_realm_refusal(s, t->record.realm, false) == NULL ? "live" : "incomplete";
    }
    hf_reply_bulk_str(out, "state");
    hf_reply_bulk_str(out, state);
    put_number(out, "keys", size.keys);
    put_number(out, "bytes", size.bytes);
    put_number(out, "key-bytes", size.key_bytes);
    put_number(out, "sql-bytes", size.charged[HF_CHARGE_PAGES]);
    put_number(out, "topic-bytes", size.charged[HF_CHARGE_RECORDS] + size.broker_bytes);
    put_number(out, "staged-bytes", t->staged != 0 ? hf_store_realm_size(s, t->staged).bytes : 0);
}

static void show(struct hf_store *s, const struct page *p, struct hf_slice name, struct hf_reply *out)
{
    uint32_t n_users = 0;
    struct hf_tenant t;

    if (!hf_tenant_is_name(name) || !hf_tenant_get(s, name, &t)) {
        hf_reply_null(out);
        return;
    }
    for (struct hf_reader in = hf_reader(t.record.users); !in.failed && hf_reader_left(&in) != 0; n_users++)
        (void)hf_read_slice(&in);
    hf_reply_map(out, RECORD_FIELDS + tenant_count_shown(s) + (p->is_brief ? 0 : REALM_FIELDS));
    hf_reply_bulk_str(out, "name");
    hf_reply_bulk(out, name);
    put_number(out, "realm", t.record.realm);
    put_number(out, "staged", t.staged);
    put_number(out, "slot", hf_hash_slot(name));
    put_number(out, "shard", shard_of(p, name));
    put_number(out, "users", n_users);
    tenant_show_limits(&t, tenant_count_shown(s), out);
    if (!p->is_brief)
        show_realms(s, &t, out);
}

static bool collect(void *data, struct hf_slice name, const struct hf_tenant_record *record)
{
    struct page *p = data;

    (void)record;
    if (p->is_brief || shard_of(p, name) == p->shard) {
        hf_buf_put_slice(&p->names, name);
        p->n++;
    }
    return p->n < p->count;
}

void tenant_read_list(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct page p;
    const char *error = parse(args, &p);

    if (error != NULL) {
        hf_reply_error(out, error);
        return;
    }
    p.map = hf_stored_map(cx->store);
    p.shard = hf_stored_shard(cx->store);
    hf_tenant_record_visit(cx->store, p.after, collect, &p);
    hf_reply_array(out, p.n);
    for (struct hf_reader in = hf_reader(hf_buf_slice(&p.names)); hf_reader_left(&in) != 0;)
        show(cx->store, &p, hf_read_slice(&in), out);
    hf_buf_free(&p.names);
    hf_free(p.map);
}

void tenant_read_info(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct page p = {.map = hf_stored_map(cx->store), .is_brief = hf_arg_is(args, 3, "BRIEF")};

    if (args->n != 3u + p.is_brief)
        hf_reply_error(out, HF_ERR_SYNTAX);
    else
        show(cx->store, &p, args->at[2], out);
    hf_free(p.map);
}
