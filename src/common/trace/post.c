/* post.c: see post.h. */
#include "trace/post.h"

#include "base/mem.h"
#include "base/percent.h"
#include "base/util.h"

#include <curl/curl.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Longer than a collector takes, and shorter than a node may take to stop. */
#define ANSWER_MS 3000L
/* The rest of a longer response is discarded. */
#define RESPONSE_BYTES_MAX (4u << 20)

struct hf_post {
    CURL *easy;
    struct curl_slist *headers;
};

/* ---- headers ------------------------------------------------------------------------------------------ */

/* The percent-decoded text without the blanks around it; NULL if it has a control character, which could end the
 * header and begin another one. */
static char *decode(const char *text, size_t len)
{
    char *plain = hf_asprintf("%.*s", (int)len, text), *out;
    bool is_valid = strstr(plain, "%00") == NULL;
    int n = 0, at = 0;

    (void)hf_percent_decode(plain);
    for (; plain[n] != 0; n++)
        is_valid = is_valid && (plain[n] == '\t' || ((uint8_t)plain[n] >= ' ' && plain[n] != 0x7f));
    while (n > 0 && (plain[n - 1] == ' ' || plain[n - 1] == '\t'))
        n--;
    while (at < n && (plain[at] == ' ' || plain[at] == '\t'))
        at++;
    out = is_valid ? hf_asprintf("%.*s", n - at, plain + at) : NULL;
    hf_free(plain);
    return out;
}

/* RFC 9110, section 5.6.2 */
static bool is_token(const char *text)
{
    return *text &&
           !text[strspn(text, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789!#$%&'*+-.^_`|~")];
}

/* Returns NULL, or what is wrong. The message quotes nothing, because headers carry credentials. */
static const char *add_header(struct hf_post *p, const char *text, size_t len)
{
    size_t name_len = strcspn(text, "=");
    const char *problem = NULL;
    char *name, *value;

    if (name_len >= len)
        return "must have the form NAME=VALUE,NAME=VALUE; write a comma in a value as %2C";
    name = decode(text, name_len);
    value = decode(text + name_len + 1, len - name_len - 1);
    if (name == NULL || !is_token(name)) {
        problem = "has a NAME in NAME=VALUE that is not valid for an HTTP header";
    } else if (value == NULL) {
        problem = "has a control character, such as a line break, in a value";
    } else {
        char *line = hf_asprintf("%s%s%s", name, *value ? ": " : ";", value); /* libcurl omits "NAME:" */

        p->headers = curl_slist_append(p->headers, line);
        hf_free(line);
    }
    hf_free(name);
    hf_free(value);
    return problem;
}

static const char *add_headers(struct hf_post *p, const char *text)
{
    const char *problem = NULL;

    p->headers = curl_slist_append(NULL, "Content-Type: application/json");
    while (problem == NULL && *(text += strspn(text, ", \t"))) {
        size_t len = strcspn(text, ",");

        problem = add_header(p, text, len);
        text += len;
    }
    return problem;
}

/* ---- requests ----------------------------------------------------------------------------------------- */

static size_t collect(char *bytes, size_t size, size_t n, void *data)
{
    struct hf_buf *response = data;

    if (response->len < RESPONSE_BYTES_MAX)
        hf_buf_put(response, bytes, size * n);
    return size * n;
}

int hf_post_open(const char *url, const char *headers, struct hf_post **out, char *why, size_t why_size)
{
    struct hf_post *p = hf_calloc(1, sizeof *p);
    const char *problem;

    if (strncmp(url, "http://", 7) != 0 && strncmp(url, "https://", 8) != 0) {
        snprintf(why, why_size, "otlp-endpoint must begin with http:// or https://, as in http://127.0.0.1:4318");
    } else if ((p->easy = curl_easy_init()) == NULL) {
        snprintf(why, why_size, "libcurl cannot be used");
    } else if ((problem = add_headers(p, headers)) != NULL) {
        snprintf(why, why_size, "otlp-headers %s", problem);
    } else {
        curl_easy_setopt(p->easy, CURLOPT_URL, url);
        curl_easy_setopt(p->easy, CURLOPT_HTTPHEADER, p->headers);
        curl_easy_setopt(p->easy, CURLOPT_TIMEOUT_MS, ANSWER_MS);
        curl_easy_setopt(p->easy, CURLOPT_NOSIGNAL, 1L);
        curl_easy_setopt(p->easy, CURLOPT_WRITEFUNCTION, collect);
        *out = p;
        return 0;
    }
    hf_post_close(p);
    return HF_E_INVALID;
}

/* A response of status 2xx that is empty or not JSON reports no rejections. */
static void read_partial_success(const json_t *response, struct hf_post_result *out)
{
    const json_t *partial = json_object_get(response, "partialSuccess");
    const json_t *count = json_object_get(partial, "rejectedSpans");
    const char *message = json_string_value(json_object_get(partial, "errorMessage"));
    /* A 64-bit integer may be a string or a number. */
    long long n = json_is_string(count) ? strtoll(json_string_value(count), NULL, 10) : json_integer_value(count);

    out->n_rejected = n > 0 ? (uint64_t)n : 0;
    if (message != NULL && *message)
        snprintf(out->why, sizeof out->why, "%s", message);
    else if (n > 0)
        snprintf(out->why, sizeof out->why, "the collector gave no reason");
}

static void read_response(const struct hf_post *p, const struct hf_buf *body, struct hf_post_result *out)
{
    json_t *response = body->len != 0 ? json_loadb((const char *)body->data, body->len, 0, NULL) : NULL;
    const char *message = json_string_value(json_object_get(response, "message"));
    curl_off_t retry_after_s = 0;
    long status = 0;

    curl_easy_getinfo(p->easy, CURLINFO_RESPONSE_CODE, &status);
    if (status >= 200 && status < 300) {
        out->outcome = HF_POST_ACCEPTED;
        read_partial_success(response, out);
    } else {
        out->outcome = status == 429 || (status >= 502 && status <= 504) ? HF_POST_RETRYABLE : HF_POST_REJECTED;
        curl_easy_getinfo(p->easy, CURLINFO_RETRY_AFTER, &retry_after_s);
        if (out->outcome == HF_POST_RETRYABLE && retry_after_s > 0)
            out->retry_after_s = (uint64_t)retry_after_s;
        snprintf(out->why, sizeof out->why, "the collector responded with status %ld%s%s", status, message ? ": " : "",
                 message ? message : "");
    }
    json_decref(response);
}

void hf_post_send(struct hf_post *p, struct hf_slice json, struct hf_post_result *out)
{
    struct hf_buf body = {0};
    CURLcode rc;

    *out = (struct hf_post_result){.outcome = HF_POST_RETRYABLE};
    curl_easy_setopt(p->easy, CURLOPT_POSTFIELDS, (const char *)json.ptr);
    curl_easy_setopt(p->easy, CURLOPT_POSTFIELDSIZE, (long)json.len);
    curl_easy_setopt(p->easy, CURLOPT_WRITEDATA, &body);
    rc = curl_easy_perform(p->easy);
    if (rc == CURLE_OK)
        read_response(p, &body, out);
    else
        snprintf(out->why, sizeof out->why, "%s", curl_easy_strerror(rc));
    hf_buf_free(&body);
}

void hf_post_close(struct hf_post *p)
{
    curl_slist_free_all(p->headers);
    curl_easy_cleanup(p->easy);
    hf_free(p);
}
