/* probe_format.h: the result of the SQL function hf_probe, with which a client of SQL.PAGES finds out whether its
 * SQLite computes an index as the server's does. The server chooses the queries and their arguments, so it can improve
 * them without a change of the clients. The encoding is permanent:
 *
 *   u64 library, or 0 if all compute the index alike; nothing follows if there is no query
 *   u32 parameters, u32 cases, bytes values
 *   to the end: bytes expression, bytes query, and for each case the u64 digest of the query's only value
 *
 * `values` has the parameters of each case in turn. A value is SQLite's u8 type and bytes; those of a number are a u64.
 * A case is not compared if its digest is 0, or if it fails in the client. */
#ifndef HF_PIPELINE_PROBE_FORMAT_H
#define HF_PIPELINE_PROBE_FORMAT_H

#include "base/buf.h"

/* FNV-1a of the type and the bytes, with the highest bit set. */
static inline uint64_t hf_probe_digest(int type, struct hf_slice bytes)
{
    const uint64_t prime = UINT64_C(0x100000001b3);
    uint64_t hash = (UINT64_C(0xcbf29ce484222325) ^ (uint8_t)type) * prime;

    for (size_t i = 0; i < bytes.len; i++)
        hash = (hash ^ bytes.ptr[i]) * prime;
    return hash | UINT64_C(1) << 63;
}

/* Both zeros are one key of an index. */
static inline uint64_t hf_probe_real_bits(double real)
{
    uint64_t bits;

    memcpy(&bits, &real, sizeof bits);
    return bits << 1 != 0 ? bits : 0;
}

#endif
