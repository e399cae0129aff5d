/* multi.c: the connection's part of a transaction: the watched keys with their versions, and the commands between
 * MULTI and EXEC. Both are kept in one hf_net_txn, which the first WATCH or MULTI creates. EXEC moves it to its
 * request, whose words point into it, and it is freed with the reply.
 *
 * This file does not access the state. WATCH queries and stores the versions of the keys (HF_COMMAND_VERSIONS). EXEC
 * sends them with the commands (HF_COMMAND_EXEC), and they are compared when the transaction is applied, so it does
 * not matter which node was the leader at the time of WATCH.
 *
 * EXEC and reads wait for the reply to a WATCH in flight (hf_net_multi_must_wait). Reads wait because a value read
 * after WATCH must be no older than the watched version; for the same reason their read level is raised if
 * necessary. A failed WATCH makes the next EXEC fail too, so that a client that has pipelined both does not get an
 * unguarded transaction.
 *
 * The LOCAL commands of a transaction are not sent. They run here when the array of replies has arrived, and their
 * replies are inserted at their positions. An atomic transaction therefore accepts only those that cannot fail. */
#include "redis/internal.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/util.h"
#include "command/carrier.h"
#include "command/client.h"
#include "command/hidden.h"
#include "command/metrics.h"
#include "command/nest.h"
#include "command/ops.h"
#include "command/slot.h"
#include "resp/resp.h"

#define NUMBER_BYTES 21 /* decimal text of 64 bits */
/* Longer words of a transaction grow only after maxmemory-clients has agreed, and by less than doubling. */
#define UNRESERVED_BYTES_MAX (64u << 10)

struct watched_key {
    uint64_t version; /* of the first WATCH */
    size_t len;
    uint8_t bytes[];
};

struct queued_command {
    const struct hf_command *command;
    uint32_t n_words;
    size_t at; /* of the first one, in `words` */
    uint8_t database;
};

struct hf_net_txn {
    struct watched_key **watched; /* in the order of hf_slice_cmp */
    uint32_t n_watched, watched_cap;
    size_t watched_bytes;
    uint32_t n_asked, n_asked_keys; /* WATCHes under way, and their keys */
    size_t asked_bytes;
    bool has_failed_watch;
    uint8_t watch_database; /* of all watched keys */

    bool is_open;                 /* MULTI was sent */
    bool is_aborted;              /* a command was refused: nothing is kept any more, n_queued goes on counting */
    bool is_atomic;               /* the first command is HF.ATOMIC */
    bool has_own_write;           /* which also makes it atomic (hf_is_own_write) */
    const char *fallible;         /* the name of the first LOCAL command that may fail, or NULL */
    struct queued_command *queue; /* n_queued, unless aborted */
    uint32_t n_queued, queue_cap;
    uint32_t n_local;    /* of them; they are not sent */
    struct hf_buf words; /* each as u32 length, bytes */
    uint32_t n_words;
    uint8_t database;  /* of the next command */
    bool is_elsewhere; /* not all is about database 0 */
};

/* ---- the object ---------------------------------------------------------------------------------- */

static void drop_queue(struct hf_net_txn *txn)
{
    hf_free(txn->queue);
    txn->queue = NULL;
    txn->queue_cap = 0;
    hf_buf_free(&txn->words);
}

void hf_net_txn_free(struct hf_net_txn *txn)
{
    if (txn == NULL)
        return;
    for (uint32_t i = 0; i < txn->n_watched; i++)
        hf_free(txn->watched[i]);
    hf_free(txn->watched);
    drop_queue(txn);
    hf_free(txn);
}

static size_t memory_of(const struct hf_net_txn *txn)
{
    return sizeof *txn + txn->watched_cap * sizeof *txn->watched + txn->n_watched * sizeof(struct watched_key) +
           txn->watched_bytes + txn->queue_cap * sizeof *txn->queue + txn->words.cap;
}

/* What CLIENT LIST shows. */
static void show(struct hf_net_conn *c, const struct hf_net_txn *txn)
{
    struct hf_client *client = &c->client;

    client->is_in_multi = txn != NULL && txn->is_open;
    client->n_queued = txn != NULL ? txn->n_queued : 0;
    client->n_watched = txn != NULL ? txn->n_watched : 0;
    client->multi_bytes = txn != NULL ? memory_of(txn) : 0;
}

static struct hf_net_txn *begin(struct hf_net_conn *c)
{
    if (c->txn == NULL)
        c->txn = hf_calloc(1, sizeof *c->txn);
    return c->txn;
}

