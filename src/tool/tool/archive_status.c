/* archive_status.c: see archive_status.h. */
#include "tool/archive_status.h"

#include "base/util.h"
#include "tool/info.h"
#include "tool/options.h"
#include "tool/times.h"

#include <inttypes.h>
#include <string.h>

#define PREFIX "archive_"

static const char *time_of(const redisReply *info, const char *name, char out[HF_TIME_SIZE])
{
    return hf_time_format((int64_t)hf_info_number(info, name), out);
}

/* Prints a line unless the field is empty, and returns whether it did. */
static bool print_text(const redisReply *info, const char *label, const char *name)
{
    struct hf_slice text = hf_info_field(info, name);

    if (text.len != 0)
        printf("%s%.*s\n", label, (int)text.len, (const char *)text.ptr);
    return text.len != 0;
}

/* Prints a line for each history of another cluster. */
static void print_others(const redisReply *info, const char *label)
{
    uint64_t n_left = hf_info_number(info, "archive_other_histories");
    char list[1024], when[HF_TIME_SIZE], *rest;

    hf_info_text(info, "archive_other_history_list", list, sizeof list);
    for (char *item = strtok_r(list, ",", &rest); item && n_left != 0; item = strtok_r(NULL, ",", &rest), n_left--) {
        size_t n = strcspn(item, "=");
        int64_t ms = 0;

        if (item[n] && hf_parse_int64(hf_slice_str(item + n + 1), &ms) && ms != 0)
            printf("%shistory %.*s of another cluster, last written %s\n", label, (int)n, item,
                   hf_time_format(ms, when));
        else
            printf("%shistory %.*s of another cluster\n", label, (int)n, item);
    }
    if (n_left != 0)
        printf("%s%" PRIu64 " more histories\n", label, n_left);
    if (hf_info_number(info, "archive_other_histories") != 0)
        printf("%sother histories never expire; see holdfast archive delete --help\n", label);
}

bool hf_archive_read_shard(const redisReply *info, uint64_t id, struct hf_archive_shard_status *out)
{
    char name[40], line[256], *rest;

    snprintf(name, sizeof name, "archive_shard%" PRIu64, id);
    hf_info_text(info, name, line, sizeof line);
    *out = (struct hf_archive_shard_status){0};
    for (char *item = strtok_r(line, ",", &rest); item; item = strtok_r(NULL, ",", &rest)) {
        struct hf_slice key = hf_slice(item, strcspn(item, "="));
        const char *value = item + key.len + (item[key.len] != 0);
        int64_t number = 0;

        if (!hf_parse_int64(hf_slice_str(value), &number) || number < 0)
            number = 0;
        if (hf_slice_is(key, "history"))
            snprintf(out->history, sizeof out->history, "%s", value);
        else if (hf_slice_is(key, "state"))
            snprintf(out->state, sizeof out->state, "%s", value);
        else if (hf_slice_is(key, "archived_ms"))
            out->archived_ms = number;
        else if (hf_slice_is(key, "base_ms"))
            out->base_ms = number;
        else if (hf_slice_is(key, "pending_bytes"))
            out->pending_bytes = (uint64_t)number;
        else if (hf_slice_is(key, "replay_bytes"))
            out->replay_bytes = (uint64_t)number;
    }
    return *out->history != 0;
}

static bool has_shards(const redisReply *info)
{
    return hf_info_field(info, "archive_shards").len != 0;
}

void hf_archive_print_summary(const redisReply *info)
{
    char oldest[HF_TIME_SIZE], newest[HF_TIME_SIZE];

    if (has_shards(info) && hf_info_number(info, "archive_newest_index") != 0)
        printf("archive: all shards restorable from %s to %s (%.1f s ago)\n",
               time_of(info, "archive_oldest_time_ms", oldest), time_of(info, "archive_newest_time_ms", newest),
               (double)hf_info_number(info, "archive_lag_ms") / 1000);
    else if (hf_info_number(info, "archive_newest_index") != 0)
        printf("archive: restorable from %s to %s (index %" PRIu64 ", %.1f s ago)\n",
               time_of(info, "archive_oldest_time_ms", oldest), time_of(info, "archive_newest_time_ms", newest),
               hf_info_number(info, "archive_newest_index"), (double)hf_info_number(info, "archive_lag_ms") / 1000);
    if (hf_info_field(info, "archive_warning").len == 0)
        (void)print_text(info, "archive: the next restore point is delayed: ", "archive_obstacle");
    print_others(info, "archive: ");
    (void)print_text(info, "warning: archive: ", "archive_warning");
}

