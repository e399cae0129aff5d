/* shape.c: see shape.h. */
#include "engine/shape.h"

#include "base/sql_token.h"
#include "engine/connection.h"

/* Only lists keep the output from reaching its limit before this. */
#define TOKENS_MAX 100000u
#define MORE       ", ..."
/* For a space before a token, and for the marks of a list and of a cut. */
#define SPARE_BYTES 16u

static bool is_digit(struct hf_slice text)
{
    return text.len != 0 && text.ptr[0] >= '0' && text.ptr[0] <= '9';
}

static bool ends_with(const struct hf_engine_statement *s, size_t end, struct hf_slice tail)
{
    return end >= tail.len && memcmp(s->text + end - tail.len, tail.ptr, tail.len) == 0;
}

static void put(struct hf_engine_statement *s, struct hf_slice text)
{
    memcpy(s->text + s->len, text.ptr, text.len);
    s->len += text.len;
}

/* The last element begins at `start`. It is dropped if it repeats the previous one. */
static void shorten_list(struct hf_engine_statement *s, size_t start)
{
    struct hf_slice element = hf_slice(s->text + start, s->len - start), more = hf_slice_str(MORE);
    size_t end = start - 2;

    if (!ends_with(s, start, hf_slice_str(", ")))
        return;
    if (ends_with(s, end, more))
        end -= more.len;
    if (ends_with(s, end, element)) {
        s->len = end;
        put(s, more);
    }
}

/* Reports whether the token begins a literal or a numbered parameter, and then removes the rest of that from `sql`. The
 * lexer splits these. A sign belongs to a number only in a list. */
static bool take_literal(struct hf_slice token, struct hf_slice *sql, bool is_in_list)
{
    uint8_t first = token.ptr[0];

    if (token.len == 1 && (first | 0x20) == 'x' && hf_has_prefix_str(*sql, "'")) {
        (void)hf_sql_token(sql);
        return true;
    }
    if (!is_digit(token) && !((first == '.' || first == '?' || (first == '-' && is_in_list)) && is_digit(*sql)))
        return first == '\'' || first == '?';
    while (sql->len != 0 && (hf_sql_is_word_byte(sql->ptr[0]) || sql->ptr[0] == '.' ||
                             ((sql->ptr[0] == '-' || sql->ptr[0] == '+') && (sql->ptr[-1] | 0x20) == 'e')))
        *sql = hf_slice(sql->ptr + 1, sql->len - 1);
    return true;
}

void shape_make(struct hf_engine_statement *s, struct hf_slice sql)
{
    struct hf_slice token = hf_sql_verb(&sql);
    const uint8_t *former_end = token.ptr;
    size_t row_start = 0;
    uint8_t former = '(';

    s->len = 0;
    for (uint32_t n = 0; token.len != 0 && token.ptr[0] != ';'; n++) {
        uint8_t first = token.ptr[0];
        bool has_gap = former == ',' || (token.ptr != former_end && former != '(' && first != ',' && first != ')');
        bool is_literal = take_literal(token, &sql, former == '(' || former == ',');

        token = is_literal ? hf_slice_str("?") : token;
        if (s->len + token.len > sizeof s->text - SPARE_BYTES || n == TOKENS_MAX) {
            put(s, hf_slice_str(" ..."));
            break;
        }
        if (has_gap)
            put(s, hf_slice_str(" "));
        row_start = first == '(' ? s->len : row_start;
        put(s, token);
        if (is_literal || (first == ')' && row_start != 0))
            shorten_list(s, is_literal ? s->len - 1 : row_start);
        row_start = first == ')' ? 0 : row_start;
        former = first;
        former_end = sql.ptr;
        token = hf_sql_token(&sql);
    }
    s->hash = hf_hash64(s->text, s->len, 0);
}

bool hf_engine_look(struct hf_engine *e, struct hf_engine_statement *out)
{
    bool is_running;

    out->len = 0;
    if (atomic_exchange_explicit(&e->shown.is_locked, true, memory_order_acquire))
        return false;
    *out = e->shown.is;
    is_running = atomic_load_explicit(&e->shown.is_running, memory_order_relaxed);
    atomic_store_explicit(&e->shown.is_locked, false, memory_order_release);
    return is_running;
}
