/* test_object.c: the directory on a simulated disk, and S3 against a server with scripted responses. The signatures
 * and the issuers of credentials are tested in tests/cluster/test_object_storage.py. */
#include "base/mem.h"
#include "object/internal.h"
#include "sim/world.h"

#include <arpa/inet.h>
#include <check.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

static struct hf_sim_world *world;
static struct hf_sim_node *node;
static struct hf_fs *fs;
static struct hf_object_store *store;
static struct hf_object_call call;
static atomic_bool is_canceled;
static char why[256], got[32];
static int64_t skipped_ms;

int64_t __real_object_boot_ms(void);
int64_t __wrap_object_boot_ms(void);

int64_t __wrap_object_boot_ms(void)
{
    return __real_object_boot_ms() + skipped_ms;
}

static int open_store(struct hf_object_config config)
{
    if (store)
        store->close(store);
    store = NULL;
    return hf_object_store_open(fs, &config, &store, why, sizeof why);
}

static void set_up(void)
{
    world = hf_sim_world_new(1);
    node = hf_sim_node_new(world, 0);
    hf_sim_disk_be_strict(hf_sim_node_fs(node), 1);
    fs = hf_sim_node_env(node)->fs;
    is_canceled = false;
    call = (struct hf_object_call){.is_canceled = &is_canceled};
}

static void tear_down(void)
{
    if (store)
        store->close(store);
    store = NULL;
    hf_sim_node_free(node);
    hf_sim_world_free(world);
}

/* Returns one byte at a time, and fails at a '!'. */
static int read_text(void *data, uint64_t offset, struct hf_slice *out)
{
    *out = hf_slice((char *)data + offset, 1);
    return out->ptr[0] == '!' ? HF_E_CORRUPT : 0;
}

static int put(const char *name, const char *text)
{
    char copy[32];

    snprintf(copy, sizeof copy, "%s", text);
    return store->put(store, name, &(struct hf_object_source){strlen(text), read_text, copy}, &call);
}

static int get(const char *name, uint64_t offset, size_t n)
{
    memset(got, 0, sizeof got);
    return store->get(store, name, offset, got, n, &call);
}

static int create(const char *name, const char *text)
{
    struct hf_slice bytes = hf_slice_str(text);
    struct hf_object_source source = hf_object_source_of(&bytes);

    return store->create(store, name, &source, &call);
}

/* Leaves "BYTES/SIZE" in `got`. */
static int read_range(const char *name, uint64_t offset, size_t n_max)
{
    struct hf_buf bytes = {0};
    uint64_t size = 99;
    int err = store->read(store, name, offset, n_max, &bytes, &size, &call);

    hf_buf_put_u8(&bytes, 0);
    snprintf(got, sizeof got, "%.20s/%u", (char *)bytes.data, (unsigned)size);
    hf_buf_free(&bytes);
    return err;
}

static char listed[256];

static int note_item(void *data, const struct hf_object_item *item)
{
    size_t n = strlen(listed);

    (void)data;
    snprintf(listed + n, sizeof listed - n, item->is_folder ? "%s " : "%s=%u ", item->name, (unsigned)item->size);
    return strstr(item->name, "stop") ? 7 : 0;
}

static int list(const char *prefix, const char *after)
{
    *listed = 0;
    return store->list(store, prefix, after, note_item, NULL, &call);
}

/* ---- a directory --------------------------------------------------------------------------------- */

static void open_directory(void)
{
    ck_assert(fs->mkdir(fs, "/tier") == 0 && fs->sync_dir(fs, "/") == 0);
    ck_assert_int_eq(open_store((struct hf_object_config){.url = "file:///tier"}), 0);
}

START_TEST(an_object_survives_a_power_loss)
{
    struct hf_sim_disk *disk;

    open_directory();
    ck_assert(create("a/b/kept", "0123456789") == 0 && put("gone", "x") == 0 &&
              store->remove(store, "gone", &call) == 0);
    disk = hf_sim_disk_crash(hf_sim_node_fs(node), NULL);
    hf_sim_node_free(node);
    node = hf_sim_node_new(world, 0);
    hf_sim_node_set_fs(node, disk);
    fs = hf_sim_node_env(node)->fs;
    ck_assert_int_eq(open_store((struct hf_object_config){.url = "/tier"}), 0);
    ck_assert_int_eq(get("a/b/kept", 7, 3), 0);
    ck_assert_str_eq(got, "789");
    ck_assert_int_eq(get("a/b/kept", 7, 4), HF_E_CORRUPT);
    ck_assert_int_eq(get("gone", 0, 1), HF_E_NOENT);
}
END_TEST

