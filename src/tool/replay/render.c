/* render.c: interprets the layouts of render_layout.h, and quotes words. */
#include "replay/render_layout.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/utf8.h"
#include "base/util.h"
#include "datadir/configuration.h"
#include "datadir/identity.h"
#include "store/realm_pages.h"
#include "types/collection.h"

#include <ctype.h>
#include <inttypes.h>
#include <math.h>

#define VIA_WORD_BYTES_MAX 256u

struct word {
    const uint8_t *ptr; /* NULL = at `start` in the renderer's text, which may move */
    size_t start, len;
    enum hf_render_kind kind;
};

/* ---- quoting ------------------------------------------------------------------------------------- */

struct hf_slice hf_render_cut(struct hf_slice word, size_t bytes_max)
{
    size_t n = bytes_max;

    if (word.len <= bytes_max)
        return word;
    while (n > 0 && bytes_max - n < 3 && (word.ptr[n] & 0xc0) == 0x80)
        n--;
    return hf_slice(word.ptr, n);
}

/* Returns the length of the first character, or 0 if its first byte must be escaped. */
static size_t printable_len(struct hf_slice text)
{
    uint32_t code;
    size_t n = hf_utf8_decode(text, &code);

    return n == 0 || hf_utf8_is_control(code) || code == '"' || code == '\\' ? 0 : n;
}

static bool needs_quotes(struct hf_slice word)
{
    if (word.len == 0 || (word.len == 1 && word.ptr[0] == '#')) /* which begins the notes of a line */
        return true;
    for (size_t i = 0, n; i < word.len; i += n) {
        n = printable_len(hf_slice(word.ptr + i, word.len - i));
        if (n == 0 || word.ptr[i] == ' ' || word.ptr[i] == '\'')
            return true;
    }
    return false;
}

void hf_render_quote(struct hf_buf *out, struct hf_slice word, size_t bytes_max)
{
    static const char special[] = "\n\r\t\"\\", letters[] = "nrt\"\\";
    struct hf_slice shown = hf_render_cut(word, bytes_max);

    if (shown.len == word.len && !needs_quotes(word)) {
        hf_buf_put(out, word.ptr, word.len);
        return;
    }
    hf_buf_put_u8(out, '"');
    for (size_t i = 0; i < shown.len;) {
        size_t n = printable_len(hf_slice(shown.ptr + i, shown.len - i));
        const char *found = memchr(special, shown.ptr[i], sizeof special - 1);
        char escape[5] = "\\x";

        if (n != 0) {
            hf_buf_put(out, shown.ptr + i, n);
        } else if (found) {
            escape[1] = letters[found - special];
            hf_buf_put(out, escape, 2);
        } else {
            hf_format_hex(escape + 2, shown.ptr + i, 1);
            hf_buf_put(out, escape, 4);
        }
        i += n != 0 ? n : 1;
    }
    hf_buf_put_u8(out, '"');
    if (shown.len != word.len)
        hf_buf_printf(out, "...(%zu bytes)", word.len);
}

/* ---- words --------------------------------------------------------------------------------------- */

static void add(struct hf_renderer *r, struct word word)
{
    hf_buf_put(&r->words[r->is_deferring], &word, sizeof word);
}

void render_word(struct hf_renderer *r, struct hf_slice word, enum hf_render_kind kind)
{
    add(r, (struct word){.ptr = word.ptr, .len = word.len, .kind = kind});
}

void render_text(struct hf_renderer *r, size_t start, enum hf_render_kind kind)
{
    add(r, (struct word){.start = start, .len = r->text.len - start, .kind = kind});
}

void render_int(struct hf_renderer *r, int64_t v)
{
    size_t start = r->text.len;

    r->text.len += hf_format_int64((char *)hf_buf_reserve(&r->text, 21), v);
    render_text(r, start, HF_RENDER_PLAIN);
}

void render_put_double(struct hf_renderer *r, double v)
{
    if (isnan(v))
        r->in.failed = true;
    else
        r->text.len += hf_format_double((char *)hf_buf_reserve(&r->text, HF_SCORE_TEXT_MAX), v, HF_LEVEL_MAX);
}

void render_double(struct hf_renderer *r, double v)
{
    size_t start = r->text.len;

    render_put_double(r, v);
    render_text(r, start, HF_RENDER_PLAIN);
}

double render_read_double(struct hf_renderer *r)
{
    uint64_t bits = hf_read_u64(&r->in);
    double v;

    memcpy(&v, &bits, sizeof v);
    return v;
}

