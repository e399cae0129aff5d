/* cores.h: the number of processor cores that the process can use, and the number of I/O threads that follows. */
#ifndef HF_SERVER_CORES_H
#define HF_SERVER_CORES_H

#include <stdint.h>

/* The cores of the affinity mask, or fewer if a control group of the process has a lower quota. */
uint64_t hf_cores_usable(void);
/* The effective value of the setting io-threads. As in Redis, 1 means that there are no I/O threads. */
uint64_t hf_cores_for_io(uint64_t setting, uint64_t cores);

#endif
