/* main.c: the entry point of holdfastd. Reads the settings, opens the log, and runs the server or the supervisor, or
 * prints what an option such as --help or --check asks for. */
#include "server/server.h"

#include "base/diskwait.h"
#include "base/drill.h"
#include "base/fs_guard.h"
#include "base/log.h"
#include "base/loopwork.h"
#include "base/mem.h"
#include "base/text.h"
#include "cipher/cipher.h"
#include "command/secret.h"
#include "config/conceal.h"
#include "datadir/hold.h"
#include "datadir/ownership.h"
#include "server/lockout.h"
#include "server/memory.h"
#include "server/peer_port.h"
#include "supervisor/supervisor.h"
#include "uv/uv_env.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define TEXT_BYTES_MAX (64u << 20)

static bool check_archive_keys(const struct hf_config *c, char *why, size_t why_size)
{
    struct hf_keys *keys = NULL;
    char reason[384];
    bool ok = !*c->archive_key_file || hf_keys_read(c->archive_key_file, &keys, reason, sizeof reason) == 0;

    if (!ok)
        snprintf(why, why_size, "archive-key-file cannot be used: %s", reason);
    hf_keys_free(keys);
    return ok;
}

/* Checks only the encoding, because these files may be installed after the check. */
static bool check_texts(const struct hf_config *c, struct hf_fs *fs, char *why, size_t why_size)
{
    const char *const paths[] = {c->aclfile, c->archive_credentials, c->tier_credentials};
    char reason[128] = "";

    for (size_t i = 0; i < sizeof paths / sizeof paths[0] && !*reason; i++) {
        struct hf_buf bytes = {0}, text = {0};

        if (*paths[i] && hf_fs_read_all(fs, paths[i], TEXT_BYTES_MAX, &bytes) == 0 &&
            hf_text_decode(hf_buf_slice(&bytes), paths[i] == c->aclfile, &text, reason, sizeof reason) != 0)
            snprintf(why, why_size, "cannot read %s: %s", paths[i], reason);
        hf_buf_free(&bytes);
        hf_buf_free(&text);
    }
    return !*reason;
}

/* --check includes the values that CONFIG SET has saved on this node, because they take precedence at startup. */
static int check_only(struct hf_server *s)
{
    struct hf_config *c = &s->config;
    struct hf_certificates_config certificates = hf_server_certificates_config(s);
    struct hf_buf out = {0};
    struct hf_env *env;
    char why[1024] = "";
    int rc = hf_uv_env_open(&env);

    hf_log_silence(true);
    if (rc == 0) {
        rc = hf_config_load_settings(c, env->fs, why, sizeof why);
        if (rc == 0 && !(hf_certificates_check(env, &certificates, why, sizeof why) &&
                         check_archive_keys(c, why, sizeof why) && check_texts(c, env->fs, why, sizeof why)))
            rc = HF_E_INVALID;
        if (rc == 0)
            rc = hf_hold_check(env->fs, c->dir, why, sizeof why);
        if (rc == 0 && (hf_peer_port_check(c, why, sizeof why) < 0 || !hf_lockout_check(c, env->fs, why, sizeof why)))
            rc = HF_E_INVALID;
        hf_uv_env_close(env);
    }
    hf_config_report(c, &out);
    fwrite(out.data, 1, out.len, stdout);
    hf_buf_free(&out);
    if (rc < 0)
        fprintf(stderr, "holdfastd: %s\n", *why ? why : hf_strerror(rc));
    return rc < 0 ? HF_EXIT_CONFIG : 0;
}

static int print_only(enum hf_config_want want)
{
    struct hf_buf out = {0};

    switch (want) {
    case HF_CONFIG_CHECK:
    case HF_CONFIG_HELP:
    case HF_CONFIG_HELP_ALL:
        hf_config_help(&out, want == HF_CONFIG_HELP_ALL);
        break;
    case HF_CONFIG_VERSION:
        hf_buf_printf(&out, "holdfastd " HF_VERSION "\n");
        break;
    case HF_CONFIG_PRINT_CONFIG:
        hf_config_sample(&out);
        break;
    case HF_CONFIG_PRINT_DOCS:
        hf_config_markdown(&out);
        break;
    case HF_CONFIG_RUN:
        break;
    }
    fwrite(out.data, 1, out.len, stdout);
    hf_buf_free(&out);
    return 0;
}

