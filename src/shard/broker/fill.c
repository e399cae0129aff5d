/* fill.c: completes the replies of fetches and searches by time, which the state returns as batches and references to
 * blocks (topic/topic.h). It works in steps of some partitions, so that the blocks in memory are bounded. A short reply
 * without blocks is completed on the loop; all other work runs on the thread that reads the blocks.
 *
 * The tier must not delay other records, or later requests of the connection. The first attempt therefore waits for it
 * only briefly, and not at all if it has stalled. If that yields nothing, a second attempt waits longer.
 *
 * A trim, retention or compaction may drop a segment after the state has returned its blocks. A hold keeps its file,
 * but nothing keeps it in the tier. So a missing block makes the whole read run again: the state then reports that the
 * offset is out of range, or returns other blocks. The block is an error only if the state still refers to it. */
#include "base/mem.h"
#include "base/util.h"
#include "batch/portable.h"
#include "broker/internal.h"
#include "records/remote.h"

#define STEP_BYTES    (32u << 20) /* of blocks; a step ends with the partition that reaches this */
#define COPIED_BYTES  (1u << 20)  /* the most that the loop copies */
#define DECODED_BYTES (32u << 10) /* the most that it decodes */

#define FIRST_WAIT_MS  300u
#define SECOND_WAIT_MS 3000u
#define POLL_WAIT_MS   100u /* the second wait of a consumer, which repeats its fetch at once */

struct job {
    struct hf_filling filling;
    const struct hf_filler *filler;
    struct hf_dispatch_req *req;
    struct hf_reader rest; /* of the state's reply, from the current step on */
    uint32_t n_left;       /* partitions in `rest` */
    uint32_t n_in_step;
    struct hf_buf blocks; /* struct hf_block, of the current step */
    struct hf_records_read read;
    struct hf_records_hold hold;
    struct hf_remote_wait wait;
    struct hf_task on_close;
    bool is_abandoned;
    uint64_t missing_segment; /* of the first block that is missing; 0 = none */
    bool is_second;           /* attempt */
    bool is_late, has_error;  /* some partition has stopped at such a block */
};

/* ---- any thread ---------------------------------------------------------------------------------- */

static bool next_piece(struct hf_filling *f)
{
    struct hf_piece piece;

    if (!hf_fetched_next(&f->pieces, &piece))
        return false;
    if (piece.batches.len == 0) {
        piece.batches = hf_slice(f->block, piece.block.length);
        f->block += piece.block.length;
        f->err = f->err != 0 ? f->err : *f->block_err;
        f->block_err++;
    }
    f->batches = piece.batches;
    return true;
}

bool hf_filling_next(struct hf_filling *f, struct hf_batch *batch)
{
    while (f->err == 0) {
        if (hf_batch_next(&f->batches, batch)) {
            if (hf_batch_last_offset(batch) >= f->fetched.from)
                return batch->base_offset < f->fetched.until;
        } else if (f->batches.len != 0) {
            f->err = HF_E_CORRUPT;
        } else if (!next_piece(f)) {
            break;
        }
    }
    return false;
}

static void work(struct hf_records_read *read)
{
    struct job *job = read->data;
    struct hf_filling *f = &job->filling;

    if (f->out.buf.len == 0) {
        if (job->filler->form->is_poll) /* its reply is the blocks, and no more than the state has returned */
            hf_buf_reserve_pooled(&f->out.buf, read->bytes.len + hf_reader_left(&job->rest));
        hf_reply_array(&f->out, job->n_in_step + job->n_left);
    }
    f->block = read->bytes.data;
    f->block_err = read->errors;
    for (uint32_t i = 0; i < job->n_in_step && !f->has_failed && hf_fetched_read(&job->rest, &f->fetched); i++) {
        f->pieces = hf_reader(f->fetched.pieces);
        f->batches = hf_slice(NULL, 0);
        f->err = 0;
        job->filler->form->add_partition(f);
        job->is_late |= f->err == HF_E_AGAIN;
        job->has_error |= f->err != 0 && f->err != HF_E_AGAIN;
        while (next_piece(f)) /* skips the blocks that it has not used */
            continue;
        f->position++;
    }
}

