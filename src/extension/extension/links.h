/* links.h: decides which links this process follows, and remembers where it has seen one. Thread-safe. */
#ifndef HF_EXTENSION_LINKS_H
#define HF_EXTENSION_LINKS_H

#include "extension/link.h"

enum link_state {
    LINK_NONE,
    LINK_VALID,
    LINK_OUTSIDE, /* of the directories of HOLDFAST_LINKS */
    LINK_COPY,    /* of another link */
    LINK_LOST,    /* the path had a link, and has none now */
    LINK_NO_MEMORY,
};

/* Notes the existing links. */
void links_start(void);
/* `path` is absolute and has no symbolic links. Fills `name` for LINK_VALID and LINK_COPY. */
enum link_state links_find(const char *path, char name[HF_LINK_NAME_SIZE]);
/* Reports whether a name, as the program has given it, seems to mean a link: it is the end of a link's path, apart from
 * the scheme and the parameters of a URI. */
bool links_resemble(const char *name);

#endif
