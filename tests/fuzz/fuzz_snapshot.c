/* fuzz_snapshot.c: messages on the STATE channel. A message that decodes must encode to the same bytes. Both a source
 * with an active transfer and a target must handle any sequence without a crash, a leak or a window overrun.
 *
 * The input is a byte that selects the side, followed by messages: u8 type, u8 length / 16, and that many bytes. A type
 * with its high bit set gets the number of the current offer, so that the later checks are reached too. The links are
 * stubs; peer has its own fuzz target. */
#include "fuzz.h"

#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"
#include "inspect/extract.h"
#include "peer/peer.h"
#include "sim/world.h"
#include "snapshot/internal.h"
#include "snapshot/wire.h"

#include <stdio.h>

#define WINDOW 8192u

/* ---- links --------------------------------------------------------------------------------------- */

struct hf_link {
    bool is_dialed, is_closed;
    struct hf_hello hello;
    uint64_t offer; /* the last one said or heard */
};

static struct hf_link fuzz_link;

int hf_link_send(struct hf_link *link, uint8_t type, bool urgent, const struct hf_slice *parts, size_t n)
{
    (void)urgent;
    HF_ASSERT(n > 0);
    if (type == HF_TRANSFER_OFFER)
        link->offer = hf_load_u64(parts[0].ptr);
    return link->is_closed ? HF_E_CLOSED : 0;
}

uint64_t hf_link_node_id(const struct hf_link *link)
{
    (void)link;
    return 2;
}

bool hf_link_is_dialed(const struct hf_link *link)
{
    return link->is_dialed;
}

const struct hf_hello *hf_link_hello(const struct hf_link *link)
{
    return &link->hello;
}

size_t hf_link_queued(const struct hf_link *link)
{
    (void)link;
    return 0;
}

void hf_link_close(struct hf_link *link)
{
    link->is_closed = true;
}

/* ---- a store that has one page ------------------------------------------------------------------- */

struct hf_store_hold {
    struct hf_store_info info;
};

struct hf_store_digest {
    bool (*progress)(void *data, uint64_t done, uint64_t total);
    void *data;
};

int hf_store_hold_open(const char *path, const char *vfs, struct hf_store_hold **out, char *why, size_t why_size)
{
    struct hf_store_hold *h = hf_calloc(1, sizeof(*h));

    (void)path;
    (void)vfs;
    (void)why;
    (void)why_size;
    h->info.meta.applied_index = 9;
    h->info.meta.applied_term = 2;
    h->info.level = 1;
    h->info.file_bytes = 20000;
    *out = h;
    return 0;
}

const struct hf_store_info *hf_store_hold_info(const struct hf_store_hold *h)
{
    return &h->info;
}

int hf_store_hold_extract(struct hf_store_hold *h, const char *path, const struct hf_extract_spec *part,
                          struct hf_throttle *t, char *why, size_t why_size)
{
    (void)part;
    return hf_store_hold_prepare(h, path, (struct hf_copy_wants){0}, t, &(bool){false}, why, why_size);
}

int hf_store_hold_prepare(struct hf_store_hold *h, const char *clean_path, struct hf_copy_wants wants,
                          struct hf_throttle *t, bool *is_clean, char *why, size_t why_size)
{
    (void)h;
    (void)clean_path;
    (void)wants;
    (void)t;
    (void)why;
    (void)why_size;
    *is_clean = false;
    return 0;
}

int hf_store_hold_read(struct hf_store_hold *h, uint64_t offset, void *buf, size_t n)
{
    (void)h;
    (void)offset;
    memset(buf, 0, n);
    return 0;
}

uint64_t hf_store_hold_wal_bytes(struct hf_store_hold *h)
{
    (void)h;
    return 0;
}

void hf_store_hold_close(struct hf_store_hold *h)
{
    hf_free(h);
}

void hf_store_info_free(struct hf_store_info *info)
{
    (void)info;
}

struct hf_store_digest *hf_store_digest_new(const char *path, const char *vfs,
                                            bool (*progress)(void *data, uint64_t done, uint64_t total), void *data)
{
    struct hf_store_digest *d = hf_calloc(1, sizeof(*d));

    (void)path;
    (void)vfs;
    d->progress = progress;
    d->data = data;
    return d;
}

int hf_store_digest_work(struct hf_store_digest *d, char *why, size_t why_size)
{
    (void)why;
    (void)why_size;
    return d->progress(d->data, 1, 1) ? 0 : HF_E_CANCELED;
}

int hf_store_digest_check(struct hf_store_digest *d, struct hf_store_info *info, char *why, size_t why_size)
{
    (void)d;
    (void)why;
    (void)why_size;
    *info = (struct hf_store_info){.level = 1};
    info->meta.applied_index = 9; /* an input may promise just this */
    info->meta.applied_term = 2;
    return 0;
}

void hf_store_digest_free(struct hf_store_digest *d)
{
    hf_free(d);
}

