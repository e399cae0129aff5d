/* split.h: runs HF.SHARD, and the duties that keep the map true and carry a split to its end: reports of members,
 * `finish` and `cancel`, and the cleanup. Without a map or spares it has no timer and sends nothing. Loop thread only.
 */
#ifndef HF_SPLIT_SPLIT_H
#define HF_SPLIT_SPLIT_H

#include "integrity/compare.h"
#include "mesh/mesh.h"

struct hf_splitter;

/* All borrowed. */
struct hf_splitter_parts {
    struct hf_env *env;
    struct hf_consensus *consensus;
    struct hf_state *state;
    struct hf_proposer *proposer;
    struct hf_dispatcher *dispatcher;
    struct hf_mesh *mesh;
    struct hf_compare *compare;
    struct hf_stats *stats;
    uint64_t seed; /* random, and different at each start */

    void *data;
    struct hf_node_status *(*status)(void *data); /* one hf_malloc block */
    uint64_t (*free_bytes_min)(void *data);       /* min-free-disk */
    /* Returns what a new replica would store in its data directory, and sets the size of its records. */
    uint64_t (*copy_bytes)(void *data, uint64_t *topics_bytes);
    void (*compact)(void *data);
    bool (*is_compacting)(void *data);
};

/* Adds HF.SHARD to ops. */
struct hf_splitter *hf_splitter_open(const struct hf_splitter_parts *parts, struct hf_operator_ops *ops);
/* Ends all requests. Call it before the parts are closed, and hf_splitter_close afterwards. Both accept NULL. */
void hf_splitter_stop(struct hf_splitter *s);
void hf_splitter_close(struct hf_splitter *s);

/* `data` is the splitter, and led_term is 0 unless this node is the leader. */
void hf_splitter_on_role(void *data, uint64_t led_term);
void hf_splitter_on_setting(void *data, struct hf_slice name, struct hf_slice value);
void hf_splitter_on_durable(void *data, uint64_t index);
/* A configuration has been delivered, or a member has connected. */
void hf_splitter_on_members(struct hf_splitter *s);

#endif
