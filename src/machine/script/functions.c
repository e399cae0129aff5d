/* functions.c: FUNCTION and FCALL. A library is Lua source that registers functions. Like scripts, libraries are part
 * of the state:
 *
 *   name  'l' and the library's name   text  u32 n functions: (bytes name, u8 flags, u8 1 and bytes description, or u8
 *                                            0)*, then the library
 *   name  'f' and a function's name    text  the name of its library
 *
 * In a realm, the name after 'f' is in lower case, because a search of all rows for another spelling is slow there.
 *
 * Each call starts from the freshly loaded library, so its variables do not persist between calls. */
#include "command/args.h"
#include "command/ops.h"
#include "command/rows.h"
#include "command/slot.h"
#include "command/stored_map.h"
#include "common/common.h"
#include "rdb/rdb.h"
#include "script/call.h"
#include "script/script.h"
#include "script/spellings.h"
#include "store/meter.h"

#include "base/hash.h"
#include "base/mem.h"
#include "base/util.h"

#define NAME_BYTES (1 + SCRIPT_NAME_MAX)
#define ERR_LIBRARY_NAME                                                                                               \
    "ERR Library names can only contain letters, numbers, or underscores(_) and must be at least one character long"
#define ERR_NO_FUNCTION "ERR Function not found"
#define ERR_NO_ROOM     "ERR there is no room: scripts and functions can have 67108864 bytes together"
static_assert(HF_SCRIPTS_BYTES_MAX == 67108864, "the text above names the limit");

struct library {
    struct hf_slice name, functions, code; /* functions: as they are stored */
    uint32_t n_functions;
};

struct function {
    struct hf_slice name, description;
    unsigned flags;
    bool has_description;
};

static struct hf_slice make_name(uint8_t to[NAME_BYTES], char kind, struct hf_slice name)
{
    size_t len = name.len < SCRIPT_NAME_MAX ? name.len : SCRIPT_NAME_MAX;

    to[0] = (uint8_t)kind;
    memcpy(to + 1, name.ptr, len);
    return hf_slice(to, 1 + len);
}

static bool folds_names(const struct hf_store *store)
{
    return hf_store_entered(store) != 0;
}

static struct hf_slice function_row(const struct hf_store *store, uint8_t to[NAME_BYTES], struct hf_slice name)
{
    struct hf_slice row = make_name(to, 'f', name);

    if (folds_names(store))
        spellings_fold(to + 1, row.len - 1);
    return row;
}

static struct function next_function(struct hf_reader *in)
{
    struct function f = {.name = hf_read_slice(in)};

    f.flags = hf_read_u8(in);
    f.has_description = hf_read_u8(in) != 0;
    if (f.has_description)
        f.description = hf_read_slice(in);
    return f;
}

static struct library read_library(struct hf_slice name, struct hf_slice text)
{
    struct library l = {.name = hf_slice(name.ptr + 1, name.len - 1)};
    struct hf_reader in = hf_reader(text);
    const uint8_t *start;

    l.n_functions = hf_read_u32(&in);
    start = in.p;
    for (uint32_t i = 0; i < l.n_functions && !in.failed; i++) { /* as next_function, but each FCALL comes here */
        (void)hf_read_slice(&in);
        if (hf_read_u16(&in) >> 8 != 0)
            (void)hf_read_slice(&in);
    }
    l.functions = hf_slice(start, (size_t)(in.p - start));
    l.code = hf_slice(in.p, hf_reader_left(&in));
    return l;
}

struct library_visit {
    hf_script_cb cb;
    void *data;
};

static bool visit_library(void *data, struct hf_slice name, struct hf_slice text)
{
    const struct library_visit *v = data;
    struct library l = read_library(name, text);

    return v->cb(v->data, l.name, l.code);
}

void script_visit_libraries(struct hf_store *store, hf_script_cb cb, void *data)
{
    hf_store_script_visit(store, hf_slice("l", 1), visit_library, &(struct library_visit){cb, data});
}

/* Borrowed until a script or library changes. */
static bool find_library(struct hf_store *store, struct hf_slice name, struct library *out)
{
    uint8_t stored[NAME_BYTES];
    struct hf_slice key = make_name(stored, 'l', name), text;

    if (name.len > SCRIPT_NAME_MAX || !hf_store_script_get(store, key, &text))
        return false;
    *out = read_library(key, text);
    out->name = name;
    return true;
}

static bool is_name(struct hf_slice name)
{
    for (size_t i = 0; i < name.len; i++) {
        uint8_t c = name.ptr[i];

        if (!(c >= 'a' && c <= 'z') && !(c >= 'A' && c <= 'Z') && !(c >= '0' && c <= '9') && c != '_')
            return false;
    }
    return name.len != 0;
}

