/* fixture.h: one journal on a simulated disk, with a record of what it reported. */
#ifndef HF_TESTS_JOURNAL_FIXTURE_H
#define HF_TESTS_JOURNAL_FIXTURE_H

#include "journal/journal.h"
#include "sim/world.h"

#include <check.h>

/* Operations that change the disk, or may. */
#define CHANGES (HF_SIM_WRITE | HF_SIM_SYNC | HF_SIM_META)

/* What a crash does to what was not synced. */
enum loss {
    LOSS_RANDOM,  /* one of the others, mostly LOSS_EACH */
    LOSS_NOTHING, /* the process died, the machine did not: a later power loss may still take it */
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
/* Power loss, teardown, and the disk ready for the next open. After a planned crash, its loss counts. */
void fixture_crash(struct fixture *f, enum loss loss);
/* The n-th change of the disk from now and all that follow fail: the crash is there, and waits for fixture_crash. */
void fixture_crash_at(struct fixture *f, int ops, uint64_t n, enum loss loss);
bool fixture_is_dead(const struct fixture *f);
/* Uniform in [0, bound), from the seed. */
uint64_t fixture_draw(struct fixture *f, uint64_t bound);
/* The next thing that happens. False: nothing ever will. */
bool fixture_step(struct fixture *f);
/* What waits for the end of this turn of the loop is done: jobs are on their way to the disk, and none has ended. */
void fixture_end_turn(struct fixture *f);
/* Duration of all jobs from now on. */
void fixture_set_job_ms(struct fixture *f, uint64_t ms);
/* Of a file; NO_FILE: there is none. */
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
/* Everything from first_index to the end is there, in order, genuine. Only before the first append. */
void fixture_check_scan(struct fixture *f, uint64_t first, uint64_t next);
/* Read through hf_journal_read until done; returns rc; *n and the first index / last index seen. */
int fixture_read(struct fixture *f, uint64_t first, size_t n_max, size_t bytes_max, uint64_t *n);

Suite *format_suite(void);
Suite *journal_suite(void);
Suite *damage_suite(void);
Suite *property_suite(void);
Suite *space_suite(void);
Suite *erase_suite(void);
Suite *threads_suite(void);

#endif