void render_expiry(struct hf_renderer *r, unsigned kind, int64_t ms, enum hf_expiry_kind implied)
{
    bool is_seconds = ms % 1000 == 0;

    if (kind == HF_EXPIRY_RELATIVE || kind == HF_EXPIRY_ABSOLUTE) {
        render_layout(r, kind == HF_EXPIRY_RELATIVE ? (is_seconds ? "EX" : "PX") : (is_seconds ? "EXAT" : "PXAT"));
        render_int(r, is_seconds ? ms / 1000 : ms);
    } else if (kind != implied) {
        render_layout(r, kind == HF_EXPIRY_PERSIST ? "PERSIST" : "KEEPTTL");
    }
}

/* The name in capitals; "acl|setuser" is two words. */
static void add_name(struct hf_renderer *r)
{
    const struct hf_command *row = hf_command_by_op(r->command.op);

    for (const char *name = row ? row->name : "_nested"; *name != '\0'; name += *name == '|') {
        size_t start = r->text.len;

        for (; *name != '\0' && *name != '|'; name++)
            hf_buf_put_u8(&r->text, (uint8_t)toupper((unsigned char)*name));
        render_text(r, start, HF_RENDER_PLAIN);
    }
}

static void forget_words(struct hf_renderer *r)
{
    r->words[0].len = r->words[1].len = r->text.len = 0;
    r->is_deferring = false;
}

/* Moves the words to r->command. */
static void collect_words(struct hf_renderer *r)
{
    r->slices.len = r->kinds.len = 0;
    (void)hf_buf_reserve(&r->text, 0);
    hf_buf_put(&r->words[0], r->words[1].data, r->words[1].len);
    for (size_t at = 0; at < r->words[0].len; at += sizeof(struct word)) {
        struct hf_slice slice;
        struct word word;

        memcpy(&word, r->words[0].data + at, sizeof word);
        slice = hf_slice(word.ptr ? word.ptr : r->text.data + word.start, word.len);
        hf_buf_put(&r->slices, &slice, sizeof slice);
        hf_buf_put_u8(&r->kinds, (uint8_t)word.kind);
    }
    r->command.words = (struct hf_args){(struct hf_slice *)(void *)r->slices.data, (uint32_t)r->kinds.len};
    r->command.kinds = r->kinds.data;
    forget_words(r);
}

void render_emit(struct hf_renderer *r)
{
    collect_words(r);
    if (r->command.words.n != 0 && !r->in.failed)
        r->cb(r->data, &r->command);
}

void render_enter(struct hf_renderer *r)
{
    struct hf_buf *via = &r->command.via[r->command.n_via++];

    collect_words(r);
    via->len = 0;
    for (uint32_t i = 0; i < r->command.words.n; i++) {
        hf_buf_put(via, " ", i != 0);
        hf_render_quote(via, r->command.words.at[i], VIA_WORD_BYTES_MAX);
    }
}

/* ---- layouts ------------------------------------------------------------------------------------- */

/* A tenant knows its SQL database as `default`. */
static struct hf_slice shown_name(const struct hf_renderer *r, struct hf_slice name)
{
    bool is_own =
        r->command.realm != 0 && r->command.sql_database.len != 0 && hf_realm_of_database(name) == r->command.realm;

    return is_own ? hf_slice_str(HF_PAGES_DEFAULT) : name;
}

static void add_field(struct hf_renderer *r, struct hf_reader *in, uint8_t type)
{
    size_t start = r->text.len;
    uint64_t ms;

    switch (type) {
    case 'k':
        render_word(r, hf_read_slice(in), HF_RENDER_KEY);
        break;
    case 't':
        render_word(r, hf_read_slice(in), HF_RENDER_TOPIC);
        break;
    case 'b':
        render_word(r, hf_read_slice(in), HF_RENDER_VALUE);
        break;
    case 'n':
        render_word(r, shown_name(r, hf_read_slice(in)), HF_RENDER_PLAIN);
        break;
    case 's':
        render_word(r, hf_slice_str(hf_read_slice(in).len != 0 ? HF_REDACTED : ""), HF_RENDER_PLAIN);
        break;
    case 'c':
        render_int(r, hf_read_u8(in));
        break;
    case 'w':
        render_int(r, hf_read_u32(in));
        break;
    case 'i':
        render_int(r, (int64_t)hf_read_u64(in));
        break;
    case 'g':
        render_int(r, (int64_t)(0 - hf_read_u64(in)));
        break;
    case 'm':
        render_int(r, (int64_t)hf_read_u64(in) / 1000);
        break;
    case 'd':
        render_double(r, render_read_double(r));
        break;
    case 'u':
        hf_buf_printf(&r->text, "%" PRIu64, hf_read_u64(in));
        render_text(r, start, HF_RENDER_PLAIN);
        break;
    case 'x':
        ms = __builtin_bswap64(hf_read_u64(in));
        hf_buf_printf(&r->text, "%" PRIu64 "-%" PRIu64, ms, (uint64_t)__builtin_bswap64(hf_read_u64(in)));
        render_text(r, start, HF_RENDER_PLAIN);
        break;
    default:
        HF_UNREACHABLE();
    }
}

