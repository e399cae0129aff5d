/* apply.c: collects commands into batches, and keeps several in flight. See apply.h, and coord/follow.c for the
 * server's side. After a failure of the connection or of the leader, all unacknowledged batches are sent again.
 *
 * The offset advances by units: a transaction, or a command outside one. A unit is applied atomically unless it exceeds
 * what one request can carry. The position then counts the commands of the unit that are applied (`partial`), and a
 * tool that resumes skips them. */
#include "follow/apply.h"

#include "base/mem.h"
#include "base/util.h"
#include "command/budget.h"
#include "command/follow.h"
#include "follow/apply_link.h"
#include "follow/apply_rewrite.h"
#include "map/slots.h"

#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/random.h>

/* A batch is sent when it reaches one of these; it takes the cluster a few milliseconds. */
#define BATCH_COMMANDS 1000u
#define BATCH_WORDS    16384u
#define BATCH_BYTES    (256u << 10)
/* A unit is split beyond these, which are below the defaults of max-args and client-query-buffer-limit. */
#define UNIT_WORDS_MAX 1000000u
#define UNIT_BYTES_MAX (256u << 20)
/* Likewise for its deletions. The cluster always accepts HF_ENTRY_WEIGHT_MAX, and the batch has earlier units too. */
#define UNIT_DEMAND_MAX (HF_ENTRY_WEIGHT_MAX / 8 * 5)

#define WINDOW_BATCHES 8u
#define WINDOW_BYTES   (32u << 20)
#define IDLE_BATCHES   2u /* follow_poll sends an incomplete batch only while fewer are in flight */
#define HEARTBEAT_MS   1000u
#define PATIENCE_MS    600000u /* unless --timeout is given */
#define DATABASES      16u
#define NO_DATABASE    UINT32_MAX
#define KEY_SHOWN_MAX  200u

/* Arguments of HF.FOLLOW APPLY, in RESP. */
struct commands {
    struct hf_buf words;
    size_t n_words, n;
    uint64_t demand_bytes; /* command/budget.h */
    uint32_t database;     /* selected after them, or NO_DATABASE if there are none */
};

struct batch {
    struct hf_buf head;
    struct commands commands;
    struct follow_position position;
};

struct follow_applier {
    struct follow_link link;
    char name[FOLLOW_NAME_MAX + 1];
    bool is_shard, is_ended, is_claimed;
    uint8_t slots[FOLLOW_SLOT_BYTES];
    uint64_t run, seq;

    struct follow_position acknowledged;
    uint64_t n_acknowledged;
    redisReply *last_reply;
    struct batch window[WINDOW_BATCHES];
    size_t first, n_sent, bytes_sent;
    uint64_t sent_ms;
    struct hf_tool_outage outage;

    struct commands open;
    struct follow_position position; /* after `open` */
    uint64_t partial;                /* belongs to `position` */
    bool is_moved;                   /* the position has changed since the last batch */
    uint64_t source_offset;

    bool is_in_transaction;
    struct commands transaction;
    uint32_t selected; /* by the source */
    uint64_t n_pieces; /* of the current unit */
};

int follow_exit(const struct follow_applier *a)
{
    return a->link.exit;
}

bool follow_is_ended(const struct follow_applier *a)
{
    return a->is_ended;
}

bool follow_is_failed(const struct follow_applier *a)
{
    return a->link.exit != HF_TOOL_OK || a->is_ended;
}

const struct follow_position *follow_position(const struct follow_applier *a)
{
    return &a->acknowledged;
}

uint64_t follow_count(const struct follow_applier *a)
{
    return a->n_acknowledged;
}

bool follow_is_in_transaction(const struct follow_applier *a)
{
    return a->is_in_transaction;
}

int follow_fd(const struct follow_applier *a)
{
    return a->n_sent != 0 && !follow_is_failed(a) ? a->link.tool.link->fd : -1;
}

/* ---- encoding -------------------------------------------------------------------------------------------- */

static void put_words(struct hf_buf *out, const struct hf_slice *words, size_t n)
{
    for (size_t i = 0; i < n; i++)
        hf_tool_put_word(out, words[i]);
}

