/* settings.h: the settings of one node as a list, in the order of their file. Single-threaded. */
#ifndef HF_SETUP_SETTINGS_H
#define HF_SETUP_SETTINGS_H

#include "base/buf.h"
#include "config/lines.h"

struct hf_setup_setting {
    struct hf_setup_setting *next;
    const char *name; /* static */
    char *value;      /* of its last line */
    char *text;       /* its lines. NULL in a list of changes: the setting was deleted */
    char *comment;    /* the lines above it, or NULL */
    bool is_listen, is_address, is_secret;
    bool has_file; /* the file that the value names belongs in the machine's folder */
    struct hf_buf file;
};

/* Zero-initialize it. */
struct hf_setup_settings {
    struct hf_setup_setting *first;
    char *heading, *comment; /* the comments before the first setting and after the last, or NULL */
};

void hf_setup_free_settings(struct hf_setup_settings *list);
struct hf_setup_setting *hf_setup_find(const struct hf_setup_settings *list, const char *name);
/* An hf_config_visit that adds the line to a list. */
void hf_setup_put_line(void *list, const struct hf_config_line *line);
/* Copies a setting of another list, replacing any of the same name. */
struct hf_setup_setting *hf_setup_put(struct hf_setup_settings *list, const struct hf_setup_setting *x);
/* Whether two settings, which may be NULL, have the same lines. */
bool hf_setup_is_same(const struct hf_setup_setting *a, const struct hf_setup_setting *b);

/* Adds the settings of a file. Returns HF_E_NOENT if it is missing. */
int hf_setup_read_settings(const char *path, struct hf_setup_settings *list, char *why, size_t why_size);
void hf_setup_print_settings(const struct hf_setup_settings *list, struct hf_buf *out);

/* Returns the name in a machine's folder of the file that the value names, or NULL if `install` cannot provide it. */
const char *hf_setup_file_name(const struct hf_setup_setting *x);
/* Reads the content of that file from `path`. */
int hf_setup_attach(struct hf_setup_setting *x, const char *path, char *why, size_t why_size);

#endif
