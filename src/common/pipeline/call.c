/* call.c: parses the statement CALL. See call.h. */
#include "pipeline/call.h"

#include "base/sql_token.h"

#define SYNTAX_ERROR "syntax error: a call has the form CALL name(argument, ...)"

bool hf_is_call(struct hf_slice sql)
{
    return hf_slice_is(hf_sql_verb(&sql), "call");
}

static bool is_digit(uint8_t c)
{
    return c >= '0' && c <= '9';
}

bool hf_call_fold_name(struct hf_slice name, char out[HF_CALL_NAME_MAX + 1])
{
    if (name.len == 0 || name.len > HF_CALL_NAME_MAX || is_digit(name.ptr[0]))
        return false;
    for (size_t i = 0; i < name.len; i++) {
        uint8_t c = name.ptr[i];

        if (!hf_sql_is_word_byte(c) || c == '$' || c >= 0x80)
            return false;
        out[i] = (char)(c >= 'A' && c <= 'Z' ? c | 0x20 : c);
    }
    out[name.len] = '\0';
    return true;
}

static bool is_one_of(uint8_t c, const char *bytes)
{
    return c != 0 && strchr(bytes, c) != NULL;
}

/* Other words could name a table, and the arguments are evaluated with the permissions of the function. */
static bool is_part_of_value(struct hf_slice token, struct hf_slice rest)
{
    if (is_one_of(token.ptr[0], "?,'.+-:@$") || is_digit(token.ptr[0]))
        return true;
    if (hf_sql_is_word_byte(token.ptr[0]) && is_one_of(token.ptr[-1], ":@."))
        return true;
    return hf_slice_is(token, "null") || hf_slice_is(token, "true") || hf_slice_is(token, "false") ||
           (hf_slice_is(token, "x") && hf_has_prefix_str(rest, "'"));
}

const char *hf_call_parse(struct hf_slice sql, struct hf_call_text *out)
{
    uint32_t n_tokens = 0;
    struct hf_slice token;

    (void)hf_sql_verb(&sql);
    *out = (struct hf_call_text){.name = hf_sql_token(&sql), .has_only_marks = true};
    if (!hf_slice_is(hf_sql_token(&sql), "("))
        return SYNTAX_ERROR;
    out->arguments = sql;
    for (; (token = hf_sql_token(&sql)).len != 0 && token.ptr[0] != ')'; n_tokens++) {
        if (!is_part_of_value(token, sql))
            return "the arguments of CALL must be literals or parameters";
        out->has_only_marks &= token.ptr[0] == (n_tokens % 2 == 0 ? '?' : ',');
        out->n_marks += token.ptr[0] == '?';
    }
    out->has_only_marks &= n_tokens % 2 == 1 || n_tokens == 0;
    out->arguments.len = (size_t)(token.ptr - out->arguments.ptr);
    if (token.len == 0 || ((token = hf_sql_token(&sql)).len != 0 && token.ptr[0] != ';'))
        return SYNTAX_ERROR;
    out->rest = sql;
    return NULL;
}
