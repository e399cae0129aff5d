/* usage.c: see usage.h. The table has a tag of 32 bits from the hash of each key, in buckets of one cache line. A full
 * bucket drops its coldest key, so a key that the table lacks is colder than most. The table grows by linear hashing,
 * one bucket at a time, and never moves as a whole. */
#include "store/usage.h"

#include "base/mem.h"
#include "store/internal.h"

#define SLOTS           7u
#define KEYS_PER_BUCKET 2u /* on average; a bucket that is not split yet has up to twice as many */
#define CHUNK_BUCKETS   1024u
#define BUCKETS_MAX     (1u << 20) /* 64 MiB */
#define TICK_MS         4u         /* times wrap after 198 days */
#define MINUTE_TICKS    (60000u / TICK_MS)
#define FREQUENCY_NEW   5u /* as in Redis, so that a new key is not the first victim */
#define UNREPORTED_MAX  32768u

struct bucket {
    uint32_t tags[SLOTS]; /* 0 = free */
    uint32_t used_at[SLOTS];
    uint8_t frequencies[SLOTS];
    uint8_t unreported; /* one bit for each slot */
};

struct slot {
    struct bucket *bucket;
    unsigned i; /* SLOTS = the bucket lacks the tag */
};

struct hf_usage {
    struct hf_env *env;
    struct hf_prng prng;
    struct hf_usage_rules rules;
    uint64_t created_ms;
    struct bucket *chunks[BUCKETS_MAX / CHUNK_BUCKETS];
    uint32_t n_buckets, mask; /* mask + 1 is the least power of two above n_buckets */
    /* The store changes a row by removing it and adding it again. It is deleted if something else happens first. */
    uint32_t removed_tag;
    uint64_t removed_index;
    uint32_t written_tag; /* a command may change its key many times, which is one use */
    uint64_t written_version;
    struct hf_buf unreported; /* tags */
    atomic_bool has_report;
};

/* ---- the table ----------------------------------------------------------------------------------- */

/* Samples are ranges of the upper bits of the hash, and its lowest bits are the database. */
static uint32_t tag_of(uint64_t hash)
{
    uint32_t tag = (uint32_t)(hash >> 8);

    return tag != 0 ? tag : 1;
}

static uint32_t now_of(const struct hf_usage *u)
{
    return (uint32_t)((u->env->boot_ms(u->env) - u->created_ms) / TICK_MS);
}

static struct bucket *bucket_at(const struct hf_usage *u, uint32_t i)
{
    return &u->chunks[i / CHUNK_BUCKETS][i % CHUNK_BUCKETS];
}

static struct slot find(const struct hf_usage *u, uint32_t tag)
{
    struct slot at = {bucket_at(u, tag & ((tag & u->mask) < u->n_buckets ? u->mask : u->mask / 2)), 0};

    while (at.i < SLOTS && at.bucket->tags[at.i] != tag)
        at.i++;
    return at;
}

static void clear(struct slot at)
{
    at.bucket->tags[at.i] = 0;
    at.bucket->unreported &= (uint8_t)~(1u << at.i);
}

static void forget(const struct hf_usage *u, uint32_t tag)
{
    struct slot at = find(u, tag);

    if (at.i < SLOTS)
        clear(at);
}

static void add_bucket(struct hf_usage *u)
{
    uint32_t n = u->n_buckets;
    struct bucket *from = bucket_at(u, n & u->mask / 2), *to;

    if (n % CHUNK_BUCKETS == 0)
        u->chunks[n / CHUNK_BUCKETS] = hf_calloc(CHUNK_BUCKETS, sizeof *to);
    to = bucket_at(u, n);
    *to = *from;
    for (unsigned i = 0; i < SLOTS; i++)
        clear((struct slot){(from->tags[i] & u->mask) == n ? from : to, i});
    if (++u->n_buckets > u->mask)
        u->mask = u->mask * 2 + 1;
}

