/* work_stream.c: the stream workload: small streams that receive all commands, and an append-only log stream with a
 * group of blocking consumers, which acknowledge entries or leave them to others.
 *
 * Checked here, from the replies and without the model: the log contains every entry whose XADD was answered, the group
 * delivers each entry to one consumer, and a delivered entry stays pending until it is acknowledged. */
#include "sim/sim.h"

#include <inttypes.h>
#include <stdio.h>

#define SMALL     3u /* streams */
#define LOG       9u /* number of the log */
#define CONSUMERS 4u
#define PRODUCERS 2u
#define NAMES     30u /* of a producer, so few that some come again */

static unsigned below(struct sim *s, unsigned n)
{
    return (unsigned)hf_prng_below(&s->prng, n);
}

static uint8_t *state_of(struct sim *s, uint64_t value)
{
    struct hf_buf *all = &s->streams.entries;

    while (all->len <= value)
        hf_buf_put_u8(all, 0);
    return all->data + value;
}

/* One that was added or read a short time ago. */
static struct stream_entry *recent(struct sim *s, unsigned key)
{
    return &s->streams.recent[key == LOG ? SMALL : key][below(s, STREAM_RECENT)];
}

/* ---- what entries clients know ------------------------------------------------------------------------- */

static void note_entry(struct sim *s, unsigned key, struct hf_slice id, uint64_t value)
{
    struct stream_entry *e = recent(s, key);

    e->value = value;
    snprintf(e->id, sizeof e->id, "%.*s", (int)id.len, (const char *)id.ptr);
}

static void on_added(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct hf_reader in = hf_reader(reply);

    if (answer != ANSWER_GIVEN || hf_read_u8(&in) != HF_REPLY_BULK)
        return;
    note_entry(s, (unsigned)r->args[0], hf_read_slice(&in), r->args[1]);
    if (r->args[0] == LOG)
        *state_of(s, r->args[1]) |= ENTRY_ADDED;
}

/* The entries of an array: ids with one field each. */
static void visit_entries(struct sim *s, struct hf_reader *in,
                          void (*cb)(struct sim *s, struct hf_slice id, uint64_t v))
{
    (void)hf_read_u8(in);
    for (uint32_t n = hf_read_u32(in); n > 0; n--) {
        struct hf_slice id;
        int64_t value = 0;

        (void)hf_read_bytes(in, 6); /* an array of two; the tag of the id */
        id = hf_read_slice(in);
        if (hf_read_u8(in) != HF_REPLY_ARRAY) /* it was deleted */
            continue;
        (void)hf_read_bytes(in, 5); /* two; the tag of the field */
        (void)hf_read_slice(in);
        (void)hf_read_u8(in);
        (void)hf_parse_int64(hf_read_slice(in), &value);
        cb(s, id, (uint64_t)value);
    }
}

static void take_entry(struct sim *s, struct hf_slice id, uint64_t value)
{
    note_entry(s, LOG, id, value);
    if (*state_of(s, value) & ENTRY_GIVEN)
        hf_sim_complain(s, "a group gave entry %" PRIu64 " to two consumers", value);
    *state_of(s, value) |= ENTRY_GIVEN;
}

static void on_read(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct hf_reader in = hf_reader(reply);

    if (answer != ANSWER_GIVEN || hf_read_u8(&in) != HF_REPLY_TABLE)
        return;
    (void)hf_read_bytes(&in, 6); /* of one row; the row; the tag of the key */
    (void)hf_read_slice(&in);
    visit_entries(s, &in, take_entry);
    if (r->req.taken && below(s, 8) == 0) { /* its connection broke before this arrived */
        hf_taken_return(r->req.taken);
        r->req.taken = NULL;
    }
}

/* ---- the log ------------------------------------------------------------------------------------------- */

static void send_add(struct sim *s, struct client *c, unsigned key, const char *options)
{
    struct hf_sim_text t = {.len = 0};
    struct request *r;

    hf_sim_add(&t, "XADD X%u%s * v %" PRIu64, key, options, ++s->next_value);
    r = hf_sim_send(s, c, t.s, HF_READ_LINEARIZABLE, 0, on_added);
    r->args[0] = key;
    r->args[1] = s->next_value;
}

