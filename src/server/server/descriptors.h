/* descriptors.h: determines how many clients fit within the limit on open files (RLIMIT_NOFILE). Some descriptors are
 * reserved for the node itself: journal segments, the database, directories to sync, the other members, and HTTP. */
#ifndef HF_SERVER_DESCRIPTORS_H
#define HF_SERVER_DESCRIPTORS_H

#include <stdint.h>

/* About 30 files, 40 segment files, 24 for the tier, two connections in each direction with each of 15 members,
 * HF_ADMIN_CONNECTIONS_MAX, and twice HF_CLIENTS_RESERVED. If the limit is less than twice this number, half of the
 * limit is reserved. */
#define HF_DESCRIPTORS_RESERVED 224u

/* The event loop of an I/O thread has an epoll instance, an io_uring, eventfds, a pipe and a spare descriptor. */
#define HF_DESCRIPTORS_OF_THREAD 7u

/* Raises the limit until `clients` fit, or as far as permitted. Returns the number that fit, from 1 to `clients`. */
uint64_t hf_descriptors_make_room(uint64_t clients, uint64_t io_threads);
/* After that: returns the number of further descriptors that connections on trial may use. */
uint32_t hf_descriptors_spare(uint64_t clients, uint64_t io_threads);

#endif
