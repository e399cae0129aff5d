/* users.c: stores users among the scripts (scripts.c), with a reserved letter before each name. */
#include "store/internal.h"

#include <string.h>

static struct hf_slice user_name(struct hf_slice name, uint8_t stored[1 + HF_USER_NAME_MAX])
{
    HF_ASSERT(name.len <= HF_USER_NAME_MAX);
    stored[0] = STORE_USER_LETTER;
    if (name.len != 0)
        memcpy(stored + 1, name.ptr, name.len);
    return hf_slice(stored, 1 + name.len);
}

bool hf_store_user_put(struct hf_store *s, struct hf_slice name, struct hf_slice text)
{
    uint8_t stored[1 + HF_USER_NAME_MAX];

    if (text.len != 0)
        return hf_store_script_put(s, user_name(name, stored), text);
    (void)hf_store_script_delete(s, user_name(name, stored));
    return true;
}

bool hf_store_user_get(struct hf_store *s, struct hf_slice name, struct hf_slice *text)
{
    uint8_t stored[1 + HF_USER_NAME_MAX];

    return name.len <= HF_USER_NAME_MAX && hf_store_script_get(s, user_name(name, stored), text);
}

struct user_visit {
    void (*cb)(void *data, struct hf_slice name, struct hf_slice text);
    void *data;
};

static bool visit_user(void *data, struct hf_slice name, struct hf_slice text)
{
    const struct user_visit *v = data;

    v->cb(v->data, hf_slice(name.ptr + 1, name.len - 1), text);
    return true;
}

void hf_store_user_visit(struct hf_store *s, void (*cb)(void *data, struct hf_slice name, struct hf_slice text),
                         void *data)
{
    struct user_visit v = {cb, data};
    uint8_t letter = STORE_USER_LETTER;

    hf_store_script_visit(s, hf_slice(&letter, 1), visit_user, &v);
}
