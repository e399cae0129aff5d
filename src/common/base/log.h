/* log.h: structured logging to stderr or a file, as text or JSON, with levels and a rate limit for each call site. The
 * process has one log, which main sets up. Thread-safe. After hf_log_start, no caller blocks on the disk or on the
 * reader of the log.
 *
 *   HF_LOG_INFO("consensus", "became leader", "term=%" PRIu64 " last=%" PRIu64, term, last);
 *
 * prints: 2026-01-02T03:04:05.678Z INFO consensus: became leader term=3 last=17
 * The format lists the fields as key=value pairs; in JSON, each becomes a member. */
#ifndef HF_BASE_LOG_H
#define HF_BASE_LOG_H

#include <stdint.h>

enum hf_log_level {
    HF_LOG_DEBUG_LEVEL = 0,
    HF_LOG_INFO_LEVEL,
    HF_LOG_WARN_LEVEL,
    HF_LOG_ERROR_LEVEL,
    HF_LOG_FATAL_LEVEL
};

/* A NULL path selects stderr. The prefix, unless NULL, is added to every line as node=prefix. Strings are copied.
 * Returns false if the file cannot be opened. */
bool hf_log_open(const char *path, enum hf_log_level min, bool json, const char *prefix);
/* Starts the thread that writes the lines. Lines that it cannot write in time are dropped, and their number is logged
 * in their place. Returns false if the thread cannot be created. */
bool hf_log_start(void);
/* Writes the pending lines, waiting at most one second. The last call in main. */
void hf_log_stop(void);
/* The same, for use before _exit. */
void hf_log_flush(void);
/* Reopens the file asynchronously, after log rotation. Has no effect if the log is stderr. */
void hf_log_reopen(void);
/* The number of lines dropped since the process started, excluding those suppressed by a rate limit. */
uint64_t hf_log_lost(void);
/* Prints a plain line on stderr for the operator, regardless of the log's file, level and format. */
void hf_log_tell(const char *fmt, ...) __attribute__((format(printf, 1, 2)));

/* Changes the prefix, for a joining node that has learned its name. Only one thread may call it, at most three times
 * after hf_log_open. */
void hf_log_set_prefix(const char *prefix);
/* Returns "" if there is no prefix. The string is valid until the process exits. */
const char *hf_log_prefix(void);
void hf_log_set_level(enum hf_log_level min);
bool hf_log_level_parse(const char *word, enum hf_log_level *out); /* debug info warn error */
/* Suppresses all output except level fatal, for tests and the simulator. */
void hf_log_silence(bool on);

struct hf_log_site { /* limits a call site to 20 lines per second, and counts the rest */
    _Atomic uint64_t window;
    _Atomic uint32_t lines;
};

void hf_log_write(struct hf_log_site *site, enum hf_log_level level, const char *module, const char *event,
                  const char *fmt, ...) __attribute__((format(printf, 5, 6)));
bool hf_log_wants(enum hf_log_level level);

#define HF_LOG_AT(level, module, event, ...)                                                                           \
    do {                                                                                                               \
        static struct hf_log_site hf_site_;                                                                            \
        if (hf_log_wants(level))                                                                                       \
            hf_log_write(&hf_site_, level, module, event, __VA_ARGS__);                                                \
    } while (0)
#define HF_LOG_DEBUG(module, event, ...) HF_LOG_AT(HF_LOG_DEBUG_LEVEL, module, event, __VA_ARGS__)
#define HF_LOG_INFO(module, event, ...)  HF_LOG_AT(HF_LOG_INFO_LEVEL, module, event, __VA_ARGS__)
#define HF_LOG_WARN(module, event, ...)  HF_LOG_AT(HF_LOG_WARN_LEVEL, module, event, __VA_ARGS__)
#define HF_LOG_ERROR(module, event, ...) HF_LOG_AT(HF_LOG_ERROR_LEVEL, module, event, __VA_ARGS__)

#endif
