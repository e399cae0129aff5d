/* pattern_parse.c: RE2's syntax. Only whether a name matches is of interest, so captures and greediness have no effect.
 * Names contain no line breaks, so the flags m and s have none either. */
#include "group/pattern_program.h"

#include "base/mem.h"
#include "base/utf8.h"
#include "base/util.h"

#define UNLIMITED  UINT32_MAX
#define CODE_MAX   0x10ffffu
#define BAD_ESCAPE "invalid escape sequence"

struct parser {
    struct hf_slice rest;
    struct pattern_program *program;
    uint32_t capacity;
    bool ignores_case;
    const char *error;
};

/* The first error wins. Parsing ends because no text remains. */
static void fail(struct parser *p, const char *error)
{
    if (p->error == NULL)
        p->error = error;
    p->rest.len = 0;
}

/* ---- text ---------------------------------------------------------------------------------------- */

static bool sees(const struct parser *p, const char *text)
{
    return hf_has_prefix_str(p->rest, text);
}

static void skip(struct parser *p, size_t n)
{
    p->rest = hf_slice(p->rest.ptr + n, p->rest.len - n);
}

static bool consume(struct parser *p, const char *text)
{
    if (!sees(p, text))
        return false;
    skip(p, strlen(text));
    return true;
}

/* Returns 0 at the end. */
static uint32_t next_character(struct parser *p)
{
    uint32_t c = 0;

    if (p->rest.len != 0)
        skip(p, hf_utf8_decode(p->rest, &c));
    return c;
}

/* Returns the text before `end` and skips both, or returns false if `end` does not occur. */
static bool take_until(struct parser *p, const char *end, struct hf_slice *text)
{
    struct hf_slice start = p->rest;

    for (; p->rest.len != 0; skip(p, 1), p->program->n_steps++) {
        *text = hf_slice(start.ptr, start.len - p->rest.len);
        if (consume(p, end))
            return true;
    }
    p->rest = start;
    return false;
}

/* Reads at most n_max digits and returns their number. The value stops growing above CODE_MAX. */
static size_t read_digits(struct parser *p, unsigned base, size_t n_max, uint32_t *value)
{
    size_t n = 0;

    for (*value = 0; n < n_max && p->rest.len != 0; n++, skip(p, 1)) {
        int digit = hf_hex_digit(p->rest.ptr[0]);

        if (digit < 0 || (unsigned)digit >= base)
            break;
        if (*value <= CODE_MAX)
            *value = *value * base + (unsigned)digit;
    }
    return n;
}

static bool is_alphanumeric(uint32_t c)
{
    return (c >= '0' && c <= '9') || (c >= 'A' && c <= 'Z') || (c >= 'a' && c <= 'z');
}

/* Reads a character or its escape sequence. */
static uint32_t parse_character(struct parser *p)
{
    uint32_t c;

    if (!consume(p, "\\"))
        return next_character(p);
    if (p->rest.len == 0) {
        fail(p, "the pattern ends with a backslash");
        return 0;
    }
    size_t n_digits = read_digits(p, 8, 3, &c);

    if (n_digits == 1 && c != 0) {
        fail(p, "backreferences are not supported");
    } else if (n_digits != 0) {
        return c;
    } else if (consume(p, "x{")) {
        if (read_digits(p, 16, SIZE_MAX, &c) == 0 || c > CODE_MAX || !consume(p, "}"))
            fail(p, BAD_ESCAPE);
    } else if (consume(p, "x")) {
        if (read_digits(p, 16, 2, &c) != 2)
            fail(p, BAD_ESCAPE);
    } else {
        c = next_character(p);
        for (const char *pair = "a\af\fn\nr\rt\tv\v"; *pair != '\0'; pair += 2) {
            if (c == (uint32_t)pair[0])
                return (uint32_t)pair[1];
        }
        if (c > 127 || is_alphanumeric(c))
            fail(p, BAD_ESCAPE);
    }
    return c;
}

/* ---- sets of characters -------------------------------------------------------------------------- */

/* The ranges are pairs of characters, and are exact only for the characters of names. */
struct named_class {
    const char *name, *ranges;
};
static const struct named_class perl_classes[] = {{"d", "09"}, {"s", ""}, {"w", "09AZaz__"}, {NULL, NULL}};
static const struct named_class posix_classes[] = {
    {"alnum", "09AZaz"}, {"alpha", "AZaz"},    {"ascii", "!~"},      {"blank", ""},   {"cntrl", ""},
    {"digit", "09"},     {"graph", "!~"},      {"lower", "az"},      {"print", "!~"}, {"punct", "-.__"},
    {"space", ""},       {"word", "09AZaz__"}, {"xdigit", "09AFaf"}, {"upper", "AZ"}, {NULL, NULL}};
