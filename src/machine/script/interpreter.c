/* interpreter.c: executes Lua's bytecode in place of the library's luaV_execute (--wrap, see meson.build).
 *
 * The library's loop has its arithmetic inline, so its results depend on how it was compiled: % becomes a fused
 * multiply-add on arm64 and x86-64-v3, and the sign of a NaN is the processor's. This loop takes its arithmetic from
 * numbers.h, and everything else (tables, calls, errors, the collector) from the library. A legacy machine keeps the
 * library's loop, since nodes of release 0.2.0 on the same architecture compute with it.
 *
 * The bytecode is trusted: only Lua's compiler produces it. Any call into the library may move the stack. */
#include "script/core.h"

enum opcode {
    OP_MOVE,
    OP_LOADK,
    OP_LOADBOOL,
    OP_LOADNIL,
    OP_GETUPVAL,
    OP_GETGLOBAL,
    OP_GETTABLE,
    OP_SETGLOBAL,
    OP_SETUPVAL,
    OP_SETTABLE,
    OP_NEWTABLE,
    OP_SELF,
    OP_ADD, /* up to OP_UNM in the order of their events */
    OP_SUB,
    OP_MUL,
    OP_DIV,
    OP_MOD,
    OP_POW,
    OP_UNM,
    OP_NOT,
    OP_LEN,
    OP_CONCAT,
    OP_JMP,
    OP_EQ,
    OP_LT,
    OP_LE,
    OP_TEST,
    OP_TESTSET,
    OP_CALL,
    OP_TAILCALL,
    OP_RETURN,
    OP_FORLOOP,
    OP_FORPREP,
    OP_TFORLOOP,
    OP_SETLIST,
    OP_CLOSE,
    OP_CLOSURE,
    OP_VARARG
};

/* The fields of an instruction. BX overlaps B and C, and so does the signed JUMP. */
#define OPCODE(i) ((enum opcode)((i)&63))
#define A(i)      ((int)((i) >> 6 & 255))
#define B(i)      ((int)((i) >> 23))
#define C(i)      ((int)((i) >> 14 & 511))
#define BX(i)     ((int)((i) >> 14))
#define JUMP(i)   (BX(i) - 131071)

#define FIRST_CONSTANT 256 /* B and C name a register below this, and a constant from here on */
#define LIST_BATCH     50  /* items of a table constructor in one OP_SETLIST */

#define INLINE static inline __attribute__((always_inline))

/* The function that runs. */
struct run {
    lua_State *lua;
    struct core_state *state;
    const struct core_closure *closure;
    const struct core_value *constants;
    const uint32_t *pc;
};

void WRAP(luaV_execute)(lua_State *L, int depth);
void REAL(luaV_execute)(lua_State *L, int depth);

/* ---- values ---------------------------------------------------------------------------------------- */

INLINE void copy(struct core_value *to, const struct core_value *from)
{
    to->as = from->as;
    to->type = from->type;
}

INLINE void set_number(struct core_value *to, lua_Number number)
{
    to->as.number = number;
    to->type = LUA_TNUMBER;
}

INLINE void set_boolean(struct core_value *to, bool is_set)
{
    to->as.boolean = is_set;
    to->type = LUA_TBOOLEAN;
}

INLINE void set_object(struct core_value *to, int type, void *object)
{
    to->as.object = object;
    to->type = type;
}

INLINE bool is_true(const struct core_value *v)
{
    return v->type != LUA_TNIL && (v->type != LUA_TBOOLEAN || v->as.boolean != 0);
}

INLINE bool are_numbers(const struct core_value *a, const struct core_value *b)
{
    return a->type == LUA_TNUMBER && b->type == LUA_TNUMBER;
}

INLINE const struct core_value *operand(const struct run *r, int field)
{
    return field < FIRST_CONSTANT ? r->state->base + field : r->constants + (field - FIRST_CONSTANT);
}

/* The collector has finished with the holder, and has not seen the value that was stored in it. */
static bool needs_barrier(uint8_t holder_marked, const struct core_value *v)
{
    return (holder_marked & BLACK_BIT) && v->type >= LUA_TSTRING &&
           (((const struct core_object *)v->as.object)->marked & WHITE_BITS);
}

