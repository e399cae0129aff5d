/* http.c: what the requests to S3 and to the issuers of credentials share. */
#include "object/internal.h"

#include <poll.h>
#include <time.h>

#define CONNECT_MS 5000L
#define NAP_MS     20 /* between two checks for cancellation */

static int64_t read_ms(clockid_t clock)
{
    struct timespec t;

    clock_gettime(clock, &t);
    return (int64_t)t.tv_sec * 1000 + t.tv_nsec / 1000000;
}

int64_t object_wall_ms(void)
{
    return read_ms(CLOCK_REALTIME);
}

int64_t object_boot_ms(void)
{
    return read_ms(CLOCK_BOOTTIME);
}

int object_pause(int64_t ms, struct hf_object_call *call)
{
    int64_t end_ms = object_boot_ms() + ms;

    for (; ms > 0 && !object_is_canceled(call); ms = end_ms - object_boot_ms())
        (void)poll(NULL, 0, ms < NAP_MS ? (int)ms : NAP_MS);
    return object_is_canceled(call) ? object_fail(call, HF_E_CANCELED, "canceled") : 0;
}

void object_put_encoded(struct hf_buf *out, const char *text, bool is_path)
{
    for (; *text != 0; text++)
        hf_buf_printf(out, strchr(NAME_CHARS "~", *text) || (is_path && *text == '/') ? "%c" : "%%%02X",
                      (uint8_t)*text);
}

bool object_is_transient_status(long status)
{
    return status == 408 || status == 429 || (status >= 500 && status != 501 && status != 505);
}

bool object_is_transient_failure(CURLcode rc)
{
    return rc == CURLE_COULDNT_RESOLVE_PROXY || rc == CURLE_COULDNT_RESOLVE_HOST || rc == CURLE_COULDNT_CONNECT ||
           rc == CURLE_SSL_CONNECT_ERROR || rc == CURLE_SEND_ERROR || rc == CURLE_RECV_ERROR ||
           rc == CURLE_GOT_NOTHING || rc == CURLE_PARTIAL_FILE || rc == CURLE_OPERATION_TIMEDOUT;
}

static int on_progress(void *call, curl_off_t a, curl_off_t b, curl_off_t c, curl_off_t d)
{
    (void)a, (void)b, (void)c, (void)d;
    return object_is_canceled(call);
}

void object_prepare_request(CURL *easy, const char *url, const char *ca_file, struct hf_object_call *call)
{
    curl_easy_setopt(easy, CURLOPT_URL, url);
    curl_easy_setopt(easy, CURLOPT_NOSIGNAL, 1L);
    curl_easy_setopt(easy, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
    curl_easy_setopt(easy, CURLOPT_CONNECTTIMEOUT_MS, CONNECT_MS);
    curl_easy_setopt(easy, CURLOPT_XFERINFOFUNCTION, on_progress);
    curl_easy_setopt(easy, CURLOPT_XFERINFODATA, call);
    curl_easy_setopt(easy, CURLOPT_NOPROGRESS, 0L);
    if (ca_file && *ca_file) {
        curl_easy_setopt(easy, CURLOPT_CAINFO, ca_file);
        curl_easy_setopt(easy, CURLOPT_CAPATH, NULL);
    }
}
