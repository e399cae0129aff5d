/* pattern.c: a backtracking matcher (pattern.h). The language of patterns and its error messages are the design of
 * Lua 5.1, by Lua.org, PUC-Rio. The library's matcher cannot be used: it may take polynomial time within one
 * instruction, and recurse until the stack overflows.
 *
 * Items are decoded when a match first reaches them, because a malformed item is an error only then. Each quantifier
 * with an untried alternative leaves a choice on a stack. A pattern has no alternation, so an item always refers to the
 * same capture, and returning to a choice need not restore the contents of captures.
 *
 * The following is replicated. Reaching an item is one step, and so is each test of a byte. Each parenthesis, and each
 * quantifier other than a ? that matches nothing, deepens the rest of the match by one level. */
#include "script/pattern.h"

#include "base/assert.h"

#include <string.h>

#define DEPTH_MAX    200u
#define CACHED_ITEMS 64u
#define STEPS_A_BILL 256u /* steps are charged in multiples of this; the remainder of a matcher is free */

enum kind {
    ITEM_BYTE, /* one byte of the set */
    ITEM_OPTIONAL,
    ITEM_GREEDY,
    ITEM_GREEDY_NONEMPTY,
    ITEM_LAZY,
    ITEM_OPEN,
    ITEM_POSITION,
    ITEM_CLOSE,
    ITEM_BALANCED,
    ITEM_FRONTIER,
    ITEM_REFERENCE,
    ITEM_SUBJECT_END,
    ITEM_PATTERN_END
};

struct byte_set {
    uint64_t words[4];
};

/* A decoded element of a pattern, with its quantifier. */
struct pattern_item {
    const char *source, *next; /* its text, and that of the following item */
    enum kind kind;
    struct byte_set bytes;
};

/* Decoded items, by the address of their text. Every new matcher empties the cache. An older matcher that continues
 * afterwards has kept its pattern alive, so the items of other patterns have other addresses. */
static thread_local struct {
    uint64_t filled; /* a bit for each item */
    struct pattern_item items[CACHED_ITEMS];
} cache;

/* ---- sets of bytes --------------------------------------------------------------------------------- */

/* Both bounds are in the same word of a set. */
#define RANGE(first, last) ((UINT64_MAX << (first) % 64) & (UINT64_MAX >> (63 - (last) % 64)))
#define DIGITS             RANGE('0', '9')
#define LETTERS            (RANGE('A', 'Z') | RANGE('a', 'z'))

/* The classes of the C locale, by letter. */
static const struct byte_set classes['z' - 'a' + 1] = {
    ['a' - 'a'] = {{0, LETTERS}},
    ['c' - 'a'] = {{RANGE(0, 31), RANGE(127, 127)}},
    ['d' - 'a'] = {{DIGITS}},
    ['l' - 'a'] = {{0, RANGE('a', 'z')}},
    ['p' - 'a'] = {{RANGE('!', '?') & ~DIGITS, RANGE('@', '~') & ~LETTERS}},
    ['s' - 'a'] = {{RANGE('\t', '\r') | RANGE(' ', ' ')}},
    ['u' - 'a'] = {{0, RANGE('A', 'Z')}},
    ['w' - 'a'] = {{DIGITS, LETTERS}},
    ['x' - 'a'] = {{DIGITS, RANGE('A', 'F') | RANGE('a', 'f')}},
    ['z' - 'a'] = {{RANGE(0, 0)}},
};

static bool contains(const struct byte_set *set, char c)
{
    return set->words[(uint8_t)c / 64] >> (uint8_t)c % 64 & 1;
}

static void add_byte(struct byte_set *set, char c)
{
    set->words[(uint8_t)c / 64] |= UINT64_C(1) << (uint8_t)c % 64;
}

static void add_range(struct byte_set *set, unsigned first, unsigned last)
{
    for (; first <= last; first = (first | 63) + 1)
        set->words[first / 64] |= RANGE(first, last < (first | 63) ? last : 63);
}

