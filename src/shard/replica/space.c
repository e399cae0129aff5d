/* space.c: the response to a disk that fills up. space.h describes the levels and the reserve. Free space is sampled
 * every HF_SPACE_CHECK_MS and reported to the other members through consensus. The reports of the members that the
 * cluster needs determine whether the dispatcher refuses writes that grow the state.
 *
 * The thresholds derive from min-free-disk (M): warning below 2 M, low below M, and critical below the size of the
 * reserve. Free pages inside the database count as well, because its file does not shrink at once; otherwise deletes,
 * the only writes still allowed, might never restore service. The journal and the WAL need real space, however, so
 * below M / 2 of that, free pages do not count.
 *
 * Between low and critical, only deletes, entries already in flight and the database's commit use space. So a sample
 * every 100 ms detects the critical level in time, unless a large commit or another program fills the disk first. The
 * commit is then retried every second (apply/commit.c). If the journal cannot be written either, the node deletes the
 * reserve for its next start and stops (R15). */
#include "replica/space.h"

#include "apply/limit.h"
#include "apply/rewrite.h"
#include "base/assert.h"
#include "base/diskwait.h"
#include "base/log.h"
#include "base/mem.h"
#include "records/owner.h"
#include "store/store.h"

#include <inttypes.h>
#include <stdio.h>

#define HF_SPACE_CHECK_MS 100u
#define MIB               (UINT64_C(1) << 20)
/* Of the margin above the reserve for keys at which topics and tables resume. */
#define RESUME_BYTES_MAX (16 * MIB)
/* A disk is roomy if this much is free above all thresholds. It is sampled only every QUIET_CHECK_MS while the log does
 * not grow. */
#define ROOMY_BYTES    (1024 * MIB)
#define QUIET_CHECK_MS 1000u
/* On a roomy disk, a node whose database and journal together are smaller than this has a reserve of only this size. */
#define SMALL_BYTES (16 * MIB)
/* The part of min-free-disk that is negligible. It is less than the tenth by which a level is left. */
#define SLACK_SHARE 32u
#define GAP_MS      1000u

/* The last sample of one directory's disk; owned by the executor's thread while it runs. */
struct sample {
    char *dir, *ballast_path;
    bool has_warned;
    uint64_t free_bytes;
    uint64_t ballast_bytes; /* size of the reserve file; 0 = none */
    bool is_released, is_made;
    int rc;
    int ballast_rc;
};

struct hf_space {
    struct hf_env *env;
    struct hf_consensus *consensus;
    struct hf_dispatcher *dispatcher;
    struct hf_quota *quota;
    struct hf_state *state;
    void (*on_excused)(void *data);
    void *data;
    bool is_excused;
    uint64_t gap_ms; /* when the listeners were last told of a gap */
    uint64_t free_bytes_min;
    uint64_t keys_bytes;             /* disk-reserve-for-keys */
    bool stops_topics, stops_tables; /* because of it */
    struct hf_timer timer;
    struct hf_executor *executor;
    struct hf_job job;
    uint64_t job_bytes_min, job_roomy_bytes;
    bool is_job_small;                  /* the node is smaller than SMALL_BYTES */
    uint64_t sampled_ms, sampled_index; /* time and end of the log at the last sample; sampled_ms 0 = sample again */
    struct sample samples[2];           /* the data directory, and topics-dir if it is separate */
    uint32_t n_samples;
    bool is_sampling, is_closing;
    enum hf_space_level level;
    unsigned step; /* see HF_QUOTA_STEPS */
    uint64_t free_bytes, topics_free_bytes;
    uint64_t low_on; /* the member whose low disk causes writes to be refused; 0 = none */
    char problem[HF_SPACE_PROBLEM_BYTES];
    struct hf_gauge *free_gauge, *level_gauge, *reserve_gauge, *reusable_gauge;
    struct hf_gauge *unwritten_gauge, *topics_free_gauge, *database_gauge, *journal_gauge, *excused_gauge;
};

