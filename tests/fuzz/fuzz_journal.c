/* fuzz_journal.c: journal segments. The journal opens or is rejected; inspection and opening agree, and a rejection
 * changes nothing. An opened journal has no gaps, accepts new entries and keeps its old ones, and the node's term is
 * not lower than any entry's.
 *
 * The input begins with a byte of flags:
 *
 *   0x80  repair the checksums, positions and lengths of batches
 *   0x40  also repair the link from each batch to the previous one
 *   0x20  truncate the newest entry before appending
 *   0x10  use the bytes after the segments as the file `vote` (none: no such file), instead of a valid one
 *   0x03  the number of segments minus one
 *
 * Each segment follows as a u16 length and the bytes after its 4096-byte header, which is always valid. */
#include "fuzz.h"

#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"
#include "journal/format.h"
#include "journal/journal.h"
#include "sim/world.h"

#include <stdio.h>

#define DIR      "j"
#define SALT     77u
#define LINK     0x40u
#define REPAIR   0x80u
#define TRUNCATE 0x20u
#define VOTE     0x10u
#define APPENDED 3u

static uint64_t n_durable;

static void on_durable(void *data, uint64_t index)
{
    (void)data;
    n_durable = index;
}

static void on_vote_durable(void *data)
{
    (void)data;
}

static void on_failed(void *data, int err, const char *what)
{
    (void)data;
    (void)err;
    hf_fatal("a write failed: %s", what);
}

static const struct hf_journal_events events = {
    .on_durable = on_durable, .on_vote_durable = on_vote_durable, .on_failed = on_failed};

/* ---- the input ----------------------------------------------------------------------------------- */

/* Where a batch seems to begin it gets what it needs to be one. */
static void repair(uint8_t *body, size_t size, unsigned mode, uint64_t segment, uint64_t *prev_end, uint32_t *prev_crc)
{
    for (size_t at = 0; at + HF_JBATCH_HEADER_BYTES <= size;) {
        uint8_t *b = body + at;
        uint64_t offset = HF_JSEG_HEADER_BYTES + at;
        size_t len;

        if (!hf_jbatch_has_magic(b)) {
            at += HF_JBATCH_ALIGN;
            continue;
        }
        len = hf_load_u32(b + 76) % 4096 / 8 * 8;
        if (len > size - at - HF_JBATCH_HEADER_BYTES)
            len = (size - at - HF_JBATCH_HEADER_BYTES) / 8 * 8;
        hf_store_u64(b + 8, segment);
        hf_store_u64(b + 16, SALT);
        hf_store_u64(b + 24, offset);
        hf_store_u32(b + 76, (uint32_t)len);
        hf_store_u32(b + 84, hf_crc32c(0, b + HF_JBATCH_HEADER_BYTES, len));
        if ((mode & LINK) != 0) {
            hf_store_u64(b + 40, *prev_end);
            hf_store_u32(b + 80, *prev_crc);
        }
        *prev_crc = hf_crc32c(0, b, 92);
        hf_store_u32(b + 92, *prev_crc);
        at += HF_JBATCH_HEADER_BYTES + len;
        *prev_end = HF_JSEG_HEADER_BYTES + at;
    }
}

static void put_file(struct hf_fs *fs, const char *name, const struct hf_buf *content)
{
    char path[64];
    struct hf_file *f;

    snprintf(path, sizeof(path), DIR "/%s", name);
    HF_ASSERT(fs->open(fs, path, HF_FS_WRITE | HF_FS_CREATE, &f) == 0);
    HF_ASSERT(fs->write(fs, f, 0, content->data, content->len) == 0);
    HF_ASSERT(fs->sync(fs, f) == 0);
    fs->close(fs, f);
}

static void put_vote(struct hf_fs *fs, unsigned mode, struct hf_reader *in)
{
    struct hf_jvote vote = {.sequence = 1, .term = 1};
    struct hf_slice rest = hf_read_bytes(in, hf_reader_left(in));
    struct hf_buf file = {0};

    if ((mode & VOTE) == 0) {
        for (size_t slot = 0; slot < 2; slot++) {
            hf_jvote_encode(hf_buf_reserve(&file, HF_JVOTE_SLOT_BYTES), &vote);
            file.len += HF_JVOTE_SLOT_BYTES;
        }
    } else {
        hf_buf_put(&file, rest.ptr, rest.len);
    }
    if (file.len != 0)
        put_file(fs, "vote", &file);
    hf_buf_free(&file);
}

static void put_files(struct hf_fs *fs, unsigned mode, struct hf_reader *in)
{
    uint64_t prev_end = 0;
    uint32_t prev_crc = 0;
    struct hf_buf file = {0};

    HF_ASSERT(fs->mkdir(fs, DIR) == 0);
    for (uint64_t segment = 1; segment <= 1 + (mode & 3); segment++) {
        struct hf_jseg_header header = {.id = segment, .salt = SALT};
        size_t n = hf_read_u16(in);
        char name[HF_JSEG_NAME_BYTES];
        struct hf_slice body = hf_read_bytes(in, n < hf_reader_left(in) ? n : hf_reader_left(in));
        uint8_t *copy = body.len != 0 ? hf_memdup(body.ptr, body.len) : NULL;

        if ((mode & REPAIR) != 0)
            repair(copy, body.len, mode, segment, &prev_end, &prev_crc);
        hf_buf_reserve(&file, HF_JSEG_HEADER_BYTES);
        hf_jseg_encode(file.data, &header);
        file.len = HF_JSEG_HEADER_BYTES;
        hf_buf_put(&file, copy, body.len);
        hf_jseg_name(name, segment);
        put_file(fs, name, &file);
        hf_free(copy);
    }
    put_vote(fs, mode, in);
    hf_buf_free(&file);
}

