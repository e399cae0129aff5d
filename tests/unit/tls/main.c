/* main.c: the tests of src/common/tls, and the certificates that they use. */
#include "test_tls.h"

#include <stdlib.h>
#include <string.h>

void make_certificates(void)
{
    static const char nul_name[] = "admin\0.example";
    struct issued ca, middle, foreign, one;
    struct order orders[] = {
        {.name = "server", .common_name = "server", .alt_names = "DNS:db.example,IP:10.1.2.3,URI:holdfast:c1/2"},
        {.name = "client", .common_name = "alice"},
        {.name = "other", .common_name = "other"},
        {.name = "expired", .common_name = "old", .begins_in_s = -7200, .ends_in_s = -3600},
        {.name = "early", .common_name = "new", .begins_in_s = 3600, .ends_in_s = 7200},
        {.name = "locked", .common_name = "locked", .key_pass = "secret"},
        {.name = "nul", .common_name = nul_name, .common_name_len = sizeof nul_name - 1},
    };

    certs_open();
    ca = certs_issue(&(struct order){.name = "ca", .common_name = "ca", .is_authority = true});
    foreign = certs_issue(&(struct order){.name = "foreign", .common_name = "foreign", .is_authority = true});
    middle = certs_issue(&(struct order){.name = "middle", .common_name = "middle", .is_authority = true, .by = &ca});
    for (size_t i = 0; i < sizeof orders / sizeof orders[0]; i++) {
        orders[i].by = &ca;
        one = certs_issue(&orders[i]);
        certs_drop(&one);
    }
    one = certs_issue(&(struct order){.name = "leaf", .common_name = "leaf", .by = &middle});
    certs_drop(&one);
    one = certs_issue(&(struct order){.name = "stranger", .common_name = "alice", .by = &foreign});
    certs_drop(&one);
    certs_join("leaf.pem", "middle.pem", "chain.pem");
    certs_join("leaf.pem", "ca.pem", "wrongchain.pem");
    certs_drop(&ca);
    certs_drop(&middle);
    certs_drop(&foreign);
}

void drop_certificates(void)
{
    certs_close();
}

/* "loopback": the tests that use real sockets and threads, else those on virtual time. */
int main(int argc, char **argv)
{
    Suite *s = suite_create("tls");
    SRunner *runner = srunner_create(s);
    int failed;

    if (argc > 1 && strcmp(argv[1], "loopback") == 0) {
        add_loopback_tests(s);
    } else {
        add_context_tests(s);
        add_stream_tests(s);
    }
    srunner_run_all(runner, CK_NORMAL);
    failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
