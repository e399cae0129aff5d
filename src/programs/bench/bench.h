/* bench.h: what the parts of `holdfast bench` share: the requests it sends, how they are sent, and what came of them.
 * One thread. Times are nanoseconds of the monotonic clock. */
#ifndef HF_BENCH_BENCH_H
#define HF_BENCH_BENCH_H

#include "base/util.h"
#include "tool/tools.h"

#include <sys/socket.h>

#define HF_BENCH_MIX_MAX 32u /* commands in one load */

/* ---- keys.c: which keys are used ----------------------------------------------------------------------- */

/* Numbers in keys have so many digits, as those of redis-benchmark have. */
#define HF_BENCH_DIGITS   12
#define HF_BENCH_KEYS_MAX 1000000000000u

enum hf_bench_way {
    HF_BENCH_UNIFORM = 0,
    HF_BENCH_ZIPF,       /* number[0]: the exponent */
    HF_BENCH_LATEST,     /* the same, counted back from the newest number */
    HF_BENCH_HOT,        /* number[0] percent of the keys get number[1] percent of the requests */
    HF_BENCH_SEQUENTIAL, /* one after the other */
};
struct hf_bench_distribution {
    enum hf_bench_way way;
    double number[2];
};
/* From "zipf:1.2" and the like; false: it means nothing. */
bool hf_bench_distribution_read(struct hf_bench_distribution *d, const char *text);
void hf_bench_distribution_name(const struct hf_bench_distribution *d, char out[64]);

struct hf_bench_keys {
    uint64_t n;
    uint64_t next; /* of the numbers that requests take one after the other: the one before is the newest */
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
/* Below n. */
uint64_t hf_bench_keys_draw(struct hf_bench_keys *k);
/* The number that the key of this rank has. No two ranks have the same. */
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
};
/* What the requests of one connection have of their own. */
struct hf_bench_session {
    int64_t id;
    uint64_t seq, lowest; /* of the request; lowest: without an answer */
};
/* Requests of several kinds, each as often as its weight says, and where their numbers and texts come from. */
struct hf_bench_load {
    struct hf_bench_request requests[HF_BENCH_MIX_MAX];
    uint32_t n;
    uint64_t weight; /* of all */
    struct hf_bench_keys keys;
    uint64_t scattered;
    struct hf_buf letters; /* any data_size bytes of it are a value */
    size_t data_size;
};
void hf_bench_load_init(struct hf_bench_load *load, uint64_t keys, const struct hf_bench_distribution *d,
                        size_t data_size, uint64_t seed);
void hf_bench_load_free(struct hf_bench_load *load);
/* Another kind, up to HF_BENCH_MIX_MAX; its commands follow with hf_bench_request_add. */
struct hf_bench_request *hf_bench_load_add(struct hf_bench_load *load, const char *name, uint32_t weight);
void hf_bench_request_add(struct hf_bench_request *r, uint32_t n, char *const *words, const size_t *len);
/* The kind of the next request. */
uint32_t hf_bench_load_choose(struct hf_bench_load *load);
/* Append a request of this kind in the protocol's form. */
void hf_bench_load_put(struct hf_bench_load *load, uint32_t which, const struct hf_bench_session *session,
                       struct hf_buf *out);

/* ---- tests.c: tests by name ---------------------------------------------------------------------------- */

struct hf_bench_test {
    const char *name, *group;
    const char *commands; /* one a line */
    const char *fill;     /* what makes the keys that it reads, for each {n}; NULL = it reads none */
    uint32_t per_key;     /* so many numbers share one key, which fill gives as many elements */
};
#define HF_BENCH_TESTS_MAX 256u
struct hf_bench_chosen {
    const struct hf_bench_test *test;
    uint32_t weight;
    bool is_named; /* by itself, not as one of a group */
};
/* Zeroed before use. What the user typed is borrowed. */
struct hf_bench_tests {
    struct hf_bench_chosen at[HF_BENCH_TESTS_MAX];
    uint32_t n;
    struct hf_bench_test defined[HF_BENCH_MIX_MAX];
    char names[HF_BENCH_MIX_MAX][64];
    uint32_t n_defined;
};
/* From "set,get,hashes", "get:80,set:20", "page=GET page:{key}". False: it makes no sense, said on stderr. */
bool hf_bench_tests_choose(struct hf_bench_tests *all, const char *list);
bool hf_bench_tests_mix(struct hf_bench_tests *all, const char *list);
bool hf_bench_tests_define(struct hf_bench_tests *all, const char *text);
/* The names for --help, and the commands of each test. */
void hf_bench_tests_print(void);
void hf_bench_tests_list(void);
/* Add the commands of these lines. */
void hf_bench_add_lines(struct hf_bench_request *request, const char *lines);
/* The line of the first command that this server does not have; NULL when it has them all. */
const char *hf_bench_unknown_command(const struct hf_bench_test *test, redisContext *link);

/* ---- fill.c: the keys that tests read -------------------------------------------------------------------- */

struct hf_bench_plan;
struct hf_bench_servers;
/* Makes them unless they are there. Returns an exit code as hf_bench_run does; what could not be written was said on
 * stderr, and tests may go on without it. */
int hf_bench_fill(const struct hf_tool *tool, const struct hf_bench_plan *plan, const struct hf_bench_servers *servers,
                  const struct hf_bench_test *test);

/* ---- answer.c: the ends of answers ---------------------------------------------------------------------- */

