/* login.c: the password of a new tenant, and the addresses at which its clients connect. See internal.h. */
#include "tenants/internal.h"

#include "base/address.h"
#include "base/util.h"

#include <ctype.h>
#include <sys/random.h>

int tenant_generate_password(char out[2 * TENANT_PASSWORD_BYTES + 1])
{
    uint8_t bytes[TENANT_PASSWORD_BYTES];

    if (getrandom(bytes, sizeof bytes, 0) != (ssize_t)sizeof bytes)
        return hf_tool_fail(HF_TOOL_FAILED, "cannot get random bytes");
    hf_format_hex(out, bytes, sizeof bytes);
    return HF_TOOL_OK;
}

int tenant_choose_password(struct tenant_call *c)
{
    if (c->password)
        return HF_TOOL_OK;
    c->password = c->generated;
    return tenant_generate_password(c->generated);
}

void tenant_report_password(const struct tenant_call *c)
{
    if (*c->generated)
        hf_tool_error("if so, its password is %s", c->generated);
}

/* Opens another connection to the same node. */
static redisContext *connect_as(const struct hf_tool *tool, const char *user, const char *password)
{
    struct hf_tool other;

    hf_tool_copy(&other, tool);
    other.user = user;
    other.password = password;
    other.local.has_password = false;
    return hf_tool_connect(&other, tool->link_server, hf_tool_probe_ms(tool), other.client.why,
                           sizeof other.client.why);
}

bool tenant_accepts_password(const struct tenant_call *c)
{
    redisContext *link = connect_as(c->tool, c->name, c->password);
    bool is_accepted = link != NULL;

    redisFree(link);
    return is_accepted;
}

bool tenant_password_is_callers(const struct tenant_call *c)
{
    struct hf_tool_request r = {0};
    struct hf_tool other;
    bool is_callers;

    hf_tool_copy(&other, c->tool);
    hf_tool_add(&r, WORDS(W("ACL"), W("WHOAMI")));
    (void)hf_tool_send(&other, &r, HF_TOOL_IF_NOT_EXECUTED);
    is_callers = r.replies[0] == NULL || hf_tool_is_error(r.replies[0], "NOAUTH") ||
                 (other.password != NULL && strcmp(other.password, c->password) == 0);
    hf_tool_request_free(&r);
    hf_tool_disconnect(&other);
    return is_callers;
}

/* ---- addresses ------------------------------------------------------------------------------------------- */

/* The result only completes a message, so it does not wait for a failover. */
void tenant_get_setting(struct hf_tool *tool, const char *name, char out[HF_TOOL_SERVER_SIZE])
{
    struct hf_tool_request r = {0};

    hf_tool_add(&r, WORDS(W("CONFIG"), W("GET"), W(name)));
    (void)hf_tool_send(tool, &r, HF_TOOL_NEVER);
    snprintf(out, HF_TOOL_SERVER_SIZE, "%s", r.replies[0] ? hf_tool_text(r.replies[0], name) : "");
    hf_tool_request_free(&r);
}

struct endpoint {
    char address[HF_TOOL_SERVER_SIZE]; /* "" = none */
    bool is_secure;
};

/* The arguments name settings. A port on all interfaces gets the host of `known`. */
static void find_endpoint(struct hf_tool *tool, const char *listen, const char *advertise, const char *tls,
                          const char *known, struct endpoint *out)
{
    char text[HF_TOOL_SERVER_SIZE] = "";

    if (tls)
        tenant_get_setting(tool, tls, text);
    *out = (struct endpoint){.is_secure = strcmp(text, "yes") == 0};
    tenant_get_setting(tool, listen, text);
    text[strcspn(text, " ,")] = 0;
    if (hf_address_port(text) <= 0)
        return;
    if (advertise)
        tenant_get_setting(tool, advertise, out->address);
    if (!*out->address)
        hf_address_with_port(out->address, sizeof out->address, hf_address_is_any(text) ? known : text,
                             (unsigned)hf_address_port(text));
}

