/* audit.h: the audit log: who has logged in, what was refused, and what changed users, settings, members and scripts.
 * One JSON object a line, in a file of its own. Like the log it belongs to the process and may be used from anywhere on
 * the loop thread, also before it is open: then it is off, which costs one comparison. Nobody ever waits for a disk;
 * lines that could not be written are counted, and a later line tells their number.
 *
 *   if (hf_audit_wants(HF_AUDIT_DENIED))
 *       hf_audit_denied(&client, command->name, "key", key);
 *
 * writes: {"time":"2026-01-02T03:04:05.678Z","node":"n1","event":"denied","user":"alice","client":"10.0.0.7:5123",
 *          "client_id":17,"command":"get","result":"refused","reason":"key","objects":["orders:1"]}
 *
 * A line never has values or passwords: whoever calls gives names only. The node of the client writes it, also when
 * another one refused the command or carried it out. */
#ifndef HF_AUDIT_AUDIT_H
#define HF_AUDIT_AUDIT_H

#include "base/buf.h"
#include "base/env.h"
#include "base/stats.h"

#include <stdbool.h>
#include <stdint.h>

enum hf_audit_kind {
    HF_AUDIT_NONE = 0,
    HF_AUDIT_LOGIN,      /* a client has logged in, or tried to */
    HF_AUDIT_DENIED,     /* a command was refused because the user has not the right to it */
    HF_AUDIT_CONNECT,    /* with hf_audit_config.connections */
    HF_AUDIT_DISCONNECT, /* likewise */
    HF_AUDIT_USERS,      /* from here on: commands that change something, with what became of them */
    HF_AUDIT_SETTINGS,
    HF_AUDIT_MEMBERS,
    HF_AUDIT_BACKUP,
    HF_AUDIT_RESTORE,
    HF_AUDIT_SCRIPTS,
    HF_AUDIT_FLUSH,
    HF_AUDIT_SHUTDOWN,
    HF_AUDIT_KINDS,
};

/* Whose doing it is. Borrowed for the call; what is not known is 0, NULL or empty, and left out. */
struct hf_audit_client {
    uint64_t id;
    const char *address;         /* host:port */
    struct hf_slice user;        /* of a login that failed: the name that was tried */
    struct hf_slice certificate; /* the name in it */
};

struct hf_audit_event {
    enum hf_audit_kind kind;
    struct hf_audit_client client;
    const char *command;            /* name of the row, "acl|setuser" */
    const struct hf_slice *objects; /* what it is about: names of settings, members, users, scripts, a key */
    uint32_t n_objects, step;       /* those are objects[0], objects[step] and so on; step 0 = 1 */
    const char *reason;             /* why it was refused; or the command that this one stands in */
    struct hf_slice error;          /* first word of the error, empty = it was done. "UNKNOWN": it may have been */
    uint64_t index, term;           /* where it stands in the log of the cluster; 0 = nowhere */
};

/* Private: a bit for each kind that is wanted. */
extern uint32_t hf_audit_wanted;

static inline bool hf_audit_wants(enum hf_audit_kind kind)
{
    return (hf_audit_wanted & 1u << kind) != 0;
}
/* Nothing when the kind is not wanted. Of failed logins and of refusals there are only so many lines a second, fewer of
 * one user at one address; the others are counted as well. Objects that do not fit into one line stand in further ones.
 */
void hf_audit_write(const struct hf_audit_event *event);
/* The same for a refusal. reason: "command", "key" or "channel", and which. */
void hf_audit_denied(const struct hf_audit_client *client, const char *command, const char *reason,
                     struct hf_slice object);

/* ---- life: main's ---------------------------------------------------------------------------------- */

struct hf_audit_config {
    const char *file; /* "" = off, "stderr", or a path */
    bool connections; /* also who connects and disconnects */
};
/* Once. False: the file cannot be opened, or there can be no thread for it. */
bool hf_audit_open(struct hf_env *env, const struct hf_audit_config *config, struct hf_stats *stats);
/* Whoever rotates logs has renamed the file: opens it again under its name, soon. */
void hf_audit_reopen(void);
/* Brings the metrics up to date. */
void hf_audit_count(void);
/* Before the env is closed. What was said is written, unless that takes longer than a second; it is off then. */
void hf_audit_close(void);

#endif
