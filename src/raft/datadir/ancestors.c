/* ancestors.c: see ancestors.h. */
#include "datadir/ancestors.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/util.h"

#include <stdio.h>

int hf_ancestors_load(struct hf_fs *fs, const char *dir, const struct hf_identity *id, struct hf_buf *list, char *why,
                      size_t why_size)
{
    char *path = hf_asprintf("%s/" HF_ANCESTORS_NAME, dir);
    uint8_t *bytes = NULL;
    size_t n = 0;
    int rc = hf_fs_read_small(fs, path, 2 * HF_ANCESTORS_BYTES_MAX, &bytes, &n);

    HF_ASSERT(list->len == 0);
    hf_buf_put_u64(list, id->store_id);
    if (rc == 0 && n % HF_ANCESTOR_BYTES == HF_ANCESTORS_START && hf_load_u64(bytes) == id->store_id)
        hf_buf_put(list, bytes + HF_ANCESTORS_START, n - HF_ANCESTORS_START);
    if (rc != 0 && rc != HF_E_NOENT)
        snprintf(why, why_size,
                 "cannot read %s: %s. It records which nodes a recovery has superseded. Make it readable; "
                 "if it is damaged, delete it, and the other members will send theirs",
                 path, hf_strerror(rc));
    hf_free(bytes);
    hf_free(path);
    return rc == HF_E_NOENT ? 0 : rc == HF_E_CORRUPT ? HF_E_FOREIGN : rc;
}

bool hf_ancestors_have(const struct hf_buf *list, const uint8_t incarnation[16])
{
    for (size_t at = HF_ANCESTORS_START; at < list->len; at += HF_ANCESTOR_BYTES)
        if (memcmp(list->data + at, incarnation, HF_ANCESTOR_ID_BYTES) == 0)
            return true;
    return false;
}

bool hf_ancestors_add(struct hf_buf *list, const uint8_t incarnation[16])
{
    HF_ASSERT(list->len % HF_ANCESTOR_BYTES == HF_ANCESTORS_START);
    if (hf_ancestors_have(list, incarnation))
        return false;
    hf_buf_put(list, incarnation, HF_ANCESTOR_ID_BYTES);
    hf_buf_put_u8(list, 1);
    return true;
}

int hf_ancestors_descend(struct hf_fs *fs, const char *dir, const struct hf_identity *id, char *why, size_t why_size)
{
    char *path = hf_asprintf("%s/" HF_ANCESTORS_NAME, dir);
    struct hf_buf list = {0};
    int rc = hf_ancestors_load(fs, dir, id, &list, why, why_size);

    (void)hf_ancestors_add(&list, id->incarnation);
    if (rc == 0 && (rc = hf_fs_write_small(fs, path, list.data, list.len)) != 0)
        snprintf(why, why_size, "cannot write %s: %s", path, hf_strerror(rc));
    hf_buf_free(&list);
    hf_free(path);
    return rc;
}
