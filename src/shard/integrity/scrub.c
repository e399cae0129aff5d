/* scrub.c: the schedule of the scrub and its steps. The journal is read by its own thread, a piece at a time, and
 * the blocks of topics by one job for each piece; every other step is one job. A step that reads the database holds it
 * (inspect/scrub.h) at most for its own duration, so an interruption costs one step and not the whole scrub. */
#include "integrity/scrub.h"

#include "base/log.h"
#include "base/mem.h"
#include "base/util.h"
#include "base/worker.h"
#include "inspect/blocks.h"
#include "inspect/scrub.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define TICK_MS        100u
#define AWAY_MS        1000u   /* after the database was given up */
#define START_DELAY_MS 60000u  /* of a scrub that is due when the node starts; up to twice that, to spread the nodes */
#define RETRY_MS       600000u /* after a scrub that did not complete */
#define ATTEMPTS_MAX   10u     /* of one step */
#define PIECE_BYTES    (256u << 10) /* of the journal */
#define PAGE_BLOCKS    1024u        /* listed at one time */
#define BLOCKS_BYTES   (1u << 20)   /* of blocks in one job */
#define RECORD_BYTES   16u          /* i64 completed_ms, u64 verified_index */
#define BUSY_WAL_BYTES (64u << 20)  /* the file is truncated below this soon after heavy writing has ended */
#define PATIENCE_SHARE 24u          /* a scrub waits for that until this fraction of the period has passed */

enum step { STEP_IDLE = 0, STEP_JOURNAL, STEP_PAGES, STEP_STRUCTURE, STEP_ROWS, STEP_BLOCKS, STEP_RECORD };

static const struct {
    const char *name;
    uint32_t from_percent;
} steps[] = {[STEP_IDLE] = {"idle", 0},   [STEP_JOURNAL] = {"journal", 0},
             [STEP_PAGES] = {"pages", 5}, [STEP_STRUCTURE] = {"structure", 25},
             [STEP_ROWS] = {"rows", 70},  [STEP_BLOCKS] = {"blocks", 99},
             [STEP_RECORD] = {"rows", 99}};

struct hf_scrub {
    struct hf_env *env;
    struct hf_scrub_config config;
    struct hf_scrub_events events;
    struct hf_consensus *consensus;
    struct hf_integrity *integrity;
    struct hf_worker worker;
    struct hf_timer timer;
    char *vfs, *record_path;
    bool is_closing;

    int64_t completed_ms;
    uint64_t verified_index; /* of the rows that the last completed scrub read */
    int64_t last_start_ms;   /* of that scrub by boot_ms; negative if it was before the machine started */
    uint64_t not_before_ms;  /* of the next periodic scrub */
    uint64_t away_until_ms;

    uint64_t requested, ended;
    enum hf_scrub_result result;
    char detail[HF_FAULT_TEXT_BYTES];

    /* The scrub in progress. */
    enum step step;
    uint64_t check; /* its number; 0 = it is periodic */
    uint64_t start_ms;
    int64_t start_wall_ms;
    unsigned attempts;
    bool is_reading, is_repeated, was_postponed;
    uint64_t counted_bytes; /* of throttle.read_bytes, in the metric */
    uint32_t percent;
    struct hf_log_check log;
    uint64_t next_piece_ms;
    struct hf_records_hold files; /* while a page of `blocks` is in use */
    uint64_t n_bad_blocks, reported_segment;

    /* These belong to the job while is_reading. */
    struct hf_job job;
    struct hf_throttle throttle;
    char *path;
    uint64_t first_offset, offset, index;
    struct hf_block_list blocks;
    uint32_t n_checked, n_bad; /* of that page; n_bad: in this job */
    uint64_t piece_bytes;
    bool may_postpone, is_postponed;
    int rc;
    char why[HF_FAULT_TEXT_BYTES];

    struct hf_gauge *running_gauge, *percent_gauge, *completed_gauge, *period_gauge;
    struct hf_counter *read_bytes, *results[HF_SCRUB_RESULTS];
};

static uint64_t now_ms(const struct hf_scrub *s)
{
    return s->env->boot_ms(s->env);
}

static bool needs_hold(enum step step)
{
    return step >= STEP_PAGES && step <= STEP_ROWS;
}

