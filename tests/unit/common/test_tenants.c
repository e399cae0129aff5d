/* test_tenants.c: the realms of tenants in the stores of three shards. */
#include "base/mem.h"
#include "command/carrier.h"
#include "command/realm.h"
#include "export/tenant.h"
#include "inspect/show.h"
#include "steps.h"
#include "store/realm_grants.h"
#include "tenant/tenant.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

/* After the first split, the tenant "b" is in shard 0, and "a" is in shard 1. */

/* Runs the words of `line`, in which "@" is the carrier of the realm, and "%" the header of a blocking command. */
static const char *run_words(uint32_t k, uint64_t realm, const char *line)
{
    struct hf_slice words[WORDS_MAX];
    uint8_t carrier[HF_CARRIER_BYTES];
    struct hf_buf header = {0};
    uint32_t n = 0;

    hf_wait_header_put(&header, &(struct hf_wait_header){.session = HF_SESSION_OF_NODES, .seq = 1});
    for (; *line != 0; n++) {
        words[n] = hf_slice(line, strcspn(line, " "));
        line += words[n].len + (line[words[n].len] != 0);
        if (hf_slice_is(words[n], "@"))
            words[n] = hf_slice(carrier, hf_carrier_print(&(struct hf_carrier){.realm = realm}, carrier));
        else if (hf_slice_is(words[n], "%"))
            words[n] = hf_buf_slice(&header);
    }
    (void)run_args(k, &(struct hf_args){words, n});
    hf_buf_free(&header);
    ck_assert_uint_eq(hf_store_entered(shards[k].store), 0);
    return text_seen();
}

#define write_in(k, realm, line) run_words(k, realm, "_in @ " line)
#define read_in(k, realm, line)  run_words(k, realm, "_in-read @ " line)

static uint64_t create(const char *name)
{
    return (uint64_t)number(run(0, "HF.TENANT CREATE %s password", name));
}

static uint64_t stage(const char *name)
{
    return (uint64_t)number(run(0, "HF.TENANT STAGE %s", name));
}

static int64_t complete(uint32_t k, uint64_t realm)
{
    return number(write_in(k, realm, "HF.TENANT COMPLETE"));
}

static const char *switch_to(const char *name, uint64_t old, uint64_t realm, int64_t receipt)
{
    return run(0, "HF.TENANT SWITCH %s %" PRIu64 " %" PRIu64 " %" PRId64 " %s", name, old, realm, receipt,
               old == 0 ? "password" : "");
}

static enum hf_realm_state state_of(uint32_t k, uint64_t realm)
{
    struct hf_realm_note note;

    return hf_realm_note(shards[k].store, realm, &note);
}

static struct hf_realms_due due(uint32_t k)
{
    return hf_realms_due(shards[k].store, shards[k].now_ms);
}

/* Returns the number of steps. */
static unsigned reap(uint32_t k)
{
    unsigned n = 0;

    for (int64_t cursor = 0; due(k).can_delete; n++)
        cursor = number(run(k, HF_COMMAND_REALMS_DELETE " %" PRId64, cursor));
    return n;
}

static void setup_level(void)
{
    setup();
    (void)run(0, "_level %u", HF_LEVEL_TENANTS);
}

