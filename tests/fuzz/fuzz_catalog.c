/* fuzz_catalog.c: reading and changing any pages as a catalog of SQL databases stays within them, and ends. The input
 * is divided into equal parts, each of which is the beginning of one page. */
#include "fuzz.h"

#include "base/assert.h"
#include "store/page_catalog.h"

#define N_PAGES   4u
#define PAGES_MAX 64u

static uint8_t pages[PAGES_MAX][PAGE_BYTES];

static int read_page(struct catalog *c, uint32_t number, uint8_t *out)
{
    HF_ASSERT(number >= 1 && number <= c->head.n_pages);
    memcpy(out, pages[number - 1], PAGE_BYTES);
    return 0;
}

static void write_page(struct catalog *c, uint32_t number, const uint8_t *bytes)
{
    HF_ASSERT(number >= 1 && number <= c->head.n_pages + 1 && number <= PAGES_MAX);
    memcpy(pages[number - 1], bytes, PAGE_BYTES);
}

static bool on_database(void *data, const struct page_database *db)
{
    *(struct page_database *)data = *db;
    return true;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct catalog c = {
        .head = {.n_pages = N_PAGES, .first_free = size % 2 * N_PAGES}, .read = read_page, .write = write_page};
    struct page_database last = {.name = page_name_of(hf_slice_str("a"))}, found;
    struct page_database busy = {.name = page_name_of(hf_slice_str("m")), .runs[RUN_TAIL].id = 1};
    size_t part = size / N_PAGES;
    struct hf_buf names = {0};

    memset(pages, 0, sizeof pages);
    for (size_t i = 0; i < N_PAGES && part != 0; i++)
        memcpy(pages[i], data + i * part, part < PAGE_BYTES ? part : PAGE_BYTES);
    page_catalog_put(&c, NULL, &busy);
    page_catalog_forget_triggers(&c, hf_slice_str("a"));
    page_catalog_find_busy(&c, NULL, &names);
    page_catalog_visit(&c, hf_slice_str(""), on_database, &last);
    if (page_catalog_get(&c, page_name_slice(&last.name), &found))
        page_catalog_put(&c, &found, NULL);
    HF_ASSERT(c.err == 0 || (c.err == HF_E_CORRUPT && c.is_malformed));
    hf_buf_free(&names);
    return 0;
}
