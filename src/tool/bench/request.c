/* request.c: builds the requests of `holdfast bench`. A template is parsed once, so that each request costs only a few
 * copies; the benchmark often shares a machine with the server. See bench.h. */
#include "base/json.h"
#include "base/mem.h"
#include "bench/bench.h"

#include <string.h>

/* Values are cut from so many random letters, so that hardly two are equal: a store may skip a write that changes
 * nothing. */
#define LETTERS (1u << 20)

enum kind { TEXT, KEY, NEXT, SCATTERED, BELOW, DATA, SESSION, SEQ, LOWEST };

struct hf_bench_piece {
    enum kind kind;
    bool is_word;       /* BELOW: its length may vary */
    uint32_t digits;    /* of KEY and BELOW */
    uint64_t number;    /* BELOW: the limit; KEY: so many numbers are one key */
    struct hf_buf text; /* of TEXT */
};

static const struct {
    const char *name; /* one that ends with / or : has a number and } behind it */
    enum kind kind;
    bool is_word; /* only as a whole word: its length varies */
} places[] = {
    {"__rand_int__", KEY, false},
    {"{key}", KEY, false},
    {"{key/", KEY, false},
    {"{n}", NEXT, false},
    {"{scattered}", SCATTERED, false},
    {"{below:", BELOW, false},
    {"__data__", DATA, false},
    {"__session__", SESSION, true},
    {"__seq__", SEQ, true},
    {"__ack__", LOWEST, true},
};
#define N_PLACES (sizeof places / sizeof places[0])

void hf_bench_load_init(struct hf_bench_load *load, uint64_t keys, const struct hf_bench_distribution *d,
                        size_t data_size, uint64_t seed)
{
    size_t n = LETTERS + data_size;
    uint8_t *at;

    *load = (struct hf_bench_load){.data_size = data_size};
    hf_bench_keys_init(&load->keys, keys, d, seed);
    at = hf_buf_reserve(&load->letters, n);
    for (size_t i = 0; i < n; i++)
        at[i] = (uint8_t)('a' + hf_prng_next(&load->keys.random) % 26);
    load->letters.len = n;
}

static void free_request(struct hf_bench_request *r)
{
    for (uint32_t i = 0; i < r->n_pieces; i++)
        hf_buf_free(&r->pieces[i].text);
    hf_free(r->pieces);
}

void hf_bench_load_free(struct hf_bench_load *load)
{
    for (uint32_t i = 0; i < load->n; i++)
        free_request(&load->requests[i]);
    hf_buf_free(&load->letters);
    *load = (struct hf_bench_load){0};
}

struct hf_bench_request *hf_bench_load_add(struct hf_bench_load *load, const char *name, uint32_t weight)
{
    struct hf_bench_request *r = &load->requests[load->n++];

    *r = (struct hf_bench_request){.name = name,
                                   .weight = weight,
                                   .data_size = load->data_size,
                                   .http_head = load->http_head,
                                   .sql_database = load->sql_database};
    load->weight += weight;
    return r;
}

static struct hf_bench_piece *add_piece(struct hf_bench_request *r, enum kind kind)
{
    r->pieces = hf_realloc(r->pieces, (r->n_pieces + 1) * sizeof *r->pieces);
    r->pieces[r->n_pieces] = (struct hf_bench_piece){.kind = kind};
    return &r->pieces[r->n_pieces++];
}

static struct hf_buf *text_at_end(struct hf_bench_request *r)
{
    if (r->n_pieces == 0 || r->pieces[r->n_pieces - 1].kind != TEXT)
        add_piece(r, TEXT);
    return &r->pieces[r->n_pieces - 1].text;
}

/* ---- templates --------------------------------------------------------------------------------------------------- */

struct place {
    enum kind kind;
    size_t len; /* of its name; 0 = none begins here */
    uint64_t number;
};

/* "100}" behind the name. Returns its length, 0 when it is nothing of the kind. */
static size_t read_number(const char *text, size_t n, uint64_t *number)
{
    size_t i = 0;

    for (*number = 0; i < n && text[i] >= '0' && text[i] <= '9' && *number <= HF_BENCH_KEYS_MAX; i++)
        *number = *number * 10 + (uint64_t)(text[i] - '0');
    return i > 0 && i < n && text[i] == '}' && *number > 0 && *number <= HF_BENCH_KEYS_MAX ? i + 1 : 0;
}

