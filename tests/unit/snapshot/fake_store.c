/* fake_store.c: see fake_store.h. The first page: u64 index, term, configuration index, bytes, u32 level, 16 digest
 * (of what follows the page), 16 history, u32 length + configuration. */
#include "fake_store.h"

#include "base/mem.h"
#include "base/util.h"
#include "inspect/extract.h"

#include <stdio.h>

struct fake_store fake_store;

struct hf_store_hold {
    bool is_released;
    unsigned node;
    struct hf_buf image;
    struct hf_store_info info;
};

struct hf_store_digest {
    char *path;
    bool (*progress)(void *data, uint64_t done, uint64_t total);
    void *data;
    bool is_taken; /* the one share there is */
};

static void digest_of(struct hf_slice bytes, uint8_t out[16])
{
    hf_store_u64(out, bytes.len);
    hf_store_u32(out + 8, hf_crc32c(0, bytes.ptr, bytes.len));
    hf_store_u32(out + 12, hf_crc32c(7, bytes.ptr, bytes.len));
}

void fake_store_image(const struct fake_live *live, struct hf_buf *out)
{
    struct hf_buf page = {0};
    uint8_t digest[16], history[16];
    struct hf_prng prng;
    size_t body = live->bytes - FAKE_PAGE;

    out->len = 0;
    hf_buf_reserve(out, live->bytes);
    memset(out->data, 0, FAKE_PAGE);
    out->len = FAKE_PAGE;
    hf_prng_seed(&prng, live->index);
    for (size_t at = 0; at < body; at += 8) {
        uint8_t eight[8];

        hf_store_u64(eight, hf_prng_next(&prng));
        hf_buf_put(out, eight, body - at < 8 ? body - at : 8);
    }
    digest_of(hf_slice(out->data + FAKE_PAGE, body), digest);
    memset(history, (int)(live->index % 251), sizeof(history));
    hf_buf_put_u64(&page, live->index);
    hf_buf_put_u64(&page, live->term);
    hf_buf_put_u64(&page, live->configuration_index);
    hf_buf_put_u64(&page, live->bytes);
    hf_buf_put_u32(&page, live->level);
    hf_buf_put(&page, digest, 16);
    hf_buf_put(&page, history, 16);
    hf_buf_put_slice(&page, hf_slice_str(live->configuration));
    memcpy(out->data, page.data, page.len);
    hf_buf_free(&page);
}

static bool read_info(struct hf_slice image, struct hf_store_info *info)
{
    struct hf_reader in = hf_reader(hf_slice(image.ptr, image.len < FAKE_PAGE ? image.len : FAKE_PAGE));
    const uint8_t *p;
    uint64_t bytes;

    *info = (struct hf_store_info){0};
    info->meta.applied_index = hf_read_u64(&in);
    info->meta.applied_term = hf_read_u64(&in);
    info->meta.configuration_index = hf_read_u64(&in);
    bytes = hf_read_u64(&in);
    info->level = hf_read_u32(&in);
    p = hf_reader_take(&in, 32);
    if (p != NULL) {
        memcpy(info->meta.digest, p, 16);
        memcpy(info->meta.history, p + 16, 16);
    }
    info->meta.configuration = hf_read_slice(&in);
    hf_buf_put(&info->configuration, info->meta.configuration.ptr, info->meta.configuration.len);
    info->meta.configuration = hf_buf_slice(&info->configuration);
    info->file_bytes = image.len;
    return !in.failed && bytes == image.len && image.len >= FAKE_PAGE;
}

void hf_store_info_free(struct hf_store_info *info)
{
    hf_buf_free(&info->configuration);
}

static struct hf_fs *fs_of(const char *path)
{
    return fake_store.fs[path[1] - '0'];
}

int hf_store_hold_open(const char *path, const char *vfs, struct hf_store_hold **out, char *why, size_t why_size)
{
    unsigned node = (unsigned)(path[1] - '0');
    struct fake_live *live = &fake_store.live[node];
    struct hf_store_hold *h;
    int rc = live->open_rc;

    (void)vfs;
    if (rc == 0 && fake_store.held[node] != 0)
        rc = HF_E_AGAIN;
    if (rc != 0) {
        snprintf(why, why_size, "%s: cannot be opened by this test", path);
        return rc;
    }
    h = hf_calloc(1, sizeof(*h));
    h->node = node;
    live->damage_at = 0;
    fake_store_image(live, &h->image);
    (void)read_info(hf_buf_slice(&h->image), &h->info);
    fake_store.holds_open++;
    fake_store.held[node]++;
    *out = h;
    return 0;
}

const struct hf_store_info *hf_store_hold_info(const struct hf_store_hold *h)
{
    return &h->info;
}

