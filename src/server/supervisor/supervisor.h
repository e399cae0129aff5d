/* supervisor.h: runs the nodes of the setting `processes`.
 *
 * The supervisor starts this program once for each node, with its own arguments and `--process I`. Each node therefore
 * reads the settings itself, and derives its own from them (config/processes.h). Main thread only. */
#ifndef HF_SUPERVISOR_SUPERVISOR_H
#define HF_SUPERVISOR_SUPERVISOR_H

#include "config/config.h"

/* ---- directories.c ---- */

/* Checks the settings of all nodes, and that no member in the data directory is left out. With --process, it also
 * converts *c into the settings of that node. Changes no file. */
bool hf_supervisor_configure(struct hf_config *c, char *why, size_t why_size);
/* For --process: creates the directories that contain those of the node, and the directories of its files. */
bool hf_supervisor_make_directories(const struct hf_config *c, char *why, size_t why_size);
/* Returns whether a subdirectory of a node that these settings do not start contains a member, and describes it. */
bool hf_supervisor_find_left_out(const struct hf_config *c, char *why, size_t why_size);

/* ---- supervisor.c ---- */

/* Runs the nodes until a signal stops them or all have failed with a configuration error. Returns the exit code. The
 * log must be open, and its thread not started. */
int hf_supervisor_run(const struct hf_config *c, char **argv);

#endif
