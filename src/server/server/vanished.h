/* vanished.h: stops a node whose files another program has deleted or replaced, and keeps it from
 * forming a new cluster in an empty directory (R920). Loop thread only. */
#ifndef HF_SERVER_VANISHED_H
#define HF_SERVER_VANISHED_H

#include "server/server.h"

/* Call before the replica is opened. Sets s->no_forming if the node has had data. Waits for the disk. */
HF_MUST_CHECK int hf_vanished_read_guard(struct hf_server *s, char *why, size_t why_size);
/* Call after the replica is open. Waits for the disk. */
void hf_vanished_open(struct hf_server *s);
/* Call before the replica is closed. Accepts a server on which it was not opened. */
void hf_vanished_close(struct hf_server *s);

#endif
