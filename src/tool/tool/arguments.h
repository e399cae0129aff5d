/* arguments.h: removes secrets from the command line of the tool, which every user of the machine can read with `ps`.
 * The tool works on a copy of its arguments, and overwrites the secrets in the originals. Main thread. */
#ifndef HF_TOOL_ARGUMENTS_H
#define HF_TOOL_ARGUMENTS_H

/* Returns the copy, which is never freed, and conceals the secret parts of all URLs, also in later error messages. */
char **hf_arguments_take(int argc, char **argv);
/* Conceals an argument from `text` to its end. `text` points into the copy; any other pointer is ignored. */
void hf_arguments_conceal(const char *text);
/* Conceals the secret words of a command in these arguments. A single argument may hold a whole command. */
void hf_arguments_conceal_command(int n, char **words);

/* errors.c: `cb` may overwrite parts of each later message of hf_tool_error, on the thread that prints it. */
void hf_tool_filter_errors(void (*cb)(char *text));

#endif
