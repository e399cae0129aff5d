/* commands.c: EVAL, EVALSHA and SCRIPT.
 *
 * For a script that may write, the log contains the command, not its effects, and every node runs it. Scripts that were
 * loaded or run are part of the state (store/scripts.c), so they survive failovers and are included in backups:
 *
 *   name   's' and the 20 bytes of the SHA-1     text   u8 1 if it was loaded, the script
 *   name   'e'                                   text   u32 next position, the SHA-1s of scripts that only ran
 *
 * At most EVALUATED_MAX scripts of the latter kind are kept, and the oldest is evicted first: a program that embeds
 * values in the script text creates a new script with each call. */
#include "command/args.h"
#include "command/feed.h"
#include "command/monitor.h"
#include "command/ops.h"
#include "command/rows.h"
#include "command/stored_map.h"
#include "common/common.h"
#include "script/cache.h"
#include "script/call.h"
#include "script/script.h"
#include "store/meter.h"

#include "base/mem.h"
#include "base/util.h"
#include "command/local_ops.h"
#include "command/realm_limit.h"
#include "command/status.h"

#define NAME_BYTES    (1 + SCRIPT_ID_BYTES)
#define EVALUATED_MAX 500u
#define BEFORE_BYTES  1u /* of a script in its text */
#define RING          hf_slice("e", 1)
#define RING_IDS      4u /* where they begin */

enum { EVAL_READ_ONLY = 1 };

/* ---- scripts in the state -------------------------------------------------------------------------- */

static struct hf_slice make_name(uint8_t name[NAME_BYTES], const uint8_t *id)
{
    name[0] = 's';
    memcpy(name + 1, id, SCRIPT_ID_BYTES);
    return hf_slice(name, NAME_BYTES);
}

static bool find_script(struct hf_store *store, const uint8_t *id, struct hf_slice *script, bool *is_loaded)
{
    uint8_t name[NAME_BYTES];

    if (!hf_store_script_get(store, make_name(name, id), script) || script->len < BEFORE_BYTES)
        return false;
    *is_loaded = script->ptr[0] != 0;
    *script = hf_slice(script->ptr + BEFORE_BYTES, script->len - BEFORE_BYTES);
    return true;
}

/* Records a script that was run but not loaded. If the ring is full, its oldest script is deleted, unless SCRIPT LOAD
 * has stored it since. Returns false if the state has no room for the ring. */
static bool put_in_ring(struct hf_apply_ctx *cx, const uint8_t *id)
{
    struct hf_buf ring = {0};
    struct hf_slice known, script;
    bool is_loaded, has_room;
    uint32_t next = 0;
    size_t at;

    if (hf_store_script_get(cx->store, RING, &known) && known.len >= RING_IDS) {
        hf_buf_put(&ring, known.ptr, known.len);
        next = hf_load_u32(known.ptr) % EVALUATED_MAX;
    } else {
        hf_buf_put_u32(&ring, 0);
    }
    at = RING_IDS + next * SCRIPT_ID_BYTES;
    if (at < ring.len) {
        if (find_script(cx->store, ring.data + at, &script, &is_loaded) && !is_loaded) {
            uint8_t name[NAME_BYTES];

            (void)hf_store_script_delete(cx->store, make_name(name, ring.data + at));
        }
        memcpy(ring.data + at, id, SCRIPT_ID_BYTES);
    } else {
        hf_buf_put(&ring, id, SCRIPT_ID_BYTES);
    }
    hf_store_u32(ring.data, (next + 1) % EVALUATED_MAX);
    has_room = hf_store_script_put(cx->store, RING, hf_buf_slice(&ring));
    hf_buf_free(&ring);
    return has_room;
}

static bool exceeds_realm(struct hf_store *store, struct hf_slice script)
{
    return hf_realm_is_full(store) &&
           hf_store_realm_size(store, hf_store_entered(store)).script_bytes + script.len > HF_REALM_FULL_SCRIPT_BYTES;
}