static const struct named_class unicode_classes[] = {
    {"Any", "!~"}, {"Common", "-9__"}, {"Latin", "AZaz"}, {"L", "AZaz"}, {"Ll", "az"}, {"Lu", "AZ"},
    {"N", "09"},   {"Nd", "09"},       {"P", "-.__"},     {"Pc", "__"},  {"Pd", "--"}, {"Po", ".."},
    {"C", ""},     {"M", ""},          {"S", ""},         {"Z", ""},     {NULL, NULL}};

static void add_character(const struct parser *p, struct pattern_set *set, uint32_t c)
{
    set->bits[c / 64] |= 1ull << c % 64;
    if (p->ignores_case && c >= 'A' && is_alphanumeric(c))
        set->bits[1] |= 1ull << (c ^ 0x20) % 64;
}

static void add_range(const struct parser *p, struct pattern_set *set, uint32_t first, uint32_t last)
{
    for (uint32_t c = first; c <= last && c < 128; c++)
        add_character(p, set, c);
    /* Unicode folds the long s and the Kelvin sign to ASCII letters. */
    if (p->ignores_case && first <= 0x17f && last >= 0x17f)
        add_character(p, set, 's');
    if (p->ignores_case && first <= 0x212a && last >= 0x212a)
        add_character(p, set, 'k');
}

static void add_class(struct parser *p, struct pattern_set *set, const struct named_class *table, struct hf_slice name,
                      bool is_negated)
{
    struct pattern_set members = {{0}};

    if (name.len != 0 && name.ptr[0] == '^') {
        name = hf_slice(name.ptr + 1, name.len - 1);
        is_negated = !is_negated;
    }
    while (table->name != NULL && !hf_slice_eq(name, hf_slice_str(table->name)))
        table++;
    if (table->name == NULL) {
        fail(p, "unknown or unsupported character class");
        return;
    }
    for (const char *r = table->ranges; *r != '\0'; r += 2)
        add_range(p, &members, (uint32_t)r[0], (uint32_t)r[1]);
    for (int i = 0; i < 2; i++)
        set->bits[i] |= is_negated ? ~members.bits[i] : members.bits[i];
}

/* Reads a class such as \d or \p{Lu}, if one follows. */
static bool parse_escaped_class(struct parser *p, struct pattern_set *set)
{
    uint8_t letter = p->rest.len >= 2 && sees(p, "\\") ? p->rest.ptr[1] : 0, lower = letter | 0x20;
    struct hf_slice name = hf_slice(&lower, 1);

    if (lower != 'd' && lower != 's' && lower != 'w' && lower != 'p')
        return false;
    skip(p, 2);
    if (lower == 'p' && consume(p, "{")) {
        if (!take_until(p, "}", &name))
            fail(p, "missing closing }");
    } else if (lower == 'p') {
        name = hf_slice(p->rest.ptr, p->rest.len != 0);
        next_character(p);
    }
    add_class(p, set, lower == 'p' ? unicode_classes : perl_classes, name, letter != lower);
    return true;
}

/* Reads a class such as [:alpha:], if one follows. */
static bool parse_posix_class(struct parser *p, struct pattern_set *set)
{
    struct hf_slice start = p->rest, name;

    if (consume(p, "[:") && take_until(p, ":]", &name)) {
        add_class(p, set, posix_classes, name, false);
        return true;
    }
    p->rest = start;
    return false;
}

/* Begins after the opening bracket. */
static void parse_brackets(struct parser *p, struct pattern_set *set)
{
    bool is_negated = consume(p, "^");

    do {
        if (p->rest.len == 0 || p->program->n_steps > GROUP_PATTERN_STEPS_MAX) {
            fail(p, p->rest.len == 0 ? "missing closing ]" : PATTERN_TOO_COMPLEX);
            return;
        }
        if (parse_posix_class(p, set) || parse_escaped_class(p, set))
            continue;
        uint32_t first = parse_character(p), last = first;

        if (p->rest.len > 1 && !sees(p, "-]") && consume(p, "-"))
            last = parse_character(p);
        if (last < first)
            fail(p, "a range of characters ends before it begins");
        add_range(p, set, first, last);
    } while (!consume(p, "]"));
    for (int i = 0; i < 2 && is_negated; i++)
        set->bits[i] = ~set->bits[i];
}

