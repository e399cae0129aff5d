/* test_show.c: inspecting a file with SQL: the user-facing tables against the store's input, constraints, rejected
 * files, and the export of the tables to a separate file. */
#include "fixture.h"

#include "base/buf.h"
#include "base/mem.h"
#include "inspect/show.h"
#include "store/internal.h"
#include "store/long.h"

#include <fcntl.h>
#include <inttypes.h>
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#define LEVEL  4
#define NOW    5000
#define OFFSET 1000000 /* of the wall clock */

/* ---- reading --------------------------------------------------------------------------------------------- */

static struct hf_buf answer;

static bool put_names(void *data, unsigned n, const char *const *names)
{
    (void)data;
    (void)n;
    (void)names;
    return true;
}

/* Values with a | between them, bytes in angle brackets, rows end with a blank. */
static bool put_row(void *data, unsigned n, const struct hf_show_value *values)
{
    (void)data;
    for (unsigned i = 0; i < n; i++) {
        hf_buf_printf(&answer, "%s%s", i ? "|" : "", values[i].kind == HF_SHOW_BYTES ? "<" : "");
        for (size_t at = 0; at < values[i].text.len; at++)
            hf_buf_printf(&answer, values[i].kind == HF_SHOW_BYTES ? "%02x" : "%c", values[i].text.ptr[at]);
        hf_buf_printf(&answer, values[i].kind == HF_SHOW_BYTES ? ">" : "");
    }
    hf_buf_printf(&answer, " ");
    return true;
}

static bool do_end(void *data)
{
    (void)data;
    return true;
}

static const struct hf_show_rows rows = {NULL, put_names, put_row, do_end};

static struct hf_show *look_at(const char *name)
{
    struct hf_show *show;
    char why[600] = "";

    ck_assert_msg(hf_show_open(path_of(name), LEVEL, &show, why, sizeof why) == 0, "%s", why);
    return show;
}

/* The answer stays valid until the next one. */
static const char *ask(struct hf_show *show, const char *sql)
{
    char why[600] = "";

    answer.len = 0;
    ck_assert_msg(hf_show_run(show, sql, &rows, why, sizeof why) == 0, "%s: %s", sql, why);
    if (answer.len != 0)
        answer.len--;
    hf_buf_put_u8(&answer, 0);
    return (const char *)answer.data;
}

static int ask_in_vain(struct hf_show *show, const char *sql, char *why, size_t why_size)
{
    answer.len = 0;
    return hf_show_run(show, sql, &rows, why, why_size);
}

static void free_answer(void)
{
    hf_buf_free(&answer);
    remove_dir();
}

/* ---- databases ------------------------------------------------------------------------------------------- */

static void put_item(struct hf_store *s, const char *key, struct hf_slice name, struct hf_slice value, int64_t expires)
{
    struct hf_item item = {.name = name, .value = value, .expires_at_ms = expires};

    hf_store_item_put(s, hf_slice_str(key), HF_TYPE_HASH, (hf_store_meta(s)->applied_index + 1) << 16, &item);
}

static void put_field(struct hf_store *s, const char *key, const char *name, const char *value, int64_t expires)
{
    put_item(s, key, hf_slice_str(name), hf_slice_str(value), expires);
}

static void put_leased(struct hf_store *s, const char *key, enum hf_type type, uint64_t lease)
{
    struct hf_row row = {.type = type, .version = 77, .lease = lease, .value = hf_slice_str("me")};

    hf_store_put(s, hf_slice_str(key), &row);
}

