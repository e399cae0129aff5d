/* route.c: finds the database, the read level and the endpoint of a request. See hrana.h for the paths. */
#include "hrana/call.h"

#include "base/util.h"

#define SEGMENTS_MAX 6

enum endpoint_kind { SQL, DUMP, PROBE, HEALTH, VERSION };

static const struct endpoint {
    uint32_t length;
    const char *segments[2];
    enum endpoint_kind kind;
    enum hf_hrana_form form;
    bool is_for_tenants; /* otherwise their users are refused after the login */
} endpoints[] = {
    {2, {"v2", "pipeline"}, SQL, HF_HRANA_PIPELINE, .is_for_tenants = true},
    {2, {"v3", "pipeline"}, SQL, HF_HRANA_PIPELINE, .is_for_tenants = true},
    {2, {"v3", "cursor"}, SQL, HF_HRANA_CURSOR, .is_for_tenants = true},
    {2, {"v1", "execute"}, SQL, HF_HRANA_V1_EXECUTE, .is_for_tenants = true},
    {2, {"v1", "batch"}, SQL, HF_HRANA_V1_BATCH, .is_for_tenants = true},
    {1, {"v1"}, .kind = PROBE},
    {1, {"v2"}, .kind = PROBE},
    {1, {"v3"}, .kind = PROBE},
    {1, {"health"}, .kind = HEALTH},
    {1, {"version"}, .kind = VERSION},
    {1, {"dump"}, .kind = DUMP, .is_for_tenants = true},
    {0, {NULL}, SQL, HF_HRANA_STATEMENTS, .is_for_tenants = true},
};

void hf_hrana_list_routes(struct hf_buf *out)
{
    for (const struct endpoint *e = endpoints; e < endpoints + sizeof endpoints / sizeof endpoints[0]; e++) {
        bool is_public = e->kind == PROBE || e->kind == HEALTH || e->kind == VERSION;

        hf_buf_printf(out, "%s /", e->kind == SQL ? "POST" : "GET");
        for (uint32_t i = 0; i < e->length; i++)
            hf_buf_printf(out, "%s%s", i != 0 ? "/" : "", e->segments[i]);
        hf_buf_printf(out, " %s\n", is_public ? "public" : e->is_for_tenants ? "tenant" : "root");
    }
}

static void refuse(struct hf_hrana_call *call, unsigned status, const char *code, const char *message)
{
    hf_hrana_call_refuse(call, status, hf_slice_str(code), hf_slice_str(message));
}

void hf_hrana_call_parse(struct hf_hrana_call *call)
{
    struct hf_hrana_baton *baton = &call->exchange.baton;

    if (!hf_hrana_read_request(&call->exchange, hf_buf_slice(&call->http.body)))
        refuse(call, 400, call->exchange.code, call->exchange.fault);
    else
        call->pipeline_bytes = call->exchange.pipeline.len;
    hf_http_recycle(&call->http.body);
    baton->token = call->token = baton->token > call->token ? baton->token : call->token;
}

static bool take_token(struct hf_hrana_call *call, struct hf_slice digits)
{
    int64_t token;

    if (!hf_parse_int64(digits, &token) || token < 0)
        return false;
    call->token = (uint64_t)token > call->token ? (uint64_t)token : call->token;
    return true;
}

/* Parses what is between the database and the endpoint. */
static bool take_level(struct hf_hrana_call *call, struct hf_args words)
{
    uint32_t next = 0;

    call->level = HF_READ_LINEARIZABLE;
    call->bound_ms = 0;
    if (words.n != 0 && hf_arg_read_level(&words, 0, &call->level, &call->bound_ms, &next) != NULL)
        return false;
    if (call->level == HF_READ_SESSION && next < words.n && take_token(call, words.at[next]))
        next++;
    return next == words.n;
}

static bool ends_with(struct hf_args path, const struct endpoint *e)
{
    for (uint32_t i = 0; i < e->length; i++)
        if (path.n < e->length || !hf_slice_is(path.at[path.n - e->length + i], e->segments[i]))
            return false;
    return true;
}

/* Returns NULL if the path is unknown. */
static const struct endpoint *find_endpoint(struct hf_hrana_call *call, struct hf_slice *database)
{
    struct hf_slice target = hf_buf_slice(&call->http.target), text = hf_http_cut(&target, '?');
    struct hf_slice segments[SEGMENTS_MAX];
    struct hf_args path = {segments, 0};
    const struct endpoint *e = endpoints;

    while (text.len != 0 && path.n < SEGMENTS_MAX) {
        segments[path.n] = hf_http_cut(&text, '/');
        path.n += segments[path.n].len != 0;
    }
    if (text.len != 0)
        return NULL;
    if (path.n >= 2 && hf_slice_is(segments[0], "db")) {
        *database = segments[1];
        path = (struct hf_args){segments + 2, path.n - 2};
    }
    while (!ends_with(path, e))
        e++;
    path.n -= e->length;
    /* A WebSocket client sends GET /. */
    return take_level(call, path) && (e->length != 0 || call->http.method == HF_HTTP_POST) ? e : NULL;
}

static bool allows_method(const struct endpoint *e, const struct hf_http_request *http)
{
    if (e->kind == SQL)
        return http->method == HF_HTTP_POST;
    return http->method == HF_HTTP_GET || (http->method == HF_HTTP_ONLY_HEAD && e->kind != DUMP);
}

void hf_hrana_call_route(struct hf_hrana_call *call)
{
    struct hf_slice token = hf_buf_slice(&call->http.fields[HF_HTTP_TOKEN]), database = {0};
    struct hf_slice named = hf_buf_slice(&call->http.fields[HF_HTTP_NAMESPACE]);
    const struct endpoint *e = find_endpoint(call, &database);

    if (e == NULL) {
        refuse(
            call, 404, "NOT_FOUND",
            "this port serves POST /, /v1/execute, /v1/batch, /v2/pipeline, /v3/pipeline and /v3/cursor in JSON, and "
            "GET /dump, /version and /health, optionally after /db/NAME and a read level; end a client's URL with a "
            "slash if it has a path; WebSocket is not supported");
        return;
    }
    call->exchange.form = e->form;
    call->is_for_tenants = e->is_for_tenants;
    call->is_health_check = e->kind == HEALTH;
    if (!hf_slice_eq(database, hf_slice_str("default")))
        hf_buf_put(&call->exchange.database, database.ptr, database.len);
    if (!allows_method(e, &call->http))
        refuse(call, 405, "PROTOCOL_ERROR", e->kind == SQL ? "use POST" : "use GET");
    else if (e->kind == PROBE || e->kind == HEALTH)
        hf_hrana_call_answer(call, "{}", false);
    else if (e->kind == VERSION) /* the JDBC driver expects a name, a number and a remark */
        hf_hrana_call_answer(call, "holdfast " HF_VERSION " (Hrana 3)\n", true);
    else if (named.len != 0 && !hf_slice_eq(named, database.len != 0 ? database : hf_slice_str("default")))
        refuse(call, 400, "PROTOCOL_ERROR", "X-Namespace does not select a database; add /db/NAME/ to the URL");
    else if (token.len != 0 && !take_token(call, token))
        refuse(call, 400, "PROTOCOL_ERROR", "Holdfast-Token must be a non-negative integer");
    else if (e->kind == DUMP)
        call->dump = hf_hrana_dump_new();
    else if (call->http.body.len > HF_HRANA_SMALL_BYTES)
        call->is_unparsed = true;
    else
        hf_hrana_call_parse(call);
}
