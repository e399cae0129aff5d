/* call.h: runs a script for a command, within a log entry or a read. Private to the folder. */
#ifndef HF_SCRIPT_CALL_H
#define HF_SCRIPT_CALL_H

#include "command/command.h"
#include "command/local_ops.h"
#include "command/realm.h"
#include "script/machine.h"
#include "script/script.h"

#define SCRIPT_ID_BYTES 20u
#define ERR_NO_SCRIPT   "NOSCRIPT No matching script. Please use EVAL."

/* A client's request to run a script or function. */
struct script_request {
    struct script_code code;
    const char *function; /* as in struct script_call */
    const char *name;
    const struct hf_slice *keys, *args;
    uint32_t n_keys, n_args;
    bool is_read_only;
    bool has_flags, allows_oom; /* has_flags: a function, or a script that begins with "#!" */
};

/* Runs a script within an entry. If it ends with an error, its changes are undone. Returns true if the code compiled,
 * regardless of the result. */
bool script_apply(struct hf_apply_ctx *cx, const struct script_request *request, struct hf_reply *out);
/* Runs a script as a read. */
void script_read(struct hf_read_ctx *cx, const struct script_request *request, struct hf_reply *out);

/* Returns the value of script_code.is_legacy at this position in the log. */
bool script_is_legacy(struct hf_store *store);
/* Sets the fields that depend on the cluster's feature level, and the realm. */
void script_set_level(struct script_code *code, struct hf_store *store);

/* Splits off the words after "#!" on the first line, if any. *text is the rest, which Lua reads; it includes the line
 * break, so that line numbers are preserved. */
bool script_first_line(struct hf_slice all, struct hf_slice *words, struct hf_slice *text);
/* Removes the next whitespace-separated word from *words. Returns false at the end. */
bool script_next_word(struct hf_slice *words, struct hf_slice *word);
void script_hash(struct hf_slice text, uint8_t id[SCRIPT_ID_BYTES]);

/* Splits the keys from the arguments; argument `at` is the number of keys. Returns NULL or an error message. */
const char *script_split(const struct hf_args *args, uint32_t at, struct script_request *out);
void script_put_words(struct hf_buf *to, const struct hf_slice *words, uint32_t n);
/* Decodes the output of script_put_words. The caller frees the array. */
struct hf_slice *script_read_words(struct hf_reader *in, uint32_t *n);

/* readers.c: reports whether a script ('s' and its SHA-1) or function ('f' and its name) is read-only. The result may
 * be stale, so the read handler must check again. Any thread. */
bool script_is_reader(uint64_t realm, char kind, struct hf_slice name);
void script_note_reader(uint64_t realm, char kind, struct hf_slice name, bool is_reader);

/* rights.c: returns the user of this name ("" = `default`) from the state, valid until it is dropped. NULL represents a
 * user with all rights. */
struct script_user;
struct script_user *script_hold_user(struct hf_store *store, struct hf_slice name);
void script_drop_user(struct script_user *user);
/* If the command is denied, returns false with the error in `out`. */
bool script_may_call(const struct script_user *user, struct hf_slice name, const struct hf_command *row,
                     const struct hf_args *words, struct hf_reply *out);

/* Implements SCRIPT KILL and FUNCTION KILL. */
void script_kill(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out);

/* Visit the cached scripts without the flag no-writes, by their SHA-1, and the libraries, by their names. */
void script_visit_writing(struct hf_store *store, hf_script_cb cb, void *data);
void script_visit_libraries(struct hf_store *store, hf_script_cb cb, void *data);

#endif