START_TEST(a_failed_put_changes_nothing)
{
    open_directory();
    ck_assert_int_eq(put("a/b", "old"), 0);
    ck_assert_int_eq(put("a/b", "new!"), HF_E_CORRUPT);
    is_canceled = true;
    ck_assert_int_eq(put("a/b", "new"), HF_E_CANCELED);
    is_canceled = false;
    ck_assert_int_eq(get("a/b", 0, 3), 0);
    ck_assert_str_eq(got, "old");
}
END_TEST

START_TEST(an_absent_directory_is_not_an_empty_one)
{
    ck_assert_int_eq(open_store((struct hf_object_config){.url = "/tier"}), 0);
    ck_assert_int_eq(put("a/b", "x"), HF_E_NOENT);
    ck_assert_int_eq(store->remove(store, "a/b", &call), HF_E_NOENT);
    ck_assert(list("", NULL) == HF_E_IO && list("a/", NULL) == HF_E_IO && read_range("a/b", 0, 1) == HF_E_IO);
    open_directory();
    ck_assert(list("a/", NULL) == 0 && *listed == 0 && read_range("a/b", 0, 1) == HF_E_NOENT);
    ck_assert_int_eq(store->remove(store, "a/b", &call), 0);
}
END_TEST

START_TEST(an_object_is_created_once)
{
    open_directory();
    ck_assert(create("a/b/c", "first") == 0 && create("a/b/c", "second") == HF_E_EXISTS && create("a/empty", "") == 0);
    ck_assert(read_range("a/b/c", 0, SIZE_MAX) == 0 && strcmp(got, "first/5") == 0);
    ck_assert(read_range("a/b/c", 1, 2) == 0 && strcmp(got, "ir/5") == 0);
    ck_assert(read_range("a/b/c", 9, 2) == 0 && strcmp(got, "/5") == 0);
    ck_assert(read_range("a/empty", 0, 2) == 0 && strcmp(got, "/0") == 0);
}
END_TEST

static void count_file(void *data, const char *name)
{
    (void)name;
    ++*(int *)data;
}

START_TEST(a_put_deletes_only_abandoned_files)
{
    struct hf_file *live, *dead;
    int n = 0;

    open_directory();
    ck_assert_int_eq(put("a/b", "x"), 0);
    ck_assert(fs->open(fs, "/tier/a/.partial/live", HF_FS_WRITE | HF_FS_CREATE, &live) == 0 && fs->lock(fs, live) == 0);
    ck_assert_int_eq(fs->open(fs, "/tier/a/.partial/dead", HF_FS_WRITE | HF_FS_CREATE, &dead), 0);
    fs->close(fs, dead);
    ck_assert(create("a/b", "x") == HF_E_EXISTS && fs->list(fs, "/tier/a/.partial", count_file, &n) == 0 && n == 1);
    ck_assert_int_eq(fs->unlink(fs, "/tier/a/.partial/live"), 0);
    fs->close(fs, live);
}
END_TEST

START_TEST(a_listing_is_ordered_as_in_s3)
{
    open_directory();
    ck_assert(put("h/a/x/y", "1") == 0 && put("h/a-b", "22") == 0 && put("h/a0", "") == 0 && put("h/b", "1") == 0);
    ck_assert(list("", NULL) == 0 && strcmp(listed, "h/ ") == 0);
    ck_assert(list("h/", NULL) == 0 && strcmp(listed, "h/a-b=2 h/a/ h/a0=0 h/b=1 ") == 0);
    ck_assert(list("h/a", "h/a-b") == 0 && strcmp(listed, "h/a/ h/a0=0 ") == 0);
    ck_assert(store->remove(store, "h/a/x/y", &call) == 0 && put("h/a1-stop", "") == 0);
    ck_assert(list("h/", "h/a-b") == 7 && strcmp(listed, "h/a0=0 h/a1-stop=0 ") == 0);
}
END_TEST

#define MANY 40000u

static int scan_many(struct hf_fs *self, const char *path, void (*cb)(void *data, const char *name, bool is_dir),
                     void *data)
{
    (void)self, (void)path;
    for (unsigned i = 0; i < MANY; i++) {
        char name[8];

        snprintf(name, sizeof name, "%05u", i * 7919 % MANY);
        cb(data, name, true);
    }
    return 0;
}

static int expect_next(void *data, const struct hf_object_item *item)
{
    return strtoul(item->name, NULL, 10) != (*(unsigned *)data)++;
}

