/* tenant_metrics.h: updates the gauges of the tenants in this node's shard once a second, so that a scrape reads no
 * state. Without tenants and their garbage, it has no timer. Loop thread only. */
#ifndef HF_SERVER_TENANT_METRICS_H
#define HF_SERVER_TENANT_METRICS_H

#include "server/server.h"

struct hf_tenant_metrics *hf_tenant_metrics_open(struct hf_server *s);
/* Call it before the replica is closed, and hf_tenant_metrics_close afterwards. Both accept NULL. */
void hf_tenant_metrics_stop(struct hf_tenant_metrics *m);
void hf_tenant_metrics_close(struct hf_tenant_metrics *m);

#endif
