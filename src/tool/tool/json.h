/* json.h: builds and prints the documents of --json with Jansson. A function or macro that is given a json_t takes over
 * its reference. Output that is streamed record by record uses base/json.h instead, which allocates nothing. */
#ifndef HF_TOOL_JSON_H
#define HF_TOOL_JSON_H

#include "base/buf.h"

#include <jansson.h>

/* A string, or {"hex":"00ff"} if the bytes are not UTF-8. A NULL `text` is null. */
json_t *hf_json_bytes(struct hf_slice bytes);
json_t *hf_json_text(const char *text);
/* Numbers that Jansson cannot represent: all unsigned ones, and those with a fixed number of decimals. */
json_t *hf_json_unsigned(uint64_t n);
json_t *hf_json_fixed(double n, int decimals);
json_t *hf_json_itself(json_t *value);

/* An int does not compile, because it may be a condition. */
#define HF_JSON(value)                                                                                                 \
    _Generic((value),                                                                                                  \
        json_t *: hf_json_itself,                                                                                      \
        struct hf_slice: hf_json_bytes,                                                                                \
        char *: hf_json_text,                                                                                          \
        const char *: hf_json_text,                                                                                    \
        uint32_t: hf_json_unsigned,                                                                                    \
        uint64_t: hf_json_unsigned,                                                                                    \
        int64_t: json_integer)(value)

/* The members of an object. One whose value is a NULL json_t is omitted. */
struct hf_json_pair {
    const char *name;
    json_t *value;
};
#define JSON(name, value)                 ((struct hf_json_pair){name, HF_JSON(value)})
#define JSON_FLAG(name, condition)        JSON(name, json_boolean(condition))
#define JSON_IF(condition, name, value)   JSON(name, (condition) ? HF_JSON(value) : NULL)
#define JSON_OR_NULL(is_set, name, value) JSON(name, (is_set) ? HF_JSON(value) : json_null())

/* Adds members in their order, and returns the object. */
#define HF_JSON_ADD(object, ...) hf_json_add(object, (const struct hf_json_pair[]){__VA_ARGS__, {0}})
#define HF_JSON_OBJECT(...)      HF_JSON_ADD(json_object(), __VA_ARGS__)
json_t *hf_json_add(json_t *object, const struct hf_json_pair *pairs);

/* Appends the compact form, in which all C0 and C1 controls and DEL are escaped. */
void hf_json_put(struct hf_buf *out, json_t *value);
/* Prints it as a line on standard output, and flushes that. */
void hf_json_print(json_t *value);

#endif