/* R581. _i selects a drop or a restore, and whether the old realm is deleted already. */
START_TEST(a_delayed_command_does_not_reach_the_next_realm)
{
    uint64_t old = create("a"), realm;

    ck_assert_str_eq(write_in(0, old, "RPUSH q job"), "1");
    ck_assert_str_eq(run_words(0, old, "_wait % _in @ BLPOP q 0"), "q job");
    ck_assert_str_eq(run_words(0, old, "_give-back % _in @ BLPOP q 0"), "OK");
    ck_assert_str_eq(run_words(0, old, "_look _in @ BLPOP q 0"), "1");
    ck_assert_str_eq(run_words(0, old, "_wait % _in @ BLPOP q 0"), "q job");
    if (_i & 1) {
        realm = stage("a");
        ck_assert_str_eq(switch_to("a", old, realm, complete(0, realm)), "OK");
    } else {
        ck_assert_str_eq(run(0, "HF.TENANT DROP a"), "1");
        realm = create("a");
    }
    if (_i & 2)
        (void)reap(0);
    ck_assert_int_eq(state_of(0, old), _i & 2 ? HF_REALM_ABSENT : HF_REALM_DEAD);
    ck_assert_str_eq(write_in(0, old, "SET k late"), HF_ERR_REALM_DEAD);
    ck_assert_str_eq(read_in(0, old, "GET k"), HF_ERR_REALM_DEAD);
    ck_assert_int_eq(number(run_words(0, old, "_look _in @ BLPOP q 0")), HF_READY_ANYWAY);
    ck_assert_str_eq(run_words(0, old, "_give-back % _in @ BLPOP q 0"), "OK");
    ck_assert_uint_eq(hf_store_realm_size(shards[0].store, old).keys, 0);
    ck_assert_str_eq(read_in(0, realm, "DBSIZE"), "0");
    ck_assert_str_eq(run(0, "DBSIZE"), "0");
}
END_TEST

/* R582 */
START_TEST(no_command_leaves_a_realm)
{
    uint64_t realm = create("a");
    struct hf_buf payload = {0};

    ck_assert_str_eq(write_in(0, realm, "_exec 0 5 _in 3 SET k v 4 _in 3 GET k"), "OK v");
    ck_assert_str_eq(run(0, "_in-read 3 GET k"), "nil");
    assert_reply(write_in(0, realm, "_exec 0 5 _in @ SET k v"), "NOPERM");
    assert_reply(write_in(0, realm, "_setting config.x y"), "NOPERM");
    assert_reply(write_in(0, realm, "HF.TENANT DROP a"), "NOPERM");
    assert_reply(read_in(0, realm, "ACL USERS"), "NOPERM");
    assert_reply(read_in(0, realm, "_in-read 0 GET k"), "NOPERM");
    assert_reply(write_in(0, realm, "EVAL return\tredis.call('HF.TIER','STATUS') 0"), "NOPERM");

    hf_carrier_put(&payload, &(struct hf_carrier){.realm = realm});
    hf_buf_put_u16(&payload, HF_OP_ACL_DELUSER);
    hf_buf_put_slice(&payload, hf_slice("\1\0\0\0\1\0\0\0a", 9));
    apply(0, HF_OP_IN, hf_buf_slice(&payload));
    assert_reply(text_seen(), "NOPERM");
    hf_buf_free(&payload);
}
END_TEST

/* R580 */
START_TEST(ids_differ_within_one_entry)
{
    struct hf_store *s = shards[0].store;
    struct hf_apply_ctx cx = {.store = s, .revision = (hf_store_meta(s)->applied_index + 1) << 16};
    int64_t last = 0;

    hf_store_begin(s, cx.revision >> 16, 1, 0);
    for (unsigned i = 0; i < 40; i++, cx.revision++) {
        struct hf_reader in = hf_reader(hf_slice("\1\0\0\0a", 5));

        result.replies.buf.len = 0;
        hf_command_by_op(HF_OP_TENANT_STAGE)->apply(&cx, &in, &result.replies);
        ck_assert_int_gt(number(text_seen()), last);
        last = number(text_seen());
        ck_assert_uint_eq(hf_realm_slot((uint64_t)last), hf_hash_slot(hf_slice_str("a")));
    }
    hf_store_end(s, hf_slice_str("entry"));
    shards[1].log = shards[2].log = 1;
    ck_assert_uint_gt(create("a"), last);
}
END_TEST

/* _i selects the log or an image. */
START_TEST(only_the_owner_has_a_realm)
{
    uint64_t old = create("a"), realm, near;

    split(0);
    ck_assert_str_eq(run(0, "HF.TENANT DROP a"), "1");
    realm = create("a");
    near = create("b");
    ck_assert_str_eq(write_in(1, realm, "SET k v"), HF_ERR_REALM_PENDING);
    (void)(_i ? send_image(0, 1) : catch_up(1));
    ck_assert_uint_eq(digest_of(0), digest_of(1));
    ck_assert_str_eq(write_in(1, realm, "SET k v"), "OK");
    ck_assert_int_eq(state_of(1, old), HF_REALM_DEAD);
    ck_assert_int_eq(state_of(0, realm), HF_REALM_ABSENT);
    ck_assert_int_eq(state_of(1, near), HF_REALM_ABSENT);
}
END_TEST

