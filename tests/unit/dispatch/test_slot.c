/* test_slot.c: the slots of commands. tests/golden/dispatch/slots.txt lists each command that reaches the state and
 * does not simply have the slot of its keys, so that a new one cannot become slotless unnoticed. */
#include "fixture.h"

#include "base/mem.h"
#include "command/slot.h"

#include <stdio.h>

enum { A = 15495, B = 3300, DEFAULT = 5718, NONE = HF_SLOT_NONE, SEVERAL = HF_SLOT_SEVERAL, ALL = HF_SLOT_ALL };

static int32_t slot_of_words(const struct hf_args *args)
{
    struct hf_reply none = {.discard = true};
    const struct hf_command *row = hf_command_resolve_internal(args);
    int32_t slot;

    if (row == NULL)
        row = hf_command_resolve(args, &none);
    ck_assert_msg(row != NULL, "%.*s", (int)args->at[0].len, (const char *)args->at[0].ptr);
    slot = hf_command_slot(row, args, HF_UNTAGGED_SPREAD);
    ck_assert(slot != SEVERAL || hf_command_may_cross_slots(row));
    return slot;
}

static const struct {
    const char *line;
    int32_t slot;
} cases[] = {
    {"get a", A},
    {"set {a}x b", A},
    {"mget a {a}1 x{a}", A},
    {"mget a b", SEVERAL},
    {"mset a b {a}1 c", A},
    {"mset a 1 b 2", SEVERAL},
    {"del a b", SEVERAL},
    {"copy a {a}1 db 3", A},
    {"copy a b", SEVERAL},
    {"move a 1", A},
    {"bitop and a b", SEVERAL},
    {"zunionstore a 2 {a}1 {a}2 weights 1 2", A},
    {"zunionstore b 1 a", SEVERAL},
    {"blmpop 0 2 a b left", SEVERAL},
    {"blpop a 0", A},
    {"xread count 1 streams a {a}1 0 0", A},
    {"xreadgroup group g c streams a b > >", SEVERAL},
    {"georadius a 0 0 1 m store b", SEVERAL},
    {"object encoding b", B},
    {"sort a by nosort get # limit 0 1", A},
    {"sort a by {a}w* get {a}*->f store {a}out", A},
    {"sort a store b", SEVERAL},
    {"sort a by w*", SEVERAL},
    {"sort a by *{a}", SEVERAL},
    {"sort a by {a*}", SEVERAL},
    {"sort_ro a get {b}*", SEVERAL},
    {"sort_ro a get {}{a}*", SEVERAL},
    {"publish a x", NONE},
    {"spublish a x", A},
    {"eval x 0 a", NONE},
    {"evalsha x 2 a {a}1 b", A},
    {"fcall f 2 a b", SEVERAL},
    {"hf.lock a 100", A},
    {"hf.fenced a 1 set {a}1 x", A},
    {"hf.fenced a 1 set b x", SEVERAL},
    {"hf.lease grant 100", 0},
    {"hf.lease attach 1 a {a}1", A},
    {"hf.once 1 1 incr a", A},
    {"hf.once 1 1 ack 1 hf.fenced a 1 incr b", SEVERAL},
    {"hf.once 1 1 publish a x", 0},
    {"hf.once 1 1 flushall", SEVERAL},
    {"hf.txn if 1 exists a then 1 2 incr a", A},
    {"hf.txn if 1 exists b then 1 2 incr a", SEVERAL},
    {"hf.txn then 1 2 incr a else 1 2 incr b", SEVERAL},
    {"hf.read session get a", A},
    {"hf.read bounded 5 mget a b", SEVERAL},
    {"hf.node 2 info", NONE},
    {"hf.watch a", A},
    {"hf.watch {a}x prefix", A},
    {"hf.watch a prefix", NONE},
    {"_versions a {a}1", A},
    {"_versions a b", SEVERAL},
    {"_exec 0", NONE},
    {"_exec 1 a 7", A},
    {"_exec 1 b 7 2 incr a", SEVERAL},
    {"_exec 0 2 incr a 3 publish b x 4 _in 3 incr {a}1", A},
    {"_exec 0 2 incr a 4 _in 3 incr b", SEVERAL},
    {"_exec 0 1 dbsize", SEVERAL},
    {"_exec 0 2 incr a 3 script load x", SEVERAL},
    {"_exec 0 2 incr a 3 swapdb 0 1", HF_SLOT_ONE_SHARD},
    {"_exec 0 2 incr {a}1 4 sql.exec database a x", A},
    {"_exec 0 2 incr a 2 sql.exec x", SEVERAL},
    {"_in-read 3 get b", B},
    {"_wait h _in 3 blpop a 0", A},
    {"_give-back h blpop a 0", A},
    {"_give-back h _in 3 blpop b 0", B},
    {"_give-back h blpop a b 0", ALL},
    {"sql.exec x", DEFAULT},
    {"get {default}x", DEFAULT},
    {"sql.query database default x", DEFAULT},
    {"sql.run database a x", A},
    {"sql.database create a maxbytes 1", A},
    {"sql.database create a from b", SEVERAL},
    {"sql.database alter b maxbytes 1", B},
    {"sql.database drop a", A},
    {"sql.database list match a", ALL},
    {"sql.pages begin default", DEFAULT},
    {"sql.pages read a version 1 1", A},
    {"sql.pages unlock b", B},
    {"sql.export 0", DEFAULT},
    {"sql.export 0 database a", A},
    {"sql.import pages 1 0 x", DEFAULT},
    {"sql.import finish 1 1 x replace database b", B},
    {"scan 0", ALL},
    {"flushall", ALL},
    {"acl setuser a", 0},
    {"swapdb 0 1", HF_SLOT_ONE_SHARD},
};

