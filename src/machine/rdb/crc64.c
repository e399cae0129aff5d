/* crc64.c: the checksum of files and payloads. See rdb.h. */
#include "rdb/rdb.h"

#include <isa-l/crc64.h>

/* ISA-L inverts the initial and the final value, and Redis does not. */
uint64_t hf_rdb_crc64(uint64_t crc, const void *data, size_t n)
{
    return ~crc64_jones_refl(~crc, data, n);
}