static size_t bytes_of(const struct follow_piece *piece)
{
    size_t bytes = 0;

    for (size_t i = 0; i < piece->n_head; i++)
        bytes += piece->head[i].len;
    for (size_t i = 0; i < piece->n_tail; i++)
        bytes += piece->tail[i].len;
    return bytes;
}

/* An upper bound: an argument takes at most 8 more bytes in a payload. */
static uint64_t demand_of(const struct follow_piece *piece)
{
    const struct hf_command *row = hf_command_find(piece->head[0]);
    size_t n = piece->n_head + piece->n_tail;

    return row && (row->has_demand || row->subcommands) ? hf_demand_of(row, n, bytes_of(piece) + 8 * n).bytes : 0;
}

static void put_piece(struct commands *c, uint32_t database, const struct follow_piece *piece)
{
    int64_t n = (int64_t)(piece->n_head + piece->n_tail);

    if (c->database != database) {
        put_words(&c->words, (struct hf_slice[]){W("2"), W("SELECT"), NUMBER(database)}, 3);
        c->n_words += 3;
        c->database = database;
    }
    put_words(&c->words, (struct hf_slice[]){NUMBER(piece->is_optional ? -n : n)}, 1);
    put_words(&c->words, piece->head, piece->n_head);
    put_words(&c->words, piece->tail, piece->n_tail);
    c->n_words += 1 + (size_t)n;
    c->demand_bytes += demand_of(piece);
    c->n++;
}

static void clear(struct commands *c)
{
    if (c->words.cap > HF_BUF_LARGE_BYTES)
        hf_buf_free(&c->words);
    c->demand_bytes = c->words.len = c->n_words = c->n = 0;
    c->database = NO_DATABASE;
}

/* ---- errors ---------------------------------------------------------------------------------------------- */

static struct hf_slice read_word(struct hf_reader *in)
{
    char *end;
    size_t len = strtoull((const char *)in->p + 1, &end, 10);

    in->p = (const uint8_t *)end + 2 + len + 2;
    return hf_slice(end + 2, len);
}

/* Appends the name, the first argument and the database of a command in the batch. */
static void describe(struct hf_buf *out, const struct commands *c, uint64_t index)
{
    struct hf_reader in = hf_reader(hf_buf_slice(&c->words));
    int64_t database = 0, n = 0;

    while (hf_reader_left(&in) > 0 && hf_parse_int64(read_word(&in), &n)) {
        struct hf_slice name = read_word(&in), key = llabs(n) > 1 ? read_word(&in) : hf_slice(NULL, 0);

        for (int64_t i = 2; i < llabs(n); i++)
            (void)read_word(&in);
        if (n == 2 && hf_slice_is(name, "SELECT")) {
            (void)hf_parse_int64(key, &database);
        } else if (index-- == 0) {
            hf_buf_printf(out, "%.*s ", (int)(name.len < KEY_SHOWN_MAX ? name.len : KEY_SHOWN_MAX), name.ptr);
            if (key.ptr)
                hf_tool_print_quoted(out, (const char *)key.ptr, key.len < KEY_SHOWN_MAX ? key.len : KEY_SHOWN_MAX);
            hf_buf_printf(out, "%sin database %" PRId64, key.ptr ? " " : "", database);
            return;
        }
    }
    hf_buf_printf(out, "a command");
}

