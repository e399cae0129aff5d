/* test_common.c: the common log between the stores of three shards. */
#include "acl/acl.h"
#include "apply/replay.h"
#include "base/mem.h"
#include "batch/batch.h"
#include "command/feed.h"
#include "command/pause.h"
#include "command/stored_map.h"
#include "common/internal.h"
#include "coord/coord.h"
#include "local/local.h"
#include "placement/placement.h"
#include "placement/step.h"
#include "steps.h"
#include "store/items.h"
#include "store/scatter.h"
#include "topic/lookup.h"
#include "topic/place.h"
#include "topic/topic.h"

#include <check.h>
#include <ctype.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define LIBRARY "#!lua\tname=lib%u\nredis.register_function('f%u',function()\treturn\t%u\tend)"

static void add_verifier(uint32_t user)
{
    uint8_t value[HF_VERIFIER_SALT_BYTES + sizeof(struct hf_verifier)] = {1};
    char name[16], hash[HF_ACL_HASH_CHARS + 1];
    struct hf_slice words[] = {hf_slice_str(HF_COMMAND_VERIFIERS_ADD), {0}, hf_slice(value, sizeof value)};

    snprintf(name, sizeof name, "u%u", user);
    words[1] = hf_slice_str(name);
    hf_acl_hash(hf_slice_str("p0"), hash);
    memcpy(value + HF_VERIFIER_SALT_BYTES, hash, HF_ACL_HASH_CHARS);
    (void)run_args(0, &(struct hf_args){words, 3});
}

/* `ids` has some recent leases and sessions. */
static void change_at_random(struct hf_prng *p, int64_t ids[4])
{
    uint32_t a = (uint32_t)hf_prng_below(p, 4), b = (uint32_t)hf_prng_below(p, 3);

    switch (hf_prng_below(p, 23)) {
    case 0:
        (void)run(0, "ACL SETUSER u%u on >p%u ~k%u", a, b, b);
        break;
    case 1:
        (void)run(0, "ACL DELUSER u%u", a);
        break;
    case 2:
        (void)run(0, "ACL SETUSER %s resetpass >p%u", a ? "u1" : "default", b);
        break;
    case 3:
        add_verifier(a);
        break;
    case 4:
        (void)run(0, "_setting config.s%u %u", a, b);
        break;
    case 5:
        (void)run(0, "SCRIPT LOAD return\t%u", a);
        break;
    case 6:
        (void)run(0, "EVAL return\t%u 0", a + b);
        break;
    case 7:
        (void)run(0, a ? "FUNCTION DELETE lib1" : b ? "SCRIPT FLUSH" : "FUNCTION FLUSH");
        break;
    case 8:
        (void)run(0, "FUNCTION LOAD REPLACE " LIBRARY, a, b, b);
        break;
    case 9:
        ids[a] = number(run(0, "HF.LEASE GRANT %u", 500 + 2000 * b));
        break;
    case 10:
        (void)run(0, "HF.LEASE %s %" PRId64, b ? "KEEPALIVE" : "REVOKE", ids[a]);
        break;
    case 11:
        ids[a] = number(run(0, "HF.SESSION OPEN %u", 1000 + 2000 * b));
        break;
    case 12:
        (void)run(0, "HF.SESSION %s %" PRId64, b ? "KEEPALIVE" : "CLOSE", ids[a]);
        break;
    case 13: /* undone */
        (void)run(0, "_exec 0 1 HF.ATOMIC 3 HF.LEASE REVOKE %" PRId64 " 3 HF.LEASE GRANT 900 3 LSET none 0 x", ids[a]);
        assert_reply(text_seen(), "EXECABORT");
        break;
    case 14:
        (void)run(0, "HF.ONCE %" PRId64 " %u HF.LEASE GRANT 700", ids[a], b + 1);
        break;
    case 15:
        (void)run(0, "CLIENT PAUSE %u", b * 100);
        break;
    case 16:
        (void)run(shards[b].log, "HF.LOCK k%u LEASE %" PRId64, a, ids[a]);
        break;
    case 17:
        (void)run(shards[b].log, "EVAL return\t%u 0", a);
        break;
    case 18:
        (void)run(0, "HF.TOPIC CREATE t%u PARTITIONS %u%s", a, b + 1, a == b ? " SET placement.tag a" : "");
        break;
    case 19:
        (void)run(0, "HF.TOPIC ALTER t%u PARTITIONS %u SET retention.ms %u", a, 2 * b + 1, a + b);
        break;
    case 20:
        (void)run(0, b ? "HF.TOPIC DELETE t%u" : "_topic-ensure t%u t4", a);
        break;
    case 21: /* with b, undone */
        (void)run(0, "_exec 0 1 HF.ATOMIC 3 HF.TOPIC DELETE t%u 3 HF.TOPIC CREATE t%u%s", a, a,
                  b ? " 3 LSET none 0 x" : "");
        break;
    default:
        pass_time(shards[b].log, 1 + (int64_t)hf_prng_below(p, b ? 5000 : 1500));
        break;
    }
}

/* The shard has every partition that its decoded map gives it. */
static void check_partitions(uint32_t k)
{
    struct hf_store *s = shards[k].store;
    struct hf_map *own = hf_stored_map(s);
    unsigned before = hf_broker_enter(s);

    for (char name[] = "t0"; name[1] < '5'; name[1]++) {
        struct hf_partition_offsets offsets;
        struct hf_placement placement;
        struct hf_topic_info t;

        if (!hf_topic_find(s, hf_slice_str(name), &t) || !hf_topic_placement(s, hf_slice_str(name), &placement))
            continue;
        for (uint32_t i = 0; i < t.n_partitions; i++) {
            uint32_t slot = hf_placement_slot(&placement, i), shard = hf_stored_shard(s);
            bool is_kept = own->owners[slot] == shard || (shard == own->n_shards && hf_map_is_waiting(own, slot));

            ck_assert_int_eq(hf_partition_ownership(s, t.id, i) != HF_FOREIGN, is_kept);
            ck_assert(!is_kept || hf_partition_offsets(s, t.id, i, &offsets));
        }
    }
    hf_store_select(s, before);
    hf_free(own);
}

/* Batches are delayed, repeated and reordered, and the clocks differ. */
START_TEST(equal_positions_have_equal_common_states)
{
    enum { N_STEPS = 900, N_DELAYED = 4 };
    static uint64_t digests[N_STEPS + 10];
    struct hf_buf delayed[N_STORES][N_DELAYED] = {0};
    int64_t ids[4] = {1, 1, 1, 1};
    uint32_t n_compared = 0;
    struct hf_prng p;

    hf_prng_seed(&p, (uint64_t)_i);
    memset(digests, 0, sizeof digests);
    for (uint32_t step = 0; step < N_STEPS; step++) {
        uint32_t k = 1 + (uint32_t)hf_prng_below(&p, 2);
        struct hf_buf *batch = &delayed[k][hf_prng_below(&p, N_DELAYED)];

        if (step == 100 || step == 400)
            begin_split(step == 400);
        else if (step == 140 || step == 440)
            map = hf_map_finish_split(map), put_map();
        else
            change_at_random(&p, ids);
        if (position_of(0) != 0 && digests[position_of(0)] == 0)
            digests[position_of(0)] = digest_of(0);
        if (shards[k].log == k && hf_prng_below(&p, 2) == 0)
            (void)take_batch(k, position_of(k) + hf_prng_below(&p, 4) - (position_of(k) > 2 ? 2 : 0), batch);
        else if (shards[k].log == k && batch->len != 0)
            (void)number(give_batch(k, batch));
        if (hf_prng_below(&p, 150) == 0)
            reopen((uint32_t)hf_prng_below(&p, N_STORES));
        for (uint32_t i = 0; i < N_STORES && position_of(i) != 0; i++, n_compared++) {
            ck_assert_msg(digest_of(i) == digests[position_of(i)], "step %u, store %u", step, i);
            if (step % 10 == 0)
                check_partitions(i);
        }
    }
    ck_assert_uint_gt(n_compared, 2000);
    for (uint32_t k = 1; k < N_STORES; k++) {
        ck_assert_uint_gt(position_of(k), 200);
        (void)catch_up(k);
        ck_assert_uint_eq(digest_of(k), digest_of(0));
        ck_assert(hf_store_digest_is_right(shards[k].store));
        for (uint32_t i = 0; i < N_DELAYED; i++)
            hf_buf_free(&delayed[k][i]);
    }
}
END_TEST

