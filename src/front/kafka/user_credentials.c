/* user_credentials.c: DescribeUserScramCredentials and AlterUserScramCredentials. A user can log in with a mechanism if
 * it has a credential for it, or else verifiers of its passwords. Both are reported as credentials. */
#include "kafka/users.h"

#include "kafka/scram.h"

#include <openssl/crypto.h>

/* Kafka numbers the mechanisms from 1, in the order of enum hf_scram_hash. */
struct credential {
    struct hf_slice name, salt, salted_password;
    int8_t mechanism;
    int32_t iterations;
};
#define NAME      HF_KAFKA_FIELD(struct credential, name, HF_V_ALL)
#define MECHANISM HF_KAFKA_FIELD(struct credential, mechanism, HF_V_ALL)
HF_KAFKA_SCHEMA(name_schema, struct credential, NAME);
HF_KAFKA_SCHEMA(deletion_schema, struct credential, NAME, MECHANISM);
HF_KAFKA_SCHEMA(upsertion_schema, struct credential, NAME, MECHANISM,
                HF_KAFKA_FIELD(struct credential, iterations, HF_V_ALL),
                HF_KAFKA_BYTES(struct credential, salt, HF_V_ALL),
                HF_KAFKA_BYTES(struct credential, salted_password, HF_V_ALL));

struct request {
    HF_KAFKA_ARRAY_OF(struct credential) users, deletions, upsertions;
};
HF_KAFKA_SCHEMA(describe_request_schema, struct request,
                HF_KAFKA_ARRAY(struct request, users, HF_V_ALL, name_schema, .nullable = HF_V_ALL));
HF_KAFKA_SCHEMA(alter_request_schema, struct request,
                HF_KAFKA_ARRAY(struct request, deletions, HF_V_ALL, deletion_schema),
                HF_KAFKA_ARRAY(struct request, upsertions, HF_V_ALL, upsertion_schema));

struct info {
    int8_t mechanism;
    int32_t iterations;
};
HF_KAFKA_SCHEMA(info_schema, struct info,
                HF_KAFKA_FIELD(struct info, mechanism, HF_V_ALL),
                HF_KAFKA_FIELD(struct info, iterations, HF_V_ALL));

struct result {
    struct hf_slice user, message;
    int16_t error;
    HF_KAFKA_ARRAY_OF(struct info) infos;
    int32_t iterations[HF_SCRAM_HASHES]; /* 0 = no credential */
    bool may_have_verifiers;
};
#define ERROR_FIELDS(S) HF_KAFKA_FIELD(S, error, HF_V_ALL), HF_KAFKA_FIELD(S, message, HF_V_ALL, .nullable = HF_V_ALL)
HF_KAFKA_SCHEMA(altered_schema, struct result, HF_KAFKA_FIELD(struct result, user, HF_V_ALL),
                ERROR_FIELDS(struct result));
HF_KAFKA_SCHEMA(described_schema, struct result, HF_KAFKA_FIELD(struct result, user, HF_V_ALL),
                ERROR_FIELDS(struct result), HF_KAFKA_ARRAY(struct result, infos, HF_V_ALL, info_schema));

struct response {
    int32_t throttle_ms;
    int16_t error;
    struct hf_slice message;
    HF_KAFKA_ARRAY_OF(struct result) results;
};
HF_KAFKA_SCHEMA(describe_response_schema, struct response,
                HF_KAFKA_FIELD(struct response, throttle_ms, HF_V_ALL), ERROR_FIELDS(struct response),
                HF_KAFKA_ARRAY(struct response, results, HF_V_ALL, described_schema));
HF_KAFKA_SCHEMA(alter_response_schema, struct response,
                HF_KAFKA_FIELD(struct response, throttle_ms, HF_V_ALL),
                HF_KAFKA_ARRAY(struct response, results, HF_V_ALL, altered_schema));

/* ---- DescribeUserScramCredentials ----------------------------------------------------------------- */

static void describe_user(const struct user_line *line, struct result *result)
{
    struct hf_acl_user *u = hf_acl_user_parse(line->text);
    struct hf_credential credential;

    for (enum hf_scram_hash hash = HF_SCRAM_SHA_256; hash <= HF_SCRAM_SHA_512; hash++) {
        if (hf_acl_user_credential(u, hash, &credential))
            result->iterations[hash] = (int32_t)credential.iterations;
        else
            result->may_have_verifiers = memchr(line->text.ptr, '#', line->text.len) != NULL;
    }
    hf_acl_user_free(u);
}

