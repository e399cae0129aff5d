/* space.h: how the owner of the size limits takes part in dispatch. Loop thread only. */
#ifndef HF_DISPATCH_SPACE_H
#define HF_DISPATCH_SPACE_H

#include "dispatch/dispatch.h"

#define HF_SQL_ROOM_TEXT_BYTES 600u
#define HF_SQL_NO_ROOM         1u /* as pages_max: the database may not grow at all */

/* How far the root's SQL databases may grow, and the error of a statement that needs more. */
struct hf_sql_room {
    uint32_t pages_max;                   /* 0 = no limit */
    char text[2][HF_SQL_ROOM_TEXT_BYTES]; /* by hf_dispatch_may_see_all */
};

enum hf_space_verdict {
    HF_SPACE_ADMIT,
    HF_SPACE_WAIT,   /* until hf_dispatcher_wake_growing */
    HF_SPACE_REFUSE, /* the reply and the outcome are set */
};

/* What the disks have no room for, in one realm. */
enum hf_space_lack { HF_LACKS_NOTHING, HF_LACKS_TABLES, HF_LACKS_DISK };

struct hf_space_guard {
    void *data;
    /* On the leader, before each write, which was submitted at started_ns on the boot clock. */
    enum hf_space_verdict (*check)(void *data, struct hf_dispatch_req *req, uint64_t started_ns);
    /* Sets the reply and the outcome of a write that is refused because of HF_LACKS_DISK. */
    void (*refuse_for_disk)(void *data, struct hf_dispatch_req *req);
    enum hf_space_lack (*find_lack)(void *data, uint64_t realm);
    const struct hf_sql_room *sql_room; /* borrowed */
};

/* Copies the guard. A zeroed one removes it. */
void hf_dispatcher_set_space_guard(struct hf_dispatcher *d, const struct hf_space_guard *guard);
enum hf_space_lack hf_dispatcher_lack(const struct hf_dispatcher *d, uint64_t realm);
/* Returns NULL if there is no limit. */
const struct hf_sql_room *hf_dispatcher_sql_room(const struct hf_dispatcher *d);
/* Reports whether an error for this client may name any topic or table. */
bool hf_dispatch_may_see_all(const struct hf_dispatch_req *req);

#endif
