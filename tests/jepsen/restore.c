/* restore.c: --restore. A thread makes restore points while the clients work and the faults occur. After the run, one
 * of them is restored into a second cluster, which has one node for each shard, at the addresses of the first.
 *
 * The thread sends HF.ARCHIVE SYNC about twice a second, or runs `holdfast backup` every two seconds. With --shards,
 * only seeds that are divisible by 3 may choose a point before the first split. After the restore, the workloads
 * read all their data, continue for two seconds without faults, and read it again. `copy` continues from the
 * restored offsets, across the gap in each partition. */
#include "jepsen/shards.h"

#include "base/mem.h"

#include <inttypes.h>
#include <limits.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>

#define ARCHIVE_PAUSE_MS 400  /* between two points */
#define BACKUP_PAUSE_MS  2000 /* likewise */
#define RETRY_MS         100
#define SYNC_MS          5000
#define TOOL_MS          180000 /* for hangs, not for slow machines */
#define LOG_NAME         "restore.log"

struct point {
    int64_t from, until; /* its instant is between these; `until` is 0 while it is unknown */
    int64_t name;        /* the time for --at, or the number of the backup */
    unsigned n_shards;   /* 0 = unknown */
};

struct hj_points {
    struct hj_cluster *cluster;
    struct hf_prng rng;
    char *store; /* the directory of the archive, or of the backups */
    pthread_t thread;
    atomic_bool is_over, is_last; /* is_last: the thread ends as soon as a point can be restored */
    struct point *at;
    unsigned n;
};

static bool is_archive(const struct hj_points *p)
{
    return p->cluster->o->restore == HJ_RESTORE_ARCHIVE;
}

/* Returns true if the tool has succeeded. */
static bool run_tool(struct hj_points *p, const char *const *argv)
{
    int64_t until = hj_now() + TOOL_MS * HJ_MS;
    struct hj_tool tool = {.pid = hj_tool_spawn(p->cluster, LOG_NAME, argv)};

    return hj_tool_await(&tool, until, &p->is_over);
}

/* ---- making points ---- */

static bool ask(const struct hj_points *p, const struct hj_node *node, const char *command)
{
    char *answer = hj_ask_node(node, p->cluster->o->password, SYNC_MS, command);
    bool ok = answer != NULL;

    hf_free(answer);
    return ok;
}

static bool enable_archive(const struct hj_points *p)
{
    char *command = hf_asprintf("CONFIG SET archive %s", p->store);
    int64_t until = hj_now() + (int64_t)(p->cluster->o->recover_s * 1e9);
    bool ok;

    do {
        const struct hj_node *leader = hj_cluster_leader(p->cluster);

        ok = leader && ask(p, leader, "CONFIG SET archive-interval 1000") && ask(p, leader, command);
    } while (!ok && hj_now() < until && hj_sleep_until(hj_now() + RETRY_MS * HJ_MS));
    hf_free(command);
    return ok;
}

/* The archive chooses by the leader's clock, which may have been read before a request arrived. Only the next
 * HF.ARCHIVE SYNC therefore proves that later requests are not restored. */
static bool sync_archive(struct hj_points *p, const struct hj_node *node, struct point *point)
{
    struct timespec now;

    if (!ask(p, node, "HF.ARCHIVE SYNC"))
        return false;
    clock_gettime(CLOCK_REALTIME, &now);
    point->name = (int64_t)now.tv_sec * 1000 + now.tv_nsec / HJ_MS + 1;
    if (p->n != 0)
        p->at[p->n - 1].until = hj_now();
    return true;
}

static void path_of(const struct hj_points *p, const struct point *point, char path[PATH_MAX])
{
    if (is_archive(p))
        snprintf(path, PATH_MAX, "%s", p->store);
    else
        snprintf(path, PATH_MAX, "%s/%" PRId64, p->store, point->name);
}

static bool make_backup(struct hj_points *p, const struct hj_node *node, struct point *point)
{
    char path[PATH_MAX], server[96];
    const char *argv[] = {p->cluster->o->tool, "backup", "--out", path, "--server", server, "--quiet", NULL};

    point->name = p->n + 1;
    path_of(p, point, path);
    hj_remove_tree(path);
    snprintf(server, sizeof server, "%s:%d", node->host, node->port);
    if (!run_tool(p, argv))
        return false;
    point->until = hj_now();
    return true;
}

static bool make_point(struct hj_points *p)
{
    const struct hj_cluster *c = p->cluster;
    const struct hj_node *node = &c->nodes[hf_prng_below(&p->rng, c->n)];
    struct point point = {.n_shards = hj_count_shards(c, node)};

    point.from = hj_now();
    if (point.n_shards == 0 || !(is_archive(p) ? sync_archive(p, node, &point) : make_backup(p, node, &point)))
        return false;
    if (point.n_shards != c->splits_max + 1) /* the node lags, or a split may have finished meanwhile */
        point.n_shards = 0;
    p->at = hf_realloc(p->at, (p->n + 1) * sizeof *p->at);
    p->at[p->n++] = point;
    return true;
}

/* One seed in three also accepts a point before the first split. */
static bool is_wanted(const struct hj_points *p, const struct point *point)
{
    const struct hj_options *o = p->cluster->o;

    return point->until != 0 && point->n_shards >= (o->shards && o->seed % 3 != 0 ? 2 : 1);
}

