/* migration.c: see migration.h. */
#include "database/migration.h"

#include "base/hash.h"
#include "base/mem.h"
#include "base/text.h"
#include "base/utf8.h"
#include "pipeline/ddl.h"
#include "pipeline/pipeline.h"
#include "shell/split.h"
#include "tool/tools.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#define FILE_BYTES_MAX (128u << 20)
#define STATEMENTS_MAX (HF_PIPELINE_STEPS_MAX - 16)
#define DIGITS         "0123456789"
#define VIOLATIONS     "(SELECT count(*) FROM pragma_foreign_key_check)"

/* ---- statements ------------------------------------------------------------------------------------------ */

struct script {
    struct hf_buf statements; /* each as its line in a u32 and a slice */
    uint32_t n, n_replayed;   /* their number; the most steps that their replay needs */
    bool may_lose_triggers, allows_lost_triggers;
    bool disables_foreign_keys;
    bool enables_foreign_keys; /* where that has an effect in SQLite, and before any statement that depends on them */
    bool depends_on_foreign_keys, is_in_transaction;
    bool is_forward; /* it has the comment that begins the forward part */
};

/* Skips control characters, such as the end of a DOS file. They are illegal in SQL, but recorded checksums omit a BEGIN
 * or PRAGMA foreign_keys that has them. */
static struct hf_slice next_token(struct hf_slice *sql)
{
    struct hf_slice token;

    do
        token = hf_sql_token(sql);
    while (token.len != 0 && token.ptr[0] < ' ');
    return token;
}

static bool is_word(struct hf_slice token, const char *word)
{
    struct hf_buf plain = {0};
    bool is_equal;

    if (token.len == 0)
        return false;
    hf_ddl_unquote(token, &plain);
    is_equal = hf_slice_is(hf_buf_slice(&plain), word);
    hf_buf_free(&plain);
    return is_equal;
}

/* Whether the statement sets PRAGMA foreign_keys; if so, *value is its argument. */
static bool sets_foreign_keys(struct hf_slice sql, struct hf_slice *value)
{
    struct hf_slice name, next;

    if (!hf_slice_is(next_token(&sql), "pragma"))
        return false;
    name = next_token(&sql);
    next = next_token(&sql);
    if (hf_slice_is(next, ".")) {
        name = next_token(&sql);
        next = next_token(&sql);
    }
    *value = next_token(&sql);
    return is_word(name, "foreign_keys") && (hf_slice_is(next, "=") || hf_slice_is(next, "("));
}

enum effect { NO_EFFECT, CREATES_TRIGGER, DROPS_TRIGGER, DROPS_TABLE, RENAMES_TABLE, USES_SAVEPOINT };

/* A view counts as a table. */
static enum effect effect_on_triggers(struct hf_slice sql, struct hf_ddl *ddl)
{
    struct hf_slice rest = sql, first = next_token(&rest);

    if (hf_slice_is(first, "savepoint") || hf_slice_is(first, "release") || hf_slice_is(first, "rollback"))
        return USES_SAVEPOINT;
    if (!hf_ddl_parse(sql, ddl) || strcmp(ddl->kind, "index") == 0)
        return NO_EFFECT;
    if (strcmp(ddl->kind, "trigger") == 0)
        return strcmp(ddl->verb, "drop") == 0 ? DROPS_TRIGGER : CREATES_TRIGGER;
    return strcmp(ddl->verb, "drop") == 0 ? DROPS_TABLE : ddl->new_name.len != 0 ? RENAMES_TABLE : NO_EFFECT;
}

/* A statement that begins with WITH may do so. */
static bool changes_rows(struct hf_slice sql)
{
    struct hf_slice first = next_token(&sql);

    return hf_slice_is(first, "insert") || hf_slice_is(first, "replace") || hf_slice_is(first, "update") ||
           hf_slice_is(first, "delete") || hf_slice_is(first, "with");
}

/* The whole file becomes one transaction, in which BEGIN would fail and PRAGMA foreign_keys would have no effect.
 * Returns NULL or an error. */
