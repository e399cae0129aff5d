/* follow.h: `holdfast import --follow`, which makes the cluster a replica of a running Redis or Valkey. */
#ifndef HF_FOLLOW_FOLLOW_H
#define HF_FOLLOW_FOLLOW_H

#include "follow/apply.h"
#include "follow/source.h"
#include "rdb/rdb.h"

struct follow_options {
    const char *folder; /* for spool files; NULL = TMPDIR or /var/tmp */
    bool replaces;      /* the first load may delete the keys of the cluster */
    bool restarts;      /* load a snapshot even if the stream could be continued */
    bool is_quiet;
    /* Writes a key of a snapshot. Prints an error and returns false on failure. */
    bool (*load_key)(struct follow_applier *applier, const struct hf_rdb_record *record);
};

/* Runs until a cut-over, a signal or an error. Returns the exit code. */
int follow_run(struct hf_tool *tool, const struct hf_upstream *source, const struct follow_options *options);

#endif