static struct hf_use use_at(const struct hf_usage *u, struct slot at, uint32_t now)
{
    uint32_t used_at = at.bucket->used_at[at.i];
    uint64_t idle = (uint32_t)(now - used_at);
    /* Counts the minutes that have begun, so that a key decays even if it is used more than once a minute. */
    uint64_t decay = u->rules.decay_min != 0 ? (used_at % MINUTE_TICKS + idle) / MINUTE_TICKS / u->rules.decay_min : 0;
    uint8_t frequency = at.bucket->frequencies[at.i];

    return (struct hf_use){true, (uint8_t)(frequency > decay ? frequency - decay : 0), idle * TICK_MS};
}

uint64_t hf_use_coldness(struct hf_use use, bool is_by_frequency)
{
    return (is_by_frequency ? (uint64_t)(UINT8_MAX - use.frequency) << 40 : 0) + use.idle_ms;
}

static unsigned find_room(const struct hf_usage *u, struct bucket *bucket, uint32_t now)
{
    uint64_t highest = 0;
    unsigned coldest = 0;

    for (unsigned i = 0; i < SLOTS; i++)
        if (bucket->tags[i] == 0)
            return i;
    for (unsigned i = 0; i < SLOTS; i++) {
        uint64_t coldness = hf_use_coldness(use_at(u, (struct slot){bucket, i}, now), u->rules.is_by_frequency);

        if (coldness > highest) {
            highest = coldness;
            coldest = i;
        }
    }
    return coldest;
}

/* Marks the key as used now, and adds it if necessary. Its frequency decays, but does not increase. */
static struct slot refresh(struct hf_store *s, uint32_t tag)
{
    struct hf_usage *u = s->usage;
    uint32_t now = now_of(u);
    struct slot at;

    if (u->n_buckets < BUCKETS_MAX && (uint64_t)u->n_buckets * KEYS_PER_BUCKET < store_all_keys(s))
        add_bucket(u);
    at = find(u, tag);
    if (at.i < SLOTS) {
        at.bucket->frequencies[at.i] = use_at(u, at, now).frequency;
    } else {
        at.i = find_room(u, at.bucket, now);
        clear(at);
        at.bucket->tags[at.i] = tag;
        at.bucket->frequencies[at.i] = FREQUENCY_NEW;
    }
    at.bucket->used_at[at.i] = now;
    return at;
}

static void count_use(struct hf_usage *u, struct slot at)
{
    uint8_t *frequency = &at.bucket->frequencies[at.i];
    uint64_t above = *frequency > FREQUENCY_NEW ? *frequency - FREQUENCY_NEW : 0;

    if (*frequency < UINT8_MAX && hf_prng_below(&u->prng, above * u->rules.log_factor + 1) == 0)
        ++*frequency;
}

struct hf_usage *hf_usage_new(struct hf_env *env, uint64_t seed)
{
    struct hf_usage *u = hf_calloc(1, sizeof *u);

    u->env = env;
    u->created_ms = env->boot_ms(env);
    hf_prng_seed(&u->prng, seed);
    u->chunks[0] = hf_calloc(CHUNK_BUCKETS, sizeof(struct bucket));
    u->n_buckets = CHUNK_BUCKETS;
    u->mask = 2 * CHUNK_BUCKETS - 1;
    atomic_init(&u->has_report, false);
    return u;
}

void hf_usage_free(struct hf_usage *u)
{
    if (u == NULL)
        return;
    for (uint32_t i = 0; i * CHUNK_BUCKETS < u->n_buckets; i++)
        hf_free(u->chunks[i]);
    hf_buf_free(&u->unreported);
    hf_free(u);
}

/* ---- reads and writes ---------------------------------------------------------------------------- */

void hf_store_track_usage(struct hf_store *s, struct hf_usage *u, const struct hf_usage_rules *rules)
{
    s->usage = u;
    if (u != NULL)
        u->rules = *rules;
}