static const char *take_statement(struct script *s, const struct hf_split *split, uint32_t line)
{
    struct hf_slice sql = hf_buf_slice(&split->sql), rest = sql, value;
    enum effect effect;

    while (sql.len > 0 && sql.ptr[sql.len - 1] <= ' ')
        sql.len--;
    if (split->kind == HF_STATEMENT_ROLLBACK)
        return "a migration cannot contain ROLLBACK";
    if (split->kind == HF_STATEMENT_COMMIT || hf_slice_is(next_token(&rest), "begin")) {
        s->is_in_transaction = split->kind != HF_STATEMENT_COMMIT;
        return NULL;
    }
    rest = sql;
    if (hf_slice_is(next_token(&rest), "vacuum"))
        return "a migration is one transaction, so it cannot contain VACUUM; holdfast compact vacuums all databases";
    if (sets_foreign_keys(sql, &value)) {
        s->disables_foreign_keys |=
            !(is_word(value, "on") || is_word(value, "1") || is_word(value, "yes") || is_word(value, "true"));
        s->enables_foreign_keys |= !s->is_in_transaction && !s->depends_on_foreign_keys;
        return NULL;
    }
    hf_buf_put_u32(&s->statements, line);
    hf_buf_put_slice(&s->statements, sql);
    effect = effect_on_triggers(sql, &(struct hf_ddl){0});
    s->may_lose_triggers |= effect == DROPS_TABLE || effect == RENAMES_TABLE;
    s->depends_on_foreign_keys |= s->may_lose_triggers || changes_rows(sql);
    s->n_replayed += effect != NO_EFFECT ? 2 : 0;
    return ++s->n + (s->may_lose_triggers ? s->n_replayed : 0) > STATEMENTS_MAX
               ? "the migration has too many statements; split it"
               : NULL;
}

/* Whether the line is a comment that matches the glob, in any case. */
static bool is_comment(const char *line, const char *pattern)
{
    return strncmp(line, "--", 2) == 0 && fnmatch(pattern, line + 2 + strspn(line + 2, " \t"), FNM_CASEFOLD) == 0;
}

/* In the files of dbmate, goose and sql-migrate, the statements after this comment revert the migration. */
static bool ends_file(const char *line)
{
    return is_comment(line, "migrate:down*") || is_comment(line, "+goose down*") || is_comment(line, "+migrate down*");
}

/* Returns true for the corresponding comments of MyBatis, Play and node-sqlite. Recorded checksums include the
 * statements after them. */
static bool take_comment(struct script *s, const char *line)
{
    s->is_forward |= is_comment(line, "up\n") || is_comment(line, "up migration\n") || is_comment(line, "migrate:up*");
    s->allows_lost_triggers |= is_comment(line, "migrate:allow-lost-triggers*");
    return is_comment(line, "//*@undo*") || is_comment(line, "*!downs*") ||
           (s->is_forward && (is_comment(line, "down\n") || is_comment(line, "down migration\n")));
}

/* For the checksum, all line endings are LF, also in quotes. */
static bool parse(struct script *s, const char *path, bool is_for_checksum)
{
    struct hf_text_stream in = {.fd = open(path, O_RDONLY | O_CLOEXEC)};
    struct hf_split split = {0};
    struct hf_buf text = {0};
    char why[256] = "the file cannot be opened";
    const char *error = NULL;
    uint32_t number = 1, first = 0;
    int taken = -1;

    while (in.fd >= 0 && !error && (taken = hf_text_stream_next(&in, &text, why, sizeof why)) > 0) {
        struct hf_slice line;

        hf_buf_put(&text, "\n", 2);
        line = hf_slice(text.data, text.len - 1);
        if (!split.closing && (ends_file((const char *)line.ptr) ||
                               (!is_for_checksum && split.sql.len == 0 && take_comment(s, (const char *)line.ptr))))
            break;
        while (line.len > 0 && !error) {
            if (split.sql.len == 0)
                first = number;
            if (hf_split_next(&split, &line)) {
                error = take_statement(s, &split, first);
                hf_split_reset(&split);
            }
        }
        number += is_for_checksum || hf_split_end_line(&split, &in);
    }
    if (taken < 0)
        error = why;
    else if (!error && split.closing)
        error = split.closing == '/' ? "a comment is not closed" : "a quote is not closed";
    else if (!error && split.sql.len > 0)
        error = take_statement(s, &split, first);
    if (in.fd >= 0)
        close(in.fd);
    hf_buf_free(&split.sql);
    hf_buf_free(&text);
    return !error || hf_tool_fail(false, "%s, line %" PRIu32 ": %s", path, first, error);
}