static uint64_t ballast_size(uint64_t free_bytes_min)
{
    return free_bytes_min / 4 < HF_SPACE_BALLAST_BYTES_MAX ? free_bytes_min / 4 : HF_SPACE_BALLAST_BYTES_MAX;
}

/* ---- the reserve: blocking ----------------------------------------------------------------------------- */

/* The blocks of a deleted file can be reused only after the deletion is durable. */
static int release_ballast(struct hf_fs *fs, const char *dir, const char *path)
{
    int rc = fs->unlink(fs, path);

    return rc == 0 ? fs->sync_dir(fs, dir) : rc;
}

/* Returns 0 if the file does not exist. */
static uint64_t size_of(struct hf_fs *fs, const char *path)
{
    struct hf_file *f;
    uint64_t size = 0;

    if (fs->open(fs, path, HF_FS_READ, &f) != 0)
        return 0;
    if (fs->size(fs, f, &size) != 0)
        size = 0;
    fs->close(fs, f);
    return size;
}

static int make_ballast(struct hf_fs *fs, const char *dir, const char *path, uint64_t bytes)
{
    struct hf_file *f;
    int rc = fs->open(fs, path, HF_FS_WRITE | HF_FS_CREATE, &f);

    if (rc != 0)
        return rc;
    rc = fs->allocate(fs, f, bytes);
    if (rc == 0)
        rc = fs->sync(fs, f);
    fs->close(fs, f);
    if (rc == 0)
        rc = fs->sync_dir(fs, dir);
    else if (release_ballast(fs, dir, path) != 0) /* a partial reserve only wastes space */
        rc = HF_E_IO;
    return rc;
}

static void take_sample(const struct hf_space *space, struct sample *l)
{
    struct hf_fs *fs = space->env->fs;
    uint64_t free_bytes_min = space->job_bytes_min, full = ballast_size(free_bytes_min), wanted = full;

    l->is_released = l->is_made = false;
    l->ballast_rc = 0;
    l->ballast_bytes = size_of(fs, l->ballast_path);
    l->rc = fs->free_bytes(fs, l->dir, &l->free_bytes);
    if (l->rc != 0)
        return;
    if (space->is_job_small && l->free_bytes >= space->job_roomy_bytes && full > SMALL_BYTES)
        wanted = SMALL_BYTES;
    /* The reserve is too large if min-free-disk was lowered, possibly in order to free this space. */
    if (l->ballast_bytes > full || (l->ballast_bytes > 0 && l->free_bytes < full)) {
        l->ballast_rc = release_ballast(fs, l->dir, l->ballast_path);
        l->is_released = l->ballast_rc == 0;
    } else if (l->ballast_bytes < wanted && l->free_bytes >= free_bytes_min + free_bytes_min / 10 + wanted) {
        l->ballast_rc = make_ballast(fs, l->dir, l->ballast_path, wanted);
        l->is_made = l->ballast_rc == 0;
    }
    if (l->is_released || l->is_made) {
        l->ballast_bytes = l->is_made ? wanted : 0;
        l->rc = fs->free_bytes(fs, l->dir, &l->free_bytes);
    }
}

static void run_sample(struct hf_job *job)
{
    struct hf_space *space = job->data;

    for (uint32_t i = 0; i < space->n_samples; i++)
        take_sample(space, &space->samples[i]);
}

uint64_t hf_space_make_room(struct hf_env *env, const struct hf_space_config *config)
{
    struct hf_fs *fs = env->fs;
    uint64_t free_bytes = 0;
    char *path;

    path = hf_asprintf("%s/ballast", config->dir);
    if (config->free_bytes_min == 0) {
        (void)release_ballast(fs, config->dir, path); /* left by an earlier run */
    } else if (fs->free_bytes(fs, config->dir, &free_bytes) == 0 && free_bytes < ballast_size(config->free_bytes_min) &&
               release_ballast(fs, config->dir, path) == 0)
        HF_LOG_WARN("node", "the disk is nearly full, so the reserve was released at startup",
                    "free=%" PRIu64 " reserve=%s", free_bytes, path);
    hf_free(path);
    return free_bytes;
}

