/* test_generations.c: entries that are applied while the writer commits a generation. The rules are in
 * docs/internals/rules.md. */
#include "suites.h"
#include "writer.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define DUE_KEYS (HF_APPLY_EXPIRE_BASE + 80)

/* As after an eviction, the database must then be consulted for a key that is not cached. */
static void forget_completeness(const struct node *n)
{
    store_of(n)->cache.has_all_keys = false;
}

static void lose_power(struct sim *s, struct node *n)
{
    story_crash(s, n);
    story_start(s, n);
    writer_catch_up(s, n);
}

/* Return the time of the cluster's wall clock in so many ms. */
static unsigned long wall_clock_in(struct sim *s, unsigned ms)
{
    unsigned long at;

    story_askf(s, 0, "SET clock 1 PX %u", ms);
    at = strtoul(story_ask(s, 0, "PEXPIRETIME clock"), NULL, 10);
    ck_assert_str_eq(story_ask(s, 0, "DEL clock"), "1");
    return at;
}

/* ---- R33, R34, R37, R50: frozen changes and the database below them -------------------------------- */

/* There is a key for each place: in the database, also among the frozen changes, only there, and deleted there. All of
 * them change after each possible step of the writer. */
START_TEST(test_s01_keys_change_while_the_writer_has_them)
{
    static const struct {
        const char *change, *values;
        int64_t n_rows;
    } changes[] = {{"DEL old both new gone", "(nil) (nil) (nil) (nil)", 6},
                   {"MSET old 3 both 3 new 3 gone 3", "3 3 3 3", 10},
                   {"FLUSHALL", "(nil) (nil) (nil) (nil)", 0}};
    struct sim *s = writer_story(100 + (uint64_t)_i);
    struct node *n = &s->nodes[0];
    bool was_at_work = true;

    for (unsigned after = 0; was_at_work; after++) {
        story_ask(s, 0, "DEL new");
        story_ask(s, 0, "MSET old 1 both 1 gone 1");
        writer_restart_cold(s, n);
        story_ask(s, 0, "MSET both 2 new 2 a 2 b 2 c 2 d 2 e 2 f 2");
        story_ask(s, 0, "DEL gone");
        writer_freeze(s, n);
        was_at_work = writer_steps(s, n, after);
        story_ask(s, 0, changes[_i].change);
        do {
            forget_completeness(n);
            ck_assert_str_eq(story_ask_at(s, n, "MGET old both new gone"), changes[_i].values);
        } while (writer_step(s, n));
        writer_verify(s, n);
        ck_assert_int_eq(writer_query(n, "SELECT count(*) FROM keys"), changes[_i].n_rows);
    }
    story_end(s);
}
END_TEST

/* A numbered write comes after the freezing, and the power goes after each possible step of the writer. The journal
 * runs again whatever the database lacks, and nothing else. */
START_TEST(test_s02_a_result_that_came_after_the_freezing_is_not_written)
{
    struct sim *s = writer_story(200);
    struct node *n = &s->nodes[0];
    unsigned long id = strtoul(story_ask(s, 0, "HF.SESSION OPEN 600000"), NULL, 10);
    bool was_at_work = true;
    unsigned seq = 0;

    story_ask(s, 0, "SET n 100");
    for (unsigned round = 0; was_at_work; round++) {
        story_askf(s, 0, "HF.ONCE %lu %u INCR n", id, ++seq);
        if (round % 2) /* frozen at an even and at an odd index */
            story_ask(s, 0, "SET other 1");
        writer_freeze(s, n);
        story_askf(s, 0, "HF.ONCE %lu %u INCR n", id, ++seq);
        writer_catch_up(s, n);
        was_at_work = writer_steps(s, n, round / 4);
        lose_power(s, n);
        ck_assert_uint_eq(strtoul(story_ask_at(s, n, "GET n"), NULL, 10), 100 + seq);
        story_compare_digests(s);
    }
    story_end(s);
}
END_TEST

/* The node looks into its database between all steps of the writer. When the sign of a deletion leaves the memory, the
 * database that it sees must be without that key. */
START_TEST(test_s04_what_is_taken_over_is_read_from_the_database)
{
    struct sim *s = writer_story(400);
    struct node *n = &s->nodes[0];
    unsigned i = 0;

    story_ask(s, 0, "MSET deleted 1 other 1");
    writer_restart_cold(s, n);
    story_ask(s, 0, "DEL deleted");
    writer_freeze(s, n);
    story_connect(s, 1, n);
    do
        ck_assert_str_eq(story_askf(s, 1, "MGET absent%u deleted", i++), "(nil) (nil)");
    while (writer_step(s, n));
    ck_assert_str_eq(story_ask(s, 1, "MGET deleted other"), "(nil) 1");
    story_end(s);
}
END_TEST

