/* holders.c: divides the last free space of the disks among its holders, which are the tenants and the root.
 *
 * A holder may add data while it is smaller than a limit, and that limit falls with the free space (R845). The largest
 * holder is therefore refused first, even if its data is in another shard on the same disk. The leader measures only
 * the tenants that write during a shortage. */
#include "acl/tenants.h"
#include "apply/limit.h"
#include "base/mem.h"
#include "command/shortage.h"
#include "quota/internal.h"

#define NS_PER_MS  1000000u
#define CURRENT_NS (UINT64_C(200) * NS_PER_MS)   /* a write waits for a new measurement if the last one is older */
#define ACTIVE_NS  (UINT64_C(1000) * NS_PER_MS)  /* a holder is measured at each tick for so long after a write */
#define KEPT_NS    (UINT64_C(60000) * NS_PER_MS) /* and appears in reports for so long */

#define LAST_STEP_BYTES (64u << 10)
#define RESERVE_SHARES  64u /* a holder below one of these may add topics and tables in the reserve for keys */

struct holder {
    struct hf_table_link link;      /* the hash is the realm's id */
    uint64_t bytes, admitted_bytes; /* at the last measurement, and of the writes since then */
    uint64_t measured_ns, used_ns;
    bool is_wanted;
};

/* ---- the limits ---------------------------------------------------------------------------------- */

/* The limit is min-free-disk in the last step above that threshold, and each step divides it by 4. */
static uint64_t limit_at(uint64_t free_bytes_min, uint64_t step)
{
    uint64_t bytes = step <= HF_QUOTA_STEPS_ABOVE ? free_bytes_min << 2 * (HF_QUOTA_STEPS_ABOVE - step)
                                                  : free_bytes_min >> 2 * (step - HF_QUOTA_STEPS_ABOVE);

    if (step == 0)
        return INT64_MAX;
    return step >= HF_QUOTA_STEPS ? 0 : step == HF_QUOTA_STEPS - 1 ? hf_min_u64(bytes, LAST_STEP_BYTES) : bytes;
}

void holders_update_limits(struct hf_quota *q)
{
    struct holders *all = &q->holders;
    const struct hf_quota_disks *disks = &q->disks;

    all->is_divided = (disks->step | disks->topics | disks->tables) != 0 && hf_tenants_count(q->parts.rights) != 0;
    all->max_bytes = limit_at(disks->free_bytes_min, disks->step);
    all->reserve_max_bytes = hf_min_u64(all->max_bytes, disks->keys_bytes / RESERVE_SHARES);
}

struct hf_quota_disks holders_disks_for(const struct hf_quota *q, uint64_t bytes)
{
    struct hf_quota_disks disks = q->disks;

    if (!q->holders.is_divided)
        return disks;
    disks.low = bytes >= q->holders.max_bytes ? disks.fullest : 0;
    if (bytes < q->holders.reserve_max_bytes)
        disks.topics = disks.tables = 0;
    return disks;
}

uint64_t holders_root_bytes(const struct hf_quota *q)
{
    return hf_state_size(q->parts.state).bytes + q->topics.root_bytes + hf_quota_tables_bytes(q);
}

/* ---- measuring ----------------------------------------------------------------------------------- */

static void read_sizes(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct holders *all = HF_CONTAINER_OF(args, struct holders, read.args);

    (void)out;
    for (uint32_t i = 0; i < all->n_reading; i++)
        all->reading[i].bytes = hf_shortage_held_bytes(cx->store, all->reading[i].realm);
}

static void start_reading(struct hf_quota *q);

static void on_read(struct hf_state_read *read)
{
    struct hf_quota *q = read->data;
    struct holders *all = &q->holders;

    hf_reply_free(&read->reply);
    for (; all->n_reading != 0; all->n_reading--) {
        uint64_t realm = all->reading[all->n_reading - 1].realm;
        struct holder *h = hf_table_find(&all->known, realm);

        h->is_wanted = false;
        if (read->is_failed)
            continue;
        h->bytes = all->reading[all->n_reading - 1].bytes;
        h->admitted_bytes = 0;
        h->measured_ns = q->parts.env->boot_ns(q->parts.env);
    }
    if (q->is_stopped || read->is_failed)
        return;
    start_reading(q);
    hf_dispatcher_wake_growing(q->parts.dispatcher);
}