void hf_space_give_up(struct hf_space *space)
{
    if (!space || space->free_bytes_min == 0)
        return;
    hf_diskwait_begin("the node has failed and is about to exit");
    if (release_ballast(space->env->fs, space->samples[0].dir, space->samples[0].ballast_path) == 0)
        HF_LOG_WARN("node", "the reserve was released for the next start", "reserve=%s",
                    space->samples[0].ballast_path);
    hf_diskwait_end();
}

/* ---- levels -------------------------------------------------------------------------------------------- */

/* R15: writes that grow the state are refused while the disk of a needed member is low, so that it does not stop. */
static void update_refusals(struct hf_space *space)
{
    const struct hf_consensus *c = space->consensus;
    uint64_t low_on = hf_consensus_find_disk(c, HF_DISK_LOW);
    struct hf_quota_disks disks = {.low = low_on,
                                   .critical = hf_consensus_find_disk(c, HF_DISK_CRITICAL),
                                   .topics = hf_consensus_find_disk(c, HF_DISK_STOPS_TOPICS),
                                   .tables = hf_consensus_find_disk(c, HF_DISK_STOPS_TABLES),
                                   .free_bytes_min = space->free_bytes_min,
                                   .keys_bytes = space->keys_bytes};

    disks.step = hf_consensus_disk_step(c, &disks.fullest);
    hf_quota_set_disks(space->quota, disks);
    if (low_on == space->low_on)
        return;
    space->low_on = low_on;
    hf_dispatcher_set_full_node(space->dispatcher, low_on);
    if (low_on == 0) {
        HF_LOG_INFO("node", "writes that grow the state are accepted again", "free=%" PRIu64, space->free_bytes);
        return;
    }
    HF_LOG_ERROR("node", "disk space is low, refusing writes that grow the state",
                 "member=%" PRIu64 " free_here=%" PRIu64 " threshold=%" PRIu64, low_on, space->free_bytes,
                 space->free_bytes_min);
}

static uint64_t threshold_of(const struct hf_space *space, enum hf_space_level level)
{
    switch (level) {
    case HF_SPACE_ENOUGH:
        return UINT64_MAX;
    case HF_SPACE_WARNING:
        return 2 * space->free_bytes_min;
    case HF_SPACE_LOW:
        return space->free_bytes_min;
    case HF_SPACE_CRITICAL:
        return ballast_size(space->free_bytes_min);
    }
    HF_ASSERT(false);
    return 0;
}

/* The space that is available to writes in the data directory. */
static uint64_t usable_data_bytes(const struct hf_space *space)
{
    uint64_t floor = space->free_bytes_min / 2, reusable = (uint64_t)hf_gauge_get(space->reusable_gauge);

    if (space->level >= HF_SPACE_LOW)
        floor += space->free_bytes_min / 10;
    return space->free_bytes < floor ? space->free_bytes : space->free_bytes + reusable;
}

static bool is_topics_dir_fuller(const struct hf_space *space)
{
    return space->n_samples > 1 && space->topics_free_bytes < usable_data_bytes(space);
}

static uint64_t usable_bytes(const struct hf_space *space)
{
    return is_topics_dir_fuller(space) ? space->topics_free_bytes : usable_data_bytes(space);
}

static enum hf_space_level level_for(const struct hf_space *space, uint64_t free_bytes)
{
    enum hf_space_level level;

    for (level = HF_SPACE_CRITICAL; level > HF_SPACE_ENOUGH; level--) {
        uint64_t threshold = threshold_of(space, level);

        /* A level is left only at a tenth above its threshold, so that it does not flap. */
        if (free_bytes < (space->level >= level ? threshold + threshold / 10 : threshold))
            break;
    }
    return level;
}

