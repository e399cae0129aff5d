/* test_configuration.c: our encoding of a configuration (datadir/configuration.h) equals libraft's. */
#include "suites.h"

#include "base/mem.h"
#include "base/util.h"
#include "datadir/configuration.h"

#include <inttypes.h>
#include <raft.h>
#include <stdio.h>

#define ROUNDS 1000

/* The texts that the servers of a drawn configuration point to. */
struct texts {
    char at[HF_CONFIGURATION_SERVERS_MAX][400];
};

/* Mostly small, as in real clusters; ids, roles and lengths of all kinds. */
static void draw(struct hf_prng *prng, struct hf_configuration *conf, struct texts *texts)
{
    uint64_t id = 0;

    conf->n = 1 + (uint32_t)hf_prng_below(prng, hf_prng_below(prng, 50) == 0 ? HF_CONFIGURATION_SERVERS_MAX : 9);
    for (uint32_t i = 0; i < conf->n; i++) {
        int pad = (int)hf_prng_below(prng, hf_prng_below(prng, 10) == 0 ? 350 : 20);

        id += 1 + hf_prng_below(prng, hf_prng_below(prng, 10) == 0 ? UINT64_MAX / 256 : 3);
        snprintf(texts->at[i], sizeof texts->at[i], "%0*d:7%" PRIu32, pad, 0, i);
        conf->servers[i] = (struct hf_configuration_server){
            .id = id, .address = texts->at[i], .role = (enum hf_configuration_role)hf_prng_below(prng, 3)};
    }
}

static void check_same(const struct hf_configuration *ours, const struct raft_configuration *theirs)
{
    ck_assert_uint_eq(ours->n, theirs->n);
    for (uint32_t i = 0; i < ours->n; i++) {
        ck_assert_uint_eq(ours->servers[i].id, theirs->servers[i].id);
        ck_assert_str_eq(ours->servers[i].address, theirs->servers[i].address);
        ck_assert_int_eq((int)ours->servers[i].role, theirs->servers[i].role);
    }
}

/* Whatever passes our decoder is the same to libraft's. */
static bool check_decoded(struct hf_slice bytes)
{
    uint8_t *copy = hf_memdup(bytes.ptr, bytes.len); /* exact, so that a sanitizer sees a read past the end */
    struct raft_buffer buf = {.base = copy, .len = bytes.len};
    struct raft_configuration theirs;
    struct hf_configuration ours;
    bool is_good = hf_configuration_decode(hf_slice(copy, bytes.len), &ours) == 0;

    if (is_good) {
        ck_assert_int_eq(raft_configuration_decode(&buf, &theirs), 0);
        check_same(&ours, &theirs);
        raft_configuration_close(&theirs);
    }
    hf_free(copy);
    return is_good;
}

START_TEST(test_configurations_are_those_of_libraft)
{
    struct texts *texts = hf_malloc(sizeof *texts);
    struct hf_configuration conf;
    struct hf_prng prng;

    hf_prng_seed(&prng, 1);
    for (int round = 0; round < ROUNDS; round++) {
        struct raft_configuration theirs;
        struct hf_buf bytes = {0};
        struct raft_buffer buf;
        uint32_t voters = 0;

        draw(&prng, &conf, texts);
        raft_configuration_init(&theirs);
        for (uint32_t i = 0; i < conf.n; i++) {
            const struct hf_configuration_server *s = &conf.servers[i];

            ck_assert_int_eq(raft_configuration_add(&theirs, s->id, s->address, (int)s->role), 0);
            voters += theirs.servers[i].role == RAFT_VOTER;
        }
        ck_assert_uint_eq(hf_configuration_voters(&conf), voters);
        ck_assert_int_eq(raft_configuration_encode(&theirs, &buf), 0);
        hf_buf_put_u8(&bytes, 0xff); /* the encoding is appended, and aligned from its own start */
        hf_configuration_encode(&conf, &bytes);
        ck_assert(hf_slice_eq(hf_slice(bytes.data + 1, bytes.len - 1), hf_slice(buf.base, buf.len)));
        ck_assert(check_decoded(hf_slice(buf.base, buf.len)));
        raft_free(buf.base);
        raft_configuration_close(&theirs);

        for (int i = 0; i < 20; i++) {
            uint8_t *at = bytes.data + 1 + hf_prng_below(&prng, bytes.len - 1), old = *at;

            *at = hf_prng_below(&prng, 2) == 0 ? (uint8_t)hf_prng_next(&prng) : (uint8_t)hf_prng_below(&prng, 4);
            (void)check_decoded(hf_slice(bytes.data + 1, bytes.len - 1));
            *at = old;
        }
        hf_buf_free(&bytes);
    }
    hf_free(texts);
}
END_TEST

Suite *configuration_suite(void)
{
    Suite *s = suite_create("configuration");
    TCase *t = tcase_create("configuration");

    tcase_set_timeout(t, 60);
    tcase_add_test(t, test_configurations_are_those_of_libraft);
    suite_add_tcase(s, t);
    return s;
}
