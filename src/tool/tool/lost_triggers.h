/* lost_triggers.h: reports the triggers that a rebuilt SQL table has lost. */
#ifndef HF_TOOL_LOST_TRIGGERS_H
#define HF_TOOL_LOST_TRIGGERS_H

#include "tool/json.h"
#include "tool/tools.h"

struct hf_lost_trigger {
    struct hf_slice database, table, trigger;
};

/* Appends a printable sentence, which does not name the database. */
void hf_lost_trigger_describe(struct hf_buf *out, const struct hf_lost_trigger *lost);
json_t *hf_lost_trigger_json(const struct hf_lost_trigger *lost);

/* For `holdfast status`. `space` is as in space_status.h. */
void hf_lost_triggers_print(const redisReply *space);
void hf_lost_triggers_add_json(json_t *status, const redisReply *space);

#endif
