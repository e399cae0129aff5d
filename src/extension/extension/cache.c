/* cache.c: the process's pages. See cache.h. */
#include "extension/cache.h"

#include "extension/hash.h"

#include <pthread.h>
#include <stdlib.h>
#include <sys/queue.h>

#define LOG_ENTRIES        512u
#define RECENT_VIEWS       8u
#define IDLE_DATABASES_MAX 1024u
#define DATABASE_BUCKETS   4096u
#define CUT_PAGES_MAX      65536u /* a larger truncation begins a new path */
#define FIRST_BUCKETS      1024u
#define GROWTH_PAGES       2048u /* between two looks at the machine's memory */
#define SPARE_DIVISOR      4u
#define CURRENT            UINT64_MAX

/* A page number has at most two entries in an epoch: the current one, and one whose interval has ended. */
struct entry {
    LIST_ENTRY(entry) in_bucket;
    TAILQ_ENTRY(entry) by_use;
    uint64_t epoch;
    uint64_t first, last; /* positions, both included */
    uint32_t number;
    uint8_t bytes[PAGE_BYTES];
};
LIST_HEAD(bucket, entry);

struct cache {
    LIST_ENTRY(cache) in_bucket;
    TAILQ_ENTRY(cache) in_idle;
    uint64_t login;
    size_t n_users;
    uint64_t n_commits;
    struct cache_view head, confirmed, recent[RECENT_VIEWS];
    unsigned next_recent;
    uint32_t log[LOG_ENTRIES]; /* a ring: the page that changes after each position */
    char name[];
};
LIST_HEAD(database_bucket, cache);
TAILQ_HEAD(caches, cache);
TAILQ_HEAD(entries, entry);

static struct {
    pthread_mutex_t mutex;
    struct bucket *buckets;
    size_t n_buckets, n_entries, entries_max;
    uint64_t (*spare_bytes)(void);
    size_t n_evictions_due; /* before the next attempt to grow */
    struct entries entries; /* the least recently used is first */
    struct caches idle;     /* the databases without users, in the order of their closing */
    size_t n_idle;
    uint64_t last_epoch;
    bool has_forgotten_commits, handles_fork;
} all = {
    .mutex = PTHREAD_MUTEX_INITIALIZER,
    .entries = TAILQ_HEAD_INITIALIZER(all.entries),
    .idle = TAILQ_HEAD_INITIALIZER(all.idle),
};

static struct database_bucket databases[DATABASE_BUCKETS];

static void lock(void)
{
    pthread_mutex_lock(&all.mutex);
}

static void unlock(void)
{
    pthread_mutex_unlock(&all.mutex);
}

/* ---- pages --------------------------------------------------------------------------------------------- */

static struct bucket *bucket_of(uint64_t epoch, uint32_t number)
{
    return &all.buckets[(hash_number(epoch) + number) % all.n_buckets];
}

/* After a failure, the chains only become longer. */
static void set_buckets(size_t n)
{
    struct bucket *buckets = calloc(n, sizeof *buckets);

    if (buckets == NULL)
        return;
    free(all.buckets);
    all.buckets = buckets;
    all.n_buckets = n;
    for (struct entry *e = TAILQ_FIRST(&all.entries); e != NULL; e = TAILQ_NEXT(e, by_use))
        LIST_INSERT_HEAD(bucket_of(e->epoch, e->number), e, in_bucket);
}

static uint64_t pages_of_databases(void)
{
    uint64_t n = 0;

    for (size_t i = 0; i < DATABASE_BUCKETS; i++)
        for (const struct cache *c = LIST_FIRST(&databases[i]); c != NULL; c = LIST_NEXT(c, in_bucket))
            n += hf_wire_version_pages(&c->head.version);
    return n;
}

/* A fixed share of the machine would suit either one process or a hundred workers. What is spare now shrinks as they
 * all grow. The size of the databases keeps outdated pages from making the cache grow. */