static enum story_fate hold_all(void *data, const struct story_message *m)
{
    (void)data;
    (void)m;
    return STORY_HOLD;
}

/* More keys are due than one entry removes. The leader has stepped over all of them in its database, since they are
 * frozen; it takes them over before the next entry, and has to find the rest in the database again. */
START_TEST(test_s04_due_keys_that_are_taken_over_are_not_missed)
{
    struct sim *s = writer_story(401);
    struct node *l = &s->nodes[1];
    unsigned long at = wall_clock_in(s, 12000);

    for (unsigned round = 0; round < 2; round++) {
        writer_write_all(s, l);
        for (unsigned i = 0; i < DUE_KEYS; i++)
            story_askf(s, 0, "SET k%u %u PXAT %lu", i, round, at);
    }
    writer_freeze(s, l);
    while (hf_store_meta(store_of(l))->keys == DUE_KEYS)
        ck_assert(story_step(s));
    story_judge(hold_all, NULL);
    writer_finish(s, l);
    ck_assert_uint_eq(hf_store_meta(store_of(l))->keys, DUE_KEYS - HF_APPLY_EXPIRE_BASE);
    story_judge(NULL, NULL);
    story_release(s);
    story_run(s, 1000);
    ck_assert_uint_eq(hf_store_meta(store_of(l))->keys, 0);
    story_end(s);
}
END_TEST

/* Keys are overwritten that one node has in its database only. The number of keys becomes a stored result, and their
 * lease, which they leave, ends without them. */
START_TEST(test_s05_a_write_knows_what_it_replaces)
{
    struct sim *s = writer_story(500);
    struct node *n = &s->nodes[0];
    unsigned long session = strtoul(story_ask(s, 0, "HF.SESSION OPEN 600000"), NULL, 10);
    unsigned long lease = strtoul(story_ask(s, 0, "HF.LEASE GRANT 600000"), NULL, 10);

    story_ask(s, 0, "MSET a 1 b 1 c 1");
    ck_assert_str_eq(story_askf(s, 0, "HF.LEASE ATTACH %lu a b", lease), "2");
    writer_restart_cold(s, n);
    story_ask(s, 0, "MSET a 2 c 2 d 2");
    ck_assert_mem_eq(story_askf(s, 0, "HF.ONCE %lu 1 HF.TXN IF 0 THEN 1 1 DBSIZE", session), "1 4 ", 4);
    story_compare_digests(s);
    ck_assert_str_eq(story_ask_at(s, n, "DBSIZE"), "4");
    story_askf(s, 0, "HF.LEASE REVOKE %lu", lease);
    ck_assert_str_eq(story_ask_at(s, n, "MGET a b c d"), "2 (nil) 2 2");
    writer_verify(s, n);
    story_end(s);
}
END_TEST

/* ---- R51, I2, R37: nodes that freeze at different entries ------------------------------------------ */

/* The nodes freeze and commit in turns, never at the same entry. */
START_TEST(test_s06_digests_agree_wherever_nodes_freeze)
{
    struct sim *s = writer_story(600);

    for (unsigned i = 0; i < 24; i++) {
        struct node *n = &s->nodes[i % 3];

        if (i % 4 == 3)
            story_askf(s, 0, "DEL k%u", i % 5);
        else
            story_askf(s, 0, "HSET k%u f%u 1", i % 5, i);
        if (commits_of(n)->is_writing)
            writer_finish(s, n);
        else
            writer_freeze(s, n);
        story_compare_digests(s);
    }
    story_end(s);
}
END_TEST

/* Keys and fields are due together, more than one entry removes. One node has them all in its database, one all in
 * memory, and one every other. The simulator compares what each of them tells of every entry. */
START_TEST(test_s07_what_is_due_goes_in_one_order_on_all_nodes)
{
    struct sim *s = writer_story(700);
    unsigned long at = wall_clock_in(s, 18000);

    for (unsigned half = 0; half < 2; half++) {
        for (unsigned i = half; i < HF_APPLY_EXPIRE_BASE + 24; i += 2) {
            story_askf(s, 0, "SET k%03u v PXAT %lu", i, at);
            story_askf(s, 0, "HSETEX h%03u PXAT %lu FIELDS 2 f 1 g 1", i, at);
        }
        writer_write_all(s, &s->nodes[half == 0 ? 0 : 2]);
    }
    ck_assert_str_eq(story_ask(s, 0, "DBSIZE"), "560");
    story_run(s, 19000);
    story_compare_digests(s);
    ck_assert_str_eq(story_ask(s, 0, "DBSIZE"), "0");
    story_end(s);
}
END_TEST

