/* realms.h: keeps the realms of a shard in agreement with the records of tenants, which are common state. Every shard
 * runs the same code for a command, a change of the common log and an image. State thread, in the root. */
#ifndef HF_COMMON_REALMS_H
#define HF_COMMON_REALMS_H

#include "acl/tenant_record.h"
#include "command/realm.h"

/* A record with its `rest` decoded. */
struct hf_tenant {
    struct hf_tenant_record record;
    uint64_t staged;          /* its hidden realm; 0 = none */
    bool is_imported;         /* its live realm was staged before */
    bool is_staged_unlimited; /* max-bytes does not apply to the hidden realm */
    uint32_t counts[HF_COUNTS];
    uint64_t max_steps; /* 0 = the default (command/budget.h) */
};
struct hf_tenant hf_tenant_of(const struct hf_tenant_record *record);
/* Returns false, with the defaults in *out, if there is no record. */
bool hf_tenant_get(struct hf_store *s, struct hf_slice name, struct hf_tenant *out);
/* Returns false if there is no room. */
bool hf_tenant_put(struct hf_apply_ctx *cx, struct hf_slice name, const struct hf_tenant *t);

/* Call it before the record of this tenant changes. It appends to `noted`. */
void hf_realms_note(struct hf_store *s, struct hf_slice name, struct hf_buf *noted);
/* Call it afterwards. It creates, changes and ends the realms of the noted tenants, and frees `noted`. */
void hf_realms_follow(struct hf_apply_ctx *cx, struct hf_buf *noted);
/* Makes a realm dead. Returns false if it is dead or absent. */
bool hf_realms_end(struct hf_apply_ctx *cx, uint64_t realm, bool is_foreign);

#endif
