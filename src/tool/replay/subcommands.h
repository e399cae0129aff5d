/* subcommands.h: `holdfast archive` and its subcommands. For those, argv[0] is "archive NAME". */
#ifndef HF_REPLAY_SUBCOMMANDS_H
#define HF_REPLAY_SUBCOMMANDS_H

#include "tool/tools.h"

int hf_archive_list_command(struct hf_tool *tool, int argc, char **argv);
int hf_archive_delete_command(struct hf_tool *tool, int argc, char **argv);
int hf_archive_encrypt_command(struct hf_tool *tool, int argc, char **argv);
int hf_archive_verify(struct hf_tool *tool, int argc, char **argv);

#endif
