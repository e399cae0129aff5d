/* sasl.c: SaslHandshake and SaslAuthenticate, with PLAIN and SCRAM. Any port accepts a login, and requires one under
 * the same conditions as the Redis port. A connection logs in once, and is closed after a failure. Sessions do not
 * expire: changes of a user take effect on its open connections. */
#include "kafka/api.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/util.h"
#include "command/status.h"
#include "kafka/scram.h"

#include <openssl/rand.h>

#define TOKEN_BYTES_MAX (32u << 10)
#define NONCE_BYTES     18u

enum mechanism { PLAIN, SCRAM_SHA_256, SCRAM_SHA_512, MECHANISMS };
static const char *const mechanisms[MECHANISMS] = {"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"};

struct hf_kafka_sasl {
    enum mechanism mechanism;
    enum { EXPECTS_FIRST, EXPECTS_FINAL, IS_DONE } state;
    /* With EXPECTS_FINAL; these point into `bytes`. */
    struct hf_slice user;
    struct hf_scram_exchange exchange;
    uint8_t bytes[];
};

struct message {
    struct hf_slice mechanism, token, text;
    int16_t error;
    int64_t lifetime_ms;
    HF_KAFKA_ARRAY_OF(struct hf_slice) mechanisms;
};
HF_KAFKA_SCHEMA(handshake_request_schema, struct message, HF_KAFKA_FIELD(struct message, mechanism, HF_V_ALL));
HF_KAFKA_SCHEMA(handshake_response_schema, struct message,
                HF_KAFKA_FIELD(struct message, error, HF_V_ALL),
                HF_KAFKA_LIST(struct message, mechanisms, HF_V_ALL));
HF_KAFKA_SCHEMA(request_schema, struct message, HF_KAFKA_BYTES(struct message, token, HF_V_ALL));
HF_KAFKA_SCHEMA(response_schema, struct message,
                HF_KAFKA_FIELD(struct message, error, HF_V_ALL),
                HF_KAFKA_FIELD(struct message, text, HF_V_ALL, .nullable = HF_V_ALL),
                HF_KAFKA_BYTES(struct message, token, HF_V_ALL),
                HF_KAFKA_FIELD(struct message, lifetime_ms, HF_V_FROM(1)));

/* ---- tokens --------------------------------------------------------------------------------------- */

static struct hf_slice token_of(const struct hf_kafka_call *call)
{
    return call->api != NULL ? ((const struct message *)call->request)->token : call->body;
}

static void send_token(struct hf_kafka_call *call, struct hf_slice token)
{
    if (call->api == NULL) {
        hf_kafka_respond_token(call, token);
        return;
    }
    ((struct message *)call->response)->token = token;
    hf_kafka_respond(call);
}

static struct hf_slice keep(struct hf_kafka_call *call, struct hf_buf *buf)
{
    struct hf_slice copy = hf_kafka_copy(call, hf_buf_slice(buf));

    hf_buf_free(buf);
    return copy;
}

static void refuse(struct hf_kafka_call *call, const char *message)
{
    hf_kafka_fail(call, HF_KAFKA_SASL_AUTHENTICATION_FAILED, message);
}

static void conclude(struct hf_kafka_call *call, bool is_in, struct hf_slice token)
{
    struct hf_kafka_session *session = call->session;
    const char *denial = session->login.denial;

    session->sasl->state = IS_DONE;
    session->on_token = NULL;
    if (is_in && !hf_kafka_bind(call)) {
        refuse(call, "Authentication failed: the connection has already been used outside this user's tenant.");
        return;
    }
    /* Clients do not retry a failed login, so a connection above max-connections is closed after the response. */
    if (is_in && hf_login_enter(&session->login, NULL) != NULL)
        call->closes = true;
    if (is_in)
        send_token(call, token);
    else if (session->login.is_in_doubt || (denial != NULL && hf_has_prefix_str(hf_slice_str(denial), "LOADING ")))
        hf_kafka_fail(call, HF_KAFKA_REQUEST_TIMED_OUT, NULL);
    else if (denial != NULL)
        refuse(call, denial);
    else if (session->sasl->mechanism == PLAIN)
        refuse(call, "Authentication failed: the user name or password is wrong, or the user is disabled.");
    else
        refuse(call, "Authentication failed: the user name or password is wrong, the user is disabled, or the "
                     "password was not set with ACL SETUSER on a node with kafka-listen, which SCRAM requires.");
}

