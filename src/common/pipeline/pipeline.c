/* pipeline.c: see pipeline.h.
 *
 *   request   u8 version, u8 flags, stream, a slice and a u32 with HF_PIPELINE_RESUMES, steps until the end
 *   step      u8 kind, u8 omits_rows, and three slices: condition, text, arguments
 *   results   u8 version, stream, results until the end
 *   result    u8 status, and then nothing (skipped), code, u32 extended code and message (failed), or the fields below
 *             followed by columns, parameters and values */
#include "pipeline/pipeline.h"

/* Offsets in a successful result. */
enum { AT_FLAGS = 1, AT_COLUMNS = 2, AT_PARAMETERS = 6, AT_ROWS = 10, AT_CHANGES = 18, AT_ROWID = 26, AT_LENGTH = 34 };
#define RESULT_HEAD_BYTES 38

void hf_sql_value_put(struct hf_buf *out, const struct hf_sql_value *value)
{
    uint64_t bits;

    hf_buf_put_u8(out, (uint8_t)value->type);
    switch (value->type) {
    case HF_SQL_NULL:
        break;
    case HF_SQL_INTEGER:
        hf_buf_put_u64(out, (uint64_t)value->integer);
        break;
    case HF_SQL_FLOAT:
        memcpy(&bits, &value->real, sizeof bits);
        hf_buf_put_u64(out, bits);
        break;
    case HF_SQL_TEXT:
    case HF_SQL_BLOB:
        hf_buf_put_slice(out, value->bytes);
        break;
    }
}

static size_t skip(struct hf_reader *r, const char *bytes, size_t max)
{
    size_t n = 0;

    for (; n < max && r->p != r->end && *r->p != 0 && strchr(bytes, *r->p) != NULL; n++)
        r->p++;
    return n;
}

bool hf_sql_looks_like_number(struct hf_slice word)
{
    static const char digits[] = "0123456789", spaces[] = " \t\n\v\f\r";
    struct hf_reader r = hf_reader(word);
    size_t n_digits;

    skip(&r, spaces, SIZE_MAX);
    skip(&r, "+-", 1);
    n_digits = skip(&r, digits, SIZE_MAX);
    n_digits += skip(&r, ".", 1) != 0 ? skip(&r, digits, SIZE_MAX) : 0;
    if (n_digits != 0 && skip(&r, "eE", 1) != 0) {
        skip(&r, "+-", 1);
        n_digits = skip(&r, digits, SIZE_MAX);
    }
    skip(&r, spaces, SIZE_MAX);
    return n_digits != 0 && r.p == r.end;
}

/* Reads a byte that must not exceed `max`. */
static uint8_t read_up_to(struct hf_reader *r, uint8_t max)
{
    uint8_t byte = hf_read_u8(r);

    if (byte <= max)
        return byte;
    r->failed = true;
    return 0;
}

struct hf_sql_value hf_sql_value_read(struct hf_reader *r)
{
    struct hf_sql_value value = {.type = (enum hf_sql_type)read_up_to(r, HF_SQL_BLOB), .bytes = hf_slice("", 0)};
    uint64_t bits;

    switch (value.type) {
    case HF_SQL_NULL:
        break;
    case HF_SQL_INTEGER:
        value.integer = (int64_t)hf_read_u64(r);
        break;
    case HF_SQL_FLOAT:
        bits = hf_read_u64(r);
        memcpy(&value.real, &bits, sizeof bits);
        break;
    case HF_SQL_TEXT:
    case HF_SQL_BLOB:
        value.bytes = hf_read_slice(r);
        break;
    }
    return value;
}

/* Is added to the byte of the pragmas, whose other values are smaller. */
#define LEGACY_ALTER 6u

static void store_stream(uint8_t *p, const struct hf_sql_stream *stream)
{
    p[0] = (uint8_t)stream->transaction;
    p[1] = (uint8_t)(((unsigned)stream->recursion << 1 | (stream->foreign_keys_off ? 1 : 0)) +
                     (stream->has_legacy_alter ? LEGACY_ALTER : 0));
    hf_store_u64(p + 2, stream->node);
    hf_store_u64(p + 10, stream->id);
    hf_store_u64(p + 18, stream->turn);
    hf_store_u64(p + 26, (uint64_t)stream->last_rowid);
    hf_store_u64(p + 34, (uint64_t)stream->changes);
    hf_store_u64(p + 42, (uint64_t)stream->total_changes);
}