static void add_fields(struct hf_renderer *r, struct hf_slice types)
{
    for (size_t i = 0; i < types.len; i++)
        add_field(r, &r->in, types.ptr[i]);
}

static void add_option(struct hf_renderer *r, struct hf_slice name, uint8_t type)
{
    size_t before = r->words[r->is_deferring].len;
    const uint8_t *p = r->in.p;
    bool is_absent = true;

    if (type == 'c' && hf_reader_left(&r->in) == 0)
        return;
    if (name.len != 0)
        render_word(r, name, HF_RENDER_PLAIN);
    add_field(r, &r->in, type);
    for (; p != r->in.p && is_absent; p++)
        is_absent = type != 'c' && *p == (type == 'i' ? 0xff : 0);
    if (is_absent)
        r->words[r->is_deferring].len = before;
}

/* Adds those of the words A|B|... whose bits are set. */
static void add_choices(struct hf_renderer *r, struct hf_slice words, uint32_t bits)
{
    for (size_t from = 0, to = 0; to <= words.len; to++) {
        if (to < words.len && words.ptr[to] != '|')
            continue;
        if ((bits & 1) && to > from)
            render_word(r, hf_slice(words.ptr + from, to - from), HF_RENDER_PLAIN);
        bits >>= 1;
        from = to + 1;
    }
}

/* The token is "@N...", with one digit. */
static void add_from_head(struct hf_renderer *r, struct hf_slice token)
{
    const uint8_t *p = r->head + (token.ptr[1] - '0');
    struct hf_slice words = hf_slice(token.ptr + 3, token.len - 3);
    struct hf_reader in = hf_reader(hf_slice(p, token.ptr[2] == 'c' ? 1 : sizeof(int64_t)));

    if (token.ptr[2] == '=')
        add_choices(r, words, *p < 32 ? 1u << *p : 0);
    else if (token.ptr[2] == '&')
        add_choices(r, words, *p);
    else if (token.ptr[2] == 'e' || token.ptr[2] == 'E')
        render_expiry(r, *p, (int64_t)hf_read_u64(&r->in),
                      token.ptr[2] == 'e' ? HF_EXPIRY_UNCHANGED : HF_EXPIRY_PERSIST);
    else
        add_field(r, &in, token.ptr[2]);
}

static void run_token(struct hf_renderer *r, struct hf_slice token)
{
    struct hf_slice rest = hf_slice(token.ptr + 1, token.len - 1);
    size_t before = r->words[r->is_deferring].len;
    uint32_t n;

    switch (token.ptr[0]) {
    case '$':
        add_name(r);
        break;
    case '%':
        render_rows[r->command.op].function(r);
        break;
    case '[':
    case ']':
        r->is_deferring = token.ptr[0] == '[';
        break;
    case '@':
        add_from_head(r, token);
        break;
    case '_':
        add_fields(r, rest);
        r->words[r->is_deferring].len = before;
        break;
    case '*':
    case '#':
        n = hf_read_u32(&r->in);
        if (token.ptr[0] == '#')
            render_int(r, n);
        for (; n > 0 && !r->in.failed; n--)
            add_fields(r, rest);
        break;
    case '+':
        while (hf_reader_left(&r->in) != 0 && !r->in.failed)
            add_fields(r, rest);
        break;
    default:
        if (token.len >= 2 && token.ptr[token.len - 2] == '?')
            add_option(r, hf_slice(token.ptr, token.len - 2), token.ptr[token.len - 1]);
        else if (islower(token.ptr[0]))
            add_fields(r, token);
        else
            render_word(r, token, HF_RENDER_PLAIN);
    }
}

void render_layout(struct hf_renderer *r, const char *layout)
{
    while (*layout != '\0') {
        size_t n = strcspn(layout, " ");

        run_token(r, hf_slice(layout, n));
        layout += n + (layout[n] == ' ');
    }
}

/* ---- commands ------------------------------------------------------------------------------------ */

bool hf_render_knows(uint16_t op)
{
    return op < HF_OP_LIMIT && render_rows[op].layout != NULL;
}