START_TEST(one_shard_stores_nothing_even_after_a_canceled_split)
{
    int64_t lease = number(run(0, "HF.LEASE GRANT 1000"));

    put_map();
    ck_assert_uint_eq(hf_store_count_in(shards[0].store, HF_DATABASE_BROKER, NULL), 0);
    begin_split(0);
    ck_assert_uint_eq(position_of(1), 1);
    map->split.is_pending = false;
    put_map();
    (void)run(0, "ACL SETUSER u");
    ck_assert_uint_eq(hf_store_count_in(shards[0].store, HF_DATABASE_BROKER, NULL), 0);
    pass_time(0, 1000);
    assert_reply(run(0, "HF.LEASE KEEPALIVE %" PRId64, lease), "LEASEEXPIRED");
}
END_TEST

START_TEST(a_canceled_child_does_not_follow_its_successor)
{
    struct hf_buf batch = {0};
    uint64_t canceled;

    split(0);
    begin_split(1);
    map->split.is_pending = false;
    put_map();
    canceled = position_of(0);
    map->split.is_pending = true;
    put_map();
    map = hf_map_finish_split(map);
    put_map();
    (void)take_batch(2, position_of(2), &batch);
    ck_assert_int_eq(number(give_batch(2, &batch)), canceled);
    assert_reply(give_batch(1, &batch), "ERR these changes of the common log are for shard 2");
    hf_buf_free(&batch);
}
END_TEST

START_TEST(only_the_common_log_ends_leases_and_sessions)
{
    int64_t leases[2], sessions[2];

    for (int i = 0; i < 2; i++) { /* inherited, and received */
        leases[i] = number(run(0, "HF.LEASE GRANT 5000"));
        sessions[i] = number(run(0, "HF.SESSION OPEN 5000"));
        if (i == 0)
            split(0);
    }
    (void)catch_up(1);
    for (int i = 0; i < 2; i++)
        (void)number(run(1, "HF.LOCK k%d LEASE %" PRId64, i, leases[i]));
    pass_time(1, 1000);
    ck_assert_str_eq(run(1, "PTTL k0"), "4000");
    ck_assert_str_eq(run(1, "PTTL k1"), "4000");
    pass_time(1, 60000);
    reopen(1);
    ck_assert_str_eq(run(1, "PTTL k1"), "1");
    pass_time(0, 4000);
    for (int i = 0; i < 2; i++) {
        ck_assert_str_eq(run(1, "HF.LOCK k%d 100", i), "nil");
        ck_assert_str_eq(run(1, "HF.ONCE %" PRId64 " 1 INCR n%d", sessions[i], i), "1");
        ck_assert_str_eq(run(0, "HF.ONCE %" PRId64 " 1 INCR n%d", sessions[i], i), "1");
        assert_reply(run(1, "HF.LEASE KEEPALIVE %" PRId64, leases[i]), "ERR nothing was executed: only shard 0");
    }
    (void)run(0, "HF.LEASE KEEPALIVE %" PRId64, leases[1]);
    pass_time(0, 1000);
    ck_assert_str_eq(catch_up(1), HF_COMMAND_COMMON);
    ck_assert_str_eq(run(1, "PTTL k0"), "-2");
    ck_assert_str_eq(run(1, "PTTL k1"), "5000");
    assert_reply(run(1, "HF.LOCK k0 LEASE %" PRId64, leases[0]), "LEASEEXPIRED");
    assert_reply(run(1, "HF.ONCE %" PRId64 " 1 INCR n1", sessions[1]), "SESSIONEXPIRED");
}
END_TEST

START_TEST(a_lease_or_session_on_its_way_is_retryable)
{
    int64_t session, lease;

    split(0);
    session = number(run(0, "HF.SESSION OPEN"));
    assert_reply(run(1, "HF.ONCE %" PRId64 " 1 INCR n", session), "TRYAGAIN");
    (void)catch_up(1);
    lease = number(run(0, "HF.LEASE GRANT 5000"));
    for (int i = 0; i < 2; i++) {
        assert_reply(run(1, "HF.ONCE %" PRId64 " 1 HF.TXN THEN 2 2 INCR {a}n 4 HF.LEASE ATTACH %" PRId64 " {a}n",
                         session, lease),
                     i == 0 ? "TRYAGAIN" : "1");
        assert_reply(
            run(1, "HF.ONCE %" PRId64 " 2 EVAL return\tredis.call('HF.LEASE','ATTACH',%s,KEYS[1]) 1 {a}n %" PRId64,
                session, "ARGV[1]", lease),
            i == 0 ? "TRYAGAIN" : "1");
        ck_assert_str_eq(run(1, "GET {a}n"), i == 0 ? "nil" : "1");
        (void)catch_up(1);
    }
}
END_TEST

START_TEST(the_barrier_is_for_the_map_users_and_pauses)
{
    struct hf_slice value;

    split(0);
    put_map();
    ck_assert_str_eq(catch_up(1), HF_COMMAND_COMMON_RIGHTS);
    (void)run(0, "ACL SETUSER u1 >p0");
    add_verifier(1);
    ck_assert_str_eq(catch_up(1), HF_COMMAND_COMMON_RIGHTS);
    ck_assert_uint_gt(strlen(run(1, HF_COMMAND_VERIFIERS " u1")), 0);
    pass_time(1, 70000);
    (void)run(0, "CLIENT PAUSE 300 WRITE");
    ck_assert_str_eq(catch_up(1), HF_COMMAND_COMMON_RIGHTS);
    ck_assert(hf_store_setting_get(shards[1].store, hf_slice_str(HF_SETTING_PAUSE), &value));
    ck_assert_int_eq(hf_pause_parse(value).until_ms, shards[1].now_ms + 300);
    (void)run(0, "_setting config.a 1");
    (void)run(0, "HF.SESSION OPEN");
    ck_assert_str_eq(catch_up(1), HF_COMMAND_COMMON);
    assert_reply(run(1, "_setting config.a 2"), "ERR nothing was executed: only shard 0");
    assert_reply(run(1, "ACL DELUSER u1"), "ERR nothing was executed: only shard 0");
    ck_assert_str_eq(run(1, "_setting zones z"), "OK");

    /* R598 */
    for (unsigned k = 0; k < 2; k++)
        (void)run(k, "_level %u", HF_LEVEL_TENANTS);
    (void)run(0, "ACL SETUSER u2 >p0");
    add_verifier(2);
    ck_assert_str_eq(catch_up(1), HF_COMMAND_COMMON);
    (void)run(0, "ACL SETUSER u2 -get");
    ck_assert_str_eq(catch_up(1), HF_COMMAND_COMMON_RIGHTS);
    (void)run(0, "CLIENT UNPAUSE");
    ck_assert_str_eq(catch_up(1), HF_COMMAND_COMMON_RIGHTS);
}
END_TEST