static void collect_if_due(lua_State *L)
{
    const struct core_global *g = state_of(L)->global;

    if (g->bytes >= g->collect_at)
        luaC_step(L);
}

static void reserve_stack(lua_State *L, int n)
{
    if (state_of(L)->stack_last - state_of(L)->top <= n)
        luaD_growstack(L, n);
}

/* ---- metamethods ----------------------------------------------------------------------------------- */

/* Returns the result, which is in the first free slot of the stack. */
static const struct core_value *call_metamethod(lua_State *L, const struct core_value *method,
                                                const struct core_value *a, const struct core_value *b)
{
    struct core_state *s = state_of(L);

    copy(s->top, method); /* Lua keeps spare slots for these, and a and b may move when the stack grows */
    copy(s->top + 1, a);
    copy(s->top + 2, b);
    reserve_stack(L, 3);
    s->top += 3;
    luaD_call(L, s->top - 3, 1);
    return --s->top;
}

/* The metamethod of a, or else of b, into a register. False: neither has one. */
static bool try_operator(lua_State *L, unsigned event, int to, const struct core_value *a, const struct core_value *b)
{
    const struct core_value *method = luaT_gettmbyobj(L, a, event), *result;

    if (method->type == LUA_TNIL)
        method = luaT_gettmbyobj(L, b, event);
    if (method->type == LUA_TNIL)
        return false;
    result = call_metamethod(L, method, a, b);
    copy(state_of(L)->base + to, result);
    return true;
}

/* NULL unless both have the same one. */
static const struct core_value *shared_metamethod(lua_State *L, unsigned event, const struct core_value *a,
                                                  const struct core_value *b)
{
    const struct core_value *method = luaT_gettmbyobj(L, a, event);

    return method->type != LUA_TNIL && luaO_rawequalObj(method, luaT_gettmbyobj(L, b, event)) ? method : NULL;
}

/* ---- operators ------------------------------------------------------------------------------------- */

INLINE lua_Number calculate(enum opcode op, lua_Number a, lua_Number b)
{
    lua_Number result;

    if (op == OP_UNM)
        return -a;
    if (op == OP_POW)
        return pow(a, b); /* libc.c */
    result = op == OP_ADD ? a + b : op == OP_SUB ? a - b : op == OP_MUL ? a * b : op == OP_DIV ? a / b : modulo(a, b);
    return fix_nan(result, a, b);
}

static void calculate_with_others(lua_State *L, uint32_t i, const struct core_value *a, const struct core_value *b)
{
    struct core_value converted[2];
    const struct core_value *x = luaV_tonumber(a, &converted[0]), *y = x ? luaV_tonumber(b, &converted[1]) : NULL;

    if (y)
        set_number(state_of(L)->base + A(i), calculate(OPCODE(i), x->as.number, y->as.number));
    else if (!try_operator(L, EVENT_ADD + (OPCODE(i) - OP_ADD), A(i), a, b))
        luaG_aritherror(L, a, b);
}

/* op is that of the instruction, as a constant. */
INLINE void arithmetic(const struct run *r, uint32_t i, enum opcode op)
{
    const struct core_value *a = operand(r, B(i)), *b = op == OP_UNM ? a : operand(r, C(i));

    if (are_numbers(a, b))
        set_number(r->state->base + A(i), calculate(op, a->as.number, b->as.number));
    else
        calculate_with_others(r->lua, i, a, b);
}

static void length(lua_State *L, uint32_t i)
{
    struct core_value *base = state_of(L)->base, *v = base + B(i);

    if (v->type == LUA_TTABLE)
        set_number(base + A(i), luaH_getn(v->as.object));
    else if (v->type == LUA_TSTRING)
        set_number(base + A(i), (lua_Number)((const struct core_string *)v->as.object)->len);
    else if (!try_operator(L, EVENT_LENGTH, A(i), v, &luaO_nilobject_))
        luaG_typeerror(L, v, "get length of");
}

static void concatenate(lua_State *L, uint32_t i)
{
    luaV_concat(L, C(i) - B(i) + 1, C(i));
    collect_if_due(L);
    copy(state_of(L)->base + A(i), state_of(L)->base + B(i));
}

