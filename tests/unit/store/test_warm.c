/* test_warm.c: a database that is not in the page cache. The kernel evicts pages unpredictably, so these tests replace
 * the two calls that query it. */
#include "fixture.h"

#include "base/util.h"
#include "disk/warm.h"
#include "store/internal.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/uio.h>
#include <unistd.h>

#define KEYS      6000u
#define PAGES_MAX 4096u

static struct {
    bool has[PAGES_MAX];
    bool keeps_nothing;
    unsigned one_in; /* not 0: it has all pages, but for one read in so many */
    struct hf_prng prng;
    unsigned n_misses, n_pieces;
} kernel;

/* NOLINTBEGIN(readability-inconsistent-declaration-parameter-name): those of libc are reserved */
ssize_t preadv2(int fd, const struct iovec *parts, int n, off_t at, int flags)
{
    ck_assert(n == 1 && flags == RWF_NOWAIT && at / STORE_PAGE_BYTES < PAGES_MAX);
    if (kernel.one_in != 0 ? hf_prng_below(&kernel.prng, kernel.one_in) != 0 : kernel.has[at / STORE_PAGE_BYTES])
        return pread(fd, parts->iov_base, parts->iov_len, at);
    errno = EAGAIN;
    switch (kernel.n_misses++ % 3) { /* the ways in which kernels say it */
    case 0:
        return -1;
    case 1:
        return 0;
    default:
        return pread(fd, parts->iov_base, parts->iov_len / 2, at);
    }
}

int posix_fadvise(int fd, off_t at, off_t n, int advice)
{
    (void)fd;
    (void)advice;
    kernel.n_pieces += n == WARM_PIECE_BYTES;
    for (off_t i = at / STORE_PAGE_BYTES; i < (at + n) / STORE_PAGE_BYTES && i < PAGES_MAX; i++)
        kernel.has[i] = !kernel.keeps_nothing;
    return 0;
}
/* NOLINTEND(readability-inconsistent-declaration-parameter-name) */

static char keys[KEYS][8];

/* Every hundredth takes several pages. */
static size_t value_len(unsigned i)
{
    return i % 200 == 1 ? 20000 : 1000;
}

/* a.db has the keys with odd numbers. The last of them are in sorted runs. */
static void make_database(void)
{
    static char value[20001];
    struct hf_store *s;

    make_dir();
    hf_store_setup();
    s = open_store();
    begin(s, 1);
    for (unsigned i = 0; i < KEYS; i++) {
        snprintf(keys[i], sizeof keys[i], "k%u", i);
        memset(value, (int)('a' + i % 26), value_len(i));
        value[value_len(i)] = '\0';
        if (i % 2)
            put(s, keys[i], value, 0);
        if (i == KEYS * 3 / 4) {
            end(s);
            ck_assert_int_eq(hf_store_commit(s), 0);
            allow_runs(s);
            begin(s, 1);
        }
    }
    end(s);
    hf_store_close(s);
    memset(&kernel, 0, sizeof kernel);
}

static void remove_database(void)
{
    hf_store_set_warm_bytes(0);
    remove_dir();
}

static void check_keys(struct hf_store *s)
{
    struct hf_row row;

    for (unsigned i = 0; i < KEYS; i++) {
        ck_assert_int_eq(hf_store_get(s, hf_slice_str(keys[i]), &row), i % 2);
        ck_assert(i % 2 == 0 || (row.value.len == value_len(i) && row.value.ptr[row.value.len - 1] == 'a' + i % 26));
    }
    hf_store_rest(s);
    ck_assert_int_eq(hf_store_error(s, NULL), 0);
}

static void expect_keys(struct hf_store *s)
{
    for (unsigned i = 0; i < KEYS; i++)
        hf_store_expect(s, 0, hf_slice_str(keys[i]));
}

static void read_all_once(uint64_t warm_bytes)
{
    struct hf_store *s = open_store();

    hf_store_set_warm_bytes(warm_bytes);
    check_keys(s);
    hf_store_set_warm_bytes(0);
    hf_store_close(s);
}

START_TEST(test_a_database_comes_from_the_disk_in_large_pieces)
{
    uint64_t bytes = file_size("a.db"), n_pieces = (bytes + WARM_PIECE_BYTES - 1) / WARM_PIECE_BYTES;
    uint64_t began_us = disk_now_us();

    read_all_once(bytes - 1); /* too large for the page cache */
    ck_assert_uint_eq(kernel.n_pieces, 0);
    ck_assert_uint_gt(kernel.n_misses, bytes / STORE_PAGE_BYTES / 2);

    kernel.n_misses = 0;
    read_all_once(bytes);
    ck_assert_uint_eq(kernel.n_pieces, n_pieces);
    ck_assert_uint_eq(kernel.n_misses, n_pieces);

    /* Other programs need the memory: a piece for each page would make it far worse. */
    memset(&kernel, 0, sizeof kernel);
    kernel.keeps_nothing = true;
    read_all_once(bytes);
    ck_assert_uint_le(kernel.n_pieces, n_pieces * ((disk_now_us() - began_us) / 5000000));
}
END_TEST

/* A key whose page is on its way is not taken for absent, and nothing fails. */
START_TEST(test_reading_ahead_passes_over_pages_that_are_not_there)
{
    struct hf_store *s = open_store();

    (void)hf_store_is_cold(s);
    hf_prng_seed(&kernel.prng, (uint64_t)_i);
    kernel.one_in = 1u << _i;
    hf_store_set_warm_bytes(UINT64_MAX);
    expect_keys(s);
    hf_store_read_ahead(s, NULL);
    ck_assert_uint_eq(kernel.n_pieces, 0);
    hf_store_set_warm_bytes(1);
    ck_assert_uint_lt(s->cache.keys.n, KEYS / 2);
    ck_assert_int_eq(s->cache.keys.n != 0, kernel.one_in != 1);
    check_keys(s);
    ck_assert(hf_store_is_cold(s));
    for (unsigned turn = 0; hf_store_is_cold(s); turn++)
        ck_assert_uint_lt(turn, 100);

    begin(s, 2);
    for (unsigned i = 0; i < KEYS; i++)
        put(s, keys[i], "new", 0);
    end(s);
    ck_assert_int_eq(hf_store_commit(s), 0);
    ck_assert_uint_eq(hf_store_count(s), KEYS);
    ck_assert(hf_store_digest_is_right(s));
    hf_store_close(s);
}
END_TEST

START_TEST(test_a_node_that_stops_reads_ahead_no_further)
{
    struct hf_store *s = open_store();
    atomic_bool is_ending = true;

    expect_keys(s);
    hf_store_read_ahead(s, &is_ending);
    ck_assert_uint_eq(s->cache.keys.n, 0);
    check_keys(s);
    hf_store_close(s);
}
END_TEST

Suite *suite_warm(void)
{
    Suite *suite = suite_create("warm");
    TCase *tc = tcase_create("warm");
    TCase *seeded = add_seeded_case(suite, "warm", make_database, remove_database);

    tcase_add_checked_fixture(tc, make_database, remove_database);
    tcase_set_timeout(tc, 120);
    tcase_add_test(tc, test_a_database_comes_from_the_disk_in_large_pieces);
    tcase_add_loop_test(seeded, test_reading_ahead_passes_over_pages_that_are_not_there, 0, 4);
    tcase_add_test(tc, test_a_node_that_stops_reads_ahead_no_further);
    suite_add_tcase(suite, tc);
    return suite;
}
