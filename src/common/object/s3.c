/* s3.c: objects in a bucket of an S3-compatible service. libcurl signs the requests (AWS Signature Version 4).
 * Redirections are not followed. */
#include "object/internal.h"

#ifdef HF_HAS_CURL
#include "base/mem.h"
#include "base/util.h"
#include "libcurl/libcurl.h"

#include <inttypes.h>
#include <openssl/evp.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#define CONNECT_MS            5000L
#define SLOW_BYTES_PER_SECOND 1024L /* a transfer fails after SLOW_S below this rate */
#define SLOW_S                20L
#define BUFFER_BYTES          (256L << 10)
#define IDLE_HANDLES_MAX      8u
#define ERROR_BYTES_MAX       4096u       /* of a response */
#define LISTING_BYTES_MAX     (16u << 20) /* of a page of 1,000 names */
#define UNKNOWN               UINT64_MAX
#define SHA256_OF_NOTHING     "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"

struct s3 {
    struct hf_object_store store;
    const struct hf_libcurl *curl;
    char *bucket_url, *prefix, *region, *provider, *access_key, *secret_key, *session_token, *ca_file;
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
    char bucket_region[32]; /* from the response */
    /* PUT */
    const struct hf_object_source *source;
    struct hf_slice piece;
    uint64_t sent;
    int source_err;
    /* GET */
    struct hf_buf *into;
    size_t wanted, got;
    uint64_t offset, received;
    bool must_exist; /* the whole range */
    bool has_range;  /* the response has a Content-Range */
    uint64_t size;   /* of the object, or UNKNOWN */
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
        q->has_range = true;
        q->size = slash[1] != '*' ? strtoull(slash + 1, NULL, 10) : UNKNOWN;
    } else if (strncasecmp(line, "x-amz-bucket-region: ", 21) == 0) {
        snprintf(q->bucket_region, sizeof q->bucket_region, "%.*s", (int)strspn(line + 21, NAME_CHARS), line + 21);
    }
    return size * count;
}

/* Status 200 may come with the whole object, or with only the range. In the first case, this notes the size. */
static bool is_whole_object(struct request *q)
{
    curl_off_t length = -1;

    q->s3->curl->getinfo(q->easy, CURLINFO_CONTENT_LENGTH_DOWNLOAD_T, &length);
    if (q->status == 206 || q->has_range || (q->must_exist && length == (curl_off_t)q->wanted))
        return false;
    q->size = length >= 0 ? (uint64_t)length : UNKNOWN;
    return true;
}

static size_t on_response(char *bytes, size_t size, size_t count, void *data)
{
    struct request *q = data;
    size_t n = size * count, skipped = 0, taken;

    q->s3->curl->getinfo(q->easy, CURLINFO_RESPONSE_CODE, &q->status);
    if (!is_success(q->status) || !q->into) {
        if (q->error_body.len >= ERROR_BYTES_MAX)
            return 0;
        hf_buf_put(&q->error_body, bytes, n);
        return n;
    }
    if (is_whole_object(q) && q->received < q->offset)
        skipped = q->offset - q->received < n ? (size_t)(q->offset - q->received) : n;
    q->received += n;
    taken = n - skipped < q->wanted - q->got ? n - skipped : q->wanted - q->got;
    hf_buf_put(q->into, bytes + skipped, taken);
    q->got += taken;
    /* Less than n ends the transfer, unless the rest must be counted. */
    return q->size == UNKNOWN && !q->must_exist ? n : skipped + taken;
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

    q->headers = q->s3->curl->append(q->headers, line);
    hf_free(line);
}

/* With a query, the request is for the bucket and `name` is the prefix of a listing. Unless this fails, the caller must
 * call `perform`. */
