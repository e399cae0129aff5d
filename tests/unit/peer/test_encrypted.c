/* test_encrypted.c: links with certificates. A node of this cluster is admitted as the node that its certificate names;
 * other certificate holders are rejected. Nodes with and without certificates interoperate while a cluster enables
 * them. */
#include "../tls/certs.h"
#include "harness.h"
#include "suites.h"

static struct issued ca, foreign_ca;
static const char *secret; /* of the next node that starts; NULL = none */

static const char *name_of(void *data, uint64_t node_id)
{
    (void)data;
    return node_id == id_of(1) ? "two" : node_id == id_of(3) ? NULL : "";
}

/* A certificate with these names in the files NAME.pem and NAME.key. */
static void issue(const char *name, const char *alt_names, const struct issued *by, int ends_in_s)
{
    struct order order = {.name = name,
                          .common_name = name,
                          .alt_names = alt_names,
                          .begins_in_s = -7200,
                          .ends_in_s = ends_in_s,
                          .by = by};
    struct issued issued = certs_issue(&order);

    certs_drop(&issued);
}

static void open_certificates(void)
{
    struct order order = {.name = "ca", .common_name = "ca", .is_authority = true};

    certs_open();
    ca = certs_issue(&order);
    order.name = order.common_name = "foreign-ca";
    foreign_ca = certs_issue(&order);
    issue("one", "DNS:1.holdfast", &ca, 7200);
}

static void close_certificates(void)
{
    certs_drop(&ca);
    certs_drop(&foreign_ca);
    certs_close();
}

enum mode { PLAIN, OPTIONAL, REQUIRED };

static struct node *start_with(unsigned number, const char *certificate, enum mode mode)
{
    struct node *n = boot(number);
    char cert[64], key[64], why[256];
    struct hf_tls_settings settings = {
        .cert_file = cert, .key_file = key, .ca_file = certs_path("ca.pem"), .asking = HF_TLS_REQUIRES};
    struct hf_tls_context *cx;

    if (mode != PLAIN) {
        snprintf(cert, sizeof(cert), "%s.pem", certificate);
        snprintf(key, sizeof(key), "%s.key", certificate);
        settings.cert_file = certs_path(cert);
        settings.key_file = certs_path(key);
        ck_assert_msg(hf_tls_context_new(&settings, &cx, why, sizeof(why)) == 0, "%s", why);
        ck_assert_int_eq(hf_tls_open(n->env, n->stats, &n->tls), 0);
        n->config.encryption = (struct hf_peers_encryption){
            .tls = n->tls, .context = cx, .domain = "holdfast", .is_optional = mode == OPTIONAL, .name_of = name_of};
    }
    n->config.secrets.known[0] = secret;
    open_peers(n);
    if (mode != PLAIN)
        hf_tls_context_drop(cx);
    return n;
}

static void meet(struct node *a, struct node *b, uint64_t ms)
{
    add(a, b->number);
    add(b, a->number);
    run(ms);
}

static const struct {
    const char *names;
    bool is_foreign;
    int ends_in_s;
    const char *why; /* NULL: it is good */
} certificates[] = {
    {"DNS:2.holdfast", false, 7200, NULL},
    {"DNS:other.example,DNS:TWO.Holdfast,IP:10.0.0.2", false, 7200, NULL},
    {NULL, false, 7200, "the certificate is not for node 2 of this cluster, two.holdfast"}, /* a client's */
    {"DNS:3.holdfast", false, 7200, "the certificate is not for node 2"},
    {"DNS:2.elsewhere", false, 7200, "the certificate is not for node 2"},
    {"DNS:2.holdfast.example", false, 7200, "the certificate is not for node 2"},
    {"DNS:*.holdfast", false, 7200, "the certificate is not for node 2"},
    {"URI:2.holdfast", false, 7200, "the certificate is not for node 2"},
    {"DNS:2.holdfast", true, 7200, "its certificate is refused: unable to get local issuer certificate"},
    {"DNS:2.holdfast", false, -3600, "its certificate is refused: certificate has expired"},
};

