/* same_topic.c: distinguishes a topic of the source, or an imported copy of it, from a new topic with its name. */
#include "import/internal.h"

#include "batch/batch.h"
#include "topic/place.h"
#include "topic/topic.h"

#define PIECES_MAX 8 /* that are searched for a committed record, from the end of a partition */

struct sample {
    const struct import_shard *shard;
    struct hf_fs fs;
    uint64_t topic;
    uint32_t partition;
    struct hf_buf piece, scratch;
    struct hf_record record;
};

/* Finds a committed record near the end. The source may lack its block. */
static bool find_record(struct sample *s, int64_t first, int64_t end)
{
    struct hf_store *store = s->shard->store;
    struct hf_batch batch, found = {0};
    struct hf_batch_reader reader;
    struct hf_piece piece;
    int64_t last;

    for (int i = 0; i < PIECES_MAX && found.count == 0 && end > first; i++) {
        s->piece.len = 0;
        if (!hf_partition_piece(store, s->topic, s->partition, end - 1, &piece, &last))
            return false;
        hf_buf_put(&s->piece, piece.batches.ptr, piece.batches.len);
        if (piece.batches.len == 0 &&
            (s->shard->topics_dir == NULL || hf_block_load(&s->fs, s->shard->topics_dir, &piece.block, &s->piece) != 0))
            return false;
        for (struct hf_slice rest = hf_buf_slice(&s->piece); hf_batch_next(&rest, &batch);) {
            end = batch.base_offset < end ? batch.base_offset : end;
            if (batch.count != 0 && hf_partition_has_committed(store, s->topic, s->partition, &batch))
                found = batch;
        }
    }
    return found.count != 0 && hf_batch_open(&reader, &found, &s->scratch) == HF_BATCH_OK &&
           hf_batch_read(&reader, &s->record);
}

/* A record that retention or compaction has deleted proves nothing. */
static bool has_other_record(struct import *im, struct hf_slice topic, const struct sample *s)
{
    redisReply *reply = import_call(im, WORDS(W("HF.FETCH"), topic, NUMBER(s->partition), NUMBER(s->record.offset),
                                              W("COUNT"), W("1"), W("UNCOMMITTED")));
    const redisReply *record = hf_tool_at(hf_tool_at(hf_tool_at(reply, 0), 2), 0);
    bool is_other = hf_tool_count(record) > 3 && record->element[0]->integer == s->record.offset &&
                    (record->element[1]->integer != s->record.timestamp ||
                     !hf_slice_eq(hf_tool_bytes(record->element[3]), s->record.value));

    freeReplyObject(reply);
    return is_other;
}

static bool has_records(struct import *im, const struct import_source *source, struct hf_slice from, struct hf_slice to)
{
    redisReply *present = import_call(im, WORDS(W("HF.TOPIC"), W("OFFSETS"), to));
    struct sample s = {.fs = source->fs};
    struct hf_partition_offsets original;
    struct hf_placement placement = {0};
    bool is_same = hf_topic_placement(source->store, from, &placement);

    for (; is_same && s.partition < placement.n_partitions; s.partition++) {
        s.shard = import_shard_of_partition(source, from, s.partition, &s.topic);
        if (s.topic == 0 || !hf_partition_offsets(s.shard->store, s.topic, s.partition, &original) ||
            original.first == original.end)
            continue;
        is_same = s.partition < hf_tool_count(present) &&
                  (int64_t)hf_tool_uint(present->element[s.partition], "end") >= original.end &&
                  !(find_record(&s, original.first, original.end) && has_other_record(im, to, &s));
        hf_store_rest(s.shard->store);
    }
    hf_buf_free(&s.piece);
    hf_buf_free(&s.scratch);
    freeReplyObject(present);
    return is_same;
}

bool import_is_same_topic(struct import *im, const struct import_source *s, struct hf_slice from, struct hf_slice to)
{
    redisReply *old = import_read(s->store, WORDS(W("HF.TOPIC"), W("DESCRIBE"), from));
    redisReply *now = import_call(im, WORDS(W("HF.TOPIC"), W("DESCRIBE"), to));
    bool is_same = now == NULL || /* the import ends */
                   hf_slice_eq(hf_tool_bytes(hf_tool_field(old, "id")), hf_tool_bytes(hf_tool_field(now, "id"))) ||
                   has_records(im, s, from, to);

    freeReplyObject(old);
    freeReplyObject(now);
    return is_same;
}

enum import_presence import_presence_of(const redisReply *description)
{
    const redisReply *settings = description ? hf_tool_field(description, "settings") : NULL;
    const redisReply *limit = settings ? hf_tool_field(settings, IMPORT_LIMIT_SETTING) : NULL;

    if (!limit)
        return hf_tool_is_error(description, "NOTOPIC") ? IMPORT_ABSENT : IMPORT_UNKNOWN;
    return hf_slice_is(hf_tool_bytes(limit), IMPORT_LIMIT_CLOSED) ? IMPORT_CLOSED : IMPORT_OPEN;
}
