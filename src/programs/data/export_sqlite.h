/* export_sqlite.h: writes the SQL tables of a state as an ordinary SQLite file. */
#ifndef HF_DATA_EXPORT_SQLITE_H
#define HF_DATA_EXPORT_SQLITE_H

#include "inspect/show.h"

/* `show` comes from hf_show_open_store, and `name` is that of the empty file fd. Prints an error on failure. */
bool export_write_sqlite(struct hf_show *show, int fd, const char *name, bool is_quiet);

#endif