/* Case 0 is valid. In case 1 the pause of shard 1 expires, and in case 2 its leader changes. */
START_TEST(a_restore_point_needs_an_unbroken_pause)
{
    uint64_t position;

    split(0);
    ck_assert_str_eq(run(0, HF_COMMAND_POINT_PAUSE " 17 2"), "OK");
    ck_assert_str_eq(catch_up(1), HF_COMMAND_COMMON_RIGHTS);
    ck_assert_uint_eq(hf_common_point(shards[1].store).until_ms, shards[1].now_ms + HF_POINT_PAUSE_MS);
    pass_time(1, _i == 1 ? HF_POINT_PAUSE_MS : HF_POINT_PAUSE_MS - 1);
    shards[1].n_elections += _i == 2;
    ck_assert_str_eq(run(0, HF_COMMAND_POINT_RESUME " 17 2"), "OK");
    ck_assert_uint_eq(hf_common_point(shards[0].store).index, hf_store_meta(shards[0].store)->applied_index);
    position = hf_store_meta(shards[1].store)->applied_index + 1;
    (void)catch_up(1);
    ck_assert_uint_eq(hf_common_point(shards[1].store).index, _i == 0 ? position : 0);
    ck_assert_uint_eq(hf_common_point(shards[1].store).until_ms, 0);
    ck_assert_uint_eq(digest_of(1), digest_of(0));
}
END_TEST

START_TEST(no_change_shares_the_entry_of_a_restore_point)
{
    struct hf_buf batch = {0};
    uint64_t position;

    split(0);
    (void)run(0, HF_COMMAND_POINT_PAUSE " 17 2");
    (void)catch_up(1);
    (void)run(0, HF_COMMAND_POINT_RESUME " 17 2");
    position = position_of(0);
    (void)run(0, "ACL SETUSER later");
    ck_assert_ptr_nonnull(take_batch(1, position_of(1), &batch));
    ck_assert_uint_eq(number(give_batch(1, &batch)), position);
    ck_assert_uint_eq(number(give_batch(1, &batch)), position + 1);
    hf_buf_free(&batch);
}
END_TEST

START_TEST(a_restore_point_excludes_splits_and_other_points)
{
    split(0);
    assert_reply(run(0, HF_COMMAND_POINT_PAUSE " 17 3"), "TRYAGAIN");
    assert_reply(run(0, HF_COMMAND_POINT_RESUME " 17 2"), "TRYAGAIN");
    assert_reply(run(1, HF_COMMAND_POINT_PAUSE " 17 2"), "ERR");
    map->shards[1].is_cleaning = true;
    put_map();
    assert_reply(run(0, HF_COMMAND_POINT_PAUSE " 17 2"), "TRYAGAIN");
    map->shards[1].is_cleaning = false;
    put_map();
    assert_reply(run(0, HF_COMMAND_POINT_PAUSE " 17 2"), "OK");
    assert_reply(run(0, HF_COMMAND_POINT_PAUSE " 18 2"), "TRYAGAIN");
    begin_split(1);
    assert_reply(run(0, HF_COMMAND_POINT_RESUME " 17 2"), "TRYAGAIN");
}
END_TEST

START_TEST(scripts_that_only_ran_stay_in_their_shard)
{
    static const char sha[] = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db"; /* return 1 */
    uint64_t before;

    split(0);
    before = position_of(0);
    for (uint32_t k = 0; k < 2; k++) {
        assert_reply(run(k, "EVALSHA %s 0", sha), "NOSCRIPT");
        (void)run(k, "EVAL return\t1 0");
        ck_assert_str_eq(run(k, "EVALSHA %s 0", sha), "1");
        ck_assert_str_eq(run(k, "SCRIPT EXISTS %s", sha), "0");
    }
    ck_assert_uint_eq(position_of(0), before);
    (void)run(0, "SCRIPT FLUSH");
    (void)catch_up(1);
    assert_reply(run(1, "EVALSHA %s 0", sha), "NOSCRIPT");
    (void)run(0, "SCRIPT LOAD return\t1");
    for (int i = 0; i < 2; i++)
        ck_assert_str_eq(run(0, "FUNCTION LOAD " LIBRARY, 1u, 1u, 7u), "lib1");
    assert_reply(run(0, "FUNCTION LOAD " LIBRARY, 1u, 1u, 8u), "ERR Library 'lib1' already exists");
    (void)catch_up(1);
    ck_assert_str_eq(run(1, "SCRIPT EXISTS %s", sha), "1");
    ck_assert_str_eq(run(1, "FCALL f1 0"), "7");
}
END_TEST

/* Adds a change of 4 MiB, unless the log is full. */
static bool grow_log(void)
{
    static uint8_t users[4 << 20];
    struct hf_slice words[] = {hf_slice_str("_users"), hf_slice_str("all"), hf_slice(users, sizeof users)};

    hf_store_u32(users, 1);
    users[4] = 'u';
    hf_store_u32(users + 5, sizeof users - 9);
    memset(users + 9, users[9] == 'a' ? 'b' : 'a', sizeof users - 9);
    return strcmp(text_of(run_args(0, &(struct hf_args){words, 3})), "1") == 0;
}

START_TEST(the_log_is_bounded)
{
    struct hf_common_head head;
    struct hf_buf batch = {0};
    int64_t lease;
    uint32_t n = 0;

    split(0);
    split(1);
    lease = number(run(0, "HF.LEASE GRANT 5000"));
    ck_assert_str_eq(run(0, "HF.TOPIC CREATE t0"), "OK");
    while (grow_log())
        ck_assert_uint_le(++n, HF_COMMON_BACKLOG_BYTES >> 22);
    ck_assert_uint_eq(n, HF_COMMON_BACKLOG_BYTES >> 22);
    assert_reply(run(0, "HF.LEASE GRANT 5000"), "TRYAGAIN");
    assert_reply(run(0, "_exec 0 2 INCR {b}n 3 HF.LEASE GRANT 5000"),
                 "EXECABORT Transaction discarded because of: TRYAGAIN");
    assert_reply(run(0, "SCRIPT LOAD return"), "TRYAGAIN");
    assert_reply(run(0, "_topic-ensure t1"), "TRYAGAIN");
    assert_reply(run(0, "_exec 0 3 HF.TOPIC CREATE t1"), "EXECABORT Transaction discarded because of: TRYAGAIN");
    assert_reply(run(0, "_setting config.a 1"), "TRYAGAIN");
    head = hf_common_head(shards[0].store);
    ck_assert_uint_eq(head.trimmed, 0);
    ck_assert_str_eq(run(0, "HF.LEASE KEEPALIVE %" PRId64, lease), "5000");
    ck_assert_uint_eq(position_of(0), head.position);
    ck_assert_str_eq(run(0, "HF.LEASE REVOKE %" PRId64, lease), "1");
    ck_assert_str_eq(run(0, "ACL DELUSER u"), "1");
    ck_assert_str_eq(run(0, "HF.TOPIC DELETE t0"), "1");
    (void)catch_up(1);
    ck_assert_uint_eq(digest_of(1), digest_of(0));
    ck_assert_str_eq(run(0, HF_COMMAND_COMMON_CONFIRM " %" PRIu64, position_of(0)), "OK");
    for (uint32_t k = 0; k < 2; k++) {
        head = hf_common_head(shards[k].store);
        ck_assert_uint_ge(head.bytes - head.trimmed_bytes, HF_COMMON_KEPT_BYTES);
        ck_assert_uint_lt(head.bytes - head.trimmed_bytes, HF_COMMON_KEPT_BYTES + (5 << 20));
    }
    (void)number(run(0, "HF.LEASE GRANT 5000"));
    ck_assert_ptr_null(take_batch(2, position_of(2), &batch)); /* as after its recovery from an old state */
    assert_reply(text_seen(), "ERR shard 2 has the common log up to change");
}
END_TEST

