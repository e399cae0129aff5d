/* test_object.c: the directory on a simulated disk, and S3 against a server with scripted responses. The signatures
 * are checked by minio, in tests/cluster/test_tier.py. */
#include "object/object.h"
#include "sim/world.h"

#include <arpa/inet.h>
#include <check.h>
#include <pthread.h>
#include <stdio.h>
#include <unistd.h>

static struct hf_sim_world *world;
static struct hf_sim_node *node;
static struct hf_fs *fs;
static struct hf_object_store *store;
static struct hf_object_call call;
static atomic_bool is_canceled;
static char why[256], got[32];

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
    ck_assert(put("a/kept", "0123456789") == 0 && put("gone", "x") == 0 && store->remove(store, "gone", &call) == 0);
    disk = hf_sim_disk_crash(hf_sim_node_fs(node), NULL);
    hf_sim_node_free(node);
    node = hf_sim_node_new(world, 0);
    hf_sim_node_set_fs(node, disk);
    fs = hf_sim_node_env(node)->fs;
    ck_assert_int_eq(open_store((struct hf_object_config){.url = "/tier"}), 0);
    ck_assert_int_eq(get("a/kept", 7, 3), 0);
    ck_assert_str_eq(got, "789");
    ck_assert_int_eq(get("a/kept", 7, 4), HF_E_CORRUPT);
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
    open_directory();
    ck_assert_int_eq(store->remove(store, "a/b", &call), 0);
}
END_TEST

START_TEST(invalid_names_and_configurations_are_refused)
{
    static const char *const names[] = {"", "/a", "a/", "../a", "a/..", "a/b/c", "a b", "a?b", "a~"};
    static const struct hf_object_config configs[] = {
        {.url = "relative"},
        {.url = "s3://bucket"},
        {.url = "http://"},
        {.url = "http://user:hidden@127.0.0.1/bucket"},
        {.url = "http://127.0.0.1/bucket?x"},
        {.url = "http://127.0.0.1/bucket//x"},
        {.url = "http://127.0.0.1/bucket", .region = "a:b"},
        {.url = "http://127.0.0.1/bucket", .secret_key = "hidden"},
        {.url = "http://127.0.0.1/bucket", .access_key = "a\r\nb", .secret_key = "hidden"},
    };

    open_directory();
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        ck_assert(put(names[i], "x") == HF_E_INVALID && store->remove(store, names[i], &call) == HF_E_INVALID);
    for (size_t i = 0; i < sizeof configs / sizeof configs[0]; i++)
        ck_assert_msg(open_store(configs[i]) == HF_E_INVALID && !strstr(why, "hidden"), "configuration %zu", i);
}
END_TEST

/* ---- S3 ------------------------------------------------------------------------------------------ */

#ifdef HF_HAS_CURL
static struct {
    int listener;
    pthread_t thread;
    const char *status, *body; /* without a status, the server cancels the call instead of responding */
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
    if (server.status) {
        dprintf(fd, "HTTP/1.1 %s\r\nConnection: close\r\nContent-Length: %zu\r\n\r\n%s", server.status,
                strlen(server.body), server.body);
    } else {
        is_canceled = true;
        read_until(fd, "the client closes the connection");
    }
    close(fd);
    return unused;
}

static void respond(const char *status, const char *body)
{
    server.status = status;
    server.body = body;
    memset(server.request, 0, sizeof server.request);
    ck_assert_int_eq(pthread_create(&server.thread, NULL, serve_once, NULL), 0);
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
    ck_assert_int_eq(open_store((struct hf_object_config){url, "eu-west-1", "key", "hidden", NULL}), 0);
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
        {"503 Busy", "abc", HF_E_IO, HF_E_IO, "status 503"},
        {"206 Partial", "ab", HF_E_CORRUPT, 0, "too short"},
    };

    respond(cases[_i].status, cases[_i].body);
    ck_assert_int_eq(served(get("a", 0, 3)), cases[_i].get);
    ck_assert_msg(strstr(call.why, cases[_i].why), "%s", call.why);
    respond(cases[_i].status, cases[_i].body);
    ck_assert_int_eq(served(store->remove(store, "a", &call)), cases[_i].remove);
}
END_TEST

START_TEST(a_request_to_a_silent_server_can_be_canceled)
{
    respond(NULL, NULL);
    ck_assert_int_eq(served(get("a", 0, 3)), HF_E_CANCELED);
}
END_TEST
#endif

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
    tcase_add_test(c, invalid_names_and_configurations_are_refused);
    suite_add_tcase(suite, c);
#ifdef HF_HAS_CURL
    c = tcase_create("s3");
    tcase_add_checked_fixture(c, set_up_server, tear_down_server);
    tcase_add_test(c, a_put_has_its_digests);
    tcase_add_loop_test(c, a_range_may_come_in_three_forms, 0, 3);
    tcase_add_loop_test(c, errors_are_classified, 0, 6);
    tcase_add_test(c, a_request_to_a_silent_server_can_be_canceled);
    suite_add_tcase(suite, c);
#endif
    srunner_run_all(runner, CK_NORMAL);
    failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? 0 : 1;
}