static void compute_checksum(struct migration *m, const struct script *s)
{
    uint64_t sum = s->disables_foreign_keys;

    for (struct hf_reader in = hf_reader(hf_buf_slice(&s->statements)); hf_reader_left(&in) != 0;) {
        struct hf_slice sql;

        (void)hf_read_u32(&in);
        sql = hf_read_slice(&in);
        sum = hf_hash_xxh64(sql.ptr, sql.len, sum);
    }
    snprintf(m->checksum, sizeof m->checksum, "%016" PRIx64, sum);
}

/* ---- the pipeline ---------------------------------------------------------------------------------------- */

/* Returns its number. */
static uint32_t put_step(struct migration *m, uint32_t line, struct hf_slice sql, struct hf_slice args)
{
    hf_step_put(&m->steps, &(struct hf_step){.omits_rows = line != 0, .sql = sql, .args = args});
    hf_buf_put_u32(&m->lines, line);
    return (uint32_t)(m->lines.len / 4 - 1);
}

static void put_text_arg(struct hf_buf *args, struct hf_slice text)
{
    hf_sql_arg_put(args, hf_slice_str(""), &(struct hf_sql_value){.type = HF_SQL_TEXT, .bytes = text});
}

/* The parameters of the statement are the first n_args of the name and the checksum. */
static uint32_t put_own_step(struct migration *m, const char *sql, unsigned n_args)
{
    struct hf_buf args = {0};
    uint32_t number;

    for (unsigned i = 0; i < n_args; i++)
        put_text_arg(&args, hf_slice_str(i == 0 ? m->name : m->checksum));
    number = put_step(m, 0, hf_slice_str(sql), hf_buf_slice(&args));
    hf_buf_free(&args);
    return number;
}

/* The statements of the file would notice a write between them, for example in changes(). Their effect on triggers is
 * therefore replayed after the last one, on temporary rows of the table of migrations. A row has a name that no file
 * can have, a table, and a trigger. It is either a trigger that exists at that point of the replay, or a note that the
 * table was dropped or renamed with that trigger. */
#define TRIGGERS             "(SELECT json_group_object(name, tbl_name) FROM sqlite_schema WHERE type = 'trigger')"
#define IS_TEMPORARY         "name GLOB '/*'"
#define EXISTING             "'/exists/'"
#define IS_EXISTING          "name GLOB '/exists/*'"
#define IS_ON_TABLE          IS_EXISTING " AND checksum = ?1 COLLATE NOCASE"
#define NOTE(table, trigger) "'/' || hex(lower(" table ")) || '/' || lower(" trigger ")"
#define IS_LOST                                                                                                        \
    IS_TEMPORARY " AND NOT " IS_EXISTING                                                                               \
                 " AND lower(checksum) IN (SELECT lower(name) FROM sqlite_schema WHERE type IN ('table', 'view'))"     \
                 " AND name NOT IN (SELECT " NOTE("tbl_name", "name") " FROM sqlite_schema WHERE type = 'trigger')"

/* The parameters of the statement are these tokens without their quotes. The second one may be empty. */
static void put_step_with_names(struct migration *m, uint32_t line, const char *sql, struct hf_slice first,
                                struct hf_slice second)
{
    const struct hf_slice tokens[] = {first, second};
    struct hf_buf name = {0}, args = {0};

    for (size_t i = 0; i < 2 && tokens[i].len != 0; i++) {
        name.len = 0;
        hf_ddl_unquote(tokens[i], &name);
        put_text_arg(&args, hf_buf_slice(&name));
    }
    put_step(m, line, hf_slice_str(sql), hf_buf_slice(&args));
    hf_buf_free(&name);
    hf_buf_free(&args);
}

