/* guard.c: the authorizer of users' connections, and the course of a statement.
 *
 * SQLite consults the authorizer only while it compiles. A change of the user or of the schema therefore expires all
 * compiled statements, including those that FTS5 and R*Tree keep. Views and triggers run with the permissions of the
 * statement's user. SQLite does not report every read, for example those of NATURAL JOIN, so hf_guard_check also
 * searches the compiled program for tables that the user may not read. */
#include "engine/guard_internal.h"

#include "base/buf.h"
#include "base/mem.h"
#include "engine/statement.h"
#include "pipeline/call.h"
#include "pipeline/ddl.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#define ROW_BYTES_MAX (HF_GUARD_VALUE_BYTES_MAX + (1u << 20))
/* A statement can contain the largest row in hexadecimal. */
#define STATEMENT_BYTES_MAX (2 * ROW_BYTES_MAX)
/* The length of the prefix of an index or trigger name that is compared with the permissions of other users. */
#define STEM_BYTES_MAX 255u

struct hf_guard {
    sqlite3 *db;
    struct guard_catalog catalog;
    const struct guard_object *hidden;   /* the objects that the user of rights_id may not read */
    bool owns_table, owns_virtual_table; /* that user may change the schema of such a table */
    uint64_t rights_id;                  /* of the latest statement */
    /* The current statement. */
    const struct hf_sql_rights *rights; /* NULL: the engine's own */
    sqlite3_stmt *stmt;                 /* NULL before hf_guard_check */
    struct hf_guard_memory memory;
    unsigned seen;
    bool may_change_code, alters_code;
    char *new_virtual_table;
    const char *statistics; /* a statistics table that it uses without permission */
    enum hf_sql_access statistics_access;
    int failure; /* of loading the catalog */
    char refusal[400];
};

__attribute__((format(printf, 2, 3))) static int refuse(struct hf_guard *g, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    if (g->refusal[0] == '\0')
        vsnprintf(g->refusal, sizeof g->refusal, format, args);
    va_end(args);
    return SQLITE_DENY;
}

/* ---- permissions --------------------------------------------------------------------------------- */

static bool allows(const struct hf_guard *g, const char *table, enum hf_sql_access access)
{
    return g->rights->allows == NULL || (g->failure == SQLITE_OK && g->rights->allows(g->rights, table, access));
}

static int require(struct hf_guard *g, const char *table, enum hf_sql_access access)
{
    static const char *const verbs[] = {"read", "write to", "change the schema of"};

    return allows(g, table, access) ? SQLITE_OK : refuse(g, "no permission to %s \"%.200s\"", verbs[access], table);
}

static bool is_internal(const char *name)
{
    return sqlite3_strnicmp(name, "sqlite_", 7) == 0;
}

/* Its rows run with access to all tables, and engines keep a copy of the last one (code.c). */
static int protect_code(struct hf_guard *g, const char *name)
{
    if (g->may_change_code || sqlite3_stricmp(name, HF_CALL_TABLE) != 0)
        return SQLITE_OK;
    return refuse(g, "only CALL " HF_CALL_DEPLOY " may create or change the table \"" HF_CALL_TABLE "\"");
}

/* The schema, counters and statistics are visible to all users, except for the samples of rows in sqlite_stat4. */
static bool is_public(const char *name)
{
    return is_internal(name) && sqlite3_stricmp(name, "sqlite_stat4") != 0;
}

static const struct guard_object *first_hidden(const struct hf_guard *g)
{
    return g->rights->allows != NULL ? g->hidden : NULL;
}

/* FTS5 compiles the query for its external content while the user's statement runs. hf_guard_check does not see that
 * program, so a view in it could read any table by a NATURAL JOIN. */
static bool is_unchecked_view(const struct hf_guard *g, const struct guard_object *o)
{
    return o->root_page == 0 && !o->is_virtual && first_hidden(g) != NULL && sqlite3_stmt_busy(g->stmt);
}

/* An index can have the name of a table-valued function or of a common table expression. */
static const struct guard_object *find_table(const struct hf_guard *g, const char *name)
{
    const struct guard_object *o = guard_catalog_find(&g->catalog, name);

    return o != NULL && !o->is_index ? o : NULL;
}

