/* import.h: what the parts of `holdfast import` share: commands on their way to the cluster, and what became of them.
 */
#ifndef HF_DATA_IMPORT_H
#define HF_DATA_IMPORT_H

#include "rdb/rdb.h"
#include "tool/tools.h"

/* What to do after something was sent. */
enum hf_import_next {
    HF_IMPORT_GO_ON,
    HF_IMPORT_REPEAT, /* the cluster, or a part of it, was not there for a moment */
    HF_IMPORT_STOP,   /* nothing more can be written; said on stderr why */
};

struct hf_import_counts {
    uint64_t written, kept, expired, failed;
    uint64_t elsewhere; /* keys of databases that the cluster does not have */
    uint64_t libraries; /* of functions */
};

struct hf_import {
    struct hf_tool *tool;
    bool keeps;        /* keys that the cluster has already stay as they are */
    struct hf_buf out; /* commands for the next hf_import_send */
    uint32_t n_out;
    uint64_t word_max; /* the longest word of a command that the server takes; 0 = not asked yet */
    /* Of what was read since the last time that all was well: it counts when it need not be repeated. */
    struct hf_import_counts counts;
    struct hf_buf said; /* lines for stderr */
};

/* Begins a command of n words, which follow with hf_import_put_word. */
void hf_import_put_command(struct hf_import *im, uint32_t n, const char *name);
void hf_import_put_word(struct hf_buf *out, struct hf_slice word);
/* Sends all commands; their n_out answers are to be read then. False: the connection is broken. */
bool hf_import_send(struct hf_import *im);
/* The next answer, for freeReplyObject; NULL: the connection is broken. */
redisReply *hf_import_receive(struct hf_import *im);
/* What an error says about the rest: HF_IMPORT_GO_ON if it is about this key alone. */
enum hf_import_next hf_import_judge(const char *error);
void hf_import_fail(struct hf_import *im, struct hf_slice key, uint64_t database, const char *why);

int64_t hf_import_now_ms(void); /* by the wall clock */

/* import_large.c: values that are too large for one command. */
bool hf_import_is_large(const struct hf_rdb_record *record);
/* import_stream.c: the commands that make this stream under that name; flush when there are many. */
#define HF_IMPORT_SEND_BYTES (1u << 20)
enum hf_rdb_result hf_import_put_stream(struct hf_import *im, struct hf_slice name, const struct hf_rdb_record *record,
                                        bool (*flush)(void *data), void *data);
/* The key appears when all of it is there. */
enum hf_import_next hf_import_large(struct hf_import *im, const struct hf_rdb_record *record);

#endif