struct spelling {
    char wanted[SCRIPT_NAME_MAX + 1];
    struct hf_slice found;
};

static bool match_spelling(void *data, struct hf_slice name, struct hf_slice library)
{
    struct spelling *s = data;

    (void)library;
    name = hf_slice(name.ptr + 1, name.len - 1);
    if (hf_slice_is(name, s->wanted))
        s->found = name;
    return s->found.len == 0;
}

/* The name of a stored function that equals this one in any case, or an empty slice. Below level 5 names were
 * case-sensitive, so there may be several: the result is the first in byte order. */
static struct hf_slice find_spelling(struct hf_store *store, struct hf_slice name)
{
    struct spelling s = {0};

    if (name.len <= SCRIPT_NAME_MAX && is_name(name)) {
        memcpy(s.wanted, name.ptr, name.len);
        hf_store_script_visit(store, hf_slice("f", 1), match_spelling, &s);
    }
    return s.found;
}

static bool find_by_row(struct hf_store *store, struct hf_slice name, struct library *library, struct function *out)
{
    uint8_t stored[NAME_BYTES], other[NAME_BYTES];
    struct hf_slice row = function_row(store, stored, name), in_library;
    struct hf_reader in;

    if (name.len > SCRIPT_NAME_MAX || !hf_store_script_get(store, row, &in_library) ||
        !find_library(store, in_library, library))
        return false;
    in = hf_reader(library->functions);
    while (hf_reader_left(&in) != 0) {
        *out = next_function(&in);
        if (out->name.len == name.len && hf_slice_eq(function_row(store, other, out->name), row))
            return true;
    }
    return false;
}

static bool find_function(struct hf_store *store, struct hf_slice name, struct library *library, struct function *out)
{
    if (find_by_row(store, name, library, out))
        return true;
    if (folds_names(store) || script_is_legacy(store))
        return false;
    name = find_spelling(store, name);
    return name.len != 0 && find_by_row(store, name, library, out);
}

/* ---- loading --------------------------------------------------------------------------------------- */

static struct hf_slice unquote(struct hf_slice word)
{
    bool is_quoted =
        word.len >= 2 && (word.ptr[0] == '"' || word.ptr[0] == '\'') && word.ptr[word.len - 1] == word.ptr[0];

    return is_quoted ? hf_slice(word.ptr + 1, word.len - 2) : word;
}

/* "#!lua name=mylib". The name may be in quotes, unless is_legacy. */
static bool read_first_line(struct hf_slice code, bool is_legacy, struct hf_slice *name, struct hf_slice *text,
                            struct hf_reply *err)
{
    struct hf_slice words, word;

    *name = hf_slice(NULL, 0);
    if (code.len < 2 || code.ptr[0] != '#' || code.ptr[1] != '!') {
        hf_reply_error(err, "ERR Missing library metadata");
        return false;
    }
    if (!script_first_line(code, &words, text) || !script_next_word(&words, &word)) {
        hf_reply_error(err, "ERR Invalid library metadata");
        return false;
    }
    if (!hf_slice_is(word, "lua")) {
        hf_reply_errorf(err, "ERR Engine '%.*s' not found", (int)word.len, (const char *)word.ptr);
        return false;
    }
    while (script_next_word(&words, &word)) {
        if (word.len < 5 || !hf_slice_is(hf_slice(word.ptr, 5), "name=")) {
            hf_reply_errorf(err, "ERR Invalid metadata value given: %.*s", (int)word.len, (const char *)word.ptr);
            return false;
        }
        if (name->ptr) {
            hf_reply_error(err, "ERR Invalid metadata value, name argument was given multiple times");
            return false;
        }
        *name = hf_slice(word.ptr + 5, word.len - 5);
        if (!is_legacy)
            *name = unquote(*name);
    }
    if (name->ptr && is_name(*name) && name->len <= SCRIPT_NAME_MAX)
        return true;
    hf_reply_error(err, name->ptr ? ERR_LIBRARY_NAME : "ERR Library name was not given");
    return false;
}

struct found {
    struct hf_buf functions; /* as they are stored */
    uint32_t n;
};

static void note_function(void *data, const struct script_function *f)
{
    struct found *found = data;

    hf_buf_put_slice(&found->functions, hf_slice_str(f->name));
    hf_buf_put_u8(&found->functions, (uint8_t)f->flags);
    hf_buf_put_u8(&found->functions, f->description != NULL);
    if (f->description)
        hf_buf_put_slice(&found->functions, hf_slice_str(f->description));
    found->n++;
}

