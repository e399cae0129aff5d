/* assert.h: assertions, which stay enabled in release builds, and fatal errors. Stopping costs one replica, whereas
 * continuing with a wrong state can corrupt all of them. */
#ifndef HF_BASE_ASSERT_H
#define HF_BASE_ASSERT_H

/* Logs `file:line: expr` at level fatal and calls abort(). Thread-safe. */
[[noreturn, gnu::cold]] void hf_assert_failed(const char *file, int line, const char *expr);

/* Reports an error that the node cannot survive, such as a failed fsync, damaged state or an impossible step of the
 * consensus core. Logs the message and exits with status 70 without running destructors. Thread-safe. */
[[noreturn]] void hf_fatal(const char *fmt, ...) __attribute__((format(printf, 1, 2), cold));

#define HF_ASSERT(expr) ((expr) ? (void)0 : hf_assert_failed(__FILE__, __LINE__, #expr))

#define HF_UNREACHABLE()                   hf_assert_failed(__FILE__, __LINE__, "unreachable")
#define HF_CONTAINER_OF(ptr, type, member) ((type *)(void *)((char *)(ptr) - offsetof(type, member)))

#endif
