/* pattern_program.h: a pattern as a nondeterministic automaton, which pattern_parse.c builds for pattern.c. */
#ifndef HF_GROUP_PATTERN_PROGRAM_H
#define HF_GROUP_PATTERN_PROGRAM_H

#include "group/pattern.h"

#define PATTERN_TOO_COMPLEX "the pattern is too complex"

/* A set of ASCII characters. No other character can occur in a name. */
struct pattern_set {
    uint64_t bits[2];
};
static inline bool pattern_set_has(const struct pattern_set *set, unsigned c)
{
    return set->bits[c / 64] >> c % 64 & 1;
}

/* Properties of a position in a name. */
enum pattern_condition {
    PATTERN_AT_BEGIN = 1 << 0,
    PATTERN_AT_END = 1 << 1,
    PATTERN_AT_BOUNDARY = 1 << 2, /* of a word */
    PATTERN_AT_NO_BOUNDARY = 1 << 3,
};

enum pattern_op {
    PATTERN_CHARACTER, /* consumes a character of `set` */
    PATTERN_ASSERT,    /* continues if `condition` holds */
    PATTERN_JUMP,
    PATTERN_FORK, /* both continues and jumps */
    PATTERN_MATCH,
};

struct pattern_instruction {
    enum pattern_op op;
    union {
        struct pattern_set set;
        enum pattern_condition condition;
        int32_t distance; /* relative, so that instructions can be copied */
    };
};

struct pattern_program {
    struct pattern_instruction *code; /* the last one is the only PATTERN_MATCH */
    uint32_t n;
    uint64_t n_steps; /* the work so far */
    bool has_boundaries;
};

/* Fills a zeroed program, and returns an error or NULL. The caller frees the code in both cases. */
const char *pattern_parse(struct hf_slice text, struct pattern_program *program);

#endif