static void delete_library(struct hf_store *store, const struct library *l)
{
    struct hf_reader in = hf_reader(l->functions);
    uint8_t stored[NAME_BYTES];
    struct hf_buf names = {0};

    while (hf_reader_left(&in) != 0)
        hf_buf_put_slice(&names, next_function(&in).name);
    hf_buf_put_slice(&names, l->name);
    in = hf_reader(hf_buf_slice(&names));
    while (hf_reader_left(&in) != 0) {
        struct hf_slice name = hf_read_slice(&in);

        (void)hf_store_script_delete(store, hf_reader_left(&in) != 0 ? function_row(store, stored, name)
                                                                     : make_name(stored, 'l', name));
    }
    hf_buf_free(&names);
}

/* Whether a stored function can conflict with a name whose row is different. */
static bool needs_spellings(struct hf_store *store)
{
    return !folds_names(store) && !script_is_legacy(store);
}

/* A name in lower case is omitted, because its row can be looked up. */
static void note_spelling(struct hf_table *spellings, struct hf_slice name)
{
    for (size_t i = 0; i < name.len; i++) {
        if (name.ptr[i] >= 'A' && name.ptr[i] <= 'Z') {
            spellings_add(spellings, name);
            return;
        }
    }
}

static bool note_stored_spelling(void *spellings, struct hf_slice row, struct hf_slice library)
{
    (void)library;
    note_spelling(spellings, hf_slice(row.ptr + 1, row.len - 1));
    return true;
}

/* The result serves a series of loads, up to the first that fails. It may keep the names of replaced functions. */
static struct hf_table collect_spellings(struct hf_store *store)
{
    struct hf_table spellings = {0};

    if (needs_spellings(store))
        hf_store_script_visit(store, hf_slice("f", 1), note_stored_spelling, &spellings);
    return spellings;
}

static bool is_in_other_library(struct hf_store *store, struct hf_slice row, struct hf_slice library)
{
    struct hf_slice owner;

    return hf_store_script_get(store, row, &owner) && !hf_slice_eq(owner, library);
}

/* Returns false if another library has the name. Otherwise the name replaces its other spellings. */
static bool claim_name(struct hf_store *store, struct hf_table *spellings, struct hf_slice library,
                       struct hf_slice name)
{
    uint8_t stored[NAME_BYTES];
    struct hf_slice row = function_row(store, stored, name);

    if (!needs_spellings(store))
        return !is_in_other_library(store, row, library);
    spellings_fold(stored + 1, name.len);
    do {
        if (is_in_other_library(store, row, library))
            return false;
    } while (spellings_take(spellings, name, stored + 1));
    note_spelling(spellings, name);
    return true;
}

/* Removes the name, and returns whether it occurred more than once. */
static bool is_repeated(struct hf_table *names, struct hf_slice name)
{
    uint8_t spelling[SCRIPT_NAME_MAX];
    unsigned n = 0;

    while (spellings_take(names, name, spelling))
        n++;
    return n > 1;
}

/* Whether their names differ from each other and from those in other libraries. */
static bool are_free(struct hf_store *store, struct hf_table *spellings, struct hf_slice library,
                     const struct found *found, struct hf_reply *err)
{
    struct hf_reader in = hf_reader(hf_buf_slice(&found->functions));
    struct hf_table own = {0};
    bool is_free = true;

    if (!script_is_legacy(store))
        for (struct hf_reader all = in; hf_reader_left(&all) != 0;)
            spellings_add(&own, next_function(&all).name);
    while (is_free && hf_reader_left(&in) != 0) {
        struct hf_slice name = next_function(&in).name;

        if (is_repeated(&own, name)) {
            hf_reply_error(err, "ERR Error registering functions: ERR Function already exists in the library");
            is_free = false;
        } else if (!claim_name(store, spellings, library, name)) {
            hf_reply_errorf(err, "ERR Function %.*s already exists", (int)name.len, (const char *)name.ptr);
            is_free = false;
        }
    }
    spellings_free(&own);
    return is_free;
}

static bool put_library(struct hf_store *store, struct hf_slice name, const struct found *found, struct hf_slice code)
{
    struct hf_reader in = hf_reader(hf_buf_slice(&found->functions));
    uint8_t stored[NAME_BYTES];
    struct hf_buf text = {0};
    bool has_room;

    hf_buf_put_u32(&text, found->n);
    hf_buf_put(&text, found->functions.data, found->functions.len);
    hf_buf_put(&text, code.ptr, code.len);
    has_room = hf_store_script_put(store, make_name(stored, 'l', name), hf_buf_slice(&text));
    while (has_room && hf_reader_left(&in) != 0) {
        struct function f = next_function(&in);

        has_room = hf_store_script_put(store, function_row(store, stored, f.name), name);
        script_note_reader(hf_store_entered(store), 'f', f.name, (f.flags & SCRIPT_NO_WRITES) != 0);
    }
    hf_buf_free(&text);
    return has_room;
}

