/* pattern.c: string.find, match, gmatch and gsub, with the semantics of Lua 5.1. Matching can take time polynomial in
 * the length of the text within a single instruction, or recurse until the stack overflows. These versions therefore
 * count each step of a search and limit its depth. */
#include "script/internal.h"

#include <ctype.h>
#include <string.h>

#define CAPTURES_MAX 32
#define DEPTH_MAX    200
#define STEPS_TOLD   256u /* so many are counted together */
#define BYTES_A_STEP 16u  /* of a search for plain text */
#define ESCAPE       '%'
#define SPECIALS     "^$*+?.([%-"

enum { CAPTURE_OPEN = -1, CAPTURE_POSITION = -2 };

struct search {
    lua_State *lua;
    const char *text, *end;
    int depth, n_captures;
    uint32_t steps;
    struct {
        const char *at;
        ptrdiff_t len;
    } captures[CAPTURES_MAX];
};

static void count(struct search *s)
{
    if (++s->steps % STEPS_TOLD == 0)
        spend(s->lua, STEPS_TOLD);
}

/* ---- one character --------------------------------------------------------------------------------- */

/* Behind the item that begins at p: a character, an escaped one, or a set. */
static const char *skip_item(struct search *s, const char *p)
{
    char first = *p++;

    if (first == ESCAPE) {
        if (*p == 0)
            luaL_error(s->lua, "malformed pattern (ends with '%%')");
        return p + 1;
    }
    if (first != '[')
        return p;
    if (*p == '^')
        p++;
    do { /* a ] that comes first is part of the set */
        if (*p == 0)
            luaL_error(s->lua, "malformed pattern (missing ']')");
        if (*p++ == ESCAPE && *p != 0)
            p++;
    } while (*p != ']');
    return p + 1;
}

static bool is_in_class(unsigned char c, unsigned char class)
{
    bool is_in;

    switch (tolower(class)) {
    case 'a':
        is_in = isalpha(c);
        break;
    case 'c':
        is_in = iscntrl(c);
        break;
    case 'd':
        is_in = isdigit(c);
        break;
    case 'l':
        is_in = islower(c);
        break;
    case 'p':
        is_in = ispunct(c);
        break;
    case 's':
        is_in = isspace(c);
        break;
    case 'u':
        is_in = isupper(c);
        break;
    case 'w':
        is_in = isalnum(c);
        break;
    case 'x':
        is_in = isxdigit(c);
        break;
    case 'z':
        is_in = c == 0;
        break;
    default:
        return class == c;
    }
    return is_in != (isupper(class) != 0);
}

/* The set from '[' to `last`, its ']'. */
static bool is_in_set(unsigned char c, const char *p, const char *last)
{
    bool is_in = true;

    if (*++p == '^') {
        is_in = false;
        p++;
    }
    for (; p < last; p++) {
        if (*p == ESCAPE) {
            p++;
            if (is_in_class(c, (unsigned char)*p))
                return is_in;
        } else if (p[1] == '-' && p + 2 < last) {
            if ((unsigned char)p[0] <= c && c <= (unsigned char)p[2])
                return is_in;
            p += 2;
        } else if ((unsigned char)*p == c) {
            return is_in;
        }
    }
    return !is_in;
}

/* Whether the item from p to behind fits the character at `at`, if there is one. */
static bool fits(struct search *s, const char *at, const char *p, const char *behind)
{
    unsigned char c;

    count(s);
    if (at >= s->end)
        return false;
    c = (unsigned char)*at;
    switch (*p) {
    case '.':
        return true;
    case ESCAPE:
        return is_in_class(c, (unsigned char)p[1]);
    case '[':
        return is_in_set(c, p, behind - 1);
    default:
        return (unsigned char)*p == c;
    }
}

/* ---- patterns -------------------------------------------------------------------------------------- */

/* The end of the match that begins at `at`, NULL = there is none. */
static const char *match(struct search *s, const char *at, const char *p);

