/* readers.c: a per-process cache of the scripts and functions that are declared read-only (no-writes). The state thread
 * fills it, and the loop consults it before it routes EVALSHA or FCALL as a read. The cache may be stale or lose an
 * entry; the command then runs as a write.
 *
 * A name is stored as an 8-byte hash in one of the positions of its bucket. */
#include "command/ops.h"
#include "script/cache.h"
#include "script/call.h"
#include "script/script.h"

#include <stdatomic.h>

#define BUCKETS       8192u /* together twice the scripts that a state can have */
#define BUCKET_PLACES 4u

static_assert(BUCKETS * BUCKET_PLACES >= 2 * HF_SCRIPTS_MAX, "few buckets are too small for the names that they get");

static _Atomic uint64_t places[BUCKETS][BUCKET_PLACES]; /* 0 = free */

/* FNV-1a, which is as good for the SHA-1 of a script as for the name of a function. */
static uint64_t hash_of(uint64_t realm, char kind, struct hf_slice name)
{
    uint64_t h = (14695981039346656037u ^ realm * 0x9e3779b97f4a7c15u ^ (uint8_t)kind) * 1099511628211u;

    for (size_t i = 0; i < name.len; i++)
        h = (h ^ name.ptr[i]) * 1099511628211u;
    return h != 0 ? h : 1;
}

static _Atomic uint64_t *bucket_of(uint64_t hash)
{
    return places[(hash >> 32) % BUCKETS];
}

bool script_is_reader(uint64_t realm, char kind, struct hf_slice name)
{
    uint64_t hash = hash_of(realm, kind, name);
    _Atomic uint64_t *bucket = bucket_of(hash);

    for (unsigned i = 0; i < BUCKET_PLACES; i++)
        if (atomic_load_explicit(&bucket[i], memory_order_relaxed) == hash)
            return true;
    return false;
}

void script_note_reader(uint64_t realm, char kind, struct hf_slice name, bool is_reader)
{
    uint64_t hash = hash_of(realm, kind, name);
    _Atomic uint64_t *bucket = bucket_of(hash), *place = &bucket[hash % BUCKET_PLACES];

    for (unsigned i = 0; i < BUCKET_PLACES; i++) {
        uint64_t other = atomic_load_explicit(&bucket[i], memory_order_relaxed);

        if (other == hash) {
            if (!is_reader)
                atomic_store_explicit(&bucket[i], 0, memory_order_relaxed);
            return;
        }
        if (other == 0)
            place = &bucket[i];
    }
    if (is_reader)
        atomic_store_explicit(place, hash, memory_order_relaxed);
}

bool hf_script_seems_to_read(uint64_t realm, const struct hf_command *row, const struct hf_args *args)
{
    uint8_t id[SCRIPT_ID_BYTES];

    if (row->op == HF_OP_FCALL)
        return script_is_reader(realm, 'f', args->at[1]);
    return args->at[1].len == 2 * sizeof id && hf_parse_hex(args->at[1], id) &&
           script_is_reader(realm, 's', hf_slice(id, sizeof id));
}

void hf_script_forget_readers(void)
{
    for (unsigned i = 0; i < BUCKETS * BUCKET_PLACES; i++)
        atomic_store_explicit(&places[i / BUCKET_PLACES][i % BUCKET_PLACES], 0, memory_order_relaxed);
}
