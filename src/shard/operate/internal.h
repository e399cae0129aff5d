/* internal.h: the operator's state, shared by the files of this folder and by nobody else.
 *
 *   operate.c   the seam; members and leadership (consensus answers); the feature level
 *   backup.c    backups: local copies that a client reads in chunks
 *   check.c     HF.CHECK
 *   setting.c   CONFIG SET: what each setting's way is, and what it does when it is applied
 *   awaited.c   the setting that is asked of the leader before clients are served
 *   password.c  this node's requirepass in the replicated state
 *   users.c     ACL files, and the users with which a cluster begins
 *   rescue.c    a way back in when nobody can log in */
#ifndef HF_OPERATE_INTERNAL_H
#define HF_OPERATE_INTERNAL_H

#include "command/operation.h"
#include "operate/operate.h"

/* Settings of the configuration have this before their name in the state. */
#define HF_SETTING_CONFIG "config."

struct member_call;
struct file_call;
struct backup;
struct change;

/* A replicated setting as it is here now, config. ones only. */
struct known_setting {
    struct known_setting *next;
    char *name, *value; /* name without "config." */
};

struct hf_operator {
    struct hf_env *env;
    struct hf_operator_config config;
    struct hf_consensus *consensus;
    struct hf_proposer *proposer;
    struct hf_state *state;
    struct hf_snapshots *snapshots;
    const struct hf_settings_ops *settings;
    struct hf_operator_ops ops;

    struct member_call *members; /* with consensus */

    uint64_t durable_index;
    struct backup *backups;
    uint32_t n_backups;
    uint64_t last_backup_id;
    struct hf_timer backup_timer, backup_wait_timer;
    struct hf_gauge *backups_gauge, *backup_last;
    struct hf_counter *backup_bytes, *backups_total;

    struct hf_lane *lane; /* for writes of our own, NULL = none yet */
    struct change *changes;
    struct known_setting *known;
    struct hf_timer change_timer;

    struct hf_timer awaited_timer;
    bool is_awaited_known;  /* the leader has said what it is */
    uint64_t awaited_index; /* its answer reflects so much of the log, which the own state does not yet; 0 = it does */
    uint64_t leader_index;  /* the index of that answer; 0 = none yet */

    struct {
        struct hf_timer timer;
        uint64_t start_index;          /* the end of the journal at the start or at CONFIG SET */
        uint32_t n_writing, n_setting; /* registrations in the lane; those for CONFIG SET */
        uint64_t index, written_index; /* of the last registration after CONFIG SET; of the last one at all */
        bool is_warned;
    } password;

    char *aclfile; /* NULL = none */
    struct hf_executor *file_executor;
    struct file_call *file_calls;
    struct hf_buf first_users; /* until the cluster has some */
    struct hf_timer first_users_timer;
    bool are_users_there, is_refusal_told;
    struct hf_buf leaders_default; /* the reply to ACL GETUSER default, if this node lagged at its start */
    bool has_leader_no_users;
    bool is_serving; /* settings->ready was called */
    struct hf_timer rescue_timer;

    bool leads, is_raising;
    struct hf_timer level_timer;
    struct hf_propose_req raise;
    struct hf_plan plan;
};

/* One flat error, with the text as it is. */
void hf_operation_fail(struct hf_operation *op, const char *text);

/* submit.c */
/* error is the message if the reply is an error, and empty otherwise. Both are borrowed. */
typedef void hf_operate_cb(void *data, const struct hf_dispatch_req *req, struct hf_slice error);
/* Submits a copy of a valid command to the operator's lane. cb is not called once the operator is closed. */
void hf_operate_submit(struct hf_operator *o, const struct hf_slice *words, uint32_t n, hf_operate_cb *cb, void *data);

/* backup.c */
void hf_operate_backup_start(void *data, struct hf_operation *op, bool is_stale);
void hf_operate_backup_read(void *data, struct hf_operation *op, uint64_t id, uint64_t offset, uint64_t n);
void hf_operate_backup_end(void *data, struct hf_operation *op, uint64_t id);
void hf_operate_backups_open(struct hf_operator *o, struct hf_stats *stats);
void hf_operate_backups_close(struct hf_operator *o);

/* check.c */
void hf_operate_check_start(void *data, struct hf_operation *op);
void hf_operate_check_status(void *data, struct hf_operation *op);

/* setting.c */
void hf_operate_config_set_pairs(void *data, struct hf_operation *op, const struct hf_slice *names,
                                 const struct hf_slice *values, uint32_t n);
void hf_operate_settings_open(struct hf_operator *o);
void hf_operate_settings_close(struct hf_operator *o);
/* What this node's state has for a setting of the cluster; empty = none. */
struct hf_slice hf_operate_known_value(struct hf_operator *o, const char *name);

/* users.c */
void hf_operate_users_load(void *data, struct hf_operation *op);
void hf_operate_users_save(void *data, struct hf_operation *op);
/* Everything else is known: clients are served as soon as the cluster has the users of the ACL file, or others. */
void hf_operate_users_ready(struct hf_operator *o);
void hf_operate_users_open(struct hf_operator *o);
void hf_operate_users_close(struct hf_operator *o); /* after the lane */

/* password.c */
void hf_operate_password_open(struct hf_operator *o);
void hf_operate_password_close(struct hf_operator *o);
void hf_operate_password_look(struct hf_operator *o); /* something that it depends on may have changed */
void hf_operate_password_on_setting(struct hf_operator *o, struct hf_slice name, struct hf_slice value);
void hf_operate_password_was_set(struct hf_operator *o);
/* The state does not have this node's requirepass yet, and is about to. */
bool hf_operate_password_is_pending(const struct hf_operator *o);

/* rescue.c */
/* Once there is a leader: what the node was started with. */
void hf_operate_rescue(struct hf_operator *o);

/* awaited.c */
void hf_operate_awaited_open(struct hf_operator *o);
void hf_operate_awaited_ask(struct hf_operator *o); /* once there is a lane */
void hf_operate_awaited_close(struct hf_operator *o);
/* The leader's answer holds, not what the own state says on its way there. */
bool hf_operate_is_overruled(const struct hf_operator *o, struct hf_slice name);

#endif
