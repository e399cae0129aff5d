/* text.c: generates --help, the sample file and docs/reference/configuration.md from the table of settings. */
#include "config/table.h"

#include <stdio.h>
#include <string.h>

static const char *placeholder(const struct hf_setting *s)
{
    switch (s->type) {
    case TEXT:
    case SECRET:
    case URL:
        return "TEXT";
    case WORD:
        return "NAME";
    case WORDS:
        return "NAME,...";
    case ADDRESS:
        return s->high > 1 ? "HOST:PORT,..." : "HOST:PORT";
    case LISTEN:
        return "HOST:PORT";
    case MEMBERS:
        return "ID=HOST:PORT,...";
    case LIMITS:
        return "SIZE|LIMITS";
    case EVENTS:
        return "LETTERS";
    case TOPIC:
        return hf_defaults[s->low].type == HF_DEFAULT_FLAG     ? "yes|no"
               : hf_defaults[s->low].type == HF_DEFAULT_BYTES  ? "SIZE"
               : hf_defaults[s->low].type == HF_DEFAULT_CHOICE ? "NAME"
                                                               : "N";
    case THREADS:
        return "N|auto";
    case NUMBER:
        return "N";
    case BYTES:
        return "SIZE";
    case MILLIS:
        return "MS";
    case SECONDS:
        return "S";
    case FLAG:
        return "yes|no";
    case CHOICE:
        return s->choices;
    }
    return "";
}

/* Whether --help lists the setting. */
static bool is_common(const struct hf_setting *s)
{
    static const char names[] = " id name zone listen advertise kafka-listen sql-listen peer-listen http-listen peers "
                                "peer-advertise join replaces dir peer-secret-file tls-replication log-level "
                                "log-format log-file requirepass maxclients tls-port tls-cert-file tls-key-file "
                                "tls-ca-cert-file tls-auth-clients state-memory min-free-disk topics-dir ";
    char word[64];

    snprintf(word, sizeof word, " %s ", s->name);
    return strstr(names, word) != NULL;
}

/* The short form ends at the description's first clause. It omits a default of 0, which only the rest explains. */
static void put_flag(struct hf_buf *out, const struct hf_setting *s, bool is_all)
{
    static const char *const live_words[] = {[FIXED] = "", [LIVE] = " [live]", [CLUSTER] = " [live, cluster]"};
    char left[64];
    int n = 0;

    snprintf(left, sizeof left, "--%s %s", s->name, placeholder(s));
    while (s->help[n] && (is_all || !strchr(";:.", s->help[n]) || s->help[n + 1] != ' '))
        n++;
    hf_buf_printf(out, "  %-*s  %.*s%s", is_all ? 38 : 34, left, n, s->help, is_all ? live_words[s->scope] : "");
    if (*s->value && (is_all || strcmp(s->value, "0") != 0))
        hf_buf_printf(out, " (%s)", s->value);
    hf_buf_put_u8(out, '\n');
}

void hf_config_help(struct hf_buf *out, bool is_all)
{
    const char *section = NULL; /* not yet printed */

    hf_buf_printf(
        out, "usage: holdfastd [--SETTING VALUE ...]\n\n"
             "A Raft-replicated server that speaks the Redis protocol. Without arguments, it runs a single node on\n"
             "127.0.0.1:7379 with its data in ./holdfast-data.\n\n"
             "A setting can be given, in order of precedence, as --SETTING VALUE, as a line `SETTING VALUE` in the\n"
             "file of --config, or as the environment variable HOLDFAST_SETTING (upper case, with _ for -). A SIZE\n"
             "is a number with kb, mb or gb. Defaults are in parentheses.\n\n"
             "      --config FILE           read settings from FILE\n"
             "      --check [FILE]          validate FILE and all other sources, print the settings and exit\n"
             "      --process I             with processes: run or check only node I, without a supervisor\n"
             "      --print-config          print a configuration file with every setting\n"
             "      --version               print the version\n"
             "  -h, --help                  print the settings that a first cluster needs\n"
             "      --help-all              print every setting, with its full description\n");
    for (size_t i = 0; i < hf_n_settings; i++) {
        const struct hf_setting *s = &hf_settings_table[i];

        section = s->section ? s->section : section;
        if (s->scope == REPLICATED || !(is_all || is_common(s)))
            continue;
        if (section)
            hf_buf_printf(out, "\n%s\n", section);
        section = NULL;
        put_flag(out, s, is_all);
    }
    if (is_all)
        hf_buf_printf(out, "\nCONFIG SET can change the settings marked live at run time, for one node or the whole\n"
                           "cluster. Such a change is saved and takes precedence at the next start.\n");
    hf_buf_printf(out,
                  "\nSome settings of the cluster, such as archive and maxmemory, can be set only with CONFIG SET.\n"
                  "See docs/reference/configuration.md.\n");
}