static void use_log(struct sim *s, struct client *c)
{
    struct hf_sim_text t = {.len = 0};
    unsigned what = below(s, 20);

    if (what < 7) {
        send_add(s, c, LOG, "");
    } else if (what < 13) {
        hf_sim_add(&t, "XREADGROUP GROUP g c%u COUNT %u", below(s, CONSUMERS), 1 + below(s, 5));
        if (below(s, 2))
            hf_sim_add(&t, " BLOCK %u", 1 + below(s, 900));
        hf_sim_add(&t, " STREAMS X%u >", LOG);
        hf_sim_send(s, c, t.s, HF_READ_LINEARIZABLE, 0, on_read);
    } else if (what < 17) {
        const struct stream_entry *e = recent(s, LOG);

        if (!e->id[0])
            return;
        *state_of(s, e->value) |= ENTRY_ACKNOWLEDGED; /* or maybe not */
        hf_sim_add(&t, "XACK X%u g %s", LOG, e->id);
        hf_sim_send_text(s, c, &t);
    } else if (what < 19) {
        hf_sim_add(&t, "XGROUP CREATE X%u g 0 MKSTREAM", LOG);
        hf_sim_send_text(s, c, &t);
    } else {
        hf_sim_add(&t, "XPENDING X%u g", LOG);
        hf_sim_send_text(s, c, &t);
    }
}

/* ---- the others ---------------------------------------------------------------------------------------- */

static void use_group(struct sim *s, struct hf_sim_text *t, unsigned key)
{
    const struct stream_entry *e = recent(s, key), *other = recent(s, key);
    unsigned who = below(s, CONSUMERS), count = 1 + below(s, 4);

    switch (below(s, 8)) {
    case 0:
        hf_sim_add(t, "XGROUP CREATE X%u g %s MKSTREAM", key, below(s, 2) ? "0" : "$");
        break;
    case 1:
    case 2:
        hf_sim_add(t, "XREADGROUP GROUP g c%u COUNT %u%s STREAMS X%u >", who, count, below(s, 4) ? "" : " NOACK", key);
        break;
    case 3:
        hf_sim_add(t, "XREADGROUP GROUP g c%u COUNT %u STREAMS X%u 0", who, count, key);
        break;
    case 4:
        hf_sim_add(t, "XPENDING X%u g", key);
        break;
    case 5:
        hf_sim_add(t, "XPENDING X%u g - + %u", key, count);
        break;
    case 6:
        hf_sim_add(t, "XACK X%u g 1-1 %s", key, e->id[0] ? e->id : "1-2");
        break;
    default:
        hf_sim_add(t, "XCLAIM X%u g c%u %u 1-1 %s %s%s%s", key, who, below(s, 3) * 50, e->id[0] ? e->id : "1-2",
                   other->id[0] ? other->id : "1-3", below(s, 3) ? "" : " FORCE", below(s, 3) ? "" : " JUSTID");
        break;
    }
}

/* What is done to keys of any type. */
static void use_key(struct sim *s, struct hf_sim_text *t, unsigned key)
{
    unsigned other = (key + 1 + below(s, SMALL - 1)) % SMALL;

    switch (below(s, 6)) {
    case 0:
        hf_sim_add(t, "DEL X%u", key);
        break;
    case 1:
        hf_sim_add(t, "RENAME X%u X%u", key, other);
        break;
    case 2:
        hf_sim_add(t, "COPY X%u X%u REPLACE", key, other);
        break;
    case 3:
        hf_sim_add(t, "PEXPIRE X%u %u", key, 20 + below(s, 1000));
        break;
    case 4:
        hf_sim_add(t, "SET X%u 1 PX 100", key);
        break;
    default:
        hf_sim_add(t, "_versions X%u X%u", key, other);
        break;
    }
}