/* a.db: a few keys of each kind, some of which have expired and are still in the file. */
static void make_few(void)
{
    struct hf_store *s = open_store();
    struct hf_row binary = {.type = HF_TYPE_STRING, .version = 9, .value = hf_slice("\0\1\xfe", 3)};

    begin(s, 1);
    hf_store_set_wall_offset(s, OFFSET);
    ck_assert(hf_store_lease_put(s, &(struct hf_lease){.id = 3, .ttl_ms = 9000, .expires_at_ms = 9000}));
    ck_assert(hf_store_lease_put(s, &(struct hf_lease){.id = 4, .ttl_ms = 2000, .expires_at_ms = 2000}));
    put(s, "a", "1", 0);
    put(s, "it's", "d\xc3\xa9j\xc3\xa0\nvu", 6000);
    put(s, "gone", "x", NOW);
    put(s, "", "", 0);
    hf_store_put(s, hf_slice("b\0\xff", 3), &binary);
    put_leased(s, "lock", HF_TYPE_LOCK, 3);
    put_leased(s, "old", HF_TYPE_LOCK, 4);
    put_field(s, "h", "f", "v", 0);
    put_field(s, "h", "soon", "w", 7000);
    put_field(s, "h", "gone", "x", NOW);
    put_item(s, "h", hf_slice("\xed\xa0\x80", 3), hf_slice("", 0), 0); /* half a character */
    end(s);
    begin(s, NOW);
    end(s);
    hf_store_close(s);
}

START_TEST(test_tables_show_what_clients_see)
{
    struct hf_show *show;

    make_few();
    show = look_at("a.db");
    ck_assert_str_eq(ask(show, "SELECT key, type, elements, size, expires_at, lease FROM keys ORDER BY key"),
                     "|string||0|| a|string||1|| h|hash|4|15|| it's|string||9|1006000| lock|hf-lock||2|1009000|3 "
                     "<6200ff>|string||3||");
    ck_assert_str_eq(ask(show, "SELECT * FROM strings ORDER BY key"),
                     "||0 a|1|0 it's|d\xc3\xa9j\xc3\xa0\nvu|0 <6200ff>|<0001fe>|0");
    ck_assert_str_eq(ask(show, "SELECT * FROM hashes ORDER BY field"), "h|f|v||0 h|soon|w|1007000|0 h|<eda080>|||0");
    ck_assert_str_eq(ask(show, "SELECT * FROM locks"), "lock|me|77|1009000|0");
    /* The file's own tables have everything. */
    ck_assert_str_eq(ask(show, "SELECT count(*) FROM main.keys; SELECT log_time_ms FROM meta"), "8 5000");
    hf_show_close(show);
}
END_TEST

START_TEST(test_lists_and_sets_have_tables)
{
    struct hf_store *s = open_store();
    struct hf_show *show;

    begin(s, 1);
    for (unsigned i = 0; i < 1000; i++) {
        char text[16];
        struct hf_item item = {0};

        snprintf(text, sizeof text, "%u", i);
        item.name = hf_slice_str(text);
        hf_store_list_insert(s, hf_slice_str("l"), 1 << 16, 0, item.name);
        hf_store_item_put(s, hf_slice_str("s"), HF_TYPE_SET, 1 << 16, &item);
        hf_store_score_put(s, hf_slice_str("z"), 1 << 16, item.name, -0.5 * i);
    }
    end(s);
    hf_store_close(s);
    show = look_at("a.db");
    ck_assert_str_eq(ask(show, "SELECT key, type, elements, size FROM keys ORDER BY key"),
                     "l|list|1000|2890 s|set|1000|2890 z|zset|1000|10890");
    ck_assert_str_eq(ask(show, "SELECT * FROM lists WHERE key = 'l' LIMIT 2"), "l|0|999|0 l|1|998|0");
    ck_assert_str_eq(ask(show, "SELECT value FROM lists WHERE key = 'l' AND position = 700"), "299");
    ck_assert_str_eq(ask(show, "SELECT count(*), sum(member) FROM sets"), "1000|499500");
    ck_assert_str_eq(ask(show, "SELECT * FROM sets WHERE key = 's' AND member = '77'"), "s|77|0");
    ck_assert_str_eq(ask(show, "SELECT score FROM sorted_sets WHERE key = 'z' AND member = '77'"), "-38.5");
    ck_assert_str_eq(ask(show, "SELECT 1e17, 1700000000123456789 + 0.0, 1798376233 + 1.0 / 64, 2.0, -9e999"),
                     "100000000000000000.0|1700000000123456768.0|1798376233.015625|2.0|-Inf");
    ck_assert_str_eq(ask(show, "SELECT member FROM sorted_sets ORDER BY score LIMIT 2"), "999 998");
    hf_show_close(show);
}
END_TEST

