/* complaints.c: see complaints.h. */
#include "dialect/complaints.h"

#include <string.h>

/* Returns the text after the prefix, or NULL. The text may be NULL. */
static const char *after(const char *text, const char *prefix)
{
    return text != NULL && strncmp(text, prefix, strlen(prefix)) == 0 ? text + strlen(prefix) : NULL;
}

static const char *after_number(const char *text)
{
    return text != NULL ? text + strspn(text, "0123456789") : NULL;
}

static bool is(const char *text, const char *name)
{
    return text != NULL && strcmp(text, name) == 0;
}

bool hf_complaint_is_damage(const char *complaint)
{
    static const char *const types[] = {"NUMERIC",     "TEXT",     "non-BLOB", "non-INT",
                                        "non-INTEGER", "non-REAL", "non-TEXT"};

    for (size_t i = 0; i < sizeof types / sizeof types[0]; i++)
        if (after(after(complaint, types[i]), " value in ") != NULL)
            return false;
    return !is(complaint, "ok") && after(complaint, "CHECK constraint failed in ") == NULL;
}

bool hf_complaint_is_about_trees(const char *complaint)
{
    return after(complaint, "*** in database") != NULL;
}

bool hf_complaint_is_about_index(const char *complaint, const char *index)
{
    const char *row = after_number(after(complaint, "row "));
    const char *rowid = after_number(after(complaint, "rowid not at end-of-record for row "));
    const char *imprecise =
        after(after(after(complaint, "index "), index), " stores an imprecise floating-point value for row ");

    return is(after(row, " missing from index "), index) || is(after(row, " values differ from index "), index) ||
           is(after(rowid, " of index "), index) || is(after(complaint, "wrong # of entries in index "), index) ||
           is(after(complaint, "non-unique entry in index "), index) || is(after_number(imprecise), "");
}

bool hf_complaint_is_about_rows(const char *complaint, const char *table)
{
    return after(after(after(complaint, "NULL value in "), table), ".") != NULL ||
           is(after(complaint, "row not in PRIMARY KEY order for "), table);
}

/* Older versions take a name that begins like a number for the limit, and then check all tables. */
unsigned hf_complaints_max(const char *table)
{
    return strspn(table, "+-0123456789") == 0 ? HF_COMPLAINTS_DEFAULT_MAX : 1;
}
