/* cut.h: the end of a move: `holdfast import --cut-over` and `--abandon`. Both return the exit code. */
#ifndef HF_FOLLOW_CUT_H
#define HF_FOLLOW_CUT_H

#include "tool/tools.h"

struct hf_upstream;

/* `command` is NULL, or a shell command that switches the application (--then). */
int follow_cut_over(struct hf_tool *tool, const struct hf_upstream *source, const char *command);
/* Runs the command of --then, and returns whether it succeeded. */
bool follow_run_command(const char *command);
#define FOLLOW_THEN_FAILED                                                                                             \
    "the command of --then has failed; the cut-over is complete, so switch the application yourself"
/* Ends the following of all sources, and keeps the keys. */
int follow_abandon(struct hf_tool *tool);

#endif
