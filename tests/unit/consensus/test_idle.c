/* test_idle.c: idle nodes, and the members that they ask. The test supplies the map. */
#include "group.h"
#include "members/internal.h"
#include "suites.h"

#define IDLE_MAX (HF_IDLE_NODES_MAX + 1)

struct idle_node {
    struct hf_idle *idle;
    struct hf_stats *stats;
    bool has_restarted;
};

/* All idle nodes share one machine of the simulator. */
struct scene {
    struct group g;
    struct hf_sim_node *machine;
    struct idle_node nodes[IDLE_MAX];
};

static struct hf_map *the_map;

static const struct hf_map *get_map(void *data)
{
    (void)data;
    return the_map;
}

static void on_restart(void *data, bool has_failed)
{
    ck_assert(!has_failed);
    ((struct idle_node *)data)->has_restarted = true;
}

static void on_failed(void *data, int err, const char *why)
{
    (void)data;
    ck_abort_msg("%s: %s", why, hf_strerror(err));
}

static struct scene *scene_open(void)
{
    struct scene *s = hf_calloc(1, sizeof *s);

    (void)group_open(&s->g, 3, 0, 600, 1);
    hf_sim_world_rules(s->g.w)->refuses = true;
    s->machine = hf_sim_node_new(s->g.w, GROUP_MAX);
    for (unsigned i = 0; i < 3; i++)
        s->g.m[i].c->events.map = get_map;
    return s;
}

static void open_idle(struct scene *s, unsigned i, const char *name, const char *join)
{
    struct idle_node *n = &s->nodes[i];
    char dir[32], address[32], why[512];
    struct hf_consensus_config config = {
        .dir = dir, .listen_address = address, .name = name, .machine = "m", .zone = "z", .join = join, .seed = i};
    bool has_forked;

    snprintf(dir, sizeof dir, "/i%u", i);
    snprintf(address, sizeof address, "idle:%u", i + 1);
    n->stats = hf_stats_new();
    ck_assert_msg(hf_idle_open(hf_sim_node_env(s->machine), &(struct hf_idle_config){.consensus = &config},
                               &(struct hf_idle_events){n, on_restart, on_failed}, n->stats, &n->idle, &has_forked, why,
                               sizeof why) == 0,
                  "%s", why);
    ck_assert_ptr_nonnull(n->idle);
}

static void close_idle(struct scene *s, unsigned i)
{
    hf_idle_close(s->nodes[i].idle);
    if (s->nodes[i].stats)
        hf_stats_free(s->nodes[i].stats);
    s->nodes[i] = (struct idle_node){0};
}

static void scene_close(struct scene *s)
{
    for (unsigned i = 0; i < IDLE_MAX; i++)
        close_idle(s, i);
    hf_sim_node_free(s->machine);
    group_close(&s->g);
    hf_free(the_map);
    the_map = NULL;
    hf_free(s);
}

static uint32_t count_listed(struct scene *s)
{
    const struct hf_consensus *c = ready_leader(&s->g, NULL, 5000)->c;
    uint32_t n = 0;

    for (; hf_members_idle_at(c, n); n++)
        ck_assert(n == 0 || strcmp(hf_members_idle_at(c, n - 1)->name, hf_members_idle_at(c, n)->name) < 0);
    return n;
}

static bool reports(const struct scene *s, unsigned i, const char *text)
{
    struct hf_idle_status st;

    hf_idle_status(s->nodes[i].idle, &st);
    return strstr(st.problem, text) != NULL;
}

static void assign(struct scene *s, unsigned i, uint64_t wrong)
{
    struct hf_map_node *row;
    struct hf_idle_status st;

    hf_idle_status(s->nodes[i].idle, &st);
    if (!the_map)
        the_map = hf_map_new();
    the_map->version++;
    the_map->shards[0].n_nodes = 1;
    row = &the_map->shards[0].nodes[0];
    memcpy(row->name, st.node.name, sizeof row->name);
    row->store_id = st.node.store_id + wrong;
    for (unsigned k = 0; k < 3; k++)
        if (s->g.m[k].c)
            hf_members_on_map(s->g.m[k].c);
}

