/* words.c: validates each word of ACL SETUSER and converts it to its plain (normalized) form. This step uses the
 * command table; the effect of a plain word is the same in every release. */
#include "acl/internal.h"

#include "base/assert.h"
#include "base/util.h"
#include "command/redis.h"

#include <openssl/evp.h>

#define HASH_BYTES      32u
#define SHOWN_BYTES_MAX 1024u /* of a word, in an error */

const char *acl_problem_text(enum acl_problem problem)
{
    switch (problem) {
    case ACL_FINE:
        break;
    case ACL_UNKNOWN:
        return "Unknown command or category name in ACL";
    case ACL_SYNTAX:
        return "Syntax error";
    case ACL_KEYS_ARE_ALL:
        return "Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and does not have any "
               "effect. Try 'resetkeys' to start with an empty list of patterns";
    case ACL_CHANNELS_ARE_ALL:
        return "Adding a pattern after the * pattern (or the 'allchannels' flag) is not valid and does not have any "
               "effect. Try 'resetchannels' to start with an empty list of channels";
    case ACL_NO_PASSWORD:
        return "The password you are trying to remove from the user does not exist";
    case ACL_BAD_HASH:
        return "The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters";
    case ACL_FIRST_OF_SUBCOMMAND:
        return "Allowing first-arg of a subcommand is not supported";
    case ACL_TOO_MANY:
        return "There are too many rules of this kind";
    case ACL_DATABASES:
        return "A user cannot be limited to databases. Use key patterns, or rules such as '-select' and '+select|1'";
    case ACL_BAD_RATE:
        return "A rate must be a whole number from 0 (no limit) to 10^12. A byte-rate may have a unit, as in "
               "byte-rate=10mb";
    case ACL_BAD_CONNECTIONS:
        return "max-connections must be a whole number from 0 (no limit) to 10^12";
    case ACL_RATE_IN_SELECTOR:
        return "A rate applies to the whole user, so it cannot be part of a selector";
    case ACL_BAD_KAFKA_ACL:
        return "A Kafka ACL has a resource and operations that apply to it, as in kafka:topic:orders=read,describe";
    case ACL_BAD_TENANT:
        return "This is not a valid name for a tenant";
    case ACL_BAD_CREDENTIAL:
        return "A SCRAM credential has the form ITERATIONS:SALT:KEYS, as ACL LIST shows it";
    }
    HF_UNREACHABLE();
}

static bool is_space(uint8_t c)
{
    return c == ' ' || (c >= '\t' && c <= '\r') || c == 0;
}

static bool has_spaces(struct hf_slice text)
{
    for (size_t i = 0; i < text.len; i++)
        if (is_space(text.ptr[i]))
            return true;
    return false;
}

bool acl_next_word(struct hf_slice *left, struct hf_slice *word)
{
    size_t from = 0, to;

    while (from < left->len && is_space(left->ptr[from]))
        from++;
    for (to = from; to < left->len && !is_space(left->ptr[to]);)
        to++;
    *word = hf_slice(left->ptr + from, to - from);
    *left = hf_slice(left->ptr + to, left->len - to);
    return word->len != 0;
}

static void put_str(struct hf_buf *out, const char *text)
{
    hf_buf_put(out, text, strlen(text));
}

static void put_lower(struct hf_buf *out, struct hf_slice text)
{
    for (size_t i = 0; i < text.len; i++)
        hf_buf_put_u8(out, (uint8_t)(text.ptr[i] >= 'A' && text.ptr[i] <= 'Z' ? text.ptr[i] | 0x20 : text.ptr[i]));
}

/* ---- passwords ----------------------------------------------------------------------------------- */

void hf_acl_hash(struct hf_slice password, char out[HF_ACL_HASH_CHARS + 1])
{
    uint8_t digest[HASH_BYTES];

    if (EVP_Digest(password.ptr, password.len, digest, NULL, EVP_sha256(), NULL) != 1)
        hf_fatal("libcrypto has no SHA-256");
    hf_format_hex(out, digest, sizeof digest);
}

bool hf_acl_is_hash(struct hf_slice text)
{
    return text.len == HF_ACL_HASH_CHARS && hf_is_lower_hex(text);
}

static enum acl_problem plain_password(struct hf_slice word, struct hf_buf *out)
{
    bool is_added = word.ptr[0] == '>' || word.ptr[0] == '#';
    struct hf_slice text = hf_slice(word.ptr + 1, word.len - 1);
    char hash[HF_ACL_HASH_CHARS + 1];