/* ---- the loop ------------------------------------------------------------------------------------ */

/* Selects the partitions of the next step and lists their blocks. */
static void plan_step(struct job *job)
{
    struct hf_reader in = job->rest;
    struct hf_fetched fetched;
    uint64_t bytes = 0;

    job->blocks.len = 0;
    for (job->n_in_step = 0; job->n_left > 0 && bytes < STEP_BYTES; job->n_in_step++, job->n_left--) {
        struct hf_reader pieces = hf_reader(hf_fetched_read(&in, &fetched) ? fetched.pieces : hf_slice(NULL, 0));
        struct hf_piece piece;

        while (hf_fetched_next(&pieces, &piece)) {
            if (piece.batches.len != 0)
                continue;
            hf_buf_put(&job->blocks, &piece.block, sizeof piece.block);
            bytes += piece.block.length;
        }
    }
}

static bool must_decompress(const struct job *job)
{
    struct hf_reader in = job->rest;
    struct hf_fetched fetched;
    struct hf_piece piece;
    struct hf_batch batch;

    while (hf_fetched_read(&in, &fetched))
        for (struct hf_reader pieces = hf_reader(fetched.pieces); hf_fetched_next(&pieces, &piece);)
            while (hf_batch_next(&piece.batches, &batch))
                if (job->filler->form->decodes ? hf_batch_codec(&batch) != HF_CODEC_NONE
                                               : !hf_batch_is_portable(&batch))
                    return true;
    return false;
}

static bool is_light(const struct job *job)
{
    size_t bytes = hf_reader_left(&job->rest);

    if (job->blocks.len != 0)
        return false;
    return bytes <= (job->filler->form->decodes ? DECODED_BYTES : COPIED_BYTES) && !must_decompress(job);
}

static struct hf_records *records_of(const struct job *job)
{
    return hf_state_records(job->filler->broker->parts.state);
}

static void free_job(struct job *job)
{
    hf_reply_free(&job->filling.out);
    hf_reply_free(&job->filling.failure);
    hf_buf_free(&job->filling.scratch);
    hf_buf_free(&job->blocks);
    hf_free(job);
}

/* Replaces the reply of the request, and frees the job. */
static void end(struct job *job)
{
    struct hf_broker *b = job->filler->broker;
    struct hf_filling *f = &job->filling;

    if (!f->has_failed) {
        hf_counter_add(b->metrics.fetched_bytes, f->bytes);
        hf_counter_add(b->metrics.fetched_records, f->records);
    }
    hf_reply_free(&job->req->reply);
    job->req->reply = f->out;
    f->out = (struct hf_reply){0};
    free_job(job);
}

static void set_stopping(struct hf_dispatch_req *req)
{
    req->cause = HF_CAUSE_STOPPING;
    req->outcome = hf_outcome_of(req->cause);
    hf_dispatch_format_error(req);
}

static void on_read(struct hf_records_read *read);

static void start_step(struct job *job)
{
    job->read = (struct hf_records_read){.data = job,
                                         .blocks = (const struct hf_block *)(const void *)job->blocks.data,
                                         .n = (uint32_t)(job->blocks.len / sizeof(struct hf_block)),
                                         .payer = hf_lane_payer(job->req->lane),
                                         .account = hf_hook_account(job->req),
                                         .work = work,
                                         .cb = on_read};
    hf_records_read_within(records_of(job), &job->read, job->wait);
}

/* Goes to the beginning of the state's reply, and plans the first step. */
static void begin_attempt(struct job *job)
{
    struct hf_filling *f = &job->filling;

    job->rest = hf_reader(hf_buf_slice(&job->req->reply.buf));
    (void)hf_fetched_begin(&job->rest, &job->n_left);
    hf_reply_free(&f->out);
    hf_reply_free(&f->failure);
    *f = (struct hf_filling){.args = &job->req->args, .scratch = f->scratch};
    plan_step(job);
}