/* False: there is no room. */
static bool keep_script(struct hf_apply_ctx *cx, const uint8_t *id, struct hf_slice script, bool is_loaded)
{
    uint8_t name[NAME_BYTES];
    struct hf_buf text = {0};
    struct hf_slice known;
    bool was_loaded = false, has_room;

    if (find_script(cx->store, id, &known, &was_loaded) && (was_loaded || !is_loaded))
        return true;
    if (exceeds_realm(cx->store, script) || (!is_loaded && !put_in_ring(cx, id)))
        return false;
    hf_buf_put_u8(&text, is_loaded);
    hf_buf_put(&text, script.ptr, script.len);
    has_room = hf_store_script_put(cx->store, make_name(name, id), hf_buf_slice(&text));
    hf_buf_free(&text);
    return has_room;
}

struct script_visit {
    hf_script_cb cb;
    void *data;
    bool is_of_writing; /* instead of the loaded scripts, all that may write */
};

static bool says_no_writes(struct hf_slice script);

static bool visit_script(void *data, struct hf_slice name, struct hf_slice text)
{
    const struct script_visit *v = data;
    char sha[2 * SCRIPT_ID_BYTES + 1];
    struct hf_slice source;

    if (name.len != NAME_BYTES || text.len < BEFORE_BYTES)
        return true;
    source = hf_slice(text.ptr + BEFORE_BYTES, text.len - BEFORE_BYTES);
    if (v->is_of_writing ? says_no_writes(source) : text.ptr[0] == 0)
        return true;
    hf_format_hex(sha, name.ptr + 1, SCRIPT_ID_BYTES);
    return v->cb(v->data, hf_slice_str(sha), source);
}

void script_visit_writing(struct hf_store *store, hf_script_cb cb, void *data)
{
    hf_store_script_visit(store, hf_slice("s", 1), visit_script, &(struct script_visit){cb, data, true});
}

void hf_script_visit_loaded(struct hf_store *store, hf_script_cb cb, void *data)
{
    hf_store_script_visit(store, hf_slice("s", 1), visit_script, &(struct script_visit){cb, data, false});
}

/* ---- the first line -------------------------------------------------------------------------------- */

/* "lua flags=no-writes,allow-stale". NULL, or what is wrong with it. */
static bool read_flags(struct hf_slice all, unsigned *flags, struct hf_slice *text, struct hf_reply *err)
{
    struct hf_slice words, word;
    bool is_first = true;

    *flags = 0;
    if (!script_first_line(all, &words, text)) {
        hf_reply_error(err, "ERR Invalid script shebang");
        return false;
    }
    for (; script_next_word(&words, &word); is_first = false) {
        size_t at = 6;

        if (is_first && !hf_slice_eq(word, hf_slice_str("lua"))) {
            hf_reply_errorf(err, "ERR Unexpected engine in script shebang: #!%.*s", (int)word.len,
                            (const char *)word.ptr);
            return false;
        }
        if (is_first)
            continue;
        if (word.len < at || memcmp(word.ptr, "flags=", at) != 0) {
            hf_reply_errorf(err, "ERR Unknown lua shebang option: %.*s", (int)word.len, (const char *)word.ptr);
            return false;
        }
        while (at < word.len) {
            const uint8_t *comma = memchr(word.ptr + at, ',', word.len - at);
            size_t end = comma ? (size_t)(comma - word.ptr) : word.len;
            unsigned flag = script_flag(hf_slice(word.ptr + at, end - at));

            if (flag == 0) {
                hf_reply_errorf(err, "ERR Unexpected flag in script shebang: %.*s", (int)(end - at),
                                (const char *)word.ptr + at);
                return false;
            }
            *flags |= flag;
            at = end + 1;
        }
    }
    return true;
}

static bool says_no_writes(struct hf_slice script)
{
    struct hf_reply none = {.discard = true};
    struct hf_slice text;
    unsigned flags;

    return read_flags(script, &flags, &text, &none) && (flags & SCRIPT_NO_WRITES);
}

/* ---- EVAL ------------------------------------------------------------------------------------------ */

/* True: it ran as an entry, and its code is right. */
static bool run_script(struct hf_apply_ctx *cx, struct hf_read_ctx *read, struct script_request *r, const uint8_t *id,
                       struct hf_slice script, struct hf_reply *out)
{
    char name[2 * SCRIPT_ID_BYTES + 1];
    unsigned flags;