/* A name that is not in the catalog belongs to a table-valued function, a common table expression, hf_commands or a
 * table that this statement creates. */
static int authorize_rows(struct hf_guard *g, const char *name, enum hf_sql_access access)
{
    const struct guard_object *o;

    if (g->rights->allows == NULL)
        return SQLITE_OK;
    if (g->failure != SQLITE_OK)
        return SQLITE_DENY;
    o = find_table(g, name);
    if (o == NULL || (access == HF_SQL_ACCESS_READ && is_public(name)) ||
        (g->seen & HF_GUARD_SCHEMA && is_internal(name)))
        return SQLITE_OK;
    /* ANALYZE deletes the former statistics before it names its table, so check_analysis decides. */
    if (g->stmt == NULL && sqlite3_strnicmp(name, "sqlite_stat", 11) == 0 && !allows(g, o->table, access)) {
        g->statistics = o->table;
        g->statistics_access = access;
        return SQLITE_OK;
    }
    if (is_unchecked_view(g, o))
        return refuse(g, "a full-text table can read the view \"%.200s\" only for a user who may read all tables",
                      name);
    /* A module compiles both reads and writes of its shadow tables for either use. SQLite refuses direct writes, and
     * hf_guard_check direct reads. The owner of a full-text table could name a shadow table as its external content. */
    if (o->is_shadow &&
        (access == HF_SQL_ACCESS_READ ? !g->owns_virtual_table && allows(g, o->table, HF_SQL_ACCESS_WRITE)
                                      : allows(g, o->table, HF_SQL_ACCESS_READ)))
        return SQLITE_OK;
    return require(g, o->table, access);
}

static bool is_new_shadow(const struct hf_guard *g, const char *name)
{
    size_t len = g->new_virtual_table != NULL ? strlen(g->new_virtual_table) : 0;

    return len != 0 && sqlite3_strnicmp(name, g->new_virtual_table, (int)len) == 0 && name[len] == '_';
}

static int authorize_schema(struct hf_guard *g, const char *name)
{
    const struct guard_object *o = find_table(g, name);
    bool is_consequence = g->seen & HF_GUARD_SCHEMA && (is_internal(name) || is_new_shadow(g, name));

    g->seen |= HF_GUARD_SCHEMA;
    return is_consequence ? SQLITE_OK : require(g, o != NULL ? o->table : name, HF_SQL_ACCESS_SCHEMA);
}

/* A table or view named hf_commands would hide the virtual table, and silently absorb its commands. */
static int authorize_new_table(struct hf_guard *g, const char *name)
{
    if (sqlite3_stricmp(name, "hf_commands") == 0)
        return refuse(g, "the name hf_commands is reserved");
    return protect_code(g, name) != SQLITE_OK ? SQLITE_DENY : authorize_schema(g, name);
}

/* Indexes share their namespace with tables, and triggers with those of other tables. A name such as a_b_c belongs to
 * the user who may change the schema of a_b_c, or else of a_b, or else of a. Otherwise any user may take it. */
static bool is_foreign_name(const struct hf_guard *g, const char *name, const char *table)
{
    char stem[STEM_BYTES_MAX + 1], *end;

    if (g->rights->is_claimed == NULL)
        return false;
    snprintf(stem, sizeof stem, "%s", name);
    while (!allows(g, stem, HF_SQL_ACCESS_SCHEMA)) {
        if (g->rights->is_claimed(g->rights, stem, table))
            return true;
        end = strrchr(stem, '_');
        if (end == NULL)
            break;
        *end = '\0';
    }
    return false;
}

static int authorize_new_part(struct hf_guard *g, const char *name, const char *table)
{
    if (authorize_schema(g, table) != SQLITE_OK || protect_code(g, table) != SQLITE_OK ||
        protect_code(g, name) != SQLITE_OK)
        return SQLITE_DENY;
    if (sqlite3_stricmp(name, "hf_commands") == 0)
        return refuse(g, "the name hf_commands is reserved");
    if (!is_internal(name) && is_foreign_name(g, name, table))
        return refuse(g, "the name \"%.200s\" is reserved for the tables of another user", name);
    return SQLITE_OK;
}

