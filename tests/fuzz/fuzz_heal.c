/* fuzz_heal.c: the messages between healers. The input is a payload, and is given to both decoders. */
#include "fuzz.h"

#include "base/assert.h"
#include "integrity/heal_internal.h"
#include "local/local.h"

static void check_message(struct hf_slice payload)
{
    struct hf_heal_message m, again;
    struct hf_buf b = {0};

    if (!hf_heal_decode(payload, &m))
        return;
    hf_heal_put(&b, &m);
    HF_ASSERT(hf_heal_decode(hf_buf_slice(&b), &again));
    HF_ASSERT(again.is_answer == m.is_answer && again.condition == m.condition && again.attempt == m.attempt &&
              again.at_least == m.at_least && again.transfer == m.transfer && strcmp(again.why, m.why) == 0);
    hf_buf_free(&b);
}

static void check_rights(struct hf_slice payload)
{
    struct hf_heal_rights m;
    struct hf_rights *rights;

    if (!hf_heal_decode_rights(payload, &m) || !m.has_users)
        return;
    rights = hf_rights_open();
    hf_rights_replace(rights, m.users);
    hf_rights_replace(rights, hf_slice("", 0));
    HF_ASSERT(!hf_rights_has_users(rights));
    hf_rights_close(rights);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static bool is_ready;

    if (!is_ready)
        hf_commands_init();
    is_ready = true;
    check_message(hf_slice(data, size));
    check_rights(hf_slice(data, size));
    return 0;
}