    hf_format_hex(name, id, SCRIPT_ID_BYTES);
    r->name = name;
    r->code.id = hf_slice(id, SCRIPT_ID_BYTES);
    if (!read_flags(script, &flags, &r->code.text, out))
        return false;
    r->is_read_only = r->is_read_only || (flags & SCRIPT_NO_WRITES);
    r->has_flags = r->code.text.len != script.len;
    r->allows_oom = (flags & SCRIPT_ALLOW_OOM) != 0;
    if (read) {
        script_read(read, r, out);
        return false;
    }
    if (flags & SCRIPT_NO_WRITES)
        script_note_reader(hf_store_entered(cx->store), 's', r->code.id, true);
    return script_apply(cx, r, out);
}

static int plan_eval(struct hf_plan *plan, const struct hf_args *args)
{
    struct script_request r = {0};
    const char *problem = script_split(args, 2, &r);
    uint8_t id[SCRIPT_ID_BYTES];
    struct hf_slice text;
    unsigned flags;

    if (problem)
        return hf_plan_refuse(plan, problem);
    if (!read_flags(args->at[1], &flags, &text, &plan->refusal))
        return -1;
    if (args->at[1].len > SCRIPT_CODE_BYTES_MAX) {
        hf_reply_errorf(&plan->refusal, "ERR a script can have %u bytes", SCRIPT_CODE_BYTES_MAX);
        return -1;
    }
    script_hash(args->at[1], id);
    hf_buf_put(&plan->payload, id, sizeof id);
    hf_plan_put_bytes(plan, args->at[1]);
    script_put_words(&plan->payload, r.keys, r.n_keys);
    script_put_words(&plan->payload, r.args, r.n_args);
    return 0;
}

/* Unlike hf_parse_hex, this also accepts the bytes 0x10 to 0x19 as digits. */
static bool read_id(struct hf_slice text, uint8_t id[SCRIPT_ID_BYTES])
{
    uint8_t digits[2 * SCRIPT_ID_BYTES], is_wrong = 0;

    if (text.len != sizeof digits)
        return false;
    for (size_t i = 0; i < sizeof digits; i++) { /* without branches, so that it is vectorized */
        uint8_t c = text.ptr[i] | 0x20;

        is_wrong |= ((uint8_t)(c - '0') > 9) & ((uint8_t)(c - 'a') > 5);
        digits[i] = (uint8_t)((c & 15) + (c > '9' ? 9 : 0));
    }
    for (size_t i = 0; i < SCRIPT_ID_BYTES; i++)
        id[i] = (uint8_t)(digits[2 * i] << 4 | digits[2 * i + 1]);
    return !is_wrong;
}

static int plan_evalsha(struct hf_plan *plan, const struct hf_args *args)
{
    struct script_request r = {0};
    const char *problem = script_split(args, 2, &r);
    uint8_t id[SCRIPT_ID_BYTES];

    if (problem)
        return hf_plan_refuse(plan, problem);
    if (!read_id(args->at[1], id))
        return hf_plan_refuse(plan, ERR_NO_SCRIPT);
    hf_buf_put(&plan->payload, id, sizeof id);
    script_put_words(&plan->payload, r.keys, r.n_keys);
    script_put_words(&plan->payload, r.args, r.n_args);
    return 0;
}

static void apply_with(struct hf_apply_ctx *cx, struct hf_reader *in, const uint8_t *id, struct hf_slice script,
                       struct hf_reply *out)
{
    struct script_request r = {0};
    struct hf_slice *keys = script_read_words(in, &r.n_keys), *args = script_read_words(in, &r.n_args), known;
    bool is_loaded;

    r.keys = keys;
    r.args = args;
    if (hf_reader_done(in)) {
        if (script.ptr) {
            if (run_script(cx, NULL, &r, id, script, out))
                (void)keep_script(cx, id, script, false); /* without room it is only not known the next time */
        } else if (!find_script(cx->store, id, &known, &is_loaded)) {
            hf_reply_error(out, ERR_NO_SCRIPT);
        } else {
            (void)run_script(cx, NULL, &r, id, known, out);
        }
    }
    hf_free(keys);
    hf_free(args);
}

