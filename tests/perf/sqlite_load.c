/* sqlite_load.c: the clients of sqlite_extension.py. All use a C library, and prepared statements where there are any.
 *
 *   sqlite_load OPERATION TARGET        TARGET is a port, a URI of SQLite, or a connection string of PostgreSQL
 *
 * Each line of input is a number of seconds, for which the operation is repeated. The answer is a line with the
 * duration of each operation in nanoseconds. Any error ends the process. */
#include <hiredis/hiredis.h>
#include <postgresql/libpq-fe.h>
#include <sqlite3.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define ROWS        10000 /* as in sqlite_extension.py */
#define VALUE_BYTES 100
#define READS       20
#define SAMPLES_MAX (1u << 22)
#define SELECT      "SELECT data FROM items WHERE id = $1"
#define INSERT      "INSERT INTO items(data) VALUES (?)"

static const char *target;
static redisContext *redis;
static PGconn *postgres;
static sqlite3 *db;

[[noreturn]] static void fail(const char *why)
{
    fprintf(stderr, "sqlite_load: %s: %s\n", target, why);
    exit(1);
}

static void require(bool ok, const char *why)
{
    if (!ok)
        fail(why);
}

static int64_t now_ns(void)
{
    struct timespec now;

    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * INT64_C(1000000000) + now.tv_nsec;
}

static int next_id(void)
{
    static int id;

    return id = (id + 7919) % ROWS;
}

static const char *next_value(void)
{
    static char value[VALUE_BYTES + 1];

    for (int i = 0; i < VALUE_BYTES; i++)
        value[i] = (char)('a' + next_id() % 26);
    return value;
}

/* ---- hiredis ------------------------------------------------------------------------------------------- */

static void open_redis(void)
{
    redis = redisConnect("127.0.0.1", (int)strtol(target, NULL, 10));
    require(redis && !redis->err, "cannot connect");
}

static void expect_reply(redisReply *reply)
{
    if (reply == NULL)
        fail(redis->errstr);
    require(reply->type != REDIS_REPLY_ERROR, reply->str);
    require(reply->type != REDIS_REPLY_NIL, "no value");
    freeReplyObject(reply);
}

static void redis_get(void)
{
    expect_reply(redisCommand(redis, "GET key:%d", next_id()));
}

static void redis_insert(void)
{
    expect_reply(redisCommand(redis, "SQL.EXEC DATABASE statements %s %s", INSERT, next_value()));
}

/* ---- libpq --------------------------------------------------------------------------------------------- */

static void expect_rows(PGresult *result, int n)
{
    require(PQresultStatus(result) == (n ? PGRES_TUPLES_OK : PGRES_COMMAND_OK) && PQntuples(result) == n,
            PQerrorMessage(postgres));
    PQclear(result);
}

static void open_postgres(void)
{
    postgres = PQconnectdb(target);
    expect_rows(PQprepare(postgres, "read", SELECT, 0, NULL), 0);
}

static void postgres_reads(void)
{
    expect_rows(PQexec(postgres, "BEGIN"), 0);
    for (int i = 0; i < READS; i++) {
        char id[16];

        snprintf(id, sizeof id, "%d", next_id());
        expect_rows(PQexecPrepared(postgres, "read", 1, (const char *[]){id}, NULL, NULL, 0), 1);
    }
    expect_rows(PQexec(postgres, "COMMIT"), 0);
}

/* ---- SQLite -------------------------------------------------------------------------------------------- */

static void expect_code(int code, int expected)
{
    if (code != expected)
        fail(sqlite3_errmsg(db));
}

static void open_sqlite(void)
{
    expect_code(sqlite3_open_v2(target, &db, SQLITE_OPEN_READWRITE | SQLITE_OPEN_URI, NULL), SQLITE_OK);
}

static void execute(const char *sql)
{
    expect_code(sqlite3_exec(db, sql, NULL, NULL, NULL), SQLITE_OK);
}

/* A process prepares only one statement. */
static sqlite3_stmt *prepared(const char *sql)
{
    static sqlite3_stmt *s;

    if (!s)
        expect_code(sqlite3_prepare_v2(db, sql, -1, &s, NULL), SQLITE_OK);
    return s;
}

static void sqlite_read(void)
{
    sqlite3_stmt *s = prepared(SELECT);

    expect_code(sqlite3_bind_int(s, 1, next_id()), SQLITE_OK);
    expect_code(sqlite3_step(s), SQLITE_ROW);
    require(sqlite3_column_text(s, 0) && sqlite3_column_bytes(s, 0) == VALUE_BYTES, "a wrong value");
    expect_code(sqlite3_reset(s), SQLITE_OK);
}

static void sqlite_reads(void)
{
    execute("BEGIN");
    for (int i = 0; i < READS; i++)
        sqlite_read();
    execute("COMMIT");
}

static void sqlite_insert(void)
{
    sqlite3_stmt *s = prepared(INSERT);

    expect_code(sqlite3_bind_text(s, 1, next_value(), VALUE_BYTES, SQLITE_STATIC), SQLITE_OK);
    expect_code(sqlite3_step(s), SQLITE_DONE);
    expect_code(sqlite3_reset(s), SQLITE_OK);
}

static void sqlite_increment(void)
{
    execute("BEGIN IMMEDIATE; SELECT n FROM counter; UPDATE counter SET n = n + 1; COMMIT");
}

static void sqlite_reopen(void)
{
    expect_code(sqlite3_close(db), SQLITE_OK);
    open_sqlite();
    execute("SELECT data FROM items WHERE id = 1");
}

static void sqlite_scan(void)
{
    execute("SELECT sum(length(data)) FROM items");
}

/* ---- turns --------------------------------------------------------------------------------------------- */

static const struct {
    const char *name;
    void (*open)(void), (*run)(void);
} operations[] = {
    {"redis-get", open_redis, redis_get},
    {"redis-insert", open_redis, redis_insert},
    {"postgres-reads", open_postgres, postgres_reads},
    {"read", open_sqlite, sqlite_read},
    {"reads", open_sqlite, sqlite_reads},
    {"insert", open_sqlite, sqlite_insert},
    {"increment", open_sqlite, sqlite_increment},
    {"reopen", open_sqlite, sqlite_reopen},
    {"scan", open_sqlite, sqlite_scan},
};

static void take_turn(void (*run)(void), double seconds)
{
    static int64_t at_ns[SAMPLES_MAX + 1];
    size_t n = 0;

    at_ns[0] = now_ns();
    do {
        run();
        at_ns[++n] = now_ns();
    } while (n < SAMPLES_MAX && at_ns[n] - at_ns[0] < (int64_t)(seconds * 1e9));
    for (size_t i = 0; i < n; i++)
        printf("%lld ", (long long)(at_ns[i + 1] - at_ns[i]));
    printf("\n");
    fflush(stdout);
}

int main(int argc, char **argv)
{
    for (size_t i = 0; argc == 3 && i < sizeof operations / sizeof *operations; i++) {
        char line[64];

        if (strcmp(argv[1], operations[i].name) != 0)
            continue;
        target = argv[2];
        operations[i].open();
        while (fgets(line, sizeof line, stdin))
            take_turn(operations[i].run, strtod(line, NULL));
        return 0;
    }
    fprintf(stderr, "usage: sqlite_load OPERATION TARGET\n");
    return 2;
}