static json_t *shards_json(const redisReply *info)
{
    struct hf_archive_shard_status s;
    json_t *list = json_array();

    for (uint64_t id = 0; hf_archive_read_shard(info, id, &s); id++)
        json_array_append_new(
            list, HF_JSON_OBJECT(JSON("id", id), JSON("history", s.history), JSON("state", s.state),
                                 JSON("replay_bytes", s.replay_bytes), JSON("archived_time_ms", s.archived_ms),
                                 JSON("base_time_ms", s.base_ms), JSON("pending_bytes", s.pending_bytes)));
    return list;
}

json_t *hf_archive_json(const redisReply *info)
{
    static const char *const texts[] = {
        "url", "history", "key_id", "warning", "node_error", "lost_records", "other_history_list", "obstacle"};
    const char *line = info->str;
    json_t *json;

    if (hf_info_number(info, "archive_enabled") == 0 && hf_info_field(info, "archive_warning").len == 0)
        return json_null();
    json = json_object();
    while ((line = strstr(line, "\n" PREFIX)) != NULL) {
        struct hf_slice name, value;
        bool is_text = false;
        int64_t number;

        line += strlen("\n" PREFIX);
        name = hf_slice(line, strcspn(line, ":\r\n"));
        if (line[name.len] != ':' || hf_slice_is(name, "enabled") ||
            (strncmp(line, "shard", strlen("shard")) == 0 && !hf_slice_is(name, "shards")))
            continue;
        value = hf_slice(line + name.len + 1, strcspn(line + name.len + 1, "\r\n"));
        for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++)
            is_text = is_text || hf_slice_is(name, texts[i]);
        json_object_setn_new(json, (const char *)name.ptr, name.len,
                             !is_text && hf_parse_int64(value, &number) ? json_integer(number) : hf_json_bytes(value));
    }
    return HF_JSON_ADD(json, JSON_IF(has_shards(info), "shard_list", shards_json(info)));
}

static void print_bases(const redisReply *info)
{
    uint64_t total = hf_info_number(info, "archive_base_total_bytes");
    char when[HF_TIME_SIZE], size[32], limit[32];

    hf_tool_format_bytes(size, sizeof size, hf_info_number(info, "archive_base_bytes"));
    if (hf_info_number(info, "archive_bases") != 0)
        printf("last base   %s, index %" PRIu64 ", %s; %" PRIu64 " in the archive\n",
               time_of(info, "archive_base_time_ms", when), hf_info_number(info, "archive_base_index"), size,
               hf_info_number(info, "archive_bases"));
    hf_tool_format_bytes(size, sizeof size, hf_info_number(info, "archive_replay_bytes"));
    hf_tool_format_bytes(limit, sizeof limit, hf_info_number(info, "archive_replay_limit_bytes"));
    if (hf_info_number(info, "archive_bases") != 0 && hf_info_number(info, "archive_replay_limit_bytes") != 0)
        printf("to replay   %s of log after that base; %s starts the next one\n", size, limit);
    hf_tool_format_bytes(size, sizeof size, total);
    if (total != 0)
        printf("next base   %" PRIu64 " %% of %s uploaded\n",
               hf_info_number(info, "archive_base_done_bytes") * 100 / total, size);
}

static void print_history(const redisReply *info)
{
    char from[HF_TIME_SIZE], to[HF_TIME_SIZE], size[32];

    if (hf_info_number(info, "archive_newest_index") != 0) {
        printf("oldest      %s, index %" PRIu64 "\n", time_of(info, "archive_oldest_time_ms", from),
               hf_info_number(info, "archive_oldest_index"));
        printf("newest      %s, index %" PRIu64 ", %.1f s ago\n", time_of(info, "archive_newest_time_ms", to),
               hf_info_number(info, "archive_newest_index"), (double)hf_info_number(info, "archive_lag_ms") / 1000);
    }
    hf_tool_format_bytes(size, sizeof size, hf_info_number(info, "archive_pending_bytes"));
    printf("pending     %s of the journal\n", size);
    print_bases(info);
    if (hf_info_number(info, "archive_gap_last_index") != 0)
        printf("last gap    %s to %s, indexes %" PRIu64 " to %" PRIu64 "\n",
               time_of(info, "archive_gap_from_time_ms", from), time_of(info, "archive_gap_to_time_ms", to),
               hf_info_number(info, "archive_gap_first_index"), hf_info_number(info, "archive_gap_last_index"));
}

