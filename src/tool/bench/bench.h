/* bench.h: declarations shared by the files of `holdfast bench`: requests, their scheduling and their results.
 * Single-threaded. Times are nanoseconds of the monotonic clock. */
#ifndef HF_BENCH_BENCH_H
#define HF_BENCH_BENCH_H

#include "base/util.h"
#include "tool/tools.h"

#include <sys/socket.h>

#define HF_BENCH_MIX_MAX 32u /* commands in one load */

/* `holdfast bench topic`; argv[0] is "topic". */
int hf_bench_topic(struct hf_tool *tool, int argc, char **argv);
/* Takes an option in seconds; its `data` is a uint64_t for nanoseconds. */
struct hf_option;
bool hf_bench_take_seconds(const struct hf_option *option, char *text);

/* ---- keys.c: key distributions ------------------------------------------------------------------------- */

/* The number of digits in a key, as in redis-benchmark. */
#define HF_BENCH_DIGITS   12
#define HF_BENCH_KEYS_MAX 1000000000000u

enum hf_bench_way {
    HF_BENCH_UNIFORM = 0,
    HF_BENCH_ZIPF,       /* number[0]: the exponent */
    HF_BENCH_LATEST,     /* the same, counted back from the newest number */
    HF_BENCH_HOT,        /* number[0] percent of the keys get number[1] percent of the requests */
    HF_BENCH_SEQUENTIAL, /* in ascending order */
};
struct hf_bench_distribution {
    enum hf_bench_way way;
    double number[2];
};
/* Parses a text such as "zipf:1.2". Returns false if it is invalid. */
bool hf_bench_distribution_read(struct hf_bench_distribution *d, const char *text);
void hf_bench_distribution_name(const struct hf_bench_distribution *d, char out[64]);

struct hf_bench_keys {
    uint64_t n;
    uint64_t next; /* the next sequential number; the one before it is the newest */
    uint64_t stride;
    struct hf_prng random;
    /* private */
    enum hf_bench_way way;
    uint64_t turn, n_hot;
    double hot_share;
    struct hf_bench_zipf {
        double s, low, high, near;
        uint64_t n;
    } zipf;
};
void hf_bench_keys_init(struct hf_bench_keys *k, uint64_t n, const struct hf_bench_distribution *d, uint64_t seed);
/* Returns a number below n. */
uint64_t hf_bench_keys_draw(struct hf_bench_keys *k);
/* Maps a rank to the number of its key. The mapping is one-to-one. */
uint64_t hf_bench_keys_spread(const struct hf_bench_keys *k, uint64_t rank);

/* ---- request.c: requests made from templates ----------------------------------------------------------- */

struct hf_bench_piece;
/* One request: a command, or several that are sent and answered together. */
struct hf_bench_request {
    const char *name; /* borrowed */
    uint32_t weight, n_replies;
    bool has_session; /* needs the session of its connection */
    /* private */
    bool has_next, has_scattered;
    struct hf_bench_piece *pieces;
    uint32_t n_pieces;
    size_t data_size;
    struct hf_slice http_head;
    const char *sql_database;
};
/* The session state of one connection. */
struct hf_bench_session {
    int64_t id;
    uint64_t seq, lowest; /* the number of this request, and the lowest one without a reply */
};
/* A weighted mix of requests, with the generators of their keys and values. */
struct hf_bench_load {
    struct hf_bench_request requests[HF_BENCH_MIX_MAX];
    uint32_t n;
    uint64_t weight; /* the sum of all weights */
    struct hf_bench_keys keys;
    uint64_t scattered;
    struct hf_buf letters; /* each value is a substring of data_size bytes */
    size_t data_size;
    struct hf_slice http_head; /* of the plan; empty = RESP */
    const char *sql_database;  /* for the SQL commands that name none; NULL = default */
};
void hf_bench_load_init(struct hf_bench_load *load, uint64_t keys, const struct hf_bench_distribution *d,
                        size_t data_size, uint64_t seed);
void hf_bench_load_free(struct hf_bench_load *load);
/* Adds a kind of request, up to HF_BENCH_MIX_MAX. Add its commands with hf_bench_request_add. */
struct hf_bench_request *hf_bench_load_add(struct hf_bench_load *load, const char *name, uint32_t weight);
void hf_bench_request_add(struct hf_bench_request *r, uint32_t n, char *const *words, const size_t *len);
/* Chooses the kind of the next request. */
uint32_t hf_bench_load_choose(struct hf_bench_load *load);
/* Appends a request of this kind. */
void hf_bench_load_put(struct hf_bench_load *load, uint32_t which, const struct hf_bench_session *session,
                       struct hf_buf *out);

/* ---- tests.c: tests by name ---------------------------------------------------------------------------- */

