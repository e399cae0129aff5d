/* advertise.c: see advertise.h. */
#include "server/advertise.h"

#include "base/address.h"
#include "base/util.h"

#include <stdio.h>

/* Advertises a further port for clients to the other nodes, if it is enabled. */
static void add_port(struct hf_endpoints *list, enum hf_protocol protocol, const struct hf_config *c,
                     const char *listen, const char *advertise)
{
    char address[sizeof list->items[0].address];

    if (!*listen)
        return;
    hf_address_with_port(address, sizeof address, *c->advertise ? c->advertise : listen,
                         (unsigned)hf_address_port(listen));
    hf_endpoints_add(list, (uint8_t)protocol, *advertise ? advertise : address);
}

void hf_advertise_client_address(const struct hf_config *c, char out[HF_CONFIG_LISTEN_BYTES])
{
    if (*c->advertise)
        snprintf(out, HF_CONFIG_LISTEN_BYTES, "%s", c->advertise);
    else
        hf_config_plain_address(c, out, HF_CONFIG_LISTEN_BYTES);
    if (!*out)
        hf_config_tls_address(c, out, HF_CONFIG_LISTEN_BYTES);
}

struct hf_endpoints hf_advertise_endpoints(const struct hf_config *c)
{
    char client[HF_CONFIG_LISTEN_BYTES];
    struct hf_endpoints list = {0};

    hf_advertise_client_address(c, client);
    hf_endpoints_add(&list, HF_PROTOCOL_REDIS, client);
    add_port(&list, HF_PROTOCOL_REDIS_CLUSTER, c, c->cluster_listen, c->cluster_advertise);
    add_port(&list, HF_PROTOCOL_SENTINEL, c, c->sentinel_listen, c->sentinel_advertise);
    add_port(&list, HF_PROTOCOL_KAFKA, c, c->kafka_listen, c->kafka_advertise);
    add_port(&list, HF_PROTOCOL_KAFKA_SECOND, c, c->kafka_second_listen, c->kafka_second_advertise);
    return list;
}

bool hf_advertise_check(const struct hf_config *c, struct hf_slice name, struct hf_slice value, char *err,
                        size_t err_size)
{
    bool is_second = hf_slice_is(name, "kafka-second-advertise");
    const char *port = is_second ? "kafka-second" : "kafka";
    char address[HF_CONFIG_LISTEN_BYTES], why[64];

    if (value.len == 0 || (!is_second && !hf_slice_is(name, "kafka-advertise")))
        return true;
    snprintf(address, sizeof address, "%.*s", (int)value.len, (const char *)value.ptr);
    if (!*(is_second ? c->kafka_second_listen : c->kafka_listen))
        snprintf(why, sizeof why, "this node has no %s-listen", port);
    else if (hf_address_is_any(address))
        snprintf(why, sizeof why, "clients cannot connect to a wildcard address");
    else
        return true;
    snprintf(err, err_size, "CONFIG SET failed (possibly related to argument '%s-advertise') - %s", port, why);
    return false;
}
