/* reaper.h: the leader's duty for realms: it deletes dead ones, flushed keys and condemned segments, and drops
 * staged ones that were abandoned. Without any of these it has no timer. Loop thread only. */
#ifndef HF_REAPER_REAPER_H
#define HF_REAPER_REAPER_H

#include "dispatch/dispatch.h"
#include "mesh/mesh.h"

struct hf_reaper;

/* All borrowed. */
struct hf_reaper_parts {
    struct hf_env *env;
    struct hf_state *state;
    struct hf_proposer *proposer;
    struct hf_dispatcher *dispatcher;
    struct hf_mesh *mesh;
};

struct hf_reaper *hf_reaper_open(const struct hf_reaper_parts *parts);
/* Call it before the parts are closed, and hf_reaper_close afterwards. Both accept NULL. */
void hf_reaper_stop(struct hf_reaper *r);
void hf_reaper_close(struct hf_reaper *r);

/* `data` is the reaper, and led_term is 0 unless this node is the leader. */
void hf_reaper_on_role(void *data, uint64_t led_term);
void hf_reaper_on_setting(void *data, struct hf_slice name, struct hf_slice value);

#endif