static void invert(struct byte_set *set)
{
    for (int i = 0; i < 4; i++)
        set->words[i] = ~set->words[i];
}

/* Adds what % followed by c means: a class, its complement if c is a capital, or else c itself. */
static void add_escaped(struct byte_set *set, char c)
{
    unsigned letter = ((uint8_t)c | 0x20u) - 'a';

    if (letter > 'z' - 'a' || (classes[letter].words[0] | classes[letter].words[1]) == 0) {
        add_byte(set, c);
        return;
    }
    for (int i = 0; i < 4; i++)
        set->words[i] |= classes[letter].words[i] ^ (c < 'a' ? UINT64_MAX : 0);
}

/* ---- decoding -------------------------------------------------------------------------------------- */

/* The members of a set end at the first ] that is neither escaped nor the first member. */
static size_t measure_members(lua_State *L, const char *members)
{
    bool is_escaped = false;

    for (size_t n = 0; members[n] != 0; n++) {
        if (members[n] == ']' && n != 0 && !is_escaped)
            return n;
        is_escaped = members[n] == '%' && !is_escaped;
    }
    return (size_t)luaL_error(L, "malformed pattern (missing ']')");
}

/* `text` begins with [. Returns the text after the set. */
static const char *decode_set(lua_State *L, const char *text, struct byte_set *set)
{
    bool is_complement = text[1] == '^';
    const char *member = text + 1 + is_complement, *end = member + measure_members(L, member);

    while (member < end) {
        int len = member[0] == '%' ? 2 : end - member > 2 && member[1] == '-' ? 3 : 1;

        if (len == 2)
            add_escaped(set, member[1]);
        else
            add_range(set, (uint8_t)member[0], (uint8_t)member[len - 1]);
        member += len;
    }
    if (is_complement)
        invert(set);
    return end + 1;
}

static void set_kind(struct pattern_item *item, enum kind kind, size_t len)
{
    item->kind = kind;
    item->next += len;
}

/* The text of the item up to item->next was a set of bytes. */
static void decode_quantifier(struct pattern_item *item)
{
    char c = *item->next;
    enum kind kind = c == '?'   ? ITEM_OPTIONAL
                     : c == '*' ? ITEM_GREEDY
                     : c == '+' ? ITEM_GREEDY_NONEMPTY
                     : c == '-' ? ITEM_LAZY
                                : ITEM_BYTE;

    set_kind(item, kind, kind != ITEM_BYTE);
}

static void decode_escape(lua_State *L, const char *text, struct pattern_item *item)
{
    if (text[1] == 0) {
        luaL_error(L, "malformed pattern (ends with '%%')");
    } else if (text[1] >= '0' && text[1] <= '9') {
        set_kind(item, ITEM_REFERENCE, 2);
    } else if (text[1] == 'b') {
        if (strnlen(text, 4) < 4)
            luaL_error(L, "unbalanced pattern");
        set_kind(item, ITEM_BALANCED, 4);
    } else if (text[1] == 'f') {
        if (text[2] != '[')
            luaL_error(L, "missing '[' after '%%f' in pattern");
        item->kind = ITEM_FRONTIER;
        item->next = decode_set(L, text + 2, &item->bytes);
    } else {
        add_escaped(&item->bytes, text[1]);
        item->next += 2;
        decode_quantifier(item);
    }
}

static void decode(lua_State *L, const char *text, struct pattern_item *item)
{
    *item = (struct pattern_item){.source = text, .next = text};
    if (text[0] == 0) {
        set_kind(item, ITEM_PATTERN_END, 0);
    } else if (text[0] == '$' && text[1] == 0) {
        set_kind(item, ITEM_SUBJECT_END, 1);
    } else if (text[0] == '(') {
        set_kind(item, text[1] == ')' ? ITEM_POSITION : ITEM_OPEN, text[1] == ')' ? 2 : 1);
    } else if (text[0] == ')') {
        set_kind(item, ITEM_CLOSE, 1);
    } else if (text[0] == '%') {
        decode_escape(L, text, item);
    } else if (text[0] == '[') {
        item->next = decode_set(L, text, &item->bytes);
        decode_quantifier(item);
    } else {
        if (text[0] == '.')
            invert(&item->bytes);
        else
            add_byte(&item->bytes, text[0]);
        item->next++;
        decode_quantifier(item);
    }
}

