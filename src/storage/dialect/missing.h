/* missing.h: a schema can use functions, collations, modules and tokenizers that only its program has. SQLite loads
 * such a schema, and refuses to compile the statements that need one of them. */
#ifndef HF_DIALECT_MISSING_H
#define HF_DIALECT_MISSING_H

#include <string.h>

/* Reports whether SQLite's message is such a refusal. They have no result code of their own. */
static inline bool hf_dialect_is_missing(const char *message)
{
    static const char *const starts[] = {"no such function: ", "unknown function: ", "no such collation sequence: ",
                                         "no such module: ", "no such tokenizer: "};

    for (size_t i = 0; i < sizeof starts / sizeof starts[0]; i++)
        if (strncmp(message, starts[i], strlen(starts[i])) == 0)
            return true;
    return false;
}

#endif
