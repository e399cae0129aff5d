/* variables.c: reads the environment, or what it was before the program cleared it. See variables.h. */
#include "reach/variables.h"

#include "reach/reach.h"

#include <stdlib.h>
#include <unistd.h>

struct kept {
    const char *text;   /* a copy of NAME=VALUE: PHP-FPM overwrites the original with its title */
    uintptr_t original; /* the address that getenv returns while the variable is untouched */
};

/* It ends with a zeroed element. Only the library's constructor writes it. */
static const struct kept *kept;

static bool is_wanted(const char *text)
{
    return strchr(text, '=') && (hf_has_prefix_str(hf_slice_str(text), "HOLDFAST_") ||
                                 hf_has_prefix_str(hf_slice_str(text), "REDISCLI_AUTH="));
}

void hf_reach_keep_variables(void)
{
    size_t n = 0, size = 0;
    struct kept *k;
    char *copy;

    for (char **e = environ; e && *e; e++)
        if (is_wanted(*e)) {
            n++;
            size += strlen(*e) + 1;
        }
    kept = k = n != 0 ? calloc(1, (n + 1) * sizeof *k + size) : NULL;
    if (!k)
        return;
    copy = (char *)(k + n + 1);
    for (char **e = environ; *e; e++)
        if (is_wanted(*e)) {
            *k++ = (struct kept){copy, (uintptr_t)(strchr(*e, '=') + 1)};
            copy = stpcpy(copy, *e) + 1;
        }
}

static const struct kept *find_kept(const char *name)
{
    size_t n = strlen(name);

    for (const struct kept *k = kept; k && k->text; k++)
        if (strncmp(k->text, name, n) == 0 && k->text[n] == '=')
            return k;
    return NULL;
}

const char *hf_reach_kept_variable(const char *name)
{
    const struct kept *k = find_kept(name);

    return k ? k->text + strlen(name) + 1 : NULL;
}

/* R880: a server or a part of a login that the program has chosen excludes all kept values. So does one that is
 * untouched, because the program has then unset the others on purpose. One that is set again to its former value, as a
 * pool of PHP-FPM does with `env[HOLDFAST_SERVER] = $HOLDFAST_SERVER`, belongs to the kept set. */
static bool is_cleared(void)
{
    static const char *const names[] = {"HOLDFAST_SERVER",        "HOLDFAST_USER", "HOLDFAST_PASSWORD", "REDISCLI_AUTH",
                                        "HOLDFAST_SQLITE_TENANT", "HOLDFAST_CERT", "HOLDFAST_KEY"};

    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        const char *now = getenv(names[i]), *former = hf_reach_kept_variable(names[i]);

        if (now &&
            (strcmp(now, former ? former : "") != 0 || (former && find_kept(names[i])->original == (uintptr_t)now)))
            return false;
    }
    return true;
}

const char *hf_reach_getenv(const char *name)
{
    const char *value = getenv(name);

    if (value)
        return value;
    value = hf_reach_kept_variable(name);
    return value && is_cleared() ? value : NULL;
}

const char *hf_reach_variable(const char *name)
{
    const char *value = hf_reach_getenv(name);

    return value && *value ? value : NULL;
}

struct hf_reach_variables hf_reach_read_variables(void)
{
    const char *password = hf_reach_getenv("HOLDFAST_PASSWORD");

    return (struct hf_reach_variables){.servers = hf_reach_variable("HOLDFAST_SERVER"),
                                       .user = hf_reach_variable("HOLDFAST_USER"),
                                       .password = password ? password : hf_reach_getenv("REDISCLI_AUTH"),
                                       .tls = hf_reach_variable("HOLDFAST_TLS"),
                                       .ca_file = hf_reach_getenv("HOLDFAST_CACERT"),
                                       .cert_file = hf_reach_getenv("HOLDFAST_CERT"),
                                       .key_file = hf_reach_getenv("HOLDFAST_KEY"),
                                       .sni = hf_reach_variable("HOLDFAST_SNI")};
}