static bool is_less_or_equal(lua_State *L, const struct core_value *a, const struct core_value *b)
{
    const struct core_value *method;

    if (a->type != b->type)
        luaG_ordererror(L, a, b);
    if (a->type == LUA_TSTRING)
        return !luaV_lessthan(L, b, a);
    method = shared_metamethod(L, EVENT_LESS_OR_EQUAL, a, b);
    if (method)
        return is_true(call_metamethod(L, method, a, b));
    method = shared_metamethod(L, EVENT_LESS, b, a);
    if (method)
        return !is_true(call_metamethod(L, method, b, a));
    luaG_ordererror(L, a, b);
}

/* A test is followed by a jump, which is part of its step. */
INLINE void branch(struct run *r, bool is_taken)
{
    r->pc += 1 + (is_taken ? JUMP(*r->pc) : 0);
}

INLINE void compare(struct run *r, uint32_t i, enum opcode op)
{
    const struct core_value *a = operand(r, B(i)), *b = operand(r, C(i));
    bool holds;

    if (are_numbers(a, b))
        holds = op == OP_EQ   ? a->as.number == b->as.number
                : op == OP_LT ? a->as.number < b->as.number
                              : a->as.number <= b->as.number;
    else if (op == OP_EQ)
        holds = a->type == b->type && luaV_equalval(r->lua, a, b);
    else
        holds = op == OP_LT ? luaV_lessthan(r->lua, a, b) != 0 : is_less_or_equal(r->lua, a, b);
    branch(r, holds == (A(i) != 0));
}

INLINE void test_and_copy(struct run *r, uint32_t i, struct core_value *to, const struct core_value *v)
{
    bool is_taken = is_true(v) == (C(i) != 0);

    if (is_taken)
        copy(to, v);
    branch(r, is_taken);
}

/* ---- variables and tables -------------------------------------------------------------------------- */

INLINE void access_global(const struct run *r, uint32_t i, enum opcode op)
{
    struct core_value globals = {.as.object = r->closure->globals, .type = LUA_TTABLE};

    if (op == OP_GETGLOBAL)
        luaV_gettable(r->lua, &globals, r->constants + BX(i), r->state->base + A(i));
    else
        luaV_settable(r->lua, &globals, r->constants + BX(i), r->state->base + A(i));
}

static void set_upvalue(lua_State *L, struct core_upvalue *upvalue, const struct core_value *v)
{
    copy(upvalue->value, v);
    if (needs_barrier(upvalue->header.marked, v))
        luaC_barrierf(L, upvalue, v->as.object);
}

static void new_table(lua_State *L, uint32_t i)
{
    struct core_table *t = luaH_new(L, luaO_fb2int(B(i)), luaO_fb2int(C(i)));

    set_object(state_of(L)->base + A(i), LUA_TTABLE, t);
    collect_if_due(L);
}

/* The items follow the table in the registers. n == 0: up to the top of the stack. */
static void fill_table(lua_State *L, const struct core_value *table, int n, int batch)
{
    struct core_state *s = state_of(L);
    struct core_table *t = table->as.object;
    int before = (batch - 1) * LIST_BATCH;

    if (n == 0) {
        n = (int)(s->top - table) - 1;
        s->top = s->frame->top;
    }
    if (before + n > t->n_array)
        luaH_resizearray(L, t, before + n);
    for (; n > 0; n--) {
        copy(luaH_setnum(L, t, before + n), table + n);
        if (needs_barrier(t->marked, table + n))
            luaC_barrierback(L, t);
    }
}

/* ---- loops ----------------------------------------------------------------------------------------- */

/* The registers of a numeric loop: counter, limit, step, and the script's variable. */
static void prepare_loop(lua_State *L, struct core_value *loop)
{
    static const char *const names[] = {"initial value", "limit", "step"};

    for (int i = 0; i < 3; i++)
        if (!luaV_tonumber(loop + i, loop + i))
            luaG_runerror(L, "'for' %s must be a number", names[i]);
    loop->as.number -= loop[2].as.number;
}

INLINE bool advance_loop(struct core_value *loop)
{
    lua_Number limit = loop[1].as.number, step = loop[2].as.number, next = loop->as.number + step;

    if (!(step > 0 ? next <= limit : next >= limit))
        return false;
    set_number(loop, next);
    set_number(loop + 3, next);
    return true;
}