void hf_sql_stream_put(struct hf_buf *out, const struct hf_sql_stream *stream)
{
    store_stream(hf_buf_reserve(out, HF_SQL_STREAM_BYTES), stream != NULL ? stream : &(struct hf_sql_stream){0});
    out->len += HF_SQL_STREAM_BYTES;
}

struct hf_sql_stream hf_sql_stream_read(struct hf_reader *r)
{
    struct hf_sql_stream stream;
    uint8_t pragmas;

    stream.transaction = (enum hf_sql_transaction)read_up_to(r, HF_SQL_ABORTED);
    pragmas = read_up_to(r, 2 * LEGACY_ALTER - 1);
    stream.foreign_keys_off = pragmas & 1;
    stream.recursion = (enum hf_sql_recursion)(pragmas % LEGACY_ALTER >> 1);
    stream.has_legacy_alter = pragmas >= LEGACY_ALTER;
    stream.node = hf_read_u64(r);
    stream.id = hf_read_u64(r);
    stream.turn = hf_read_u64(r);
    stream.last_rowid = (int64_t)hf_read_u64(r);
    stream.changes = (int64_t)hf_read_u64(r);
    stream.total_changes = (int64_t)hf_read_u64(r);
    return stream;
}

/* ---- requests ---------------------------------------------------------------------------------------- */

void hf_sql_arg_put(struct hf_buf *args, struct hf_slice name, const struct hf_sql_value *value)
{
    hf_buf_put_slice(args, name);
    hf_sql_value_put(args, value);
}

bool hf_sql_arg_next(struct hf_reader *args, struct hf_slice *name, struct hf_sql_value *value)
{
    if (hf_reader_left(args) == 0)
        return false;
    *name = hf_read_slice(args);
    *value = hf_sql_value_read(args);
    return !args->failed;
}

void hf_condition_put(struct hf_buf *condition, enum hf_condition op, uint32_t number)
{
    hf_buf_put_u8(condition, (uint8_t)op);
    hf_buf_put_u32(condition, number);
}

/* Validates `operands` conditions of the step with the index `step`. */
static bool are_valid_conditions(struct hf_reader *r, uint32_t operands, uint32_t step, unsigned depth)
{
    for (uint32_t i = 0; i < operands; i++) {
        enum hf_condition op = (enum hf_condition)read_up_to(r, HF_IF_AUTOCOMMIT);
        uint32_t number = hf_read_u32(r);

        if (r->failed || depth == HF_CONDITION_DEPTH_MAX)
            return false;
        if ((op == HF_IF_OK || op == HF_IF_ERROR) && number >= step)
            return false;
        if ((op == HF_IF_NOT || op == HF_IF_AND || op == HF_IF_OR) &&
            !are_valid_conditions(r, op == HF_IF_NOT ? 1 : number, step, depth + 1))
            return false;
    }
    return true;
}

static bool evaluate(struct hf_reader *r, const uint8_t *statuses, bool is_autocommit)
{
    enum hf_condition op = (enum hf_condition)hf_read_u8(r);
    uint32_t number = hf_read_u32(r), holding = 0;

    if (op == HF_IF_OK || op == HF_IF_ERROR)
        return statuses[number] == (op == HF_IF_OK ? HF_STEP_OK : HF_STEP_FAILED);
    if (op == HF_IF_NOT)
        return !evaluate(r, statuses, is_autocommit);
    if (op == HF_IF_AUTOCOMMIT)
        return is_autocommit;
    for (uint32_t i = 0; i < number; i++)
        holding += evaluate(r, statuses, is_autocommit);
    return op == HF_IF_AND ? holding == number : holding > 0;
}

bool hf_condition_holds(struct hf_slice condition, const uint8_t *statuses, bool is_autocommit)
{
    struct hf_reader r = hf_reader(condition);

    return condition.len == 0 || evaluate(&r, statuses, is_autocommit);
}

void hf_pipeline_begin(struct hf_buf *out, unsigned flags, const struct hf_sql_stream *stream)
{
    hf_buf_put_u8(out, HF_PIPELINE_VERSION);
    hf_buf_put_u8(out, (uint8_t)flags);
    hf_sql_stream_put(out, stream);
}

