/* tokens.c: the four APIs for delegation tokens, which fail as they do on a Kafka broker without a token secret. Tools
 * infer Kafka's version from the set of APIs, and would take a broker without these for one of 2017. */
#include "kafka/api.h"

#define DELEGATION_TOKEN_AUTH_DISABLED 61

/* Serves all requests and responses. Only `error` is ever used. */
struct message {
    int16_t error;
    struct hf_slice type, name, id, hmac;
    HF_KAFKA_ARRAY_OF(struct message) principals, tokens;
    int64_t issue_ms, expiry_ms, period_ms;
    int32_t throttle_ms;
};
#define FIELD(...) HF_KAFKA_FIELD(struct message, __VA_ARGS__)

HF_KAFKA_SCHEMA(principal_schema, struct message, FIELD(type, HF_V_ALL), FIELD(name, HF_V_ALL));

HF_KAFKA_SCHEMA(create_request_schema, struct message,
                HF_KAFKA_ARRAY(struct message, principals, HF_V_ALL, principal_schema),
                FIELD(period_ms, HF_V_ALL));
#define TOKEN_FIELDS                                                                                                   \
    FIELD(type, HF_V_ALL), FIELD(name, HF_V_ALL), FIELD(issue_ms, HF_V_ALL), FIELD(expiry_ms, HF_V_ALL),               \
        FIELD(period_ms, HF_V_ALL), FIELD(id, HF_V_ALL), HF_KAFKA_BYTES(struct message, hmac, HF_V_ALL)
HF_KAFKA_SCHEMA(create_response_schema, struct message, FIELD(error, HF_V_ALL), TOKEN_FIELDS,
                FIELD(throttle_ms, HF_V_ALL));

HF_KAFKA_SCHEMA(change_request_schema, struct message,
                HF_KAFKA_BYTES(struct message, hmac, HF_V_ALL),
                FIELD(period_ms, HF_V_ALL));
HF_KAFKA_SCHEMA(change_response_schema, struct message,
                FIELD(error, HF_V_ALL),
                FIELD(expiry_ms, HF_V_ALL),
                FIELD(throttle_ms, HF_V_ALL));

HF_KAFKA_SCHEMA(describe_request_schema, struct message,
                HF_KAFKA_ARRAY(struct message, principals, HF_V_ALL, principal_schema, .nullable = HF_V_ALL));
HF_KAFKA_SCHEMA(token_schema, struct message, TOKEN_FIELDS,
                HF_KAFKA_ARRAY(struct message, principals, HF_V_ALL, principal_schema));
HF_KAFKA_SCHEMA(describe_response_schema, struct message,
                FIELD(error, HF_V_ALL),
                HF_KAFKA_ARRAY(struct message, tokens, HF_V_ALL, token_schema),
                FIELD(throttle_ms, HF_V_ALL));

static void start(struct hf_kafka_call *call)
{
    hf_kafka_fail(call, DELEGATION_TOKEN_AUTH_DISABLED, "");
}

static void fail(struct hf_kafka_call *call, int16_t error, struct hf_slice message)
{
    (void)message;
    ((struct message *)call->response)->error = error;
}

#define API(name, key, kind)                                                                                           \
    {name, key, 0, 2, 2, &kind##_request_schema, &kind##_response_schema, 0, HF_KAFKA_ERRORS_OF_ADMIN, start, fail}

const struct hf_kafka_api hf_kafka_tokens_apis[] = {
    API("CreateDelegationToken", 38, create),
    API("RenewDelegationToken", 39, change),
    API("ExpireDelegationToken", 40, change),
    API("DescribeDelegationToken", 41, describe),
    {0},
};
