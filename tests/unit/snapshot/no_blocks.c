/* no_blocks.c: replaces inspect/blocks.c in tests that replace the store. They have no segment files, so nothing calls
 * these functions. */
#include "inspect/blocks.h"

#include <stdio.h>

int hf_block_list_live(struct hf_block_list *list, const char *path, const char *vfs, char *why, size_t why_size)
{
    (void)list;
    (void)vfs;
    snprintf(why, why_size, "%s has no segment table", path);
    return HF_E_INVALID;
}

int hf_block_list_closed(struct hf_block_list *list, const char *path, const char *vfs, char *why, size_t why_size)
{
    return hf_block_list_live(list, path, vfs, why, why_size);
}

int hf_block_list_held(struct hf_block_list *list, struct hf_store_hold *hold, char *why, size_t why_size)
{
    (void)hold;
    return hf_block_list_live(list, "the copy", NULL, why, why_size);
}

void hf_block_list_free(struct hf_block_list *list)
{
    (void)list;
}