START_TEST(only_the_common_log_changes_topics_and_needs_no_space)
{
    struct hf_topics_version versions[2];

    split(0);
    assert_reply(run(1, "_topic-ensure t0"), "ERR nothing was executed: only shard 0");
    assert_reply(run(1, "_exec 0 3 HF.TOPIC CREATE t0"), "EXECABORT");
    assert_reply(run(0, "HF.PRODUCE t0 VALUE 1"), "NOTOPIC");
    ck_assert_str_eq(run(1, "_setting space.shortage 7"), "OK");
    (void)run(0, "_exec 0 3 HF.TOPIC CREATE t0 3 HF.TOPIC DELETE t0");
    ck_assert_str_eq(run(0, "HF.TOPIC CREATE t0 PARTITIONS 9"), "OK");
    (void)run(0, "_exec 0 3 HF.TOPIC CREATE t1 3 HF.TOPIC DELETE t1");
    (void)catch_up(1);
    for (uint32_t k = 0; k < 2; k++) {
        unsigned before = hf_broker_enter(shards[k].store);

        versions[k] = hf_topics_version(shards[k].store);
        hf_store_select(shards[k].store, before);
        check_partitions(k);
    }
    ck_assert_uint_eq(hf_load_u64(versions[1].bytes), 3);
    ck_assert_mem_eq(&versions[0], &versions[1], sizeof *versions);
}
END_TEST

START_TEST(another_history_is_refused)
{
    struct hf_buf batch = {0};
    uint64_t before, digest;

    split(0);
    before = position_of(1);
    (void)run(0, "_setting config.a 1");
    (void)take_batch(1, before, &batch);
    batch.data[batch.len - 1] = '2'; /* from a shard 0 that has lost this change since */
    ck_assert_int_eq(number(give_batch(1, &batch)), before + 1);
    digest = digest_of(1);
    (void)run(0, "_setting config.b 1");
    for (uint64_t from = before; from < before + 2; from++) {
        (void)take_batch(1, from, &batch);
        assert_reply(give_batch(1, &batch), "ERR shard 1 and shard 0 have different histories");
    }
    ck_assert_uint_eq(digest_of(1), digest);
    hf_buf_free(&batch);
}
END_TEST

START_TEST(damaged_batches_are_refused_or_harmless)
{
    struct hf_buf batch = {0};
    int64_t ids[4] = {1, 1, 1, 1};
    uint32_t n_refused = 0;
    struct hf_prng p;

    hf_prng_seed(&p, 7);
    split(0);
    for (uint32_t i = 0; i < 3000; i++) {
        uint64_t before = position_of(0);

        while (position_of(0) == before)
            change_at_random(&p, ids);
        (void)take_batch(1, before, &batch);
        hf_store_u64(batch.data + 4, position_of(1));
        hf_store_u64(batch.data + 12, hf_common_head(shards[1].store).hash);
        /* Except in the index, which would make all later changes too old. */
        batch.data[32 + hf_prng_below(&p, batch.len - 32)] ^= (uint8_t)(1u << hf_prng_below(&p, 8));
        batch.len -= hf_prng_below(&p, 10) == 0;
        n_refused += strstr(give_batch(1, &batch), "malformed") != NULL;
    }
    ck_assert_uint_gt(n_refused, 500);
    ck_assert_uint_gt(position_of(1), 500);
    ck_assert(hf_store_digest_is_right(shards[1].store));
    hf_buf_free(&batch);
}
END_TEST

/* ---- recoveries ---------------------------------------------------------------------------------- */

START_TEST(r47_an_image_does_not_hide_that_a_user_was_recreated)
{
    static const char *const names[] = {"default", "extended", "recreated", "same"};
    struct hf_store *s = shards[1].store;
    struct hf_buf change = {0}, told = {0};
    struct hf_feed feed = {0};

    for (unsigned i = 0; i < 4; i++)
        ck_assert_str_eq(run(0, "ACL SETUSER %s on >old", names[i]), "OK");
    split(0);
    ck_assert_str_eq(run(0, "ACL SETUSER default >new <old"), "OK");
    ck_assert_str_eq(run(0, "ACL SETUSER extended >new"), "OK");
    ck_assert_str_eq(run(0, "ACL DELUSER recreated"), "1");
    ck_assert_str_eq(run(0, "ACL SETUSER recreated on >new"), "OK");
    common_put_state(shards[0].store, hf_common_head(shards[0].store).index, &change);
    hf_store_begin(s, hf_store_meta(s)->applied_index + 1, 1, 0);
    ck_assert(common_replace_state(&(struct hf_apply_ctx){.store = s, .feed = &feed}, hf_buf_slice(&change)));
    hf_store_end(s, hf_slice_str("entry"));
    for (struct hf_reader in = hf_reader(hf_buf_slice(&feed.users)); hf_reader_left(&in) != 0;) {
        struct hf_slice name = hf_read_slice(&in), text = hf_read_slice(&in);

        hf_buf_printf(&told, "%c%.*s", text.len != 0 ? '+' : '-', (int)name.len, (const char *)name.ptr);
    }
    hf_buf_put_u8(&told, 0);
    ck_assert_str_eq((const char *)told.data, "-recreated+recreated+default+extended+recreated");
    hf_buf_free(&feed.records);
    hf_buf_free(&feed.users);
    hf_buf_free(&change);
    hf_buf_free(&told);
}
END_TEST

START_TEST(an_image_completes_no_restore_point)
{
    struct hf_point p;

    split(0);
    for (uint32_t k = 0; k < 2; k++) {
        (void)run(k, "_level %u", HF_LEVEL_ISOLATION);
        ck_assert_str_eq(run(k, HF_COMMAND_POINT_HOLD " -17 2 1000"), "1");
    }
    ck_assert_str_eq(run(0, HF_COMMAND_POINT_RESUME " -17 2"), "OK");
    ck_assert_str_eq(run(0, "ACL SETUSER later"), "OK");
    ck_assert_uint_eq(number(send_image(0, 1)), position_of(0));
    p = hf_common_point(shards[1].store);
    ck_assert(p.until_ms == 0 && p.index == 0 && p.archive_index == 0);
}
END_TEST

/* _i selects whether the survivor is behind shard 1, ahead of it, or has changes that were never committed. */
START_TEST(a_recovered_shard_0_continues_the_most_advanced_history)
{
    int64_t ids[4] = {0}, lease, late;
    struct hf_prng p;

    hf_prng_seed(&p, (uint64_t)_i);
    split_with_survivor();
    lease = number(run(0, "HF.LEASE GRANT 5000000"));
    ck_assert_str_eq(run(0, "ACL SETUSER gone on"), "OK");
    for (unsigned i = 0; i < 100; i++)
        change_at_random(&p, ids);
    (void)catch_up(1);
    if (_i % 3 != 1)
        shards[SURVIVOR].log = SURVIVOR;
    for (unsigned i = 0; i < 100; i++)
        change_at_random(&p, ids);
    ck_assert_str_eq(run(0, "ACL DELUSER gone"), "1");
    late = number(run(0, "HF.LEASE GRANT 7000"));
    if (_i % 3 != 1)
        (void)catch_up(1);
    for (unsigned i = 0; _i % 3 == 2 && i < 300; i++)
        (void)run(SURVIVOR, "_setting config.uncommitted %u", i);
    for (unsigned i = 0; _i % 3 == 2 && i < 3; i++) /* with ids that other topics have in shard 1 */
        (void)run(SURVIVOR, "_exec 0 3 HF.TOPIC DELETE t%u 5 HF.TOPIC CREATE t%u PARTITIONS 7", i, i);

    swap_survivor(0);
    mark(0, 1);
    shards[0].now_ms = shards[SURVIVOR].now_ms + 10000000;
    assert_reply(run(0, "HF.LEASE GRANT 5000"), "TRYAGAIN");
    assert_reply(register_shard(1, 2, 1), "TRYAGAIN");
    if (_i % 3 == 0)
        assert_reply(register_shard(0, 1, 1), "ERR the lost members of shard 0 have issued higher ids");
    skip_indexes(hf_store_meta(shards[SURVIVOR].store)->applied_index);
    ck_assert_str_eq(register_shard(0, 1, 1), "1");
    ck_assert_str_eq(register_shard(0, 1, 1), "1");
    ck_assert_str_eq(run(0, "ACL DELUSER gone"), "0");
    ck_assert(!hf_store_setting_get(shards[0].store, hf_slice_str("config.uncommitted"), &(struct hf_slice){0}));
    ck_assert_str_eq(run(0, "HF.LEASE KEEPALIVE %" PRId64, lease), "5000000");
    ck_assert_uint_gt(position_of(0), position_of(1));
    ck_assert_int_eq(number(send_image(0, 1)), position_of(0));
    ck_assert_uint_eq(digest_of(1), digest_of(0));

    check_partitions(0);
    check_partitions(1);

    /* The former shard 0 returns, and gets further than the recovered one. */
    while (position_of(SURVIVOR) <= position_of(0))
        (void)run(SURVIVOR, "HF.LEASE GRANT 5000");
    assert_reply(send_image(SURVIVOR, 1), "ERR shard 1 has a common state that is at least as new");

    /* A survivor that has used the index of this lease cannot distinguish it from one that has ended. */
    assert_reply(run(1, "HF.LEASE ATTACH %" PRId64 " nothing", late), _i % 3 == 2 ? "LEASEEXPIRED" : "0");
    pass_time(0, 7001);
    (void)catch_up(1);
    assert_reply(run(1, "HF.LEASE ATTACH %" PRId64 " nothing", late), "LEASEEXPIRED");
    for (unsigned i = 0; i < 100; i++)
        change_at_random(&p, ids);
    (void)catch_up(1);
    ck_assert_uint_eq(digest_of(1), digest_of(0));
    ck_assert(hf_store_digest_is_right(shards[0].store) && hf_store_digest_is_right(shards[1].store));
}
END_TEST

