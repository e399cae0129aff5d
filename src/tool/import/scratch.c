/* scratch.c: a temporary state in this process, which executes write commands as a cluster with one shard does. See
 * internal.h. */
#include "import/internal.h"

#include "base/mem.h"
#include "command/ops.h"
#include "import/aof_format.h"
#include "replay/applier.h"

struct import_scratch {
    struct applier applier;
    struct hf_plan plan;
    struct hf_entry_writer writer;
    struct hf_apply_result result;
    uint64_t index;
    char why[HF_WHY_BYTES];
};

static bool apply(struct import_scratch *s, uint16_t op, struct hf_buf *payload)
{
    struct hf_apply_notes notes = {.result = &s->result};
    struct hf_log_entry *e;
    int rc;

    hf_entry_begin(&s->writer);
    hf_entry_set_offset(&s->writer, 0);
    (void)hf_entry_move(&s->writer, op, payload);
    e = hf_entry_finish(&s->writer, 0, import_now_ms(), 0);
    e->term = 1;
    e->index = ++s->index;
    rc = applier_apply(&s->applier, e, 1, &notes);
    hf_log_entry_unref(e);
    return rc == 0;
}

struct import_scratch *import_scratch_open(const char *database, struct hf_fs *fs, uint64_t memory_mb)
{
    struct import_scratch *s = hf_calloc(1, sizeof *s);
    uint64_t memory_max = (memory_mb != 0 ? memory_mb : HF_REPLAY_MEMORY_MB) << 20;
    struct hf_buf level = {0};
    bool is_ok;

    hf_buf_put_u32(&level, HF_LEVEL_MAX);
    is_ok = applier_open(&s->applier, database, fs, NULL, memory_max, s->why) == 0 && apply(s, HF_OP_LEVEL, &level);
    hf_buf_free(&level);
    if (is_ok)
        return s;
    hf_tool_error("%s", s->why);
    (void)import_scratch_close(s, false);
    return NULL;
}

redisReply *import_scratch_execute(void *data, struct hf_slice request)
{
    struct import_scratch *s = data;
    struct hf_reply error = {0};
    const struct hf_command *command;
    struct aof_reader in;
    struct hf_slice flat;
    redisReply *reply;

    aof_open(&in, request, 0);
    command = aof_next(&in) == AOF_COMMAND ? hf_command_resolve(&in.parser.args, &error) : NULL;
    HF_ASSERT(command && command->plan);
    if (hf_command_plan(command, &s->plan, &in.parser.args) != 0) {
        flat = hf_buf_slice(&s->plan.refusal.buf);
    } else if (apply(s, s->plan.op, &s->plan.payload)) {
        flat = hf_apply_result_at(&s->result, 0);
    } else {
        hf_reply_errorf(&error, "%s", s->why);
        flat = hf_buf_slice(&error.buf);
    }
    reply = import_decode(flat);
    aof_close(&in);
    hf_reply_free(&error);
    return reply;
}

bool import_scratch_close(struct import_scratch *s, bool commits)
{
    bool is_committed = commits && (applier_commit(&s->applier) == 0 || hf_tool_fail(false, "%s", s->why));

    applier_close(&s->applier);
    hf_plan_free(&s->plan);
    hf_entry_writer_free(&s->writer);
    hf_apply_result_free(&s->result);
    hf_free(s);
    return is_committed;
}
