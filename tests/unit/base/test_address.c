/* test_address.c: address parsing, and the sockets created from addresses. */
#include "test_base.h"

#include "base/address.h"
#include "base/util.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

START_TEST(test_parts)
{
    static const struct {
        const char *address, *host;
        int port;
        const char *with_port_9;
        bool is_valid;
    } cases[] = {
        {"a:1", "a", 1, "a:9", true},
        {":0", "", 0, ":9", true},
        {"[::1]:65535", "::1", 65535, "[::1]:9", true},
        {"[::1]", "::1", -1, "[::1]:9", false},
        {"::1:80", "::1", 80, "::1:9", false},
        {"[a:1", "[a", 1, "[a:9", false},
        {"a", "a", -1, "a:9", false},
        {"a:", "a", -1, "a:9", false},
        {"a:65536", "a", -1, "a:9", false},
        {"a:01", "a", -1, "a:9", false},
        {"", "", -1, ":9", false},
    };
    char text[HF_HOST_MAX];
    uint16_t port;

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        ck_assert_msg(hf_slice_eq(hf_address_host(cases[i].address), hf_slice_str(cases[i].host)), "case %zu", i);
        ck_assert_int_eq(hf_address_port(cases[i].address), cases[i].port);
        ck_assert_int_eq(hf_address_split(cases[i].address, text, &port), cases[i].is_valid);
        hf_address_with_port(text, sizeof text, cases[i].address, 9);
        ck_assert_str_eq(text, cases[i].with_port_9);
    }
    hf_address_join(text, sizeof text, "a", 1);
    ck_assert_str_eq(text, "a:1");
    hf_address_join(text, sizeof text, "::1", 1);
    ck_assert_str_eq(text, "[::1]:1");
    hf_address_join(text, sizeof text, "[::1]", 1);
    ck_assert_str_eq(text, "[::1]:1");
}
END_TEST

START_TEST(test_all_addresses)
{
    static const char *const all[] = {":1",     "*:1",       "0.0.0.0:1",          "[::]:1",
                                      "0:1",    "[0::0]:1",  "[::ffff:0.0.0.0]:1", "000.0.0.0:1",
                                      "*:7379", "0.0.0.0:0", "[0:0:0:0:0:0:0:0]:1"};
    static const char *const others[] = {"127.0.0.1:1", "[::1]:1", "localhost:1", "a*:1", "10.0.0.0:1",
                                         "*",           "",        "0.0.0.0"};

    for (size_t i = 0; i < sizeof all / sizeof all[0]; i++)
        ck_assert_msg(hf_address_is_any(all[i]), "%s", all[i]);
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++)
        ck_assert_msg(!hf_address_is_any(others[i]), "%s", others[i]);
}
END_TEST

START_TEST(test_loopback)
{
    static const char *const own[] = {"127.0.0.1:1", "127.0.1.1:1", "127.1:1",
                                      "[::1]:1",     "localhost:1", "[::ffff:127.0.0.1]:1"};
    static const char *const others[] = {"0.0.0.0:1",   "[::]:1", "*:1",      "10.0.0.1:1",
                                         "[fe80::1]:1", "n1:1",   "127.0.0.1"};

    for (size_t i = 0; i < sizeof own / sizeof own[0]; i++)
        ck_assert_msg(hf_address_is_loopback(own[i]), "%s", own[i]);
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++)
        ck_assert_msg(!hf_address_is_loopback(others[i]), "%s", others[i]);
}
END_TEST

/* 0 or an error of ours. */
static int reach(const char *address, uint16_t port)
{
    struct sockaddr_in v4 = {.sin_family = AF_INET, .sin_port = htons(port)};
    struct sockaddr_in6 v6 = {.sin6_family = AF_INET6, .sin6_port = htons(port)};
    bool is_v4 = inet_pton(AF_INET, address, &v4.sin_addr) == 1;
    int fd = socket(is_v4 ? AF_INET : AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0), rc;

    if (!is_v4)
        ck_assert_int_eq(inet_pton(AF_INET6, address, &v6.sin6_addr), 1);
    rc = is_v4 ? connect(fd, (struct sockaddr *)&v4, sizeof v4) : connect(fd, (struct sockaddr *)&v6, sizeof v6);
    close(fd);
    return rc;
}

static bool has_ipv6(void)
{
    struct sockaddr_in6 v6 = {.sin6_family = AF_INET6, .sin6_addr = IN6ADDR_LOOPBACK_INIT};
    int fd = socket(AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0);
    bool has = fd >= 0 && bind(fd, (struct sockaddr *)&v6, sizeof v6) == 0;

    if (fd >= 0)
        close(fd);
    return has;
}

START_TEST(test_names)
{
    ck_assert(hf_address_is_name("n1.test:1") && hf_address_is_name("localhost:1") && hf_address_is_name("1.a:1"));
    ck_assert(!hf_address_is_name("10.0.0.1:1") && !hf_address_is_name("[::1]:1") && !hf_address_is_name("*:1"));
}
END_TEST

START_TEST(test_where_one_listens)
{
    static const struct {
        const char *address;
        bool v4, v6;
    } wants[] = {{"*:0", true, true},          {":0", true, true},          {"0.0.0.0:0", true, false},
                 {"127.0.0.1:0", true, false}, {"localhost:0", true, true}, {"[::1]:0", false, true},
                 {"[::]:0", true, true}};
    bool has_v6 = has_ipv6();

    for (size_t i = 0; i < sizeof wants / sizeof wants[0]; i++) {
        struct hf_listen_sockets s;
        struct sockaddr_storage where;
        socklen_t len = sizeof where;
        uint16_t port;

        if (!has_v6 && wants[i].address[0] == '[')
            continue;
        ck_assert_int_eq(hf_listen_open(wants[i].address, 8, &s), 0);
        ck_assert_int_eq(getsockname(s.fd[0], (struct sockaddr *)&where, &len), 0);
        port = ntohs(((struct sockaddr_in *)(void *)&where)->sin_port); /* at the same place in both kinds */
        ck_assert_msg((reach("127.0.0.1", port) == 0) == wants[i].v4, "%s", wants[i].address);
        if (wants[i].address[0] != 'l') /* whether localhost has IPv6 is up to the machine */
            ck_assert_msg((reach("::1", port) == 0) == (wants[i].v6 && has_v6), "%s", wants[i].address);
        while (s.n > 0)
            close(s.fd[--s.n]);
    }
}
END_TEST

START_TEST(test_where_nobody_can_listen)
{
    struct hf_listen_sockets s;

    ck_assert_int_eq(hf_listen_open("7379", 8, &s), HF_E_INVALID);
    ck_assert_int_eq(hf_listen_open("127.0.0.1:65536", 8, &s), HF_E_INVALID);
    ck_assert_int_eq(hf_listen_open("192.0.2.1:0", 8, &s), HF_E_NOADDRESS); /* of nobody */
}
END_TEST

TCase *address_case(void)
{
    TCase *tc = tcase_create("address");

    tcase_add_test(tc, test_parts);
    tcase_add_test(tc, test_all_addresses);
    tcase_add_test(tc, test_loopback);
    tcase_add_test(tc, test_names);
    tcase_add_test(tc, test_where_one_listens);
    tcase_add_test(tc, test_where_nobody_can_listen);
    return tc;
}
