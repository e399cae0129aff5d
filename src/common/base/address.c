/* address.c: see address.h. */
#include "base/address.h"

#include "base/log.h"
#include "base/util.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#define PORT_TRIES 16 /* port 0, several addresses: a port that is free at one may be taken at another */

union any_address {
    struct sockaddr any;
    struct sockaddr_in v4;
    struct sockaddr_in6 v6;
};

/* ---- texts ------------------------------------------------------------------------------------------- */

/* False: a name. IPv4 may be short, as the C library reads it (127.1, 0). */
static bool read_number(const char *host, union any_address *out)
{
    memset(out, 0, sizeof(*out));
    if (inet_aton(host, &out->v4.sin_addr) != 0) {
        out->v4.sin_family = AF_INET;
        return true;
    }
    out->v6.sin6_family = AF_INET6;
    return inet_pton(AF_INET6, host, &out->v6.sin6_addr) == 1;
}

/* An IPv4 address that may be written as IPv6 (::ffff:127.0.0.1), in host order. */
static bool is_v4(const union any_address *a, uint32_t *out)
{
    uint32_t v4 = a->v4.sin_addr.s_addr;

    if (a->any.sa_family == AF_INET6) {
        if (!IN6_IS_ADDR_V4MAPPED(&a->v6.sin6_addr))
            return false;
        memcpy(&v4, &a->v6.sin6_addr.s6_addr[12], sizeof(v4));
    }
    *out = ntohl(v4);
    return true;
}

static bool is_all(const char *host)
{
    return host[0] == '\0' || strcmp(host, "*") == 0;
}

bool hf_address_is_any(const char *address)
{
    char host[HF_HOST_MAX];
    union any_address a;
    uint16_t port;
    uint32_t v4;

    if (!hf_address_split(address, host, &port))
        return false;
    if (is_all(host))
        return true;
    return read_number(host, &a) && (is_v4(&a, &v4) ? v4 == INADDR_ANY : IN6_IS_ADDR_UNSPECIFIED(&a.v6.sin6_addr));
}

static bool is_loopback(const union any_address *a)
{
    uint32_t v4;

    return is_v4(a, &v4) ? v4 >> 24 == IN_LOOPBACKNET : IN6_IS_ADDR_LOOPBACK(&a->v6.sin6_addr);
}

bool hf_address_is_loopback(const char *address)
{
    char host[HF_HOST_MAX];
    union any_address a;
    uint16_t port;

    if (!hf_address_split(address, host, &port))
        return false;
    if (!read_number(host, &a))
        return strcasecmp(host, "localhost") == 0;
    return is_loopback(&a);
}

bool hf_address_is_name(const char *address)
{
    char host[HF_HOST_MAX];
    union any_address a;
    uint16_t port;

    return hf_address_split(address, host, &port) && !is_all(host) && !read_number(host, &a);
}

/* ---- listening --------------------------------------------------------------------------------------- */

static void set_port(union any_address *a, uint16_t port)
{
    if (a->any.sa_family == AF_INET6)
        a->v6.sin6_port = htons(port);
    else
        a->v4.sin_port = htons(port);
}

static uint16_t port_of(int fd)
{
    union any_address a = {0};
    socklen_t len = sizeof(a);

    if (getsockname(fd, &a.any, &len) != 0)
        return 0;
    return ntohs(a.any.sa_family == AF_INET6 ? a.v6.sin6_port : a.v4.sin_port);
}

/* errno when it fails. */
static int open_one(const union any_address *a, int backlog)
{
    socklen_t len = a->any.sa_family == AF_INET6 ? sizeof(a->v6) : sizeof(a->v4);
    int fd = socket(a->any.sa_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    int one = 1, zero = 0, error;

    if (fd < 0)
        return -1;
    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof(one)); /* a restart need not wait for old connections */
    if (a->any.sa_family == AF_INET6) /* [::] takes IPv4 too, whatever the machine's default is */
        setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &zero, sizeof(zero));
    if (bind(fd, &a->any, len) == 0 && listen(fd, backlog) == 0)
        return fd;
    error = errno;
    close(fd);
    errno = error;
    return -1;
}

static void close_all(struct hf_listen_sockets *s)
{
    while (s->n > 0)
        close(s->fd[--s->n]);
}

static bool is_missing(int error)
{
    return error == EADDRNOTAVAIL || error == EAFNOSUPPORT;
}

/* 0 or an errno value. Addresses that the machine does not have are left out; all of them: that is the error. */
static int open_each(union any_address *list, size_t n, uint16_t port, int backlog, struct hf_listen_sockets *out)
{
    int missing = 0;

    out->n = 0;
    for (size_t i = 0; i < n; i++) {
        int fd;

        set_port(&list[i], port);
        fd = open_one(&list[i], backlog);
        if (fd < 0 && !is_missing(errno)) {
            int error = errno;

            close_all(out);
            return error;
        }
        if (fd < 0) {
            missing = errno;
            continue;
        }
        out->fd[out->n++] = fd;
        if (port == 0)
            port = port_of(fd);
    }
    return out->n > 0 ? 0 : missing;
}

static bool is_same(const union any_address *a, const union any_address *b)
{
    if (a->any.sa_family != b->any.sa_family)
        return false;
    return a->any.sa_family == AF_INET
               ? a->v4.sin_addr.s_addr == b->v4.sin_addr.s_addr
               : IN6_ARE_ADDR_EQUAL(&a->v6.sin6_addr, &b->v6.sin6_addr) && a->v6.sin6_scope_id == b->v6.sin6_scope_id;
}

