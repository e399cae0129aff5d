/* file.c: references to blocks, the names of segment files, and checked reads. Any thread. */
#include "records/internal.h"

#include "base/hash.h"
#include "base/mem.h"

#include <inttypes.h>

#define NAME_DIGITS 12u /* zero-padded, so that names sort by age */
#define NAME_SUFFIX ".seg"

void hf_block_put(struct hf_buf *out, const struct hf_block *block)
{
    hf_buf_put_u64(out, block->segment);
    hf_buf_put_u64(out, block->position);
    hf_buf_put_u32(out, block->length);
    hf_buf_put(out, block->hash, sizeof block->hash);
}

void hf_block_read(struct hf_reader *in, struct hf_block *block)
{
    const uint8_t *hash;

    *block = (struct hf_block){0};
    block->segment = hf_read_u64(in);
    block->position = hf_read_u64(in);
    block->length = hf_read_u32(in);
    hash = hf_reader_take(in, sizeof block->hash);
    if (hash)
        memcpy(block->hash, hash, sizeof block->hash);
}

void records_hash(struct hf_slice bytes, uint8_t hash[16])
{
    struct hf_hash128 h = hf_hash128(bytes.ptr, bytes.len);

    /* The canonical form of xxHash is big-endian. */
    hf_store_u64(hash, __builtin_bswap64(h.high64));
    hf_store_u64(hash + 8, __builtin_bswap64(h.low64));
}

bool hf_block_matches(const struct hf_block *block, struct hf_slice bytes)
{
    uint8_t hash[sizeof block->hash];

    if (bytes.len != block->length)
        return false;
    records_hash(bytes, hash);
    return memcmp(hash, block->hash, sizeof hash) == 0;
}

char *hf_segment_path(const char *dir, uint64_t segment)
{
    return hf_asprintf("%s/%0*" PRIu64 NAME_SUFFIX, dir, (int)NAME_DIGITS, segment);
}

bool hf_segment_parse_name(const char *name, uint64_t *segment)
{
    size_t n = strspn(name, "0123456789");

    if (n < NAME_DIGITS || n > 19 || (n > NAME_DIGITS && name[0] == '0') || strcmp(name + n, NAME_SUFFIX) != 0)
        return false;
    *segment = 0;
    for (size_t i = 0; i < n; i++)
        *segment = *segment * 10 + (uint64_t)(name[i] - '0');
    return *segment != 0;
}

int records_load(struct hf_fs *fs, const char *dir, const struct hf_block *block, uint8_t *into)
{
    char *path = hf_segment_path(dir, block->segment);
    struct hf_file *file;
    size_t got = 0;
    int err = fs->open(fs, path, HF_FS_READ, &file);

    hf_free(path);
    if (err != 0)
        return err;
    err = fs->read(fs, file, block->position, into, block->length, &got);
    fs->close(fs, file);
    if (err == 0 && !hf_block_matches(block, hf_slice(into, got)))
        err = HF_E_CORRUPT;
    return err;
}

int hf_block_load(struct hf_fs *fs, const char *dir, const struct hf_block *block, struct hf_buf *out)
{
    int err = records_load(fs, dir, block, hf_buf_reserve(out, block->length));

    if (err == 0)
        out->len += block->length;
    return err;
}
