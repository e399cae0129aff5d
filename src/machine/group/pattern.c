/* pattern.c: the subset construction of a deterministic automaton from a pattern's program.
 *
 * The automaton is built in full, so that a pattern that would be slow to match is refused when it is submitted. */
#include "group/pattern_program.h"

#include "base/mem.h"
#include "base/table.h"

#include <stdlib.h>

/* The characters of names. */
static const char alphabet[] = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz_-.";
#define ALPHABET_SIZE (sizeof alphabet - 1)

/* Of the work that n_steps omits. */
#define STEPS_OF_A_STATE UINT64_C(30)
#define STEPS_OF_A_BYTE  10u

/* State 0 matches nothing, and state 1 is the start. Characters that the pattern does not distinguish share a column.
 * Column 0 is for the end of the name, and contains whether it matches. */
struct group_pattern {
    uint8_t column_of[256]; /* 0 if no name has the character */
    uint32_t n_columns;
    uint16_t *next; /* a row for each state */
};

struct state {
    struct hf_table_link link;
    uint32_t number, n_words;
    uint16_t words[]; /* whether a word character precedes, then the active instructions in ascending order */
};

struct builder {
    struct pattern_program program;
    struct group_pattern *pattern;
    uint8_t sample[ALPHABET_SIZE + 1]; /* a character of each column */
    struct hf_table by_words;
    struct state **states;
    uint32_t n_states, capacity;

    /* These have room for all instructions. */
    uint32_t *seen; /* equals `search` if the last search reached the instruction */
    uint32_t search;
    uint16_t *stack, *found, *words;
    uint32_t n_found;
    bool *accepts_rest; /* the instruction is like the dot in a final .* */
};

static bool is_word(unsigned c)
{
    return c != '-' && c != '.';
}

static bool is_within_limits(const struct builder *b)
{
    return b->program.n_steps <= GROUP_PATTERN_STEPS_MAX && b->n_states <= GROUP_PATTERN_STATES_MAX;
}

/* Separates the characters of a set from the others in their columns. */
static void split_columns(struct builder *b, const struct pattern_set *set)
{
    uint8_t renumbered[ALPHABET_SIZE + 1][2] = {{0}}, n = 1;

    for (const uint8_t *c = (const uint8_t *)alphabet; *c != '\0'; c++) {
        uint8_t *column = &renumbered[b->pattern->column_of[*c]][pattern_set_has(set, *c)];

        if (*column == 0) {
            b->sample[n] = *c;
            *column = n++;
        }
        b->pattern->column_of[*c] = *column;
    }
    b->pattern->n_columns = n;
}

static void choose_columns(struct builder *b)
{
    struct pattern_set separators = {{1ull << '-' | 1ull << '.', 0}};

    split_columns(b, &separators);
    for (uint32_t i = 0; i < b->program.n; i++) {
        if (b->program.code[i].op == PATTERN_CHARACTER)
            split_columns(b, &b->program.code[i].set);
    }
}

static void visit(struct builder *b, int32_t at, uint32_t *height)
{
    if (b->seen[at] != b->search) {
        b->seen[at] = b->search;
        b->stack[(*height)++] = (uint16_t)at;
    }
}

/* Follows all paths that consume no character, and lists the PATTERN_CHARACTER instructions at their ends in `found`.
 * Returns whether one ends at PATTERN_MATCH. */
static bool search(struct builder *b, const uint16_t *from, uint32_t n, unsigned conditions)
{
    uint32_t height = 0;

    b->search++;
    b->n_found = 0;
    for (uint32_t i = 0; i < n; i++)
        visit(b, from[i], &height);
    for (; height > 0; b->program.n_steps++) {
        uint16_t at = b->stack[--height];
        const struct pattern_instruction *in = &b->program.code[at];

        if (in->op == PATTERN_CHARACTER)
            b->found[b->n_found++] = at;
        if (in->op == PATTERN_JUMP || in->op == PATTERN_FORK)
            visit(b, at + in->distance, &height);
        if (in->op == PATTERN_FORK || (in->op == PATTERN_ASSERT && (in->condition & conditions)))
            visit(b, at + 1, &height);
    }
    return b->seen[b->program.n - 1] == b->search;
}

/* Once a final .* is active, nothing else matters. Otherwise .*a.*|.*b.*|... would need a state for each subset. */
static void find_final_loops(struct builder *b)
{
    for (uint32_t i = 0; i < b->program.n && is_within_limits(b); i++) {
        bool is_dot = b->program.code[i].op == PATTERN_CHARACTER;
        uint16_t next = (uint16_t)(i + 1);

        for (uint32_t column = 1; is_dot && column < b->pattern->n_columns; column++)
            is_dot = pattern_set_has(&b->program.code[i].set, b->sample[column]);
        if (is_dot && search(b, &next, 1, PATTERN_AT_END)) {
            search(b, &next, 1, 0);
            b->accepts_rest[i] = b->seen[i] == b->search;
        }
    }
}

