/* settings.c: see settings.h. */
#include "setup/settings.h"

#include "base/mem.h"
#include "base/text.h"
#include "setup/setup.h"
#include "tool/tools.h"

#include <stdio.h>
#include <string.h>

#define FILE_BYTES_MAX (4u << 20)

static void clear(struct hf_setup_setting *x)
{
    hf_free(x->value);
    hf_free(x->text);
    hf_free(x->comment);
    hf_buf_free(&x->file);
}

void hf_setup_free_settings(struct hf_setup_settings *list)
{
    for (struct hf_setup_setting *x = list->first, *next; x; x = next) {
        next = x->next;
        clear(x);
        hf_free(x);
    }
    hf_free(list->heading);
    hf_free(list->comment);
    *list = (struct hf_setup_settings){0};
}

struct hf_setup_setting *hf_setup_find(const struct hf_setup_settings *list, const char *name)
{
    struct hf_setup_setting *x = list->first;

    while (x && strcmp(x->name, name) != 0)
        x = x->next;
    return x;
}

static char *copy(const char *text)
{
    return text ? hf_strdup(text) : NULL;
}

struct hf_setup_setting *hf_setup_put(struct hf_setup_settings *list, const struct hf_setup_setting *x)
{
    struct hf_setup_setting **at = &list->first, made = *x;

    made.value = copy(x->value);
    made.text = copy(x->text);
    made.comment = copy(x->comment);
    made.file = (struct hf_buf){0};
    if (x->file.len > 0)
        hf_buf_put(&made.file, x->file.data, x->file.len);
    while (*at && strcmp((*at)->name, x->name) != 0)
        at = &(*at)->next;
    if (!*at)
        *at = hf_calloc(1, sizeof **at);
    made.next = (*at)->next;
    clear(*at);
    **at = made;
    return *at;
}

static void append_line(char **text, const char *line)
{
    char *longer = *text ? hf_asprintf("%s\n%s", *text, line) : hf_strdup(line);

    hf_free(*text);
    *text = longer;
}

void hf_setup_put_line(void *data, const struct hf_config_line *line)
{
    struct hf_setup_settings *list = data;
    struct hf_setup_setting *x;

    if (!line->name) {
        append_line(list->first ? &list->comment : &list->heading, line->text);
        return;
    }
    x = hf_setup_find(list, line->name);
    if (!x || !line->is_additive)
        x = hf_setup_put(list, &(struct hf_setup_setting){.name = line->name,
                                                          .comment = x ? x->comment : NULL,
                                                          .is_listen = line->is_listen,
                                                          .is_address = line->is_address,
                                                          .is_secret = line->is_secret});
    hf_free(x->value);
    x->value = hf_strdup(line->value);
    append_line(&x->text, line->text);
    if (list->comment)
        append_line(&x->comment, list->comment);
    hf_free(list->comment);
    list->comment = NULL;
}

bool hf_setup_is_same(const struct hf_setup_setting *a, const struct hf_setup_setting *b)
{
    const char *one = a ? a->text : NULL, *other = b ? b->text : NULL;

    return one && other ? strcmp(one, other) == 0 : one == other;
}

static int read_text(const char *path, struct hf_buf *text, char *why, size_t why_size)
{
    char reason[256];
    int rc = hf_text_read(path, FILE_BYTES_MAX, text, reason, sizeof reason);

    if (rc != 0)
        snprintf(why, why_size, "cannot read %s: %s", path, reason);
    return rc;
}

int hf_setup_read_settings(const char *path, struct hf_setup_settings *list, char *why, size_t why_size)
{
    struct hf_buf text = {0};
    int rc = read_text(path, &text, why, why_size);

    if (rc == 0 && !hf_config_visit_text((char *)text.data, path, hf_setup_put_line, list, why, why_size))
        rc = HF_E_INVALID;
    hf_buf_free(&text);
    return rc;
}

static void print_lines(struct hf_buf *out, const char *text)
{
    if (text)
        hf_buf_printf(out, "%s\n", text);
}

void hf_setup_print_settings(const struct hf_setup_settings *list, struct hf_buf *out)
{
    print_lines(out, list->heading);
    print_lines(out, "quoting redis");
    for (const struct hf_setup_setting *x = list->first; x; x = x->next) {
        print_lines(out, x->comment);
        print_lines(out, x->text);
    }
    print_lines(out, list->comment);
}

const char *hf_setup_file_name(const struct hf_setup_setting *x)
{
    static const char folder[] = HF_SERVICE_CERTIFICATES "/";
    static const char *const own[] = {
        "ca.crt",    "node.crt",     "node.key",      "holdfast.conf",     "install",
        "installed", "holdfast.deb", HF_SETUP_BACKUP, HF_SETUP_BACKUP_KEY, HF_SETUP_FORMER};
    const char *name;

    if (!x->text || strncmp(x->value, folder, sizeof folder - 1) != 0)
        return NULL;
    name = x->value + sizeof folder - 1;
    for (size_t i = 0; i < sizeof own / sizeof own[0]; i++)
        if (strcmp(name, own[i]) == 0)
            return NULL;
    return *name && *name != '.' && !strchr(name, '/') ? name : NULL;
}

/* All files that settings can name are text: keys, certificates, credentials and users. */
int hf_setup_attach(struct hf_setup_setting *x, const char *path, char *why, size_t why_size)
{
    int rc = read_text(path, &x->file, why, why_size);

    x->has_file = rc == 0;
    return rc;
}
