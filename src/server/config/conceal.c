/* conceal.c: the secret values of settings. See conceal.h. */
#include "config/conceal.h"

#include "base/assert.h"
#include "base/mem.h"
#include "config/table.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>

/* A moved value is in the setting's ordinary variable, so a node that restarts as an earlier release keeps its
 * passwords. A second variable, with this suffix, marks it as a flag. */
#define FLAG_SUFFIX "_IS_FLAG"

bool hf_setting_is_secret(const struct hf_setting *s, struct hf_slice value)
{
    return s->type == SECRET || (s->type == URL && hf_url_has_secret(value));
}

void hf_setting_conceal(const struct hf_setting *s, char *value)
{
    if (s->type == SECRET)
        hf_conceal(value);
    else if (s->type == URL)
        hf_url_conceal(value);
}

void hf_setting_variable(const struct hf_setting *s, char out[HF_VARIABLE_BYTES])
{
    snprintf(out, HF_VARIABLE_BYTES, "HOLDFAST_%s", s->name);
    for (char *p = out; *p; p++)
        *p = *p == '-' ? '_' : (char)toupper((unsigned char)*p);
}

struct variables {
    char value[HF_VARIABLE_BYTES], mark[HF_VARIABLE_BYTES + sizeof FLAG_SUFFIX];
};

static struct variables variables_of(const struct hf_setting *s)
{
    struct variables v;

    hf_setting_variable(s, v.value);
    snprintf(v.mark, sizeof v.mark, "%s" FLAG_SUFFIX, v.value);
    return v;
}

bool hf_setting_was_flag(const struct hf_setting *s)
{
    struct variables v = variables_of(s);

    return getenv(v.mark) && getenv(v.value);
}

/* Of several flags for one setting, the last one counts, so those after a secret one must move too. */
static bool move_secret(const struct hf_setting *s, char *value)
{
    struct variables v = variables_of(s);
    bool is_set;

    if (!hf_setting_is_secret(s, hf_slice_str(value)) && !hf_setting_was_flag(s))
        return false;
    is_set = setenv(v.value, value, 1) == 0 && setenv(v.mark, "yes", 1) == 0;
    HF_ASSERT(is_set); /* only memory can be lacking */
    hf_setting_conceal(s, value);
    return true;
}

char **hf_config_move_secrets(char **argv, int *argc)
{
    char **rest = hf_calloc((size_t)*argc + 1, sizeof *rest);
    int n = 0;

    for (int i = 0; i < *argc; i++) {
        char *word = argv[i];
        size_t len = strcspn(word, "=");
        int64_t unit;
        const struct hf_setting *s =
            i > 0 && strncmp(word, "--", 2) == 0 ? hf_setting_find_any(word + 2, len - 2, &unit) : NULL;
        char *next = s && !word[len] && i + 1 < *argc ? argv[++i] : NULL;

        if (s && (next || word[len]) && move_secret(s, next ? next : word + len + 1))
            continue;
        rest[n++] = word;
        if (next)
            rest[n++] = next;
    }
    *argc = n;
    return rest;
}