static void replay(struct migration *m, uint32_t line, struct hf_slice sql)
{
    static const char create[] =
        "INSERT OR IGNORE INTO " MIGRATIONS_TABLE " VALUES (" EXISTING " || lower(?1), ?2, ?1)";
    static const char forget[] =
        "DELETE FROM " MIGRATIONS_TABLE " WHERE " IS_TEMPORARY " AND applied_at COLLATE NOCASE IN"
        " (SELECT applied_at FROM " MIGRATIONS_TABLE " WHERE name = " EXISTING " || lower(?1))";
    static const char note[] =
        "INSERT OR IGNORE INTO " MIGRATIONS_TABLE
        " SELECT " NOTE("checksum", "applied_at") ", checksum, applied_at FROM " MIGRATIONS_TABLE " WHERE " IS_ON_TABLE;
    static const char drop[] = "DELETE FROM " MIGRATIONS_TABLE " WHERE " IS_ON_TABLE;
    static const char move[] = "UPDATE " MIGRATIONS_TABLE " SET checksum = ?2 WHERE " IS_ON_TABLE;
    const struct hf_slice none = {0};
    struct hf_ddl ddl = {0};
    enum effect effect = effect_on_triggers(sql, &ddl);

    if (effect == USES_SAVEPOINT) {
        put_step(m, line, sql, none);
    } else if (effect == CREATES_TRIGGER) {
        put_step_with_names(m, line, create, ddl.name, hf_ddl_trigger_table(sql));
    } else if (effect == DROPS_TRIGGER) {
        put_step_with_names(m, line, forget, ddl.name, none);
    } else if (effect != NO_EFFECT) {
        put_step_with_names(m, line, note, ddl.name, none);
        put_step_with_names(m, line, effect == DROPS_TABLE ? drop : move, ddl.name, ddl.new_name);
    }
}

static void put_lost_steps(struct migration *m, const struct script *s)
{
    m->replay_step = put_own_step(m,
                                  "INSERT OR IGNORE INTO " MIGRATIONS_TABLE " SELECT " EXISTING
                                  " || lower(key), value, key FROM temp.json_each(?1)",
                                  0);
    for (struct hf_reader in = hf_reader(hf_buf_slice(&s->statements)); hf_reader_left(&in) != 0;) {
        uint32_t line = hf_read_u32(&in);

        replay(m, line, hf_read_slice(&in));
    }
    m->lost_step = put_own_step(m, "SELECT checksum, applied_at FROM " MIGRATIONS_TABLE " WHERE " IS_LOST, 0);
    put_own_step(m, "UPDATE " MIGRATIONS_TABLE " SET applied_at = NULL WHERE " IS_LOST, 0);
    put_own_step(m, "DELETE FROM " MIGRATIONS_TABLE " WHERE " IS_TEMPORARY, 0);
}

/* The record is inserted first, so that its primary key stops a second run. As in SQLite, foreign keys are enforced
 * only if the file asks for that. Otherwise it must not add violations. Until it ends, applied_at holds their earlier
 * number.
 *
 * The file begins with changes() at 0, as on a new connection: the preceding write changes no row. */