/* With _i, shard 0 has trimmed the changes that the survivor lacks. */
START_TEST(a_recovered_shard_waits_for_a_map_with_its_incarnation)
{
    struct hf_map_step zombie = {.shard = 1};
    struct hf_buf bytes = {0};
    struct hf_map *now;
    int64_t lease;

    split(0);
    lease = number(run(0, "HF.LEASE GRANT 5000"));
    (void)catch_up(1);
    ck_assert_str_eq(run(1, "SET a 1"), "OK");
    ck_assert_str_eq(run(1, "HF.LEASE ATTACH %" PRId64 " a", lease), "1");
    ck_assert_str_eq(run(0, "HF.LEASE REVOKE %" PRId64, lease), "1");
    while (_i && hf_common_head(shards[0].store).trimmed <= position_of(1)) {
        ck_assert(grow_log());
        (void)run(0, HF_COMMAND_COMMON_CONFIRM " %" PRIu64, position_of(0));
    }
    shards[SURVIVOR].log = SURVIVOR;
    mark(1, 7);
    if (_i) {
        ck_assert_ptr_null(take_batch(1, position_of(1), &bytes));
        ck_assert_int_eq(number(send_image(0, 1)), position_of(0));
    }
    (void)catch_up(1);
    ck_assert_str_eq(run(1, "GET a"), "nil");
    ck_assert_uint_eq(hf_common_recovery(shards[1].store).generation, 1);
    ck_assert_str_eq(register_shard(1, 7, 1), "1");
    ck_assert_str_eq(register_shard(1, 7, 1), "1");
    assert_reply(register_shard(1, 8, 1), "ERR shard 1 was already recovered");
    if (_i)
        (void)send_image(0, 1);
    (void)catch_up(1);
    ck_assert_uint_eq(hf_common_recovery(shards[1].store).generation, 0);
    ck_assert_uint_eq(digest_of(1), digest_of(0));

    now = hf_stored_map(shards[0].store);
    ck_assert(now->shards[1].is_cleaning);
    zombie.number = hf_report_base(&now->shards[1], hf_slice_str("16384 1"));
    for (uint8_t incarnation = 0; incarnation <= 7; incarnation += 7) {
        zombie.entry.incarnation[0] = incarnation;
        bytes.len = 0;
        hf_map_step_put(&bytes, &zombie);
        ck_assert_int_eq(number(run_with(0, "_shard-report", &bytes)), incarnation == 7);
    }
    hf_free(now);
    hf_buf_free(&bytes);
}
END_TEST

START_TEST(damaged_images_are_refused_or_harmless)
{
    struct hf_buf image = {0};
    int64_t ids[4] = {0};
    unsigned n_refused = 0;
    struct hf_prng p;

    hf_prng_seed(&p, 1);
    split(0);
    for (unsigned i = 0; i < 500; i++) {
        change_at_random(&p, ids);
        take_image(0, 1, &image);
        hf_store_u32(image.data + 20, i + 1000);
        image.data[36 + hf_prng_below(&p, image.len - 36)] ^= (uint8_t)(1u << hf_prng_below(&p, 8));
        n_refused += strstr(run_with(1, HF_COMMAND_COMMON_REPLACE, &image), "malformed") != NULL;
    }
    ck_assert_uint_gt(n_refused, 50);
    ck_assert(hf_store_digest_is_right(shards[1].store));
    hf_buf_free(&image);
}
END_TEST

/* ---- producers and transactions ------------------------------------------------------------------ */

struct writer {
    const char *id; /* NULL if it is only idempotent */
    int64_t producer;
    int32_t sequences[2]; /* in the topic of each shard */
};

/* Each shard has one of these topics. */
static const char *const topics[] = {"b", "a"};

/* The last store remains a member of that shard. A shard serves only if the map lists one of its nodes. */
static void split_with_topics(uint32_t shard_of_survivor)
{
    for (uint32_t k = 0; k < 2; k++) {
        ck_assert_str_eq(run(0, "HF.TOPIC CREATE %s SET placement.tag %s", topics[k], topics[k]), "OK");
        map->shards[k].n_nodes = 1;
        map->shards[k].nodes[0] = (struct hf_map_node){.name = {(char)('m' + k)}, .id = 1, .is_voter = true};
    }
    if (shard_of_survivor == 0)
        split_with_survivor();
    else
        split(0);
}

static struct writer new_writer(const char *id)
{
    if (id == NULL)
        return (struct writer){.producer = number(run(0, "_producer-init"))};
    assert_reply(run(0, "_txn-init %s -1 -1 60000", id), "0 ");
    return (struct writer){id, strtoll(text_seen() + 2, NULL, 10), {0}};
}

/* Returns the error of a reply that begins with a revision. */
static long error_in(const char *reply)
{
    ck_assert_msg(isdigit((unsigned char)reply[0]), "%s", reply);
    return strtol(strchr(reply, ' '), NULL, 10);
}

static long produce_to(uint32_t k, const char *topic, struct writer *w)
{
    struct hf_slice words[] = {
        hf_slice_str("_produce"), hf_slice_str(topic), hf_slice_str("0"), hf_slice_str("0"), {0}};
    struct hf_batch_writer batch;
    struct hf_buf bytes = {0};
    long error;

    hf_batch_begin(&batch, &bytes);
    hf_batch_add(&batch, 1000, hf_slice(NULL, 0), hf_slice_str("v"), NULL, 0);
    batch.header.producer_id = w->producer;
    batch.header.producer_epoch = 0;
    batch.header.base_sequence = w->sequences[k];
    batch.header.attributes |= w->id ? HF_BATCH_TRANSACTIONAL : 0;
    words[4] = hf_batch_finish(&batch);
    error = strtol(text_of(run_args(k, &(struct hf_args){words, 5})), NULL, 10);
    w->sequences[k] += error == HF_KAFKA_NONE;
    hf_buf_free(&bytes);
    return error;
}

static void write_in(uint32_t k, struct writer *w)
{
    ck_assert_int_eq(error_in(run(0, "_txn-add %s %" PRId64 " 0 %s 0", w->id, w->producer, topics[k])), HF_KAFKA_NONE);
    if (k != 0)
        (void)catch_up(k);
    ck_assert_int_eq(produce_to(k, topics[k], w), HF_KAFKA_NONE);
}

