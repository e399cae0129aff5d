/* files.h: the files of the page, which embed.py compiles into the program. */
#ifndef HF_UI_FILES_H
#define HF_UI_FILES_H

#include <stddef.h>

struct hf_ui_file {
    const char *name, *type, *etag;
    const unsigned char *bytes;
    size_t n;
};

/* Terminated by a row without a name. */
extern const struct hf_ui_file hf_ui_files[];

#endif
