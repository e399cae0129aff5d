/* audit.c: formats the audit lines and rate-limits those that any client can cause. base/logsink.c writes them. See
 * audit.h.
 *
 * The members of a line are, in this order and omitting empty ones: time, node, event, user, certificate, client,
 * client_id, command, database, result, error, reason, index, term, objects. All members before the objects have a
 * limited length, so they always fit into a line. */
#include "audit/audit.h"

#include "base/address.h"
#include "base/err.h"
#include "base/line.h"
#include "base/log.h"
#include "base/logsink.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* Bytes of a text of a user, as they came: what is longer is cut and ends in "...". */
#define NAME_BYTES        255u
#define CERTIFICATE_BYTES 128u
#define OBJECT_BYTES      255u
#define DATABASE_BYTES    128u
#define ERROR_BYTES       32u

/* Failed logins, and refusals: lines a second, and how many of them one source may have. */
#define LINES_A_SECOND        20u
#define LINES_A_SECOND_OF_ONE 5u
#define SOURCES               64u
#define SECOND_MS             1000u

#define FLUSH_MS 1000u /* a process that ends waits so long for what it still has to say */

struct limit {
    uint64_t until_ms; /* of the second that is counted */
    uint32_t n;
    uint8_t of[SOURCES]; /* by hash */
    uint64_t n_left_out; /* not told yet */
};

static size_t tell(char *out, const struct hf_sink_told *told);
static char room[2][HF_SINK_QUEUE_BYTES];
static struct hf_sink sink = {
    .thread_name = "hf-audit", .room = room, .mode = 0600, .tell = tell, .lock = PTHREAD_MUTEX_INITIALIZER};

uint32_t hf_audit_wanted;

static struct {
    struct hf_env *env;
    struct hf_timer timer; /* tells what was left out, soon after */
    struct limit logins, refusals;
    uint64_t n_left_out;
    struct hf_counter *written, *lost;
} audit;

static const char *const names[HF_AUDIT_KINDS] = {
    [HF_AUDIT_NONE] = "none",         [HF_AUDIT_LOGIN] = "login",           [HF_AUDIT_DENIED] = "denied",
    [HF_AUDIT_CONNECT] = "connect",   [HF_AUDIT_DISCONNECT] = "disconnect", [HF_AUDIT_USERS] = "users",
    [HF_AUDIT_SETTINGS] = "settings", [HF_AUDIT_MEMBERS] = "members",       [HF_AUDIT_BACKUP] = "backup",
    [HF_AUDIT_RESTORE] = "restore",   [HF_AUDIT_SCRIPTS] = "scripts",       [HF_AUDIT_FLUSH] = "flush",
    [HF_AUDIT_SHUTDOWN] = "shutdown", [HF_AUDIT_TOPICS] = "topics",         [HF_AUDIT_SCHEMA] = "schema",
};

/* ---- a line ---------------------------------------------------------------------------------------- */

static void begin(struct hf_line *l, const char *event)
{
    l->len = 0;
    l->is_cut = false;
    hf_line_put_str(l, "{\"time\":\"");
    hf_line_put_time(l);
    hf_line_put_str(l, "\"");
    if (hf_log_prefix()[0] != '\0')
        hf_line_put_member(l, "node", hf_log_prefix());
    hf_line_put_member(l, "event", event);
}

static void end(struct hf_line *l)
{
    memcpy(l->text + l->len, "}\n", 2);
    l->len += 2;
}

/* A string, with its quotes. Not within a character, as far as there are any. */
static void put_text(struct hf_line *l, struct hf_slice text, size_t bytes_max)
{
    size_t n = text.len;

    if (n > bytes_max) {
        n = bytes_max;
        while (n > bytes_max - 3 && (text.ptr[n] & 0xc0) == 0x80)
            n--;
    }
    hf_line_put_str(l, "\"");
    hf_line_put_escaped(l, (const char *)text.ptr, n, true);
    hf_line_put_str(l, n < text.len ? "...\"" : "\"");
}

static void put_member(struct hf_line *l, const char *name, struct hf_slice text, size_t bytes_max)
{
    if (text.len == 0)
        return;
    hf_line_put_str(l, ",\"");
    hf_line_put_str(l, name);
    hf_line_put_str(l, "\":");
    put_text(l, text, bytes_max);
}

static void put_number(struct hf_line *l, const char *name, uint64_t n)
{
    char text[64];

    if (n == 0)
        return;
    snprintf(text, sizeof text, ",\"%s\":%" PRIu64, name, n);
    hf_line_put_str(l, text);
}