/* The WAL keeps all that is written during such a step, and a restart meanwhile must read it. */
static bool keeps_hold(enum step step)
{
    return step == STEP_STRUCTURE || step == STEP_ROWS;
}

/* ---- on the scrub's thread ----------------------------------------------------------------------- */

static bool is_written_heavily(const struct hf_scrub *s)
{
    struct hf_fs *fs = s->env->fs;
    char *path = hf_asprintf("%s-wal", s->path);
    struct hf_file *wal;
    uint64_t bytes = 0;
    int rc = fs->open(fs, path, HF_FS_READ, &wal);

    if (rc == 0) {
        rc = fs->size(fs, wal, &bytes);
        fs->close(fs, wal);
    }
    hf_free(path);
    return rc == 0 && bytes > BUSY_WAL_BYTES;
}

static int check_database(struct hf_scrub *s)
{
    struct hf_store_hold *hold;
    int rc = hf_store_hold_open(s->path, s->config.vfs, &hold, s->why, sizeof s->why);

    if (rc != 0)
        return rc;
    s->index = hf_store_hold_info(hold)->meta.applied_index;
    if (s->step == STEP_PAGES)
        rc = hf_store_check_pages(hold, &s->offset, &s->throttle, s->why, sizeof s->why);
    else if (s->step == STEP_STRUCTURE)
        rc = hf_store_check_structure(hold, &s->throttle, s->why, sizeof s->why);
    else
        rc = hf_store_check_rows(hold, &s->throttle, s->why, sizeof s->why);
    hf_store_hold_close(hold);
    return rc;
}

/* A piece lies within one segment. The hold on the files began before the page was listed, so none of them can have
 * been deleted. */
static int check_blocks(struct hf_scrub *s)
{
    struct hf_block_list *list = &s->blocks;
    struct hf_buf bytes = {0};
    int rc = 0;

    s->n_bad = 0;
    s->piece_bytes = 0;
    if (s->n_checked == list->n) {
        s->n_checked = list->n = 0;
        rc = hf_block_list_live(list, s->path, s->config.vfs, s->why, sizeof s->why);
    }
    while (rc == 0 && s->n_checked < list->n && s->piece_bytes < BLOCKS_BYTES) {
        const struct hf_block *b = &list->blocks[s->n_checked];

        if (s->piece_bytes != 0 && b->segment != b[-1].segment)
            break;
        bytes.len = 0;
        rc = hf_block_load(s->env->fs, hf_records_dir(s->config.records), b, &bytes);
        if (rc == HF_E_NOENT || rc == HF_E_CORRUPT || rc == HF_E_IO) {
            s->n_bad++;
            rc = 0;
        } else if (rc != 0) {
            snprintf(s->why, sizeof s->why, "cannot read segment %" PRIu64 ": %s", b->segment, hf_strerror(rc));
        }
        s->n_checked++;
        s->piece_bytes += b->length;
    }
    hf_buf_free(&bytes);
    return rc;
}

static void run_step(struct hf_job *job)
{
    struct hf_scrub *s = job->data;
    uint8_t record[RECORD_BYTES];

    s->why[0] = 0;
    s->is_postponed = s->may_postpone && is_written_heavily(s);
    if (s->is_postponed)
        return;
    if (s->step == STEP_RECORD) {
        hf_store_u64(record, (uint64_t)s->start_wall_ms);
        hf_store_u64(record + 8, s->index);
        s->rc = hf_fs_write_small(s->env->fs, s->record_path, record, sizeof record);
    } else if (s->step == STEP_BLOCKS) {
        s->rc = check_blocks(s);
    } else {
        s->rc = check_database(s);
    }
}

/* ---- one scrub ----------------------------------------------------------------------------------- */

static void release_files(struct hf_scrub *s)
{
    if (s->config.records)
        hf_records_release(s->config.records, &s->files);
}

static void enter(struct hf_scrub *s, enum step step)
{
    release_files(s);
    hf_block_list_free(&s->blocks);
    s->blocks = (struct hf_block_list){.n_max = PAGE_BLOCKS};
    s->n_checked = 0;
    s->n_bad_blocks = s->reported_segment = 0;
    s->step = step;
    s->attempts = 0;
    s->offset = 0;
    s->is_repeated = s->was_postponed = false;
    s->percent = steps[step].from_percent;
    hf_gauge_set(s->running_gauge, step != STEP_IDLE);
    hf_gauge_set(s->percent_gauge, s->percent);
}

