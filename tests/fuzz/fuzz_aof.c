/* fuzz_aof.c: an append-only file, or its manifest. */
#include "fuzz.h"

#include "base/assert.h"
#include "import/aof_format.h"

static enum aof_found read_all(struct hf_slice bytes, size_t *complete)
{
    struct aof_reader r;
    enum aof_found found;

    aof_open(&r, bytes, 0);
    while ((found = aof_next(&r)) == AOF_COMMAND)
        HF_ASSERT(r.parser.args.n > 0 && r.complete <= r.at && r.at <= bytes.len);
    aof_close(&r);
    *complete = r.complete;
    return found;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct hf_buf names = {0};
    size_t complete, again;
    char why[256];

    /* The complete part is a valid file, and a cut anywhere in it is not mistaken for damage. */
    (void)read_all(hf_slice(data, size), &complete);
    HF_ASSERT(read_all(hf_slice(data, complete), &again) == AOF_END && again == complete);
    for (size_t n = complete > 256 ? complete - 256 : 0; n < complete; n++)
        HF_ASSERT(read_all(hf_slice(data, n), &again) != AOF_DAMAGED && again <= n);
    if (aof_read_manifest(hf_slice(data, size), &names, why, sizeof why)) {
        for (struct hf_reader in = hf_reader(hf_buf_slice(&names)); hf_reader_left(&in) != 0;) {
            struct hf_slice name = hf_read_slice(&in);

            HF_ASSERT(name.len != 0 && !memchr(name.ptr, '/', name.len) && !memchr(name.ptr, 0, name.len));
        }
    }
    hf_buf_free(&names);
    return 0;
}
