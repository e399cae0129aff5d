/* json.c: see json.h. */
#include "tool/json.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/util.h"

#include <inttypes.h>

/* A number that Jansson cannot represent is an object whose only member has this name and the digits as a string. No
 * string can imitate its beginning, because the quotes would be escaped. */
#define NUMBER_NAME  "\x7f"
#define NUMBER_START "{\"" NUMBER_NAME "\":\""

json_t *hf_json_bytes(struct hf_slice bytes)
{
    json_t *value = json_stringn(bytes.len != 0 ? (const char *)bytes.ptr : "", bytes.len);
    char *hex;

    if (value)
        return value;
    hex = hf_malloc(2 * bytes.len + 1);
    hf_format_hex(hex, bytes.ptr, bytes.len);
    value = json_pack("{ss}", "hex", hex);
    hf_free(hex);
    return value;
}

json_t *hf_json_text(const char *text)
{
    return text ? hf_json_bytes(hf_slice_str(text)) : json_null();
}

json_t *hf_json_unsigned(uint64_t n)
{
    return n <= INT64_MAX ? json_integer((json_int_t)n) : json_pack("{so}", NUMBER_NAME, json_sprintf("%" PRIu64, n));
}

json_t *hf_json_fixed(double n, int decimals)
{
    return json_pack("{so}", NUMBER_NAME, json_sprintf("%.*f", decimals, n));
}

json_t *hf_json_itself(json_t *value)
{
    return value;
}

json_t *hf_json_add(json_t *object, const struct hf_json_pair *pairs)
{
    for (; pairs->name; pairs++)
        if (pairs->value)
            json_object_set_new(object, pairs->name, pairs->value);
    return object;
}

void hf_json_put(struct hf_buf *out, json_t *value)
{
    char *text = json_dumps(value, JSON_COMPACT | JSON_ENCODE_ANY);

    HF_ASSERT(text != NULL);
    json_decref(value);
    for (const char *p = text; *p; p++) {
        if (strncmp(p, NUMBER_START, strlen(NUMBER_START)) == 0) {
            p += strlen(NUMBER_START);
            hf_buf_put(out, p, strcspn(p, "\""));
            p = strchr(p, '}');
        } else if (*p == 0x7f || ((uint8_t)*p == 0xc2 && (uint8_t)p[1] < 0xa0)) { /* Jansson escapes only C0 */
            p += *p != 0x7f;
            hf_buf_printf(out, "\\u%04x", (uint8_t)*p);
        } else {
            hf_buf_put_u8(out, (uint8_t)*p);
        }
    }
    hf_free(text);
}

void hf_json_print(json_t *value)
{
    struct hf_buf out = {0};

    hf_json_put(&out, value);
    hf_buf_put_u8(&out, '\n');
    fwrite(out.data, 1, out.len, stdout);
    fflush(stdout);
    hf_buf_free(&out);
}