static void find_hidden(struct hf_guard *g)
{
    const struct hf_table *objects = &g->catalog.objects;

    g->hidden = NULL;
    g->owns_table = g->owns_virtual_table = false;
    for (struct guard_object *o = hf_table_first(objects); o != NULL; o = hf_table_next(objects, &o->link)) {
        g->owns_table = g->owns_table || allows(g, o->table, HF_SQL_ACCESS_SCHEMA);
        g->owns_virtual_table |= o->is_virtual && allows(g, o->table, HF_SQL_ACCESS_SCHEMA);
        if ((o->root_page != 0 || o->is_virtual) && !is_public(o->table) && !allows(g, o->table, HF_SQL_ACCESS_READ)) {
            o->next_hidden = g->hidden;
            g->hidden = o;
        }
    }
}

/* ---- pragmas ------------------------------------------------------------------------------------- */

enum pragma_rule {
    PRAGMA_ALLOWED,
    PRAGMA_CHECK,      /* reads the rows of one table or of all */
    PRAGMA_CHECK_KEYS, /* also those of the tables that it refers to */
    PRAGMA_STORED,     /* setting it changes the database */
    PRAGMA_READ_ONLY,  /* setting it is refused */
    PRAGMA_FIXED,      /* setting it is ignored: it tunes a local file, and programs send it routinely */
    PRAGMA_JOURNAL,    /* likewise */
    PRAGMA_IGNORED,    /* maintains a local file */
    PRAGMA_OPTIMIZE,   /* the engine implements it */
};

static const struct {
    const char *name;
    enum pragma_rule rule;
} pragmas[] = {
    {"analysis_limit", PRAGMA_FIXED},
    {"application_id", PRAGMA_STORED},
    {"auto_vacuum", PRAGMA_READ_ONLY},
    {"busy_timeout", PRAGMA_FIXED},
    {"cache_size", PRAGMA_FIXED},
    {"collation_list", PRAGMA_ALLOWED},
    {"compile_options", PRAGMA_ALLOWED},
    {"data_version", PRAGMA_READ_ONLY},
    {"database_list", PRAGMA_ALLOWED},
    {"defer_foreign_keys", PRAGMA_ALLOWED},
    {"encoding", PRAGMA_READ_ONLY},
    {"foreign_key_check", PRAGMA_CHECK_KEYS},
    {"foreign_key_list", PRAGMA_ALLOWED},
    {"foreign_keys", PRAGMA_ALLOWED},
    {"freelist_count", PRAGMA_READ_ONLY},
    {"function_list", PRAGMA_ALLOWED},
    {"index_info", PRAGMA_ALLOWED},
    {"index_list", PRAGMA_ALLOWED},
    {"index_xinfo", PRAGMA_ALLOWED},
    {"integrity_check", PRAGMA_CHECK},
    {"journal_mode", PRAGMA_JOURNAL},
    {"journal_size_limit", PRAGMA_FIXED},
    {"legacy_alter_table", PRAGMA_ALLOWED},
    {"max_page_count", PRAGMA_READ_ONLY},
    {"mmap_size", PRAGMA_FIXED},
    {"module_list", PRAGMA_ALLOWED},
    {"optimize", PRAGMA_OPTIMIZE},
    {"page_count", PRAGMA_READ_ONLY},
    {"page_size", PRAGMA_READ_ONLY},
    {"quick_check", PRAGMA_CHECK},
    {"read_uncommitted", PRAGMA_FIXED},
    {"recursive_triggers", PRAGMA_ALLOWED},
    {"schema_version", PRAGMA_READ_ONLY},
    {"synchronous", PRAGMA_FIXED},
    {"table_info", PRAGMA_ALLOWED},
    {"table_list", PRAGMA_ALLOWED},
    {"table_xinfo", PRAGMA_ALLOWED},
    {"temp_store", PRAGMA_FIXED},
    {"user_version", PRAGMA_STORED},
    {"wal_autocheckpoint", PRAGMA_FIXED},
    {"wal_checkpoint", PRAGMA_IGNORED},
    {"writable_schema", PRAGMA_READ_ONLY},
};