START_TEST(test_the_leader_lists_a_thousand_idle_nodes)
{
    struct scene *s = scene_open();
    unsigned n_refused = 0;
    char name[16];

    for (unsigned i = 0; i < IDLE_MAX; i++) {
        snprintf(name, sizeof name, "idle-%u", i);
        open_idle(s, i, name, "n1:1,n2:1,n3:1");
        if (i == 999) {
            run(&s->g, 10000);
            ck_assert_uint_eq(count_listed(s), 1000);
        }
    }
    run(&s->g, 3000);
    ck_assert_uint_eq(count_listed(s), HF_IDLE_NODES_MAX);
    for (unsigned i = 0; i < IDLE_MAX; i++)
        n_refused += reports(s, i, "at most 1024 idle nodes");
    ck_assert_uint_eq(n_refused, 1);
    close_idle(s, 0);
    close_idle(s, 1);

    stop(&s->g, leader(&s->g, 1000)->number, false);
    ck_assert(!hf_members_knows_all_idle(ready_leader(&s->g, NULL, 5000)->c));
    run(&s->g, 10000);
    ck_assert_uint_eq(count_listed(s), IDLE_MAX - 2);
    ck_assert(hf_members_knows_all_idle(leader(&s->g, 1000)->c));

    open_idle(s, 0, "idle-0", "n1:1,n2:1,n3:1");
    run(&s->g, 1000);
    ck_assert_ptr_nonnull(hf_members_find_idle(leader(&s->g, 1000)->c, hf_slice_str("idle-0")));
    assign(s, 0, 0);
    run(&s->g, 300);
    ck_assert(s->nodes[0].has_restarted);
    scene_close(s);
}
END_TEST

START_TEST(test_a_name_belongs_to_one_live_node)
{
    struct scene *s = scene_open();
    const struct hf_consensus *c = leader(&s->g, 1000)->c;

    open_idle(s, 0, "twin", "n1:1");
    run(&s->g, 500);
    open_idle(s, 1, "twin", "n1:1");
    run(&s->g, 3000);
    ck_assert_uint_eq(count_listed(s), 1);
    ck_assert_str_eq(hf_members_find_idle(c, hf_slice_str("twin"))->address, "idle:1");
    ck_assert(reports(s, 1, "already has a node called twin"));
    close_idle(s, 0);
    run(&s->g, 1500);
    ck_assert_str_eq(hf_members_find_idle(c, hf_slice_str("twin"))->address, "idle:2");
    scene_close(s);
}
END_TEST

START_TEST(test_only_the_assigned_store_joins)
{
    struct scene *s = scene_open();
    struct hf_identity id;
    char why[256];

    open_idle(s, 0, "new", "n2:1");
    run(&s->g, 500);
    assign(s, 0, 1);
    run(&s->g, 3000);
    ck_assert(!s->nodes[0].has_restarted);
    ck_assert_str_eq(role_of(leader(&s->g, 1000), 4), "none");
    assign(s, 0, 0);
    run(&s->g, 300);
    ck_assert(s->nodes[0].has_restarted);
    ck_assert_str_eq(role_of(leader(&s->g, 1000), 4), "standby");
    ck_assert_int_eq(hf_identity_load(hf_sim_node_env(s->machine)->fs, "/i0", &id, why, sizeof why), 0);
    ck_assert(id.node_id == 4 && id.is_assigned && !id.wants_vote && !id.is_idle);
    scene_close(s);
}
END_TEST

START_TEST(test_the_cluster_is_found_through_idle_and_remembered_nodes)
{
    struct scene *s = scene_open();

    open_idle(s, 1, "second", "idle:1");
    run(&s->g, 3000);
    ck_assert(reports(s, 1, "cannot reach the cluster"));
    open_idle(s, 0, "first", "n1:1");
    run(&s->g, 1500);
    ck_assert_uint_eq(count_listed(s), 2);
    close_idle(s, 0);
    close_idle(s, 1);
    stop(&s->g, 0, false);
    run(&s->g, 3000);
    ck_assert_uint_eq(count_listed(s), 0);
    open_idle(s, 1, "second", "idle:1");
    run(&s->g, 1000);
    ck_assert_uint_eq(count_listed(s), 1);
    scene_close(s);
}
END_TEST

START_TEST(test_a_silent_leader_is_left)
{
    struct scene *s = scene_open();
    struct member *old = leader(&s->g, 1000), *next;

    open_idle(s, 0, "new", "n1:1");
    run(&s->g, 1000);
    hf_sim_node_pause(old->fake);
    next = ready_leader(&s->g, old, 5000);
    while (!hf_members_knows_all_idle(next->c))
        run(&s->g, 10);
    ck_assert_ptr_nonnull(hf_members_idle_at(next->c, 0));
    hf_sim_node_resume(old->fake);
    scene_close(s);
}
END_TEST

