/* request.h: what an import reads, and the steps that `holdfast import` shares with the import of a whole tenant. The
 * functions return the exit code. */
#ifndef HF_IMPORT_REQUEST_H
#define HF_IMPORT_REQUEST_H

#include "import/files.h"
#include "import/live.h"
#include "import/operand.h"
#include "replay/moment.h"
#include "replay/replay.h"
#include "tool/times.h"

struct request {
    struct import_plan plan;
    struct hf_moment_options from;
    struct hf_replay_options replay;
    struct import_live live;
    struct import_files files;
    struct import_operand operand;
    enum source_kind kind;
    const char *existing;
    bool keeps;
    char again[HF_TIME_SIZE + 16]; /* the option that selects the same moment, or "" */
};

/* import.c. The tool must be in the root. import_close is needed in either case. */
int import_open_source(struct import *im, struct request *r, struct import_source *source);

/* tenant.c. The same for a tool in a tenant. A state must be an export, or have that tenant. */
int import_open_for_tenant(struct import *im, struct request *r, struct import_source *source);

#endif