/* A pragma function compiles its pragma while the statement runs, so hf_guard_check does not see what that reads. */
static int authorize_check(struct hf_guard *g, const char *argument, bool reads_parents)
{
    const struct guard_object *o = argument != NULL ? find_table(g, argument) : NULL;
    int rc;

    if (o == NULL || strspn(argument, "+-0123456789") != 0) /* a number limits the errors, and checks all tables */
        return first_hidden(g) != NULL ? require(g, first_hidden(g)->table, HF_SQL_ACCESS_READ) : SQLITE_OK;
    rc = require(g, o->table, HF_SQL_ACCESS_READ);
    for (size_t at = 0; reads_parents && rc == SQLITE_OK && at < o->parents.len;) {
        const char *name = (const char *)o->parents.data + at;
        const struct guard_object *parent = find_table(g, name);

        rc = parent != NULL ? require(g, parent->table, HF_SQL_ACCESS_READ) : SQLITE_OK;
        at += strlen(name) + 1;
    }
    return rc;
}

/* Dumps and connection strings set some pragmas to the value that they always have here. */
static bool is_unchanged(const char *name, const char *value)
{
    static const char *const off[] = {"0", "off", "false", "no", "none"};

    if (sqlite3_stricmp(name, "encoding") == 0)
        return sqlite3_stricmp(value, "UTF-8") == 0 || sqlite3_stricmp(value, "UTF8") == 0;
    if (sqlite3_stricmp(name, "page_size") == 0)
        return strcmp(value, "4096") == 0;
    for (size_t i = 0; i < sizeof off / sizeof off[0]; i++)
        if (sqlite3_stricmp(value, off[i]) == 0)
            return sqlite3_stricmp(name, "schema_version") != 0;
    return false;
}

/* In the mask, 1 asks for a list of the work instead, and 2 for ANALYZE. */
static int authorize_optimize(struct hf_guard *g, const char *value)
{
    unsigned long mask = value != NULL ? strtoul(value, NULL, sqlite3_strnicmp(value, "0x", 2) == 0 ? 16 : 10) : 2;

    if ((mask & 1) != 0 || sqlite3_stmt_busy(g->stmt))
        return refuse(g, "PRAGMA optimize is not supported in debugging mode or as a function");
    g->seen |= (mask & 2) != 0 ? HF_GUARD_OPTIMIZE : 0;
    return SQLITE_IGNORE;
}

static int authorize_pragma(struct hf_guard *g, const char *name, const char *value)
{
    g->seen |= HF_GUARD_PRAGMA;
    if (value != NULL && sqlite3_stricmp(name, "foreign_keys") == 0)
        g->seen |= HF_GUARD_FOREIGN_KEYS;
    if (value != NULL && sqlite3_stricmp(name, "recursive_triggers") == 0)
        g->seen |= HF_GUARD_RECURSION;
    for (size_t i = 0; i < sizeof pragmas / sizeof pragmas[0]; i++) {
        if (sqlite3_stricmp(name, pragmas[i].name) != 0)
            continue;
        switch (pragmas[i].rule) {
        case PRAGMA_ALLOWED:
            return SQLITE_OK;
        case PRAGMA_CHECK:
        case PRAGMA_CHECK_KEYS:
            return authorize_check(g, value, pragmas[i].rule == PRAGMA_CHECK_KEYS);
        case PRAGMA_STORED:
            return value != NULL ? require(g, pragmas[i].name, HF_SQL_ACCESS_SCHEMA) : SQLITE_OK;
        case PRAGMA_READ_ONLY:
            if (value == NULL)
                return SQLITE_OK;
            return is_unchanged(name, value) ? SQLITE_IGNORE : refuse(g, "PRAGMA %s cannot be set", pragmas[i].name);
        case PRAGMA_JOURNAL: /* drivers expect a row. The VFS has no WAL, so SQLite returns the current mode */
            return value == NULL || sqlite3_stricmp(value, "wal") == 0 ? SQLITE_OK : SQLITE_IGNORE;
        case PRAGMA_FIXED:
            return value != NULL ? SQLITE_IGNORE : SQLITE_OK;
        case PRAGMA_OPTIMIZE:
            return authorize_optimize(g, value);
        case PRAGMA_IGNORED:
            return SQLITE_IGNORE;
        }
    }
    return refuse(g, "PRAGMA %.100s is not supported", name);
}

