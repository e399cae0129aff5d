/* damage.c: changes one place in the files of a node as a faulty disk would. See damage.h. */
#include "jepsen/damage.h"

#include "base/mem.h"

#include <fcntl.h>
#include <glob.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define SECTOR    512u
#define BLOCK     4096u
#define RANGE_MAX (4 * BLOCK)

const char *const hj_harm_names[HJ_HARMS] = {"flipped bit", "zeroed range", "misdirected write", "lost write",
                                             "truncation"};

/* Chosen with equal probability, so that small files have their turn. */
static const char *const patterns[] = {
    "state-*.db",    "state-*.db",   "state-*.db-wal", "state-*.db-*", "journal/*.seg",
    "journal/*.seg", "journal/vote", "CURRENT",        "identity",     "*"};

static void read_file(const char *path, struct hf_buf *out)
{
    FILE *f = fopen(path, "re");
    size_t got;

    out->len = 0;
    while (f && (got = fread(hf_buf_reserve(out, 1 << 16), 1, 1 << 16, f)) > 0)
        out->len += got;
    if (f)
        fclose(f);
}

bool hj_target_choose(struct hj_target *t, const char *dir, struct hf_prng *rng)
{
    for (unsigned tries = 0; tries < 100 && t->used == 0; tries++) {
        char *pattern = hf_asprintf("%s/%s", dir, patterns[hf_prng_below(rng, sizeof patterns / sizeof patterns[0])]);
        glob_t found;

        if (glob(pattern, 0, NULL, &found) == 0) {
            snprintf(t->path, sizeof t->path, "%s", found.gl_pathv[hf_prng_below(rng, found.gl_pathc)]);
            globfree(&found);
            read_file(t->path, &t->earlier);
            for (t->used = t->earlier.len; t->used > 0 && t->earlier.data[t->used - 1] == 0; t->used--)
                continue;
        }
        hf_free(pattern);
    }
    t->name = t->used > 0 ? t->path + strlen(dir) + 1 : "";
    return t->used > 0;
}

static size_t at_most(size_t a, size_t b)
{
    return a < b ? a : b;
}

/* The offset of a block that was written since the target was chosen; SIZE_MAX if there is none. */
static size_t changed_block(const struct hj_target *t, const struct hf_buf *now, struct hf_prng *rng)
{
    size_t len = at_most(t->earlier.len, now->len), chosen = SIZE_MAX, n = 0;

    for (size_t at = 0; at < len; at += BLOCK)
        if (memcmp(t->earlier.data + at, now->data + at, at_most(BLOCK, len - at)) != 0 && hf_prng_below(rng, ++n) == 0)
            chosen = at;
    return chosen;
}

/* Returns how many of `bytes` go to *offset. */
static size_t plan(const struct hj_target *t, const struct hf_buf *now, enum hj_harm harm, struct hf_prng *rng,
                   uint8_t bytes[RANGE_MAX], size_t *offset)
{
    size_t used = at_most(t->used, now->len), from = hf_prng_below(rng, used), n;

    *offset = hf_prng_below(rng, used);
    if (harm == HJ_HARM_FLIP) {
        bytes[0] = (uint8_t)(now->data[*offset] ^ 1u << hf_prng_below(rng, 8));
        return 1;
    }
    if (harm == HJ_HARM_ZERO) {
        *offset -= *offset % SECTOR;
        return at_most(SECTOR << hf_prng_below(rng, 6), used - *offset);
    }
    if (harm == HJ_HARM_MISDIRECT) {
        *offset -= *offset % BLOCK;
        from -= from % BLOCK;
        n = at_most(BLOCK, at_most(used - *offset, used - from));
        memcpy(bytes, now->data + from, n);
        return n;
    }
    *offset = changed_block(t, now, rng);
    if (*offset == SIZE_MAX)
        return 0;
    n = at_most(BLOCK, at_most(t->earlier.len, now->len) - *offset);
    memcpy(bytes, t->earlier.data + *offset, n);
    return n;
}

bool hj_target_harm(const struct hj_target *t, enum hj_harm harm, struct hf_prng *rng, size_t *offset)
{
    uint8_t bytes[RANGE_MAX] = {0};
    struct hf_buf now = {0};
    int fd = open(t->path, O_WRONLY | O_CLOEXEC);
    bool is_done;

    if (fd < 0)
        return false;
    read_file(t->path, &now);
    if (harm == HJ_HARM_CUT) {
        *offset = hf_prng_below(rng, t->used);
        is_done = *offset < now.len && ftruncate(fd, (off_t)*offset) == 0;
    } else {
        size_t n = now.len > 0 ? plan(t, &now, harm, rng, bytes, offset) : 0;

        is_done =
            n > 0 && memcmp(now.data + *offset, bytes, n) != 0 && pwrite(fd, bytes, n, (off_t)*offset) == (ssize_t)n;
    }
    close(fd);
    hf_buf_free(&now);
    return is_done;
}

void hj_target_free(struct hj_target *t)
{
    hf_buf_free(&t->earlier);
}
