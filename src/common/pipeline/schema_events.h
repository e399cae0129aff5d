/* schema_events.h: what a transaction has done to tables and triggers. The engine reports it, and apply finds the lost
 * triggers from it. The events precede the rows of hf_commands, none of which begins with 0:
 *
 *   u32 0, bytes (u8 enum hf_schema_event, bytes table, bytes trigger)*
 *
 * The encoding is permanent. A view counts as a table. Thread-safe. */
#ifndef HF_PIPELINE_SCHEMA_EVENTS_H
#define HF_PIPELINE_SCHEMA_EVENTS_H

#include "base/buf.h"

enum hf_schema_event {
    HF_TABLE_APPEARED,   /* it was created, or another one has received this name */
    HF_TABLE_VANISHED,   /* it was dropped or renamed */
    HF_TRIGGER_DETACHED, /* the table that has vanished had this trigger */
    HF_TRIGGER_ATTACHED, /* the table has this trigger */
    HF_TRIGGER_DROPPED,  /* by DROP TRIGGER */
};

/* Removes the events from the start of the rows, and returns them. */
static inline struct hf_slice hf_schema_events_take(struct hf_reader *rows)
{
    if (hf_reader_left(rows) < 8 || hf_load_u32(rows->p) != 0)
        return hf_slice(NULL, 0);
    (void)hf_read_u32(rows);
    return hf_read_slice(rows);
}

#endif