/* The way to a single key or field finds what reading everything finds. */
START_TEST(test_constraints_change_no_answer)
{
    static const char *const conditions[] = {
        "key = 'a'",
        "key = x'61'",
        "key = 1",
        "key = NULL",
        "key = ''",
        "key = x'6200ff'",
        "key = 'A' COLLATE NOCASE",
        "key IN ('a', 'h', 'none')",
        "key = 'a' OR key = 'it''s'",
        "key IS 'a'",
        "key = 'gone'",
        "key = 'old'",
    };
    static const char *const fields[] = {
        "key = 'h' AND field = 'f'",
        "key = 'h' AND field = 'gone'",
        "key = 'h' AND field = x'eda080'",
        "key = 'h' AND field = 'none'",
        "key = 'none' AND field = 'f'",
        "field = 'f'",
        "key = 'a'",
        "(key = 'h' AND field = 'f') OR (key = 'h' AND field = 'soon') OR (key = 'h' AND field = 'f')",
        "key = 'h' AND field IN ('soon', 'f')",
    };
    struct hf_show *show;
    char sql[600], *without;

    make_few();
    show = look_at("a.db");
    for (unsigned i = 0; i < sizeof conditions / sizeof conditions[0] + sizeof fields / sizeof fields[0]; i++) {
        bool is_of_keys = i < sizeof conditions / sizeof conditions[0];
        const char *condition = is_of_keys ? conditions[i] : fields[i - sizeof conditions / sizeof conditions[0]];
        const char *table = is_of_keys ? "keys" : "hashes";

        snprintf(sql, sizeof sql, "WITH t AS MATERIALIZED (SELECT * FROM %s) SELECT * FROM t WHERE %s ORDER BY 1, 2",
                 table, condition);
        without = hf_strdup(ask(show, sql));
        snprintf(sql, sizeof sql, "SELECT * FROM %s WHERE %s ORDER BY 1, 2", table, condition);
        ck_assert_msg(strcmp(ask(show, sql), without) == 0, "%s: %s instead of %s", sql, ask(show, sql), without);
        hf_free(without);
    }
    ck_assert_str_eq(ask(show, "SELECT type, field FROM keys JOIN hashes USING (key) WHERE field = 'f'"), "hash|f");
    ck_assert_ptr_nonnull(
        strstr(ask(show, "EXPLAIN QUERY PLAN SELECT value FROM strings WHERE key = 'a'"), "VIRTUAL TABLE INDEX 5:"));
    hf_show_close(show);
}
END_TEST

#define FIELDS 4000u

/* The last two stay valid. */
static const char *field_name(unsigned i)
{
    static char names[2][2000];
    char *name = names[i % 2];

    snprintf(name, sizeof names[0], "field-%0*u", i % 97 == 0 ? 1500 : 1, i); /* some lie outside of their leaf */
    return name;
}

/* Trees of several levels, with large fields and expired ones. */
START_TEST(test_large_hashes_are_whole)
{
    struct hf_store *s = open_store();
    struct hf_show *show;
    char sql[2200], want[2200];
    uint64_t n_live = 0, bytes = 0;

    hf_store_shrink_nodes(s, NODE_BYTES_MIN);
    begin(s, 1);
    for (unsigned i = 0; i < FIELDS; i++) {
        bool is_live = i % 10 != 3;

        put_field(s, i % 2 ? "odd" : "even", field_name(i), field_name(i + 1), is_live ? 0 : 100 + i % 3);
        n_live += is_live;
        bytes += strlen(field_name(i));
        bytes += strlen(field_name(i + 1));
    }
    end(s);
    begin(s, 102);
    end(s);
    hf_store_close(s);
    show = look_at("a.db");
    ck_assert_str_eq(ask(show, "SELECT length(value) > 44 AND substr(value, 45, 1) > x'01' FROM main.keys"), "1 1");
    snprintf(want, sizeof want, "%" PRIu64 "|%" PRIu64, n_live, n_live);
    ck_assert_str_eq(ask(show, "SELECT count(*), count(DISTINCT field) FROM hashes"), want);
    snprintf(want, sizeof want, "%u|%" PRIu64, FIELDS, bytes);
    ck_assert_str_eq(ask(show, "SELECT sum(elements), sum(size) FROM keys"), want);
    for (unsigned i = 0; i < FIELDS; i += i % 97 == 0 ? 1 : 12) {
        snprintf(sql, sizeof sql, "SELECT value FROM hashes WHERE key = '%s' AND field = '%s'", i % 2 ? "odd" : "even",
                 field_name(i));
        ck_assert_str_eq(ask(show, sql), i % 10 != 3 ? field_name(i + 1) : "");
    }
    hf_show_close(show);
}
END_TEST