/* Return the instructions that SQLite has run to find due keys since the last call. */
static unsigned take_search_work(const struct node *n)
{
    sqlite3_stmt *const *stmt = store_of(n)->c.stmt;

    return (unsigned)(sqlite3_stmt_status(stmt[STMT_DUE], SQLITE_STMTSTATUS_VM_STEP, 1) +
                      sqlite3_stmt_status(stmt[STMT_NEXT_DUE], SQLITE_STMTSTATUS_VM_STEP, 1));
}

/* Many keys are refreshed, so that the database has their old expiry in front of keys that do end, one an entry. The
 * node steps over them once, and not at each of these entries. */
START_TEST(test_s08_refreshed_keys_are_passed_once)
{
    enum { REFRESHED = 300, ENDING = 30, INSTRUCTIONS_A_ROW = 20 };
    struct sim *s = writer_story(800);
    struct node *n = &s->nodes[0];
    unsigned long at = wall_clock_in(s, 5000);
    unsigned work;

    for (unsigned i = 0; i < REFRESHED; i++)
        story_askf(s, 0, "SET k%u v PXAT %lu", i, at);
    for (unsigned long i = 1; i <= ENDING; i++)
        story_askf(s, 0, "SET ends%lu v PXAT %lu", i, at + 200 * i);
    writer_write_all(s, n);
    for (unsigned i = 0; i < REFRESHED; i++)
        ck_assert_str_eq(story_askf(s, 0, "PEXPIRE k%u 600000", i), "1");
    take_search_work(n);
    story_run(s, 5000 + 200 * ENDING);
    ck_assert_uint_eq(hf_store_meta(store_of(n))->keys, REFRESHED);
    work = take_search_work(n);
    ck_assert_uint_gt(work, REFRESHED);
    ck_assert_uint_lt(work, 3 * REFRESHED * INSTRUCTIONS_A_ROW);
    story_end(s);
}
END_TEST

/* ---- R38, R53, R54, R55, R39: long logs and long commits ------------------------------------------- */

/* Make the key "long" a string of 64 KiB without zeros, which COPY makes more of quickly. */
static void make_long_string(struct sim *s)
{
    char text[TEXT_MAX] = "APPEND long ";

    memset(text + strlen(text), 'v', 256);
    for (unsigned i = 0; i < 256; i++)
        story_ask(s, 0, text);
}

static struct sim *sole_node_with_a_long_string(uint64_t seed)
{
    struct sim *s = writer_story_new(seed);

    story_begin(s, 1, 1);
    story_connect(s, 0, &s->nodes[0]);
    make_long_string(s);
    return s;
}

static void change_a_mebibyte(struct sim *s)
{
    for (unsigned i = 0; i < 16; i++)
        ck_assert_str_eq(story_askf(s, 0, "COPY long copy%u REPLACE", i), "1");
}

/* A client makes the node look into its database before each step of the writer, also the checkpoint. SQLite's log
 * begins again all the same, once it has 16 MiB. */
START_TEST(test_s15_the_log_of_the_database_begins_again_beside_reads)
{
    struct sim *s = sole_node_with_a_long_string(1500);
    struct node *n = &s->nodes[0];
    unsigned n_reads = 0;
    int longest = 0;

    while (store_of(n)->writer->wal_pages >= longest) {
        longest = store_of(n)->writer->wal_pages;
        ck_assert_int_lt(longest, (20 << 20) / (int)STORE_PAGE_BYTES);
        change_a_mebibyte(s);
        writer_freeze(s, n);
        do {
            forget_completeness(n);
            ck_assert_str_eq(story_askf(s, 0, "GET absent%u", n_reads++), "(nil)");
        } while (writer_step(s, n));
    }
    ck_assert_int_gt(longest, (12 << 20) / (int)STORE_PAGE_BYTES);
    story_end(s);
}
END_TEST

/* The disk takes 10 ms for a MiB. Generations of 4 MiB are committed, and then checkpointed together, while a client
 * writes. The journal never waits for a whole one. */
START_TEST(test_s17_a_large_generation_does_not_hold_up_the_journal)
{
    struct sim *s = sole_node_with_a_long_string(1700);
    struct node *n = &s->nodes[0];
    uint64_t longest_ms = 0;
    int pages = 0;

    hf_sim_vfs_pace(n->vfs);
    hf_sim_node_limit_rate(n->fake, 100);
    for (unsigned round = 0; store_of(n)->writer->wal_pages >= pages; round++) {
        pages = store_of(n)->writer->wal_pages;
        for (unsigned i = 0; i < 64; i++)
            ck_assert_str_eq(story_askf(s, 0, "COPY long copy%u REPLACE", round % 2 * 64 + i), "1");
        writer_freeze(s, n);
        writer_let_go(n);
        while (commits_of(n)->is_writing) {
            uint64_t began_ms = hf_sim_now_ms(s);

            ck_assert_str_eq(story_ask(s, 0, "SET k 1"), "OK");
            if (hf_sim_now_ms(s) - began_ms > longest_ms)
                longest_ms = hf_sim_now_ms(s) - began_ms;
        }
    }
    ck_assert_uint_ge(longest_ms, 5); /* it does feel the steps */
    ck_assert_uint_le(longest_ms, 25);
    story_end(s);
}
END_TEST

