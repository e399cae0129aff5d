/* ownership.h: recognizes the files of a node that belong to another user, for example after root has copied them.
 * Without this check they would look damaged or missing, and the advice would be to delete them. */
#ifndef HF_DATADIR_OWNERSHIP_H
#define HF_DATADIR_OWNERSHIP_H

#include <stddef.h>

enum hf_opener {
    HF_OPENER_READER, /* a tool that changes nothing */
    HF_OPENER_WRITER, /* any other tool */
    HF_OPENER_NODE,
};

/* Checks a data directory or a topics-dir, which may be missing or "". Returns false, with advice in `why`, only if the
 * process lacks a permission on another user's file. It blocks, and uses the real file system. */
bool hf_ownership_check(const char *dir, enum hf_opener opener, char *why, size_t why_size);

#endif
