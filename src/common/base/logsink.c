/* logsink.c: the queue of log lines and the thread that writes them. See logsink.h.
 *
 * Callers append lines to one buffer while the thread writes the other; then the buffers are swapped. A line is lost if
 * its buffer is full. Lost lines therefore always fall between two buffers, and that is where their number is reported.
 * A line that cannot be written, because the disk is full or the pipe has no reader, also counts as lost. */
#include "base/logsink.h"

#include "base/err.h"
#include "base/open.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

/* How long a line waits that goes to stderr beside the log: it must not hold up the log for ever. */
#define STDERR_PATIENCE_MS 1000

/* Before each line in a buffer. */
struct record {
    uint32_t len;
    uint32_t to;
};

/* ---- writing ---------------------------------------------------------------------------------------------- */

static int open_file(const struct hf_sink *s, const char *path)
{
    return hf_open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, (int)s->mode);
}

static int file_of(const struct hf_sink *s)
{
    return s->fd > 0 ? s->fd : STDERR_FILENO;
}

/* Returns how many bytes went out. patience_ms: for each part of it, -1 = for ever. */
static size_t write_all(int fd, const char *p, size_t n, int patience_ms)
{
    struct pollfd ready = {.fd = fd, .events = POLLOUT};
    size_t done = 0;

    while (done < n) {
        ssize_t rc;

        if (patience_ms >= 0 && poll(&ready, 1, patience_ms) == 0)
            break;
        rc = write(fd, p + done, n - done);
        if (rc >= 0)
            done += (size_t)rc;
        else if (errno == EAGAIN) /* whoever gave us stderr set it to non-blocking */
            (void)poll(&ready, 1, patience_ms);
        else if (errno != EINTR)
            break;
    }
    return done;
}

/* ---- the thread ---------------------------------------------------------------------------------------- */

static bool write_whole(struct hf_sink *s, const char *p, size_t n)
{
    struct stat st;
    size_t done;

    if (s->is_gone) {
        errno = ENOENT;
        return false;
    }
    if (s->is_cut && write_all(file_of(s), "\n", 1, -1) == 0)
        return false;
    s->is_cut = false;
    done = write_all(file_of(s), p, n, -1);
    if (done == n)
        return true;
    if (done > 0) { /* half a line goes again where that is possible */
        int error = errno;

        s->is_cut = s->path[0] == '\0' || fstat(s->fd, &st) != 0 || ftruncate(s->fd, st.st_size - (off_t)done) != 0;
        errno = error;
    }
    return false;
}

/* What the sink says about itself; false when that could not be written. */
static bool tell(struct hf_sink *s, enum hf_sink_news news, uint64_t lines, int error)
{
    struct hf_sink_told told = {.news = news, .lines = lines, .path = s->path, .error = error};
    char line[HF_LINE_BYTES];
    size_t len = s->tell(line, &told);

    return len == 0 || write_whole(s, line, len);
}

static void tell_lost(struct hf_sink *s)
{
    if (s->n_untold > 0 && !s->is_gone && tell(s, HF_SINK_LOST, s->n_untold, 0))
        s->n_untold = 0;
}

static void write_line(struct hf_sink *s, const char *p, size_t n, enum hf_sink_to to)
{
    bool is_written;

    if (to == HF_SINK_FILE) {
        tell_lost(s);
        is_written = write_whole(s, p, n);
        if (!is_written && !s->is_failing)
            (void)tell(s, HF_SINK_FAILING, 0, hf_err_from_errno(errno));
        s->is_failing = !is_written;
        s->n_untold += !is_written;
    } else {
        is_written = write_all(STDERR_FILENO, p, n, STDERR_PATIENCE_MS) == n;
    }
    atomic_fetch_add_explicit(is_written ? &s->n_written : &s->n_lost, 1, memory_order_relaxed);
}

static bool open_again(struct hf_sink *s)
{
    int fd = open_file(s, s->path);

    if (fd < 0)
        return false;
    close(s->fd);
    s->fd = fd;
    s->is_cut = s->is_gone = false;
    (void)tell(s, HF_SINK_OPENED, 0, 0);
    return true;
}

/* Lines in a file that was deleted are lost, though it takes them. */
static void look_for_file(struct hf_sink *s)
{
    struct stat st;

    if (s->path[0] != '\0' && (s->is_gone || (fstat(s->fd, &st) == 0 && st.st_nlink == 0)))
        s->is_gone = !open_again(s);
}

static void write_buffer(struct hf_sink *s, const char *buffer, size_t len)
{
    struct record r;

    for (size_t at = 0; at < len; at += sizeof r + r.len) {
        memcpy(&r, buffer + at, sizeof r);
        write_line(s, buffer + at + sizeof r, r.len, (enum hf_sink_to)r.to);
    }
}

/* False when it is time to end. Called and left with the lock held. */
static bool wait_for_work(struct hf_sink *s)
{
    while (s->len == 0 && s->n_lost_now == 0 && !s->wants_reopen) {
        if (s->is_stopping)
            return false;
        s->is_waiting = true;
        pthread_cond_wait(&s->has_work, &s->lock);
    }
    s->is_waiting = false;
    return true;
}

