/* credentials.c: obtains temporary keys from their issuer, and renews them before they expire. A request does that on
 * its own thread and without the lock, so that it can be canceled and delays no other request. */
#include "object/internal.h"

#include "base/log.h"
#include "base/mem.h"
#include "base/text.h"

#include <pthread.h>

#define REQUEST_MS     10000L
#define TEXT_BYTES_MAX (1u << 20) /* of a file or a response */
#define MARGIN_MS      300000 /* before their expiration, keys are renewed; the instance role has new ones by then */
#define PERIOD_MS_MIN  1000   /* also that of a file */
#define PERIOD_MS_MAX  3600000
#define POSTPONE_MS    30000 /* after a renewal has failed, while the keys are still valid */

struct object_credentials {
    struct object_issuer issuer;
    pthread_mutex_t lock; /* guards the following */
    struct object_keys keys;
    int64_t due_ms, rejected_ms; /* boot clock: the next renewal; the last one that a rejection has caused */
};

/* ---- issuers ------------------------------------------------------------------------------------- */

/* One attempt to obtain keys. */
struct renewal {
    const struct object_issuer *issuer;
    struct hf_object_call *call;
    struct hf_buf text; /* the last file or response, followed by a zero byte */
};

static int fail(const struct renewal *r, int err, const char *source, const char *reason)
{
    return object_fail(r->call, err, "cannot get credentials from %.*s: %s", (int)strcspn(source, "?"), source, reason);
}

static int read_file(struct renewal *r)
{
    char why[160];

    return hf_text_read(r->issuer->path, TEXT_BYTES_MAX, &r->text, why, sizeof why) == 0
               ? 0
               : fail(r, HF_E_PERM, r->issuer->path, why);
}

static char *first_line(const struct renewal *r)
{
    const char *text = (const char *)r->text.data + strspn((const char *)r->text.data, " \t\r\n");
    size_t n = strcspn(text, "\r\n");

    while (n > 0 && (text[n - 1] == ' ' || text[n - 1] == '\t'))
        n--;
    return hf_asprintf("%.*s", (int)n, text);
}

static size_t on_response(char *bytes, size_t size, size_t count, void *data)
{
    struct hf_buf *text = data;

    if (text->len > TEXT_BYTES_MAX)
        return 0;
    hf_buf_put(text, bytes, size * count);
    return size * count;
}

/* Only the code of an error is quoted, because its message may contain the token. */
static int explain_status(const struct renewal *r, const char *url, long status)
{
    char *code = object_xml_text(hf_buf_slice(&r->text), "Code");
    bool has_code = code && strlen(code) <= 40 && code[strspn(code, ALPHANUMERIC)] == 0;
    bool is_transient = object_is_transient_status(status) ||
                        (has_code && (strcmp(code, "Throttling") == 0 || strcmp(code, "IDPCommunicationError") == 0));
    char *reason = hf_asprintf("status %ld%s%s", status, has_code ? " " : "", has_code ? code : "");
    int err = fail(r, is_transient ? HF_E_CONN : HF_E_PERM, url, reason);

    hf_free(reason);
    hf_free(code);
    return err;
}

/* Without a body, the method is GET. `header` may be NULL. */
static int request(struct renewal *r, const char *method, const char *url, const char *header, const char *body)
{
    CURL *easy = curl_easy_init();
    struct curl_slist *headers;
    long status = 0;
    CURLcode rc;

    if (!easy)
        return object_fail(r->call, HF_E_NOMEM, "libcurl cannot be used");
    headers = header ? curl_slist_append(NULL, header) : NULL;
    r->text.len = 0;
    object_prepare_request(easy, url, r->issuer->ca_file, r->call);
    if (r->issuer->kind != ISSUER_WEB_IDENTITY) /* the service is on this machine */
        curl_easy_setopt(easy, CURLOPT_PROXY, "");
    if (body)
        curl_easy_setopt(easy, CURLOPT_POSTFIELDS, body);
    curl_easy_setopt(easy, CURLOPT_CUSTOMREQUEST, method);
    curl_easy_setopt(easy, CURLOPT_HTTPHEADER, headers);
    curl_easy_setopt(easy, CURLOPT_TIMEOUT_MS, REQUEST_MS);
    curl_easy_setopt(easy, CURLOPT_WRITEFUNCTION, on_response);
    curl_easy_setopt(easy, CURLOPT_WRITEDATA, &r->text);
    rc = curl_easy_perform(easy);
    curl_easy_getinfo(easy, CURLINFO_RESPONSE_CODE, &status);
    curl_easy_cleanup(easy);
    curl_slist_free_all(headers);
    *hf_buf_reserve(&r->text, 1) = 0;
    if (rc == CURLE_ABORTED_BY_CALLBACK)
        return object_fail(r->call, HF_E_CANCELED, "canceled");
    if (rc == CURLE_OPERATION_TIMEDOUT)
        return fail(r, HF_E_TIMEOUT, url, curl_easy_strerror(rc));
    if (rc != CURLE_OK)
        return fail(r, object_is_transient_failure(rc) ? HF_E_CONN : HF_E_PERM, url, curl_easy_strerror(rc));
    return status == 200 ? 0 : explain_status(r, url, status);
}

