/* comparisons.h: finds the parameters that a statement compares without an affinity. SQLite ranks every text above
 * every number there, so a number that is bound as text would give a wrong result. */
#ifndef HF_ENGINE_COMPARISONS_H
#define HF_ENGINE_COMPARISONS_H

#include <sqlite3.h>

/* `sql` is the text of `stmt` from its first word. Sets *out to an array with one element for each parameter, which is
 * also true in case of doubt; free it with sqlite3_free. Returns SQLite's result code. */
int comparisons_find(sqlite3_stmt *stmt, const char *sql, bool **out);

#endif