/* It writes in both shards, and has a pending offset in the group of its own name. */
static struct writer open_transaction(const char *id)
{
    struct writer w = new_writer(id);

    write_in(0, &w);
    write_in(1, &w);
    ck_assert_int_eq(error_in(run(0, "_txn-add-group %s %" PRId64 " 0 %s", id, w.producer, id)), HF_KAFKA_NONE);
    ck_assert_int_eq(error_in(run(0, "_txn-offsets %s %" PRId64 " 0 0 %s m i -1 a 0 7 -1 x", id, w.producer, id)),
                     HF_KAFKA_NONE);
    return w;
}

static long finish(const struct writer *w, bool is_commit)
{
    return error_in(run(0, "_txn-end %s %" PRId64 " 0 %" PRId64 " %d", w->id, w->producer, INT64_MAX, is_commit));
}

/* Returns "open" if a transaction is, and otherwise the first offsets of the aborted ones. */
static const char *outcomes(uint32_t k)
{
    static char text[64];
    struct hf_fetched f;
    struct hf_reader in;
    uint32_t n;

    (void)run(k, "_fetch 1 0 0 100000 %s 0 0 100000", topics[k]);
    in = hf_reader(hf_buf_slice(&result.replies.buf));
    ck_assert(hf_fetched_begin(&in, &n) && hf_fetched_read(&in, &f));
    ck_assert_int_eq(f.error, HF_KAFKA_NONE);
    if (f.stable != f.end)
        return "open";
    strcpy(text, "aborted:");
    for (size_t at = 0; at < f.aborted.len; at += 16)
        snprintf(text + strlen(text), sizeof text - strlen(text), " %" PRIu64, hf_load_u64(f.aborted.ptr + at + 8));
    return text;
}

START_TEST(a_repetition_after_a_recovery_waits_for_unconfirmed_shards)
{
    struct hf_slice words[] = {hf_slice_str("HF.TOPIC"), hf_slice_str(_i ? "CREATE" : "DELETE"), hf_slice_str("t")};
    struct hf_args repeated = {words, 3};

    (void)run(0, "_level %u", HF_LEVEL_ISOLATION);
    split_with_survivor();
    ck_assert_str_eq(run(0, "HF.TOPIC CREATE t PARTITIONS 9"), "OK");
    (void)catch_up(1);
    ck_assert_str_eq(run(0, "HF.TOPIC DELETE t"), "1");
    if (_i)
        ck_assert_str_eq(run(0, "HF.TOPIC CREATE t"), "OK");
    recover(0);
    ck_assert(waits_for(1, &repeated));
    (void)number(run(0, "HF.LEASE GRANT 5000"));
    ck_assert_str_eq(run(0, HF_COMMAND_COMMON_SKIP " %" PRIu64 " 2", position_of(0)), "OK");
    ck_assert(waits_for(1, &repeated));
    ck_assert_int_eq(number(send_image(0, 1)), position_of(0));
    ck_assert_str_eq(run(0, HF_COMMAND_COMMON_CONFIRM " %" PRIu64, position_of(0)), "OK");
    ck_assert(!waits_for(1, &repeated));
}
END_TEST

START_TEST(a_restore_aborts_every_open_transaction_in_every_shard)
{
    struct writer done, open, idempotent;

    split_with_topics(1);
    done = open_transaction("done");
    open = open_transaction("open");
    idempotent = new_writer(NULL);
    ck_assert_int_eq(finish(&done, true), HF_KAFKA_NONE);
    (void)catch_up(1);
    for (uint32_t k = 2; k-- > 0;) {
        ck_assert_str_eq(run(k, "_restored 1"), "OK");
        ck_assert_str_eq(outcomes(k), "aborted: 1");
        ck_assert_int_eq(produce_to(k, topics[k], &open), HF_KAFKA_INVALID_TXN_STATE);
    }
    (void)catch_up(1);
    ck_assert_str_eq(outcomes(1), "aborted: 1");
    ck_assert_int_eq(finish(&open, true), HF_KAFKA_INVALID_PRODUCER_ID_MAPPING);
    assert_reply(run(0, "_group-offsets open 1 0 a 0"), "a 0 0 -1");
    idempotent.sequences[1] = 5;
    ck_assert_int_eq(produce_to(1, "a", &idempotent), HF_KAFKA_NONE);
    assert_reply(text_seen(), "0 1000000000000");
}
END_TEST

/* _i selects what the survivor lacks: changes that shard 0 has kept, the same if it is sent an image, or trimmed ones.
 */
START_TEST(a_recovered_shard_ends_its_transactions_like_the_others)
{
    struct writer committed, aborted, open, elsewhere, idempotent;

    split_with_topics(1);
    committed = open_transaction("committed");
    aborted = open_transaction("aborted");
    open = open_transaction("open");
    shards[SURVIVOR].log = SURVIVOR;
    ck_assert_int_eq(produce_to(1, "a", &open), HF_KAFKA_NONE);
    ck_assert_int_eq(finish(&committed, true), HF_KAFKA_NONE);
    ck_assert_int_eq(finish(&aborted, false), HF_KAFKA_NONE);
    for (uint64_t end = position_of(0); _i == 2 && hf_common_head(shards[0].store).trimmed < end;) {
        ck_assert(grow_log());
        (void)run(0, HF_COMMAND_COMMON_CONFIRM " %" PRIu64, position_of(0));
    }
    /* The next transaction of that producer commits. */
    ck_assert_int_eq(error_in(run(0, "_txn-add aborted %" PRId64 " 0 a 0", aborted.producer)), HF_KAFKA_NONE);
    ck_assert_int_eq(finish(&aborted, true), HF_KAFKA_NONE);
    ck_assert_str_eq(run(0, "HF.TOPIC CREATE new SET placement.tag a"), "OK");
    idempotent = new_writer(NULL);
    elsewhere = new_writer("elsewhere");
    write_in(0, &elsewhere);

    recover(1);
    if (_i != 0)
        ck_assert_int_eq(number(send_image(0, 1)), position_of(0));
    (void)catch_up(1);
    ck_assert_int_eq(finish(&open, true), HF_KAFKA_INVALID_PRODUCER_ID_MAPPING);
    ck_assert_int_eq(finish(&elsewhere, true), HF_KAFKA_NONE);
    ck_assert_str_eq(outcomes(0), "aborted: 1 2");
    ck_assert(_i == 2 ? strlen(outcomes(1)) == strlen("aborted: 0 1 2") : !strcmp(outcomes(1), "aborted: 1 2"));

    /* Its first batches are lost, and a consumer may be after them. */
    idempotent.sequences[1] = 5;
    ck_assert_int_eq(produce_to(1, "new", &idempotent), HF_KAFKA_NONE);
    assert_reply(text_seen(), "0 1000000000000");
    ck_assert_str_eq(run(0, "HF.TOPIC CREATE newer SET placement.tag a"), "OK");
    (void)catch_up(1);
    ck_assert_str_eq(run(1, "HF.PRODUCE newer VALUE v"), "0 0");
}
END_TEST