/* R583. In the root, the key a would belong to shard 1. */
START_TEST(a_realm_has_the_keys_of_all_slots)
{
    uint64_t realm = create("b");

    ck_assert_str_eq(write_in(0, realm, "SET a v"), "OK");
    split(0);
    ck_assert_str_eq(read_in(0, realm, "SCAN 0"), "0 a");
    ck_assert_str_eq(write_in(0, realm, "MSET a w b w"), "OK");
}
END_TEST

/* R583, R625 */
START_TEST(nothing_in_a_realm_enters_the_common_log)
{
    static const char *const writes[] = {"_in @ SCRIPT LOAD return", "_in @ HF.TOPIC CREATE t",
                                         "_in @ _txn-init x -1 -1 1000", "_in @ HF.TOPIC DELETE t"};
    uint64_t realm = create("b"), position;

    split(0);
    position = position_of(0);
    for (size_t i = 0; i < sizeof writes / sizeof writes[0]; i++) {
        (void)run_words(0, realm, writes[i]);
        ck_assert_msg(hf_reply_first_tag(hf_buf_slice(&result.replies.buf)) != HF_REPLY_ERROR, "%s", text_seen());
        ck_assert_msg(position_of(0) == position, "%s", writes[i]);
    }
}
END_TEST

/* Returns the result of exporting the tenant "a". */
static int export_from(uint32_t k)
{
    char *path = hf_asprintf("%s-export", shards[k].path), why[256];
    atomic_bool is_canceled = false;
    struct hf_show *show;
    int err;

    hf_store_close(shards[k].store);
    ck_assert_int_eq(hf_show_open_store(shards[k].path, HF_LEVEL_TENANTS, &show, why, sizeof why), 0);
    err = hf_store_extract(hf_show_store(show), path, &(struct hf_extract_spec){hf_export_tenant, "a"}, &is_canceled,
                           why, sizeof why);
    hf_show_close(show);
    open_store(&shards[k]);
    remove_database(path);
    hf_free(path);
    return err;
}

/* R646 */
START_TEST(the_parent_of_a_split_exports_no_outdated_realm)
{
    uint64_t realm = create("a");

    for (uint32_t k = 0; k < 2; k++) { /* a shard without nodes serves no slot */
        map->shards[k].n_nodes = 1;
        map->shards[k].nodes[0] = (struct hf_map_node){.name = {(char)('m' + k)}, .id = 1, .is_voter = true};
    }
    split(0);
    ck_assert_str_eq(write_in(1, realm, "SET k v"), "OK");
    ck_assert_int_eq(state_of(0, realm), HF_REALM_LIVE);
    ck_assert_int_eq(export_from(0), HF_E_AGAIN);
    ck_assert_int_eq(export_from(1), 0);
}
END_TEST

/* R649. The tenant was dropped and created again before the import staged its realm. */
START_TEST(a_switch_replaces_only_the_realm_that_it_names)
{
    uint64_t old = create("a"), successor, realm;

    ck_assert_str_eq(run(0, "HF.TENANT DROP a"), "1");
    successor = create("a");
    realm = stage("a");
    assert_reply(switch_to("a", old, realm, complete(0, realm)), "ERR tenant 'a' has another live realm");
    ck_assert_int_eq(state_of(0, successor), HF_REALM_LIVE);
}
END_TEST

