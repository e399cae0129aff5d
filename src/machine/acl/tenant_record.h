/* tenant_record.h: the records of tenants in the state. A record is stored among the users, under a name that no user
 * can have (store/users.h). It therefore reaches the loop thread, the common log and its images as a user does. The
 * functions ignore the entered realm. State thread, except for the first four. */
#ifndef HF_ACL_TENANT_RECORD_H
#define HF_ACL_TENANT_RECORD_H

#include "acl/acl.h"

#define HF_TENANT_NAME_MAX  64u
#define HF_TENANT_USERS_MAX 1000u /* of one tenant */

struct hf_tenant_limits {
    struct hf_acl_rates rates; /* of all its users together */
    uint64_t max_bytes;        /* 0 = no limit */
    uint8_t eviction;          /* the position of a maxmemory-policy; 0 = noeviction */
    char events[16];           /* notify-keyspace-events */
};

struct hf_tenant_record {
    uint64_t realm; /* the live one; 0 = none yet, and nobody can log in */
    struct hf_tenant_limits limits;
    struct hf_slice users; /* their names, each encoded by hf_buf_put_slice. This folder maintains them */
    struct hf_slice rest;  /* belongs to machine/tenant */
};

/* Letters, digits, '-', '_' and '.', beginning with a letter or digit; not `default`. */
bool hf_tenant_is_name(struct hf_slice name);
void hf_tenant_record_encode(const struct hf_tenant_record *record, struct hf_buf *out);
bool hf_tenant_record_decode(struct hf_slice text, struct hf_tenant_record *out);
/* Returns the max-steps in `rest` (common/realms.c), or 0. */
uint64_t hf_tenant_record_steps(const struct hf_tenant_record *record);

/* The slices are valid until the record changes. */
bool hf_tenant_record_get(struct hf_store *s, struct hf_slice name, struct hf_tenant_record *out);
/* Creates or replaces a record. Returns false if there is no room. */
bool hf_tenant_record_put(struct hf_apply_ctx *cx, struct hf_slice name, const struct hf_tenant_record *record);
/* Deletes only the record; see hf_users_drop_tenant. */
void hf_tenant_record_delete(struct hf_apply_ctx *cx, struct hf_slice name);
/* Visits the tenants whose names follow `after`, in byte order, until cb returns false. It must not change any. */
void hf_tenant_record_visit(struct hf_store *s, struct hf_slice after,
                            bool (*cb)(void *data, struct hf_slice name, const struct hf_tenant_record *record),
                            void *data);

#endif
