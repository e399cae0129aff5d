/* commands_table.c: see commands_table.h. The SQLite extension contains this file, so it cannot abort, and calls SQLite
 * through a table of functions. */
#include "engine/commands_table.h"

#define SQLITE_CORE 1 /* omits the macros that call through a global pointer */
#include <math.h>
#include <sqlite3ext.h>
#include <stdio.h>
#include <stdlib.h>

#define DECLARATION                                                                                                    \
    "CREATE TABLE x(words, arg1 HIDDEN, arg2 HIDDEN, arg3 HIDDEN, arg4 HIDDEN, arg5 HIDDEN, arg6 HIDDEN, "             \
    "arg7 HIDDEN, arg8 HIDDEN, arg9 HIDDEN, arg10 HIDDEN, arg11 HIDDEN, arg12 HIDDEN, arg13 HIDDEN, arg14 HIDDEN, "    \
    "arg15 HIDDEN, arg16 HIDDEN)"
#define SPLIT      "SELECT value FROM json_each(?)"
#define REAL_BYTES 40

int hf_commands_connect(const struct hf_commands *t, size_t size, sqlite3_vtab **out)
{
    int rc = t->api->declare_vtab(t->db, DECLARATION);

    if (rc == SQLITE_OK) /* allows it in triggers; the rights of the statement's user apply to each command */
        rc = t->api->vtab_config(t->db, SQLITE_VTAB_INNOCUOUS);
    if (rc != SQLITE_OK)
        return rc;
    *out = t->api->malloc((int)size);
    if (*out == NULL)
        return SQLITE_NOMEM;
    memcpy(*out, t, size);
    return SQLITE_OK;
}

int hf_commands_disconnect(sqlite3_vtab *vtab)
{
    struct hf_commands *t = (struct hf_commands *)vtab;

    t->api->finalize(t->split);
    t->api->free(t->savepoints);
    t->api->free(t);
    return SQLITE_OK;
}

int hf_commands_fail(struct hf_commands *t, int rc, const char *format, ...)
{
    va_list args;

    t->api->free(t->base.zErrMsg);
    va_start(args, format);
    t->base.zErrMsg = t->api->mprintf(COMMANDS_TABLE ": %z", t->api->vmprintf(format, args));
    va_end(args);
    return rc;
}

/* ---- reading: the table is always empty ---------------------------------------------------------- */

int hf_commands_plan(sqlite3_vtab *vtab, sqlite3_index_info *info)
{
    (void)vtab;
    info->estimatedCost = 1;
    return SQLITE_OK;
}

int hf_commands_open(sqlite3_vtab *vtab, sqlite3_vtab_cursor **out)
{
    *out = ((struct hf_commands *)vtab)->api->malloc(sizeof **out);
    return *out != NULL ? SQLITE_OK : SQLITE_NOMEM;
}

int hf_commands_close(sqlite3_vtab_cursor *cursor)
{
    ((struct hf_commands *)cursor->pVtab)->api->free(cursor);
    return SQLITE_OK;
}

int hf_commands_filter(sqlite3_vtab_cursor *cursor, int index, const char *name, int argc, sqlite3_value **argv)
{
    (void)cursor, (void)index, (void)name, (void)argc, (void)argv;
    return SQLITE_OK;
}

int hf_commands_eof(sqlite3_vtab_cursor *cursor)
{
    (void)cursor;
    return 1;
}

/* ---- inserting ----------------------------------------------------------------------------------- */

/* Returns why SPLIT must not get this value of `words`, or NULL. `json` is NULL unless the value is text. */
static const char *words_problem(const char *json)
{
    if (json == NULL || json[strspn(json, " \t\r\n")] != '[')
        return "words must be a JSON array, such as json_array('SET', 'key', 'value')";
    /* Older versions of SQLite end a JSON string at an escaped zero byte. */
    for (json = strchr(json, '\\'); json != NULL && json[1] != '\0'; json = strchr(json + 2, '\\'))
        if (strncmp(json + 1, "u0000", 5) == 0)
            return "a word with a zero byte must be passed in a column from arg1 to arg16";
    return NULL;
}

/* Writes the word for a REAL in SQLite's form, but with the fewest digits that identify it. Returns its length. */
static size_t real_word(char word[REAL_BYTES], double real)
{
    char text[REAL_BYTES];
    const char *rest;
    int n_whole;

    if (isinf(real))
        return (size_t)snprintf(word, REAL_BYTES, "%sInf", real < 0 ? "-" : "");
    for (int digits = 15; snprintf(text, sizeof text, "%.*g", digits, real) > 0 && digits < 17; digits++)
        if (strtod(text, NULL) == real)
            break;
    n_whole = (int)strspn(text, "-0123456789");
    rest = text + n_whole + strcspn(text + n_whole, "0123456789e"); /* a program's locale may have another point */
    return (size_t)snprintf(word, REAL_BYTES, "%.*s.%s%s", n_whole, text, *rest == 'e' || *rest == '\0' ? "0" : "",
                            rest);
}