static void use_small(struct sim *s, struct client *c, unsigned key)
{
    struct hf_sim_text t = {.len = 0};
    const struct stream_entry *e = recent(s, key);
    unsigned what = below(s, 20);
    char options[48] = "";

    if (what < 6) {
        if (below(s, 3) == 0)
            snprintf(options, sizeof options, " IDMP p%u %u", below(s, PRODUCERS), 1 + below(s, NAMES));
        else if (below(s, 4) == 0)
            snprintf(options, sizeof options, " MAXLEN %u", below(s, 12));
        send_add(s, c, key, options);
        return;
    }
    if (what < 14)
        use_group(s, &t, key);
    else if (what == 14)
        use_key(s, &t, key);
    else if (what == 15)
        hf_sim_add(&t, "XDEL X%u 1-1 %s", key, e->id[0] ? e->id : "1-2");
    else if (what == 16 && below(s, 2))
        hf_sim_add(&t, "XTRIM X%u MAXLEN %u", key, below(s, 12));
    else if (what == 16)
        hf_sim_add(&t, "XTRIM X%u MINID %s", key, e->id[0] ? e->id : "1");
    else if (what == 17)
        hf_sim_add(&t, "XLEN X%u", key);
    else if (what == 18)
        hf_sim_add(&t, "_exec 0 5 XADD X%u * v 1 2 XLEN X%u", key, key);
    else
        hf_sim_add(&t, "XRANGE X%u - +", key);
    hf_sim_send_text(s, c, &t);
}

void hf_sim_work_stream(struct sim *s, struct client *c)
{
    if (hf_state_level(hf_replica_state(s->nodes[c->at].node)) < HF_LEVEL_FLOOR)
        return;
    /* One command, or several without waiting for their answers. */
    for (unsigned n = below(s, 3) == 0 ? 2 + below(s, PIPELINE_MAX - 1) : 1; n > 0; n--)
        if (below(s, 3) == 0)
            use_log(s, c);
        else
            use_small(s, c, below(s, SMALL));
}

/* ---- the end ------------------------------------------------------------------------------------------- */

static void find_entry(struct sim *s, struct hf_slice id, uint64_t value)
{
    (void)id;
    *state_of(s, value) |= ENTRY_THERE;
}

/* Entries that the group has given to a client, and nobody has acknowledged. */
static uint64_t count_given(struct sim *s)
{
    uint64_t n = 0;

    for (uint64_t value = 0; value < s->streams.entries.len; value++)
        n += (s->streams.entries.data[value] & (ENTRY_GIVEN | ENTRY_ACKNOWLEDGED)) == ENTRY_GIVEN;
    return n;
}

void hf_sim_check_streams(struct sim *s)
{
    struct hf_reply all = {0}, pending = {0};
    struct hf_reader in;
    uint64_t n_pending = 0;
    char text[32];

    if (hf_model_index(s->shards[0]->model) == 0)
        return;
    snprintf(text, sizeof text, "XRANGE X%u - +", LOG);
    hf_sim_read_model(s, text, &all);
    in = hf_reader(hf_buf_slice(&all.buf));
    visit_entries(s, &in, find_entry);
    for (uint64_t value = 0; value < s->streams.entries.len; value++)
        if ((s->streams.entries.data[value] & (ENTRY_ADDED | ENTRY_THERE)) == ENTRY_ADDED)
            hf_sim_complain(s, "entry %" PRIu64 " was added to a stream, and is lost", value);
    snprintf(text, sizeof text, "XPENDING X%u g", LOG);
    hf_sim_read_model(s, text, &pending);
    in = hf_reader(hf_buf_slice(&pending.buf));
    if (hf_read_u8(&in) == HF_REPLY_ARRAY) {
        (void)hf_read_bytes(&in, 5); /* four; the tag of the number */
        n_pending = hf_read_u64(&in);
    }
    if (n_pending < count_given(s))
        hf_sim_complain(s, "%" PRIu64 " entries were given and not acknowledged, and %" PRIu64 " are pending",
                        count_given(s), n_pending);
    hf_reply_free(&all);
    hf_reply_free(&pending);
}
