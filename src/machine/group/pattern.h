/* pattern.h: subscriptions by pattern: regular expressions in RE2's syntax that must match a topic's whole name.
 *
 * A pattern is compiled into a deterministic automaton with a bounded amount of work, usually in microseconds. Matching
 * then takes one step for each character. Groups store their patterns, so a later release must accept all that this
 * one does. */
#ifndef HF_GROUP_PATTERN_H
#define HF_GROUP_PATTERN_H

#include "base/buf.h"

#define GROUP_PATTERN_BYTES_MAX        32768u
#define GROUP_PATTERN_DEPTH_MAX        100u   /* of parentheses */
#define GROUP_PATTERN_REPEAT_MAX       1000u  /* in {n,m} */
#define GROUP_PATTERN_INSTRUCTIONS_MAX 65535u /* about one for each character and operator, with {n,m} written out */
#define GROUP_PATTERN_STATES_MAX       32768u
#define GROUP_PATTERN_STEPS_MAX        (16u << 20) /* of the construction of the automaton */

struct group_pattern;

/* Returns NULL if the pattern is invalid or exceeds a limit, and sets *error to a static text such as "missing closing
 * )". The result does not refer to `text`. Sets *n_steps to the work that it took, also after an error. */
struct group_pattern *group_pattern_compile(struct hf_slice text, const char **error, uint64_t *n_steps);
/* A name with a character that no topic can have never matches. */
bool group_pattern_matches(const struct group_pattern *pattern, struct hf_slice name);
/* Accepts NULL. */
void group_pattern_free(struct group_pattern *pattern);

#endif
