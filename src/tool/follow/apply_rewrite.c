/* apply_rewrite.c: see apply_rewrite.h. A source replicates only commands that have succeeded, so their conditions can
 * be dropped. A command that does not have the expected form is passed on unchanged, and the cluster refuses it. */
#include "follow/apply_rewrite.h"

#include "base/util.h"
#include "command/follow.h"

#define HEAD_MAX 24u

struct rewriting {
    const struct hf_slice *words;
    size_t n;
    size_t at; /* the words from here on follow the head */
    struct hf_slice head[HEAD_MAX];
    size_t n_head;
    size_t per;      /* the words of one element, if the command may be split */
    bool is_counted; /* the last word of the head is the number of elements */
    bool is_optional, is_dropped;
};

static bool is_at(const struct rewriting *r, size_t i, const char *word)
{
    return i < r->n && hf_slice_is(r->words[i], word);
}

/* Whether the next word is one of these, which end with NULL. */
static bool is_next(const struct rewriting *r, const char *const *words)
{
    while (*words && !is_at(r, r->at, *words))
        words++;
    return *words != NULL;
}
#define IS_NEXT(r, ...) is_next(r, (const char *const[]){__VA_ARGS__, NULL})

static void add(struct rewriting *r, const char *word)
{
    r->head[r->n_head++] = hf_slice_str(word);
}

/* Moves words to the head. Returns false if there are not that many, or the head is full. */
static bool keep(struct rewriting *r, size_t n)
{
    if (n > r->n - r->at || r->n_head + n >= HEAD_MAX)
        return false;
    while (n-- > 0)
        r->head[r->n_head++] = r->words[r->at++];
    return true;
}

/* ---- the rules: each returns false to leave the command unchanged -------------------------------- */

static bool drop(struct rewriting *r)
{
    r->is_dropped = true;
    return true;
}

static bool publish(struct rewriting *r)
{
    return is_at(r, 1, "__sentinel__:hello") && drop(r);
}

static bool restore_asking(struct rewriting *r)
{
    r->head[0] = hf_slice_str("RESTORE");
    return true;
}

static bool msetnx(struct rewriting *r)
{
    r->head[0] = hf_slice_str("MSET");
    return true;
}

/* GT and LT would compare times that were converted with different offsets of the clock. */
static bool pexpireat(struct rewriting *r)
{
    if (!keep(r, 1))
        return false;
    r->at = r->n;
    return true;
}

static bool zadd(struct rewriting *r)
{
    while (IS_NEXT(r, "NX", "XX", "GT", "LT", "CH"))
        if (!keep(r, 1))
            return false;
    return true;
}

/* Options, then FIELDS and their number. */
static bool fields(struct rewriting *r)
{
    bool is_set = is_at(r, 0, "HSETEX");

    while (!IS_NEXT(r, "FIELDS")) {
        if (is_set && IS_NEXT(r, "NX", "XX", "FNX", "FXX"))
            r->at++;
        else if (!keep(r, 1))
            return false;
    }
    r->is_counted = true;
    return keep(r, 2);
}

/* The source replaces an approximate threshold with the exact result, but leaves LIMIT, which a replica ignores. */
static bool take_trim(struct rewriting *r, bool *is_valid)
{
    if (IS_NEXT(r, "MAXLEN", "MINID"))
        *is_valid = keep(r, is_at(r, r->at + 1, "=") || is_at(r, r->at + 1, "~") ? 3 : 2);
    else if (IS_NEXT(r, "KEEPREF", "DELREF", "ACKED"))
        *is_valid = keep(r, 1);
    else if (IS_NEXT(r, "LIMIT") && r->at + 2 <= r->n)
        r->at += 2;
    else
        return false;
    return *is_valid;
}

static bool xtrim(struct rewriting *r)
{
    bool is_valid = true;

    while (take_trim(r, &is_valid))
        ;
    return is_valid;
}

/* Redis accepts the options in any order. They are sorted here: trimming, NOMKSTREAM, IDMP. */
static bool xadd(struct rewriting *r)
{
    size_t idmp_at = 0, idmp_words = 0, id_at;
    bool is_valid = true;

    add(r, HF_FOLLOW_XADD_OPTION);
    while (is_valid && r->at < r->n) {
        if (IS_NEXT(r, "NOMKSTREAM")) {
            r->at++;
        } else if (IS_NEXT(r, "IDMP", "IDMPAUTO")) {
            idmp_at = r->at;
            idmp_words = IS_NEXT(r, "IDMP") ? 3 : 2;
            r->at += idmp_words;
        } else if (!take_trim(r, &is_valid)) {
            break;
        }
    }
    id_at = r->at;
    if (!is_valid || id_at >= r->n)
        return false;
    if (idmp_words != 0 && is_at(r, id_at, "*")) /* a duplicate, for which the source has added nothing */
        return drop(r);
    r->at = idmp_at;
    is_valid = keep(r, idmp_words);
    r->at = id_at;
    return is_valid;
}