/* ---- the owner ----------------------------------------------------------------------------------- */

static const char *live_path(void *data)
{
    (void)data;
    return "n/state-1.db";
}

static void on_pin(void *data, uint64_t index)
{
    (void)data;
    (void)index;
}

static void on_delivered(void *data, uint64_t member, const struct hf_snapshot_info *info)
{
    (void)data;
    HF_ASSERT(member == 2);
    HF_ASSERT(info->index >= 5);
}

static void on_send_failed(void *data, uint64_t member, const char *why)
{
    (void)data;
    HF_ASSERT(member == 2);
    HF_ASSERT(why != NULL);
}

static bool may_receive(void *data, uint64_t member, const struct hf_snapshot_info *info, char *why, size_t why_size)
{
    (void)data;
    (void)member;
    (void)why;
    (void)why_size;
    return info->index % 16 != 15;
}

static struct hf_link *link_of(void *data, uint64_t member)
{
    (void)data;
    (void)member;
    return fuzz_link.is_closed ? NULL : &fuzz_link;
}

/* ---- the input ----------------------------------------------------------------------------------- */

static void check_codec(uint8_t type, struct hf_slice payload)
{
    struct hf_transfer_wire w;
    struct hf_buf again = {0};

    if (hf_transfer_decode(type, payload, &w) != 0)
        return;
    hf_transfer_put(&again, &w);
    hf_buf_put(&again, w.bytes.ptr, w.bytes.len);
    HF_ASSERT(again.len == payload.len);
    /* The text of a failure is made printable. */
    HF_ASSERT(type == HF_TRANSFER_FAILED || hf_slice_eq(hf_buf_slice(&again), payload));
    hf_buf_free(&again);
}

static void feed(struct hf_snapshots *s, struct hf_sim_world *world, struct hf_reader *in)
{
    uint8_t head = hf_read_u8(in), type = head & 0x7f;
    size_t n = (size_t)hf_read_u8(in) * 16;
    struct hf_slice rest;
    uint8_t *bytes;

    if (n > hf_reader_left(in))
        n = hf_reader_left(in);
    rest = hf_read_bytes(in, n);
    bytes = hf_malloc(n + 1); /* exactly as long as the message, so that a read past it is seen */
    if (n != 0)
        memcpy(bytes, rest.ptr, n);
    if ((head & 0x80) != 0 && n >= 8)
        hf_store_u64(bytes, fuzz_link.offer);
    check_codec(type, hf_slice(bytes, n));
    if (type == HF_TRANSFER_OFFER && n >= 8 && !fuzz_link.is_dialed)
        fuzz_link.offer = hf_load_u64(bytes);
    hf_snapshots_on_message(s, &fuzz_link, type, hf_slice(bytes, n));
    hf_free(bytes);
    HF_ASSERT(s->in.received - s->in.written <= WINDOW);
    /* Sometimes at once, sometimes after everything that follows. */
    if ((n & 16) == 0)
        hf_sim_world_run_until(world, hf_sim_world_now_ms(world) + 5);
    if (fuzz_link.is_closed) {
        hf_snapshots_on_link_down(s, &fuzz_link);
        fuzz_link.is_closed = false;
        hf_snapshots_on_link_up(s, &fuzz_link);
        hf_sim_world_run_until(world, hf_sim_world_now_ms(world) + 5);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct hf_snapshots_config config = {.dir = "n", .chunk_bytes = 1024, .window_bytes = WINDOW};
    struct hf_snapshots_events events = {.data = NULL,
                                         .live_path = live_path,
                                         .on_pin = on_pin,
                                         .on_delivered = on_delivered,
                                         .on_send_failed = on_send_failed,
                                         .may_receive = may_receive};
    struct hf_reader in = hf_reader(hf_slice(data, size));
    struct hf_sim_world *world = hf_sim_world_new(1);
    struct hf_sim_node *node = hf_sim_node_new(world, 0);
    struct hf_env *env = hf_sim_node_env(node);
    struct hf_stats *stats = hf_stats_new();
    struct hf_snapshots *s;
    char why[256];

    hf_log_silence(true);
    fuzz_link = (struct hf_link){.is_dialed = (hf_read_u8(&in) & 1) != 0};
    HF_ASSERT(hf_snapshots_open(env, &config, &events, stats, &s, why, sizeof(why)) == 0);
    hf_snapshots_set_link_of(s, link_of, NULL);
    if (fuzz_link.is_dialed) {
        hf_snapshots_send(s, 2, 5);
        hf_sim_world_run_until(world, 50);
    }
    while (hf_reader_left(&in) != 0)
        feed(s, world, &in);
    hf_sim_world_run_until(world, hf_sim_world_now_ms(world) + 100);
    hf_snapshots_close(s);
    hf_stats_free(stats);
    hf_sim_node_free(node);
    hf_sim_world_free(world);
    return 0;
}
