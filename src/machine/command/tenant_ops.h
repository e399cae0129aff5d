/* tenant_ops.h: the ops of HF.TENANT, in the notation of ops.h. Feature level 7.
 *
 * limits = (u8 position in tenant/limits.c, u64 value)... */
#ifndef HF_COMMAND_TENANT_OPS_H
#define HF_COMMAND_TENANT_OPS_H

#include "command/ops.h"

enum {
    HF_OP_TENANT_CREATE = HF_OP_FIRST_TENANT, /* bytes name, bytes hash of the password, limits */
    HF_OP_TENANT_LIMIT,                       /* bytes name, limits */
    HF_OP_TENANT_DROP,                        /* bytes name, u64 staged realm or 0 for the whole tenant */
    HF_OP_TENANT_STAGE,                       /* bytes name */
    HF_OP_TENANT_COMPLETE,                    /* nothing; only in a realm */
    HF_OP_TENANT_SWITCH,                      /* bytes name, u64 old realm, u64 new realm, bytes hash or "" */
    HF_OP_REALMS_DELETE,                      /* u64 id after which it continues */
};

#endif
