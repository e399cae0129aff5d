/* configuration.h: the members of a cluster as a configuration entry of the log holds them. The bytes are libraft's,
 * the types are our own, so that a data directory can be read and written without libraft. */
#ifndef HF_DATADIR_CONFIGURATION_H
#define HF_DATADIR_CONFIGURATION_H

#include "base/buf.h"
#include "base/err.h"

#include <stdbool.h>
#include <stdint.h>

#define HF_CONFIGURATION_SERVERS_MAX 255u

/* The numbers are those of the encoding. */
enum hf_configuration_role {
    HF_CONFIGURATION_STANDBY = 0, /* gets the log, has no vote: a learner */
    HF_CONFIGURATION_VOTER = 1,
    HF_CONFIGURATION_SPARE = 2 /* gets nothing: has not joined yet, or only keeps its id from being used again */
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

/* HF_E_INVALID for anything that libraft would not have encoded; libraft can decode the rest. The addresses in *out
 * point into `bytes`. Allocates nothing. */
HF_MUST_CHECK int hf_configuration_decode(struct hf_slice bytes, struct hf_configuration *out);

uint32_t hf_configuration_voters(const struct hf_configuration *conf);

#endif
