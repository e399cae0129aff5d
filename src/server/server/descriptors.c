/* descriptors.c: see descriptors.h. */
#include "server/descriptors.h"

#include "members/idle.h"

#include <sys/resource.h>

/* For the clients that connect while maxclients is reached, until they have logged in. */
#define SPARE_MAX 512u

static uint64_t reserved_for(uint64_t io_threads)
{
    return HF_DESCRIPTORS_RESERVED + (io_threads > 1 ? io_threads * HF_DESCRIPTORS_OF_THREAD : 0);
}

uint32_t hf_descriptors_spare(uint64_t clients, uint64_t io_threads)
{
    uint64_t needed = clients + reserved_for(io_threads) + HF_IDLE_NODES_MAX;
    struct rlimit limit;

    if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur <= needed)
        return 0;
    return limit.rlim_cur - needed < SPARE_MAX ? (uint32_t)(limit.rlim_cur - needed) : SPARE_MAX;
}

/* The links of idle nodes and the spare descriptors are not reserved, because most nodes use none. They get what the
 * hard limit allows. */
static void make_optional_room(rlim_t want)
{
    struct rlimit limit;

    if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur >= want)
        return;
    limit.rlim_cur = want < limit.rlim_max ? want : limit.rlim_max;
    (void)setrlimit(RLIMIT_NOFILE, &limit);
}

uint64_t hf_descriptors_make_room(uint64_t clients, uint64_t io_threads)
{
    uint64_t reserved = reserved_for(io_threads), room;
    rlim_t want = clients + reserved;
    struct rlimit limit, higher;

    make_optional_room(want + HF_IDLE_NODES_MAX + SPARE_MAX);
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
