/* state_file.h: opening the state that a user names for `holdfast sql` and `holdfast export`: a backup, or a database
 * file as it is. */
#ifndef HF_DATA_STATE_FILE_H
#define HF_DATA_STATE_FILE_H

#include "inspect/show.h"
#include "tool/tools.h"

/* NULL: said why on stderr. A backup is unpacked beside `path`, or into `tmp` (NULL = none), under a name that is gone
 * when this returns: nothing is left behind, however the program ends. SQLite's temporary files go to `tmp`, too. */
struct hf_show *hf_tool_open_state(const char *path, const char *tmp, bool is_quiet);

#endif