static void describe(struct hf_space *space)
{
    bool is_topics = is_topics_dir_fuller(space);
    const char *where = is_topics ? " in topics-dir" : "";

    switch (space->level) {
    case HF_SPACE_ENOUGH:
        space->problem[0] = 0;
        return;
    case HF_SPACE_WARNING:
        snprintf(space->problem, sizeof space->problem,
                 "disk space is getting low%s: %" PRIu64 " MiB are free, and writes are refused below %" PRIu64 " MiB",
                 where, usable_bytes(space) / MIB, space->free_bytes_min / MIB);
        return;
    case HF_SPACE_LOW:
    case HF_SPACE_CRITICAL:
        snprintf(space->problem, sizeof space->problem,
                 "disk space is low%s: %" PRIu64 " MiB are free, less than min-free-disk (%" PRIu64 " MiB): %s", where,
                 (is_topics ? space->topics_free_bytes : space->free_bytes) / MIB, space->free_bytes_min / MIB,
                 space->is_excused ? "this node has stopped following until it has room"
                                   : "writes that grow the state are refused");
        return;
    }
}

/* R933: nothing may wait for the state of an excused node. Its reads go to the leader, and a gap closes its listeners,
 * including those that have arrived since the last one. */
static void update_excuse(struct hf_space *space)
{
    uint64_t now_ms = space->env->boot_ms(space->env);

    if (space->is_excused != hf_consensus_is_excused(space->consensus)) {
        space->is_excused = !space->is_excused;
        if (space->is_excused)
            HF_LOG_ERROR("node", "disk space is low, so this node stops following until it has room",
                         "free=%" PRIu64 " threshold=%" PRIu64, space->free_bytes, space->free_bytes_min);
        else
            HF_LOG_INFO("node", "this node follows again", "free=%" PRIu64, space->free_bytes);
        hf_gauge_set(space->excused_gauge, space->is_excused);
        describe(space);
        space->on_excused(space->data);
    }
    if (space->is_excused && now_ms - space->gap_ms >= GAP_MS &&
        hf_state_applied_index(space->state) >= hf_state_queued_index(space->state)) {
        space->gap_ms = now_ms;
        hf_dispatcher_on_gap(space->dispatcher);
    }
}

static void update_cluster(struct hf_space *space)
{
    hf_consensus_review_disks(space->consensus);
    update_excuse(space);
    update_refusals(space);
}

/* Unlike the size of the files, this is the same on all nodes that have applied the same entries. */
static uint64_t data_bytes(const struct hf_space *space)
{
    return hf_state_size(space->state).bytes + hf_quota_tables_bytes(space->quota) +
           hf_quota_tenants_bytes(space->quota) + hf_quota_topics_bytes(space->quota);
}

static void update_level(struct hf_space *space)
{
    enum hf_space_level level = level_for(space, usable_bytes(space));
    const struct sample *l = &space->samples[is_topics_dir_fuller(space)];

    if (level > space->level && level == HF_SPACE_WARNING)
        HF_LOG_WARN("node", "disk space is getting low", "free=%" PRIu64 " refusing_below=%" PRIu64 " dir=%s",
                    l->free_bytes, space->free_bytes_min, l->dir);
    if (level == HF_SPACE_ENOUGH && space->level != HF_SPACE_ENOUGH)
        HF_LOG_INFO("node", "there is enough disk space again", "free=%" PRIu64 " dir=%s", l->free_bytes, l->dir);
    space->level = level;
    hf_journal_note_space(hf_consensus_journal(space->consensus), level != HF_SPACE_ENOUGH);
    describe(space);
    hf_gauge_set(space->level_gauge, level);
}

