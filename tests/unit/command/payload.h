/* payload.h: checks of a command's exact bytes in the log, and of how damaged payloads are handled. */
#ifndef HF_TESTS_COMMAND_PAYLOAD_H
#define HF_TESTS_COMMAND_PAYLOAD_H

#include "harness.h"

/* Run a line and compare its payload in the log with `hex`, in which spaces are ignored. */
void expect_payload(struct harness *h, const char *line, uint16_t op, const char *hex);

/* Apply the payload of the last logged command again: truncated at every length, with an extra byte, and filled with
 * random bytes. Each variant must be accepted or marked as malformed without a crash, and a malformed one must change
 * nothing. Pass false for `random` if the op would execute the random bytes. The store is unusable for other tests
 * afterwards. */
void check_damaged_payloads(struct harness *h, bool random);

#endif
