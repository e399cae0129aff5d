/* session.h: the connection of one login on the page, and the commands that browsers have sent over it, in order. Loop
 * thread, unless noted otherwise. */
#ifndef HF_UI_SESSION_H
#define HF_UI_SESSION_H

#include "base/worker.h"
#include "http/admin.h"
#include "redis/session.h"
#include "ui/json.h"

struct hf_ui_session;

/* The commands of one HTTP request. */
struct hf_ui_run {
    /* Called when `replies` is complete. May close the session. */
    void (*done)(struct hf_ui_session *s, struct hf_ui_run *run);
    struct hf_admin_request *request;
    struct hf_json_tenant tenant; /* in which the commands run; owned by the run */
    struct hf_buf replies;        /* JSON, separated by commas; appended to what the caller has put there */
    bool marks_blobs;             /* see statement.h */
    bool is_error;                /* the last reply is an error */
    enum hf_outcome outcome;      /* of the first command, if the connection has answered it */
    /* private */
    struct hf_ui_command *first, *last;
    struct hf_buf use_error; /* a flat reply; belongs to the worker */
};

/* `worker` converts the replies. `ended` is the last callback, and never comes from inside a call. Returns NULL if the
 * node accepts no more clients. */
struct hf_ui_session *hf_ui_session_open(struct hf_env *env, struct hf_worker *worker, struct hf_net *net,
                                         const struct hf_net_session_config *config,
                                         void (*ended)(struct hf_ui_session *s), void *data);
void *hf_ui_session_data(const struct hf_ui_session *s);
bool hf_ui_session_is_open(const struct hf_ui_session *s);
/* Sets the account and the payer of a job for this session. */
void hf_ui_session_charge(struct hf_ui_session *s, struct hf_job *job);
/* Unanswered commands get the error UNKNOWN, and their runs complete before `ended`. Idempotent. */
void hf_ui_session_close(struct hf_ui_session *s);
/* The session must be open. It takes over the run and frees it after `done`. */
void hf_ui_session_run(struct hf_ui_session *s, struct hf_ui_run *run);
/* The same, but each reply only reports whether the user has the permissions for the command. */
void hf_ui_session_check(struct hf_ui_session *s, struct hf_ui_run *run);
/* Appends as JSON the state in which the next command for the tenant of this run would find the connection (ui.h). */
void hf_ui_session_put_state(const struct hf_ui_session *s, const struct hf_ui_run *run, struct hf_buf *out);

/* Any thread may use these three on a run that has not been given to a session. */
struct hf_ui_run *hf_ui_run_new(struct hf_admin_request *request,
                                void (*done)(struct hf_ui_session *, struct hf_ui_run *));
/* Copies the words. refusal: a static error text that is returned instead of running the command, or NULL. */
void hf_ui_run_add(struct hf_ui_run *run, const struct hf_args *words, const char *refusal);
void hf_ui_run_free(struct hf_ui_run *run);

#endif