static bool has_room(void)
{
    if (all.n_entries == all.entries_max && all.spare_bytes != NULL && all.n_evictions_due-- == 0) {
        bool grows = all.entries_max < pages_of_databases() &&
                     (uint64_t)all.entries_max * PAGE_STRIDE < all.spare_bytes() / SPARE_DIVISOR;

        all.entries_max += grows ? GROWTH_PAGES : 0;
        all.n_evictions_due = grows ? 0 : GROWTH_PAGES;
    }
    return all.n_entries < all.entries_max;
}

static struct entry *find(uint64_t epoch, uint32_t number, bool is_current)
{
    struct entry *e = LIST_FIRST(bucket_of(epoch, number));

    while (e != NULL && (e->epoch != epoch || e->number != number || (e->last == CURRENT) != is_current))
        e = LIST_NEXT(e, in_bucket);
    return e;
}

static struct entry *detach(struct entry *e)
{
    if (e != NULL) {
        LIST_REMOVE(e, in_bucket);
        TAILQ_REMOVE(&all.entries, e, by_use);
        all.n_entries--;
    }
    return e;
}

static bool is_in_log(const struct cache *c, const struct cache_view *view)
{
    return view->epoch != 0 && view->epoch == c->head.epoch && c->head.position - view->position <= LOG_ENTRIES;
}

/* The last position at which a page is known to be as in `view`. */
static uint64_t valid_until(const struct cache *c, const struct cache_view *view, uint32_t number)
{
    if (!is_in_log(c, view))
        return view->position;
    for (uint64_t at = view->position; at < c->head.position; at++)
        if (c->log[at % LOG_ENTRIES] == number)
            return at;
    return CURRENT;
}

static void put(struct cache *c, const struct cache_view *view, uint32_t number, const uint8_t *page)
{
    uint64_t last = valid_until(c, view, number);
    struct entry *e = detach(find(view->epoch, number, last == CURRENT));

    if (e == NULL)
        e = has_room() ? malloc(sizeof *e) : detach(TAILQ_FIRST(&all.entries));
    if (e == NULL)
        return;
    e->epoch = view->epoch;
    e->first = view->position;
    e->last = last;
    e->number = number;
    memcpy(e->bytes, page, PAGE_BYTES);
    LIST_INSERT_HEAD(bucket_of(e->epoch, number), e, in_bucket);
    TAILQ_INSERT_TAIL(&all.entries, e, by_use);
    if (++all.n_entries == all.n_buckets + 1)
        set_buckets(2 * all.n_buckets);
}

void cache_put(struct cache *c, const struct cache_view *view, uint32_t number, const uint8_t *page)
{
    lock();
    put(c, view, number, page);
    unlock();
}

static bool is_valid(const struct entry *e, const struct cache_view *view)
{
    return e->epoch == view->epoch && e->first <= view->position && view->position <= e->last;
}

bool cache_get(const struct cache_view *view, uint32_t number, uint8_t *out)
{
    struct entry *e;

    lock();
    e = LIST_FIRST(bucket_of(view->epoch, number));
    while (e != NULL && (e->number != number || !is_valid(e, view)))
        e = LIST_NEXT(e, in_bucket);
    if (e != NULL) {
        TAILQ_REMOVE(&all.entries, e, by_use);
        TAILQ_INSERT_TAIL(&all.entries, e, by_use);
        if (out != NULL)
            memcpy(out, e->bytes, PAGE_BYTES);
    }
    unlock();
    return e != NULL;
}

size_t cache_size(void)
{
    size_t n;

    lock();
    n = all.n_entries;
    unlock();
    return n;
}

/* ---- versions ------------------------------------------------------------------------------------------ */

static void change(struct cache *c, uint32_t number)
{
    struct entry *e = find(c->head.epoch, number, true);

    if (e != NULL) {
        free(detach(find(c->head.epoch, number, false)));
        e->last = c->head.position;
    }
    c->log[c->head.position++ % LOG_ENTRIES] = number;
}

