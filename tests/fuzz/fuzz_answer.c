/* fuzz_answer.c: the replies that the SQLite extension receives. A reply must end at the same byte however it is split,
 * and all that is decoded from it must be inside it. The first byte is the size of the parts. */
#include "fuzz.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/util.h"
#include "extension/cluster.h"
#include "extension/decode.h"

static enum hf_answer_state scan_in_parts(struct hf_answer_scan *scan, struct hf_slice all, size_t step)
{
    enum hf_answer_state state = HF_ANSWER_INCOMPLETE;

    for (size_t n = 0; n < all.len && state == HF_ANSWER_INCOMPLETE;) {
        n = hf_min_u64(n + step, all.len);
        state = hf_answer_scan(scan, hf_slice(all.ptr, n));
    }
    return state;
}

static void check_pages(const struct hf_wire_page *pages, size_t n, struct hf_slice input)
{
    for (size_t i = 0; i < n; i++)
        HF_ASSERT(pages[i].number != 0 && pages[i].bytes >= input.ptr &&
                  pages[i].bytes + HF_WIRE_PAGE_BYTES <= input.ptr + input.len);
}

static void decode(const struct hf_answer *reply, struct hf_slice input)
{
    const struct hf_wire_page *pages;
    struct hf_wire_snapshot snapshot;
    struct bytes room = {0};

    for (size_t first = 0; first < 2; first++)
        if (decode_snapshot(reply, first, &room, &snapshot))
            check_pages(snapshot.pages, snapshot.n_pages, input);
    if (decode_pages(reply, &(struct hf_wire_range){7, 1}, 1, &room, &pages))
        check_pages(pages, 1, input);
    (void)decode_committed(reply, &(struct hf_wire_committed){0});
    (void)hf_answer_field(reply, "rows");
    bytes_free(&room);
}

/* The table of nodes is nearly full. */
static void learn(const struct hf_answer *reply)
{
    static struct cluster c;
    struct failure f;

    memset(&c, 0, offsetof(struct cluster, places));
    c.n_given = 1;
    c.n_nodes = HF_REACH_SERVERS_MAX - 1;
    if (cluster_learn(&c, 0, 1, reply, &f))
        HF_ASSERT(c.n_nodes <= HF_REACH_SERVERS_MAX && c.renewal_ms != 0 &&
                  (c.last_leader == NODE_NONE || c.last_leader < c.n_nodes));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct hf_answer_scan whole = {0}, split = {0};
    enum hf_answer_state state;
    struct hf_answer *values;
    uint8_t *input;

    if (size == 0)
        return 0;
    state = scan_in_parts(&whole, hf_slice(data + 1, size - 1), size);
    HF_ASSERT(state == scan_in_parts(&split, hf_slice(data + 1, size - 1), data[0] + 1u));
    HF_ASSERT(whole.n_bytes == split.n_bytes && whole.n_values == split.n_values);
    if (state != HF_ANSWER_COMPLETE)
        return 0;
    input = hf_memdup(data + 1, whole.n_bytes);
    values = hf_calloc(whole.n_values, sizeof *values);
    hf_answer_decode(&whole, input, values);
    HF_ASSERT(hf_answer_next(values) == values + whole.n_values);
    for (size_t i = 0; i < whole.n_values; i++)
        HF_ASSERT(values[i].bytes.ptr[values[i].bytes.len] == 0);
    decode(values, hf_slice(input, whole.n_bytes));
    learn(values);
    hf_free(values);
    hf_free(input);
    return 0;
}
