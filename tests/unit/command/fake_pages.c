/* fake_pages.c: store/pages.h for the model in fake_store.c. It has no SQL tables, so no change matches. */
#include "store/lost_triggers.h"
#include "store/page_history.h"

bool hf_store_pages_select(struct hf_store *s, struct hf_slice name)
{
    (void)s;
    return hf_pages_is_default(name);
}

struct hf_pages_info hf_store_pages_selected(const struct hf_store *s)
{
    (void)s;
    return (struct hf_pages_info){0};
}

void hf_store_pages_visit(struct hf_store *s, struct hf_slice from,
                          bool (*cb)(void *data, struct hf_slice name, const struct hf_pages_info *info), void *data)
{
    (void)s, (void)from, (void)cb, (void)data;
}

int hf_store_pages_create(struct hf_store *s, struct hf_slice name, uint64_t max_bytes)
{
    (void)s, (void)name, (void)max_bytes;
    return HF_E_LIMIT;
}

int hf_store_pages_copy(struct hf_store *s, const struct hf_pages_copy *step)
{
    return hf_store_pages_create(s, step->name, step->max_bytes);
}

bool hf_store_pages_drop(struct hf_store *s, struct hf_slice name)
{
    (void)s, (void)name;
    return false;
}

bool hf_store_pages_set_limit(struct hf_store *s, struct hf_slice name, uint64_t max_bytes)
{
    (void)max_bytes;
    return hf_store_pages_drop(s, name);
}

bool hf_store_pages_set_options(struct hf_store *s, struct hf_slice name, struct hf_pages_switches switches)
{
    (void)switches;
    return hf_store_pages_drop(s, name);
}

void hf_store_triggers_visit(struct hf_store *s, const struct hf_slice *database, bool is_lost, hf_trigger_cb cb,
                             void *data)
{
    (void)s, (void)database, (void)is_lost, (void)cb, (void)data;
}

void hf_store_triggers_put(struct hf_store *s, struct hf_slice database, const struct hf_trigger_record *record,
                           bool adds)
{
    (void)s, (void)database, (void)record, (void)adds;
}

struct hf_pages_state hf_store_pages_state(const struct hf_store *s)
{
    (void)s;
    return (struct hf_pages_state){0};
}

bool hf_store_pages_match(const struct hf_store *s, const struct hf_pages_change *change)
{
    (void)s, (void)change;
    return false;
}

bool hf_store_pages_patch(struct hf_store *s, const struct hf_pages_change *change)
{
    return hf_store_pages_match(s, change);
}

bool hf_store_pages_put_ahead(struct hf_store *s, const struct hf_pages_ahead *part)
{
    (void)s, (void)part;
    return false;
}

bool hf_store_pages_switch(struct hf_store *s, uint64_t id, struct hf_pages_state expected)
{
    (void)expected;
    return hf_store_pages_is_switched(s, id);
}

uint32_t hf_store_pages_received(const struct hf_store *s, uint64_t id)
{
    (void)s, (void)id;
    return 0;
}

bool hf_store_pages_is_switched(const struct hf_store *s, uint64_t id)
{
    (void)s, (void)id;
    return false;
}

bool hf_store_page_get(struct hf_store *s, uint32_t number, uint8_t *out) // NOLINT(readability-non-const-parameter)
{
    (void)s, (void)number, (void)out;
    return false;
}

struct hf_pages *hf_store_pages(struct hf_store *s)
{
    (void)s;
    return NULL;
}

int hf_pages_open(struct hf_pages *p, struct hf_slice name, bool may_wait, struct hf_pages_snapshot **out)
{
    static struct hf_pages_snapshot empty;

    (void)p, (void)may_wait;
    *out = hf_pages_is_default(name) ? &empty : NULL;
    return *out != NULL ? 0 : HF_E_NOENT;
}

int hf_pages_read(struct hf_pages_snapshot *snapshot, uint32_t number, uint8_t *out)
{
    (void)snapshot, (void)number;
    memset(out, 0, HF_PAGE_BYTES);
    return 0;
}

void hf_pages_release(struct hf_pages_snapshot *snapshot)
{
    (void)snapshot;
}

const char *hf_pages_strerror(int err)
{
    return hf_strerror(err);
}

bool hf_store_pages_clear_default(struct hf_store *s)
{
    (void)s;
    return false;
}

struct hf_pages_totals hf_pages_totals(struct hf_pages *p)
{
    (void)p;
    return (struct hf_pages_totals){0};
}

struct hf_slice hf_store_pages_selected_name(const struct hf_store *s)
{
    (void)s;
    return hf_slice_str("");
}

void hf_store_pages_watch(struct hf_store *s)
{
    (void)s;
}

void hf_pages_watch(const struct hf_pages_snapshot *snapshot)
{
    (void)snapshot;
}

bool hf_pages_changed_since(const struct hf_pages_snapshot *snapshot, struct hf_pages_version since,
                            struct hf_buf *numbers)
{
    (void)snapshot, (void)since, (void)numbers;
    return false;
}

int hf_pages_read_cached(struct hf_pages_snapshot *snapshot, uint32_t number, uint8_t *out)
{
    return hf_pages_read(snapshot, number, out);
}
