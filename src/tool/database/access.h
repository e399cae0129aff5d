/* access.h: passes the tool's connection options to the SQLite extension, and tries them with the extension's own
 * client, so that the result is the one that a program gets. */
#ifndef HF_DATABASE_ACCESS_H
#define HF_DATABASE_ACCESS_H

#include "extension/wire.h"
#include "tool/tools.h"

/* Sets the variables of this process. */
void access_export(const struct hf_tool *tool);
/* Connects the tool briefly, and adds the members that it finds to HOLDFAST_SERVER. */
void access_add_members(struct hf_tool *tool);
/* Opens a database with these variables. */
enum hf_wire_result access_check(const char *database, char why[HF_WIRE_WHY_BYTES]);
/* Returns an absolute path, which the caller frees. Symbolic links remain, because their targets may be replaced. */
char *access_absolute(const char *path);

#endif