/* `c` is NULL if the reply is not that of a batch. Returns false. */
static bool fail_with(struct follow_applier *a, const redisReply *reply, const struct commands *c)
{
    bool is_stopped = hf_tool_is_error(reply, HF_FOLLOW_STOPPED);

    if (hf_tool_is_error(reply, HF_FOLLOW_ENDED)) {
        a->is_ended = true;
    } else if (hf_tool_is_error(reply, HF_FOLLOW_TAKEN)) {
        follow_link_fail(&a->link, HF_TOOL_FAILED, "%s: another import has taken over", a->name);
    } else if (c && (is_stopped || hf_tool_is_error(reply, HF_FOLLOW_REFUSED)) && strchr(reply->str, ' ')) {
        struct hf_buf command = {0};
        char *cause;

        describe(&command, c, strtoull(strchr(reply->str, ' '), &cause, 10));
        follow_link_fail(&a->link, HF_TOOL_FAILED, "%s: cannot apply %.*s:%s; %s", a->name, (int)command.len,
                         command.data, cause,
                         is_stopped ? "the data is incomplete, and the next import loads it again"
                                    : "only a new full load can get past this command");
        hf_buf_free(&command);
    } else {
        follow_link_fail(&a->link, HF_TOOL_FAILED, "%s: %s", a->name, reply->str);
    }
    return false;
}

/* ---- the window ------------------------------------------------------------------------------------------ */

static struct batch *batch_at(struct follow_applier *a, size_t i)
{
    return &a->window[(a->first + i) % WINDOW_BATCHES];
}

/* In parts, because hiredis copies them. A failure is detected when the reply is read. */
static void write_bytes(redisContext *link, const struct hf_buf *bytes, bool is_last)
{
    for (size_t at = 0; at < bytes->len && link->err == 0; at += BATCH_BYTES * (size_t)2) {
        size_t n = bytes->len - at < BATCH_BYTES * (size_t)2 ? bytes->len - at : BATCH_BYTES * (size_t)2;
        int is_done = !is_last;

        (void)redisAppendFormattedCommand(link, (const char *)bytes->data + at, n);
        while (!is_done && redisBufferWrite(link, &is_done) == REDIS_OK)
            ;
    }
}

static void write_batch(struct follow_applier *a, const struct batch *b)
{
    write_bytes(a->link.tool.link, &b->head, b->commands.n == 0);
    write_bytes(a->link.tool.link, &b->commands.words, true);
}

/* Sets *reply to NULL if the connection has failed. Returns false if the reply has not arrived. */
static bool read_reply(redisContext *link, bool waits, void **reply)
{
    struct pollfd readable = {.fd = link->fd, .events = POLLIN};

    *reply = NULL;
    while (link->err == 0 && redisGetReplyFromReader(link, reply) == REDIS_OK && !*reply) {
        if (!waits && poll(&readable, 1, 0) <= 0)
            return false;
        (void)redisBufferRead(link);
    }
    return true;
}

/* Sends all unacknowledged batches again, preferably to another node. */
static void resend(struct follow_applier *a)
{
    do {
        if (!hf_tool_pause(&a->link.tool, &a->outage)) {
            follow_link_give_up(&a->link);
            return;
        }
    } while (!hf_tool_reconnect(&a->link.tool));
    for (size_t i = 0; i < a->n_sent; i++)
        write_batch(a, batch_at(a, i));
    a->sent_ms = hf_tool_now_ms();
}

/* Returns false if the reply of the first batch has not arrived. Sets *reply to NULL if the batch must be sent again.
 */
static bool take_reply(struct follow_applier *a, bool waits, redisReply **reply)
{
    struct batch *b = batch_at(a, 0);
    bool is_overdue = hf_tool_now_ms() - a->sent_ms >= a->link.tool.timeout_ms;
    void *received = NULL;

    if (a->link.execute) {
        hf_buf_put(&b->head, b->commands.words.data, b->commands.words.len);
        *reply = a->link.execute(a->link.data, hf_buf_slice(&b->head));
        hf_buf_free(&b->head);
        return true;
    }
    if (!read_reply(a->link.tool.link, waits, &received) && !is_overdue)
        return false;
    *reply = received;
    if (hf_tool_classify(&a->link.tool, *reply) != HF_TOOL_ANSWERED || hf_tool_is_error(*reply, HF_FOLLOW_GAP)) {
        freeReplyObject(*reply);
        *reply = NULL;
    }
    return true;
}

