/* local.h: the commands that a node answers by itself, about itself, its connections and the cluster; and the table of
 * all commands, those of types.h included. */
#ifndef HF_LOCAL_LOCAL_H
#define HF_LOCAL_LOCAL_H

/* Fills the command table. Once per process, before any command is looked up; again does no harm. */
void hf_commands_init(void);

#endif
