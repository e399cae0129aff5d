/* json.c: the page's JSON. Requests are parsed with jansson; replies are written straight into the response. */
#include "ui/json.h"

#include "base/base64.h"
#include "base/json.h"
#include "base/mem.h"
#include "base/utf8.h"
#include "value/value.h"

#include <jansson.h>
#include <stdio.h>

/* ---- writing ------------------------------------------------------------------------------------- */

void hf_json_put_bytes(struct hf_buf *out, struct hf_slice bytes)
{
    if (hf_utf8_valid_len(bytes) == bytes.len) {
        hf_json_string(out, bytes, HF_JSON_SERVER);
        return;
    }
    hf_buf_printf(out, "{\"base64\":\"");
    hf_base64_encode(out, bytes, true);
    hf_buf_printf(out, "\"}");
}

void hf_json_put_error(struct hf_buf *out, struct hf_slice text)
{
    hf_buf_printf(out, "{\"error\":");
    hf_json_string(out, text, HF_JSON_SERVER);
    hf_buf_put_u8(out, '}');
}

/* ---- reading ------------------------------------------------------------------------------------- */

static thread_local char why[JSON_ERROR_TEXT_LENGTH + 64];

/* Every value but the outermost follows one of these characters. */
static size_t count_values(struct hf_slice body)
{
    bool is_in_string = false;
    size_t n = 0;

    for (size_t i = 0; i < body.len; i++) {
        uint8_t c = body.ptr[i];

        if (c == '\\')
            i++;
        else if (c == '"')
            is_in_string = !is_in_string;
        else
            n += !is_in_string && (c == ',' || c == '[' || c == '{');
    }
    return n;
}

/* Duplicate members are refused, because two parsers could choose different ones. */
static json_t *read_object(struct hf_slice body)
{
    json_error_t error;
    json_t *root;

    if (count_values(body) > HF_JSON_VALUES_MAX) {
        snprintf(why, sizeof why, "the body has more than %u JSON values", HF_JSON_VALUES_MAX);
        return NULL;
    }
    root = json_loadb((const char *)body.ptr, body.len, JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL, &error);
    if (root == NULL)
        snprintf(why, sizeof why, "the body is not JSON: %s at byte %d", error.text, error.position);
    else if (!json_is_object(root))
        snprintf(why, sizeof why, "the body must be an object");
    else
        return root;
    json_decref(root);
    return NULL;
}

static char *copy_text(const json_t *text, size_t *n)
{
    char *copy;

    *n = json_string_length(text);
    copy = hf_malloc(*n + 1);
    memcpy(copy, *n != 0 ? json_string_value(text) : "", *n);
    copy[*n] = 0;
    return copy;
}

const char *hf_json_read_login(struct hf_slice body, struct hf_json_login *out)
{
    json_t *root = read_object(body), *user, *password;

    memset(out, 0, sizeof *out);
    if (root == NULL)
        return why;
    user = json_object_get(root, "user");
    password = json_object_get(root, "password");
    if ((user != NULL && !json_is_string(user)) || (password != NULL && !json_is_string(password))) {
        snprintf(why, sizeof why, "user and password must be strings");
        json_decref(root);
        return why;
    }
    out->user = copy_text(user, &out->user_len);
    out->password = copy_text(password, &out->password_len);
    out->has_password = password != NULL;
    json_decref(root);
    return NULL;
}

void hf_json_free_login(struct hf_json_login *login)
{
    if (login->password != NULL)
        explicit_bzero(login->password, login->password_len);
    hf_free(login->password);
    hf_free(login->user);
    memset(login, 0, sizeof *login);
}

static const json_t *base64_of(const json_t *word)
{
    const json_t *text = json_object_size(word) == 1 ? json_object_get(word, "base64") : NULL;

    return json_is_string(text) ? text : NULL;
}

static bool is_command(const json_t *command)
{
    struct hf_buf bytes = {0};
    bool is_right = json_array_size(command) != 0;

    for (size_t i = 0; is_right && i < json_array_size(command); i++) {
        const json_t *word = json_array_get(command, i), *text = base64_of(word);

        is_right =
            json_is_string(word) ||
            (text != NULL && hf_base64_decode(&bytes, hf_slice(json_string_value(text), json_string_length(text))));
        bytes.len = 0;
    }
    hf_buf_free(&bytes);
    return is_right;
}

static void visit_command(const json_t *command, void (*cb)(void *data, const struct hf_args *words), void *data)
{
    uint32_t n = (uint32_t)json_array_size(command);
    struct hf_slice *at = hf_malloc(n * sizeof *at);
    struct hf_buf *decoded = hf_calloc(n, sizeof *decoded);

    for (uint32_t i = 0; i < n; i++) {
        const json_t *word = json_array_get(command, i), *text = base64_of(word);

        if (text != NULL)
            (void)hf_base64_decode(&decoded[i], hf_slice(json_string_value(text), json_string_length(text)));
        at[i] = text != NULL ? hf_buf_slice(&decoded[i]) : hf_slice(json_string_value(word), json_string_length(word));
    }
    cb(data, &(struct hf_args){at, n});
    for (uint32_t i = 0; i < n; i++)
        hf_buf_free(&decoded[i]);
    hf_free(decoded);
    hf_free(at);
}

static bool read_tenant(const json_t *name, struct hf_json_tenant *out)
{
    if (name != NULL && !json_is_string(name)) {
        snprintf(why, sizeof why, "tenant must be a string");
        return false;
    }
    out->name = name != NULL ? copy_text(name, &out->len) : NULL;
    return true;
}

const char *hf_json_read_commands(struct hf_slice body, uint32_t commands_max, struct hf_json_tenant *tenant,
                                  void (*cb)(void *data, const struct hf_args *words), void *data)
{
    json_t *root = read_object(body), *commands;
    bool is_right;

    if (root == NULL)
        return why;
    commands = json_object_get(root, "commands");
    is_right = json_is_array(commands) && json_array_size(commands) <= commands_max;
    if (!is_right)
        snprintf(why, sizeof why, "commands must be an array of at most %u commands", commands_max);
    for (size_t i = 0; is_right && i < json_array_size(commands); i++) {
        is_right = is_command(json_array_get(commands, i));
        if (!is_right)
            snprintf(why, sizeof why, "command %zu must be an array of words: strings, or {\"base64\":\"...\"}", i + 1);
    }
    is_right = is_right && read_tenant(json_object_get(root, "tenant"), tenant);
    for (size_t i = 0; is_right && i < json_array_size(commands); i++)
        visit_command(json_array_get(commands, i), cb, data);
    json_decref(root);
    return is_right ? NULL : why;
}