/* Takes the replies that have arrived, and waits for more until at most n_max batches are in flight. */
static bool receive(struct follow_applier *a, size_t n_max)
{
    while (a->n_sent != 0 && !follow_is_failed(a)) {
        struct batch *b = batch_at(a, 0);
        redisReply *reply;

        if (!take_reply(a, a->n_sent > n_max, &reply))
            break;
        if (!reply) {
            resend(a);
        } else if (reply->type == REDIS_REPLY_ERROR) {
            fail_with(a, reply, &b->commands);
        } else {
            a->outage = (struct hf_tool_outage){0};
            a->acknowledged = b->position;
            a->n_acknowledged += b->commands.n;
            a->bytes_sent -= b->commands.words.len;
            clear(&b->commands);
            a->first++;
            a->n_sent--;
        }
        freeReplyObject(a->last_reply);
        a->last_reply = reply;
    }
    return !follow_is_failed(a);
}

/* Sends the open commands, of which there may be none, with the position. */
static bool send_batch(struct follow_applier *a)
{
    const struct follow_position *p = &a->position;
    struct commands spare;
    struct batch *b;

    if (!receive(a, a->bytes_sent > WINDOW_BYTES ? 0 : WINDOW_BATCHES - 1))
        return false;
    b = batch_at(a, a->n_sent++);
    spare = b->commands;
    b->commands = a->open;
    a->open = spare;
    clear(&a->open);
    b->position = *p;
    b->head.len = 0;
    hf_tool_put_length(&b->head, '*', 10 + b->commands.n_words);
    put_words(&b->head,
              (struct hf_slice[]){W("HF.FOLLOW"), W("APPLY"), W(a->name), NUMBER(a->run), NUMBER(++a->seq), W(p->id),
                                  NUMBER(p->offset), NUMBER(a->partial), NUMBER(p->database), NUMBER(a->source_offset)},
              10);
    a->bytes_sent += b->commands.words.len;
    a->is_moved = false;
    if (!a->link.execute)
        write_batch(a, b);
    a->sent_ms = hf_tool_now_ms();
    return true;
}

static bool send_if_full(struct follow_applier *a)
{
    const struct commands *c = &a->open;

    return (c->n < BATCH_COMMANDS && c->n_words < BATCH_WORDS && c->words.len < BATCH_BYTES) || send_batch(a);
}

static bool settle(struct follow_applier *a)
{
    return !follow_is_failed(a) && ((a->open.n == 0 && !a->is_moved) || send_batch(a)) && receive(a, 0);
}

bool follow_poll(struct follow_applier *a, uint64_t source_offset)
{
    bool is_due = a->n_sent == 0 && hf_tool_now_ms() - a->sent_ms >= HEARTBEAT_MS;

    a->source_offset = source_offset;
    if (!receive(a, WINDOW_BATCHES))
        return false;
    return !a->is_claimed || a->n_sent >= IDLE_BATCHES || (a->open.n == 0 && !a->is_moved && !is_due) || send_batch(a);
}

bool follow_drain(struct follow_applier *a)
{
    a->is_in_transaction = false;
    clear(&a->transaction);
    a->n_pieces = 0;
    a->selected = a->position.database;
    return settle(a);
}

/* ---- the keys of a shard --------------------------------------------------------------------------------- */

static bool is_own_key(const struct follow_applier *a, const redisReply *key)
{
    uint32_t slot = hf_hash_slot(hf_slice(key->str, key->len));

    return !a->is_shard || (a->slots[slot / 8] >> slot % 8 & 1) != 0;
}

static bool is_scan_reply(const redisReply *reply)
{
    return reply->type == REDIS_REPLY_ARRAY && reply->elements == 2 && reply->element[0]->type == REDIS_REPLY_STRING;
}

static bool add_own(struct follow_applier *a, uint32_t database, const struct hf_slice *words, size_t n)
{
    put_piece(&a->open, database, &(struct follow_piece){.head = words, .n_head = n});
    return send_if_full(a);
}

