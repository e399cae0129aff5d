/* extension_linked.c: a program that links the static SQLite extension. It runs argv[2] in the database argv[1]. */
#include <holdfast/sqlite.h>
#include <stdio.h>

/* The library has functions with these names. */
int report = 1, file_open = 1, bytes_put = 1, hf_wire_open = 1;

static int print_row(void *data, int n, char **values, char **names)
{
    (void)data, (void)n, (void)names;
    return puts(values[0]) < 0;
}

int main(int argc, char **argv)
{
    sqlite3 *db = NULL;
    int rc = argc == 3 ? sqlite3_config(SQLITE_CONFIG_MULTITHREAD) : SQLITE_MISUSE;

    if (rc == SQLITE_OK)
        rc = holdfast_sqlite_register();
    if (rc == SQLITE_OK)
        rc = sqlite3_open(argv[1], &db);
    if (rc == SQLITE_OK)
        rc = sqlite3_exec(db, argv[2], print_row, NULL, NULL);
    sqlite3_close(db);
    return rc;
}