/* R585. With _i, the survivor has missed the whole import. */
START_TEST(a_recovered_shard_refuses_half_an_import)
{
    uint64_t old = create("a"), realm, next;

    split(0);
    realm = stage("a");
    shards[SURVIVOR].log = _i ? SURVIVOR : 1;
    (void)catch_up(1);
    ck_assert_str_eq(write_in(1, realm, "SET first v"), "OK");
    shards[SURVIVOR].log = SURVIVOR;
    ck_assert_str_eq(write_in(1, realm, "SET second v"), "OK");
    ck_assert_str_eq(switch_to("a", old, realm, complete(1, realm)), "OK");
    ck_assert_str_eq(write_in(1, realm, "SET early v"), HF_ERR_REALM_SEALED);
    recover(1);
    (void)(_i ? send_image(0, 1) : catch_up(1));
    ck_assert_str_eq(read_in(1, realm, "GET first"), HF_ERR_REALM_INCOMPLETE);
    ck_assert_str_eq(write_in(1, realm, "HF.TENANT COMPLETE"), HF_ERR_REALM_INCOMPLETE);
    ck_assert_ptr_nonnull(strstr(run(1, "HF.TENANT INFO a"), "state incomplete"));

    next = stage("a");
    (void)catch_up(1);
    ck_assert_str_eq(switch_to("a", realm, next, complete(1, next)), "OK");
    (void)catch_up(1);
    ck_assert_str_eq(write_in(1, next, "SET k v"), "OK");
}
END_TEST

/* R585. With _i, the survivor has missed STAGE too. */
START_TEST(an_import_cannot_continue_after_a_recovery)
{
    uint64_t realm;

    split(0);
    realm = stage("a");
    shards[SURVIVOR].log = _i ? SURVIVOR : 1;
    (void)catch_up(1);
    shards[SURVIVOR].log = SURVIVOR;
    ck_assert_str_eq(write_in(1, realm, "SET lost v"), "OK");
    recover(1);
    (void)catch_up(1);
    ck_assert_str_eq(write_in(1, realm, "HF.TENANT COMPLETE"), HF_ERR_REALM_INCOMPLETE);
}
END_TEST

/* R586. _i selects DROP and CREATE or SWITCH, and whether the split is canceled. */
START_TEST(both_sides_of_a_split_follow_a_tenant)
{
    uint64_t old = create("a"), realm = stage("a"), near = create("b");
    int64_t receipt = complete(0, realm);
    uint32_t owner = _i & 2 ? 0 : 1;

    begin_split(0);
    if (_i & 1) {
        ck_assert_str_eq(switch_to("a", old, realm, receipt), "OK");
    } else {
        ck_assert_str_eq(run(0, "HF.TENANT DROP a"), "1");
        realm = create("a");
    }
    (void)catch_up(1);
    for (uint32_t k = 0; k < 2; k++) {
        ck_assert(!due(k).can_delete);
        (void)run(k, HF_COMMAND_REALMS_DELETE " 0");
        clean_up(k);
        ck_assert_int_eq(state_of(k, old), HF_REALM_DEAD);
        ck_assert_int_eq(state_of(k, realm), HF_REALM_LIVE);
    }
    if (owner == 1)
        map = hf_map_finish_split(map);
    else
        memset(&map->split, 0, sizeof map->split);
    put_map();
    for (uint32_t k = 0; k <= owner; k++) {
        (void)catch_up(k);
        clean_up(k);
        (void)reap(k);
        ck_assert_uint_eq(hf_store_realm_count(shards[k].store, HF_REALMS_ALL), 2 - owner);
    }
    ck_assert_str_eq(write_in(owner, realm, "SET k v"), "OK");
    ck_assert_str_eq(write_in(0, near, "SET k v"), "OK");
}
END_TEST

/* R587 */
START_TEST(a_hidden_realm_is_abandoned_an_hour_after_its_last_write)
{
    uint64_t realm = stage("a");
    int64_t receipt;

    pass_time(0, HF_STAGED_IDLE_MS - 1);
    ck_assert(due(0).has_hidden && due(0).abandoned == 0);
    receipt = complete(0, realm);
    pass_time(0, HF_STAGED_IDLE_MS - 1);
    ck_assert_uint_eq(due(0).abandoned, 0);
    pass_time(0, 1);
    ck_assert_uint_eq(due(0).abandoned, realm);
    if (_i)
        ck_assert_str_eq(switch_to("a", 0, realm, receipt), "OK");
    ck_assert_int_eq(number(run(0, "HF.TENANT DROP a REALM %" PRIu64, realm)), !_i);
    assert_reply(switch_to("a", 0, realm, receipt), _i ? "OK" : "ERR no such tenant");
    ck_assert_int_eq(state_of(0, realm), _i ? HF_REALM_LIVE : HF_REALM_DEAD);
}
END_TEST

