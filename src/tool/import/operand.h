/* operand.h: the file that `holdfast import` is given: its kind, and the steps that only CSV files and SQL dumps need.
 * Functions that return false have printed the reason. */
#ifndef HF_IMPORT_OPERAND_H
#define HF_IMPORT_OPERAND_H

#include "import/internal.h"
#include "shell/csv_import.h"

/* SOURCE_RDB includes the other files of Redis, and any unknown file, about which their reader reports. */
enum source_kind { SOURCE_RDB, SOURCE_SQLITE, SOURCE_DUMP, SOURCE_CSV, SOURCE_BACKUP, SOURCE_ARCHIVE };

struct import_operand {
    /* From the command line. */
    const char *format;
    struct csv_import csv;
    bool adds, names_database;
    /* Set by import_identify. input.name is NULL unless the operand is a single file. */
    struct hf_input input;
    /* Set by import_open_database. */
    const char *database;
    char *folder, *built; /* private */
};

/* `path` may be NULL. import_close_operand is needed in either case. */
bool import_identify(struct import_operand *o, const char *path, const struct import_plan *plan,
                     enum source_kind *kind);
void import_close_operand(struct import_operand *o);
/* Whether an option is given that applies only to the files of this header. */
bool import_has_operand_options(const struct import_operand *o);
/* Returns NULL, or why those options do not fit the source. */
const char *import_check_operand(const struct import_operand *o, enum source_kind kind, const struct import_plan *plan,
                                 bool has_policy);

/* Sets o->database to the SQLite file, or to a temporary one that it builds from the dump. */
bool import_open_database(struct import_operand *o, enum source_kind kind, bool is_quiet);
/* Returns the exit code. */
int import_csv(struct import *im, struct import_operand *o, bool has_policy);

/* ---- dump.c ---------------------------------------------------------------------------------------------- */

/* Creates the database `path`, also on failure. `encoding` may be NULL. */
bool import_run_dump(struct hf_input *in, const char *encoding, const char *path, bool is_quiet);

#endif
