/* redo_disk.c: see redo_disk.h. */
#include "redo_disk.h"

#include "base/mem.h"
#include "store/internal.h"
#include "store/redo.h"

void redo_disk_free(struct redo_disk *d)
{
    for (unsigned i = 0; i < d->n; i++)
        hf_buf_free(&d->at[i].bytes);
    hf_free(d->at);
    *d = (struct redo_disk){0};
}

struct hf_buf *redo_disk_file(struct redo_disk *d, uint64_t base)
{
    for (unsigned i = 0; i < d->n; i++) {
        if (d->at[i].base == base) {
            d->open = i;
            return &d->at[i].bytes;
        }
    }
    return NULL;
}

static void append(struct redo_disk *d, struct hf_store *s, bool is_last)
{
    struct hf_redo_piece piece;
    struct hf_buf *file;
    size_t old_len;

    hf_store_redo_piece(s, is_last, &piece);
    file = redo_disk_file(d, piece.base_index);
    if (!file) {
        ck_assert(piece.is_first);
        d->at = hf_realloc(d->at, (d->n + 1) * sizeof d->at[0]);
        d->at[d->n] = (struct redo_file){.base = piece.base_index};
        file = &d->at[d->n++].bytes;
    }
    old_len = file->len;
    file->len = piece.is_first ? 0 : d->written;
    hf_buf_put(file, piece.bytes.data, piece.bytes.len);
    d->written = file->len;
    file->len = old_len > file->len ? old_len : file->len;
    hf_buf_free(&piece.bytes);
}

void redo_disk_save(struct redo_disk *d, struct hf_store *s)
{
    if (hf_store_redo_is_due(s))
        append(d, s, false);
}

void redo_disk_complete(struct redo_disk *d, struct hf_store *s)
{
    while (hf_store_redo_is_behind(s))
        append(d, s, true);
}

enum wrote redo_disk_step_writer(struct redo_disk *d, struct hf_store *s, uint64_t n)
{
    enum wrote wrote;

    if (s->writer->phase == PHASE_IDLE && !s->writer->is_committed && n % 8 != 0)
        redo_disk_complete(d, s);
    wrote = step_writer(s, n);
    redo_disk_save(d, s);
    return wrote;
}

static uint64_t open_file(void *data, uint64_t base)
{
    struct redo_disk *d = data;
    const struct hf_buf *file = redo_disk_file(d, base);

    d->n_opened += file != NULL;
    return file ? file->len : 0;
}

static bool read_file(void *data, uint64_t offset, void *buf, size_t n)
{
    const struct redo_disk *d = data;
    const struct hf_buf *file = &d->at[d->open].bytes;

    ck_assert_uint_le(offset + n, file->len);
    memcpy(buf, file->data + offset, n);
    return true;
}

uint64_t redo_disk_restore(struct redo_disk *d, struct hf_store *s, uint32_t rows_min, uint64_t index_max)
{
    struct hf_redo_source source = {.data = d, .open = open_file, .read = read_file};
    uint64_t durable = hf_store_durable_index(s), index;
    char why[512] = "";

    s->redo.rows_min = rows_min;
    d->n_opened = 0;
    ck_assert_msg(hf_store_restore(s, &source, index_max, why, sizeof why) == 0, "%s", why);
    index = hf_store_meta(s)->applied_index;
    ck_assert_uint_eq(hf_store_durable_index(s), durable);
    ck_assert(index == durable || (index > durable && index <= index_max));
    d->n_restored += index != durable;
    d->n_merged += index != durable && d->n_opened > 1;
    cache_check(&s->cache);
    return index;
}

void redo_disk_shake(struct redo_disk *d, struct hf_prng *p)
{
    uint64_t kind = hf_prng_below(p, 8), back = hf_prng_below(p, 2);
    struct hf_buf *file = back < d->n ? &d->at[d->n - 1 - back].bytes : NULL;

    if (!file || file->len == 0)
        return;
    if (kind == 0)
        file->len = hf_prng_below(p, file->len);
    else if (kind == 1)
        file->data[hf_prng_below(p, file->len)] ^= 0x10;
}