static bool is_in_keys_reserve(const struct hf_space *space, uint64_t free_bytes, bool was_in)
{
    uint64_t margin = space->keys_bytes / 10 < RESUME_BYTES_MAX ? space->keys_bytes / 10 : RESUME_BYTES_MAX;

    return space->keys_bytes != 0 && free_bytes < space->free_bytes_min + space->keys_bytes + (was_in ? margin : 0);
}

/* The free pages of the database can hold keys but not the journal, so they count for at most half of the reserve. */
static uint64_t usable_topic_bytes(const struct hf_space *space)
{
    uint64_t reusable = usable_data_bytes(space) - space->free_bytes, half = space->keys_bytes / 2;
    uint64_t bytes = space->free_bytes + (reusable < half ? reusable : half);

    return space->n_samples > 1 && space->topics_free_bytes < bytes ? space->topics_free_bytes : bytes;
}

static void update_keys_reserve(struct hf_space *space)
{
    uint64_t for_topics = usable_topic_bytes(space);
    bool stops_topics = is_in_keys_reserve(space, for_topics, space->stops_topics);

    if (stops_topics && !space->stops_topics)
        HF_LOG_WARN("node", "the remaining disk space is reserved for keys", "free=%" PRIu64 " reserve=%" PRIu64,
                    for_topics, space->keys_bytes);
    space->stops_topics = stops_topics;
    space->stops_tables = is_in_keys_reserve(space, usable_data_bytes(space), space->stops_tables);
}

/* A step is left only at a quarter of its height above its threshold, so that it does not flap. */
static void update_step(struct hf_space *space)
{
    uint64_t height = space->free_bytes_min / HF_QUOTA_STEPS_ABOVE, free_bytes = usable_bytes(space);
    unsigned step = 0;

    while (step < HF_QUOTA_STEPS &&
           free_bytes < 2 * space->free_bytes_min - step * height + (step < space->step ? height / 4 : 0))
        step++;
    space->step = step;
}

static uint8_t disk_flags(const struct hf_space *space)
{
    return (uint8_t)((space->level >= HF_SPACE_LOW ? HF_DISK_LOW : 0) |
                     (space->level == HF_SPACE_CRITICAL ? HF_DISK_CRITICAL : 0) |
                     (space->stops_topics ? HF_DISK_STOPS_TOPICS : 0) |
                     (space->stops_tables ? HF_DISK_STOPS_TABLES : 0) | space->step * HF_DISK_STEP);
}

static void log_ballast(const struct hf_space *space, struct sample *l)
{
    if (l->is_released && l->free_bytes < 2 * space->free_bytes_min)
        HF_LOG_WARN("node", "disk space is critical, so the reserve was released", "free=%" PRIu64 " reserve=%s",
                    l->free_bytes, l->ballast_path);
    if (l->is_made)
        HF_LOG_INFO("node", "disk space reserve created", "bytes=%" PRIu64 " reserve=%s", l->ballast_bytes,
                    l->ballast_path);
    if (l->ballast_rc != 0 && !l->has_warned)
        HF_LOG_WARN("node", "cannot change the disk space reserve", "reserve=%s error=\"%s\"", l->ballast_path,
                    hf_strerror(l->ballast_rc));
    l->has_warned = l->ballast_rc != 0;
}

static uint64_t less(uint64_t bytes, uint64_t used)
{
    return bytes > used ? bytes - used : 0;
}