static void list_credentials(struct hf_kafka_call *call)
{
    const struct request *request = call->request;
    const struct user_list *users = call->data;
    struct response *response = call->response;
    struct result **of_line = hf_kafka_alloc(call, users->n, sizeof(struct result *));
    uint32_t n = request->users.n != 0 ? request->users.n : users->n;

    HF_KAFKA_MAKE(call, response->results, n, described_schema);
    response->results.n = 0;
    for (uint32_t i = 0; i < n; i++) {
        struct hf_slice name = request->users.n != 0 ? request->users.at[i].name : users->at[i].name;
        const struct user_line *line = users_find(users, name);
        struct result *result = line != NULL ? of_line[line - users->at] : NULL;

        if (result != NULL) {
            result->error = HF_KAFKA_DUPLICATE_RESOURCE;
            result->message = hf_slice_str("The request names the user more than once.");
            continue;
        }
        result = &response->results.at[response->results.n++];
        result->user = name;
        if (line != NULL) {
            of_line[line - users->at] = result;
            describe_user(line, result);
        }
    }
}

static void respond_describe(struct hf_kafka_call *call)
{
    const struct request *request = call->request;
    struct response *response = call->response;
    uint32_t n = 0;

    for (uint32_t i = 0; i < response->results.n; i++) {
        struct result r = response->results.at[i];

        r.infos.at = hf_kafka_alloc(call, HF_SCRAM_HASHES, sizeof *r.infos.at);
        for (unsigned hash = 0; hash < HF_SCRAM_HASHES; hash++)
            if (r.iterations[hash] != 0 && r.error == HF_KAFKA_NONE)
                r.infos.at[r.infos.n++] = (struct info){(int8_t)(hash + 1), r.iterations[hash]};
        if (r.infos.n == 0 && r.error == HF_KAFKA_NONE) {
            r.error = HF_KAFKA_RESOURCE_NOT_FOUND;
            r.message = hf_slice_str("The user has no SCRAM credential.");
        }
        if (r.infos.n != 0 || request->users.n != 0)
            response->results.at[n++] = r;
    }
    response->results.n = n;
    hf_kafka_respond(call);
}

static void read_verifiers(struct hf_kafka_call *call);

static void on_verifiers(struct hf_kafka_call *call)
{
    struct user_list *users = call->data;
    struct result *result = &((struct response *)call->response)->results.at[users->cursor++];
    struct hf_slice stored = hf_kafka_read_bytes(call);

    for (enum hf_scram_hash hash = HF_SCRAM_SHA_256; hash <= HF_SCRAM_SHA_512; hash++)
        if (result->iterations[hash] == 0 && hf_verifiers_serve(stored, hash))
            result->iterations[hash] = HF_SCRAM_ITERATIONS;
    read_verifiers(call);
}

static void read_verifiers(struct hf_kafka_call *call)
{
    const struct response *response = call->response;
    struct user_list *users = call->data;

    while (users->cursor < response->results.n && !response->results.at[users->cursor].may_have_verifiers)
        users->cursor++;
    if (users->cursor == response->results.n) {
        respond_describe(call);
        return;
    }
    hf_kafka_word_str(call, HF_COMMAND_VERIFIERS);
    hf_kafka_word(call, response->results.at[users->cursor].user);
    hf_kafka_submit_unchecked(call, on_verifiers);
}

static void start_describe(struct hf_kafka_call *call)
{
    users_read(call, list_credentials, read_verifiers);
}

static void fail_describe(struct hf_kafka_call *call, int16_t error, struct hf_slice message)
{
    *(struct response *)call->response = (struct response){.error = error, .message = message};
}

/* ---- AlterUserScramCredentials -------------------------------------------------------------------- */

static void fill(struct hf_kafka_call *call)
{
    const struct user_edits *edits = call->data;
    struct user_edit *const *sorted = users_sorted(call);
    struct response *response = call->response;

    HF_KAFKA_MAKE(call, response->results, edits->n, altered_schema);
    response->results.n = 0;
    for (uint32_t i = 0; i < edits->n; i++)
        if (i == 0 || !hf_slice_eq(sorted[i]->user, sorted[i - 1]->user))
            response->results.at[response->results.n++] =
                (struct result){sorted[i]->user, sorted[i]->message, .error = sorted[i]->error};
}

