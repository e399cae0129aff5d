/* features.c: finds the features of newer versions of SQLite in the text of a statement.
 *
 * A trial on the older version would not do: SQLite resolves functions and opens virtual tables only when a statement
 * uses them, and an unknown date modifier is never an error. */
#include "dialect/dialect.h"

#include "base/names.h"
#include "base/sqlite_version.h"
#include "dialect/internal.h"
#include "pipeline/ddl.h"

#include <inttypes.h>
#include <stdio.h>

#define NEVER               999u /* no release of SQLite has it */
#define DEPTH_MAX           100  /* of the parentheses whose calls are tracked */
#define TEXT_BYTES_MAX      256
#define COMMAND_BYTES_MAX   4096u
#define EXPLAINED_BYTES_MAX (1u << 20)
#define SECURE_DELETE       "INSERT INTO t(t, rank) VALUES ('secure-delete', 1)"

enum kind { FUNCTIONS = 1, OPTIONS = 2, SYNTAX = 4 };

/* ---- what each release has added --------------------------------------------------------------------- */

struct addition {
    const char *names; /* each is enclosed in spaces */
    unsigned release;
    bool is_supplied;
};

static const struct addition functions[] = {
    {" abs acos acosh asin asinh atan atan2 atanh avg bm25 ceil ceiling changes char coalesce cos cosh count cume_dist "
     "current_date current_time current_timestamp date datetime degrees dense_rank exp first_value floor format fts5 "
     "fts5_source_id glob group_concat hex highlight ifnull iif instr json json_array json_array_length json_extract "
     "json_group_array json_group_object json_insert json_object json_patch json_quote json_remove json_replace "
     "json_set "
     "json_type json_valid julianday lag last_insert_rowid last_value lead length like likelihood likely ln log log10 "
     "log2 lower ltrim match matchinfo max min mod nth_value ntile nullif offsets optimize percent_rank pi pow power "
     "printf quote radians random randomblob rank replace round row_number rtreecheck rtreedepth rtreenode rtrim sign "
     "sin sinh snippet soundex sqlite_compileoption_get sqlite_compileoption_used sqlite_source_id sqlite_version sqrt "
     "strftime substr substring subtype sum tan tanh time total total_changes trim trunc typeof unicode unixepoch "
     "unlikely upper zeroblob ",
     RELEASE_OLDEST, false},
    {" unhex ", 41, true},
    {" json_error_position ", 42, false},
    {" octet_length timediff ", 43, true},
    {" concat concat_ws string_agg ", 44, true},
    {" jsonb jsonb_array jsonb_extract jsonb_group_array jsonb_group_object jsonb_insert jsonb_object jsonb_patch "
     "jsonb_remove jsonb_replace jsonb_set ",
     45, false},
    {" json_pretty ", 46, false},
    {" fts5_get_locale fts5_locale ", 47, false},
    {" if ", 48, true},
    {" fts5_insttoken ", 48, false},
    {" unistr unistr_quote ", 50, true},
    {" jsonb_each jsonb_tree median percentile percentile_cont percentile_disc ", 51, false},
    {" json_array_insert jsonb_array_insert ", 53, false},
    {" regexp ", NEVER, true},
    {NULL, 0, false},
};

static const struct addition fts5_options[] = {
    {" columnsize content content_rowid detail prefix tokenize ", RELEASE_OLDEST, false},
    {" contentless_delete ", 43, false},
    {" tokendata ", 45, false},
    {" contentless_unindexed locale ", 47, false},
    {NULL, 0, false},
};

static const struct addition tokenizers[] = {
    {" ascii porter trigram unicode61 ", RELEASE_OLDEST, false},
    {NULL, 0, false},
};

static bool is_among(struct hf_slice word, const char *names)
{
    for (const char *p = names + 1, *end; word.len != 0 && (end = strchr(p, ' ')) != NULL; p = end + 1)
        if ((size_t)(end - p) == word.len && sqlite3_strnicmp(p, (const char *)word.ptr, (int)word.len) == 0)
            return true;
    return false;
}

static const struct addition *look_up(const struct addition *table, struct hf_slice name)
{
    while (table->names != NULL && !is_among(name, table->names))
        table++;
    return table->names != NULL ? table : NULL;
}