static void on_sampled(struct hf_job *job)
{
    struct hf_space *space = job->data;
    const struct sample *data = &space->samples[0], *topics = &space->samples[space->n_samples - 1];
    uint64_t unwritten = (uint64_t)hf_gauge_get(space->unwritten_gauge);

    space->is_sampling = false;
    if (space->is_closing)
        return;
    for (uint32_t i = 0; i < space->n_samples; i++)
        log_ballast(space, &space->samples[i]);
    hf_gauge_set(space->reserve_gauge, (int64_t)data->ballast_bytes);
    if (topics->rc == 0) {
        space->topics_free_bytes = less(topics->free_bytes, unwritten);
        hf_gauge_set(space->topics_free_gauge, (int64_t)space->topics_free_bytes);
    }
    if (data->rc == 0) {
        space->free_bytes = data == topics ? space->topics_free_bytes : data->free_bytes;
        hf_gauge_set(space->free_gauge, (int64_t)space->free_bytes);
        update_level(space);
        update_keys_reserve(space);
        update_step(space);
        hf_consensus_set_disk(space->consensus, disk_flags(space), data_bytes(space),
                              space->free_bytes_min / SLACK_SHARE);
    }
    update_cluster(space);
}

static uint64_t roomy_bytes(const struct hf_space *space)
{
    return 2 * space->free_bytes_min + space->keys_bytes + ROOMY_BYTES;
}

static bool is_quiet(const struct hf_space *space, uint64_t now_ms)
{
    return space->sampled_ms != 0 && now_ms - space->sampled_ms < QUIET_CHECK_MS &&
           space->sampled_index == hf_consensus_last_index(space->consensus) &&
           space->free_bytes >= roomy_bytes(space) && space->topics_free_bytes >= roomy_bytes(space);
}

static void on_timer(struct hf_timer *timer)
{
    struct hf_space *space = timer->data;
    uint64_t now_ms = space->env->boot_ms(space->env);

    if (is_quiet(space, now_ms)) {
        update_cluster(space);
    } else if (!space->is_sampling) {
        space->is_sampling = true;
        space->sampled_ms = now_ms;
        space->sampled_index = hf_consensus_last_index(space->consensus);
        space->job_bytes_min = space->free_bytes_min;
        space->job_roomy_bytes = roomy_bytes(space);
        space->is_job_small =
            (uint64_t)(hf_gauge_get(space->database_gauge) + hf_gauge_get(space->journal_gauge)) < SMALL_BYTES;
        space->env->executor_submit(space->env, space->executor, &space->job);
    }
    space->env->timer_start(space->env, timer, HF_SPACE_CHECK_MS);
}

/* ---- life ---------------------------------------------------------------------------------------------- */

static void add_directory(struct hf_space *space, const char *dir)
{
    space->samples[space->n_samples++] =
        (struct sample){.dir = hf_strdup(dir), .ballast_path = hf_asprintf("%s/ballast", dir)};
}

int hf_space_open(struct hf_env *env, const struct hf_space_config *config, struct hf_consensus *consensus,
                  struct hf_dispatcher *dispatcher, struct hf_quota *quota, struct hf_stats *stats,
                  struct hf_space **out)
{
    struct hf_space *space = hf_calloc(1, sizeof *space);
    int rc;

    space->env = env;
    space->free_bytes_min = config->free_bytes_min;
    space->topics_free_bytes = UINT64_MAX;
    add_directory(space, config->dir);
    if (config->topics_dir)
        add_directory(space, config->topics_dir);
    space->consensus = consensus;
    space->dispatcher = dispatcher;
    space->quota = quota;
    space->state = config->state;
    space->on_excused = config->on_excused;
    space->data = config->data;
    space->excused_gauge = hf_stats_gauge(stats, "disk_stopped_following", NULL,
                                          "1 while this node has stopped following because its disk space is low");
    space->free_gauge = hf_stats_gauge(stats, "disk_free_bytes", NULL, "Free bytes on the data directory's disk");
    space->level_gauge =
        hf_stats_gauge(stats, "disk_space_level", NULL,
                       "0 enough, 1 warning, 2 low (below min-free-disk), 3 critical (the reserve is released)");
    space->reserve_gauge = hf_stats_gauge(stats, "disk_reserve_bytes", NULL,
                                          "Size of the disk space reserve in bytes; 0 after it was released");
    space->reusable_gauge = hf_stats_gauge(stats, "store_reusable_bytes", NULL, HF_STORE_REUSABLE_HELP);
    space->unwritten_gauge = hf_stats_gauge(stats, "segment_unwritten_bytes", NULL, HF_RECORDS_UNWRITTEN_HELP);
    space->topics_free_gauge =
        hf_stats_gauge(stats, "segment_disk_free_bytes", NULL, "Free bytes on the disk of the segment files");
    space->database_gauge = hf_stats_gauge(stats, "store_database_bytes", NULL, "Size of the state database");
    space->journal_gauge = hf_stats_gauge(stats, "journal_disk_bytes", NULL, "Bytes of the log's files");
    rc = env->executor_open(env, "hf-space", &space->executor);
    if (rc < 0) {
        hf_space_close(space);
        return rc;
    }
    space->job = (struct hf_job){.data = space, .run = run_sample, .done = on_sampled};
    space->timer = (struct hf_timer){.data = space, .cb = on_timer, .is_lax = true};
    if (config->free_bytes_min > 0)
        env->timer_start(env, &space->timer, 0);
    *out = space;
    return 0;
}

