/* configuration.h: the members of a cluster, as stored in a configuration entry of the log. The encoding is libraft's
 * but the types are ours, so that a data directory can be read and written without libraft. */
#ifndef HF_DATADIR_CONFIGURATION_H
#define HF_DATADIR_CONFIGURATION_H

#include "base/buf.h"
#include "base/err.h"

#include <stdint.h>

#define HF_CONFIGURATION_SERVERS_MAX 255u

/* The numbers are those of the encoding. */
enum hf_configuration_role {
    HF_CONFIGURATION_STANDBY = 0, /* a learner: receives the log, but has no vote */
    HF_CONFIGURATION_VOTER = 1,
    HF_CONFIGURATION_SPARE = 2 /* receives nothing: has not joined yet, or only prevents reuse of its id */
};

struct hf_configuration_server {
    uint64_t id;
    const char *address; /* as hf_member_format writes it; not owned */
    enum hf_configuration_role role;
};

struct hf_configuration {
    uint32_t n;
    struct hf_configuration_server servers[HF_CONFIGURATION_SERVERS_MAX];
};

/* Appends the encoding to `out`. Takes 1 to HF_CONFIGURATION_SERVERS_MAX servers; ids and addresses must be unique. */
void hf_configuration_encode(const struct hf_configuration *conf, struct hf_buf *out);

/* Returns HF_E_INVALID for anything that libraft would not have encoded; libraft can safely decode the rest. The
 * addresses in *out point into `bytes`. Allocates nothing. */
HF_MUST_CHECK int hf_configuration_decode(struct hf_slice bytes, struct hf_configuration *out);

uint32_t hf_configuration_voters(const struct hf_configuration *conf);

#endif
