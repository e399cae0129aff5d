/* descriptors.h: how many clients fit the limit of open files (RLIMIT_NOFILE). A part of the descriptors stays for what
 * the node itself opens: the journal's segments, the database, directories to sync, the other members, HTTP. */
#ifndef HF_SERVER_DESCRIPTORS_H
#define HF_SERVER_DESCRIPTORS_H

#include <stdint.h>

/* About 30 files, two connections with each of 15 members in each direction, HF_ADMIN_CONNECTIONS_MAX pages. Where the
 * limit is below twice this, half of it. */
#define HF_DESCRIPTORS_RESERVED 128u

/* Raises the limit so far that this many clients fit, or as far as it may be raised. Returns how many fit then:
 * `clients` or less, at least 1. */
uint64_t hf_descriptors_make_room(uint64_t clients);

#endif
