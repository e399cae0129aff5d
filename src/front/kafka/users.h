/* users.h: what the calls for ACLs, credentials and quotas share: reading and changing the cluster's users. */
#ifndef HF_KAFKA_USERS_H
#define HF_KAFKA_USERS_H

#include "coord/edit.h"
#include "kafka/api.h"

#define USERS_ERRORS HF_KAFKA_ERRORS(REQUEST_TIMED_OUT, NOT_CONTROLLER, STORAGE_ERROR, CLUSTER)

/* Returns NULL if a user can have this name, or else the reason. */
const char *users_check_name(struct hf_slice name);

/* ---- reading -------------------------------------------------------------------------------------- */

struct user_line {
    struct hf_slice name, text; /* the text is for hf_acl_user_parse */
};
struct user_list {
    struct user_line *at; /* sorted by name */
    uint32_t n;
    uint32_t cursor;            /* for the handler */
    hf_kafka_step *work, *next; /* private */
};

/* Ends a step. Checks the permission, reads all users into call->data, and continues as hf_kafka_work does. */
void users_read(struct hf_kafka_call *call, hf_kafka_step *work, hf_kafka_step *next);
const struct user_line *users_find(const struct user_list *list, struct hf_slice name); /* NULL if there is none */

/* ---- changing ------------------------------------------------------------------------------------- */

#define USERS_EDITS_MAX 10000u /* of one request */

struct user_edit {
    struct hf_slice user, data; /* as in coord/edit.h; for "rules", one word */
    int16_t error;              /* an edit that has one is not submitted */
    struct hf_slice message;
};
/* An ACL that a deletion has matched. */
struct user_match {
    struct user_edit *edit;
    struct hf_slice user, message; /* the message is null if it was deleted */
    struct hf_acl_entry entry;
};
struct user_edits {
    const char *kind;
    struct user_edit *at;
    uint32_t n;
    hf_kafka_step *fill; /* builds the response from the edits and matches; not a step */
    struct user_match *matches;
    uint32_t n_matches;
    /* private */
    struct user_edit **sent; /* in the order of the command */
    uint32_t n_sent;
};

/* Sets call->data to n zeroed edits. */
struct user_edits *users_prepare(struct hf_kafka_call *call, const char *kind, uint32_t n, hf_kafka_step *fill);
void users_refuse(struct user_edit *edit, int16_t error, const char *message); /* the first error is kept */
/* Returns all edits, sorted by user and otherwise in their order. */
struct user_edit **users_sorted(struct hf_kafka_call *call);
/* Ends the last step. Submits the edits, writes the audit log and responds. */
void users_submit(struct hf_kafka_call *call);
/* For the `fail` of such an API, after users_prepare. */
void users_fail(struct hf_kafka_call *call, int16_t error, struct hf_slice message);

#endif
