/* pack.c: the struct library, which converts values to and from a binary layout described by a format string:
 *
 *   > < !n      big endian, little endian (the default), alignment of at most n
 *   b h l i i<n> and B H L T I I<n>   signed and unsigned integers of 1, 2, 8, 4 and n bytes
 *   f d         floating point        x   a zero byte
 *   c<n>        n characters; c0: the whole string, or as many as the preceding number specifies
 *   s           a zero-terminated string
 *
 * The sizes are the same on every platform. */
#include "script/internal.h"

#include <ctype.h>
#include <limits.h>
#include <string.h>

#define INTEGER_BYTES_MAX 32
#define ALIGN_DEFAULT     8
#define BYTES_A_STEP      16u

struct layout {
    const char *at; /* in the format */
    char kind;      /* of the item */
    size_t size;
    size_t padding; /* before it */
    bool is_big;
    size_t align;
};

static size_t read_size(lua_State *L, struct layout *l, size_t if_none)
{
    size_t n = 0;

    if (!isdigit((unsigned char)*l->at))
        return if_none;
    while (isdigit((unsigned char)*l->at)) {
        n = 10 * n + (size_t)(*l->at++ - '0');
        if (n > INT_MAX)
            luaL_error(L, "integral size overflow");
    }
    return n;
}

static void change_layout(lua_State *L, struct layout *l)
{
    switch (l->kind) {
    case ' ':
        break;
    case '>':
    case '<':
        l->is_big = l->kind == '>';
        break;
    case '!':
        l->align = read_size(L, l, ALIGN_DEFAULT);
        if (l->align == 0 || (l->align & (l->align - 1)) != 0)
            luaL_error(L, "alignment %d is not a power of 2", (int)l->align);
        break;
    default:
        lua_pushfstring(L, "invalid format option '%c'", l->kind);
        luaL_argerror(L, 1, lua_tostring(L, -1));
    }
}

static size_t item_size(lua_State *L, struct layout *l)
{
    size_t size;

    switch (l->kind) {
    case 'b':
    case 'B':
    case 'x':
        return 1;
    case 'h':
    case 'H':
        return 2;
    case 'f':
        return 4;
    case 'l':
    case 'L':
    case 'T':
    case 'd':
        return 8;
    case 'c':
        return read_size(L, l, 1);
    case 'i':
    case 'I':
        size = read_size(L, l, 4);
        if (size > INTEGER_BYTES_MAX)
            luaL_error(L, "integral size %d is larger than limit of %d", (int)size, INTEGER_BYTES_MAX);
        return size;
    default:
        return 0;
    }
}

/* The next item, which stands behind so many bytes. False: the format has ended. */
static bool next_item(lua_State *L, struct layout *l, size_t behind)
{
    while (*l->at != 0) {
        size_t align;

        spend(L, 1);
        l->kind = *l->at++;
        l->size = item_size(L, l);
        if (l->size == 0 && !strchr("csiI", l->kind)) {
            change_layout(L, l);
            continue;
        }
        align = l->size < l->align ? l->size : l->align;
        l->padding = l->kind == 'c' || align == 0 ? 0 : (align - (behind & (align - 1))) & (align - 1);
        return true;
    }
    return false;
}

/* ---- packing --------------------------------------------------------------------------------------- */

static void put_integer(luaL_Buffer *b, const struct layout *l, uint64_t v)
{
    for (size_t i = 0; i < l->size; i++) {
        size_t place = l->is_big ? l->size - 1 - i : i;

        luaL_addchar(b, (char)(place < 8 ? v >> 8 * place : 0));
    }
}

static void put_text(lua_State *L, luaL_Buffer *b, struct layout *l, int arg)
{
    size_t len;
    const char *s = luaL_checklstring(L, arg, &len);

    if (l->size == 0)
        l->size = len;
    luaL_argcheck(L, len >= l->size, arg, "string too short");
    spend(L, l->size / BYTES_A_STEP);
    luaL_addlstring(b, s, l->size);
    if (l->kind == 's') {
        luaL_addchar(b, 0);
        l->size++;
    }
}

