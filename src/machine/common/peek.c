/* peek.c: see peek.h. */
#include "common/peek.h"

#include "common/internal.h"

static bool find_setting(struct hf_slice change, const char *name, struct hf_slice *value)
{
    struct hf_reader in = hf_reader(change);

    (void)hf_read_bytes(&in, COMMON_CHANGE_HEAD_BYTES);
    while (hf_read_u8(&in) == COMMON_SETTING) { /* they come first */
        bool is_wanted = hf_slice_eq(hf_read_slice(&in), hf_slice_str(name));

        *value = hf_read_slice(&in);
        if (is_wanted)
            return !in.failed;
    }
    return false;
}

void hf_common_peek_setting(uint16_t op, struct hf_slice payload, const char *name,
                            void (*cb)(void *data, struct hf_slice value), void *data)
{
    struct hf_reader in = hf_reader(payload);
    bool is_image = op == HF_OP_COMMON_REPLACE;
    struct hf_slice value;

    if (!is_image && op != HF_OP_COMMON && op != HF_OP_COMMON_RIGHTS)
        return;
    (void)hf_read_bytes(&in, (is_image ? 2 : 1) * sizeof(uint32_t) + 2 * sizeof(uint64_t));
    do {
        if (find_setting(hf_read_slice(&in), name, &value))
            cb(data, value);
    } while (!is_image && !in.failed && hf_reader_left(&in) != 0);
}
