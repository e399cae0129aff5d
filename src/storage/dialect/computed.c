/* computed.c: see computed.h. */
#include "dialect/computed.h"

#include "base/assert.h"
#include "base/hash.h"
#include "dialect/internal.h"

#define PCRE2_CODE_UNIT_WIDTH 8
#include <pcre2.h>
#include <pthread.h>
#include <sys/utsname.h>
#include <unistd.h>

/* Increment it when a function of this folder or of engine/functions.c gets another result for any arguments. */
#define FUNCTIONS_REVISION 1

enum { COUNTER_AT = 24, LIBRARY_AT = 72, FLAGS_AT = 80, COUNTER_COPY_AT = 88, RECORD_END = 92 };

static uint64_t library;

static void add(const char *text)
{
    library = hf_hash64(text, strlen(text), library);
}

static int add_row(void *data, int n, char **values, char **names)
{
    (void)data;
    (void)names;
    for (int i = 0; i < n; i++)
        add(values[i] != NULL ? values[i] : "");
    return 0;
}

/* SQLite does not report the version of ICU, so its mappings of all characters that can have a case are used. */
static void add_case_mappings(void)
{
    static const char query[] =
        "WITH RECURSIVE c(n) AS (SELECT 1 UNION ALL SELECT n + 8 FROM c WHERE n < 0x1f000) SELECT lower(s), upper(s) "
        "FROM (SELECT group_concat(char(n, n + 1, n + 2, n + 3, n + 4, n + 5, n + 6, n + 7), '') AS s FROM c)";
    sqlite3 *db;

    if (sqlite3_open(":memory:", &db) != SQLITE_OK || sqlite3_exec(db, query, add_row, NULL, NULL) != SQLITE_OK)
        hf_fatal("cannot initialize SQLite");
    sqlite3_close(db);
}

/* The C library has the mathematical functions, and the processor determines the precision of conversions. */
static void identify(void)
{
    struct utsname system;
    char version[64];

    library = FUNCTIONS_REVISION;
    add(sqlite3_sourceid());
    for (int i = 0; sqlite3_compileoption_get(i) != NULL; i++)
        add(sqlite3_compileoption_get(i));
    if (sqlite3_compileoption_used("ENABLE_ICU"))
        add_case_mappings();
    if (library_release() < RELEASE_DATES && dialect_find_builtins())
        add("extended");
    if (pcre2_config(PCRE2_CONFIG_VERSION, version) > 0)
        add(version);
    if (confstr(_CS_GNU_LIBC_VERSION, version, sizeof version) != 0)
        add(version);
    if (uname(&system) == 0)
        add(system.machine);
    library |= 1;
}

uint64_t hf_computed_library(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;

    pthread_once(&once, identify);
    return library;
}

struct hf_computed_record hf_computed_load(const uint8_t *header)
{
    if (hf_load_u32(header + COUNTER_COPY_AT) != hf_load_u32(header + COUNTER_AT))
        return (struct hf_computed_record){0};
    return (struct hf_computed_record){hf_load_u64(header + LIBRARY_AT), hf_load_u32(header + FLAGS_AT)};
}

void hf_computed_erase(uint8_t *header)
{
    memset(header + LIBRARY_AT, 0, RECORD_END - LIBRARY_AT);
}

void hf_computed_store(uint8_t *header, struct hf_computed_record record)
{
    hf_computed_erase(header);
    if (record.library == 0)
        return;
    hf_store_u64(header + LIBRARY_AT, record.library);
    hf_store_u32(header + FLAGS_AT, record.flags);
    hf_store_u32(header + COUNTER_COPY_AT, hf_load_u32(header + COUNTER_AT));
}
