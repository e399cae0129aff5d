/* fixture.c: see fixture.h. */
#include "fixture.h"

#include "base/log.h"
#include "base/mem.h"
#include "base/util.h"

static void on_durable(void *data, uint64_t index)
{
    struct fixture *f = data;

    f->durable = index;
    f->durable_calls++;
}

static void on_vote_durable(void *data)
{
    ((struct fixture *)data)->vote_calls++;
}

static void on_failed(void *data, int err, const char *what)
{
    struct fixture *f = data;

    (void)what;
    ck_assert_int_eq(f->failed, 0); /* once */
    f->failed = err;
}

static void start_node(struct fixture *f, struct hf_sim_disk *disk)
{
    f->node = hf_sim_node_new(f->world, 0);
    f->env = hf_sim_node_env(f->node);
    f->disk = disk;
    hf_sim_node_set_fs(f->node, disk);
}

void fixture_init(struct fixture *f, uint64_t seed, uint64_t segment_bytes)
{
    struct hf_sim_disk *disk = hf_sim_disk_new();

    hf_log_silence(true);
    memset(f, 0, sizeof *f);
    f->world = hf_sim_world_new(seed);
    hf_sim_disk_be_strict(disk, seed);
    start_node(f, disk);
    f->stats = hf_stats_new();
    f->events = (struct hf_journal_events){
        .on_durable = on_durable, .on_vote_durable = on_vote_durable, .on_failed = on_failed, .data = f};
    f->config = (struct hf_journal_config){
        .dir = "/j", .segment_bytes = segment_bytes, .tail_bytes_max = 4096, .reserve_bytes = 8192};
}

void fixture_free(struct fixture *f)
{
    if (f->journal != NULL)
        fixture_close(f);
    hf_sim_node_free(f->node);
    ck_assert_msg(hf_sim_world_left(f->world) == NULL, "%s", hf_sim_world_left(f->world));
    hf_sim_world_free(f->world);
    hf_stats_free(f->stats);
}

int fixture_open(struct fixture *f)
{
    int rc;

    f->durable = 0;
    f->durable_calls = f->vote_calls = f->failed = 0;
    f->journal = NULL;
    rc = hf_journal_open(f->env, &f->config, &f->events, f->stats, &f->state, &f->journal, f->why, sizeof f->why);
    if (rc == HF_OK)
        f->durable = f->state.next_index - 1;
    return rc;
}

void fixture_must_open(struct fixture *f)
{
    int rc = fixture_open(f);

    ck_assert_msg(rc == HF_OK, "open: %s: %s", hf_strerror(rc), f->why);
}

void fixture_close(struct fixture *f)
{
    hf_journal_close(f->journal);
    f->journal = NULL;
}

void fixture_crash(struct fixture *f, enum loss loss)
{
    struct hf_sim_disk *left, *synced = NULL;

    if (f->is_crash_planned && fixture_is_dead(f))
        loss = f->loss;
    f->is_crash_planned = false;
    if (loss == LOSS_RANDOM) {
        uint64_t draw = fixture_draw(f, 6);

        loss = draw == 0 ? LOSS_NOTHING : draw == 1 ? LOSS_ALL : LOSS_EACH;
    }
    if (loss == LOSS_ALL)
        synced = hf_sim_disk_crash(f->disk, NULL);
    if (loss == LOSS_NOTHING)
        hf_sim_node_exit(f->node, &left);
    else
        hf_sim_node_crash(f->node, &left);
    if (f->journal != NULL)
        fixture_close(f);
    hf_sim_node_free(f->node);
    if (synced != NULL)
        hf_sim_disk_free(left);
    start_node(f, synced != NULL ? synced : left);
}

void fixture_crash_at(struct fixture *f, int ops, uint64_t n, enum loss loss)
{
    f->is_crash_planned = true;
    f->loss = loss;
    hf_sim_disk_fail(f->disk, ops, n, HF_E_IO, true);
}

bool fixture_is_dead(const struct fixture *f)
{
    return hf_sim_disk_failures(f->disk, NULL) > 0;
}

uint64_t fixture_draw(struct fixture *f, uint64_t bound)
{
    return hf_prng_below(hf_sim_world_prng(f->world), bound);
}

bool fixture_step(struct fixture *f)
{
    return hf_sim_world_step(f->world, hf_sim_world_now_ms(f->world) + 1000000);
}

void fixture_end_turn(struct fixture *f)
{
    ck_assert(!hf_sim_world_step(f->world, hf_sim_world_now_ms(f->world)));
}

void fixture_set_job_ms(struct fixture *f, uint64_t ms)
{
    hf_sim_world_rules(f->world)->job_min_us = hf_sim_world_rules(f->world)->job_max_us = ms * 1000;
}

struct search {
    const char *path;
    uint64_t size;
};