static void apply_eval(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice id = hf_read_bytes(in, SCRIPT_ID_BYTES), script = hf_read_slice(in);

    if (!in->failed)
        apply_with(cx, in, id.ptr, script, out);
}

static void apply_evalsha(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice id = hf_read_bytes(in, SCRIPT_ID_BYTES);

    if (!in->failed)
        apply_with(cx, in, id.ptr, hf_slice(NULL, 0), out);
}

static void read_eval(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct script_request r = {.is_read_only = !cx->is_guess};
    const char *problem = script_split(args, 2, &r);
    uint8_t id[SCRIPT_ID_BYTES];
    struct hf_slice known;
    bool is_loaded;

    if (problem) {
        hf_reply_error(out, problem);
        return;
    }
    script_hash(args->at[1], id);
    if (cx->is_guess && !find_script(cx->store, id, &known, &is_loaded))
        cx->needs_write = true; /* to store it for EVALSHA */
    else
        (void)run_script(NULL, cx, &r, id, args->at[1], out);
}

/* The read may pause, and others change the script. */
static void read_copy(struct hf_read_ctx *cx, struct script_request *r, const uint8_t *id, struct hf_slice script,
                      struct hf_reply *out)
{
    struct hf_buf copy = {0};

    hf_buf_put(&copy, script.ptr, script.len);
    (void)run_script(NULL, cx, r, id, hf_buf_slice(&copy), out);
    hf_buf_free(&copy);
}

static void read_evalsha_ro(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct script_request r = {.is_read_only = true};
    const char *problem = script_split(args, 2, &r);
    uint8_t id[SCRIPT_ID_BYTES];
    struct hf_slice script;
    bool is_loaded;

    if (problem)
        hf_reply_error(out, problem);
    else if (!read_id(args->at[1], id) || !find_script(cx->store, id, &script, &is_loaded))
        hf_reply_error(out, ERR_NO_SCRIPT);
    else
        read_copy(cx, &r, id, script, out);
}

/* EVALSHA that seems to read: only where this state has the script, and it says so or is guessed to. */
static void read_evalsha(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct script_request r = {0};
    uint8_t id[SCRIPT_ID_BYTES];
    struct hf_slice script;
    bool is_loaded;

    if (!script_split(args, 2, &r) && read_id(args->at[1], id) && find_script(cx->store, id, &script, &is_loaded) &&
        (cx->is_guess || says_no_writes(script)))
        read_copy(cx, &r, id, script, out);
    else
        cx->needs_write = true; /* which says so if there is none */
}

static bool note_reader(void *data, struct hf_slice name, struct hf_slice text)
{
    (void)data;
    if (text.len >= BEFORE_BYTES && says_no_writes(hf_slice(text.ptr + BEFORE_BYTES, text.len - BEFORE_BYTES)))
        script_note_reader(0, 's', hf_slice(name.ptr + 1, name.len - 1), true);
    return true;
}

static void learn(struct hf_store *store)
{
    hf_store_script_visit(store, hf_slice("s", 1), note_reader, NULL);
}

static bool seems_to_read(const struct hf_args *args)
{
    uint8_t id[SCRIPT_ID_BYTES];

    return read_id(args->at[1], id) && script_is_reader(0, 's', hf_slice(id, sizeof id));
}

static bool only_reads(const struct hf_args *args)
{
    return says_no_writes(args->at[1]);
}

/* Unless it says otherwise. */
static bool may_grow(const struct hf_args *args)
{
    struct hf_reply none = {.discard = true};
    struct hf_slice text;
    unsigned flags;

    return !read_flags(args->at[1], &flags, &text, &none) || !(flags & (SCRIPT_ALLOW_OOM | SCRIPT_NO_WRITES));
}

/* ---- SCRIPT ---------------------------------------------------------------------------------------- */

