/* descriptors.c: see descriptors.h. */
#include "server/descriptors.h"

#include <sys/resource.h>

uint64_t hf_descriptors_make_room(uint64_t clients, uint64_t io_threads)
{
    uint64_t reserved = HF_DESCRIPTORS_RESERVED + (io_threads > 1 ? io_threads * HF_DESCRIPTORS_OF_THREAD : 0), room;
    rlim_t want = clients + reserved;
    struct rlimit limit, higher;

    if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur >= want)
        return clients;
    /* Above the hard limit only with privileges. */
    higher = (struct rlimit){want, limit.rlim_max > want ? limit.rlim_max : want};
    if (setrlimit(RLIMIT_NOFILE, &higher) == 0)
        return clients;
    higher = (struct rlimit){limit.rlim_max, limit.rlim_max};
    if (setrlimit(RLIMIT_NOFILE, &higher) == 0)
        limit = higher;
    reserved = limit.rlim_cur / 2 < reserved ? limit.rlim_cur / 2 : reserved;
    room = limit.rlim_cur - reserved;
    return room == 0 ? 1 : room < clients ? room : clients;
}
