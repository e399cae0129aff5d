/* timers.c: imports timers. They arrive held, because their commands may have run since the state was taken. See
 * internal.h. */
#include "import/internal.h"

#include "base/mem.h"
#include "command/args.h"
#include "command/stored_map.h"
#include "export/tenant.h"
#include "import/tenant.h"
#include "store/realms.h"
#include "timer/timer.h"

#include <inttypes.h>

/* One step of the scan of a shard. Its lists are as by hf_buf_put_slice. */
struct page {
    struct import *im;
    const struct import_shard *shard;
    const struct hf_buf *patterns;
    enum hf_untagged untagged;
    struct hf_buf selected, wanted; /* names */
    uint64_t n_selected, n_bytes;
    struct hf_reader answered; /* the names of the pending commands */
};

static bool select_timer(void *data, const struct hf_stored_timer *t)
{
    struct page *p = data;

    if (import_matches(p->patterns, t->name) && hf_slots_have(&p->shard->slots, hf_key_slot(t->name, p->untagged))) {
        hf_buf_put_slice(&p->selected, t->name);
        p->n_selected++;
        p->n_bytes += t->name.len + t->command.len;
    }
    return p->n_bytes < IMPORT_SEND_BYTES;
}

/* `take` may be NULL. Returns the number of selected timers. */
static uint64_t scan(struct import *im, const struct import_source *s, const struct hf_buf *patterns,
                     void (*take)(struct page *p))
{
    struct page p = {.im = im, .patterns = patterns};

    for (p.shard = s->shards; p.shard < s->shards + s->n_shards; p.shard++) {
        uint64_t cursor = 0;

        p.untagged = hf_stored_untagged(p.shard->store);
        do {
            p.selected.len = p.wanted.len = p.n_bytes = 0;
            cursor = hf_timers_scan(p.shard->store, cursor, IMPORT_BATCH_KEYS, select_timer, &p);
            if (take && p.selected.len != 0)
                take(&p);
            hf_store_rest(p.shard->store);
        } while (cursor != 0 && (!take || im->exit == HF_TOOL_OK));
    }
    hf_buf_free(&p.selected);
    hf_buf_free(&p.wanted);
    return p.n_selected;
}

uint64_t import_count_timers(const struct import_source *s, const char *pattern)
{
    struct hf_buf patterns = {0};
    uint64_t n;

    hf_buf_put_slice(&patterns, W(pattern));
    n = scan(NULL, s, &patterns, NULL);
    hf_buf_free(&patterns);
    return n;
}

static bool on_looked_up(void *data, size_t i, redisReply *reply)
{
    struct page *p = data;
    struct hf_slice name = hf_read_slice(&p->answered);

    (void)i;
    if (hf_tool_is_error(reply, NULL))
        import_fail(p->im, IMPORT_TIMERS, name, reply->str);
    else if (import_decide(p->im, IMPORT_TIMERS, name, reply->type != REDIS_REPLY_NIL))
        hf_buf_put_slice(&p->wanted, name);
    return false;
}

/* A timer of the root may use what a tenant lacks, such as a named SQL database. */
static bool on_restored(void *data, size_t i, redisReply *reply)
{
    struct page *p = data;
    struct hf_slice name = hf_read_slice(&p->answered);

    (void)i;
    if (!hf_tool_is_error(reply, NULL))
        p->im->counts[IMPORT_TIMERS]++;
    else if (p->im->plan->allows_loss)
        import_leave_out(p->im, IMPORT_TIMERS, name, reply->str);
    else
        import_fail(p->im, IMPORT_TIMERS, name, reply->str);
    return false;
}

/* In another tenant, that tenant's own user takes the place of the owner, and cannot have more permissions there. Any
 * other creator stays. */
static struct hf_slice creator_of(const struct page *p, const struct hf_stored_timer *t)
{
    const char *from = p->im->plan->tenant, *to = p->im->tool->tenant;
    struct hf_store *store = p->shard->store;
    struct hf_slice owner;

    if (!to)
        return t->user;
    if (hf_store_entered(store) != 0)
        return hf_slice_eq(t->user, W(from)) && hf_export_has_owner(store, from) ? W(to) : t->user;
    return hf_export_is_of_tenant(store) && hf_store_setting_get(store, W(HF_EXPORT_OWNER), &owner) &&
                   hf_slice_eq(t->user, owner)
               ? W(to)
               : t->user;
}

static void add_restore(struct page *p, const struct hf_stored_timer *t)
{
    int64_t due_ms = hf_expiry_to_wall(p->shard->store, t->due_ms);
    const struct hf_slice head[] = {W("HF.TIMER"),
                                    W("RESTORE"),
                                    t->name,
                                    creator_of(p, t),
                                    NUMBER(t->database),
                                    W("AT"),
                                    NUMBER(due_ms > 0 ? due_ms : 0),
                                    W("EVERY"),
                                    NUMBER(t->every_ms)};
    uint32_t n = t->every_ms != 0 ? 9 : 7;
    struct hf_args words = hf_timer_words(t->command, n);

    memcpy(words.at, head, n * sizeof *head);
    hf_tool_add(&p->im->request, words.at, words.n);
    hf_free(words.at);
}

static bool choose_wanted(struct page *p)
{
    if (p->im->plan->existing == IMPORT_REPLACE && p->im->pass == IMPORT_WRITING) {
        hf_buf_put(&p->wanted, p->selected.data, p->selected.len);
        return true;
    }
    p->answered = hf_reader(hf_buf_slice(&p->selected));
    for (struct hf_reader in = p->answered; hf_reader_left(&in) != 0;)
        hf_tool_add(&p->im->request, WORDS(W("HF.TIMER"), W("GET"), hf_read_slice(&in)));
    return import_run(p->im, on_looked_up, p);
}

static void take_page(struct page *p)
{
    struct hf_buf memory = {0};
    struct hf_stored_timer t;

    if (!choose_wanted(p))
        return;
    p->answered = hf_reader(hf_buf_slice(&p->wanted));
    /* A timer is absent only if the store has failed, which import_state reports. */
    for (struct hf_reader in = p->answered;
         hf_reader_left(&in) != 0 && hf_timer_get(p->shard->store, hf_read_slice(&in), &memory, &t);)
        add_restore(p, &t);
    if (hf_tool_pending(&p->im->request) != 0)
        (void)import_run(p->im, on_restored, p);
    hf_buf_free(&memory);
}

bool import_timers(struct import *im, const struct import_source *s)
{
    struct hf_reader patterns = hf_reader(hf_buf_slice(&im->plan->timer_patterns));

    if (hf_reader_left(&patterns) != 0 && scan(im, s, &im->plan->timer_patterns, take_page) == 0 && !im->plan->is_whole)
        import_fail(im, IMPORT_TIMERS, hf_read_slice(&patterns), "the source has no such timer");
    return im->exit == HF_TOOL_OK;
}

void hf_import_report_held(uint64_t n, const char *tenant)
{
    if (n != 0)
        hf_tool_error("%" PRIu64 " imported timer%s held until you run: holdfast timer resume%s%s", n,
                      n == 1 ? " is" : "s are", tenant ? " --tenant " : "", tenant ? tenant : "");
}