/* Returns the number of the state that `words` describes, and adds it if it is new. */
static uint16_t find_state(struct builder *b, uint32_t n_words)
{
    size_t size = n_words * sizeof *b->words;
    uint64_t hash = 0;
    struct state *s;

    for (uint32_t i = 0; i < n_words; i++) {
        hash = (hash + b->words[i] + 1) * 0x9e3779b97f4a7c15ull;
        hash ^= hash >> 32;
    }
    for (s = hf_table_find(&b->by_words, hash); s != NULL; s = hf_table_find_next(&s->link)) {
        if (s->n_words == n_words && memcmp(s->words, b->words, size) == 0)
            return (uint16_t)s->number;
    }
    s = hf_malloc(sizeof *s + size);
    s->number = b->n_states;
    s->n_words = n_words;
    memcpy(s->words, b->words, size);
    hf_table_add(&b->by_words, &s->link, hash);
    if (b->n_states == b->capacity) {
        b->capacity = b->capacity == 0 ? 16 : 2 * b->capacity;
        b->states = hf_realloc(b->states, b->capacity * sizeof(struct state *));
    }
    b->states[b->n_states++] = s;
    return (uint16_t)s->number;
}

static int compare_instructions(const void *a, const void *b)
{
    return *(const uint16_t *)a - *(const uint16_t *)b;
}

static unsigned conditions_before(const struct state *s, bool is_word_next)
{
    return (s->number == 1 ? PATTERN_AT_BEGIN : 0u) |
           (s->words[0] != is_word_next ? PATTERN_AT_BOUNDARY : PATTERN_AT_NO_BOUNDARY);
}

/* Fills the columns either of the word characters or of the others. */
static void add_transitions(struct builder *b, const struct state *s, bool is_word_next, uint16_t *row)
{
    search(b, s->words + 1, s->n_words - 1, conditions_before(s, is_word_next));
    qsort(b->found, b->n_found, sizeof *b->found, compare_instructions);
    b->program.n_steps += 8ull * b->n_found; /* for sorting */
    for (uint32_t i = 0; i < b->n_found; i++) {
        if (b->accepts_rest[b->found[i]]) {
            b->found[0] = b->found[i];
            b->n_found = 1;
        }
    }
    for (uint32_t column = 1; column < b->pattern->n_columns; column++) {
        uint32_t n_words = 1;

        if (is_word(b->sample[column]) != is_word_next)
            continue;
        b->words[0] = is_word_next && b->program.has_boundaries;
        for (uint32_t i = 0; i < b->n_found; i++) {
            if (pattern_set_has(&b->program.code[b->found[i]].set, b->sample[column]))
                b->words[n_words++] = (uint16_t)(b->found[i] + 1);
        }
        b->program.n_steps += b->n_found + 1;
        row[column] = n_words == 1 ? 0 : find_state(b, n_words);
    }
}

static void build(struct builder *b)
{
    struct hf_buf rows = {0};
    uint32_t n = b->program.n;

    b->seen = hf_calloc(n, sizeof *b->seen);
    b->stack = hf_calloc(n, sizeof *b->stack);
    b->found = hf_calloc(n, sizeof *b->found);
    b->words = hf_calloc(n + 1, sizeof *b->words);
    b->accepts_rest = hf_calloc(n, sizeof *b->accepts_rest);
    choose_columns(b);
    find_final_loops(b);
    find_state(b, 1); /* no instruction */
    find_state(b, 2); /* instruction 0 */
    for (uint32_t i = 0; i < b->n_states && is_within_limits(b); i++) {
        const struct state *s = b->states[i];
        uint16_t row[ALPHABET_SIZE + 1];

        row[0] = search(b, s->words + 1, s->n_words - 1, conditions_before(s, false) | PATTERN_AT_END);
        add_transitions(b, s, false, row);
        add_transitions(b, s, true, row);
        hf_buf_put(&rows, row, b->pattern->n_columns * sizeof *row);
    }
    b->pattern->next = hf_memdup(rows.data, rows.len);
    hf_buf_free(&rows);
    for (uint32_t i = 0; i < b->n_states; i++)
        hf_free(b->states[i]);
    hf_free(b->states);
    hf_table_free(&b->by_words);
    hf_free(b->accepts_rest);
    hf_free(b->words);
    hf_free(b->found);
    hf_free(b->stack);
    hf_free(b->seen);
}

struct group_pattern *group_pattern_compile(struct hf_slice text, const char **error, uint64_t *n_steps)
{
    struct builder b = {0};

    *error = pattern_parse(text, &b.program);
    if (*error == NULL) {
        b.pattern = hf_calloc(1, sizeof *b.pattern);
        build(&b);
        if (!is_within_limits(&b)) {
            *error = PATTERN_TOO_COMPLEX;
            group_pattern_free(b.pattern);
            b.pattern = NULL;
        }
    }
    *n_steps = b.program.n_steps + STEPS_OF_A_STATE * b.n_states + STEPS_OF_A_BYTE * text.len;
    hf_free(b.program.code);
    return b.pattern;
}

bool group_pattern_matches(const struct group_pattern *pattern, struct hf_slice name)
{
    size_t state = 1;

    for (size_t i = 0; i < name.len && state != 0; i++) {
        uint8_t column = pattern->column_of[name.ptr[i]];

        state = column == 0 ? 0 : pattern->next[state * pattern->n_columns + column];
    }
    return pattern->next[state * pattern->n_columns] != 0;
}

void group_pattern_free(struct group_pattern *pattern)
{
    if (pattern != NULL)
        hf_free(pattern->next);
    hf_free(pattern);
}
