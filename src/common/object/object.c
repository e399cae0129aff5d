/* object.c: selects the kind of store, and has what the kinds share. */
#include "object/internal.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#define ALPHANUMERIC "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"
#define NAME_CHARS   ALPHANUMERIC "-._"

int object_fail(struct hf_object_call *call, int err, const char *format, ...)
{
    va_list ap;

    va_start(ap, format);
    vsnprintf(call->why, sizeof call->why, format, ap);
    va_end(ap);
    for (char *c = call->why; *c != 0; c++) { /* it may quote a server, and goes into the log */
        if ((uint8_t)*c < ' ' || (uint8_t)*c > '~' || *c == '"')
            *c = *c == '"' ? '\'' : '?';
    }
    return err;
}

bool object_is_canceled(const struct hf_object_call *call)
{
    return call->is_canceled && atomic_load(call->is_canceled);
}

/* Returns the end of one part of a name, or NULL if it is invalid. */
static const char *skip_part(const char *text)
{
    size_t n = strspn(text, NAME_CHARS);

    return n != 0 && text[0] != '.' ? text + n : NULL;
}

int object_check_name(const char *name, struct hf_object_call *call)
{
    const char *end = skip_part(name);

    if (end && *end == '/')
        end = skip_part(end + 1);
    if (!end || *end != 0)
        return object_fail(call, HF_E_INVALID, "%s is not a valid name for an object", name);
    return object_is_canceled(call) ? object_fail(call, HF_E_CANCELED, "canceled") : 0;
}

int object_read_source(const struct hf_object_source *source, uint64_t offset, struct hf_slice *out,
                       struct hf_object_call *call)
{
    int err = object_is_canceled(call) ? HF_E_CANCELED : source->read(source->data, offset, out);

    if (err != 0)
        return object_fail(call, err, "cannot read the content at byte %" PRIu64 ": %s", offset, hf_strerror(err));
    if (out->len > source->length - offset)
        out->len = (size_t)(source->length - offset);
    return 0;
}

static const char *after(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0 ? text + strlen(prefix) : NULL;
}

static bool consists_of(const char *text, const char *chars)
{
    return text[strspn(text, chars)] == 0;
}

/* libcurl 7.88 signs the path as it is written, so the path must not need any encoding. */
static const char *check_service(const struct hf_object_config *c, const char *host)
{
    const char *path = host + strspn(host, NAME_CHARS ":[]");

    if (path == host || (*path != 0 && *path != '/'))
        return "the URL must have a host, and no user, password or query";
    while (path && *path == '/' && path[1] != 0)
        path = skip_part(path + 1);
    if (!path || (*path != 0 && *path != '/'))
        return "the bucket and the prefix in the URL may contain only letters, digits, '-', '.' and '_'";
    if (!consists_of(c->region, NAME_CHARS))
        return "the region may contain only letters, digits, '-', '.' and '_'";
    if (!*c->access_key != !*c->secret_key)
        return "the access key and the secret key must be given together";
    if (!consists_of(c->access_key, NAME_CHARS "+@:=~"))
        return "the access key contains an invalid character";
    return NULL;
}

static const char *text_or(const char *text, const char *fallback)
{
    return text && *text ? text : fallback;
}

int hf_object_store_open(struct hf_fs *fs, const struct hf_object_config *config, struct hf_object_store **out,
                         char *why, size_t why_size)
{
    struct hf_object_config c = {.url = text_or(config->url, ""),
                                 .region = text_or(config->region, "us-east-1"),
                                 .access_key = text_or(config->access_key, ""),
                                 .secret_key = text_or(config->secret_key, ""),
                                 .ca_file = text_or(config->ca_file, "")};
    const char *path = text_or(after(c.url, "file://"), c.url), *problem = NULL;
    const char *host = text_or(after(c.url, "http://"), after(c.url, "https://"));

    if (path[0] == '/')
        *out = object_open_directory(fs, path);
    else if (!host)
        problem = "the URL must be an absolute path, or have the form https://HOST/BUCKET/PREFIX";
    else if ((problem = check_service(&c, host)) == NULL)
        problem = object_open_s3(&c, out);
    if (problem)
        snprintf(why, why_size, "%s", problem);
    return problem ? HF_E_INVALID : 0;
}
