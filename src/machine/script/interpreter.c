/* interpreter.c: runs bytecode with reproducible arithmetic, in place of the library's luaV_execute (--wrap, see
 * meson.build). The instruction set and its semantics are the design of Lua 5.1, by Lua.org, PUC-Rio.
 *
 * The library's loop has its arithmetic inline, so its results depend on how it was compiled: % becomes a fused
 * multiply-add on arm64 and x86-64-v3, and the sign of a NaN is the processor's. This loop therefore computes all
 * arithmetic itself (numbers.h), and for speed also the plain cases of frequent instructions. It declines every other
 * instruction, which the library's loop then executes as a single step. A legacy machine runs only the library's loop,
 * since nodes of release 0.2.0 on the same architecture compute with it.
 *
 * Single stepping occupies the library's hook counter. The instructions until a thread's next count hook are therefore
 * counted in its field hook_period.
 *
 * The bytecode is trusted: only Lua's compiler produces it. */
#include "script/core.h"

/* The opcodes that this loop may execute itself. */
enum opcode {
    OP_MOVE = 0,
    OP_LOADK,
    OP_LOADBOOL,
    OP_LOADNIL,
    OP_GETUPVAL,
    OP_GETGLOBAL,
    OP_GETTABLE,
    OP_SETUPVAL = 8,
    OP_SETTABLE,
    OP_SELF = 11,
    OP_ADD,
    OP_SUB,
    OP_MUL,
    OP_DIV,
    OP_MOD,
    OP_POW,
    OP_UNM,
    OP_NOT,
    OP_LEN,
    OP_JMP = 22,
    OP_EQ,
    OP_LT,
    OP_LE,
    OP_TEST,
    OP_TESTSET,
    OP_CALL,
    OP_RETURN = 30,
    OP_FORLOOP,
    OP_FORPREP,
    OP_TFORLOOP
};

/* The fields of an instruction. BX overlaps B and C, and so does the signed JUMP. */
#define OPCODE(i) ((enum opcode)((i) & 63))
#define A(i)      ((i) >> 6 & 255)
#define B(i)      ((i) >> 23)
#define C(i)      ((i) >> 14 & 511)
#define BX(i)     ((i) >> 14)
#define JUMP(i)   ((ptrdiff_t)BX(i) - 131071)

#define FIRST_CONSTANT 256u /* B and C name a register below this, and a constant from here on */

#define INLINE static inline __attribute__((always_inline))

/* The result of an attempt to execute an instruction. A declined instruction has had no effect. */
enum verdict { DONE, DECLINED, CALLED, RETURNED, YIELDED };

/* The position in the running function, cached from its thread. */
struct cursor {
    struct core_state *thread;
    const struct core_closure *closure;
    const struct core_value *constants;
    struct core_value *registers;
    const uint32_t *next;
};

void WRAP(luaV_execute)(lua_State *L, int n_frames);
void REAL(luaV_execute)(lua_State *L, int n_frames);
void WRAP(luaD_callhook)(lua_State *L, int event, int line);
void REAL(luaD_callhook)(lua_State *L, int event, int line);
lua_State *WRAP(luaE_newthread)(lua_State *L);
lua_State *REAL(luaE_newthread)(lua_State *L);

INLINE bool is_legacy(lua_State *L)
{
    return state_of(L)->global->machine->sandbox->is_legacy;
}

/* ---- single steps of the library ------------------------------------------------------------------- */

/* The library's loop decrements hook_count before each instruction, calls luaD_callhook at zero, and returns if the
 * thread has yielded in that call. While an instruction runs, the count is 1, and so it is after every step. The steps
 * of a metamethod therefore do not disturb the step that called it, even if they end with an error. */
enum { STEP_ENDED = 0, STEP_RUNNING, STEP_BEGINNING };

/* Returns false if the instruction itself has yielded. */
INLINE bool step_library(struct core_state *thread, const uint32_t *instruction)
{
    thread->pc = instruction;
    thread->hook_count = STEP_BEGINNING;
    REAL(luaV_execute)((lua_State *)thread, 1);
    if (thread->hook_count != STEP_ENDED)
        return false;
    thread->hook_count = STEP_RUNNING;
    thread->status = 0;
    return true;
}

static __attribute__((noinline)) void call_count_hook(lua_State *L)
{
    if (!state_of(L)->may_hook)
        count_overrun(L);
    REAL(luaD_callhook)(L, LUA_HOOKCOUNT, -1);
}

/* Only the library's loop calls this, and only for the count hook. */
void WRAP(luaD_callhook)(lua_State *L, int event, int line)
{
    (void)event;
    (void)line;
    if (is_legacy(L)) {
        call_count_hook(L);
        return;
    }
    state_of(L)->hook_count = STEP_ENDED;
    state_of(L)->status = LUA_YIELD;
}

