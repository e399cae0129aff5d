/* ui.h: what is below /ui of the HTTP port: the page, and its way to the node. Who logs in there gets a client
 * connection of the node like any other, with the rights of that user, and the browser a token that stands for it.
 *
 *   GET  /ui, /ui/NAME   the files of the page, which are part of the program
 *   POST /ui/login       {"user":"ada","password":"..."}: {"token":"...","user":"ada"}
 *   POST /ui/run         with the token, {"commands":[["GET","k"]]}: {"replies":["v"]}; the form: reply.h
 *   POST /ui/logout
 *
 * Errors are {"error":"..."} with 400, 401 (log in, or again), 403 (not here), 413, 429 (too many wrong passwords) and
 * 503. All work is done on a thread of its own, with a loop of its own: neither the node nor /healthz wait for it, and
 * it does nothing while nobody looks at the page. */
#ifndef HF_UI_UI_H
#define HF_UI_UI_H

#include "base/address.h"
#include "http/admin.h"

#include <stdbool.h>
#include <stdint.h>

struct hf_ui; /* opaque */

/* A session ends when it was not used for so long. With as many as may be, that one ends which its user has not used
 * for longest, of the user who has most. */
#define HF_UI_IDLE_MS      (15u * 60 * 1000)
#define HF_UI_SESSIONS_MAX 64u
/* Of the body of a login, and of commands. */
#define HF_UI_LOGIN_BYTES_MAX (16u << 10)
#define HF_UI_RUN_BYTES_MAX   (16u << 20)
#define HF_UI_COMMANDS_MAX    1000u /* of one request */
#define HF_UI_NAMES_MAX       4u

struct hf_ui_rules {
    bool is_on;                               /* else nobody can log in */
    bool needs_tls;                           /* clients can come in no other way */
    bool needs_certificate;                   /* nor without a certificate */
    char names[HF_UI_NAMES_MAX][HF_HOST_MAX]; /* by which browsers may call this server; "" = none */
};

struct hf_ui_node {
    void *data;
    /* A client speaks RESP on this socket, from "host:port"; is_near false: who has no password is not let in. Any
     * thread; the socket is the node's. */
    void (*take)(void *data, int fd, const char *address, bool is_near);
    /* Fills in random bytes that nobody can guess. Any thread. */
    void (*fill_random)(void *data, uint8_t *out, size_t n);
};

/* Borrowed: node. Errors as those of a loop and a thread. */
HF_MUST_CHECK int hf_ui_open(const struct hf_ui_node *node, const struct hf_ui_rules *rules, struct hf_ui **out);
/* For hf_admin_open; until hf_ui_close. */
const struct hf_admin_site *hf_ui_site(const struct hf_ui *ui);
/* From now on. Sessions that would not be let in any more end. Any thread. */
void hf_ui_set_rules(struct hf_ui *ui, const struct hf_ui_rules *rules);
/* Ends all sessions and answers all requests; those that come later at once. NULL allowed, as below. */
void hf_ui_stop(struct hf_ui *ui);
/* After the HTTP port is closed. */
void hf_ui_close(struct hf_ui *ui);

#endif