bool hf_script_copy_row(struct hf_store *to, struct hf_slice name, struct hf_slice text)
{
    uint8_t stored[NAME_BYTES];
    struct library library;

    if (name.ptr[0] == 'f')
        return true;
    if (name.ptr[0] == 'l') {
        library = read_library(name, text);
        for (struct hf_reader in = hf_reader(library.functions); hf_reader_left(&in) != 0;)
            if (!hf_store_script_put(to, function_row(to, stored, next_function(&in).name), library.name))
                return false;
    }
    return hf_store_script_put(to, name, text);
}

/* Loads one library. False with the error in err, and the state as it was. */
static bool load(struct hf_store *store, struct hf_table *spellings, struct hf_slice code, bool may_replace,
                 struct hf_slice *name, struct hf_reply *err)
{
    struct script_code parsed = {.is_library = true};
    struct found found = {0};
    struct hf_buf old = {0};
    struct library library;
    uint64_t steps;
    bool is_loaded = false, is_there, is_right;

    script_set_level(&parsed, store);
    if (!read_first_line(code, parsed.is_legacy, name, &parsed.text, err))
        return false;
    is_there = find_library(store, *name, &library);
    if (is_there && hf_stored_is_sharded(store) && hf_slice_eq(library.code, code))
        return true; /* cluster clients send a library to every shard */
    if (is_there && !may_replace) {
        hf_reply_errorf(err, "ERR Library '%.*s' already exists", (int)name->len, (const char *)name->ptr);
        return false;
    }
    is_right = script_load(&parsed, note_function, &found, &steps, err);
    if (hf_store_charge(store, steps) && is_right) {
        if (found.n == 0)
            hf_reply_error(err, "ERR No functions registered");
        else
            is_loaded = are_free(store, spellings, *name, &found, err);
    }
    if (is_loaded) {
        if (is_there) {
            struct found before = {.n = library.n_functions};

            hf_buf_put(&before.functions, library.functions.ptr, library.functions.len);
            hf_buf_put(&old, library.code.ptr, library.code.len);
            delete_library(store, &library);
            is_loaded = put_library(store, *name, &found, code);
            if (!is_loaded) {
                if (find_library(store, *name, &library))
                    delete_library(store, &library);
                (void)put_library(store, *name, &before, hf_buf_slice(&old));
            }
            hf_buf_free(&before.functions);
        } else {
            is_loaded = put_library(store, *name, &found, code);
            if (!is_loaded && find_library(store, *name, &library))
                delete_library(store, &library);
        }
        if (!is_loaded)
            hf_reply_error(err, ERR_NO_ROOM);
    }
    hf_buf_free(&old);
    hf_buf_free(&found.functions);
    return is_loaded;
}

static int plan_load(struct hf_plan *plan, const struct hf_args *args)
{
    struct hf_reply none = {.discard = true};
    struct hf_slice name, text;

    for (uint32_t i = 2; i < args->n - 1; i++) {
        if (!hf_arg_is(args, i, "REPLACE")) {
            hf_reply_errorf(&plan->refusal, "ERR Unknown option given: %.*s", (int)args->at[i].len,
                            (const char *)args->at[i].ptr);
            return -1;
        }
    }
    if (!read_first_line(args->at[args->n - 1], false, &name, &text, &plan->refusal))
        return -1;
    if (!read_first_line(args->at[args->n - 1], true, &name, &text, &none))
        hf_plan_needs(plan, HF_LEVEL_CORRECTIONS);
    if (args->at[args->n - 1].len > SCRIPT_CODE_BYTES_MAX) {
        hf_reply_errorf(&plan->refusal, "ERR a library can have %u bytes", SCRIPT_CODE_BYTES_MAX);
        return -1;
    }
    hf_buf_put_u8(&plan->payload, args->n > 3);
    hf_plan_put_bytes(plan, args->at[args->n - 1]);
    return 0;
}

static void put_result(struct hf_reply *out, const struct hf_reply *from)
{
    if (!out->discard)
        hf_buf_put(&out->buf, from->buf.data, from->buf.len);
}

static void apply_load(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    bool may_replace = hf_read_u8(in) != 0;
    struct hf_slice code = hf_read_slice(in), name;
    struct hf_reply problem = {0};
    struct hf_table spellings;

    if (!hf_reader_done(in) || hf_common_refuses(cx, true, out))
        return;
    spellings = collect_spellings(cx->store);
    if (load(cx->store, &spellings, code, may_replace, &name, &problem))
        hf_reply_bulk(out, name);
    else
        put_result(out, &problem);
    spellings_free(&spellings);
    hf_reply_free(&problem);
}

/* ---- deleting -------------------------------------------------------------------------------------- */

static int plan_delete(struct hf_plan *plan, const struct hf_args *args)
{
    hf_plan_put_bytes(plan, args->at[2]);
    return 0;
}

