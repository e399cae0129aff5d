/* check.c: Check's assertions for fuzz targets that use the harness of a unit test. A failed assertion prints its
 * location and ends the process; Check itself would exit silently. */
#include "base/assert.h"

#include <check.h>

/* The names are Check's. */
void _ck_assert_failed(const char *file, int line, const char *expr, const char *msg, ...)
{
    hf_fatal("%s:%d: %s %s", file, line, expr, msg != NULL ? msg : "");
}

void _mark_point(const char *file, int line)
{
    (void)file;
    (void)line;
}