/* Other partitions may receive records meanwhile, so only a consumer of one partition waits as long as it has asked. */
static struct hf_remote_wait second_wait(const struct job *job)
{
    int64_t ms = 0;

    if (!job->filler->form->is_poll)
        return (struct hf_remote_wait){.ms = SECOND_WAIT_MS};
    if (job->filling.position != 1 || !hf_parse_int64(job->req->args.at[2], &ms) || ms < POLL_WAIT_MS)
        ms = POLL_WAIT_MS;
    return (struct hf_remote_wait){.ms = ms < SECOND_WAIT_MS ? (uint32_t)ms : SECOND_WAIT_MS, .is_fixed = true};
}

static void on_read(struct hf_records_read *read)
{
    struct job *job = read->data;
    struct hf_dispatch_req *req = job->req;
    struct hf_broker *b = job->filler->broker;

    hf_buf_free(&read->bytes);
    if (job->is_abandoned) {
        job->filling.has_failed = true;
        hf_reply_free(&job->filling.out);
        hf_reply_array(&job->filling.out, 0);
        job->is_late = false;
    }
    for (uint32_t i = 0; i < read->n && job->missing_segment == 0; i++)
        if (read->errors[i] == HF_E_NOENT || read->errors[i] == HF_E_CORRUPT) /* a deletion first shortens the file */
            job->missing_segment = read->blocks[i].segment;
    if (job->n_left > 0 && !job->filling.has_failed && !b->is_stopped) {
        plan_step(job);
        start_step(job);
        return;
    }
    if (job->is_late && !job->has_error && job->filling.bytes == 0 && !job->is_second && !b->is_stopped) {
        job->is_second = true;
        job->wait = second_wait(job);
        begin_attempt(job);
        start_step(job);
        return;
    }
    hf_records_release(records_of(job), &job->hold);
    hf_hook_on_close(req, NULL);
    if (job->missing_segment != 0 && !b->is_stopped && !job->is_abandoned &&
        hf_hook_repeat(req, job->missing_segment)) {
        free_job(job);
        return;
    }
    end(job);
    if (b->is_stopped)
        set_stopping(req);
    hf_hook_finish(req);
}

/* The blocks count for nobody now, so they must not wait for their turn. */
static void abandon(struct hf_task *task)
{
    struct job *job = task->data;

    job->is_abandoned = true;
    hf_records_cancel(records_of(job), &job->read);
}

static bool on_reply(struct hf_command_hook *hook, struct hf_dispatch_req *req)
{
    const struct hf_filler *filler = hook->data;
    struct hf_reader in = hf_reader(hf_buf_slice(&req->reply.buf));
    struct job *job;
    uint32_t n;

    if (!hf_fetched_begin(&in, &n))
        return false;
    if (filler->broker->is_stopped) {
        set_stopping(req);
        return false;
    }
    job = hf_calloc(1, sizeof *job);
    *job = (struct job){.filler = filler, .req = req, .wait.ms = FIRST_WAIT_MS};
    job->read.data = job;
    begin_attempt(job);
    if (is_light(job)) {
        work(&job->read);
        end(job);
        return false;
    }
    hf_records_hold(records_of(job), &job->hold);
    job->on_close = (struct hf_task){.data = job, .cb = abandon};
    hf_hook_on_close(req, &job->on_close);
    start_step(job);
    return true;
}

void hf_fillers_open(struct hf_broker *b)
{
    for (uint32_t i = 0; i < HF_FILLERS; i++) {
        struct hf_filler *filler = &b->fillers[i];
        struct hf_slice name = hf_slice_str(hf_reply_forms[i].command);
        const struct hf_command *command = name.ptr[0] == '_' ? hf_command_internal(name) : hf_command_find_full(name);

        filler->broker = b;
        filler->form = &hf_reply_forms[i];
        filler->hook =
            (struct hf_command_hook){.data = filler, .command = command, .may_keep = true, .on_reply = on_reply};
        hf_dispatcher_add_hook(b->parts.dispatcher, &filler->hook);
    }
}
