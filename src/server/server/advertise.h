/* advertise.h: derives the addresses that a node advertises to clients from its settings. */
#ifndef HF_SERVER_ADVERTISE_H
#define HF_SERVER_ADVERTISE_H

#include "config/config.h"
#include "members/endpoints.h"

/* The address for Redis clients: the port without TLS, if there is one. */
void hf_advertise_client_address(const struct hf_config *c, char out[HF_CONFIG_LISTEN_BYTES]);
struct hf_endpoints hf_advertise_endpoints(const struct hf_config *c);
/* Checks a pair of CONFIG SET that has valid syntax. Refuses an advertised address that clients would not receive. */
bool hf_advertise_check(const struct hf_config *c, struct hf_slice name, struct hf_slice value, char *err,
                        size_t err_size);

#endif