static void put_result(struct hf_line *l, const struct hf_audit_event *e)
{
    bool is_unknown = hf_slice_eq(e->error, hf_slice_str("UNKNOWN"));

    if (e->kind == HF_AUDIT_CONNECT || e->kind == HF_AUDIT_DISCONNECT)
        return;
    hf_line_put_member(l, "result",
                       e->kind == HF_AUDIT_DENIED ? "refused"
                       : is_unknown               ? "unknown"
                       : e->error.len != 0        ? "failed"
                                                  : "ok");
    if (!is_unknown)
        put_member(l, "error", e->error, ERROR_BYTES);
}

static void put_head(struct hf_line *l, const struct hf_audit_event *e)
{
    begin(l, names[e->kind]);
    put_member(l, "user", e->client.user, NAME_BYTES);
    put_member(l, "tenant", e->client.tenant, NAME_BYTES);
    put_member(l, "certificate", e->client.certificate, CERTIFICATE_BYTES);
    if (e->client.address != NULL && e->client.address[0] != '\0')
        hf_line_put_member(l, "client", e->client.address);
    put_number(l, "client_id", e->client.id);
    if (e->command != NULL)
        hf_line_put_member(l, "command", e->command);
    put_member(l, "database", e->database, DATABASE_BYTES);
    put_result(l, e);
    if (e->reason != NULL)
        hf_line_put_member(l, "reason", e->reason);
    put_number(l, "index", e->index);
    put_number(l, "term", e->term);
}

static void finish(struct hf_line *l, bool has_objects)
{
    if (has_objects)
        l->text[l->len++] = ']';
    end(l);
    hf_sink_put(&sink, l->text, l->len, HF_SINK_FILE);
}

/* False: it does not fit, and the line is as it was. */
static bool put_object(struct hf_line *l, struct hf_slice object, bool is_first)
{
    size_t before = l->len;

    if (!is_first)
        hf_line_put_str(l, ",");
    put_text(l, object, OBJECT_BYTES);
    if (!l->is_cut)
        return true;
    l->len = before;
    l->is_cut = false;
    return false;
}

static void write_event(const struct hf_audit_event *e)
{
    uint32_t step = e->step != 0 ? e->step : 1;
    struct hf_line l;
    size_t head;

    put_head(&l, e);
    if (e->n_objects == 0) {
        finish(&l, false);
        return;
    }
    hf_line_put_str(&l, ",\"objects\":[");
    head = l.len;
    for (uint32_t i = 0; i < e->n_objects; i++) {
        struct hf_slice object = e->objects[(size_t)i * step];

        if (put_object(&l, object, l.len == head))
            continue;
        if (l.len > head) { /* another line with the same head */
            finish(&l, true);
            l.len = head;
        }
        if (!put_object(&l, object, true)) /* long names of control characters everywhere */
            hf_line_put_str(&l, "\"...\"");
    }
    finish(&l, true);
}

/* ---- lines that are missing ------------------------------------------------------------------------ */

/* Where they are missing; called by the thread that writes. */
static size_t tell(char *out, const struct hf_sink_told *told)
{
    struct hf_line l;

    switch (told->news) {
    case HF_SINK_LOST:
        HF_LOG_ERROR("audit", "lines of the audit log are lost", "file=\"%s\" lines=%" PRIu64, told->path, told->lines);
        begin(&l, "missing");
        hf_line_put_member(&l, "reason", "not written in time");
        put_number(&l, "lines", told->lines);
        end(&l);
        memcpy(out, l.text, l.len);
        return l.len;
    case HF_SINK_FAILING:
        HF_LOG_ERROR("audit", "the audit log cannot be written: lines are lost until writing succeeds",
                     "file=\"%s\" error=\"%s\"", told->path, hf_strerror(told->error));
        break;
    case HF_SINK_OPENED:
        HF_LOG_INFO("audit", "reopened the audit log", "file=\"%s\"", told->path);
        break;
    case HF_SINK_NOT_OPENED:
        HF_LOG_ERROR("audit", "cannot reopen the audit log; continuing with the old file", "file=\"%s\" error=\"%s\"",
                     told->path, hf_strerror(told->error));
        break;
    }
    return 0;
}

