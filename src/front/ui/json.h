/* json.h: writes arbitrary bytes as JSON without loss (reply.h has the format), and parses the page's requests. Any
 * thread. */
#ifndef HF_UI_JSON_H
#define HF_UI_JSON_H

#include "base/buf.h"

/* Appends a string, or {"base64":"..."} if the bytes are not valid UTF-8. */
void hf_json_put_bytes(struct hf_buf *out, struct hf_slice bytes);
/* Appends {"error":"..."}, with U+FFFD for bytes that are not valid UTF-8. */
void hf_json_put_error(struct hf_buf *out, struct hf_slice text);

/* A request with more JSON values is refused, because jansson needs up to 100 times their bytes. */
#define HF_JSON_VALUES_MAX 100000u

/* The members of a login, owned by the struct. A missing one is empty. */
struct hf_json_login {
    char *user, *password;
    size_t user_len, password_len;
    bool has_password;
};
/* Returns NULL, or an error text that is valid until the next call on this thread. */
const char *hf_json_read_login(struct hf_slice body, struct hf_json_login *out);
void hf_json_free_login(struct hf_json_login *login); /* wipes the password */

/* The optional member "tenant" of a request. The caller zeroes it first, and frees the name. */
struct hf_json_tenant {
    char *name; /* any text; NULL = the root */
    size_t len;
};

/* Parses {"commands":[["GET","k"],...]} and lends the words of each command to cb. Returns NULL, or an error text as
 * above; in that case cb has not been called. */
struct hf_args;
const char *hf_json_read_commands(struct hf_slice body, uint32_t commands_max, struct hf_json_tenant *tenant,
                                  void (*cb)(void *data, const struct hf_args *words), void *data);

#endif
