/* arena.c: the memory of one call, and structures with their preset values. */
#include "kafka/codec.h"

#include "base/assert.h"
#include "base/mem.h"

#define CHUNK_BYTES_MIN 960u
#define CHUNK_BYTES_MAX (64u << 10)

struct hf_kafka_chunk {
    struct hf_kafka_chunk *next;
    size_t used, size;
    alignas(max_align_t) uint8_t bytes[];
};

/* Chunks grow with the arena. An object that is larger than the next chunk gets one of its own, after the current. */
static struct hf_kafka_chunk *add_chunk(struct hf_kafka_arena *arena, size_t needed)
{
    size_t usual = arena->bytes < CHUNK_BYTES_MAX ? arena->bytes + CHUNK_BYTES_MIN : CHUNK_BYTES_MAX;
    size_t size = needed > usual ? needed : usual;
    struct hf_kafka_chunk *chunk = hf_malloc(sizeof *chunk + size);
    struct hf_kafka_chunk **link = needed > usual && arena->chunks != NULL ? &arena->chunks->next : &arena->chunks;

    *chunk = (struct hf_kafka_chunk){.next = *link, .size = size};
    *link = chunk;
    arena->bytes += size;
    return chunk;
}

void *hf_kafka_arena_alloc(struct hf_kafka_arena *arena, size_t n, size_t size)
{
    struct hf_kafka_chunk *chunk = arena->chunks;
    size_t bytes, padded;

    HF_ASSERT(size == 0 || n <= SIZE_MAX / 2 / size);
    bytes = n * size;
    padded = (bytes + alignof(max_align_t) - 1) & ~(alignof(max_align_t) - 1);
    if (chunk == NULL || chunk->size - chunk->used < padded)
        chunk = add_chunk(arena, padded);
    chunk->used += padded;
    return memset(chunk->bytes + chunk->used - padded, 0, bytes);
}

void *hf_kafka_arena_structs(struct hf_kafka_arena *arena, size_t n, const struct hf_kafka_schema *schema)
{
    uint8_t *first = hf_kafka_arena_alloc(arena, n, schema->size);

    for (const struct hf_kafka_field *f = schema->fields; f < schema->fields + schema->n_fields; f++)
        for (size_t i = 0; f->preset != 0 && i < n; i++)
            hf_kafka_set_number(f->type, first + i * schema->size + f->offset, f->preset);
    return first;
}

void hf_kafka_arena_free(struct hf_kafka_arena *arena)
{
    for (struct hf_kafka_chunk *chunk = arena->chunks, *next; chunk != NULL; chunk = next) {
        next = chunk->next;
        hf_free(chunk);
    }
    *arena = (struct hf_kafka_arena){0};
}
