/* internal.h: the operator's state, private to this folder.
 *
 *   operate.c    opening and closing; membership and leadership
 *   level.c      the feature level, and HF.UPGRADE
 *   submit.c     the operator's own commands
 *   backup.c     backups: local copies that a client reads in chunks
 *   point.c      the restore point of a backup of several shards
 *   rdb_file.c   the RDB file of a backup for SYNC
 *   check.c      HF.CHECK
 *   setting.c    CONFIG SET, and the effect of applied settings
 *   awaited.c    the setting that is read from the leader before clients are served
 *   configured.c the password and the users of this node's configuration
 *   password.c   this node's own requirepass, while an upgrade is held
 *   users.c      ACL LOAD and SAVE, and when the node knows the users well enough to serve clients
 *   zones.c      the record of the members' zones
 *   budget.c     the default of apply-memory
 *   rescue.c     restoring access when nobody can log in */
#ifndef HF_OPERATE_INTERNAL_H
#define HF_OPERATE_INTERNAL_H

#include "apply/point.h"
#include "base/saved.h"
#include "command/budget.h"
#include "command/operation.h"
#include "defaults/defaults.h"
#include "operate/operate.h"
#include "operate/rdb_file.h"

/* The prefix of configuration settings in the state. */
#define HF_SETTING_CONFIG "config."

struct member_call;
struct file_call;
struct backup;
struct change;

/* The value of a "config." setting as applied on this node. */
struct known_setting {
    struct known_setting *next;
    char *name, *value; /* name without "config." */
};

/* configured.c. Hashes are C strings; "" = none. */
struct configured {
    char *path;                            /* NULL = this node has no configuration */
    char hash[HF_ACL_HASH_CHARS + 1];      /* of requirepass */
    char kept_hash[HF_ACL_HASH_CHARS + 1]; /* of a value that CONFIG SET has stored instead, before the level rose */
    struct hf_buf users;
    struct hf_buf hashes, former_users; /* from the file */
    bool has_record, is_forced;         /* the file is valid; it is empty */
    bool is_password_changed;           /* since the file was written */
    bool is_loaded;                     /* by ACL LOAD or SAVE, and the cluster lacks this version of the users */
    bool is_due;                        /* the file is outdated */
    bool is_busy;                       /* the command is in flight, or the file is being written */
    bool is_answered;                   /* the command has the log index `index` */
    bool is_settled;                    /* from then on, only the state decides about logins */
    bool is_password_refused, are_users_refused;
    uint64_t index, opened_ms;
    struct hf_timer timer;
    struct hf_worker worker;
    struct hf_job job;
    struct hf_buf record;
    int rc;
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

    struct member_call *members; /* in progress in consensus */

    uint64_t durable_index;
    struct backup *backups;
    struct rdb_workers rdb_workers;
    uint32_t n_backups;
    uint64_t last_backup_id;
    struct hf_timer backup_timer, backup_wait_timer;
    struct hf_gauge *backups_gauge, *backup_last;
    struct hf_counter *backup_bytes, *backups_total;
    struct hf_saved backup_record; /* of backup_last; zeroed without a directory */

    struct {
        uint64_t id;             /* for which this node is prepared; 0 = none */
        struct hf_operation *op; /* PREPARE, until its reply */
        enum hf_point_step step; /* as last seen; HF_POINT_NONE while dead rows are deleted */
        uint64_t since_ms;
        int64_t purge_ms;
        struct hf_timer timer;
        uint64_t held_id, held_index; /* the last point that a copy has held */
        uint64_t partial_id;          /* the last point that omits shards */
    } point;
    struct {
        struct hf_operation *op; /* NULL = this node makes no point */
        uint64_t id;
        uint32_t n_shards;
        struct hf_write_holder *holder; /* created on first use */
    } making;

    struct hf_dispatcher *dispatcher;
    struct hf_lane *lane; /* for the operator's own commands; NULL = not open yet */
    struct hf_mesh *mesh;
    struct hf_lane *common_lane; /* to shard 0 from another shard; NULL = not needed yet */
    struct change *changes;
    struct known_setting *known;
    struct hf_timer change_timer;

    struct hf_timer awaited_timer;
    bool is_awaited_known;  /* the leader has reported its value */
    uint64_t awaited_ms;    /* when it did */
    uint64_t awaited_index; /* the index of that reply, while this node's state lacks it; else 0 */
    uint64_t leader_index;  /* the index of that reply; 0 = none yet */

    struct {
        struct hf_timer timer;
        uint64_t start_index;          /* the end of the journal at the start or at CONFIG SET */
        uint32_t n_writing, n_setting; /* registrations in the lane; those for CONFIG SET */
        uint64_t index, written_index; /* of the last registration after CONFIG SET; of the last one at all */
        bool is_warned;
    } password;

    struct configured configured;
    char *aclfile; /* NULL = none */
    struct hf_worker file_worker;
    struct file_call *file_calls;
    struct hf_buf first_users; /* until the cluster has some */
    struct hf_timer first_users_timer;
    bool are_users_there, is_refusal_told;
    struct hf_buf leaders_default; /* the reply to ACL GETUSER default, if this node lagged at its start */
    bool is_serving;               /* settings->ready was called */
    struct hf_timer rescue_timer;

