/* certificates.c: builds and replaces the node's TLS contexts.
 *
 * The files are read on a worker thread, in a trial: either with the current settings, when the files may have changed,
 * or with those that CONFIG SET proposes. The result of a trial is discarded if the settings changed meanwhile. */
#include "client/certificates.h"

#include "base/drill.h"
#include "base/fs.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/worker.h"
#include "tls/confirm.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define LOOK_MS 60000u
/* A warning begins this long before a certificate expires, or a quarter of its lifetime if that is shorter. */
#define WARN_S (14 * 86400)
/* The copies of the working certificates, with their keys. The script of `holdfast setup --renew` reads the first. */
#define KEPT        "%s/certificate.pem"
#define KEPT_CLIENT "%s/client-certificate.pem"
#define OTHER_CA                                                                                                       \
    "the TLS files no longer accept this node's previous certificate, and no node has accepted the new one: if the "   \
    "CA has changed, restore the files, or make all nodes trust both CAs"

enum {
    CERT,
    KEY,
    KEY_PASS,
    CLIENT_CERT,
    CLIENT_KEY,
    CLIENT_PASS,
    CA_FILE,
    CA_DIR,
    AUTH,
    PROTOCOLS,
    CIPHERS,
    SUITES,
    PREFERS,
    SESSIONS,
    SIZE,
    SECONDS_,
    N_NAMES
};
static const char *const names_of[N_NAMES] = {
    [CERT] = "tls-cert-file",
    [KEY] = "tls-key-file",
    [KEY_PASS] = "tls-key-file-pass",
    [CLIENT_CERT] = "tls-client-cert-file",
    [CLIENT_KEY] = "tls-client-key-file",
    [CLIENT_PASS] = "tls-client-key-file-pass",
    [CA_FILE] = "tls-ca-cert-file",
    [CA_DIR] = "tls-ca-cert-dir",
    [AUTH] = "tls-auth-clients",
    [PROTOCOLS] = "tls-protocols",
    [CIPHERS] = "tls-ciphers",
    [SUITES] = "tls-ciphersuites",
    [PREFERS] = "tls-prefer-server-ciphers",
    [SESSIONS] = "tls-session-caching",
    [SIZE] = "tls-session-cache-size",
    [SECONDS_] = "tls-session-cache-timeout",
};

struct hf_certificates {
    struct hf_env *env;
    struct hf_certificates_config config;
    struct hf_tls *tls; /* NULL: no port speaks TLS */
    struct hf_tls_context *contexts[HF_CERTIFICATES_USES];
    struct hf_worker worker;
    struct hf_job job;
    struct trial *trial; /* that the job is for */
    bool looks_again;
    uint64_t era; /* of the settings */
    struct hf_timer timer;
    char last_refusal[512]; /* why the files are not in use; "" = they are */
    char flaw[512];         /* why other nodes would refuse the certificate in use; "" = they would not */
    bool is_kept;           /* the data directory has its copy */
    bool was_confirmed;     /* another node has accepted one of the earlier contexts */
    bool has_other_ca;      /* the files of the start do not accept that copy */
    char expiry[80], warning[640];
    struct hf_counter *reloads, *refused;
    struct hf_stats *stats;
    struct hf_gauge *left_s[HF_TLS_N_DATED]; /* NULL until there is such a certificate */
};

/* ---- trials ------------------------------------------------------------------------------------------- */

struct trial {
    struct hf_certificates *owner;
    uint64_t era;
    char *texts[N_NAMES];
    int64_t now_s;
    bool is_needed; /* without a certificate ports cannot work */
    bool is_for_nodes;
    struct hf_tls_context *contexts[HF_CERTIFICATES_USES];
    struct hf_tls_context *in_use; /* for clients, when it began; NULL = none */
    struct hf_tls_context *in_use_for_nodes;
    struct hf_tls_subject subject;
    bool is_kept, is_confirmed, is_in_doubt;
    char why[512], flaw[512]; /* as last_refusal and flaw of the owner */
};

static void take_text(void *arg, const char *name, const char *value)
{
    char **text = arg;

    (void)name;
    hf_free(*text);
    *text = hf_strdup(value);
}