/* ---- instructions -------------------------------------------------------------------------------- */

static void emit(struct parser *p, const struct pattern_instruction *code, uint32_t n)
{
    struct pattern_program *program = p->program;

    program->n_steps += n + 1;
    if (program->n + n > GROUP_PATTERN_INSTRUCTIONS_MAX || program->n_steps > GROUP_PATTERN_STEPS_MAX)
        fail(p, PATTERN_TOO_COMPLEX);
    if (p->error != NULL)
        return;
    if (program->n + n > p->capacity) {
        p->capacity = 2 * (program->n + n);
        program->code = hf_realloc(program->code, p->capacity * sizeof *code);
    }
    memcpy(program->code + program->n, code, n * sizeof *code);
    program->n += n;
}

static void emit_jump(struct parser *p, enum pattern_op op, uint32_t target)
{
    struct pattern_instruction jump = {.op = op, .distance = (int32_t)target - (int32_t)p->program->n};

    emit(p, &jump, 1);
}

static void emit_literal(struct parser *p, uint32_t c)
{
    struct pattern_instruction literal = {.op = PATTERN_CHARACTER};

    add_range(p, &literal.set, c, c);
    emit(p, &literal, 1);
}

/* Replaces the instructions from `start` on with their repetition. */
static void repeat(struct parser *p, uint32_t start, uint32_t min, uint32_t max)
{
    struct pattern_program *program = p->program;
    uint32_t n = program->n - start;
    struct pattern_instruction *operand = hf_memdup(program->code + start, n * sizeof *operand);

    program->n = start;
    for (uint32_t i = 0; i < min; i++)
        emit(p, operand, n);
    if (max != UNLIMITED) {
        uint32_t end = program->n + (max - min) * (n + 1);

        for (uint32_t i = min; i < max; i++) {
            emit_jump(p, PATTERN_FORK, end);
            emit(p, operand, n);
        }
    } else {
        if (min == 0) {
            emit_jump(p, PATTERN_FORK, start + n + 2);
            emit(p, operand, n);
        }
        emit_jump(p, PATTERN_FORK, program->n - n);
    }
    hf_free(operand);
}

/* ---- expressions --------------------------------------------------------------------------------- */

static bool read_count(struct parser *p, uint32_t *count)
{
    bool has_zero = sees(p, "0");
    size_t n_digits = read_digits(p, 10, SIZE_MAX, count);

    return n_digits == 1 || (n_digits > 1 && !has_zero);
}

/* Reads a repetition operator, if one follows. A brace that does not begin one is an ordinary character. */
static bool parse_repetition(struct parser *p, uint32_t *min, uint32_t *max)
{
    struct hf_slice start = p->rest;

    *min = sees(p, "+");
    *max = sees(p, "?") ? 1 : UNLIMITED;
    if (!consume(p, "*") && !consume(p, "+") && !consume(p, "?")) {
        bool is_valid = consume(p, "{") && read_count(p, min);

        if (!consume(p, ","))
            *max = *min;
        else if (!sees(p, "}"))
            is_valid = is_valid && read_count(p, max);
        if (!is_valid || !consume(p, "}")) {
            p->rest = start;
            return false;
        }
        if (*min > *max || (*max == UNLIMITED ? *min : *max) > GROUP_PATTERN_REPEAT_MAX)
            fail(p, "invalid repeat count");
    }
    consume(p, "?");
    return true;
}

static void parse_alternatives(struct parser *p, unsigned depth);

static void parse_capture_name(struct parser *p)
{
    struct hf_slice name;
    bool is_valid = take_until(p, ">", &name) && name.len != 0;

    for (size_t i = 0; is_valid && i < name.len; i++)
        is_valid = is_alphanumeric(name.ptr[i]) || name.ptr[i] == '_';
    if (!is_valid)
        fail(p, "invalid name of a group");
}

/* Returns whether there was a flag. */
static bool parse_flags(struct parser *p, bool value)
{
    size_t len = p->rest.len;

    do {
        while (consume(p, "i"))
            p->ignores_case = value;
    } while (consume(p, "m") || consume(p, "s") || consume(p, "U"));
    return p->rest.len != len;
}

