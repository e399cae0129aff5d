/* s3.c: objects in a bucket of an S3-compatible service. Redirections are not followed.
 *
 * Every request can be repeated. If an earlier attempt of a conditional write has succeeded unnoticed, the repetition
 * returns HF_E_EXISTS. Equal content would not prove that the object is this caller's, so it is not compared. */
#include "object/internal.h"

#include "base/backoff.h"
#include "base/mem.h"
#include "base/util.h"

#include <inttypes.h>
#include <openssl/evp.h>
#include <openssl/rand.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>
#include <time.h>

#define ATTEMPTS_MAX          7u
#define FIRST_PAUSE_MS        50 /* doubles with each attempt, and up to half of it is omitted at random */
#define LAST_PAUSE_MS         1600
#define RETRY_AFTER_S_MAX     5     /* of the pause that a service asks for */
#define REPEAT_MS             10000 /* see pause_before_repeating */
#define SLOW_BYTES_PER_SECOND 1024L /* a transfer fails after SLOW_S below this rate */
#define SLOW_S                20L
#define BUFFER_BYTES          (256L << 10)
#define IDLE_HANDLES_MAX      8u
#define IDLE_HANDLE_MS        60000
#define ERROR_BYTES_MAX       4096u       /* of a response */
#define LISTING_BYTES_MAX     (16u << 20) /* of a page of 1,000 names */
#define UNKNOWN               UINT64_MAX
#define SHA256_OF_NOTHING     "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"

/* It keeps its connection, its buffers and further descriptors. */
struct idle_handle {
    CURL *easy;
    int64_t since_ms;
};

struct s3 {
    struct hf_object_store store;
    struct object_credentials *credentials;
    char *bucket_url, *origin, *prefix, *region, *ca_file;
    _Atomic int64_t down_until_ms;             /* boot clock: before this time, requests are not repeated */
    pthread_mutex_t lock;                      /* guards the idle handles */
    struct idle_handle idle[IDLE_HANDLES_MAX]; /* the latest last */
    uint32_t n_idle;
};

/* What each attempt of a request begins anew. */
struct attempt {
    CURL *easy;
    struct curl_slist *headers;
    char curl_error[CURL_ERROR_SIZE];
    long status;
    struct hf_buf error_body;
    char bucket_region[32]; /* from the response */
    bool is_transient;      /* its failure */
    curl_off_t retry_after_s;
    /* PUT */
    struct hf_slice piece;
    uint64_t sent;
    int source_err;
    /* GET */
    size_t got;
    uint64_t received;
    bool has_range; /* the response has a Content-Range */
    uint64_t size;  /* of the object, or UNKNOWN */
};

struct request {
    struct s3 *s3;
    struct hf_object_call *call;
    const char *method;
    char *url;
    struct object_keys keys;
    struct attempt last;
    /* PUT */
    const struct hf_object_source *source;
    const char *sha256, *md5; /* NULL without a source */
    bool is_conditional;
    /* GET */
    struct hf_buf *into;
    char range[48]; /* "" = all */
    size_t wanted;
    uint64_t offset;
    bool must_exist; /* the whole range */
};

/* ---- libcurl's callbacks ------------------------------------------------------------------------- */

static bool is_success(long status)
{
    return status >= 200 && status < 300;
}

static size_t on_header(char *bytes, size_t size, size_t count, void *data)
{
    struct request *q = data;
    char line[128];
    const char *slash;

    snprintf(line, sizeof line, "%.*s", (int)(size * count), bytes);
    if (strncasecmp(line, "Content-Range:", 14) == 0 && (slash = strchr(line, '/')) != NULL) {
        q->last.has_range = true;
        q->last.size = slash[1] != '*' ? strtoull(slash + 1, NULL, 10) : UNKNOWN;
    } else if (strncasecmp(line, "x-amz-bucket-region: ", 21) == 0) {
        snprintf(q->last.bucket_region, sizeof q->last.bucket_region, "%.*s", (int)strspn(line + 21, NAME_CHARS),
                 line + 21);
    }
    return size * count;
}

