/* json.c: see json.h. Reading is the library's; what is written is simple enough to go straight into the answer. */
#include "ui/json.h"

#include "base/mem.h"
#include "resp/resp.h"

#include <jansson.h>
#include <stdio.h>

static const char base64_digits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

/* ---- writing ------------------------------------------------------------------------------------- */

/* Length of the character that begins here, 0 = none does. */
static size_t character_len(const uint8_t *p, size_t n)
{
    size_t len = p[0] < 0x80 ? 1 : p[0] >= 0xC2 && p[0] < 0xE0 ? 2 : p[0] >= 0xE0 && p[0] < 0xF0 ? 3 : 4;

    if (len == 1)
        return 1;
    if (p[0] < 0xC2 || p[0] > 0xF4 || n < len)
        return 0;
    for (size_t i = 1; i < len; i++)
        if ((p[i] & 0xC0) != 0x80)
            return 0;
    /* Longer than needed, surrogates, beyond U+10FFFF. */
    if ((p[0] == 0xE0 && p[1] < 0xA0) || (p[0] == 0xED && p[1] > 0x9F) || (p[0] == 0xF0 && p[1] < 0x90) ||
        (p[0] == 0xF4 && p[1] > 0x8F))
        return 0;
    return len;
}

size_t hf_json_text_len(struct hf_slice s)
{
    size_t at = 0, len;

    while (at < s.len && (len = character_len(s.ptr + at, s.len - at)) != 0)
        at += len;
    return at;
}

/* Of a string, which stands between quotes. */
static void put_characters(struct hf_buf *out, struct hf_slice text)
{
    size_t from = 0;

    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.ptr[i];

        if (c >= 0x20 && c != '"' && c != '\\' && c != 0x7F)
            continue;
        hf_buf_put(out, text.ptr + from, i - from);
        from = i + 1;
        if (c == '"' || c == '\\')
            hf_buf_printf(out, "\\%c", c);
        else
            hf_buf_printf(out, "\\u%04x", (unsigned)c);
    }
    hf_buf_put(out, text.ptr + from, text.len - from);
}

void hf_json_put_text(struct hf_buf *out, struct hf_slice text)
{
    hf_buf_put_u8(out, '"');
    if (text.len != 0)
        put_characters(out, text);
    hf_buf_put_u8(out, '"');
}

static void put_base64(struct hf_buf *out, struct hf_slice bytes)
{
    const uint8_t *p = bytes.ptr;
    uint8_t *to = hf_buf_reserve(out, (bytes.len + 2) / 3 * 4);
    size_t left = bytes.len;

    for (; left > 0; to += 4) {
        size_t n = left < 3 ? left : 3;
        uint32_t v = (uint32_t)p[0] << 16 | (n > 1 ? (uint32_t)p[1] << 8 : 0) | (n > 2 ? p[2] : 0);

        to[0] = (uint8_t)base64_digits[v >> 18];
        to[1] = (uint8_t)base64_digits[v >> 12 & 63];
        to[2] = n > 1 ? (uint8_t)base64_digits[v >> 6 & 63] : '=';
        to[3] = n > 2 ? (uint8_t)base64_digits[v & 63] : '=';
        p += n;
        left -= n;
    }
    out->len = (size_t)(to - out->data);
}

void hf_json_put_bytes(struct hf_buf *out, struct hf_slice bytes)
{
    if (hf_json_text_len(bytes) == bytes.len) {
        hf_json_put_text(out, bytes);
        return;
    }
    hf_buf_printf(out, "{\"base64\":\"");
    put_base64(out, bytes);
    hf_buf_printf(out, "\"}");
}

void hf_json_put_error(struct hf_buf *out, struct hf_slice text)
{
    hf_buf_printf(out, "{\"error\":\"");
    while (text.len != 0) {
        size_t n = hf_json_text_len(text);

        if (n != 0)
            put_characters(out, hf_slice(text.ptr, n));
        text = hf_slice(text.ptr + n, text.len - n);
        if (text.len == 0)
            break;
        hf_buf_printf(out, "\\ufffd");
        text = hf_slice(text.ptr + 1, text.len - 1);
    }
    hf_buf_printf(out, "\"}");
}

/* ---- reading ------------------------------------------------------------------------------------- */

static _Thread_local char why[JSON_ERROR_TEXT_LENGTH + 64];

/* A member that is named twice would be read by one and overlooked by another: the library refuses it. */
static json_t *read_object(struct hf_slice body)
{
    json_error_t error;
    json_t *root = json_loadb((const char *)body.ptr, body.len, JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL, &error);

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

static int digit_of(char c)
{
    const char *at = c != 0 ? strchr(base64_digits, c) : NULL;

    return at != NULL ? (int)(at - base64_digits) : -1;
}

/* Appends the bytes. Digits in fours, "=" only at the end. */
static bool read_base64(struct hf_buf *out, const char *text, size_t n)
{
    if (n % 4 != 0)
        return false;
    for (size_t i = 0; i < n; i += 4) {
        int pad = i + 4 == n ? (text[n - 1] == '=') + (text[n - 1] == '=' && text[n - 2] == '=') : 0;
        uint32_t v = 0;

        for (int k = 0; k < 4; k++) {
            int digit = k < 4 - pad ? digit_of(text[i + (size_t)k]) : 0;

            if (digit < 0)
                return false;
            v = v << 6 | (uint32_t)digit;
        }
        hf_buf_put_u8(out, (uint8_t)(v >> 16));
        if (pad < 2)
            hf_buf_put_u8(out, (uint8_t)(v >> 8));
        if (pad < 1)
            hf_buf_put_u8(out, (uint8_t)v);
    }
    return true;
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

        is_right = json_is_string(word) ||
                   (text != NULL && read_base64(&bytes, json_string_value(text), json_string_length(text)));
        bytes.len = 0;
    }
    hf_buf_free(&bytes);
    return is_right;
}

static void tell_command(const json_t *command, void (*cb)(void *data, const struct hf_args *words), void *data)
{
    uint32_t n = (uint32_t)json_array_size(command);
    struct hf_slice *at = hf_malloc(n * sizeof *at);
    struct hf_buf *decoded = hf_calloc(n, sizeof *decoded);

    for (uint32_t i = 0; i < n; i++) {
        const json_t *word = json_array_get(command, i), *text = base64_of(word);

        if (text != NULL)
            (void)read_base64(&decoded[i], json_string_value(text), json_string_length(text));
        at[i] = text != NULL ? hf_buf_slice(&decoded[i]) : hf_slice(json_string_value(word), json_string_length(word));
    }
    cb(data, &(struct hf_args){at, n});
    for (uint32_t i = 0; i < n; i++)
        hf_buf_free(&decoded[i]);
    hf_free(decoded);
    hf_free(at);
}

const char *hf_json_read_commands(struct hf_slice body, uint32_t commands_max,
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
    for (size_t i = 0; is_right && i < json_array_size(commands); i++)
        tell_command(json_array_get(commands, i), cb, data);
    json_decref(root);
    return is_right ? NULL : why;
}