/* Begins after the opening parenthesis. Returns false if the group only sets flags, which then remain in effect. */
static bool parse_group(struct parser *p, unsigned depth)
{
    bool ignored_case = p->ignores_case;

    if (sees(p, "?=") || sees(p, "?!") || sees(p, "?<=") || sees(p, "?<!")) {
        fail(p, "lookahead and lookbehind are not supported");
    } else if (consume(p, "?P<") || consume(p, "?<")) {
        parse_capture_name(p);
    } else if (consume(p, "?")) {
        parse_flags(p, true);
        bool is_valid = !consume(p, "-") || parse_flags(p, false);

        if (is_valid && consume(p, ")"))
            return false;
        if (!is_valid || !consume(p, ":"))
            fail(p, "invalid flags after (?");
    }
    if (depth == GROUP_PATTERN_DEPTH_MAX) {
        fail(p, "the parentheses are nested too deeply");
        return true;
    }
    parse_alternatives(p, depth + 1);
    if (!consume(p, ")"))
        fail(p, "missing closing )");
    p->ignores_case = ignored_case;
    return true;
}

/* Reads an assertion or a set of characters. */
static void parse_single(struct parser *p)
{
    struct pattern_instruction one = {.op = PATTERN_ASSERT};

    if (consume(p, "^") || consume(p, "\\A")) {
        one.condition = PATTERN_AT_BEGIN;
    } else if (consume(p, "$") || consume(p, "\\z")) {
        one.condition = PATTERN_AT_END;
    } else if (sees(p, "\\b") || sees(p, "\\B")) {
        one.condition = sees(p, "\\b") ? PATTERN_AT_BOUNDARY : PATTERN_AT_NO_BOUNDARY;
        p->program->has_boundaries = true;
        skip(p, 2);
    } else {
        one.op = PATTERN_CHARACTER;
        if (consume(p, ".")) {
            add_range(p, &one.set, 0, CODE_MAX);
        } else if (consume(p, "[")) {
            parse_brackets(p, &one.set);
        } else if (!parse_escaped_class(p, &one.set)) {
            emit_literal(p, parse_character(p));
            return;
        }
    }
    emit(p, &one, 1);
}

static void parse_sequence(struct parser *p, unsigned depth)
{
    uint32_t operand = UNLIMITED, min, max; /* the first instruction of what an operator would repeat */
    bool was_repeated = false;

    while (p->rest.len != 0 && !sees(p, "|") && !sees(p, ")")) {
        uint32_t start = p->program->n;
        bool is_repeated = parse_repetition(p, &min, &max);

        if (is_repeated) {
            if (operand == UNLIMITED)
                fail(p, "a repetition operator has nothing to repeat; write .* for any text");
            if (was_repeated)
                fail(p, "a repetition operator follows another");
            if (p->error == NULL)
                repeat(p, operand, min, max);
        } else if (consume(p, "\\Q")) {
            while (p->rest.len != 0 && !consume(p, "\\E")) {
                operand = p->program->n;
                emit_literal(p, next_character(p));
            }
        } else if (!consume(p, "(")) {
            parse_single(p);
            operand = start;
        } else if (parse_group(p, depth)) {
            operand = start;
        }
        was_repeated = is_repeated;
    }
}

/* Each alternative begins with a fork to the next one, and ends with a jump to the end. */
static void parse_alternatives(struct parser *p, unsigned depth)
{
    struct pattern_program *program = p->program;
    uint32_t first = program->n, last;

    for (;;) {
        last = program->n;
        emit_jump(p, PATTERN_JUMP, last + 1);
        parse_sequence(p, depth);
        if (!consume(p, "|"))
            break;
        emit_jump(p, PATTERN_JUMP, program->n);
        if (p->error != NULL)
            return;
        program->code[last].op = PATTERN_FORK;
        program->code[last].distance = (int32_t)(program->n - last);
    }
    while (p->error == NULL && first != last) {
        first += (uint32_t)program->code[first].distance;
        program->code[first - 1].distance = (int32_t)(program->n - (first - 1));
    }
}

const char *pattern_parse(struct hf_slice text, struct pattern_program *program)
{
    struct parser p = {.rest = text, .program = program};
    struct pattern_instruction match = {.op = PATTERN_MATCH};

    if (text.len > GROUP_PATTERN_BYTES_MAX)
        return "the pattern is too long";
    if (hf_utf8_valid_len(text) != text.len)
        return "the pattern is not valid UTF-8";
    parse_alternatives(&p, 0);
    if (p.rest.len != 0)
        fail(&p, "unexpected )");
    emit(&p, &match, 1);
    return p.error;
}