void hf_space_close(struct hf_space *space)
{
    if (!space)
        return;
    space->is_closing = true;
    space->env->timer_stop(space->env, &space->timer);
    if (space->executor)
        space->env->executor_close(space->env, space->executor);
    for (uint32_t i = 0; i < space->n_samples; i++) {
        hf_free(space->samples[i].ballast_path);
        hf_free(space->samples[i].dir);
    }
    hf_free(space);
}

void hf_space_set_limits(struct hf_space *space, uint64_t free_bytes_min, uint64_t keys_bytes,
                         struct hf_quota_limits sizes)
{
    if (free_bytes_min < space->free_bytes_min) /* an excused member learns the new threshold only from the log */
        hf_consensus_let_catch_up(space->consensus);
    space->free_bytes_min = free_bytes_min;
    space->keys_bytes = keys_bytes;
    space->sampled_ms = 0;
    hf_quota_set_limits(space->quota, sizes);
    if (!hf_timer_is_active(&space->timer))
        space->env->timer_start(space->env, &space->timer, 0);
}

uint64_t hf_space_min(const struct hf_space *space)
{
    return space ? space->free_bytes_min : 0;
}

const char *hf_space_problem(const struct hf_space *space)
{
    return space ? space->problem : "";
}

/* The database file lacks the changes that are still in memory. */
uint64_t hf_space_copy_bytes(const struct hf_space *space, struct hf_state *state)
{
    uint64_t file_bytes = hf_state_rewrite_status(state).file_bytes, bytes;

    if (!space)
        return 0;
    bytes = hf_state_size(state).bytes + hf_quota_tables_bytes(space->quota) + hf_quota_tenants_bytes(space->quota);
    return (bytes > file_bytes ? bytes : file_bytes) +
           (space->n_samples == 1 ? hf_quota_topics_bytes(space->quota) : 0);
}

/* The copy replaces the present state, so it may borrow from min-free-disk if that restores the margin. A low node is
 * offered a copy only if the majority needs it, or if the data has shrunk. */
bool hf_space_may_borrow(const struct hf_space *space, uint64_t copy_bytes)
{
    return space && space->free_bytes >= copy_bytes + ballast_size(space->free_bytes_min) &&
           (space->level >= HF_SPACE_LOW ||
            space->free_bytes + hf_space_copy_bytes(space, space->state) >= copy_bytes + space->free_bytes_min);
}

bool hf_space_is_excused(const struct hf_space *space)
{
    return space && space->is_excused;
}

uint64_t hf_space_free_bytes(const struct hf_space *space)
{
    return space ? space->free_bytes : 0;
}

bool hf_space_is_low(const struct hf_space *space)
{
    return space && space->level >= HF_SPACE_LOW;
}

bool hf_space_is_short(const struct hf_space *space)
{
    return space && space->level >= HF_SPACE_WARNING;
}