/* With _i, the survivor has the outcomes and shard 1 lacks them. Otherwise it is the reverse. */
START_TEST(a_recovered_shard_0_ends_its_transactions_like_the_others)
{
    struct writer committed, aborted, open, next;

    split_with_topics(0);
    committed = open_transaction("committed");
    aborted = open_transaction("aborted");
    open = open_transaction("open");
    if (!_i)
        shards[SURVIVOR].log = SURVIVOR;
    ck_assert_int_eq(finish(&committed, true), HF_KAFKA_NONE);
    ck_assert_int_eq(finish(&aborted, false), HF_KAFKA_NONE);
    if (!_i) { /* its next transaction commits */
        write_in(1, &aborted);
        ck_assert_int_eq(finish(&aborted, true), HF_KAFKA_NONE);
        (void)catch_up(1);
    }

    recover(0);
    next = new_writer("next");
    ck_assert_int_eq(error_in(run(0, "_txn-add next %" PRId64 " 0 a 0", next.producer)), HF_KAFKA_NONE);
    ck_assert_int_eq(number(send_image(0, 1)), position_of(0));
    ck_assert_str_eq(outcomes(1), "aborted: 1 2");
    ck_assert(!strcmp(outcomes(0), "aborted: 1 2") || !strcmp(outcomes(0), "aborted: 2 1"));
    assert_reply(run(0, "_group-offsets committed 1 0 a 0"), "a 0 0 7");
    assert_reply(run(0, "_group-offsets aborted 1 0 a 0"), "a 0 0 -1");
    ck_assert_int_eq(finish(&open, true), HF_KAFKA_INVALID_PRODUCER_ID_MAPPING);
    ck_assert_int_eq(produce_to(1, "a", &open), HF_KAFKA_INVALID_TXN_STATE);
    ck_assert_int_eq(produce_to(1, "a", &next), HF_KAFKA_NONE);
    ck_assert_uint_eq(digest_of(1), digest_of(0));
}
END_TEST

START_TEST(a_full_log_lets_transactions_end)
{
    struct writer committed, late;

    split_with_topics(1);
    committed = open_transaction("committed");
    late = open_transaction("late");
    while (grow_log())
        continue;
    assert_reply(run(0, "_producer-init"), "TRYAGAIN");
    assert_reply(run(0, "_txn-add late %" PRId64 " 0 a 0", late.producer), "TRYAGAIN");
    ck_assert_int_eq(finish(&committed, true), HF_KAFKA_NONE);
    pass_time(0, 60000);
    assert_reply(run(1, "_txn-expire late"), "ERR nothing was executed");
    ck_assert_str_eq(run(0, "_txn-expire late"), "1");
    (void)catch_up(1);
    ck_assert_str_eq(outcomes(1), "aborted: 1");
}
END_TEST

static void add_unseen(const struct writer *w)
{
    ck_assert_int_eq(error_in(run(0, "_txn-add %s %" PRId64 " 0 a 0", w->id, w->producer)), HF_KAFKA_NONE);
}

/* Each producer's later transactions, which shard 1 never sees, have the opposite outcome. */
START_TEST(a_skipped_shard_receives_the_outcomes_of_its_transactions)
{
    struct writer committed, aborted, late;
    struct hf_buf bytes = {0};

    split_with_topics(1);
    committed = open_transaction("committed");
    aborted = open_transaction("aborted");
    for (unsigned i = 0; i < 200; i++) {
        ck_assert_int_eq(finish(&committed, i == 0), HF_KAFKA_NONE);
        ck_assert_int_eq(finish(&aborted, i != 0), HF_KAFKA_NONE);
        add_unseen(&committed);
        add_unseen(&aborted);
    }
    late = new_writer("late");
    add_unseen(&late);
    while (hf_common_head(shards[0].store).trimmed_bytes < 1 << 20) {
        ck_assert(grow_log());
        ck_assert_str_eq(run(0, HF_COMMAND_COMMON_SKIP " %" PRIu64 " 2", position_of(0)), "OK");
    }
    ck_assert_str_eq(run(0, "ACL DELUSER u"), "1");
    ck_assert_ptr_null(take_batch(1, position_of(1), &bytes));
    take_image(0, 1, &bytes);
    ck_assert_uint_lt(bytes.len, 4096);
    ck_assert_int_eq(number(send_image(0, 1)), position_of(0));
    ck_assert_uint_eq(digest_of(1), digest_of(0));
    ck_assert_str_eq(outcomes(1), "aborted: 1");
    ck_assert_int_eq(produce_to(1, "a", &late), HF_KAFKA_NONE);
    ck_assert_str_eq(run(0, HF_COMMAND_COMMON_CONFIRM " %" PRIu64, position_of(0)), "OK");
    ck_assert_uint_eq(hf_common_head(shards[0].store).skipped, 0);
    hf_buf_free(&bytes);
}
END_TEST

START_TEST(a_skipped_shard_has_the_decisions_for_a_recovered_shard_0)
{
    struct writer committed;

    split_with_topics(0);
    committed = open_transaction("committed");
    shards[SURVIVOR].log = SURVIVOR;
    ck_assert_int_eq(finish(&committed, true), HF_KAFKA_NONE);
    ck_assert_str_eq(run(0, HF_COMMAND_COMMON_SKIP " %" PRIu64 " 2", position_of(0)), "OK");
    ck_assert_int_eq(number(send_image(0, 1)), position_of(0));
    ck_assert_str_eq(outcomes(1), "aborted:");
    recover(0);
    ck_assert_str_eq(outcomes(0), "aborted:");
    assert_reply(run(0, "_group-offsets committed 1 0 a 0"), "a 0 0 7");
}
END_TEST

START_TEST(an_absent_shard_defers_only_newer_leases)
{
    int64_t older, newer;

    split(0);
    older = number(run(0, "HF.LEASE GRANT 5000"));
    ck_assert_str_eq(run(0, "_common-absent 2"), "OK");
    newer = number(run(0, "HF.LEASE GRANT 5000"));
    (void)catch_up(1);
    (void)number(run(1, "HF.LOCK {a}1 LEASE %" PRId64, older));
    assert_reply(run(1, "HF.LOCK {a}2 LEASE %" PRId64, newer), "TRYAGAIN");
    assert_reply(run(1, "HF.LEASE ATTACH %" PRId64 " {a}k", newer), "TRYAGAIN");
    ck_assert_str_eq(run(0, "_common-absent 0"), "OK");
    (void)catch_up(1);
    (void)number(run(1, "HF.LOCK {a}2 LEASE %" PRId64, newer));
}
END_TEST

/* A timeout is no write of a client, so the pause does not hold it. With _i, it follows `resume`. */
START_TEST(a_restore_point_has_all_markers_of_a_timeout_or_none)
{
    struct hf_buf batch = {0};

    split_with_topics(1);
    (void)open_transaction("late");
    pass_time(0, 60000);
    ck_assert_str_eq(run(0, HF_COMMAND_POINT_PAUSE " 17 2"), "OK");
    (void)catch_up(1);
    if (!_i)
        ck_assert_str_eq(run(0, "_txn-expire late"), "1");
    ck_assert_str_eq(run(0, HF_COMMAND_POINT_RESUME " 17 2"), "OK");
    ck_assert_str_eq(outcomes(0), _i ? "open" : "aborted: 0");
    ck_assert_str_eq(run(0, "_txn-expire late"), _i ? "1" : "0");
    ck_assert_ptr_nonnull(take_batch(1, position_of(1), &batch));
    (void)give_batch(1, &batch);
    ck_assert_uint_eq(hf_common_point(shards[1].store).index, hf_store_meta(shards[1].store)->applied_index);
    ck_assert_str_eq(outcomes(1), _i ? "open" : "aborted: 0");
    hf_buf_free(&batch);
}
END_TEST

START_TEST(a_producer_that_has_expired_in_one_shard_continues_there)
{
    struct writer w;

    split_with_topics(1);
    w = new_writer(NULL);
    (void)catch_up(1);
    ck_assert_int_eq(produce_to(1, "a", &w), HF_KAFKA_NONE);
    w.sequences[1] = 5;
    ck_assert_int_eq(produce_to(1, "a", &w), HF_KAFKA_OUT_OF_ORDER_SEQUENCE_NUMBER);
    ck_assert_str_eq(run(1, "_producer-expire %" PRId64 " %" PRId64, w.producer, shards[1].now_ms), "OK");
    ck_assert_int_eq(produce_to(1, "a", &w), HF_KAFKA_NONE);
    w.sequences[0] = 5;
    ck_assert_int_eq(produce_to(0, "b", &w), HF_KAFKA_OUT_OF_ORDER_SEQUENCE_NUMBER);
}
END_TEST

