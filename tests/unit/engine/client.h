/* client.h: a program's own SQLite, which changes a copy of the fixture's applied pages and sends the differences. */
#ifndef HF_TEST_ENGINE_CLIENT_H
#define HF_TEST_ENGINE_CLIENT_H

#include "fixture.h"

#include "engine/format.h"
#include "engine/patch.h"

struct client {
    struct hf_buf file; /* with pages of HF_PAGE_SIZE */
    struct hf_slice commands;
    struct hf_patch_result result;
    struct hf_buf summary, taken_commands; /* of the last change; the statements are separated by ';' */
    size_t diff_bytes;
};

extern struct client client;

void client_tear_down(void);
/* Copies the applied pages, and runs the statements on the copy. They can use the function `own` and the collation
 * `own`. */
void client_run(const char *sql);
uint8_t *client_page(uint32_t number);
uint32_t client_size(void);
void client_resize(uint32_t n_pages);
/* Sends the copy in parts, and applies the change. Returns the code of a refusal, or "". */
const char *client_send(void);
const char *client_commit(const char *sql);
/* Replaces the applied pages with the copy, without any check. */
void client_import(void);

#endif
