/* assignor.c: the assignors of consumer groups, on random histories of groups. Arguments: [first seed] [seeds]. */
#include "group/assignor.h"

#include "base/util.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define MEMBERS_MAX    12
#define TOPICS_MAX     8
#define PARTITIONS_MAX 40
#define STEPS          12

/* The checksum of all results of these seeds. They are replicated, so a change needs a new feature level. */
#define PINNED_SEEDS    100
#define PINNED_CHECKSUM 0xec63e28cu

#define CHECK(condition) check(condition, #condition, __LINE__)

struct world {
    bool is_present[MEMBERS_MAX];
    bool subscribes[MEMBERS_MAX][TOPICS_MAX];
    uint8_t ids[MEMBERS_MAX][2], instances[MEMBERS_MAX]; /* the instance is 0 for a dynamic member */
    uint32_t n_partitions[TOPICS_MAX];
    uint32_t owners[TOPICS_MAX][PARTITIONS_MAX];
};

static uint64_t seed;
static struct hf_prng prng;
static uint32_t checksum;

static void check(bool holds, const char *text, int line)
{
    if (!holds) {
        fprintf(stderr, "seed %" PRIu64 ", line %d: %s\n", seed, line, text);
        exit(EXIT_FAILURE);
    }
}

static uint32_t below(uint32_t n)
{
    return (uint32_t)hf_prng_below(&prng, n);
}

static bool wants(const struct world *w, uint32_t m, uint32_t t)
{
    return m < MEMBERS_MAX && w->is_present[m] && w->subscribes[m][t];
}

/* Passes the members in a random order. */
static void assign(struct world *w, enum group_assignor assignor)
{
    struct group_assignor_member members[MEMBERS_MAX];
    struct group_assignor_topic topics[TOPICS_MAX];
    uint32_t lists[MEMBERS_MAX][TOPICS_MAX], slot_at[MEMBERS_MAX] = {0}, index_of[MEMBERS_MAX], n = 0;

    for (uint32_t m = 0; m < MEMBERS_MAX; m++) {
        index_of[m] = GROUP_NO_OWNER;
        if (w->is_present[m]) {
            uint32_t other = below(n + 1);

            slot_at[n] = slot_at[other];
            slot_at[other] = m;
            n++;
        }
    }
    for (uint32_t i = 0; i < n; i++) {
        uint32_t m = slot_at[i];

        index_of[m] = i;
        members[i] = (struct group_assignor_member){hf_slice(w->ids[m], 2),
                                                    hf_slice(&w->instances[m], w->instances[m] != 0), lists[i], 0};
        for (uint32_t t = 0; t < TOPICS_MAX; t++) {
            if (w->subscribes[m][t])
                lists[i][members[i].n_topics++] = t;
        }
    }
    for (uint32_t t = 0; t < TOPICS_MAX; t++) {
        topics[t] = (struct group_assignor_topic){w->n_partitions[t], w->owners[t]};
        for (uint32_t *o = w->owners[t]; o < w->owners[t] + w->n_partitions[t]; o++)
            *o = *o == GROUP_NO_OWNER ? *o : index_of[*o];
    }
    group_assign(assignor, topics, TOPICS_MAX, members, n);
    for (uint32_t t = 0; t < TOPICS_MAX; t++) {
        for (uint32_t *o = w->owners[t]; o < w->owners[t] + w->n_partitions[t]; o++) {
            CHECK(*o == GROUP_NO_OWNER || *o < n);
            *o = *o == GROUP_NO_OWNER ? *o : slot_at[*o];
        }
    }
}

static bool same_owners(const struct world *a, const struct world *b)
{
    return memcmp(a->owners, b->owners, sizeof a->owners) == 0;
}

/* Counts the partitions whose owners subscribe to them. */
static void count_loads(const struct world *w, uint32_t *loads)
{
    memset(loads, 0, MEMBERS_MAX * sizeof *loads);
    for (uint32_t t = 0; t < TOPICS_MAX; t++) {
        for (uint32_t i = 0; i < w->n_partitions[t]; i++) {
            if (wants(w, w->owners[t][i], t))
                loads[w->owners[t][i]]++;
        }
    }
}

static void check_complete(const struct world *w)
{
    for (uint32_t t = 0; t < TOPICS_MAX; t++) {
        bool is_wanted = false;

        for (uint32_t m = 0; m < MEMBERS_MAX; m++)
            is_wanted |= wants(w, m, t);
        for (uint32_t i = 0; i < w->n_partitions[t]; i++) {
            uint8_t owner = (uint8_t)w->owners[t][i];

            CHECK(is_wanted ? wants(w, w->owners[t][i], t) : w->owners[t][i] == GROUP_NO_OWNER);
            checksum = hf_crc32c(checksum, &owner, 1);
        }
    }
}