struct hf_bench_test {
    const char *name, *group;
    const char *commands; /* one per line */
    const char *fill;     /* creates the keys that the test reads, for each {n}; NULL = it reads none */
    uint32_t per_key;     /* the numbers that share one key; `fill` gives the key that many elements */
};
/* Values of `fill` for SQL: the names of a table that starts empty, and of one with a row for each {n}. */
#define HF_BENCH_INSERTS   "bench_inserts"
#define HF_BENCH_ROWS      "bench_rows"
#define HF_BENCH_TESTS_MAX 256u
struct hf_bench_chosen {
    const struct hf_bench_test *test;
    uint32_t weight;
    bool is_named; /* selected by name, not as part of a group */
};
/* Zero it before use. It borrows the command line arguments. */
struct hf_bench_tests {
    struct hf_bench_chosen at[HF_BENCH_TESTS_MAX];
    uint32_t n;
    struct hf_bench_test defined[HF_BENCH_MIX_MAX];
    char names[HF_BENCH_MIX_MAX][64];
    uint32_t n_defined;
};
/* These parse "set,get,hashes", "get:80,set:20" and "page=GET page:{key}". They print an error and return false for
 * invalid input. */
bool hf_bench_tests_choose(struct hf_bench_tests *all, const char *list);
bool hf_bench_tests_mix(struct hf_bench_tests *all, const char *list);
bool hf_bench_tests_define(struct hf_bench_tests *all, const char *text);
/* Print the test names for --help, and the commands of each test. */
void hf_bench_tests_print(void);
void hf_bench_tests_list(void);
/* Adds one command for each line. */
void hf_bench_add_lines(struct hf_bench_request *request, const char *lines);
/* Returns the line of the first command that the server does not have, or NULL if it has all of them. */
const char *hf_bench_unknown_command(const struct hf_bench_test *test, redisContext *link);

/* ---- fill.c: the keys that tests read -------------------------------------------------------------------- */

struct hf_bench_plan;
struct hf_bench_servers;
/* Creates the keys unless they exist. Returns an exit code like hf_bench_run. Failed writes are reported on stderr, and
 * the tests may continue without those keys. */
int hf_bench_fill(const struct hf_tool *tool, const struct hf_bench_plan *plan, const struct hf_bench_servers *servers,
                  const struct hf_bench_test *test);

/* ---- answer.c: the boundaries of replies ---------------------------------------------------------------- */

/* Zero it before the first reply. */
struct hf_bench_answer {
    bool has_error;  /* stays set until the caller clears it, because a request may have several replies */
    char error[256]; /* the first error, even inside an array */
    int64_t integer; /* the last integer */
    /* private */
    uint64_t left, skip; /* remaining elements; remaining bytes of the current one */
    char line[256];
    uint32_t line_len;
    bool is_in_body; /* of an HTTP response */
};
/* Advances *at. Returns 1 at the end of a reply, 0 at the end of the input, or -1 for a protocol error. */
int hf_bench_answer_read(struct hf_bench_answer *a, const uint8_t **at, const uint8_t *end);
/* The same for a response of Hrana to one statement. */
int hf_bench_answer_read_http(struct hf_bench_answer *a, const uint8_t **at, const uint8_t *end);

/* ---- result.c: latencies and errors -------------------------------------------------------------------- */

/* 128 buckets for each power of two, each less than 1 % wide. The histograms of base/stats.h are coarser, because a
 * server keeps hundreds of them. */
#define HF_BENCH_BUCKETS ((64 - 6) * 128)
struct hf_bench_latency {
    uint64_t n, sum, least, most;
    uint64_t bucket[HF_BENCH_BUCKETS];
};
void hf_bench_latency_add(struct hf_bench_latency *l, uint64_t ns, uint64_t times);
void hf_bench_latency_merge(struct hf_bench_latency *l, const struct hf_bench_latency *other);
/* Returns the latency at this quantile (0 to 1). */
double hf_bench_latency_ms(const struct hf_bench_latency *l, double share);
double hf_bench_latency_mean_ms(const struct hf_bench_latency *l);

