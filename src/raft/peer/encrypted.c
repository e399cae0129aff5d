/* encrypted.c: links over TLS, and the check that a certificate names a node of this cluster. A valid signature is not
 * enough, since the certificate may belong to a client or to another cluster.
 *
 * A node whose encryption is optional first dials without it. If the listener supports TLS, it replies that the link
 * must be encrypted; the dialer redials at once and remembers that. So certificates can be rolled out node by node, and
 * no node needs to know which others have them. */
#include "base/log.h"
#include "base/mem.h"
#include "peer/internal.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#define PROCESSES_MAX 16

/* Whether the certificate has the DNS name NODE.domain as an alternative name. A NULL `node` matches any node. */
static bool is_named(const struct hf_tls_certificate *c, const char *node, const char *domain)
{
    static const char kind[] = "DNS:";
    size_t n_domain = strlen(domain);

    for (uint32_t i = 0; c != NULL && i < c->n_names; i++) {
        struct hf_slice s = c->names[i];
        const char *text = (const char *)s.ptr + sizeof(kind) - 1;
        size_t n;

        if (s.len <= sizeof(kind) + n_domain || memcmp(s.ptr, kind, sizeof(kind) - 1) != 0)
            continue;
        n = s.len - (sizeof(kind) - 1) - n_domain - 1; /* the length before ".domain" */
        if (text[n] != '.' || strncasecmp(text + n + 1, domain, n_domain) != 0)
            continue;
        if (node == NULL ? memchr(text, '*', n) == NULL : strlen(node) == n && strncasecmp(text, node, n) == 0)
            return true;
    }
    return false;
}

/* Whether the node is called NAME-1 to NAME-15, as the further processes of a machine are, and NAME is certified. */
static bool is_process_of(const struct hf_tls_certificate *c, const char *node, const char *domain)
{
    const char *dash = strrchr(node, '-');
    char first[HF_HELLO_STRINGS_BYTES + 1];
    int64_t i;

    if (dash == NULL || dash == node || !hf_parse_int64(hf_slice_str(dash + 1), &i) || i < 1 || i >= PROCESSES_MAX)
        return false;
    snprintf(first, sizeof(first), "%.*s", (int)(dash - node), node);
    return is_named(c, first, domain);
}

static bool covers(const struct hf_tls_certificate *c, const char *node, const char *machine, const char *domain)
{
    if (*node != '\0' && is_named(c, node, domain))
        return true;
    if (*machine == '\0' || strcmp(machine, node) == 0) /* the node shares no machine */
        return false;
    return is_named(c, machine, domain) || is_process_of(c, node, domain);
}

bool hf_link_is_encrypted(const struct hf_link *link)
{
    return link->stream != NULL && hf_tls_is_stream(link->stream);
}

bool hf_link_certifies(const struct hf_link *link, const char *name, const char *machine)
{
    return !hf_link_is_encrypted(link) ||
           covers(hf_tls_stream_certificate(link->stream), name, machine, link->p->encryption.domain);
}

bool hf_link_is_certified(const struct hf_link *link, uint64_t node_id, char *why, size_t why_size)
{
    const struct hf_peers *p = link->p;
    const struct hf_tls_certificate *c = hf_tls_stream_certificate(link->stream);
    const char *domain = p->encryption.domain, *name = NULL, *machine = "";
    char digits[24];

    if (node_id != 0 && hf_link_is_of_member(link) && p->encryption.name_of != NULL)
        name = p->encryption.name_of(p->encryption.data, node_id);
    if (name != NULL && p->encryption.machine_of != NULL)
        machine = p->encryption.machine_of(p->encryption.data, name);
    if (name == NULL || machine == NULL) { /* its name is unknown, so any node of this cluster is accepted */
        snprintf(why, why_size, HF_NOT_CERTIFIED "for no node of this cluster: it has no name NODE.%.100s", domain);
        return is_named(c, NULL, domain);
    }
    snprintf(digits, sizeof(digits), "%" PRIu64, node_id);
    snprintf(why, why_size, HF_NOT_CERTIFIED "not for node %" PRIu64 " of this cluster, %.64s.%.100s", node_id,
             *name != '\0' ? name : digits, domain);
    return is_named(c, digits, domain) || covers(c, name, machine, domain);
}

/* ---- streams --------------------------------------------------------------------------------------- */

int hf_link_connect(struct hf_link *link, const char *address, bool is_encrypted)
{
    struct hf_peers *p = link->p;
    struct hf_peers_encryption *e = &p->encryption;

    if (!is_encrypted)
        return p->env->connect(p->env, address, p->config.connect_timeout_ms, &hf_link_stream_events, link,
                               &link->stream);
    return hf_tls_connect(e->tls, e->context, address, p->config.connect_timeout_ms, NULL, NULL, &hf_link_stream_events,
                          link, &link->stream);
}

bool hf_link_becomes_encrypted(struct hf_link *link, struct hf_slice first)
{
    struct hf_peers *p = link->p;
    struct hf_stream *s = link->stream;

    if (link->is_dialed || link->state != LINK_HELLO || link->has_input || p->encryption.tls == NULL ||
        hf_tls_is_stream(s) || first.ptr[0] != HF_TLS_FIRST_BYTE)
        return false;
    link->stream = NULL;
    hf_peers_forget_link(link);
    hf_tls_door_take(&p->door, s, first); /* the stream is accepted again after the TLS handshake */
    return true;
}

void hf_peers_encrypt(struct hf_peers *p, const struct hf_peers_encryption *e, const struct hf_listener_events *events)
{
    p->encryption = *e;
    if (e->tls == NULL)
        return;
    p->encryption.domain = hf_strdup(e->domain);
    p->encryption.context = hf_tls_context_share(e->context);
    p->door = (struct hf_tls_door){.tls = e->tls, .context = p->encryption.context, .events = events, .data = p};
}

void hf_peers_set_context(struct hf_peers *p, struct hf_tls_context *context)
{
    if (p->encryption.tls == NULL)
        return;
    hf_tls_context_drop(p->encryption.context);
    p->encryption.context = p->door.context = hf_tls_context_share(context);
}

void hf_peers_end_encryption(struct hf_peers *p)
{
    if (p->encryption.tls == NULL)
        return;
    hf_tls_door_close(&p->door);
    hf_tls_context_drop(p->encryption.context);
    hf_free((void *)(uintptr_t)p->encryption.domain);
}
