/* json.h: the JSON that the page speaks: bytes of any kind as text where they are text, and else so that nothing is
 * lost (docs of the form: src/front/ui/reply.h); and what it sends. Pure, any thread. Private to the folder. */
#ifndef HF_UI_JSON_H
#define HF_UI_JSON_H

#include "base/buf.h"

/* Length of the longest begin of s that is valid UTF-8 (RFC 3629). */
size_t hf_json_text_len(struct hf_slice s);
/* "..." of bytes that are; \0 included. */
void hf_json_put_text(struct hf_buf *out, struct hf_slice text);
/* A string, or {"base64":"..."} of bytes that are no text. */
void hf_json_put_bytes(struct hf_buf *out, struct hf_slice bytes);
/* {"error":"..."}: what is no text in it becomes U+FFFD. */
void hf_json_put_error(struct hf_buf *out, struct hf_slice text);

/* The members of a login; what is missing is empty. Owned. */
struct hf_json_login {
    char *user, *password;
    size_t user_len, password_len;
    bool has_password;
};
/* NULL, or what is wrong, good until the next call on this thread. */
const char *hf_json_read_login(struct hf_slice body, struct hf_json_login *out);
void hf_json_free_login(struct hf_json_login *login); /* wipes the password */

/* {"commands":[["GET","k"],...]}: calls cb with the words of each, borrowed for the call. NULL, or what is wrong: then
 * cb was never called. */
struct hf_args;
const char *hf_json_read_commands(struct hf_slice body, uint32_t commands_max,
                                  void (*cb)(void *data, const struct hf_args *words), void *data);

#endif
