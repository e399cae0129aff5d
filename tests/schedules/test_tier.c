/* test_tier.c: segments move to an object store in memory, whose requests fail, arrive late or change the bytes. */
#include "suites.h"
#include "topics.h"

#include "base/mem.h"

#include <stdio.h>

#define OBJECTS_MAX  64u
#define WAIT_MS      120000u
#define RECORDS      24u /* three segments */
#define LONG_RECORDS 120u

static struct object {
    char name[HF_SEGMENT_OBJECT_BYTES];
    struct hf_buf bytes;
    bool exists;
} objects[OBJECTS_MAX];
static unsigned n_objects;
static enum { PUTS_WORK, PUTS_ARE_LATE, PUTS_ARE_GARBLED } puts_mode;
static struct hf_object_store *next_store; /* of the nodes that start from now on */
static uint64_t grace_ms, cache_bytes;
static uint64_t n_gets, got_bytes;

static struct object *find(const char *name)
{
    for (unsigned i = 0; i < n_objects; i++)
        if (strcmp(objects[i].name, name) == 0)
            return &objects[i];
    ck_assert_uint_lt(n_objects, OBJECTS_MAX);
    snprintf(objects[n_objects].name, sizeof objects[0].name, "%s", name);
    return &objects[n_objects++];
}

static int refuse(struct hf_object_call *call, int err)
{
    snprintf(call->why, sizeof call->why, "%s", hf_strerror(err));
    return err;
}

static int put(struct hf_object_store *store, const char *name, const struct hf_object_source *source,
               struct hf_object_call *call)
{
    struct object *o = find(name);
    struct hf_slice piece;

    (void)store;
    o->exists = false;
    for (o->bytes.len = 0; o->bytes.len < source->length; hf_buf_put(&o->bytes, piece.ptr, piece.len)) {
        int err = source->read(source->data, o->bytes.len, &piece);

        if (err != 0)
            return refuse(call, err);
    }
    if (puts_mode == PUTS_ARE_GARBLED)
        o->bytes.data[100] ^= 1;
    o->exists = puts_mode != PUTS_ARE_LATE;
    return o->exists ? 0 : refuse(call, HF_E_TIMEOUT);
}

static int get(struct hf_object_store *store, const char *name, uint64_t offset, void *into, size_t n,
               struct hf_object_call *call)
{
    const struct object *o = find(name);

    (void)store;
    if (!o->exists || offset + n > o->bytes.len)
        return refuse(call, HF_E_NOENT);
    memcpy(into, o->bytes.data + offset, n);
    n_gets++;
    got_bytes += n;
    return 0;
}

static int remove_object(struct hf_object_store *store, const char *name, struct hf_object_call *call)
{
    (void)store, (void)call;
    find(name)->exists = false;
    return 0;
}

static int get_nothing(struct hf_object_store *store, const char *name, uint64_t offset, void *into, size_t n,
                       struct hf_object_call *call)
{
    (void)store, (void)name, (void)offset, (void)into, (void)n;
    return refuse(call, HF_E_PERM);
}

static struct hf_object_store working = {.put = put, .get = get, .remove = remove_object};
static struct hf_object_store unreadable = {.put = put, .get = get_nothing, .remove = remove_object};

static void configure(const struct sim *s, struct hf_replica_config *c)
{
    (void)s;
    c->tier = (struct hf_tier_config){.objects = next_store, .grace_ms = grace_ms, .cache_bytes = cache_bytes};
}

static void set_up(void)
{
    next_store = &working;
    puts_mode = PUTS_WORK;
    grace_ms = cache_bytes = 0;
}

static void tear_down(void)
{
    for (unsigned i = 0; i < n_objects; i++)
        hf_buf_free(&objects[i].bytes);
    memset(objects, 0, sizeof objects);
    n_objects = 0;
}

/* ---- helpers ------------------------------------------------------------------------------------------ */

static unsigned count_objects(void)
{
    unsigned n = 0;

    for (unsigned i = 0; i < n_objects; i++)
        n += objects[i].exists;
    return n;
}