static int run(struct hf_server *s)
{
    char why[1024];
    int code;

    if (!hf_log_start())
        HF_LOG_WARN("main", "cannot start the log thread: a slow disk or log reader will block this node", "%s", "");
    if (!s->config.is_processes_given && hf_supervisor_find_left_out(&s->config, why, sizeof why))
        HF_LOG_WARN("main", "processes is not set, so only this node runs", "problem=\"%s\"", why);
    hf_fs_guard_set_timeout(HF_FS_GUARD_TIMEOUT_MS);
    code = hf_server_prepare(s);
    if (code != 0)
        return code;
    code = hf_server_start(s);
    if (code == 0) {
        hf_diskwait_forbid(true);
        hf_loopwork_watch(true);
        hf_uv_env_run(s->env);
        hf_loopwork_watch(false);
        hf_diskwait_forbid(false);
    }
    hf_server_close(s);
    HF_LOG_INFO("main", "stopped", "code=%d", code);
    return code;
}

static bool owns_files(const struct hf_config *c, char *why, size_t why_size)
{
    return hf_ownership_check(c->dir, HF_OPENER_NODE, why, why_size) &&
           hf_ownership_check(c->topics_dir, HF_OPENER_NODE, why, why_size);
}

static int start(int argc, char **argv)
{
    struct hf_server s = {.argv = argv};
    enum hf_config_want want;
    enum hf_log_level level = HF_LOG_INFO_LEVEL;
    char err[HF_CONFIG_ERROR_BYTES], digits[32] = "";
    char prefix[64];
    int code;

    if (hf_config_load(&s.config, argc, argv, &want, err, sizeof err) < 0) {
        fprintf(stderr, "holdfastd: %s\n", err);
        return HF_EXIT_CONFIG;
    }
    /* A node of a supervisor gets its own directories in between. */
    if ((want == HF_CONFIG_RUN && !owns_files(&s.config, err, sizeof err)) ||
        ((want == HF_CONFIG_RUN || want == HF_CONFIG_CHECK) && !hf_supervisor_configure(&s.config, err, sizeof err)) ||
        (want == HF_CONFIG_RUN && s.config.process > 0 && !owns_files(&s.config, err, sizeof err)) ||
        (want == HF_CONFIG_RUN && !hf_supervisor_make_directories(&s.config, err, sizeof err))) {
        fprintf(stderr, "holdfastd: %s\n", err);
        hf_config_free(&s.config);
        return HF_EXIT_CONFIG;
    }
    if (want != HF_CONFIG_RUN) {
        code = want == HF_CONFIG_CHECK ? check_only(&s) : print_only(want);
        hf_config_free(&s.config);
        return code;
    }
    if (s.config.id != 0)
        snprintf(digits, sizeof digits, "%" PRIu64, s.config.id);
    snprintf(prefix, sizeof prefix, "%s%s", *s.config.drill ? HF_DRILL_LOG_PREFIX : "",
             *s.config.name ? s.config.name : digits);
    hf_log_level_parse(s.config.log_level, &level);
    if (!hf_log_open(*s.config.log_file ? s.config.log_file : NULL, level, strcmp(s.config.log_format, "json") == 0,
                     prefix)) {
        fprintf(stderr,
                "holdfastd: cannot open the log file %s: log-file must name a file that this user can write, in an "
                "existing directory\n",
                s.config.log_file);
        hf_config_free(&s.config);
        return HF_EXIT_CONFIG;
    }
    code = s.config.is_processes_given && s.config.process < 0 ? hf_supervisor_run(&s.config, argv) : run(&s);
    if (s.is_restarting)
        hf_server_restart(&s);
    hf_config_free(&s.config);
    hf_log_stop();
    return code;
}

int main(int argc, char **argv)
{
    char **words;
    int code;

    hf_memory_setup();
    hf_command_set_secrecy(hf_config_secrecy);
    words = hf_config_move_secrets(argv, &argc);
    code = start(argc, words);
    hf_free(words);
    return code;
}