static void start_reading(struct hf_quota *q)
{
    static const struct hf_command row = {.name = "_holders", .flags = HF_CMD_READ, .read = read_sizes};
    struct holders *all = &q->holders;

    if (all->n_reading != 0 || all->wanted.len == 0 || hf_state_is_suspended(q->parts.state))
        return;
    for (; all->n_reading < HOLDERS_A_READ && all->wanted.len != 0; all->n_reading++) {
        all->wanted.len -= sizeof(uint64_t);
        all->reading[all->n_reading].realm = hf_load_u64(all->wanted.data + all->wanted.len);
    }
    all->read = (struct hf_state_read){.data = q, .cb = on_read, .command = &row, .is_bounded = true};
    hf_state_read(q->parts.state, &all->read);
}

static void want(struct holders *all, struct holder *h)
{
    if (!h->is_wanted)
        hf_buf_put_u64(&all->wanted, h->link.hash);
    h->is_wanted = true;
}

void holders_refresh(struct hf_quota *q)
{
    struct holders *all = &q->holders;
    uint64_t now_ns = q->parts.env->boot_ns(q->parts.env);

    if (all->known.n == 0)
        return;
    for (struct holder *h = hf_table_first(&all->known), *next; h != NULL; h = next) {
        next = hf_table_next(&all->known, &h->link);
        if (now_ns - h->used_ns < ACTIVE_NS || h->measured_ns == 0) {
            want(all, h);
        } else if (!h->is_wanted && (now_ns - h->used_ns >= KEPT_NS || !all->is_divided)) {
            hf_table_remove(&all->known, &h->link);
            hf_free(h);
        }
    }
    start_reading(q);
    hf_dispatcher_wake_growing(q->parts.dispatcher); /* a write whose measurement has failed asks again */
}

static struct holder *use(struct hf_quota *q, uint64_t realm)
{
    struct holder *h = hf_table_find(&q->holders.known, realm);

    if (h == NULL) {
        h = hf_calloc(1, sizeof *h);
        hf_table_add(&q->holders.known, &h->link, realm);
    }
    h->used_ns = q->parts.env->boot_ns(q->parts.env);
    return h;
}

uint64_t holders_bytes(struct hf_quota *q, uint64_t realm)
{
    return !q->holders.is_divided ? 0 : realm == 0 ? holders_root_bytes(q) : use(q, realm)->bytes;
}

bool holders_is_measured(struct hf_quota *q, uint64_t realm, uint64_t started_ns)
{
    struct holder *h;

    if (!q->holders.is_divided || realm == 0 || q->holders.max_bytes == 0)
        return true;
    h = use(q, realm);
    if (h->measured_ns != 0 && h->measured_ns + CURRENT_NS >= started_ns)
        return true;
    want(&q->holders, h);
    start_reading(q);
    return false;
}

bool holders_admit(struct hf_quota *q, uint64_t realm, uint64_t bytes)
{
    struct holder *h = use(q, realm);

    if (h->admitted_bytes != 0 && h->bytes + h->admitted_bytes >= q->holders.max_bytes)
        return false;
    h->admitted_bytes += bytes;
    return true;
}

void holders_rank_refused(const struct hf_quota *q, struct ranking *r)
{
    const struct holders *all = &q->holders;

    for (struct holder *h = all->is_divided ? hf_table_first(&all->known) : NULL; h != NULL;
         h = hf_table_next(&all->known, &h->link)) {
        const struct hf_rights_tenant *t = hf_tenants_of_realm(q->parts.rights, h->link.hash);

        if (t != NULL && h->bytes != 0 && h->bytes >= all->max_bytes)
            quota_rank(r, (struct hf_sample){hf_tenants_name(t), (int64_t)h->bytes}, NULL, ITEM_TENANT);
    }
}

void holders_free(struct holders *all)
{
    for (struct holder *h = hf_table_first(&all->known), *next; h != NULL; h = next) {
        next = hf_table_next(&all->known, &h->link);
        hf_free(h);
    }
    hf_table_free(&all->known);
    hf_buf_free(&all->wanted);
}