static int prepare(struct request *q, const char *name, const char *query, const char *sha256)
{
    struct s3 *s = q->s3;
    const struct hf_libcurl *curl = s->curl;
    int err = object_check_name(name, query != NULL, q->call);

    if (err != 0)
        return err;
    pthread_mutex_lock(&s->lock);
    q->easy = s->n_idle != 0 ? s->idle[--s->n_idle] : curl->init();
    pthread_mutex_unlock(&s->lock);
    if (!q->easy)
        return object_fail(q->call, HF_E_NOMEM, "libcurl cannot be used");
    q->size = UNKNOWN;
    q->url =
        query ? hf_asprintf("%s/?%s", s->bucket_url, query) : hf_asprintf("%s/%s%s", s->bucket_url, s->prefix, name);
    if (*s->session_token)
        add_header(q, "x-amz-security-token", s->session_token);
    add_header(q, "x-amz-content-sha256", sha256); /* libcurl 7.88 does not add it */
    curl->setopt(q->easy, CURLOPT_URL, q->url);
    curl->setopt(q->easy, CURLOPT_NOSIGNAL, 1L);
    curl->setopt(q->easy, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
    curl->setopt(q->easy, CURLOPT_CONNECTTIMEOUT_MS, CONNECT_MS);
    curl->setopt(q->easy, CURLOPT_LOW_SPEED_LIMIT, SLOW_BYTES_PER_SECOND);
    curl->setopt(q->easy, CURLOPT_LOW_SPEED_TIME, SLOW_S);
    curl->setopt(q->easy, CURLOPT_BUFFERSIZE, BUFFER_BYTES);
    curl->setopt(q->easy, CURLOPT_ERRORBUFFER, q->curl_error);
    curl->setopt(q->easy, CURLOPT_HEADERFUNCTION, on_header);
    curl->setopt(q->easy, CURLOPT_HEADERDATA, q);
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

/* Omits the query of a listing. */
static int fail_request(struct request *q, int err, const char *reason)
{
    return object_fail(q->call, err, "%s %.*s: %s", q->method, (int)strcspn(q->url, "?"), q->url, reason);
}

static int classify(const struct request *q, const char *code)
{
    bool is_missing = q->status == 404 && strcmp(code, "NoSuchKey") == 0; /* and not a wrong bucket or server */

    if (q->status == 401 || q->status == 403 || strcmp(code, "ExpiredToken") == 0 || strcmp(code, "InvalidToken") == 0)
        return HF_E_PERM;
    if (q->source)
        return q->status == 412 ? HF_E_EXISTS : q->status == 409 || is_missing ? HF_E_AGAIN : HF_E_IO;
    return is_missing ? HF_E_NOENT : q->status == 416 ? HF_E_CORRUPT : HF_E_IO;
}

static int explain_status(struct request *q)
{
    char *code = object_xml_text(hf_buf_slice(&q->error_body), "Code");
    char *message = object_xml_text(hf_buf_slice(&q->error_body), "Message");
    struct hf_buf reason = {0};
    int err = classify(q, code ? code : "");

    hf_buf_printf(&reason, "status %ld", q->status);
    if (code)
        hf_buf_printf(&reason, " %.64s", code);
    if (*q->bucket_region && strcmp(q->bucket_region, q->s3->region) != 0)
        hf_buf_printf(&reason, " (the bucket is in the region %s, not %s)", q->bucket_region, q->s3->region);
    if (message)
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
        q->size = q->received;
    if (q->size == UNKNOWN)
        return fail_request(q, HF_E_IO, "the response lacks the size of the object");
    if (q->got < q->wanted && q->offset + q->got < q->size)
        return fail_request(q, HF_E_IO, "the response has only a part of the range");
    return 0;
}

static int explain(struct request *q, CURLcode rc)
{
    if (q->source_err != 0)
        return q->source_err;
    if (rc == CURLE_ABORTED_BY_CALLBACK)
        return object_fail(q->call, HF_E_CANCELED, "canceled");
    if (q->status >= 300)
        return explain_status(q);
    if (q->into && q->got == q->wanted && (q->must_exist || q->size != UNKNOWN))
        return 0;
    if (rc == CURLE_SSL_CONNECT_ERROR && strstr(q->curl_error, "wrong version number"))
        return fail_request(q, HF_E_CONN, "the server does not use TLS: its address must begin with http://");
    if (rc != CURLE_OK || !is_success(q->status))
        return fail_request(q, rc == CURLE_OPERATION_TIMEDOUT ? HF_E_TIMEOUT : HF_E_CONN,
                            *q->curl_error ? q->curl_error : q->s3->curl->describe(rc));
    return q->into ? check_length(q) : 0;
}

static int perform(struct request *q)
{
    struct s3 *s = q->s3;
    CURLcode rc;
    int err;

    s->curl->setopt(q->easy, CURLOPT_HTTPHEADER, q->headers);
    rc = s->curl->perform(q->easy);
    s->curl->getinfo(q->easy, CURLINFO_RESPONSE_CODE, &q->status);
    err = explain(q, rc);
    s->curl->reset(q->easy);
    pthread_mutex_lock(&s->lock);
    if (s->n_idle < IDLE_HANDLES_MAX) {
        s->idle[s->n_idle++] = q->easy;
        q->easy = NULL;
    }
    pthread_mutex_unlock(&s->lock);
    if (q->easy)
        s->curl->cleanup(q->easy);
    s->curl->free_list(q->headers);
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

static int upload(struct hf_object_store *store, const char *name, const struct hf_object_source *source,
                  bool may_replace, struct hf_object_call *call)
{
    struct request q = {.s3 = (struct s3 *)store, .call = call, .method = "PUT", .source = source};
    const struct hf_libcurl *curl = q.s3->curl;
    struct digests digests;
    int err;

    if (source->length > HF_OBJECT_BYTES_MAX)
        return object_fail(call, HF_E_LIMIT, "an object can have at most %" PRIu64 " bytes", HF_OBJECT_BYTES_MAX);
    if ((err = compute_digests(source, &digests, call)) != 0 || (err = prepare(&q, name, NULL, digests.sha256)) != 0)
        return err;
    if (!may_replace)
        add_header(&q, "If-None-Match", "*");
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
    int err = prepare(q, name, NULL, SHA256_OF_NOTHING);
    char range[48];

    if (err != 0)
        return err;
    if (q->wanted <= INT64_MAX - q->offset)
        snprintf(range, sizeof range, "%" PRIu64 "-%" PRIu64, q->offset, q->offset + q->wanted - 1);
    else
        snprintf(range, sizeof range, "%" PRIu64 "-", q->offset);
    q->s3->curl->setopt(q->easy, CURLOPT_RANGE, range);
    return perform(q);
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
    if (err != 0 && q.status == 416 && offset != 0 && size) { /* the range begins at or after the end */
        q = first_byte;
        err = download(&q, name);
        out->len = before;
    }
    if (err != 0)
        out->len = before;
    if (err != 0 && q.status != 416)
        return err;
    if (size)
        *size = err == 0 ? q.size : 0;
    return 0;
}

static int remove_object(struct hf_object_store *store, const char *name, struct hf_object_call *call)
{
    struct request q = {.s3 = (struct s3 *)store, .call = call, .method = "DELETE"};
    int err = prepare(&q, name, NULL, SHA256_OF_NOTHING);

    if (err != 0)
        return err;
    q.s3->curl->setopt(q.easy, CURLOPT_CUSTOMREQUEST, q.method);
    err = perform(&q);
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

static void put_encoded(struct hf_buf *query, const char *text)
{
    for (; *text != 0; text++)
        hf_buf_printf(query, strchr(NAME_CHARS "~", *text) ? "%c" : "%%%02X", (uint8_t)*text);
}

/* libcurl 7.88 signs the query as it is written, so the parameters must be sorted and in the canonical encoding. */
static char *query_of(const struct listing *l, const char *token)
{
    struct hf_buf query = {0};

    if (token) {
        hf_buf_printf(&query, "continuation-token=");
        put_encoded(&query, token);
        hf_buf_put_u8(&query, '&');
    }
    hf_buf_printf(&query, "delimiter=%%2F&encoding-type=url&list-type=2&prefix=");
    put_encoded(&query, l->s3->prefix);
    put_encoded(&query, l->prefix);
    if (!token && strcmp(l->after, l->prefix) > 0 && strncmp(l->after, l->prefix, strlen(l->prefix)) == 0) {
        hf_buf_printf(&query, "&start-after="); /* minio rejects one outside the prefix */
        put_encoded(&query, l->s3->prefix);
        put_encoded(&query, l->after);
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
    int err = prepare(&q, l->prefix, query, SHA256_OF_NOTHING);

    if (err == 0)
        err = perform(&q);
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
        s->curl->cleanup(s->idle[--s->n_idle]);
    pthread_mutex_destroy(&s->lock);
    hf_free(s->bucket_url);
    hf_free(s->prefix);
    hf_free(s->region);
    hf_free(s->session_token);
    hf_free(s->provider);
    hf_free(s->access_key);
    hf_free(s->secret_key);
    hf_free(s->ca_file);
    hf_free(s);
}

const char *object_open_s3(const struct hf_object_config *config, const struct object_location *location,
                           struct hf_object_store **out)
{
    const struct hf_libcurl *curl = hf_libcurl_load();
    struct s3 *s;

    if (!curl)
        return "S3 needs " HF_LIBCURL_MISSING;
    s = hf_malloc(sizeof *s);
    *s = (struct s3){.store = {.put = put,
                               .create = create,
                               .read = read_object,
                               .list = list,
                               .get = get,
                               .remove = remove_object,
                               .close = close_s3},
                     .curl = curl,
                     .bucket_url = hf_strdup(location->bucket_url),
                     .prefix = hf_strdup(location->prefix),
                     .region = hf_strdup(config->region),
                     .session_token = hf_strdup(config->session_token),
                     .provider = hf_asprintf("aws:amz:%s:s3", config->region),
                     .access_key = hf_strdup(config->access_key),
                     .secret_key = hf_strdup(config->secret_key),
                     .ca_file = hf_strdup(config->ca_file)};
    pthread_mutex_init(&s->lock, NULL);
    *out = &s->store;
    return NULL;
}

#else

const char *object_open_s3(const struct hf_object_config *config, const struct object_location *location,
                           struct hf_object_store **out)
{
    (void)config, (void)location, (void)out;
    return "S3 cannot be used: this program was built without libcurl";
}

#endif
