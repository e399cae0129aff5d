/* exec.h: `holdfast exec`, which becomes another program, and must pass on the signal dispositions that the tool has
 * inherited. */
#ifndef HF_TOOL_EXEC_H
#define HF_TOOL_EXEC_H

#include "tool/tools.h"

int hf_tool_exec(struct hf_tool *tool, int argc, char **argv);

#endif
