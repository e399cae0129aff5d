/* fixture.h: one journal on a simulated disk, with a record of what it reported. */
#ifndef HF_TESTS_JOURNAL_FIXTURE_H
#define HF_TESTS_JOURNAL_FIXTURE_H

#include "journal/journal.h"
#include "sim/world.h"

#include <check.h>

/* After this time, the segments that a burst has kept for reuse are deleted. */
#define STOCK_GONE_MS 62000

/* Operations that may change the disk. */
#define CHANGES (HF_SIM_WRITE | HF_SIM_SYNC | HF_SIM_META)

/* The effect of a crash on unsynced data. */
enum loss {
    LOSS_RANDOM,  /* one of the others, mostly LOSS_EACH */
    LOSS_NOTHING, /* process exit only: a later power loss may still drop the data */
    LOSS_ALL,
    LOSS_EACH, /* each write kept, dropped or torn; each name kept or dropped */
};

struct fixture {
    struct hf_sim_world *world;
    /* replaced by a crash */
    struct hf_sim_node *node;
    struct hf_env *env;
    struct hf_sim_disk *disk;
    bool is_crash_planned; /* by fixture_crash_at */
    enum loss loss;        /* of that crash */
    struct hf_stats *stats;
    struct hf_journal_events events;
    struct hf_journal_config config;
    struct hf_journal_state state;
    struct hf_journal *journal;
    char why[1024];
    /* what was reported */
    uint64_t durable;
    int durable_calls, vote_calls, failed;
};

void fixture_init(struct fixture *f, uint64_t seed, uint64_t segment_bytes);
void fixture_free(struct fixture *f); /* closes the journal if it is open */
int fixture_open(struct fixture *f);
void fixture_must_open(struct fixture *f);
void fixture_close(struct fixture *f);
/* Simulates a power loss, tears down, and prepares the disk for the next open. A planned crash uses its own `loss`. */
void fixture_crash(struct fixture *f, enum loss loss);
/* Plans a crash: the n-th change of the disk from now and all later ones fail, until fixture_crash is called. */
void fixture_crash_at(struct fixture *f, int ops, uint64_t n, enum loss loss);
bool fixture_is_dead(const struct fixture *f);
/* Uniform in [0, bound), from the seed. */
uint64_t fixture_draw(struct fixture *f, uint64_t bound);
/* Runs the next event. Returns false if none is left. */
bool fixture_step(struct fixture *f);
/* Ends the current loop turn: jobs have been submitted to the disk, and none has finished. */
void fixture_end_turn(struct fixture *f);
/* Duration of all jobs from now on. */
void fixture_set_job_ms(struct fixture *f, uint64_t ms);
/* fixture_file_size returns NO_FILE if the file does not exist. */
#define NO_FILE UINT64_MAX
uint64_t fixture_file_size(struct fixture *f, const char *path);
/* The bytes of a file that exists; the caller frees them. */
struct hf_buf fixture_file(struct fixture *f, const char *path);
/* Append entries [next_index, next_index + n) of `term`, each of `len` bytes derived from (index, term, len). */
void fixture_append(struct fixture *f, uint64_t term, uint64_t n, uint32_t len);
void fixture_run_ms(struct fixture *f, uint64_t ms);
struct hf_log_entry *fixture_entry(uint64_t index, uint64_t term, uint32_t len);
bool fixture_entry_is_genuine(const struct hf_log_entry *e);
void fixture_wait_durable(struct fixture *f, uint64_t index);
/* Checks that all entries from `first` to the end are present, in order and intact. Only valid before the first
 * append. */
void fixture_check_scan(struct fixture *f, uint64_t first, uint64_t next);
/* Reads with hf_journal_read until done and returns its result. Also reports the count and the first and last index. */
int fixture_read(struct fixture *f, uint64_t first, size_t n_max, size_t bytes_max, uint64_t *n);

Suite *format_suite(void);
Suite *journal_suite(void);
Suite *damage_suite(void);
Suite *property_suite(void);
Suite *space_suite(void);
Suite *erase_suite(void);
Suite *threads_suite(void);

#endif
