/* test_shards_levels.c: a rolling upgrade of several shards. */
#include "shards.h"
#include "suites.h"

/* The members of shard 0 appear to run a release with the next feature level. */
static struct {
    bool is_active;
    unsigned n_asked;
} upgrade;

uint32_t __real_hf_consensus_members_level(const struct hf_consensus *c);
uint32_t __wrap_hf_consensus_members_level(const struct hf_consensus *c);

uint32_t __wrap_hf_consensus_members_level(const struct hf_consensus *c)
{
    if (!upgrade.is_active || hf_consensus_shard(c) != 0)
        return __real_hf_consensus_members_level(c);
    upgrade.n_asked++;
    return HF_LEVEL_MAX + 1;
}

/* No node of this release can apply that level, so an attempt to raise it fails the case. */
START_TEST(test_r207_shard_0_keeps_the_level_of_a_shard_that_is_not_upgraded)
{
    struct sim *s = story_of_two(1, 0, 1);

    upgrade.is_active = true;
    hf_sim_run_for(s, 3000);
    upgrade.is_active = false;
    ck_assert_uint_ne(upgrade.n_asked, 0);
    ck_assert_str_eq(story_ask_at(s, &s->nodes[0], "ACL SETUSER u on"), "OK");
    for (unsigned i = 0; i < 2; i++)
        ck_assert_uint_eq(hf_state_level(hf_replica_state(s->nodes[i].node)), HF_LEVEL_MAX);
    story_end(s);
}
END_TEST

TCase *level_cases(void)
{
    TCase *tc = tcase_create("levels");

    tcase_add_test(tc, test_r207_shard_0_keeps_the_level_of_a_shard_that_is_not_upgraded);
    return tc;
}