void hf_config_sample(struct hf_buf *out)
{
    const char *section = NULL; /* not yet printed */

    hf_buf_printf(out, "# The settings of holdfastd and their defaults. Remove the # to change one.\n"
                       "# Command line flags override this file, which overrides the environment.\n"
                       "# holdfastd --check FILE validates it.\n\n"
                       "# Values are quoted as in redis.conf: \"...\" with the escapes \\\" and \\\\, or '...'.\n"
                       "# A comment needs its own line.\n"
                       "quoting redis\n");
    for (size_t i = 0; i < hf_n_settings; i++) {
        const struct hf_setting *s = &hf_settings_table[i];

        section = s->section ? s->section : section;
        if (s->scope == REPLICATED)
            continue;
        if (section)
            hf_buf_printf(out, "\n## %s\n", section);
        section = NULL;
        hf_buf_printf(out, "\n# %s\n# %s %s%s%s\n", s->help, s->name, *s->value ? "" : "\"", s->value,
                      *s->value ? "" : "\"");
    }
}

static void put_range(const struct hf_setting *s, struct hf_buf *out)
{
    char low[32], high[32];
    const struct hf_default *d = s->type == TOPIC ? &hf_defaults[s->low] : NULL;

    if (s->type == CHOICE || (d && d->choices)) {
        for (const char *at = d ? d->choices : s->choices; *at; at++)
            hf_buf_put(out, *at == '|' ? ", " : at, *at == '|' ? 2 : 1);
    } else if (d && d->max == INT64_MAX) {
        hf_buf_printf(out, "from %lld", (long long)d->min);
    } else if (d && d->type != HF_DEFAULT_FLAG) {
        hf_buf_printf(out, "%lld to %lld", (long long)d->min, (long long)d->max);
    } else if (!hf_setting_is_text(s) && s->type != FLAG) {
        hf_setting_format_limit(low, sizeof low, s->type, s->low);
        hf_setting_format_limit(high, sizeof high, s->type, s->high);
        hf_buf_printf(out, "%s to %s%s", low, high, s->type == MILLIS ? " ms" : s->type == SECONDS ? " s" : "");
    }
}

