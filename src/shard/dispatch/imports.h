/* imports.h: reports to the writers of SQL that an import is in the log. Loop thread only. */
#ifndef HF_DISPATCH_IMPORTS_H
#define HF_DISPATCH_IMPORTS_H

#include "dispatch/dispatch.h"

/* Reports whether this node has proposed SQL.IMPORT FINISH for the root's `default` since the last call. */
bool hf_dispatcher_take_import(struct hf_dispatcher *d);

#endif
