/* secret.c: finds and overwrites the secret parts of a URL. See secret.h. */
#include "base/secret.h"

#include <string.h>

/* Offsets in the URL. A missing part is empty. */
struct parts {
    size_t user, user_end, query;
};

/* The user information ends at the last '@', because people do not escape the '/', '?' and '@' of a password. */
static struct parts find_parts(struct hf_slice url)
{
    struct parts p = {.query = url.len};
    const uint8_t *slashes, *at, *mark;

    if (url.len == 0 || url.ptr[0] == '/' || (url.len >= 8 && memcmp(url.ptr, "file:///", 8) == 0))
        return p;
    slashes = memmem(url.ptr, url.len, "://", 3);
    p.user = slashes ? (size_t)(slashes + 3 - url.ptr) : 0;
    at = memrchr(url.ptr + p.user, '@', url.len - p.user);
    mark = memchr(url.ptr, '?', url.len);
    p.user_end = at ? (size_t)(at - url.ptr) : p.user;
    if (mark)
        p.query = (size_t)(mark + 1 - url.ptr);
    return p;
}

bool hf_url_has_secret(struct hf_slice url)
{
    struct parts p = find_parts(url);

    return p.user < p.user_end || p.query < url.len;
}

void hf_url_conceal(char *url)
{
    struct parts p = find_parts(hf_slice_str(url));

    memset(url + p.user, '*', p.user_end - p.user);
    hf_conceal(url + p.query);
}

void hf_conceal(char *text)
{
    memset(text, '*', strlen(text));
}
