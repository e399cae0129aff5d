/* losses.h: the access that a user loses at HF_LEVEL_PREFIXES, from which a key pattern reaches an object only if it
 * spells out its prefix. Any thread. */
#ifndef HF_ACL_LOSSES_H
#define HF_ACL_LOSSES_H

#include "acl/acl.h"

/* Calls cb for each key pattern that loses objects which the user has a command for, unless another pattern grants all
 * of them. `prefixes` lists theirs, as in "table: topic:". */
typedef void hf_acl_loss_cb(void *data, struct hf_slice pattern, struct hf_slice prefixes);
void hf_acl_visit_losses(const struct hf_acl_user *u, hf_acl_loss_cb *cb, void *data);

#endif
