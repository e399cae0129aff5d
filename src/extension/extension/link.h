/* link.h: links, the text files that name a database of the cluster. The library and the tool share this code. */
#ifndef HF_EXTENSION_LINK_H
#define HF_EXTENSION_LINK_H

#include "base/buf.h"

/* A link is this text and the name. Blanks, line ends and a byte order mark may surround them. */
#define HF_LINK_PREFIX    "holdfast database "
#define HF_LINK_BYTES_MAX 511 /* less than any SQLite database */
#define HF_LINK_NAME_SIZE 129

#define HF_LINKS_VARIABLE "HOLDFAST_LINKS" /* the directories in which links are valid, with colons */

/* R733: the marker of the link DIR/NAME is the empty file DIR/.NAME.holdfast. It outlasts the link. */
#define HF_LINK_MARKER_SUFFIX ".holdfast"

/* Reports whether a database can have this name. */
bool hf_link_is_name(struct hf_slice name);
/* These return false for anything but a link. Reading never releases a lock of the process. */
bool hf_link_parse(struct hf_slice text, char name[HF_LINK_NAME_SIZE]);
bool hf_link_read(const char *path, char name[HF_LINK_NAME_SIZE]);

/* Creates the marker if that is possible. */
void hf_link_add_marker(const char *path);
bool hf_link_has_marker(const char *path);

struct hf_link {
    const char *path;
    const char *target; /* the path without symbolic links */
    const char *name;
};

/* Visits the links that are directly in a directory. */
void hf_link_visit(const char *directory, void (*visit)(void *data, const struct hf_link *link), void *data);

#endif