START_TEST(a_large_folder_is_listed_in_pages)
{
    static struct hf_fs many = {.scan = scan_many};
    unsigned n = 0;

    fs = &many;
    ck_assert_int_eq(open_store((struct hf_object_config){.url = "/many"}), 0);
    ck_assert(store->list(store, "", NULL, expect_next, &n, &call) == 0 && n == MANY);
}
END_TEST

START_TEST(urls_name_a_bucket_and_a_prefix)
{
    static const char *const cases[][4] = {
        {"s3://b", "", "https://b.s3.eu-west-1.amazonaws.com", ""},
        {"S3://b.c/p/q/", "", "https://s3.eu-west-1.amazonaws.com/b.c", "p/q/"},
        {"s3://b/p", "minio:9000", "https://minio:9000/b", "p/"},
        {"s3://b/", "http://[::1]:9000/", "http://[::1]:9000/b", ""},
        {"http://host/b/p", "ignored", "http://host/b", "p/"},
        {"https://b.s3.amazonaws.com/p", "", "https://b.s3.amazonaws.com", "p/"},
        {"https://b.host/", "", "https://b.host", ""},
        {"s3://b/a=b+c", "host", "https://host/b", "a=b+c/"},
    };

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct hf_object_config config = {.url = cases[i][0], .region = "eu-west-1", .endpoint = cases[i][1]};
        struct object_location location;

        ck_assert_ptr_null(object_locate(&config, &location));
        ck_assert_str_eq(location.bucket_url, cases[i][2]);
        ck_assert_str_eq(location.prefix, cases[i][3]);
        hf_free(location.bucket_url);
        hf_free(location.prefix);
    }
}
END_TEST

START_TEST(invalid_names_and_configurations_are_refused)
{
    static const char *const names[] = {"", "/a", "a/", "../a", "a/..", "a//c", "a b", "a?b", "a~"};
    static const struct hf_object_config configs[] = {
        {.url = "relative"},
        {.url = "s3://"},
        {.url = "s3://user:hidden@bucket"},
        {.url = "s3://bucket", .endpoint = "http://127.0.0.1/bucket"},
        {.url = "s3://bucket", .endpoint = "user:hidden@127.0.0.1"},
        {.url = "s3://bucket", .session_token = "hidden\r\n"},
        {.url = "s3://a+b/c"},
        {.url = "http://"},
        {.url = "http://user:hidden@127.0.0.1/bucket"},
        {.url = "http://127.0.0.1/bucket?x"},
        {.url = "http://127.0.0.1/bucket//x"},
        {.url = "http://127.0.0.1/bucket", .region = "a:b"},
        {.url = "http://127.0.0.1/bucket", .secret_key = "hidden"},
        {.url = "http://127.0.0.1/bucket", .access_key = "a\r\nb", .secret_key = "hidden"},
        {.url = "http://127.0.0.1/bucket", .credentials = "hidden"},
        {.url = "http://127.0.0.1/bucket", .credentials = "none", .access_key = "a", .secret_key = "hidden"},
    };

    open_directory();
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        ck_assert(put(names[i], "x") == HF_E_INVALID && store->remove(store, names[i], &call) == HF_E_INVALID);
    for (size_t i = 0; i < sizeof configs / sizeof configs[0]; i++)
        ck_assert_msg(open_store(configs[i]) == HF_E_INVALID && !strstr(why, "hidden"), "configuration %zu", i);
}
END_TEST

START_TEST(endpoints_are_compared_without_their_spelling)
{
    static const char *const cases[][3] = {
        {"s3://b", "", ""},
        {"s3://b", "Host:443/", "https://host"},
        {"s3://b", "HTTP://host:80", "http://host"},
        {"s3://b", "http://host:443", "http://host:443"},
        {"s3://b", "https://user:hidden@host", "an invalid endpoint"},
        {"https://other/b", "host", ""},
        {"/directory", "host", ""},
    };

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct hf_object_config config = {.url = cases[i][0], .endpoint = cases[i][1]};
        char *endpoint = hf_object_endpoint(&config);

        ck_assert_str_eq(endpoint, cases[i][2]);
        hf_free(endpoint);
    }
}
END_TEST

/* ---- credentials --------------------------------------------------------------------------------- */

#define WEB      "AWS_WEB_IDENTITY_TOKEN_FILE=/token AWS_ROLE_ARN=role "
#define FULL_URI "AWS_CONTAINER_CREDENTIALS_FULL_URI="

