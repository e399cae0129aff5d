/* member.h: one cluster member in the simulated world: consensus only, without SQLite or clients. Its state machine is
 * a running hash, which is saved to a small file at its owner's request. Copies of the state arrive immediately. */
#ifndef HF_TEST_CONSENSUS_MEMBER_H
#define HF_TEST_CONSENSUS_MEMBER_H

#include "consensus/internal.h"
#include "members/internal.h"
#include "sim/world.h"

struct member_state { /* the file state-N.db */
    uint64_t index, term, hash, configuration_index;
    uint32_t configuration_len;
    uint8_t configuration[2048];
};

struct member {
    struct group *group; /* see group.h; not used by the member itself */
    unsigned number;
    struct hf_sim_node *fake; /* NULL: stopped */
    struct hf_sim_disk *disk; /* while stopped */
    struct hf_stats *stats;
    struct hf_consensus *c;
    struct member_state state, copy;
    uint64_t committed; /* index of the durable state */
    unsigned n_installs;
    bool has_copy, has_failed, is_removed, is_paused;
    char why[512];                          /* why it did not start, failed or was removed */
    void (*on_installed)(struct member *m); /* called after a copy is installed; may be NULL */
    /* private */
    char state_path[64], copy_path[64];
    struct hf_task install_task;
    void (*on_failed)(void *data, int err, const char *why);
};

/* Boots the machine with its previous disk, without starting the member. */
void member_switch_on(struct member *m, struct hf_sim_world *w);
/* Returns the default callbacks of a member with a state. The owner may replace them by its own, which can call the
 * functions below. data is the member. */
struct hf_consensus_events member_events(struct member *m);
/* Starts the member on its durable state. The directory is /nN, and the address is nN:1 unless the configuration has
 * another. After an error, which m->why describes, m->c may still exist; member_stop closes it. */
int member_start(struct member *m, const struct hf_consensus_config *config, const struct hf_consensus_events *events);
enum member_end {
    MEMBER_CLOSED,
    MEMBER_ENDED,  /* abrupt process exit */
    MEMBER_CRASHED /* power loss */
};
void member_stop(struct member *m, enum member_end how);

bool member_on_commit(void *data, struct hf_log_entry *e); /* false while is_paused */
void member_on_failed(void *data, int err, const char *why);
void member_on_removed(void *data, const char *why);

/* Makes the state durable. Returns false if the disk fails, the state is already durable, or a copy is being
 * installed. */
bool member_save_state(struct member *m);
/* Notifies consensus that the state is durable. */
void member_tell_durable(struct member *m);
/* Delivers a copy of the state to `to` if it wants one. The instruction to install it arrives with it or later. */
void member_pass_copy(struct member *from, struct member *to);

uint64_t member_id(const struct member *m); /* 0: not assigned yet */
struct hf_fs *member_fs(struct member *m);

#endif
