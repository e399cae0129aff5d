/* test_load.c: many commands on many lanes: back-pressure and random event sequences. */
#include "fixture.h"

#include "base/mem.h"
#include "base/util.h"

#include <stdio.h>

/* Back-pressure: the queue is full, lanes wait and say so; all get through in their order. */
START_TEST(test_full_queue_makes_lanes_wait)
{
    struct hf_lane *lanes[4];
    struct request *r[4][30];

    begin_with(600, 1000);
    role(HF_ROLE_LEADER, 1, 1);
    for (int i = 0; i < 4; i++) {
        lanes[i] = hf_lane_open(d);
        hf_lane_set_ready_cb(lanes[i], on_ready, NULL);
        for (int k = 0; k < 30; k++)
            r[i][k] = submit(lanes[i], "set key value");
    }
    ck_assert(!hf_lane_is_full(lanes[3]));
    test_env_turn(&te);
    ck_assert(hf_lane_is_full(lanes[3]));
    ck_assert_uint_le(hf_propose_queued_bytes(proposer), 700);
    settle();
    ck_assert(!hf_lane_is_full(lanes[3]));
    ck_assert_uint_ge(n_ready, 4);
    for (int i = 0; i < 4; i++) {
        for (int k = 0; k < 30; k++) {
            ck_assert_int_eq(r[i][k]->calls, 1);
            if (k > 0)
                ck_assert_uint_gt(r[i][k]->order, r[i][k - 1]->order);
        }
        for (int k = 0; k < 30; k++)
            hf_free(r[i][k]);
        hf_lane_close(lanes[i], release);
    }
    finish();
}
END_TEST

/* Random commands on many lanes under random changes of role, refusals and broken streams: every command is answered
 * once; what a lane wrote and heard to be applied here was applied in the lane's order. */
START_TEST(test_random_life)
{
    for (uint64_t seed = 1; seed <= 300; seed++) {
        static struct request *r[400];
        struct hf_lane *lanes[5];
        int lane_of[400], n = 0;
        uint64_t term = 1;
        struct hf_prng prng;

        begin_with(2000, 50);
        hf_prng_seed(&prng, seed);
        for (int i = 0; i < 5; i++)
            lanes[i] = hf_lane_open(d);
        role(HF_ROLE_LEADER, term, 1);
        for (int step = 0; step < 600; step++) {
            switch (hf_prng_below(&prng, 12)) {
            case 0:
            case 1:
            case 2:
            case 3:
                if (n < 400) {
                    lane_of[n] = (int)hf_prng_below(&prng, 5);
                    r[n] = submit(lanes[lane_of[n]], hf_prng_below(&prng, 2) ? "set key value" : "get key");
                    n++;
                }
                break;
            case 4:
                if (hf_prng_below(&prng, 8) == 0) {
                    term++;
                    switch (hf_prng_below(&prng, 3)) {
                    case 0:
                        role(HF_ROLE_LEADER, term, 1);
                        break;
                    case 1:
                        role(HF_ROLE_FOLLOWER, term, 2);
                        break;
                    case 2:
                        role(HF_ROLE_FOLLOWER, term, 0);
                        break;
                    }
                    if (consensus.delivered_index < consensus.last_index && hf_prng_below(&prng, 2))
                        test_consensus_overwrite(&consensus, consensus.delivered_index + 1, term);
                }
                break;
            case 5:
                while (consensus.indexes != NULL)
                    test_consensus_answer_index(&consensus, HF_E_TIMEOUT, 0, 0);
                test_consensus_answer_gates(&consensus, hf_prng_below(&prng, 4) ? 0 : HF_E_NOT_LEADER);
                break;
            case 6:
                test_state_answer_reads(&state);
                break;
            case 7:
                test_state_apply(&state, (uint32_t)hf_prng_below(&prng, 3));
                break;
            case 8:
                if (consensus.delivered_index < consensus.last_index)
                    test_consensus_commit(&consensus, consensus.delivered_index + 1 + hf_prng_below(&prng, 2));
                break;
            case 9:
                carry();
                /* In order, as a lane does it: one refusal and all later ones of the term are. */
                for (uint32_t i = 0; i < n_arrived; i++) {
                    if (arrived[i].is_answered || hf_prng_below(&prng, 2))
                        continue;
                    if (arrived[i].term != term)
                        refuse(i);
                    else
                        answer(i);
                }
                carry();
                break;
            case 10:
                test_env_pass(&te, hf_prng_below(&prng, 30));
                break;
            case 11:
                test_env_turn(&te);
                break;
            }
        }
        role(HF_ROLE_LEADER, ++term, 1);
        for (int i = 0; i < 20; i++) {
            while (consensus.indexes != NULL)
                test_consensus_answer_index(&consensus, HF_E_NOT_LEADER, 0, 0);
            for (uint32_t k = 0; k < n_arrived; k++)
                if (!arrived[k].is_answered)
                    answer(k);
            settle();
            test_env_pass(&te, 1000);
        }
        for (int lane = 0; lane < 5; lane++) {
            double last = 0;

            for (int i = 0; i < n; i++) {
                unsigned index, position;

                if (lane_of[i] != lane)
                    continue;
                ck_assert_msg(r[i]->calls == 1, "seed %u request %d", (unsigned)seed, i);
                if (sscanf(r[i]->reply, "%u.%u", &index, &position) == 2) {
                    ck_assert((double)index * 70000 + position > last);
                    last = (double)index * 70000 + position;
                }
            }
        }
        for (int i = 0; i < n; i++)
            hf_free(r[i]);
        for (int i = 0; i < 5; i++)
            hf_lane_close(lanes[i], release);
        finish();
    }
}
END_TEST

TCase *load_case(void)
{
    TCase *t = tcase_create("load");

    tcase_set_timeout(t, 60);
    tcase_add_test(t, test_full_queue_makes_lanes_wait);
    tcase_add_test(t, test_random_life);
    return t;
}
