/* guard.h: who may log in on the page, and how often somebody may be wrong.
 *
 * Clusters without passwords exist, and their HTTP port may be open to many machines, or to any web site that a browser
 * on this machine looks at. So a login without a password is taken only from this machine itself, and only when the
 * browser calls the server by an address, as localhost, or by a name that the server was told: a site whose name was
 * made to lead here (DNS rebinding) has another one. And a request that comes from another site is always refused.
 *
 * Pure but for the switches, which any thread may set. Private to the folder, but for struct hf_ui_rules. */
#ifndef HF_UI_GUARD_H
#define HF_UI_GUARD_H

#include "http/admin.h"
#include "ui/ui.h"

#include <stdatomic.h>

/* So many wrong passwords may come from one address (of IPv6: one network) at once, then one in so many ms. Other
 * addresses do not notice, nor does who is logged in. */
#define HF_UI_WRONG_BURST 10u
#define HF_UI_WRONG_MS    2000u
/* Addresses that are remembered; beyond them the one that was wrong least is forgotten. */
#define HF_UI_WRONG_ADDRESSES 512u

struct hf_ui_guard {
    struct hf_ui_rules rules;
    struct hf_ui_wrong {
        uint8_t address[16];
        uint64_t until_ms; /* when all is forgotten */
    } wrong[HF_UI_WRONG_ADDRESSES];
};

/* NULL, or why this request may not do anything here. */
const char *hf_ui_guard_refuses(const struct hf_ui_guard *g, const struct hf_admin_request *r);
/* Whether it comes from this machine itself, and from its own page: then no password is needed where none is set. */
bool hf_ui_guard_is_near(const struct hf_ui_guard *g, const struct hf_admin_request *r);

/* Before a password is looked at. False: not now. Then hf_ui_guard_was_right, unless it was wrong. */
bool hf_ui_guard_may_try(struct hf_ui_guard *g, const char *address, uint64_t now_ms);
void hf_ui_guard_was_right(struct hf_ui_guard *g, const char *address);

#endif
