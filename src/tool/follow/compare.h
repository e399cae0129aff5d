/* compare.h: `holdfast import --check` and `--verify`. Neither writes to the source or the cluster, and both return the
 * exit code. */
#ifndef HF_FOLLOW_COMPARE_H
#define HF_FOLLOW_COMPARE_H

#include "follow/source.h"

/* Reports what the source uses that Holdfast lacks, and what would stop a move. Needs no cluster. */
int follow_check(const struct hf_tool *tool, const struct hf_upstream *source, bool is_quiet);
/* Compares all keys and function libraries of the source with those of the cluster. */
int follow_verify(struct hf_tool *tool, const struct hf_upstream *source, bool is_quiet);

#endif
