/* aof_format.c: parses append-only files and their manifests. See aof_format.h. */
#include "import/aof_format.h"

#include "base/text.h"
#include "base/util.h"
#include "base/words.h"

#include <stdio.h>

/* ---- commands -------------------------------------------------------------------------------------------- */

void aof_open(struct aof_reader *r, struct hf_slice bytes, size_t at)
{
    static const struct hf_resp_limits limits = {.bulk_bytes_max = HF_RESP_BULK_BYTES_LIMIT,
                                                 .query_bytes_max = INT64_MAX,
                                                 .args_max = INT32_MAX,
                                                 .inline_bytes_max = HF_RESP_INLINE_BYTES_DEFAULT};

    *r = (struct aof_reader){.bytes = bytes, .at = at, .complete = at};
    hf_resp_parser_init(&r->parser, &limits);
}

void aof_close(struct aof_reader *r)
{
    hf_resp_parser_free(&r->parser);
}

/* The parser skips the line end after a word unseen, as a server does. The file has no checksum, so check it here. */
static bool has_line_ends(const struct hf_args *args)
{
    for (uint32_t i = 0; i < args->n; i++)
        if (memcmp(args->at[i].ptr + args->at[i].len, "\r\n", 2) != 0)
            return false;
    return true;
}

/* The parser would wait for a CR. */
static bool has_bare_lf(struct hf_slice command)
{
    const uint8_t *end = memchr(command.ptr, '\n', command.len);

    return end && end[-1] != '\r';
}

enum aof_found aof_next(struct aof_reader *r)
{
    const struct hf_args *args = &r->parser.args;
    enum hf_resp_status status;
    size_t n = 0;

    while (r->at < r->bytes.len && r->bytes.ptr[r->at] == '#') {
        const uint8_t *end = memchr(r->bytes.ptr + r->at, '\n', r->bytes.len - r->at);

        if (!end)
            return AOF_TRUNCATED;
        r->at = (size_t)(end + 1 - r->bytes.ptr);
    }
    if (r->at == r->bytes.len)
        return r->is_in_transaction ? AOF_TRUNCATED : AOF_END;
    if (r->bytes.ptr[r->at] != '*')
        return AOF_DAMAGED;
    if (has_bare_lf(hf_slice(r->bytes.ptr + r->at, r->bytes.len - r->at)))
        return AOF_CONVERTED;
    status = hf_resp_parse(&r->parser, hf_slice(r->bytes.ptr + r->at, r->bytes.len - r->at), &n);
    if (status == HF_RESP_MORE)
        return AOF_TRUNCATED;
    if (status != HF_RESP_COMMAND || args->n == 0 || !has_line_ends(args))
        return AOF_DAMAGED;
    if (hf_slice_is(args->at[0], r->is_in_transaction ? "MULTI" : "EXEC"))
        return AOF_DAMAGED;
    if (hf_slice_is(args->at[0], r->is_in_transaction ? "EXEC" : "MULTI"))
        r->is_in_transaction = !r->is_in_transaction;
    r->at += n;
    if (!r->is_in_transaction)
        r->complete = r->at;
    return AOF_COMMAND;
}

/* ---- the manifest ---------------------------------------------------------------------------------------- */

struct manifest {
    struct hf_buf base, increments;
    int64_t last_sequence; /* of an incremental file */
    struct hf_buf name, key, value;
};

static bool is_file_name(struct hf_slice name)
{
    for (size_t i = 0; i < name.len; i++)
        if (name.ptr[i] == '/' || name.ptr[i] < ' ' || name.ptr[i] == 0x7f)
            return false;
    return name.len != 0;
}

/* A line has pairs of words, such as "file NAME seq 2 type i". Returns NULL or the error. */
static const char *read_line(struct manifest *m, struct hf_slice line)
{
    int64_t sequence = 0;
    enum hf_word found;
    uint8_t type = 0;

    m->name.len = m->key.len = m->value.len = 0;
    for (; (found = hf_words_next(&line, &m->key)) == HF_WORD_FOUND; m->key.len = m->value.len = 0) {
        struct hf_slice key = hf_buf_slice(&m->key);

        if (hf_words_next(&line, hf_slice_is(key, "file") ? &m->name : &m->value) != HF_WORD_FOUND)
            break;
        if (hf_slice_is(key, "seq") && !hf_parse_int64(hf_buf_slice(&m->value), &sequence))
            break;
        if (hf_slice_is(key, "type") && m->value.len == 1)
            type = m->value.data[0] | 0x20;
    }
    if (found != HF_WORD_NONE || sequence <= 0 || (type != 'b' && type != 'i' && type != 'h'))
        return "expected \"file NAME seq NUMBER type b|i|h\"";
    if (!is_file_name(hf_buf_slice(&m->name)))
        return "expected the name of a file in the same directory";
    if (type == 'b' && m->base.len != 0)
        return "a second base file";
    if (type == 'i' && sequence <= m->last_sequence)
        return "the incremental files are not in ascending order";
    if (type == 'i')
        m->last_sequence = sequence;
    if (type != 'h')
        hf_buf_put_slice(type == 'b' ? &m->base : &m->increments, hf_buf_slice(&m->name));
    return NULL;
}

bool aof_read_manifest(struct hf_slice bytes, struct hf_buf *names, char *why, size_t why_size)
{
    struct manifest m = {0};
    struct hf_buf text = {0};
    struct hf_text_cursor lines;
    const char *line, *error = NULL;
    bool has_files;

    if (bytes.len > AOF_MANIFEST_BYTES_MAX) {
        snprintf(why, why_size, "it is longer than %u bytes", AOF_MANIFEST_BYTES_MAX);
        return false;
    }
    if (hf_text_decode(bytes, false, &text, why, why_size) != 0) {
        hf_buf_free(&text);
        return false;
    }
    lines = (struct hf_text_cursor){.rest = (char *)text.data};
    while (!error && (line = hf_text_next_line(&lines)) != NULL)
        if (line[0] != '#')
            error = read_line(&m, hf_slice_str(line));
    has_files = m.base.len + m.increments.len != 0;
    if (error)
        snprintf(why, why_size, "line %u: %s", lines.number, error);
    else if (!has_files)
        snprintf(why, why_size, "it lists no file");
    hf_buf_put(names, m.base.data, m.base.len);
    hf_buf_put(names, m.increments.data, m.increments.len);
    hf_buf_free(&m.base);
    hf_buf_free(&m.increments);
    hf_buf_free(&m.name);
    hf_buf_free(&m.key);
    hf_buf_free(&m.value);
    hf_buf_free(&text);
    return !error && has_files;
}
