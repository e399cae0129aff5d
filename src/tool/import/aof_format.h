/* aof_format.h: parses the commands of a Redis append-only file, and the manifest that lists such files. */
#ifndef HF_IMPORT_AOF_FORMAT_H
#define HF_IMPORT_AOF_FORMAT_H

#include "resp/resp.h"

enum aof_found {
    AOF_COMMAND,
    AOF_END,
    AOF_TRUNCATED, /* the bytes end inside a command, an annotation or a transaction */
    AOF_DAMAGED,
    AOF_CONVERTED, /* to the line ends of Unix */
};

struct aof_reader {
    struct hf_slice bytes;
    size_t at;       /* after the last command, or at the damage */
    size_t complete; /* after the last command that is not inside a transaction */
    bool is_in_transaction;
    struct hf_resp_parser parser; /* parser.args is the last command */
};

void aof_open(struct aof_reader *r, struct hf_slice bytes, size_t at);
/* Skips annotations. */
enum aof_found aof_next(struct aof_reader *r);
void aof_close(struct aof_reader *r);

#define AOF_MANIFEST_BYTES_MAX (1u << 20)

/* Appends the names of the base and the incremental files in the order of loading, each as by hf_buf_put_slice. History
 * files are omitted. A name contains no slash and no control character. On failure, `why` has the cause. */
bool aof_read_manifest(struct hf_slice bytes, struct hf_buf *names, char *why, size_t why_size);

#endif
