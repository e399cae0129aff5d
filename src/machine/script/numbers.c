/* numbers.c: replaces the parts of Lua's compiler, API and libraries whose results depend on the processor or the C
 * compiler, using numbers.h. A legacy machine uses the originals, as release 0.2.0 does. */
#include "script/internal.h"

#include <ctype.h>
#include <stdio.h>

#define FORMAT_FLAGS     "-+ #0"
#define FORMAT_SPEC_MAX  16u  /* %, five flags, 99.99, l, the conversion and a zero */
#define FORMAT_ITEM_MAX  512u /* %99.99f of -1e308 fits */
#define FORMAT_WIDTH_MAX 99u

/* ---- the compiler and the API ---------------------------------------------------------------------- */

#define EXPRESSION_NUMBER 5 /* VKNUM */
#define OPERATOR_MODULO   4 /* OPR_MOD */

struct expression { /* expdesc */
    int kind;
    lua_Number number;
    int jumps_if_true, jumps_if_false; /* -1 = none */
};

struct compiler { /* FuncState */
    void *before[4];
    lua_State *lua;
};

void WRAP(luaK_posfix)(struct compiler *c, int op, struct expression *a, struct expression *b);
void REAL(luaK_posfix)(struct compiler *c, int op, struct expression *a, struct expression *b);
lua_Integer WRAP(lua_tointeger)(lua_State *L, int at);
lua_Integer REAL(lua_tointeger)(lua_State *L, int at);

static bool is_legacy(lua_State *L)
{
    return machine_of(L)->sandbox->is_legacy;
}

static bool is_constant(const struct expression *e)
{
    return e->kind == EXPRESSION_NUMBER && e->jumps_if_true == -1 && e->jumps_if_false == -1;
}

/* The compiler folds `a op b` into a if both are constants, unless the result is a NaN. */
void WRAP(luaK_posfix)(struct compiler *c, int op, struct expression *a, struct expression *b)
{
    if (op == OPERATOR_MODULO && is_constant(a) && is_constant(b) && !isnan(modulo(a->number, b->number)) &&
        !is_legacy(c->lua))
        a->number = modulo(a->number, b->number);
    else
        REAL(luaK_posfix)(c, op, a, b);
}

/* All integer arguments of the libraries pass through here. */
lua_Integer WRAP(lua_tointeger)(lua_State *L, int at)
{
    return is_legacy(L) ? REAL(lua_tointeger)(L, at) : to_int64(lua_tonumber(L, at));
}

int int_at(lua_State *L, int at)
{
    return is_legacy(L) ? (int)lua_tonumber(L, at) : to_int32(lua_tonumber(L, at));
}

/* ---- math ------------------------------------------------------------------------------------------ */

static int math_sqrt(lua_State *L)
{
    lua_Number x = luaL_checknumber(L, 1);

    lua_pushnumber(L, fix_nan(sqrt(x), x, x));
    return 1;
}

static int math_fmod(lua_State *L)
{
    lua_Number y = luaL_checknumber(L, 2), x = luaL_checknumber(L, 1);

    lua_pushnumber(L, fix_nan(fmod(x, y), x, y));
    return 1;
}

/* Rounding instructions make a signaling NaN quiet, but plain amd64 has none. */
static int math_floor(lua_State *L)
{
    lua_Number x = luaL_checknumber(L, 1);

    lua_pushnumber(L, isnan(x) ? x : floor(x));
    return 1;
}

static int math_ceil(lua_State *L)
{
    lua_Number x = luaL_checknumber(L, 1);

    lua_pushnumber(L, isnan(x) ? x : ceil(x));
    return 1;
}

/* In the library, the compiler decides which of two wrong arguments the error names. */
static int math_pow(lua_State *L)
{
    lua_Number y = luaL_checknumber(L, 2), x = luaL_checknumber(L, 1);

    lua_pushnumber(L, pow(x, y));
    return 1;
}

static int math_atan2(lua_State *L)
{
    lua_Number x = luaL_checknumber(L, 2), y = luaL_checknumber(L, 1);

    lua_pushnumber(L, atan2(y, x));
    return 1;
}

static int math_ldexp(lua_State *L)
{
    int exponent = luaL_checkint(L, 2);

    lua_pushnumber(L, ldexp(luaL_checknumber(L, 1), exponent));
    return 1;
}