/* ---- the scan ---------------------------------------------------------------------------------------- */

struct call {
    struct hf_slice name; /* empty if the parentheses are not those of a call */
    unsigned n_commas;
    bool is_query;
};

struct scan {
    sqlite3 *db;
    unsigned kinds;
    /* A feature is lacking if it is newer than this release, unless it is supplied. */
    unsigned release;
    bool ignores_unsupplied;
    /* The first such feature. */
    char feature[120];
    unsigned feature_release;
    bool is_supplied;

    struct hf_slice rest, token, previous, before_previous;
    struct call calls[DEPTH_MAX];
    size_t depth;
    bool has_rank; /* a column of that name, as in a command of FTS5 */
};

/* `name` is inserted between the two texts. */
static void note(struct scan *s, unsigned kind, struct addition a, const char *before, struct hf_slice name,
                 const char *after)
{
    if ((s->kinds & kind) == 0 || a.release <= s->release || a.is_supplied || s->ignores_unsupplied ||
        s->feature_release != 0)
        return;
    snprintf(s->feature, sizeof s->feature, "%s%.*s%s", before, name.len < 60 ? (int)name.len : 60,
             name.len != 0 ? (const char *)name.ptr : "", after);
    s->feature_release = a.release;
    s->is_supplied = a.is_supplied;
}

static void note_plain(struct scan *s, unsigned kind, unsigned release, const char *text)
{
    note(s, kind, (struct addition){.release = release}, text, hf_slice(NULL, 0), "");
}

/* What this file does not know may be as new as the library that has accepted it. */
static struct addition known_or_newest(const struct addition *a)
{
    return a != NULL ? *a : (struct addition){.release = library_release()};
}

static bool is_symbol(struct hf_slice token, char c)
{
    return token.len == 1 && token.ptr[0] == (uint8_t)c;
}

static bool is_string(struct hf_slice token)
{
    return token.len >= 2 && token.ptr[0] == '\'';
}

static struct hf_slice unquote(struct hf_slice token)
{
    bool is_quoted = token.len >= 2 && token.ptr[0] != '\0' && strchr("'\"`[", token.ptr[0]) != NULL;

    return is_quoted ? hf_slice(token.ptr + 1, token.len - 2) : token;
}

static struct hf_slice peek(struct hf_slice rest, unsigned skipped)
{
    for (unsigned i = 0; i < skipped; i++)
        (void)hf_sql_token(&rest);
    return hf_sql_token(&rest);
}

static bool contains(struct hf_slice text, const char *part)
{
    for (size_t i = 0, len = strlen(part); i + len <= text.len; i++)
        if (sqlite3_strnicmp((const char *)text.ptr + i, part, (int)len) == 0)
            return true;
    return false;
}

static bool has_row(sqlite3 *db, const char *query, struct hf_slice argument)
{
    sqlite3_stmt *stmt = NULL;
    bool has = sqlite3_prepare_v2(db, query, -1, &stmt, NULL) == SQLITE_OK &&
               sqlite3_bind_text64(stmt, 1, (const char *)argument.ptr, argument.len, SQLITE_STATIC, SQLITE_UTF8) ==
                   SQLITE_OK &&
               sqlite3_step(stmt) == SQLITE_ROW;

    sqlite3_finalize(stmt);
    return has;
}

static void see_function(struct scan *s, struct hf_slice name, const char *after)
{
    const struct addition *a = look_up(functions, name);

    if (a != NULL || (s->db != NULL && !s->ignores_unsupplied && library_release() > s->release &&
                      has_row(s->db, "SELECT 1 FROM pragma_function_list WHERE name = lower(?1)", name)))
        note(s, FUNCTIONS, known_or_newest(a), "", name, after);
}

static void open_parenthesis(struct scan *s, bool is_table)
{
    struct hf_slice name = unquote(s->previous);
    bool is_call =
        name.len != 0 && name.ptr[0] >= 'A' && !is_table && !is_symbol(s->before_previous, '.') &&
        !is_among(s->before_previous, " exists into recursive references table using view with ") &&
        !is_among(s->previous, " and as between by case check default else end exists filter from in into is join key "
                               "limit not on or over select set then unique using values when where ");

    if (is_call && (s->kinds & FUNCTIONS) != 0)
        see_function(s, name, "()");
    if (s->depth < DEPTH_MAX)
        s->calls[s->depth] = (struct call){.name = is_call ? name : hf_slice(NULL, 0),
                                           .is_query = is_among(peek(s->rest, 0), " select values with ")};
    s->depth++;
}

