/* test_scram.c: SCRAM, with the example exchange of RFC 7677. */
#include "kafka/scram.h"

#include "base/util.h"

#include <check.h>
#include <stdlib.h>

#define SERVER_NONCE "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0"
#define CLIENT_NONCE "rOprNGfwEbeRWgbNEkqO"
#define CLIENT_FIRST "n,,n=user,r=" CLIENT_NONCE
#define SERVER_FIRST "r=" CLIENT_NONCE SERVER_NONCE ",s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096"
#define PROOF        "p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="
#define CLIENT_FINAL "c=biws,r=" CLIENT_NONCE SERVER_NONCE "," PROOF

static struct {
    uint8_t salt[HF_VERIFIER_SALT_BYTES];
    struct hf_verifier other, right;
} stored = {.salt = {0x5b, 0x6d, 0x99, 0x68, 0x9d, 0x12, 0x35, 0x8e, 0xec, 0xa0, 0x4b, 0x14, 0x12, 0x36, 0xfa, 0x81}};
static struct hf_buf out;

static void make_verifiers(void)
{
    hf_scram_make_verifier(hf_slice_str("pen"), stored.salt, &stored.other);
    hf_scram_make_verifier(hf_slice_str("pencil"), stored.salt, &stored.right);
}

static void free_output(void)
{
    hf_buf_free(&out);
}

static bool output_is(const char *text)
{
    bool is_same = hf_slice_eq(hf_buf_slice(&out), hf_slice_str(text));

    out.len = 0;
    return is_same;
}

static const struct hf_verifier *verify(const char *client_first, const char *server_first, struct hf_slice final)
{
    struct hf_scram_exchange e = {HF_SCRAM_SHA_256, hf_slice_str(client_first), hf_slice_str(server_first),
                                  hf_slice(&stored, sizeof stored)};

    return hf_scram_verify(&e, final, &out);
}

START_TEST(the_example_of_the_standard_is_reproduced)
{
    ck_assert(hf_scram_read_first(hf_slice_str(CLIENT_FIRST), &out) && output_is("user"));
    hf_scram_challenge(hf_slice_str(CLIENT_FIRST), SERVER_NONCE, hf_slice(stored.salt, sizeof stored.salt),
                       HF_SCRAM_ITERATIONS, &out);
    ck_assert(output_is(SERVER_FIRST));
    ck_assert_ptr_eq(verify(CLIENT_FIRST, SERVER_FIRST, hf_slice_str(CLIENT_FINAL)), &stored.right);
    ck_assert(output_is("v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="));
}
END_TEST

START_TEST(a_proof_is_valid_only_for_its_exchange)
{
    struct hf_slice final = hf_slice_str(CLIENT_FINAL);

    ck_assert(!verify(CLIENT_FIRST, "r=" CLIENT_NONCE "another,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096", final));
    ck_assert(!verify("y,,n=user,r=" CLIENT_NONCE, SERVER_FIRST, final));
    ck_assert(!verify("n,,n=resu,r=" CLIENT_NONCE, SERVER_FIRST, final));
    ck_assert(!verify(CLIENT_FIRST, SERVER_FIRST, hf_slice_str(CLIENT_FINAL ",x=1")));
    while (final.len-- != 0)
        ck_assert(!verify(CLIENT_FIRST, SERVER_FIRST, final));
    ck_assert_uint_eq(out.len, 0);
}
END_TEST

START_TEST(first_messages_are_checked)
{
    static const char *const refused[] = {
        "",
        "n,,",
        "n,,n=,r=x",
        "n,,n=a",
        "n,,n=a,r=",
        "n,,r=x,n=a",
        "n,,n=a=,r=x",
        "n,a=b,n=a,r=x",
        "n,,m=e,n=a,r=x",
        "p=tls-unique,,n=a,r=x",
        "n,,n=a,r=x,tokenauth=true",
    };

    ck_assert(hf_scram_read_first(hf_slice_str("y,a==3Da=2C,n==3Da=2C,r=x,tokenauth=false"), &out) && output_is("=a,"));
    for (size_t i = 0; i < sizeof refused / sizeof refused[0]; i++)
        ck_assert_msg(!hf_scram_read_first(hf_slice_str(refused[i]), &out), "%s", refused[i]);
}
END_TEST

int main(void)
{
    Suite *s = suite_create("scram");
    TCase *t = tcase_create("scram");
    SRunner *r = srunner_create(s);
    int failed;

    tcase_add_unchecked_fixture(t, make_verifiers, free_output);
    tcase_add_test(t, the_example_of_the_standard_is_reproduced);
    tcase_add_test(t, a_proof_is_valid_only_for_its_exchange);
    tcase_add_test(t, first_messages_are_checked);
    suite_add_tcase(s, t);
    srunner_run_all(r, CK_NORMAL);
    failed = srunner_ntests_failed(r);
    srunner_free(r);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
