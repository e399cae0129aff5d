/* session.h: one login on the page: a client connection of the node, and what browsers have asked over it, in order. On
 * the ui's loop thread. Private to the folder. */
#ifndef HF_UI_SESSION_H
#define HF_UI_SESSION_H

#include "base/env.h"
#include "http/admin.h"
#include "resp/resp.h"
#include "ui/reply.h"

struct hf_ui_session;

/* Commands that one request has sent, with their replies as far as they have come. */
struct hf_ui_run {
    void *data;
    /* All replies are there: `replies` has them as JSON with commas between. The session may be closed from inside. */
    void (*done)(struct hf_ui_session *s, struct hf_ui_run *run);
    struct hf_admin_request *request;
    struct hf_buf replies;
    bool is_error; /* the last reply is one */
    bool is_lost;  /* the connection has ended before the last reply came */
    /* private */
    struct hf_ui_run *next;
    struct hf_buf words; /* RESP, to be sent */
    struct hf_ui_item {
        char *refusal; /* NULL: it is sent */
    } * items;
    uint32_t n, cap, at;
};

struct hf_ui_session *hf_ui_session_open(struct hf_env *env, int fd, void (*ended)(struct hf_ui_session *s),
                                         void *data);
void *hf_ui_session_data(const struct hf_ui_session *s);
/* After this `ended` comes, soon; runs end before that. */
void hf_ui_session_close(struct hf_ui_session *s);

struct hf_ui_run *hf_ui_run_new(struct hf_admin_request *request,
                                void (*done)(struct hf_ui_session *, struct hf_ui_run *));
/* refusal: the reply, for a command that is not sent; NULL = it is. */
void hf_ui_run_add(struct hf_ui_run *run, const struct hf_args *words, const char *refusal);
/* One that was never given to a session. */
void hf_ui_run_free(struct hf_ui_run *run);
/* The run is the session's, which frees it behind `done`. */
void hf_ui_session_run(struct hf_ui_session *s, struct hf_ui_run *run);

#endif
