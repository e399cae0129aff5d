/* shell.h: `holdfast sql` on a running cluster: an interactive shell, or statements from an argument or a pipe. */
#ifndef HF_SHELL_SHELL_H
#define HF_SHELL_SHELL_H

#include "shell/print.h"
#include "tool/tools.h"

/* Runs `text`, or standard input if it is NULL. `level` is a read level or NULL. Returns the exit code. */
int hf_shell_run(struct hf_tool *tool, struct hf_printer *printer, const char *level, const char *text);
/* Prints the shell's own commands, for --help. */
void hf_shell_print_commands(void);

#endif