/* A trial of the current settings, overridden by these pairs. */
static struct trial *trial_new(struct hf_env *env, const struct hf_certificates_config *config,
                               const struct hf_slice *names, const struct hf_slice *values, uint32_t n)
{
    struct trial *t = hf_calloc(1, sizeof *t);

    for (int i = 0; i < N_NAMES; i++) {
        config->get(config->data, hf_slice_str(names_of[i]), take_text, &t->texts[i]);
        for (uint32_t k = 0; k < n; k++) {
            if (hf_slice_is(names[k], names_of[i])) {
                hf_free(t->texts[i]);
                t->texts[i] = hf_asprintf("%.*s", (int)values[k].len, (const char *)values[k].ptr);
            }
        }
    }
    t->is_needed = config->is_needed;
    t->is_for_nodes = config->is_for_nodes;
    if (t->is_for_nodes)
        config->identify(config->data, env->fs, &t->subject);
    return t;
}

static void trial_free(struct trial *t)
{
    for (int i = 0; i < N_NAMES; i++)
        hf_free(t->texts[i]);
    for (int i = 0; i < HF_CERTIFICATES_USES; i++)
        hf_tls_context_drop(t->contexts[i]);
    hf_tls_context_drop(t->in_use);
    hf_tls_context_drop(t->in_use_for_nodes);
    hf_free(t);
}

static bool is_yes(const char *text)
{
    return strcasecmp(text, "yes") == 0;
}

static bool make_contexts(struct trial *t)
{
    char *const *texts = t->texts;
    bool has_authorities = *texts[CA_FILE] || *texts[CA_DIR];
    struct hf_tls_settings s = {.cert_file = texts[CERT],
                                .key_file = texts[KEY],
                                .key_pass = texts[KEY_PASS],
                                .client_cert_file = texts[CLIENT_CERT],
                                .client_key_file = texts[CLIENT_KEY],
                                .client_key_pass = texts[CLIENT_PASS],
                                .ca_file = texts[CA_FILE],
                                .ca_dir = texts[CA_DIR],
                                .asking = strcasecmp(texts[AUTH], "optional") == 0 ? HF_TLS_ASKS
                                          : strcasecmp(texts[AUTH], "no") == 0     ? HF_TLS_ASKS_NOT
                                                                                   : HF_TLS_REQUIRES,
                                .protocols = texts[PROTOCOLS],
                                .ciphers = texts[CIPHERS],
                                .ciphersuites = texts[SUITES],
                                .prefers_own_ciphers = is_yes(texts[PREFERS]),
                                .keeps_no_sessions = !is_yes(texts[SESSIONS]),
                                .sessions_max = strtoull(texts[SIZE], NULL, 10),
                                .session_s = strtoull(texts[SECONDS_], NULL, 10),
                                .now_s = t->now_s,
                                .replaces = t->in_use};

    for (int i = 0; i < HF_CERTIFICATES_USES; i++) {
        hf_tls_context_drop(t->contexts[i]);
        t->contexts[i] = NULL;
    }
    if (!t->is_needed && (!*texts[CERT] || !*texts[KEY])) /* CONFIG SET may set them one at a time */
        return true;
    if (!*texts[CERT] || !*texts[KEY]) {
        snprintf(t->why, sizeof t->why, "TLS needs the node's certificate and its key: tls-cert-file and tls-key-file");
        return false;
    }
    if (s.asking != HF_TLS_ASKS_NOT && !has_authorities) {
        snprintf(t->why, sizeof t->why,
                 "tls-auth-clients %s needs the authorities that sign the certificates of clients: tls-ca-cert-file or "
                 "tls-ca-cert-dir",
                 texts[AUTH]);
        return false;
    }
    if (hf_tls_context_new(&s, &t->contexts[HF_CERTIFICATES_CLIENTS], t->why, sizeof t->why) < 0)
        return false;
    s.asking = HF_TLS_ASKS_NOT;
    if (hf_tls_context_new(&s, &t->contexts[HF_CERTIFICATES_HTTP], t->why, sizeof t->why) < 0)
        return false;
    s.asking = HF_TLS_REQUIRES;
    s.keeps_no_sessions = true;
    if (t->is_for_nodes && !has_authorities) {
        snprintf(t->why, sizeof t->why,
                 "tls-replication needs the authorities that sign the certificates of nodes: tls-ca-cert-file or "
                 "tls-ca-cert-dir");
        return false;
    }
    return !t->is_for_nodes || hf_tls_context_new(&s, &t->contexts[HF_CERTIFICATES_NODES], t->why, sizeof t->why) == 0;
}

/* Whether another node has accepted this one since its start. */
static bool is_confirmed(const struct hf_certificates *s)
{
    return s->was_confirmed || hf_tls_context_is_confirmed(s->contexts[HF_CERTIFICATES_NODES]);
}