START_TEST(deletion_takes_bounded_steps)
{
    uint64_t realm = create("a");

    (void)write_in(0, realm, "EVAL for\ti=1,3000\tdo\tredis.call('SET',i,i)end 0");
    ck_assert_str_eq(_i ? write_in(0, realm, "FLUSHALL") : run(0, "HF.TENANT DROP a"), _i ? "OK" : "1");
    ck_assert_uint_ge(reap(0), 6);
    ck_assert_uint_eq(hf_store_realm_count(shards[0].store, HF_REALMS_ALL), _i);
    ck_assert(hf_store_digest_is_right(shards[0].store));
}
END_TEST

/* _i selects whether the old garbage is a dead realm. */
START_TEST(later_garbage_does_not_delay_a_compaction)
{
    uint64_t old = create("a"), busy = _i ? create("b") : old, cursor = 0;
    int64_t until_ms;
    unsigned n = 0;

    (void)write_in(0, old, "EVAL for\ti=1,1000\tdo\tredis.call('SET',i,i)end 0");
    ck_assert_str_eq(_i ? run(0, "HF.TENANT DROP a") : write_in(0, old, "FLUSHALL"), _i ? "1" : "OK");
    until_ms = hf_store_log_time_ms(shards[0].store);
    for (; n < 20 && !hf_realms_are_reaped(shards[0].store, until_ms, &cursor); n++) {
        shards[0].now_ms++;
        (void)write_in(0, busy, "EVAL for\ti=1,600\tdo\tredis.call('SET',i,i)end 0");
        (void)write_in(0, busy, "FLUSHALL");
        (void)run(0, HF_COMMAND_REALMS_DELETE " 0");
    }
    ck_assert_uint_eq(n, 4);
    ck_assert(due(0).can_delete);
}
END_TEST

/* Runs a command in which "#" is this number. */
static const char *write_with(uint32_t k, uint64_t realm, const char *line, int64_t n)
{
    char text[128];

    snprintf(text, sizeof text, "_in @ %.*s%" PRId64 "%s", (int)strcspn(line, "#"), line, n, strchr(line, '#') + 1);
    return run_words(k, realm, text);
}

static uint32_t count_grants(uint32_t k, uint64_t realm)
{
    struct hf_store *s = shards[k].store;
    uint32_t n;

    (void)hf_store_enter(s, realm);
    n = hf_store_lease_count(s) + hf_store_session_count(s);
    (void)hf_store_enter(s, 0);
    return n;
}

static int64_t grant_all(uint32_t k, uint64_t realm)
{
    int64_t lease = number(write_in(k, realm, "HF.LEASE GRANT 5000"));

    (void)number(write_with(k, realm, "HF.ONCE # 1 INCR n", number(write_in(k, realm, "HF.SESSION OPEN 5000"))));
    (void)number(write_with(k, realm, "HF.LOCK lock LEASE #", lease));
    return lease;
}

/* R655 */
START_TEST(grants_move_with_their_realm_and_expire_there)
{
    uint64_t far = create("a"), near = create("b"), position;

    (void)grant_all(0, far);
    split(0);
    position = position_of(0);
    (void)grant_all(0, near);
    ck_assert_uint_eq(position_of(0), position);
    clean_up(0);
    (void)reap(0);
    (void)send_image(0, 1);
    reopen(1);
    ck_assert(digest_of(0) == digest_of(1) && hf_store_digest_is_right(shards[1].store));
    ck_assert(count_grants(0, far) == 0 && count_grants(1, near) == 0 && count_grants(1, 0) == 0);
    ck_assert_uint_eq(count_grants(1, far), 2);
    pass_time(1, 5000);
    ck_assert(count_grants(1, far) == 0 && count_grants(0, near) == 2);
    ck_assert_str_eq(read_in(1, far, "EXISTS lock"), "0");
}
END_TEST

