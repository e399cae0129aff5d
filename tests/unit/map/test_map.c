/* test_map.c: sets of slots, and the text of the map. */
#include "base/mem.h"
#include "base/util.h"
#include "map/invariants.h"
#include "map/map.h"

#include <check.h>
#include <stdio.h>
#include <stdlib.h>

static void fill_shard(struct hf_prng *p, struct hf_map_shard *s, uint32_t id)
{
    s->incarnation[hf_prng_below(p, 16)] = (uint8_t)hf_prng_next(p);
    s->generation = (uint32_t)hf_prng_below(p, 3);
    s->level = 6;
    s->is_cleaning = hf_prng_below(p, 2) != 0;
    snprintf(s->machines, sizeof s->machines, "%s", hf_prng_below(p, 2) ? "e,f,g" : "");
    s->staged_voters = (uint32_t)hf_prng_below(p, 2) * 3;
    snprintf(s->staged, sizeof s->staged, "%s", s->staged_voters != 0 ? "d-1,e-1" : "");
    s->n_nodes = 1 + (uint32_t)hf_prng_below(p, HF_SHARD_NODES_MAX);
    for (uint32_t i = 0; i < s->n_nodes; i++) {
        struct hf_map_node *n = &s->nodes[i];

        snprintf(n->name, sizeof n->name, "m%u-%u", i, id);
        snprintf(n->machine, sizeof n->machine, "m%u", i);
        snprintf(n->zone, sizeof n->zone, "%s", hf_prng_below(p, 2) ? "east" : "");
        snprintf(n->address, sizeof n->address, "[::1]:%u", 17379 + id);
        n->id = hf_prng_below(p, 20);
        n->store_id = hf_prng_next(p);
        n->is_voter = hf_prng_below(p, 2) != 0;
    }
}

/* Splits every other slot of the upper end off shard 0, which makes many ranges. */
static struct hf_map *random_map(struct hf_prng *p, uint32_t n_shards, bool is_pending)
{
    struct hf_map *m = hf_map_new();

    m->version = 1 + hf_prng_below(p, 1000);
    fill_shard(p, &m->shards[0], 0);
    for (uint32_t id = 1; id < n_shards + is_pending; id++) {
        m->split.is_pending = true;
        hf_slots_add(&m->split.slots, HF_KEY_SLOTS - 2 * id);
        for (uint32_t slot = 100 * id; slot < 100 * id + 50; slot++)
            hf_slots_add(&m->split.slots, slot);
        fill_shard(p, &m->shards[id], id);
        if (id < n_shards)
            m = hf_map_finish_split(m);
    }
    return m;
}

START_TEST(slots_are_parsed_and_printed)
{
    static const char *const bad[] = {"", ",", "1,", "-1", "1-", "5-4", "16384", "0-16384", "1--2", "a", "1 ", "01"};
    struct hf_buf text = {0};
    struct hf_slots s;

    ck_assert(hf_slots_parse(hf_slice_str("300-16383,200,3-99,0-2"), &s));
    ck_assert_uint_eq(hf_slots_count(&s), 16084 + 1 + 100);
    hf_slots_format(&s, &text);
    ck_assert(hf_slice_is(hf_buf_slice(&text), "0-99,200,300-16383"));
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++)
        ck_assert_msg(!hf_slots_parse(hf_slice_str(bad[i]), &s), "accepted: %s", bad[i]);
    hf_buf_free(&text);
}
END_TEST

START_TEST(a_map_survives_its_encoding)
{
    static const uint32_t sizes[] = {1, 1, 2, 5, 63, 64};
    struct hf_buf text = {0};
    struct hf_map *m, *back;
    struct hf_prng p;
    uint32_t shard;

    hf_prng_seed(&p, (uint64_t)_i);
    m = random_map(&p, sizes[_i], _i % 2 == 0);
    ck_assert(hf_map_encode(m, &text));
    back = hf_map_decode(hf_buf_slice(&text));
    ck_assert_ptr_nonnull(back);
    ck_assert_mem_eq(m, back, sizeof *m + hf_map_n_listed(m) * sizeof *m->shards);
    ck_assert_int_eq(hf_map_is_sharded(back), _i != 1);
    ck_assert_ptr_eq(hf_map_find_node(back, hf_slice_str("m0-0"), &shard), &back->shards[0].nodes[0]);
    ck_assert_ptr_null(hf_map_find_node(back, hf_slice_str("m0"), &shard));
    hf_free(back);
    hf_free(m);
    hf_buf_free(&text);
}
END_TEST

START_TEST(a_map_that_cannot_be_stored_is_refused)
{
    struct hf_buf text = {0};
    struct hf_map *m = hf_map_new();

    m->shards[0].n_nodes = 1;
    snprintf(m->shards[0].nodes[0].address, sizeof m->shards[0].nodes[0].address, "two words");
    ck_assert(!hf_map_encode(m, &text));
    m->shards[0].n_nodes = 0;
    m->split.is_pending = true;
    for (uint32_t slot = 1; slot < HF_KEY_SLOTS; slot += 2)
        hf_slots_add(&m->split.slots, slot);
    ck_assert(!hf_map_encode(m, &text));
    ck_assert_uint_eq(text.len, 0);
    hf_free(m);
    hf_buf_free(&text);
}
END_TEST