static bool is_in_doubt(const struct hf_certificates *s)
{
    return s->has_other_ca && !is_confirmed(s);
}

/* A trial of what would replace the contexts in use. */
static struct trial *renewal_new(struct hf_certificates *s, const struct hf_slice *names, const struct hf_slice *values,
                                 uint32_t n)
{
    struct trial *t = trial_new(s->env, &s->config, names, values, n);

    t->owner = s;
    t->era = s->era;
    t->is_kept = s->is_kept;
    t->is_confirmed = is_confirmed(s);
    t->is_in_doubt = is_in_doubt(s);
    t->now_s = s->env->wall_ms(s->env) / 1000;
    if (s->contexts[HF_CERTIFICATES_CLIENTS] != NULL)
        t->in_use = hf_tls_context_share(s->contexts[HF_CERTIFICATES_CLIENTS]);
    if (s->contexts[HF_CERTIFICATES_NODES] != NULL)
        t->in_use_for_nodes = hf_tls_context_share(s->contexts[HF_CERTIFICATES_NODES]);
    return t;
}

/* ---- what other nodes accept -------------------------------------------------------------------------- */

static bool is_accepted(struct trial *t, const struct hf_tls_context *cx, const struct hf_tls_context *by,
                        char reason[256])
{
    struct hf_tls_judge judge = {.cb = hf_tls_subject_judge, .data = &t->subject};

    return hf_tls_context_is_accepted(cx, by, &judge, t->now_s, reason, 256);
}

/* Assumes that the other nodes trust the same CAs as this one. Sets `why` if they would refuse the certificate. */
static bool suits_nodes(struct trial *t, const struct hf_tls_context *cx, char why[512])
{
    char reason[256];

    if (cx == NULL || is_accepted(t, cx, cx, reason))
        return true;
    snprintf(why, 512, "other nodes would refuse the certificate in %.100s%s%.100s: %s", t->texts[CERT],
             *t->texts[CLIENT_CERT] ? " or " : "", t->texts[CLIENT_CERT], reason);
    return false;
}

/* Whether the contexts of the trial may replace those in use. If these do not work either, nothing can be lost. */
static bool may_replace(struct trial *t)
{
    const struct hf_tls_context *next = t->contexts[HF_CERTIFICATES_NODES], *in_use = t->in_use_for_nodes;
    char reason[256];

    if (in_use == NULL || !is_accepted(t, in_use, in_use, reason))
        return true;
    if (!suits_nodes(t, next, t->why))
        return false;
    if (!t->is_confirmed || is_accepted(t, in_use, next, reason)) /* it may have started with the wrong CA */
        return true;
    snprintf(t->why, sizeof t->why,
             "the new authorities do not include that of the current certificate, which other nodes may still use: "
             "trust both until all nodes have new certificates, and do not restart this node before that");
    return false;
}

/* Only the node's user may read the file, which hf_fs_replace does not ensure. */
static bool keep(const struct trial *t, bool is_outgoing)
{
    const char *dir = t->owner->config.dir, *pass = t->texts[is_outgoing ? CLIENT_PASS : KEY_PASS];
    char *path = hf_asprintf(is_outgoing ? KEPT_CLIENT : KEPT, dir), *part = NULL;
    struct hf_fs *fs = t->owner->env->fs;
    struct hf_buf text = {0};
    struct hf_file *f;
    bool ok = hf_tls_context_export(t->in_use_for_nodes, is_outgoing, pass, &text) &&
              fs->create_unique(fs, dir, false, &part, &f) == 0;

    if (ok) {
        ok = fs->write(fs, f, 0, text.data, text.len) == 0 && fs->sync(fs, f) == 0;
        fs->close(fs, f);
        ok = ok && fs->rename(fs, part, path) == 0 && fs->sync_dir(fs, dir) == 0;
        if (!ok && fs->unlink(fs, part) != 0)
            HF_LOG_WARN("tls", "cannot delete a file", "path=%s", part);
        hf_free(part);
    }
    if (text.len != 0)
        explicit_bzero(text.data, text.len);
    hf_buf_free(&text);
    hf_free(path);
    return ok;
}

/* Returns a trial with the kept certificates, or NULL if they are missing or no longer work. The CAs are not kept,
 * because one that was removed from the settings must not be trusted again. */
static struct trial *load_kept(struct hf_certificates *s)
{
    struct trial *t = renewal_new(s, NULL, NULL, 0);