/* R655 */
START_TEST(a_lease_may_have_the_id_of_one_of_the_root)
{
    uint64_t realm = create("a");
    int64_t lease;

    split(0);
    while (hf_store_meta(shards[0].store)->applied_index != hf_store_meta(shards[1].store)->applied_index)
        pass_time(hf_store_meta(shards[0].store)->applied_index > hf_store_meta(shards[1].store)->applied_index, 1);
    lease = grant_all(1, realm);
    ck_assert_int_eq(number(run(0, "HF.LEASE GRANT 9000")), lease);
    (void)catch_up(1);
    ck_assert_uint_eq(count_grants(1, 0), 1);
    ck_assert_str_eq(run(0, "HF.LEASE REVOKE %" PRId64, lease), "1");
    (void)catch_up(1);
    ck_assert_str_eq(write_with(1, realm, "HF.LEASE KEEPALIVE #", lease), "5000");
    ck_assert_str_eq(read_in(1, realm, "EXISTS lock"), "1");
}
END_TEST

START_TEST(grants_survive_an_undo_and_end_with_their_realm)
{
    uint64_t realm = create("a");
    int64_t empty = number(write_in(0, realm, "HF.LEASE GRANT 5000"));
    struct hf_session_result kept;

    reopen(0);
    assert_reply(write_with(0, realm, "EVAL redis.call('HF.LEASE','REVOKE',#)error('x') 0", empty), "ERR");
    (void)grant_all(0, realm);
    (void)write_in(0, realm, "RPUSH q job");
    (void)run_words(0, realm, "_wait % _in @ BLPOP q 0");
    reopen(0);
    ck_assert(count_grants(0, realm) == 3 && hf_store_session_result(shards[0].store, HF_SESSION_OF_NODES, 1, &kept));
    (void)run(0, "HF.TENANT DROP a");
    (void)reap(0);
    pass_time(0, 1);
    reopen(0);
    ck_assert(count_grants(0, realm) == 0 && !hf_store_session_result(shards[0].store, HF_SESSION_OF_NODES, 1, &kept));
    ck_assert(hf_store_digest_is_right(shards[0].store));
}
END_TEST

/* R656 */
START_TEST(the_pops_of_a_tenant_use_only_its_own_room)
{
    static const uint8_t reply[2048];
    uint64_t realm = create("a"), other = create("b");
    int64_t session = number(write_in(0, realm, "HF.SESSION OPEN"));
    struct hf_store *s = shards[0].store;

    (void)run_words(0, realm, "_wait % _in @ BLPOP q 0");
    hf_store_begin(s, hf_store_meta(s)->applied_index + 1, hf_store_meta(s)->applied_term, 0);
    for (uint64_t seq = 1; seq < HF_REALM_RESULT_BYTES_MAX / sizeof reply; seq++)
        hf_store_session_keep_for(s, realm, HF_SESSION_OF_NODES, seq, hf_slice(reply, sizeof reply));
    hf_store_end(s, hf_slice_str(""));
    for (uint32_t k = 1; k < N_STORES; k++)
        shards[k].log = k;
    ck_assert(hf_store_session_has_room(s, HF_SESSION_OF_NODES));
    reopen(0);
    ck_assert(hf_store_session_has_room(shards[0].store, HF_SESSION_OF_NODES));
    assert_reply(write_with(0, realm, "HF.ONCE # 1 INCR n", session), "ONCEFULL");
    (void)grant_all(0, other);
}
END_TEST

/* Returns the number of large results that a new session of this realm accepts. */
static uint64_t fill_results(struct hf_store *s, uint64_t realm, uint64_t id)
{
    static const uint8_t reply[HF_SESSION_RESULT_BYTES_MAX];
    struct hf_session_result large = {.reply = hf_slice(reply, sizeof reply)};

    (void)hf_store_enter(s, realm);
    ck_assert(hf_store_session_put(s, &(struct hf_session){.id = id, .ttl_ms = 1, .expires_at_ms = INT64_MAX}));
    while (hf_store_session_has_room(s, id)) {
        large.seq++;
        hf_store_session_keep(s, id, &large);
    }
    (void)hf_store_enter(s, 0);
    return large.seq;
}