/* Whatever a damaged text decodes to, every slot has one existing owner. */
START_TEST(a_damaged_map_is_refused_or_consistent)
{
    struct hf_buf text = {0};
    struct hf_prng p;
    struct hf_map *m;
    unsigned n_refused = 0;

    hf_prng_seed(&p, 7);
    m = random_map(&p, 3, true);
    ck_assert(hf_map_encode(m, &text));
    hf_free(m);
    for (int round = 0; round < 1000; round++) {
        size_t at = (size_t)hf_prng_below(&p, round % 2 ? 120 : text.len);
        uint8_t old = text.data[at];

        text.data[at] = (uint8_t)"019 ,-\nx"[hf_prng_below(&p, 9)];
        m = hf_map_decode(hf_buf_slice(&text));
        n_refused += m == NULL;
        for (uint32_t slot = 0; m && slot < HF_KEY_SLOTS; slot++)
            if (m->owners[slot] >= m->n_shards || (hf_map_is_waiting(m, slot) && m->owners[slot] != m->split.parent))
                ck_abort_msg("slot %u has the wrong owner", slot);
        hf_free(m);
        text.data[at] = old;
    }
    ck_assert_uint_gt(n_refused, 500);
    hf_buf_free(&text);
}
END_TEST

/* Three shards, and a pending child of shard 0 with the nodes a and b. */
static struct hf_map *sound_map(void)
{
    struct hf_prng p;
    struct hf_map *m;

    hf_prng_seed(&p, 7);
    m = random_map(&p, 3, true);
    m->shards[3] = (struct hf_map_shard){
        .n_nodes = 2, .nodes = {{.name = "a", .id = 4, .is_voter = true}, {.name = "b", .id = 5, .is_voter = true}}};
    ck_assert_ptr_null(hf_map_broken_invariant(m));
    return m;
}

static void assert_broken(struct hf_map *m, const char *words)
{
    const char *broken = hf_map_broken_invariant(m);

    ck_assert_msg(broken && strstr(broken, words), "expected %s, found %s", words, broken ? broken : "nothing");
    hf_free(m);
}

#define ASSERT_BREAKS(change, words)                                                                                   \
    do {                                                                                                               \
        struct hf_map *m = sound_map();                                                                                \
                                                                                                                       \
        change;                                                                                                        \
        assert_broken(m, (words));                                                                                     \
    } while (0)

START_TEST(wrong_slots_break_an_invariant)
{
    ASSERT_BREAKS(m->owners[0] = 1, "owners[0]");
    ASSERT_BREAKS(m->owners[5] = 3, "< m->n_shards");
    ASSERT_BREAKS(m->split.slots = (struct hf_slots){0}, "hf_slots_count");
    ASSERT_BREAKS(m->split.parent = 1, "split.parent");
    ASSERT_BREAKS(memset(m->owners, 0, sizeof m->owners), "n_served");
}
END_TEST

START_TEST(wrong_shards_break_an_invariant)
{
    ASSERT_BREAKS(m->version = 0, "version");
    ASSERT_BREAKS(m->n_shards = HF_SHARDS_MAX, "HF_SHARDS_MAX");
    ASSERT_BREAKS(m->shards[1].n_nodes = HF_SHARD_NODES_MAX + 1, "n_nodes");
    ASSERT_BREAKS(*m->shards[1].preferred = 'a', "preferred");
    ASSERT_BREAKS(m->shards[2] = m->shards[1], "incarnation");
    ASSERT_BREAKS(m->shards[3].is_cleaning = true, "is_cleaning");
    ASSERT_BREAKS(m->shards[3].nodes[1].is_voter = false, "is_voter");
    ASSERT_BREAKS(*m->shards[3].nodes[1].name = 'a', "node->name");
}
END_TEST

int main(void)
{
    Suite *s = suite_create("map");
    TCase *t = tcase_create("map");
    SRunner *r;
    int failed;

    tcase_add_test(t, slots_are_parsed_and_printed);
    tcase_add_loop_test(t, a_map_survives_its_encoding, 0, 6);
    tcase_add_test(t, a_map_that_cannot_be_stored_is_refused);
    tcase_add_test(t, a_damaged_map_is_refused_or_consistent);
    tcase_add_test(t, wrong_slots_break_an_invariant);
    tcase_add_test(t, wrong_shards_break_an_invariant);
    suite_add_tcase(s, t);
    r = srunner_create(s);
    srunner_run_all(r, CK_NORMAL);
    failed = srunner_ntests_failed(r);
    srunner_free(r);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