static struct place place_at(const char *text, size_t n, bool is_word)
{
    for (size_t i = 0; i < N_PLACES; i++) {
        size_t len = strlen(places[i].name), more = 0;
        char last = places[i].name[len - 1];
        uint64_t number = 1;

        if (len > n || memcmp(text, places[i].name, len) != 0 || (places[i].is_word && (!is_word || len != n)))
            continue;
        if (last == '/' || last == ':') {
            more = read_number(text + len, n - len, &number);
            if (more == 0)
                continue;
        }
        return (struct place){places[i].kind, len + more, number};
    }
    return (struct place){0};
}

static uint32_t digits_of(uint64_t n)
{
    uint32_t digits = 1;

    while (n >= 10) {
        n /= 10;
        digits++;
    }
    return digits;
}

static size_t size_of(const struct hf_bench_request *r, const struct place *place)
{
    if (place->kind == DATA)
        return r->data_size;
    return place->kind == BELOW ? digits_of(place->number - 1) : HF_BENCH_DIGITS;
}

/* A number whose length varies, with its own length in front. */
static void add_number(struct hf_bench_request *r, const struct place *place)
{
    struct hf_bench_piece *p = add_piece(r, place->kind);

    p->is_word = true;
    p->number = place->number;
    r->has_session |= place->kind != BELOW;
}

static void add_place(struct hf_bench_request *r, const struct place *place)
{
    struct hf_bench_piece *p = add_piece(r, place->kind);

    p->number = place->number;
    p->digits = (uint32_t)size_of(r, place);
    r->has_next |= place->kind == NEXT;
    r->has_scattered |= place->kind == SCATTERED;
}

/* Adds the size of the text in decimal, `separator`, and the text. */
static void add_sized_text(struct hf_bench_request *r, const char *separator, const char *word, size_t n)
{
    struct place place = {0};
    size_t size = 0;

    for (size_t i = 0; i < n; i += place.len > 0 ? place.len : 1) {
        place = place_at(word + i, n - i, false);
        size += place.len > 0 ? size_of(r, &place) : 1;
    }
    hf_buf_printf(text_at_end(r), "%zu%s", size, separator);
    for (size_t i = 0; i < n; i += place.len > 0 ? place.len : 1) {
        place = place_at(word + i, n - i, false);
        if (place.len > 0)
            add_place(r, &place);
        else
            hf_buf_put_u8(text_at_end(r), (uint8_t)word[i]);
    }
}

static void add_word(struct hf_bench_request *r, const char *word, size_t n)
{
    struct place place = place_at(word, n, true);

    if (place.len == n && n > 0 && (place.kind == BELOW || place.kind >= SESSION)) {
        add_number(r, &place);
        return;
    }
    hf_buf_put_u8(text_at_end(r), '$');
    add_sized_text(r, "\r\n", word, n);
    hf_buf_put(text_at_end(r), "\r\n", 2);
}

/* The body that execute() of libSQL's client sends, for the words of SQL.EXEC or SQL.QUERY. Placeholders are kept. */
static void put_hrana_body(struct hf_buf *out, uint32_t n, char *const *words, const size_t *len)
{
    hf_buf_printf(out, "{\"requests\":[{\"type\":\"execute\",\"stmt\":{\"sql\":");
    hf_json_string(out, n > 1 ? hf_slice(words[1], len[1]) : hf_slice_str(""), HF_JSON_TOOL);
    hf_buf_printf(out, ",\"args\":[");
    for (uint32_t i = 2; i < n; i++) {
        hf_buf_printf(out, "%s{\"type\":\"text\",\"value\":", i > 2 ? "," : "");
        hf_json_string(out, hf_slice(words[i], len[i]), HF_JSON_TOOL);
        hf_buf_put_u8(out, '}');
    }
    hf_buf_printf(out, "],\"named_args\":[],\"want_rows\":true}},{\"type\":\"close\"}]}");
}

static void add_http(struct hf_bench_request *r, uint32_t n, char *const *words, const size_t *len)
{
    struct hf_buf body = {0};

    put_hrana_body(&body, n, words, len);
    hf_buf_put(text_at_end(r), r->http_head.ptr, r->http_head.len);
    hf_buf_printf(text_at_end(r), "Content-Length: ");
    add_sized_text(r, "\r\n\r\n", (const char *)body.data, body.len);
    hf_buf_free(&body);
}

