/* writer.h: a node's writer in the hands of a scripted case (story.h), which says when changes are frozen and when each
 * step is done. A step writes five rows, commits, or checkpoints. */
#ifndef HF_SCHEDULES_WRITER_H
#define HF_SCHEDULES_WRITER_H

#include "story.h"

#include "apply/internal.h"
#include "store/internal.h"

/* Return a world (story_new) whose nodes freeze their changes only when the case asks for it. */
struct sim *writer_story_new(uint64_t seed);
/* The same, begun with three nodes. The second leads and has client 0. The first has the smallest nodes of trees. */
struct sim *writer_story(uint64_t seed);

/* Between two events no thread of the node is at work, so a case may look into it. */
struct hf_store *store_of(const struct node *n);
const struct commits *commits_of(const struct node *n);
/* Return the number that this statement finds in what the node has committed. */
int64_t writer_query(const struct node *n, const char *sql);

/* Run until the node has applied all that the leader has committed. */
void writer_catch_up(struct sim *s, struct node *n);
/* Catch up and freeze the changes. The writer then waits for the functions below. */
void writer_freeze(struct sim *s, struct node *n);
/* Let the writer do one step, and the node react to it. Return false when the generation is written. */
bool writer_step(struct sim *s, struct node *n);
bool writer_steps(struct sim *s, struct node *n, unsigned n_steps);
/* Let it work freely from now on. */
void writer_let_go(struct node *n);
/* The same, and run until the generation is written. */
void writer_finish(struct sim *s, struct node *n);
/* Catch up, and write everything. */
void writer_write_all(struct sim *s, struct node *n);

/* Write everything and restart the node, which then has no rows in memory. */
void writer_restart_cold(struct sim *s, struct node *n);
/* Write everything, and compare the database with the digest, the counters and what the trees say of themselves. */
void writer_verify(struct sim *s, struct node *n);

#endif
