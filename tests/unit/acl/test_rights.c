/* test_rights.c: the loop thread's table of users and tenants. */
#include "suites.h"

#include "acl/tenants.h"

static void set(struct hf_rights *r, const char *name, const char *text)
{
    hf_rights_set(r, hf_slice_str(name), hf_slice_str(text));
}

static struct hf_rights_user *find(struct hf_rights *r, const char *name)
{
    return hf_rights_find(r, hf_slice_str(name));
}

static void set_tenant(struct hf_rights *r, const char *name, uint64_t realm)
{
    struct hf_buf text = {0};

    hf_tenant_record_encode(&(struct hf_tenant_record){.realm = realm, .limits.rates.bytes = 1}, &text);
    hf_rights_set(r, hf_slice_str(name), hf_buf_slice(&text));
    hf_buf_free(&text);
}

static bool may_ping(const struct hf_rights_user *u, uint64_t realm)
{
    struct hf_slice word = hf_slice_str("ping");

    return hf_tenants_allow_user(u, realm, hf_command_find(word), &(struct hf_args){&word, 1}, NULL);
}

START_TEST(test_r595_a_copy_of_the_state_does_not_move_a_user)
{
    struct hf_rights *r = hf_rights_open(), *newer = hf_rights_open();
    struct hf_rights_user *old;
    struct hf_buf list = {0};

    set(r, "u", "on tenant=a ~* &* +@all");
    set_tenant(r, " a", 1);
    set_tenant(r, " b", 2);
    old = hf_rights_hold(find(r, "u"));
    ck_assert(old->is_limited && may_ping(old, 1) && !may_ping(old, 2) && !may_ping(old, 0));
    set_tenant(newer, " b", 3);
    set(newer, "u", "on +ping");
    hf_rights_list(newer, &list);
    hf_rights_replace(r, hf_buf_slice(&list));
    ck_assert(old->acl == NULL && may_ping(find(r, "u"), 0) && !may_ping(find(r, "u"), 3));
    ck_assert_uint_eq(hf_tenants_count(r), 1);
    ck_assert(hf_tenants_of_realm(r, 2) == NULL && hf_tenants_of_realm(r, 3) != NULL);
    hf_rights_release(old);
    hf_buf_free(&list);
    hf_rights_close(newer);
    hf_rights_close(r);
}
END_TEST

#define HEX         "123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
#define OLD         " #0" HEX
#define NEW         " #1" HEX
#define SCRAM(salt) " scram-sha-256=4096:" salt ":0" HEX "0" HEX

static const struct {
    const char *name, *before, *after;
    bool is_dropped;
} gaps[] = {
    {"u", "on" OLD, "on" NEW, true},
    {"u", "on" NEW OLD, "on" NEW, true},
    {"u", "on nopass", "on" NEW, true},
    {"u", "on" OLD, "off" OLD, true},
    {"u", "off" OLD, "on" NEW, true},
    {"u", "on tenant=a" OLD, "on tenant=a" NEW, true},
    {"u", "on" SCRAM("00"), "on" SCRAM("01"), true},
    {"u", "on" SCRAM("00"), "on" SCRAM("00") NEW, false},
    {"u", "on" OLD, "on" OLD, false},
    {"u", "on" OLD, "on" NEW OLD, false},
    {"u", "on" OLD, "on nopass", false},
    {"u", "on nopass", "on nopass +get", false},
    {"u", "off" OLD, "off +get" OLD, false},
    {"default", "on" OLD, "off" NEW, false},
};

START_TEST(test_r47_only_a_gap_drops_a_user_that_loses_a_password)
{
    struct hf_rights *r = hf_rights_open();
    const char *name = gaps[_i].name;
    struct hf_rights_user *old;
    struct hf_buf list = {0};

    set(r, name, gaps[_i].before);
    old = hf_rights_hold(find(r, name));
    set(r, name, gaps[_i].after);
    hf_rights_list(r, &list);
    set(r, name, gaps[_i].before);
    ck_assert_ptr_eq(find(r, name), old);
    hf_rights_replace(r, hf_buf_slice(&list));
    ck_assert_int_eq(old->acl == NULL, gaps[_i].is_dropped);
    ck_assert(!hf_rights_differ(r, hf_buf_slice(&list)));
    hf_rights_release(old);
    hf_buf_free(&list);
    hf_rights_close(r);
}
END_TEST

START_TEST(test_a_copy_of_the_state_parses_only_changed_users)
{
    struct hf_rights *r = hf_rights_open();
    const struct hf_acl_user *parsed;
    struct hf_buf list = {0};

    set(r, "same", "on +ping");
    set(r, "changed", "on +ping");
    hf_rights_list(r, &list);
    hf_rights_replace(r, hf_buf_slice(&list));
    parsed = find(r, "same")->acl;
    set(r, "changed", "on +echo");
    hf_rights_replace(r, hf_buf_slice(&list));
    ck_assert(find(r, "same")->acl == parsed && may_ping(find(r, "changed"), 0));
    hf_buf_free(&list);
    hf_rights_close(r);
}
END_TEST

START_TEST(test_sql_rights_have_the_owners_of_one_instant_and_realm)
{
    struct hf_rights *r = hf_rights_open();
    struct hf_sql_rights at[8];

    set(r, "u", "on ~schema:mine +sql.exec");
    set(r, "foreign", "on tenant=a ~schema:theirs +sql.exec");
    for (unsigned i = 0; i < 8; i++) {
        set(r, "other", i % 2 ? "on ~schema:theirs +sql.exec" : "");
        at[i] = hf_rights_hold_sql(find(r, "u"), hf_slice_str("default"));
    }
    for (unsigned i = 0; i < 8; i++) {
        ck_assert_uint_eq(at[i].is_claimed(&at[i], "theirs", "mine"), i % 2);
        hf_rights_release_sql(&at[i]);
    }
    hf_rights_close(r);
}
END_TEST

TCase *case_rights(void)
{
    TCase *tc = tcase_create("rights");

    tcase_add_test(tc, test_r595_a_copy_of_the_state_does_not_move_a_user);
    tcase_add_loop_test(tc, test_r47_only_a_gap_drops_a_user_that_loses_a_password, 0, sizeof gaps / sizeof gaps[0]);
    tcase_add_test(tc, test_a_copy_of_the_state_parses_only_changed_users);
    tcase_add_test(tc, test_sql_rights_have_the_owners_of_one_instant_and_realm);
    return tc;
}
