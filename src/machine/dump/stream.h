/* stream.h: conversion of streams to and from the RDB format, for DUMP and RESTORE. */
#ifndef HF_DUMP_STREAM_H
#define HF_DUMP_STREAM_H

#include "rdb/rdb.h"
#include "stream/stream.h"

/* Appends the whole stream as an RDB value. The output is incomplete if the read was stopped. */
void stream_dump(struct hf_read_ctx *cx, const struct stream *st, struct hf_reply *out);
/* Creates a stream from an RDB value. The key must be absent, and the value must have been validated and measured. */
void stream_restore(struct hf_apply_ctx *cx, struct hf_slice key, struct hf_slice value,
                    const struct hf_rdb_limits *limits);

#endif
