/* certs.h: certificate authorities and certificates generated for a test, as files in a private directory. */
#ifndef TEST_TLS_CERTS_H
#define TEST_TLS_CERTS_H

#include <openssl/x509.h>
#include <stddef.h>
#include <stdint.h>

struct issued {
    X509 *x;
    EVP_PKEY *key;
};

struct order {
    const char *name; /* files NAME.pem and NAME.key */
    const void *common_name;
    size_t common_name_len; /* 0: up to the first zero byte */
    const char *alt_names;  /* in OpenSSL's form: "DNS:a,IP:127.0.0.1"; NULL = none */
    bool is_authority;
    int begins_in_s, ends_in_s; /* relative to now; both 0 = valid for a day, from a minute ago */
    const struct issued *by;    /* the issuer; NULL: self-signed */
    const char *key_pass;
};

void certs_open(void); /* makes the directory */
void certs_close(void);
struct issued certs_issue(const struct order *order);
void certs_drop(struct issued *issued);
/* Returns the path of a file in the directory; it stays valid for the next eight calls. */
const char *certs_path(const char *file);
/* Concatenates two files of the directory into a third. */
void certs_join(const char *first, const char *second, const char *out);
void certs_write(const char *file, const char *text);

#endif