static struct call *current_call(struct scan *s)
{
    return s->depth != 0 && s->depth <= DEPTH_MAX ? &s->calls[s->depth - 1] : NULL;
}

static void close_parenthesis(struct scan *s)
{
    const struct call *call = current_call(s);
    unsigned argc = call != NULL ? call->n_commas + 1 : 0;

    if (call != NULL && is_among(call->name, " if iif ") && argc != 3)
        note(s, FUNCTIONS, (struct addition){NULL, argc == 2 ? 48 : 49, argc <= IIF_ARGUMENTS_MAX}, "", call->name,
             "() with this number of arguments");
    if (call != NULL && hf_slice_is(call->name, "json_valid") && argc == 2)
        note_plain(s, FUNCTIONS, 45, "json_valid() with flags");
    s->depth -= s->depth != 0;
}

/* The string may also be part of an argument, as in '+' || n || ' days', so the innermost date function counts. */
static void see_string(struct scan *s)
{
    struct hf_slice text = unquote(s->token);
    size_t depth = s->depth < DEPTH_MAX ? s->depth : DEPTH_MAX;
    char copy[TEXT_BYTES_MAX];
    const struct call *call;
    bool is_format;

    if (s->has_rank && hf_slice_is(text, "secure-delete") && !is_symbol(unquote(peek(s->rest, 1)), '0'))
        note_plain(s, OPTIONS, 42, "the FTS5 option secure-delete");
    while (depth != 0 && !is_among(s->calls[depth - 1].name, " date datetime julianday strftime time unixepoch "))
        depth--;
    if (depth == 0)
        return;
    call = &s->calls[depth - 1];
    is_format = call->n_commas == 0 && hf_slice_is(call->name, "strftime");
    snprintf(copy, sizeof copy, "%.*s", text.len < sizeof copy ? (int)text.len : (int)sizeof copy,
             (const char *)text.ptr);
    note(s, FUNCTIONS,
         (struct addition){NULL, is_format ? dialect_format_release(copy) : dialect_modifier_release(copy), true},
         is_format ? "the date format '" : "the date modifier '", text, "'");
}

/* The current token is the equals sign of an argument of fts5. */
static void see_option(struct scan *s)
{
    struct hf_slice value = unquote(peek(s->rest, 0)), tokenizer = unquote(peek(value, 0));

    note(s, OPTIONS, known_or_newest(look_up(fts5_options, s->previous)), "the FTS5 option ", s->previous, "");
    if (!hf_slice_is(s->previous, "tokenize"))
        return;
    if (tokenizer.len != 0)
        note(s, OPTIONS, known_or_newest(look_up(tokenizers, tokenizer)), "the tokenizer ", tokenizer, "");
    if (contains(value, "trigram") && contains(value, "remove_diacritics"))
        note_plain(s, OPTIONS, 45, "the option remove_diacritics of the tokenizer trigram");
}

static void see_syntax(struct scan *s, bool is_alter)
{
    const struct call *call = current_call(s);
    struct hf_slice t = s->token, next = peek(s->rest, 0);
    bool is_in_call = call != NULL && call->name.len != 0 && !call->is_query;

    if (t.ptr[0] >= '0' && t.ptr[0] <= '9' && memchr(t.ptr, '_', t.len) != NULL && !is_symbol(s->previous, ':') &&
        !is_symbol(s->previous, '@'))
        note_plain(s, SYNTAX, 46, "an underscore in a number");
    if (is_in_call && hf_slice_is(t, "order") && !hf_slice_is(call->name, "materialized"))
        note_plain(s, SYNTAX, 44, "ORDER BY in an aggregate function");
    if (is_in_call && is_symbol(t, ',') && hf_slice_is(call->name, "raise") && !is_symbol(peek(s->rest, 1), ')'))
        note_plain(s, SYNTAX, 47, "RAISE with an expression");
    if (is_alter && is_among(t, " add drop ") && is_among(next, " check constraint "))
        note_plain(s, SYNTAX, 53, "ALTER TABLE that adds or drops a constraint");
    if (is_alter && is_among(t, " drop set ") && hf_slice_is(next, "not"))
        note_plain(s, SYNTAX, 53, "ALTER TABLE that sets or drops NOT NULL");
    if (hf_slice_is(t, "reindex") && hf_slice_is(next, "expressions"))
        note_plain(s, SYNTAX, 53, "REINDEX EXPRESSIONS");
}

