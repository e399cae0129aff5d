/* kafka.h: a small blocking client of Kafka's protocol for `holdfast bench topic`. It uses only versions without tagged
 * fields. One thread uses a connection at a time. librdkafka needs more processor time for a record than the broker, so
 * it would limit the measured rates. */
#ifndef HF_BENCH_KAFKA_H
#define HF_BENCH_KAFKA_H

#include "bench/bench.h"
#include "tool/secure.h"

struct hf_bench_kafka {
    int fd; /* -1 = none */
    SSL *ssl;
    struct hf_buf out, in;
    struct hf_reader response; /* the body of the last one, in `in` */
    char trouble[512];         /* the first failure; all functions do nothing after it */
};

/* Connects, and authenticates with SASL PLAIN if the tool has a password. */
bool hf_bench_kafka_open(struct hf_bench_kafka *k, const struct hf_tool *tool, const char *address);
void hf_bench_kafka_close(struct hf_bench_kafka *k);
/* Sets `trouble` unless it is set, and returns false. */
bool hf_bench_kafka_fail(struct hf_bench_kafka *k, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* A request is built in `out`, from begin to send. */
void hf_bench_kafka_begin(struct hf_bench_kafka *k, int key, int version);
void hf_bench_kafka_put(struct hf_bench_kafka *k, int64_t value, size_t bytes);
void hf_bench_kafka_put_string(struct hf_bench_kafka *k, const char *text);
/* Overwrites an i32 of the request. */
void hf_bench_kafka_patch(struct hf_bench_kafka *k, size_t position, size_t value);
bool hf_bench_kafka_send(struct hf_bench_kafka *k);

/* Waits at most this long for the beginning of a response, and reports whether there is one. */
bool hf_bench_kafka_wait(struct hf_bench_kafka *k, uint64_t ns);
/* Reads the next response. */
bool hf_bench_kafka_receive(struct hf_bench_kafka *k);
int64_t hf_bench_kafka_get(struct hf_bench_kafka *k, size_t bytes);
/* Reads a string (length_bytes 2) or bytes (4); null is empty. */
struct hf_slice hf_bench_kafka_get_bytes(struct hf_bench_kafka *k, size_t length_bytes);
/* Reads an error code. Fails unless it is 0 and the response was well-formed so far. */
bool hf_bench_kafka_is_ok(struct hf_bench_kafka *k, const char *request);

#endif