static void tell_left_out(struct limit *limit, enum hf_audit_kind kind)
{
    struct hf_line l;

    if (limit->n_left_out == 0)
        return;
    begin(&l, "missing");
    hf_line_put_member(&l, "reason", kind == HF_AUDIT_LOGIN ? "too many failed logins" : "too many refusals");
    put_number(&l, "lines", limit->n_left_out);
    limit->n_left_out = 0;
    finish(&l, false);
}

static void on_timer(struct hf_timer *timer)
{
    (void)timer;
    tell_left_out(&audit.logins, HF_AUDIT_LOGIN);
    tell_left_out(&audit.refusals, HF_AUDIT_DENIED);
}

/* FNV-1a of user and host: the port is another one each time. */
static uint32_t source_of(const struct hf_audit_client *client)
{
    struct hf_slice host = hf_address_host(client->address != NULL ? client->address : "");
    uint32_t hash = 2166136261u;

    for (size_t i = 0; i < client->user.len; i++)
        hash = (hash ^ client->user.ptr[i]) * 16777619u;
    for (size_t i = 0; i < host.len; i++)
        hash = (hash ^ host.ptr[i]) * 16777619u;
    return (hash ^ hash >> 16) % SOURCES;
}

static bool take_turn(struct limit *limit, const struct hf_audit_client *client)
{
    uint64_t now_ms = audit.env->boot_ms(audit.env);
    uint8_t *of = &limit->of[source_of(client)];

    if (now_ms >= limit->until_ms) {
        limit->until_ms = now_ms + SECOND_MS;
        limit->n = 0;
        memset(limit->of, 0, sizeof limit->of);
    }
    if (limit->n < LINES_A_SECOND && *of < LINES_A_SECOND_OF_ONE) {
        limit->n++;
        ++*of;
        return true;
    }
    limit->n_left_out++;
    audit.n_left_out++;
    if (!hf_timer_is_active(&audit.timer))
        audit.env->timer_start(audit.env, &audit.timer, SECOND_MS);
    return false;
}

/* ---- the seam -------------------------------------------------------------------------------------- */

void hf_audit_write(const struct hf_audit_event *event)
{
    if (!hf_audit_wants(event->kind))
        return;
    if (event->kind == HF_AUDIT_DENIED && !take_turn(&audit.refusals, &event->client))
        return;
    if (event->kind == HF_AUDIT_LOGIN && event->error.len != 0 && !take_turn(&audit.logins, &event->client))
        return;
    write_event(event);
}

void hf_audit_denied(const struct hf_audit_client *client, const char *command, const char *reason,
                     struct hf_slice object)
{
    hf_audit_write(&(struct hf_audit_event){.kind = HF_AUDIT_DENIED,
                                            .client = *client,
                                            .command = command,
                                            .objects = &object,
                                            .n_objects = 1,
                                            .reason = reason});
}

bool hf_audit_open(struct hf_env *env, const struct hf_audit_config *config, struct hf_stats *stats)
{
    uint32_t all = (1u << HF_AUDIT_KINDS) - 1, connections = 1u << HF_AUDIT_CONNECT | 1u << HF_AUDIT_DISCONNECT;

    audit.written = hf_stats_counter(stats, "audit_lines_total", NULL, "Lines written to the audit log");
    audit.lost = hf_stats_counter(
        stats, "audit_lines_lost_total", NULL,
        "Lines omitted from the audit log because of too many failed logins or refusals, or a slow or failing disk");
    if (config->file[0] == '\0')
        return true;
    if (!hf_sink_open(&sink, strcmp(config->file, "stderr") == 0 ? NULL : config->file) || !hf_sink_start(&sink))
        return false;
    audit.env = env;
    audit.timer.cb = on_timer;
    hf_audit_wanted = all & ~(1u << HF_AUDIT_NONE) & ~(config->connections ? 0 : connections);
    return true;
}

void hf_audit_reopen(void)
{
    if (hf_audit_wanted != 0)
        hf_sink_reopen(&sink);
}

void hf_audit_count(void)
{
    hf_counter_add(audit.written, hf_sink_written(&sink) - hf_counter_get(audit.written));
    hf_counter_add(audit.lost, hf_sink_lost(&sink) + audit.n_left_out - hf_counter_get(audit.lost));
}

void hf_audit_close(void)
{
    if (hf_audit_wanted == 0)
        return;
    audit.env->timer_stop(audit.env, &audit.timer);
    on_timer(&audit.timer);
    hf_audit_wanted = 0;
    hf_sink_stop(&sink, FLUSH_MS);
}