/* Status 200 may come with the whole object, or with only the range. In the first case, this notes the size. */
static bool is_whole_object(struct request *q)
{
    curl_off_t length = -1;

    curl_easy_getinfo(q->last.easy, CURLINFO_CONTENT_LENGTH_DOWNLOAD_T, &length);
    if (q->last.status == 206 || q->last.has_range || (q->must_exist && length == (curl_off_t)q->wanted))
        return false;
    q->last.size = length >= 0 ? (uint64_t)length : UNKNOWN;
    return true;
}

static size_t on_response(char *bytes, size_t size, size_t count, void *data)
{
    struct request *q = data;
    size_t n = size * count, skipped = 0, taken;

    curl_easy_getinfo(q->last.easy, CURLINFO_RESPONSE_CODE, &q->last.status);
    if (!is_success(q->last.status) || !q->into) {
        if (q->last.error_body.len >= ERROR_BYTES_MAX)
            return 0;
        hf_buf_put(&q->last.error_body, bytes, n);
        return n;
    }
    if (is_whole_object(q) && q->last.received < q->offset)
        skipped = q->offset - q->last.received < n ? (size_t)(q->offset - q->last.received) : n;
    q->last.received += n;
    taken = n - skipped < q->wanted - q->last.got ? n - skipped : q->wanted - q->last.got;
    hf_buf_put(q->into, bytes + skipped, taken);
    q->last.got += taken;
    /* Less than n ends the transfer, unless the rest must be counted. */
    return q->last.size == UNKNOWN && !q->must_exist ? n : skipped + taken;
}

static size_t on_upload(char *into, size_t size, size_t count, void *data)
{
    struct request *q = data;
    size_t n;

    if (q->last.sent == q->source->length)
        return 0;
    if (q->last.piece.len == 0 &&
        (q->last.source_err = object_read_source(q->source, q->last.sent, &q->last.piece, q->call)) != 0)
        return CURL_READFUNC_ABORT;
    n = q->last.piece.len < size * count ? q->last.piece.len : size * count;
    memcpy(into, q->last.piece.ptr, n);
    q->last.piece = hf_slice(q->last.piece.ptr + n, q->last.piece.len - n);
    q->last.sent += n;
    return n;
}

/* libcurl repeats a request if the server has closed an idle connection. */
static int on_rewind(void *data, curl_off_t offset, int origin)
{
    struct request *q = data;

    if (offset != 0 || origin != SEEK_SET)
        return CURL_SEEKFUNC_FAIL;
    q->last.sent = q->last.piece.len = 0;
    return CURL_SEEKFUNC_OK;
}

/* ---- requests ------------------------------------------------------------------------------------ */

static void add_header(struct request *q, const char *name, const char *value)
{
    char *line = hf_asprintf("%s: %s", name, value);

    q->last.headers = curl_slist_append(q->last.headers, line);
    hf_free(line);
}

static int add_headers(struct request *q)
{
    const char *host = strstr(q->url, "://") + 3, *sha256 = q->sha256 ? q->sha256 : SHA256_OF_NOTHING;
    time_t now = (time_t)(object_wall_ms() / 1000);
    char date[32] = "", *authorization;
    const struct object_header headers[] = {{"Content-MD5", q->md5},
                                            {"Host", strstr(q->s3->origin, "://") + 3},
                                            {"If-None-Match", q->is_conditional ? "*" : NULL},
                                            {"x-amz-content-sha256", sha256},
                                            {"x-amz-date", date},
                                            {"x-amz-security-token", q->keys.token},
                                            {NULL, NULL}};
    struct tm tm;

    strftime(date, sizeof date, "%Y%m%dT%H%M%SZ", gmtime_r(&now, &tm));
    for (const struct object_header *h = headers; h->name; h++)
        if (h->value)
            add_header(q, h->name, h->value);
    if (!q->keys.access)
        return 0;
    authorization = object_sign(
        &(struct object_signing){q->method, q->s3->region, strchr(host, '/'), headers, date, sha256}, &q->keys);
    if (!authorization)
        return object_fail(q->call, HF_E_SYS, "OpenSSL cannot compute the signature");
    add_header(q, "Authorization", authorization);
    hf_free(authorization);
    return 0;
}