    bool leads, is_raising;
    uint32_t raised_level;           /* while is_raising */
    struct hf_operation *finalizing; /* waits for that raise; or NULL */
    struct hf_timer level_timer;
    uint64_t elected_ms; /* while it leads */
    struct hf_propose_req raise;
    bool is_recording_zones;
    struct hf_propose_req zones_write;
    struct {
        struct hf_propose_req writes[HF_DEFAULTS];
        uint32_t n_writing;
        bool are_proposed; /* since this node became the leader */
    } defaults;
    struct {
        struct hf_budget_settings settings;
        struct hf_propose_req write;
        bool is_recording;
        struct hf_gauge *gauge, *steps_gauge;
    } budget;
    struct hf_plan plan;
};

/* Completes the operation with this error message. */
void hf_operation_fail(struct hf_operation *op, const char *text);

/* level.c */
void hf_operate_level_look(struct hf_operator *o); /* on the leader, periodically */
void hf_operate_finalize(void *data, struct hf_operation *op);

/* submit.c */
/* error is the message if the reply is an error, and empty otherwise. Both are borrowed. */
typedef void hf_operate_cb(void *data, const struct hf_dispatch_req *req, struct hf_slice error);
/* Submits a copy of a valid command to the operator's lane. cb is not called once the operator is closed. A change of
 * the common state runs in shard 0; req->entry is then an index of this node's shard that includes it. */
void hf_operate_submit(struct hf_operator *o, struct hf_slice *words, uint32_t n, hf_operate_cb *cb, void *data);
/* Reports whether a failure is about the command itself, so that a repetition would fail too. */
bool hf_operate_is_definite(enum hf_outcome outcome);

/* defaults.c */
void hf_operate_defaults_record(struct hf_operator *o); /* on the leader, periodically */
/* Replaces a pair of CONFIG SET that is about one of hf_defaults by its stored name, and its value in *room. Returns
 * false with a reason if the value is invalid. */
bool hf_operate_defaults_translate(struct hf_slice *name, struct hf_slice *value, struct hf_default_text *room,
                                   char *err, size_t err_size);

/* backup.c */
void hf_operate_backup_start(void *data, struct hf_operation *op, bool is_stale, enum hf_backup_records records);
void hf_operate_backup_start_at(struct hf_operator *o, struct hf_operation *op, uint64_t point,
                                enum hf_backup_records records);
void hf_operate_backup_start_tenant(void *data, struct hf_operation *op, struct hf_slice name, bool is_whole);
void hf_operate_backup_start_rdb(void *data, struct hf_operation *op, bool only_functions);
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
/* Returns a cluster setting as applied on this node; empty = unset. */
struct hf_slice hf_operate_known_value(struct hf_operator *o, const char *name);

/* users.c */
void hf_operate_users_load(void *data, struct hf_operation *op);
void hf_operate_users_save(void *data, struct hf_operation *op);
/* Called when the awaited setting is known. Clients are served once the cluster has users, from the ACL file or not. */
void hf_operate_users_ready(struct hf_operator *o);
void hf_operate_users_open(struct hf_operator *o);
void hf_operate_users_close(struct hf_operator *o); /* after the lane */

/* point.c */
void hf_operate_backup_point(void *data, struct hf_operation *op, enum hf_backup_point_op what, uint64_t id,
                             enum hf_backup_records records, uint64_t without);
/* Gets the index of a point in this shard. HF_E_AGAIN: it is not applied yet. HF_E_NOENT: it is void or unknown. */
int hf_operate_point_index(const struct hf_operator *o, uint64_t id, uint64_t *index);
void hf_operate_point_close(struct hf_operator *o);

/* configured.c */
void hf_operate_configured_open(struct hf_operator *o);
void hf_operate_configured_close(struct hf_operator *o);
void hf_operate_configured_look(struct hf_operator *o); /* call when one of its inputs may have changed */
/* Reports whether clients must wait, because the configuration is about to change who can log in. */
bool hf_operate_configured_is_pending(const struct hf_operator *o);
/* The ACL file and the cluster now both have these users. */
void hf_operate_configured_load(struct hf_operator *o, struct hf_slice users);
/* Report whether the state has passwords.replicated, or is that of a held upgrade. An empty state is neither. */
bool hf_operate_has_one_password(const struct hf_operator *o);
bool hf_operate_has_node_passwords(const struct hf_operator *o);

/* password.c */
void hf_operate_password_open(struct hf_operator *o);
void hf_operate_password_close(struct hf_operator *o);
void hf_operate_password_look(struct hf_operator *o); /* call when one of its inputs may have changed */
void hf_operate_password_on_setting(struct hf_operator *o, struct hf_slice name, struct hf_slice value);
void hf_operate_password_was_set(struct hf_operator *o);
/* Reports whether this node's requirepass is about to be registered in the state. */
bool hf_operate_password_is_pending(const struct hf_operator *o);

/* zones.c */
void hf_operate_zones_on_setting(struct hf_operator *o, struct hf_slice name, struct hf_slice value);
void hf_operate_zones_record(struct hf_operator *o); /* on the leader, periodically */

/* budget.c */
void hf_operate_budget_on_setting(struct hf_operator *o, struct hf_slice name, struct hf_slice value);
void hf_operate_budget_record(struct hf_operator *o); /* on the leader, periodically */

/* rescue.c */
/* Sets the rescue password, if one is configured. Called once there is a leader. */
void hf_operate_rescue(struct hf_operator *o);

/* awaited.c */
void hf_operate_awaited_open(struct hf_operator *o);
void hf_operate_awaited_ask(struct hf_operator *o); /* once there is a lane */
void hf_operate_awaited_close(struct hf_operator *o);
/* Reports whether the leader's value overrides the older ones that this node applies while it catches up. */
bool hf_operate_is_overruled(const struct hf_operator *o, struct hf_slice name);

#endif