/* A coroutine would inherit the remainder of its creator's period. */
lua_State *WRAP(luaE_newthread)(lua_State *L)
{
    lua_State *thread = REAL(luaE_newthread)(L);

    state_of(thread)->hook_period = HOOK_STEPS;
    return thread;
}

/* ---- the cursor ------------------------------------------------------------------------------------ */

INLINE struct cursor cursor_of(struct core_state *thread)
{
    const struct core_closure *closure = thread->frame->function->as.object;

    return (struct cursor){thread, closure, closure->code->constants, thread->base, thread->pc};
}

/* These two enclose a call of the library, which needs the position for its errors and may move the stack. */
INLINE lua_State *suspend(const struct cursor *c)
{
    c->thread->pc = c->next;
    return (lua_State *)c->thread;
}

INLINE enum verdict resume(struct cursor *c)
{
    c->registers = c->thread->base;
    return DONE;
}

INLINE const struct core_value *operand(const struct cursor *c, uint32_t field)
{
    return field < FIRST_CONSTANT ? c->registers + field : c->constants + (field - FIRST_CONSTANT);
}

INLINE enum verdict assign(const struct cursor *c, uint32_t to, struct core_value v)
{
    c->registers[to].as = v.as;
    c->registers[to].type = v.type;
    return DONE;
}

INLINE enum verdict skip(struct cursor *c, ptrdiff_t n_instructions)
{
    c->next += n_instructions;
    return DONE;
}

/* A test is followed by a jump, which is part of its step. */
INLINE enum verdict branch(struct cursor *c, bool is_taken)
{
    return skip(c, is_taken ? 1 + JUMP(*c->next) : 1);
}

/* ---- values ---------------------------------------------------------------------------------------- */

INLINE struct core_value number(lua_Number n)
{
    return (struct core_value){.as.number = n, .type = LUA_TNUMBER};
}

INLINE struct core_value boolean(bool is_set)
{
    return (struct core_value){.as.boolean = is_set, .type = LUA_TBOOLEAN};
}

INLINE bool is_true(const struct core_value *v)
{
    return v->type != LUA_TNIL && (v->type != LUA_TBOOLEAN || v->as.boolean != 0);
}