/* As on a disk without room for a rewrite. */
int hf_store_hold_prepare(struct hf_store_hold *h, const char *clean_path, struct hf_copy_wants wants,
                          struct hf_throttle *t, bool *is_clean, char *why, size_t why_size)
{
    (void)clean_path;
    (void)t;
    *is_clean = false;
    if (!fake_store.live[h->node].is_damaged || (!wants.is_clean && !wants.is_verified))
        return 0;
    snprintf(why, why_size, "damaged by this test");
    return HF_E_CORRUPT;
}

/* The size of a part is the length of its name. */
int hf_store_hold_extract(struct hf_store_hold *h, const char *path, const struct hf_extract_spec *part,
                          struct hf_throttle *t, char *why, size_t why_size)
{
    (void)path;
    (void)t;
    fake_store.held[h->node]--;
    h->is_released = true;
    h->info.file_bytes = strlen(part->name);
    return part->fill(&(struct hf_extraction){.why = why, .why_size = why_size}, part->name);
}

int hf_store_hold_read(struct hf_store_hold *h, uint64_t offset, void *buf, size_t n)
{
    struct fake_live *live = &fake_store.live[h->node];
    int rc = live->read_rc;

    if (offset + n > h->image.len)
        return HF_E_CORRUPT;
    if (rc != 0 && offset + n > live->fail_at) {
        live->read_rc = 0;
        return rc;
    }
    memcpy(buf, h->image.data + offset, n);
    if (live->damage_at != 0 && live->damage_at >= offset && live->damage_at < offset + n)
        ((uint8_t *)buf)[live->damage_at - offset] ^= 8;
    return 0;
}

uint64_t hf_store_hold_wal_bytes(struct hf_store_hold *h)
{
    return fake_store.live[h->node].wal_bytes;
}

void hf_store_hold_close(struct hf_store_hold *h)
{
    if (h == NULL)
        return;
    fake_store.holds_open--;
    fake_store.held[h->node] -= !h->is_released;
    hf_store_info_free(&h->info);
    hf_buf_free(&h->image);
    hf_free(h);
}

struct hf_store_digest *hf_store_digest_new(const char *path, const char *vfs,
                                            bool (*progress)(void *data, uint64_t done, uint64_t total), void *data)
{
    struct hf_store_digest *d = hf_calloc(1, sizeof(*d));

    (void)vfs;
    d->path = hf_strdup(path);
    d->progress = progress;
    d->data = data;
    return d;
}

void hf_store_digest_free(struct hf_store_digest *d)
{
    if (d == NULL)
        return;
    hf_free(d->path);
    hf_free(d);
}

static int verify(struct hf_store_digest *d, struct hf_store_info *info, char *why, size_t why_size);

int hf_store_digest_work(struct hf_store_digest *d, char *why, size_t why_size)
{
    struct hf_store_info info = {0};
    int rc = 0;

    if (d->is_taken)
        return 0;
    d->is_taken = true;
    rc = verify(d, &info, why, why_size);
    hf_store_info_free(&info);
    return rc;
}

int hf_store_digest_check(struct hf_store_digest *d, struct hf_store_info *info, char *why, size_t why_size)
{
    fake_store.verified--;
    return verify(d, info, why, why_size);
}

static int verify(struct hf_store_digest *d, struct hf_store_info *info, char *why, size_t why_size)
{
    const char *path = d->path;
    struct hf_fs *fs = fs_of(path);
    struct hf_file *f;
    uint64_t size;
    uint8_t *bytes, digest[16];
    size_t got = 0;
    int rc = fs->open(fs, path, HF_FS_READ, &f);

    if (rc != 0)
        return rc;
    fake_store.verified++;
    rc = fs->size(fs, f, &size);
    bytes = hf_calloc(1, size != 0 ? size : 1);
    if (rc == 0)
        rc = fs->read(fs, f, 0, bytes, size, &got);
    fs->close(fs, f);
    if (rc == 0)
        rc = fake_store.live[path[1] - '0'].verify_rc;
    if (rc == 0 && d->progress != NULL && !d->progress(d->data, 1, 2))
        rc = HF_E_CANCELED;
    if (rc == 0) {
        bool is_good = read_info(hf_slice(bytes, got), info);

        if (is_good) {
            digest_of(hf_slice(bytes + FAKE_PAGE, got - FAKE_PAGE), digest);
            is_good = memcmp(digest, info->meta.digest, 16) == 0;
        }
        if (!is_good) {
            snprintf(why, why_size, "%s: not the rows that its digest is of", path);
            hf_store_info_free(info);
            rc = HF_E_CORRUPT;
        }
    } else {
        snprintf(why, why_size, "%s: cannot be verified by this test", path);
    }
    hf_free(bytes);
    return rc;
}
