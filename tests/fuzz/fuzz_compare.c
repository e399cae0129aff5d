/* fuzz_compare.c: replica comparison messages from two other voters. The input is a sequence of: u8 (bit 0: the sender,
 * bit 1: request or response, bits 2 and 3: a preceding delay in quarters of a second), u8 length, payload. Everything
 * that the node sends must be well-formed, and it may be outvoted only after both voters have responded. */
#include "fuzz.h"

#include "base/assert.h"
#include "base/log.h"
#include "integrity/compare.h"
#include "integrity/compare_wire.h"
#include "sim/world.h"

#define APPLIED_INDEX 100u

static uint64_t applied_index(void *data)
{
    (void)data;
    return APPLIED_INDEX;
}

static uint32_t list_members(void *data, struct hf_compare_member out[HF_COMPARE_MEMBERS_MAX])
{
    (void)data;
    for (unsigned i = 0; i < 3; i++)
        out[i] = (struct hf_compare_member){.id = i + 1, .is_voter = true, .is_self = i == 2};
    return 3;
}

static void check_sent(void *data, uint64_t member, uint8_t type, struct hf_slice payload)
{
    struct hf_digest_answer answer;
    struct hf_range range;

    (void)data;
    HF_ASSERT(member == 1 || member == 2);
    HF_ASSERT(type == HF_MSG_DIGEST_QUESTION ? hf_digest_question_read(payload, &range)
                                             : hf_digest_answer_read(payload, &answer));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const uint8_t digest[16];
    struct hf_sim_world *world = hf_sim_world_new(1);
    struct hf_sim_node *node = hf_sim_node_new(world, 0);
    struct hf_stats *stats = hf_stats_new();
    struct hf_integrity_events integrity_events = {.applied_index = applied_index};
    struct hf_integrity *integrity = hf_integrity_open(hf_sim_node_env(node), &integrity_events, stats);
    struct hf_compare_events events = {.members = list_members, .send = check_sent};
    struct hf_compare *compare = hf_compare_open(hf_sim_node_env(node), "/data", integrity, &events, stats);
    struct hf_reader in = hf_reader(hf_slice(data, size));
    struct hf_buf info = {0};
    bool has_answered[2] = {false, false};

    hf_log_silence(true);
    for (uint64_t index = 1; index <= APPLIED_INDEX; index++)
        hf_compare_on_digest(compare, index, digest);
    while (!in.failed && hf_reader_left(&in) != 0) {
        uint8_t head = hf_read_u8(&in);
        struct hf_slice payload = hf_read_bytes(&in, hf_read_u8(&in));

        hf_sim_world_run_until(world, hf_sim_world_now_ms(world) + UINT64_C(250) * (head >> 2 & 3u));
        hf_compare_on_message(compare, 1 + (head & 1u), head & 2 ? HF_MSG_DIGEST_ANSWER : HF_MSG_DIGEST_QUESTION,
                              payload);
        has_answered[head & 1] |= (head & 2) != 0;
    }
    HF_ASSERT(!hf_integrity_is_state_bad(integrity) || (has_answered[0] && has_answered[1]));
    hf_integrity_put_info(integrity, &info);
    hf_compare_put_info(compare, &info);
    hf_buf_free(&info);
    hf_compare_close(compare);
    hf_integrity_close(integrity);
    hf_stats_free(stats);
    hf_sim_node_free(node);
    hf_sim_world_free(world);
    return 0;
}
