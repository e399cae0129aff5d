/* shard.c: applies what the receiver of one shard has spooled. See shard.h. */
#include "follow/shard.h"

#include "command/command.h"
#include "resp/resp.h"

#include <inttypes.h>

#define WAIT_MS          200
#define INPUT_KEEP_BYTES (4u << 20) /* a larger buffer is freed when it is empty */

struct run {
    struct follow_shard *shard;
    struct hf_resp_parser parser;
    struct hf_buf input;
    uint64_t offset;            /* of the last byte before `input` */
    uint64_t ack_offset;        /* the primary waits for the acknowledgment of this offset; 0 = it does not */
    char id[FOLLOW_ID_MAX + 1]; /* that the applier stores */
    bool has_begun;             /* the keys have been deleted, and none was loaded since */
    bool may_replace;
};

/* ---- resharding ------------------------------------------------------------------------------------------ */

/* The streams of two shards have no common order, so the DEL of a key's former shard could follow its RESTORE. */
bool follow_shard_owns(const struct follow_shard *shard, struct hf_slice key)
{
    struct hf_buf name = {0};

    if (!shard->is_of_cluster || hf_upstream_has_key(&shard->source, key))
        return true;
    hf_tool_print_quoted(&name, (const char *)key.ptr, key.len);
    hf_tool_error("the shard %s has received the key %.*s of slot %" PRIu32 "; " FOLLOW_RESHARDING_ADVICE,
                  shard->source.name, (int)name.len, (const char *)name.data, hf_hash_slot(key));
    hf_buf_free(&name);
    return false;
}

/* All keys of a command are in one slot. */
static bool stays_in_shard(const struct follow_shard *shard, const struct hf_args *args)
{
    struct hf_reply ignored = {.discard = true};
    const struct hf_command *command;
    uint32_t at = 0;

    if (args->n > 1 && hf_slice_is(args->at[0], "RESTORE-ASKING"))
        return follow_shard_owns(shard, args->at[1]);
    if (hf_slice_is(args->at[0], "CLUSTER") || hf_slice_is(args->at[0], "TRIMSLOTS"))
        return hf_tool_fail(false, "the shard %s migrates slots; " FOLLOW_RESHARDING_ADVICE, shard->source.name);
    command = hf_command_resolve(args, &ignored);
    return !command || !hf_command_next_key(command, args, &at) || follow_shard_owns(shard, args->at[at]);
}

/* ---- snapshots ------------------------------------------------------------------------------------------- */

static bool begin(struct run *r)
{
    r->shard->is_streaming = false;
    r->has_begun =
        r->has_begun || follow_begin(r->shard->applier, r->may_replace ? FOLLOW_KEYS_DELETE : FOLLOW_KEYS_REFUSE);
    r->may_replace = false;
    return r->has_begun;
}

static bool locate(struct run *r, const char *id)
{
    snprintf(r->id, sizeof r->id, "%s", id);
    return follow_locate(r->shard->applier, id, r->offset);
}

/* A primary that is itself a replica forwards its own primary's stream, which does not begin with a SELECT. */
static bool select_database(struct run *r, const struct follow_image *image)
{
    char text[24];
    int64_t database;

    if (!hf_rdb_file_find_number(image->bytes, "repl-stream-db", &database) || database <= 0)
        return true;
    snprintf(text, sizeof text, "%" PRId64, database);
    return follow_apply(r->shard->applier, (struct hf_slice[]){hf_slice_str("SELECT"), hf_slice_str(text)}, 2,
                        r->offset) &&
           follow_drain(r->shard->applier);
}

/* After a restart of a source without persistence, the cluster may have the only copy of the data. */
static bool may_load(const struct run *r, const struct follow_snapshot *snapshot, const struct follow_image *image)
{
    if (!image->is_empty || !r->shard->is_streaming || strcmp(snapshot->id, r->id) == 0 || r->may_replace)
        return true;
    return hf_tool_fail(
        false,
        "%s is empty and has a new replication id, as after a restart without persistence. The cluster "
        "still has its keys: keep them with `holdfast import --abandon`, or delete them with --follow --replace",
        r->shard->source.server);
}

static bool load(struct run *r)
{
    struct follow_shard *shard = r->shard;
    struct follow_snapshot snapshot = follow_receiver_take_snapshot(shard->receiver);
    enum follow_loaded result = FOLLOW_NOT_LOADED;
    uint64_t began_ms = hf_tool_now_ms();
    struct follow_image image;

    if (follow_image_open(shard, &snapshot.file, &image) && may_load(r, &snapshot, &image) && begin(r))
        result = follow_image_load(shard, &image);
    hf_resp_parser_free(&r->parser);
    r->input.len = r->ack_offset = 0;
    r->offset = snapshot.offset;
    r->has_begun = false;
    if (result == FOLLOW_LOADED && !(locate(r, snapshot.id) && select_database(r, &image)))
        result = FOLLOW_NOT_LOADED;
    if (result == FOLLOW_LOADED) {
        if (!shard->options->is_quiet)
            hf_tool_error("loaded %" PRIu64 " keys of %s in %.1f s", (uint64_t)shard->n_keys,
                          shard->is_of_cluster ? shard->source.name : shard->source.server,
                          (double)(hf_tool_now_ms() - began_ms) / 1000);
        shard->offset = r->offset;
        shard->is_streaming = true;
    }
    follow_image_close(&image);
    follow_spool_close(&snapshot.file);
    return result != FOLLOW_NOT_LOADED;
}

