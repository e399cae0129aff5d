/* test_disk.c: tests the simulated loss of unsynced writes. A process randomly writes, truncates and syncs two files
 * and is killed, while the parent tracks the possible values of each byte. After the power loss, each byte must have
 * its value at the file's last sync or one written since, and some runs must lose data. */
#include "jepsen/run.h"

#include <check.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

enum { FILES = 2, BYTES = 4096, STEPS = 30, LIVES = 3, SEEDS = 40 };

static const char *self, *shim;

/* Nobody copies or removes whole folders here. */
bool hj_run(int netns, const char *const *argv, const char *input)
{
    (void)netns;
    (void)argv;
    (void)input;
    return false;
}

void hj_remove_tree(const char *path)
{
    (void)path;
}

struct file {
    int fd; /* -1: only the model */
    size_t size;
    uint8_t now[BYTES];
    bool may_be[BYTES][256], size_may_be[BYTES + 1];
};

static void forget(struct file *f)
{
    memset(f->may_be, 0, sizeof f->may_be);
    memset(f->size_may_be, 0, sizeof f->size_may_be);
    for (size_t i = 0; i < BYTES; i++)
        f->may_be[i][f->now[i]] = true;
    f->size_may_be[f->size] = true;
}

static void put(struct file *f, size_t at, size_t n, uint8_t value)
{
    uint8_t data[BYTES];

    memset(data, value, n);
    if (f->fd >= 0 && pwrite(f->fd, data, n, (off_t)at) != (ssize_t)n)
        _exit(1);
    for (size_t i = at; i < at + n; i++) {
        f->now[i] = value;
        f->may_be[i][value] = true;
    }
    f->size = at + n > f->size ? at + n : f->size;
    f->size_may_be[f->size] = true;
}

static void cut(struct file *f, size_t size)
{
    if (size >= f->size)
        return;
    if (f->fd >= 0 && ftruncate(f->fd, (off_t)size) != 0)
        _exit(1);
    for (size_t i = size; i < BYTES; i++) {
        f->now[i] = 0;
        f->may_be[i][0] = true;
    }
    f->size = size;
    f->size_may_be[size] = true;
}

/* What one life of the process does. */
static void live(struct file *files, uint64_t seed, unsigned life)
{
    struct hf_prng rng;

    hf_prng_seed(&rng, seed * LIVES + life);
    for (unsigned i = 0; i < STEPS; i++) {
        struct file *f = &files[hf_prng_below(&rng, FILES)];
        uint64_t dice = hf_prng_below(&rng, 10);
        size_t at = (size_t)hf_prng_below(&rng, BYTES);

        if (dice < 7)
            put(f, at, 1 + (size_t)hf_prng_below(&rng, BYTES - at), (uint8_t)(1 + hf_prng_below(&rng, 255)));
        else if (dice == 7)
            cut(f, at);
        else if (f->fd >= 0 && fdatasync(f->fd) != 0)
            _exit(1);
        else if (f->fd < 0)
            forget(f);
    }
}

static void path_of(char *path, size_t size, const char *dir, unsigned i)
{
    snprintf(path, size, "%s/file%u", dir, i);
}

static int be_the_process(const char *dir, uint64_t seed, unsigned life)
{
    static struct file files[FILES];

    for (unsigned i = 0; i < FILES; i++) {
        char path[600];
        struct stat st;

        path_of(path, sizeof path, dir, i);
        files[i].fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0644);
        if (files[i].fd < 0 || fstat(files[i].fd, &st) != 0)
            return 1;
        files[i].size = (size_t)st.st_size;
    }
    live(files, seed, life);
    kill(getpid(), SIGKILL);
    return 1;
}

static void run_process(const char *dir, uint64_t seed, unsigned life)
{
    int status;
    pid_t pid = fork();

    if (pid == 0) {
        char log[600], number[32], which[32];
        const char *asan = getenv("ASAN_OPTIONS");
        char options[600];

        snprintf(log, sizeof log, "%s.undo", dir);
        snprintf(number, sizeof number, "%llu", (unsigned long long)seed);
        snprintf(which, sizeof which, "%u", life);
        snprintf(options, sizeof options, "%s:verify_asan_link_order=0", asan ? asan : "");
        setenv("LD_PRELOAD", shim, 1);
        setenv("HOLDFAST_UNDO_DIR", dir, 1);
        setenv("HOLDFAST_UNDO_LOG", log, 1);
        setenv("ASAN_OPTIONS", options, 1);
        execl(self, self, dir, number, which, (char *)NULL);
        _exit(127);
    }
    ck_assert_int_eq(waitpid(pid, &status, 0), pid);
    ck_assert(WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL);
}

/* Whether anything is not as it was. */
static bool compare(const struct file *f, const char *path, uint64_t seed)
{
    uint8_t data[BYTES + 1];
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    ssize_t n = read(fd, data, sizeof data);

    close(fd);
    ck_assert_int_ge(n, 0);
    ck_assert_msg(n <= BYTES && f->size_may_be[n], "seed %llu: %s has %zd bytes", (unsigned long long)seed, path, n);
    for (ssize_t i = 0; i < n; i++)
        ck_assert_msg(f->may_be[i][data[i]], "seed %llu: byte %zd of %s is %u", (unsigned long long)seed, i, path,
                      data[i]);
    return (size_t)n != f->size || memcmp(data, f->now, (size_t)n) != 0;
}

START_TEST(test_only_what_was_not_synced_is_lost)
{
    char dir[] = "/tmp/holdfast-disk-XXXXXX";
    unsigned with_loss = 0;

    ck_assert_ptr_nonnull(mkdtemp(dir));
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        static struct file files[FILES];
        struct hj_node node = {.dir = dir};
        struct hf_prng rng;
        bool is_lost = false;

        hf_prng_seed(&rng, seed);
        for (unsigned i = 0; i < FILES; i++) {
            memset(&files[i], 0, sizeof files[i]);
            files[i].fd = -1;
            forget(&files[i]);
        }
        /* Killed alone, a process leaves all that it wrote; the next one may sync it. */
        for (unsigned life = 0; life < 1 + seed % LIVES; life++) {
            run_process(dir, seed, life);
            live(files, seed, life);
        }
        hj_disk_lose(&node, &rng);
        for (unsigned i = 0; i < FILES; i++) {
            char path[600];

            path_of(path, sizeof path, dir, i);
            is_lost |= compare(&files[i], path, seed);
            unlink(path);
        }
        with_loss += is_lost;
    }
    ck_assert_uint_gt(with_loss, SEEDS / 4);
    rmdir(dir);
}
END_TEST

int main(int argc, char **argv)
{
    Suite *s = suite_create("jepsen-disk");
    TCase *t = tcase_create("disk");
    SRunner *r = srunner_create(s);
    int failed;

    self = argv[0];
    if (argc == 4) {
        srunner_free(r);
        return be_the_process(argv[1], strtoull(argv[2], NULL, 10), (unsigned)strtoul(argv[3], NULL, 10));
    }
    shim = getenv("HOLDFAST_UNDO_SHIM");
    tcase_add_test(t, test_only_what_was_not_synced_is_lost);
    tcase_set_timeout(t, 300);
    suite_add_tcase(s, t);
    srunner_run_all(r, CK_ENV);
    failed = srunner_ntests_failed(r);
    srunner_free(r);
    return failed || !shim;
}