static void apply_delete(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice name = hf_read_slice(in);
    struct library library;

    if (!hf_reader_done(in) || hf_common_refuses(cx, false, out))
        return;
    if (!find_library(cx->store, name, &library)) {
        hf_reply_error(out, HF_ERR_NO_LIBRARY);
        return;
    }
    delete_library(cx->store, &library);
    hf_reply_ok(out);
}

static int plan_flush(struct hf_plan *plan, const struct hf_args *args)
{
    if (args->n > 3 || (args->n == 3 && !hf_arg_is(args, 2, "SYNC") && !hf_arg_is(args, 2, "ASYNC")))
        return hf_plan_refuse(plan, "ERR FUNCTION FLUSH only supports SYNC|ASYNC option");
    return 0;
}

static bool take_name(void *data, struct hf_slice name, struct hf_slice text)
{
    (void)text;
    hf_buf_put_slice(data, name);
    return true;
}

static void delete_all(struct hf_store *store)
{
    struct hf_buf names = {0};
    struct hf_reader in;

    hf_store_script_visit(store, hf_slice("f", 1), take_name, &names);
    hf_store_script_visit(store, hf_slice("l", 1), take_name, &names);
    in = hf_reader(hf_buf_slice(&names));
    while (hf_reader_left(&in) != 0)
        (void)hf_store_script_delete(store, hf_read_slice(&in));
    hf_buf_free(&names);
}

static void apply_flush(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    if (!hf_reader_done(in) || hf_common_refuses(cx, false, out))
        return;
    delete_all(cx->store);
    hf_reply_ok(out);
}

/* ---- FCALL ----------------------------------------------------------------------------------------- */

static int plan_fcall(struct hf_plan *plan, const struct hf_args *args)
{
    struct script_request r = {0};
    const char *problem = script_split(args, 2, &r);

    if (problem)
        return hf_plan_refuse(plan, hf_slice_eq(hf_slice_str(problem), hf_slice_str(HF_ERR_NOT_INTEGER))
                                        ? "ERR Bad number of keys provided"
                                        : problem);
    hf_plan_put_bytes(plan, args->at[1]);
    script_put_words(&plan->payload, r.keys, r.n_keys);
    script_put_words(&plan->payload, r.args, r.n_args);
    return 0;
}

/* In an entry or, with cx NULL, as a read. */
static void call(struct hf_store *store, struct hf_apply_ctx *cx, struct hf_read_ctx *read, struct script_request *r,
                 struct hf_slice name, struct hf_reply *out)
{
    uint8_t id[SCRIPT_ID_BYTES] = {0};
    char text[SCRIPT_NAME_MAX + 1];
    struct library library;
    struct function f;
    struct hf_slice words;
    struct hf_buf code = {0};

    if (!find_function(store, name, &library, &f)) {
        hf_reply_error(out, ERR_NO_FUNCTION);
        return;
    }
    if (r->is_read_only && !(f.flags & SCRIPT_NO_WRITES)) {
        hf_reply_error(out, "ERR Can not execute a script with write flag using *_ro command.");
        return;
    }
    r->is_read_only = r->is_read_only || (f.flags & SCRIPT_NO_WRITES);
    r->has_flags = true;
    r->allows_oom = (f.flags & SCRIPT_ALLOW_OOM) != 0;
    if (cx)
        script_note_reader(hf_store_entered(store), 'f', name, (f.flags & SCRIPT_NO_WRITES) != 0);
    memcpy(text, f.name.ptr, f.name.len);
    text[f.name.len] = 0;
    hf_store_u64(id, hf_hash64(library.name.ptr, library.name.len, 0));
    if (!cx) { /* a read may pause, and others change it */
        hf_buf_put(&code, library.code.ptr, library.code.len);
        library.code = hf_buf_slice(&code);
    }
    r->code = (struct script_code){.id = hf_slice(id, sizeof id), .is_library = true};
    (void)script_first_line(library.code, &words, &r->code.text);
    r->function = r->name = text;
    if (cx)
        (void)script_apply(cx, r, out);
    else
        script_read(read, r, out);
    hf_buf_free(&code);
}

static void apply_fcall(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice name = hf_read_slice(in);
    struct script_request r = {0};
    struct hf_slice *keys = script_read_words(in, &r.n_keys), *args = script_read_words(in, &r.n_args);

    r.keys = keys;
    r.args = args;
    if (hf_reader_done(in))
        call(cx->store, cx, NULL, &r, name, out);
    hf_free(keys);
    hf_free(args);
}

/* FCALL that seems to read: only where this state has the function, and it says so or is guessed to. */
static void read_fcall(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct script_request r = {0};
    struct library library;
    struct function f;

    if (!script_split(args, 2, &r) && find_function(cx->store, args->at[1], &library, &f) &&
        (cx->is_guess || (f.flags & SCRIPT_NO_WRITES))) {
        call(cx->store, NULL, cx, &r, args->at[1], out);
        return;
    }
    script_note_reader(hf_store_entered(cx->store), 'f', args->at[1], false);
    cx->needs_write = true;
}

