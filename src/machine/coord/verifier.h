/* verifier.h: the handlers of the commands for SCRAM verifiers (coord.h). */
#ifndef HF_COORD_VERIFIER_H
#define HF_COORD_VERIFIER_H

#include "coord/coord.h"
#include "coord/edit.h"

void hf_verifiers_read(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out);
int hf_verifiers_plan(struct hf_plan *plan, const struct hf_args *args);
void hf_verifiers_apply(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out);
/* Removes the verifiers of passwords that the user no longer has. Call it after each change of a user. */
void hf_verifiers_prune(struct hf_apply_ctx *cx, struct hf_slice name);
/* Reports whether the user's passwords allow a login with this mechanism. */
bool hf_verifiers_exist(struct hf_apply_ctx *cx, struct hf_slice name, enum hf_scram_hash hash);
/* Ends that, until a password is added again. */
void hf_verifiers_disable(struct hf_apply_ctx *cx, struct hf_slice name, enum hf_scram_hash hash);

#endif