START_TEST(a_transaction_within_shard_0_adds_no_change)
{
    struct writer w;
    uint64_t position;

    split_with_topics(1);
    w = new_writer("x");
    position = position_of(0);
    write_in(0, &w);
    ck_assert_int_eq(finish(&w, true), HF_KAFKA_NONE);
    ck_assert_str_eq(outcomes(0), "aborted:");
    ck_assert_uint_eq(position_of(0), position);
}
END_TEST

static bool count_row(void *data, struct hf_slice key, const struct hf_row *row)
{
    (void)row;
    ((unsigned *)data)[key.ptr[0]]++;
    return true;
}

START_TEST(the_cleanup_deletes_the_groups_and_transactions_of_other_shards)
{
    static const char *const groups[] = {"plain", "{a}tagged"};
    struct writer w = new_writer("x");

    ck_assert_str_eq(run(0, "HF.TOPIC CREATE t"), "OK");
    for (uint32_t k = 0; k < 2; k++) {
        ck_assert_str_eq(run(0, "_group-commit %s m i -1 -1 t 0 1 -1 x", groups[k]), "0");
        assert_reply(run(0, "_group-alter 0 %s 50000 -1", groups[k]), "0");
    }
    ck_assert_int_eq(error_in(run(0, "_txn-add-group x %" PRId64 " 0 plain", w.producer)), HF_KAFKA_NONE);
    ck_assert_int_eq(error_in(run(0, "_txn-offsets x %" PRId64 " 0 0 plain m i -1 t 0 7 -1 x", w.producer)),
                     HF_KAFKA_NONE);
    for (uint32_t k = 0; k < 2; k++) {
        struct hf_slice words[12];
        const char *const join[] = {"_group-join", groups[k], "",     "",     "c",     "h",
                                    "consumer",    "0",       "9000", "9000", "range", "m"};

        for (uint32_t i = 0; i < 12; i++)
            words[i] = hf_slice_str(join[i]);
        assert_reply(text_of(run_args(0, &(struct hf_args){words, 12})), "-2");
    }
    split_with_topics(1);
    for (uint32_t k = 0; k < 2; k++) {
        struct hf_store *s = shards[k].store;
        unsigned n[UINT8_MAX + 1] = {0}, before;
        uint64_t cursor = 0;
        struct hf_row members;

        assert_reply(run(k, "_group-list"), groups[k]);
        ck_assert_ptr_null(strstr(text_seen(), groups[!k]));
        clean_up(k);
        before = hf_broker_enter(s);
        do
            cursor = hf_store_scan_scattered(s, cursor, 100, count_row, n);
        while (cursor != 0);
        ck_assert(hf_store_get(s, hf_slice_str("mn"), &members) && hf_load_u32(members.value.ptr) == 1);
        for (const char *const *list = (const char *const[]){"gt", "gc", "gs", NULL}; *list; list++)
            ck_assert_uint_eq(hf_store_items(s, hf_slice_str(*list)), 1);
        hf_store_select(s, before);
        ck_assert(n['g'] == 4 && n['m'] == 3 && n['P'] == 2);
        ck_assert_uint_eq(n['c'], k == 0 ? 3 : 1);
        ck_assert_uint_eq(n['x'], k == 0 ? 3 : 0);
    }
}
END_TEST

START_TEST(damaged_events_are_refused_or_harmless)
{
    struct hf_buf bytes = {0};
    unsigned n_refused = 0;
    struct hf_prng p;

    hf_prng_seed(&p, 2);
    split_with_topics(1);
    for (unsigned i = 0; i < 300; i++) {
        struct writer w = new_writer(NULL);

        (void)run(0, "_txn-init x%u -1 -1 60000", i);
        (void)run(0, "_txn-add x%u %lld 0 a 0", i, strtoll(text_seen() + 2, NULL, 10));
        take_image(0, 1, &bytes);
        hf_store_u32(bytes.data + 20, i + 1000);
        for (unsigned k = 0; k < 2; k++)
            bytes.data[bytes.len - 1 - hf_prng_below(&p, 100)] ^= (uint8_t)(1u << hf_prng_below(&p, 8));
        n_refused += strstr(run_with(1, HF_COMMAND_COMMON_REPLACE, &bytes), "malformed") != NULL;
        (void)produce_to(1, "a", &w);
    }
    ck_assert_uint_gt(n_refused, 20);
    ck_assert(hf_store_digest_is_right(shards[1].store));
    hf_buf_free(&bytes);
}
END_TEST

int main(void)
{
    Suite *s = suite_create("common");
    TCase *t = tcase_create("common");
    SRunner *r;
    int failed;

    tcase_set_timeout(t, 120);
    tcase_add_checked_fixture(t, setup, teardown);
    tcase_add_loop_test(t, equal_positions_have_equal_common_states, 0, 6);
    tcase_add_test(t, one_shard_stores_nothing_even_after_a_canceled_split);
    tcase_add_test(t, a_canceled_child_does_not_follow_its_successor);
    tcase_add_test(t, only_the_common_log_ends_leases_and_sessions);
    tcase_add_test(t, a_lease_or_session_on_its_way_is_retryable);
    tcase_add_test(t, the_barrier_is_for_the_map_users_and_pauses);
    tcase_add_loop_test(t, a_restore_point_needs_an_unbroken_pause, 0, 3);
    tcase_add_test(t, r47_an_image_does_not_hide_that_a_user_was_recreated);
    tcase_add_test(t, an_image_completes_no_restore_point);
    tcase_add_test(t, no_change_shares_the_entry_of_a_restore_point);
    tcase_add_test(t, a_restore_point_excludes_splits_and_other_points);
    tcase_add_test(t, scripts_that_only_ran_stay_in_their_shard);
    tcase_add_test(t, the_log_is_bounded);
    tcase_add_test(t, only_the_common_log_changes_topics_and_needs_no_space);
    tcase_add_test(t, another_history_is_refused);
    tcase_add_test(t, damaged_batches_are_refused_or_harmless);
    tcase_add_loop_test(t, a_recovered_shard_0_continues_the_most_advanced_history, 0, 6);
    tcase_add_loop_test(t, a_recovered_shard_waits_for_a_map_with_its_incarnation, 0, 2);
    tcase_add_test(t, damaged_images_are_refused_or_harmless);
    tcase_add_loop_test(t, a_repetition_after_a_recovery_waits_for_unconfirmed_shards, 0, 2);
    tcase_add_test(t, a_restore_aborts_every_open_transaction_in_every_shard);
    tcase_add_loop_test(t, a_recovered_shard_ends_its_transactions_like_the_others, 0, 3);
    tcase_add_loop_test(t, a_recovered_shard_0_ends_its_transactions_like_the_others, 0, 2);
    tcase_add_test(t, a_full_log_lets_transactions_end);
    tcase_add_test(t, a_skipped_shard_receives_the_outcomes_of_its_transactions);
    tcase_add_test(t, a_skipped_shard_has_the_decisions_for_a_recovered_shard_0);
    tcase_add_test(t, an_absent_shard_defers_only_newer_leases);
    tcase_add_loop_test(t, a_restore_point_has_all_markers_of_a_timeout_or_none, 0, 2);
    tcase_add_test(t, a_producer_that_has_expired_in_one_shard_continues_there);
    tcase_add_test(t, a_transaction_within_shard_0_adds_no_change);
    tcase_add_test(t, the_cleanup_deletes_the_groups_and_transactions_of_other_shards);
    tcase_add_test(t, damaged_events_are_refused_or_harmless);
    suite_add_tcase(s, t);
    r = srunner_create(s);
    srunner_run_all(r, CK_NORMAL);
    failed = srunner_ntests_failed(r);
    srunner_free(r);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
