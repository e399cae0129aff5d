/* internal.h: declarations shared by the files of this folder. */
#ifndef HF_DIALECT_INTERNAL_H
#define HF_DIALECT_INTERNAL_H

#include "base/buf.h"

#include <sqlite3.h>

#define FUNCTION_FLAGS (SQLITE_UTF8 | SQLITE_DETERMINISTIC | SQLITE_INNOCUOUS)
#define COUNT(array)   (sizeof(array) / sizeof(array)[0])

/* A *release* is the minor version of SQLite 3, such as 45 for 3.45.1. */
#define RELEASE_OLDEST 40u /* that Holdfast supports */

static inline unsigned release_of(uint32_t version)
{
    return version / 1000 - 3000;
}

static inline unsigned library_release(void)
{
    return release_of((uint32_t)sqlite3_libversion_number());
}

/* The library's iif with three arguments does not evaluate the unused branch. A function for any number of arguments
 * would hide it, so each number up to this one is registered separately. */
#define IIF_ARGUMENTS_MAX 21

typedef void (*sql_function)(sqlite3_context *context, int argc, sqlite3_value **argv);

/* The user data of a function that can run for long. It calls `poll` regularly, unless that is NULL. */
struct options {
    void (*poll)(void);
};

/* ---- builtin.c --------------------------------------------------------------------------------------- */

enum builtin_name {
    BUILTIN_DATE,
    BUILTIN_TIME,
    BUILTIN_DATETIME,
    BUILTIN_JULIANDAY,
    BUILTIN_UNIXEPOCH,
    BUILTIN_STRFTIME,
    BUILTIN_QUOTE,
    BUILTIN_GROUP_CONCAT,
    N_BUILTINS
};

struct builtin {
    const char *name;
    int argc;
    sql_function call, inverse;
    void (*final)(sqlite3_context *context), (*value)(sqlite3_context *context);
};

extern struct builtin dialect_builtins[N_BUILTINS];

/* Fills in the callbacks of dialect_builtins. Returns false if one was not found. */
bool dialect_find_builtins(void);
/* The result that has been set so far; for an error, its message. */
sqlite3_value *dialect_result(sqlite3_context *context);

/* ---- text.c ------------------------------------------------------------------------------------------ */

void dialect_concat(sqlite3_context *context, int argc, sqlite3_value **argv);
void dialect_concat_ws(sqlite3_context *context, int argc, sqlite3_value **argv);
void dialect_octet_length(sqlite3_context *context, int argc, sqlite3_value **argv);
void dialect_unhex(sqlite3_context *context, int argc, sqlite3_value **argv);
void dialect_unistr(sqlite3_context *context, int argc, sqlite3_value **argv);
void dialect_unistr_quote(sqlite3_context *context, int argc, sqlite3_value **argv);

/* Returns false for NULL, and if memory is exhausted, which sets the error. The text is followed by a zero byte. */
bool dialect_get_text(sqlite3_context *context, sqlite3_value *value, struct hf_slice *text);
/* Frees the string and makes it the result. Returns false if that is an error. */
bool dialect_return_text(sqlite3_context *context, sqlite3_str *text);

/* ---- date.c ------------------------------------------------------------------------------------------ */

#define RELEASE_DATES 54u /* the last one that has extended the date functions */

/* Its user data is an element of dialect_builtins. */
void dialect_date(sqlite3_context *context, int argc, sqlite3_value **argv);
void dialect_timediff(sqlite3_context *context, int argc, sqlite3_value **argv);
/* The release that introduced a modifier or the specifiers of a format; 0 if it is older than RELEASE_OLDEST. */
unsigned dialect_modifier_release(const char *text);
unsigned dialect_format_release(const char *format);

/* ---- regexp.c ---------------------------------------------------------------------------------------- */

void dialect_regexp(sqlite3_context *context, int argc, sqlite3_value **argv);

#endif
