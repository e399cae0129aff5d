/* fork.c: the command that makes the state of a parent that of its child. */
#include "placement/placement.h"

const struct hf_command hf_commands_fork_internal[] = {{.name = NULL}};