static void put_redis_url(const struct tenant_call *c, const struct endpoint *redis, struct hf_buf *out)
{
    hf_buf_printf(out, "%s://%s:", redis->is_secure ? "rediss" : "redis", c->name);
    for (const char *p = c->password; *p; p++)
        hf_buf_printf(out, ((uint8_t)*p < 0x80 && isalnum((uint8_t)*p)) || strchr("-._~", *p) ? "%c" : "%%%02X",
                      (uint8_t)*p);
    hf_buf_printf(out, "@%s", redis->address);
}

struct login {
    struct endpoint redis, kafka, sql;
    struct hf_buf redis_url, sql_url, token;
    const char *protocol;
};

static void add_json(const struct tenant_call *c, const struct login *l, json_t *json)
{
    json_t *kafka = json_null(), *sql = json_null();

    if (*l->kafka.address)
        kafka = HF_JSON_OBJECT(JSON("bootstrap_servers", l->kafka.address), JSON("security_protocol", l->protocol),
                               JSON("sasl_mechanism", "PLAIN"));
    if (*l->sql.address)
        sql = HF_JSON_OBJECT(JSON("url", hf_buf_slice(&l->sql_url)), JSON("token", hf_buf_slice(&l->token)));
    HF_JSON_ADD(
        json, JSON("user", c->name), JSON("password", c->password),
        JSON("redis", HF_JSON_OBJECT(JSON("url", hf_buf_slice(&l->redis_url)), JSON("address", l->redis.address))),
        JSON("kafka", kafka), JSON("sql", sql));
}

static void print_lines(const struct tenant_call *c, const struct login *l)
{
    struct hf_buf text = {0}, *out = &text;

    hf_buf_printf(out, "  User      %s\n  Password  %s\n  Redis     ", c->name, c->password);
    hf_tool_put_printable(out, hf_buf_slice(&l->redis_url));
    hf_buf_printf(out, "\n  Kafka     ");
    hf_tool_put_printable(out, W(*l->kafka.address ? l->kafka.address : "this node reports no kafka-listen"));
    if (*l->kafka.address)
        hf_buf_printf(out, ", with %s, the mechanism PLAIN, and this user and password", l->protocol);
    hf_buf_printf(out, "\n  SQL       ");
    hf_tool_put_printable(out, *l->sql.address ? hf_buf_slice(&l->sql_url) : W("this node reports no sql-listen"));
    if (*l->sql.address)
        hf_buf_printf(out, ", with the token %s:%s", c->name, c->password);
    hf_buf_printf(out, "\nEvery node accepts this login. The password cannot be shown again.\n");
    fwrite(text.data, 1, text.len, stdout);
    hf_buf_free(&text);
}

void tenant_report_login(const struct tenant_call *c, json_t *json)
{
    struct hf_tool *tool = c->tool;
    const char *known = tool->link_server[0] == '/' ? HF_TOOL_SERVER_DEFAULT : tool->link_server;
    struct login l = {0};

    find_endpoint(tool, "listen", "advertise", NULL, known, &l.redis);
    if (!*l.redis.address || (tool->is_secure && known == tool->link_server)) { /* TLS may have its own port */
        snprintf(l.redis.address, sizeof l.redis.address, "%s", known);
        l.redis.is_secure = tool->is_secure;
    }
    find_endpoint(tool, "kafka-listen", "kafka-advertise", "kafka-tls", l.redis.address, &l.kafka);
    find_endpoint(tool, "sql-listen", NULL, "sql-tls", l.redis.address, &l.sql);
    put_redis_url(c, &l.redis, &l.redis_url);
    hf_buf_printf(&l.sql_url, "%s://%s", l.sql.is_secure ? "https" : "http", l.sql.address);
    hf_buf_printf(&l.token, "%s:%s", c->name, c->password);
    l.protocol = l.kafka.is_secure ? "SASL_SSL" : "SASL_PLAINTEXT";
    if (json)
        add_json(c, &l, json);
    else
        print_lines(c, &l);
    hf_buf_free(&l.redis_url);
    hf_buf_free(&l.sql_url);
    hf_buf_free(&l.token);
}