/* The connection has none any more, and answers to WATCHes under way are not for its next one. */
static struct hf_net_txn *take(struct hf_net_conn *c)
{
    struct hf_net_txn *txn = c->txn;

    c->txn = NULL;
    if (++c->watch_era == 0)
        c->watch_era = 1;
    show(c, NULL);
    return txn;
}

void hf_net_multi_forget(struct hf_net_conn *c)
{
    hf_net_txn_free(take(c));
}

static bool is_open(const struct hf_net_conn *c)
{
    return c->txn != NULL && c->txn->is_open;
}

static void abort_open(struct hf_net_conn *c)
{
    if (!is_open(c))
        return;
    c->txn->is_aborted = true;
    drop_queue(c->txn);
    show(c, c->txn);
}

/* ---- the queue ----------------------------------------------------------------------------------- */

/* UNWATCH may be queued, as in Redis, and has nothing to do then: EXEC forgets the keys anyway. */
static bool is_local(const struct hf_command *command)
{
    return (command->flags & HF_CMD_LOCAL) != 0 || command->special == HF_SPECIAL_UNWATCH;
}

/* As a command of its own: how many words and at most how many bytes it is. */
static uint64_t words_to_send(const struct hf_net_txn *txn)
{
    uint64_t n_carriers = txn->is_elsewhere ? 1 + (uint64_t)txn->n_queued : 0;

    return 2 + 2 * (uint64_t)txn->n_watched + txn->n_queued + txn->n_words + 2 * n_carriers;
}

static uint64_t bytes_to_send(const struct hf_net_txn *txn)
{
    return txn->words.len + txn->watched_bytes + NUMBER_BYTES * (2 + (uint64_t)txn->n_watched + txn->n_queued);
}

static bool has_room(const struct hf_net_conn *c, const struct hf_args *args, size_t bytes)
{
    const struct hf_net_txn *txn = c->txn;

    if (txn->n_queued >= HF_TXN_COMMANDS_MAX || words_to_send(txn) + 1 + args->n > c->net->config.limits.args_max)
        return false;
    return txn->n_queued == 0 || txn->words.len + bytes <= HF_NET_MULTI_BYTES_MAX;
}

static bool reserve_words(struct hf_net_conn *c, size_t bytes)
{
    struct hf_buf *words = &c->txn->words;
    size_t len = words->len + bytes, cap = len + words->cap / 4;

    if (len <= words->cap || len <= UNRESERVED_BYTES_MAX)
        return true;
    if (hf_account_make_room(&c->account, cap - words->cap) != HF_ROOM_GRANTED)
        return false;
    words->data = hf_realloc(words->data, cap);
    words->cap = cap;
    return true;
}

static bool runs_at_once(const struct hf_command *command)
{
    switch (command->special) {
    case HF_SPECIAL_MULTI:
    case HF_SPECIAL_EXEC:
    case HF_SPECIAL_DISCARD:
    case HF_SPECIAL_WATCH:
    case HF_SPECIAL_QUIT:
    case HF_SPECIAL_RESET:
        return true;
    case HF_SPECIAL_NONE:
    case HF_SPECIAL_UNWATCH:
    case HF_SPECIAL_READ:
    case HF_SPECIAL_WAIT:
    case HF_SPECIAL_NODE:
    case HF_SPECIAL_PUBLISH:
    case HF_SPECIAL_LISTEN:
    case HF_SPECIAL_IMPORT:
    case HF_SPECIAL_SELECT:
        break;
    }
    return false;
}

static bool parse_database(const struct hf_args *args, uint8_t *database)
{
    int64_t n;

    if (!hf_parse_int64(args->at[1], &n) || n < 0 || n >= HF_DATABASES_MAX)
        return false;
    *database = (uint8_t)n;
    return true;
}

/* SELECT runs when EXEC has succeeded, as all LOCAL commands; those behind it are sent for its database. */
static void note_database(struct hf_net_txn *txn, const struct hf_command *command, const struct hf_args *args)
{
    if (command->special == HF_SPECIAL_SELECT)
        (void)parse_database(args, &txn->database);
    txn->is_elsewhere |= txn->database != 0;
}

static bool may_fail_locally(const struct hf_command *command, const struct hf_args *args)
{
    uint8_t database;

    if (!(command->flags & HF_CMD_LOCAL))
        return false;
    if (command->special == HF_SPECIAL_SELECT)
        return !parse_database(args, &database);
    return strcmp(command->name, "time") != 0 && strcmp(command->name, "echo") != 0 &&
           (strcmp(command->name, "ping") != 0 || args->n > 2);
}