/* SCAN runs in a batch, where it also finds the keys whose expiry is held. */
static bool delete_own_keys(struct follow_applier *a, uint32_t database)
{
    char cursor[24] = "0";

    for (;;) {
        redisReply *reply;
        bool is_ok = true;

        if (!add_own(a, database, (struct hf_slice[]){W("SCAN"), W(cursor), W("COUNT"), W("1000")}, 4) || !settle(a))
            return false;
        if (!is_scan_reply(a->last_reply))
            continue; /* a repeated batch returns only OK */
        reply = a->last_reply;
        a->last_reply = NULL;
        snprintf(cursor, sizeof cursor, "%s", reply->element[0]->str);
        for (size_t i = 0; i < reply->element[1]->elements && is_ok; i++) {
            const redisReply *key = reply->element[1]->element[i];

            if (is_own_key(a, key))
                is_ok = add_own(a, database, (struct hf_slice[]){W("UNLINK"), hf_slice(key->str, key->len)}, 2);
        }
        freeReplyObject(reply);
        if (!is_ok || strcmp(cursor, "0") == 0)
            return is_ok;
    }
}

static bool delete_all_own_keys(struct follow_applier *a)
{
    for (uint32_t database = 0; database < DATABASES; database++)
        if (!delete_own_keys(a, database))
            return false;
    return true;
}

static bool check_no_own_keys(struct follow_applier *a)
{
    char cursor[24] = "0";
    bool has_keys = false;

    for (uint32_t database = 0; database < DATABASES && !has_keys && !follow_is_failed(a);) {
        redisReply *reply = follow_link_call(&a->link, database, 4, (const char *[]){"SCAN", cursor, "COUNT", "1000"});

        if (reply && is_scan_reply(reply)) {
            for (size_t i = 0; i < reply->element[1]->elements; i++)
                has_keys = has_keys || is_own_key(a, reply->element[1]->element[i]);
            snprintf(cursor, sizeof cursor, "%s", reply->element[0]->str);
            database += strcmp(cursor, "0") == 0;
        } else if (reply) {
            follow_link_fail(&a->link, HF_TOOL_FAILED, "%s", reply->str ? reply->str : "unexpected reply to SCAN");
        }
        freeReplyObject(reply);
    }
    if (has_keys)
        follow_link_fail(&a->link, HF_TOOL_FAILED,
                         "the cluster already has keys, which following would delete; to allow that, add --replace");
    return !follow_is_failed(a);
}

/* ---- units ----------------------------------------------------------------------------------------------- */

static void move_transaction(struct follow_applier *a)
{
    struct commands *from = &a->transaction;

    if (from->n == 0)
        return;
    hf_buf_move(&a->open.words, &from->words);
    a->open.n_words += from->n_words;
    a->open.n += from->n;
    a->open.demand_bytes += from->demand_bytes;
    a->open.database = from->database;
    clear(from);
}

/* Sends the commands of the unit so far. */
static bool split_unit(struct follow_applier *a)
{
    move_transaction(a);
    a->partial = a->n_pieces;
    return send_batch(a);
}

static bool is_flush(struct hf_slice name)
{
    return hf_slice_is(name, "FLUSHALL") || hf_slice_is(name, "FLUSHDB");
}

static bool has_room(const struct commands *c, const struct follow_piece *piece)
{
    return c->n == 0 || (c->words.len + bytes_of(piece) <= UNIT_BYTES_MAX &&
                         c->n_words + piece->n_head + piece->n_tail <= UNIT_WORDS_MAX &&
                         c->demand_bytes + demand_of(piece) <= UNIT_DEMAND_MAX);
}

/* The parts of a large DEL count as one piece, because a tool that resumes may repeat them. */
static bool add_parts(struct follow_applier *a, struct commands *to, struct follow_piece rest)
{
    bool is_del = hf_slice_is(rest.head[0], "DEL") || hf_slice_is(rest.head[0], "UNLINK");

    do {
        struct follow_piece part = rest;

        while (is_del && part.n_tail > 1 && demand_of(&part) > UNIT_DEMAND_MAX)
            part.n_tail /= 2;
        if (!has_room(to, &part) && !split_unit(a))
            return false;
        put_piece(to, a->selected, &part);
        rest.n_tail -= part.n_tail;
        rest.tail = rest.n_tail != 0 ? rest.tail + part.n_tail : NULL;
    } while (rest.n_tail != 0);
    return true;
}

