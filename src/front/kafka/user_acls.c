/* user_acls.c: DescribeAcls, CreateAcls and DeleteAcls. acl/kafka.h relates them to the rules of users. */
#include "kafka/users.h"

#include "base/mem.h"
#include "broker/broker.h"

#include <stdlib.h>

#define PRINCIPAL_TYPE "User:"
enum { DENY = 2, ALLOW = 3 };

/* An ACL or a filter. */
struct acl {
    int16_t error;
    int8_t resource, pattern, operation, permission;
    struct hf_slice message, name, principal, host;
};
#define ACL_FIELDS(nullable_)                                                                                          \
    HF_KAFKA_FIELD(struct acl, resource, HF_V_ALL),                                                                    \
        HF_KAFKA_FIELD(struct acl, name, HF_V_ALL, .nullable = (nullable_)),                                           \
        HF_KAFKA_FIELD(struct acl, pattern, HF_V_FROM(1), .preset = HF_ACL_LITERAL),                                   \
        HF_KAFKA_FIELD(struct acl, principal, HF_V_ALL, .nullable = (nullable_)),                                      \
        HF_KAFKA_FIELD(struct acl, host, HF_V_ALL, .nullable = (nullable_)),                                           \
        HF_KAFKA_FIELD(struct acl, operation, HF_V_ALL), HF_KAFKA_FIELD(struct acl, permission, HF_V_ALL)
#define ERROR_FIELDS(S) HF_KAFKA_FIELD(S, error, HF_V_ALL), HF_KAFKA_FIELD(S, message, HF_V_ALL, .nullable = HF_V_ALL)
HF_KAFKA_SCHEMA(creation_schema, struct acl, ACL_FIELDS(0));
HF_KAFKA_SCHEMA(filter_schema, struct acl, ACL_FIELDS(HF_V_ALL));
HF_KAFKA_SCHEMA(match_schema, struct acl, ERROR_FIELDS(struct acl), ACL_FIELDS(0));
HF_KAFKA_SCHEMA(grantee_schema, struct acl,
                HF_KAFKA_FIELD(struct acl, principal, HF_V_ALL),
                HF_KAFKA_FIELD(struct acl, host, HF_V_ALL),
                HF_KAFKA_FIELD(struct acl, operation, HF_V_ALL),
                HF_KAFKA_FIELD(struct acl, permission, HF_V_ALL));

/* A request, the result of a creation or filter, or a resource. */
struct acls {
    int16_t error;
    int8_t resource, pattern;
    struct hf_slice message, name;
    HF_KAFKA_ARRAY_OF(struct acl) acls;
};
HF_KAFKA_SCHEMA(create_request_schema, struct acls, HF_KAFKA_ARRAY(struct acls, acls, HF_V_ALL, creation_schema));
HF_KAFKA_SCHEMA(delete_request_schema, struct acls, HF_KAFKA_ARRAY(struct acls, acls, HF_V_ALL, filter_schema));
HF_KAFKA_SCHEMA(created_schema, struct acls, ERROR_FIELDS(struct acls));
HF_KAFKA_SCHEMA(deleted_schema, struct acls, ERROR_FIELDS(struct acls),
                HF_KAFKA_ARRAY(struct acls, acls, HF_V_ALL, match_schema));
HF_KAFKA_SCHEMA(resource_schema, struct acls,
                HF_KAFKA_FIELD(struct acls, resource, HF_V_ALL),
                HF_KAFKA_FIELD(struct acls, name, HF_V_ALL),
                HF_KAFKA_FIELD(struct acls, pattern, HF_V_FROM(1), .preset = HF_ACL_LITERAL),
                HF_KAFKA_ARRAY(struct acls, acls, HF_V_ALL, grantee_schema));

struct response {
    int32_t throttle_ms;
    int16_t error;
    struct hf_slice message;
    HF_KAFKA_ARRAY_OF(struct acls) results;
};
HF_KAFKA_SCHEMA(describe_response_schema, struct response,
                HF_KAFKA_FIELD(struct response, throttle_ms, HF_V_ALL), ERROR_FIELDS(struct response),
                HF_KAFKA_ARRAY(struct response, results, HF_V_ALL, resource_schema));
HF_KAFKA_SCHEMA(create_response_schema, struct response,
                HF_KAFKA_FIELD(struct response, throttle_ms, HF_V_ALL),
                HF_KAFKA_ARRAY(struct response, results, HF_V_ALL, created_schema));
HF_KAFKA_SCHEMA(delete_response_schema, struct response,
                HF_KAFKA_FIELD(struct response, throttle_ms, HF_V_ALL),
                HF_KAFKA_ARRAY(struct response, results, HF_V_ALL, deleted_schema));

static struct hf_acl_entry entry_of(const struct acl *acl)
{
    return (struct hf_acl_entry){acl->resource, acl->pattern, acl->operation, acl->name};
}

