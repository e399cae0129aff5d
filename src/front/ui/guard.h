/* guard.h: decides who may log in on the page, and limits the rate of wrong passwords.
 *
 * A cluster may have no password while its HTTP port is reachable from many machines, or from any web site that a
 * browser on this machine visits. A login without a password is therefore accepted only from this machine, and only if
 * the browser addresses the server by an IP address, as localhost, or by a name from its settings. A site that uses DNS
 * rebinding has a different name. Cross-site requests are always refused. */
#ifndef HF_UI_GUARD_H
#define HF_UI_GUARD_H

#include "http/admin.h"
#include "ui/ui.h"

/* One address (one network in IPv6) may send a burst of wrong passwords, and then one in each interval. Other addresses
 * and existing sessions are not affected. */
#define HF_UI_WRONG_BURST 10u
#define HF_UI_WRONG_MS    2000u
/* The number of addresses that are tracked. Beyond it, the one with the fewest recent failures is forgotten. */
#define HF_UI_WRONG_ADDRESSES 512u

struct hf_ui_guard {
    struct hf_ui_rules rules;
    struct hf_ui_wrong {
        uint8_t address[16];
        uint64_t until_ms; /* when all its failures have expired */
    } wrong[HF_UI_WRONG_ADDRESSES];
};

/* Returns the reason for refusing this request, or NULL. */
const char *hf_ui_guard_refuses(const struct hf_ui_guard *g, const struct hf_admin_request *r);
/* Reports whether the request comes from this machine and its own page, which allows a login without a password. */
bool hf_ui_guard_is_near(const struct hf_ui_guard *g, const struct hf_admin_request *r);

/* Counts an attempt as a failure, or returns false if the address must wait. hf_ui_guard_was_right undoes the count. */
bool hf_ui_guard_may_try(struct hf_ui_guard *g, const char *address, uint64_t now_ms);
void hf_ui_guard_was_right(struct hf_ui_guard *g, const char *address);

#endif