START_TEST(test_long_strings_are_whole)
{
    struct hf_store *s = open_store();
    struct hf_buf text = {0};
    struct hf_row row = {.type = HF_TYPE_STRING, .version = 9};
    struct hf_show *show;

    for (unsigned i = 0; text.len < 100000; i++)
        hf_buf_printf(&text, "%u,", i);
    row.value = hf_buf_slice(&text);
    begin(s, 1);
    hf_store_setting_put(s, hf_slice_str("level"), hf_slice_str("4"));
    hf_store_put(s, hf_slice_str("text"), &row);
    hf_store_write_string(s, hf_slice_str("zeros"), 9, 99999, hf_slice_str("x"));
    end(s);
    hf_store_close(s);
    show = look_at("a.db");
    ck_assert_str_eq(ask(show, "SELECT key, type, elements, size FROM keys WHERE key = 'zeros'"),
                     "zeros|string||100000");
    ck_assert_str_eq(ask(show, "SELECT value = CAST(zeroblob(99999) || 'x' AS BLOB) FROM strings WHERE key = 'zeros'"),
                     "1");
    ck_assert_str_eq(ask(show, "SELECT count(*) FROM main.keys WHERE type = 4"), "2");
    hf_buf_put_u8(&text, 0);
    ck_assert_str_eq(ask(show, "SELECT value FROM strings WHERE key = 'text'"), (const char *)text.data);
    hf_show_close(show);
    hf_buf_free(&text);
}
END_TEST

START_TEST(test_only_reading_is_possible)
{
    static const char *const changes[] = {
        "DELETE FROM main.keys",
        "INSERT INTO settings VALUES (1, 2)",
        "CREATE TABLE t (a)",
        "CREATE TEMP TABLE t (a)",
        "DROP TABLE hashes",
        "ATTACH 'c.db' AS c",
        "PRAGMA journal_mode = DELETE",
        "PRAGMA wal_checkpoint",
        "VACUUM",
        "VACUUM INTO 'c.db'",
        "BEGIN",
        "REINDEX",
        "SELECT 1; UPDATE main.meta SET key_count = 0",
    };
    struct hf_show *show;
    char why[600] = "";
    uint64_t size;

    make_few();
    size = file_size("a.db");
    show = look_at("a.db");
    for (unsigned i = 0; i < sizeof changes / sizeof changes[0]; i++)
        ck_assert_msg(ask_in_vain(show, changes[i], why, sizeof why) == HF_E_PERM, "%s: %s", changes[i], why);
    ck_assert_msg(ask_in_vain(show, "SELECT nope FROM keys", why, sizeof why) == HF_E_INVALID, "%s", why);
    ck_assert_str_eq(why, "no such column: nope");
    ck_assert_int_eq(ask_in_vain(show, "SELECT 1; SELEC 2", why, sizeof why), HF_E_INVALID);
    ck_assert_str_eq(why, "near \"SELEC\": syntax error");
    ck_assert_str_eq(ask(show, " -- nothing\n;; "), "");
    ck_assert_str_eq(ask(show, "SELECT name FROM pragma_table_info('locks')"), "key owner token expires_at database");
    hf_show_close(show);
    ck_assert_uint_eq(file_size("a.db"), size);
    ck_assert(!file_exists("a.db-wal"));
    ck_assert(!file_exists("a.db-shm"));
}
END_TEST