static void set_options(struct request *q)
{
    object_prepare_request(q->last.easy, q->url, q->s3->ca_file, q->call);
    curl_easy_setopt(q->last.easy, CURLOPT_CUSTOMREQUEST, q->method);
    curl_easy_setopt(q->last.easy, CURLOPT_HTTPHEADER, q->last.headers);
    curl_easy_setopt(q->last.easy, CURLOPT_RANGE, *q->range ? q->range : NULL);
    curl_easy_setopt(q->last.easy, CURLOPT_LOW_SPEED_LIMIT, SLOW_BYTES_PER_SECOND);
    curl_easy_setopt(q->last.easy, CURLOPT_LOW_SPEED_TIME, SLOW_S);
    curl_easy_setopt(q->last.easy, CURLOPT_BUFFERSIZE, BUFFER_BYTES);
    curl_easy_setopt(q->last.easy, CURLOPT_ERRORBUFFER, q->last.curl_error);
    curl_easy_setopt(q->last.easy, CURLOPT_HEADERFUNCTION, on_header);
    curl_easy_setopt(q->last.easy, CURLOPT_HEADERDATA, q);
    curl_easy_setopt(q->last.easy, CURLOPT_WRITEFUNCTION, on_response);
    curl_easy_setopt(q->last.easy, CURLOPT_WRITEDATA, q);
    if (!q->source)
        return;
    curl_easy_setopt(q->last.easy, CURLOPT_UPLOAD, 1L);
    curl_easy_setopt(q->last.easy, CURLOPT_INFILESIZE_LARGE, (curl_off_t)q->source->length);
    curl_easy_setopt(q->last.easy, CURLOPT_UPLOAD_BUFFERSIZE, BUFFER_BYTES);
    curl_easy_setopt(q->last.easy, CURLOPT_READFUNCTION, on_upload);
    curl_easy_setopt(q->last.easy, CURLOPT_READDATA, q);
    curl_easy_setopt(q->last.easy, CURLOPT_SEEKFUNCTION, on_rewind);
    curl_easy_setopt(q->last.easy, CURLOPT_SEEKDATA, q);
}

/* Omits the query of a listing. */
static int fail_request(struct request *q, int err, const char *reason)
{
    return object_fail(q->call, err, "%s %.*s: %s", q->method, (int)strcspn(q->url, "?"), q->url, reason);
}

static int classify(const struct request *q, const char *code)
{
    bool is_missing = q->last.status == 404 && strcmp(code, "NoSuchKey") == 0; /* and not a wrong bucket or server */

    if (q->last.status == 401 || q->last.status == 403 || strcmp(code, "ExpiredToken") == 0 ||
        strcmp(code, "InvalidToken") == 0)
        return HF_E_PERM;
    if (q->source)
        return q->last.status == 412 ? HF_E_EXISTS : q->last.status == 409 || is_missing ? HF_E_AGAIN : HF_E_IO;
    return is_missing ? HF_E_NOENT : q->last.status == 416 ? HF_E_CORRUPT : HF_E_IO;
}

static bool quotes_secret(const char *text, const struct object_keys *keys)
{
    return (keys->token && strstr(text, keys->token)) || (keys->secret && strstr(text, keys->secret));
}

static int explain_status(struct request *q)
{
    char *code = object_xml_text(hf_buf_slice(&q->last.error_body), "Code");
    char *message = object_xml_text(hf_buf_slice(&q->last.error_body), "Message");
    struct hf_buf reason = {0};
    int err = classify(q, code ? code : "");

    q->last.is_transient = object_is_transient_status(q->last.status) || err == HF_E_AGAIN ||
                           (code && strcmp(code, "RequestTimeout") == 0);
    curl_easy_getinfo(q->last.easy, CURLINFO_RETRY_AFTER, &q->last.retry_after_s);
    hf_buf_printf(&reason, "status %ld", q->last.status);
    if (code)
        hf_buf_printf(&reason, " %.64s", code);
    if (*q->last.bucket_region && strcmp(q->last.bucket_region, q->s3->region) != 0)
        hf_buf_printf(&reason, " (the bucket is in the region %s, not %s)", q->last.bucket_region, q->s3->region);
    if (message && !quotes_secret(message, &q->keys))
        hf_buf_printf(&reason, ": %.160s", message);
    hf_buf_put_u8(&reason, 0);
    fail_request(q, err, (const char *)reason.data);
    hf_buf_free(&reason);
    hf_free(code);
    hf_free(message);
    return err;
}