void hf_pipeline_set_flags(uint8_t *pipeline, unsigned flags)
{
    pipeline[1] = (uint8_t)flags;
}

void hf_pipeline_put_resumed(struct hf_buf *out, const struct hf_pipeline *pipeline, struct hf_slice reads,
                             uint32_t file)
{
    hf_pipeline_begin(out, pipeline->flags | HF_PIPELINE_RESUMES, &pipeline->stream);
    hf_buf_put_slice(out, reads);
    hf_buf_put_u32(out, file);
    hf_buf_put(out, pipeline->steps.p, hf_reader_left(&pipeline->steps));
}

void hf_step_put(struct hf_buf *out, const struct hf_step *step)
{
    hf_buf_put_u8(out, (uint8_t)step->kind);
    hf_buf_put_u8(out, step->omits_rows);
    hf_buf_put_slice(out, step->condition);
    hf_buf_put_slice(out, step->sql);
    hf_buf_put_slice(out, step->args);
}

bool hf_step_next(struct hf_reader *steps, struct hf_step *step)
{
    if (hf_reader_left(steps) == 0)
        return false;
    step->kind = (enum hf_step_kind)read_up_to(steps, HF_STEP_AUTOCOMMIT);
    step->omits_rows = read_up_to(steps, 1);
    step->condition = hf_read_slice(steps);
    step->sql = hf_read_slice(steps);
    step->args = hf_read_slice(steps);
    return !steps->failed;
}

const char *hf_step_fault(const struct hf_step *step, uint32_t index)
{
    struct hf_reader condition = hf_reader(step->condition), args = hf_reader(step->args);
    struct hf_sql_value value;
    struct hf_slice name;

    if (step->condition.len > 0 && !(are_valid_conditions(&condition, 1, index, 0) && hf_reader_done(&condition)))
        return "a condition is malformed, is nested too deeply, or does not refer to an earlier step";
    if (step->kind != HF_STEP_EXECUTE && step->args.len > 0)
        return "only a single statement can have arguments";
    while (hf_sql_arg_next(&args, &name, &value))
        continue;
    return args.failed ? "an argument is malformed" : NULL;
}

const char *hf_pipeline_parse(struct hf_slice bytes, struct hf_pipeline *pipeline)
{
    struct hf_reader r = hf_reader(bytes);
    struct hf_step step;

    if (hf_read_u8(&r) != HF_PIPELINE_VERSION)
        return "the version of the pipeline is not supported";
    pipeline->flags = read_up_to(&r, 2 * HF_PIPELINE_UNTYPED - 1);
    pipeline->stream = hf_sql_stream_read(&r);
    pipeline->reads = pipeline->flags & HF_PIPELINE_RESUMES ? hf_read_slice(&r) : hf_slice(NULL, 0);
    pipeline->file = pipeline->flags & HF_PIPELINE_RESUMES ? hf_read_u32(&r) : 0;
    pipeline->steps = r;
    for (pipeline->count = 0; hf_step_next(&r, &step); pipeline->count++) {
        const char *fault = hf_step_fault(&step, pipeline->count);

        if (fault != NULL)
            return fault;
        if (pipeline->count == HF_PIPELINE_STEPS_MAX)
            return "the pipeline has more than 1000000 steps";
    }
    return r.failed ? "the pipeline is malformed" : NULL;
}

/* ---- results ----------------------------------------------------------------------------------------- */

void hf_results_begin(struct hf_buf *out)
{
    hf_buf_put_u8(out, HF_PIPELINE_VERSION);
    hf_sql_stream_put(out, NULL);
}

void hf_results_set_stream(uint8_t *results, const struct hf_sql_stream *stream)
{
    store_stream(results + 1, stream);
}

bool hf_results_stream(struct hf_slice results, struct hf_sql_stream *stream)
{
    struct hf_reader r = hf_reader(results);
    uint8_t version = hf_read_u8(&r);

    *stream = hf_sql_stream_read(&r);
    return version == HF_PIPELINE_VERSION && !r.failed;
}

