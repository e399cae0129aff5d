/* baton.c: the state of a stream as a baton: base64 of u32 checksum, u8 version, stream, ticket, token and texts. */
#include "hrana/exchange.h"

#include "base/base64.h"
#include "base/util.h"

#define VERSION 1

/* The default database has an empty name here, so that its batons are also valid on nodes of release 0.3.0. */
static uint32_t checksum_of(struct hf_slice bytes, struct hf_slice database)
{
    return hf_crc32c(database.len != 0 ? hf_crc32c(0, database.ptr, database.len) : 0, bytes.ptr, bytes.len);
}

void hf_hrana_baton_put(struct hf_buf *out, const struct hf_hrana_baton *baton, struct hf_slice database)
{
    struct hf_buf bytes = {0};

    hf_buf_put_u32(&bytes, 0);
    hf_buf_put_u8(&bytes, VERSION);
    hf_sql_stream_put(&bytes, &baton->stream);
    hf_buf_put_u64(&bytes, baton->ticket[0]);
    hf_buf_put_u64(&bytes, baton->ticket[1]);
    hf_buf_put_u64(&bytes, baton->token);
    hf_buf_put(&bytes, baton->texts.data, baton->texts.len);
    hf_store_u32(bytes.data, checksum_of(hf_slice(bytes.data + 4, bytes.len - 4), database));
    hf_base64_encode(out, hf_buf_slice(&bytes), false);
    hf_buf_free(&bytes);
}

static bool read_bytes(struct hf_hrana_baton *baton, struct hf_slice bytes, struct hf_slice database)
{
    struct hf_reader r = hf_reader(bytes);
    uint32_t checksum = hf_read_u32(&r);

    if (r.failed || checksum != checksum_of(hf_slice(r.p, hf_reader_left(&r)), database) || hf_read_u8(&r) != VERSION)
        return false;
    baton->stream = hf_sql_stream_read(&r);
    baton->ticket[0] = hf_read_u64(&r);
    baton->ticket[1] = hf_read_u64(&r);
    baton->token = hf_read_u64(&r);
    while (!r.failed && hf_reader_left(&r) != 0) {
        uint32_t id = hf_read_u32(&r);

        if (!hf_hrana_text_store(baton, id, hf_read_slice(&r)))
            return false;
    }
    return !r.failed;
}

bool hf_hrana_baton_read(struct hf_hrana_baton *baton, struct hf_slice text, struct hf_slice database)
{
    struct hf_buf bytes = {0};
    bool is_valid = hf_base64_decode(&bytes, text) && read_bytes(baton, hf_buf_slice(&bytes), database);

    hf_buf_free(&bytes);
    return is_valid;
}

bool hf_hrana_text_find(const struct hf_hrana_baton *baton, uint32_t id, struct hf_slice *sql)
{
    for (struct hf_reader r = hf_reader(hf_buf_slice(&baton->texts)); hf_reader_left(&r) != 0;) {
        uint32_t found = hf_read_u32(&r);

        *sql = hf_read_slice(&r);
        if (found == id)
            return true;
    }
    return false;
}

bool hf_hrana_text_store(struct hf_hrana_baton *baton, uint32_t id, struct hf_slice sql)
{
    if (baton->text_count == HF_HRANA_TEXTS_MAX || baton->texts.len + sql.len > HF_HRANA_TEXT_BYTES_MAX)
        return false;
    baton->text_count++;
    hf_buf_put_u32(&baton->texts, id);
    hf_buf_put_slice(&baton->texts, sql);
    return true;
}

void hf_hrana_text_delete(struct hf_hrana_baton *baton, uint32_t id)
{
    const size_t head = 8; /* the id and the length */
    struct hf_buf *texts = &baton->texts;
    struct hf_slice sql;
    size_t end;

    if (!hf_hrana_text_find(baton, id, &sql))
        return;
    end = (size_t)(sql.ptr - texts->data) + sql.len;
    memmove(texts->data + end - sql.len - head, texts->data + end, texts->len - end);
    texts->len -= head + sql.len;
    baton->text_count--;
}