/* The registers of a generic loop: iterator, its state, its last key, and the script's variables. */
static bool advance_iterator(lua_State *L, uint32_t i)
{
    struct core_state *s = state_of(L);
    struct core_value *loop = s->base + A(i);

    for (int at = 0; at < 3; at++)
        copy(loop + 3 + at, loop + at);
    s->top = loop + 6;
    luaD_call(L, loop + 3, C(i));
    s->top = s->frame->top;
    loop = s->base + A(i);
    if (loop[3].type == LUA_TNIL)
        return false;
    copy(loop + 2, loop + 3);
    return true;
}

/* ---- functions ------------------------------------------------------------------------------------- */

/* Each upvalue is described by one more instruction. Returns the address after these. */
static const uint32_t *new_closure(lua_State *L, const struct core_closure *outer, uint32_t i, const uint32_t *pc)
{
    struct core_state *s = state_of(L);
    struct core_code *code = outer->code->nested[BX(i)];
    struct core_closure *closure = luaF_newLclosure(L, code->n_upvalues, outer->globals);

    closure->code = code;
    for (int at = 0; at < code->n_upvalues; at++, pc++)
        closure->upvalues[at] =
            OPCODE(*pc) == OP_GETUPVAL ? outer->upvalues[B(*pc)] : luaF_findupval(L, s->base + B(*pc));
    set_object(s->base + A(i), LUA_TFUNCTION, closure);
    collect_if_due(L);
    return pc;
}

/* The extra arguments are below the base of the frame. */
static void load_varargs(lua_State *L, const struct core_code *code, uint32_t i)
{
    struct core_state *s = state_of(L);
    int n = (int)(s->base - s->frame->function) - 1 - code->n_parameters, n_wanted = B(i) - 1;

    if (n_wanted == LUA_MULTRET) {
        reserve_stack(L, n);
        n_wanted = n;
        s->top = s->base + A(i) + n;
    }
    for (int at = 0; at < n_wanted; at++)
        copy(s->base + A(i) + at, at < n ? s->base - n + at : &luaO_nilobject_);
}

/* A tail call: the frame that was just entered takes the place of its caller's. */
static void replace_caller(lua_State *L)
{
    struct core_state *s = state_of(L);
    struct core_frame *callee = s->frame, *caller = callee - 1;
    ptrdiff_t distance = callee->function - caller->function;

    if (s->open_upvalues)
        luaF_close(L, caller->base);
    for (struct core_value *v = callee->function; v < s->top; v++)
        copy(v - distance, v);
    s->base = caller->base = callee->base - distance;
    s->top = caller->top = s->top - distance;
    caller->pc = s->pc;
    caller->n_tail_calls++;
    s->frame = caller;
}

/* `depth` counts the frames that this invocation of the interpreter has to finish. Returns false if another function
 * runs now, or none. */
INLINE bool call(lua_State *L, uint32_t i, struct core_value *function, int *depth)
{
    struct core_state *s = state_of(L);
    int outcome;

    if (B(i) != 0)
        s->top = function + B(i);
    outcome = luaD_precall(L, function, C(i) - 1);
    if (outcome == CALL_RAN_C) {
        if (C(i) != 0)
            s->top = s->frame->top;
        return true;
    }
    if (outcome == CALL_YIELDED)
        *depth = 0;
    else if (OPCODE(i) == OP_TAILCALL)
        replace_caller(L);
    else
        ++*depth;
    return false;
}

INLINE void leave(lua_State *L, uint32_t i, struct core_value *results, int *depth)
{
    struct core_state *s = state_of(L);
    bool has_fixed_results;

    if (B(i) != 0)
        s->top = results + B(i) - 1;
    if (s->open_upvalues)
        luaF_close(L, s->base);
    has_fixed_results = luaD_poscall(L, results) != 0;
    if (--*depth != 0 && has_fixed_results)
        s->top = s->frame->top;
}

/* ---- instructions ---------------------------------------------------------------------------------- */

