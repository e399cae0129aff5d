/* s3.c: objects in a bucket of an S3-compatible service. libcurl signs the requests (AWS Signature Version 4). It is
 * loaded on demand, because with its dependencies it takes 6 MB of memory. Redirections are not followed. */
#include "object/internal.h"

#ifdef HF_HAS_CURL
#include "base/mem.h"
#include "base/util.h"

#define CURL_DISABLE_TYPECHECK
#include <curl/curl.h>
#include <dlfcn.h>
#include <inttypes.h>
#include <openssl/evp.h>
#include <pthread.h>
#include <stdio.h>

#define CONNECT_MS            5000L
#define SLOW_BYTES_PER_SECOND 1024L /* a transfer fails after SLOW_S below this rate */
#define SLOW_S                20L
#define BUFFER_BYTES          (256L << 10)
#define IDLE_HANDLES_MAX      8u
#define ERROR_BYTES_MAX       4096u /* of a response */
#define SHA256_OF_NOTHING     "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"

struct library {
    CURLcode (*global_init)(long flags);
    CURL *(*init)(void);
    void (*reset)(CURL *easy);
    CURLcode (*setopt)(CURL *easy, CURLoption option, ...);
    CURLcode (*perform)(CURL *easy);
    CURLcode (*getinfo)(CURL *easy, CURLINFO info, ...);
    const char *(*describe)(CURLcode code);
    void (*cleanup)(CURL *easy);
    struct curl_slist *(*append)(struct curl_slist *list, const char *line);
    void (*free_list)(struct curl_slist *list);
};

struct s3 {
    struct hf_object_store store;
    struct library curl;
    char *url, *provider, *access_key, *secret_key, *ca_file;
    pthread_mutex_t lock;         /* guards the idle handles */
    CURL *idle[IDLE_HANDLES_MAX]; /* each keeps its connection */
    uint32_t n_idle;
};

struct request {
    struct s3 *s3;
    struct hf_object_call *call;
    const char *method;
    char *url;
    CURL *easy;
    struct curl_slist *headers;
    char curl_error[CURL_ERROR_SIZE];
    long status;
    struct hf_buf error_body;
    /* PUT */
    const struct hf_object_source *source;
    struct hf_slice piece;
    uint64_t sent;
    int source_err;
    /* GET */
    uint8_t *into;
    size_t wanted, got;
    uint64_t offset, received;
};

/* The library stays loaded: it may not be unloaded after its first use. */
static bool load(struct library *l)
{
    const struct {
        const char *name;
        void *to;
    } functions[] = {
        {"curl_global_init", &l->global_init},  {"curl_easy_init", &l->init},       {"curl_easy_reset", &l->reset},
        {"curl_easy_setopt", &l->setopt},       {"curl_easy_perform", &l->perform}, {"curl_easy_getinfo", &l->getinfo},
        {"curl_easy_strerror", &l->describe},   {"curl_easy_cleanup", &l->cleanup}, {"curl_slist_append", &l->append},
        {"curl_slist_free_all", &l->free_list},
    };
    void *library = dlopen("libcurl.so.4", RTLD_NOW | RTLD_LOCAL);

    for (size_t i = 0; library && i < sizeof functions / sizeof functions[0]; i++) {
        void *at = dlsym(library, functions[i].name);

        if (!at)
            return false;
        memcpy(functions[i].to, &at, sizeof at);
    }
    return library && l->global_init(CURL_GLOBAL_DEFAULT) == CURLE_OK;
}

/* ---- libcurl's callbacks ------------------------------------------------------------------------- */

static bool is_success(long status)
{
    return status >= 200 && status < 300;
}

/* Status 200 may come with the whole object, or with only the range; the length shows which. */
static uint64_t bytes_before_range(const struct request *q)
{
    curl_off_t length = -1;

    q->s3->curl.getinfo(q->easy, CURLINFO_CONTENT_LENGTH_DOWNLOAD_T, &length);
    return q->status == 206 || length == (curl_off_t)q->wanted ? 0 : q->offset;
}