static size_t take_addresses(const struct addrinfo *found, union any_address list[HF_LISTEN_SOCKETS_MAX])
{
    size_t n = 0;

    for (const struct addrinfo *ai = found; ai != NULL && n < HF_LISTEN_SOCKETS_MAX; ai = ai->ai_next) {
        size_t i = 0;

        if (ai->ai_addrlen > sizeof(list[n]))
            continue;
        memset(&list[n], 0, sizeof(list[n]));
        memcpy(&list[n], ai->ai_addr, ai->ai_addrlen);
        while (i < n && !is_same(&list[i], &list[n]))
            i++;
        n += i == n; /* /etc/hosts may name one twice */
    }
    return n;
}

/* Debian's /etc/hosts gives a machine's own name the address 127.0.1.1. */
static void warn_of_loopback(const char *host, const union any_address *list, size_t n)
{
    if (strcasecmp(host, "localhost") == 0)
        return;
    for (size_t i = 0; i < n; i++)
        if (!is_loopback(&list[i]))
            return;
    HF_LOG_WARN("listen",
                "the listen name resolves only to a loopback address, so other machines cannot connect: see /etc/hosts",
                "name=%s", host);
}

/* HF_LISTEN_SOCKETS_MAX places in list. */
static int find_addresses(const char *host, union any_address *list, size_t *n)
{
    struct addrinfo hints = {.ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM, .ai_flags = AI_PASSIVE}, *found;
    int rc;

    *n = 1;
    if (read_number(is_all(host) ? "::" : host, &list[0]))
        return 0;
    rc = getaddrinfo(host, NULL, &hints, &found);
    if (rc != 0) {
        HF_LOG_WARN("listen", "the listen name cannot be resolved", "name=%s reason=\"%s\"", host, gai_strerror(rc));
        return HF_E_NOADDRESS;
    }
    *n = take_addresses(found, list);
    freeaddrinfo(found);
    warn_of_loopback(host, list, *n);
    return 0;
}

void hf_address_of_unix(char out[HF_UNIX_ADDRESS_BYTES], const char *path, unsigned mode)
{
    snprintf(out, HF_UNIX_ADDRESS_BYTES, "%.*s:%o", HF_UNIX_PATH_MAX, path, mode);
}

/* Deletes the socket file that a killed process has left. Returns 0 or an errno value. */
static int remove_stale(const struct sockaddr_un *a)
{
    struct stat st;
    int fd, error;

    if (lstat(a->sun_path, &st) != 0)
        return errno == ENOENT ? 0 : errno;
    if (!S_ISSOCK(st.st_mode))
        return EEXIST;
    fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0)
        return errno;
    error = connect(fd, (const struct sockaddr *)a, sizeof *a) == 0 || errno == EAGAIN ? EADDRINUSE : errno;
    close(fd);
    if (error != ECONNREFUSED)
        return error;
    return unlink(a->sun_path) == 0 ? 0 : errno;
}

static int open_unix(const char *address, int backlog, struct hf_listen_sockets *out)
{
    struct sockaddr_un a = {.sun_family = AF_UNIX};
    const char *colon = strrchr(address, ':');
    mode_t mode;
    int fd, error;

    if (colon == NULL || colon - address > HF_UNIX_PATH_MAX)
        return HF_E_INVALID;
    memcpy(a.sun_path, address, (size_t)(colon - address));
    mode = (mode_t)strtoul(colon + 1, NULL, 8);
    error = remove_stale(&a);
    if (error != 0)
        return hf_err_from_errno(error);
    fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0)
        return hf_err_from_errno(errno);
    /* Nobody can connect before listen, so the initial permissions of the file do not matter. */
    if (bind(fd, (const struct sockaddr *)&a, sizeof a) != 0 || (mode != 0 && chmod(a.sun_path, mode) != 0) ||
        listen(fd, backlog) != 0) {
        error = errno;
        hf_listen_close(fd);
        return hf_err_from_errno(error);
    }
    out->fd[out->n++] = fd;
    return 0;
}

void hf_listen_close(int fd)
{
    struct sockaddr_un a = {0};
    socklen_t len = sizeof a;

    if (getsockname(fd, (struct sockaddr *)&a, &len) == 0 && a.sun_family == AF_UNIX && a.sun_path[0] == '/')
        unlink(a.sun_path);
    close(fd);
}

int hf_listen_open(const char *address, int backlog, struct hf_listen_sockets *out)
{
    union any_address list[HF_LISTEN_SOCKETS_MAX];
    char host[HF_HOST_MAX];
    uint16_t port;
    size_t n;
    int rc;

    out->n = 0;
    if (address[0] == '/')
        return open_unix(address, backlog, out);
    if (!hf_address_split(address, host, &port))
        return HF_E_INVALID;
    rc = find_addresses(host, list, &n);
    if (rc != 0)
        return rc;
    rc = open_each(list, n, port, backlog, out);
    for (int i = 0; rc == EADDRINUSE && port == 0 && i < PORT_TRIES; i++)
        rc = open_each(list, n, port, backlog, out);
    if (is_all(host) && is_missing(rc)) { /* no IPv6 here */
        list[0] = (union any_address){.v4 = {.sin_family = AF_INET}};
        rc = open_each(list, 1, port, backlog, out);
    }
    return rc == 0 ? 0 : hf_err_from_errno(rc);
}