/* No byte of such a payload is shown, because it may contain a secret. */
static void emit_unreadable(struct hf_renderer *r)
{
    forget_words(r);
    r->in.failed = false;
    r->command.flags = HF_RENDER_UNREADABLE;
    render_layout(r, hf_render_knows(r->command.op) ? "(malformed) OP" : "(unknown) OP");
    render_int(r, r->command.op);
    render_emit(r);
}

static void render_command(struct hf_renderer *r, uint16_t op, struct hf_slice payload)
{
    const struct render_row *row = hf_render_knows(op) && r->depth <= HF_NEST_DEPTH_MAX ? &render_rows[op] : NULL;
    unsigned database = r->command.database, n_via = r->command.n_via;
    uint64_t realm = r->command.realm;

    r->command.op = op;
    r->command.payload = payload;
    r->command.sql_database = render_sql_database(r);
    if (realm == 0)
        r->command.realm = hf_realm_of_database(r->command.sql_database);
    r->command.sql_database = shown_name(r, r->command.sql_database);
    r->in = hf_reader(payload);
    r->head = hf_reader_take(&r->in, row ? row->head : 0);
    if (row && !r->in.failed) {
        r->command.flags = row->flags;
        r->depth++;
        render_layout(r, row->layout);
        r->depth--;
    }
    if (row && hf_reader_done(&r->in))
        render_emit(r);
    else
        emit_unreadable(r);
    r->command.database = database;
    r->command.realm = realm;
    r->command.n_via = n_via;
    r->command.sql_database = hf_slice(NULL, 0);
}

void render_nested(struct hf_renderer *r)
{
    uint16_t outer_op = r->command.op, op = hf_read_u16(&r->in);
    struct hf_slice outer_payload = r->command.payload, payload = hf_read_slice(&r->in);
    struct hf_reader outer = r->in;
    const void *outer_part = r->command.part;

    if (outer.failed)
        return;
    r->command.part = payload.ptr;
    render_command(r, op, payload);
    r->command.part = outer_part;
    r->in = outer;
    r->command.op = outer_op;
    r->command.payload = outer_payload;
}

void hf_render(struct hf_renderer *r, uint16_t op, struct hf_slice payload, hf_render_cb cb, void *data)
{
    r->cb = cb;
    r->data = data;
    r->command.part = NULL;
    render_command(r, op, payload);
}

void hf_renderer_choose(struct hf_renderer *r, bool (*was_applied)(const void *data, const void *part),
                        const void *data)
{
    r->was_applied = was_applied;
    r->applied = data;
}

static void add_member(struct hf_renderer *r, const struct hf_configuration_server *server)
{
    size_t start = r->text.len;
    struct hf_member member;

    if (server->role == HF_CONFIGURATION_SPARE || hf_member_parse(server->id, server->address, &member) != 0)
        return;
    hf_buf_printf(&r->text, "%" PRIu64 "=%s%s", server->id, member.address,
                  server->role == HF_CONFIGURATION_VOTER ? ""
                  : member.mark != HF_MARK_NONE          ? "(spare)"
                                                         : "(learner)");
    render_text(r, start, HF_RENDER_PLAIN);
}

void hf_render_entry(struct hf_renderer *r, const struct hf_log_entry *e, hf_render_cb cb, void *data)
{
    struct hf_configuration members;

    r->cb = cb;
    r->data = data;
    r->in.failed = false;
    r->command.op = 0;
    r->command.part = NULL;
    r->command.payload = hf_slice(e->data, e->len);
    r->command.flags = HF_RENDER_INTERNAL | HF_RENDER_BY_NODE;
    if (e->type == HF_ENTRY_CONFIGURATION && hf_configuration_decode(r->command.payload, &members) == 0) {
        render_word(r, hf_slice_str("_MEMBERS"), HF_RENDER_PLAIN);
        for (uint32_t i = 0; i < members.n; i++)
            add_member(r, &members.servers[i]);
    } else {
        render_word(r, hf_slice_str(e->type == HF_ENTRY_COMMAND ? "_TICK" : "_BARRIER"), HF_RENDER_PLAIN);
    }
    render_emit(r);
}

struct hf_renderer *hf_renderer_new(void)
{
    return hf_calloc(1, sizeof(struct hf_renderer));
}

void hf_renderer_free(struct hf_renderer *r)
{
    for (size_t i = 0; i <= HF_NEST_DEPTH_MAX; i++)
        hf_buf_free(&r->command.via[i]);
    hf_buf_free(&r->text);
    hf_buf_free(&r->scratch);
    hf_buf_free(&r->words[0]);
    hf_buf_free(&r->words[1]);
    hf_buf_free(&r->slices);
    hf_buf_free(&r->kinds);
    hf_free(r);
}