static int check_length(struct request *q)
{
    if (q->must_exist)
        return object_fail(q->call, HF_E_CORRUPT, "%s is too short", q->url);
    if (is_whole_object(q))
        q->last.size = q->last.received;
    if (q->last.size == UNKNOWN)
        return fail_request(q, HF_E_IO, "the response lacks the size of the object");
    if (q->last.got < q->wanted && q->offset + q->last.got < q->last.size)
        return fail_request(q, HF_E_IO, "the response has only a part of the range");
    return 0;
}

static int explain(struct request *q, CURLcode rc)
{
    if (q->last.source_err != 0)
        return q->last.source_err;
    if (rc == CURLE_ABORTED_BY_CALLBACK)
        return object_fail(q->call, HF_E_CANCELED, "canceled");
    if (q->last.status >= 300)
        return explain_status(q);
    if (q->into && q->last.got == q->wanted && (q->must_exist || q->last.size != UNKNOWN))
        return 0;
    if (rc == CURLE_SSL_CONNECT_ERROR && strstr(q->last.curl_error, "wrong version number"))
        return fail_request(q, HF_E_CONN, "the server does not use TLS: its address must begin with http://");
    q->last.is_transient = object_is_transient_failure(rc);
    if (rc != CURLE_OK || !is_success(q->last.status))
        return fail_request(q, rc == CURLE_OPERATION_TIMEDOUT ? HF_E_TIMEOUT : HF_E_CONN,
                            *q->last.curl_error ? q->last.curl_error : curl_easy_strerror(rc));
    return q->into ? check_length(q) : 0;
}

static CURL *take_handle(struct s3 *s)
{
    CURL *easy;

    pthread_mutex_lock(&s->lock);
    easy = s->n_idle != 0 ? s->idle[--s->n_idle].easy : curl_easy_init();
    pthread_mutex_unlock(&s->lock);
    return easy;
}

/* Also closes the handles that remain from an earlier burst of concurrent requests. */
static void return_handle(struct s3 *s, CURL *easy)
{
    CURL *surplus[IDLE_HANDLES_MAX];
    int64_t now_ms = object_boot_ms();
    uint32_t n = 0;

    curl_easy_reset(easy);
    pthread_mutex_lock(&s->lock);
    while (s->n_idle == IDLE_HANDLES_MAX || (s->n_idle != 0 && now_ms - s->idle[0].since_ms >= IDLE_HANDLE_MS)) {
        surplus[n++] = s->idle[0].easy;
        memmove(s->idle, s->idle + 1, --s->n_idle * sizeof *s->idle);
    }
    s->idle[s->n_idle++] = (struct idle_handle){easy, now_ms};
    pthread_mutex_unlock(&s->lock);
    while (n != 0)
        curl_easy_cleanup(surplus[--n]);
}

static int transfer(struct request *q)
{
    struct s3 *s = q->s3;
    int err;

    if ((q->last.easy = take_handle(s)) == NULL)
        return object_fail(q->call, HF_E_NOMEM, "libcurl cannot be used");
    if ((err = add_headers(q)) == 0) {
        CURLcode rc;

        set_options(q);
        rc = curl_easy_perform(q->last.easy);
        curl_easy_getinfo(q->last.easy, CURLINFO_RESPONSE_CODE, &q->last.status);
        err = explain(q, rc);
    }
    return_handle(s, q->last.easy);
    curl_slist_free_all(q->last.headers);
    hf_buf_free(&q->last.error_body);
    return err;
}

/* Appends nothing after an error. */
static int attempt(struct request *q, bool is_rejected)
{
    size_t before = q->into ? q->into->len : 0;
    int err = object_credentials_get(q->s3->credentials, is_rejected, &q->keys, q->call);

    q->last = (struct attempt){.size = UNKNOWN, .is_transient = err == HF_E_CONN || err == HF_E_TIMEOUT};
    if (err == 0)
        err = transfer(q);
    if (err != 0 && q->into)
        q->into->len = before;
    object_keys_free(&q->keys);
    return err;
}

/* The pause after the n-th attempt has failed with a transient error, or -1 if it is the last one. No attempt begins
 * later than REPEAT_MS after the first, except that a long transfer may be repeated once.
 *
 * After a request has failed in spite of that, the service counts as down for REPEAT_MS or until it responds. Requests
 * then fail after one attempt, so that they do not pile up behind each other's pauses. */
