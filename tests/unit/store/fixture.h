/* fixture.h: shared by the store's tests: databases in a private temporary directory, and helpers for common
 * operations. */
#ifndef HF_TESTS_STORE_FIXTURE_H
#define HF_TESTS_STORE_FIXTURE_H

#include "inspect/inspect.h"

#include <check.h>

extern char dir[64];

/* The checked fixture. remove_dir asserts that only a.db, b.db, c.db and SQLite's auxiliary files are left. */
void make_dir(void);
void remove_dir(void);
/* Adds a case for tests that draw their input from seeds. They take most of the time, and run in the suite `slow`. */
TCase *add_seeded_case(Suite *suite, const char *name, SFun set_up, SFun tear_down);
void remove_file(const char *name);
void copy_file(const char *from, const char *to);
bool file_exists(const char *name);
uint64_t file_size(const char *name); /* 0 if it does not exist */
/* Returns DIR/name; the last four results stay valid. */
const char *path_of(const char *name);

/* Makes the store write sorted runs, however small it is. open_with does so if the test has set uses_runs. */
void allow_runs(struct hf_store *s);
extern bool uses_runs;
struct hf_store *open_with(const char *name, uint64_t memory_max);
struct hf_store *open_store(void); /* a.db */
/* Opens and closes a.db, and returns the error code. */
int try_open(char *why, size_t why_size);
/* Runs SQL on a.db, which must be closed. */
void run_sql(const char *sql);
/* Changes one byte of a BLOB in a.db. The old bytes are saved in *old and restored by the next call. */
void damage_byte(const char *table, const char *column, int64_t rowid, uint64_t rnd, struct hf_buf *old);

void begin(struct hf_store *s, int64_t now_ms); /* begins the next entry */
void end(struct hf_store *s);
void put(struct hf_store *s, const char *key, const char *value, int64_t expires_at_ms);
bool has(struct hf_store *s, const char *key);
/* Appends the value that belongs to a version. */
void put_pattern(struct hf_buf *out, uint64_t version, size_t len);

/* One step of the work that a node's two threads alternate on: freezing, writing, committing and taking over. */
enum wrote {
    WROTE_NOTHING, /* nothing is left to do */
    WROTE_SOME,
    WROTE_FROZEN, /* all entries so far are frozen for writing */
    WROTE_COMMIT, /* what was frozen is durable */
};
enum wrote step_writer(struct hf_store *s, uint64_t n);

/* Verifies a.db, which must be closed, with both methods. expected: 0 or an hf_err. */
void verify_file(int expected);
/* Opens a.db with little memory and small tree nodes. position_bits: the width of item positions; 0 = full. */
struct hf_store *open_small(unsigned position_bits);
/* Returns the first column of the first row. */
int64_t query(struct hf_store *s, const char *sql);
/* Commits until nothing is left to do, as a node does when it is idle. */
void free_all(struct hf_store *s);

/* A store and its model. Random entries are applied while the writer works in small steps; after each crash the
 * uncommitted entries are applied again. With an odd seed, redo files restore some of them. */
struct history {
    size_t world_bytes; /* size of the model, which starts zeroed and is copied bytewise */
    unsigned entries, position_bits;
    /* Applies one entry to both. The seed, the index and the state determine its content. */
    void (*apply)(void *world, struct hf_store *s, uint64_t seed);
    void (*compare)(const void *world, struct hf_store *s);
};
/* Returns the open store. */
struct hf_store *run_history(const struct history *h, uint64_t seed);

Suite *suite_store(void);
Suite *suite_settings(void);
Suite *suite_scripts(void);
Suite *suite_subscribers(void);
Suite *suite_leases(void);
Suite *suite_sessions(void);
Suite *suite_rest(void);
Suite *suite_copy(void);
Suite *suite_scrub(void);
Suite *suite_vfs(void);
Suite *suite_rewrite(void);
Suite *suite_pause(void);
Suite *suite_random(void);
Suite *suite_items(void);
Suite *suite_orders(void);
Suite *suite_bulk(void);
Suite *suite_show(void);
Suite *suite_long(void);
Suite *suite_size(void);
Suite *suite_undo(void);
Suite *suite_databases(void);
Suite *suite_broker(void);
Suite *suite_realm_model(void);
Suite *suite_turns(void);
Suite *suite_realms(void);
Suite *suite_writer(void);
Suite *suite_redo(void);
Suite *suite_runs(void);
Suite *suite_warm(void);
Suite *suite_eviction(void);
Suite *suite_filter(void);
Suite *suite_patch(void);
Suite *suite_pace(void);
Suite *suite_pages(void);
Suite *suite_gather(void);

#endif