static void compare_path(void *data, const char *path, uint64_t size)
{
    struct search *s = data;

    if (strcmp(path, s->path) == 0)
        s->size = size;
}

uint64_t fixture_file_size(struct fixture *f, const char *path)
{
    struct search s = {path, NO_FILE};

    hf_sim_disk_each(f->disk, compare_path, &s);
    return s.size;
}

struct hf_buf fixture_file(struct fixture *f, const char *path)
{
    uint64_t size = fixture_file_size(f, path);
    struct hf_buf bytes = {0};

    ck_assert_msg(size != NO_FILE, "%s is missing", path);
    hf_buf_reserve(&bytes, (size_t)size + 1);
    bytes.len = hf_sim_disk_look(f->disk, path, 0, bytes.data, (size_t)size);
    ck_assert_uint_eq(bytes.len, size);
    return bytes;
}

static void fill(uint8_t *data, uint64_t index, uint64_t term, uint32_t len)
{
    struct hf_prng p;

    hf_prng_seed(&p, index * 1000003 + term * 7919 + len);
    for (uint32_t i = 0; i < len; i++)
        data[i] = (uint8_t)hf_prng_next(&p);
}

struct hf_log_entry *fixture_entry(uint64_t index, uint64_t term, uint32_t len)
{
    struct hf_log_entry *e = hf_log_entry_new((enum hf_entry_type)(1 + index % 3), index, term, len);

    fill(e->data, index, term, len);
    return e;
}

bool fixture_entry_is_genuine(const struct hf_log_entry *e)
{
    uint8_t *data = hf_malloc(e->len + 1);
    bool ok;

    fill(data, e->index, e->term, e->len);
    ok = (uint64_t)e->type == 1 + e->index % 3 && memcmp(data, e->data, e->len) == 0;
    hf_free(data);
    return ok;
}

void fixture_append(struct fixture *f, uint64_t term, uint64_t n, uint32_t len)
{
    for (uint64_t i = 0; i < n; i++) {
        struct hf_log_entry *e = fixture_entry(hf_journal_next_index(f->journal), term, len);

        hf_journal_append(f->journal, &e, 1);
        hf_log_entry_unref(e);
    }
}

void fixture_run_ms(struct fixture *f, uint64_t ms)
{
    hf_sim_world_run_until(f->world, hf_sim_world_now_ms(f->world) + ms);
}

/* For a minute at most. */
static bool run_until(struct fixture *f, bool (*is_done)(void *data), void *data)
{
    uint64_t end = hf_sim_world_now_ms(f->world) + 60000;

    while (!is_done(data))
        if (!hf_sim_world_step(f->world, end))
            return is_done(data);
    return true;
}

struct wait {
    struct fixture *f;
    uint64_t index;
};

static bool is_durable(void *data)
{
    const struct wait *w = data;

    return w->f->durable >= w->index || w->f->failed != 0;
}

void fixture_wait_durable(struct fixture *f, uint64_t index)
{
    struct wait w = {f, index};

    ck_assert(run_until(f, is_durable, &w));
    ck_assert_int_eq(f->failed, 0);
}

static int check_next(void *data, struct hf_log_entry *e)
{
    uint64_t *next = data;

    ck_assert_uint_eq(e->index, *next);
    ck_assert(fixture_entry_is_genuine(e));
    (*next)++;
    return 0;
}

void fixture_check_scan(struct fixture *f, uint64_t first, uint64_t next)
{
    uint64_t at = first;

    ck_assert_int_eq(hf_journal_scan(f->journal, first, HF_JOURNAL_WHOLE, check_next, &at), 0);
    ck_assert_uint_eq(at, next);
}

struct read_state {
    int rc;
    bool done;
    uint64_t first, n;
};

static void on_read(struct hf_journal_read *req, int rc, struct hf_log_entry **entries, size_t n)
{
    struct read_state *s = req->data;

    s->rc = rc;
    s->done = true;
    s->n = n;
    for (size_t i = 0; i < n; i++) {
        ck_assert_uint_eq(entries[i]->index, s->first + i);
        ck_assert(fixture_entry_is_genuine(entries[i]));
        hf_log_entry_unref(entries[i]);
    }
}

static bool read_is_done(void *data)
{
    return ((struct read_state *)data)->done;
}

int fixture_read(struct fixture *f, uint64_t first, size_t n_max, size_t bytes_max, uint64_t *n)
{
    struct read_state s = {.first = first};
    struct hf_journal_read req = {.data = &s, .cb = on_read, .first = first, .n_max = n_max, .bytes_max = bytes_max};

    hf_journal_read(f->journal, &req);
    ck_assert(!s.done); /* never from inside the call */
    ck_assert(run_until(f, read_is_done, &s));
    *n = s.n;
    return s.rc;
}