static int refuse(const char *name, const char *text)
{
    struct hf_show *show;
    char why[600] = "";
    int rc = hf_show_open(path_of(name), LEVEL, &show, why, sizeof why);

    ck_assert_ptr_null(show);
    ck_assert_msg(strstr(why, path_of(name)) && strstr(why, text), "%s", why);
    return rc;
}

static void write_file(const char *name, const char *text)
{
    FILE *f = fopen(path_of(name), "w");

    fputs(text, f);
    fclose(f);
}

START_TEST(test_other_files_are_refused)
{
    ck_assert_int_eq(refuse("a.db", "No such file"), HF_E_NOENT);
    write_file("a.db", "");
    ck_assert_int_eq(refuse("a.db", "empty"), HF_E_INVALID);
    write_file("a.db", "some text, longer than the header of a database would be: 100 bytes in all, and then some more "
                       "of it");
    ck_assert_int_eq(refuse("a.db", "neither a state database nor a backup"), HF_E_INVALID);
    remove_file("a.db");
    run_sql("CREATE TABLE t (a)");
    ck_assert_int_eq(refuse("a.db", "not a Holdfast database"), HF_E_CORRUPT);
    remove_file("a.db");
    make_few();
    run_sql("PRAGMA user_version = 2");
    ck_assert_int_eq(refuse("a.db", "newer release"), HF_E_VERSION);
    run_sql("PRAGMA user_version = 1; INSERT INTO settings VALUES ('level', x'35')");
    ck_assert_int_eq(refuse("a.db", "feature level 5"), HF_E_VERSION);
    run_sql("DELETE FROM settings WHERE name = 'level'");
    write_file("a.db-journal", "x");
    ck_assert_int_eq(refuse("a.db", "-journal"), HF_E_INVALID);
}
END_TEST

/* The journal has another page than the first; only the first, of a file that has grown; and both. */
START_TEST(test_an_interrupted_transaction_is_refused)
{
    static const char *const changes[] = {"UPDATE meta SET key_count = 99", "CREATE TABLE t (a)",
                                          "PRAGMA user_version = 1; UPDATE meta SET key_count = 99"};
    sqlite3 *db = NULL;

    make_few();
    ck_assert_int_eq(sqlite3_open(path_of("a.db"), &db), SQLITE_OK);
    ck_assert_int_eq(sqlite3_exec(db, "PRAGMA journal_mode = DELETE; BEGIN", NULL, NULL, NULL), SQLITE_OK);
    ck_assert_int_eq(sqlite3_exec(db, changes[_i], NULL, NULL, NULL), SQLITE_OK);
    ck_assert_int_eq(sqlite3_db_cacheflush(db), SQLITE_OK);
    copy_file("a.db", "b.db");
    copy_file("a.db-journal", "b.db-journal");
    sqlite3_close(db);
    ck_assert_int_eq(refuse("b.db", "-journal"), HF_E_INVALID);
}
END_TEST

/* Files of the first release have one table less for each feature that came later. */
START_TEST(test_files_without_later_tables_are_read)
{
    struct hf_show *show;

    make_few();
    run_sql("DELETE FROM keys WHERE type <> 1; DROP TABLE settings; DROP TABLE leases; DROP TABLE nodes;"
            "DROP TABLE dropped; DROP TABLE due");
    show = look_at("a.db");
    ck_assert_str_eq(ask(show, "SELECT key, expires_at FROM keys ORDER BY key LIMIT 3; SELECT * FROM hashes"),
                     "| a| it's|6000");
    hf_show_close(show);
}
END_TEST

