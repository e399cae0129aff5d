/* writer.h: lets a scripted case (story.h) control a node's writer: when changes are frozen and when each step runs. A
 * step writes five rows, commits, or checkpoints. */
#ifndef HF_SCHEDULES_WRITER_H
#define HF_SCHEDULES_WRITER_H

#include "story.h"

#include "apply/internal.h"
#include "store/internal.h"

/* Return a world (story_new) whose nodes freeze their changes only on request. */
struct sim *writer_story_new(uint64_t seed);
/* The same, started with three nodes. The second is the leader and serves client 0. The first has the smallest tree
 * nodes. */
struct sim *writer_story(uint64_t seed);

/* No thread of the node runs between two events, so a case may inspect its store. */
struct hf_store *store_of(const struct node *n);
const struct commits *commits_of(const struct node *n);
/* Run a query on the node's committed database and return its numeric result. */
int64_t writer_query(const struct node *n, const char *sql);

/* Run until the node has applied all that the leader has committed. */
void writer_catch_up(struct sim *s, struct node *n);
/* Catch up and freeze the changes. The writer then waits for the functions below. */
void writer_freeze(struct sim *s, struct node *n);
/* Run one step of the writer and the node's reaction to it. Return false once the generation is written. */
bool writer_step(struct sim *s, struct node *n);
bool writer_steps(struct sim *s, struct node *n, unsigned n_steps);
/* Let the writer run freely from now on. */
void writer_let_go(struct node *n);
/* The same, and run until the generation is written. */
void writer_finish(struct sim *s, struct node *n);
/* Catch up, and write everything. */
void writer_write_all(struct sim *s, struct node *n);

/* Write everything and restart the node, which then has no rows in memory. */
void writer_restart_cold(struct sim *s, struct node *n);
/* Write everything, and check the database against the digest, the counters and the trees' own metadata. */
void writer_verify(struct sim *s, struct node *n);

#endif