static void append(struct hf_net_txn *txn, const struct hf_command *command, const struct hf_args *args)
{
    struct queued_command *q;

    if (txn->n_queued == txn->queue_cap) {
        txn->queue_cap = txn->queue_cap == 0 ? 8 : 2 * txn->queue_cap;
        txn->queue = hf_realloc(txn->queue, txn->queue_cap * sizeof *txn->queue);
    }
    q = &txn->queue[txn->n_queued++];
    q->command = command;
    q->n_words = args->n;
    q->at = txn->words.len;
    q->database = txn->database;
    for (uint32_t i = 0; i < args->n; i++)
        hf_buf_put_slice(&txn->words, args->at[i]);
    txn->n_words += args->n;
    txn->n_local += is_local(command);
    txn->is_atomic |= command->op == HF_OP_ATOMIC;
    txn->has_own_write = txn->has_own_write || hf_is_own_write(command);
    if (txn->fallible == NULL && may_fail_locally(command, args))
        txn->fallible = command->name;
    note_database(txn, command, args);
}

static bool may_queue(const struct hf_net_conn *c, const struct hf_command *command, const struct hf_args *args,
                      struct hf_reply *error)
{
    const struct hf_local_ops *node = c->net->clients->node;
    const struct hf_net_txn *txn = c->txn;
    const char *fallible = may_fail_locally(command, args) ? command->name : txn->is_aborted ? NULL : txn->fallible;

    if (command->special == HF_SPECIAL_UNWATCH)
        return true;
    if (!hf_command_may_queue(command, args, error))
        return false;
    if (command->op == HF_OP_ATOMIC && txn->n_queued != 0)
        hf_reply_error(error, HF_ERR_ATOMIC_PLACE);
    else if (fallible == NULL || !(txn->is_atomic || ((txn->has_own_write || hf_is_own_write(command)) &&
                                                      node->status(node->data)->level >= HF_LEVEL_WHOLE)))
        return true;
    else if (strcmp(fallible, "select") == 0)
        hf_reply_error(error, HF_ERR_DATABASE);
    else
        hf_reply_errorf(error, "ERR '%s' runs outside the log, so an atomic transaction cannot contain it", fallible);
    return false;
}

bool hf_net_multi_queue(struct hf_net_conn *c, const struct hf_command *command, const struct hf_args *args,
                        struct hf_reply *reply)
{
    struct hf_net_txn *txn = c->txn;
    size_t bytes = 0;

    if (!is_open(c) || runs_at_once(command))
        return false;
    for (uint32_t i = 0; i < args->n; i++)
        bytes += 4 + args->at[i].len;
    if (!may_queue(c, command, args, reply)) {
        hf_counter_add(hf_net_command_stats(c->net, command)->rejected, 1);
        abort_open(c);
    } else if (c->client.realm == 0 && hf_router_refuses(c->net->router, command, args)) {
        hf_counter_add(hf_net_command_stats(c->net, command)->rejected, 1);
        hf_reply_error(reply, HF_ERR_CROSSSLOT);
        abort_open(c);
    } else if (txn->is_aborted) {
        txn->n_queued++;
        hf_reply_status(reply, "QUEUED");
    } else if (!has_room(c, args, bytes)) {
        hf_counter_add(hf_net_command_stats(c->net, command)->rejected, 1);
        hf_reply_errorf(reply,
                        "ERR the transaction is too large: at most %u commands, %u bytes and %u words (max-args)",
                        HF_TXN_COMMANDS_MAX, HF_NET_MULTI_BYTES_MAX, c->net->config.limits.args_max);
        abort_open(c);
    } else if (!reserve_words(c, bytes)) {
        hf_counter_add(hf_net_command_stats(c->net, command)->rejected, 1);
        hf_reply_error(reply, "OVERLOADED " HF_ROOM_FULL_TEXT);
        abort_open(c);
    } else {
        append(txn, command, args);
        hf_reply_status(reply, "QUEUED");
    }
    show(c, txn);
    return true;
}

/* Text of an error without the general word before it, as Redis repeats it. */
static struct hf_slice reason_of(struct hf_slice flat)
{
    struct hf_reader in = hf_reader(flat);
    struct hf_slice text;

    (void)hf_read_u8(&in);
    text = hf_read_slice(&in);
    return text.len > 4 && memcmp(text.ptr, "ERR ", 4) == 0 ? hf_slice(text.ptr + 4, text.len - 4) : text;
}