static bool contains(const uint32_t *numbers, size_t n, uint32_t number)
{
    for (size_t i = 0; i < n; i++)
        if (numbers[i] == number)
            return true;
    return false;
}

/* Other threads may have extended the path since `base`. The pages of their steps can then differ too. */
static void step(struct cache *c, const struct cache_view *base, const struct hf_wire_snapshot *s)
{
    uint32_t others[LOG_ENTRIES];
    size_t n_others = 0;

    for (uint64_t at = base->position; at < c->head.position; at++) {
        uint32_t number = c->log[at % LOG_ENTRIES];

        if (!contains(others, n_others, number) &&
            (s->n_changed > LOG_ENTRIES || !contains(s->changed, s->n_changed, number)))
            others[n_others++] = number;
    }
    for (size_t i = 0; i < n_others; i++)
        change(c, others[i]);
    for (size_t i = 0; i < s->n_changed; i++)
        change(c, s->changed[i]);
}

/* The changes omit the pages that only one of the two versions has. This is the size below which they are complete. */
static uint32_t common_pages(const struct cache_view *base, const struct hf_wire_snapshot *s)
{
    uint32_t before = hf_wire_version_pages(&base->version), after = hf_wire_version_pages(&s->version);

    return before < after ? before : after;
}

static bool can_step(const struct cache *c, const struct cache_view *base, const struct hf_wire_snapshot *s)
{
    return s->knows_changes && is_in_log(c, base) &&
           hf_wire_version_file(&base->version) == hf_wire_version_file(&s->version) &&
           hf_wire_version_pages(&c->head.version) <= (uint64_t)common_pages(base, s) + CUT_PAGES_MAX;
}

static struct cache_view *find_view(struct cache *c, const struct hf_wire_version *version)
{
    if (c->head.epoch == 0)
        return NULL;
    if (hf_wire_version_eq(&c->head.version, version))
        return &c->head;
    for (size_t i = 0; i < RECENT_VIEWS; i++)
        if (c->recent[i].epoch == c->head.epoch && hf_wire_version_eq(&c->recent[i].version, version))
            return &c->recent[i];
    return NULL;
}

static struct cache_view advance(struct cache *c, const struct cache_view *base, const struct hf_wire_snapshot *s,
                                 uint64_t n_commits, bool is_newest)
{
    struct cache_view *known = find_view(c, &s->version);

    if (known != NULL) {
        if (known->n_commits < n_commits)
            known->n_commits = n_commits;
        return *known;
    }
    if (can_step(c, base, s)) {
        c->recent[c->next_recent++ % RECENT_VIEWS] = c->head;
        step(c, base, s);
        for (uint32_t number = hf_wire_version_pages(&c->head.version); number > common_pages(base, s); number--)
            change(c, number);
    } else if (is_newest || (base->epoch == c->head.epoch && base->position == c->head.position)) {
        c->head = (struct cache_view){.epoch = ++all.last_epoch};
    } else {
        /* A late reply gets a path of its own. Otherwise two threads could end each other's paths for ever. */
        return (struct cache_view){.version = s->version, .epoch = ++all.last_epoch, .n_commits = n_commits};
    }
    c->head.version = s->version;
    c->head.n_commits = n_commits;
    return c->head;
}

static struct cache_view confirm(struct cache *c, struct cache_view view, uint64_t at_us)
{
    view.confirmed_us = at_us;
    if (view.n_commits > c->confirmed.n_commits ||
        (view.n_commits == c->confirmed.n_commits && at_us >= c->confirmed.confirmed_us))
        c->confirmed = view;
    return view;
}

