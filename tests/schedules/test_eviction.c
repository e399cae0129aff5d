/* test_eviction.c: maxmemory on simulated clusters: what is evicted, by whose knowledge, and what stays. */
#include "suites.h"
#include "topics.h"

#include "apply/limit.h"
#include "command/hidden.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define WAIT_MS     20000u
#define VALUE_BYTES 945u /* with a name of 7 bytes, a key has KEY_BYTES */
#define KEY_BYTES   1000u

static const char *const policies[] = {"allkeys-lru", "allkeys-lfu", "volatile-ttl"};

static uint64_t size_on(const struct node *n)
{
    return hf_state_size(hf_replica_state(n->node)).bytes;
}

static struct sim *cache_of(const char *policy, uint64_t seed)
{
    struct sim *s = topics_of(3, seed);

    topics_set(s, "maxmemory-policy", policy);
    return s;
}

static void set_limit(struct sim *s, unsigned keys)
{
    char bytes[16];

    snprintf(bytes, sizeof bytes, "%u", keys * KEY_BYTES);
    topics_set(s, "maxmemory", bytes);
}

static const char *add_key(struct sim *s, const char *group, unsigned i)
{
    return topics_ask(s, 0, "SETRANGE %s%03u %u x", group, i, VALUE_BYTES - 1);
}

static void add_keys(struct sim *s, const char *group, unsigned n)
{
    for (unsigned i = 0; i < n; i++)
        ck_assert_str_eq(add_key(s, group, i), "945");
}

static unsigned count_keys(struct sim *s, const char *group, unsigned n)
{
    unsigned found = 0;

    for (unsigned i = 0; i < n; i++)
        found += strcmp(topics_ask(s, 0, "EXISTS %s%03u", group, i), "1") == 0;
    return found;
}

/* The oldest keys are read on one follower only. The other follower then takes over. */
START_TEST(test_the_reads_of_a_follower_keep_keys)
{
    struct sim *s = cache_of(policies[_i], 1);
    struct node *leader = story_leader(s, NULL, WAIT_MS), *reader = story_other(s, leader, NULL);
    struct node *next = story_other(s, leader, reader);

    set_limit(s, 30);
    add_keys(s, "read", 5);
    add_keys(s, "idle", 25);
    story_connect(s, 1, reader);
    for (unsigned i = 0; i < 5; i++)
        ck_assert_str_eq(topics_ask(s, 1, "STRLEN read%03u", i), "945");
    ck_assert_uint_eq(count_keys(s, "idle", 25), 25); /* which is no use */
    story_run(s, 500);
    story_hand_over(s, next);
    story_connect(s, 0, next);
    add_keys(s, "more", 15);
    story_run(s, 100);
    ck_assert_uint_eq(count_keys(s, "read", 5), 5);
    ck_assert_uint_le(size_on(reader), 30 * KEY_BYTES);
    ck_assert_uint_ge(size_on(reader), 28 * KEY_BYTES);
    story_end(s);
}
END_TEST

static const char *evict(struct sim *s, unsigned keys, enum hf_policy policy, const char *key, uint64_t version)
{
    static struct topics_answer a;
    struct hf_buf payload = {0};

    hf_buf_put_u64(&payload, (uint64_t)keys * KEY_BYTES);
    hf_buf_put_u8(&payload, (uint8_t)policy);
    hf_buf_put_u8(&payload, 0);
    hf_buf_put_u64(&payload, version);
    hf_buf_put_slice(&payload, hf_slice_str(key));
    topics_send_words(
        s, 0, &a, &(struct hf_args){(struct hf_slice[]){hf_slice_str(HF_COMMAND_EVICT), hf_buf_slice(&payload)}, 2});
    hf_buf_free(&payload);
    return topics_await(s, &a, WAIT_MS);
}

static uint64_t version_of(struct sim *s, const char *key)
{
    return strtoull(topics_ask(s, 0, HF_COMMAND_VERSIONS " %s", key) + 1, NULL, 10);
}

START_TEST(test_a_victim_stays_if_it_or_the_limit_has_changed)
{
    struct sim *s = cache_of("allkeys-lru", 2);
    uint64_t version;

    set_limit(s, 30);
    topics_ask(s, 0, "SET k old");
    version = version_of(s, "k");
    topics_ask(s, 0, "SET k new");
    ck_assert_str_eq(evict(s, 30, HF_POLICY_ALLKEYS_LRU, "k", version), "0");
    version = version_of(s, "k");
    ck_assert_str_eq(evict(s, 20, HF_POLICY_ALLKEYS_LRU, "k", version), "0");
    ck_assert_str_eq(evict(s, 30, HF_POLICY_ALLKEYS_LFU, "k", version), "0");
    ck_assert_str_eq(evict(s, 30, HF_POLICY_ALLKEYS_LRU, "k", version), "1");
    topics_ask(s, 0, "HF.LOCK k 100000");
    ck_assert_str_eq(evict(s, 30, HF_POLICY_ALLKEYS_LRU, "k", version_of(s, "k")), "0");
    story_end(s);
}
END_TEST

