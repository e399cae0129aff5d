/* script.h: scripts in Lua and libraries of functions, which run next to the data on every node. */
#ifndef HF_SCRIPT_SCRIPT_H
#define HF_SCRIPT_SCRIPT_H

#include "command/command.h"

extern const struct hf_command hf_commands_script[];
extern const struct hf_command hf_commands_function[];

/* Takes the addresses that scripts in the log need, the same on all nodes. False: this system does not give them; a
 * node that met a script then would have to stop, and so it should not start. */
bool hf_script_reserve(void);
/* Runs the probe scripts, in a few milliseconds, and returns how many hashes it has stored. Nodes whose hashes differ
 * at any position would compute different states. Only after hf_script_reserve. */
unsigned hf_script_probe(uint32_t *hashes, unsigned n_max);
/* As if this process had run nothing yet: a simulated world begins. */
void hf_script_forget_readers(void);

#endif
