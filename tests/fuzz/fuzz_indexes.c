/* fuzz_indexes.c: reads the input as the pages in which the SQLite extension looks for computed indexes, and as the two
 * statements that the server probes. */
#include "fuzz.h"

#include "base/mem.h"
#include "engine/probe.h"
#include "extension/catalog.h"
#include "extension/wire.h"

#define TEXT_BYTES_MAX 2000u

static int read_page(void *data, uint32_t number, uint8_t *out)
{
    memcpy(out, ((const struct hf_slice *)data)->ptr + (size_t)(number - 1) * HF_WIRE_PAGE_BYTES, HF_WIRE_PAGE_BYTES);
    return SQLITE_OK;
}

static void write_query(void *data, struct hf_slice text, enum probe_role role)
{
    sqlite3_str *query = sqlite3_str_new(NULL);

    probe_index_query(data, text, role, query);
    sqlite3_free(sqlite3_str_finish(query));
}

static void parse(struct hf_slice table, struct hf_slice index)
{
    struct probe_index *x = hf_calloc(1, sizeof *x);

    probe_index_parse(x, table, index);
    probe_index_visit(x, write_query, x);
    hf_free(x);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct hf_slice input = hf_slice(data, size);
    const uint8_t *end = size != 0 && size <= TEXT_BYTES_MAX ? memchr(data, ';', size) : NULL;
    struct bytes list = {0};

    (void)catalog_list(&(struct catalog_source){read_page, &input, (uint32_t)(size / HF_WIRE_PAGE_BYTES)}, &list);
    bytes_free(&list);
    if (end != NULL)
        parse(hf_slice(data, (size_t)(end - data)), hf_slice(end + 1, size - (size_t)(end - data) - 1));
    return 0;
}