/* R656. In the second case, other tenants have also used half of the shard's room. */
START_TEST(a_repeated_pop_takes_one_element_although_sessions_are_full)
{
    const unsigned n_others = _i == 0 ? 0 : HF_REALMS_RESULT_BYTES_MAX / 2 / HF_REALM_RESULT_BYTES_MAX + 1;
    uint64_t realm = create("a"), others[64], n;
    struct hf_store *s = shards[0].store;
    char name[16];

    for (unsigned i = 0; i < n_others; i++) {
        snprintf(name, sizeof name, "t%u", i);
        others[i] = create(name);
    }
    hf_store_begin(s, hf_store_meta(s)->applied_index + 1, hf_store_meta(s)->applied_term, 0);
    n = fill_results(s, realm, 1);
    for (unsigned i = 0; i < n_others; i++)
        n = fill_results(s, others[i], 2 + i);
    hf_store_end(s, hf_slice_str(""));
    ck_assert_uint_eq(n, _i == 0 ? 255 : HF_REALM_RESULT_BYTES_MIN / HF_SESSION_RESULT_BYTES_MAX);
    for (uint32_t k = 1; k < N_STORES; k++)
        shards[k].log = k;
    (void)write_in(0, realm, "RPUSH q first second");
    (void)run_words(0, realm, "_wait % _in @ BLPOP q 0");
    ck_assert_ptr_nonnull(strstr(run_words(0, realm, "_wait % _in @ BLPOP q 0"), _i == 0 ? "first" : "UNKNOWN"));
    ck_assert_str_eq(read_in(0, realm, "LLEN q"), "1");
}
END_TEST

/* R656. In the first case, the tenant has no room for results. In the second, the node gets no session. */
START_TEST(no_pop_of_a_tenant_is_unrecorded)
{
    struct hf_session session = {.id = HF_SESSION_OF_NODES + 1, .ttl_ms = 1, .expires_at_ms = INT64_MAX};
    const uint64_t n_results = _i == 0 ? 2 * HF_REALM_RESULT_BYTES_MAX / HF_SESSION_RESULT_OVERHEAD : 0;
    static const uint8_t reply[2048];
    uint64_t realm = create("a");
    struct hf_store *s = shards[0].store;

    hf_store_begin(s, hf_store_meta(s)->applied_index + 1, hf_store_meta(s)->applied_term, 0);
    while (hf_store_session_put(s, &session) && _i == 1)
        session.id++;
    for (uint64_t seq = 1; seq <= n_results; seq++)
        hf_store_session_keep_for(s, realm, session.id, seq, hf_slice(reply, sizeof reply));
    hf_store_end(s, hf_slice_str(""));
    for (uint32_t k = 1; k < N_STORES; k++)
        shards[k].log = k;
    (void)write_in(0, realm, "RPUSH q first second");
    (void)run_words(0, realm, "_wait % _in @ BLPOP q 0");
    ck_assert_ptr_nonnull(strstr(run_words(0, realm, "_wait % _in @ BLPOP q 0"), _i == 0 ? "UNKNOWN" : "nothing was"));
    ck_assert_str_eq(read_in(0, realm, "LLEN q"), _i == 0 ? "1" : "2");
}
END_TEST

/* R656. In the first case, the sessions have no room for results. In the second, the node gets no session. */
START_TEST(no_pop_of_the_root_is_unrecorded)
{
    struct hf_session session = {.id = 1, .ttl_ms = 1, .expires_at_ms = INT64_MAX};
    struct hf_store *s = shards[0].store;

    hf_store_begin(s, hf_store_meta(s)->applied_index + 1, hf_store_meta(s)->applied_term, 0);
    while (_i == 0 ? fill_results(s, 0, session.id) != 0 : hf_store_session_put(s, &session))
        session.id++;
    hf_store_end(s, hf_slice_str(""));
    for (uint32_t k = 1; k < N_STORES; k++)
        shards[k].log = k;
    (void)run_words(0, 0, "RPUSH q first second");
    (void)run_words(0, 0, "_wait % BLPOP q 0");
    reopen(0);
    ck_assert_ptr_nonnull(strstr(run_words(0, 0, "_wait % BLPOP q 0"), _i == 0 ? "first" : "nothing was"));
    ck_assert_str_eq(run_words(0, 0, "RPUSH q third"), _i == 0 ? "2" : "3");
}
END_TEST

