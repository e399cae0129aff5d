/* configure.h: the command by which a node reports that the password or the users in its configuration have changed
 * (HF_LEVEL_ONE_PASSWORD). Its only argument is the payload of the op:
 *
 *   u8    enum hf_configure_password
 *   bytes hash of requirepass; "" = no change
 *   u8    1 = the users are imported only into a cluster that has none besides `default`
 *   bytes version of the users; "" = no change. A cluster that has this version already ignores the changes below,
 *         so the other nodes that get the same file do not undo later commands
 *   (bytes name, bytes former text, bytes text)...   the lines that differ; "" = the user is absent
 *
 * The reply is OK also if the password or the users were not accepted under these conditions. */
#ifndef HF_COMMAND_CONFIGURE_H
#define HF_COMMAND_CONFIGURE_H

#include "command/ops.h"

#define HF_COMMAND_CONFIGURE "_configure"
enum { HF_OP_CONFIGURE = HF_OP_FIRST_TENANT + 35 };

/* When the password replaces those of `default`. The values are part of the log's format. */
enum hf_configure_password {
    HF_CONFIGURE_IF_OPEN, /* a new node: if there are none, and it was never replaced */
    HF_CONFIGURE_IF_NEW,  /* a changed value: unless `default` has it, or it was replaced */
    HF_CONFIGURE_ALWAYS,
};

#endif
