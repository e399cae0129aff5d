/* sql_commands.h: the columns, limits and checks of the table hf_commands, which the server and the SQLite extension
 * both provide. The column `words` is a JSON array. The hidden columns are further words, and may be blobs. */
#ifndef HF_BASE_SQL_COMMANDS_H
#define HF_BASE_SQL_COMMANDS_H

#include <math.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define COMMANDS_TABLE "hf_commands"
#define COMMANDS_ARGS  16
#define COMMANDS_DECLARATION                                                                                           \
    "CREATE TABLE x(words, arg1 HIDDEN, arg2 HIDDEN, arg3 HIDDEN, arg4 HIDDEN, arg5 HIDDEN, arg6 HIDDEN, "             \
    "arg7 HIDDEN, arg8 HIDDEN, arg9 HIDDEN, arg10 HIDDEN, arg11 HIDDEN, arg12 HIDDEN, arg13 HIDDEN, arg14 HIDDEN, "    \
    "arg15 HIDDEN, arg16 HIDDEN)"
#define COMMANDS_SPLIT "SELECT value FROM json_each(?)"

/* Limits of one change. The state thread of every node runs its commands without a pause. */
#define COMMANDS_MAX       100000u
#define COMMANDS_BYTES_MAX (128u << 20)
#define COMMANDS_TOO_MANY  "a transaction may have at most %u commands and %u bytes of them; split the work"

#define COMMANDS_WORDS_MAX      (1u << 20)
#define COMMANDS_TOO_MANY_WORDS "a command has more than 1048576 words"

/* Returns why COMMANDS_SPLIT must not get this value of `words`, or NULL. `json` is NULL unless the value is text. */
static inline const char *hf_sql_words_problem(const char *json)
{
    if (json == NULL || json[strspn(json, " \t\r\n")] != '[')
        return "words must be a JSON array, such as json_array('SET', 'key', 'value')";
    /* Older versions of SQLite end a JSON string at an escaped zero byte. */
    for (json = strchr(json, '\\'); json != NULL && json[1] != '\0'; json = strchr(json + 2, '\\'))
        if (strncmp(json + 1, "u0000", 5) == 0)
            return "a word with a zero byte must be passed in a column from arg1 to arg16";
    return NULL;
}

#define COMMANDS_REAL_BYTES 40

/* Writes the word for a REAL in SQLite's form, but with the fewest digits that identify it. Returns its length. */
static inline size_t hf_sql_real_word(char word[COMMANDS_REAL_BYTES], double real)
{
    char text[COMMANDS_REAL_BYTES];
    const char *rest;
    int n_whole;

    if (isinf(real))
        return (size_t)snprintf(word, COMMANDS_REAL_BYTES, "%sInf", real < 0 ? "-" : "");
    for (int digits = 15; snprintf(text, sizeof text, "%.*g", digits, real) > 0 && digits < 17; digits++)
        if (strtod(text, NULL) == real)
            break;
    n_whole = (int)strspn(text, "-0123456789");
    rest = text + n_whole + strcspn(text + n_whole, "0123456789e"); /* a program's locale may have another point */
    return (size_t)snprintf(word, COMMANDS_REAL_BYTES, "%.*s.%s%s", n_whole, text,
                            *rest == 'e' || *rest == '\0' ? "0" : "", rest);
}

#endif