/* ---- what must hold ------------------------------------------------------------------------------ */

struct log { /* what a walk saw */
    uint64_t next, term, n, until;
    uint32_t sum; /* over the entries before `until` */
};

static int take_entry(void *data, struct hf_log_entry *e)
{
    struct log *log = data;
    uint64_t fields[2] = {e->index, e->term};

    HF_ASSERT(log->next == 0 || e->index == log->next);
    log->next = e->index + 1;
    log->term = e->term > log->term ? e->term : log->term;
    log->n++;
    if (e->index < log->until) {
        log->sum = hf_crc32c(log->sum, fields, sizeof(fields));
        log->sum = hf_crc32c(log->sum, e->data, e->len);
    }
    return 0;
}

static int look(struct hf_fs *fs, struct hf_journal_state *state, struct log *log, uint64_t until, char why[1024])
{
    *log = (struct log){.until = until};
    return hf_journal_look(fs, DIR, state, take_entry, log, why, 1024);
}

static void append(struct hf_sim_world *world, struct hf_journal *j, const struct hf_journal_state *state)
{
    uint64_t next = hf_journal_next_index(j);

    for (uint64_t i = 0; i < APPENDED; i++) {
        struct hf_log_entry *e = hf_log_entry_new(HF_ENTRY_COMMAND, next + i, state->term + 1, (uint32_t)i * 5);

        memset(e->data, (int)i, e->len);
        hf_journal_append(j, &e, 1);
        hf_log_entry_unref(e);
    }
    hf_sim_world_run_until(world, hf_sim_world_now_ms(world) + 1000);
    HF_ASSERT(n_durable == next + APPENDED - 1);
}

static void check_open(struct hf_sim_world *world, struct hf_fs *fs, struct hf_journal *j, unsigned mode,
                       const struct hf_journal_state *state)
{
    struct log before = {.until = state->next_index}, after;
    struct hf_journal_state again;
    uint64_t kept = state->next_index;
    char why[1024];
    bool has_room = state->next_index < UINT64_MAX / 2 && state->term < UINT64_MAX / 2;

    HF_ASSERT(state->first_index <= state->next_index);
    if (has_room && (mode & TRUNCATE) != 0 && kept > state->first_index)
        kept--;
    before.until = kept;
    HF_ASSERT(hf_journal_scan(j, state->first_index, HF_JOURNAL_WHOLE, take_entry, &before) == 0);
    HF_ASSERT(before.n == state->next_index - state->first_index);
    HF_ASSERT(state->term >= before.term);
    if (kept < state->next_index)
        hf_journal_truncate_suffix(j, kept);
    if (has_room)
        append(world, j, state);
    hf_journal_close(j);
    HF_ASSERT(look(fs, &again, &after, kept, why) == 0);
    HF_ASSERT(again.first_index == state->first_index);
    HF_ASSERT(again.next_index == (has_room ? kept + APPENDED : kept));
    HF_ASSERT(after.sum == before.sum);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct hf_reader in = hf_reader(hf_slice(data, size));
    struct hf_journal_config config = {.dir = DIR, .segment_bytes = 64 << 10};
    struct hf_sim_world *world = hf_sim_world_new(1);
    struct hf_sim_node *node = hf_sim_node_new(world, 0);
    struct hf_env *env = hf_sim_node_env(node);
    struct hf_stats *stats = hf_stats_new();
    struct hf_journal_state looked, opened, again;
    unsigned mode = hf_read_u8(&in);
    char why[1024] = "", why_open[1024] = "";
    struct hf_journal *j;
    struct log log;
    int rc, rc_open;

    hf_log_silence(true);
    n_durable = 0;
    put_files(env->fs, mode, &in);
    rc = look(env->fs, &looked, &log, UINT64_MAX, why);
    rc_open = hf_journal_open(env, &config, &events, stats, &opened, &j, why_open, sizeof(why_open));
    HF_ASSERT(rc == rc_open);
    if (rc == 0) {
        HF_ASSERT(looked.first_index == opened.first_index);
        HF_ASSERT(looked.next_index == opened.next_index);
        HF_ASSERT(looked.term == opened.term);
        HF_ASSERT(looked.vote == opened.vote);
        HF_ASSERT(looked.torn_tail == opened.torn_tail);
        check_open(world, env->fs, j, mode, &opened);
    } else {
        HF_ASSERT(why[0] != '\0');
        HF_ASSERT(strcmp(why, why_open) == 0);
        HF_ASSERT(look(env->fs, &again, &log, UINT64_MAX, why) == rc);
        HF_ASSERT(strcmp(why, why_open) == 0);
    }
    HF_ASSERT(hf_sim_disk_open_files(hf_sim_node_fs(node)) == 0);
    hf_stats_free(stats);
    hf_sim_node_free(node);
    hf_sim_world_free(world);
    return 0;
}