/* The result is valid until the next call. */
static inline const struct pattern_item *item_at(const struct matcher *m, const char *text)
{
    unsigned slot = (uintptr_t)text % CACHED_ITEMS;
    struct pattern_item *item = &cache.items[slot];

    if (!(cache.filled >> slot & 1) || item->source != text) {
        cache.filled &= ~(UINT64_C(1) << slot); /* decoding may raise an error */
        decode(m->lua, text, item);
        cache.filled |= UINT64_C(1) << slot;
    }
    return item;
}

/* ---- matching -------------------------------------------------------------------------------------- */

/* A partial match. */
struct progress {
    const char *at, *item; /* in the subject, and in the pattern */
    uint32_t unclosed;
    uint16_t n_captures, depth;
};

/* An alternative to the path that a quantifier has taken. */
struct choice {
    struct progress taken;
    const char *shortest; /* greedy: where its shortest repetition ends */
    const char *lazy;     /* lazy: its item */
};

struct attempt {
    struct progress now;
    struct choice *top; /* after the last choice; each has a depth of its own */
};

static inline void charge(struct matcher *m, uint64_t steps)
{
    for (m->unpaid_steps += steps; m->unpaid_steps >= STEPS_A_BILL; m->unpaid_steps -= STEPS_A_BILL)
        spend(m->lua, STEPS_A_BILL);
}

static inline void deepen(const struct matcher *m, struct progress *p)
{
    if (++p->depth > DEPTH_MAX)
        luaL_error(m->lua, "pattern too complex");
}

static inline bool take_byte(struct matcher *m, struct progress *p, const struct pattern_item *item)
{
    charge(m, 1);
    if (p->at == m->subject.end || !contains(&item->bytes, *p->at))
        return false;
    p->at++;
    return true;
}

static inline bool take_run(struct matcher *m, struct attempt *a, const struct pattern_item *item)
{
    const char *start = a->now.at, *end = start, *shortest = start + (item->kind == ITEM_GREEDY_NONEMPTY);

    while (end < m->subject.end && contains(&item->bytes, *end))
        end++;
    charge(m, (uint64_t)(end - start) + 1);
    if (end < shortest)
        return false;
    a->now.at = end;
    deepen(m, &a->now);
    if (end > shortest)
        *a->top++ = (struct choice){.taken = a->now, .shortest = shortest};
    return true;
}

/* Returns the end of the text that `open` and `close` enclose at `start`, or NULL. */
static const char *find_balance(struct matcher *m, const char *start, char open, char close)
{
    const char *at = start + 1;
    ptrdiff_t level = 1;

    if (start == m->subject.end || *start != open)
        return NULL;
    for (; level != 0 && at < m->subject.end; at++)
        level += *at == close ? -1 : *at == open;
    charge(m, (uint64_t)(at - start) - 1);
    return level == 0 ? at : NULL;
}

/* Returns the end of a copy of the capture at p.at, or NULL. */
static const char *find_copy(const struct matcher *m, struct progress p, unsigned capture)
{
    size_t len;

    if (capture >= p.n_captures || (p.unclosed >> capture & 1))
        luaL_error(m->lua, "invalid capture index");
    if (!m->captures[capture].end)
        return NULL;
    len = (size_t)(m->captures[capture].end - m->captures[capture].start);
    spend(m->lua, len / PATTERN_BYTES_A_STEP);
    if (len > (size_t)(m->subject.end - p.at) || memcmp(p.at, m->captures[capture].start, len) != 0)
        return NULL;
    return p.at + len;
}

