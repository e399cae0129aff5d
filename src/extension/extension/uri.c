/* uri.c: see uri.h. */
#include "extension/uri.h"

#include "base/percent.h"

#include <string.h>

#define SCHEME   "file:"
#define SELECTOR "vfs=" URI_VFS
#define PASSWORD "password="

/* Returns the address of the parameter that selects the VFS, or NULL. */
static const char *find_selector(const char *path)
{
    for (const char *p = strchr(path, '?'); p != NULL; p = strpbrk(p + 1, "?&"))
        if (strcspn(p + 1, "&#") == strlen(SELECTOR) && strncmp(p + 1, SELECTOR, strlen(SELECTOR)) == 0)
            return p + 1;
    return NULL;
}

const char *uri_find(const char *path)
{
    const char *selector = find_selector(path), *start;

    if (selector == NULL)
        return NULL;
    if (strncmp(path, SCHEME, strlen(SCHEME)) == 0)
        return path + strlen(SCHEME);
    start = strstr(path, "/" SCHEME);
    return start != NULL && start < selector ? start + strlen("/" SCHEME) : path;
}

/* As in SQLite, a '%' without two digits stands for itself. */
static bool decode(char *text)
{
    if (strstr(text, "%00") != NULL)
        return false;
    (void)hf_percent_decode(text);
    return true;
}

/* Ends the text at the first separator, and returns what follows it. */
static char *cut(char *text, char separator)
{
    char *rest = strchrnul(text, separator);

    if (*rest != '\0')
        *rest++ = '\0';
    return rest;
}

bool uri_parse(char *text, struct uri *out)
{
    const char **next = out->parameters;

    *out = (struct uri){.name = text};
    cut(text, '#');
    for (char *rest = cut(text, '?'); *rest != '\0';) {
        char *key = rest, *value;

        rest = cut(key, '&');
        value = cut(key, '=');
        if (*key == '\0')
            continue;
        if (out->n_parameters == URI_PARAMETERS_MAX || !decode(key) || !decode(value))
            return false;
        *next++ = key;
        *next++ = value;
        out->n_parameters++;
    }
    return decode(text);
}

void uri_hide_password(char *text)
{
    for (char *p = strchr(text, '?'); p != NULL; p = strpbrk(p + 1, "?&"))
        if (strncmp(p + 1, PASSWORD, strlen(PASSWORD)) == 0)
            memset(p + 1 + strlen(PASSWORD), '*', strcspn(p + 1 + strlen(PASSWORD), "&"));
}
