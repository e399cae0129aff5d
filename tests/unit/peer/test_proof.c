/* test_proof.c: only nodes that know the cluster's secret are admitted. Covers every channel, old and new secrets,
 * nodes without a secret, and replays of a valid connection. */
#include "harness.h"
#include "suites.h"

#define SECRET "a secret of the cluster"
#define FORMER "the one that it had before"
#define OTHER  "the secret of another one"

static struct node *boot_knowing(unsigned number, const char *secret, const char *former)
{
    struct node *n = boot(number);

    n->config.secrets.known[0] = secret;
    n->config.secrets.known[1] = former;
    memset(n->config.secrets.seed, (int)number + 1, HF_PEER_SEED_BYTES);
    return n;
}

static struct node *start_knowing(unsigned number, const char *secret, const char *former)
{
    struct node *n = boot_knowing(number, secret, former);

    open_peers(n);
    return n;
}

static void dial_join(struct node *n, const char *address)
{
    n->is_inside = true;
    hf_peers_dial_join(n->p, address);
    n->is_inside = false;
}

/* Both keep links to each other and want a copy of the state: three channels each way. */
static void meet(struct node *a, struct node *b)
{
    add(a, b->number);
    add(b, a->number);
    hf_peers_want_state(a->p, id_of(b->number), true);
    hf_peers_want_state(b->p, id_of(a->number), true);
    run(100);
}

static const struct {
    const char *a[2], *b[2];
    bool is_a_optional;
    bool is_good;
} pairs[] = {
    {{NULL, NULL}, {NULL, NULL}, false, true},       {{SECRET, NULL}, {SECRET, NULL}, false, true},
    {{SECRET, NULL}, {OTHER, NULL}, false, false},   {{SECRET, FORMER}, {FORMER, NULL}, false, true},
    {{SECRET, FORMER}, {SECRET, NULL}, false, true}, {{SECRET, FORMER}, {FORMER, SECRET}, false, true},
    {{SECRET, FORMER}, {OTHER, NULL}, false, false}, {{SECRET, NULL}, {NULL, NULL}, false, false},
    {{SECRET, NULL}, {NULL, NULL}, true, true},      {{SECRET, NULL}, {SECRET, NULL}, true, true},
    {{SECRET, NULL}, {OTHER, NULL}, true, false},    {{"", NULL}, {"", ""}, false, true},
};

START_TEST(test_links_are_between_those_who_share_a_secret)
{
    struct node *a = boot_knowing(0, pairs[_i].a[0], pairs[_i].a[1]);
    struct node *b = start_knowing(1, pairs[_i].b[0], pairs[_i].b[1]);

    a->config.secrets.is_optional = pairs[_i].is_a_optional;
    open_peers(a);
    meet(a, b);
    ck_assert_int_eq(a->ups, pairs[_i].is_good ? 6 : 0);
    ck_assert_int_eq(b->ups, pairs[_i].is_good ? 6 : 0);
    /* Nothing is believed of who proved nothing: not even where it says that it lives. The one that demands no proof
     * may judge before it is refused. */
    if (!pairs[_i].is_good && pairs[_i].b[0] != NULL)
        ck_assert_int_eq(a->hellos + b->hellos, 0);
    ck_assert_int_eq(a->refused + b->refused, 0);
    if (!pairs[_i].is_good)
        return;
    ck_assert_int_eq(send_bytes(a, link_to(a, 1), 3, false, "abc", 3), 0);
    run(10);
    ck_assert_int_eq(b->messages, 1);
}
END_TEST

START_TEST(test_who_joins_has_to_know_the_secret)
{
    struct node *b = start_knowing(1, SECRET, NULL), *c = boot_knowing(2, OTHER, NULL),
                *d = boot_knowing(3, SECRET, "");

    c->config.self.node_id = d->config.self.node_id = 0;
    open_peers(c);
    open_peers(d);
    dial_join(c, address_of(1));
    dial_join(d, address_of(1));
    run(50);
    ck_assert_int_eq(c->ups, 0);
    ck_assert_ptr_nonnull(strstr(hf_peers_join_why(c->p), "peer-secret"));
    ck_assert_int_eq(d->ups, 1);
    ck_assert_int_eq(b->ups, 1);
    stop(c);
    stop(d);
    run(10);
}
END_TEST

/* The reason of a refusal still arrives, as part of the proof. */
START_TEST(test_refusal_of_one_that_belongs_here_is_heard)
{
    struct node *a = start_knowing(0, SECRET, NULL), *b = boot_knowing(1, SECRET, NULL);

    b->cluster = 8;
    open_peers(b);
    a->likes_all = true;
    add(a, 1);
    run(50);
    ck_assert_int_eq(a->refused, 2);
    ck_assert_str_eq(a->refused_why, "node 1 does not like cluster 7");
    ck_assert_int_eq(a->ups + b->ups, 0);
}
END_TEST

/* ---- somebody in between ------------------------------------------------------------------------- */

struct tap { /* carries one connection from a to b and remembers what a said */
    struct hf_env *env;
    struct hf_stream *in, *out;
    struct hf_buf said, waiting;
    bool is_open, is_refusing;
};