/* Only the choice is made here: no store is opened, so none of these addresses is contacted. */
START_TEST(only_a_setting_or_a_variable_selects_an_issuer)
{
    static const char *const cases[][3] = {
        /* the setting, the variables, and the URL, path or access key; or "!" and a part of the error */
        {"", "HOME=/h AWS_REGION=r AWS_EC2_METADATA_DISABLED=false AWS_ACCESS_KEY_ID=", ""},
        {"none", WEB "AWS_ACCESS_KEY_ID=a AWS_SECRET_ACCESS_KEY=s", ""},
        {"", WEB "AWS_ACCESS_KEY_ID=a AWS_SECRET_ACCESS_KEY=s", "a"},
        {"", "AWS_ACCESS_KEY_ID=a", "!together"},
        {"/keys", WEB, "/keys"},
        {"", "AWS_SHARED_CREDENTIALS_FILE=/shared", "/shared"},
        {"", "AWS_PROFILE=p HOME=/h", "/h/.aws/credentials"},
        {"", WEB, "https://sts.eu-west-1.amazonaws.com"},
        {"web-identity", WEB "AWS_REGION=cn-north-1", "https://sts.cn-north-1.amazonaws.com.cn"},
        {"", WEB "AWS_ENDPOINT_URL=http://all", "http://all"},
        {"", WEB "AWS_ENDPOINT_URL=http://all AWS_ENDPOINT_URL_STS=http://sts", "http://sts"},
        {"", WEB "AWS_REGION=other.example/", "!AWS_REGION"},
        {"", "AWS_WEB_IDENTITY_TOKEN_FILE=/token", "!AWS_ROLE_ARN"},
        {"", "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI=/v2/x " FULL_URI "https://a", "http://169.254.170.2/v2/x"},
        {"", "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI=@other", "http://169.254.170.2/@other"},
        {"", FULL_URI "http://169.254.170.23/v1", "http://169.254.170.23/v1"},
        {"", FULL_URI "http://[fd00:ec2::23]:81/v1", "http://[fd00:ec2::23]:81/v1"},
        {"container", WEB FULL_URI "https://other.example/", "https://other.example/"},
        {"", FULL_URI "http://127.0.0.1.example/", "!loopback"},
        {"", FULL_URI "http://127.0.0.1:1@other.example/", "!loopback"},
        {"container", "", "!AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"},
        {"Instance", "", "http://169.254.169.254"},
        {"instance", "AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE=IPv6", "http://[fd00:ec2::254]"},
        {"instance", "AWS_EC2_METADATA_DISABLED=true", "!AWS_EC2_METADATA_DISABLED"},
        {"", "AWS_EC2_METADATA_SERVICE_ENDPOINT=http://127.0.0.1:1/", "http://127.0.0.1:1"},
        {"", "AWS_EC2_METADATA_SERVICE_ENDPOINT=http://127.0.0.1:1 AWS_EC2_METADATA_DISABLED=TRUE", ""},
    };

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct hf_object_config config = {"", "eu-west-1", "", "", "", "", "", cases[i][0], false};
        char *variables = hf_strdup(cases[i][1]), *rest = variables, *variable;
        const char *problem, *chosen, *expected = cases[i][2];
        struct object_issuer issuer;

        while ((variable = strtok_r(rest, " ", &rest)) != NULL)
            putenv(variable);
        problem = object_issuer_choose(&config, &issuer);
        chosen = issuer.url ? issuer.url : issuer.path ? issuer.path : issuer.keys.access ? issuer.keys.access : "";
        ck_assert_msg(*expected == '!' ? problem && strstr(problem, expected + 1)
                                       : !problem && strcmp(chosen, expected) == 0,
                      "case %zu: %s", i, problem ? problem : chosen);
        ck_assert(hf_object_has_credentials(&config) == (*expected != 0));
        object_issuer_free(&issuer);
        clearenv();
        hf_free(variables);
    }
}
END_TEST

#define JSON_KEYS "\"AccessKeyId\": \"a\", \"SecretAccessKey\": \"s\\/\""