static const char *match_balanced(struct search *s, const char *at, const char *p)
{
    int open = 1;

    if (p[0] == 0 || p[1] == 0)
        luaL_error(s->lua, "unbalanced pattern");
    if (at >= s->end || *at != p[0])
        return NULL;
    while (++at < s->end) {
        count(s);
        if (*at == p[1]) {
            if (--open == 0)
                return at + 1;
        } else if (*at == p[0]) {
            open++;
        }
    }
    return NULL;
}

/* As many as fit, then fewer, until the rest matches. */
static const char *match_most(struct search *s, const char *at, const char *p, const char *behind)
{
    ptrdiff_t n = 0;
    const char *end = NULL;

    while (fits(s, at + n, p, behind))
        n++;
    for (; n >= 0 && !end; n--)
        end = match(s, at + n, behind + 1);
    return end;
}

static const char *match_fewest(struct search *s, const char *at, const char *p, const char *behind)
{
    for (;; at++) {
        const char *end = match(s, at, behind + 1);

        if (end || !fits(s, at, p, behind))
            return end;
    }
}

static const char *open_capture(struct search *s, const char *at, const char *p)
{
    bool is_position = *p == ')';
    const char *end;

    if (s->n_captures == CAPTURES_MAX)
        luaL_error(s->lua, "too many captures");
    s->captures[s->n_captures].at = at;
    s->captures[s->n_captures].len = is_position ? CAPTURE_POSITION : CAPTURE_OPEN;
    s->n_captures++;
    end = match(s, at, is_position ? p + 1 : p);
    if (!end)
        s->n_captures--;
    return end;
}

static const char *close_capture(struct search *s, const char *at, const char *p)
{
    int i = s->n_captures - 1;
    const char *end;

    while (i >= 0 && s->captures[i].len != CAPTURE_OPEN)
        i--;
    if (i < 0)
        luaL_error(s->lua, "invalid pattern capture");
    s->captures[i].len = at - s->captures[i].at;
    end = match(s, at, p);
    if (!end)
        s->captures[i].len = CAPTURE_OPEN;
    return end;
}

/* What capture `digit` holds must stand at `at`: returns behind it. */
static const char *match_again(struct search *s, const char *at, unsigned char digit)
{
    int i = digit - '1';
    size_t len;

    if (i < 0 || i >= s->n_captures || s->captures[i].len == CAPTURE_OPEN)
        luaL_error(s->lua, "invalid capture index");
    if (s->captures[i].len < 0)
        return NULL;
    len = (size_t)s->captures[i].len;
    spend(s->lua, len / BYTES_A_STEP);
    return (size_t)(s->end - at) >= len && memcmp(s->captures[i].at, at, len) == 0 ? at + len : NULL;
}

static bool is_frontier(struct search *s, const char *at, const char *p, const char *behind)
{
    unsigned char before = at == s->text ? 0 : (unsigned char)at[-1];
    unsigned char here = at == s->end ? 0 : (unsigned char)*at;

    return !is_in_set(before, p, behind - 1) && is_in_set(here, p, behind - 1);
}

/* Goes on with the rest of the pattern as long as that takes no choice. */
static const char *match_from(struct search *s, const char *at, const char *p)
{
    while (at) {
        const char *behind;

        count(s);
        if (*p == 0 || (*p == '$' && p[1] == 0))
            return *p == 0 || at == s->end ? at : NULL;
        if (*p == '(')
            return open_capture(s, at, p + 1);
        if (*p == ')')
            return close_capture(s, at, p + 1);
        if (*p == ESCAPE && p[1] == 'b') {
            at = match_balanced(s, at, p + 2);
            p += 4;
            continue;
        }
        if (*p == ESCAPE && p[1] == 'f') {
            p += 2;
            if (*p != '[')
                luaL_error(s->lua, "missing '[' after '%%f' in pattern");
            behind = skip_item(s, p);
            if (!is_frontier(s, at, p, behind))
                return NULL;
            p = behind;
            continue;
        }
        if (*p == ESCAPE && isdigit((unsigned char)p[1])) {
            at = match_again(s, at, (unsigned char)p[1]);
            p += 2;
            continue;
        }
        behind = skip_item(s, p);
        switch (*behind) {
        case '?':
            if (fits(s, at, p, behind)) {
                const char *end = match(s, at + 1, behind + 1);

                if (end)
                    return end;
            }
            p = behind + 1;
            break;
        case '*':
            return match_most(s, at, p, behind);
        case '+':
            return fits(s, at, p, behind) ? match_most(s, at + 1, p, behind) : NULL;
        case '-':
            return match_fewest(s, at, p, behind);
        default:
            if (!fits(s, at, p, behind))
                return NULL;
            at++;
            p = behind;
            break;
        }
    }
    return NULL;
}