void hf_net_multi_refused(struct hf_net_conn *c, const struct hf_command *row, struct hf_reply *error)
{
    struct hf_reply whole = {0};
    struct hf_slice reason;

    if (row == NULL || row->special != HF_SPECIAL_EXEC) {
        abort_open(c);
        return;
    }
    hf_net_multi_forget(c);
    reason = reason_of(hf_buf_slice(&error->buf));
    hf_reply_errorf(&whole, "EXECABORT Transaction discarded because of: %.*s", (int)reason.len,
                    (const char *)reason.ptr);
    hf_reply_free(error);
    *error = whole;
}

/* ---- WATCH --------------------------------------------------------------------------------------- */

static struct hf_slice key_of(const struct watched_key *w)
{
    return hf_slice(w->bytes, w->len);
}

/* Where the key stands among the watched ones, or would. */
static uint32_t position_of(const struct hf_net_txn *txn, struct hf_slice key)
{
    uint32_t low = 0, high = txn->n_watched;

    while (low < high) {
        uint32_t middle = low + (high - low) / 2;

        if (hf_slice_cmp(key_of(txn->watched[middle]), key) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static bool is_watched(const struct hf_net_txn *txn, struct hf_slice key)
{
    uint32_t at = position_of(txn, key);

    return at < txn->n_watched && hf_slice_eq(key_of(txn->watched[at]), key);
}

static void watch(struct hf_net_txn *txn, struct hf_slice key, uint64_t version)
{
    uint32_t at = position_of(txn, key);
    struct watched_key *w;

    if (at < txn->n_watched && hf_slice_eq(key_of(txn->watched[at]), key))
        return;
    if (txn->n_watched == txn->watched_cap) {
        txn->watched_cap = txn->watched_cap == 0 ? 4 : 2 * txn->watched_cap;
        txn->watched = hf_realloc(txn->watched, txn->watched_cap * sizeof(*txn->watched));
    }
    w = hf_malloc(sizeof *w + key.len);
    w->version = version;
    w->len = key.len;
    if (key.len != 0)
        memcpy(w->bytes, key.ptr, key.len);
    memmove(txn->watched + at + 1, txn->watched + at, (txn->n_watched - at) * sizeof(*txn->watched));
    txn->watched[at] = w;
    txn->n_watched++;
    txn->watched_bytes += key.len;
}

static void count_keys(const struct hf_args *args, uint32_t *n, size_t *bytes)
{
    *n = args->n - 1;
    *bytes = 0;
    for (uint32_t i = 1; i < args->n; i++)
        *bytes += args->at[i].len;
}

/* Keys of WATCHes under way count in full, though some of them may be watched already. */
static bool can_watch(const struct hf_net_txn *txn, const struct hf_args *args)
{
    uint32_t n = 0;
    size_t bytes = 0;

    for (uint32_t i = 1; i < args->n && n <= HF_NET_WATCH_KEYS_MAX; i++) {
        if (txn != NULL && is_watched(txn, args->at[i]))
            continue;
        n++;
        bytes += args->at[i].len;
    }
    if (txn != NULL) {
        n += txn->n_watched + txn->n_asked_keys;
        bytes += txn->watched_bytes + txn->asked_bytes;
    }
    return n <= HF_NET_WATCH_KEYS_MAX && bytes <= HF_NET_WATCH_BYTES_MAX;
}

static bool run_watch(struct hf_net_conn *c, const struct hf_command *command, const struct hf_args *args,
                      bool is_muted, struct hf_reply *reply)
{
    struct hf_net_txn *txn;
    struct hf_net_request *request;
    size_t bytes;
    uint32_t n;

    if (is_open(c)) {
        hf_reply_error(reply, "ERR WATCH inside MULTI is not allowed");
        return false;
    }
    txn = begin(c);
    if (txn->n_watched + txn->n_asked == 0) {
        txn->watch_database = c->client.database;
        txn->is_elsewhere = txn->watch_database != 0;
    }
    if (txn->watch_database != c->client.database) {
        txn->has_failed_watch = true;
        hf_reply_error(reply, "ERR keys of two databases cannot be watched together");
        return false;
    }
    if (!can_watch(txn, args)) {
        txn->has_failed_watch = true;
        hf_reply_errorf(reply, "ERR too many watched keys: at most %u, of %u bytes", HF_NET_WATCH_KEYS_MAX,
                        HF_NET_WATCH_BYTES_MAX);
        return false;
    }
    count_keys(args, &n, &bytes);
    txn->n_asked++;
    txn->n_asked_keys += n;
    txn->asked_bytes += bytes;
    request = hf_net_request_copy(c, c->net->versions, args);
    request->req.args.at[0] = hf_slice_str(HF_COMMAND_VERSIONS);
    request->req.counts_as = command;
    request->watch_era = c->watch_era;
    hf_net_request_submit(c, request, is_muted);
    return true;
}

/* False: it is not what was asked for. */
static bool take_versions(struct hf_net_txn *txn, const struct hf_args *args, struct hf_slice flat)
{
    struct hf_reader in = hf_reader(flat);

    if (hf_read_u8(&in) != HF_REPLY_ARRAY || hf_read_u32(&in) != args->n - 1 ||
        hf_reader_left(&in) != (args->n - 1) * (1 + sizeof(uint64_t)))
        return false;
    for (uint32_t i = 1; i < args->n; i++) {
        if (hf_read_u8(&in) != HF_REPLY_INT)
            return false;
        watch(txn, args->at[i], hf_read_u64(&in));
    }
    return true;
}

static void watch_answered(struct hf_net_conn *c, struct hf_net_request *request)
{
    struct hf_reply *reply = &request->req.reply;
    bool is_error = hf_reply_first_tag(hf_buf_slice(&reply->buf)) == HF_REPLY_ERROR, is_taken = true;
    struct hf_net_txn *txn = c->txn;

    if (request->watch_era == c->watch_era) {
        struct hf_args words = request->req.args;
        size_t bytes;
        uint32_t n;

        HF_ASSERT(txn->n_asked > 0);
        count_keys(&words, &n, &bytes);
        txn->n_asked--;
        txn->n_asked_keys -= n;
        txn->asked_bytes -= bytes;
        is_taken = !is_error && take_versions(txn, &words, hf_buf_slice(&reply->buf));
        txn->has_failed_watch |= !is_taken;
        show(c, txn);
    }
    if (is_error)
        return;
    reply->buf.len = 0;
    if (is_taken)
        hf_reply_ok(reply);
    else
        hf_reply_error(reply, "ERR the versions of the keys could not be read");
}

bool hf_net_multi_must_wait(const struct hf_net_conn *c, const struct hf_command *command, const struct hf_args *args)
{
    if (c->txn == NULL || c->txn->n_asked == 0)
        return false;
    switch (command->special) {
    case HF_SPECIAL_EXEC:
        return c->txn->is_open;
    case HF_SPECIAL_WATCH:
        return !c->txn->is_open && !can_watch(c->txn, args);
    case HF_SPECIAL_READ:
        return !c->txn->is_open;
    case HF_SPECIAL_NONE:
        return !c->txn->is_open && (command->flags & (HF_CMD_READ | HF_CMD_NOGATE)) == HF_CMD_READ;
    case HF_SPECIAL_MULTI:
    case HF_SPECIAL_DISCARD:
    case HF_SPECIAL_UNWATCH:
    case HF_SPECIAL_WAIT:
    case HF_SPECIAL_NODE:
    case HF_SPECIAL_PUBLISH:
    case HF_SPECIAL_LISTEN:
    case HF_SPECIAL_IMPORT:
    case HF_SPECIAL_SELECT:
    case HF_SPECIAL_QUIT:
    case HF_SPECIAL_RESET:
        break;
    }
    return false;
}

enum hf_read_level hf_net_multi_level(const struct hf_net_conn *c, enum hf_read_level level)
{
    if (c->txn == NULL || c->txn->n_watched == 0)
        return level;
    switch (level) {
    case HF_READ_LINEARIZABLE:
    case HF_READ_SESSION:
        break;
    case HF_READ_BOUNDED:
        return HF_READ_LINEARIZABLE;
    case HF_READ_EVENTUAL:
        return HF_READ_SESSION;
    }
    return level;
}

/* ---- EXEC ---------------------------------------------------------------------------------------- */

/* args.at is the caller's to free. */
static struct hf_args words_of(const struct hf_net_txn *txn, const struct queued_command *q)
{
    struct hf_reader in = hf_reader(hf_slice(txn->words.data + q->at, txn->words.len - q->at));
    struct hf_args args = {hf_malloc(q->n_words * sizeof *args.at), q->n_words};

    for (uint32_t i = 0; i < q->n_words; i++)
        args.at[i] = hf_read_slice(&in);
    return args;
}

void hf_net_multi_report(struct hf_net_conn *c)
{
    for (uint32_t i = 0; is_open(c) && !c->txn->is_aborted && i < c->txn->n_queued; i++) {
        const struct queued_command *q = &c->txn->queue[i];
        struct hf_args args = words_of(c->txn, q);

        hf_net_monitor_report(c, q->database, q->command, &args);
        hf_free(args.at);
    }
}

static void run_queued_local(struct hf_net_conn *c, const struct hf_net_txn *txn, const struct queued_command *q,
                             struct hf_reply *out)
{
    struct hf_args args = words_of(txn, q);
    size_t before = out->buf.len;

    if (q->command->special == HF_SPECIAL_UNWATCH) {
        hf_reply_ok(out);
    } else {
        struct hf_reply reply = {0};

        if (hf_login_may_run(&c->login, q->command, &args, &reply))
            hf_net_conn_run_local(c, q->command, &args, &reply);
        hf_buf_put(&out->buf, reply.buf.data, reply.buf.len);
        hf_reply_free(&reply);
    }
    if (out->buf.len == before) /* CLIENT REPLY: there is a place in the array */
        hf_reply_null(out);
    hf_free(args.at);
}

/* LOCAL commands count no steps, and the loop thread serves nobody else meanwhile. A short transaction is exempt, so
 * that a busy machine cannot make it fail. */
#define TENANT_LOCAL_MS_MAX 200u
#define TENANT_LOCAL_MIN    8u

/* The array with all answers: those of LOCAL commands, which run now, and the others from `in`. */
static void splice(struct hf_net_conn *c, const struct hf_net_txn *txn, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_env *env = c->net->env;
    uint64_t until_ns = c->client.realm != 0 ? env->boot_ns(env) + TENANT_LOCAL_MS_MAX * UINT64_C(1000000) : UINT64_MAX;
    size_t local_bytes = 0;

    hf_reply_array(out, txn->n_queued);
    for (uint32_t i = 0; i < txn->n_queued && !c->is_closing; i++) {
        const struct queued_command *q = &txn->queue[i];
        const uint8_t *from = in->p;
        size_t before = out->buf.len;

        if (!is_local(q->command)) {
            hf_reply_skip(in, 1);
            hf_buf_put(&out->buf, from, (size_t)(in->p - from));
        } else if (local_bytes > HF_NEST_REPLY_BYTES_MAX && q->command->special != HF_SPECIAL_SELECT) {
            /* A SELECT always runs, because the commands after it have used its database. */
            hf_reply_errorf(out, "ERR not executed: the replies of this transaction are longer than %u bytes together",
                            HF_NEST_REPLY_BYTES_MAX);
        } else if (env->boot_ns(env) > until_ns && i >= TENANT_LOCAL_MIN && q->command->special != HF_SPECIAL_SELECT) {
            hf_reply_errorf(out, "ERR not executed: the node's own commands in a transaction can take %u ms together",
                            TENANT_LOCAL_MS_MAX);
        } else {
            show(c, txn);
            run_queued_local(c, txn, q, out);
            local_bytes += out->buf.len - before;
        }
    }
    show(c, c->txn);
}

static struct hf_slice put_number(struct hf_buf *text, uint64_t n)
{
    size_t at = text->len;

    text->len += hf_format_int64((char *)text->data + at, (int64_t)n);
    return hf_slice(text->data + at, text->len - at);
}

/* The database that the transaction as a whole runs in: that of the watched keys, or of the first command. */
static uint8_t database_of(const struct hf_net_txn *txn)
{
    return txn->n_watched != 0 || txn->n_queued == 0 ? txn->watch_database : txn->queue[0].database;
}

/* The words of HF_COMMAND_EXEC. Those of the client stay where they are; the numbers stand in the request. */
static struct hf_net_request *request_of_exec(struct hf_net_conn *c, struct hf_net_txn *txn)
{
    struct hf_carrier all = {.database = database_of(txn),
                             .origin = hf_notify_origin(&c->notify),
                             .user = hf_net_carried_user(c, c->net->exec),
                             .wants_reads = hf_notify_tracking_wants_reads(&c->notify, c->net->exec)};
    uint32_t n_numbers = 1 + txn->n_watched + txn->n_queued;
    size_t n_bytes = (size_t)n_numbers * NUMBER_BYTES;
    struct hf_net_request *request = hf_net_request_new(c, c->net->exec, (uint32_t)words_to_send(txn), n_bytes);
    struct hf_slice *w = request->req.args.at;
    struct hf_buf numbers = {(uint8_t *)(w + request->req.args.n), 0, n_bytes};

    request->req.context.carrier = all;
    request->txn = txn;
    request->req.rights_era = 0; /* the commands were looked at when they were queued */
    *w++ = hf_slice_str(HF_COMMAND_EXEC);
    *w++ = put_number(&numbers, txn->n_watched);
    for (uint32_t i = 0; i < txn->n_watched; i++) {
        *w++ = key_of(txn->watched[i]);
        *w++ = put_number(&numbers, txn->watched[i]->version);
    }
    for (uint32_t i = 0; i < txn->n_queued; i++) {
        const struct queued_command *q = &txn->queue[i];
        struct hf_reader in = hf_reader(hf_slice(txn->words.data + q->at, txn->words.len - q->at));
        bool is_elsewhere = q->database != all.database && q->command->op != HF_OP_ATOMIC;

        if (is_local(q->command))
            continue;
        *w++ = put_number(&numbers, q->n_words + (is_elsewhere ? 2 : 0));
        if (is_elsewhere) {
            *w++ = hf_slice_str(HF_COMMAND_IN);
            *w++ = hf_net_database_word(q->database);
        }
        for (uint32_t k = 0; k < q->n_words; k++)
            *w++ = hf_read_slice(&in);
        HF_ASSERT(!in.failed);
        if (c->notify.tracker != NULL)
            request->in_flight_bytes +=
                hf_notify_tracking_note(&c->notify, &request->reading, all.wants_reads, q->command,
                                        &(struct hf_args){w - q->n_words, q->n_words});
    }
    HF_ASSERT((size_t)(w - request->req.args.at) <= request->req.args.n);
    request->req.args.n = (uint32_t)(w - request->req.args.at);
    request->in_flight_bytes += memory_of(txn);
    return request;
}

static bool run_exec(struct hf_net_conn *c, const struct hf_command *command, bool is_muted, struct hf_reply *reply)
{
    const struct hf_resp_limits *limits = &c->net->config.limits;
    struct hf_net_txn *txn;
    struct hf_net_request *request;

    if (!is_open(c)) {
        hf_reply_error(reply, "ERR EXEC without MULTI");
        return false;
    }
    HF_ASSERT(c->txn->n_asked == 0);
    txn = take(c);
    if (txn->is_aborted) {
        hf_reply_error(reply, "EXECABORT Transaction discarded because of previous errors.");
    } else if (txn->has_failed_watch) {
        hf_reply_error(reply, "EXECABORT Transaction discarded because an earlier WATCH failed");
    } else if (txn->n_watched == 0 && txn->n_local == txn->n_queued) {
        struct hf_reader none = hf_reader(hf_slice(NULL, 0));

        splice(c, txn, &none, reply);
    } else if (words_to_send(txn) > limits->args_max || bytes_to_send(txn) > limits->query_bytes_max) {
        hf_reply_error(reply, "EXECABORT Transaction discarded because it is larger than a command may be (max-args, "
                              "client-query-buffer-limit)");
    } else {
        request = request_of_exec(c, txn);
        request->req.counts_as = command;
        c->waits_for_exec = txn->n_local != 0;
        hf_net_request_submit(c, request, is_muted);
        return true;
    }
    hf_net_txn_free(txn);
    return false;
}

/* The number of the failed command in the error of an atomic transaction does not count the LOCAL ones yet. */
static void renumber(const struct hf_net_txn *txn, struct hf_reply *reply)
{
    struct hf_reader in = hf_reader(hf_buf_slice(&reply->buf));
    struct hf_slice text, start = hf_slice_str(HF_ERR_ATOMIC_START);
    struct hf_reply error = {0};
    uint32_t number = 0, i = 0;
    size_t at = start.len;

    if (hf_read_u8(&in) != HF_REPLY_ERROR)
        return;
    text = hf_read_slice(&in);
    if (text.len < start.len || !hf_slice_eq(hf_slice(text.ptr, start.len), start))
        return;
    for (; at < text.len && text.ptr[at] != ' '; at++)
        number = 10 * number + (uint32_t)(text.ptr[at] - '0');
    for (; i < txn->n_queued && number != 0; i++)
        number -= !is_local(txn->queue[i].command);
    hf_reply_errorf(&error, HF_ERR_ATOMIC_START "%u%.*s", i, (int)(text.len - at), (const char *)text.ptr + at);
    hf_reply_free(reply);
    *reply = error;
}

/* False: the connection was closed, and the request is gone. */
static bool exec_answered(struct hf_net_conn *c, struct hf_net_request *request)
{
    struct hf_net_txn *txn = request->txn;
    struct hf_reply answer = request->req.reply, whole = {0};
    struct hf_reader in = hf_reader(hf_buf_slice(&answer.buf));

    if (txn->n_local != 0) /* not for an earlier EXEC */
        c->waits_for_exec = false;
    if (hf_read_u8(&in) != HF_REPLY_ARRAY) {
        request->txn = NULL;
        if (txn->n_local != 0)
            renumber(txn, &request->req.reply);
    } else if (hf_read_u32(&in) != txn->n_queued - txn->n_local) {
        request->txn = NULL;
        request->req.reply.buf.len = 0;
        hf_reply_error(&request->req.reply, "UNKNOWN The number of replies differs from the number of commands in the "
                                            "transaction; it may have been executed");
    } else if (txn->n_local == 0) {
        request->txn = NULL;
    } else {
        memset(&request->req.reply, 0, sizeof request->req.reply);
        request->txn = NULL;
        splice(c, txn, &in, &whole);
        hf_reply_free(&answer);
        if (c->is_closing)
            hf_reply_free(&whole);
        else
            request->req.reply = whole;
    }
    hf_net_txn_free(txn);
    return !c->is_closing;
}

bool hf_net_multi_answered(struct hf_net_conn *c, struct hf_net_request *request)
{
    if (request->txn != NULL)
        return exec_answered(c, request);
    watch_answered(c, request);
    return true;
}

/* LOCAL commands are told when they run. An error is that of all commands; when keys that were watched have changed,
 * nothing has happened. */
void hf_net_multi_audit(const struct hf_net_request *request, struct hf_slice answer)
{
    const struct hf_net_txn *txn = request->txn;
    struct hf_reader in = hf_reader(answer);
    enum hf_reply_tag tag = (enum hf_reply_tag)hf_read_u8(&in);

    if (tag == HF_REPLY_ARRAY ? hf_read_u32(&in) != txn->n_queued - txn->n_local
                              : tag != HF_REPLY_ERROR && answer.len != 0)
        return;
    for (uint32_t i = 0; i < txn->n_queued; i++) {
        const struct queued_command *q = &txn->queue[i];
        struct hf_slice part = answer;
        const uint8_t *from = in.p;

        if (is_local(q->command))
            continue;
        if (tag == HF_REPLY_ARRAY) {
            hf_reply_skip(&in, 1);
            part = hf_slice(from, (size_t)(in.p - from));
        }
        if (hf_login_is_audited(q->command)) {
            struct hf_args args = words_of(txn, q);

            hf_login_audit(&request->conn->login, q->command, &args, part, request->req.entry, request->req.term);
            hf_free(args.at);
        }
    }
}

/* ---- all five ------------------------------------------------------------------------------------ */

bool hf_net_multi_run(struct hf_net_conn *c, const struct hf_command *command, const struct hf_args *args,
                      bool is_muted, struct hf_reply *reply)
{
    struct hf_command_stats *stats = hf_net_command_stats(c->net, command);

    switch (command->special) {
    case HF_SPECIAL_MULTI:
        if (is_open(c)) {
            hf_reply_error(reply, "ERR MULTI calls can not be nested");
        } else {
            begin(c)->is_open = true;
            c->txn->database = c->client.database;
            c->txn->is_elsewhere |= c->txn->database != 0;
            show(c, c->txn);
            hf_reply_ok(reply);
        }
        break;
    case HF_SPECIAL_EXEC:
        if (run_exec(c, command, is_muted, reply))
            return true;
        break;
    case HF_SPECIAL_DISCARD:
        if (is_open(c)) {
            hf_net_multi_forget(c);
            hf_reply_ok(reply);
        } else {
            hf_reply_error(reply, "ERR DISCARD without MULTI");
        }
        break;
    case HF_SPECIAL_WATCH:
        if (run_watch(c, command, args, is_muted, reply))
            return true;
        break;
    case HF_SPECIAL_UNWATCH:
        hf_net_multi_forget(c);
        hf_reply_ok(reply);
        break;
    case HF_SPECIAL_NONE:
    case HF_SPECIAL_READ:
    case HF_SPECIAL_WAIT:
    case HF_SPECIAL_NODE:
    case HF_SPECIAL_PUBLISH:
    case HF_SPECIAL_LISTEN:
    case HF_SPECIAL_IMPORT:
    case HF_SPECIAL_SELECT:
    case HF_SPECIAL_QUIT:
    case HF_SPECIAL_RESET:
        HF_UNREACHABLE();
    }
    hf_counter_add(stats->calls, 1);
    hf_histogram_record(stats->duration_us, 0);
    if (hf_reply_first_tag(hf_buf_slice(&reply->buf)) == HF_REPLY_ERROR)
        hf_counter_add(stats->failed, 1);
    return false;
}