static void assert_same(const struct hf_carrier *a, const struct hf_carrier *b)
{
    ck_assert(a->realm == b->realm && a->origin == b->origin && a->database == b->database &&
              hf_slice_eq(a->user, b->user));
}

START_TEST(carriers_survive_both_encodings_and_damage)
{
    struct hf_buf log = {0};
    struct hf_prng p;

    hf_prng_seed(&p, 1);
    for (unsigned i = 0; i < 4000; i++, log.len = 0) {
        struct hf_carrier c = {.database = i & 1 ? 15 : 0, .user = hf_slice_str(i & 2 ? "a/b" : "")}, back;
        uint8_t word[HF_CARRIER_BYTES + 3];
        struct hf_reader in;
        size_t n;

        c.origin = i & 4 ? hf_prng_next(&p) >> 1 : 0;
        c.realm = i & 8 ? hf_prng_next(&p) >> 1 : 0;
        n = hf_carrier_print(&c, word);
        ck_assert(hf_carrier_parse(hf_slice(word, n), &back));
        assert_same(&c, &back);
        hf_carrier_put(&log, &c);
        in = hf_reader(hf_buf_slice(&log));
        back = hf_carrier_read(&in);
        ck_assert(hf_reader_done(&in));
        assert_same(&c, &back);

        word[hf_prng_below(&p, n)] = (uint8_t)i;
        ck_assert(!hf_carrier_parse(hf_slice(word, hf_prng_below(&p, n + 1)), &back) || back.realm <= INT64_MAX);
        in = hf_reader(hf_slice(log.data, hf_prng_below(&p, log.len)));
        (void)hf_carrier_read(&in);
        ck_assert(in.failed);
    }
    hf_buf_free(&log);
}
END_TEST

int main(void)
{
    Suite *s = suite_create("tenants");
    TCase *t = tcase_create("tenants");
    SRunner *r;
    int failed;

    tcase_add_checked_fixture(t, setup_level, teardown);
    tcase_add_loop_test(t, a_delayed_command_does_not_reach_the_next_realm, 0, 4);
    tcase_add_test(t, no_command_leaves_a_realm);
    tcase_add_test(t, ids_differ_within_one_entry);
    tcase_add_loop_test(t, only_the_owner_has_a_realm, 0, 2);
    tcase_add_test(t, a_realm_has_the_keys_of_all_slots);
    tcase_add_test(t, nothing_in_a_realm_enters_the_common_log);
    tcase_add_test(t, the_parent_of_a_split_exports_no_outdated_realm);
    tcase_add_test(t, a_switch_replaces_only_the_realm_that_it_names);
    tcase_add_loop_test(t, a_recovered_shard_refuses_half_an_import, 0, 2);
    tcase_add_loop_test(t, an_import_cannot_continue_after_a_recovery, 0, 2);
    tcase_add_loop_test(t, both_sides_of_a_split_follow_a_tenant, 0, 4);
    tcase_add_loop_test(t, a_hidden_realm_is_abandoned_an_hour_after_its_last_write, 0, 2);
    tcase_add_loop_test(t, deletion_takes_bounded_steps, 0, 2);
    tcase_add_loop_test(t, later_garbage_does_not_delay_a_compaction, 0, 2);
    tcase_add_test(t, grants_move_with_their_realm_and_expire_there);
    tcase_add_test(t, a_lease_may_have_the_id_of_one_of_the_root);
    tcase_add_test(t, grants_survive_an_undo_and_end_with_their_realm);
    tcase_add_test(t, the_pops_of_a_tenant_use_only_its_own_room);
    tcase_add_loop_test(t, a_repeated_pop_takes_one_element_although_sessions_are_full, 0, 2);
    tcase_add_loop_test(t, no_pop_of_a_tenant_is_unrecorded, 0, 2);
    tcase_add_loop_test(t, no_pop_of_the_root_is_unrecorded, 0, 2);
    tcase_add_test(t, carriers_survive_both_encodings_and_damage);
    suite_add_tcase(s, t);
    r = srunner_create(s);
    srunner_run_all(r, CK_NORMAL);
    failed = srunner_ntests_failed(r);
    srunner_free(r);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