static const char *match(struct search *s, const char *at, const char *p)
{
    const char *end;

    if (++s->depth > DEPTH_MAX)
        luaL_error(s->lua, "pattern too complex");
    end = match_from(s, at, p);
    s->depth--;
    return end;
}

static const char *match_at(struct search *s, const char *at, const char *p)
{
    s->n_captures = 0;
    s->depth = 0;
    return match(s, at, p);
}

/* ---- captures -------------------------------------------------------------------------------------- */

/* Capture i of the match from `at` to `end`, which is the first one when the pattern has none. */
static void push_capture(struct search *s, int i, const char *at, const char *end)
{
    if (i >= s->n_captures) {
        if (i != 0)
            luaL_error(s->lua, "invalid capture index");
        lua_pushlstring(s->lua, at, (size_t)(end - at));
    } else if (s->captures[i].len == CAPTURE_POSITION) {
        lua_pushinteger(s->lua, s->captures[i].at - s->text + 1);
    } else {
        if (s->captures[i].len == CAPTURE_OPEN)
            luaL_error(s->lua, "unfinished capture");
        lua_pushlstring(s->lua, s->captures[i].at, (size_t)s->captures[i].len);
    }
}

/* All of them; the match itself if there is none and at is not NULL. Returns how many. */
static int push_captures(struct search *s, const char *at, const char *end)
{
    int n = s->n_captures == 0 && at ? 1 : s->n_captures;

    luaL_checkstack(s->lua, n, "too many captures");
    for (int i = 0; i < n; i++)
        push_capture(s, i, at, end);
    return n;
}

/* ---- functions ------------------------------------------------------------------------------------- */

static struct search begin(lua_State *L)
{
    size_t len;
    const char *text = luaL_checklstring(L, 1, &len);

    return (struct search){.lua = L, .text = text, .end = text + len};
}

/* Argument 3: where to begin, from the end if it is negative. */
static const char *read_start(lua_State *L, const struct search *s)
{
    ptrdiff_t at = luaL_optinteger(L, 3, 1), len = s->end - s->text;

    if (at < 0)
        at += len + 1;
    at = at < 1 ? 0 : at - 1;
    return s->text + (at > len ? len : at);
}

static int push_places(const struct search *s, const char *at, size_t len)
{
    lua_pushinteger(s->lua, at - s->text + 1);
    lua_pushinteger(s->lua, at - s->text + (ptrdiff_t)len);
    return 2;
}

static int find_plain(const struct search *s, const char *at, const char *what, size_t len)
{
    const char *found = at;

    spend(s->lua, (uint64_t)(s->end - at) / BYTES_A_STEP);
    if (len != 0)
        found = memmem(at, (size_t)(s->end - at), what, len);
    if (found)
        return push_places(s, found, len);
    lua_pushnil(s->lua);
    return 1;
}

static int find_or_match(lua_State *L, bool is_find)
{
    struct search s = begin(L);
    size_t len;
    const char *p = luaL_checklstring(L, 2, &len), *at = read_start(L, &s), *end;
    bool is_anchored;

    if (is_find && (lua_toboolean(L, 4) || !strpbrk(p, SPECIALS)))
        return find_plain(&s, at, p, len);
    is_anchored = *p == '^';
    p += is_anchored;
    do {
        end = match_at(&s, at, p);
        if (end && is_find)
            return push_places(&s, at, (size_t)(end - at)) + push_captures(&s, NULL, NULL);
        if (end)
            return push_captures(&s, at, end);
    } while (at++ < s.end && !is_anchored);
    lua_pushnil(L);
    return 1;
}

static int find(lua_State *L)
{
    return find_or_match(L, true);
}

