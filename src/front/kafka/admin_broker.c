/* admin_broker.c: the read-only settings of a broker, which tools look for. The others come from the state. */
#include "kafka/admin.h"

#include "base/util.h"
#include "kafka/version.h"
#include "topic/topic.h"

/* The broker without a name stands for the values that were set at run time for all brokers. */
void admin_check_broker(struct hf_kafka_call *call, const struct admin_target *wanted, struct admin_target *result)
{
    int64_t id;

    (void)call;
    if (wanted->name.len != 0 && (!hf_parse_int64(wanted->name, &id) || id < 1 || id > INT32_MAX))
        admin_refuse(result, HF_KAFKA_INVALID_REQUEST, "The name of a broker is its id.");
}

static struct admin_setting fact(const char *name, enum hf_setting_type type, struct hf_slice value)
{
    return (struct admin_setting){.name = hf_slice_str(name),
                                  .value = value,
                                  .source = ADMIN_SET_FOR_BROKER,
                                  .type = (int8_t)type,
                                  .is_read_only = true};
}

void admin_describe_broker(struct hf_kafka_call *call, struct admin_target *result)
{
    uint32_t n_voters = hf_kafka_cluster(call)->own->voters.n, n = result->settings.n;
    const struct admin_setting *listed = result->settings.at;
    const struct admin_setting facts[] = {
        fact("broker.id", HF_SETTING_INT, result->name),
        fact("default.replication.factor", HF_SETTING_INT, hf_kafka_printf(call, "%u", n_voters)),
        fact("delete.topic.enable", HF_SETTING_BOOLEAN, hf_slice_str("true")),
        fact("inter.broker.protocol.version", HF_SETTING_STRING, hf_slice_str(HF_KAFKA_RELEASE)),
        fact("min.insync.replicas", HF_SETTING_INT, hf_kafka_printf(call, "%u", n_voters / 2 + 1)),
        fact("node.id", HF_SETTING_INT, result->name),
    };

    if (result->name.len == 0)
        return;
    HF_KAFKA_MAKE_LIST(call, result->settings, n + sizeof facts / sizeof facts[0]);
    for (uint32_t i = 0; i < result->settings.n; i++)
        result->settings.at[i] = i < n ? listed[i] : facts[i - n];
}
