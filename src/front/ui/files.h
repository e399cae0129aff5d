/* files.h: the files of the page, which are part of the program. */
#ifndef HF_UI_FILES_H
#define HF_UI_FILES_H

#include <stddef.h>

struct hf_ui_file {
    const char *name, *type, *etag;
    const unsigned char *bytes;
    size_t n;
};

/* Ended by a row without a name. */
extern const struct hf_ui_file hf_ui_files[];

#endif