static int ask_container(struct renewal *r)
{
    const struct object_issuer *issuer = r->issuer;
    int err = issuer->path ? read_file(r) : 0;
    char *token, *header;

    if (err != 0)
        return err;
    token = issuer->path ? first_line(r) : hf_strdup(issuer->token ? issuer->token : "");
    header = hf_asprintf("Authorization: %s", token);
    err = strpbrk(token, "\r\n") ? fail(r, HF_E_PERM, issuer->url, "the authorization token contains a line break")
                                 : request(r, "GET", issuer->url, *token ? header : NULL, NULL);
    hf_free(header);
    hf_free(token);
    return err;
}

static int ask_sts(struct renewal *r)
{
    struct hf_buf form = {0};
    int err = read_file(r);
    char *token;

    if (err != 0)
        return err;
    token = first_line(r);
    hf_buf_printf(&form, "Action=AssumeRoleWithWebIdentity&Version=2011-06-15&RoleArn=");
    object_put_encoded(&form, r->issuer->role, false);
    hf_buf_printf(&form, "&RoleSessionName=");
    object_put_encoded(&form, r->issuer->name, false);
    hf_buf_printf(&form, "&WebIdentityToken=");
    object_put_encoded(&form, token, false);
    hf_buf_put_u8(&form, 0);
    err = request(r, "POST", r->issuer->url, NULL, (const char *)form.data);
    hf_buf_free(&form);
    hf_free(token);
    return err;
}

/* Version 2 of the metadata service: a session token, the name of the role, and its keys. */
static int ask_instance(struct renewal *r)
{
    char *url = hf_asprintf("%s/latest/api/token", r->issuer->url), *header, *line;
    int err = request(r, "PUT", url, "X-aws-ec2-metadata-token-ttl-seconds: 60", "");

    hf_free(url);
    if (err != 0)
        return err;
    line = first_line(r);
    header = hf_asprintf("X-aws-ec2-metadata-token: %s", line);
    hf_free(line);
    url = hf_asprintf("%s/latest/meta-data/iam/security-credentials/", r->issuer->url);
    if ((err = request(r, "GET", url, header, NULL)) == 0) {
        char *role = first_line(r), *role_url = hf_asprintf("%s%s", url, role);

        err = *role && role[strspn(role, NAME_CHARS "+=,@")] == 0
                  ? request(r, "GET", role_url, header, NULL)
                  : fail(r, HF_E_PERM, url, "the response is not the name of a role");
        hf_free(role_url);
        hf_free(role);
    }
    hf_free(header);
    hf_free(url);
    return err;
}

static int obtain(const struct object_credentials *c, struct object_keys *out, struct hf_object_call *call)
{
    static int (*const fetch[])(struct renewal *) = {[ISSUER_FILE] = read_file,
                                                     [ISSUER_CONTAINER] = ask_container,
                                                     [ISSUER_WEB_IDENTITY] = ask_sts,
                                                     [ISSUER_INSTANCE] = ask_instance};
    const struct object_issuer *issuer = &c->issuer;
    struct renewal r = {.issuer = issuer, .call = call};
    int err = fetch[issuer->kind](&r);
    const char *problem = NULL;

    if (err == 0 && issuer->kind == ISSUER_FILE)
        problem = object_keys_from_file((char *)r.text.data, issuer->name, out);
    else if (err == 0 && issuer->kind == ISSUER_WEB_IDENTITY)
        problem = object_keys_from_xml(hf_buf_slice(&r.text), out);
    else if (err == 0)
        problem = object_keys_from_json(hf_buf_slice(&r.text), out);
    hf_buf_free(&r.text);
    return problem ? fail(&r, HF_E_PERM, issuer->url ? issuer->url : issuer->path, problem) : err;
}