static void begin(struct hf_scrub *s)
{
    s->check = s->requested > s->ended ? s->requested : 0;
    s->start_ms = now_ms(s);
    s->start_wall_ms = s->env->wall_ms(s->env);
    s->log.segment = s->log.offset = s->next_piece_ms = 0;
    enter(s, STEP_JOURNAL);
    HF_LOG_INFO("scrub", "scrub started", "requested=%d", s->check != 0);
}

static void end(struct hf_scrub *s, enum hf_scrub_result result, const char *detail)
{
    uint64_t took_ms = now_ms(s) - s->start_ms;

    hf_counter_add(s->results[result], 1);
    if (result == HF_SCRUB_OK) {
        s->completed_ms = s->start_wall_ms;
        s->last_start_ms = (int64_t)s->start_ms;
        s->verified_index = s->index;
        hf_gauge_set(s->completed_gauge, s->completed_ms / 1000);
        HF_LOG_INFO("scrub", "scrub found no damage", "index=%" PRIu64 " ms=%" PRIu64, s->index, took_ms);
    } else {
        s->not_before_ms = now_ms(s) + hf_min_u64(RETRY_MS, s->config.policy.period_ms);
        HF_LOG_WARN("scrub", "scrub did not complete", "step=%s reason=\"%s\"", steps[s->step].name, detail);
    }
    if (s->check != 0) {
        s->ended = s->check;
        s->result = result;
        snprintf(s->detail, sizeof s->detail, "%s", detail);
    }
    enter(s, STEP_IDLE);
}

void hf_scrub_report(struct hf_scrub *s, const char *why)
{
    hf_integrity_report(s->integrity, HF_FAULT_STATE, s->verified_index != 0 ? s->verified_index : 1, why);
}

/* A wrong checksum has stopped every read before, too: no answer was wrong. */
static void report(struct hf_scrub *s)
{
    enum step step = s->step;

    end(s, HF_SCRUB_DAMAGED, s->why);
    if (step <= STEP_PAGES)
        hf_integrity_report(s->integrity, step == STEP_JOURNAL ? HF_FAULT_JOURNAL : HF_FAULT_STATE, 0, s->why);
    else
        hf_scrub_report(s, s->why);
}

static bool is_file_replaced(const struct hf_scrub *s)
{
    const char *live = s->events.live_path(s->events.data);

    return !live || !s->path || strcmp(live, s->path) != 0;
}

static void show_progress(struct hf_scrub *s)
{
    uint64_t bytes = atomic_load(&s->throttle.read_bytes);

    hf_counter_add(s->read_bytes, bytes - s->counted_bytes);
    s->counted_bytes = bytes;
    if (needs_hold(s->step)) {
        uint32_t from = steps[s->step].from_percent, span = steps[s->step + 1].from_percent - from;

        s->percent = from + span * atomic_load(&s->throttle.permille) / 1000;
        hf_gauge_set(s->percent_gauge, s->percent);
    }
}

static uint64_t pause_after(struct hf_scrub *s, uint64_t bytes)
{
    uint64_t rate = atomic_load(&s->throttle.rate_bytes), pause_ms = rate != 0 ? (bytes * 1000 + rate - 1) / rate : 0;

    hf_counter_add(s->read_bytes, bytes);
    s->next_piece_ms = now_ms(s) + pause_ms;
    return hf_min_u64(pause_ms, TICK_MS);
}

/* The scrub continues after a bad block, so that one pass has all of them repaired. */
static void blocks_done(struct hf_scrub *s)
{
    bool is_page_done = s->n_checked == s->blocks.n;

    s->env->timer_start(s->env, &s->timer, pause_after(s, s->piece_bytes));
    s->n_bad_blocks += s->n_bad;
    if (s->n_bad != 0 && s->reported_segment != s->blocks.blocks[s->n_checked - 1].segment) {
        s->reported_segment = s->blocks.blocks[s->n_checked - 1].segment;
        s->events.on_bad_segment(s->events.data, s->reported_segment);
    }
    if (is_page_done)
        release_files(s);
    if (s->rc != 0 && is_file_replaced(s)) {
        enter(s, STEP_BLOCKS);
    } else if (s->rc != 0) {
        end(s, HF_SCRUB_FAILED, s->why);
    } else if (is_page_done && s->blocks.is_last && s->n_bad_blocks == 0) {
        enter(s, STEP_RECORD);
    } else if (is_page_done && s->blocks.is_last) {
        snprintf(s->why, sizeof s->why, "%s: %" PRIu64 " blocks of topics are damaged or missing",
                 hf_records_dir(s->config.records), s->n_bad_blocks);
        end(s, HF_SCRUB_DAMAGED, s->why);
    }
}