    for (int i = CERT; i <= CLIENT_KEY; i++) {
        if (i == KEY_PASS || !*t->texts[i])
            continue;
        hf_free(t->texts[i]);
        t->texts[i] = hf_asprintf(i < CLIENT_CERT ? KEPT : KEPT_CLIENT, s->config.dir);
    }
    if (make_contexts(t) && suits_nodes(t, t->contexts[HF_CERTIFICATES_NODES], t->why))
        return t;
    trial_free(t);
    return NULL;
}

/* Whether there is a copy, which no longer works. */
static bool is_kept_unusable(struct hf_certificates *s)
{
    char *path = hf_asprintf(KEPT, s->config.dir);
    struct hf_fs *fs = s->env->fs;
    struct trial *kept = load_kept(s);
    struct hf_file *f;
    bool is_unusable = kept == NULL && fs->open(fs, path, HF_FS_READ, &f) == 0;

    if (is_unusable)
        fs->close(fs, f);
    if (kept != NULL)
        trial_free(kept);
    hf_free(path);
    return is_unusable;
}

bool hf_certificates_check(struct hf_env *env, const struct hf_certificates_config *config, char *why, size_t why_size)
{
    struct trial *t = trial_new(env, config, NULL, NULL, 0);
    bool ok;

    t->now_s = env->wall_ms(env) / 1000;
    ok = make_contexts(t) && (!config->has_peers || suits_nodes(t, t->contexts[HF_CERTIFICATES_NODES], t->why));
    if (!ok)
        snprintf(why, why_size, "%s", t->why);
    trial_free(t);
    return ok;
}

/* ---- the certificate in use --------------------------------------------------------------------------- */

static int64_t left_s(const struct hf_certificates *s, enum hf_tls_dated which)
{
    return hf_tls_context_validity(s->contexts[HF_CERTIFICATES_CLIENTS], which).ends_s - s->env->wall_ms(s->env) / 1000;
}

static void count_left(struct hf_certificates *s)
{
    static const char *const labels[] = {[HF_TLS_OWN] = "certificate=\"node\"",
                                         [HF_TLS_AUTHORITY] = "certificate=\"authority\""};

    for (enum hf_tls_dated i = 0; i < HF_TLS_N_DATED; i++) {
        if (s->left_s[i] == NULL &&
            hf_tls_context_validity(s->contexts[HF_CERTIFICATES_CLIENTS], i).ends_s != INT64_MAX)
            s->left_s[i] = hf_stats_gauge(s->stats, "tls_certificate_left_seconds", labels[i],
                                          "Time until the certificate expires, to the minute");
        if (s->left_s[i] != NULL)
            hf_gauge_set(s->left_s[i], left_s(s, i));
    }
}

/* Of the certificates that are near their end, names the one that expires first. */
static const char *expiry_warning(struct hf_certificates *s)
{
    int64_t least = WARN_S;

    s->expiry[0] = 0;
    for (enum hf_tls_dated i = 0; s->contexts[HF_CERTIFICATES_CLIENTS] != NULL && i < HF_TLS_N_DATED; i++) {
        struct hf_tls_validity v = hf_tls_context_validity(s->contexts[HF_CERTIFICATES_CLIENTS], i);
        const char *what = i == HF_TLS_OWN ? "the TLS certificate" : "a TLS certificate authority";
        int64_t left = left_s(s, i);

        if (left > least || (left > 0 && left >= (v.ends_s - v.begins_s) / 4))
            continue;
        least = left;
        if (left <= 0)
            snprintf(s->expiry, sizeof s->expiry, "%s has expired", what);
        else
            snprintf(s->expiry, sizeof s->expiry, "%s expires in %" PRId64 " %s", what,
                     left >= 2 * 86400 ? left / 86400 : left / 3600, left >= 2 * 86400 ? "days" : "hours");
    }
    return s->expiry;
}

const char *hf_certificates_warning(struct hf_certificates *s)
{
    const char *expiry = expiry_warning(s), *problem = *s->last_refusal ? s->last_refusal : s->flaw;
    char text[sizeof s->warning];

    if (!*problem && is_in_doubt(s))
        problem = OTHER_CA;
    snprintf(text, sizeof text, "%s%s%s%s", expiry, *expiry && *problem ? "; " : "",
             *s->last_refusal ? "the TLS certificate was not renewed: " : "", problem);
    if (strcmp(text, s->warning) != 0) /* INFO may be reading it on the state thread */
        memcpy(s->warning, text, sizeof text);
    return s->warning;
}

