/* table.c: the list of APIs, and ApiVersions, which reports it. */
#include "kafka/internal.h"
#include "kafka/version.h"

/* clang-format off */
#define SOURCES(X) \
    X(hf_kafka_admin_cluster_apis) \
    X(hf_kafka_admin_settings_apis) \
    X(hf_kafka_admin_topics_apis) \
    X(hf_kafka_epochs_apis) \
    X(hf_kafka_fetch_apis) \
    X(hf_kafka_group_admin_apis) \
    X(hf_kafka_group_consumer_apis) \
    X(hf_kafka_group_member_apis) \
    X(hf_kafka_group_offset_apis) \
    X(hf_kafka_log_dirs_apis) \
    X(hf_kafka_metadata_apis) \
    X(hf_kafka_offset_delete_apis) \
    X(hf_kafka_offsets_apis) \
    X(hf_kafka_produce_apis) \
    X(hf_kafka_producers_apis) \
    X(hf_kafka_replicas_apis) \
    X(hf_kafka_sasl_apis) \
    X(hf_kafka_table_apis) \
    X(hf_kafka_tokens_apis) \
    X(hf_kafka_transaction_admin_apis) \
    X(hf_kafka_user_acl_apis) \
    X(hf_kafka_user_credential_apis) \
    X(hf_kafka_user_quota_apis) \
    X(hf_kafka_transaction_apis)
/* clang-format on */

#define DECLARE(apis) extern const struct hf_kafka_api apis[];
#define LIST(apis)    apis,
SOURCES(DECLARE)

const struct hf_kafka_api *hf_kafka_api_find(int16_t key)
{
    static const struct hf_kafka_api *const sources[] = {SOURCES(LIST)};

    for (size_t i = 0; i < sizeof sources / sizeof sources[0]; i++)
        for (const struct hf_kafka_api *api = sources[i]; api->name != NULL; api++)
            if (api->key == key)
                return api;
    return NULL;
}

/* ---- ApiVersions ---------------------------------------------------------------------------------- */

struct request {
    struct hf_slice software_name, software_version;
};
HF_KAFKA_SCHEMA(request_schema, struct request,
                HF_KAFKA_FIELD(struct request, software_name, HF_V_FROM(3)),
                HF_KAFKA_FIELD(struct request, software_version, HF_V_FROM(3)));

struct range {
    int16_t key, min, max;
};
HF_KAFKA_SCHEMA(range_schema, struct range,
                HF_KAFKA_FIELD(struct range, key, HF_V_ALL),
                HF_KAFKA_FIELD(struct range, min, HF_V_ALL),
                HF_KAFKA_FIELD(struct range, max, HF_V_ALL));

struct feature {
    struct hf_slice name;
    int16_t min, max;
};
HF_KAFKA_SCHEMA(supported_schema, struct feature,
                HF_KAFKA_FIELD(struct feature, name, HF_V_ALL),
                HF_KAFKA_FIELD(struct feature, min, HF_V_ALL),
                HF_KAFKA_FIELD(struct feature, max, HF_V_ALL));
HF_KAFKA_SCHEMA(finalized_schema, struct feature,
                HF_KAFKA_FIELD(struct feature, name, HF_V_ALL),
                HF_KAFKA_FIELD(struct feature, max, HF_V_ALL),
                HF_KAFKA_FIELD(struct feature, min, HF_V_ALL));

struct response {
    int16_t error;
    HF_KAFKA_ARRAY_OF(struct range) apis;
    int32_t throttle_ms;
    HF_KAFKA_ARRAY_OF(struct feature) supported, finalized;
    int64_t features_epoch;
};
HF_KAFKA_SCHEMA(response_schema, struct response,
                HF_KAFKA_FIELD(struct response, error, HF_V_ALL),
                HF_KAFKA_ARRAY(struct response, apis, HF_V_ALL, range_schema),
                HF_KAFKA_FIELD(struct response, throttle_ms, HF_V_FROM(1)),
                HF_KAFKA_ARRAY(struct response, supported, HF_V_FROM(3), supported_schema, .tag = HF_KAFKA_TAG(0)),
                HF_KAFKA_FIELD(struct response, features_epoch, HF_V_FROM(3), .tag = HF_KAFKA_TAG(1), .preset = -1),
                HF_KAFKA_ARRAY(struct response, finalized, HF_V_FROM(3), finalized_schema, .tag = HF_KAFKA_TAG(2)));

static void list_apis(struct hf_kafka_call *call, int16_t first_key, int16_t last_key)
{
    struct response *response = call->response;

    HF_KAFKA_MAKE(call, response->apis, last_key - first_key + 1, range_schema);
    response->apis.n = 0;
    for (int16_t key = first_key; key <= last_key; key++) {
        const struct hf_kafka_api *api = hf_kafka_api_find(key);

        if (api != NULL)
            response->apis.at[response->apis.n++] = (struct range){key, api->version_min, api->version_max};
    }
}

static void list_features(struct hf_kafka_call *call)
{
    struct response *response = call->response;

    HF_KAFKA_MAKE_LIST(call, response->supported, 1);
    *response->supported.at =
        (struct feature){hf_slice_str("metadata.version"), HF_KAFKA_RELEASE_LEVEL, HF_KAFKA_RELEASE_LEVEL};
    response->finalized = response->supported;
    response->features_epoch = 0;
}

static void start(struct hf_kafka_call *call)
{
    const struct request *request = call->request;

    if (call->version >= 3) {
        hf_kafka_label(&call->session->client.lib_name, request->software_name);
        hf_kafka_label(&call->session->client.lib_ver, request->software_version);
    }
    list_apis(call, 0, HF_KAFKA_KEY_MAX);
    list_features(call);
    hf_kafka_respond(call);
}

static void fail(struct hf_kafka_call *call, int16_t error, struct hf_slice message)
{
    (void)message;
    ((struct response *)call->response)->error = error;
    list_apis(call, HF_KAFKA_KEY_API_VERSIONS, HF_KAFKA_KEY_API_VERSIONS);
}

const struct hf_kafka_api hf_kafka_table_apis[] = {
    {"ApiVersions", HF_KAFKA_KEY_API_VERSIONS, 0, 3, 3, &request_schema, &response_schema,
     HF_KAFKA_BEFORE_LOGIN | HF_KAFKA_TENANT, HF_KAFKA_ERRORS_OF_ADMIN, start, fail},
    {0},
};
