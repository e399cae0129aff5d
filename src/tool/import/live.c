/* live.c: validates the command line of a move from a running server, and starts the step that it names. See live.h. */
#include "import/live.h"

#include "follow/compare.h"
#include "follow/cut.h"
#include "import/internal.h"

#include <strings.h>

void import_live_print_help(void)
{
    printf(
        "The steps of a move from a running Redis, Valkey or Redis Cluster, whose URL is\n"
        "redis://[[USER]:PASSWORD@]HOST[:PORT], or rediss://... for TLS:\n"
        "      --check                 report what the source uses that Holdfast lacks\n"
        "      --follow                load all keys and apply every later write, until the cut-over; if it is\n"
        "                              interrupted, run it again. --tmp DIR (default: TMPDIR or /var/tmp) must have\n"
        "                              room for a snapshot and the writes during its load\n"
        "      --replace               with --follow: delete the keys that the cluster already has\n"
        "      --verify                compare the source and the cluster key by key\n"
        "      --cut-over              pause writes at the source, wait for the last ones, and end the move\n"
        "      --then COMMAND          with --cut-over: run this shell command to switch the application\n"
        "      --abandon               end the move without a cut-over, and keep the keys; takes no URL\n"
        "%s\n",
        hf_upstream_options_help);
    printf("A move from Kafka keeps all offsets. Its URL is kafka://[USER@]HOST[:PORT][,HOST...], or kafkas://... for\n"
           "TLS. Without a step, it copies the topics, their settings and the offsets of groups once. The steps and\n"
           "the options for the source are as above, but --cut-over waits until you have stopped the applications,\n"
           "and --abandon takes the URL. --topic and --group select what is copied; the default is everything.\n"
           "      --exclude-topic PATTERN, --exclude-group PATTERN\n"
           "                              omit these; may be repeated\n"
           "      --replace               delete topics that the cluster has, or that the source has created again,\n"
           "                              but none that this move has opened\n"
           "      --tmp DIR               directory for comparing the keys of large compacted topics\n"
           "      --compression CODEC     none, gzip, snappy, lz4 or zstd; the default is the source's codec\n"
           "      --source-mechanism NAME for SASL: plain (default), scram-sha-256 or scram-sha-512\n"
           "      --source-config FILE    further properties of librdkafka, as lines of NAME=VALUE\n\n");
}

static bool is_kafka(const char *operand)
{
    return operand && (strncasecmp(operand, "kafka://", 8) == 0 || strncasecmp(operand, "kafkas://", 9) == 0);
}

static bool has_kafka_options(const struct import_live *l)
{
    return l->mechanism || l->config_file || l->compression || l->excluded_topics.len != 0 ||
           l->excluded_groups.len != 0;
}

static int count_steps(const struct import_live *l)
{
    return l->checks + l->follows + l->verifies + l->cuts_over + l->abandons;
}

bool import_live_is_meant(const struct import_live *l, const char *operand)
{
    const struct hf_upstream_options *s = &l->source;

    return count_steps(l) != 0 || l->then || l->follow.replaces || (operand && hf_upstream_is_url(operand)) ||
           s->user || s->password_file || s->ca_file || s->cert_file || s->key_file || s->sni || s->is_insecure ||
           is_kafka(operand) || has_kafka_options(l);
}

static const char *find_kafka_error(const struct import_live *l, bool has_file_options)
{
    bool copies = !l->checks && !l->verifies && !l->abandons;

    if (count_steps(l) > 1)
        return "specify only one of --check, --follow, --verify, --cut-over and --abandon";
    if (l->then && !l->cuts_over)
        return "--then needs --cut-over";
    if (has_file_options || l->follow.restarts)
        return "of the options for files and archives, only --topic and --group, and --tmp, apply to Kafka";
    if (l->follow.replaces && (!copies || l->cuts_over))
        return "--replace applies only to a single copy and to --follow";
    return l->compression && !copies ? "--compression applies only to steps that copy records" : NULL;
}

static const char *find_error(const struct import_live *l, const char *operand, bool has_file_options)
{
    if (has_kafka_options(l))
        return "--exclude-topic, --exclude-group, --compression, --source-mechanism and --source-config need a source "
               "such as kafka://HOST:9092";
    if (l->follow.replaces && !l->follows)
        return "--replace needs --follow; for a file, use --existing replace";
    if (l->then && !l->cuts_over)
        return "--then needs --cut-over";
    if (count_steps(l) != 1)
        return "a running source needs exactly one of --check, --follow, --verify, --cut-over and --abandon";
    if (has_file_options)
        return "a move from a running source always includes all keys; the options for files and archives do not apply";
    if ((l->follow.restarts || l->follow.folder) && !l->follows)
        return "with a running source, --restart and --tmp need --follow";
    if (l->abandons)
        return operand ? "--abandon takes no source: it ends the move from all of them" : NULL;
    return operand && hf_upstream_is_url(operand) ? NULL : "the source must be a URL such as redis://HOST:6379";
}

static int run_step(struct hf_tool *tool, struct import_live *l, const struct hf_upstream *source)
{
    if (l->checks)
        return follow_check(tool, source, l->follow.is_quiet);
    if (!hf_tool_default_server(tool))
        return HF_TOOL_USAGE;
    if (l->verifies)
        return follow_verify(tool, source, l->follow.is_quiet);
    if (l->cuts_over)
        return follow_cut_over(tool, source, l->then);
    if (l->abandons)
        return follow_abandon(tool);
    l->follow.load_key = import_apply_record;
    return follow_run(tool, source, &l->follow);
}

int import_live_run(struct hf_tool *tool, struct import_live *live, const struct import_plan *plan, const char *operand,
                    bool has_file_options)
{
    bool has_patterns = plan->topic_patterns.len != 0 || plan->group_patterns.len != 0;
    const char *error = is_kafka(operand)
                            ? find_kafka_error(live, has_file_options)
                            : find_error(live, operand, has_file_options || has_patterns || plan->allows_loss);
    struct hf_upstream source = {0};
    int code = HF_TOOL_USAGE;

    if (error)
        hf_tool_error("%s\nusage: holdfast import SOURCE [options] (see --help)", error);
    else if (is_kafka(operand))
        code = import_kafka_run(tool, live, plan, operand);
    else if (!operand || hf_upstream_open(&source, tool, operand, &live->source))
        code = run_step(tool, live, &source);
    hf_upstream_close(&source);
    return code;
}
