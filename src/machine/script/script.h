/* script.h: Lua scripts and function libraries, which run on every node. */
#ifndef HF_SCRIPT_SCRIPT_H
#define HF_SCRIPT_SCRIPT_H

#include "base/notices.h"
#include "command/command.h"
#include "pipeline/call.h"

extern const struct hf_command hf_commands_script[];
extern const struct hf_command hf_commands_function[];

/* Reserves the address range that replicated scripts need, which is the same on all nodes. Returns false if the system
 * refuses; the node should then not start, because it would have to stop at the first script. */
bool hf_script_reserve(void);
/* Runs the probe scripts, which takes a few milliseconds, and returns the number of hashes stored. Nodes whose hashes
 * differ at any position would compute different states. Requires hf_script_reserve. */
unsigned hf_script_probe(uint32_t *hashes, unsigned n_max);
/* Clears the cache of read-only scripts, at the start of a simulation. */
void hf_script_forget_readers(void);

/* Runs a function of an SQL database, as hf_engine_caller.interpret. Any thread. */
enum hf_call_outcome hf_script_interpret(struct hf_call *call);

/* Visits the scripts that SCRIPT LOAD has stored, with their SHA-1 in hexadecimal. cb returns false to stop. */
typedef bool (*hf_script_cb)(void *data, struct hf_slice sha, struct hf_slice source);
void hf_script_visit_loaded(struct hf_store *store, hf_script_cb cb, void *data);

/* Visits the scripts and libraries of the entered realm that may return an error. */
void hf_script_visit_returning(struct hf_store *store, hf_notice_cb *cb, void *data);

/* Copies a row of hf_store_script_visit to another store. The rows of functions differ between a realm and the root, so
 * they are derived from their library. Returns false if there is no room. */
bool hf_script_copy_row(struct hf_store *to, struct hf_slice name, struct hf_slice text);

#endif