static void build_steps(struct migration *m, const struct script *s, const struct migrations *all)
{
    bool only_records = all->only_records;
    bool checks =
        (s->disables_foreign_keys || (s->depends_on_foreign_keys && !s->enables_foreign_keys)) && !only_records;
    bool replays = s->may_lose_triggers && !s->allows_lost_triggers && !only_records;

    m->drops_tables = s->may_lose_triggers && !checks && !only_records;
    m->needs_keys = s->depends_on_foreign_keys && !checks && !only_records;
    put_own_step(m,
                 "CREATE TABLE IF NOT EXISTS " MIGRATIONS_TABLE
                 "(name TEXT PRIMARY KEY, checksum TEXT NOT NULL, applied_at TEXT NOT NULL) WITHOUT ROWID",
                 0);
    m->record_step = put_own_step(m, "INSERT INTO " MIGRATIONS_TABLE " VALUES (?1, ?2, '')", 2);
    if (replays) {
        m->triggers_step = put_own_step(m, "SELECT " TRIGGERS, 0);
        put_own_step(m, "UPDATE " MIGRATIONS_TABLE " SET applied_at = NULL WHERE " TRIGGERS " <> ?1", 0);
    }
    if (checks)
        put_own_step(m, "UPDATE " MIGRATIONS_TABLE " SET applied_at = " VIOLATIONS " WHERE name = ?1", 1);
    put_own_step(m, "DELETE FROM " MIGRATIONS_TABLE " WHERE 0", 0);
    for (struct hf_reader in = hf_reader(hf_buf_slice(&s->statements)); !only_records && hf_reader_left(&in) != 0;) {
        uint32_t line = hf_read_u32(&in);

        put_step(m, line, hf_read_slice(&in), hf_slice(NULL, 0));
    }
    if (replays)
        put_lost_steps(m, s);
    if (checks)
        m->check_step = put_own_step(
            m, "UPDATE " MIGRATIONS_TABLE " SET applied_at = NULL WHERE name = ?1 AND " VIOLATIONS " > applied_at + 0",
            1);
    put_own_step(m, "UPDATE " MIGRATIONS_TABLE " SET applied_at = strftime('%Y-%m-%dT%H:%M:%fZ') WHERE name = ?1", 1);
}

/* The step runs only if the one before it has succeeded. */
static void put_next(struct hf_buf *out, uint32_t *n_steps, struct hf_step step)
{
    struct hf_buf condition = {0};

    if (*n_steps > 0)
        hf_condition_put(&condition, HF_IF_OK, *n_steps - 1);
    step.condition = hf_buf_slice(&condition);
    hf_step_put(out, &step);
    hf_buf_free(&condition);
    ++*n_steps;
}

static void put_part(struct hf_buf *out, uint32_t *n_steps, struct migration_part *part)
{
    const struct migration *m = part->m;
    struct hf_reader steps = hf_reader(hf_buf_slice(&m->steps));
    struct hf_buf args = {0};
    struct hf_step step;

    part->first = *n_steps;
    put_text_arg(&args, part->triggers.len != 0 ? part->triggers : hf_slice_str("{}"));
    for (uint32_t i = 0; hf_step_next(&steps, &step); i++) {
        if (m->triggers_step != 0 && (i == m->triggers_step + 1 || i == m->replay_step))
            step.args = hf_buf_slice(&args);
        put_next(out, n_steps, step);
    }
    hf_buf_free(&args);
}

/* The stream's total_changes() begins below 0, so that it is 0 for the first file. */
uint32_t migration_put_pipeline(struct migration_part *parts, size_t n, struct hf_buf *out)
{
    struct hf_sql_stream stream = {.total_changes = parts[0].m->check_step != 0 ? -2 : -1};
    bool drops_tables = false;
    uint32_t n_steps = 0;

    for (size_t i = 0; i < n; i++) {
        stream.foreign_keys_off |= parts[i].m->check_step != 0;
        drops_tables |= parts[i].m->drops_tables;
    }
    hf_pipeline_begin(out, HF_PIPELINE_CLOSE, &stream);
    if (drops_tables) /* or DROP TABLE would not run the actions */
        put_next(out, &n_steps, (struct hf_step){.sql = hf_slice_str("PRAGMA foreign_keys = ON")});
    put_next(out, &n_steps, (struct hf_step){.sql = hf_slice_str("BEGIN IMMEDIATE")});
    for (size_t i = 0; i < n; i++) {
        if (i > 0) /* it changes what the renames of later files do */
            put_next(out, &n_steps, (struct hf_step){.sql = hf_slice_str("PRAGMA legacy_alter_table = OFF")});
        put_part(out, &n_steps, &parts[i]);
    }
    put_next(out, &n_steps, (struct hf_step){.sql = hf_slice_str("COMMIT")});
    return n_steps;
}

/* ---- files ----------------------------------------------------------------------------------------------- */

/* The files of a migration that has a directory of its own. */
static const char *const inner_names[] = {"migration.sql", "up.sql"};
#define N_INNER_NAMES (sizeof inner_names / sizeof inner_names[0])

static bool has_suffix(const char *name, const char *suffix)
{
    size_t n = strlen(name), k = strlen(suffix);

    return n >= k && strcasecmp(name + n - k, suffix) == 0;
}