START_TEST(a_file_of_credentials_is_read_as_people_write_it)
{
    static const char *const cases[][2] = {
        {"[other]\naws_session_token=x\n# [p]\n[ p ] ; c\n AWS_Access_Key_ID\t= a # c\naws_secret_access_key=s+/=\n"
         "[last]\naws_access_key_id=x\n",
         "a s+/= - 0"},
        {"AWS_ACCESS_KEY_ID=a\nAWS_SECRET_ACCESS_KEY=s\nAWS_SESSION_TOKEN=t+/==\n", "a s t+/== 0"},
        {"\n{" JSON_KEYS ", \"Token\": \"t\", \"Expiration\": \"1970-01-01T00:01:00Z\"}", "a s/ t 60000"},
        {"{\"Credentials\": {" JSON_KEYS ", \"SessionToken\": \"t\", \"Expiration\": \"1970-01-01T02:00:01.5+02:00\"}}",
         "a s/ t 1000"},
        {"{" JSON_KEYS ", \"Expiration\": \"soon\"}", "the time of expiration is invalid"},
        {"{" JSON_KEYS ", \"Token\": \"t\\r\\nHeader: x\"}", "the session token contains an invalid character"},
        {"{" JSON_KEYS, "the JSON is invalid"},
        {"[p]\naws_access_key_id=a\n", "the access key or the secret key is missing"},
        {"[default]\naws_access_key_id=a\n", "it has no section for the profile (AWS_PROFILE, or [default])"},
    };

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct object_keys keys;
        char *text = hf_strdup(cases[i][0]);
        const char *problem = object_keys_from_file(text, "p", &keys);

        if (!problem)
            snprintf(why, sizeof why, "%s %s %s %lld", keys.access, keys.secret, keys.token ? keys.token : "-",
                     (long long)keys.expires_ms);
        ck_assert_str_eq(problem ? problem : why, cases[i][1]);
        object_keys_free(&keys);
        hf_free(text);
    }
}
END_TEST

/* ---- S3 ------------------------------------------------------------------------------------------ */

static struct {
    int listener;
    pthread_t thread;
    const char *status, *body; /* without a status, the server cancels the call instead of responding */
    const char *next_body;     /* of the response to a second request */
    const char *failure;       /* the whole response to the requests before these */
    unsigned n_failures;
    bool cancels; /* after the last failure */
    char request[4096];
} server;

static void read_until(int fd, const char *end)
{
    size_t n = strlen(server.request);

    while (!strstr(server.request, end) && n + 1 < sizeof server.request && read(fd, server.request + n, 1) == 1)
        n++;
}

static void *serve_once(void *unused)
{
    int fd = accept(server.listener, NULL, NULL);

    read_until(fd, "\r\n\r\n");
    if (strncmp(server.request, "PUT", 3) == 0) {
        dprintf(fd, "HTTP/1.1 100 Continue\r\n\r\n");
        read_until(fd, "\r\n\r\nabc");
    }
    if (server.n_failures != 0) {
        dprintf(fd, "%s", server.failure);
    } else if (server.status) {
        dprintf(fd, "HTTP/1.1 %s\r\nConnection: close\r\nContent-Length: %zu\r\n\r\n%s", server.status,
                strlen(server.body), server.body);
    } else {
        is_canceled = true;
        read_until(fd, "the client closes the connection");
    }
    close(fd);
    return unused;
}

static void *serve(void *unused)
{
    for (; server.n_failures != 0; server.n_failures--) {
        serve_once(NULL);
        memset(server.request, 0, sizeof server.request);
    }
    if (server.cancels) {
        server.cancels = false;
        is_canceled = true;
        return unused;
    }
    serve_once(NULL);
    if (server.next_body) {
        server.body = server.next_body;
        server.next_body = NULL;
        memset(server.request, 0, sizeof server.request);
        serve_once(NULL);
    }
    return unused;
}

static void respond(const char *status, const char *body)
{
    server.status = status;
    server.body = body;
    memset(server.request, 0, sizeof server.request);
    ck_assert_int_eq(pthread_create(&server.thread, NULL, serve, NULL), 0);
}

static int served(int result)
{
    pthread_join(server.thread, NULL);
    return result;
}

static void set_up_server(void)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t size = sizeof address;
    char url[64];

    set_up();
    server.listener = socket(AF_INET, SOCK_STREAM, 0);
    ck_assert(bind(server.listener, (struct sockaddr *)&address, size) == 0 && listen(server.listener, 1) == 0 &&
              getsockname(server.listener, (struct sockaddr *)&address, &size) == 0);
    snprintf(url, sizeof url, "http://127.0.0.1:%u/bucket/", ntohs(address.sin_port));
    ck_assert_int_eq(open_store((struct hf_object_config){.url = url,
                                                          .region = "eu-west-1",
                                                          .access_key = "key",
                                                          .session_token = "a/token=",
                                                          .secret_key = "hidden"}),
                     0);
}

static void tear_down_server(void)
{
    close(server.listener);
    tear_down();
}