START_TEST(test_a_damaged_tree_is_told)
{
    struct hf_store *s = open_store();
    struct hf_show *show;
    char why[600] = "";

    begin(s, 1);
    for (unsigned i = 0; i < 1000; i++)
        put_field(s, "h", field_name(i * 97 + 1), "v", 0);
    put_field(s, "h", field_name(97), "v", 0);
    put(s, "k", "v", 0);
    end(s);
    hf_store_close(s);
    run_sql("UPDATE nodes SET bytes = x'ff00' WHERE substr(bytes, 1, 1) = x'ff'");
    show = look_at("a.db");
    ck_assert_int_eq(ask_in_vain(show, "SELECT max(field) FROM hashes", why, sizeof why), HF_E_CORRUPT);
    ck_assert_str_eq(ask(show, "SELECT * FROM strings"), "k|v|0");
    hf_show_close(show);
    run_sql("UPDATE nodes SET bytes = substr(bytes, 1, 100) WHERE substr(bytes, 1, 1) = x'00'");
    show = look_at("a.db");
    ck_assert_int_eq(ask_in_vain(show, "SELECT count(*) FROM hashes", why, sizeof why), HF_E_CORRUPT);
    ck_assert_ptr_nonnull(strstr(why, "damaged"));
    hf_show_close(show);
    run_sql("DELETE FROM nodes");
    show = look_at("a.db");
    ck_assert_int_eq(ask_in_vain(show, "SELECT count(*) FROM hashes", why, sizeof why), HF_E_CORRUPT);
    hf_show_close(show);
}
END_TEST

/* ---- files that others use ------------------------------------------------------------------------------- */

/* After kill -9 most of the state may be in the WAL, which is read where it is and stays as it is. */
START_TEST(test_a_wal_is_read_and_left_alone)
{
    struct hf_store *s = open_store();
    struct hf_show *show;
    uint64_t size;

    begin(s, 1);
    put(s, "k", "v", 0);
    put_field(s, "h", "f", "w", 0);
    end(s);
    ck_assert_int_eq(hf_store_commit(s), 0);
    copy_file("a.db", "b.db");
    copy_file("a.db-wal", "b.db-wal");
    size = file_size("b.db-wal");
    ck_assert_uint_gt(size, 0);
    hf_store_close(s);
    show = look_at("b.db");
    ck_assert(hf_show_is_unclosed(show));
    ck_assert_str_eq(ask(show, "SELECT * FROM strings; SELECT * FROM hashes"), "k|v|0 h|f|w||0");
    hf_show_close(show);
    ck_assert_uint_eq(file_size("b.db-wal"), size);
    ck_assert(!file_exists("b.db-shm"));
}
END_TEST

START_TEST(test_a_file_in_use_is_refused)
{
    struct flock lock = {.l_type = F_RDLCK, .l_whence = SEEK_SET, .l_start = 0x40000002, .l_len = 510};
    int to_child[2], from_child[2], status;
    char c = 0;
    pid_t child;

    make_few();
    ck_assert_int_eq(pipe(to_child), 0);
    ck_assert_int_eq(pipe(from_child), 0);
    child = fork();
    if (child == 0) { /* as a reader of SQLite does */
        int fd = open(path_of("a.db"), O_RDONLY);

        close(to_child[1]);
        status = fcntl(fd, F_SETLK, &lock) != 0 || write(from_child[1], &c, 1) != 1;
        (void)!read(to_child[0], &c, 1);
        _exit(status);
    }
    ck_assert_int_eq(read(from_child[0], &c, 1), 1);
    ck_assert_int_eq(refuse("a.db", "a running node"), HF_E_LOCKED);
    for (unsigned i = 0; i < 2; i++) {
        close(to_child[i]);
        close(from_child[i]);
    }
    ck_assert_int_eq(waitpid(child, &status, 0), child);
    ck_assert_int_eq(status, 0);
    hf_show_close(look_at("a.db"));
}
END_TEST

/* A node that is started meanwhile is not held up: who reads is told. */
START_TEST(test_a_change_while_reading_is_told)
{
    struct hf_show *show;
    char why[600] = "";
    FILE *f;

    make_few();
    show = look_at("a.db");
    ck_assert_str_eq(ask(show, "SELECT count(*) FROM strings"), "4");
    f = fopen(path_of("a.db"), "a");
    fputs("more", f);
    fclose(f);
    ck_assert_int_eq(ask_in_vain(show, "SELECT count(*) FROM strings", why, sizeof why), HF_E_AGAIN);
    ck_assert_ptr_nonnull(strstr(why, "was changed"));
    hf_show_close(show);
}
END_TEST

/* ---- export ---------------------------------------------------------------------------------------------- */

