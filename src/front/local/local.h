/* local.h: the commands that a node executes locally, about itself, its connections and the cluster. This folder
 * also assembles the table of all commands. */
#ifndef HF_LOCAL_LOCAL_H
#define HF_LOCAL_LOCAL_H

/* Fills the command table. Must be called before any command is looked up; further calls have no effect. */
void hf_commands_init(void);

#endif