START_TEST(a_put_has_its_digests)
{
    respond("200 OK", "");
    ck_assert_int_eq(served(put("a/b", "abc")), 0);
    ck_assert_ptr_nonnull(strstr(server.request, "PUT /bucket/a/b HTTP/1.1\r\n"));
    ck_assert_ptr_nonnull(strstr(server.request, "Content-MD5: kAFQmDzST7DWlj99KOF/cg==\r\n"));
    ck_assert_ptr_nonnull(strstr(server.request, "x-amz-content-sha256: ba7816bf8f01cfea414140de5dae2223b00361a3"));
    ck_assert_ptr_nonnull(strstr(server.request, "/eu-west-1/s3/aws4_request"));
    ck_assert_ptr_null(strstr(server.request, "hidden"));
    ck_assert_int_eq(put("a/b", "ab!"), HF_E_CORRUPT);
}
END_TEST

START_TEST(a_range_may_come_in_three_forms)
{
    static const char *const responses[][2] = {{"206 Partial", "345"}, {"200 OK", "345"}, {"200 OK", "0123456789"}};

    respond(responses[_i][0], responses[_i][1]);
    ck_assert_int_eq(served(get("a", 3, 3)), 0);
    ck_assert_str_eq(got, "345");
    ck_assert_ptr_nonnull(strstr(server.request, "Range: bytes=3-5\r\n"));
}
END_TEST

START_TEST(errors_are_classified)
{
    static const struct {
        const char *status, *body;
        int get, remove;
        const char *why;
    } cases[] = {
        {"404 No", "<Error><Code>NoSuchKey</Code></Error>", HF_E_NOENT, 0, "404 NoSuchKey"},
        {"404 No", "<Error><Code>NoSuchBucket</Code></Error>", HF_E_IO, HF_E_IO, "404 NoSuchBucket"},
        {"403 No", "<Code>Denied</Code><Message>a\n\"b\"</Message>", HF_E_PERM, HF_E_PERM, "Denied: a?'b'"},
        {"301 Moved\r\nLocation: /elsewhere", "", HF_E_IO, HF_E_IO, "status 301"},
        {"301 Moved\r\nx-amz-bucket-region: us-west-2", "", HF_E_IO, HF_E_IO, "in the region us-west-2"},
        {"400 No", "<Code>InvalidToken</Code><Message>a/token=</Message>", HF_E_PERM, HF_E_PERM, "InvalidToken"},
        {"206 Partial", "ab", HF_E_CORRUPT, 0, "too short"},
    };

    respond(cases[_i].status, cases[_i].body);
    ck_assert_int_eq(served(get("a", 0, 3)), cases[_i].get);
    ck_assert_msg(strstr(call.why, cases[_i].why) && !strstr(call.why, "a/token="), "%s", call.why);
    respond(cases[_i].status, cases[_i].body);
    ck_assert_int_eq(served(store->remove(store, "a", &call)), cases[_i].remove);
}
END_TEST

START_TEST(a_creation_is_conditional)
{
    static const struct {
        const char *status;
        int err;
    } cases[] = {{"200 OK", 0}, {"412 Failed", HF_E_EXISTS}, {"501 No", HF_E_IO}};

    respond(cases[_i].status, "");
    ck_assert_int_eq(served(create("a", "abc")), cases[_i].err);
    ck_assert_ptr_nonnull(strstr(server.request, "If-None-Match: *\r\n"));
    ck_assert_ptr_nonnull(strstr(server.request, "x-amz-security-token: a/token=\r\n"));
}
END_TEST

static void *remove_object(void *result)
{
    *(int *)result = store->remove(store, "a", &(struct hf_object_call){0});
    return NULL;
}

static void finish_removal(int fd, pthread_t client, const int *result)
{
    memset(server.request, 0, sizeof server.request);
    read_until(fd, "\r\n\r\n");
    dprintf(fd, "HTTP/1.1 204 No Content\r\n\r\n");
    pthread_join(client, NULL);
    ck_assert_int_eq(*result, 0);
}

static bool is_readable(int fd, int wait_ms)
{
    return poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, wait_ms) == 1;
}

