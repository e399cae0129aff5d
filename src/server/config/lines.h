/* lines.h: the lines of a configuration file, for programs that write such files. Implemented in file.c. */
#ifndef HF_CONFIG_LINES_H
#define HF_CONFIG_LINES_H

#include "base/buf.h"

struct hf_config_line {
    const char *name;  /* the setting's own name, or "user"; static. NULL for a comment */
    const char *value; /* without quotes; "" for a user or a comment */
    const char *text;  /* the line as it must be written, without its end */
    bool is_listen, is_address, is_secret;
    bool is_additive;   /* further lines of this name add to it, and do not replace it */
    bool is_replicated; /* only CONFIG SET can change it, so a file cannot contain it */
};
/* The line is valid during the call. */
typedef void hf_config_visit(void *data, const struct hf_config_line *line);

/* Checks each line of a text from hf_text_read, which it modifies, and visits the valid ones. It reads no file that
 * they name. Errors are reported as by hf_config_load, under the name `path`. */
bool hf_config_visit_text(char *text, const char *path, hf_config_visit *visit, void *data, char *err, size_t err_size);
/* The same for one setting, which may be a replicated one. */
bool hf_config_visit_value(const char *name, const char *value, hf_config_visit *visit, void *data, char *err,
                           size_t err_size);

#endif