/* Returns false if another function runs now, or none. */
INLINE bool execute(struct run *r, uint32_t i, int *depth)
{
    lua_State *L = r->lua;
    struct core_value *base = r->state->base, *a = base + A(i);

    /* clang-format off */
    switch (OPCODE(i)) {
    case OP_MOVE:      copy(a, base + B(i)); break;
    case OP_LOADK:     copy(a, r->constants + BX(i)); break;
    case OP_LOADBOOL:  set_boolean(a, B(i) != 0); r->pc += C(i) != 0; break;
    case OP_LOADNIL:   while (a <= base + B(i)) a++->type = LUA_TNIL; break;
    case OP_GETUPVAL:  copy(a, r->closure->upvalues[B(i)]->value); break;
    case OP_SETUPVAL:  set_upvalue(L, r->closure->upvalues[B(i)], a); break;
    case OP_GETGLOBAL: access_global(r, i, OP_GETGLOBAL); break;
    case OP_SETGLOBAL: access_global(r, i, OP_SETGLOBAL); break;
    case OP_GETTABLE:  luaV_gettable(L, base + B(i), operand(r, C(i)), a); break;
    case OP_SETTABLE:  luaV_settable(L, a, operand(r, B(i)), operand(r, C(i))); break;
    case OP_SELF:      copy(a + 1, base + B(i)); luaV_gettable(L, base + B(i), operand(r, C(i)), a); break;
    case OP_NEWTABLE:  new_table(L, i); break;
    case OP_SETLIST:   fill_table(L, a, B(i), C(i) != 0 ? C(i) : (int)*r->pc++); break;
    case OP_ADD:       arithmetic(r, i, OP_ADD); break;
    case OP_SUB:       arithmetic(r, i, OP_SUB); break;
    case OP_MUL:       arithmetic(r, i, OP_MUL); break;
    case OP_DIV:       arithmetic(r, i, OP_DIV); break;
    case OP_MOD:       arithmetic(r, i, OP_MOD); break;
    case OP_POW:       arithmetic(r, i, OP_POW); break;
    case OP_UNM:       arithmetic(r, i, OP_UNM); break;
    case OP_NOT:       set_boolean(a, !is_true(base + B(i))); break;
    case OP_LEN:       length(L, i); break;
    case OP_CONCAT:    concatenate(L, i); break;
    case OP_JMP:       r->pc += JUMP(i); break;
    case OP_EQ:        compare(r, i, OP_EQ); break;
    case OP_LT:        compare(r, i, OP_LT); break;
    case OP_LE:        compare(r, i, OP_LE); break;
    case OP_TEST:      branch(r, is_true(a) == (C(i) != 0)); break;
    case OP_TESTSET:   test_and_copy(r, i, a, base + B(i)); break;
    case OP_FORPREP:   prepare_loop(L, a); r->pc += JUMP(i); break;
    case OP_FORLOOP:   if (advance_loop(a)) r->pc += JUMP(i); break;
    case OP_TFORLOOP:  branch(r, advance_iterator(L, i)); break;
    case OP_CLOSURE:   r->pc = new_closure(L, r->closure, i, r->pc); break;
    case OP_CLOSE:     luaF_close(L, a); break;
    case OP_VARARG:    load_varargs(L, r->closure->code, i); break;
    case OP_CALL:
    case OP_TAILCALL:  return call(L, i, a, depth);
    case OP_RETURN:    leave(L, i, a, depth); return false;
    }
    /* clang-format on */
    return true;
}

/* Every state has the count hook of machine.c, which never yields, and no other hook. */
void WRAP(luaV_execute)(lua_State *L, int depth)
{
    struct core_state *s = state_of(L);

    if (s->global->machine->sandbox->is_legacy) {
        REAL(luaV_execute)(L, depth);
        return;
    }
    while (depth != 0) {
        const struct core_closure *closure = s->frame->function->as.object;
        struct run r = {.lua = L, .state = s, .closure = closure, .constants = closure->code->constants, .pc = s->pc};
        uint32_t instruction;

        do {
            instruction = *r.pc++;
            s->pc = r.pc;
            if (--s->until_hook == 0) {
                s->until_hook = s->hook_period;
                luaD_callhook(L, LUA_HOOKCOUNT, -1);
            }
        } while (execute(&r, instruction, &depth));
    }
}
