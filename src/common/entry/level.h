/* level.h: the levels at which a node serves, and how far the level rises without an operator.
 *
 * Levels below HF_LEVEL_FLOOR are only replayed: a leader that finds one raises it before it proposes anything else,
 * and until then no node runs a command on data (R26). An upgraded cluster then keeps the floor, so that the previous
 * release can still run the nodes, until `holdfast upgrade finalize` (R800). The hold stores nothing: it follows from
 * the level of the state. */
#ifndef HF_ENTRY_LEVEL_H
#define HF_ENTRY_LEVEL_H

#include "entry/entry.h"

#define HF_LEVEL_FIRST 1u /* of an empty state, so a cluster at this level is new and has no release to return to */

/* The advice in every error that a hold causes. */
#define HF_LEVEL_HELD_TEXT "the upgrade is held; when all nodes are upgraded, run: holdfast upgrade finalize"

/* For a cluster that 0.6.0 still holds at the level of 0.5.0. This release cannot serve that level, and may not end the
 * hold. */
#define HF_LEVEL_UNFINALIZED_TEXT                                                                                      \
    "the upgrade to 0.6.0 is still held at feature level 7: run holdfast upgrade finalize with 0.6.0 on all nodes, "   \
    "and then install this release (docs/operate/upgrading.md)"

/* The one gate that replaces all comparisons with the levels up to the floor outside the state machine. */
static inline bool hf_level_is_served(uint32_t level)
{
    return level >= HF_LEVEL_FLOOR;
}

/* Whether 0.6.0 holds an upgrade at this level. */
static inline bool hf_level_was_held(uint32_t level)
{
    return level == HF_LEVEL_AUTOMATIC;
}

/* The highest level that a shard at this level reaches without a command. */
static inline uint32_t hf_level_automatic(uint32_t level)
{
    return level <= HF_LEVEL_FIRST ? HF_LEVEL_MAX : hf_level_is_served(level) ? level : HF_LEVEL_FLOOR;
}

/* Whether only a command can raise this level to that of the release. */
static inline bool hf_level_is_held(uint32_t level)
{
    return level < HF_LEVEL_MAX && level == hf_level_automatic(level);
}

#endif
