/* report.c: the messages of failures. See report.h. */
#include "extension/report.h"

#include "reach/variables.h"

#include <errno.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define PREFIX "holdfast: "

/* Standard error may be a pipe without a reader, which must not end the program. */
static void print(const char *line, size_t len)
{
    sigset_t broken_pipe, before;

    sigemptyset(&broken_pipe);
    sigaddset(&broken_pipe, SIGPIPE);
    pthread_sigmask(SIG_BLOCK, &broken_pipe, &before);
    if (write(STDERR_FILENO, line, len) < 0 && errno == EPIPE && !sigismember(&before, SIGPIPE))
        (void)sigtimedwait(&broken_pipe, NULL, &(struct timespec){0});
    pthread_sigmask(SIG_SETMASK, &before, NULL);
}

int report(const struct host *host, int code, const char *format, ...)
{
    const char *quiet = hf_reach_getenv("HOLDFAST_QUIET");
    char line[sizeof PREFIX + REPORT_BYTES] = PREFIX;
    size_t len = strlen(PREFIX);
    va_list arguments;

    va_start(arguments, format);
    vsnprintf(line + len, REPORT_BYTES, format, arguments);
    va_end(arguments);
    for (; line[len] != '\0'; len++)
        if ((unsigned char)line[len] < ' ')
            line[len] = ' ';
    if (host != NULL)
        host->api->log(code, "%s", line);
    line[len++] = '\n';
    if ((code & 0xff) != SQLITE_BUSY && (quiet == NULL || strcmp(quiet, "1") != 0))
        print(line, len);
    return code;
}