static void step_done(struct hf_job *job)
{
    struct hf_scrub *s = job->data;

    s->is_reading = false;
    if (s->is_closing)
        return;
    show_progress(s);
    if (s->step == STEP_BLOCKS) {
        blocks_done(s);
        return;
    }
    if (s->step == STEP_RECORD) {
        if (s->rc != 0)
            HF_LOG_WARN("scrub", "cannot record the scrub; the next start repeats it", "file=%s error=\"%s\"",
                        s->record_path, hf_strerror(s->rc));
        end(s, HF_SCRUB_OK, "");
    } else if (needs_hold(s->step) && is_file_replaced(s)) {
        enter(s, STEP_PAGES);
    } else if (s->is_postponed) {
        if (!s->was_postponed)
            HF_LOG_INFO("scrub", "scrub waits for heavy writing to end", "step=%s", steps[s->step].name);
        s->was_postponed = true;
        s->away_until_ms = now_ms(s) + AWAY_MS;
    } else if (s->rc == 0) {
        enter(s, s->step == STEP_ROWS && !s->config.records ? STEP_RECORD : s->step + 1);
    } else if (s->rc == HF_E_CORRUPT) {
        report(s);
    } else if (s->rc != HF_E_CANCELED && s->offset == s->first_offset && ++s->attempts >= ATTEMPTS_MAX) {
        end(s, HF_SCRUB_FAILED, s->why);
    } else {
        if (s->step == STEP_PAGES && s->rc == HF_E_AGAIN && s->offset != s->first_offset)
            HF_LOG_INFO("scrub", "scrub reads pages again that a checkpoint may have been writing", "offset=%" PRIu64,
                        s->offset);
        /* A step that starts from its beginning runs at full speed now, or frequent backups would keep it from
         * completing. */
        s->is_repeated = keeps_hold(s->step);
        s->away_until_ms = now_ms(s) + (s->rc == HF_E_CANCELED ? TICK_MS : AWAY_MS);
    }
    s->env->timer_start(s->env, &s->timer, 0);
}

static void set_rate(struct hf_scrub *s)
{
    atomic_store(&s->throttle.rate_bytes, s->check != 0 || s->is_repeated ? 0 : s->config.policy.rate_bytes);
}

static void piece_done(struct hf_log_check *log, int rc)
{
    struct hf_scrub *s = log->data;
    uint64_t pause_ms;

    s->is_reading = false;
    if (rc == HF_E_CLOSED)
        return;
    pause_ms = pause_after(s, log->bytes);
    snprintf(s->why, sizeof s->why, "%s", rc != 0 ? log->why : "");
    if (rc == HF_E_CORRUPT)
        report(s);
    else if (rc != 0)
        end(s, HF_SCRUB_FAILED, s->why);
    else if (log->is_done)
        enter(s, STEP_PAGES);
    s->env->timer_start(s->env, &s->timer, pause_ms);
}

static void start_step(struct hf_scrub *s)
{
    struct hf_env *env = s->env;

    set_rate(s);
    if (s->step == STEP_JOURNAL) {
        s->is_reading = now_ms(s) >= s->next_piece_ms;
        if (s->is_reading)
            hf_consensus_check_log(s->consensus, &s->log);
        return;
    }
    if (s->step == STEP_BLOCKS) {
        const char *live = s->events.live_path(s->events.data);

        if (!live || now_ms(s) < s->next_piece_ms)
            return;
        hf_free(s->path);
        s->path = hf_strdup(live);
        hf_records_hold(s->config.records, &s->files);
    }
    if (needs_hold(s->step)) {
        const char *live = s->events.live_path(s->events.data);

        if (!live || now_ms(s) < s->away_until_ms || !s->events.may_hold(s->events.data))
            return;
        if (is_file_replaced(s)) {
            hf_free(s->path);
            s->path = hf_strdup(live);
            enter(s, STEP_PAGES);
            set_rate(s);
        }
    }
    atomic_store(&s->throttle.is_canceled, false);
    atomic_store(&s->throttle.permille, 0);
    s->is_reading = true;
    s->first_offset = s->offset;
    s->may_postpone =
        keeps_hold(s->step) && s->check == 0 && now_ms(s) - s->start_ms < s->config.policy.period_ms / PATIENCE_SHARE;
    s->job = (struct hf_job){.data = s, .run = run_step, .done = step_done};
    hf_worker_submit(env, &s->worker, &s->job);
}

