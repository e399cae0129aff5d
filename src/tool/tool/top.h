/* top.h: the load of tenants, added up over all nodes as by `holdfast top`. */
#ifndef HF_TOOL_TOP_H
#define HF_TOOL_TOP_H

#include "tool/tools.h"

struct hf_tenant_load {
    double requests, bytes, busy_us; /* in one second */
    double share;                    /* the greatest that it has of these among the tenants */
};

struct hf_tenant_loads;

/* Needs an open connection. Warns of each node that is not included, and returns NULL if none is. */
struct hf_tenant_loads *hf_tenant_loads_ask(struct hf_tool *tool);
/* Zero for a tenant that is not among the busiest of any node. Both accept NULL. */
struct hf_tenant_load hf_tenant_loads_find(const struct hf_tenant_loads *loads, const char *name);
void hf_tenant_loads_free(struct hf_tenant_loads *loads);

#endif
