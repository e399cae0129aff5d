/* kafka_keys.c: see kafka_keys.h. */
#include "import/kafka_keys.h"

#include "base/hash.h"
#include "base/mem.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#define NO_VALUE 0 /* a tombstone, or no record */

/* A record, also in the files. */
struct digest {
    struct hf_hash128 key; /* includes the topic and the partition */
    uint64_t value;
    struct kafka_key_place place;
};

struct key {
    struct hf_table_link link; /* has the low half of the hash */
    uint64_t high;
    struct {
        int64_t offset;
        uint64_t value;
    } last[2]; /* in the source, and in the copy */
    uint32_t topic;
    uint16_t partition, later_sides;
};

static FILE *create_file(struct kafka_keys *k)
{
    char *path = hf_asprintf("%s/holdfast-keys-XXXXXX", k->folder);
    int fd = mkostemp(path, O_CLOEXEC);
    FILE *file = fd >= 0 && unlink(path) == 0 ? fdopen(fd, "w+") : NULL;

    if (!file)
        k->error = errno;
    if (!file && fd >= 0)
        close(fd);
    hf_free(path);
    return file;
}

static void spill(struct kafka_keys *k, const struct digest *d)
{
    FILE **file = &k->files[hf_hash64(&d->key, sizeof d->key, k->depth) % KAFKA_KEY_FILES];

    if (!*file && k->error == 0)
        *file = create_file(k);
    if (*file && k->error == 0 && fwrite(d, sizeof *d, 1, *file) != 1)
        k->error = errno;
}

static void add_digest(struct kafka_keys *k, const struct digest *d)
{
    struct key *key = hf_table_find(&k->table, d->key.low64);

    while (key && key->high != d->key.high64)
        key = hf_table_find_next(&key->link);
    if (!key && k->table.n == k->n_max) {
        spill(k, d);
        return;
    }
    if (!key) {
        key = hf_malloc(sizeof *key);
        *key = (struct key){.high = d->key.high64,
                            .last = {{-1, NO_VALUE}, {-1, NO_VALUE}},
                            .topic = d->place.topic,
                            .partition = d->place.partition};
        hf_table_add(&k->table, &key->link, d->key.low64);
    }
    if (d->place.sides & KAFKA_LATER) {
        key->later_sides |= d->place.sides;
        return;
    }
    for (unsigned side = 0; side < 2; side++) {
        if ((d->place.sides & (1u << side)) && d->place.offset > key->last[side].offset) {
            key->last[side].offset = d->place.offset;
            key->last[side].value = d->value;
        }
    }
}

void kafka_keys_add(struct kafka_keys *k, struct kafka_key_place place, struct hf_slice key, struct hf_slice value)
{
    struct digest d = {hf_hash128(key.ptr, key.len), value.ptr ? hf_hash64(value.ptr, value.len, 0) | 1 : NO_VALUE,
                       place};
    const uint32_t partition[] = {place.topic, place.partition};

    d.key.low64 ^= hf_hash64(partition, sizeof partition, 0);
    add_digest(k, &d);
}

int kafka_keys_finish(struct kafka_keys *k, void (*differ)(void *data, struct kafka_key_place last), void *data)
{
    for (struct key *key = hf_table_first(&k->table), *next; key; key = next) {
        unsigned newer = key->last[1].offset > key->last[0].offset, older = 1 - newer;

        next = hf_table_next(&k->table, &key->link);
        if (differ && k->error == 0 && key->last[0].value != key->last[1].value && !(key->later_sides & (1u << older)))
            differ(data, (struct kafka_key_place){key->last[newer].offset, key->topic, key->partition,
                                                  (uint16_t)(1u << newer)});
        hf_free(key);
    }
    hf_table_free(&k->table);
    for (size_t i = 0; i < KAFKA_KEY_FILES; i++) {
        struct kafka_keys part = {.folder = k->folder, .n_max = k->n_max, .error = k->error, .depth = k->depth + 1};
        FILE *file = k->files[i];
        struct digest d;

        if (!file)
            continue;
        if (part.error == 0 && fseek(file, 0, SEEK_SET) != 0)
            part.error = errno;
        while (differ && part.error == 0 && fread(&d, sizeof d, 1, file) == 1)
            add_digest(&part, &d);
        if (part.error == 0 && ferror(file))
            part.error = EIO;
        (void)fclose(file);
        k->error = kafka_keys_finish(&part, differ, data);
    }
    return k->error;
}
