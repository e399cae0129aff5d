/* processes.h: the settings of the nodes of `processes`. The configuration describes node 0, and the settings of node i
 * are derived from it. */
#ifndef HF_CONFIG_PROCESSES_H
#define HF_CONFIG_PROCESSES_H

#include "config/config.h"

#define HF_PROCESSES_MAX 16
/* The subdirectory of node i, as a format. */
#define HF_PROCESS_DIR "node-%u"

/* Checks that the ports, names and paths of all nodes are valid and distinct. `name` is that of node 0. */
bool hf_config_check_processes(const struct hf_config *c, const char *name, char *err, size_t err_size);

/* Converts settings that have passed this check into those of node `index`. `peer_address` is the address at which the
 * other nodes reach node 0, if that is not peer-listen, or else "". */
void hf_config_become_node(struct hf_config *c, unsigned index, const char *name, const char *peer_address);

/* Whether every node has a file of its own for this value of log-file, audit-log or unixsocket. */
bool hf_config_is_own_file(const char *path);

#endif