static const struct credential *change_at(const struct request *request, uint32_t i)
{
    return i < request->deletions.n ? &request->deletions.at[i] : &request->upsertions.at[i - request->deletions.n];
}

static struct user_edits *prepare(struct hf_kafka_call *call)
{
    const struct request *request = call->request;
    struct user_edits *edits = users_prepare(call, "rules", request->deletions.n + request->upsertions.n, fill);

    for (uint32_t i = 0; i < edits->n; i++)
        edits->at[i].user = change_at(request, i)->name;
    return edits;
}

static const char *check_upsertion(const struct credential *c, enum hf_scram_hash hash)
{
    if (c->iterations < (int32_t)HF_SCRAM_ITERATIONS_MIN || c->iterations > (int32_t)HF_SCRAM_ITERATIONS_MAX)
        return "The number of iterations must be from 4096 to 16384.";
    if (c->salt.len == 0 || c->salt.len > HF_SCRAM_SALT_MAX)
        return "The salt must have 1 to 256 bytes.";
    return c->salted_password.len != hf_scram_key_bytes(hash) ? "The salted password has the wrong length." : NULL;
}

static void make_rule(struct hf_kafka_call *call, const struct credential *c, bool is_deletion, struct user_edit *edit)
{
    enum hf_scram_hash hash = c->mechanism == 1 ? HF_SCRAM_SHA_256 : HF_SCRAM_SHA_512;
    struct hf_credential credential = {.iterations = (uint32_t)c->iterations, .salt_len = (uint32_t)c->salt.len};
    struct hf_buf rule = {0};

    users_refuse(edit, HF_KAFKA_UNACCEPTABLE_CREDENTIAL, users_check_name(c->name));
    if (c->mechanism != 1 && c->mechanism != 2)
        users_refuse(edit, HF_KAFKA_UNSUPPORTED_SASL_MECHANISM, "The SCRAM mechanism is unknown.");
    if (!is_deletion)
        users_refuse(edit, HF_KAFKA_UNACCEPTABLE_CREDENTIAL, check_upsertion(c, hash));
    if (hf_kafka_is_repeated(call, c->name, c->mechanism))
        users_refuse(edit, HF_KAFKA_DUPLICATE_RESOURCE, "A request cannot change a credential twice.");
    if (edit->error != HF_KAFKA_NONE)
        return;
    if (!is_deletion) {
        memcpy(credential.salt, c->salt.ptr, c->salt.len);
        hf_scram_derive_keys(hash, c->salted_password.ptr, credential.keys);
        OPENSSL_cleanse((uint8_t *)call->body.ptr + (c->salted_password.ptr - call->body.ptr), c->salted_password.len);
    }
    hf_acl_credential_rule(hash, is_deletion ? NULL : &credential, &rule);
    edit->data = hf_kafka_copy(call, hf_buf_slice(&rule));
    hf_buf_free(&rule);
}

/* The changes of one user succeed or fail together. */
static void share_error(const struct user_edit *from, struct user_edit *to)
{
    if (from->error != HF_KAFKA_NONE && to->error == HF_KAFKA_NONE && hf_slice_eq(from->user, to->user))
        *to = *from;
}

static void start_alter(struct hf_kafka_call *call)
{
    const struct request *request = call->request;
    struct user_edits *edits = prepare(call);
    struct user_edit **sorted = users_sorted(call);

    for (uint32_t i = 0; i < edits->n && i < USERS_EDITS_MAX; i++)
        make_rule(call, change_at(request, i), i < request->deletions.n, &edits->at[i]);
    for (uint32_t i = 1; i < edits->n; i++)
        share_error(sorted[i - 1], sorted[i]);
    for (uint32_t i = edits->n; i > 1; i--)
        share_error(sorted[i - 1], sorted[i - 2]);
    users_submit(call);
}

static void fail_alter(struct hf_kafka_call *call, int16_t error, struct hf_slice message)
{
    if (call->data == NULL)
        (void)prepare(call);
    users_fail(call, error, message);
}

const struct hf_kafka_api hf_kafka_user_credential_apis[] = {
    {"DescribeUserScramCredentials", 50, 0, 0, 0, &describe_request_schema, &describe_response_schema,
     HF_KAFKA_REPEATABLE, USERS_ERRORS, start_describe, fail_describe},
    {"AlterUserScramCredentials", 51, 0, 0, 0, &alter_request_schema, &alter_response_schema, 0, USERS_ERRORS,
     start_alter, fail_alter},
    {0},
};
