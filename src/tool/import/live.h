/* live.h: the forms of `holdfast import` whose source is a running Redis, Valkey or Kafka. */
#ifndef HF_IMPORT_LIVE_H
#define HF_IMPORT_LIVE_H

#include "follow/follow.h"

struct import_plan;

struct import_live {
    bool checks, follows, verifies, cuts_over, abandons;
    const char *then;
    struct follow_options follow;
    struct hf_upstream_options source;
    /* Only for Kafka. */
    const char *mechanism, *config_file, *compression;
    struct hf_buf excluded_topics, excluded_groups; /* patterns, each as by hf_buf_put_slice */
};

/* Rows for a table of options. */
// clang-format off
#define IMPORT_LIVE_OPTIONS(l)                                                                                         \
    {"--check", .flag = &(l)->checks},                                                                                 \
    {"--follow", .flag = &(l)->follows},                                                                               \
    {"--verify", .flag = &(l)->verifies},                                                                              \
    {"--cut-over", .flag = &(l)->cuts_over},                                                                           \
    {"--abandon", .flag = &(l)->abandons},                                                                             \
    {"--replace", .flag = &(l)->follow.replaces},                                                                      \
    {"--then", .needs = "a shell command", .text = &(l)->then},                                                        \
    {"--source-mechanism", .text = &(l)->mechanism},                                                                   \
    {"--source-config", .text = &(l)->config_file},                                                                    \
    {"--compression", .needs = "a codec", .text = &(l)->compression},                                                  \
    HF_UPSTREAM_OPTIONS(&(l)->source)
// clang-format on

void import_live_print_help(void);
/* Whether the command line has one of these options, or a URL of a source as its operand, which may be NULL. */
bool import_live_is_meant(const struct import_live *live, const char *operand);
/* has_file_options: an option was given that applies only to files and archives. Returns the exit code. */
int import_live_run(struct hf_tool *tool, struct import_live *live, const struct import_plan *plan, const char *operand,
                    bool has_file_options);
/* The same for a valid command line with a URL of Kafka. */
int import_kafka_run(struct hf_tool *tool, const struct import_live *live, const struct import_plan *plan,
                     const char *url);

#endif