static bool note_readers(void *store, struct hf_slice name, struct hf_slice text)
{
    struct hf_reader in = hf_reader(read_library(name, text).functions);

    while (hf_reader_left(&in) != 0) {
        struct function f = next_function(&in);

        script_note_reader(hf_store_entered(store), 'f', f.name, (f.flags & SCRIPT_NO_WRITES) != 0);
    }
    return true;
}

static void learn(struct hf_store *store)
{
    hf_store_script_visit(store, hf_slice("l", 1), note_readers, store);
}

static bool seems_to_read(const struct hf_args *args)
{
    return script_is_reader(0, 'f', args->at[1]);
}

static void read_fcall_ro(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct script_request r = {.is_read_only = true};
    const char *problem = script_split(args, 2, &r);

    if (problem)
        hf_reply_error(out, problem);
    else
        call(cx->store, NULL, cx, &r, args->at[1], out);
}

/* ---- looking --------------------------------------------------------------------------------------- */

struct listing {
    struct hf_store *store;
    struct hf_reply *out;
    struct hf_slice pattern;
    uint32_t n, n_functions;
    bool has_pattern, has_code;
};

static void show_function(struct hf_reply *out, const struct function *f)
{
    unsigned flags = f->flags;
    size_t mark;
    uint32_t n = 0;

    hf_reply_map(out, 3);
    hf_reply_bulk_str(out, "name");
    hf_reply_bulk(out, f->name);
    hf_reply_bulk_str(out, "description");
    if (f->has_description)
        hf_reply_bulk(out, f->description);
    else
        hf_reply_null(out);
    hf_reply_bulk_str(out, "flags");
    mark = hf_reply_begin(out, HF_REPLY_SET);
    for (const char *name = script_flag_name(&flags); name; name = script_flag_name(&flags), n++)
        hf_reply_status(out, name);
    hf_reply_end(out, mark, n);
}

static bool show_library(void *data, struct hf_slice name, struct hf_slice text)
{
    struct listing *l = data;
    struct library library = read_library(name, text);
    struct hf_reader in = hf_reader(library.functions);

    if (l->has_pattern && !hf_match_counted(l->store, l->pattern, library.name, true))
        return true;
    l->n++;
    hf_reply_map(l->out, l->has_code ? 4 : 3);
    hf_reply_bulk_str(l->out, "library_name");
    hf_reply_bulk(l->out, library.name);
    hf_reply_bulk_str(l->out, "engine");
    hf_reply_bulk_str(l->out, "LUA");
    hf_reply_bulk_str(l->out, "functions");
    hf_reply_array(l->out, library.n_functions);
    while (hf_reader_left(&in) != 0) {
        struct function f = next_function(&in);

        show_function(l->out, &f);
    }
    if (l->has_code) {
        hf_reply_bulk_str(l->out, "library_code");
        hf_reply_bulk(l->out, library.code);
    }
    return true;
}

static void read_list(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct listing l = {.store = cx->store, .out = out};
    bool may_repeat = script_is_legacy(cx->store);
    size_t mark;

    for (uint32_t i = 2; i < args->n; i++) {
        if (hf_arg_is(args, i, "WITHCODE") && (may_repeat || !l.has_code)) {
            l.has_code = true;
        } else if (hf_arg_is(args, i, "LIBRARYNAME") && (may_repeat || !l.has_pattern)) {
            if (i + 1 == args->n) {
                hf_reply_error(out, "ERR library name argument was not given");
                return;
            }
            l.pattern = args->at[++i];
            l.has_pattern = true;
        } else {
            hf_reply_errorf(out, "ERR Unknown argument %.*s", (int)args->at[i].len, (const char *)args->at[i].ptr);
            return;
        }
    }
    mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    hf_store_script_visit(cx->store, hf_slice("l", 1), show_library, &l);
    hf_reply_end(out, mark, l.n);
}

static bool count_library(void *data, struct hf_slice name, struct hf_slice text)
{
    struct listing *l = data;

    l->n++;
    l->n_functions += read_library(name, text).n_functions;
    return true;
}

static void read_stats(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct listing l = {0};

    (void)args;
    hf_store_script_visit(cx->store, hf_slice("l", 1), count_library, &l);
    hf_reply_map(out, 2);
    hf_reply_bulk_str(out, "running_script");
    hf_reply_null(out);
    hf_reply_bulk_str(out, "engines");
    hf_reply_map(out, 1);
    hf_reply_bulk_str(out, "LUA");
    hf_reply_map(out, 2);
    hf_reply_bulk_str(out, "libraries_count");
    hf_reply_int(out, l.n);
    hf_reply_bulk_str(out, "functions_count");
    hf_reply_int(out, l.n_functions);
}