static struct acl acl_of(const struct hf_acl_entry *e, struct hf_slice principal)
{
    return (struct acl){0,
                        e->resource,
                        e->pattern,
                        e->operation,
                        ALLOW,
                        .name = e->name,
                        .principal = principal,
                        .host = hf_slice_str("*")};
}

static struct hf_slice principal_of(struct hf_kafka_call *call, struct hf_slice user)
{
    return hf_kafka_printf(call, PRINCIPAL_TYPE "%.*s", (int)user.len, (const char *)user.ptr);
}

/* Returns an empty name for a principal of another type. */
static struct hf_slice user_of(struct hf_slice principal)
{
    size_t len = strlen(PRINCIPAL_TYPE);

    if (principal.len < len || memcmp(principal.ptr, PRINCIPAL_TYPE, len) != 0)
        return hf_slice_str("");
    return hf_slice(principal.ptr + len, principal.len - len);
}

static const char *check_filter(const struct acl *f)
{
    if (f->resource < HF_ACL_ANY || f->pattern < HF_ACL_ANY || f->pattern > HF_ACL_PREFIXED ||
        f->operation < HF_ACL_ANY || f->permission < HF_ACL_ANY || f->permission > ALLOW)
        return "The filter has an unknown resource type, pattern type, operation or permission type.";
    return NULL;
}

static bool can_match(const struct acl *f)
{
    return f->permission != DENY && (f->host.ptr == NULL || hf_slice_is(f->host, "*")) &&
           (f->principal.ptr == NULL || users_check_name(user_of(f->principal)) == NULL);
}

/* ---- DescribeAcls --------------------------------------------------------------------------------- */

struct search {
    struct hf_kafka_call *call;
    struct hf_acl_entry filter;
    struct hf_slice principal;
    struct acl *found;
    uint32_t n, cap;
};

static void on_entry(void *data, const struct hf_acl_entry *entry)
{
    struct search *s = data;

    if (s->n > HF_KAFKA_ELEMENTS_MAX || !hf_acl_entry_matches(&s->filter, entry))
        return;
    if (s->n == s->cap) {
        s->cap = s->cap != 0 ? 2 * s->cap : 16;
        s->found = hf_realloc(s->found, s->cap * sizeof *s->found);
    }
    s->found[s->n] = acl_of(entry, s->principal);
    s->found[s->n++].name = hf_kafka_copy(s->call, entry->name);
}

static int compare_resources(const struct acl *x, const struct acl *y)
{
    if (x->resource != y->resource)
        return x->resource - y->resource;
    return x->pattern != y->pattern ? x->pattern - y->pattern : hf_slice_cmp(x->name, y->name);
}

static int compare(const void *a, const void *b)
{
    const struct acl *x = a, *y = b;
    int order = compare_resources(x, y);

    if (order == 0)
        order = hf_slice_cmp(x->principal, y->principal);
    return order != 0 ? order : x->operation - y->operation;
}

static void group_by_resource(struct hf_kafka_call *call, struct acl *found, uint32_t n)
{
    struct acl *kept = hf_kafka_alloc(call, n, sizeof *kept);
    struct response *response = call->response;
    struct acls *last = NULL;

    qsort(found, n, sizeof *found, compare);
    HF_KAFKA_MAKE(call, response->results, n, resource_schema);
    response->results.n = 0;
    for (const struct acl *acl = found; acl < found + n; acl++) {
        if (last == NULL || compare_resources(acl - 1, acl) != 0) {
            last = &response->results.at[response->results.n++];
            *last = (struct acls){0, acl->resource, acl->pattern, .name = acl->name, .acls = {kept, 0}};
        } else if (compare(acl - 1, acl) == 0) {
            continue;
        }
        *kept++ = *acl;
        last->acls.n++;
    }
}

static void fail_describe(struct hf_kafka_call *call, int16_t error, struct hf_slice message)
{
    struct response *response = call->response;

    response->error = error;
    response->message = message;
}

static void search(struct hf_kafka_call *call)
{
    const struct user_list *users = call->data;
    const struct acl *filter = call->request;
    struct search s = {call, .filter = entry_of(filter)};

    for (const struct user_line *line = users->at; line < users->at + users->n && can_match(filter); line++) {
        struct hf_acl_user *u;

        if (filter->principal.ptr != NULL && !hf_slice_eq(line->name, user_of(filter->principal)))
            continue;
        u = hf_acl_user_parse(line->text);
        hf_acl_user_set_level(u, hf_state_level(hf_broker_parts(call->session->broker)->state));
        s.principal = principal_of(call, line->name);
        hf_acl_entries_visit(u, on_entry, &s);
        hf_acl_user_free(u);
    }
    if (s.n > HF_KAFKA_ELEMENTS_MAX)
        fail_describe(call, HF_KAFKA_INVALID_REQUEST, hf_slice_str("The filter matches more than 250,000 ACLs."));
    else if (s.n != 0)
        group_by_resource(call, s.found, s.n);
    hf_free(s.found);
}

