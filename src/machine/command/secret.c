/* secret.c: finds the secret words of a command. See secret.h. */
#include "command/secret.h"

#include "command/command.h"

static enum hf_secrecy (*secrecy_of_setting)(struct hf_slice name, struct hf_slice value);

void hf_command_set_secrecy(enum hf_secrecy (*of_setting)(struct hf_slice name, struct hf_slice value))
{
    secrecy_of_setting = of_setting;
}

/* Returns NULL if the subcommand is unknown. Unlike hf_command_resolve, it accepts any number of arguments. */
static const struct hf_command *descend(const struct hf_command *row, const struct hf_args *words, uint32_t at)
{
    if (row == NULL || row->subcommands == NULL || at + 1 == words->n)
        return row;
    for (row = row->subcommands; row->name != NULL; row++)
        if (hf_slice_is(words->at[at + 1], strchr(row->name, '|') + 1))
            return row;
    return NULL;
}

static uint32_t first_in_settings(const struct hf_args *words, uint32_t i)
{
    for (; secrecy_of_setting != NULL && i + 1 < words->n; i += 2) {
        enum hf_secrecy secrecy = secrecy_of_setting(words->at[i], words->at[i + 1]);

        if (secrecy != HF_SECRET_NONE)
            return i + (secrecy == HF_SECRET_VALUE);
    }
    return i; /* a word without a partner may be a value */
}

/* For the command that begins at word `at`. The result may exceed words->n. */
static uint32_t first_of_row(const struct hf_command *row, const struct hf_args *words, uint32_t at)
{
    if (row == NULL || row->secret.from == 0)
        return words->n;
    return row->secret.are_settings ? first_in_settings(words, at + row->secret.from) : at + row->secret.from;
}

static bool has_commands(const struct hf_command *row)
{
    return row->secret.has_commands || (row->flags & HF_CMD_WRAPS) || row->special == HF_SPECIAL_READ ||
           row->special == HF_SPECIAL_NODE;
}

uint32_t hf_command_first_secret(const struct hf_args *words)
{
    const struct hf_command *named, *row;
    uint32_t first;

    if (words->n < 2)
        return words->n;
    named = hf_command_find(words->at[0]);
    if (named == NULL && (named = hf_command_internal(words->at[0])) == NULL)
        return 1;
    if ((row = descend(named, words, 0)) == NULL)
        return 2;
    first = first_of_row(row, words, 0);
    /* Any word may begin a nested command, because `visit` would stop at a mistake in the outer one. An unknown word is
     * therefore no sign of a secret, except for the one command of Redis that has a password and no row. */
    for (uint32_t at = 1; has_commands(row) && at < first && at < words->n; at++) {
        uint32_t inner = hf_slice_is(words->at[at], "migrate")
                             ? at + 1
                             : first_of_row(descend(hf_command_find(words->at[at]), words, at), words, at);

        first = inner < first ? inner : first;
    }
    return first < words->n ? first : words->n;
}