static bool add_piece(void *data, const struct follow_piece *piece)
{
    struct follow_applier *a = data;
    struct commands *to = a->is_in_transaction ? &a->transaction : &a->open;
    bool is_ok = true;

    if (a->n_pieces < a->partial) {
        /* applied before the tool was restarted */
    } else if (a->selected >= DATABASES) {
        is_ok = follow_link_fail(&a->link, HF_TOOL_FAILED,
                                 "%s: cannot apply %.*s in database %" PRIu32 ": the cluster has databases 0 to %u",
                                 a->name, piece->head[0].len < KEY_SHOWN_MAX ? (int)piece->head[0].len : 0,
                                 piece->head[0].ptr, a->selected, DATABASES - 1);
    } else if (a->is_shard && is_flush(piece->head[0])) {
        is_ok = split_unit(a) &&
                (hf_slice_is(piece->head[0], "FLUSHDB") ? delete_own_keys(a, a->selected) : delete_all_own_keys(a));
    } else {
        is_ok = add_parts(a, to, *piece);
    }
    a->n_pieces++;
    return is_ok;
}

static bool end_unit(struct follow_applier *a, uint64_t offset)
{
    move_transaction(a);
    a->is_in_transaction = false;
    if (offset != a->position.offset)
        a->partial = 0;
    a->n_pieces = 0;
    a->position.offset = offset;
    a->position.database = a->selected;
    a->is_moved = true;
    return send_if_full(a);
}

bool follow_apply(struct follow_applier *a, const struct hf_slice *words, size_t n, uint64_t offset)
{
    int64_t database;

    if (follow_is_failed(a))
        return false;
    if (n == 0) {
        /* an empty line */
    } else if (n == 1 && hf_slice_is(words[0], "MULTI")) {
        a->is_in_transaction = true;
    } else if (n == 1 && a->is_in_transaction && hf_slice_is(words[0], "EXEC")) {
        return end_unit(a, offset);
    } else if (n == 2 && hf_slice_is(words[0], "SELECT")) {
        if (!hf_parse_int64(words[1], &database) || database < 0 || database > INT32_MAX)
            return follow_link_fail(&a->link, HF_TOOL_FAILED, "%s: SELECT has an invalid database", a->name);
        a->selected = (uint32_t)database;
    } else if (!follow_rewrite(words, n, add_piece, a)) {
        return false;
    }
    return a->is_in_transaction || end_unit(a, offset);
}

bool follow_load(struct follow_applier *a, uint32_t database, const struct hf_slice *words, size_t n)
{
    bool is_ok;

    a->selected = database;
    is_ok = !follow_is_failed(a) && follow_rewrite(words, n, add_piece, a);
    a->selected = a->position.database;
    a->partial = a->n_pieces = 0;
    return is_ok && send_if_full(a);
}

/* ---- the position ---------------------------------------------------------------------------------------- */

static bool read_position(struct follow_applier *a)
{
    redisReply *list = follow_link_list(&a->link);
    const redisReply *source = list ? follow_link_find(list, a->name) : NULL;
    struct follow_position *p = &a->position;

    if (source) {
        if (!a->is_claimed) /* otherwise a later run must not become ours */
            a->run = hf_tool_uint(source, "run");
        snprintf(p->id, sizeof p->id, "%s", hf_tool_text(source, "id"));
        p->phase = p->id[0] ? FOLLOW_STREAMING : FOLLOW_LOADING;
        p->offset = hf_tool_uint(source, "offset");
        p->database = a->selected = (uint32_t)hf_tool_uint(source, "database");
        a->partial = hf_tool_uint(source, "partial");
        a->acknowledged = *p;
    }
    a->is_ended = list && !source && a->is_claimed;
    freeReplyObject(list);
    return !follow_is_failed(a);
}

static bool call(struct follow_applier *a, int n, const char **words)
{
    redisReply *reply = follow_link_call(&a->link, 0, n, words);

    if (hf_tool_is_error(reply, NULL))
        fail_with(a, reply, NULL);
    freeReplyObject(reply);
    return !follow_is_failed(a);
}