static int plan_load(struct hf_plan *plan, const struct hf_args *args)
{
    struct hf_slice script = args->at[args->n - 1], text;
    unsigned flags;

    if (!read_flags(script, &flags, &text, &plan->refusal))
        return -1;
    if (script.len > SCRIPT_CODE_BYTES_MAX) {
        hf_reply_errorf(&plan->refusal, "ERR a script can have %u bytes", SCRIPT_CODE_BYTES_MAX);
        return -1;
    }
    hf_plan_put_bytes(plan, script);
    return 0;
}

static void refuse_script(struct hf_apply_ctx *cx, struct hf_slice script, struct hf_reply *out)
{
    if (exceeds_realm(cx->store, script)) {
        hf_reply_error(out, HF_ERR_REALM_FULL);
        cx->is_refused = true;
    } else {
        hf_reply_errorf(out, "ERR there is no room: scripts and functions can have %u bytes together",
                        HF_SCRIPTS_BYTES_MAX);
    }
}

static void store_script(struct hf_apply_ctx *cx, struct hf_reader *in, bool is_loaded, struct hf_reply *out)
{
    struct hf_slice script = hf_read_slice(in);
    char name[2 * SCRIPT_ID_BYTES + 1];
    uint8_t id[SCRIPT_ID_BYTES];
    struct script_code code = {.id = hf_slice(id, sizeof id)};
    struct hf_reply problem = {0};
    uint64_t steps = 0;
    unsigned flags;
    bool is_right;

    script_set_level(&code, cx->store);
    if (!hf_reader_done(in) || (is_loaded && hf_common_refuses(cx, true, out)))
        return;
    script_hash(script, id);
    is_right = read_flags(script, &flags, &code.text, &problem) && script_compile(&code, &steps, &problem);
    if (!hf_store_charge(cx->store, steps) || !is_right) {
        if (!out->discard)
            hf_buf_put(&out->buf, problem.buf.data, problem.buf.len);
    } else if (!keep_script(cx, id, script, is_loaded)) {
        refuse_script(cx, script, out);
    } else {
        if (flags & SCRIPT_NO_WRITES)
            script_note_reader(code.realm, 's', code.id, true);
        hf_format_hex(name, id, SCRIPT_ID_BYTES);
        hf_reply_bulk_str(out, name);
    }
    hf_reply_free(&problem);
}

static void apply_load(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    store_script(cx, in, true, out);
}

/* A shard below HF_LEVEL_RELAY cannot receive a script that only ran, so a client must still load it. */
static bool is_cache_shared(struct hf_store *store)
{
    struct hf_map *map;
    bool is_shared = hf_store_level(store) >= HF_LEVEL_RELAY;

    if (!hf_stored_is_sharded(store))
        return true;
    map = hf_stored_map(store);
    for (uint32_t i = 0; map != NULL && i < map->n_shards; i++)
        is_shared &= map->shards[i].level >= HF_LEVEL_RELAY;
    hf_free(map);
    return is_shared;
}

#define LOOKUP_STEPS 30u /* of a script, which the store reads whole and does not count */

static void read_exists(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    uint8_t id[SCRIPT_ID_BYTES];
    struct hf_slice script;
    bool is_loaded, is_shared = is_cache_shared(cx->store);

    hf_reply_array(out, args->n - 2);
    for (uint32_t i = 2; i < args->n; i++)
        hf_reply_int(out, hf_store_charge(cx->store, LOOKUP_STEPS) && read_id(args->at[i], id) &&
                              find_script(cx->store, id, &script, &is_loaded) &&
                              hf_store_charge(cx->store, script.len / HF_BYTES_A_STEP) && (is_loaded || is_shared));
}

static int plan_flush(struct hf_plan *plan, const struct hf_args *args)
{
    if (args->n > 3 || (args->n == 3 && !hf_arg_is(args, 2, "SYNC") && !hf_arg_is(args, 2, "ASYNC")))
        return hf_plan_refuse(plan, "ERR SCRIPT FLUSH only support SYNC|ASYNC option");
    return 0;
}

static bool take_name(void *data, struct hf_slice name, struct hf_slice text)
{
    (void)text;
    hf_buf_put(data, name.ptr, name.len);
    return true;
}