struct cache_view cache_advance(struct cache *c, const struct cache_view *base, const struct hf_wire_snapshot *snapshot,
                                uint64_t n_commits)
{
    struct cache_view view;

    lock();
    view = confirm(c, advance(c, base, snapshot, n_commits, false), snapshot->confirmed_us);
    for (size_t i = 0; i < snapshot->n_pages; i++)
        if (snapshot->pages[i].number <= hf_wire_version_pages(&view.version))
            put(c, &view, snapshot->pages[i].number, snapshot->pages[i].bytes);
    unlock();
    return view;
}

struct cache_view cache_commit(struct cache *c, const struct cache_view *base, const struct hf_wire_snapshot *snapshot)
{
    struct cache_view view;

    lock();
    view = advance(c, base, snapshot, base->n_commits + (base->n_commits == c->n_commits), true);
    view = confirm(c, view, base->confirmed_us);
    c->n_commits++;
    unlock();
    return view;
}

void cache_count_commit(struct cache *c)
{
    lock();
    c->n_commits++;
    unlock();
}

struct cache_view cache_latest(struct cache *c, uint64_t *n_commits)
{
    struct cache_view view;

    lock();
    view = c->head;
    *n_commits = c->n_commits;
    unlock();
    return view;
}

struct cache_view cache_confirmed(struct cache *c)
{
    struct cache_view view;

    lock();
    view = c->confirmed.n_commits == c->n_commits ? c->confirmed : (struct cache_view){0};
    unlock();
    return view;
}

void cache_doubt(struct cache *c)
{
    lock();
    c->confirmed.confirmed_us = 0;
    unlock();
}

void cache_forget(struct cache *c)
{
    lock();
    c->head = c->confirmed = (struct cache_view){0};
    unlock();
}

/* ---- databases ----------------------------------------------------------------------------------------- */

static struct cache *use_database(uint64_t login, const char *name)
{
    struct database_bucket *bucket = &databases[hash_text(hash_number(login), name) % DATABASE_BUCKETS];
    struct cache *c = LIST_FIRST(bucket);
    size_t name_bytes = strlen(name) + 1;

    while (c != NULL && (c->login != login || strcmp(c->name, name) != 0))
        c = LIST_NEXT(c, in_bucket);
    if (c == NULL) {
        c = calloc(1, sizeof *c + name_bytes);
        if (c == NULL)
            return NULL;
        c->login = login;
        c->n_commits = all.has_forgotten_commits;
        memcpy(c->name, name, name_bytes);
        LIST_INSERT_HEAD(bucket, c, in_bucket);
    } else if (c->n_users == 0) {
        TAILQ_REMOVE(&all.idle, c, in_idle);
        all.n_idle--;
    }
    c->n_users++;
    return c;
}

static void handle_fork(void)
{
    all.handles_fork = pthread_atfork(lock, unlock, unlock) == 0;
}

struct cache *cache_open(uint64_t login, const char *database, size_t pages_max, uint64_t (*spare_bytes)(void))
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    struct cache *c = NULL;

    pthread_once(&once, handle_fork);
    lock();
    if (all.buckets == NULL) {
        set_buckets(FIRST_BUCKETS);
        all.spare_bytes = spare_bytes;
        all.entries_max = pages_max;
    }
    if (all.buckets != NULL && all.handles_fork)
        c = use_database(login, database);
    unlock();
    return c;
}

void cache_close(struct cache *c)
{
    if (c == NULL)
        return;
    lock();
    if (--c->n_users == 0) {
        TAILQ_INSERT_TAIL(&all.idle, c, in_idle);
        all.n_idle++;
    }
    if (all.n_idle > IDLE_DATABASES_MAX) {
        struct cache *oldest = TAILQ_FIRST(&all.idle);

        TAILQ_REMOVE(&all.idle, oldest, in_idle);
        LIST_REMOVE(oldest, in_bucket);
        all.has_forgotten_commits |= oldest->n_commits != 0;
        all.n_idle--;
        free(oldest);
    }
    unlock();
}