static size_t on_response(char *bytes, size_t size, size_t count, void *data)
{
    struct request *q = data;
    size_t n = size * count, skipped = 0, taken;
    uint64_t before;

    q->s3->curl.getinfo(q->easy, CURLINFO_RESPONSE_CODE, &q->status);
    if (!is_success(q->status) || !q->into) {
        if (q->error_body.len >= ERROR_BYTES_MAX)
            return 0;
        hf_buf_put(&q->error_body, bytes, n);
        return n;
    }
    before = bytes_before_range(q);
    if (q->received < before)
        skipped = before - q->received < n ? (size_t)(before - q->received) : n;
    q->received += n;
    taken = n - skipped < q->wanted - q->got ? n - skipped : q->wanted - q->got;
    memcpy(q->into + q->got, bytes + skipped, taken);
    q->got += taken;
    return skipped + taken; /* less than n ends the transfer */
}

static size_t on_upload(char *into, size_t size, size_t count, void *data)
{
    struct request *q = data;
    size_t n;

    if (q->sent == q->source->length)
        return 0;
    if (q->piece.len == 0 && (q->source_err = object_read_source(q->source, q->sent, &q->piece, q->call)) != 0)
        return CURL_READFUNC_ABORT;
    n = q->piece.len < size * count ? q->piece.len : size * count;
    memcpy(into, q->piece.ptr, n);
    q->piece = hf_slice(q->piece.ptr + n, q->piece.len - n);
    q->sent += n;
    return n;
}

/* libcurl repeats a request if the server has closed an idle connection. */
static int on_rewind(void *data, curl_off_t offset, int origin)
{
    struct request *q = data;

    if (offset != 0 || origin != SEEK_SET)
        return CURL_SEEKFUNC_FAIL;
    q->sent = q->piece.len = 0;
    return CURL_SEEKFUNC_OK;
}

static int on_progress(void *data, curl_off_t a, curl_off_t b, curl_off_t c, curl_off_t d)
{
    (void)a, (void)b, (void)c, (void)d;
    return object_is_canceled(((struct request *)data)->call);
}

/* ---- requests ------------------------------------------------------------------------------------ */

static void add_header(struct request *q, const char *name, const char *value)
{
    char *line = hf_asprintf("%s: %s", name, value);

    q->headers = q->s3->curl.append(q->headers, line);
    hf_free(line);
}