static bool is_operator(const struct scan *s)
{
    return s->previous.len != 0 && strchr("(,.=!<>|+-*/%&~", s->previous.ptr[0]) == NULL &&
           !is_among(s->previous,
                     " add and as between by case column constraint distinct drop else exists from having index "
                     "into is join of on or references rename select set table then to trigger update view when "
                     "where ");
}

/* Scans the first statement of the text. */
static void scan(struct scan *s, struct hf_slice sql)
{
    struct hf_ddl ddl;
    bool is_ddl = hf_ddl_parse(sql, &ddl), is_trigger = is_ddl && strcmp(ddl.kind, "trigger") == 0;
    bool is_alter = is_ddl && strcmp(ddl.verb, "alter") == 0, is_index = is_ddl && strcmp(ddl.kind, "index") == 0;
    bool is_fts5 = false;

    for (s->rest = sql; s->feature_release == 0 && (s->token = hf_sql_token(&s->rest)).len != 0;) {
        struct call *call = current_call(s);

        if (is_symbol(s->token, ';') && s->previous.len != 0 && (!is_trigger || hf_slice_is(peek(s->rest, 0), "end")))
            break;
        if ((s->kinds & SYNTAX) != 0)
            see_syntax(s, is_alter);
        if (is_symbol(s->token, '('))
            open_parenthesis(s, is_index && hf_slice_is(s->before_previous, "on"));
        else if (is_symbol(s->token, ')'))
            close_parenthesis(s);
        else if (is_symbol(s->token, ',') && call != NULL)
            call->n_commas++;
        else if (is_symbol(s->token, '=') && is_fts5)
            see_option(s);
        else if (is_string(s->token))
            see_string(s);
        else if (hf_slice_is(s->token, "regexp") && is_operator(s))
            see_function(s, s->token, "");
        s->has_rank |= hf_slice_is(unquote(s->token), "rank");
        is_fts5 |= is_ddl && hf_slice_is(s->previous, "using") && hf_slice_is(unquote(s->token), "fts5");
        s->before_previous = s->previous;
        s->previous = s->token;
    }
}

/* ---- the members of a cluster ------------------------------------------------------------------------ */

uint32_t hf_dialect_version(void)
{
    return (uint32_t)sqlite3_libversion_number();
}

void hf_dialect_add_member(struct hf_dialect_members *members, uint64_t id, uint32_t version)
{
    if (members->oldest_id == 0 || version < members->oldest) {
        members->oldest_id = id;
        members->oldest = version;
    }
    if (version > members->newest)
        members->newest = version;
}

static unsigned oldest_release(const struct hf_dialect_members *members)
{
    if (members->oldest_id == 0)
        return library_release();
    return members->oldest != 0 ? release_of(members->oldest) : RELEASE_OLDEST;
}

/* If all have the same version, a statement fails on every one of them alike, as it would in SQLite itself. */
static bool have_same_release(const struct hf_dialect_members *members)
{
    return oldest_release(members) >= library_release() &&
           (members->newest == 0 || oldest_release(members) >= release_of(members->newest));
}

static bool is_common(sqlite3 *db, struct hf_slice sql, unsigned kinds, const struct hf_dialect_members *members,
                      struct hf_buf *error)
{
    struct scan s = {
        .db = db, .kinds = kinds, .release = oldest_release(members), .ignores_unsupplied = have_same_release(members)};