/* ---- the authorizer ------------------------------------------------------------------------------ */

static int authorize_function(struct hf_guard *g, const char *name)
{
    static const char *const refused[] = {"load_extension", "fts3_tokenizer", "sqlite_log"};

    for (size_t i = 0; i < sizeof refused / sizeof refused[0]; i++)
        if (sqlite3_stricmp(name, refused[i]) == 0)
            return refuse(g, "the function %s is not supported", refused[i]);
    return SQLITE_OK;
}

static int refuse_temporary(struct hf_guard *g)
{
    return refuse(g, "temporary tables, views and triggers are not supported; use WITH or an ordinary table");
}

static int authorize_write(struct hf_guard *g, int action, const char *table, const char *database)
{
    /* Every temporary object begins with a row in sqlite_temp_master. */
    if (action == SQLITE_INSERT && sqlite3_stricmp(database, "temp") == 0)
        return refuse_temporary(g);
    if (!is_internal(table))
        g->seen |= HF_GUARD_ROWS;
    return protect_code(g, table) != SQLITE_OK ? SQLITE_DENY : authorize_rows(g, table, HF_SQL_ACCESS_WRITE);
}

/* The meaning of `first` and `second` depends on the action; see sqlite3_set_authorizer. */
static int authorize(void *data, int action, const char *first, const char *second, const char *database,
                     const char *trigger)
{
    struct hf_guard *g = data;
    const struct guard_object *index;

    (void)trigger;
    if (g->rights == NULL)
        return SQLITE_OK;
    switch (action) {
    case SQLITE_SELECT:
    case SQLITE_RECURSIVE:
        return SQLITE_OK;
    case SQLITE_READ:
        return authorize_rows(g, first, HF_SQL_ACCESS_READ);
    case SQLITE_INSERT:
    case SQLITE_UPDATE:
    case SQLITE_DELETE:
        return authorize_write(g, action, first, database);
    case SQLITE_FUNCTION:
        return authorize_function(g, second);
    case SQLITE_PRAGMA:
        return authorize_pragma(g, first, second);
    case SQLITE_TRANSACTION:
        g->seen |= first[0] == 'B' ? HF_GUARD_BEGIN : first[0] == 'C' ? HF_GUARD_COMMIT : HF_GUARD_ROLLBACK;
        return SQLITE_OK;
    case SQLITE_SAVEPOINT:
        g->seen |= first[0] == 'B' ? HF_GUARD_SAVEPOINT : HF_GUARD_RELEASE;
        return SQLITE_OK;
    case SQLITE_CREATE_VTABLE:
        hf_free(g->new_virtual_table);
        g->new_virtual_table = hf_strdup(first);
        return authorize_new_table(g, first);
    case SQLITE_CREATE_TABLE:
        /* ANALYZE creates its tables before it names any other. Users cannot create a table of such a name. */
        return is_internal(first) ? SQLITE_OK : authorize_new_table(g, first);
    case SQLITE_CREATE_VIEW:
        return authorize_new_table(g, first);
    case SQLITE_DROP_TABLE:
    case SQLITE_DROP_VIEW:
    case SQLITE_DROP_VTABLE:
    case SQLITE_ANALYZE:
        return authorize_schema(g, first);
    case SQLITE_REINDEX: /* also part of CREATE INDEX */
        index = guard_catalog_find(&g->catalog, first);
        return index != NULL ? authorize_schema(g, index->table) : SQLITE_OK;
    case SQLITE_CREATE_INDEX:
    case SQLITE_CREATE_TRIGGER:
        return authorize_new_part(g, first, second);
    case SQLITE_DROP_INDEX:
    case SQLITE_DROP_TRIGGER:
        return authorize_schema(g, second);
    case SQLITE_ALTER_TABLE:
        g->alters_code |= sqlite3_stricmp(second, HF_CALL_TABLE) == 0;
        return authorize_schema(g, second);
    case SQLITE_CREATE_TEMP_TABLE:
    case SQLITE_CREATE_TEMP_INDEX:
    case SQLITE_CREATE_TEMP_TRIGGER:
    case SQLITE_CREATE_TEMP_VIEW:
        return refuse_temporary(g);
    case SQLITE_ATTACH: /* also the first step of SQLite's own VACUUM */
    case SQLITE_DETACH:
        return refuse(g, "ATTACH is not supported; holdfast export and import copy a database");
    default:
        return refuse(g, "this kind of statement is not supported");
    }
}