    if (word.ptr[0] == '>' || word.ptr[0] == '<') {
        hf_acl_hash(text, hash);
        text = hf_slice_str(hash);
    } else if (!hf_acl_is_hash(text)) {
        return ACL_BAD_HASH;
    }
    hf_buf_put_u8(out, is_added ? '#' : '!');
    hf_buf_put(out, text.ptr, text.len);
    return ACL_FINE;
}

/* ---- keys and commands --------------------------------------------------------------------------- */

/* "~pattern", "%R~pattern", "%W~pattern", "%RW~pattern". */
static enum acl_problem plain_keys(struct hf_slice word, struct hf_buf *out)
{
    unsigned access = 0;
    size_t at = 1;

    if (word.ptr[0] == '~') {
        access = HF_ACCESS_READ | HF_ACCESS_WRITE;
    } else {
        for (; at < word.len && word.ptr[at] != '~'; at++) {
            uint8_t c = word.ptr[at] | 0x20;
            unsigned right = c == 'r' ? HF_ACCESS_READ : c == 'w' ? HF_ACCESS_WRITE : 0;

            if (right == 0 || access & right)
                return ACL_SYNTAX;
            access |= right;
        }
        if (access == 0 || at == word.len)
            return ACL_SYNTAX;
        at++;
    }
    if (has_spaces(word))
        return ACL_SYNTAX;
    if (word.ptr[0] == '%')
        put_str(out, access == HF_ACCESS_READ ? "%R" : access == HF_ACCESS_WRITE ? "%W" : "%RW");
    hf_buf_put(out, word.ptr + at - 1, word.len - at + 1);
    return ACL_FINE;
}

/* "get|arg": allows the command with this first argument only. */
static enum acl_problem plain_first(struct hf_slice rule, size_t bar, struct hf_buf *out)
{
    const struct hf_command *row = hf_command_find_full(hf_slice(rule.ptr, bar));

    if (row == NULL)
        return ACL_UNKNOWN;
    if (strchr(row->name, '|') != NULL)
        return ACL_FIRST_OF_SUBCOMMAND;
    if (bar + 1 == rule.len || has_spaces(rule))
        return ACL_SYNTAX;
    /* In Redis DEBUG has no subcommands, so rules may name any first argument. */
    if (row->subcommands != NULL && hf_command_find_full(rule) == NULL && strcmp(row->name, "debug") != 0)
        return ACL_UNKNOWN;
    put_lower(out, rule);
    return ACL_FINE;
}

/* Files of Redis may speak of commands that there are not here: such a rule is kept, and grants nothing. */
static enum acl_problem plain_command(struct hf_slice word, struct hf_buf *out)
{
    struct hf_slice rule = hf_slice(word.ptr + 1, word.len - 1);
    const struct hf_command *row = hf_command_find_full(rule);
    size_t bar = rule.len;

    hf_buf_put_u8(out, word.ptr[0]);
    if (rule.len != 0 && rule.ptr[0] == '@') {
        struct hf_slice category = hf_slice(rule.ptr + 1, rule.len - 1);

        if (hf_category_find(category) == 0 && !hf_redis_has_category(category))
            return ACL_UNKNOWN;
        put_lower(out, rule);
        return ACL_FINE;
    }
    if (row == NULL && hf_redis_has_command(rule)) {
        put_lower(out, rule);
        return ACL_FINE;
    }
    while (bar > 0 && rule.ptr[bar - 1] != '|')
        bar--;
    if (word.ptr[0] == '+' && bar > 0)
        return plain_first(rule, bar - 1, out);
    if (row == NULL)
        return ACL_UNKNOWN;
    put_str(out, row->name);
    return ACL_FINE;
}

/* ---- whole words --------------------------------------------------------------------------------- */

static bool put_known(struct hf_slice word, struct hf_buf *out, const char *const known[][2])
{
    for (; (*known)[0] != NULL; known++) {
        if (hf_slice_is(word, (*known)[0])) {
            put_str(out, (*known)[1]);
            return true;
        }
    }
    return false;
}

/* What may stand in parentheses, too. */
static enum acl_problem plain_rule(struct hf_slice word, struct hf_buf *out)
{
    static const char *const known[][2] = {
        {"allkeys", "~*"},
        {"~*", "~*"},
        {"resetkeys", "resetkeys"},
        {"allchannels", "&*"},
        {"&*", "&*"},
        {"+@all", "+@all"},
        {"allcommands", "+@all"},
        {"-@all", "-@all"},
        {"nocommands", "-@all"},
        {"resetchannels", "resetchannels"},
        {"alldbs", ""}, /* of Valkey; every user has it */
        {NULL, NULL},
    };