/* Runs `next` when this node knows the users well enough for AUTH. Its words are in call->data. */
static void admit(struct hf_kafka_call *call, struct hf_slice user, struct hf_slice password, hf_kafka_step *next)
{
    struct hf_slice *words = call->data = hf_kafka_alloc(call, 3, sizeof *words);

    words[0] = hf_slice_str("auth");
    words[1] = user;
    words[2] = password;
    hf_kafka_admit(call, hf_command_find(words[0]), (struct hf_args){words, 3}, next);
}

/* ---- PLAIN ---------------------------------------------------------------------------------------- */

static void check_password(struct hf_kafka_call *call)
{
    const struct hf_slice *words = call->data;

    conclude(call, hf_login_with_password(&call->session->login, words[1], words[2]), hf_slice_str(""));
}

static bool take_part(struct hf_slice *rest, struct hf_slice *part)
{
    const uint8_t *end = rest->len != 0 ? memchr(rest->ptr, 0, rest->len) : NULL;

    if (end == NULL)
        return false;
    *part = hf_slice(rest->ptr, (size_t)(end - rest->ptr));
    *rest = hf_slice(end + 1, rest->len - part->len - 1);
    return true;
}

static void start_plain(struct hf_kafka_call *call)
{
    struct hf_slice rest = token_of(call), identity, user;

    if (!take_part(&rest, &identity) || !take_part(&rest, &user))
        refuse(call, "Authentication failed: the PLAIN message is malformed.");
    else if (identity.len != 0 && !hf_slice_eq(identity, user))
        refuse(call, "Authentication failed: the authorization id must be empty or the user name.");
    else
        admit(call, user, rest, check_password);
}

/* ---- SCRAM ---------------------------------------------------------------------------------------- */

/* The exchange outlives the call that began it. */
static void remember(struct hf_kafka_session *session, struct hf_slice user, struct hf_scram_exchange e)
{
    struct hf_kafka_sasl *sasl = session->sasl =
        hf_realloc(session->sasl, sizeof *sasl + user.len + e.client_first.len + e.server_first.len + e.stored.len);
    struct hf_slice *parts[] = {&user, &e.client_first, &e.server_first, &e.stored};
    uint8_t *to = sasl->bytes;

    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) {
        if (parts[i]->len != 0)
            parts[i]->ptr = memcpy(to, parts[i]->ptr, parts[i]->len);
        to += parts[i]->len;
    }
    sasl->state = EXPECTS_FINAL;
    sasl->user = user;
    sasl->exchange = e;
}

/* Returns false if the user has no credential for the mechanism, and so logs in with the verifiers of its passwords. */
static bool find_credential(const struct hf_kafka_session *session, struct hf_slice name, enum hf_scram_hash hash,
                            struct hf_credential *out)
{
    struct hf_rights *rights = session->clients->config.rights;
    const struct hf_rights_user *user = rights != NULL ? hf_rights_find(rights, name) : NULL;

    return user != NULL && hf_acl_user_credential(user->acl, hash, out);
}

static void challenge(struct hf_kafka_call *call)
{
    struct hf_kafka_session *session = call->session;
    struct hf_slice user = ((const struct hf_slice *)call->data)[1];
    struct hf_scram_exchange e = {session->sasl->mechanism == SCRAM_SHA_256 ? HF_SCRAM_SHA_256 : HF_SCRAM_SHA_512,
                                  .client_first = token_of(call), .stored = hf_kafka_read_bytes(call)};
    struct hf_credential c = {.iterations = HF_SCRAM_ITERATIONS, .salt_len = HF_VERIFIER_SALT_BYTES};
    uint8_t random[NONCE_BYTES];
    char nonce[2 * NONCE_BYTES + 1];
    struct hf_buf out = {0};

    if (RAND_bytes(random, sizeof random) != 1)
        hf_fatal("libcrypto cannot generate random bytes");
    hf_format_hex(nonce, random, sizeof random);
    if (!find_credential(session, user, e.hash, &c))
        hf_scram_salt(e.stored, session->node->status(session->node->data)->cluster_id, user, c.salt);
    hf_scram_challenge(e.client_first, nonce, hf_slice(c.salt, c.salt_len), c.iterations, &out);
    e.server_first = keep(call, &out);
    remember(session, user, e);
    send_token(call, e.server_first);
}

/* The proof of a right password fails if the salt is outdated, even if the node has caught up by then (R861). */
static void read_verifiers(struct hf_kafka_call *call)
{
    call->session->login.is_challenged = true;
    hf_kafka_word_str(call, HF_COMMAND_VERIFIERS);
    hf_kafka_word(call, ((const struct hf_slice *)call->data)[1]);
    hf_kafka_submit_unchecked(call, challenge);
}