/* A number becomes its text, and NULL an empty word. */
static int put_value(struct hf_commands *t, sqlite3_value *value)
{
    int type = t->api->value_type(value);
    const void *bytes = type == SQLITE_BLOB ? t->api->value_blob(value) : t->api->value_text(value);
    size_t len = (size_t)t->api->value_bytes(value);
    char real[REAL_BYTES];

    if (type == SQLITE_FLOAT && !t->rounds_reals) {
        len = real_word(real, t->api->value_double(value));
        bytes = real;
    } else if (type == SQLITE_FLOAT && bytes != NULL) {
        t->has_rounded |= strtod(bytes, NULL) != t->api->value_double(value);
    }
    if (bytes == NULL && type != SQLITE_NULL && (type != SQLITE_BLOB || len != 0))
        return SQLITE_NOMEM;
    return t->put_word(t, hf_slice(bytes, len));
}

static int put_elements(struct hf_commands *t, uint32_t *n)
{
    int rc;

    while ((rc = t->api->step(t->split)) == SQLITE_ROW) {
        if (++*n > COMMANDS_WORDS_MAX)
            return hf_commands_fail(t, SQLITE_TOOBIG, "a command has more than %u words", COMMANDS_WORDS_MAX);
        rc = put_value(t, t->api->column_value(t->split, 0));
        if (rc != SQLITE_OK)
            return rc;
    }
    return rc == SQLITE_DONE ? SQLITE_OK : hf_commands_fail(t, rc, "%s", t->api->errmsg(t->db));
}

static int put_array(struct hf_commands *t, sqlite3_value *array, uint32_t *n)
{
    const sqlite3_api_routines *api = t->api;
    const char *json = api->value_type(array) == SQLITE_TEXT ? (const char *)api->value_text(array) : NULL;
    const char *problem = words_problem(json);
    int rc;

    if (problem != NULL)
        return hf_commands_fail(t, SQLITE_ERROR, "%s", problem);
    if (t->split == NULL &&
        (rc = api->prepare_v3(t->db, SPLIT, -1, SQLITE_PREPARE_PERSISTENT, &t->split, NULL)) != SQLITE_OK)
        return hf_commands_fail(t, rc, "%s", api->errmsg(t->db));
    rc = api->bind_text(t->split, 1, json, -1, SQLITE_STATIC);
    if (rc == SQLITE_OK)
        rc = put_elements(t, n);
    api->reset(t->split);
    api->clear_bindings(t->split);
    if (!t->keeps_statement) {
        api->finalize(t->split);
        t->split = NULL;
    }
    return rc;
}

/* UPDATE and DELETE find no rows, so every call of xUpdate is an INSERT. Two rowids precede its columns. */
int hf_commands_read(struct hf_commands *t, sqlite3_value **argv, uint32_t *n)
{
    sqlite3_value **columns = argv + 2;
    int n_args = COMMANDS_ARGS, rc = SQLITE_OK;

    while (n_args > 0 && t->api->value_type(columns[n_args]) == SQLITE_NULL)
        n_args--;
    if (n_args == 0 || t->api->value_type(columns[0]) != SQLITE_NULL)
        rc = put_array(t, columns[0], n);
    for (int i = 1; i <= n_args && rc == SQLITE_OK; i++, ++*n)
        rc = put_value(t, columns[i]);
    return rc;
}

/* ---- savepoints ---------------------------------------------------------------------------------- */

/* Level -1 is a SAVEPOINT that began the transaction. */
int hf_commands_release(sqlite3_vtab *vtab, int level)
{
    struct hf_commands *t = (struct hf_commands *)vtab;

    if (t->n_savepoints > level)
        t->n_savepoints = level > 0 ? level : 0;
    return SQLITE_OK;
}

/* Of the savepoints that were set before the first row, SQLite reports only the innermost. */
int hf_commands_savepoint(sqlite3_vtab *vtab, int level)
{
    struct hf_commands *t = (struct hf_commands *)vtab;

    if (level >= t->savepoints_max) {
        void *grown = t->api->realloc64(t->savepoints, 2 * ((size_t)level + 1) * sizeof *t->savepoints);

        if (grown == NULL)
            return SQLITE_NOMEM;
        t->savepoints = grown;
        t->savepoints_max = 2 * (level + 1);
    }
    for (hf_commands_release(vtab, level); t->n_savepoints <= level; t->n_savepoints++)
        for (int i = 0; i < COMMANDS_LENGTHS && t->lengths[i] != NULL; i++)
            t->savepoints[t->n_savepoints][i] = *t->lengths[i];
    return SQLITE_OK;
}

int hf_commands_roll_back(sqlite3_vtab *vtab, int level)
{
    struct hf_commands *t = (struct hf_commands *)vtab;

    for (int i = 0; level < t->n_savepoints && i < COMMANDS_LENGTHS && t->lengths[i] != NULL; i++)
        *t->lengths[i] = level >= 0 ? t->savepoints[level][i] : 0;
    return hf_commands_release(vtab, level + 1);
}
