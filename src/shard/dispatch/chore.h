/* chore.h: work for one client on the loop thread, of which thousands can be due at once. It runs immediately until the
 * loop has spent a stint on such work (base/stint.h). The rest waits in a backlog, of which each loop turn runs one
 * stint. Accounts take turns there, and the chores of one account keep their order. Loop thread only. */
#ifndef HF_DISPATCH_CHORE_H
#define HF_DISPATCH_CHORE_H

#include "base/shares.h"
#include "dispatch/dispatch.h"

/* Zero it and set `run`. */
struct hf_chore {
    bool (*run)(struct hf_chore *chore); /* false = it has done nothing, and its account waits for it */
    uint64_t realm;                      /* whose tenant owes the time that it takes in the backlog; 0 = none */
    /* private */
    uint64_t account;
    struct hf_fair_node node;
};

/* Returns the account of a tenant, or else of a user, who may be NULL. */
uint64_t hf_chore_account(uint64_t realm, const struct hf_rights_user *user);
/* Returns true if the chore is now in the backlog. Otherwise the caller must do the work, whose cost is `items`. */
bool hf_chore_defer(struct hf_dispatcher *d, struct hf_chore *chore, uint64_t account, uint64_t items);
/* No-op unless it is in the backlog. */
void hf_chore_cancel(struct hf_dispatcher *d, struct hf_chore *chore);

#endif