static int pack(lua_State *L)
{
    struct layout l = {.at = luaL_checkstring(L, 1), .align = 1};
    size_t behind = 0;
    uint64_t bits;
    uint32_t bits32;
    luaL_Buffer b;
    int arg = 2;
    double v;
    float f;

    lua_pushnil(L); /* between the arguments and the buffer */
    luaL_buffinit(L, &b);
    while (next_item(L, &l, behind)) {
        for (size_t i = 0; i < l.padding; i++)
            luaL_addchar(&b, 0);
        switch (l.kind) {
        case 'x':
            luaL_addchar(&b, 0);
            break;
        case 'f':
            f = (float)luaL_checknumber(L, arg++);
            memcpy(&bits32, &f, sizeof bits32);
            put_integer(&b, &l, bits32);
            break;
        case 'd':
            v = luaL_checknumber(L, arg++);
            memcpy(&bits, &v, sizeof bits);
            put_integer(&b, &l, bits);
            break;
        case 'c':
        case 's':
            put_text(L, &b, &l, arg++);
            break;
        default:
            put_integer(&b, &l, to_uint64(luaL_checknumber(L, arg++)));
            break;
        }
        behind += l.padding + l.size;
    }
    luaL_pushresult(&b);
    return 1;
}

/* ---- unpacking ------------------------------------------------------------------------------------- */

static uint64_t get_integer(const struct layout *l, const char *from)
{
    uint64_t v = 0;

    for (size_t i = 0; i < l->size; i++)
        v = v << 8 | (uint8_t)from[l->is_big ? i : l->size - 1 - i];
    return v;
}

static lua_Number get_number(const struct layout *l, const char *from)
{
    uint64_t v = get_integer(l, from);
    unsigned unused = l->size < 8 ? 64 - 8 * (unsigned)l->size : 0;

    if (!islower((unsigned char)l->kind))
        return (lua_Number)v;
    return l->size == 0 ? 0 : (lua_Number)((int64_t)(v << unused) >> unused);
}

static int unpack(lua_State *L)
{
    struct layout l = {.at = luaL_checkstring(L, 1), .align = 1};
    size_t len, at;
    const char *data = luaL_checklstring(L, 2, &len), *end;
    lua_Integer first = luaL_optinteger(L, 3, 1);
    uint32_t bits32;
    uint64_t bits;
    double v;
    float f;
    int n = 0;

    luaL_argcheck(L, first > 0, 3, "offset must be 1 or greater");
    at = (size_t)first - 1;
    while (next_item(L, &l, at)) {
        at += l.padding;
        luaL_argcheck(L, l.size <= len && at <= len - l.size, 2, "data string too short");
        luaL_checkstack(L, 2, "too many results");
        switch (l.kind) {
        case 'x':
            n--;
            break;
        case 'f':
            bits32 = (uint32_t)get_integer(&l, data + at);
            memcpy(&f, &bits32, sizeof f);
            lua_pushnumber(L, (lua_Number)f);
            break;
        case 'd':
            bits = get_integer(&l, data + at);
            memcpy(&v, &bits, sizeof v);
            lua_pushnumber(L, v);
            break;
        case 'c':
            if (l.size == 0) {
                lua_Number given = n > 0 && lua_isnumber(L, -1) ? lua_tonumber(L, -1) : -1;

                if (given < 0)
                    return luaL_error(L, "format 'c0' needs a previous size");
                luaL_argcheck(L, given <= (lua_Number)(len - at), 2, "data string too short");
                l.size = (size_t)given;
                lua_pop(L, 1);
                n--;
            }
            lua_pushlstring(L, data + at, l.size);
            break;
        case 's':
            end = memchr(data + at, 0, len - at);
            if (!end)
                return luaL_error(L, "unfinished string in data");
            l.size = (size_t)(end - (data + at)) + 1;
            lua_pushlstring(L, data + at, l.size - 1);
            break;
        default:
            lua_pushnumber(L, get_number(&l, data + at));
            break;
        }
        n++;
        at += l.size;
    }
    lua_pushnumber(L, (lua_Number)at + 1);
    return n + 1;
}

static int size(lua_State *L)
{
    struct layout l = {.at = luaL_checkstring(L, 1), .align = 1};
    size_t behind = 0;

    while (next_item(L, &l, behind)) {
        if (l.kind == 's')
            return luaL_argerror(L, 1, "option 's' has no fixed size");
        if (l.kind == 'c' && l.size == 0)
            return luaL_argerror(L, 1, "option 'c0' has no fixed size");
        behind += l.padding + l.size;
    }
    lua_pushnumber(L, (lua_Number)behind);
    return 1;
}

void open_pack(lua_State *L)
{
    static const luaL_Reg functions[] = {{"pack", pack}, {"unpack", unpack}, {"size", size}, {NULL, NULL}};

    lua_newtable(L);
    set_functions(L, functions);
    lua_setfield(L, -2, "struct");
}