START_TEST(test_locks_and_keys_on_leases_stay)
{
    struct sim *s = cache_of(policies[_i], 3);
    uint64_t lease = strtoull(topics_ask(s, 0, "HF.LEASE GRANT 100000"), NULL, 10);

    topics_ask(s, 0, "HF.LOCK lock 90000");
    add_keys(s, "kept", 2);
    topics_ask(s, 0, "HF.LEASE ATTACH %" PRIu64 " kept000 kept001", lease);
    topics_ask(s, 0, "SET gone 1 EX 1000");
    set_limit(s, 1);
    ck_assert_str_eq(add_key(s, "more", 0), HF_ERR_OOM);
    ck_assert_str_eq(topics_ask(s, 0, "EXISTS gone"), "0");
    ck_assert_str_eq(topics_ask(s, 0, "EXISTS lock kept000 kept001"), "3");
    topics_ask(s, 0, "HF.LEASE REVOKE %" PRIu64, lease);
    story_run(s, 100);
    ck_assert_str_eq(topics_ask(s, 0, "SET more 1"), "OK");
    story_end(s);
}
END_TEST

START_TEST(test_a_write_succeeds_as_soon_as_a_key_is_volatile)
{
    struct sim *s = cache_of("volatile-lru", 4);

    set_limit(s, 5);
    add_keys(s, "kept", 6);
    ck_assert_str_eq(add_key(s, "more", 0), HF_ERR_OOM);
    ck_assert_str_eq(topics_ask(s, 0, "EXPIRE kept003 1000"), "1");
    ck_assert_str_eq(add_key(s, "more", 0), "945");
    ck_assert_str_eq(topics_ask(s, 0, "EXISTS kept003"), "0");
    ck_assert_uint_eq(count_keys(s, "kept", 6), 5);
    story_end(s);
}
END_TEST

static void on_reply(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    (void)r;
    (void)answer;
    if (reply.len != 0 && memmem(reply.ptr, reply.len, "OOM", 3))
        hf_sim_complain(s, "a write was refused although keys can be evicted");
}

static void use_keys(struct sim *s, struct hf_prng *prng, struct client *c)
{
    struct node *n = &s->nodes[hf_prng_below(prng, 3)];
    unsigned key = (unsigned)hf_prng_below(prng, 1 + hf_prng_below(prng, 400));
    struct hf_sim_text t = {0};

    if (c->n_busy != 0 || !hf_sim_is_up(n) || !hf_sim_connect(c, n))
        return;
    if (hf_prng_below(prng, 2))
        hf_sim_add(&t, "GET k%u", key);
    else
        hf_sim_add(&t, "SET k%u %0300u EX %u", key, key, 1000 + key);
    hf_sim_send(s, c, t.s, HF_READ_LINEARIZABLE, 0, on_reply);
}

/* The simulator compares the digests of all nodes throughout. */
START_TEST(test_replicas_stay_equal_through_failovers)
{
    struct sim *s = cache_of(policies[_i], 10 + (uint64_t)_i);
    struct hf_prng prng;

    hf_prng_seed(&prng, (uint64_t)_i);
    set_limit(s, 10);
    for (unsigned turn = 1; turn <= 150; turn++) {
        struct node *leader = story_leader_now(s);

        for (unsigned i = 0; i < 3; i++)
            use_keys(s, &prng, &s->clients[i]);
        story_run(s, 5);
        if (leader && size_on(leader) > 11 * KEY_BYTES)
            ck_abort_msg("the size is %" PRIu64 " in turn %u", size_on(leader), turn);
        if (leader && turn % 60 == 0) {
            if (hf_prng_below(&prng, 2))
                story_crash(s, leader);
            else
                story_isolate(s, leader);
            story_leader(s, leader, WAIT_MS);
            story_heal_links(s);
            if (leader->node == NULL)
                story_start(s, leader);
        }
    }
    story_compare_digests(s);
    for (unsigned i = 0; i < 3; i++) {
        ck_assert_uint_le(size_on(&s->nodes[i]), 10 * KEY_BYTES);
        ck_assert_uint_ge(size_on(&s->nodes[i]), 8 * KEY_BYTES);
    }
    story_end(s);
}
END_TEST

TCase *eviction_cases(void)
{
    TCase *tc = tcase_create("eviction");

    tcase_set_timeout(tc, 20);
    tcase_add_loop_test(tc, test_the_reads_of_a_follower_keep_keys, 0, 2);
    tcase_add_test(tc, test_a_victim_stays_if_it_or_the_limit_has_changed);
    tcase_add_loop_test(tc, test_locks_and_keys_on_leases_stay, 1, 3);
    tcase_add_test(tc, test_a_write_succeeds_as_soon_as_a_key_is_volatile);
    tcase_add_loop_test(tc, test_replicas_stay_equal_through_failovers, 1, 3);
    return tc;
}