/* ---- connections --------------------------------------------------------------------------------- */

static int confine(sqlite3 *db)
{
    static const char *modules[] = {"fts5",      "fts5vocab",  "rtree",      "rtree_i32", "json_each",
                                    "json_tree", "jsonb_each", "jsonb_tree", NULL};
    int rc = sqlite3_db_config(db, SQLITE_DBCONFIG_DEFENSIVE, 1, NULL);

    if (rc == SQLITE_OK)
        rc = sqlite3_db_config(db, SQLITE_DBCONFIG_ENABLE_FTS3_TOKENIZER, 0, NULL);
    if (rc == SQLITE_OK)
        rc = sqlite3_db_config(db, SQLITE_DBCONFIG_ENABLE_LOAD_EXTENSION, 0, NULL);
    if (rc == SQLITE_OK)
        rc = sqlite3_drop_modules(db, modules);
    sqlite3_limit(db, SQLITE_LIMIT_ATTACHED, 0);
    sqlite3_limit(db, SQLITE_LIMIT_WORKER_THREADS, 0);
    sqlite3_limit(db, SQLITE_LIMIT_LENGTH, ROW_BYTES_MAX);
    sqlite3_limit(db, SQLITE_LIMIT_SQL_LENGTH, STATEMENT_BYTES_MAX);
    sqlite3_limit(db, SQLITE_LIMIT_LIKE_PATTERN_LENGTH, HF_GUARD_PATTERN_BYTES_MAX);
    /* Builds of SQLite differ in these, and every member must be able to parse the schema. */
    sqlite3_limit(db, SQLITE_LIMIT_COLUMN, 2000);
    sqlite3_limit(db, SQLITE_LIMIT_EXPR_DEPTH, 1000);
    sqlite3_limit(db, SQLITE_LIMIT_COMPOUND_SELECT, 500);
    sqlite3_limit(db, SQLITE_LIMIT_FUNCTION_ARG, 127);
    return rc == SQLITE_OK ? guard_add_functions(db) : rc;
}

struct hf_guard *hf_guard_open(sqlite3 *db)
{
    struct hf_guard *g;

    if (confine(db) != SQLITE_OK)
        return NULL;
    g = hf_calloc(1, sizeof *g);
    g->db = db;
    sqlite3_set_authorizer(db, authorize, g);
    return g;
}

static void free_guard(struct hf_guard *g)
{
    guard_catalog_free(&g->catalog);
    hf_free(g->new_virtual_table);
    hf_free(g);
}

void hf_guard_close(struct hf_guard *g)
{
    if (g == NULL)
        return;
    sqlite3_set_authorizer(g->db, NULL, NULL);
    free_guard(g);
}

void hf_guard_abandon(struct hf_guard *g)
{
    g->catalog.read_version = NULL;
    free_guard(g);
}

/* ---- statements ---------------------------------------------------------------------------------- */

static void restrict_to(struct hf_guard *g, const struct hf_sql_rights *rights)
{
    bool is_new = rights->id != g->rights_id;

    g->failure = guard_catalog_update(&g->catalog, g->db, &is_new);
    g->rights = rights;
    if (g->failure != SQLITE_OK) {
        g->catalog.is_current = false;
        g->hidden = NULL;
    } else if (is_new) {
        find_hidden(g);
        sqlite3_set_authorizer(g->db, authorize, g); /* expires all statements */
    }
}