    scan(&s, sql);
    if (s.feature_release == 0)
        return true;
    if (s.is_supplied)
        hf_buf_printf(error, "%s in a schema needs feature level 6: upgrade all members of the cluster first",
                      s.feature);
    else if (members->oldest == 0)
        hf_buf_printf(error,
                      "%s requires SQLite 3.%u or later, and member %s has not reported its version; start, "
                      "upgrade or remove it",
                      s.feature, s.feature_release, HF_NODE_LABEL(members->oldest_id));
    else
        hf_buf_printf(error, "%s requires SQLite 3.%u or later, and member %s has %s", s.feature, s.feature_release,
                      HF_NODE_LABEL(members->oldest_id), hf_sqlite_version_format(members->oldest).text);
    return false;
}

/* The statement has compiled, so if its object exists, it has IF NOT EXISTS. */
static bool creates_nothing(sqlite3 *db, const struct hf_ddl *ddl)
{
    char query[120];

    snprintf(query, sizeof query, "SELECT 1 FROM sqlite_master WHERE name = ?1 COLLATE NOCASE AND type = '%s'",
             ddl->kind);
    return strcmp(ddl->verb, "create") == 0 && has_row(db, query, unquote(ddl->name));
}

/* CREATE TABLE ... AS does not store its query. */
static bool stores_text(struct hf_slice sql, const struct hf_ddl *ddl)
{
    const uint8_t *end = ddl->name.ptr + ddl->name.len;

    return strcmp(ddl->verb, "drop") != 0 &&
           (strcmp(ddl->kind, "table") != 0 ||
            !hf_slice_is(peek(hf_slice(end, (size_t)(sql.ptr + sql.len - end)), 0), "as"));
}

/* The option secure-delete is set by an INSERT, and changes the format of the table. */
static bool check_command(sqlite3_stmt *stmt, const struct hf_dialect_members *members, struct hf_buf *error)
{
    const char *sql = sqlite3_sql(stmt);
    char *expanded;
    bool is_ok;

    if (oldest_release(members) >= 42 || library_release() < 42 || sqlite3_bind_parameter_count(stmt) > 2 ||
        strnlen(sql, COMMAND_BYTES_MAX) == COMMAND_BYTES_MAX || strcasestr(sql, "rank") == NULL)
        return true;
    expanded = sqlite3_expanded_sql(stmt);
    is_ok = is_common(NULL, hf_slice_str(expanded != NULL ? expanded : sql), OPTIONS, members, error);
    sqlite3_free(expanded);
    return is_ok;
}

bool hf_dialect_check_statement(sqlite3_stmt *stmt, struct hf_slice sql, const struct hf_dialect_members *members,
                                struct hf_buf *error)
{
    sqlite3 *db = sqlite3_db_handle(stmt);
    size_t len = error->len;
    struct hf_ddl ddl;

    if (have_same_release(members))
        return true;
    if (!hf_ddl_parse(sql, &ddl))
        return check_command(stmt, members, error);
    if (stores_text(sql, &ddl) && !is_common(db, sql, FUNCTIONS | OPTIONS, members, error) &&
        !creates_nothing(db, &ddl))
        return false;
    error->len = len;
    return true;
}

/* Returns NULL if the schema cannot be read. With writable_schema, SQLite skips the objects that it cannot parse. */
static sqlite3_stmt *list_objects(sqlite3 *db)
{
    sqlite3_stmt *stmt = NULL;

    sqlite3_db_config(db, SQLITE_DBCONFIG_WRITABLE_SCHEMA, 1, (int *)NULL);
    (void)sqlite3_prepare_v2(db, "SELECT sql, type, name, rootpage FROM sqlite_master WHERE sql NOTNULL", -1, &stmt,
                             NULL);
    return stmt;
}

static void end_objects(sqlite3 *db, sqlite3_stmt *stmt)
{
    sqlite3_finalize(stmt);
    (void)sqlite3_exec(db, "PRAGMA writable_schema = RESET", NULL, NULL, NULL);
}

static const char *column(sqlite3_stmt *stmt, int i)
{
    const unsigned char *text = sqlite3_column_text(stmt, i);

    return text != NULL ? (const char *)text : "";
}

