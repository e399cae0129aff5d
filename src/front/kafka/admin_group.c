/* admin_group.c: turns the changes of a group's settings into the words of _group-alter. */
#include "kafka/admin.h"

#include "base/util.h"
#include "group/beat.h"
#include "topic/topic.h"

/* In the order of the words. */
static const struct setting {
    const char *name;
    enum hf_default_id id;
} settings[] = {
    {HF_GROUP_SETTING_SESSION, HF_DEFAULT_GROUP_SESSION_MS},
    {HF_GROUP_SETTING_INTERVAL, HF_DEFAULT_GROUP_INTERVAL_MS},
};
#define N_SETTINGS (sizeof settings / sizeof settings[0])

static const struct setting *find(struct hf_slice name)
{
    for (size_t i = 0; i < N_SETTINGS; i++)
        if (hf_slice_eq(name, hf_slice_str(settings[i].name)))
            return &settings[i];
    return NULL;
}

void admin_check_group(struct hf_kafka_call *call, const struct admin_target *wanted, struct admin_target *result)
{
    for (uint32_t i = 0; i < wanted->settings.n && result->is_open; i++) {
        const struct admin_setting *change = &wanted->settings.at[i];
        const struct setting *s = find(change->name);
        const struct hf_default *d = s != NULL ? &hf_defaults[s->id] : NULL;
        int64_t n;

        if (change->operation == HF_SETTING_DELETE || (d != NULL && change->operation == HF_SETTING_SET &&
                                                       hf_parse_int64(change->value, &n) && n >= d->min && n <= d->max))
            continue;
        admin_refuse(result, HF_KAFKA_INVALID_CONFIG,
                     "The settings of a group are " HF_GROUP_SETTING_SESSION " and " HF_GROUP_SETTING_INTERVAL ".");
        if (d != NULL)
            result->message = hf_kafka_printf(call, "%s must be set to a whole number from %d to %d.", s->name,
                                              (int)d->min, (int)d->max);
    }
}

static void put(struct hf_kafka_call *call, const struct admin_target *wanted, int64_t if_omitted)
{
    hf_kafka_word(call, wanted->name);
    for (const struct setting *s = settings; s < settings + N_SETTINGS; s++) {
        int64_t value = if_omitted;

        for (uint32_t i = 0; i < wanted->settings.n; i++) {
            const struct admin_setting *change = &wanted->settings.at[i];

            if (find(change->name) == s &&
                (change->operation == HF_SETTING_DELETE || !hf_parse_int64(change->value, &value)))
                value = HF_GROUP_SETTING_RESET;
        }
        hf_kafka_word_int(call, value);
    }
}

void admin_put_group_changes(struct hf_kafka_call *call, const struct admin_target *wanted)
{
    put(call, wanted, HF_GROUP_SETTING_KEEP);
}

void admin_put_group_replacement(struct hf_kafka_call *call, const struct admin_target *wanted)
{
    put(call, wanted, HF_GROUP_SETTING_RESET);
}