START_TEST(test_slots_of_commands)
{
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct hf_slice words[24];
        struct hf_args args = {words, 0};
        int32_t slot;

        for (const char *p = cases[i].line; *p != '\0'; p += *p == ' ') {
            words[args.n] = hf_slice(p, strcspn(p, " "));
            p += words[args.n++].len;
        }
        slot = slot_of_words(&args);
        ck_assert_msg(slot == cases[i].slot, "%s: %d", cases[i].line, slot);
    }
}
END_TEST

/* Planning refuses these commands, but their slot is needed earlier. */
START_TEST(test_deep_nesting_does_not_exhaust_the_stack)
{
    static const char *const wrappers[][3] = {{"hf.once", "1", "1"}, {"_give-back", "h", NULL}, {"_in", "1", NULL}};
    struct hf_args args = {hf_calloc(600000, sizeof *args.at), 0};

    for (size_t k = 0; k < sizeof wrappers / sizeof *wrappers; k++) {
        for (args.n = 0; args.n < 599990;)
            for (size_t i = 0; i < 3 && wrappers[k][i] != NULL; i++)
                args.at[args.n++] = hf_slice_str(wrappers[k][i]);
        ck_assert_int_ge(slot_of_words(&args), NONE);
    }
    hf_free(args.at);
}
END_TEST

static const char *kind_of(const struct hf_command *row)
{
    if (row->flags & HF_CMD_ONE_SHARD)
        return "refused";
    if (!(row->flags & (HF_CMD_READ | HF_CMD_WRITE)) || row->flags & HF_CMD_NOGATE)
        return NULL;
    if (row->flags & HF_CMD_EVERY_SHARD)
        return "every shard";
    if (row->flags & HF_CMD_COMMON)
        return "slot 0";
    if (row->placing)
        return "by the definition of its topic";
    if (row->slot)
        return "by its arguments";
    if (row->visit)
        return "by its keys and what it contains";
    return hf_command_has_keys(row) ? NULL : "any shard";
}

START_TEST(test_commands_without_the_slot_of_their_keys)
{
    FILE *f = fopen(HF_GOLDEN_DIR "/slots.txt", "r");
    char expected[200], line[200];

    ck_assert_ptr_nonnull(f);
    for (uint16_t id = 0; id < hf_command_count(); id++) {
        const struct hf_command *row = hf_command_at(id);

        if (kind_of(row) == NULL)
            continue;
        snprintf(expected, sizeof expected, "%s: %s\n", row->name, kind_of(row));
        ck_assert_msg(fgets(line, sizeof line, f) && strcmp(line, expected) == 0, "slots.txt needs %s", expected);
    }
    ck_assert_ptr_null(fgets(line, sizeof line, f));
    fclose(f);
}
END_TEST

TCase *slot_case(void)
{
    TCase *tc = tcase_create("slot");

    tcase_add_test(tc, test_slots_of_commands);
    tcase_add_test(tc, test_deep_nesting_does_not_exhaust_the_stack);
    tcase_add_test(tc, test_commands_without_the_slot_of_their_keys);
    return tc;
}