/* The most that a balanced assignment of equal subscriptions can keep. */
static uint32_t most_kept(const struct world *w, const uint32_t *held, const uint32_t *loads)
{
    uint32_t n_members = 0, total = 0, n = 0;

    for (uint32_t m = 0; m < MEMBERS_MAX; m++) {
        n_members += w->is_present[m];
        total += loads[m];
    }
    if (n_members == 0)
        return 0;
    for (uint32_t m = 0, quota = total / n_members, extra = total % n_members; m < MEMBERS_MAX; m++) {
        n += held[m] < quota ? held[m] : quota;
        if (held[m] > quota && extra > 0) {
            extra--;
            n++;
        }
    }
    return n;
}

static void check_uniform(const struct world *before, const struct world *w, bool are_equal)
{
    uint32_t held[MEMBERS_MAX], loads[MEMBERS_MAX], n_kept = 0;

    count_loads(before, held);
    count_loads(w, loads);
    for (uint32_t t = 0; t < TOPICS_MAX; t++) {
        bool has_lost[MEMBERS_MAX] = {false}, has_gained[MEMBERS_MAX] = {false};

        for (uint32_t i = 0; i < w->n_partitions[t] && w->owners[t][i] != GROUP_NO_OWNER; i++) {
            uint32_t owner = w->owners[t][i], old = before->owners[t][i];

            n_kept += owner == old;
            has_gained[owner] |= owner != old;
            if (owner != old && old != GROUP_NO_OWNER)
                has_lost[old] = true;
            for (uint32_t m = 0; m < MEMBERS_MAX; m++)
                CHECK(!wants(w, m, t) || loads[m] + 1 >= loads[owner]);
        }
        for (uint32_t m = 0; m < MEMBERS_MAX; m++)
            CHECK(!has_lost[m] || !has_gained[m]);
    }
    CHECK(!are_equal || n_kept == most_kept(w, held, loads));
}

static uint32_t rank(const struct world *w, uint32_t m)
{
    return w->instances[m] != 0 ? w->instances[m] : 256u + w->ids[m][0] * 256u + w->ids[m][1];
}

static void check_ranges(const struct world *w)
{
    for (uint32_t t = 0; t < TOPICS_MAX; t++) {
        for (uint32_t m = 0; m < MEMBERS_MAX; m++) {
            uint32_t n = 1, place = 0;

            if (!wants(w, m, t))
                continue;
            for (uint32_t other = 0; other < MEMBERS_MAX; other++) {
                n += other != m && wants(w, other, t);
                place += wants(w, other, t) && rank(w, other) < rank(w, m);
            }
            uint32_t quota = w->n_partitions[t] / n, extra = w->n_partitions[t] % n;
            uint32_t first = place * quota + (place < extra ? place : extra);

            for (uint32_t i = 0; i < quota + (place < extra); i++)
                CHECK(w->owners[t][first + i] == m);
        }
    }
}

static void change(struct world *w, bool are_equal)
{
    uint32_t kind = below(4), m = below(MEMBERS_MAX), t = below(TOPICS_MAX);

    if (kind == 0) {
        uint32_t n = below(PARTITIONS_MAX - w->n_partitions[t] + 1);

        w->n_partitions[t] += n >> below(4);
    } else if (kind == 1) {
        for (uint32_t i = 0; i < MEMBERS_MAX; i++)
            w->subscribes[i][t] ^= are_equal || i == m;
    } else {
        w->is_present[m] = !w->is_present[m];
        w->ids[m][0] = (uint8_t)below(256);
        w->ids[m][1] = (uint8_t)m;
        w->instances[m] = below(3) == 0 ? (uint8_t)(MEMBERS_MAX - m) : 0;
    }
}

static void run_history(void)
{
    bool are_equal = below(2);
    struct world w = {0};

    memset(w.owners, 0xff, sizeof w.owners);
    for (uint32_t step = 0; step < STEPS; step++) {
        enum group_assignor assignor = below(5) == 0 ? GROUP_ASSIGNOR_RANGE : GROUP_ASSIGNOR_UNIFORM;

        for (uint32_t n = 1 + below(step == 0 ? 100 : 3); n > 0; n--)
            change(&w, are_equal);
        struct world before = w, again = w;

        assign(&w, assignor);
        check_complete(&w);
        if (assignor == GROUP_ASSIGNOR_UNIFORM)
            check_uniform(&before, &w, are_equal);
        else
            check_ranges(&w);
        /* Neither the order of the members nor a repetition changes the result. */
        for (int i = 0; i < 2; i++) {
            assign(&again, assignor);
            CHECK(same_owners(&again, &w));
        }
    }
}

int main(int argc, char **argv)
{
    uint64_t first = argc > 1 ? strtoull(argv[1], NULL, 10) : 1, n = argc > 2 ? strtoull(argv[2], NULL, 10) : 1000;

    for (seed = first; seed < first + n; seed++) {
        hf_prng_seed(&prng, seed);
        run_history();
        if (first == 1 && seed == PINNED_SEEDS && checksum != PINNED_CHECKSUM) {
            fprintf(stderr, "the assignments have changed: their checksum is %#" PRIx32 "u\n", checksum);
            return EXIT_FAILURE;
        }
    }
    return EXIT_SUCCESS;
}
