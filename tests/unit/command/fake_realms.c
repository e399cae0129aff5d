/* fake_realms.c: store/realms.h and store/realm_pages.h for the model of a store, which has only the root. */
#include "base/assert.h"
#include "store/realm_garbage.h"
#include "store/realm_grants.h"
#include "store/realm_pages.h"
#include "store/realms.h"
#include "store/settings.h"

uint64_t hf_store_enter(struct hf_store *s, uint64_t realm)
{
    HF_ASSERT(realm == 0);
    return hf_store_entered(s);
}

uint64_t hf_store_entered(const struct hf_store *s)
{
    (void)s;
    return 0;
}

void hf_store_realm_put(struct hf_store *s, const struct hf_realm *realm)
{
    (void)s, (void)realm;
}

bool hf_store_realm_get(struct hf_store *s, uint64_t id, struct hf_realm *out)
{
    (void)s;
    *out = (struct hf_realm){.id = id};
    return false;
}

uint64_t hf_store_realm_next(struct hf_store *s, enum hf_realm_list list, uint64_t after)
{
    (void)s, (void)list, (void)after;
    return 0;
}

uint64_t hf_store_realm_count(struct hf_store *s, enum hf_realm_list list)
{
    (void)s, (void)list;
    return 0;
}

struct hf_realm_size hf_store_realm_size(struct hf_store *s, uint64_t id)
{
    (void)s, (void)id;
    return (struct hf_realm_size){0};
}

void hf_store_realm_charge(struct hf_store *s, uint64_t id, enum hf_realm_charge kind, int64_t bytes)
{
    (void)s, (void)id, (void)kind, (void)bytes;
}

bool hf_store_realm_delete_some(struct hf_store *s, uint64_t id, uint32_t n_max)
{
    (void)s, (void)id, (void)n_max;
    return true;
}

int64_t hf_store_realm_flushed_ms(struct hf_store *s, uint64_t id)
{
    (void)s, (void)id;
    return 0;
}

void hf_store_session_keep_for(struct hf_store *s, uint64_t realm, uint64_t id, uint64_t seq, struct hf_slice reply)
{
    (void)s, (void)realm, (void)id, (void)seq, (void)reply;
}

bool hf_store_leases_end_some(struct hf_store *s, uint32_t n_max)
{
    (void)s, (void)n_max;
    return true;
}

bool hf_store_sessions_close_some(struct hf_store *s, uint32_t n_max)
{
    (void)s, (void)n_max;
    return true;
}

/* ---- SQL pages ----------------------------------------------------------------------------------- */

struct hf_slice hf_realm_database(uint64_t realm, struct hf_realm_database *buffer)
{
    (void)realm;
    *buffer = (struct hf_realm_database){HF_REALM_DATABASE_MARK};
    return hf_slice_str(buffer->name);
}

uint64_t hf_realm_of_database(struct hf_slice name)
{
    (void)name;
    return 0;
}

void hf_store_realm_drop_pages(struct hf_store *s, uint64_t realm)
{
    (void)s, (void)realm;
}

int hf_pages_open_realm(struct hf_pages *p, uint64_t realm, bool may_wait, struct hf_pages_snapshot **out)
{
    HF_ASSERT(realm == 0);
    return hf_pages_open(p, hf_slice_str(HF_PAGES_DEFAULT), may_wait, out);
}

bool hf_store_pages_info(struct hf_store *s, struct hf_slice name, struct hf_pages_info *out)
{
    *out = hf_store_pages_selected(s);
    return hf_pages_is_default(name);
}

/* ---- the root's scripts, for store/users.c ------------------------------------------------------- */

bool scripts_put(struct hf_store *s, struct hf_slice name, struct hf_slice text)
{
    return hf_store_script_put(s, name, text);
}

bool scripts_delete(struct hf_store *s, struct hf_slice name)
{
    return hf_store_script_delete(s, name);
}

bool scripts_get(struct hf_store *s, struct hf_slice name, struct hf_slice *text)
{
    return hf_store_script_get(s, name, text);
}

struct visit {
    struct hf_slice from;
    bool (*cb)(void *data, struct hf_slice name, struct hf_slice text);
    void *data;
};

static bool visit_from(void *data, struct hf_slice name, struct hf_slice text)
{
    const struct visit *v = data;

    return hf_slice_cmp(name, v->from) < 0 || v->cb(v->data, name, text);
}

void scripts_visit(struct hf_store *s, struct hf_slice prefix, struct hf_slice from,
                   bool (*cb)(void *data, struct hf_slice name, struct hf_slice text), void *data)
{
    hf_store_script_visit(s, prefix, visit_from, &(struct visit){from, cb, data});
}