static const char *last_part(const char *path)
{
    const char *slash = strrchr(path, '/');

    return slash ? slash + 1 : path;
}

/* The name must not depend on the way in which the path is written. */
static char *name_of(const char *path)
{
    const char *file = last_part(path);

    for (size_t i = 0; i < N_INNER_NAMES; i++) {
        char *parent = hf_asprintf("%.*s.", (int)(file - path), path), real[PATH_MAX];
        bool is_inner = strcmp(file, inner_names[i]) == 0 && realpath(parent, real);

        hf_free(parent);
        if (is_inner)
            return hf_strdup(last_part(real));
    }
    return hf_asprintf("%.*s", (int)(strlen(file) - (has_suffix(file, ".sql") ? 4 : 0)), file);
}

static bool check_name(const struct migrations *all, const char *path, const char *name)
{
    if (hf_utf8_valid_len(hf_slice_str(name)) != strlen(name))
        return hf_tool_fail(false, "the name of %s is not valid UTF-8", path);
    for (size_t i = 0; i < all->n; i++)
        if (strcmp(all->at[i].name, name) == 0)
            return hf_tool_fail(false, "two migrations are named %s; rename %s", name, path);
    return true;
}

/* Whether a part of the name between these separators is a word that tools use for the reversal of a migration. */
static bool has_reversal_word(const char *name, const char *separators)
{
    static const char *const words[] = {"down", "downgrade", "rollback", "undo", "revert"};

    for (size_t n; *name; name += n + (name[n] != 0)) {
        n = strcspn(name, separators);
        for (size_t i = 0; i < sizeof words / sizeof words[0]; i++)
            if (hf_slice_is(hf_slice(name, n), words[i]))
                return true;
    }
    return false;
}

/* As 1_a.down, 1.undo.a, or Flyway's U1__a. */
static bool is_reversal(const char *name)
{
    return has_reversal_word(name, ".") || fnmatch("U[0-9]*__*", name, 0) == 0;
}

/* The first number in the name, such as 7 or 2026-01-31_2. */
static struct hf_slice version_of(const char *name)
{
    const char *start = name + strcspn(name, DIGITS);
    size_t n = strspn(start, DIGITS "._-");

    while (n > 0 && !strchr(DIGITS, start[n - 1]))
        n--;
    return hf_slice(start, n);
}

/* 7_scale_down may be either, but a reversal has the number of its migration. */
bool migrations_check(const struct migrations *all)
{
    for (const struct migration *m = all->at; all->n != 0 && m < all->at + all->n; m++) {
        if (m->is_forward || !has_reversal_word(m->name, "._- " DIGITS))
            continue;
        for (const struct migration *other = all->at; other < all->at + all->n; other++)
            if (other != m && hf_slice_eq(version_of(m->name), version_of(other->name)))
                return hf_tool_fail(false,
                                    "%s may revert %s. If so, leave it out, or end its name with .down.sql; otherwise "
                                    "add the line -- migrate:up to it",
                                    m->name, other->name);
    }
    return all->n != 0 || hf_tool_fail(false, "these files revert migrations; holdfast sql can run them");
}

static void append(struct migrations *all, const struct migration *m)
{
    all->at = hf_realloc(all->at, (all->n + 1) * sizeof *all->at);
    all->at[all->n++] = *m;
}

static bool add_file(struct migrations *all, const char *path)
{
    struct migration m = {.name = name_of(path)};
    struct script script = {0}, summed = {0};
    struct hf_buf text = {0};
    char why[256];
    bool is_ok;

    if (is_reversal(m.name)) {
        hf_free(m.name);
        return true;
    }
    /* This checks the whole text, but changes the line endings in quotes. */
    is_ok = (hf_text_read(path, FILE_BYTES_MAX, &text, why, sizeof why) == 0 ||
             hf_tool_fail(false, "cannot read %s: %s", path, why)) &&
            check_name(all, path, m.name) && parse(&summed, path, true) && parse(&script, path, false);
    if (is_ok) {
        m.is_forward = script.is_forward;
        compute_checksum(&m, &summed);
        build_steps(&m, &script, all);
        append(all, &m);
    } else {
        hf_free(m.name);
    }
    hf_buf_free(&script.statements);
    hf_buf_free(&summed.statements);
    hf_buf_free(&text);
    return is_ok;
}

