/* fixture.h: a writer and a reader on pages in memory, with the log and apply reduced to a queue. */
#ifndef HF_TEST_ENGINE_FIXTURE_H
#define HF_TEST_ENGINE_FIXTURE_H

#include "engine/engine.h"

#include <check.h>
#include <sqlite3.h>

#define PROPOSALS_MAX 16

#define EXPECT(actual, expected) ck_assert_str_eq((actual), (expected))
#define EXPECT_MESSAGE(part)     ck_assert_msg(strstr((char *)fx.message.data, (part)), "%s", (char *)fx.message.data)
/* The start of a statement with the table n of the numbers i from 1. */
#define NUMBERS(count) "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT " #count ") "

struct proposal {
    struct hf_engine_change change;
    struct hf_buf diffs, ahead;
    struct hf_buf reused; /* for each part: its struct hf_pages_change, and its differences as a slice */
};

struct fixture {
    struct hf_sim_disk *disk;
    struct hf_engine *writer, *reader;
    struct hf_engine_caller caller;
    struct hf_sql_stream stream;
    unsigned flags;
    struct hf_slice reads;        /* of the next request */
    enum hf_engine_status status; /* of the last run */
    struct hf_buf text, message;  /* its results, and its last error */
    uint64_t now_ms, tick_ms;     /* each reading of the clock advances it by tick_ms */
    /* The applied state. */
    struct hf_buf pages;
    struct hf_pages_state state;
    uint64_t applied, epoch;
    int read_error;
    struct proposal proposals[PROPOSALS_MAX];
    size_t n_proposals;
};

extern struct fixture fx;

void fixture_set_up(void);
void fixture_tear_down(void);
struct hf_engine_source fixture_source(void);

/* Runs a request of fx.stream, and returns its results: '|' separates steps, ';' rows and ',' values. A failed step is
 * '!' and its code. */
const char *run_steps(struct hf_engine *e, const struct hf_step *steps, size_t n);
/* '|' separates the steps. One that begins with '+' is a sequence, and one that begins with '?' is described. */
const char *run_on(struct hf_engine *e, const char *steps);
/* On the writer, without taking the change. */
const char *run(const char *steps);
/* On the reader, at the applied state and with a new stream. */
const char *query(const char *steps);
/* On the writer; the change is applied. */
const char *commit(const char *steps);

/* Takes the writer's change and queues it. */
const struct hf_engine_change *propose(void);
/* Queues a step of VACUUM, which must be the only proposal. */
enum hf_engine_progress propose_vacuum(void);
/* Applies the oldest proposals, and verifies their sums. */
void apply(size_t n);
/* Applies up to n parts of the reused pages of the oldest proposal. */
void apply_reused(size_t n);
/* Loses all proposals, as at a change of the leader. */
void lose(void);

/* Appends a value as the results show it. */
void render_value(struct hf_buf *out, const struct hf_sql_value *value);
/* Opens the applied pages with plain SQLite, and checks their integrity. */
sqlite3 *open_export(void);

void add_alter_tests(Suite *suite);
void add_budget_tests(Suite *suite);
void add_command_tests(Suite *suite);
void add_interrupt_tests(Suite *suite);
/* These two must be the last, because preemption cannot be disabled. */
void add_malformed_tests(Suite *suite);
void add_preemption_tests(Suite *suite);
void add_large_tests(Suite *suite);
void add_patch_tests(Suite *suite);
void add_random_tests(Suite *suite);
void add_reads_tests(Suite *suite);
void add_temp_tests(Suite *suite);
void add_vacuum_tests(Suite *suite);
void add_word_tests(Suite *suite);

#endif