struct hf_tls *hf_certificates_tls(const struct hf_certificates *s)
{
    return s->tls;
}

struct hf_tls_context *hf_certificates_context(const struct hf_certificates *s, enum hf_certificates_use use)
{
    return s->contexts[use];
}

/* The files have not changed. */
static bool is_old(const struct trial *t)
{
    return hf_slice_eq(hf_tls_context_digest(t->contexts[HF_CERTIFICATES_CLIENTS]), hf_tls_context_digest(t->in_use));
}

/* New connections use the contexts of this trial from now on. */
static void install(struct hf_certificates *s, struct trial *t)
{
    s->was_confirmed = is_confirmed(s);
    s->has_other_ca = false;
    for (int i = 0; i < HF_CERTIFICATES_USES; i++) {
        hf_tls_context_drop(s->contexts[i]);
        s->contexts[i] = t->contexts[i];
        t->contexts[i] = NULL;
    }
    s->last_refusal[0] = s->flaw[0] = 0;
    s->is_kept = false;
    count_left(s);
    if (*hf_tls_context_warning(s->contexts[HF_CERTIFICATES_CLIENTS]))
        HF_LOG_WARN("tls", "a certificate file is irregular, but can be used", "warning=\"%s\"",
                    hf_tls_context_warning(s->contexts[HF_CERTIFICATES_CLIENTS]));
    if (*expiry_warning(s))
        HF_LOG_WARN("tls", "the certificate needs to be renewed", "warning=\"%s\"", s->expiry);
    if (s->tls != NULL)
        s->config.on_change(s->config.data);
}

/* ---- files that change -------------------------------------------------------------------------------- */

/* An expired certificate is refused when it is new, but not when the one in use has expired. */
static void run_look(struct hf_job *job)
{
    struct trial *t = ((struct hf_certificates *)job->data)->trial;
    int64_t now_s = t->now_s;
    bool is_new;

    if (t->in_use_for_nodes != NULL && suits_nodes(t, t->in_use_for_nodes, t->flaw) && !t->is_kept && !t->is_in_doubt)
        t->is_kept = keep(t, false) && (!*t->texts[CLIENT_CERT] || keep(t, true));
    t->now_s = 0;
    is_new = make_contexts(t) && !is_old(t);
    t->now_s = now_s;
    if (is_new && make_contexts(t))
        (void)may_replace(t);
}

static void note_refusal(struct hf_certificates *s, const char *why)
{
    hf_counter_add(s->refused, 1);
    if (strcmp(why, s->last_refusal) != 0)
        HF_LOG_WARN("tls", "the certificate was not renewed: the current one remains in use", "reason=\"%s\"", why);
    snprintf(s->last_refusal, sizeof s->last_refusal, "%s", why);
}

static void note_state(struct hf_certificates *s, const struct trial *t)
{
    if (*t->flaw && strcmp(t->flaw, s->flaw) != 0)
        HF_LOG_WARN("tls", "the certificate in use does not suit this node", "reason=\"%s\"", t->flaw);
    if (t->in_use_for_nodes != NULL && !*t->flaw && !t->is_kept && !t->is_in_doubt)
        HF_LOG_WARN("tls", "cannot keep a copy of the certificate", "dir=%s", s->config.dir);
    memcpy(s->flaw, t->flaw, sizeof s->flaw);
    s->is_kept = t->is_kept;
}

static void on_looked(struct hf_job *job)
{
    struct hf_certificates *s = job->data;
    struct trial *t = s->trial;

    s->trial = NULL;
    if (t->era != s->era) {
        s->looks_again = true;
    } else if (t->why[0] != 0) {
        note_state(s, t);
        note_refusal(s, t->why);
    } else if (is_old(t)) {
        note_state(s, t);
        s->last_refusal[0] = 0;
    } else {
        install(s, t);
        s->looks_again |= t->is_for_nodes; /* to keep a copy */
        hf_counter_add(s->reloads, 1);
        HF_LOG_INFO("tls", "a new certificate is in use", "left_s=%" PRId64, left_s(s, HF_TLS_OWN));
    }
    trial_free(t);
    if (s->looks_again)
        hf_certificates_reload(s);
}

