/* test_room.c: the queued entries fit in memory, even if each changes a different leaf. */
#include "fake_table.h"

#include "apply/room.h"

#define MIB    (UINT64_C(1) << 20)
#define MEMORY (640 * MIB)

START_TEST(test_the_limit_follows_what_entries_take)
{
    struct room r;

    room_init(&r, MEMORY, 128 * MIB);
    room_note_applied(&r, MIB, MIB * 3 / 2);
    room_note_frozen(&r);
    ck_assert_uint_eq(room_for_queue(&r, MEMORY / 2), MEMORY / 16);

    for (unsigned i = 0; i < 2000; i++) /* one by one, as on a node that does not lag yet */
        room_note_applied(&r, 100, 4000);
    for (uint64_t held = 0; held <= MEMORY / 8 * 7; held += MEMORY / 8) {
        ck_assert_uint_le(held + 40 * room_for_queue(&r, held), MEMORY);
        ck_assert_uint_ge(held + 80 * room_for_queue(&r, held), MEMORY);
    }
    for (unsigned i = 0; i < 100; i++) /* the same leaves again and again; what waits meets them frozen */
        room_note_applied(&r, MIB, 0);
    ck_assert_uint_le(40 * room_for_queue(&r, 0), MEMORY);
    room_note_frozen(&r);
    room_note_frozen(&r); /* one of a few commands says nothing */
    ck_assert_uint_le(40 * room_for_queue(&r, 0), MEMORY);
}
END_TEST

START_TEST(test_some_entries_may_always_wait_but_no_more_than_the_setting)
{
    struct room r;

    room_init(&r, MEMORY, 128 * MIB);
    ck_assert_uint_gt(room_for_queue(&r, 2 * MEMORY), 0);
    room_init(&r, MEMORY, 1000);
    ck_assert_uint_eq(room_for_queue(&r, 0), 1000);
}
END_TEST

TCase *room_case(void)
{
    TCase *tc = tcase_create("room");

    tcase_add_test(tc, test_the_limit_follows_what_entries_take);
    tcase_add_test(tc, test_some_entries_may_always_wait_but_no_more_than_the_setting);
    return tc;
}