START_TEST(test_a_cluster_of_a_lower_level_lists_no_node)
{
    struct scene *s = scene_open();

    for (unsigned i = 0; i < 3; i++)
        s->g.m[i].c->level = HF_LEVEL_FLOOR - 1;
    open_idle(s, 0, "new", "n1:1");
    run(&s->g, 2000);
    ck_assert_uint_eq(count_listed(s), 0);
    ck_assert(reports(s, 0, "feature level"));
    scene_close(s);
}
END_TEST

START_TEST(test_only_a_later_map_without_the_child_cancels_a_split)
{
    static const uint8_t ours[16] = {1}, other[16] = {2};
    struct hf_map *map = hf_map_new();

    ck_assert(!hf_split_is_canceled(NULL, 1, ours, 5));
    map->version = 4; /* before the split */
    ck_assert(!hf_split_is_canceled(map, 1, ours, 5));
    map->version = 6;
    ck_assert(hf_split_is_canceled(map, 1, ours, 5));
    ck_assert(!hf_split_is_canceled(map, 1, ours, 0));
    map->split.is_pending = true;
    memcpy(map->shards[1].incarnation, ours, 16);
    ck_assert(!hf_split_is_canceled(map, 1, ours, 5));
    ck_assert(hf_split_is_canceled(map, 1, other, 5)); /* the next split has the id */
    map = hf_map_finish_split(map);
    ck_assert(!hf_split_is_canceled(map, 1, ours, 5));
    map->shards[1].generation = 1; /* recovered */
    ck_assert(!hf_split_is_canceled(map, 1, other, 5));
    hf_free(map);
}
END_TEST

/* Valid messages with random changes reach the decoders. */
START_TEST(test_garbage_does_no_harm)
{
    struct hf_locate q = {.node = {"name", "machine", "zone", "host:1", 7, 6, 100}}, decoded;
    struct hf_located a = {.code = HF_LOCATED_LISTED, .text = "text", .addresses = {2, {"a:1", "b:2"}}}, answer;
    struct hf_prng prng;
    unsigned n_valid = 0;

    hf_prng_seed(&prng, 1);
    for (unsigned round = 0; round < 20000; round++) {
        struct hf_buf b = {0};
        struct hf_identity id = {0};
        struct hf_reader in;

        if (round % 2 == 0)
            hf_locate_put(&b, &q);
        else
            hf_located_put(&b, &a);
        for (uint64_t n = hf_prng_below(&prng, 4); n > 0; n--)
            b.data[hf_prng_below(&prng, b.len)] = (uint8_t)hf_prng_next(&prng);
        if (round % 5 == 0)
            b.len = hf_prng_below(&prng, b.len);
        if (hf_locate_decode(hf_buf_slice(&b), &decoded)) {
            ck_assert(!strpbrk(decoded.node.machine, " \n") && decoded.shard < HF_SHARDS_MAX);
            n_valid++;
        }
        for (uint32_t i = 0; hf_located_decode(hf_buf_slice(&b), &answer) && i < answer.addresses.n; i++)
            ck_assert(!strpbrk(answer.addresses.items[i], " #,=") && strchr(answer.addresses.items[i], ':'));
        in = hf_reader(hf_buf_slice(&b));
        ck_assert(!hf_members_read_admission(&in, &id));
        hf_buf_free(&b);
    }
    ck_assert_uint_gt(n_valid, 1000);
}
END_TEST

Suite *idle_suite(void)
{
    Suite *s = suite_create("idle");
    TCase *t = tcase_create("idle");

    tcase_add_test(t, test_the_leader_lists_a_thousand_idle_nodes);
    tcase_add_test(t, test_a_name_belongs_to_one_live_node);
    tcase_add_test(t, test_only_the_assigned_store_joins);
    tcase_add_test(t, test_the_cluster_is_found_through_idle_and_remembered_nodes);
    tcase_add_test(t, test_a_silent_leader_is_left);
    tcase_add_test(t, test_a_cluster_of_a_lower_level_lists_no_node);
    tcase_add_test(t, test_only_a_later_map_without_the_child_cancels_a_split);
    tcase_add_test(t, test_garbage_does_no_harm);
    suite_add_tcase(s, t);
    return s;
}