static int64_t pause_before_repeating(const struct request *q, unsigned n, int err, int64_t began_ms)
{
    int64_t now_ms = object_boot_ms(), ms = (int64_t)hf_backoff_ms(FIRST_PAUSE_MS, LAST_PAUSE_MS, n - 1);
    int64_t asked_ms = 1000 * (q->last.retry_after_s < RETRY_AFTER_S_MAX ? q->last.retry_after_s : RETRY_AFTER_S_MAX);
    uint16_t jitter = 0;

    (void)RAND_bytes((uint8_t *)&jitter, sizeof jitter);
    ms -= ms / 2 * jitter / UINT16_MAX;
    ms = ms > asked_ms ? ms : asked_ms;
    if (n < ATTEMPTS_MAX && (n > 1 || now_ms >= atomic_load(&q->s3->down_until_ms)) &&
        (now_ms + ms <= began_ms + REPEAT_MS || (n == 1 && err != HF_E_TIMEOUT)))
        return ms;
    atomic_store(&q->s3->down_until_ms, now_ms + REPEAT_MS);
    return -1;
}

static int repeat(struct request *q)
{
    int64_t began_ms = object_boot_ms();
    bool is_rejected = false;

    for (unsigned n = 1;; n++) {
        int err = attempt(q, is_rejected);
        int64_t ms;

        if (err == HF_E_PERM && q->last.status != 0 && !is_rejected &&
            object_credentials_are_renewable(q->s3->credentials)) {
            is_rejected = true;
            continue;
        }
        if (err == 0 || !q->last.is_transient) {
            if (q->last.status != 0)
                atomic_store(&q->s3->down_until_ms, 0);
            return err;
        }
        if ((ms = pause_before_repeating(q, n, err, began_ms)) < 0)
            return err;
        if ((err = object_pause(ms, q->call)) != 0)
            return err;
    }
}

/* With a query, the request is for the bucket and `name` is the prefix of a listing. */
static int perform(struct request *q, const char *name, const char *query)
{
    struct hf_buf url = {0};
    int err = object_check_name(name, query != NULL, q->call);

    if (err != 0)
        return err;
    hf_buf_printf(&url, "%s/", q->s3->bucket_url);
    if (!query)
        object_put_encoded(&url, q->s3->prefix, true);
    hf_buf_printf(&url, "%s%s", query ? "?" : name, query ? query : "");
    hf_buf_put_u8(&url, 0);
    q->url = (char *)url.data;
    err = repeat(q);
    hf_buf_free(&url);
    return err;
}

/* ---- operations ---------------------------------------------------------------------------------- */

struct digests {
    char sha256[65]; /* hex */
    char md5[25];    /* base64; "" if OpenSSL is restricted to FIPS */
};

/* The signature needs SHA-256, but some services check only Content-MD5. */
static int compute_digests(const struct hf_object_source *source, struct digests *out, struct hf_object_call *call)
{
    EVP_MD_CTX *sha256 = EVP_MD_CTX_new(), *md5 = EVP_MD_CTX_new();
    bool has_md5 = md5 && EVP_DigestInit_ex(md5, EVP_md5(), NULL);
    bool is_good = sha256 && EVP_DigestInit_ex(sha256, EVP_sha256(), NULL);
    uint8_t digest[EVP_MAX_MD_SIZE];
    struct hf_slice piece = {0};
    int err = 0;

    *out = (struct digests){0};
    for (uint64_t offset = 0; is_good && offset < source->length; offset += piece.len) {
        if ((err = object_read_source(source, offset, &piece, call)) != 0)
            break;
        is_good = EVP_DigestUpdate(sha256, piece.ptr, piece.len);
        has_md5 = has_md5 && EVP_DigestUpdate(md5, piece.ptr, piece.len);
    }
    if (is_good && EVP_DigestFinal_ex(sha256, digest, NULL))
        hf_format_hex(out->sha256, digest, 32);
    else
        err = object_fail(call, HF_E_SYS, "OpenSSL cannot compute SHA-256");
    if (has_md5 && EVP_DigestFinal_ex(md5, digest, NULL))
        EVP_EncodeBlock((uint8_t *)out->md5, digest, 16);
    EVP_MD_CTX_free(sha256);
    EVP_MD_CTX_free(md5);
    return err;
}

