/* library.c: function libraries in the format of FUNCTION DUMP: a sequence of libraries, followed by the same trailer
 * as other payloads. */
#include "rdb/internal.h"

#define LIBRARY_MARK    245u
#define VERSION_LIBRARY 10u /* Redis 7.0 */

void hf_rdb_put_library(struct hf_buf *out, struct hf_slice code)
{
    hf_buf_put_u8(out, LIBRARY_MARK);
    hf_rdb_put_text(out, code);
}

void hf_rdb_seal_libraries(struct hf_buf *out)
{
    hf_buf_put_u16(out, VERSION_LIBRARY);
    hf_buf_put_u64(out, hf_rdb_crc64(0, out->data, out->len));
}

enum hf_rdb_result hf_rdb_take_library(struct hf_reader *in, uint64_t bytes_max, struct hf_buf *room,
                                       struct hf_slice *code)
{
    struct hf_rdb_text text;

    if (hf_read_u8(in) != LIBRARY_MARK)
        return HF_RDB_UNSUPPORTED;
    text = hf_rdb_take_text(in);
    if (in->failed)
        return HF_RDB_DAMAGED;
    if (text.len > bytes_max)
        return HF_RDB_TOO_LARGE;
    return hf_rdb_open_text(&text, room, code) ? HF_RDB_OK : HF_RDB_DAMAGED;
}
