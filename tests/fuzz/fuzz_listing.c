/* fuzz_listing.c: a response of S3 to a listing. */
#include "base/assert.h"
#include "object/internal.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct object_page page = {0};

    if (object_page_parse(&page, hf_slice(data, size))) {
        for (size_t i = 1; i < page.n; i++)
            HF_ASSERT(strcmp(page.items[i - 1].name, page.items[i].name) <= 0);
    }
    object_page_free(&page);
    return 0;
}
