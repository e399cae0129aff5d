/* import.h: declarations shared by the files of `holdfast import`: batches of commands and their results. */
#ifndef HF_DATA_IMPORT_H
#define HF_DATA_IMPORT_H

#include "rdb/rdb.h"
#include "tool/tools.h"

/* The next action after a batch. */
enum hf_import_next {
    HF_IMPORT_GO_ON,
    HF_IMPORT_REPEAT, /* the cluster was temporarily unavailable */
    HF_IMPORT_STOP,   /* no further write can succeed; the reason was printed on stderr */
};

struct hf_import_counts {
    uint64_t written, kept, expired, failed;
    uint64_t elsewhere; /* keys of databases that the cluster does not have */
    uint64_t libraries; /* of functions */
};

struct hf_import {
    struct hf_tool *tool;
    bool keeps;        /* existing keys are not replaced */
    struct hf_buf out; /* commands for the next hf_import_send */
    uint32_t n_out;
    uint64_t word_max; /* the longest argument that the server accepts; 0 = not queried yet */
    /* The counts since the last successful batch. They become final once no repetition is needed. */
    struct hf_import_counts counts;
    struct hf_buf said; /* lines for stderr */
};

/* Begins a command of n words; add them with hf_import_put_word. */
void hf_import_put_command(struct hf_import *im, uint32_t n, const char *name);
void hf_import_put_word(struct hf_buf *out, struct hf_slice word);
/* Sends all commands; the caller must then read n_out replies. Returns false if the connection is broken. */
bool hf_import_send(struct hf_import *im);
/* Returns the next reply, to be freed with freeReplyObject, or NULL if the connection is broken. */
redisReply *hf_import_receive(struct hf_import *im);
/* Classifies an error. Returns HF_IMPORT_GO_ON if it affects only this key. */
enum hf_import_next hf_import_judge(const char *error);
void hf_import_fail(struct hf_import *im, struct hf_slice key, uint64_t database, const char *why);

int64_t hf_import_now_ms(void); /* by the wall clock */

/* import_large.c: values that are too large for one command. */
bool hf_import_is_large(const struct hf_rdb_record *record);
/* import_stream.c: appends the commands that create this stream under `name`, and calls `flush` when many have
 * accumulated. */
#define HF_IMPORT_SEND_BYTES (1u << 20)
enum hf_rdb_result hf_import_put_stream(struct hf_import *im, struct hf_slice name, const struct hf_rdb_record *record,
                                        bool (*flush)(void *data), void *data);
/* The key becomes visible only when it is complete. */
enum hf_import_next hf_import_large(struct hf_import *im, const struct hf_rdb_record *record);

#endif