static bool lacks_database(uint32_t n, char *const *words, const size_t *len)
{
    struct hf_slice name = hf_slice(words[0], len[0]);

    return (hf_slice_is(name, "sql.exec") || hf_slice_is(name, "sql.query")) &&
           !(n > 2 && hf_slice_is(hf_slice(words[1], len[1]), "database"));
}

void hf_bench_request_add(struct hf_bench_request *r, uint32_t n, char *const *words, const size_t *len)
{
    bool adds_database = r->sql_database && lacks_database(n, words, len);

    r->n_replies++;
    if (r->http_head.len > 0) {
        add_http(r, n, words, len);
        return;
    }
    hf_buf_printf(text_at_end(r), "*%u\r\n", adds_database ? n + 2 : n);
    for (uint32_t i = 0; i < n; i++) {
        add_word(r, words[i], len[i]);
        if (i == 0 && adds_database)
            hf_buf_printf(text_at_end(r), "$8\r\nDATABASE\r\n$%zu\r\n%s\r\n", strlen(r->sql_database), r->sql_database);
    }
}

/* ---- requests ---------------------------------------------------------------------------------------------------- */

static void put_digits(struct hf_buf *out, uint64_t n, uint32_t digits)
{
    uint8_t *at = hf_buf_reserve(out, digits);

    for (uint32_t i = digits; i > 0; n /= 10)
        at[--i] = (uint8_t)('0' + n % 10);
    out->len += digits;
}

static void put_number(struct hf_buf *out, uint64_t n)
{
    char digits[24];
    size_t len = hf_format_int64(digits, (int64_t)n);

    hf_buf_put_u8(out, '$');
    if (len >= 10)
        hf_buf_put_u8(out, (uint8_t)('0' + len / 10));
    hf_buf_put_u8(out, (uint8_t)('0' + len % 10));
    hf_buf_put(out, "\r\n", 2);
    hf_buf_put(out, digits, len);
    hf_buf_put(out, "\r\n", 2);
}

static void put_piece(struct hf_bench_load *load, const struct hf_bench_piece *p,
                      const struct hf_bench_session *session, struct hf_buf *out)
{
    struct hf_prng *random = &load->keys.random;

    switch (p->kind) {
    case TEXT:
        hf_buf_put(out, p->text.data, p->text.len);
        break;
    case KEY:
        put_digits(out, hf_bench_keys_draw(&load->keys) / p->number, p->digits);
        break;
    case NEXT:
        put_digits(out, load->keys.next, p->digits);
        break;
    case SCATTERED:
        put_digits(out, load->scattered, p->digits);
        break;
    case BELOW:
        if (p->is_word)
            put_number(out, hf_prng_next(random) % p->number);
        else
            put_digits(out, hf_prng_next(random) % p->number, p->digits);
        break;
    case DATA:
        hf_buf_put(out, load->letters.data + hf_prng_next(random) % LETTERS, load->data_size);
        break;
    case SESSION:
        put_number(out, (uint64_t)session->id);
        break;
    case SEQ:
        put_number(out, session->seq);
        break;
    case LOWEST:
        put_number(out, session->lowest);
        break;
    }
}

uint32_t hf_bench_load_choose(struct hf_bench_load *load)
{
    uint64_t at;
    uint32_t i = 0;

    if (load->n == 1)
        return 0;
    for (at = hf_prng_below(&load->keys.random, load->weight); at >= load->requests[i].weight; i++)
        at -= load->requests[i].weight;
    return i;
}

void hf_bench_load_put(struct hf_bench_load *load, uint32_t which, const struct hf_bench_session *session,
                       struct hf_buf *out)
{
    const struct hf_bench_request *r = &load->requests[which];

    for (uint32_t i = 0; i < r->n_pieces; i++)
        put_piece(load, &r->pieces[i], session, out);
    if (r->has_next)
        load->keys.next = load->keys.next + 1 < load->keys.n ? load->keys.next + 1 : 0;
    if (r->has_scattered)
        load->scattered = (load->scattered + load->keys.stride) % load->keys.n;
}
