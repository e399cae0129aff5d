/* offline_fixture.h: data directories for offline operations, on a simulated or real disk, and a power loss at each
 * disk operation. */
#ifndef HF_TEST_DATADIR_OFFLINE_FIXTURE_H
#define HF_TEST_DATADIR_OFFLINE_FIXTURE_H

#include "base/mem.h"
#include "base/util.h"
#include "datadir/configuration.h"
#include "datadir/identity.h"
#include "datadir/offline.h"
#include "journal/journal.h"
#include "members/members.h"
#include "sim/world.h"

#include <check.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

/* The directory that offline_build creates. */
#define OLD_STORE UINT64_C(0x2222)
#define OLD_LAST  10u
#define OLD_TERM  3u

/* The disk under test, simulated or real. */
struct offline_place {
    struct hf_sim_world *world; /* NULL: real */
    struct hf_sim_node *node;
    struct hf_sim_disk *disk;
    struct hf_env *env;
    struct hf_fs *fs;
    struct hf_offline_loop loop;
    bool is_stopped;
    char dir[64];
    char why[1500];
};

/* A configuration at this index of the journal. */
struct offline_part {
    uint64_t index;
    struct hf_buf bytes;
};

struct offline_node {
    struct offline_place *place;
    struct hf_stats *stats;
    struct hf_consensus *c;
    uint64_t delivered;
    enum hf_role role;
};

enum offline_stage { BEFORE, UNFINISHED, DONE, N_STAGES };

struct offline_crash_case {
    void (*prepare)(struct offline_place *p);
    int (*act)(struct offline_place *p, uint64_t seed);
    enum offline_stage (*judge)(struct offline_place *p); /* fails the test if it is in none of the three stages */
    void (*finish)(struct offline_place *p);              /* checks the result after the operation was rerun */
};

extern const char *const offline_three[3]; /* the members of that cluster, as in its configuration */

void offline_open_simulated(struct offline_place *p, uint64_t seed);
void offline_open_real(struct offline_place *p);
void offline_close(struct offline_place *p);
/* Runs for ms of virtual time, or until done(data) if that is given. Returns whether it became true. */
bool offline_run_ms(struct offline_place *p, uint64_t ms, bool (*done)(void *data), void *data);
/* Returns true after the power loss of offline_crash_everywhere, when all reads and writes fail. */
bool offline_is_dead(const struct offline_place *p);
/* Returns DIR/name, which stays valid for the next few calls. */
const char *offline_path(const struct offline_place *p, const char *name);
void offline_write_file(struct offline_place *p, const char *path, const char *text);
bool offline_has_file(struct offline_place *p, const char *path);
void offline_names(struct offline_place *p, const char *dir, char *out, size_t size);
void offline_put_configuration(struct hf_buf *out, const char *const *addresses,
                               const enum hf_configuration_role *roles, unsigned n);
struct hf_identity offline_old_identity(void);
/* Writes the entries up to and including `last`, some of them configurations, and then the vote of OLD_TERM. */
void offline_write_journal(struct offline_place *p, uint64_t first, uint64_t last, uint64_t term,
                           const struct offline_part *parts, unsigned n_parts);
/* Builds node 2 of three: a marker at 5, a journal of entries 1..10 with terms up to 2, and a vote in term 3. */
void offline_build(struct offline_place *p);
/* Inspects the directory and checks that this changes nothing on disk. */
struct hf_offline_summary offline_look(struct offline_place *p, int *rc);
int offline_open_node(struct offline_place *p, struct offline_node *n, uint64_t id);
void offline_close_node(struct offline_node *n);
/* Checks that a node starts on the directory, leads alone and commits all its entries. */
void offline_check_leads_alone(struct offline_place *p, uint64_t id, uint64_t applied, uint64_t at_least);
void offline_check_old(const struct hf_offline_summary *s);
/* Cuts the power during each disk operation in turn, checks the directory, and reruns the offline operation. */
void offline_crash_everywhere(const struct offline_crash_case *cc);
/* Checks that the node refuses to start on the directory, with a message that names `command`. */
void offline_check_refused(struct offline_place *p, const char *command);

TCase *offline_create_case(void); /* test_offline_create.c */

#endif