static void start_describe(struct hf_kafka_call *call)
{
    const char *problem = check_filter(call->request);

    if (problem != NULL)
        hf_kafka_fail(call, HF_KAFKA_INVALID_REQUEST, problem);
    else
        users_read(call, search, hf_kafka_respond);
}

/* ---- CreateAcls and DeleteAcls -------------------------------------------------------------------- */

static void fill(struct hf_kafka_call *call)
{
    const struct user_edits *edits = call->data;
    struct response *response = call->response;
    struct acls *results;

    HF_KAFKA_MAKE(call, response->results, edits->n, deleted_schema);
    results = response->results.at;
    for (uint32_t i = 0; i < edits->n_matches; i++)
        results[edits->matches[i].edit - edits->at].acls.n++;
    for (uint32_t i = 0; i < edits->n; i++) {
        results[i].error = edits->at[i].error;
        results[i].message = edits->at[i].message;
        if (results[i].acls.n != 0)
            HF_KAFKA_MAKE(call, results[i].acls, results[i].acls.n, match_schema);
        results[i].acls.n = 0;
    }
    for (uint32_t i = 0; i < edits->n_matches; i++) {
        const struct user_match *m = &edits->matches[i];
        struct acls *result = &results[m->edit - edits->at];
        struct acl *acl = &result->acls.at[result->acls.n++];

        *acl = acl_of(&m->entry, principal_of(call, m->user));
        acl->error = m->message.ptr != NULL ? HF_KAFKA_INVALID_REQUEST : HF_KAFKA_NONE;
        acl->message = m->message;
    }
}

static const char *check_grantee(const struct acl *acl)
{
    struct hf_slice user = user_of(acl->principal);

    if (acl->permission != ALLOW)
        return "Only ALLOW is supported. A user may do nothing that is not allowed.";
    if (!hf_slice_is(acl->host, "*"))
        return "An ACL cannot be restricted to a host. The host must be *.";
    if (user.len == 0 || hf_slice_is(user, "*"))
        return "The principal must name one user, as in User:alice.";
    if (hf_slice_eq(user, hf_slice_str("ANONYMOUS")))
        return "A client that does not log in is User:default.";
    if (user.len > 3 && memcmp(user.ptr, "CN=", 3) == 0)
        return "The user of a certificate is its common name alone: User:alice instead of User:CN=alice.";
    return users_check_name(user);
}

static void start_create(struct hf_kafka_call *call)
{
    const struct acls *request = call->request;
    struct user_edits *edits = users_prepare(call, "rules", request->acls.n, fill);
    struct hf_buf rule = {0};

    for (uint32_t i = 0; i < edits->n && i < USERS_EDITS_MAX; i++) {
        const struct acl *acl = &request->acls.at[i];
        struct hf_acl_entry entry = entry_of(acl);

        rule.len = 0;
        users_refuse(&edits->at[i], HF_KAFKA_INVALID_REQUEST, check_grantee(acl));
        users_refuse(&edits->at[i], HF_KAFKA_INVALID_REQUEST, hf_acl_entry_rule(&entry, &rule));
        edits->at[i].user = user_of(acl->principal);
        edits->at[i].data = hf_kafka_copy(call, hf_buf_slice(&rule));
    }
    hf_buf_free(&rule);
    users_submit(call);
}

static void start_delete(struct hf_kafka_call *call)
{
    const struct acls *request = call->request;
    struct user_edits *edits = users_prepare(call, "delete", request->acls.n, fill);
    struct hf_buf filter = {0};

    for (uint32_t i = 0; i < edits->n && i < HF_EDIT_FILTERS_MAX; i++) {
        const struct acl *acl = &request->acls.at[i];
        struct hf_acl_entry entry = entry_of(acl);

        if (!can_match(acl))
            entry.resource = 0;
        filter.len = 0;
        hf_acl_entry_put(&entry, &filter);
        users_refuse(&edits->at[i], HF_KAFKA_INVALID_REQUEST, check_filter(acl));
        edits->at[i].user = user_of(acl->principal);
        edits->at[i].data = hf_kafka_copy(call, hf_buf_slice(&filter));
    }
    hf_buf_free(&filter);
    users_submit(call);
}

static void fail_change(struct hf_kafka_call *call, int16_t error, struct hf_slice message)
{
    if (call->data == NULL)
        (void)users_prepare(call, "rules", ((const struct acls *)call->request)->acls.n, fill);
    users_fail(call, error, message);
}

const struct hf_kafka_api hf_kafka_user_acl_apis[] = {
    {"DescribeAcls", 29, 0, 3, 2, &filter_schema, &describe_response_schema, HF_KAFKA_REPEATABLE, USERS_ERRORS,
     start_describe, fail_describe},
    {"CreateAcls", 30, 0, 3, 2, &create_request_schema, &create_response_schema, 0, USERS_ERRORS, start_create,
     fail_change},
    {"DeleteAcls", 31, 0, 3, 2, &delete_request_schema, &delete_response_schema, 0, USERS_ERRORS, start_delete,
     fail_change},
    {0},
};