/* ---- renewal ------------------------------------------------------------------------------------- */

/* Half of the remaining lifetime of the keys, or more if MARGIN_MS remains then. */
static int64_t period_ms(const struct object_credentials *c, int64_t ms_max)
{
    int64_t left_ms = c->keys.expires_ms != 0 ? c->keys.expires_ms - object_wall_ms() : MARGIN_MS;
    int64_t ms = left_ms > 2 * (int64_t)MARGIN_MS ? left_ms - MARGIN_MS : left_ms / 2;

    return c->issuer.kind == ISSUER_FILE || ms < PERIOD_MS_MIN ? PERIOD_MS_MIN : ms < ms_max ? ms : ms_max;
}

static bool has_valid_keys(const struct object_credentials *c)
{
    return c->keys.access && (c->keys.expires_ms == 0 || object_wall_ms() < c->keys.expires_ms);
}

/* Called with the lock, which it releases meanwhile. Keys that seem to have expired on arrival are used, because only
 * the store can judge that. */
static int renew(struct object_credentials *c, bool is_rejected, struct hf_object_call *call)
{
    struct object_keys keys = {0};
    int err;

    if (has_valid_keys(c))
        c->due_ms = object_boot_ms() + period_ms(c, POSTPONE_MS);
    pthread_mutex_unlock(&c->lock);
    err = obtain(c, &keys, call);
    pthread_mutex_lock(&c->lock);
    if (is_rejected && (err == HF_E_CONN || err == HF_E_TIMEOUT)) /* the caller repeats it */
        return err;
    if (is_rejected)
        c->rejected_ms = object_boot_ms();
    if (err == 0) {
        object_keys_free(&c->keys);
        c->keys = keys;
        c->due_ms = object_boot_ms() + period_ms(c, PERIOD_MS_MAX);
        return 0;
    }
    object_keys_free(&keys);
    if (err == HF_E_CANCELED || !has_valid_keys(c))
        return err;
    HF_LOG_WARN("object", "the credentials cannot be renewed; the previous ones remain in use", "error=\"%s\"",
                call->why);
    return 0;
}

int object_credentials_get(struct object_credentials *c, bool is_rejected, struct object_keys *out,
                           struct hf_object_call *call)
{
    const struct object_keys *keys = object_credentials_are_renewable(c) ? &c->keys : &c->issuer.keys;
    int64_t now_ms = object_boot_ms();
    int err = 0;

    pthread_mutex_lock(&c->lock);
    /* A missing permission must not flood the service. */
    is_rejected = is_rejected && (c->issuer.kind == ISSUER_FILE || now_ms >= c->rejected_ms + PERIOD_MS_MIN);
    if (object_credentials_are_renewable(c) && (is_rejected || now_ms >= c->due_ms))
        err = renew(c, is_rejected, call);
    *out = err == 0 ? object_keys_of(keys->access, keys->secret, keys->token) : (struct object_keys){0};
    pthread_mutex_unlock(&c->lock);
    return err;
}

bool object_credentials_are_renewable(const struct object_credentials *c)
{
    return c->issuer.kind != ISSUER_FIXED;
}

struct object_credentials *object_credentials_new(struct object_issuer *issuer)
{
    struct object_credentials *c = hf_calloc(1, sizeof *c);

    c->issuer = *issuer;
    *issuer = (struct object_issuer){0};
    pthread_mutex_init(&c->lock, NULL);
    return c;
}

void object_credentials_free(struct object_credentials *c)
{
    pthread_mutex_destroy(&c->lock);
    object_keys_free(&c->keys);
    object_issuer_free(&c->issuer);
    hf_free(c);
}
