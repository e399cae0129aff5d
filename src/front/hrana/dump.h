/* dump.h: writes a database as SQL text, in the form of the .dump of SQLite's shell. It asks its owner to run queries
 * in one stream, where they form a read-only transaction. Any thread, one at a time. */
#ifndef HF_HRANA_DUMP_H
#define HF_HRANA_DUMP_H

#include "base/buf.h"

struct hf_hrana_dump {
    enum {
        HF_HRANA_DUMP_QUERIES, /* run `steps`, and call hf_hrana_dump_take */
        HF_HRANA_DUMP_PRINTS,  /* call hf_hrana_dump_print */
        HF_HRANA_DUMP_COMPLETE,
        HF_HRANA_DUMP_REFUSED, /* it has failed before any output */
        HF_HRANA_DUMP_BROKEN,  /* it has failed, and the output ends with ROLLBACK */
    } state;
    struct hf_buf steps; /* a pipeline without its head */
    bool closes;         /* that pipeline ends the stream */
    struct hf_buf error; /* the code, a space and the message */
};

struct hf_hrana_dump *hf_hrana_dump_new(void);
/* Takes ownership of the reply, into which the other arguments point. `error` is empty unless the pipeline has failed
 * as a whole. */
void hf_hrana_dump_take(struct hf_hrana_dump *dump, struct hf_buf reply, struct hf_slice error,
                        struct hf_slice results);
/* Appends text until there are at least `bytes` more bytes, or the state changes. */
void hf_hrana_dump_print(struct hf_hrana_dump *dump, struct hf_buf *out, size_t bytes);
/* The memory of the results that it holds. */
size_t hf_hrana_dump_bytes(const struct hf_hrana_dump *dump);
/* Accepts NULL. */
void hf_hrana_dump_free(struct hf_hrana_dump *dump);

#endif
