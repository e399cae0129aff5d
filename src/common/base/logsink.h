/* logsink.h: where finished lines go: those of the log (log.c), and of others that must not wait for a disk either.
 *
 * Until hf_sink_start a line is written by the thread that has it. From then on a thread of its own writes, so that
 * nobody waits for a full disk cache or for a pipe that nobody reads: lines wait in memory, up to
 * HF_SINK_QUEUE_BYTES, and what comes beyond that is dropped and counted. Any thread may use all of it. */
#ifndef HF_BASE_LOGSINK_H
#define HF_BASE_LOGSINK_H

#include "base/line.h"

#include <limits.h>
#include <pthread.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define HF_SINK_QUEUE_BYTES (1u << 20) /* several thousand lines */

enum hf_sink_to {
    HF_SINK_FILE,   /* the file, or stderr when there is none */
    HF_SINK_STDERR, /* stderr, also when there is a file */
};

/* What a sink has to say about itself. */
enum hf_sink_news {
    HF_SINK_LOST,       /* so many lines are missing at this place */
    HF_SINK_FAILING,    /* a line could not be written, for the first time since one could; error says why */
    HF_SINK_OPENED,     /* the file was opened again */
    HF_SINK_NOT_OPENED, /* it could not be: lines go on into the old one; error says why */
};
struct hf_sink_told {
    enum hf_sink_news news;
    uint64_t lines;
    const char *path;
    int error;
};

/* One for each file, in static memory: they last as long as the process. */
struct hf_sink {
    const char *thread_name;
    char (*room)[HF_SINK_QUEUE_BYTES]; /* two; pages of them are taken when they are used */
    unsigned mode;                     /* of a new file */
    /* Called by whoever writes, where the line is to stand: puts it into out, which has HF_LINE_BYTES, and returns its
     * length; 0 = none. */
    size_t (*tell)(char *out, const struct hf_sink_told *told);

    /* private */
    char path[PATH_MAX]; /* "" = stderr; set before the thread runs */
    _Atomic uint64_t n_lost, n_written;

    /* Once the thread runs, only that uses these. */
    int fd;            /* 0 = not opened yet: stderr */
    bool is_cut;       /* the last write to fd ended in the middle of a line */
    bool is_failing;   /* the last line could not be written */
    bool is_gone;      /* the file was deleted, and there is no new one */
    uint64_t n_untold; /* lost, and no line says so yet */

    /* lock guards the rest */
    pthread_mutex_t lock;
    pthread_cond_t has_work, has_written;
    pthread_t thread;
    bool is_running, is_waiting, is_stopping, wants_reopen;
    char *filling, *writing;
    size_t len;                /* of filling */
    uint64_t n_lost_now;       /* since the buffers last changed places */
    uint64_t n_put, n_settled; /* lines that were put into a buffer; that left one */
};

/* Before other threads start. path NULL = stderr; false when the file cannot be opened. */
bool hf_sink_open(struct hf_sink *s, const char *path);
bool hf_sink_start(struct hf_sink *s);
/* Ends the thread after it has written what waits; leaves it behind when that takes longer than the limit. */
void hf_sink_stop(struct hf_sink *s, uint32_t limit_ms);
/* A whole line of at most HF_LINE_BYTES, with its end. Copied. */
void hf_sink_put(struct hf_sink *s, const char *line, size_t n, enum hf_sink_to to);
/* For the last words of a process: to the file and to stderr, written when it returns, or lost because that took longer
 * than a second each. */
void hf_sink_put_last(struct hf_sink *s, const char *line, size_t n);
/* Waits until everything put so far is written or lost, at most that long. */
void hf_sink_flush(struct hf_sink *s, uint32_t limit_ms);
/* The thread opens the file again under its name, behind the lines put so far. Nothing when there is none. A file that
 * was deleted is opened again without being asked for. */
void hf_sink_reopen(struct hf_sink *s);
uint64_t hf_sink_lost(const struct hf_sink *s); /* lines dropped since the process began */
uint64_t hf_sink_written(const struct hf_sink *s);

#endif