static int match_once(lua_State *L)
{
    return find_or_match(L, false);
}

/* Upvalues: text, pattern, where to go on. */
static int next_match(lua_State *L)
{
    size_t len;
    const char *text = lua_tolstring(L, lua_upvalueindex(1), &len), *p = lua_tostring(L, lua_upvalueindex(2));
    struct search s = {.lua = L, .text = text, .end = text + len};

    for (const char *at = text + lua_tointeger(L, lua_upvalueindex(3)); at <= s.end; at++) {
        const char *end = match_at(&s, at, p);

        if (!end)
            continue;
        lua_pushinteger(L, end - text + (end == at)); /* behind an empty match, so that it is not found again */
        lua_replace(L, lua_upvalueindex(3));
        return push_captures(&s, at, end);
    }
    return 0;
}

static int match_all(lua_State *L)
{
    luaL_checkstring(L, 1);
    luaL_checkstring(L, 2);
    lua_settop(L, 2);
    lua_pushinteger(L, 0);
    lua_pushcclosure(L, next_match, 3);
    return 1;
}

/* Argument 3 as a text in which %1 stands for a capture and %0 for the match. */
static void add_text(struct search *s, luaL_Buffer *b, const char *at, const char *end)
{
    size_t len;
    const char *text = lua_tolstring(s->lua, 3, &len);

    spend(s->lua, len / BYTES_A_STEP);
    for (size_t i = 0; i < len; i++) {
        if (text[i] != ESCAPE) {
            luaL_addchar(b, text[i]);
            continue;
        }
        i++; /* the text ends with a zero byte */
        if (!isdigit((unsigned char)text[i])) {
            luaL_addchar(b, text[i]);
        } else if (text[i] == '0') {
            luaL_addlstring(b, at, (size_t)(end - at));
        } else {
            push_capture(s, text[i] - '1', at, end);
            luaL_addvalue(b);
        }
    }
}

static void add_replacement(struct search *s, luaL_Buffer *b, const char *at, const char *end)
{
    lua_State *L = s->lua;

    switch (lua_type(L, 3)) {
    case LUA_TFUNCTION:
        lua_pushvalue(L, 3);
        lua_call(L, push_captures(s, at, end), 1);
        break;
    case LUA_TTABLE:
        push_capture(s, 0, at, end);
        lua_gettable(L, 3);
        break;
    default:
        add_text(s, b, at, end);
        return;
    }
    if (!lua_toboolean(L, -1)) {
        lua_pop(L, 1);
        lua_pushlstring(L, at, (size_t)(end - at));
    } else if (!lua_isstring(L, -1)) {
        luaL_error(L, "invalid replacement value (a %s)", luaL_typename(L, -1));
    }
    luaL_addvalue(b);
}

static int replace_all(lua_State *L)
{
    struct search s = begin(L);
    const char *p = luaL_checkstring(L, 2), *at = s.text;
    int type = lua_type(L, 3), n_max, n = 0;
    bool is_anchored = *p == '^';
    luaL_Buffer b;

    luaL_argcheck(L, type == LUA_TNUMBER || type == LUA_TSTRING || type == LUA_TFUNCTION || type == LUA_TTABLE, 3,
                  "string/function/table expected");
    n_max = luaL_optint(L, 4, (int)(s.end - s.text) + 1);
    p += is_anchored;
    luaL_buffinit(L, &b);
    while (n < n_max) {
        const char *end = match_at(&s, at, p);

        if (end) {
            n++;
            add_replacement(&s, &b, at, end);
        }
        if (end && end > at)
            at = end;
        else if (at < s.end)
            luaL_addchar(&b, *at++);
        else
            break;
        if (is_anchored)
            break;
    }
    luaL_addlstring(&b, at, (size_t)(s.end - at));
    luaL_pushresult(&b);
    lua_pushinteger(L, n);
    return 2;
}

void open_patterns(lua_State *L)
{
    static const luaL_Reg functions[] = {{"find", find},       {"match", match_once}, {"gmatch", match_all},
                                         {"gfind", match_all}, {"gsub", replace_all}, {NULL, NULL}};

    set_functions(L, functions);
}