/* The process ends with a long log that it has synced. The next one does not write all of that again. */
START_TEST(test_s18_a_start_does_not_write_a_synced_log_again)
{
    struct sim *s = sole_node_with_a_long_string(1800);
    struct node *n = &s->nodes[0];
    uint64_t pages, before;

    change_a_mebibyte(s);
    writer_write_all(s, n);
    pages = (uint64_t)store_of(n)->writer->wal_pages;
    ck_assert_uint_gt(pages, 256);
    hf_sim_exit(s, n);
    before = hf_sim_disk_changes(n->disk);
    story_start(s, n);
    ck_assert_uint_lt(hf_sim_disk_changes(hf_sim_node_fs(n->fake)) - before, pages / 4);
    story_leader(s, NULL, 5000);
    ck_assert_str_eq(story_ask_at(s, n, "STRLEN copy15"), "65536");
    story_end(s);
}
END_TEST

/* The leader's commit takes twice as long as a disk may hang, but it goes on. The node serves all the time. */
START_TEST(test_s19_a_long_commit_that_goes_on_is_no_hung_disk)
{
    struct sim *s = writer_story(1900);
    struct node *l = &s->nodes[1];
    uint64_t began_ms, term = hf_consensus_term(story_member(l));

    story_fill(s, "k", 60, 0);
    writer_freeze(s, l);
    began_ms = hf_sim_now_ms(s);
    do {
        story_run(s, HF_DISK_HUNG_EXIT_MS / 6);
        ck_assert_str_eq(story_ask(s, 0, "SET k 1"), "OK");
    } while (writer_step(s, l));
    ck_assert_uint_gt(hf_sim_now_ms(s) - began_ms, 2ull * HF_DISK_HUNG_EXIT_MS);
    ck_assert_uint_eq(hf_consensus_term(story_member(l)), term);
    story_end(s);
}
END_TEST

/* The node stops, and the writer's last step finds the disk full. Nothing waits for another attempt, and the journal
 * has the changes. */
START_TEST(test_r39_a_node_stops_while_its_commit_finds_the_disk_full)
{
    struct sim *s = writer_story(3902);
    struct node *n = &s->nodes[0];
    struct hf_sim_disk *disk = hf_sim_node_fs(n->fake);

    story_fill(s, "k", 20, 0);
    writer_freeze(s, n);
    while (store_of(n)->writer->phase != PHASE_COMMIT)
        ck_assert(writer_step(s, n));
    hf_sim_disk_limit(disk, hf_sim_disk_used(disk));
    hf_sim_stop(s, n, false);
    ck_assert_uint_gt(hf_sim_disk_refused(n->disk), 0);
    ck_assert_pstr_eq(hf_sim_world_left(s->world), NULL);
    hf_sim_disk_limit(n->disk, 0);
    story_start(s, n);
    story_compare_digests(s);
    story_end(s);
}
END_TEST

TCase *generation_cases(void)
{
    TCase *tc = tcase_create("generations");

    tcase_set_timeout(tc, 20);
    tcase_add_loop_test(tc, test_s01_keys_change_while_the_writer_has_them, 0, 3);
    tcase_add_test(tc, test_s02_a_result_that_came_after_the_freezing_is_not_written);
    tcase_add_test(tc, test_s04_what_is_taken_over_is_read_from_the_database);
    tcase_add_test(tc, test_s04_due_keys_that_are_taken_over_are_not_missed);
    tcase_add_test(tc, test_s05_a_write_knows_what_it_replaces);
    tcase_add_test(tc, test_s06_digests_agree_wherever_nodes_freeze);
    tcase_add_test(tc, test_s07_what_is_due_goes_in_one_order_on_all_nodes);
    tcase_add_test(tc, test_s08_refreshed_keys_are_passed_once);
    tcase_add_test(tc, test_s15_the_log_of_the_database_begins_again_beside_reads);
    tcase_add_test(tc, test_s17_a_large_generation_does_not_hold_up_the_journal);
    tcase_add_test(tc, test_s18_a_start_does_not_write_a_synced_log_again);
    tcase_add_test(tc, test_s19_a_long_commit_that_goes_on_is_no_hung_disk);
    tcase_add_test(tc, test_r39_a_node_stops_while_its_commit_finds_the_disk_full);
    return tc;
}
