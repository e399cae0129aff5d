/* list.c: short lists of unique strings, in insertion order. */
#include "acl/internal.h"

#include "base/mem.h"

struct acl_text *acl_list_find(const struct acl_list *l, struct hf_slice text)
{
    for (uint32_t i = 0; i < l->n; i++)
        if (hf_slice_eq(acl_slice(&l->at[i]), text))
            return &l->at[i];
    return NULL;
}

static bool is_prefix(struct hf_slice pattern)
{
    if (pattern.len == 0 || pattern.ptr[pattern.len - 1] != '*')
        return false;
    for (size_t i = 0; i + 1 < pattern.len; i++)
        if (strchr("*?[\\", pattern.ptr[i]) != NULL)
            return false;
    return true;
}

bool acl_list_add(struct acl_list *l, struct hf_slice text, uint8_t access)
{
    if (l->n == ACL_LIST_MAX)
        return false;
    if (l->n == l->cap) {
        l->cap = l->cap ? 2 * l->cap : 4;
        l->at = hf_realloc(l->at, l->cap * sizeof l->at[0]);
    }
    l->at[l->n] = (struct acl_text){
        .ptr = hf_malloc(text.len + 1), .len = (uint32_t)text.len, .access = access, .is_prefix = is_prefix(text)};
    if (text.len != 0)
        memcpy(l->at[l->n].ptr, text.ptr, text.len);
    l->n++;
    return true;
}

void acl_list_remove(struct acl_list *l, struct acl_text *t)
{
    size_t i = (size_t)(t - l->at);

    hf_free(t->ptr);
    memmove(&l->at[i], &l->at[i + 1], (l->n - i - 1) * sizeof l->at[0]);
    l->n--;
}

void acl_list_clear(struct acl_list *l)
{
    for (uint32_t i = 0; i < l->n; i++)
        hf_free(l->at[i].ptr);
    hf_free(l->at);
    *l = (struct acl_list){0};
}
