/* tenant_events.h: the internal command that stores notify-keyspace-events in the record of a tenant. */
#ifndef HF_COMMAND_TENANT_EVENTS_H
#define HF_COMMAND_TENANT_EVENTS_H

#include "command/ops.h"

/* Its arguments are the tenant's name, its live realm and the letters. The payload has bytes, u64 and bytes. */
#define HF_COMMAND_TENANT_EVENTS "_tenant-events"
enum { HF_OP_TENANT_EVENTS = HF_OP_FIRST_TENANT + 15 };

#endif