START_TEST(test_certificate_has_to_name_the_node)
{
    struct node *a = start_with(0, "one", REQUIRED), *b;

    issue("b", certificates[_i].names, certificates[_i].is_foreign ? &foreign_ca : &ca, certificates[_i].ends_in_s);
    b = start_with(1, "b", REQUIRED);
    meet(a, b, 300);
    ck_assert_int_eq(a->ups, certificates[_i].why == NULL ? 4 : 0);
    ck_assert_int_eq(b->ups, certificates[_i].why == NULL ? 4 : 0);
    if (certificates[_i].why == NULL)
        ck_assert(hf_link_is_encrypted(link_to(a, 1)));
    else
        ck_assert_msg(strstr(hf_peers_why(a->p, id_of(1)), certificates[_i].why) != NULL, "%s",
                      hf_peers_why(a->p, id_of(1)));
    /* Nothing that it says is believed, not even that it refuses us. */
    ck_assert_int_eq(a->hellos, certificates[_i].why == NULL ? 4 : 0);
    ck_assert_int_eq(a->refused, 0);
}
END_TEST

static const struct {
    enum mode a, b;
    const char *b_has;
    bool is_up, is_encrypted;
} meetings[] = {
    {OPTIONAL, PLAIN, NULL, true, false},      {OPTIONAL, OPTIONAL, "two", true, true},
    {OPTIONAL, REQUIRED, "two", true, true},   {REQUIRED, PLAIN, NULL, false, false},
    {OPTIONAL, OPTIONAL, "old", true, false}, /* what is wrong with it is told, and harms nobody yet */
    {OPTIONAL, REQUIRED, "old", false, false},
};

START_TEST(test_nodes_meet_while_a_cluster_gets_its_certificates)
{
    struct node *a = start_with(0, "one", meetings[_i].a), *b;

    issue("two", "DNS:2.holdfast", &ca, 7200);
    issue("old", "DNS:2.holdfast", &ca, -3600);
    b = start_with(1, meetings[_i].b_has, meetings[_i].b);
    meet(a, b, 3 * SECONDS);
    ck_assert_int_eq(a->ups, meetings[_i].is_up ? 4 : 0);
    ck_assert_int_eq(b->ups, meetings[_i].is_up ? 4 : 0);
    ck_assert_int_eq(a->refused + b->refused, 0);
    if (meetings[_i].is_up)
        ck_assert_int_eq(hf_link_is_encrypted(link_to(a, 1)), meetings[_i].is_encrypted);
    else
        ck_assert_str_ne(hf_peers_why(a->p, id_of(1)), "");
}
END_TEST

/* So a cluster can give up its secret, one node after the other. */
START_TEST(test_certificate_takes_the_place_of_the_secret)
{
    struct node *a, *b, *c = start(3);

    issue("two", "DNS:2.holdfast", &ca, 7200);
    secret = "which only one of them knows";
    a = start_with(0, "one", OPTIONAL);
    secret = NULL;
    b = start_with(1, "two", REQUIRED);
    meet(a, b, 300);
    ck_assert_int_eq(a->ups, 4);
    ck_assert(hf_link_certifies(link_to(a, 1), "2", ""));
    ck_assert(!hf_link_certifies(link_to(a, 1), "3", ""));
    ck_assert(!hf_link_certifies(link_to(a, 1), "2-1", "") && !hf_link_certifies(link_to(a, 1), "2-1", "2-1"));
    ck_assert(hf_link_certifies(link_to(a, 1), "2-1", "rack") && !hf_link_certifies(link_to(a, 1), "2-16", "rack"));
    ck_assert(hf_link_certifies(link_to(a, 1), "pod", "2") && !hf_link_certifies(link_to(a, 1), "pod", "2-1"));
    ck_assert(!hf_link_certifies(link_to(a, 1), "", ""));
    add(c, 0); /* has neither */
    add(c, 1);
    run(300);
    ck_assert_int_eq(c->ups, 0);
    ck_assert_ptr_nonnull(strstr(hf_peers_why(c->p, id_of(0)), "all nodes need the same peer-secret"));
    ck_assert_ptr_nonnull(strstr(hf_peers_why(c->p, id_of(1)), "all nodes need tls-replication"));
}
END_TEST

Suite *encrypted_suite(void)
{
    Suite *s = suite_create("encrypted");
    TCase *t = tcase_create("encrypted");

    tcase_set_timeout(t, 60);
    tcase_add_unchecked_fixture(t, open_certificates, close_certificates);
    tcase_add_checked_fixture(t, setup, teardown);
    tcase_add_loop_test(t, test_certificate_has_to_name_the_node, 0, COUNT(certificates));
    tcase_add_loop_test(t, test_nodes_meet_while_a_cluster_gets_its_certificates, 0, COUNT(meetings));
    tcase_add_test(t, test_certificate_takes_the_place_of_the_secret);
    suite_add_tcase(s, t);
    return s;
}
