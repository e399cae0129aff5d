/* targets.h: shared by `holdfast check`, `compact` and `top`, which run a job on every member or on one node. */
#ifndef HF_TOOL_TARGETS_H
#define HF_TOOL_TARGETS_H

#include "tool/json.h"
#include "tool/options.h"

#define HF_TARGET_POLL_MS 100

struct hf_target {
    char name[128], address[HF_TOOL_SERVER_SIZE];
    redisContext *link;            /* NULL unless the job is running */
    char result[24], detail[1024]; /* set by hf_target_finish */
};

struct hf_targets {
    struct hf_target *at; /* the caller frees it */
    size_t n;
    bool is_quiet, is_one_node;
};

/* Parses the command line and lists the members that it selects. `extra` is one more option, or NULL. Returns false if
 * the subcommand must exit with *code. */
bool hf_targets_select(struct hf_tool *tool, int argc, char **argv, void (*help)(void), const struct hf_option *extra,
                       struct hf_targets *out, int *code);
bool hf_targets_are_ok(const struct hf_targets *all);

/* On failure, the target is finished as "unreachable". */
bool hf_target_connect(const struct hf_tool *tool, struct hf_target *t);
/* Returns a reply of the given type, or finishes the target as "failed" and returns NULL. */
redisReply *hf_target_ask(struct hf_target *t, const char *command, int type);
/* Records the outcome and closes the connection. */
void hf_target_finish(struct hf_target *t, const char *result, const char *detail);
json_t *hf_target_json(const struct hf_target *t);

/* Whether the progress should be printed now; if so, the interval starts again. */
bool hf_target_is_progress_due(struct hf_tool_progress *clock);

#endif
