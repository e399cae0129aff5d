/* test_golden.c: the meaning of ACL rules for a released command must never change. Scripts are checked on every node
 * while the log is applied, so two releases that disagree about a command's categories or key access would compute
 * different states from one log. tests/golden/acl/commands.txt has a line for each command:
 *
 *   name: categories; access to the first key and to the others (r read, w written, - neither, * by arguments)
 *
 * A new command adds a line. Released lines must not be changed or removed. */
#include "suites.h"

#include "command/command.h"

#include "base/mem.h"
#include "command/hidden.h"

#include <stdio.h>
#include <stdlib.h>

static void put_access(struct hf_buf *out, unsigned access)
{
    hf_buf_printf(out, " %s%s%s", access & HF_ACCESS_READ ? "r" : "", access & HF_ACCESS_WRITE ? "w" : "",
                  access == 0 ? "-" : "");
}

static void put_line(struct hf_buf *out, const struct hf_command *row)
{
    hf_buf_printf(out, "%s:", row->name);
    for (unsigned i = 0; i < HF_CATEGORIES; i++)
        if (row->categories >> i & 1)
            hf_buf_printf(out, " %s", hf_category_name(i));
    if (row->channels != HF_CHANNELS_NONE) {
        hf_buf_printf(out, "; channels");
    } else if (hf_command_has_keys(row)) {
        hf_buf_printf(out, ";");
        put_access(out, row->access[0]);
        put_access(out, row->access[1]);
        hf_buf_printf(out, "%s", row->has_variable_access ? " *" : "");
    }
    hf_buf_printf(out, "\n");
}

static void read_file(const char *path, struct hf_buf *out)
{
    FILE *f = fopen(path, "rb");
    size_t n;

    ck_assert_msg(f != NULL, "%s is missing", path);
    do {
        n = fread(hf_buf_reserve(out, 65536), 1, 65536, f);
        out->len += n;
    } while (n != 0);
    fclose(f);
    hf_buf_put_u8(out, 0);
}

START_TEST(test_rights_of_commands_stay_the_same)
{
    struct hf_buf golden = {0}, line = {0};
    uint32_t n = 0, n_lines = 0;

    read_file(HF_GOLDEN_DIR "/commands.txt", &golden);
    for (const uint8_t *p = golden.data; *p != '\0'; p++)
        n_lines += *p == '\n';
    for (; n < hf_command_count(); n++) {
        line.len = 0;
        put_line(&line, hf_command_at((uint16_t)n));
        hf_buf_put_u8(&line, 0);
        ck_assert_msg(strstr((const char *)golden.data, (const char *)line.data) != NULL,
                      "commands.txt does not have the line %s", (const char *)line.data);
    }
    ck_assert_uint_eq(n, n_lines);
    hf_buf_free(&golden);
    hf_buf_free(&line);
}
END_TEST

static void put_mark(struct hf_buf *out, const struct hf_command *row)
{
    if (row->flags & HF_CMD_TENANT)
        hf_buf_printf(out, "%s\n", row->name);
}

/* tenant.txt lists the rows with HF_CMD_TENANT, so that none gets it unnoticed. HF_REWRITE=1 writes the file. */
START_TEST(test_commands_of_tenants_are_listed)
{
    struct hf_buf golden = {0}, marked = {0};
    size_t at = 0;

    for (uint16_t id = 0; id < hf_command_count(); id++)
        put_mark(&marked, hf_command_at(id));
    /* The internal rows are one array, which begins with this one. */
    for (const struct hf_command *row = hf_command_internal(hf_slice_str(HF_COMMAND_SETTING)); row->name; row++)
        put_mark(&marked, row);
    hf_buf_put_u8(&marked, 0);
    if (getenv("HF_REWRITE") != NULL) {
        FILE *f = fopen(HF_GOLDEN_DIR "/tenant.txt", "w");

        ck_assert(f != NULL && fputs((const char *)marked.data, f) >= 0 && fclose(f) == 0);
    }
    read_file(HF_GOLDEN_DIR "/tenant.txt", &golden);
    while (golden.data[at] != 0 && golden.data[at] == marked.data[at])
        at++;
    ck_assert_msg(golden.data[at] == marked.data[at], "tenant.txt differs at: %.60s", (const char *)marked.data + at);
    hf_buf_free(&golden);
    hf_buf_free(&marked);
}
END_TEST

TCase *case_golden(void)
{
    TCase *tc = tcase_create("golden");

    tcase_add_test(tc, test_rights_of_commands_stay_the_same);
    tcase_add_test(tc, test_commands_of_tenants_are_listed);
    return tc;
}