static uint64_t last_done, last_total;
static bool is_patient;

static bool note_progress(void *data, enum hf_show_stage stage, uint64_t done, uint64_t total)
{
    ck_assert_uint_le(done, total);
    last_done = done;
    last_total = total;
    *(enum hf_show_stage *)data = stage;
    return is_patient;
}

START_TEST(test_an_export_has_the_same_tables)
{
    static const char *const tables[] = {"keys",          "strings",     "hashes",  "locks",         "lists",
                                         "sets",          "sorted_sets", "streams", "stream_groups", "stream_consumers",
                                         "stream_pending"};
    enum hf_show_stage stage = HF_SHOW_WRITING;
    struct hf_store *s;
    struct hf_show *show;
    sqlite3 *plain;
    char why[600] = "", sql[200];

    make_few();
    s = open_store();
    begin(s, NOW);
    for (unsigned i = 0; i < FIELDS; i++)
        put_field(s, "large", field_name(i), "v", 0);
    end(s);
    hf_store_close(s);
    show = look_at("a.db");
    is_patient = false;
    ck_assert_int_eq(hf_show_export(show, path_of("b.db"), note_progress, &stage, why, sizeof why), HF_E_CANCELED);
    remove_file("b.db");
    is_patient = true;
    ck_assert_msg(hf_show_export(show, path_of("b.db"), note_progress, &stage, why, sizeof why) == 0, "%s", why);
    ck_assert_int_eq(stage, HF_SHOW_INDEXING);
    ck_assert_uint_gt(last_total, FIELDS);
    ck_assert(!file_exists("b.db-journal"));
    ck_assert_int_eq(ask_in_vain(show, "DELETE FROM main.keys", why, sizeof why), HF_E_PERM);
    ck_assert_int_eq(sqlite3_open(path_of("b.db"), &plain), SQLITE_OK);
    for (unsigned i = 0; i < sizeof tables / sizeof tables[0]; i++) {
        int64_t n = 0;

        snprintf(sql, sizeof sql, "SELECT count(*) FROM %s", tables[i]);
        ck_assert_int_eq(disk_query_int(plain, sql, &n), SQLITE_OK);
        ck_assert_int_eq(strtol(ask(show, sql), NULL, 10), n);
    }
    {
        int64_t is_right = 0;

        ck_assert_int_eq(disk_query_int(plain,
                                        "SELECT (SELECT value FROM hashes WHERE key = 'h' AND field = 'soon') = 'w' "
                                        "AND (SELECT value FROM strings WHERE key = x'6200ff') = x'0001fe' "
                                        "AND (SELECT expires_at FROM keys WHERE key = 'it''s') = 1006000",
                                        &is_right),
                         SQLITE_OK);
        ck_assert_int_eq(is_right, 1);
    }
    sqlite3_close(plain);
    hf_show_close(show);
}
END_TEST

Suite *suite_show(void)
{
    Suite *suite = suite_create("show");
    TCase *tc = tcase_create("show");

    tcase_add_checked_fixture(tc, make_dir, free_answer);
    tcase_set_timeout(tc, 60);
    tcase_add_test(tc, test_tables_show_what_clients_see);
    tcase_add_test(tc, test_lists_and_sets_have_tables);
    tcase_add_test(tc, test_constraints_change_no_answer);
    tcase_add_test(tc, test_large_hashes_are_whole);
    tcase_add_test(tc, test_long_strings_are_whole);
    tcase_add_test(tc, test_only_reading_is_possible);
    tcase_add_test(tc, test_other_files_are_refused);
    tcase_add_loop_test(tc, test_an_interrupted_transaction_is_refused, 0, 3);
    tcase_add_test(tc, test_files_without_later_tables_are_read);
    tcase_add_test(tc, test_a_damaged_tree_is_told);
    tcase_add_test(tc, test_a_wal_is_read_and_left_alone);
    tcase_add_test(tc, test_a_file_in_use_is_refused);
    tcase_add_test(tc, test_a_change_while_reading_is_told);
    tcase_add_test(tc, test_an_export_has_the_same_tables);
    suite_add_tcase(suite, tc);
    return suite;
}
