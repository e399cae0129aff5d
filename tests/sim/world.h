/* world.h: a world of nodes on virtual time, one thread, one seed. Each node gets an hf_env whose timers, tasks,
 * worker threads and streams are events in one queue, and a disk (disk.h). The same seed gives the same run.
 *
 * A crash leaves the node's old env working on a detached copy of its disk, without network, so that its owner can be
 * closed and freed as usual; what survived on the real disk is decided before that. */
#ifndef HF_SIM_WORLD_H
#define HF_SIM_WORLD_H

#include "base/env.h"
#include "base/util.h"
#include "sim/disk.h"

struct hf_sim_world;
struct hf_sim_node;

#define HF_SIM_NODES_MAX 16

struct hf_sim_rules {
    uint64_t latency_min_us, latency_max_us; /* one way, per chunk of a stream */
    uint64_t job_min_us, job_max_us;         /* duration of a worker's job */
    uint32_t slow_job_per_mille;             /* of the jobs take slow_job_us */
    uint64_t slow_job_us;
    uint32_t reset_per_million; /* chunks that break their stream instead of arriving */
    uint64_t cut_timeout_ms;    /* a stream across a partition breaks after this long */
};

struct hf_sim_world *hf_sim_world_new(uint64_t seed);
void hf_sim_world_free(struct hf_sim_world *w);
struct hf_sim_rules *hf_sim_world_rules(struct hf_sim_world *w); /* change at any time */
struct hf_prng *hf_sim_world_prng(struct hf_sim_world *w);
uint64_t hf_sim_world_now_ms(const struct hf_sim_world *w);

/* A node is known by its number (0..) and listens on addresses "host:port" of its own choice. */
struct hf_sim_node *hf_sim_node_new(struct hf_sim_world *w, unsigned number);
struct hf_env *hf_sim_node_env(struct hf_sim_node *n);
struct hf_sim_disk *hf_sim_node_fs(struct hf_sim_node *n);
/* Power loss. The node object stays usable for closing its owner (which then sees a dead network and a disk that does
 * not matter); *disk gets the surviving disk for the next node object of that number. */
void hf_sim_node_crash(struct hf_sim_node *n, struct hf_sim_disk **disk);
/* The same of its process alone: the new disk has all that was written, synced or not. */
void hf_sim_node_exit(struct hf_sim_node *n, struct hf_sim_disk **disk);
/* Called by the owner inside one of its events: the process ends here. What the owner still does changes nothing, and
 * nothing more happens on the node until hf_sim_node_exit or _crash. */
void hf_sim_node_halt(struct hf_sim_node *n);
/* After its owner is closed: frees the node. Its fs goes with it unless it was taken by keep_fs. */
void hf_sim_node_free(struct hf_sim_node *n);
/* Use this disk instead of an empty one (right after new; the node owns it). */
void hf_sim_node_set_fs(struct hf_sim_node *n, struct hf_sim_disk *fs);
/* Take the disk away before free (a clean restart). */
struct hf_sim_disk *hf_sim_node_take_fs(struct hf_sim_node *n);

void hf_sim_node_pause(struct hf_sim_node *n);
void hf_sim_node_resume(struct hf_sim_node *n);
/* A disk that hangs: no job of the executors of this name ends before then. */
void hf_sim_node_hang(struct hf_sim_node *n, const char *executor, uint64_t until_ms);
/* The executors of this name run so many more jobs, and then none until the next call, or until they are closed. */
void hf_sim_node_ration(struct hf_sim_node *n, const char *executor, uint64_t n_jobs);
uint64_t hf_sim_node_ration_left(const struct hf_sim_node *n);
/* A slow disk: from now on each sync of a worker takes so long, and its job ends when all have; 0 = no longer than jobs
 * do. What it wrote is durable before that, as on a disk that is slow to say so. */
void hf_sim_node_slow(struct hf_sim_node *n, uint64_t sync_ms);
/* From now on the disk writes at this rate, for one sync at a time: a large one holds up those of other files. */
void hf_sim_node_limit_rate(struct hf_sim_node *n, uint64_t bytes_per_us);
/* From now on the boot clock runs faster (or slower) by this many millionths. */
void hf_sim_node_set_drift(struct hf_sim_node *n, int32_t ppm);
void hf_sim_node_set_wall_offset(struct hf_sim_node *n, int64_t offset_ms);

/* NULL, or what the owner of a node that is gone (closed, or crashed and then closed) had not closed or stopped: a
 * timer, a task, a stream, a listener, a file. The first of them. */
const char *hf_sim_world_left(const struct hf_sim_world *w);

/* Directed: nothing sent from `a` reaches `b`. Heals deliver what was held back on streams that still live. */
void hf_sim_world_block(struct hf_sim_world *w, unsigned a, unsigned b, bool is_blocked);
void hf_sim_world_heal(struct hf_sim_world *w);
/* A bit of the next chunk that arrives at `b` from `a` is flipped. */
void hf_sim_world_corrupt(struct hf_sim_world *w, unsigned a, unsigned b, uint64_t seed);
/* No more bits are flipped. */
void hf_sim_world_calm(struct hf_sim_world *w);
/* How many were; how many streams were closed after it by those who read them, and how many were not closed at all. */
uint64_t hf_sim_world_corrupted(const struct hf_sim_world *w, uint64_t *noticed, unsigned *still_open);

/* Run the next event, if it is due by until_ms; false (and time moves to until_ms) when there is none. */
bool hf_sim_world_step(struct hf_sim_world *w, uint64_t until_ms);
void hf_sim_world_run_until(struct hf_sim_world *w, uint64_t until_ms);

#endif