static void start_scram(struct hf_kafka_call *call)
{
    struct hf_buf name = {0};
    bool is_valid = hf_scram_read_first(token_of(call), &name);
    struct hf_slice user = keep(call, &name);

    if (!is_valid) {
        refuse(call, "Authentication failed: the SCRAM message is malformed, or asks for channel binding, a delegation "
                     "token or another authorization id.");
        return;
    }
    admit(call, user, hf_slice_str(""), read_verifiers);
}

/* The password may have been revoked since the challenge; hf_login_with_proof looks at the user as it is now. */
static void check_proof(struct hf_kafka_call *call)
{
    const struct hf_kafka_sasl *sasl = call->session->sasl;
    struct hf_scram_exchange e = sasl->exchange;
    struct hf_credential c;
    bool has_credential = find_credential(call->session, sasl->user, e.hash, &c);
    struct hf_slice hash = hf_slice_str(""), token;
    const struct hf_verifier *v;
    struct hf_buf out = {0};

    if (has_credential) {
        hf_scram_put_credential(e.hash, &c, &out);
        e.stored = keep(call, &out);
    }
    v = hf_scram_verify(&e, token_of(call), &out);
    token = keep(call, &out);
    if (v != NULL)
        hash = has_credential ? c.id : hf_slice(v->hash, sizeof v->hash);
    conclude(call, hf_login_with_proof(&call->session->login, sasl->user, hash), token);
}

/* ---- the APIs ------------------------------------------------------------------------------------- */

static void on_token(struct hf_kafka_call *call)
{
    const struct hf_kafka_sasl *sasl = call->session->sasl;

    if (sasl == NULL || sasl->state == IS_DONE)
        hf_kafka_fail(call, HF_KAFKA_ILLEGAL_SASL_STATE, "No login is in progress.");
    else if (token_of(call).len > TOKEN_BYTES_MAX)
        refuse(call, "Authentication failed: the message is longer than 32 KiB.");
    else if (sasl->mechanism == PLAIN)
        start_plain(call);
    else if (sasl->state == EXPECTS_FIRST)
        start_scram(call);
    else
        admit(call, sasl->user, hf_slice_str(""), check_proof);
}

static void start_handshake(struct hf_kafka_call *call)
{
    struct hf_slice wanted = ((const struct message *)call->request)->mechanism;
    struct hf_kafka_session *session = call->session;
    struct message *response = call->response;
    enum mechanism chosen = MECHANISMS;

    HF_KAFKA_MAKE_LIST(call, response->mechanisms, MECHANISMS);
    for (enum mechanism i = 0; i < MECHANISMS; i++) {
        response->mechanisms.at[i] = hf_slice_str(mechanisms[i]);
        if (hf_slice_eq(wanted, response->mechanisms.at[i]))
            chosen = i;
    }
    if (session->sasl != NULL || chosen == MECHANISMS) {
        hf_kafka_fail(call, session->sasl != NULL ? HF_KAFKA_ILLEGAL_SASL_STATE : HF_KAFKA_UNSUPPORTED_SASL_MECHANISM,
                      "");
        return;
    }
    session->sasl = hf_calloc(1, sizeof *session->sasl);
    session->sasl->mechanism = chosen;
    if (call->version == 0)
        session->on_token = on_token;
    hf_kafka_respond(call);
}

/* Clients take any error for a final refusal, but connect again after a silent close. So a node that cannot decide,
 * for example without a leader, sends none. */
static void fail(struct hf_kafka_call *call, int16_t error, struct hf_slice message)
{
    struct message *response = call->response;

    response->error = error;
    response->text = message;
    call->closes = true;
    call->is_silent = error != HF_KAFKA_SASL_AUTHENTICATION_FAILED && error != HF_KAFKA_ILLEGAL_SASL_STATE &&
                      error != HF_KAFKA_UNSUPPORTED_SASL_MECHANISM;
}

const struct hf_kafka_api hf_kafka_sasl_apis[] = {
    {"SaslHandshake", 17, 0, 1, HF_KAFKA_NEVER_FLEXIBLE, &handshake_request_schema, &handshake_response_schema,
     HF_KAFKA_BEFORE_LOGIN | HF_KAFKA_TENANT, HF_KAFKA_ERRORS_OF_ADMIN, start_handshake, fail},
    {"SaslAuthenticate", 36, 0, 2, 2, &request_schema, &response_schema, HF_KAFKA_BEFORE_LOGIN | HF_KAFKA_TENANT,
     HF_KAFKA_ERRORS_OF_ADMIN, on_token, fail},
    {0},
};