/* The format remains after the option has been turned off, until the table is rebuilt. */
static bool has_secure_delete(sqlite3 *db, sqlite3_stmt *object)
{
    char *query = sqlite3_mprintf("SELECT 1 FROM \"%w_config\" WHERE k = ?1 AND v > 0 OR k = 'version' AND v = 5",
                                  column(object, 2));
    bool has = query != NULL && strcmp(column(object, 1), "table") == 0 && sqlite3_column_int(object, 3) == 0 &&
               has_row(db, query, hf_slice_str("secure-delete"));

    sqlite3_free(query);
    return has;
}

bool hf_dialect_check_schema(sqlite3 *db, const struct hf_dialect_members *members, struct hf_buf *error)
{
    sqlite3_stmt *object = list_objects(db);
    size_t len = error->len;
    bool is_ok = true;

    while (is_ok && object != NULL && sqlite3_step(object) == SQLITE_ROW) {
        hf_buf_printf(error, "in the %.10s \"%.100s\", ", column(object, 1), column(object, 2));
        is_ok = is_common(db, hf_slice_str(column(object, 0)), FUNCTIONS | OPTIONS | SYNTAX, members, error) &&
                (!has_secure_delete(db, object) || is_common(db, hf_slice_str(SECURE_DELETE), OPTIONS, members, error));
        if (is_ok)
            error->len = len;
    }
    end_objects(db, object);
    return is_ok;
}

/* ---- errors ------------------------------------------------------------------------------------------ */

/* A function can also be missing in a default, a view or a trigger that the statement uses. */
static struct hf_slice missing_function(const char *message)
{
    static const char *const starts[] = {"no such function: ", "unknown function: ", "no such table: main.",
                                         "no such table: "};

    for (size_t i = 0; i < COUNT(starts); i++) {
        const char *name = strstr(message, starts[i]);

        if (name != NULL) {
            name += strlen(starts[i]);
            return i < 2 || sqlite3_strnicmp(name, "jsonb_", 6) == 0 ? hf_slice(name, strcspn(name, "("))
                                                                     : hf_slice(NULL, 0);
        }
    }
    return hf_slice(NULL, 0);
}

static unsigned suspected_kinds(const char *message)
{
    if (strstr(message, "syntax error") != NULL || strstr(message, "unrecognized token") != NULL ||
        strstr(message, "to be reindexed") != NULL)
        return SYNTAX;
    if (strstr(message, "unrecognized option") != NULL || strstr(message, "tokenizer constructor") != NULL ||
        strcmp(message, sqlite3_errstr(SQLITE_ERROR)) == 0)
        return OPTIONS;
    return strstr(message, "wrong number of arguments") != NULL ? FUNCTIONS : 0;
}

void hf_dialect_explain(struct hf_slice sql, struct hf_buf *message)
{
    struct scan s = {.release = library_release(), .kinds = FUNCTIONS};
    char text[TEXT_BYTES_MAX];

    if (message->len == 0)
        return;
    snprintf(text, sizeof text, "%.*s", message->len < sizeof text ? (int)message->len : (int)sizeof text,
             (const char *)message->data);
    see_function(&s, missing_function(text), "()");
    s.kinds = suspected_kinds(text);
    if (s.kinds != 0)
        scan(&s, hf_slice(sql.ptr, sql.len < EXPLAINED_BYTES_MAX ? sql.len : EXPLAINED_BYTES_MAX));
    if (s.feature_release != 0)
        hf_buf_printf(message, "; %s requires SQLite 3.%u or later, but the version in use is %s", s.feature,
                      s.feature_release, sqlite3_libversion());
}

void hf_dialect_explain_text(const char *sql, char *message, size_t size)
{
    struct hf_buf text = {0};

    hf_buf_printf(&text, "%s", message);
    hf_dialect_explain(hf_slice_str(sql), &text);
    if (text.len != 0)
        snprintf(message, size, "%.*s", (int)text.len, (const char *)text.data);
    hf_buf_free(&text);
}

void hf_dialect_explain_schema(sqlite3 *db, struct hf_buf *message)
{
    sqlite3_stmt *object = list_objects(db);
    size_t len = message->len;

    while (message->len == len && object != NULL && sqlite3_step(object) == SQLITE_ROW)
        hf_dialect_explain(hf_slice_str(column(object, 0)), message);
    end_objects(db, object);
}
