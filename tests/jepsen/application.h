/* application.h: processes that use SQLite with the extension. Several clients share one, and each has a thread and a
 * SQLite connection in it. The histories stay in the harness, so an application can be killed at any time.
 *
 *     application_main.c    the process
 *     applications.c        starts, watches and stops the processes, on the main thread
 *     application_client.c  a client's statements, and the meaning of their result codes
 *     fault_client.c        the faults
 *
 * A client passes one end of a socket pair through the application's standard input. Requests and replies on it are
 * arrays of strings in Redis' protocol. */
#ifndef HF_JEPSEN_APPLICATION_H
#define HF_JEPSEN_APPLICATION_H

#include "jepsen/run.h"

#include <signal.h>

#define HJ_APPLICATIONS        3u
#define HJ_APPLICATION_COMMAND "application"
#define HJ_SIGNAL_DISCONNECT   SIGURG /* harmless before the process has installed its handler */

enum { HJ_REQUEST_URI, HJ_REQUEST_BUSY_MS, HJ_REQUEST_SQL, HJ_REQUEST_WORDS };
/* The text is the message of an error, or the concatenated first column. After an error, no transaction is open. */
enum { HJ_REPLY_CODE, HJ_REPLY_STAGE, HJ_REPLY_TEXT, HJ_REPLY_WORDS };

struct hj_application {
    unsigned number;
    pid_t pid;
    int input[2]; /* the harness keeps both ends, so that new clients wait for a restart */
    atomic_uint n_in_stage[HJ_STAGES];
    atomic_bool has_trouble;
    char trouble[512]; /* the first one that a client has seen */
};

/* Arguments: the library, and the addresses of the nodes. Returns the exit code. */
int hj_application_main(char **arguments);

/* These do nothing without --extension. On failure, the first prints a message and returns false. */
bool hj_applications_start(struct hj_load *l);
/* Records a trouble for each process that has ended by itself, and restarts it. */
void hj_applications_watch(struct hj_load *l);
/* After the faults: records a trouble unless each client of an application commits again in time. */
void hj_applications_await_commits(struct hj_load *l);
/* After the clients have stopped. Records the troubles that they have seen. */
void hj_applications_stop(struct hj_load *l);
void hj_applications_describe(const struct hj_faults *f, struct hf_buf *out);
/* Kills the process, and starts another. */
void hj_application_replace(struct hj_load *l, struct hj_application *a);

/* Decides whether the client's next transaction runs in its application, and if so selects the database and the login.
 * Without a user, the login is that of the harness. */
bool hj_application_choose(struct hj_client *c, const char *database, const char *user, const char *password);
/* Runs one statement. On success, *text is its result, which the caller frees; `text` may be NULL. */
enum hj_fate hj_application_run(struct hj_client *c, const char *sql, char **text);
/* Closes the client's connection, which rolls its transaction back. */
void hj_application_leave(struct hj_client *c);
/* Makes the run invalid. */
void hj_application_blame(struct hj_client *c, const char *sql, const char *result);

#endif