static void *writer_main(void *arg)
{
    struct hf_sink *s = arg;

    pthread_setname_np(pthread_self(), s->thread_name);
    hf_open_may_wait(true);
    pthread_mutex_lock(&s->lock);
    while (wait_for_work(s)) {
        char *buffer = s->filling;
        size_t len = s->len;
        uint64_t n_put = s->n_put, n_lost = s->n_lost_now;
        bool wants_reopen = s->wants_reopen;

        s->filling = s->writing;
        s->writing = buffer;
        s->len = 0;
        s->n_lost_now = 0;
        s->wants_reopen = false;
        pthread_mutex_unlock(&s->lock);
        look_for_file(s);
        write_buffer(s, buffer, len);
        s->n_untold += n_lost;
        tell_lost(s);
        if (wants_reopen && !open_again(s))
            (void)tell(s, HF_SINK_NOT_OPENED, 0, hf_err_from_errno(errno));
        pthread_mutex_lock(&s->lock);
        s->n_settled = n_put;
        pthread_cond_broadcast(&s->has_written);
    }
    pthread_mutex_unlock(&s->lock);
    return NULL;
}

static void wake_writer(struct hf_sink *s)
{
    if (s->is_waiting)
        pthread_cond_signal(&s->has_work);
    s->is_waiting = false;
}

/* ---- the side of those who have lines -------------------------------------------------------------------- */

bool hf_sink_open(struct hf_sink *s, const char *path)
{
    int fd = STDERR_FILENO;

    if (path != NULL) {
        if (strlen(path) >= sizeof s->path)
            return false;
        fd = open_file(s, path);
        if (fd < 0)
            return false;
    }
    if (s->fd > STDERR_FILENO)
        close(s->fd);
    s->fd = fd;
    snprintf(s->path, sizeof s->path, "%s", path != NULL ? path : "");
    return true;
}

bool hf_sink_start(struct hf_sink *s)
{
    pthread_condattr_t attr;
    sigset_t all, before;
    int rc;

    pthread_condattr_init(&attr);
    pthread_condattr_setclock(&attr, CLOCK_MONOTONIC);
    pthread_cond_init(&s->has_work, NULL);
    pthread_cond_init(&s->has_written, &attr);
    pthread_condattr_destroy(&attr);
    s->filling = s->room[0];
    s->writing = s->room[1];
    s->is_stopping = false;
    sigfillset(&all); /* signals are for the loop thread */
    pthread_sigmask(SIG_SETMASK, &all, &before);
    rc = pthread_create(&s->thread, NULL, writer_main, s);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    s->is_running = rc == 0;
    return s->is_running;
}

void hf_sink_put(struct hf_sink *s, const char *line, size_t n, enum hf_sink_to to)
{
    struct record r = {.len = (uint32_t)n, .to = to};

    pthread_mutex_lock(&s->lock);
    if (!s->is_running) {
        pthread_mutex_unlock(&s->lock);
        if (write_all(to == HF_SINK_FILE ? file_of(s) : STDERR_FILENO, line, n, -1) == n)
            atomic_fetch_add_explicit(&s->n_written, 1, memory_order_relaxed);
        return;
    }
    if (s->n_lost_now > 0 || s->len + sizeof r + n > HF_SINK_QUEUE_BYTES) {
        s->n_lost_now++;
        atomic_fetch_add_explicit(&s->n_lost, 1, memory_order_relaxed);
    } else {
        memcpy(s->filling + s->len, &r, sizeof r);
        memcpy(s->filling + s->len + sizeof r, line, n);
        s->len += sizeof r + n;
        s->n_put++;
    }
    wake_writer(s);
    pthread_mutex_unlock(&s->lock);
}

void hf_sink_put_last(struct hf_sink *s, const char *line, size_t n)
{
    hf_sink_put(s, line, n, HF_SINK_FILE);
    hf_sink_flush(s, STDERR_PATIENCE_MS);
    if (s->path[0] != '\0')
        (void)write_all(STDERR_FILENO, line, n, STDERR_PATIENCE_MS);
}

static struct timespec after_ms(uint32_t ms)
{
    struct timespec t;

    clock_gettime(CLOCK_MONOTONIC, &t);
    t.tv_sec += ms / 1000;
    t.tv_nsec += (long)(ms % 1000) * 1000000;
    if (t.tv_nsec >= 1000000000) {
        t.tv_sec++;
        t.tv_nsec -= 1000000000;
    }
    return t;
}

static bool flush_by(struct hf_sink *s, const struct timespec *until)
{
    uint64_t n_put = s->n_put;
    int rc = 0;

    while (s->n_settled < n_put && rc == 0)
        rc = pthread_cond_timedwait(&s->has_written, &s->lock, until);
    return s->n_settled >= n_put;
}

void hf_sink_flush(struct hf_sink *s, uint32_t limit_ms)
{
    struct timespec until = after_ms(limit_ms);

    pthread_mutex_lock(&s->lock);
    if (s->is_running)
        (void)flush_by(s, &until);
    pthread_mutex_unlock(&s->lock);
}

void hf_sink_stop(struct hf_sink *s, uint32_t limit_ms)
{
    struct timespec until = after_ms(limit_ms);
    bool is_done;

    pthread_mutex_lock(&s->lock);
    if (!s->is_running) {
        pthread_mutex_unlock(&s->lock);
        return;
    }
    is_done = flush_by(s, &until);
    s->is_stopping = true;
    wake_writer(s);
    if (is_done)
        s->is_running = false;
    pthread_mutex_unlock(&s->lock);
    if (is_done)
        pthread_join(s->thread, NULL);
    else
        pthread_detach(s->thread); /* it hangs in a write; lines go on into its queue, and the process ends */
}

void hf_sink_reopen(struct hf_sink *s)
{
    pthread_mutex_lock(&s->lock);
    s->wants_reopen = s->path[0] != '\0';
    wake_writer(s);
    pthread_mutex_unlock(&s->lock);
}

uint64_t hf_sink_lost(const struct hf_sink *s)
{
    return atomic_load_explicit(&s->n_lost, memory_order_relaxed);
}

uint64_t hf_sink_written(const struct hf_sink *s)
{
    return atomic_load_explicit(&s->n_written, memory_order_relaxed);
}
