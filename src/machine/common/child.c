/* child.c: the common state after a fork. */
#include "common/common.h"
#include "map/map.h"

#include "base/util.h"

const struct hf_command hf_commands_common_internal[] = {{.name = NULL}};

void hf_common_become_child(struct hf_apply_ctx *cx, uint32_t shard)
{
    char digits[24];

    hf_store_setting_put(cx->store, hf_slice_str(HF_SETTING_OWN_SHARD),
                         hf_slice(digits, hf_format_int64(digits, shard)));
    cx->are_settings_changed = true;
}
