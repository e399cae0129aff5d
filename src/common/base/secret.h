/* secret.h: what all code that withholds secrets shares, and the secret parts of a URL. The rows of the commands
 * (command/secret.h) and of the settings (config/conceal.h) decide the rest. Thread-safe. */
#ifndef HF_BASE_SECRET_H
#define HF_BASE_SECRET_H

#include "base/buf.h"

/* Takes the place of a secret word. */
#define HF_REDACTED "(redacted)"

/* Which parts of a name and its value must not be shown. */
enum hf_secrecy {
    HF_SECRET_NONE,
    HF_SECRET_VALUE,
    HF_SECRET_BOTH, /* the name is unknown, so it may be a misplaced password */
};

/* Whether the URL has user information or a query, which may be a token. The scheme is optional, and the URL need not
 * be valid. A path in the file system has neither. */
bool hf_url_has_secret(struct hf_slice url);
/* Overwrites those parts with asterisks. */
void hf_url_conceal(char *url);
/* Overwrites the whole text with asterisks. */
void hf_conceal(char *text);

#endif
