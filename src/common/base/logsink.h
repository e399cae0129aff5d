/* logsink.h: the destination of finished lines, for the log (log.c) and other writers that must not block on a disk.
 *
 * Until hf_sink_start, the calling thread writes each line. Afterwards a dedicated thread does, so that no caller
 * blocks on a full disk cache or an unread pipe. Up to HF_SINK_QUEUE_BYTES of lines are queued in memory; further lines
 * are dropped and counted. Thread-safe. */
#ifndef HF_BASE_LOGSINK_H
#define HF_BASE_LOGSINK_H

#include "base/line.h"

#include <limits.h>
#include <pthread.h>
#include <stddef.h>
#include <stdint.h>

#define HF_SINK_QUEUE_BYTES (1u << 20) /* several thousand lines */

enum hf_sink_to {
    HF_SINK_FILE,   /* the file, or stderr if there is none */
    HF_SINK_STDERR, /* stderr, even if there is a file */
};

/* Events that a sink reports about itself. */
enum hf_sink_news {
    HF_SINK_LOST,       /* `lines` lines are missing here */
    HF_SINK_FAILING,    /* the first failed write after a successful one; see `error` */
    HF_SINK_OPENED,     /* the file was reopened */
    HF_SINK_NOT_OPENED, /* reopening failed, so the old file stays in use; see `error` */
};
struct hf_sink_told {
    enum hf_sink_news news;
    uint64_t lines;
    const char *path;
    int error;
};

/* One for each file. It must have static storage duration. */
struct hf_sink {
    const char *thread_name;
    char (*room)[HF_SINK_QUEUE_BYTES]; /* two buffers; their pages are allocated on first use */
    unsigned mode;                     /* of a new file */
    /* Called by the writing thread to format a report for the current position. Fills `out`, which has HF_LINE_BYTES,
     * and returns the length, or 0 for no line. */
    size_t (*tell)(char *out, const struct hf_sink_told *told);

    /* private */
    char path[PATH_MAX]; /* "" = stderr; set before the thread runs */
    _Atomic uint64_t n_lost, n_written;

    /* Only the thread uses these once it runs. */
    int fd;            /* 0 = not opened yet: stderr */
    bool is_cut;       /* the last write to fd ended in the middle of a line */
    bool is_failing;   /* the last line could not be written */
    bool is_gone;      /* the file was deleted and could not be recreated */
    uint64_t n_untold; /* lost lines that have not been reported yet */

    /* `lock` protects the remaining members. */
    pthread_mutex_t lock;
    pthread_cond_t has_work, has_written;
    pthread_t thread;
    bool is_running, is_waiting, is_stopping, wants_reopen;
    char *filling, *writing;
    size_t len;                /* of filling */
    uint64_t n_lost_now;       /* since the last swap of the buffers */
    uint64_t n_put, n_settled; /* lines that have entered a buffer, and that have left one */
};

/* Call this before other threads start. A NULL path selects stderr. Returns false if the file cannot be opened. */
bool hf_sink_open(struct hf_sink *s, const char *path);
bool hf_sink_start(struct hf_sink *s);
/* Stops the thread after it has written the queued lines, or abandons it after limit_ms. */
void hf_sink_stop(struct hf_sink *s, uint32_t limit_ms);
/* Copies one complete line of at most HF_LINE_BYTES, including its newline. */
void hf_sink_put(struct hf_sink *s, const char *line, size_t n, enum hf_sink_to to);
/* Writes the final message of a process to the file and to stderr, and waits at most one second for each. */
void hf_sink_put_last(struct hf_sink *s, const char *line, size_t n);
/* Waits at most limit_ms until all queued lines are written or lost. */
void hf_sink_flush(struct hf_sink *s, uint32_t limit_ms);
/* Makes the thread reopen the file, if there is one, after the lines queued so far. A deleted file is reopened
 * automatically. */
void hf_sink_reopen(struct hf_sink *s);
uint64_t hf_sink_lost(const struct hf_sink *s); /* lines dropped since the process began */
uint64_t hf_sink_written(const struct hf_sink *s);

#endif
