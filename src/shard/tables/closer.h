/* closer.h: frees engines on a worker, because they may have temporary files. Loop thread only. */
#ifndef HF_TABLES_CLOSER_H
#define HF_TABLES_CLOSER_H

#include "base/worker.h"
#include "engine/engine.h"

#define HF_THREAD_SQL_CLOSE "hf-sql-close"

void hf_closer_free_engine(struct hf_env *env, struct hf_worker *closer, struct hf_engine *engine);

#endif
