/* offline.h: what the subcommands for data directories at rest share: the environment that datadir/offline.h runs
 * in, looking at a directory, asking before something is lost. */
#ifndef HF_DATA_OFFLINE_H
#define HF_DATA_OFFLINE_H

#include "datadir/offline.h"
#include "tool/tools.h"

#include <stdio.h>

struct hf_tool_world {
    struct hf_env *env;
    struct hf_offline_loop loop;
    uint64_t seed; /* from the kernel */
};
/* False: said why on stderr. */
bool hf_tool_world_open(struct hf_tool_world *w);
void hf_tool_world_close(struct hf_tool_world *w);

/* After any change to a data directory, also one that failed: run as root, it leaves the files of the node to whom the
 * directory belongs, since that is who the node runs as. */
void hf_tool_keep_owner(const char *dir);

/* What a directory holds, as lines for people. */
void hf_tool_print_summary(const struct hf_offline_summary *s, FILE *to);

#endif
