/* sql.h: helpers for the cases on SQL tables. */
#ifndef HF_SCHEDULES_SQL_H
#define HF_SCHEDULES_SQL_H

#include "story.h"

/* Returns a story of three nodes with the table t(k PRIMARY KEY, v). All clients are connected to *leader. */
struct sim *sql_story(uint64_t seed, struct node **leader);
/* Sends statements that are separated by '|' as one request on the client's stream. Each runs if the one before it has
 * succeeded. The answer's text is the code of the failed statement, or the values of the last one, or "OK", or the
 * error of the whole request. */
void sql_send(struct sim *s, unsigned client, const char *text, struct story_answer *a);
/* Also waits. The text is valid until the next call. */
const char *sql_ask(struct sim *s, unsigned client, const char *text);
/* Asserts that the table t has these keys on every running node. */
void sql_expect_keys(struct sim *s, const char *keys);

#endif