static int upload(struct hf_object_store *store, const char *name, const struct hf_object_source *source,
                  bool may_replace, struct hf_object_call *call)
{
    struct request q = {.s3 = (struct s3 *)store, .call = call, .method = "PUT", .source = source};
    struct digests digests;
    int err;

    if (source->length > HF_OBJECT_BYTES_MAX)
        return object_fail(call, HF_E_LIMIT, "an object can have at most %" PRIu64 " bytes", HF_OBJECT_BYTES_MAX);
    if ((err = compute_digests(source, &digests, call)) != 0)
        return err;
    q.sha256 = digests.sha256;
    q.md5 = *digests.md5 ? digests.md5 : NULL;
    q.is_conditional = !may_replace;
    return perform(&q, name, NULL);
}

static int put(struct hf_object_store *store, const char *name, const struct hf_object_source *source,
               struct hf_object_call *call)
{
    return upload(store, name, source, true, call);
}

static int create(struct hf_object_store *store, const char *name, const struct hf_object_source *source,
                  struct hf_object_call *call)
{
    return upload(store, name, source, false, call);
}

static int download(struct request *q, const char *name)
{
    if (q->wanted <= INT64_MAX - q->offset)
        snprintf(q->range, sizeof q->range, "%" PRIu64 "-%" PRIu64, q->offset, q->offset + q->wanted - 1);
    else
        snprintf(q->range, sizeof q->range, "%" PRIu64 "-", q->offset);
    return perform(q, name, NULL);
}

static int get(struct hf_object_store *store, const char *name, uint64_t offset, void *into, size_t n,
               struct hf_object_call *call)
{
    struct hf_buf fixed = {.data = into, .cap = n};
    struct request q = {.s3 = (struct s3 *)store,
                        .call = call,
                        .method = "GET",
                        .into = &fixed,
                        .wanted = n,
                        .offset = offset,
                        .must_exist = true};

    return download(&q, name);
}

static int read_object(struct hf_object_store *store, const char *name, uint64_t offset, size_t n_max,
                       struct hf_buf *out, uint64_t *size, struct hf_object_call *call)
{
    struct request first_byte = {.s3 = (struct s3 *)store, .call = call, .method = "GET", .into = out, .wanted = 1};
    struct request q = first_byte;
    size_t before = out->len;
    int err;

    q.offset = offset;
    q.wanted = n_max;
    err = download(&q, name);
    if (err != 0 && q.last.status == 416 && offset != 0 && size) { /* the range begins at or after the end */
        q = first_byte;
        err = download(&q, name);
        out->len = before;
    }
    if (err != 0 && q.last.status != 416)
        return err;
    if (size)
        *size = err == 0 ? q.last.size : 0;
    return 0;
}

static int remove_object(struct hf_object_store *store, const char *name, struct hf_object_call *call)
{
    struct request q = {.s3 = (struct s3 *)store, .call = call, .method = "DELETE"};
    int err = perform(&q, name, NULL);

    return err == HF_E_NOENT ? 0 : err;
}

/* ---- listings ------------------------------------------------------------------------------------ */

struct listing {
    struct s3 *s3;
    const char *prefix, *after;
    char *last; /* the greatest key so far */
    hf_object_visit *visit;
    void *data;
    struct hf_object_call *call;
};

/* The signature needs the parameters in this order. */
static char *query_of(const struct listing *l, const char *token)
{
    struct hf_buf query = {0};

    if (token) {
        hf_buf_printf(&query, "continuation-token=");
        object_put_encoded(&query, token, false);
        hf_buf_put_u8(&query, '&');
    }
    hf_buf_printf(&query, "delimiter=%%2F&encoding-type=url&list-type=2&prefix=");
    object_put_encoded(&query, l->s3->prefix, false);
    object_put_encoded(&query, l->prefix, false);
    if (!token && strcmp(l->after, l->prefix) > 0 && strncmp(l->after, l->prefix, strlen(l->prefix)) == 0) {
        hf_buf_printf(&query, "&start-after="); /* minio rejects one outside the prefix */
        object_put_encoded(&query, l->s3->prefix, false);
        object_put_encoded(&query, l->after, false);
    }
    hf_buf_put_u8(&query, 0);
    return (char *)query.data;
}