static unsigned count_wanted(const struct hj_points *p)
{
    unsigned n = 0;

    for (unsigned i = 0; i < p->n; i++)
        n += is_wanted(p, &p->at[i]);
    return n;
}

static void *make_points(void *arg)
{
    struct hj_points *p = arg;
    int64_t pause_ms = is_archive(p) ? ARCHIVE_PAUSE_MS : BACKUP_PAUSE_MS, due = hj_now() + 1000 * HJ_MS;

    while (!p->is_over && !(p->is_last && count_wanted(p) != 0) && hj_sleep_until(hj_now() + RETRY_MS * HJ_MS))
        if (hj_now() >= due && make_point(p))
            due = hj_now() + pause_ms * HJ_MS;
    p->is_over = true;
    return NULL;
}

struct hj_points *hj_points_open(struct hj_cluster *c)
{
    struct hj_points *p = hf_calloc(1, sizeof *p);
    char *log = hf_asprintf("%s/" LOG_NAME, c->dir);

    p->cluster = c;
    p->store = hf_asprintf("%s/%s", c->dir, is_archive(p) ? "archive" : "backups");
    hf_prng_seed(&p->rng, c->o->seed + 2);
    hj_remove_tree(log);
    hf_free(log);
    hj_remove_tree(p->store);
    if (mkdir(p->store, 0755) == 0 && (!is_archive(p) || enable_archive(p)) &&
        pthread_create(&p->thread, NULL, make_points, p) == 0)
        return p;
    fprintf(stderr, "holdfast-jepsen: cannot use %s for restore points\n", p->store);
    p->thread = 0;
    hj_points_close(p);
    return NULL;
}

static void stop(struct hj_points *p)
{
    p->is_over = true;
    if (p->thread)
        pthread_join(p->thread, NULL);
    p->thread = 0;
}

void hj_points_finish(struct hj_points *p)
{
    int64_t until = hj_now() + TOOL_MS * HJ_MS;

    p->is_last = true;
    while (!p->is_over && hj_now() < until && hj_sleep_until(hj_now() + 20 * HJ_MS))
        hj_cluster_watch(p->cluster);
    stop(p);
}

void hj_points_close(struct hj_points *p)
{
    if (!p)
        return;
    stop(p);
    if (!p->cluster->o->keep)
        hj_remove_tree(p->store);
    hf_free(p->store);
    hf_free(p->at);
    hf_free(p);
}

/* ---- restoring ---- */

static bool restore_shard(struct hj_points *p, const struct point *point, const struct hj_cluster *to, unsigned shard)
{
    const struct hj_node *node = &to->nodes[shard];
    char path[PATH_MAX], address[96], first[96], at[24], only[16];
    const char *argv[24] = {to->o->tool, "restore", path, "--dir", node->dir, "--peer-address", address, "--quiet"};
    unsigned n = 8;

    path_of(p, point, path);
    snprintf(address, sizeof address, "%s:%d", node->host, node->peer_port);
    snprintf(first, sizeof first, "%s:%d", to->nodes[0].host, to->nodes[0].peer_port);
    snprintf(at, sizeof at, "%" PRId64, point->name);
    snprintf(only, sizeof only, "%u", shard);
    if (is_archive(p)) {
        argv[n++] = "--at";
        argv[n++] = at;
    }
    if (point->n_shards > 1) {
        argv[n++] = "--only";
        argv[n++] = only;
        argv[n++] = "--restore-id";
        argv[n++] = "0123456789abcdef";
    }
    if (shard != 0) {
        argv[n++] = "--name";
        argv[n++] = node->name;
        argv[n++] = "--join";
        argv[n] = first;
    }
    return run_tool(p, argv);
}

static const struct point *choose_point(struct hj_points *p)
{
    unsigned n = count_wanted(p), skipped = n != 0 ? (unsigned)hf_prng_below(&p->rng, n) : 0;

    for (const struct point *point = p->at; n != 0 && point < p->at + p->n; point++)
        if (is_wanted(p, point) && skipped-- == 0)
            return point;
    return NULL;
}

bool hj_points_restore(struct hj_points *p, const struct hj_options *o, struct hj_cluster *to, struct hj_restored *out)
{
    struct hj_cluster *c = p->cluster;
    const struct point *point = choose_point(p);
    bool ok;

    if (point == NULL) {
        hf_buf_printf(&c->troubles, "no restore point was made within %d s after the last fault\n", TOOL_MS / 1000);
        return false;
    }
    *out = (struct hj_restored){point->from, point->until, p->n};
    p->is_over = false;
    ok = hj_cluster_replace(c, to, o, point->n_shards);
    for (unsigned shard = 0; ok && shard < point->n_shards; shard++)
        ok = restore_shard(p, point, to, shard);
    for (unsigned shard = 0; ok && shard < point->n_shards; shard++)
        ok = hj_node_start(to, &to->nodes[shard]);
    if (!ok) {
        hf_buf_printf(&c->troubles, "the point at %.3f s cannot be restored\n", (double)point->from / 1e9);
        hj_tool_quote(c, LOG_NAME);
    }
    return ok;
}
