/* fake_hold.c: store/hold.h for the model of a store. The model deletes expired keys in spite of the hold, so tests of
 * the hold use the real store. */
#include "store/hold.h"

static const struct hf_store *following;

void hf_store_hold_expiry(struct hf_store *s, bool is_held)
{
    hf_store_setting_put(s, hf_slice_str(HF_SETTING_HOLD), hf_slice_str(is_held ? "yes" : ""));
}

bool hf_store_is_expiry_held(struct hf_store *s)
{
    struct hf_slice value;

    return hf_store_setting_get(s, hf_slice_str(HF_SETTING_HOLD), &value);
}

void hf_store_set_following(struct hf_store *s, bool is_following)
{
    following = is_following ? s : NULL;
}

bool hf_store_is_following(const struct hf_store *s)
{
    return following == s;
}

bool hf_store_is_overdue(const struct hf_store *s, int64_t expires_at_ms)
{
    return expires_at_ms <= (following == s ? 0 : hf_store_log_time_ms(s));
}
