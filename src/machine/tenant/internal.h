/* internal.h: declarations private to this folder. */
#ifndef HF_TENANT_INTERNAL_H
#define HF_TENANT_INTERNAL_H

#include "command/args.h"
#include "common/realms.h"
#include "tenant/tenant.h"

/* change.c */
int tenant_plan_create(struct hf_plan *plan, const struct hf_args *args);
int tenant_plan_limit(struct hf_plan *plan, const struct hf_args *args);
int tenant_plan_drop(struct hf_plan *plan, const struct hf_args *args);
int tenant_plan_stage(struct hf_plan *plan, const struct hf_args *args);
int tenant_plan_complete(struct hf_plan *plan, const struct hf_args *args);
int tenant_plan_switch(struct hf_plan *plan, const struct hf_args *args);
void tenant_apply_create(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out);
void tenant_apply_limit(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out);
void tenant_apply_drop(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out);
void tenant_apply_stage(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out);
void tenant_apply_complete(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out);
void tenant_apply_switch(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out);

/* limits.c */
#define TENANT_LIMITS (6u + HF_COUNTS)
/* Appends the limits among the arguments from `first` on. */
int tenant_plan_limits(struct hf_plan *plan, const struct hf_args *args, uint32_t first);
/* Reads the rest of a payload. */
void tenant_read_limits(struct hf_reader *in, struct hf_tenant *t);
uint32_t tenant_count_shown(struct hf_store *s);
/* Appends that number of pairs to a map. */
void tenant_show_limits(const struct hf_tenant *t, uint32_t n, struct hf_reply *out);

/* list.c */
int32_t tenant_slot_of_list(const struct hf_args *args);
int32_t tenant_slot_of_info(const struct hf_args *args);
void tenant_read_list(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out);
void tenant_read_info(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out);

/* events.c */
int tenant_plan_events(struct hf_plan *plan, const struct hf_args *args);
void tenant_apply_events(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out);

/* delete.c */
int tenant_plan_delete(struct hf_plan *plan, const struct hf_args *args);
void tenant_apply_delete(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out);

#endif
