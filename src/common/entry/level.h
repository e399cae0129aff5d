/* level.h: how far the feature level rises without an operator. From HF_LEVEL_AUTOMATIC on, an upgraded cluster keeps
 * its level, so that the previous release can still run the nodes, until `holdfast upgrade finalize` (R800). The hold
 * stores nothing: it follows from the level of the state. */
#ifndef HF_ENTRY_LEVEL_H
#define HF_ENTRY_LEVEL_H

#include "entry/entry.h"

#define HF_LEVEL_FIRST 1u /* of an empty state, so a cluster at this level is new and has no release to return to */

/* The advice in every error that a hold causes. */
#define HF_LEVEL_HELD_TEXT "the upgrade is held; when all nodes are upgraded, run: holdfast upgrade finalize"

/* The highest level that a shard at this level reaches without a command. */
static inline uint32_t hf_level_automatic(uint32_t level)
{
    return level <= HF_LEVEL_FIRST ? HF_LEVEL_MAX : level > HF_LEVEL_AUTOMATIC ? level : HF_LEVEL_AUTOMATIC;
}

/* Whether only a command can raise this level to that of the release. */
static inline bool hf_level_is_held(uint32_t level)
{
    return level < HF_LEVEL_MAX && level == hf_level_automatic(level);
}

#endif