/* ---- the schedule -------------------------------------------------------------------------------- */

/* UINT64_MAX: never. */
static uint64_t due_ms(const struct hf_scrub *s)
{
    int64_t due = s->completed_ms != 0 ? s->last_start_ms + (int64_t)s->config.policy.period_ms : 0;

    if (s->requested > s->ended)
        return 0;
    if (s->config.policy.period_ms == 0)
        return UINT64_MAX;
    return due > (int64_t)s->not_before_ms ? (uint64_t)due : s->not_before_ms;
}

/* A periodic scrub ends for a check, which must also read what that scrub has passed already, and when the periodic
 * scrub is turned off. */
static bool is_superseded(const struct hf_scrub *s)
{
    return s->check == 0 && (s->requested > s->ended || s->config.policy.period_ms == 0);
}

static void on_timer(struct hf_timer *timer)
{
    struct hf_scrub *s = timer->data;
    const struct hf_fault *fault = hf_integrity_fault(s->integrity);
    bool has_fault = fault->kind > HF_FAULT_UNDECIDED;

    if (s->is_reading) {
        show_progress(s);
        if (has_fault || is_superseded(s) || (needs_hold(s->step) && is_file_replaced(s)))
            atomic_store(&s->throttle.is_canceled, true);
    } else {
        if (is_superseded(s))
            enter(s, STEP_IDLE);
        if (s->step == STEP_IDLE && due_ms(s) <= now_ms(s))
            begin(s);
        if (s->step != STEP_IDLE && has_fault)
            end(s, HF_SCRUB_DAMAGED, fault->why);
        if (s->step != STEP_IDLE)
            start_step(s);
    }
    if (s->step != STEP_IDLE)
        s->env->timer_start(s->env, timer, TICK_MS);
    else if (due_ms(s) != UINT64_MAX)
        s->env->timer_start(s->env, timer, due_ms(s) - hf_min_u64(due_ms(s), now_ms(s)));
}

/* A record from the future means that the clock was wrong, and is ignored. */
static void load_record(struct hf_scrub *s)
{
    int64_t wall_ms = s->env->wall_ms(s->env), completed_ms;
    uint8_t *record;
    size_t n;

    if (hf_fs_read_small(s->env->fs, s->record_path, RECORD_BYTES, &record, &n) != 0)
        return;
    completed_ms = n == RECORD_BYTES ? (int64_t)hf_load_u64(record) : 0;
    if (completed_ms > 0 && completed_ms <= wall_ms) {
        s->completed_ms = completed_ms;
        s->verified_index = hf_load_u64(record + 8);
        s->last_start_ms = (int64_t)now_ms(s) - (wall_ms - completed_ms);
    }
    hf_free(record);
}

static void register_stats(struct hf_scrub *s, struct hf_stats *stats)
{
    static const char *const labels[] = {[HF_SCRUB_OK] = "result=\"ok\"",
                                         [HF_SCRUB_DAMAGED] = "result=\"damaged\"",
                                         [HF_SCRUB_FAILED] = "result=\"failed\""};

    s->running_gauge = hf_stats_gauge(stats, "scrub_running", NULL, "1 while a scrub or check is in progress");
    s->percent_gauge = hf_stats_gauge(stats, "scrub_progress_percent", NULL, "Progress of the current scrub or check");
    s->completed_gauge = hf_stats_gauge(stats, "scrub_last_completed_seconds", NULL,
                                        "Start of the last scrub or check that found no damage, by this node's wall "
                                        "clock; 0 = none yet");
    s->period_gauge = hf_stats_gauge(stats, "scrub_period_seconds", NULL, "The setting scrub-period");
    s->read_bytes = hf_stats_counter(stats, "scrub_read_bytes_total", NULL, "Bytes read by scrubs and checks");
    for (unsigned i = HF_SCRUB_OK; i < HF_SCRUB_RESULTS; i++)
        s->results[i] = hf_stats_counter(stats, "scrubs_total", labels[i], "Scrubs and checks that have ended");
}