/* ---- the stream ------------------------------------------------------------------------------------------ */

/* After a failover of the source, no command of the new primary may be stored under the previous id, because the
 * previous primary may have other commands at the same offsets. An open transaction precedes the failover. */
static bool adopt_id(struct run *r, const char *id)
{
    return strcmp(id, r->id) == 0 || follow_is_in_transaction(r->shard->applier) || locate(r, id);
}

static bool apply_command(struct run *r, const struct hf_args *args)
{
    if (args->n == 3 && hf_slice_is(args->at[0], "REPLCONF") && r->ack_offset == 0) /* GETACK, for WAIT */
        r->ack_offset = r->offset;
    return (!r->shard->is_of_cluster || stays_in_shard(r->shard, args)) &&
           follow_apply(r->shard->applier, args->at, args->n, r->offset);
}

static bool apply_input(struct run *r, const char *id)
{
    enum hf_resp_status status = HF_RESP_MORE;
    bool is_ok = adopt_id(r, id);
    size_t at = 0, used;

    while (is_ok && at < r->input.len &&
           (status = hf_resp_parse(&r->parser, hf_slice(r->input.data + at, r->input.len - at), &used)) ==
               HF_RESP_COMMAND) {
        at += used;
        r->offset += used;
        is_ok = r->parser.args.n == 0 || (apply_command(r, &r->parser.args) && adopt_id(r, id));
    }
    if (status == HF_RESP_ERROR)
        hf_tool_error("cannot read the command of %s after offset %" PRIu64 ": %s", r->shard->source.server, r->offset,
                      r->parser.error);
    if (at != 0)
        hf_buf_consume(&r->input, at);
    if (at > INPUT_KEEP_BYTES && r->input.len == 0)
        hf_buf_free(&r->input);
    return is_ok && status != HF_RESP_ERROR;
}

static void publish_position(struct run *r)
{
    uint64_t offset = follow_position(r->shard->applier)->offset;
    bool is_awaited = r->ack_offset != 0 && offset >= r->ack_offset;

    r->shard->offset = offset;
    r->shard->n_commands = follow_count(r->shard->applier);
    follow_receiver_acknowledge(r->shard->receiver, offset, is_awaited);
    if (is_awaited)
        r->ack_offset = 0;
}

/* ---- the thread ------------------------------------------------------------------------------------------ */

static bool step(struct run *r)
{
    struct follow_shard *shard = r->shard;
    bool has_input = shard->is_streaming && follow_receiver_read(shard->receiver, &r->input);
    struct follow_reception reception = follow_receiver_status(shard->receiver); /* at least as new as the input */

    if (reception.link == FOLLOW_LINK_FAILED)
        return false;
    if (reception.has_snapshot)
        return load(r);
    /* A cluster with keys is refused before the snapshot is transferred, but only after the source has agreed. */
    if (reception.link == FOLLOW_LINK_SNAPSHOT && follow_position(shard->applier)->phase == FOLLOW_NONE && !begin(r))
        return false;
    if (reception.link == FOLLOW_LINK_STREAM) /* --replace applies only to the first synchronization */
        r->may_replace = false;
    if (shard->is_streaming && !apply_input(r, reception.id))
        return false;
    if ((shard->is_streaming || r->has_begun) && !follow_poll(shard->applier, reception.offset))
        return false;
    if (shard->is_streaming)
        publish_position(r);
    if (!has_input)
        follow_receiver_wait(shard->receiver, follow_fd(shard->applier), WAIT_MS);
    return true;
}

void *follow_shard_run(void *arg)
{
    static const struct hf_resp_limits limits = {.bulk_bytes_max = HF_RESP_BULK_BYTES_LIMIT,
                                                 .query_bytes_max = UINT64_MAX,
                                                 .args_max = INT32_MAX,
                                                 .inline_bytes_max = HF_RESP_INLINE_BYTES_DEFAULT};
    struct follow_shard *shard = arg;
    struct run r = {.shard = shard, .offset = shard->offset, .may_replace = shard->options->replaces};
    bool is_ok = true;

    memcpy(r.id, follow_position(shard->applier)->id, sizeof r.id);
    hf_resp_parser_init(&r.parser, &limits);
    while (is_ok && !*shard->is_stopping)
        is_ok = step(&r);
    if (shard->is_streaming && follow_drain(shard->applier))
        publish_position(&r);
    if (follow_is_failed(shard->applier) || follow_is_ended(shard->applier))
        shard->exit = follow_exit(shard->applier);
    else
        shard->exit = is_ok ? HF_TOOL_OK : HF_TOOL_FAILED;
    hf_resp_parser_free(&r.parser);
    hf_buf_free(&r.input);
    shard->has_ended = true;
    return NULL;
}