INLINE bool both_are(int type, const struct core_value *a, const struct core_value *b)
{
    return a->type == type && b->type == type;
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

/* Converts both operands in place. If that fails, the library will convert them again, so the steps are refunded. */
static bool coerce(struct script_heap *heap, struct core_value operands[2])
{
    uint64_t work = heap->work;

    if (luaV_tonumber(operands, operands) && luaV_tonumber(operands + 1, operands + 1))
        return true;
    heap->work = work;
    return false;
}

/* op is that of the instruction, as a constant. */
INLINE enum verdict try_arithmetic(const struct cursor *c, uint32_t i, enum opcode op)
{
    const struct core_value *a = operand(c, B(i)), *b = op == OP_UNM ? a : operand(c, C(i));
    struct core_value copies[2];

    if (__builtin_expect(both_are(LUA_TNUMBER, a, b), true))
        return assign(c, A(i), number(calculate(op, a->as.number, b->as.number)));
    copies[0] = *a;
    copies[1] = *b;
    if (!coerce(c->thread->global->machine->heap, copies))
        return DECLINED;
    return assign(c, A(i), number(calculate(op, copies[0].as.number, copies[1].as.number)));
}

INLINE enum verdict try_comparison(struct cursor *c, uint32_t i, enum opcode op)
{
    const struct core_value *a = operand(c, B(i)), *b = operand(c, C(i));
    bool holds;

    if (both_are(LUA_TNUMBER, a, b)) {
        lua_Number x = a->as.number, y = b->as.number;

        return branch(c, (op == OP_EQ ? x == y : op == OP_LT ? x < y : x <= y) == A(i));
    }
    if (op == OP_EQ)
        holds = a->type == b->type && luaV_equalval(suspend(c), a, b);
    else if (op == OP_LT)
        holds = luaV_lessthan(suspend(c), a, b);
    else if (both_are(LUA_TSTRING, a, b))
        holds = !luaV_lessthan(suspend(c), b, a); /* the steps depend on the length of b, and in the library on a */
    else
        return DECLINED;
    (void)resume(c);
    return branch(c, holds == A(i));
}

INLINE enum verdict try_length(const struct cursor *c, uint32_t to, const struct core_value *v)
{
    if (v->type == LUA_TSTRING)
        return assign(c, to, number((lua_Number)((const struct core_string *)v->as.object)->len));
    return v->type == LUA_TTABLE ? assign(c, to, number(luaH_getn(v->as.object))) : DECLINED;
}

INLINE enum verdict test_and_assign(struct cursor *c, uint32_t i, const struct core_value *v)
{
    if (is_true(v) != C(i))
        return branch(c, false);
    (void)assign(c, A(i), *v);
    return branch(c, true);
}

/* A numeric loop has four registers: the counter, the limit, the step, and the script's variable. The library would
 * raise the same errors, but with other allocations than those of a formatted message. */
INLINE enum verdict enter_loop(struct cursor *c, uint32_t i)
{
    static const char *const roles[] = {"initial value", "limit", "step"};
    struct core_value *loop = c->registers + A(i), *v = loop;

    while (v < loop + 3 && (v->type == LUA_TNUMBER || luaV_tonumber(v, v)))
        v++;
    if (v < loop + 3)
        luaG_runerror(suspend(c), "'for' %s must be a number", roles[v - loop]);
    loop[0].as.number -= loop[2].as.number;
    return skip(c, JUMP(i));
}

INLINE enum verdict repeat(struct cursor *c, uint32_t i)
{
    const struct core_value *loop = c->registers + A(i);
    lua_Number limit = loop[1].as.number, step = loop[2].as.number, counter = loop[0].as.number + step;

    if (!(step > 0 ? counter <= limit : counter >= limit))
        return DONE;
    (void)assign(c, A(i), number(counter));
    (void)assign(c, A(i) + 3, number(counter));
    return skip(c, JUMP(i));
}

/* ---- variables and tables -------------------------------------------------------------------------- */

INLINE enum verdict clear(const struct cursor *c, uint32_t first, uint32_t last)
{
    for (uint32_t at = first; at <= last; at++)
        c->registers[at].type = LUA_TNIL;
    return DONE;
}

/* Declined if the collector may have to learn of the reference. */
INLINE enum verdict try_upvalue(const struct core_upvalue *upvalue, const struct core_value *v)
{
    if (v->type >= LUA_TSTRING && (upvalue->header.marked & BLACK_BIT))
        return DECLINED;
    *upvalue->value = *v;
    return DONE;
}

/* The value for a string key or for an index of the array part, or NULL for any other key. */
INLINE const struct core_value *peek(struct core_table *t, const struct core_value *key)
{
    if (key->type == LUA_TSTRING)
        return luaH_getstr(t, key->as.object);
    if (key->type != LUA_TNUMBER || !(key->as.number >= 1 && key->as.number <= t->n_array))
        return NULL;
    return (int)key->as.number == key->as.number ? &t->array[(int)key->as.number - 1] : NULL;
}

INLINE enum verdict read_field(struct cursor *c, uint32_t to, const struct core_value *table,
                               const struct core_value *key)
{
    const struct core_value *found = table->type == LUA_TTABLE ? peek(table->as.object, key) : NULL;

    if (found && found->type != LUA_TNIL)
        return assign(c, to, *found);
    luaV_gettable(suspend(c), table, key, c->registers + to);
    return resume(c);
}

INLINE enum verdict read_global(struct cursor *c, uint32_t i)
{
    struct core_value globals = {.as.object = c->closure->globals, .type = LUA_TTABLE};

    return read_field(c, A(i), &globals, c->constants + BX(i));
}

INLINE enum verdict write_field(struct cursor *c, uint32_t i)
{
    luaV_settable(suspend(c), c->registers + A(i), operand(c, B(i)), operand(c, C(i)));
    return resume(c);
}

/* ---- calls ----------------------------------------------------------------------------------------- */

/* A list of values begins at register A. Its length is in an operand, where 0 means that the top of the stack marks
 * its end. Between instructions that pass no such list, the top is that of the frame. */
INLINE void begin_list(const struct cursor *c, uint32_t i, int extra)
{
    if (B(i) != 0)
        c->thread->top = c->registers + A(i) + B(i) + extra;
}

INLINE void end_list(struct core_state *thread, bool has_length)
{
    if (has_length)
        thread->top = thread->frame->top;
}

INLINE enum verdict call(struct cursor *c, uint32_t i)
{
    int outcome;

    begin_list(c, i, 0);
    outcome = luaD_precall(suspend(c), c->registers + A(i), (int)C(i) - 1);
    if (outcome != CALL_RAN_C)
        return outcome == CALL_ENTERED_LUA ? CALLED : YIELDED;
    end_list(c->thread, C(i) != 0);
    return resume(c);
}

/* A generic loop has three hidden registers, which form a call of its iterator. The results of a copy of that call are
 * the script's variables, and the first of them is also the last argument of the next call. */
INLINE enum verdict iterate(struct cursor *c, uint32_t i)
{
    uint32_t variables = A(i) + 3;

    memcpy(c->registers + variables, c->registers + A(i), 3 * sizeof *c->registers);
    c->thread->top = c->registers + variables + 3;
    lua_call(suspend(c), 2, (int)C(i));
    end_list(c->thread, true);
    (void)resume(c);
    if (c->registers[variables].type == LUA_TNIL)
        return branch(c, false);
    (void)assign(c, variables - 1, c->registers[variables]);
    return branch(c, true);
}

/* is_last: the caller is not run by this invocation of the loop. */
INLINE enum verdict leave(const struct cursor *c, uint32_t i, bool is_last)
{
    begin_list(c, i, -1);
    if (c->thread->open_upvalues)
        luaF_close(suspend(c), c->registers);
    end_list(c->thread, luaD_poscall((lua_State *)c->thread, c->registers + A(i)) && !is_last);
    return RETURNED;
}

/* ---- the loop -------------------------------------------------------------------------------------- */

INLINE enum verdict attempt(struct cursor *c, uint32_t i, int n_frames)
{
    const struct core_value *r = c->registers;

    /* clang-format off */
    switch (OPCODE(i)) {
    case OP_MOVE:      return assign(c, A(i), r[B(i)]);
    case OP_LOADK:     return assign(c, A(i), c->constants[BX(i)]);
    case OP_GETUPVAL:  return assign(c, A(i), *c->closure->upvalues[B(i)]->value);
    case OP_NOT:       return assign(c, A(i), boolean(!is_true(r + B(i))));
    case OP_LOADBOOL:  (void)assign(c, A(i), boolean(B(i) != 0)); return skip(c, C(i) != 0);
    case OP_LOADNIL:   return clear(c, A(i), B(i));
    case OP_SETUPVAL:  return try_upvalue(c->closure->upvalues[B(i)], r + A(i));

    case OP_ADD:       return try_arithmetic(c, i, OP_ADD);
    case OP_SUB:       return try_arithmetic(c, i, OP_SUB);
    case OP_MUL:       return try_arithmetic(c, i, OP_MUL);
    case OP_DIV:       return try_arithmetic(c, i, OP_DIV);
    case OP_MOD:       return try_arithmetic(c, i, OP_MOD);
    case OP_POW:       return try_arithmetic(c, i, OP_POW);
    case OP_UNM:       return try_arithmetic(c, i, OP_UNM);
    case OP_LEN:       return try_length(c, A(i), r + B(i));

    case OP_JMP:       return skip(c, JUMP(i));
    case OP_FORPREP:   return enter_loop(c, i);
    case OP_FORLOOP:   return repeat(c, i);
    case OP_TEST:      return branch(c, is_true(r + A(i)) == C(i));
    case OP_TESTSET:   return test_and_assign(c, i, r + B(i));
    case OP_EQ:        return try_comparison(c, i, OP_EQ);
    case OP_LT:        return try_comparison(c, i, OP_LT);
    case OP_LE:        return try_comparison(c, i, OP_LE);

    case OP_GETGLOBAL: return read_global(c, i);
    case OP_SELF:      (void)assign(c, A(i) + 1, r[B(i)]); return read_field(c, A(i), r + B(i), operand(c, C(i)));
    case OP_GETTABLE:  return read_field(c, A(i), r + B(i), operand(c, C(i)));
    case OP_SETTABLE:  return write_field(c, i);
    case OP_CALL:      return call(c, i);
    case OP_TFORLOOP:  return iterate(c, i);
    case OP_RETURN:    return leave(c, i, n_frames == 1);
    }
    /* clang-format on */
    return DECLINED;
}

/* Once the run is over, every instruction calls the hook. */
INLINE void count_instruction(struct cursor *c)
{
    if (__builtin_expect(--c->thread->hook_period != 0, true))
        return;
    c->thread->hook_period = c->thread->global->machine->over == OVER_NOT ? HOOK_STEPS : 1;
    call_count_hook(suspend(c));
    (void)resume(c);
}

/* Runs until the innermost n_frames functions have returned, or the thread yields. */
void WRAP(luaV_execute)(lua_State *L, int n_frames)
{
    if (is_legacy(L)) {
        REAL(luaV_execute)(L, n_frames);
        return;
    }
    for (;;) {
        struct cursor c = cursor_of(state_of(L));
        enum verdict verdict;

        do {
            uint32_t instruction = *c.next++;

            count_instruction(&c);
            verdict = attempt(&c, instruction, n_frames);
        } while (verdict == DONE);
        if (verdict == CALLED)
            n_frames++;
        else if (verdict == YIELDED || (verdict == RETURNED ? --n_frames == 0 : !step_library(c.thread, c.next - 1)))
            return;
    }
}