/* The results of one kind of request, or of one server. */
struct hf_bench_part {
    uint64_t n_ok, n_errors;
    uint64_t n_in_time;              /* successful replies within the measured period; the basis of the rate */
    struct hf_bench_latency latency; /* of all requests, including failed ones */
};
#define HF_BENCH_WORDS 32
struct hf_bench_error {
    char word[32]; /* the first word of the error */
    char text[256];
    uint64_t n;
};
struct hf_bench_result {
    uint64_t ns; /* the sending period; with a request count, until the last reply */
    struct hf_bench_part all;
    struct hf_bench_part *kinds, *servers; /* NULL when there is only one */
    uint32_t n_kinds, n_servers;
    uint64_t n_unanswered, n_unsent, n_reconnects;
    double busy; /* the fraction of `ns` not spent waiting; near 1, this program is the bottleneck */
    struct hf_bench_error errors[HF_BENCH_WORDS];
    uint32_t n_words;
    /* the current second */
    uint64_t second;
    struct hf_bench_part now;
};
struct hf_bench_outcome {
    uint64_t ns;
    const char *error; /* NULL = none */
    uint32_t kind, server;
};
struct hf_bench_result *hf_bench_result_new(uint32_t n_kinds, uint32_t n_servers);
void hf_bench_result_free(struct hf_bench_result *r);
void hf_bench_result_add(struct hf_bench_result *r, const struct hf_bench_outcome *outcome);
/* Ends the measured period after ns. Later replies do not count for the rate. */
void hf_bench_result_stop(struct hf_bench_result *r, uint64_t ns);

/* ---- run.c: scheduling of requests ----------------------------------------------------- */

struct hf_bench_server {
    struct sockaddr_storage address;
    socklen_t size;
    char host[HF_TOOL_SERVER_SIZE]; /* as given; used to verify the certificate */
    char name[HF_TOOL_SERVER_SIZE]; /* with its port */
};
struct hf_bench_servers {
    struct hf_bench_server at[HF_TOOL_SERVERS_MAX];
    uint32_t n;
    bool is_spread; /* clients start on all servers instead of the first */
};
struct hf_bench_plan {
    const char *name; /* of the test, for the report */
    uint32_t clients, pipeline;
    uint64_t rate;      /* requests per second at fixed times; 0 = as fast as replies arrive */
    uint64_t requests;  /* 0 = no limit */
    uint64_t ns;        /* 0 = no limit */
    uint64_t warmup_ns; /* precedes the measured period; its requests are not counted */
    uint64_t keys, data_size, seed;
    struct hf_bench_distribution distribution;
    bool is_showing_seconds;
    bool is_live;            /* show a status line on stderr during the test */
    struct hf_buf level;     /* the command that sets the read level; empty = the server's default */
    struct hf_buf http_head; /* with Hrana: the request line and the constant headers; empty = RESP */
    enum hf_tool_style style;
    size_t name_width;                /* of the table's first column */
    char server[HF_TOOL_SERVER_SIZE]; /* "redis 7.0.15" */
    uint32_t side;                    /* 1 or 2 when two servers are compared; otherwise 0 */
};
uint64_t hf_bench_now(void);
/* Sends requests until the plan is complete or a signal arrives. Returns an exit code; errors are reported on
 * stderr. */
int hf_bench_run(const struct hf_tool *tool, const struct hf_bench_plan *plan, const struct hf_bench_servers *servers,
                 struct hf_bench_load *load, struct hf_bench_result *result);

/* ---- servers.c: server discovery --------------------------------------------------------------------------- */

/* Finds the first server that answers, and the servers to fail over to: the others that were given, or the other
 * members if none was given or is_all is set. The tool stays connected to the first. Returns an exit code. This
 * function and the next two report errors on stderr. */
int hf_bench_find_servers(struct hf_tool *tool, struct hf_bench_servers *servers, bool is_all);
/* Gets the product and version of the connected server, for the report. Returns false if it requires a password. */
bool hf_bench_ask_version(struct hf_tool *tool, struct hf_bench_plan *plan);
/* Checks that the server supports this read level, and stores the command for all connections. Does nothing if level is
 * NULL. Returns an exit code. */
int hf_bench_choose_level(struct hf_tool *tool, struct hf_bench_plan *plan, const char *level);

/* ---- hrana.c: SQL over HTTP ------------------------------------------------------------------------------ */

/* Whether all of these commands, one per line, are SQL.EXEC or SQL.QUERY. */
bool hf_bench_hrana_can_send(const char *lines);
/* Changes the servers' addresses, but not their names, to their SQL ports, and fills plan->http_head. `level` may be
 * NULL. Prints an error and returns false if a server has no such port. */
bool hf_bench_hrana_prepare(const struct hf_tool *tool, struct hf_bench_servers *servers, struct hf_bench_plan *plan,
                            const char *level);

/* ---- report.c: output ----------------------------------------------------------------------------------- */

/* The width of the name column. A longer name is printed on its own line. */
#define HF_BENCH_NAME_WIDTH_MAX 24
void hf_bench_print_plan(const struct hf_bench_plan *plan);
/* Called at the end of each second. */
void hf_bench_print_second(const struct hf_bench_plan *plan, const struct hf_bench_result *r);
void hf_bench_print_result(const struct hf_bench_plan *plan, const struct hf_bench_result *r,
                           const struct hf_bench_load *load, const struct hf_bench_servers *servers, bool is_first);

#endif
