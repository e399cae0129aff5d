/* tenants.h: the option --tenant, and the list of tenants. */
#ifndef HF_TOOL_TENANTS_H
#define HF_TOOL_TENANTS_H

#include "tool/client.h"

/* Prints an error and returns false if no tenant can have this name. */
bool hf_tool_check_tenant(const char *name);
/* If --tenant was given, reports that `what` does not support it and returns true. */
bool hf_tool_refuses_tenant(const struct hf_tool *tool, const char *what);

/* Reports whether a user's command of n words could end the binding of --tenant, and must not be sent. */
bool hf_tool_would_leave_tenant(const struct hf_tool *tool, struct hf_slice command, size_t n);
#define HF_TOOL_LEAVES_TENANT "RESET, AUTH, HELLO with a login, and HF.TENANT are not available with --tenant"

/* hf_tool_connect in two steps, for a caller that first needs commands of the root. The second does nothing without
 * tool->tenant. Both fill `why` on failure. */
redisContext *hf_tool_connect_root(const struct hf_tool *tool, const char *server, uint64_t timeout_ms, char *why,
                                   size_t why_size);
bool hf_tool_bind_tenant(const struct hf_tool *tool, redisContext *link, char *why, size_t why_size);
/* Closes the connection, and makes later requests run in this tenant, or in the root for NULL. `realm` is a staged one,
 * or 0. The name is borrowed. */
void hf_tool_use_tenant(struct hf_tool *tool, const char *name, uint64_t realm);

/* Visits the maps of HF.TENANT LIST whose names match a glob, in the order of the names. With is_brief, it omits the
 * sizes and the tenants that are only staged, and needs only shard 0. Returns the exit code, and has printed any error.
 */
int hf_tool_list_tenants(struct hf_tool *tool, const char *pattern, bool is_brief,
                         void (*cb)(void *data, const char *name, const redisReply *map), void *data);

#endif
