/* test_temp.c: temporary files leave room for the writes of others. */
#include "engine/temp.h"
#include "fixture.h"
#include "sim/disk.h"

#define MIB       (UINT64_C(1) << 20)
#define N_SPACES  40
#define LOW_MIB   1000u
#define SHORT_MIB 3000u

static struct temp_space spaces[N_SPACES];
static uint64_t free_mib; /* without the files */

static int get_free_bytes(struct hf_fs *fs, const char *path, uint64_t *out)
{
    (void)fs;
    (void)path;
    *out = free_mib * MIB;
    for (int i = 0; i < N_SPACES; i++)
        *out -= spaces[i].used;
    return 0;
}

static void set_up(void)
{
    fixture_set_up();
    hf_sim_disk_ops(fx.disk)->free_bytes = get_free_bytes;
    fx.caller.limits.low_disk_bytes = LOW_MIB * MIB;
    fx.caller.limits.keys_disk_bytes = (SHORT_MIB - LOW_MIB) * MIB;
    free_mib = SHORT_MIB + 500;
    for (int i = 0; i < N_SPACES; i++)
        spaces[i] = (struct temp_space){.fs = hf_sim_disk_ops(fx.disk)};
}

static void tear_down(void)
{
    for (int i = 0; i < N_SPACES; i++)
        temp_destroy(&spaces[i], NULL, 0, spaces[i].used);
    fixture_tear_down();
}

/* Returns the MiB that the user gets. */
static uint64_t fill(struct temp_space *space, uint64_t user)
{
    temp_begin(space, &fx.caller.limits, user);
    while (temp_charge(space, MIB) == 0)
        continue;
    return space->used / MIB;
}

START_TEST(the_files_of_one_user_leave_room_for_another)
{
    ck_assert_uint_eq(fill(&spaces[0], 1), 297);
    for (int i = 2; i < N_SPACES; i++)
        ck_assert_uint_eq(fill(&spaces[i], 1), 0);
    ck_assert_uint_eq(fill(&spaces[1], 2), 60);
}
END_TEST

static const struct {
    uint64_t free_mib, granted_mib;
    bool adds_no_page, only_removes;
} grants[] = {
    {SHORT_MIB + 100, 15, false, false},
    {SHORT_MIB + 100, 42, true, false},
    {SHORT_MIB + 100, 1577, true, true},
    {SHORT_MIB + 500, 297, true, true},
    {LOW_MIB + 200, 15, false, false},
    {LOW_MIB + 200, 92, true, false},
    {200, 92, true, true},
};

START_TEST(only_a_deletion_crosses_a_threshold_and_only_a_near_one)
{
    free_mib = grants[_i].free_mib;
    spaces[0].adds_no_page = grants[_i].adds_no_page;
    spaces[0].only_removes = grants[_i].only_removes;
    ck_assert_uint_eq(fill(&spaces[0], 1), grants[_i].granted_mib);
}
END_TEST

#define LARGE_INSERT "BEGIN|" NUMBERS(240) "INSERT INTO t SELECT zeroblob(100000) FROM n"

START_TEST(a_transaction_releases_its_files_when_other_data_grows)
{
    commit("CREATE TABLE t(v)");
    EXPECT(run(LARGE_INSERT), "|(240)");
    free_mib = SHORT_MIB + 60;
    fx.now_ms += 1000;
    EXPECT(run("SELECT 1"), "!SQLITE_FULL");
    EXPECT(commit("SELECT 1|ROLLBACK|INSERT INTO t VALUES (1)|SELECT count(*) FROM t"), "!TRANSACTION_ABORTED||(1)|1");
}
END_TEST

START_TEST(new_pages_must_fit_beside_their_temporary_file)
{
    free_mib = SHORT_MIB + 200;
    temp_begin(&spaces[0], &fx.caller.limits, 1);
    ck_assert(temp_can_store(&spaces[0], 200 * MIB) && !temp_can_store(&spaces[0], 201 * MIB));
    free_mib = 0;
    ck_assert(temp_can_store(&spaces[0], MIB));
}
END_TEST

static bool fill_disk_later(void *data)
{
    unsigned *n_polls = data;

    if (++*n_polls == 20000)
        free_mib = SHORT_MIB + 60;
    return *n_polls > 30000;
}

START_TEST(a_query_ends_when_other_data_grows)
{
    static unsigned n_polls;

    fx.tick_ms = 1;
    fx.caller.limits.statement_ms = 1000000;
    fx.caller.should_stop = fill_disk_later;
    fx.caller.data = &n_polls;
    EXPECT(query(NUMBERS(240) ", m AS MATERIALIZED (SELECT i, zeroblob(100000) FROM n) "
                              "SELECT count(*) FROM m a, m b, m c, m d|SELECT 1"),
           "!SQLITE_FULL|1");
}
END_TEST

void add_temp_tests(Suite *suite)
{
    TCase *c = tcase_create("temp");

    tcase_add_checked_fixture(c, set_up, tear_down);
    tcase_set_timeout(c, 100);
    tcase_add_test(c, the_files_of_one_user_leave_room_for_another);
    tcase_add_loop_test(c, only_a_deletion_crosses_a_threshold_and_only_a_near_one, 0,
                        sizeof grants / sizeof grants[0]);
    tcase_add_test(c, a_transaction_releases_its_files_when_other_data_grows);
    tcase_add_test(c, new_pages_must_fit_beside_their_temporary_file);
    tcase_add_test(c, a_query_ends_when_other_data_grows);
    suite_add_tcase(suite, c);
}
