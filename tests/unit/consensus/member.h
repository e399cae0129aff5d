/* member.h: one member of a cluster in the simulated world: consensus alone, without SQLite and clients. Its state
 * machine is a running hash, which becomes durable in a small file when its owner says so. Copies of it travel at
 * once. */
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
    struct group *group; /* of group.h; the member itself does not look at it */
    unsigned number;
    struct hf_sim_node *fake; /* NULL: stopped */
    struct hf_sim_disk *disk; /* while stopped */
    struct hf_stats *stats;
    struct hf_consensus *c;
    struct member_state state, copy;
    uint64_t committed; /* index of the durable state */
    unsigned n_installs;
    bool has_copy, has_failed, is_removed, is_paused;
    char why[512];                          /* it does not start, failed or was removed */
    void (*on_installed)(struct member *m); /* the state is that of a copy now; may be NULL */
    /* private */
    char state_path[64], copy_path[64];
    struct hf_task install_task;
    void (*on_failed)(void *data, int err, const char *why);
};

/* The machine, with the disk that it had; nothing runs on it yet. */
void member_switch_on(struct member *m, struct hf_sim_world *w);
/* What a member with a state needs; its owner may put functions of its own in their place, and call those below from
 * them. data is the member. */
struct hf_consensus_events member_events(struct member *m);
/* On its durable state. The directory is /nN, and the address nN:1 unless the configuration says another. After an
 * error, of which m->why tells, there may be an m->c all the same; member_stop closes it. */
int member_start(struct member *m, const struct hf_consensus_config *config, const struct hf_consensus_events *events);
enum member_end {
    MEMBER_CLOSED,
    MEMBER_ENDED,  /* its process, at any moment */
    MEMBER_CRASHED /* the power went */
};
void member_stop(struct member *m, enum member_end how);

bool member_on_commit(void *data, struct hf_log_entry *e); /* false while is_paused */
void member_on_failed(void *data, int err, const char *why);
void member_on_removed(void *data, const char *why);

/* The state becomes durable. False: its disk fails, it is durable already, or a copy is being installed. */
bool member_save_state(struct member *m);
/* Consensus hears that it is. */
void member_tell_durable(struct member *m);
/* A copy of the state reaches `to`, if it wants one, and with it, or later, the word to install it. */
void member_pass_copy(struct member *from, struct member *to);

uint64_t member_id(const struct member *m); /* 0: it has none yet */
struct hf_fs *member_fs(struct member *m);

#endif
