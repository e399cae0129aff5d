/* users.h: the records of tenants, which are stored among the users, and the limits of both. These functions and
 * hf_store_user_* ignore the entered realm. State thread only. */
#ifndef HF_STORE_USERS_H
#define HF_STORE_USERS_H

#include "store/store.h"

/* These replace HF_USERS_MAX and HF_USERS_BYTES_MAX from HF_LEVEL_TENANTS. Tenants count in neither. */
#define HF_MANY_USERS_MAX       250000u
#define HF_MANY_USERS_BYTES_MAX (256u << 20)
#define HF_TENANTS_MAX          250000u

struct hf_users_room {
    uint32_t n, bytes;
};
struct hf_users_room hf_store_users_limit(struct hf_store *s);

/* A record is named by this byte and the name of its tenant. No user's name contains a space. */
#define HF_TENANT_MARK ' '
static inline bool hf_store_is_tenant_name(struct hf_slice name)
{
    return name.len != 0 && name.ptr[0] == HF_TENANT_MARK;
}

/* hf_store_user_get and hf_store_user_visit omit the records. These include them, and so does hf_store_user_put. */
bool hf_store_account_get(struct hf_store *s, struct hf_slice name, struct hf_slice *text);
void hf_store_account_visit(struct hf_store *s, void (*cb)(void *data, struct hf_slice name, struct hf_slice text),
                            void *data);
/* Visits the records, beginning at this tenant, until cb returns false. The names are without the mark. */
void hf_store_tenant_visit(struct hf_store *s, struct hf_slice from,
                           bool (*cb)(void *data, struct hf_slice name, struct hf_slice text), void *data);

#endif
