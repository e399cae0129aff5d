/* state_file.h: opens the input of `holdfast sql` and `holdfast export`, which is a backup or a database file. */
#ifndef HF_DATA_STATE_FILE_H
#define HF_DATA_STATE_FILE_H

#include "inspect/show.h"
#include "tool/tools.h"

/* Prints an error and returns NULL on failure. A backup is unpacked next to `path`, or into `tmp` if that is not NULL.
 * The unpacked file is unlinked before this function returns, so it does not outlive the process. SQLite also puts its
 * temporary files into `tmp`. */
struct hf_show *hf_tool_open_state(const char *path, const char *tmp, bool is_quiet);

#endif