void hf_guard_begin(struct hf_guard *g, const struct hf_sql_rights *rights, const struct hf_sql_limits *limits)
{
    g->seen = 0;
    g->may_change_code = g->alters_code = false;
    g->statistics = NULL;
    g->failure = SQLITE_OK;
    g->refusal[0] = '\0';
    guard_memory_begin(&g->memory, limits->memory_bytes);
    if (rights->allows != NULL)
        restrict_to(g, rights);
    else if (g->catalog.is_uncommitted)
        g->catalog.is_current = false;
    g->rights = rights;
    g->rights_id = rights->id;
}

/* The columns of EXPLAIN. */
enum { OPCODE = 1, P2 = 3, P4 = 5 };

static int explain(struct hf_guard *g, const char *format, const char *argument, sqlite3_stmt **program)
{
    char *text = sqlite3_mprintf(format, argument);
    int rc = text != NULL ? sqlite3_prepare_v2(g->db, text, -1, program, NULL) : SQLITE_NOMEM;

    sqlite3_free(text);
    return rc;
}

static bool has_text(sqlite3_stmt *program, int column, const char *text)
{
    return sqlite3_stricmp((const char *)sqlite3_column_text(program, column), text) == 0;
}

/* A program names a virtual table only by its address, so this compiles another one to compare with. */
static bool has_address(struct hf_guard *g, const char *table, const char *address)
{
    const struct hf_sql_rights *rights = g->rights;
    sqlite3_stmt *program = NULL;
    bool is_found = false;

    g->rights = NULL;
    if (explain(g, "EXPLAIN SELECT 1 FROM \"%w\"", table, &program) == SQLITE_OK)
        while (!is_found && sqlite3_step(program) == SQLITE_ROW)
            is_found = has_text(program, OPCODE, "VOpen") && has_text(program, P4, address);
    sqlite3_finalize(program);
    g->rights = rights;
    return is_found;
}

static int check_instruction(struct hf_guard *g, sqlite3_stmt *program)
{
    bool is_virtual = has_text(program, OPCODE, "VOpen");

    if (!is_virtual && !has_text(program, OPCODE, "OpenRead") && !has_text(program, OPCODE, "ReopenIdx"))
        return SQLITE_OK;
    for (const struct guard_object *o = first_hidden(g); o != NULL; o = o->next_hidden) {
        if (is_virtual ? o->is_virtual && has_address(g, o->name, (const char *)sqlite3_column_text(program, P4))
                       : o->root_page == sqlite3_column_int64(program, P2))
            return require(g, o->table, HF_SQL_ACCESS_READ) == SQLITE_OK ? SQLITE_OK : SQLITE_AUTH;
    }
    return SQLITE_OK;
}

static int check_program(struct hf_guard *g, const char *sql)
{
    sqlite3_stmt *program = NULL;
    int rc = explain(g, "EXPLAIN %s", sql + strspn(sql, "; \t\r\n"), &program);

    while (rc == SQLITE_OK && (rc = sqlite3_step(program)) == SQLITE_ROW)
        rc = check_instruction(g, program);
    if (rc == SQLITE_DONE) /* an instruction may have been missed for lack of memory */
        rc = g->memory.excess == GUARD_WITHIN ? SQLITE_OK : SQLITE_NOMEM;
    if (rc != SQLITE_OK && g->refusal[0] == '\0') {
        (void)refuse(g, "%s", sqlite3_errmsg(g->db));
        g->failure = rc;
    }
    sqlite3_finalize(program);
    return rc;
}

/* SQLite does not pass the new name of ALTER TABLE RENAME to the authorizer. Renaming hf_code removes all functions, so
 * it needs the permissions of a deployment. */
static int check_new_name(struct hf_guard *g, const char *sql)
{
    struct hf_buf name = {0};
    struct hf_ddl ddl;
    int rc = SQLITE_OK;

    if (!hf_ddl_parse(hf_slice_str(sql), &ddl))
        return rc;
    if (g->alters_code && (ddl.new_name.len == 0 || !allows(g, "", HF_SQL_ACCESS_ALL)))
        return protect_code(g, HF_CALL_TABLE);
    if (ddl.new_name.len == 0)
        return rc;
    hf_ddl_unquote(ddl.new_name, &name);
    hf_buf_put_u8(&name, 0);
    if (authorize_new_table(g, (const char *)name.data) != SQLITE_OK)
        rc = SQLITE_AUTH;
    hf_buf_free(&name);
    return rc;
}

