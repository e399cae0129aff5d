/* shape.h: the text of a statement without its literals, under which it is counted and shown while it runs. */
#ifndef HF_ENGINE_SHAPE_H
#define HF_ENGINE_SHAPE_H

#include "engine/engine.h"

#include <stdatomic.h>

/* The current or last statement of an engine. Only the engine's thread changes it, and only while it has the lock. */
struct shown_statement {
    atomic_bool is_locked, is_running;
    struct hf_engine_statement is;
};

/* Sets the text and the hash from the first statement in `sql`. Literals become `?`, comments are removed, and a list
 * of literals or of equal rows is shortened to its first element. */
void shape_make(struct hf_engine_statement *out, struct hf_slice sql);

#endif