static void count_file(void *data, const char *path, uint64_t size)
{
    (void)size;
    *(unsigned *)data += strstr(path, "/" HF_RECORDS_DIR_NAME "/") != NULL;
}

static unsigned count_files(const struct node *n)
{
    unsigned count = 0;

    hf_sim_disk_each(hf_sim_node_fs(n->fake), count_file, &count);
    return count;
}

static unsigned count_segments(struct sim *s, const char *state)
{
    const char *at = topics_ask(s, 0, "HF.TIER SEGMENTS t 0");
    unsigned n = 0;

    for (; (at = strstr(at, state)) != NULL; at++)
        n++;
    return n;
}

#define RUN_UNTIL(s, condition)                                                                                        \
    for (unsigned waited_ms = 0; !(condition); waited_ms += 200) {                                                     \
        ck_assert_msg(waited_ms < WAIT_MS, "never happened: " #condition);                                             \
        story_run(s, 200);                                                                                             \
    }

static struct sim *begin(uint64_t seed, const char *settings)
{
    struct sim *s = story_new(seed);

    s->sizes = configure;
    s->heals = true;
    topics_begin(s, 3, 3);
    RUN_UNTIL(s, strstr(topics_ask(s, 0, "HF.TIER STATUS"), "configured 1"));
    ck_assert_str_eq(topics_ask(s, 0, "HF.TOPIC CREATE t SET segment.bytes 2000 %s", settings), "OK");
    return s;
}

#define AT_ONCE "SET remote.storage.enable true SET local.retention.bytes 0"

static void end_with_all_remote(struct sim *s)
{
    RUN_UNTIL(s, count_segments(s, "remote") == 3);
    story_run(s, 5000);
    for (unsigned i = 0; i < 3; i++) {
        topics_check(s, &s->nodes[i], "t", 0, RECORDS);
        RUN_UNTIL(s, count_files(&s->nodes[i]) == 0);
    }
    ck_assert_uint_eq(count_objects(), 3);
    story_end(s);
}

/* ---- cases -------------------------------------------------------------------------------------------- */

START_TEST(test_the_objects_of_a_deposed_leader_are_not_its_successors)
{
    struct sim *s;
    struct node *old;
    unsigned n_late;

    grace_ms = 20000;
    s = begin(2201, AT_ONCE);
    old = story_leader_now(s);
    puts_mode = PUTS_ARE_LATE;
    topics_fill(s, "t", 0, RECORDS);
    RUN_UNTIL(s, n_objects != 0);
    story_isolate(s, old);
    story_pause(s, old);
    n_late = n_objects;
    puts_mode = PUTS_WORK;
    story_connect(s, 0, story_leader(s, old, WAIT_MS));
    RUN_UNTIL(s, count_segments(s, "remote") == 3);
    for (unsigned i = 0; i < n_late; i++)
        objects[i].exists = true;
    story_resume(old);
    story_heal_links(s);
    RUN_UNTIL(s, strstr(topics_ask(s, 0, "HF.TIER STATUS"), "unused-objects 0"));
    end_with_all_remote(s);
}
END_TEST

START_TEST(test_an_upload_counts_only_after_it_was_read_back)
{
    struct sim *s = begin(2202, AT_ONCE);

    puts_mode = PUTS_ARE_GARBLED;
    topics_fill(s, "t", 0, RECORDS);
    story_run(s, 5000);
    ck_assert_uint_gt(count_objects(), 0);
    ck_assert_uint_eq(count_segments(s, "remote") + count_segments(s, "uploaded"), 0);
    puts_mode = PUTS_WORK;
    end_with_all_remote(s);
}
END_TEST

START_TEST(test_a_node_that_cannot_read_the_tier_keeps_its_files)
{
    struct sim *s = begin(2203, AT_ONCE);
    struct node *blind = story_other(s, story_leader_now(s), NULL);

    next_store = _i == 0 ? &unreadable : NULL;
    story_crash(s, blind);
    story_start(s, blind);
    story_run(s, 1000);
    puts_mode = PUTS_ARE_LATE; /* until it has the files; a copy would omit those of REMOTE segments */
    topics_fill(s, "t", 0, RECORDS);
    RUN_UNTIL(s, count_files(blind) == 3);
    puts_mode = PUTS_WORK;
    RUN_UNTIL(s, count_files(story_leader_now(s)) == 0);
    story_run(s, 5000);
    topics_check(s, blind, "t", 0, RECORDS);
    next_store = &working;
    story_crash(s, blind);
    story_start(s, blind);
    end_with_all_remote(s);
}
END_TEST

START_TEST(test_a_damaged_file_is_repaired_for_its_upload)
{
    struct sim *s = begin(2204, "");
    struct node *leader = story_leader_now(s);
    char dir[32], *path;

    topics_fill(s, "t", 0, RECORDS);
    story_run(s, 3000);
    snprintf(dir, sizeof dir, "/n%u/" HF_RECORDS_DIR_NAME, leader->number + 1);
    path = hf_segment_path(dir, 2);
    ck_assert(hf_sim_disk_flip(hf_sim_node_fs(leader->fake), path, 100, 0));
    hf_free(path);
    ck_assert_str_eq(topics_ask(s, 0, "HF.TOPIC ALTER t " AT_ONCE), "OK");
    end_with_all_remote(s);
}
END_TEST

START_TEST(test_local_and_total_retention_and_the_grace_period_follow_each_other)
{
    struct sim *s;

    grace_ms = 20000;
    s = begin(2205, "SET remote.storage.enable true SET local.retention.ms 20000 SET retention.ms 40000");
    topics_fill(s, "t", 0, RECORDS);
    story_run(s, 15000);
    ck_assert(count_segments(s, "uploaded") == 3 && count_files(&s->nodes[0]) == 3);
    story_run(s, 15000);
    ck_assert(count_segments(s, "remote") == 3 && count_files(&s->nodes[0]) == 0);
    story_run(s, 20000);
    ck_assert(count_segments(s, "state") == 0 && count_objects() == 3);
    story_run(s, 20000);
    ck_assert_uint_eq(count_objects(), 0);
    story_end(s);
}
END_TEST

/* The commands give the cluster the state of a restored backup, in which its predecessor had adopted objects too. */
START_TEST(test_the_objects_of_another_owner_stay_until_they_are_adopted)
{
    struct sim *s = begin(2301, "");

    topics_fill(s, "t", 0, RECORDS);
    ck_assert_str_eq(topics_ask(s, 0, "HF.TIER ADOPT"), "OK");
    ck_assert_str_eq(topics_ask(s, 0, "_tier-announce predecessor 1"), "OK");
    ck_assert_str_eq(topics_ask(s, 0, "_tier-name 1 predecessor/1 2 predecessor/2"), "OK");
    find("predecessor/1")->exists = find("predecessor/2")->exists = true;
    ck_assert_str_eq(topics_ask(s, 0, "HF.TOPIC ALTER t " AT_ONCE), "OK");
    RUN_UNTIL(s, count_segments(s, "remote") == 3);
    ck_assert_str_eq(topics_ask(s, 0, "HF.TOPIC DELETE t"), "1");
    story_run(s, 10000);
    ck_assert(count_objects() == 2 && find("predecessor/1")->exists && find("predecessor/2")->exists);
    ck_assert_ptr_nonnull(strstr(topics_ask(s, 0, "HF.TIER STATUS"), "adopted 0 unused-objects 2"));
    ck_assert_str_eq(topics_ask(s, 0, "HF.TIER ADOPT"), "OK");
    RUN_UNTIL(s, count_objects() == 0);
    story_end(s);
}
END_TEST

/* One remote segment of many blocks, which no node has read. Returns its length. */
static uint64_t fill_long_segment(struct sim *s)
{
    topics_fill(s, "t", 0, LONG_RECORDS);
    ck_assert_str_eq(topics_ask(s, 0, "HF.TOPIC ALTER t SET segment.ms 1000 " AT_ONCE), "OK");
    RUN_UNTIL(s, count_segments(s, "remote") == 1 &&
                     count_files(&s->nodes[0]) + count_files(&s->nodes[1]) + count_files(&s->nodes[2]) == 0);
    n_gets = got_bytes = 0;
    return objects[0].bytes.len;
}

static void fetch_each(struct sim *s)
{
    for (unsigned i = 0; i < LONG_RECORDS; i++) {
        char start[32];

        snprintf(start, sizeof start, "[[0 %u [[%u ", i + 1, i);
        ck_assert_msg(strstr(topics_ask(s, 0, "HF.FETCH t 0 %u COUNT 1", i), start), "%.200s", topics_last()->text);
    }
}

START_TEST(test_a_reader_of_single_records_fetches_each_block_once)
{
    struct sim *s = begin(2401, "SET segment.bytes 1000000");
    uint64_t length = fill_long_segment(s);

    fetch_each(s);
    fetch_each(s);
    ck_assert_uint_eq(got_bytes, length);
    ck_assert_uint_eq(n_gets, 2); /* the first block, and the rest ahead */
    story_end(s);
}
END_TEST

START_TEST(test_the_cache_is_limited)
{
    struct sim *s;
    uint64_t length;

    cache_bytes = 8 * (uint64_t)TOPICS_BLOCK_BYTES;
    s = begin(2402, "SET segment.bytes 1000000");
    length = fill_long_segment(s);
    fetch_each(s);
    ck_assert_uint_eq(got_bytes, length);
    fetch_each(s);
    ck_assert_uint_eq(got_bytes, 2 * length);
    ck_assert(strncmp(topics_ask(s, 0, "HF.FETCH t 0 0"), "[[0 100 ", 8) == 0); /* more than fits */
    story_end(s);
}
END_TEST

START_TEST(test_a_late_block_is_kept_for_the_next_attempt)
{
    struct sim *s = begin(2403, "SET segment.bytes 1000000");
    uint64_t length = fill_long_segment(s);

    story_hang(s, story_leader_now(s), "hf-tier-get", 8000);
    ck_assert_ptr_nonnull(strstr(topics_ask(s, 0, "HF.FETCH t 0 0 COUNT 1"), "TRYAGAIN"));
    story_run(s, 6000);
    ck_assert_uint_eq(got_bytes, length);
    fetch_each(s);
    ck_assert_uint_eq(got_bytes, length);
    story_end(s);
}
END_TEST

static void delete_first_segment(void)
{
    for (struct object *o = objects; o < objects + n_objects; o++)
        if (o->exists && memmem(o->bytes.data, o->bytes.len, "record-0-", strlen("record-0-")))
            o->exists = false;
    ck_assert_uint_eq(count_objects(), 2);
}

/* The state has returned the blocks of a fetch, which are then trimmed before the node reads them. A hold keeps their
 * files. Without a file, the trim precedes the search for the object, or the object is deleted before it is read. */
START_TEST(test_a_fetch_that_races_a_trim_is_out_of_range)
{
    enum { NO_TIER, LOCAL, BEFORE_SEARCH, BEFORE_GET, MOMENTS } moment = _i % MOMENTS;
    bool is_at_leader = _i / MOMENTS % 2 != 0, is_kafka = _i / MOMENTS / 2 != 0, is_remote = moment >= BEFORE_SEARCH;
    const char *executor = moment == BEFORE_GET ? "hf-tier-get" : "hf-fetch";
    struct sim *s = moment == NO_TIER ? topics_of(3, 2404) : begin(2404, is_remote ? AT_ONCE : "");
    struct node *n = is_at_leader ? story_leader_now(s) : story_other(s, story_leader_now(s), NULL);
    static struct topics_answer a;
    const char *expected;

    if (moment == NO_TIER)
        ck_assert_str_eq(topics_ask(s, 0, "HF.TOPIC CREATE t SET segment.bytes 2000"), "OK");
    topics_fill(s, "t", 0, RECORDS);
    RUN_UNTIL(s, is_remote ? count_segments(s, "remote") == 3 && count_files(n) == 0 : count_files(n) == 3);
    story_connect(s, 1, n);
    hf_sim_node_ration(n->fake, executor, 0);
    topics_send(s, 1, &a, is_kafka ? "_fetch 0 2000 1 1000 t 0 0 1000" : "HF.FETCH t 0 0 COUNT 1");
    story_run(s, 50);
    ck_assert_str_eq(topics_ask(s, 0, "HF.TOPIC TRIM t 0 20"), "20");
    if (moment == BEFORE_GET) /* the leader may delete the object later than the fetch waits */
        delete_first_segment();
    else
        story_until(s, 10, count_objects() <= 1);
    story_run(s, moment == BEFORE_GET ? 50 : 3000); /* a commit of the store makes the files due */
    ck_assert_msg(!a.is_done, "%.200s", a.text);
    hf_sim_node_ration(n->fake, executor, UINT64_MAX);
    if (is_remote)
        expected = is_kafka ? "[[1 20 " : "OUTOFRANGE partition 0 begins at offset 20 ";
    else
        expected = is_kafka ? "[[0 0 " : "[[0 1 [[0 ";
    ck_assert_msg(strstr(topics_await(s, &a, 1000), expected) == a.text, "%.200s", a.text);
    story_end(s);
}
END_TEST

/* The state changes during every attempt, but continues to refer to the segment. */
START_TEST(test_a_fetch_of_a_lost_object_is_repeated_once)
{
    struct sim *s = begin(2405, "SET segment.bytes 1000000");
    struct node *n = story_leader_now(s);
    static struct topics_answer a;

    (void)fill_long_segment(s);
    objects[0].exists = false;
    story_connect(s, 1, n);
    hf_sim_node_ration(n->fake, "hf-fetch", 0);
    topics_send(s, 1, &a, "HF.FETCH t 0 0 COUNT 1");
    for (unsigned job = 0; job < 4; job++) { /* an attempt reads the files, and then builds the reply */
        story_run(s, 50);
        ck_assert_msg(!a.is_done, "%.200s", a.text);
        ck_assert_str_eq(story_ask(s, 0, "SET k v"), "OK");
        hf_sim_node_ration(n->fake, "hf-fetch", 1);
    }
    ck_assert_msg(strstr(topics_await(s, &a, 1000), "TRYAGAIN") == a.text, "%.200s", a.text);
    hf_sim_node_ration(n->fake, "hf-fetch", UINT64_MAX);
    objects[0].exists = true;
    story_end(s);
}
END_TEST

TCase *tier_cases(void)
{
    TCase *tc = tcase_create("tier");

    tcase_set_timeout(tc, 20);
    tcase_add_checked_fixture(tc, set_up, tear_down);
    tcase_add_test(tc, test_the_objects_of_a_deposed_leader_are_not_its_successors);
    tcase_add_test(tc, test_an_upload_counts_only_after_it_was_read_back);
    tcase_add_loop_test(tc, test_a_node_that_cannot_read_the_tier_keeps_its_files, 0, 2);
    tcase_add_test(tc, test_a_damaged_file_is_repaired_for_its_upload);
    tcase_add_test(tc, test_local_and_total_retention_and_the_grace_period_follow_each_other);
    tcase_add_test(tc, test_the_objects_of_another_owner_stay_until_they_are_adopted);
    tcase_add_test(tc, test_a_reader_of_single_records_fetches_each_block_once);
    tcase_add_test(tc, test_the_cache_is_limited);
    tcase_add_test(tc, test_a_late_block_is_kept_for_the_next_attempt);
    tcase_add_loop_test(tc, test_a_fetch_that_races_a_trim_is_out_of_range, 0, 16);
    tcase_add_test(tc, test_a_fetch_of_a_lost_object_is_repeated_once);
    return tc;
}
