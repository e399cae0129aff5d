/* audit.h: the audit log. It records logins, refusals, and changes to users, settings, members and scripts in a
 * separate file, one JSON object per line. Like the log, it is global to the process. It may be used anywhere on the
 * loop thread, even before it is opened; while it is off, a check costs one comparison. Callers never block on the
 * disk: lines that cannot be written are counted, and a later line reports their number.
 *
 *   if (hf_audit_wants(HF_AUDIT_DENIED))
 *       hf_audit_denied(&client, command->name, "key", key);
 *
 * writes:
 *   {"time":"2026-01-02T03:04:05.678Z","node":"n1","event":"denied","user":"alice","client":"10.0.0.7:5123",
 *    "client_id":17,"command":"get","result":"refused","reason":"key","objects":["orders:1"]}
 *
 * Callers pass names only, never values or passwords. The node that the client is connected to writes the line, even if
 * another node refused or executed the command. */
#ifndef HF_AUDIT_AUDIT_H
#define HF_AUDIT_AUDIT_H

#include "base/buf.h"
#include "base/env.h"
#include "base/stats.h"

#include <stdint.h>

enum hf_audit_kind {
    HF_AUDIT_NONE = 0,
    HF_AUDIT_LOGIN,      /* a successful or failed login */
    HF_AUDIT_DENIED,     /* the user lacks the permission for a command */
    HF_AUDIT_CONNECT,    /* with hf_audit_config.connections */
    HF_AUDIT_DISCONNECT, /* likewise */
    HF_AUDIT_USERS,      /* this and the following: commands that make changes, with their results */
    HF_AUDIT_SETTINGS,
    HF_AUDIT_MEMBERS,
    HF_AUDIT_BACKUP,
    HF_AUDIT_RESTORE,
    HF_AUDIT_SCRIPTS,
    HF_AUDIT_FLUSH,
    HF_AUDIT_SHUTDOWN,
    HF_AUDIT_TOPICS,
    HF_AUDIT_SCHEMA,
    HF_AUDIT_KINDS,
};

/* The client that caused an event. Its strings are borrowed for the call. Unknown members are 0, NULL or empty, and are
 * omitted. */
struct hf_audit_client {
    uint64_t id;
    const char *address;         /* host:port */
    struct hf_slice user;        /* for a failed login, the name that was tried */
    struct hf_slice certificate; /* the name in the certificate */
    struct hf_slice tenant;      /* empty = the root */
};

struct hf_audit_event {
    enum hf_audit_kind kind;
    struct hf_audit_client client;
    const char *command;            /* as in the command table: "acl|setuser" */
    struct hf_slice database;       /* of an SQL statement, unless it is `default` */
    const struct hf_slice *objects; /* the affected settings, members, users, scripts or key */
    uint32_t n_objects, step;       /* uses objects[0], objects[step] and so on; step 0 means 1 */
    const char *reason;             /* the reason for a refusal, or the enclosing command */
    struct hf_slice error;          /* first word of the error; empty on success; "UNKNOWN" if in doubt */
    uint64_t index, term;           /* position in the replicated log; 0 = none */
};

/* Private: one bit for each enabled kind. */
extern uint32_t hf_audit_wanted;

static inline bool hf_audit_wants(enum hf_audit_kind kind)
{
    return (hf_audit_wanted & 1u << kind) != 0;
}
/* Has no effect if the kind is disabled. Failed logins and refusals are limited to a number of lines per second, with a
 * lower limit for each user and host; suppressed lines are counted. Objects that do not fit into one line continue in
 * further lines. */
void hf_audit_write(const struct hf_audit_event *event);
/* Writes a refusal. The reason is "command", "key", "channel" or "table", and `object` is its name; or it is
 * "statement", for SQL that no user may run. */
void hf_audit_denied(const struct hf_audit_client *client, const char *command, const char *reason,
                     struct hf_slice object);

/* ---- startup and shutdown -------------------------------------------------------------------------- */

struct hf_audit_config {
    const char *file; /* "" = off, "stderr", or a path */
    bool connections; /* also log connections and disconnections */
};
/* Call it once. Returns false if the file cannot be opened or the thread cannot be created. */
bool hf_audit_open(struct hf_env *env, const struct hf_audit_config *config, struct hf_stats *stats);
/* Reopens the file asynchronously, after log rotation. */
void hf_audit_reopen(void);
/* Updates the metrics. */
void hf_audit_count(void);
/* Writes the pending lines, waiting at most one second, and disables the audit log. Call it before closing the env. */
void hf_audit_close(void);

#endif
