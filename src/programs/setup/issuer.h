/* issuer.h: the authority of a cluster as files in a directory, and folders with what it certifies. One thread. */
#ifndef HF_SETUP_ISSUER_H
#define HF_SETUP_ISSUER_H

#include "setup/certify.h"

#include <sys/types.h>

#define HF_DOMAIN_DEFAULT           "holdfast"
#define HF_CERTIFICATE_DAYS_DEFAULT 825u
#define HF_CERTIFICATE_HOSTS_MAX    16u
#define HF_ISSUER_PATH_BYTES        1024

struct hf_issuer {
    struct hf_authority authority;
    char domain[256]; /* a node's certificate is for NODE.DOMAIN */
    uint32_t days;    /* how long what it signs is good */
    bool is_new;      /* it was made just now */
};

/* The authority whose certificate and key are DIR/ca.crt and DIR/ca.key; made, with DIR, when there is neither. domain:
 * NULL = the one that the authority was made with. On failure these say why, and nothing has to be closed. */
bool hf_issuer_open(struct hf_issuer *out, const char *dir, const char *domain, uint32_t days, char *why,
                    size_t why_size);
void hf_issuer_close(struct hf_issuer *issuer);
/* Makes the folder with the certificate of a node (node.crt) or a client (client.crt), its key and ca.crt: all of it or
 * nothing. hosts: names and addresses of the node with commas between them; NULL = it is a client. */
bool hf_issuer_certify(const struct hf_issuer *issuer, const char *folder, const char *name, const char *hosts,
                       char *why, size_t why_size);
/* Whether this can be the name or address of a host, in a certificate and in settings. */
bool hf_is_host(struct hf_slice s);

/* A new file with this content; never over another one. */
bool hf_write_new_file(const char *path, mode_t mode, const struct hf_buf *text, char *why, size_t why_size);
bool hf_file_exists(const char *path);

#endif