void open_numbers(lua_State *L)
{
    static const luaL_Reg functions[] = {{"sqrt", math_sqrt},   {"fmod", math_fmod}, {"floor", math_floor},
                                         {"ceil", math_ceil},   {"pow", math_pow},   {"atan2", math_atan2},
                                         {"ldexp", math_ldexp}, {NULL, NULL}};

    set_functions(L, functions);
    lua_getfield(L, -1, "fmod");
    lua_setfield(L, -2, "mod");
}

/* ---- string.format --------------------------------------------------------------------------------- */

static const char *skip_two_digits(const char *at)
{
    for (int i = 0; i < 2 && isdigit((unsigned char)*at); i++)
        at++;
    return at;
}

/* Returns the address of the conversion character. */
static const char *skip_modifiers(lua_State *L, const char *at)
{
    size_t n_flags = strspn(at, FORMAT_FLAGS);

    if (n_flags > strlen(FORMAT_FLAGS))
        luaL_error(L, "invalid format (repeated flags)");
    at = skip_two_digits(at + n_flags);
    if (*at == '.')
        at = skip_two_digits(at + 1);
    if (isdigit((unsigned char)*at))
        luaL_error(L, "invalid format (width or precision too long)");
    return at;
}

static void add_quoted(lua_State *L, luaL_Buffer *b, int arg)
{
    size_t len;
    const char *text = luaL_checklstring(L, arg, &len);

    luaL_addchar(b, '"');
    for (const char *c = text; c < text + len; c++) {
        if (*c == '\r' || *c == 0) {
            luaL_addstring(b, *c == 0 ? "\\000" : "\\r");
            continue;
        }
        if (*c == '"' || *c == '\\' || *c == '\n')
            luaL_addchar(b, '\\');
        luaL_addchar(b, *c);
    }
    luaL_addchar(b, '"');
}

#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wformat-nonliteral" /* skip_modifiers has checked it */

/* Formats an argument. The item runs from its % to its conversion character. */
static void add_item(lua_State *L, luaL_Buffer *b, int arg, const char *from, const char *conversion)
{
    char spec[FORMAT_SPEC_MAX] = "", text[FORMAT_ITEM_MAX];
    size_t len = (size_t)(conversion - from);

    memcpy(spec, from, len);
    if (strchr("diouxX", *conversion))
        spec[len++] = 'l';
    spec[len] = *conversion;
    if (*conversion == 'c') {
        snprintf(text, sizeof text, spec, to_int32(luaL_checknumber(L, arg)));
    } else if (strchr("di", *conversion)) {
        snprintf(text, sizeof text, spec, (long)to_int64(luaL_checknumber(L, arg)));
    } else if (strchr("ouxX", *conversion)) {
        snprintf(text, sizeof text, spec, (unsigned long)to_uint64(luaL_checknumber(L, arg)));
    } else if (*conversion != 's') {
        snprintf(text, sizeof text, spec, luaL_checknumber(L, arg));
    } else {
        const char *string = luaL_checklstring(L, arg, &len);

        if (len > FORMAT_WIDTH_MAX && !strchr(spec, '.')) { /* whole, with any zero bytes */
            lua_pushvalue(L, arg);
            luaL_addvalue(b);
            return;
        }
        snprintf(text, sizeof text, spec, string);
    }
    luaL_addstring(b, text);
}

#pragma GCC diagnostic pop

int format_string(lua_State *L)
{
    int arg = 1, n_args = lua_gettop(L);
    size_t len;
    const char *at = luaL_checklstring(L, 1, &len), *end = at + len;
    luaL_Buffer b;

    luaL_buffinit(L, &b);
    for (; at < end; at++) {
        const char *from = at;

        if (*at != '%' || *++at == '%') {
            luaL_addchar(&b, *at);
            continue;
        }
        if (++arg > n_args)
            return luaL_argerror(L, arg, "no value");
        at = skip_modifiers(L, at);
        if (*at == 'q')
            add_quoted(L, &b, arg);
        else if (*at != 0 && strchr("cdiouxXeEfgGs", *at))
            add_item(L, &b, arg, from, at);
        else
            return luaL_error(L, "invalid option '%%%c' to 'format'", *at);
    }
    luaL_pushresult(&b);
    return 1;
}
