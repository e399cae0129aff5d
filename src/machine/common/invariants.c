/* invariants.c: see invariants.h. Test builds verify the conditions whenever the head is stored (HF_CHECK_INVARIANTS).
 * Only the ends of the log are read, so the cost does not depend on its length. */
#include "common/invariants.h"

#include "command/stored_map.h"
#include "common/internal.h"

#define REQUIRE(condition)                                                                                             \
    do {                                                                                                               \
        if (!(condition))                                                                                              \
            return #condition;                                                                                         \
    } while (0)

/* The stored change at this position continues the one before it. */
static const char *broken_link(struct hf_store *s, const struct hf_common_head *head, uint64_t position)
{
    struct common_stored before, stored;
    uint64_t index_before;

    REQUIRE(common_find(s, head, position - 1, &before));
    index_before = before.change.len != 0 ? hf_load_u64(before.change.ptr) : 0;
    REQUIRE(common_find(s, head, position, &stored));
    REQUIRE(stored.hash == common_next_hash(before.hash, stored.change));
    REQUIRE(stored.bytes == before.bytes + 2 * sizeof(uint64_t) + stored.change.len);
    REQUIRE(hf_load_u64(stored.change.ptr) > index_before);
    REQUIRE(common_is_valid(stored.change));
    return NULL;
}

static const char *broken_head(struct hf_store *s, const struct hf_common_head *head)
{
    struct hf_common_head longer = *head;
    struct common_stored last, confirmed, next;

    longer.position++;
    REQUIRE(head->trimmed <= head->position && head->confirmed <= head->position);
    REQUIRE(common_find(s, head, head->position, &last));
    REQUIRE(last.hash == head->hash && last.bytes == head->bytes);
    REQUIRE(last.change.len == 0 || hf_load_u64(last.change.ptr) == head->index);
    REQUIRE(!common_find(s, &longer, longer.position, &next));
    REQUIRE(head->trimmed_bytes == 0 || head->bytes - head->trimmed_bytes >= HF_COMMON_KEPT_BYTES);
    if (hf_stored_shard(s) != 0)
        return NULL;
    /* Shard 0 keeps every change that another shard may lack. */
    REQUIRE(common_find(s, head, head->confirmed, &confirmed) && confirmed.bytes == head->confirmed_bytes);
    REQUIRE(head->index <= hf_store_meta(s)->applied_index + 1);
    return NULL;
}

const char *hf_common_broken_invariant(struct hf_store *s)
{
    struct hf_common_head head = hf_common_head(s);
    const char *broken = broken_head(s, &head), *error;

    if (broken == NULL && head.position != head.trimmed)
        broken = broken_link(s, &head, head.position);
    if (broken == NULL && head.position > head.trimmed + 1)
        broken = broken_link(s, &head, head.trimmed + 1);
    return hf_store_error(s, &error) == 0 ? broken : NULL; /* a store that has failed finds nothing */
}
