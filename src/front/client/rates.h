/* rates.h: with several shards, applies the rate limits of users to the whole cluster. Loop thread only. */
#ifndef HF_CLIENT_RATES_H
#define HF_CLIENT_RATES_H

#include "client/client.h"
#include "mesh/mesh.h"

struct hf_rates;

/* Both are borrowed until hf_rates_stop. */
struct hf_rates *hf_rates_open(struct hf_clients *clients, struct hf_mesh *mesh);
/* Call it before the replica is closed. Accepts NULL. */
void hf_rates_stop(struct hf_rates *r);
/* Call it after the replica is closed. Accepts NULL. */
void hf_rates_close(struct hf_rates *r);

#endif
