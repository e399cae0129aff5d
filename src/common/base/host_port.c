/* host_port.c: the syntax of addresses; see address.h. The SQLite extension contains this file, so it has no
 * assertions. */
#include "base/address.h"

#include "base/util.h"

#include <stdio.h>

/* The length of the host, including its brackets. */
static size_t host_len(const char *address)
{
    const char *colon = strrchr(address, ':');

    return colon && !strchr(colon, ']') ? (size_t)(colon - address) : strlen(address);
}

struct hf_slice hf_address_host(const char *address)
{
    size_t n = host_len(address);

    return n >= 2 && address[0] == '[' && address[n - 1] == ']' ? hf_slice(address + 1, n - 2) : hf_slice(address, n);
}

int hf_address_port(const char *address)
{
    const char *colon = address + host_len(address);
    int64_t port;

    return *colon && hf_parse_int64(hf_slice_str(colon + 1), &port) && port >= 0 && port <= UINT16_MAX ? (int)port : -1;
}

void hf_address_with_port(char *out, size_t size, const char *address, unsigned port)
{
    snprintf(out, size, "%.*s:%u", (int)host_len(address), address, port);
}

void hf_address_join(char *out, size_t size, const char *host, unsigned port)
{
    snprintf(out, size, host[0] != '[' && strchr(host, ':') ? "[%s]:%u" : "%s:%u", host, port);
}

bool hf_address_split(const char *address, char host[HF_HOST_MAX], uint16_t *port)
{
    struct hf_slice name = hf_address_host(address);
    bool has_brackets = name.ptr != (const uint8_t *)address;
    int number = hf_address_port(address);

    /* In an IPv6 address without brackets, the start of the port would be a guess. */
    if (number < 0 || name.len >= HF_HOST_MAX || (!has_brackets && (*address == '[' || memchr(address, ':', name.len))))
        return false;
    memcpy(host, name.ptr, name.len);
    host[name.len] = '\0';
    *port = (uint16_t)number;
    return true;
}