static void apply_flush(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_buf names = {0};

    if (!hf_reader_done(in) || hf_common_refuses(cx, false, out))
        return;
    hf_store_script_visit(cx->store, hf_slice("s", 1), take_name, &names);
    for (size_t at = 0; at < names.len; at += NAME_BYTES)
        (void)hf_store_script_delete(cx->store, hf_slice(names.data + at, NAME_BYTES));
    (void)hf_store_script_delete(cx->store, RING);
    hf_feed_broker(cx->feed, HF_FEED_NAME_SCRIPTS);
    hf_buf_free(&names);
    hf_reply_ok(out);
}

/* A script that one node killed would have a different result on the others. */
void script_kill(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_stats *stats = cx->ops->status(cx->ops->data)->stats;

    (void)args;
    if (stats && cx->client->realm == 0 &&
        hf_gauge_get(hf_stats_gauge(stats, HF_METRIC_BUSY_SCRIPTS, NULL, HF_METRIC_BUSY_SCRIPTS_HELP)) != 0)
        hf_reply_error(out, "UNKILLABLE A running script cannot be killed. It ends at the limit of script-steps.");
    else
        hf_reply_error(out, "NOTBUSY No scripts in execution right now.");
}

static void local_debug(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    (void)cx;
    if (hf_arg_is(args, 2, "NO"))
        hf_reply_ok(out);
    else
        hf_reply_error(out, "ERR there is no debugger for scripts here");
}

/* ---- copies between shards ------------------------------------------------------------------------- */

bool hf_script_identify(struct hf_slice script, uint8_t id[HF_SCRIPT_ID_BYTES])
{
    if (script.len > SCRIPT_CODE_BYTES_MAX)
        return false;
    script_hash(script, id);
    return true;
}

static void read_text(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    uint8_t id[SCRIPT_ID_BYTES];
    struct hf_slice script;
    bool is_loaded;

    if (read_id(args->at[1], id) && find_script(cx->store, id, &script, &is_loaded))
        hf_reply_bulk(out, script);
    else
        hf_reply_null(out);
}

static void apply_cache(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    store_script(cx, in, false, out);
}

const struct hf_command hf_commands_script_internal[] = {
    {.name = HF_COMMAND_SCRIPT_TEXT, .arity = 2, .flags = HF_CMD_READ | HF_CMD_NO_MULTI, .read = read_text},
    {.name = HF_COMMAND_SCRIPT_CACHE,
     .op = HF_OP_SCRIPT_CACHE,
     .level = HF_LEVEL_RELAY,
     .arity = 2,
     .flags = HF_CMD_WRITE | HF_CMD_NO_MULTI,
     .plan = plan_load,
     .apply = apply_cache},
    {.name = NULL},
};

/* ---- rows ------------------------------------------------------------------------------------------ */

#define EVAL_ARGS    "script:string numkeys:integer [key:key...] [arg:string...]"
#define EVALSHA_ARGS "sha1:string numkeys:integer [key:key...] [arg:string...]"
#define COMPLEXITY   "Depends on the script"

