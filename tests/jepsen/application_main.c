/* application_main.c: a process that loads the extension into SQLite, and runs the statements of clients. It ends with
 * its standard input. See application.h. */
#include "jepsen/application.h"

#include <errno.h>
#include <hiredis/hiredis.h>
#include <poll.h>
#include <sqlite3.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#define DESCRIPTORS_MAX 256 /* that the fault examines */

static atomic_uint n_threads;

static int execute(sqlite3 *db, const char *sql, struct hf_buf *text)
{
    sqlite3_stmt *statement = NULL;
    int rc = sqlite3_prepare_v2(db, sql, -1, &statement, NULL);

    if (rc != SQLITE_OK)
        return rc;
    while (sqlite3_step(statement) == SQLITE_ROW) {
        const char *value = (const char *)sqlite3_column_text(statement, 0);

        hf_buf_printf(text, "%s", value ? value : "");
    }
    return sqlite3_finalize(statement);
}

static int open_database(sqlite3 **db, const redisReply *request)
{
    int rc = sqlite3_open_v2(request->element[HJ_REQUEST_URI]->str, db,
                             SQLITE_OPEN_READWRITE | SQLITE_OPEN_URI | SQLITE_OPEN_EXRESCODE, NULL);

    if (rc == SQLITE_OK)
        return sqlite3_busy_timeout(*db, (int)strtol(request->element[HJ_REQUEST_BUSY_MS]->str, NULL, 10));
    sqlite3_close(*db);
    *db = NULL;
    return rc;
}

static enum hj_stage stage_of(sqlite3 *db)
{
    if (!db || sqlite3_get_autocommit(db))
        return HJ_STAGE_IDLE;
    return sqlite3_txn_state(db, NULL) == SQLITE_TXN_WRITE ? HJ_STAGE_WRITING : HJ_STAGE_READING;
}

static void explain(sqlite3 *db, int rc, struct hf_buf *text)
{
    text->len = 0;
    if (db && ((rc & 0xff) == SQLITE_IOERR || rc == SQLITE_ABORT || rc == SQLITE_FULL))
        (void)execute(db, "PRAGMA holdfast_error", text);
    else
        hf_buf_printf(text, "%s", db ? sqlite3_errmsg(db) : sqlite3_errstr(rc));
}

static bool answer(redisContext *client, sqlite3 **db, const redisReply *request)
{
    int rc = *db ? SQLITE_OK : open_database(db, request);
    struct hf_buf text = {0};
    bool ok;

    if (rc == SQLITE_OK)
        rc = execute(*db, request->element[HJ_REQUEST_SQL]->str, &text);
    if (rc != SQLITE_OK)
        explain(*db, rc, &text);
    if (rc != SQLITE_OK && stage_of(*db) != HJ_STAGE_IDLE)
        (void)execute(*db, "ROLLBACK", &text); /* the client checks the stage */
    hf_buf_put_u8(&text, 0);
    ok = redisAppendCommand(client, "%d %d %s", rc, (int)stage_of(*db), (const char *)text.data) == REDIS_OK;
    hf_buf_free(&text);
    return ok;
}

static void *serve(void *client)
{
    sqlite3 *db = NULL;
    void *received;

    for (bool ok = true; ok && redisGetReply(client, &received) == REDIS_OK;) {
        const redisReply *request = received;

        ok = request->elements == HJ_REQUEST_WORDS && answer(client, &db, request);
        freeReplyObject(received);
    }
    sqlite3_close(db);
    redisFree(client);
    n_threads--;
    return NULL;
}

/* Returns a socket, or -1 at the end of the input. */
static int receive_client(void)
{
    alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof(int))];
    char byte;
    struct msghdr message = {.msg_iov = &(struct iovec){&byte, 1},
                             .msg_iovlen = 1,
                             .msg_control = control,
                             .msg_controllen = sizeof control};
    const struct cmsghdr *header = recvmsg(STDIN_FILENO, &message, 0) == 1 ? CMSG_FIRSTHDR(&message) : NULL;
    int fd = -1;

    if (header)
        memcpy(&fd, CMSG_DATA(header), sizeof fd);
    return fd;
}

/* All TCP sockets of this process belong to the extension. */
static void disconnect(int signal)
{
    int saved = errno;

    (void)signal;
    for (int fd = STDERR_FILENO + 1; fd < DESCRIPTORS_MAX; fd++) {
        int domain = AF_UNIX;

        if (getsockopt(fd, SOL_SOCKET, SO_DOMAIN, &domain, &(socklen_t){sizeof domain}) == 0 && domain != AF_UNIX)
            shutdown(fd, SHUT_RDWR);
    }
    errno = saved;
}

static bool load(const char *library, const char *servers)
{
    static const char *const unwanted[] = {"HOLDFAST_USER", "HOLDFAST_TLS", "HOLDFAST_SQLITE_TENANT"};
    char *error = NULL;
    sqlite3 *db = NULL;
    bool ok;

    for (size_t i = 0; i < sizeof unwanted / sizeof unwanted[0]; i++)
        unsetenv(unwanted[i]);
    ok = setenv("HOLDFAST_SERVER", servers, 1) == 0 && sqlite3_open(":memory:", &db) == SQLITE_OK &&
         sqlite3_enable_load_extension(db, 1) == SQLITE_OK &&
         sqlite3_load_extension(db, library, "sqlite3_holdfastsqlite_init", &error) == SQLITE_OK;
    if (!ok)
        fprintf(stderr, "holdfast-jepsen: cannot load the extension: %s\n", error ? error : "out of memory");
    sqlite3_free(error);
    sqlite3_close(db);
    return ok;
}

int hj_application_main(char **arguments)
{
    signal(SIGPIPE, SIG_DFL); /* the extension must not raise it */
    sigaction(HJ_SIGNAL_DISCONNECT, &(struct sigaction){.sa_handler = disconnect, .sa_flags = SA_RESTART}, NULL);
    if (!load(arguments[0], arguments[1]))
        return HJ_EXIT_BROKEN;
    for (int fd = receive_client(); fd >= 0; fd = receive_client()) {
        redisContext *client = redisConnectFd(fd);
        pthread_t thread;

        n_threads++;
        if (!client || pthread_create(&thread, NULL, serve, client) != 0 || pthread_detach(thread) != 0)
            return HJ_EXIT_BROKEN;
    }
    while (n_threads != 0)
        (void)poll(NULL, 0, 10);
    return HJ_EXIT_VALID;
}