START_TEST(a_surplus_connection_is_closed_after_a_minute)
{
    pthread_t clients[2];
    int fds[2], results[2];

    for (unsigned i = 0; i < 2; i++) {
        ck_assert_int_eq(pthread_create(&clients[i], NULL, remove_object, &results[i]), 0);
        fds[i] = accept(server.listener, NULL, NULL);
    }
    for (unsigned i = 0; i < 2; i++)
        finish_removal(fds[i], clients[i], &results[i]);
    for (unsigned i = 0; i < 2; i++) {
        ck_assert(!is_readable(fds[0], 0));
        skipped_ms += 31000;
        ck_assert_int_eq(pthread_create(&clients[1], NULL, remove_object, &results[1]), 0);
        finish_removal(fds[1], clients[1], &results[1]);
    }
    ck_assert(is_readable(fds[0], 5000) && read(fds[0], got, 1) == 0);
    ck_assert(!is_readable(fds[1], 0));
    close(fds[0]);
    close(fds[1]);
}
END_TEST

#define FAILURE(status) "HTTP/1.1 " status "\r\nConnection: close\r\n\r\n"

static void fail_first(unsigned n, const char *failure)
{
    server.n_failures = n;
    server.failure = failure;
}

START_TEST(a_transient_error_is_repeated)
{
    static const char *const failures[] = {FAILURE("500 Error"),
                                           FAILURE("503 Busy"),
                                           FAILURE("429 Many"),
                                           FAILURE("400 No") "<Code>RequestTimeout</Code>",
                                           "", /* the connection is closed */
                                           "HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nx"};

    fail_first(1, failures[_i]);
    respond("200 OK", "012");
    ck_assert(served(read_range("a", 0, 3)) == 0 && strcmp(got, "012/3") == 0);
    fail_first(1, failures[_i]);
    respond("200 OK", "");
    ck_assert(served(put("a", "abc")) == 0 && strstr(server.request, "\r\n\r\nabc"));
    fail_first(1, failures[_i]);
    respond("200 OK", "");
    ck_assert_int_eq(served(store->remove(store, "a", &call)), 0);
}
END_TEST

START_TEST(a_repeated_creation_stays_conditional)
{
    fail_first(1, "");
    respond("412 Failed", "");
    ck_assert(served(create("a", "abc")) == HF_E_EXISTS && strstr(server.request, "If-None-Match: *\r\n"));
    fail_first(1, FAILURE("409 Conflict"));
    respond("200 OK", "");
    ck_assert_int_eq(served(create("a", "abc")), 0);
}
END_TEST

/* A request more than the server expects would end with HF_E_TIMEOUT, and one less would leave it waiting. */
START_TEST(a_service_that_is_down_gets_one_attempt_until_it_responds)
{
    fail_first(6, FAILURE("500 Error"));
    respond("503 Busy", "");
    ck_assert(served(get("a", 0, 3)) == HF_E_IO && strstr(call.why, "status 503"));
    respond("409 Conflict", "");
    ck_assert_int_eq(served(create("a", "abc")), HF_E_AGAIN);
    respond("200 OK", "012");
    ck_assert_int_eq(served(get("a", 0, 3)), 0);
    fail_first(2, FAILURE("500 Error"));
    respond("200 OK", "012");
    ck_assert_int_eq(served(get("a", 0, 3)), 0);
}
END_TEST

START_TEST(a_pause_can_be_canceled)
{
    fail_first(1, FAILURE("503 Busy\r\nRetry-After: 60"));
    server.cancels = true;
    respond(NULL, NULL);
    ck_assert_int_eq(served(get("a", 0, 3)), HF_E_CANCELED);
    ck_assert_int_eq(poll(&(struct pollfd){.fd = server.listener, .events = POLLIN}, 1, 0), 0);
}
END_TEST

START_TEST(a_read_returns_the_size)
{
    static const char *const cases[][3] = {
        {"206 Partial\r\ncontent-range: bytes 3-5/10", "345", "345/10"},
        {"206 Partial\r\nContent-Range: bytes 3-3/4", "3", "3/4"},
        {"200 OK", "0123456789", "345/10"},
        {"200 OK", "012", "/3"},
        {"206 Partial\r\nContent-Range: bytes 3-3/10", "3", "/99"},
    };

    respond(cases[_i][0], cases[_i][1]);
    ck_assert_int_eq(served(read_range("a", 3, 3)), _i < 4 ? 0 : HF_E_IO);
    ck_assert_str_eq(got, cases[_i][2]);
}
END_TEST

#define KEY(name)       "<Contents><Key>" name "</Key><Size>5</Size></Contents>"
#define FOLDER(name)    "<CommonPrefixes><Prefix>" name "</Prefix></CommonPrefixes>"
#define PAGE(items)     "<ListBucketResult xmlns='x'>" items "</ListBucketResult>"
#define LAST(items)     PAGE("<IsTruncated>false</IsTruncated>" items)
#define NOT_LAST(items) PAGE("<IsTruncated>true</IsTruncated><NextContinuationToken>a+/=</NextContinuationToken>" items)