void hf_certificates_reload(struct hf_certificates *s)
{
    if (s == NULL || s->tls == NULL)
        return;
    s->looks_again = s->trial != NULL;
    if (s->looks_again)
        return;
    s->trial = renewal_new(s, NULL, NULL, 0);
    hf_worker_submit(s->env, &s->worker, &s->job);
}

static void on_timer(struct hf_timer *timer)
{
    struct hf_certificates *s = timer->data;

    count_left(s);
    hf_certificates_reload(s);
    s->env->timer_start(s->env, timer, LOOK_MS);
}

/* ---- CONFIG SET --------------------------------------------------------------------------------------- */

void *hf_certificates_begin_trial(void *data, const struct hf_slice *names, const struct hf_slice *values, uint32_t n)
{
    struct hf_certificates *s = data;
    bool is_ours = false;

    for (uint32_t i = 0; i < n; i++)
        for (int k = 0; k < N_NAMES; k++)
            is_ours = is_ours || hf_slice_is(names[i], names_of[k]);
    return is_ours ? renewal_new(s, names, values, n) : NULL;
}

bool hf_certificates_run_trial(void *trial, char *err, size_t err_size)
{
    struct trial *t = trial;

    if (make_contexts(t) && may_replace(t))
        return true;
    snprintf(err, err_size, "CONFIG SET failed - %s", t->why);
    return false;
}

void hf_certificates_end_trial(void *trial, bool is_taken)
{
    struct trial *t = trial;

    if (is_taken) {
        t->owner->era++;
        if (t->owner->tls != NULL)
            install(t->owner, t);
        if (t->is_for_nodes)
            hf_certificates_reload(t->owner); /* to keep a copy */
    }
    trial_free(t);
}

/* ---- life --------------------------------------------------------------------------------------------- */

static int start_tls(struct hf_certificates *s, struct hf_stats *stats, char *why, size_t why_size)
{
    struct trial *t = trial_new(s->env, &s->config, NULL, NULL, 0), *kept = NULL;
    int rc = make_contexts(t) ? 0 : HF_E_INVALID;

    t->now_s = s->env->wall_ms(s->env) / 1000;
    if (t->is_for_nodes && (rc != 0 || !suits_nodes(t, t->contexts[HF_CERTIFICATES_NODES], t->why)))
        kept = load_kept(s);
    if (kept != NULL) {
        install(s, kept);
        note_refusal(s, t->why);
        trial_free(kept);
        rc = 0;
    } else if (rc == 0) {
        bool has_other_ca = t->is_for_nodes && s->config.has_peers && !hf_drill_is_on() && is_kept_unusable(s);

        install(s, t);
        s->has_other_ca = has_other_ca;
        if (has_other_ca)
            HF_LOG_WARN("tls", "other nodes may refuse this one", "reason=\"%s\"", OTHER_CA);
    } else {
        snprintf(why, why_size, "%s", t->why);
    }
    trial_free(t);
    if (rc == 0) {
        rc = hf_tls_open(s->env, stats, &s->tls);
        if (rc < 0)
            snprintf(why, why_size, "cannot start TLS: %s", hf_strerror(rc));
    }
    return rc;
}

int hf_certificates_open(struct hf_env *env, const struct hf_certificates_config *config, struct hf_stats *stats,
                         struct hf_certificates **out, char *why, size_t why_size)
{
    struct hf_certificates *s = hf_calloc(1, sizeof *s);
    int rc;

    s->env = env;
    s->config = *config;
    s->stats = stats;
    s->worker.name = HF_THREAD_EXTERNAL;
    s->job = (struct hf_job){.data = s, .run = run_look, .done = on_looked};
    s->timer = (struct hf_timer){.data = s, .cb = on_timer};
    *out = s;
    if (!config->is_needed)
        return 0;
    s->reloads = hf_stats_counter(stats, "tls_certificate_renewals_total", NULL, "New certificates that were loaded");
    s->refused = hf_stats_counter(stats, "tls_certificate_refusals_total", NULL,
                                  "Reloads that found an invalid certificate or key");
    rc = start_tls(s, stats, why, why_size);
    if (rc == 0)
        env->timer_start(env, &s->timer, LOOK_MS);
    return rc;
}

void hf_certificates_close(struct hf_certificates *s)
{
    if (s == NULL)
        return;
    s->env->timer_stop(s->env, &s->timer);
    hf_worker_close(&s->worker);
    hf_tls_close(s->tls);
    for (int i = 0; i < HF_CERTIFICATES_USES; i++)
        hf_tls_context_drop(s->contexts[i]);
    hf_free(s);
}
