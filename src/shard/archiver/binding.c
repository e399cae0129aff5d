/* binding.c: the endpoint and the encryption that belong to the archive. They are settings of each
 * node, so a node whose settings differ would write to another store, or without encryption. It refuses the archive.
 *
 * Two replicated settings record them. Their lines are:
 *
 *   config.archive   URL, ENDPOINT, KEY, INDEX   of the node that ran CONFIG SET. Release 0.3.0 stored only the URL
 *   archive.store    the same, and then the whole value of config.archive that it amends
 *
 * The leader writes the second for an archive that has only a URL, and after a rotation of the keys. It counts only
 * while config.archive has that value, which INDEX makes unique, so it cannot undo a concurrent CONFIG SET. */
#include "archiver/internal.h"

#include "base/mem.h"
#include "command/hidden.h"

#include <inttypes.h>
#include <stdio.h>

#define HINT "correct this node's settings, or run CONFIG SET archive on it to make them the cluster's"

/* Returns what follows the first line, or NULL if it is the last one. */
static const char *next_line(const char *text)
{
    const char *end = text ? strchr(text, '\n') : NULL;

    return end ? end + 1 : NULL;
}

static void copy_line(const char *text, char *out, size_t size)
{
    snprintf(out, size, "%.*s", text ? (int)strcspn(text, "\n") : 0, text ? text : "");
}

/* Returns what follows the four lines, or NULL. */
static const char *parse(const char *text, struct binding *out)
{
    const char *endpoint = next_line(text), *key_id = next_line(endpoint);

    out->is_recorded = endpoint != NULL;
    copy_line(endpoint, out->endpoint, sizeof out->endpoint);
    copy_line(key_id, out->key_id, sizeof out->key_id);
    return next_line(next_line(key_id));
}

static struct binding own_binding(const struct hf_archiver *a, const char *url)
{
    struct hf_object_config config = a->config.objects;
    struct binding own = {.is_recorded = true};
    char *endpoint;

    config.url = url;
    endpoint = hf_object_endpoint(&config);
    snprintf(own.endpoint, sizeof own.endpoint, "%s", endpoint);
    snprintf(own.key_id, sizeof own.key_id, "%s", a->config.keys ? hf_keys_id(a->config.keys) : "");
    hf_free(endpoint);
    return own;
}

char *hf_archiver_setting_for(struct hf_archiver *a, const char *url)
{
    struct binding own = own_binding(a, url);

    return hf_asprintf("%s\n%s\n%s\n%" PRIu64, url, own.endpoint, own.key_id, hf_state_applied_index(a->parts.state));
}

const char *hf_archiver_key_id(const struct hf_archiver *a)
{
    return a->binding.key_id;
}

/* ---- refusing -------------------------------------------------------------------------------------- */

static bool is_s3(const char *url)
{
    return hf_slice_is(hf_slice(url, strnlen(url, 5)), "s3://");
}

static const char *name_of(const char *endpoint)
{
    return *endpoint ? endpoint : "Amazon S3";
}

static void explain_refusal(const struct hf_archiver *a, const char *url, struct binding *b)
{
    struct binding own = own_binding(a, url);
    char *out = b->refusal;
    size_t size = sizeof b->refusal;

    if (!b->is_recorded) {
        if (is_s3(url) && !*own.endpoint && !hf_object_has_credentials(&a->config.objects))
            snprintf(out, size, "this node has neither archive-endpoint nor credentials for the archive");
    } else if (strcmp(b->endpoint, own.endpoint) != 0) {
        snprintf(out, size, "the archive is at %.100s, but this node's archive-endpoint is %.100s; " HINT,
                 name_of(b->endpoint), name_of(own.endpoint));
    } else if (!*b->key_id && *own.key_id) {
        snprintf(out, size,
                 "the archive is not encrypted, but this node has an archive-key-file; "
                 "remove that setting, or set another archive");
    } else if (*b->key_id && !(a->config.keys && hf_keys_contain(a->config.keys, b->key_id))) {
        snprintf(out, size, "the archive is encrypted with the key %s, but this node %s", b->key_id,
                 a->config.keys ? "lacks it in its archive-key-file" : "has no archive-key-file");
    }
}

