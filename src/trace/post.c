/* post.c: see post.h. */
#include "trace/post.h"

#include "base/mem.h"
#include "base/util.h"

#include <stdio.h>
#include <string.h>

#ifdef HF_HAS_CURL
#define CURL_DISABLE_TYPECHECK
#include <curl/curl.h>
#include <dlfcn.h>

/* Longer than a collector takes, and shorter than a node may take to stop. */
#define ANSWER_MS 3000L

struct hf_post {
    void *library;
    CURL *easy;
    struct curl_slist *headers;
    CURLcode (*global_init)(long flags);
    CURL *(*init)(void);
    CURLcode (*setopt)(CURL *easy, CURLoption option, ...);
    CURLcode (*perform)(CURL *easy);
    CURLcode (*getinfo)(CURL *easy, CURLINFO info, ...);
    const char *(*strerror)(CURLcode code);
    void (*cleanup)(CURL *easy);
    struct curl_slist *(*append)(struct curl_slist *list, const char *line);
    void (*free_list)(struct curl_slist *list);
};

static bool load(struct hf_post *p)
{
    const struct {
        const char *name;
        void *to;
    } functions[] = {
        {"curl_global_init", &p->global_init},  {"curl_easy_init", &p->init},
        {"curl_easy_setopt", &p->setopt},       {"curl_easy_perform", &p->perform},
        {"curl_easy_getinfo", &p->getinfo},     {"curl_easy_strerror", &p->strerror},
        {"curl_easy_cleanup", &p->cleanup},     {"curl_slist_append", &p->append},
        {"curl_slist_free_all", &p->free_list},
    };

    p->library = dlopen("libcurl.so.4", RTLD_NOW | RTLD_LOCAL);
    for (size_t i = 0; p->library != NULL && i < sizeof functions / sizeof functions[0]; i++) {
        void *at = dlsym(p->library, functions[i].name);

        if (at == NULL)
            return false;
        memcpy(functions[i].to, &at, sizeof at);
    }
    return p->library != NULL;
}

/* "Authorization=Bearer x" becomes a line of the request. False: a part has no '=', or would be two lines. */
static bool add_headers(struct hf_post *p, const char *text)
{
    p->headers = p->append(NULL, "Content-Type: application/json");
    while (*text) {
        size_t n = strcspn(text, ","), name = strcspn(text, "=");
        char *line;

        if (name == 0 || name >= n || strpbrk(text, "\r\n") != NULL)
            return false;
        line = hf_asprintf("%.*s: %.*s", (int)name, text, (int)(n - name - 1), text + name + 1);
        p->headers = p->append(p->headers, line);
        hf_free(line);
        text += n + (text[n] == ',');
    }
    return true;
}

static size_t ignore(char *bytes, size_t size, size_t n, void *data)
{
    (void)bytes;
    (void)data;
    return size * n;
}

int hf_post_open(const char *url, const char *headers, struct hf_post **out, char *why, size_t why_size)
{
    struct hf_post *p = hf_calloc(1, sizeof *p);

    if (!load(p)) {
        snprintf(why, why_size, "otlp-endpoint needs libcurl, which is not installed (in Debian the package libcurl4)");
    } else if (strncmp(url, "http://", 7) != 0 && strncmp(url, "https://", 8) != 0) {
        snprintf(why, why_size, "otlp-endpoint must begin with http:// or https://, as in http://127.0.0.1:4318");
    } else if (p->global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK || (p->easy = p->init()) == NULL) {
        snprintf(why, why_size, "libcurl cannot be used");
    } else if (!add_headers(p, headers)) {
        snprintf(why, why_size, "otlp-headers must have the form NAME=VALUE,NAME=VALUE");
    } else {
        p->setopt(p->easy, CURLOPT_URL, url);
        p->setopt(p->easy, CURLOPT_HTTPHEADER, p->headers);
        p->setopt(p->easy, CURLOPT_TIMEOUT_MS, ANSWER_MS);
        p->setopt(p->easy, CURLOPT_NOSIGNAL, 1L);
        p->setopt(p->easy, CURLOPT_WRITEFUNCTION, ignore);
        *out = p;
        return 0;
    }
    hf_post_close(p);
    return HF_E_INVALID;
}

bool hf_post_send(struct hf_post *p, struct hf_slice json, char *why, size_t why_size)
{
    CURLcode rc;
    long status = 0;

    p->setopt(p->easy, CURLOPT_POSTFIELDS, (const char *)json.ptr);
    p->setopt(p->easy, CURLOPT_POSTFIELDSIZE, (long)json.len);
    rc = p->perform(p->easy);
    if (rc != CURLE_OK) {
        snprintf(why, why_size, "%s", p->strerror(rc));
        return false;
    }
    p->getinfo(p->easy, CURLINFO_RESPONSE_CODE, &status);
    snprintf(why, why_size, "the collector answered with status %ld", status);
    return status >= 200 && status < 300;
}

void hf_post_close(struct hf_post *p)
{
    if (p->headers)
        p->free_list(p->headers);
    if (p->easy)
        p->cleanup(p->easy);
    hf_free(p); /* the library stays: it may not be unloaded after its first use */
}

#else

int hf_post_open(const char *url, const char *headers, struct hf_post **out, char *why, size_t why_size)
{
    (void)url;
    (void)headers;
    (void)out;
    snprintf(why, why_size, "otlp-endpoint cannot be used: this holdfastd was built without libcurl");
    return HF_E_INVALID;
}

bool hf_post_send(struct hf_post *p, struct hf_slice json, char *why, size_t why_size)
{
    (void)p;
    (void)json;
    (void)why;
    (void)why_size;
    return false;
}

void hf_post_close(struct hf_post *p)
{
    (void)p;
}

#endif