void hf_config_markdown(struct hf_buf *out)
{
    static const char *const live_words[] = {
        [FIXED] = "", [LIVE] = "node", [CLUSTER] = "cluster", [REPLICATED] = "cluster"};

    hf_buf_printf(
        out, "# Configuration\n\n"
             "Generated by `holdfastd --print-docs`. The sources of a setting are, in order of precedence, the\n"
             "command line (`--max-args 1000`), the file given with `--config` (`max-args 1000`), the environment\n"
             "(`HOLDFAST_MAX_ARGS=1000`) and the default.\n\n"
             "`holdfastd --check FILE` reads a file and all other sources, including flags, and prints each given\n"
             "setting with its source, without passwords. If the settings are invalid, it prints the reason, or all\n"
             "invalid lines of the file, and exits with status 78, as the node itself would. It also does so if the\n"
             "[upgrade](../operate/upgrading.md) of the running node would lock clients out, or must wait for\n"
             "the end of an earlier one.\n\n"
             "`holdfastd --help` shows the settings that a first cluster needs, and `--help-all` every flag. The\n"
             "[tuning](#tuning) settings rarely need a change.\n\n"
             "`CONFIG SET` changes the live settings at run time. The change is saved immediately, so\n"
             "`CONFIG REWRITE` has nothing to do and returns OK.\n\n"
             "- Live *node*: applies to the connected node. It is stored in the file `settings` in the data directory\n"
             "  and overrides all sources above at the next start, which is logged. To undo it, set it to the value\n"
             "  from the command line, or stop the node and delete the file.\n"
             "- Live *cluster*: applies to all nodes and can be set on any of them. It is part of the replicated\n"
             "  state and overrides each node's startup value.\n\n"
             "## The file\n\n"
             "Each line is `SETTING VALUE`, with the quoting rules of `redis.conf`:\n\n"
             "```\n"
             "# a comment has a line of its own\n"
             "maxclients 250\n"
             "dir \"/srv/my data\"\n"
             "requirepass 'any \"character\" but one'\n"
             "log-file \"/srv/my data/a \\\"quote\\\", a backslash \\\\ and a tab \\t.log\"\n"
             "```\n\n"
             "The file is UTF-8, with or without a byte order mark, and its lines end with LF, CRLF or CR.\n"
             "For a directive of `redis.conf` that is not a setting here, `--check` names any equivalent.\n");
    for (size_t i = 0; i < hf_n_settings; i++) {
        const struct hf_setting *s = &hf_settings_table[i];

        if (s->section)
            hf_buf_printf(
                out, "\n## %s\n\n| name | default | range | live | description |\n| --- | --- | --- | --- | --- |\n",
                s->section);
        hf_buf_printf(out, "| `%s` | %s%s%s | ", s->name, *s->value ? "`" : "", s->value, *s->value ? "`" : "");
        put_range(s, out);
        /* requirepass belongs to one node only while an upgrade is held. */
        hf_buf_printf(out, " | %s | %s |\n", live_words[strcmp(s->name, "requirepass") == 0 ? CLUSTER : s->scope],
                      s->help);
    }
    hf_buf_printf(
        out,
        "\n## Redis parameters\n\n"
        "`slowlog-log-slower-than` (microseconds; -1 = none) and `slowlog-max-len` control `SLOWLOG`, and\n"
        "`acllog-max-len` limits `ACL LOG`. `tracking-table-max-keys` limits the number of keys that a node tracks\n"
        "for [client-side caching](../use/messages.md#caches-in-clients); 0 = no limit. `min-replicas-to-write` can\n"
        "[refuse writes](../use/redis-compatibility.md#settings). The other parameters exist for the sake of tools,\n"
        "and have no effect: every write is synced on a majority, whatever `appendfsync` says.\n"
        "`acl-pubsub-default` accepts only its default.\n\n"
        "`CONFIG GET` also shows `bind` and `port`, the two parts of `listen`. The complete list is:\n");
    for (size_t i = 0; i < hf_n_redis_parameters; i++)
        hf_buf_printf(out, "%s `%s`", i ? "," : "", hf_redis_parameters[i].name);
    hf_buf_printf(out, ".\n");
}

void hf_config_report(const struct hf_config *c, struct hf_buf *out)
{
    char value[4096];
    unsigned n = 0;

    for (size_t i = 0; i < hf_n_settings; i++) {
        const struct hf_setting *s = &hf_settings_table[i];
        const char *origin = hf_config_origin(c, s);
        size_t from = out->len;

        if (!origin)
            continue;
        n++;
        hf_setting_print(c, s, value, sizeof value);
        hf_setting_conceal(s, value);
        hf_buf_printf(out, "%s ", s->name);
        if (s->type == SECRET && *value)
            hf_buf_printf(out, "(%zu characters, not shown)", strlen(value));
        else
            hf_setting_quote(value, out);
        hf_buf_printf(out, "%*s  # %s\n", out->len - from < 50 ? (int)(50 - (out->len - from)) : 0, "", origin);
    }
    hf_buf_printf(out, "# %u settings are given; all others have their defaults (--print-config shows them)\n", n);
}
