/* work_shards.c: two workloads for clusters with shards, both checked from the replies alone.
 *
 * - Rights: one client gives a user the keys of one generation after another, and changes a setting. Once a change is
 *   acknowledged, no shard executes a write to the keys of a generation that was acknowledged earlier.
 * - Scan: clients add keys that are never deleted. SCAN and KEYS return each one that was acknowledged before they
 *   began, and KEYS returns it once. */
#include "command/hidden.h"
#include "sim/sim.h"

#include <inttypes.h>
#include <stdio.h>

#define USER "tenant"
#define TAGS 16u

static unsigned below(struct sim *s, unsigned n)
{
    return (unsigned)hf_prng_below(&s->prng, n);
}

/* ---- rights ------------------------------------------------------------------------------------------- */

static void on_granted(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    (void)reply;
    if (answer != ANSWER_GIVEN)
        return;
    s->rights.revoked = s->rights.granted;
    s->rights.granted = r->args[0];
}

static void on_written(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    if (answer == ANSWER_GIVEN && r->args[0] && hf_reply_first_tag(reply) != HF_REPLY_ERROR)
        hf_sim_complain(s, "a write to %.*s is executed after the right was revoked", (int)r->words[1].len,
                        (const char *)r->words[1].ptr);
}

static void write_as_user(struct sim *s, struct client *c)
{
    bool is_revoked = s->rights.revoked != 0 && below(s, 2) == 0;
    struct hf_sim_text t = {0};

    if (!hf_rights_find(hf_replica_rights(s->nodes[c->at].node), hf_slice_str(USER)))
        return;
    hf_sim_add(&t, "SET {%u}u%" PRIu64 " %" PRIu64 " PX 500", below(s, TAGS),
               is_revoked ? s->rights.revoked : s->rights.granted, ++s->next_value);
    c->user = USER;
    hf_sim_send(s, c, t.s, HF_READ_LINEARIZABLE, 0, on_written)->args[0] = is_revoked;
    c->user = NULL;
}

void hf_sim_work_rights(struct sim *s, struct client *c)
{
    struct hf_sim_text t = {0};

    if (c->number != 0 || below(s, 2) == 0) {
        write_as_user(s, c);
    } else if (below(s, 4) == 0 && s->nodes[c->at].shard->id == 0) { /* the internal command is not routed */
        hf_sim_add(&t, HF_COMMAND_SETTING " config.slowlog-max-len %" PRIu64, ++s->next_value);
        hf_sim_send_text(s, c, &t);
    } else {
        hf_sim_add(&t, "ACL SETUSER " USER " reset on nopass +@all ~*u%" PRIu64, ++s->next_value);
        hf_sim_send(s, c, t.s, HF_READ_LINEARIZABLE, 0, on_granted)->args[0] = s->next_value;
    }
}

/* ---- scans -------------------------------------------------------------------------------------------- */

static void on_added(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    (void)reply;
    if (answer == ANSWER_GIVEN)
        s->scanned_keys |= UINT64_C(1) << r->args[0];
}

/* Returns the keys of an array as bits, and adds those that it has twice to *repeated. */
static uint64_t read_keys(struct hf_reader *in, uint64_t *repeated)
{
    uint64_t keys = 0;

    (void)hf_read_u8(in);
    for (uint32_t n = hf_read_u32(in); n > 0; n--) {
        struct hf_slice key = (hf_read_u8(in), hf_read_slice(in));
        int64_t number = 0;

        (void)hf_parse_int64(hf_slice(key.ptr + 1, key.len - strlen("{}p")), &number);
        *repeated |= keys & UINT64_C(1) << number;
        keys |= UINT64_C(1) << number;
    }
    return keys;
}

static void on_keys(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct hf_reader in = hf_reader(reply);
    uint64_t repeated = 0;

    if (answer != ANSWER_GIVEN)
        return;
    if (r->args[0] & ~read_keys(&in, &repeated))
        hf_sim_complain(s, "KEYS lacks a key that existed before it was sent");
    if (repeated != 0)
        hf_sim_complain(s, "KEYS returns a key twice");
}

static void on_scanned(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct client_scan *scan = &r->client->scan;
    struct hf_reader in = hf_reader(reply);
    uint64_t repeated = 0;

    if (answer != ANSWER_GIVEN || hf_read_u8(&in) != HF_REPLY_ARRAY)
        return;
    (void)hf_read_bytes(&in, 5); /* two; the tag of the cursor */
    (void)hf_parse_int64(hf_read_slice(&in), &scan->cursor);
    scan->missing &= ~read_keys(&in, &repeated);
    if (scan->cursor == 0 && scan->missing != 0)
        hf_sim_complain(s, "SCAN has ended without {%d}p, which existed before it began",
                        __builtin_ctzll(scan->missing));
}

void hf_sim_work_scan(struct sim *s, struct client *c)
{
    unsigned key = below(s, 64);
    struct hf_sim_text t = {0};

    if (!(s->scanned_keys >> key & 1)) {
        hf_sim_add(&t, "SET {%u}p 1", key);
        hf_sim_send(s, c, t.s, HF_READ_LINEARIZABLE, 0, on_added)->args[0] = key;
    } else if (below(s, 8) == 0) {
        hf_sim_send(s, c, "KEYS {*}p", HF_READ_LINEARIZABLE, 0, on_keys)->args[0] = s->scanned_keys;
    } else {
        if (c->scan.cursor == 0)
            c->scan.missing = s->scanned_keys;
        hf_sim_add(&t, "SCAN %" PRId64 " MATCH {*}p COUNT %u", c->scan.cursor, 5 + below(s, 60));
        hf_sim_send(s, c, t.s, HF_READ_LINEARIZABLE, 0, on_scanned);
    }
}