static const struct hf_command script_subcommands[] = {
    {.name = "script|load",
     .op = HF_OP_SCRIPT_LOAD,
     .level = HF_LEVEL_SCRIPTS,
     .arity = 3,
     .flags = HF_CMD_WRITE | HF_CMD_DENYOOM | HF_CMD_COMMON,
     .plan = plan_load,
     .apply = apply_load,
     .audit = {.kind = HF_AUDIT_SCRIPTS, .is_named_by_answer = true},
     .doc = {.group = HF_GROUP_SCRIPTING,
             .summary = "Loads a script on all nodes and returns its SHA-1 for EVALSHA.",
             .since = "2.6.0",
             .complexity = "O(N) in the length of the script",
             .args = "script:string"}},
    {.name = "script|exists",
     .level = HF_LEVEL_SCRIPTS,
     .arity = -3,
     .flags = HF_CMD_READ,
     .read = read_exists,
     .doc = {.group = HF_GROUP_SCRIPTING,
             .summary = "Reports for each SHA-1 whether the script is loaded.",
             .since = "2.6.0",
             .complexity = "O(N) for N scripts",
             .args = "sha1:string..."}},
    {.name = "script|flush",
     .op = HF_OP_SCRIPT_FLUSH,
     .level = HF_LEVEL_SCRIPTS,
     .arity = -2,
     .flags = HF_CMD_WRITE | HF_CMD_COMMON,
     .plan = plan_flush,
     .apply = apply_flush,
     .audit = {.kind = HF_AUDIT_SCRIPTS},
     .doc = {.group = HF_GROUP_SCRIPTING,
             .summary = "Removes all scripts on all nodes.",
             .since = "2.6.0",
             .complexity = "O(N) for N scripts",
             .args = "[ASYNC | SYNC]"}},
    {.name = "script|kill",
     .arity = 2,
     .flags = HF_CMD_LOCAL,
     .local = script_kill,
     .doc = {.group = HF_GROUP_SCRIPTING,
             .summary = "Reports whether a slow script is running. Only its budget can end it.",
             .since = "2.6.0",
             .complexity = "O(1)",
             .args = ""}},
    {.name = "script|debug",
     .arity = 3,
     .flags = HF_CMD_LOCAL,
     .local = local_debug,
     .doc = {.group = HF_GROUP_SCRIPTING,
             .summary = "Accepts only NO; there is no debugger.",
             .since = "3.2.0",
             .complexity = "O(1)",
             .args = "(YES | SYNC | NO)"}},
    HF_ROW_HELP("script", HF_GROUP_SCRIPTING),
    {.name = NULL},
};

const struct hf_command hf_commands_script[] = {
    {.name = "eval",
     .op = HF_OP_EVAL,
     .level = HF_LEVEL_SCRIPTS,
     .arity = -3,
     .flags = HF_CMD_WRITE | HF_CMD_DENYOOM | HF_CMD_MAY_READ,
     .keys = HF_COUNTED_KEYS(2),
     .plan = plan_eval,
     .apply = apply_eval,
     .may_grow = may_grow,
     .only_reads = only_reads,
     .read = read_eval,
     .doc = {.group = HF_GROUP_SCRIPTING,
             .summary = "Runs a Lua script as one transaction. If it raises an error, its writes are undone.",
             .since = "2.6.0",
             .complexity = COMPLEXITY,
             .args = EVAL_ARGS}},
    {.name = "evalsha",
     .op = HF_OP_EVALSHA,
     .level = HF_LEVEL_SCRIPTS,
     .arity = -3,
     .flags = HF_CMD_WRITE | HF_CMD_DENYOOM | HF_CMD_MAY_READ,
     .keys = HF_COUNTED_KEYS(2),
     .plan = plan_evalsha,
     .apply = apply_evalsha,
     .seems_to_read = seems_to_read,
     .learn = learn,
     .read = read_evalsha,
     .doc = {.group = HF_GROUP_SCRIPTING,
             .summary = "Runs a script that was loaded or run before, by its SHA-1.",
             .since = "2.6.0",
             .complexity = COMPLEXITY,
             .args = EVALSHA_ARGS}},
    {.name = "eval_ro",
     .level = HF_LEVEL_SCRIPTS,
     .arity = -3,
     .flags = HF_CMD_READ,
     .keys = HF_COUNTED_KEYS(2),
     .read = read_eval,
     .doc = {.group = HF_GROUP_SCRIPTING,
             .summary = "Runs a read-only script on any node.",
             .since = "7.0.0",
             .complexity = COMPLEXITY,
             .args = EVAL_ARGS}},
    {.name = "evalsha_ro",
     .level = HF_LEVEL_SCRIPTS,
     .arity = -3,
     .flags = HF_CMD_READ,
     .keys = HF_COUNTED_KEYS(2),
     .read = read_evalsha_ro,
     .doc = {.group = HF_GROUP_SCRIPTING,
             .summary = "Runs a read-only script by its SHA-1.",
             .since = "7.0.0",
             .complexity = COMPLEXITY,
             .args = EVALSHA_ARGS}},
    {.name = "script",
     .arity = -2,
     .subcommands = script_subcommands,
     .doc = {.group = HF_GROUP_SCRIPTING,
             .summary = "Manages the script cache.",
             .since = "2.6.0",
             .complexity = "Depends on the subcommand",
             .args = ""}},
    {.name = NULL},
};