struct hf_scrub *hf_scrub_open(struct hf_env *env, const struct hf_scrub_config *config,
                               const struct hf_scrub_events *events, struct hf_consensus *consensus,
                               struct hf_integrity *integrity, struct hf_stats *stats)
{
    struct hf_scrub *s = hf_calloc(1, sizeof *s);
    uint64_t delay_ms = START_DELAY_MS + env->boot_ns(env) % START_DELAY_MS;

    s->env = env;
    s->config = *config;
    s->events = *events;
    s->consensus = consensus;
    s->integrity = integrity;
    s->worker.name = "hf-scrub";
    s->log = (struct hf_log_check){.data = s, .cb = piece_done, .bytes_max = PIECE_BYTES};
    s->timer = (struct hf_timer){.data = s, .cb = on_timer};
    s->record_path = hf_asprintf("%s/scrubbed", config->dir);
    s->vfs = config->vfs ? hf_strdup(config->vfs) : NULL;
    s->config.vfs = s->throttle.vfs = s->vfs;
    s->throttle.fs = env->fs;
    s->throttle.dir = config->dir;
    s->not_before_ms = now_ms(s) + delay_ms;
    register_stats(s, stats);
    load_record(s);
    hf_gauge_set(s->completed_gauge, s->completed_ms / 1000);
    hf_scrub_set_policy(s, config->policy);
    return s;
}

void hf_scrub_close(struct hf_scrub *s)
{
    if (!s)
        return;
    s->is_closing = true;
    s->env->timer_stop(s->env, &s->timer);
    atomic_store(&s->throttle.is_canceled, true);
    hf_worker_close(&s->worker);
    release_files(s);
    hf_block_list_free(&s->blocks);
    hf_free(s->vfs);
    hf_free(s->record_path);
    hf_free(s->path);
    hf_free(s);
}

void hf_scrub_set_policy(struct hf_scrub *s, struct hf_scrub_policy policy)
{
    if (policy.rate_bytes != s->config.policy.rate_bytes)
        s->next_piece_ms = 0;
    s->config.policy = policy;
    if (policy.period_ms != 0)
        s->not_before_ms = hf_min_u64(s->not_before_ms, now_ms(s) + policy.period_ms);
    set_rate(s);
    hf_gauge_set(s->period_gauge, (int64_t)(policy.period_ms / 1000));
    if (s->step != STEP_IDLE || due_ms(s) != UINT64_MAX)
        s->env->timer_start(s->env, &s->timer, 0);
}

bool hf_scrub_yield(struct hf_scrub *s)
{
    s->away_until_ms = now_ms(s) + AWAY_MS;
    if (!s->is_reading || !needs_hold(s->step))
        return true;
    atomic_store(&s->throttle.is_canceled, true);
    return false;
}

uint64_t hf_scrub_request(struct hf_scrub *s)
{
    uint64_t started = s->step != STEP_IDLE && s->check != 0 ? s->check : s->ended;

    s->requested = started + 1;
    s->env->timer_start(s->env, &s->timer, 0);
    return s->requested;
}

const char *hf_scrub_result_name(enum hf_scrub_result result)
{
    static const char *const names[] = {"none", "ok", "damaged", "failed"};

    return names[result];
}

struct hf_scrub_status hf_scrub_status(const struct hf_scrub *s)
{
    bool is_waiting = needs_hold(s->step) && !s->is_reading;

    return (struct hf_scrub_status){.step = is_waiting ? "waiting" : steps[s->step].name,
                                    .percent = s->percent,
                                    .completed_ms = s->completed_ms,
                                    .requested = s->requested,
                                    .ended = s->ended,
                                    .result = s->result,
                                    .detail = s->detail};
}

void hf_scrub_put_info(const struct hf_scrub *s, struct hf_buf *out)
{
    struct hf_scrub_status status = hf_scrub_status(s);

    hf_buf_printf(out, "scrub_step:%s\r\nscrub_percent:%" PRIu32 "\r\nscrub_last_completed_time:%" PRId64 "\r\n",
                  status.step, status.percent, status.completed_ms / 1000);
}