static void print_shards(const redisReply *info)
{
    char when[HF_TIME_SIZE], base[HF_TIME_SIZE], size[32], replay[32];
    struct hf_archive_shard_status shard;

    if (hf_info_number(info, "archive_newest_index") != 0) {
        printf("oldest      %s\n", time_of(info, "archive_oldest_time_ms", when));
        printf("newest      %s, %.1f s ago\n", time_of(info, "archive_newest_time_ms", when),
               (double)hf_info_number(info, "archive_lag_ms") / 1000);
        printf("last point  %s, index %" PRIu64 " of shard 0\n", time_of(info, "archive_point_time_ms", when),
               hf_info_number(info, "archive_newest_index"));
    }
    (void)print_text(info, "next point  delayed: ", "archive_obstacle");
    for (uint64_t id = 0; hf_archive_read_shard(info, id, &shard); id++) {
        hf_tool_format_bytes(size, sizeof size, shard.pending_bytes);
        hf_tool_format_bytes(replay, sizeof replay, shard.replay_bytes);
        printf("shard %-5" PRIu64 " %s; history %s, log up to %s, %s pending, last base %s, %s to replay\n", id,
               shard.state, shard.history, shard.archived_ms != 0 ? hf_time_format(shard.archived_ms, when) : "-", size,
               shard.base_ms != 0 ? hf_time_format(shard.base_ms, base) : "-", replay);
    }
}

static void print_details(const redisReply *info)
{
    (void)print_text(info, "archive     ", "archive_url");
    if (!has_shards(info))
        (void)print_text(info, "history     ", "archive_history");
    if (!print_text(info, "encryption  key ", "archive_key_id"))
        printf("encryption  none\n");
    if (has_shards(info))
        print_shards(info);
    else
        print_history(info);
    print_others(info, "other       ");
    (void)print_text(info, "warning: ", "archive_warning");
    (void)print_text(info, "warning: this node cannot use the archive: ", "archive_node_error");
}

static int print_status(const struct hf_tool *tool, const redisReply *info)
{
    bool is_enabled = hf_info_number(info, "archive_enabled") != 0;

    if (tool->style == HF_TOOL_JSON)
        hf_json_print(hf_archive_json(info));
    else if (is_enabled)
        print_details(info);
    if (!is_enabled && (tool->style == HF_TOOL_JSON || !print_text(info, "warning: ", "archive_warning")))
        hf_tool_error("the cluster has no archive; CONFIG SET archive DIRECTORY|s3://BUCKET/PREFIX starts one");
    return is_enabled && hf_info_field(info, "archive_warning").len + hf_info_field(info, "archive_node_error").len == 0
               ? HF_TOOL_OK
               : HF_TOOL_FAILED;
}

static void print_help(void)
{
    printf("usage: holdfast archive status [options]\n\n"
           "Asks a node for the state of continuous backup: the oldest and the newest restorable moment, the last\n"
           "base backup, the log to replay, the last gap, other histories and any failure. It does not access the\n"
           "archive. The exit status is 0 if the cluster has an archive and there is no warning, 3 if no node\n"
           "answers, and 1 otherwise. With several shards, it prints the last restore point and each shard's state.\n\n"
           "%s",
           hf_tool_options_help);
}

int hf_archive_status_command(struct hf_tool *tool, int argc, char **argv)
{
    redisReply *info;
    int code;

    if (!hf_options_parse(tool, NULL, argc, argv, print_help, NULL, 0, &code))
        return code;
    if (!hf_tool_default_server(tool))
        return HF_TOOL_USAGE;
    if (!hf_tool_connect_any(tool))
        return HF_TOOL_NO_SERVER;
    info = redisCommand(tool->link, "INFO server archive");
    if (!info) {
        hf_tool_error("no answer from %s: %s", tool->link_server, hf_tool_trouble(tool->link));
        code = HF_TOOL_NO_SERVER;
    } else if (info->type != REDIS_REPLY_STRING || hf_info_is_of_tenant(info)) {
        hf_tool_error("%s: %s", tool->link_server, hf_info_problem(info));
        code = HF_TOOL_FAILED;
    } else {
        code = print_status(tool, info);
    }
    freeReplyObject(info);
    hf_tool_disconnect(tool);
    return code;
}
