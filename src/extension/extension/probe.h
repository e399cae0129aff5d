/* probe.h: runs the probes of one index (pipeline/probe_format.h), and remembers them for the process. Thread-safe. */
#ifndef HF_EXTENSION_PROBE_H
#define HF_EXTENSION_PROBE_H

#include "extension/bytes.h"
#include "extension/host.h"

#define PROBE_CACHE_BYTES (8u << 20)

enum probe_result {
    PROBE_AGREES,
    PROBE_DIFFERS,
    PROBE_INCOMPLETE, /* the connection lacks a function, so SQLite will not compute the index */
    PROBE_THROWN,     /* a function of the program has thrown an exception that its driver does not absorb */
    PROBE_FAILED,     /* for example, it was interrupted */
};

/* `probes` is the encoding after the library. The queries use no table, so `db` may be in the middle of a statement.
 * Sets *expression to the last one that was run. */
enum probe_result probe_run(const struct host *host, sqlite3 *db, struct hf_slice probes, struct hf_slice *expression);

/* Appends what was remembered for the key, if anything. */
bool probe_recall(struct hf_slice key, struct bytes *probes);
/* It may be forgotten at any time. */
void probe_remember(struct hf_slice key, struct hf_slice probes);

#endif