/* ---- DUMP and RESTORE ------------------------------------------------------------------------------ */

static bool dump_library(void *data, struct hf_slice name, struct hf_slice text)
{
    hf_rdb_put_library(data, read_library(name, text).code);
    return true;
}

static void read_dump(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_buf dump = {0};

    (void)args;
    hf_store_script_visit(cx->store, hf_slice("l", 1), dump_library, &dump);
    hf_rdb_seal_libraries(&dump);
    hf_reply_bulk(out, hf_buf_slice(&dump));
    hf_buf_free(&dump);
}

enum restore_policy { RESTORE_APPEND, RESTORE_REPLACE, RESTORE_FLUSH };

/* The payload has the libraries as they are, one after the other. */
static int plan_restore(struct hf_plan *plan, const struct hf_args *args)
{
    enum restore_policy policy = RESTORE_APPEND;
    struct hf_slice value;
    struct hf_reader in;
    struct hf_buf room = {0};
    uint32_t n = 0;
    size_t mark;

    if (args->n > 4)
        return hf_plan_refuse_arity(plan);
    if (args->n == 4) {
        if (hf_arg_is(args, 3, "REPLACE"))
            policy = RESTORE_REPLACE;
        else if (hf_arg_is(args, 3, "FLUSH"))
            policy = RESTORE_FLUSH;
        else if (!hf_arg_is(args, 3, "APPEND"))
            return hf_plan_refuse(plan,
                                  "ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.");
    }
    if (!hf_rdb_unseal(args->at[2], &value) ||
        (hf_rdb_is_of_valkey(args->at[2]) && !hf_plan_is_at(plan, HF_LEVEL_MOVING)))
        return hf_plan_refuse(plan, "ERR DUMP payload version or checksum are wrong");
    hf_buf_put_u8(&plan->payload, (uint8_t)policy);
    mark = plan->payload.len;
    hf_buf_put_u32(&plan->payload, 0);
    in = hf_reader(value);
    for (; hf_reader_left(&in) != 0; n++) {
        struct hf_slice code;
        enum hf_rdb_result found = hf_rdb_take_library(&in, SCRIPT_CODE_BYTES_MAX, &room, &code);

        if (found != HF_RDB_OK) {
            hf_buf_free(&room);
            return hf_plan_refuse(plan, found == HF_RDB_UNSUPPORTED ? "ERR given type is not a function"
                                                                    : "ERR failed loading the given functions payload");
        }
        hf_plan_put_bytes(plan, code);
    }
    hf_buf_free(&room);
    hf_store_u32(plan->payload.data + mark, n);
    return 0;
}

static bool save_row(void *data, struct hf_slice name, struct hf_slice text)
{
    hf_buf_put_slice(data, name);
    hf_buf_put_slice(data, text);
    return true;
}

/* The libraries are not loaded again: one from below level 5 may be refused now. */
static void put_back_rows(struct hf_store *store, struct hf_slice rows)
{
    struct hf_reader in = hf_reader(rows);

    delete_all(store);
    while (hf_reader_left(&in) != 0) {
        struct hf_slice name = hf_read_slice(&in), text = hf_read_slice(&in);

        (void)hf_store_script_put(store, name, text); /* there was room for it before */
    }
    learn(store);
}

/* All or none: if one cannot be loaded, everything becomes what it was. */
static void apply_restore(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    enum restore_policy policy = (enum restore_policy)hf_read_u8(in);
    uint32_t n;
    struct hf_slice *codes = script_read_words(in, &n), name;
    struct hf_reply problem = {0};
    struct hf_buf before = {0};
    struct hf_table spellings = {0};
    bool is_loaded = true;

    if (hf_reader_done(in) && !hf_common_refuses(cx, true, out)) {
        hf_store_script_visit(cx->store, hf_slice("f", 1), save_row, &before);
        hf_store_script_visit(cx->store, hf_slice("l", 1), save_row, &before);
        if (policy == RESTORE_FLUSH)
            delete_all(cx->store);
        spellings = collect_spellings(cx->store);
        for (uint32_t i = 0; i < n && is_loaded; i++)
            is_loaded = load(cx->store, &spellings, codes[i], policy == RESTORE_REPLACE, &name, &problem);
        if (is_loaded) {
            hf_reply_ok(out);
        } else {
            put_back_rows(cx->store, hf_buf_slice(&before));
            put_result(out, &problem);
        }
    }
    spellings_free(&spellings);
    hf_buf_free(&before);
    hf_reply_free(&problem);
    hf_free(codes);
}

/* ---- rows ------------------------------------------------------------------------------------------ */

