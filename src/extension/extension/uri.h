/* uri.h: parses `file:NAME?vfs=holdfast` for drivers that have SQLite's URIs turned off, and pass it as a path. */
#ifndef HF_EXTENSION_URI_H
#define HF_EXTENSION_URI_H

#define URI_VFS            "holdfast"
#define URI_PARAMETERS_MAX 32

struct uri {
    const char *name;
    const char *parameters[2 * URI_PARAMETERS_MAX]; /* names and values */
    int n_parameters;
};

/* Returns the part `NAME?...` of a path that selects the VFS, or NULL. A driver may have prefixed a directory. */
const char *uri_find(const char *path);
/* Splits and decodes that part in place. Returns false if it has too many parameters, or a zero byte. */
bool uri_parse(char *text, struct uri *out);
/* Overwrites the password with asterisks. */
void uri_hide_password(char *text);

#endif