struct binding archiver_binding_of(const struct hf_archiver *a)
{
    struct binding b = {0};
    const char *amended = parse(a->amendment, &b);
    char url[HF_ARCHIVER_URL_BYTES];

    if (!amended || !a->setting || strcmp(amended, a->setting) != 0)
        (void)parse(a->setting, &b);
    copy_line(a->setting, url, sizeof url);
    explain_refusal(a, url, &b);
    return b;
}

/* The history of this cluster exists since the probe of CONFIG SET. A restored or recovered cluster has none yet, but
 * finds that of its parent. */
int archiver_binding_recognize(const struct target *t, struct hf_object_call *call)
{
    struct hf_archive other = t->archive;
    struct hf_buf names = {0};
    bool is_known = false, is_locked = false;
    int rc = hf_archive_histories(&t->archive, &names, call);

    for (size_t at = 0; at < names.len; at += HF_ARCHIVE_HISTORY_SIZE)
        is_known = is_known || strcmp((const char *)names.data + at, t->archive.history) == 0;
    for (size_t at = 0; rc == 0 && !is_known && at < names.len; at += HF_ARCHIVE_HISTORY_SIZE) {
        struct hf_archive_head head;

        memcpy(other.history, names.data + at, sizeof other.history);
        rc = hf_archive_head_get(&other, &head, call);
        is_known = rc == 0;
        is_locked = is_locked || rc == HF_E_LOCKED;
        rc = hf_archive_is_permanent(rc) ? 0 : rc;
    }
    hf_buf_free(&names);
    if (rc != 0 || is_known || !(is_locked || is_s3(t->url)))
        return rc;
    snprintf(call->why, sizeof call->why, "%s; " HINT,
             is_locked ? "this node's archive-key-file does not match any history in the archive"
                       : "this node finds no history in the archive at its archive-endpoint");
    return HF_E_PERM;
}

/* ---- recording ------------------------------------------------------------------------------------- */

static void on_amended(struct hf_propose_req *req, enum hf_fate fate, struct hf_slice reply)
{
    (void)fate, (void)reply; /* the next tick repeats a write that has failed */
    ((struct hf_archiver *)req->data)->is_amending = false;
}

void archiver_propose_setting(struct hf_archiver *a, const char *name, const char *value)
{
    struct hf_slice words[] = {hf_slice_str(HF_COMMAND_SETTING), hf_slice_str(name), hf_slice_str(value)};

    if (a->is_amending)
        return;
    a->amend_req = (struct hf_propose_req){.data = a, .cb = on_amended};
    a->is_amending = hf_command_plan(hf_command_internal(words[0]), &a->plan, &(struct hf_args){words, 3}) == 0 &&
                     hf_propose(a->parts.proposer, &a->amend_req, &a->plan) == 0;
}

static void amend(struct hf_archiver *a)
{
    char *own = hf_archiver_setting_for(a, a->policy.url), *value = hf_asprintf("%s\n%s", own, a->setting);

    archiver_propose_setting(a, SETTING_STORE, value);
    hf_free(value);
    hf_free(own);
}

void archiver_binding_tick(struct hf_archiver *a)
{
    bool is_writing = a->led_term != 0 && a->upload && a->parting_until_ms == 0 &&
                      archiver_upload_index(a->upload) != 0 && !archiver_upload_is_failing(a->upload);
    const char *key_id = a->config.keys ? hf_keys_id(a->config.keys) : "";

    if (is_writing && (!a->binding.is_recorded || strcmp(a->binding.key_id, key_id) != 0))
        amend(a);
}
