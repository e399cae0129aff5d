/* live.h: the forms of `holdfast import` whose source is a running Redis or Valkey. */
#ifndef HF_IMPORT_LIVE_H
#define HF_IMPORT_LIVE_H

#include "follow/follow.h"

struct import_live {
    bool checks, follows, verifies, cuts_over, abandons;
    const char *then;
    struct follow_options follow;
    struct hf_upstream_options source;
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
    HF_UPSTREAM_OPTIONS(&(l)->source)
// clang-format on

void import_live_print_help(void);
/* Whether the command line has one of these options, or a URL of Redis as its operand, which may be NULL. */
bool import_live_is_meant(const struct import_live *live, const char *operand);
/* has_file_options: an option was given that applies only to files and archives. Returns the exit code. */
int import_live_run(struct hf_tool *tool, struct import_live *live, char *operand, bool has_file_options);

#endif
