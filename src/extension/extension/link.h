/* link.h: links, the text files that name a database of the cluster. The library and the tool share this code. */
#ifndef HF_EXTENSION_LINK_H
#define HF_EXTENSION_LINK_H

#include "base/buf.h"

/* A link is this text and the name. Blanks, line ends and a byte order mark may surround them. */
#define HF_LINK_PREFIX    "holdfast database "
#define HF_LINK_BYTES_MAX 511 /* less than any SQLite database */
#define HF_LINK_NAME_SIZE 129

#define HF_LINKS_VARIABLE "HOLDFAST_LINKS" /* the directories in which links are valid, with colons */

/* The marker of the link DIR/NAME is the file DIR/.NAME.holdfast. It outlasts the link (R733). `holdfast database link`
 * writes the prefix and the database's name into it, by which copies are recognized (R881). Other markers are empty. */
#define HF_LINK_MARKER_SUFFIX ".holdfast"
#define HF_LINK_MARKER_PREFIX "marks a link to "

/* Reports whether a database can have this name. */
bool hf_link_is_name(struct hf_slice name);
/* These return false for anything but a link. Reading never releases a lock of the process. */
bool hf_link_parse(struct hf_slice text, char name[HF_LINK_NAME_SIZE]);
bool hf_link_read(const char *path, char name[HF_LINK_NAME_SIZE]);

/* Creates an empty marker if there is none, and if that is possible. */
void hf_link_add_marker(const char *path);
/* Creates or replaces the marker, with the name of the database. Returns false and sets errno on failure. */
bool hf_link_name_in_marker(const char *path, const char *name);
bool hf_link_has_marker(const char *path);
/* Reports whether the link to `name` at `path` is a copy: its marker names another database, or it has none while
 * another marker in its directory names this one. `path` is absolute and has no symbolic links. */
bool hf_link_is_copy(const char *path, const char *name);

struct hf_link {
    const char *path;
    const char *target; /* the path without symbolic links */
    const char *name;
};

/* Visits the links that are directly in a directory, except copies. */
void hf_link_visit(const char *directory, void (*visit)(void *data, const struct hf_link *link), void *data);

#endif