    if (put_known(word, out, known))
        return ACL_FINE;
    if (hf_slice_is(word, "resetdbs") || (word.len >= 3 && hf_slice_is(hf_slice(word.ptr, 3), "db=")))
        return ACL_DATABASES;
    if (acl_is_rate(word))
        return ACL_RATE_IN_SELECTOR;
    switch (word.ptr[0]) {
    case '~':
    case '%':
        return plain_keys(word, out);
    case '&':
        hf_buf_put(out, word.ptr, word.len);
        return has_spaces(word) ? ACL_SYNTAX : ACL_FINE;
    case '+':
    case '-':
        return plain_command(word, out);
    default:
        return ACL_SYNTAX;
    }
}

/* "(~app:* +get)" */
static enum acl_problem plain_selector(struct hf_slice word, struct hf_buf *out)
{
    struct hf_slice left = hf_slice(word.ptr + 1, word.len - 2), one;
    bool is_first = true;

    hf_buf_put_u8(out, '(');
    for (; acl_next_word(&left, &one); is_first = false) {
        enum acl_problem problem;

        if (!is_first)
            hf_buf_put_u8(out, ' ');
        /* In the text of a user it would end the selector. */
        problem = one.ptr[one.len - 1] == ')' ? ACL_SYNTAX : plain_rule(one, out);
        if (problem != ACL_FINE)
            return problem;
    }
    hf_buf_put_u8(out, ')');
    return ACL_FINE;
}

enum acl_problem acl_word_plain(struct hf_slice word, struct hf_buf *out)
{
    static const char *const known[][2] = {
        {"on", "on"},
        {"off", "off"},
        {"nopass", "nopass"},
        {"resetpass", "resetpass"},
        {"skip-sanitize-payload", "skip-sanitize-payload"},
        {"sanitize-payload", "sanitize-payload"},
        {"clearselectors", "clearselectors"},
        {"reset", "reset"},
        {NULL, NULL},
    };

    if (word.len == 0 || put_known(word, out, known))
        return ACL_FINE;
    if (strchr(">#<!", word.ptr[0]) != NULL && word.ptr[0] != 0)
        return plain_password(word, out);
    if (acl_is_rate(word))
        return acl_rate_plain(word, out);
    if (acl_is_tenant_rule(word))
        return acl_tenant_plain(word, out);
    if (acl_is_kafka_rule(word))
        return acl_kafka_plain(word, out);
    if (word.len > 1 && word.ptr[0] == '(' && word.ptr[word.len - 1] == ')')
        return plain_selector(word, out);
    return plain_rule(word, out);
}

/* ---- all words of a command ---------------------------------------------------------------------- */

static bool begins_selector(struct hf_slice word)
{
    return word.len != 0 && word.ptr[0] == '(' && word.ptr[word.len - 1] != ')';
}

/* A selector may stand in several words: joins them. *i is the last one; n when its end is missing. */
static void join_selector(const struct hf_slice *words, uint32_t n, uint32_t *i, struct hf_buf *out)
{
    out->len = 0;
    hf_buf_put(out, words[*i].ptr, words[*i].len);
    for (++*i; *i < n; ++*i) {
        hf_buf_put_u8(out, ' ');
        hf_buf_put(out, words[*i].ptr, words[*i].len);
        if (words[*i].len != 0 && words[*i].ptr[words[*i].len - 1] == ')')
            return;
    }
}

void acl_put_error(struct hf_buf *error, struct hf_slice word, enum acl_problem problem)
{
    put_str(error, "Error in ACL SETUSER modifier '");
    hf_buf_put(error, word.ptr, word.len < SHOWN_BYTES_MAX ? word.len : SHOWN_BYTES_MAX);
    put_str(error, "': ");
    put_str(error, acl_problem_text(problem));
}

bool hf_acl_plain(const struct hf_slice *words, uint32_t n, struct hf_buf *out, struct hf_buf *error)
{
    struct hf_buf joined = {0}, plain = {0};
    enum acl_problem problem = ACL_FINE;

    for (uint32_t i = 0; i < n && problem == ACL_FINE; i++) {
        struct hf_slice word = words[i];

        if (begins_selector(word)) {
            join_selector(words, n, &i, &joined);
            if (i == n) {
                put_str(error, "Unmatched parenthesis in acl selector starting at '");
                hf_buf_put(error, word.ptr, word.len < SHOWN_BYTES_MAX ? word.len : SHOWN_BYTES_MAX);
                put_str(error, "'.");
                problem = ACL_SYNTAX;
                break;
            }
            word = hf_buf_slice(&joined);
        }
        plain.len = 0;
        problem = acl_word_plain(word, &plain);
        if (problem == ACL_FINE)
            hf_buf_put_slice(out, hf_buf_slice(&plain));
        else
            acl_put_error(error, word, problem);
    }
    hf_buf_free(&joined);
    hf_buf_free(&plain);
    return problem == ACL_FINE;
}