static int fail_listing(const struct listing *l, const char *reason)
{
    return object_fail(l->call, HF_E_IO, "cannot list %s/%s%s: %s", l->s3->bucket_url, l->s3->prefix, l->prefix,
                       reason);
}

static int fetch_page(const struct listing *l, const char *token, struct object_page *page)
{
    struct hf_buf xml = {0};
    struct request q = {.s3 = l->s3, .call = l->call, .method = "GET", .into = &xml, .wanted = LISTING_BYTES_MAX};
    char *query = query_of(l, token);
    int err = perform(&q, l->prefix, query);

    if (err == HF_E_NOENT || (err == 0 && !object_page_parse(page, hf_buf_slice(&xml))))
        err = fail_listing(l, "the response is not a valid listing of a bucket");
    else if (err == 0 && token && page->token && strcmp(token, page->token) == 0)
        err = fail_listing(l, "the service repeats a page");
    hf_buf_free(&xml);
    hf_free(query);
    return err;
}

static int visit_key(struct listing *l, struct hf_object_item item)
{
    size_t n = strlen(l->s3->prefix);
    const char *slash = strrchr(l->prefix, '/'), *last_part;
    int order = strcmp(item.name, l->last);

    if (strncmp(item.name, l->s3->prefix, n) != 0 || strncmp(item.name + n, l->prefix, strlen(l->prefix)) != 0)
        return fail_listing(l, "the service ignores the prefix");
    if (order < 0)
        return fail_listing(l, "the service does not sort the names");
    hf_free(l->last);
    l->last = hf_strdup(item.name);
    item.name += n;
    last_part = item.name + (slash ? slash + 1 - l->prefix : 0);
    /* A folder can appear on two pages. Consoles create an object with the name of the folder itself. */
    if (order == 0 || *last_part == 0 || *last_part == '.' || strcmp(item.name, l->after) <= 0)
        return 0;
    return l->visit(l->data, &item);
}

static int list(struct hf_object_store *store, const char *prefix, const char *after, hf_object_visit *visit,
                void *data, struct hf_object_call *call)
{
    char *first = hf_strdup(after ? after : ""); /* `visit` may change the caller's string */
    struct listing l = {(struct s3 *)store, prefix, first, hf_strdup(""), visit, data, call};
    struct object_page page = {0};
    int err;

    do {
        struct object_page previous = page;

        page = (struct object_page){0};
        err = fetch_page(&l, previous.token, &page);
        object_page_free(&previous);
        for (size_t i = 0; err == 0 && i < page.n; i++)
            err = visit_key(&l, page.items[i]);
    } while (err == 0 && page.token);
    object_page_free(&page);
    hf_free(l.last);
    hf_free(first);
    return err;
}

/* ---- the store ----------------------------------------------------------------------------------- */

static void close_s3(struct hf_object_store *store)
{
    struct s3 *s = (struct s3 *)store;

    while (s->n_idle != 0)
        curl_easy_cleanup(s->idle[--s->n_idle].easy);
    pthread_mutex_destroy(&s->lock);
    hf_free(s->bucket_url);
    hf_free(s->prefix);
    hf_free(s->region);
    hf_free(s->origin);
    object_credentials_free(s->credentials);
    hf_free(s->ca_file);
    hf_free(s);
}

struct hf_object_store *object_open_s3(const struct hf_object_config *config, const struct object_location *location,
                                       struct object_issuer *issuer)
{
    struct s3 *s = hf_malloc(sizeof *s);

    *s = (struct s3){.store = {.put = put,
                               .create = create,
                               .read = read_object,
                               .list = list,
                               .get = get,
                               .remove = remove_object,
                               .close = close_s3},
                     .bucket_url = hf_strdup(location->bucket_url),
                     .prefix = hf_strdup(location->prefix),
                     .region = hf_strdup(config->region),
                     .origin = object_origin(location->bucket_url),
                     .credentials = object_credentials_new(issuer),
                     .ca_file = hf_strdup(config->ca_file)};
    pthread_mutex_init(&s->lock, NULL);
    return &s->store;
}