/* A producer's id may outlive its entry. */
static bool xidmprecord(struct rewriting *r)
{
    r->is_optional = true;
    return true;
}

/* Each shard of a Redis Cluster has its own copy of the libraries. */
static bool function(struct rewriting *r)
{
    if (is_at(r, 1, "LOAD") && r->n == 3) {
        add(r, "REPLACE");
    } else if (is_at(r, 1, "RESTORE") && (r->n == 3 || (r->n == 4 && is_at(r, 3, "APPEND"))) && keep(r, 1)) {
        add(r, "REPLACE");
        r->at = r->n;
    }
    r->is_optional = is_at(r, 1, "DELETE");
    return true;
}

static const struct rule {
    const char *name;
    size_t len;
    uint8_t n_head, per;
    bool (*adjust)(struct rewriting *r);
} rules[] = {
#define RULE(name, n_head, per, adjust) {(name), sizeof(name) - 1, (n_head), (per), (adjust)}
    RULE("ping", 1, 0, drop),
    RULE("replconf", 1, 0, drop),
    RULE("pfcount", 1, 0, drop), /* it only caches its result in the value */
    RULE("pfdebug", 1, 0, drop), /* it only changes the encoding */
    RULE("publish", 1, 0, publish),
    RULE("restore-asking", 1, 0, restore_asking),
    RULE("function", 2, 0, function),
    RULE("pexpireat", 2, 0, pexpireat),
    RULE("del", 1, 1, NULL),
    RULE("unlink", 1, 1, NULL),
    RULE("mset", 1, 2, NULL),
    RULE("msetnx", 1, 2, msetnx),
    RULE("lpush", 2, 1, NULL),
    RULE("rpush", 2, 1, NULL),
    RULE("lpushx", 2, 1, NULL),
    RULE("rpushx", 2, 1, NULL),
    RULE("sadd", 2, 1, NULL),
    RULE("srem", 2, 1, NULL),
    RULE("zadd", 2, 2, zadd),
    RULE("zrem", 2, 1, NULL),
    RULE("pfadd", 2, 1, NULL),
    RULE("hset", 2, 2, NULL),
    RULE("hmset", 2, 2, NULL),
    RULE("hdel", 2, 1, NULL),
    RULE("hsetex", 2, 2, fields),
    RULE("hpexpireat", 2, 1, fields),
    RULE("hpersist", 2, 1, fields),
    RULE("hgetdel", 2, 1, fields),
    RULE("xadd", 2, 0, xadd),
    RULE("xtrim", 2, 0, xtrim),
    RULE("xdel", 2, 1, NULL),
    RULE("xack", 3, 1, NULL),
    RULE("xidmprecord", 1, 0, xidmprecord),
#undef RULE
};

static const struct rule *find_rule(struct hf_slice name)
{
    for (size_t i = 0; i < sizeof rules / sizeof rules[0]; i++)
        if (rules[i].len == name.len && rules[i].name[0] == (name.ptr[0] | 0x20) && hf_slice_is(name, rules[i].name))
            return &rules[i];
    return NULL;
}

static bool emit(struct rewriting *r, follow_piece_cb cb, void *data)
{
    size_t left = r->n - r->at;
    bool is_split = r->per != 0 && left > FOLLOW_PIECE_ITEMS * r->per && left % r->per == 0;
    struct follow_piece piece = {r->head, r->words + r->at, r->n_head, left, r->is_optional};
    char count[24];

    if (!is_split)
        return cb(data, &piece);
    for (; left > 0; left -= piece.n_tail, piece.tail += piece.n_tail) {
        piece.n_tail = left < FOLLOW_PIECE_ITEMS * r->per ? left : FOLLOW_PIECE_ITEMS * r->per;
        if (r->is_counted)
            r->head[r->n_head - 1] = hf_slice(count, hf_format_int64(count, (int64_t)(piece.n_tail / r->per)));
        if (!cb(data, &piece))
            return false;
    }
    return true;
}

bool follow_rewrite(const struct hf_slice *words, size_t n, follow_piece_cb cb, void *data)
{
    const struct rule *rule = find_rule(words[0]);

    if (rule) {
        struct rewriting r = {.words = words, .n = n, .per = rule->per};

        if (keep(&r, rule->n_head) && (!rule->adjust || rule->adjust(&r)))
            return r.is_dropped || emit(&r, cb, data);
    }
    return cb(data, &(struct follow_piece){.head = words, .n_head = n});
}
