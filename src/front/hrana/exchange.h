/* exchange.h: converts the JSON of a Hrana request to a pipeline (request.c), and its results to the JSON of the
 * response (response.c). Thread-safe; no hidden state.
 *
 * A baton contains the whole state of a stream, stored SQL texts included, so any node accepts it and it does not
 * expire. That state grants nothing, so it has no signature, only a checksum that includes the name of the database.
 * The exception is an open transaction: it belongs to a session on one node, and the baton has a random ticket for it
 * that is valid once. */
#ifndef HF_HRANA_EXCHANGE_H
#define HF_HRANA_EXCHANGE_H

#include "pipeline/pipeline.h"

#define HF_HRANA_TEXTS_MAX          1024u
#define HF_HRANA_TEXT_BYTES_MAX     (8u << 20) /* of all stored texts of a stream */
#define HF_HRANA_PIPELINE_BYTES_MAX (256u << 20)
#define HF_HRANA_RESPONSE_BYTES_MAX (500u << 20) /* below the longest string of JavaScript */

enum hf_hrana_kind {
    HF_HRANA_EXECUTE,
    HF_HRANA_BATCH,
    HF_HRANA_SEQUENCE,
    HF_HRANA_DESCRIBE,
    HF_HRANA_GET_AUTOCOMMIT,
    HF_HRANA_STORE_SQL,
    HF_HRANA_CLOSE_SQL,
    HF_HRANA_CLOSE,
    HF_HRANA_KINDS
};
extern const char *const hf_hrana_kinds[HF_HRANA_KINDS];

/* The forms of a request and its response. The last three have no baton, so their stream ends with the request. */
enum hf_hrana_form {
    HF_HRANA_PIPELINE,   /* /v2/pipeline and /v3/pipeline */
    HF_HRANA_CURSOR,     /* /v3/cursor */
    HF_HRANA_V1_EXECUTE, /* /v1/execute */
    HF_HRANA_V1_BATCH,   /* /v1/batch */
    HF_HRANA_STATEMENTS, /* POST /. Each statement is an EXECUTE request; an implicit BEGIN or COMMIT is a SEQUENCE */
    HF_HRANA_FORMS
};

struct hf_hrana_baton {
    struct hf_sql_stream stream;
    uint64_t ticket[2];  /* while a transaction is open */
    uint64_t token;      /* the log index that the stream has seen */
    struct hf_buf texts; /* u32 id and a slice for each */
    uint32_t text_count;
};

/* Zero it before the first use. */
struct hf_hrana_exchange {
    uint64_t expansion_bytes_max; /* set by the caller: by how much the pipeline may exceed the body; 0 = any */
    enum hf_hrana_form form;      /* set by the caller */
    struct hf_buf database;       /* set by the caller; empty = default */
    struct hf_hrana_baton baton;  /* of the request; the caller updates it for the response */
    bool is_closed;               /* the response has no baton */
    bool ends_transaction;        /* the last statement is an unconditional COMMIT or ROLLBACK */
    bool drops_transaction;       /* the client closes the stream unaware of its transaction; nothing may run */
    bool has_lost_transaction;    /* set by the caller: the node does not have the transaction of the baton */
    uint32_t step_count;
    struct hf_buf pipeline;
    struct hf_buf requests; /* u8 kind and u32 number of steps for each */
    const char *code;       /* with `fault` */
    char fault[160];
};

static inline bool hf_hrana_is_open(const struct hf_sql_stream *stream)
{
    return stream->transaction == HF_SQL_OPEN_WRITE || stream->transaction == HF_SQL_OPEN_READ;
}

static inline bool hf_hrana_is_stateless(const struct hf_hrana_exchange *x)
{
    return x->form >= HF_HRANA_V1_EXECUTE;
}

/* Returns false with x->code and x->fault. */
bool hf_hrana_read_request(struct hf_hrana_exchange *x, struct hf_slice body);

struct hf_hrana_printer;
typedef void hf_hrana_print_stage(struct hf_hrana_printer *p);

/* A position in a response. Private to response.c. */
struct hf_hrana_place {
    hf_hrana_print_stage *next; /* NULL at the end */
    struct hf_reader requests, steps, batch_steps;
    enum hf_hrana_kind kind;
    uint32_t step, batch_first, batch_end; /* numbers of steps; `step` is the next one */
    struct hf_step_result result;
    uint64_t row;
    uint32_t index;       /* of the next column or parameter */
    struct hf_slice text; /* the rest of a string, which precedes `next` */
    bool is_blob;
    const char *after_text;
};

/* Prints a response in parts, because its JSON can be many times as large as the results.
 *
 * A statement whose rows end beyond bytes_max is printed as an error instead, which retracts the output since its
 * beginning. The parts of a first pass are therefore only good for their number of bytes, unless there is just one. */
struct hf_hrana_printer {
    uint64_t bytes_max; /* HF_HRANA_RESPONSE_BYTES_MAX; may be changed before the first part */
    uint64_t bytes;     /* of the parts of this pass */
    unsigned status;    /* of HTTP; valid at the end of a pass */
    /* private */
    const struct hf_hrana_exchange *x;
    struct hf_results results;
    struct hf_slice failure;
    uint8_t *is_too_large; /* for each step; usually NULL */
    struct hf_hrana_place at, statement;
    uint64_t statement_offset;
    struct hf_buf *out;
    size_t part_start; /* in `out` */
};

/* `results` must be valid and have one result for each step. If the pipeline has failed as a whole, `failure` is not
 * empty, and its first word becomes the code. All are borrowed. */
void hf_hrana_printer_open(struct hf_hrana_printer *p, const struct hf_hrana_exchange *x, struct hf_results results,
                           struct hf_slice failure);
/* Appends a part of at least `bytes` bytes, or the rest. Returns true at the end of the response. */
bool hf_hrana_print(struct hf_hrana_printer *p, struct hf_buf *out, size_t bytes);
/* Begins a second pass, which has as many bytes as the first and retracts nothing. */
void hf_hrana_printer_rewind(struct hf_hrana_printer *p);
/* Accepts a zeroed printer, and leaves one. */
void hf_hrana_printer_close(struct hf_hrana_printer *p);

/* errors.c */
/* Appends the JSON object of an error. `extended_code` is SQLite's, or 0. */
void hf_hrana_put_error(struct hf_buf *out, struct hf_slice code, uint32_t extended_code, struct hf_slice message);
/* The HTTP status of a response that consists of this error. */
unsigned hf_hrana_status_of(struct hf_slice code);

/* baton.c */
void hf_hrana_baton_put(struct hf_buf *out, const struct hf_hrana_baton *baton, struct hf_slice database);
bool hf_hrana_baton_read(struct hf_hrana_baton *baton, struct hf_slice text, struct hf_slice database);
/* Returns false if there is no such text. The result points into the baton. */
bool hf_hrana_text_find(const struct hf_hrana_baton *baton, uint32_t id, struct hf_slice *sql);
/* Returns false if a limit would be exceeded. */
bool hf_hrana_text_store(struct hf_hrana_baton *baton, uint32_t id, struct hf_slice sql);
void hf_hrana_text_delete(struct hf_hrana_baton *baton, uint32_t id);

/* Prepares for another request. */
void hf_hrana_exchange_reset(struct hf_hrana_exchange *x);
void hf_hrana_exchange_free(struct hf_hrana_exchange *x);

#endif
