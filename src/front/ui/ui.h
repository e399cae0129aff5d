/* ui.h: the part of the HTTP port below /ui: the page, and its access to the node. A login opens a client connection
 * with the rights of its user (redis/session.h), and returns a token that identifies the connection.
 *
 *   GET  /ui, /ui/NAME   the files of the page, which are compiled into the program
 *   POST /ui/login       {"user":"ada","password":"..."}: {"token":"...","user":"ada"}
 *   POST /ui/run         with the token, {"commands":[["GET","k"]]}: {"replies":["v"]}; see reply.h for the format
 *   POST /ui/sql         the same, but in the rows of a statement without arguments, a blob is an array of one text
 *   POST /ui/check       the same, but runs nothing: {"replies":[true]} if the user has the permissions
 *   POST /ui/secret      likewise: {"replies":[true]} if the command has a secret word (command/secret.h)
 *   POST /ui/logout
 *
 * Beside "replies", "state":{"database":0,"is_in_multi":false} describes the connection; it is null if that has ended.
 *
 * The commands run in the root, or with "tenant":"NAME" in that tenant. If the user cannot enter it, each command
 * returns the error of HF.TENANT USE.
 *
 * An error is {"error":"..."} with status 400, 401 (login needed), 403 (not allowed from there), 413, 429 (too many
 * wrong passwords) or 503. The functions below are for the loop thread. */
#ifndef HF_UI_UI_H
#define HF_UI_UI_H

#include "base/address.h"
#include "base/env.h"
#include "http/admin.h"

#include <stdint.h>

struct hf_ui;
struct hf_ui_guard;
struct hf_net;
struct hf_clients;

/* A session ends after this much idle time. A login beyond the maximum number ends the least recently used session of
 * the user that has the most. */
#define HF_UI_IDLE_MS      (15u * 60 * 1000)
#define HF_UI_SESSIONS_MAX 64u
/* Limits on the body of a request. */
#define HF_UI_LOGIN_BYTES_MAX (16u << 10)
#define HF_UI_RUN_BYTES_MAX   (16u << 20)
#define HF_UI_COMMANDS_MAX    1000u
#define HF_UI_NAMES_MAX       4u

struct hf_ui_rules {
    bool is_on;                               /* false: nobody can log in */
    bool needs_tls;                           /* all client ports require TLS */
    bool needs_certificate;                   /* and a client certificate */
    char names[HF_UI_NAMES_MAX][HF_HOST_MAX]; /* host names under which browsers may reach this server; "" = none */
};

/* The pointers are borrowed until hf_ui_stop. */
struct hf_ui_config {
    struct hf_env *env; /* of uv/uv_env.h */
    struct hf_net *net;
    struct hf_clients *clients; /* until hf_ui_close */
    const char *address;        /* of the HTTP port */
    uint64_t (*random)(void);   /* unpredictable bits, for tokens */
    struct hf_ui_rules rules;
};

/* Fails if no thread can be started. */
HF_MUST_CHECK int hf_ui_open(const struct hf_ui_config *config, struct hf_ui **out);
/* For hf_admin_open; valid until hf_ui_close. */
const struct hf_admin_site *hf_ui_site(const struct hf_ui *ui);
/* For the other logins of the HTTP port; valid until hf_ui_close. */
struct hf_ui_guard *hf_ui_guard(struct hf_ui *ui);
/* Ends all sessions if the page is turned off. */
void hf_ui_set_rules(struct hf_ui *ui, const struct hf_ui_rules *rules);
/* Ends all sessions and answers all requests; later ones are refused at once. Idempotent. Accepts NULL. */
void hf_ui_stop(struct hf_ui *ui);
/* Call it after the HTTP port is closed and the loop has ended for good. Accepts NULL. */
void hf_ui_close(struct hf_ui *ui);

#endif
