/* recover_plan.h: `holdfast recover --plan`, which carries out the choices (map/choice.h) of one machine's nodes.
 */
#ifndef HF_DATA_RECOVER_PLAN_H
#define HF_DATA_RECOVER_PLAN_H

#include <stdint.h>

/* Calls `recover` for each chosen directory, with the value for --shards or 0. Both return the exit code. */
int hf_recover_plan(const char *machine_dir, const char *plan, bool dry_run,
                    int (*recover)(const void *data, const char *dir, uint64_t n_shards), const void *data);

#endif