/* Unless it fails, the caller must call `perform`. */
static int prepare(struct request *q, const char *name, const char *sha256)
{
    struct s3 *s = q->s3;
    const struct library *curl = &s->curl;
    int err = object_check_name(name, q->call);

    if (err != 0)
        return err;
    pthread_mutex_lock(&s->lock);
    q->easy = s->n_idle != 0 ? s->idle[--s->n_idle] : curl->init();
    pthread_mutex_unlock(&s->lock);
    if (!q->easy)
        return object_fail(q->call, HF_E_NOMEM, "libcurl cannot be used");
    q->url = hf_asprintf("%s/%s", s->url, name);
    add_header(q, "x-amz-content-sha256", sha256); /* libcurl 7.88 does not add it */
    curl->setopt(q->easy, CURLOPT_URL, q->url);
    curl->setopt(q->easy, CURLOPT_NOSIGNAL, 1L);
    curl->setopt(q->easy, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
    curl->setopt(q->easy, CURLOPT_CONNECTTIMEOUT_MS, CONNECT_MS);
    curl->setopt(q->easy, CURLOPT_LOW_SPEED_LIMIT, SLOW_BYTES_PER_SECOND);
    curl->setopt(q->easy, CURLOPT_LOW_SPEED_TIME, SLOW_S);
    curl->setopt(q->easy, CURLOPT_BUFFERSIZE, BUFFER_BYTES);
    curl->setopt(q->easy, CURLOPT_ERRORBUFFER, q->curl_error);
    curl->setopt(q->easy, CURLOPT_WRITEFUNCTION, on_response);
    curl->setopt(q->easy, CURLOPT_WRITEDATA, q);
    curl->setopt(q->easy, CURLOPT_XFERINFOFUNCTION, on_progress);
    curl->setopt(q->easy, CURLOPT_XFERINFODATA, q);
    curl->setopt(q->easy, CURLOPT_NOPROGRESS, 0L);
    if (*s->ca_file) {
        curl->setopt(q->easy, CURLOPT_CAINFO, s->ca_file);
        curl->setopt(q->easy, CURLOPT_CAPATH, NULL);
    }
    if (*s->access_key) {
        curl->setopt(q->easy, CURLOPT_AWS_SIGV4, s->provider);
        curl->setopt(q->easy, CURLOPT_USERNAME, s->access_key);
        curl->setopt(q->easy, CURLOPT_PASSWORD, s->secret_key);
    }
    return 0;
}

/* Copies the text after a tag of the XML document that describes an error, or "". */
static void find_element(struct hf_buf *body, const char *tag, char *out, size_t cap)
{
    const char *at;

    *hf_buf_reserve(body, 1) = 0;
    at = strstr((const char *)body->data, tag);
    at = at ? at + strlen(tag) : "";
    snprintf(out, cap, "%.*s", (int)strcspn(at, "<"), at);
}

static int explain_status(struct request *q)
{
    char code[64], message[160];
    int err = HF_E_IO;

    find_element(&q->error_body, "<Code>", code, sizeof code);
    find_element(&q->error_body, "<Message>", message, sizeof message);
    if (q->status == 401 || q->status == 403)
        err = HF_E_PERM;
    else if (q->status == 404 && strcmp(code, "NoSuchKey") == 0) /* and not a wrong bucket or server */
        err = HF_E_NOENT;
    else if (q->status == 416)
        err = HF_E_CORRUPT;
    return object_fail(q->call, err, "%s %s: status %ld%s%s%s%s", q->method, q->url, q->status, *code ? " " : "", code,
                       *message ? ": " : "", message);
}

static int explain(struct request *q, CURLcode rc)
{
    if (q->source_err != 0)
        return q->source_err;
    if (rc == CURLE_ABORTED_BY_CALLBACK)
        return object_fail(q->call, HF_E_CANCELED, "canceled");
    if (q->status >= 300)
        return explain_status(q);
    if (q->into && q->got == q->wanted)
        return 0;
    if (rc != CURLE_OK || !is_success(q->status))
        return object_fail(q->call, rc == CURLE_OPERATION_TIMEDOUT ? HF_E_TIMEOUT : HF_E_CONN, "%s %s: %s", q->method,
                           q->url, *q->curl_error ? q->curl_error : q->s3->curl.describe(rc));
    return q->into ? object_fail(q->call, HF_E_CORRUPT, "%s is too short", q->url) : 0;
}

static int perform(struct request *q)
{
    struct s3 *s = q->s3;
    CURLcode rc;
    int err;

    s->curl.setopt(q->easy, CURLOPT_HTTPHEADER, q->headers);
    rc = s->curl.perform(q->easy);
    s->curl.getinfo(q->easy, CURLINFO_RESPONSE_CODE, &q->status);
    err = explain(q, rc);
    s->curl.reset(q->easy);
    pthread_mutex_lock(&s->lock);
    if (s->n_idle < IDLE_HANDLES_MAX) {
        s->idle[s->n_idle++] = q->easy;
        q->easy = NULL;
    }
    pthread_mutex_unlock(&s->lock);
    if (q->easy)
        s->curl.cleanup(q->easy);
    s->curl.free_list(q->headers);
    hf_buf_free(&q->error_body);
    hf_free(q->url);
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

static int put(struct hf_object_store *store, const char *name, const struct hf_object_source *source,
               struct hf_object_call *call)
{
    struct request q = {.s3 = (struct s3 *)store, .call = call, .method = "PUT", .source = source};
    const struct library *curl = &q.s3->curl;
    struct digests digests;
    int err;

    if (source->length > HF_OBJECT_BYTES_MAX)
        return object_fail(call, HF_E_LIMIT, "an object can have at most %" PRIu64 " bytes", HF_OBJECT_BYTES_MAX);
    if ((err = compute_digests(source, &digests, call)) != 0 || (err = prepare(&q, name, digests.sha256)) != 0)
        return err;
    if (*digests.md5)
        add_header(&q, "Content-MD5", digests.md5);
    curl->setopt(q.easy, CURLOPT_UPLOAD, 1L);
    curl->setopt(q.easy, CURLOPT_INFILESIZE_LARGE, (curl_off_t)source->length);
    curl->setopt(q.easy, CURLOPT_UPLOAD_BUFFERSIZE, BUFFER_BYTES);
    curl->setopt(q.easy, CURLOPT_READFUNCTION, on_upload);
    curl->setopt(q.easy, CURLOPT_READDATA, &q);
    curl->setopt(q.easy, CURLOPT_SEEKFUNCTION, on_rewind);
    curl->setopt(q.easy, CURLOPT_SEEKDATA, &q);
    return perform(&q);
}

static int get(struct hf_object_store *store, const char *name, uint64_t offset, void *into, size_t n,
               struct hf_object_call *call)
{
    struct request q = {
        .s3 = (struct s3 *)store, .call = call, .method = "GET", .into = into, .wanted = n, .offset = offset};
    int err = prepare(&q, name, SHA256_OF_NOTHING);
    char range[48];

    if (err != 0)
        return err;
    snprintf(range, sizeof range, "%" PRIu64 "-%" PRIu64, offset, offset + n - 1);
    q.s3->curl.setopt(q.easy, CURLOPT_RANGE, range);
    return perform(&q);
}

static int remove_object(struct hf_object_store *store, const char *name, struct hf_object_call *call)
{
    struct request q = {.s3 = (struct s3 *)store, .call = call, .method = "DELETE"};
    int err = prepare(&q, name, SHA256_OF_NOTHING);

    if (err != 0)
        return err;
    q.s3->curl.setopt(q.easy, CURLOPT_CUSTOMREQUEST, q.method);
    err = perform(&q);
    return err == HF_E_NOENT ? 0 : err;
}

static void close_s3(struct hf_object_store *store)
{
    struct s3 *s = (struct s3 *)store;

    while (s->n_idle != 0)
        s->curl.cleanup(s->idle[--s->n_idle]);
    pthread_mutex_destroy(&s->lock);
    hf_free(s->url);
    hf_free(s->provider);
    hf_free(s->access_key);
    hf_free(s->secret_key);
    hf_free(s->ca_file);
    hf_free(s);
}

const char *object_open_s3(const struct hf_object_config *config, struct hf_object_store **out)
{
    int n = (int)strlen(config->url);
    struct library curl;
    struct s3 *s;

    if (!load(&curl))
        return "S3 needs libcurl, which is not installed (in Debian the package libcurl4)";
    s = hf_malloc(sizeof *s);
    *s = (struct s3){.store = {.put = put, .get = get, .remove = remove_object, .close = close_s3},
                     .curl = curl,
                     .url = hf_asprintf("%.*s", n - (config->url[n - 1] == '/'), config->url),
                     .provider = hf_asprintf("aws:amz:%s:s3", config->region),
                     .access_key = hf_strdup(config->access_key),
                     .secret_key = hf_strdup(config->secret_key),
                     .ca_file = hf_strdup(config->ca_file)};
    pthread_mutex_init(&s->lock, NULL);
    *out = &s->store;
    return NULL;
}

#else

const char *object_open_s3(const struct hf_object_config *config, struct hf_object_store **out)
{
    (void)config, (void)out;
    return "S3 cannot be used: this program was built without libcurl";
}

#endif
