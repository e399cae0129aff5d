/* fuzz_state.c: modified database files, as might come from another node or a backup. Inspection and verification must
 * return a result. A file that passes verification must open with the correct digest, or be rejected with a reason (one
 * byte of SQLite's header makes a valid file read-only).
 *
 * The input is a list of patches to a small database with a row of each kind: u8 page, u16 offset in the page, u8
 * length, bytes. A page number beyond the last page truncates the file. */
#include "fuzz.h"

#include "harness.h"

#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"
#include "inspect/inspect.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define PAGE 4096u

static const char *const lines[] = {
    "SET a 1",
    "SET b 2 PX 100000",
    "INCR n",
    "HF.SESSION OPEN 60000",
    "HF.ONCE 327680 1 SET c 3",
    "HF.LEASE GRANT 60000",
    "HF.LOCK l me 60000",
};

static struct hf_slice base;
static char dir[64], path[96], why[1024];

static void clean(void)
{
    static const char *const ends[] = {"", "-wal", "-shm", "-journal", "-synced"};
    char name[128];

    for (size_t i = 0; i < sizeof(ends) / sizeof(ends[0]); i++) {
        snprintf(name, sizeof(name), "%s%s", path, ends[i]);
        (void)unlink(name);
    }
}

static void remove_dir(void)
{
    clean();
    (void)rmdir(dir);
}

static void make_base(void)
{
    static struct harness h;
    struct hf_store_hold *hold;
    struct hf_buf text = {0};
    char live[128];
    uint8_t *bytes;
    size_t n;

    snprintf(dir, sizeof(dir), "%s",
             access("/dev/shm", W_OK) == 0 ? "/dev/shm/hf-state-XXXXXX" : "/tmp/hf-state-XXXXXX");
    HF_ASSERT(mkdtemp(dir) != NULL);
    HF_ASSERT(atexit(remove_dir) == 0);
    snprintf(path, sizeof(path), "%s/state-1.db", dir);
    harness_open(&h);
    for (size_t i = 0; i < sizeof(lines) / sizeof(lines[0]); i++)
        harness_run_line(&h, lines[i], &text);
    hf_buf_free(&text);
    HF_ASSERT(hf_store_commit(h.store) == 0);
    snprintf(live, sizeof(live), "%s/state-1.db", h.dir);
    HF_ASSERT(hf_store_hold_open(live, NULL, &hold, why, sizeof(why)) == 0);
    n = (size_t)hf_store_hold_info(hold)->file_bytes;
    bytes = hf_malloc(n);
    HF_ASSERT(hf_store_hold_read(hold, 0, bytes, n) == 0);
    hf_store_hold_close(hold);
    harness_close(&h);
    base = hf_slice(bytes, n);
}

/* How much of the file is left. */
static size_t change(uint8_t *file, struct hf_reader *in)
{
    size_t size = base.len;

    while (hf_reader_left(in) >= 5) {
        size_t page = hf_read_u8(in), place = hf_read_u16(in) % PAGE, n = hf_read_u8(in);
        struct hf_slice bytes;

        if (page >= base.len / PAGE) {
            size = page % 16 * PAGE + place < base.len ? page % 16 * PAGE + place : base.len;
            continue;
        }
        if (n > hf_reader_left(in))
            n = hf_reader_left(in);
        if (n > PAGE - place)
            n = PAGE - place;
        bytes = hf_read_bytes(in, n);
        if (n != 0)
            memcpy(file + page * PAGE + place, bytes.ptr, n);
    }
    return size;
}

static void open_verified(const struct hf_store_info *info)
{
    struct hf_store_config config = {.path = path, .memory_max = 1 << 20};
    struct hf_stats *stats = hf_stats_new();
    struct hf_store *s;

    why[0] = '\0';
    if (hf_store_open(&config, stats, &s, why, sizeof(why)) == 0) {
        HF_ASSERT(hf_store_meta(s)->applied_index == info->meta.applied_index);
        HF_ASSERT(hf_store_digest_is_right(s));
        hf_store_close(s);
    } else {
        HF_ASSERT(why[0] != '\0');
    }
    hf_stats_free(stats);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct hf_reader in = hf_reader(hf_slice(data, size));
    struct hf_store_info info, verified;
    uint8_t *file;
    int fd, rc_inspect, rc_verify;

    hf_log_silence(true);
    if (base.len == 0)
        make_base();
    clean();
    file = hf_memdup(base.ptr, base.len);
    size = change(file, &in);
    fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    HF_ASSERT(fd >= 0);
    HF_ASSERT(write(fd, file, size) == (ssize_t)size);
    close(fd);
    hf_free(file);
    why[0] = '\0';
    rc_inspect = hf_store_inspect(path, NULL, &info, why, sizeof(why));
    HF_ASSERT(rc_inspect == 0 || why[0] != '\0');
    why[0] = '\0';
    rc_verify = hf_store_verify(path, NULL, &verified, NULL, NULL, why, sizeof(why));
    HF_ASSERT(rc_verify == 0 || why[0] != '\0');
    HF_ASSERT(rc_inspect == 0 || rc_verify != 0);
    if (rc_verify == 0) {
        open_verified(&verified);
        hf_store_info_free(&verified);
    }
    if (rc_inspect == 0)
        hf_store_info_free(&info);
    clean();
    return 0;
}