static void say(struct hf_stream *s, struct hf_buf *b)
{
    ck_assert_int_eq(hf_stream_write(s, b->data, b->len), 0);
    b->len = 0;
}

static void tap_open(struct hf_stream *s)
{
    struct tap *t = s->data;

    t->is_open = true;
    if (t->waiting.len != 0)
        say(s, &t->waiting);
}

static void tap_data(struct hf_stream *s, const uint8_t *bytes, size_t n)
{
    struct tap *t = s->data;
    struct hf_buf b = {0};

    hf_buf_put(s == t->in ? &t->waiting : &b, bytes, n);
    if (s == t->in)
        hf_buf_put(&t->said, bytes, n);
    if (s == t->in && t->is_open && t->out != NULL)
        say(t->out, &t->waiting);
    else if (s == t->out && t->in != NULL)
        say(t->in, &b);
    hf_buf_free(&b);
}

static void tap_close(struct hf_stream *s, int rc)
{
    struct tap *t = s->data;

    (void)rc;
    if (s == t->in)
        t->in = NULL;
    else if (s == t->out)
        t->out = NULL;
}

static const struct hf_stream_events tap_events = {.on_open = tap_open, .on_data = tap_data, .on_close = tap_close};

static void tap_accept(void *data, struct hf_stream *s)
{
    static const uint8_t removed[] = "removed at index 9: node 1 is not a member of this cluster";
    struct tap *t = data;

    s->events = &tap_events;
    s->data = t;
    if (t->is_refusing) { /* answers a as if it were b */
        struct hf_slice part = hf_slice(removed, sizeof(removed) - 1);
        struct hf_buf b = {0};

        hf_frame_put_preface(&b);
        hf_frame_put(&b, HF_FRAME_REFUSE, 0, 0, &part, 1);
        say(s, &b);
        hf_buf_free(&b);
        return;
    }
    if (t->in != NULL) /* one is enough */
        return;
    t->in = s;
    ck_assert_int_eq(t->env->connect(t->env, address_of(1), 500, &tap_events, t, &t->out), 0);
}

static const struct hf_listener_events tap_listener = {.on_accept = tap_accept};

static void end_tap(struct tap *t, struct hf_listener *l)
{
    for (unsigned i = 0; i < 3; i++)
        stop(&nodes[i]);
    run(100);
    t->env->listener_close(t->env, l);
    hf_buf_free(&t->said);
    hf_buf_free(&t->waiting);
}

START_TEST(test_recorded_connection_proves_nothing)
{
    struct node *a = start_knowing(0, SECRET, NULL), *b = start_knowing(1, SECRET, NULL), *c = boot(3);
    struct tap t = {.env = c->env}, again = {.env = c->env};
    struct hf_listener *l;
    int ups;

    ck_assert_int_eq(c->env->listen(c->env, address_of(3), &tap_listener, &t, &l), 0);
    hf_peers_add(a->p, id_of(1), address_of(3));
    run(50);
    ck_assert_int_eq(b->ups, 1); /* whoever only carries bytes is not noticed */
    ck_assert_uint_gt(t.said.len, HF_PREFACE_BYTES + 3u * HF_FRAME_HEADER_BYTES);
    ups = b->ups;
    /* All that a said, word for word. */
    hf_buf_put(&again.waiting, t.said.data, t.said.len);
    ck_assert_int_eq(c->env->connect(c->env, address_of(1), 500, &tap_events, &again, &again.out), 0);
    run(50);
    ck_assert_int_eq(b->ups, ups);
    ck_assert_uint_eq(counter(b, "peer_strangers_rejected_total", NULL), 1);
    ck_assert_ptr_null(again.out);
    hf_buf_free(&again.said);
    hf_buf_free(&again.waiting);
    end_tap(&t, l);
}
END_TEST

/* Or an impostor could make members leave. */
START_TEST(test_refusal_of_an_impostor_is_not_heard)
{
    struct node *a = start_knowing(0, SECRET, NULL), *c = boot(3);
    struct tap t = {.env = c->env, .is_refusing = true};
    struct hf_listener *l;

    ck_assert_int_eq(c->env->listen(c->env, address_of(3), &tap_listener, &t, &l), 0);
    hf_peers_add(a->p, id_of(1), address_of(3));
    run(5 * SECONDS);
    ck_assert_int_eq(a->refused, 0);
    end_tap(&t, l);
}
END_TEST

Suite *proof_suite(void)
{
    Suite *s = suite_create("proof");
    TCase *t = tcase_create("proof");

    tcase_set_timeout(t, 60);
    tcase_add_checked_fixture(t, setup, teardown);
    tcase_add_loop_test(t, test_links_are_between_those_who_share_a_secret, 0, COUNT(pairs));
    tcase_add_test(t, test_who_joins_has_to_know_the_secret);
    tcase_add_test(t, test_refusal_of_one_that_belongs_here_is_heard);
    tcase_add_test(t, test_recorded_connection_proves_nothing);
    tcase_add_test(t, test_refusal_of_an_impostor_is_not_heard);
    suite_add_tcase(s, t);
    return s;
}
