/* fuzz_redo.c: modified redo files with valid checksums. Restoring must end at an index within the journal and leave
 * the database unchanged.
 *
 * The input is a list of patches to a small file that contains every kind of record: u16 offset, u8 length, bytes. */
#include "fuzz.h"

#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"
#include "store/redo.h"
#include "store/redo_format.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define ENTRIES 3u

static struct hf_buf base;
static char dir[64], path[96], why[1024];

static void remove_dir(void)
{
    static const char *const ends[] = {"", "-wal", "-shm", "-synced"};
    char name[128];

    for (size_t i = 0; i < sizeof(ends) / sizeof(ends[0]); i++) {
        snprintf(name, sizeof(name), "%s%s", path, ends[i]);
        (void)unlink(name);
    }
    (void)rmdir(dir);
}

static struct hf_store *open_store(void)
{
    struct hf_store_config config = {.path = path, .redo_rows_min = 1};
    struct hf_store *s;

    HF_ASSERT(hf_store_open(&config, NULL, &s, why, sizeof(why)) == 0);
    HF_ASSERT(hf_store_meta(s)->applied_index == 0);
    return s;
}

static void change_state(struct hf_store *s, uint64_t index)
{
    struct hf_slice a = hf_slice_str("a"), h = hf_slice_str("h");
    struct hf_row row = {.type = HF_TYPE_STRING, .version = index << 16, .value = a};
    static const char large[1100];

    if (index == 1) {
        hf_store_setting_put(s, a, a);
        HF_ASSERT(hf_store_lease_put(s, &(struct hf_lease){.id = 7, .ttl_ms = 100, .expires_at_ms = 101}));
        HF_ASSERT(hf_store_session_put(s, &(struct hf_session){.id = 8, .ttl_ms = 100, .expires_at_ms = 101}));
        hf_store_session_keep(s, 8, &(struct hf_session_result){.seq = 1, .reply = a});
        hf_store_put(s, a, &row);
    } else if (index == 2) {
        hf_store_del(s, a);
        hf_store_item_put(s, h, HF_TYPE_HASH, row.version,
                          &(struct hf_item){.name = a, .value = hf_slice(large, sizeof(large)), .expires_at_ms = 50});
    } else {
        hf_store_del(s, h);
        hf_store_select(s, 1);
        row.lease = 7;
        hf_store_put(s, a, &row);
    }
}

static void make_base(void)
{
    struct hf_redo_piece piece;
    struct hf_store *s;

    snprintf(dir, sizeof(dir), "%s", access("/dev/shm", W_OK) == 0 ? "/dev/shm/hf-redo-XXXXXX" : "/tmp/hf-redo-XXXXXX");
    HF_ASSERT(mkdtemp(dir) != NULL);
    HF_ASSERT(atexit(remove_dir) == 0);
    snprintf(path, sizeof(path), "%s/state-1.db", dir);
    s = open_store();
    for (uint64_t index = 1; index <= ENTRIES; index++) {
        hf_store_begin(s, index, 1, 1);
        change_state(s, index);
        hf_store_end(s, hf_slice_str("entry"));
        while (hf_store_redo_is_behind(s)) {
            hf_store_redo_piece(s, false, &piece);
            hf_buf_put(&base, piece.bytes.data, piece.bytes.len);
            hf_buf_free(&piece.bytes);
        }
    }
    hf_store_abandon(s);
}

static void change_file(uint8_t *file, struct hf_reader *in)
{
    while (hf_reader_left(in) >= 4) {
        size_t place = hf_read_u16(in) % base.len, n = hf_read_u8(in);

        n = n < hf_reader_left(in) ? n : hf_reader_left(in);
        n = n < base.len - place ? n : base.len - place;
        memcpy(file + place, hf_read_bytes(in, n).ptr, n);
    }
}

static void seal(uint8_t *file, uint64_t checksum)
{
    for (size_t at = 0; base.len - at >= REDO_HEADER_BYTES;) {
        uint32_t len = hf_load_u32(file + at);

        if (len > base.len - at - REDO_HEADER_BYTES)
            return;
        checksum = redo_checksum(checksum, hf_slice(file + at + REDO_HEADER_BYTES, len));
        hf_store_u64(file + at + 4, checksum);
        at += REDO_HEADER_BYTES + len;
    }
}

static uint64_t open_file(void *data, uint64_t base_index)
{
    (void)data;
    return base_index == 0 ? base.len : 0;
}

static bool read_file(void *data, uint64_t offset, void *buf, size_t n)
{
    HF_ASSERT(offset + n <= base.len);
    memcpy(buf, (const uint8_t *)data + offset, n);
    return true;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct hf_reader in = hf_reader(hf_slice(data, size));
    struct hf_redo_source source = {.open = open_file, .read = read_file};
    struct hf_store *s;
    uint8_t *file;

    hf_log_silence(true);
    if (base.len == 0)
        make_base();
    source.data = file = hf_memdup(base.data, base.len);
    s = open_store();
    change_file(file, &in);
    seal(file, redo_seed(s));
    HF_ASSERT(hf_store_restore(s, &source, ENTRIES, why, sizeof(why)) == 0);
    HF_ASSERT(hf_store_meta(s)->applied_index <= ENTRIES);
    HF_ASSERT(memcmp(file, base.data, base.len) != 0 || hf_store_meta(s)->applied_index == ENTRIES);
    hf_store_abandon(s);
    hf_free(file);
    return 0;
}
