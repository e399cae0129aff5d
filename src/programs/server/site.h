/* site.h: the page of /ui and this node: who logs in there becomes a client, and the settings say who may. Loop thread.
 */
#ifndef HF_SERVER_SITE_H
#define HF_SERVER_SITE_H

#include "base/env.h"
#include "config/config.h"
#include "ui/ui.h"

struct hf_net;
struct hf_site; /* opaque */

/* Borrowed: config, net. */
HF_MUST_CHECK int hf_site_open(struct hf_env *env, const struct hf_config *config, struct hf_net *net,
                               struct hf_site **out);
const struct hf_admin_site *hf_site_pages(const struct hf_site *site);
/* Settings may have changed. NULL allowed, as below. */
void hf_site_look(struct hf_site *site);
/* The clients are gone: nobody is let in any more. */
void hf_site_end(struct hf_site *site);
/* The loop runs no more: answers all requests. Before the HTTP port is closed; and after it: */
void hf_site_stop(struct hf_site *site);
void hf_site_close(struct hf_site *site);

#endif