void usage_note_change(struct hf_store *s, const struct row *r, bool is_gone)
{
    struct hf_usage *u = s->usage;
    uint32_t tag = tag_of(r->hash);
    uint64_t index = s->meta.applied_index + 1;
    bool is_replaced = u->removed_tag == tag && u->removed_index == index;
    struct slot at;

    if (u->removed_tag != 0 && !is_replaced)
        forget(u, u->removed_tag);
    u->removed_tag = is_gone ? tag : 0;
    u->removed_index = index;
    /* The expiry of a hash field changes a row without a new version. */
    if (is_gone || row_version(r) >> 16 != index ||
        (is_replaced && u->written_tag == tag && u->written_version == row_version(r)))
        return;
    u->written_tag = tag;
    u->written_version = row_version(r);
    at = refresh(s, tag);
    if (is_replaced)
        count_use(u, at);
    else /* FLUSHALL leaves its keys in the table */
        at.bucket->frequencies[at.i] = FREQUENCY_NEW;
}

void usage_note_read(struct hf_store *s, uint64_t hash)
{
    struct hf_usage *u = s->usage;
    uint32_t tag = tag_of(hash);
    struct slot at = refresh(s, tag);

    count_use(u, at);
    if (at.bucket->unreported >> at.i & 1 || u->unreported.len == UNREPORTED_MAX * sizeof tag)
        return;
    at.bucket->unreported |= (uint8_t)(1u << at.i);
    hf_buf_put_u32(&u->unreported, tag);
    atomic_store_explicit(&u->has_report, true, memory_order_relaxed);
}

void hf_store_note_read(struct hf_store *s, struct hf_slice key)
{
    uint64_t hash;

    if (s->usage == NULL || s->number == HF_DATABASE_BROKER)
        return;
    hash = hf_store_hash_key(s, store_key(s, key));
    if (s->brief.pauses)
        hf_buf_put_u64(&s->brief.used, hash);
    else
        usage_note_read(s, hash);
}

struct hf_use hf_store_use_of(const struct hf_store *s, struct hf_slice key)
{
    const struct hf_usage *u = s->usage;
    struct hf_buf stored = {0};
    struct slot at;

    if (u == NULL)
        return (struct hf_use){0};
    at = find(u, tag_of(hf_store_hash_key(s, s->realms.entered != 0 ? realms_key(&s->realms, &stored, key) : key)));
    hf_buf_free(&stored);
    if (at.i == SLOTS)
        return (struct hf_use){.idle_ms = u->env->boot_ms(u->env) - u->created_ms};
    return use_at(u, at, now_of(u));
}

/* ---- reports: u32 tag, u8 frequency -------------------------------------------------------------- */

bool hf_usage_has_report(const struct hf_usage *u)
{
    return atomic_load_explicit(&u->has_report, memory_order_relaxed);
}

void hf_store_take_usage(struct hf_store *s, struct hf_buf *report)
{
    struct hf_usage *u = s->usage;
    struct hf_reader in = hf_reader(hf_buf_slice(&u->unreported));

    while (hf_reader_left(&in) != 0) {
        uint32_t tag = hf_read_u32(&in);
        struct slot at = find(u, tag);

        if (at.i == SLOTS)
            continue;
        at.bucket->unreported &= (uint8_t)~(1u << at.i);
        hf_buf_put_u32(report, tag);
        hf_buf_put_u8(report, at.bucket->frequencies[at.i]);
    }
    u->unreported.len = 0;
    atomic_store_explicit(&u->has_report, false, memory_order_relaxed);
}

/* All nodes increment the same frequency, so the highest value reflects the reads on all of them. It also restores the
 * frequencies of a node that has restarted. */
void hf_store_merge_usage(struct hf_store *s, struct hf_slice report)
{
    struct hf_reader in = hf_reader(report);

    while (hf_reader_left(&in) >= HF_USAGE_RECORD_BYTES) {
        uint32_t tag = hf_read_u32(&in);
        uint8_t frequency = hf_read_u8(&in);
        struct slot at = refresh(s, tag != 0 ? tag : 1);

        if (at.bucket->frequencies[at.i] < frequency)
            at.bucket->frequencies[at.i] = frequency;
    }
}