static bool claim(struct follow_applier *a)
{
    char run[24], previous[24];

    snprintf(previous, sizeof previous, "%" PRIu64, a->run);
    if (getrandom(&a->run, sizeof a->run, 0) != (ssize_t)sizeof a->run)
        return follow_link_fail(&a->link, HF_TOOL_FAILED, "no random numbers are available");
    a->run = a->run >> 1 | 1;
    a->seq = 0;
    a->is_claimed = true;
    snprintf(run, sizeof run, "%" PRIu64, a->run);
    return call(a, 5, (const char *[]){"HF.FOLLOW", "CLAIM", a->name, run, previous});
}

bool follow_resume(struct follow_applier *a)
{
    return follow_drain(a) && claim(a) && read_position(a);
}

bool follow_begin(struct follow_applier *a, enum follow_keys keys)
{
    bool must_be_empty = keys == FOLLOW_KEYS_REFUSE && a->position.phase == FOLLOW_NONE;

    if (!follow_drain(a) || (must_be_empty && !check_no_own_keys(a)) || !claim(a))
        return false;
    a->position = (struct follow_position){.phase = FOLLOW_LOADING};
    a->partial = a->source_offset = a->selected = 0;
    a->is_moved = true;
    if (keys == FOLLOW_KEYS_KEEP)
        return settle(a);
    if (a->is_shard)
        return delete_all_own_keys(a) && settle(a);
    return add_own(a, 0, (struct hf_slice[]){W("FLUSHALL")}, 1) &&
           (must_be_empty || add_own(a, 0, (struct hf_slice[]){W("FUNCTION"), W("FLUSH")}, 2)) && settle(a);
}

bool follow_locate(struct follow_applier *a, const char *id, uint64_t offset)
{
    if (!follow_drain(a))
        return false;
    if (offset != a->position.offset)
        a->partial = 0;
    snprintf(a->position.id, sizeof a->position.id, "%s", id);
    a->position.phase = FOLLOW_STREAMING;
    a->position.offset = offset;
    a->is_moved = true;
    return settle(a);
}

bool follow_end(struct follow_applier *a)
{
    char run[24];

    if (!follow_drain(a))
        return false;
    if (a->partial != 0)
        return follow_link_fail(&a->link, HF_TOOL_FAILED,
                                "%s: the last transaction is incomplete, and was too large to be withheld: %" PRIu64
                                " of its commands were applied",
                                a->name, a->partial);
    snprintf(run, sizeof run, "%" PRIu64, a->run);
    return a->run == 0 || call(a, 4, (const char *[]){"HF.FOLLOW", "END", a->name, run});
}

static struct follow_applier *new_applier(const char *name)
{
    struct follow_applier *a = hf_calloc(1, sizeof *a);

    snprintf(a->name, sizeof a->name, "%s", name);
    clear(&a->open);
    clear(&a->transaction);
    return a;
}

struct follow_applier *follow_open_local(const char *name, follow_execute_cb execute, void *data)
{
    struct follow_applier *a = new_applier(name);

    a->link.execute = execute;
    a->link.data = data;
    return a;
}

struct follow_applier *follow_open(const struct hf_tool *tool, const char *name, const uint8_t *slots)
{
    struct follow_applier *a = new_applier(name);

    a->is_shard = slots != NULL;
    if (slots)
        memcpy(a->slots, slots, sizeof a->slots);
    if (follow_link_open(&a->link, tool, tool->is_timeout_given ? tool->timeout_ms : PATIENCE_MS))
        (void)read_position(a);
    return a;
}

void follow_close(struct follow_applier *a)
{
    if (!a)
        return;
    for (size_t i = 0; i < WINDOW_BATCHES; i++) {
        hf_buf_free(&a->window[i].head);
        hf_buf_free(&a->window[i].commands.words);
    }
    hf_buf_free(&a->open.words);
    hf_buf_free(&a->transaction.words);
    freeReplyObject(a->last_reply);
    hf_tool_disconnect(&a->link.tool);
    hf_free(a);
}
