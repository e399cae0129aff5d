/* scrape.h: decides whether a request for /metrics may see the series that contain names. Loop thread. */
#ifndef HF_SERVER_SCRAPE_H
#define HF_SERVER_SCRAPE_H

#include "server/server.h"

/* For hf_admin_config.access; `data` is the server. */
enum hf_admin_access hf_scrape_access(void *data, const struct hf_admin_request *r);

#endif