static inline void begin_capture(struct matcher *m, struct progress *p, bool needs_end)
{
    if (p->n_captures == PATTERN_CAPTURES_MAX)
        luaL_error(m->lua, "too many captures");
    HF_ASSERT(p->n_captures < PATTERN_CAPTURES_MAX);
    p->unclosed |= (uint32_t)needs_end << p->n_captures;
    m->captures[p->n_captures++] = (struct span){.start = p->at};
    deepen(m, p);
}

static inline void end_capture(struct matcher *m, struct progress *p)
{
    unsigned innermost;

    if (p->unclosed == 0)
        luaL_error(m->lua, "invalid pattern capture");
    innermost = 31 - (unsigned)__builtin_clz(p->unclosed);
    p->unclosed ^= UINT32_C(1) << innermost;
    m->captures[innermost].end = p->at;
    deepen(m, p);
}

/* Returns false if the item does not match; a->now is then undefined. */
static inline bool advance(struct matcher *m, struct attempt *a, const struct pattern_item *item)
{
    struct progress *p = &a->now;

    p->item = item->next;
    switch (item->kind) {
    case ITEM_BYTE:
        return take_byte(m, p, item);
    case ITEM_OPTIONAL:
        if (take_byte(m, p, item)) { /* the alternative is one byte shorter, and not deeper */
            *a->top++ = (struct choice){.taken = *p, .shortest = p->at - 1};
            deepen(m, p);
        }
        return true;
    case ITEM_GREEDY:
    case ITEM_GREEDY_NONEMPTY:
        return take_run(m, a, item);
    case ITEM_LAZY:
        deepen(m, p);
        *a->top++ = (struct choice){.taken = *p, .lazy = item->source};
        return true;
    case ITEM_OPEN:
    case ITEM_POSITION:
        begin_capture(m, p, item->kind == ITEM_OPEN);
        return true;
    case ITEM_CLOSE:
        end_capture(m, p);
        return true;
    case ITEM_BALANCED:
        p->at = find_balance(m, p->at, item->source[2], item->source[3]);
        return p->at != NULL;
    case ITEM_REFERENCE:
        p->at = find_copy(m, *p, (unsigned)(item->source[1] - '1'));
        return p->at != NULL;
    case ITEM_FRONTIER: /* the subject counts as enclosed in zero bytes */
        return contains(&item->bytes, p->at < m->subject.end ? p->at[0] : 0) &&
               !contains(&item->bytes, p->at > m->subject.start ? p->at[-1] : 0);
    case ITEM_SUBJECT_END:
        return p->at == m->subject.end;
    case ITEM_PATTERN_END:
        break;
    }
    return true;
}

/* Continues with the next alternative of the latest choice that has one. Returns false if none has. */
static inline bool backtrack(struct matcher *m, struct attempt *a, const struct choice *bottom)
{
    for (; a->top != bottom; a->top--) {
        struct choice *c = a->top - 1;

        if (!c->lazy) {
            if (--c->taken.at == c->shortest)
                a->top--;
        } else if (!take_byte(m, &c->taken, item_at(m, c->lazy))) {
            continue;
        }
        a->now = c->taken;
        return true;
    }
    return false;
}

void matcher_init(struct matcher *m, lua_State *L, struct span subject, const char *pattern)
{
    m->lua = L;
    m->pattern = pattern;
    m->subject = subject;
    m->unpaid_steps = 0;
    cache.filled = 0;
}

bool matcher_find(struct matcher *m, const char *first, const char *last)
{
    struct choice choices[DEPTH_MAX];

    for (const char *start = first; start <= last; start++) {
        struct attempt a = {.now = {.at = start, .item = m->pattern, .depth = 1}, .top = choices};

        for (;;) {
            const struct pattern_item *item;

            charge(m, 1);
            item = item_at(m, a.now.item);
            if (!advance(m, &a, item)) {
                if (!backtrack(m, &a, choices))
                    break;
            } else if (item->kind >= ITEM_SUBJECT_END) {
                m->whole = (struct span){start, a.now.at};
                m->n_captures = a.now.n_captures;
                m->unclosed = a.now.unclosed;
                return true;
            }
        }
    }
    return false;
}
