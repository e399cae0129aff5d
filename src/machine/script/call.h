/* call.h: scripts as commands run them, on the state of an entry or of a read. Private to the folder. */
#ifndef HF_SCRIPT_CALL_H
#define HF_SCRIPT_CALL_H

#include "command/command.h"
#include "command/local_ops.h"
#include "script/machine.h"

#define SCRIPT_ID_BYTES 20u
#define ERR_NO_SCRIPT   "NOSCRIPT No matching script. Please use EVAL."

/* What a client asks for. */
struct script_request {
    struct script_code code;
    const char *function; /* as in struct script_call */
    const char *name;
    const struct hf_slice *keys, *args;
    uint32_t n_keys, n_args;
    bool is_read_only;
};

/* Runs it in an entry. When it ends with an error, its changes are undone. True: the code is right, whatever the script
 * made of it. */
bool script_apply(struct hf_apply_ctx *cx, const struct script_request *request, struct hf_reply *out);
/* Runs it as a read. */
void script_read(struct hf_read_ctx *cx, const struct script_request *request, struct hf_reply *out);

/* The value of script_code.is_legacy at this point of the log. */
bool script_is_legacy(struct hf_store *store);

/* The words behind "#!" on the first line, if there is one. *text is what Lua reads: the rest, with the end of that
 * line, so that its lines keep their numbers. */
bool script_first_line(struct hf_slice all, struct hf_slice *words, struct hf_slice *text);
/* The next of these words, in whatever white space; false at the end. */
bool script_next_word(struct hf_slice *words, struct hf_slice *word);
void script_hash(struct hf_slice text, uint8_t id[SCRIPT_ID_BYTES]);

/* Keys and arguments whose number is argument `at`. NULL, or the error. */
const char *script_split(const struct hf_args *args, uint32_t at, struct script_request *out);
void script_put_words(struct hf_buf *to, const struct hf_slice *words, uint32_t n);
/* What these have put: the array is the caller's to free. */
struct hf_slice *script_read_words(struct hf_reader *in, uint32_t *n);

/* readers.c: whether this script ('s' and its SHA-1) or function ('f' and its name) only reads. Perhaps not any more,
 * so whoever reads must see for himself. Any thread. */
bool script_is_reader(char kind, struct hf_slice name);
void script_note_reader(char kind, struct hf_slice name, bool is_reader);

/* rights.c: the user of this name ("" = `default`) as the state has it, until it is dropped. NULL: one that may
 * do everything. */
struct script_user;
struct script_user *script_hold_user(struct hf_store *store, struct hf_slice name);
void script_drop_user(struct script_user *user);
/* False: the error is in `out`. */
bool script_may_call(const struct script_user *user, struct hf_slice name, const struct hf_command *row,
                     const struct hf_args *words, struct hf_reply *out);

/* SCRIPT KILL and FUNCTION KILL. */
void script_kill(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out);

#endif