#define DOC(...)    HF_DOC(HF_GROUP_SCRIPTING, __VA_ARGS__)
#define WRITES(op_) .op = (op_), .level = HF_LEVEL_SCRIPTS

static const struct hf_command function_subcommands[] = {
    {.name = "function|load",
     WRITES(HF_OP_FUNCTION_LOAD),
     .arity = -3,
     .flags = HF_CMD_WRITE | HF_CMD_DENYOOM | HF_CMD_COMMON,
     .plan = plan_load,
     .apply = apply_load,
     .audit = {.kind = HF_AUDIT_SCRIPTS, .is_named_by_answer = true},
     DOC("7.0.0", "O(N) in the length of the code", "[REPLACE] function-code:string",
         "Loads a library of functions for FCALL, on all nodes, and returns its name.")},
    {.name = "function|delete",
     WRITES(HF_OP_FUNCTION_DELETE),
     .arity = 3,
     .flags = HF_CMD_WRITE | HF_CMD_COMMON,
     .plan = plan_delete,
     .apply = apply_delete,
     .audit = {.kind = HF_AUDIT_SCRIPTS, .first = 2},
     DOC("7.0.0", "O(N) for N functions", "library-name:string", "Deletes a library and its functions.")},
    {.name = "function|flush",
     WRITES(HF_OP_FUNCTION_FLUSH),
     .arity = -2,
     .flags = HF_CMD_WRITE | HF_CMD_COMMON,
     .plan = plan_flush,
     .apply = apply_flush,
     .audit = {.kind = HF_AUDIT_SCRIPTS},
     DOC("7.0.0", "O(N) for N functions", "[ASYNC | SYNC]", "Deletes all libraries.")},
    {.name = "function|restore",
     WRITES(HF_OP_FUNCTION_RESTORE),
     .arity = -3,
     .flags = HF_CMD_WRITE | HF_CMD_DENYOOM | HF_CMD_COMMON,
     .plan = plan_restore,
     .apply = apply_restore,
     .audit = {.kind = HF_AUDIT_SCRIPTS},
     DOC("7.0.0", "O(N) for N functions", "serialized-value:string [FLUSH | APPEND | REPLACE]",
         "Atomically restores libraries from the output of FUNCTION DUMP in Holdfast or Redis.")},
    {.name = "function|dump",
     .level = HF_LEVEL_SCRIPTS,
     .arity = 2,
     .flags = HF_CMD_READ,
     .read = read_dump,
     DOC("7.0.0", "O(N) for N functions", "", "Serializes all libraries in the Redis format.")},
    {.name = "function|list",
     .level = HF_LEVEL_SCRIPTS,
     .arity = -2,
     .flags = HF_CMD_READ,
     .read = read_list,
     DOC("7.0.0", "O(N) for N functions", "[LIBRARYNAME library-name-pattern:string] [WITHCODE]",
         "Lists libraries and their functions.")},
    {.name = "function|stats",
     .level = HF_LEVEL_SCRIPTS,
     .arity = 2,
     .flags = HF_CMD_READ,
     .read = read_stats,
     DOC("7.0.0", "O(N) for N libraries", "", "Returns the number of libraries and functions.")},
    {.name = "function|kill",
     .arity = 2,
     .flags = HF_CMD_LOCAL,
     .local = script_kill,
     DOC("7.0.0", "O(1)", "", "Reports whether a slow function is running. Only its budget can end it.")},
    HF_ROW_HELP("function", HF_GROUP_SCRIPTING),
    {.name = NULL},
};

#define FCALL_ARGS "function:string numkeys:integer [key:key...] [arg:string...]"

const struct hf_command hf_commands_function[] = {
    {.name = "fcall",
     WRITES(HF_OP_FCALL),
     .arity = -3,
     .flags = HF_CMD_WRITE | HF_CMD_DENYOOM | HF_CMD_MAY_READ,
     .keys = HF_COUNTED_KEYS(2),
     .plan = plan_fcall,
     .apply = apply_fcall,
     .seems_to_read = seems_to_read,
     .learn = learn,
     .read = read_fcall,
     DOC("7.0.0", "Depends on the function", FCALL_ARGS,
         "Calls a library function as one transaction. If it raises an error, its writes are undone.")},
    {.name = "fcall_ro",
     .level = HF_LEVEL_SCRIPTS,
     .arity = -3,
     .flags = HF_CMD_READ,
     .keys = HF_COUNTED_KEYS(2),
     .read = read_fcall_ro,
     DOC("7.0.0", "Depends on the function", FCALL_ARGS, "Calls a read-only function on any node.")},
    {.name = "function",
     .arity = -2,
     .subcommands = function_subcommands,
     DOC("7.0.0", "Depends on the subcommand", "", "Loads, lists and deletes libraries of functions.")},
    {.name = NULL},
};