/* Returns the path of the directory's own migration file, or NULL. */
static char *find_inner_file(const char *directory)
{
    for (size_t i = 0; i < N_INNER_NAMES; i++) {
        char *path = hf_asprintf("%s/%s", directory, inner_names[i]);
        struct stat st;

        if (stat(path, &st) == 0)
            return path;
        hf_free(path);
    }
    return NULL;
}

static bool add_entry(struct migrations *all, const char *directory, const char *name)
{
    char *path = hf_asprintf("%s/%s", directory, name), *inner = find_inner_file(path);
    bool is_ok = true;

    if (inner)
        is_ok = add_file(all, inner);
    else if (has_suffix(name, ".sql"))
        is_ok = add_file(all, path);
    hf_free(inner);
    hf_free(path);
    return is_ok;
}

/* Compares numbers by value. versionsort reads leading zeros as a fraction, which puts 010 before 09. */
static int compare_entries(const struct dirent **first, const struct dirent **second)
{
    const char *a = (*first)->d_name, *b = (*second)->d_name;
    int order = 0;

    while (order == 0 && (*a || *b)) {
        size_t n = 1;

        if (strspn(a, DIGITS) != 0 && strspn(b, DIGITS) != 0) {
            a += strspn(a, "0");
            b += strspn(b, "0");
            n = strspn(a, DIGITS);
            if (n != strspn(b, DIGITS))
                return n < strspn(b, DIGITS) ? -1 : 1;
        }
        order = strncmp(a, b, n);
        a += n;
        b += n;
    }
    return order != 0 ? order : strcmp((*first)->d_name, (*second)->d_name);
}

static bool add_directory(struct migrations *all, const char *path)
{
    struct dirent **entries;
    size_t n_before = all->n;
    char reason[128];
    int n = scandir(path, &entries, NULL, compare_entries);
    bool is_ok = true;

    if (n < 0)
        return hf_tool_fail(false, "cannot read %s: %s", path, strerror_r(errno, reason, sizeof reason));
    for (int i = 0; i < n; i++) {
        if (is_ok && entries[i]->d_name[0] != '.')
            is_ok = add_entry(all, path, entries[i]->d_name);
        free(entries[i]);
    }
    free(entries);
    if (is_ok && all->n == n_before)
        return hf_tool_fail(false, "%s has no migrations: neither NAME.sql nor NAME/migration.sql", path);
    return is_ok;
}

bool migrations_add(struct migrations *all, const char *path)
{
    struct stat st;

    if (stat(path, &st) == 0 && S_ISDIR(st.st_mode))
        return add_directory(all, path);
    /* /dev/fd/63 would be the name of every migration that comes from a pipe. */
    if (stat(path, &st) == 0 && !S_ISREG(st.st_mode))
        return hf_tool_fail(false, "%s is not a regular file, whose name could identify the migration", path);
    return add_file(all, path);
}

bool migrations_add_code(struct migrations *all, const char *path, const char *label)
{
    struct migration m = {0};
    struct hf_buf args = {0};
    char why[256];

    if (hf_text_read(path, FILE_BYTES_MAX, &all->source, why, sizeof why) != 0)
        return hf_tool_fail(false, "cannot read %s: %s", path, why);
    m.name = hf_strdup(path);
    put_text_arg(&args, hf_slice_str(label ? label : last_part(path)));
    put_text_arg(&args, hf_buf_slice(&all->source));
    put_step(&m, 0, hf_slice_str("CALL hf_deploy(?, ?)"), hf_buf_slice(&args));
    hf_buf_free(&args);
    append(all, &m);
    return true;
}

void migrations_free(struct migrations *all)
{
    for (size_t i = 0; i < all->n; i++) {
        hf_free(all->at[i].name);
        hf_buf_free(&all->at[i].steps);
        hf_buf_free(&all->at[i].lines);
    }
    hf_free(all->at);
    hf_buf_free(&all->source);
}