/* ANALYZE writes even if the authorizer has seen no table, as for a view or sqlite_master. */
static int check_analysis(struct hf_guard *g, sqlite3_stmt *stmt)
{
    if (g->rights->allows == NULL)
        return SQLITE_OK;
    if (statement_kind(hf_slice_str(sqlite3_sql(stmt))) == STATEMENT_ANALYZE) {
        g->seen |= HF_GUARD_SCHEMA;
        return g->owns_table ? SQLITE_OK : require(g, "sqlite_stat1", HF_SQL_ACCESS_SCHEMA);
    }
    return g->statistics != NULL ? require(g, g->statistics, g->statistics_access) : SQLITE_OK;
}

/* The authorizer is not consulted when VACUUM is compiled. */
static int check_vacuum(struct hf_guard *g, const char *sql)
{
    if (g->rights->allows == NULL || statement_kind(hf_slice_str(sql)) != STATEMENT_VACUUM ||
        allows(g, "vacuum", HF_SQL_ACCESS_SCHEMA))
        return SQLITE_OK;
    return refuse(g, "no permission to run VACUUM, which needs write access to schema:vacuum");
}

int hf_guard_check(struct hf_guard *g, sqlite3_stmt *stmt)
{
    g->stmt = stmt;
    if (g->failure != SQLITE_OK || stmt == NULL || sqlite3_stmt_isexplain(stmt))
        return g->failure;
    /* A program that has run since statements last expired was checked for this user and schema. */
    if (sqlite3_stmt_status(stmt, SQLITE_STMTSTATUS_RUN, 0) != 0 && !sqlite3_expired(stmt))
        return SQLITE_OK;
    if (check_analysis(g, stmt) != SQLITE_OK || check_new_name(g, sqlite3_sql(stmt)) != SQLITE_OK ||
        check_vacuum(g, sqlite3_sql(stmt)) != SQLITE_OK)
        return SQLITE_AUTH;
    return first_hidden(g) != NULL ? check_program(g, sqlite3_sql(stmt)) : SQLITE_OK;
}

int hf_guard_extend(struct hf_guard *g, sqlite3 *db)
{
    sqlite3_set_authorizer(db, authorize, g);
    return confine(db);
}

void hf_guard_trust(struct hf_guard *g)
{
    g->rights = NULL;
}

void hf_guard_allow_code(struct hf_guard *g)
{
    g->may_change_code = true;
}

unsigned hf_guard_seen(const struct hf_guard *g)
{
    return g->seen;
}

int hf_guard_end(struct hf_guard *g, int rc, const char **message)
{
    (void)hf_guard_suspend();
    if (g->statistics != NULL) /* a cached statement must pass the authorizer again */
        sqlite3_set_authorizer(g->db, authorize, g);
    g->rights = NULL;
    g->stmt = NULL;
    hf_free(g->new_virtual_table);
    g->new_virtual_table = NULL;
    *message = NULL;
    if (rc == SQLITE_OK || rc == SQLITE_ROW || rc == SQLITE_DONE)
        return rc;
    if (g->memory.excess == GUARD_STACK) {
        *message = "the statement, with the views and triggers that it uses, is too complex or nested too deeply";
        return SQLITE_TOOBIG;
    }
    if (g->memory.excess == GUARD_HEAP) {
        snprintf(g->refusal, sizeof g->refusal, "the statement needs more than %" PRId64 " bytes (sql-memory)",
                 g->memory.limit);
        *message = g->refusal;
        return SQLITE_NOMEM;
    }
    if (g->failure != SQLITE_OK) {
        *message = g->refusal[0] != '\0' ? g->refusal : sqlite3_errstr(g->failure);
        return g->failure;
    }
    if (g->refusal[0] == '\0')
        return rc;
    *message = g->refusal;
    return SQLITE_AUTH;
}
