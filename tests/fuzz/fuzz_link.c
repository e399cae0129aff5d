/* fuzz_link.c: reads the input as a link of the SQLite extension, and as a path that may be its URI. */
#include "fuzz.h"

#include "base/assert.h"
#include "base/mem.h"
#include "extension/link.h"
#include "extension/uri.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char name[HF_LINK_NAME_SIZE], *path = hf_calloc(size + 1, 1);
    const char *found;
    struct uri uri;

    if (size != 0)
        memcpy(path, data, size);
    if (size != 0 && hf_link_parse(hf_slice(data, size), name))
        HF_ASSERT(hf_link_is_name(hf_slice_str(name)) && strstr(path, name) != NULL);
    uri_hide_password(path);
    found = uri_find(path);
    if (found != NULL && uri_parse(path + (found - path), &uri))
        for (int i = 0; i < 2 * uri.n_parameters; i += 2)
            HF_ASSERT(*uri.parameters[i] != '\0' && strlen(uri.parameters[i + 1]) < size);
    hf_free(path);
    return 0;
}
