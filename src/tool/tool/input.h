/* input.h: an input file in memory. A pipe or a compressed file is first copied to a temporary file. Functions that
 * return false have printed the reason. */
#ifndef HF_TOOL_INPUT_H
#define HF_TOOL_INPUT_H

#include "tool/tools.h"

#define HF_INPUT_STDIN "the standard input" /* its name */

/* Zero the other members before hf_input_open. */
struct hf_input {
    /* Set by the caller; each may be NULL. */
    const char *tmp;                      /* the directory for temporary files */
    bool (*needs_path)(const char *path); /* whether the caller opens a file that begins like this itself */
    bool (*poll)(void *data);             /* runs during long work; false ends it, as does hf_tool_is_stopped */
    void *data;
    /* Set by hf_input_open. */
    const char *name;      /* for messages */
    const char *path;      /* of a regular file with the same bytes; NULL for a copy without a name */
    struct hf_slice bytes; /* mapped, unless needs_path applies; may be empty */
    char *folder, *copy;   /* private; NULL unless a copy has a name */
};

/* Maps a file, and decompresses gzip and zstd. "-" is the standard input. hf_input_close is needed in either case. */
bool hf_input_open(struct hf_input *in, const char *path);
void hf_input_close(struct hf_input *in);
void hf_input_unmap(struct hf_slice bytes);
/* Lets the mapped pages before `at` leave memory. *released starts at 0; the bytes remain readable. */
void hf_input_release(struct hf_slice bytes, size_t at, size_t *released);

/* Calls `poll`, and fails if the work must end. */
bool hf_input_may_continue(const struct hf_input *in);
/* Fails for an archive, a workbook or another compression, and names the format. */
bool hf_input_check_format(const char *name, struct hf_slice bytes);
/* Converts a text from `encoding`, a name of iconv, to UTF-8. If that is NULL, the text must be UTF-8 without zero
 * bytes. A byte order mark remains. */
bool hf_input_decode(struct hf_input *in, const char *encoding);
/* Creates a directory that only this user can access. The caller removes it and frees the path. NULL is for false. */
char *hf_input_make_folder(const char *tmp);

#endif