size_t hf_result_begin(struct hf_buf *out)
{
    size_t start = out->len;

    memset(hf_buf_reserve(out, RESULT_HEAD_BYTES), 0, RESULT_HEAD_BYTES);
    out->data[start] = HF_STEP_OK;
    out->len += RESULT_HEAD_BYTES;
    return start;
}

static void increment(uint8_t *count)
{
    hf_store_u32(count, hf_load_u32(count) + 1);
}

void hf_result_column(struct hf_buf *out, size_t start, struct hf_slice name, struct hf_slice declared_type)
{
    hf_buf_put_slice(out, name);
    hf_buf_put_slice(out, declared_type);
    increment(out->data + start + AT_COLUMNS);
}

void hf_result_parameter(struct hf_buf *out, size_t start, struct hf_slice name)
{
    hf_buf_put_slice(out, name);
    increment(out->data + start + AT_PARAMETERS);
}

void hf_result_end(struct hf_buf *out, size_t start, uint64_t row_count, int64_t changes, int64_t last_rowid,
                   unsigned flags)
{
    uint8_t *head = out->data + start;

    head[AT_FLAGS] = (uint8_t)flags;
    hf_store_u64(head + AT_ROWS, row_count);
    hf_store_u64(head + AT_CHANGES, (uint64_t)changes);
    hf_store_u64(head + AT_ROWID, (uint64_t)last_rowid);
    hf_store_u32(head + AT_LENGTH, (uint32_t)(out->len - start - RESULT_HEAD_BYTES));
}

void hf_result_fail(struct hf_buf *out, struct hf_slice code, uint32_t extended_code, struct hf_slice message)
{
    hf_buf_put_u8(out, HF_STEP_FAILED);
    hf_buf_put_slice(out, code);
    hf_buf_put_u32(out, extended_code);
    hf_buf_put_slice(out, message);
}

void hf_result_skip(struct hf_buf *out)
{
    hf_buf_put_u8(out, HF_STEP_SKIPPED);
}

/* Consumes `count` slices and returns a reader of them. */
static struct hf_reader split_slices(struct hf_reader *r, uint64_t count)
{
    struct hf_reader part = *r;

    for (uint64_t i = 0; i < count && !r->failed; i++)
        (void)hf_read_slice(r);
    part.end = r->p;
    return part;
}

bool hf_result_next(struct hf_reader *steps, struct hf_step_result *result)
{
    if (hf_reader_left(steps) == 0)
        return false;
    *result = (struct hf_step_result){.status = (enum hf_step_status)read_up_to(steps, HF_STEP_SKIPPED)};
    if (result->status == HF_STEP_FAILED) {
        result->code = hf_read_slice(steps);
        result->extended_code = hf_read_u32(steps);
        result->message = hf_read_slice(steps);
    } else if (result->status == HF_STEP_OK) {
        result->flags = hf_read_u8(steps);
        result->column_count = hf_read_u32(steps);
        result->parameter_count = hf_read_u32(steps);
        result->row_count = hf_read_u64(steps);
        result->changes = (int64_t)hf_read_u64(steps);
        result->last_rowid = (int64_t)hf_read_u64(steps);
        result->rows = hf_reader(hf_read_slice(steps));
        result->columns = split_slices(&result->rows, 2 * (uint64_t)result->column_count);
        result->parameters = split_slices(&result->rows, result->parameter_count);
        steps->failed |= result->rows.failed;
    }
    return !steps->failed;
}

static bool has_valid_rows(struct hf_step_result *result)
{
    uint64_t values = 0;

    for (; hf_reader_left(&result->rows) > 0 && !result->rows.failed; values++)
        (void)hf_sql_value_read(&result->rows);
    return !result->rows.failed && result->row_count <= values && values == result->row_count * result->column_count;
}

const char *hf_results_parse(struct hf_slice bytes, struct hf_results *results)
{
    struct hf_reader r = hf_reader(bytes);
    struct hf_step_result result;

    if (hf_read_u8(&r) != HF_PIPELINE_VERSION)
        return "the version of the results is not supported";
    results->stream = hf_sql_stream_read(&r);
    results->steps = r;
    for (results->count = 0; hf_result_next(&r, &result); results->count++)
        r.failed |= !has_valid_rows(&result);
    return r.failed ? "the results are malformed" : NULL;
}