/* Zeroed before the first answer. */
struct hf_bench_answer {
    bool has_error;  /* until the caller takes it back: an answer may have several parts */
    char error[256]; /* the first one, also inside an array */
    int64_t integer; /* the last one */
    /* private */
    uint64_t left, skip; /* elements to come; bytes of one */
    char line[256];
    uint32_t line_len;
};
/* Moves *at forward. 1 = to the end of an answer, 0 = to the end of the bytes, -1 = that is not the protocol. */
int hf_bench_answer_read(struct hf_bench_answer *a, const uint8_t **at, const uint8_t *end);

/* ---- result.c: latencies and errors -------------------------------------------------------------------- */

/* 128 buckets to the power of two: less than 1 % wide, finer than those of base/stats.h, which a server keeps by the
 * hundred. */
#define HF_BENCH_BUCKETS ((64 - 6) * 128)
struct hf_bench_latency {
    uint64_t n, sum, least, most;
    uint64_t bucket[HF_BENCH_BUCKETS];
};
void hf_bench_latency_add(struct hf_bench_latency *l, uint64_t ns, uint64_t times);
/* The time within which this share (0..1) of the requests was over. */
double hf_bench_latency_ms(const struct hf_bench_latency *l, double share);
double hf_bench_latency_mean_ms(const struct hf_bench_latency *l);

/* What came of the requests of one kind, or of those to one server. */
struct hf_bench_part {
    uint64_t n_ok, n_errors;
    uint64_t n_in_time;              /* answers without an error while the clock ran: they make the rate */
    struct hf_bench_latency latency; /* of all requests, whatever came of them */
};
#define HF_BENCH_WORDS 32
struct hf_bench_error {
    char word[32]; /* the first of the answer */
    char text[256];
    uint64_t n;
};
struct hf_bench_result {
    uint64_t ns; /* while requests were sent, or until the last outcome when their number was given */
    struct hf_bench_part all;
    struct hf_bench_part *kinds, *servers; /* NULL when there is only one */
    uint32_t n_kinds, n_servers;
    uint64_t n_unanswered, n_unsent, n_reconnects;
    double busy; /* share of ns in which it waited for nobody: near 1, more could not be sent */
    struct hf_bench_error errors[HF_BENCH_WORDS];
    uint32_t n_words;
    /* the second under way */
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
/* The clock stops after ns: what is answered later does not count for the rate. */
void hf_bench_result_stop(struct hf_bench_result *r, uint64_t ns);

/* ---- run.c: the pace ------------------------------------------------------------------- */

struct hf_bench_server {
    struct sockaddr_storage address;
    socklen_t size;
    char host[HF_TOOL_SERVER_SIZE]; /* as it was named, for its certificate */
    char name[HF_TOOL_SERVER_SIZE]; /* with its port */
};
struct hf_bench_servers {
    struct hf_bench_server at[HF_TOOL_SERVERS_MAX];
    uint32_t n;
    bool is_spread; /* clients begin at all of them, not at the first */
};
struct hf_bench_plan {
    const char *name; /* of the test: what is printed */
    uint32_t clients, pipeline;
    uint64_t rate;      /* requests a second at fixed times; 0 = as fast as answers come */
    uint64_t requests;  /* 0 = no limit */
    uint64_t ns;        /* 0 = no limit */
    uint64_t warmup_ns; /* before the clock runs: these requests do not count */
    uint64_t keys, data_size, seed;
    struct hf_bench_distribution distribution;
    bool is_showing_seconds;
    bool is_live;        /* a line on stderr that changes while the test runs */
    struct hf_buf level; /* the command that chooses the level of reads; empty = the server's */
    enum hf_tool_style style;
    size_t name_width;                /* of the table's first column */
    char server[HF_TOOL_SERVER_SIZE]; /* "redis 7.0.15" */
    uint32_t side;                    /* 1 or 2 when two servers are compared; 0 = there is one */
};
uint64_t hf_bench_now(void);
/* Sends requests until the plan is fulfilled or a signal came. Returns an exit code; what is not HF_TOOL_OK was said on
 * stderr. */
int hf_bench_run(const struct hf_tool *tool, const struct hf_bench_plan *plan, const struct hf_bench_servers *servers,
                 struct hf_bench_load *load, struct hf_bench_result *result);

/* ---- servers.c: who answers -------------------------------------------------------------------------------- */

/* The first server that answers, and those to go on with when it dies: the others that were named or, when nobody named
 * one, the other members; is_all: these in any case. tool stays connected to the first. Returns an exit code; what is
 * wrong was said on stderr, here and below. */
int hf_bench_find_servers(struct hf_tool *tool, struct hf_bench_servers *servers, bool is_all);
/* What kind of server tool is connected to, for the report. False: it answers nobody without a password. */
bool hf_bench_ask_version(struct hf_tool *tool, struct hf_bench_plan *plan);
/* Asks the server whether it knows this level of reads, and keeps the command for all connections. level NULL: nothing
 * to do. Returns an exit code. */
int hf_bench_choose_level(struct hf_tool *tool, struct hf_bench_plan *plan, const char *level);

/* ---- report.c: how it is printed ------------------------------------------------------------------------ */

/* The widest name that the table makes room for; a longer one has a line of its own. */
#define HF_BENCH_NAME_WIDTH_MAX 24
void hf_bench_print_plan(const struct hf_bench_plan *plan);
/* At the end of a second. */
void hf_bench_print_second(const struct hf_bench_plan *plan, const struct hf_bench_result *r);
void hf_bench_print_result(const struct hf_bench_plan *plan, const struct hf_bench_result *r,
                           const struct hf_bench_load *load, const struct hf_bench_servers *servers, bool is_first);

#endif