START_TEST(a_listing_follows_its_tokens)
{
    server.next_body = LAST(KEY("h/e+%26") FOLDER("h/d/") "<EncodingType>url</EncodingType>");
    respond("200 OK",
            NOT_LAST(KEY("h/") KEY("h/.x") KEY("h/a+&amp;&#xe4;&#60;") KEY("h/c") FOLDER("h/b/") FOLDER("h/d/")));
    ck_assert_int_eq(served(list("h/", NULL)), 0);
    ck_assert_str_eq(listed, "h/a+&\xc3\xa4<=5 h/b/ h/c=5 h/d/ h/e &=5 ");
    ck_assert_ptr_nonnull(strstr(server.request, "/bucket/?continuation-token=a%2B%2F%3D&delimiter=%2F&"));
}
END_TEST

START_TEST(an_incomplete_listing_is_an_error)
{
    static const char *const cases[][3] = {
        {"<html></html>", NULL, "not a valid listing"},
        {PAGE("<IsTruncated>true</IsTruncated>" KEY("h/a")), NULL, "not a valid listing"},
        {LAST(KEY("other")), NULL, "ignores the prefix"},
        {NOT_LAST(KEY("h/b")), LAST(KEY("h/a")), "does not sort"},
        {NOT_LAST(""), NOT_LAST(""), "repeats a page"},
    };

    server.next_body = cases[_i][1];
    respond("200 OK", cases[_i][0]);
    ck_assert_int_eq(served(list("h/", NULL)), HF_E_IO);
    ck_assert_msg(strstr(call.why, cases[_i][2]), "%s", call.why);
}
END_TEST

START_TEST(a_request_to_a_silent_server_can_be_canceled)
{
    respond(NULL, NULL);
    ck_assert_int_eq(served(get("a", 0, 3)), HF_E_CANCELED);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("object");
    TCase *c = tcase_create("directory");
    SRunner *runner = srunner_create(suite);
    int failed;

    tcase_add_checked_fixture(c, set_up, tear_down);
    tcase_add_test(c, an_object_survives_a_power_loss);
    tcase_add_test(c, a_failed_put_changes_nothing);
    tcase_add_test(c, an_absent_directory_is_not_an_empty_one);
    tcase_add_test(c, an_object_is_created_once);
    tcase_add_test(c, a_put_deletes_only_abandoned_files);
    tcase_add_test(c, a_listing_is_ordered_as_in_s3);
    tcase_add_test(c, a_large_folder_is_listed_in_pages);
    tcase_add_test(c, urls_name_a_bucket_and_a_prefix);
    tcase_add_test(c, invalid_names_and_configurations_are_refused);
    tcase_add_test(c, endpoints_are_compared_without_their_spelling);
    tcase_add_test(c, only_a_setting_or_a_variable_selects_an_issuer);
    tcase_add_test(c, a_file_of_credentials_is_read_as_people_write_it);
    suite_add_tcase(suite, c);
    c = tcase_create("s3");
    tcase_add_checked_fixture(c, set_up_server, tear_down_server);
    tcase_add_test(c, a_put_has_its_digests);
    tcase_add_loop_test(c, a_range_may_come_in_three_forms, 0, 3);
    tcase_add_loop_test(c, errors_are_classified, 0, 7);
    tcase_add_loop_test(c, a_creation_is_conditional, 0, 3);
    tcase_add_loop_test(c, a_transient_error_is_repeated, 0, 6);
    tcase_add_test(c, a_repeated_creation_stays_conditional);
    tcase_add_test(c, a_service_that_is_down_gets_one_attempt_until_it_responds);
    tcase_add_test(c, a_surplus_connection_is_closed_after_a_minute);
    tcase_add_test(c, a_pause_can_be_canceled);
    tcase_add_loop_test(c, a_read_returns_the_size, 0, 5);
    tcase_add_test(c, a_listing_follows_its_tokens);
    tcase_add_loop_test(c, an_incomplete_listing_is_an_error, 0, 5);
    tcase_add_test(c, a_request_to_a_silent_server_can_be_canceled);
    suite_add_tcase(suite, c);
    srunner_set_fork_status(runner, CK_NOFORK);
    clearenv(); /* of proxies and AWS_* variables */
    srunner_run_all(runner, CK_NORMAL);
    failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? 0 : 1;
}
