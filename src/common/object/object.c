/* object.c: selects the kind of store, and has what the kinds share. */
#include "object/internal.h"

#include "base/drill.h"
#include "base/mem.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#define PIECE_BYTES_MAX (8u << 20) /* between two checks for cancellation */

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

bool object_is_name(const char *text, bool is_prefix)
{
    for (;;) {
        size_t n = strspn(text, NAME_CHARS);

        if (n == 0 || *text == '.')
            return is_prefix && *text == 0;
        if (text[n] != '/')
            return text[n] == 0;
        text += n + 1;
    }
}

int object_check_name(const char *name, bool is_prefix, struct hf_object_call *call)
{
    if (!object_is_name(name, is_prefix))
        return object_fail(call, HF_E_INVALID, "%s is not a valid name for an object", name);
    return object_is_canceled(call) ? object_fail(call, HF_E_CANCELED, "canceled") : 0;
}

static int read_slice(void *data, uint64_t offset, struct hf_slice *out)
{
    const struct hf_slice *bytes = data;

    *out = hf_slice(bytes->ptr + offset, bytes->len - (size_t)offset);
    return 0;
}

struct hf_object_source hf_object_source_of(struct hf_slice *bytes)
{
    return (struct hf_object_source){.length = bytes->len, .read = read_slice, .data = bytes};
}

int object_read_source(const struct hf_object_source *source, uint64_t offset, struct hf_slice *out,
                       struct hf_object_call *call)
{
    int err = object_is_canceled(call) ? HF_E_CANCELED : source->read(source->data, offset, out);

    if (err != 0)
        return object_fail(call, err, "cannot read the content at byte %" PRIu64 ": %s", offset, hf_strerror(err));
    if (out->len > PIECE_BYTES_MAX)
        out->len = PIECE_BYTES_MAX;
    if (out->len > source->length - offset)
        out->len = (size_t)(source->length - offset);
    return 0;
}

static const char *text_or(const char *text, const char *fallback)
{
    return text && *text ? text : fallback;
}

static struct hf_object_config with_defaults(const struct hf_object_config *config)
{
    return (struct hf_object_config){.url = text_or(config->url, ""),
                                     .region = text_or(config->region, "us-east-1"),
                                     .access_key = text_or(config->access_key, ""),
                                     .secret_key = text_or(config->secret_key, ""),
                                     .ca_file = text_or(config->ca_file, ""),
                                     .endpoint = text_or(config->endpoint, ""),
                                     .session_token = text_or(config->session_token, ""),
                                     .credentials = text_or(config->credentials, "")};
}

static int refuse_remove(struct hf_object_store *store, const char *name, struct hf_object_call *call)
{
    (void)store;
    return object_fail(call, HF_E_PERM, "a drill changes no objects, so it does not write %s", name);
}

static int refuse_put(struct hf_object_store *store, const char *name, const struct hf_object_source *source,
                      struct hf_object_call *call)
{
    (void)source;
    return refuse_remove(store, name, call);
}

int hf_object_store_open(struct hf_fs *fs, const struct hf_object_config *config, struct hf_object_store **out,
                         char *why, size_t why_size)
{
    struct hf_object_config c = with_defaults(config);
    const char *path = c.url + (strncmp(c.url, "file://", 7) == 0 ? 7 : 0), *problem = NULL;
    struct object_location location = {0};
    struct object_issuer issuer = {0};

    if (path[0] == '/')
        *out = object_open_directory(fs, path, config->is_for_group);
    else if ((problem = object_locate(&c, &location)) == NULL && (problem = object_issuer_choose(&c, &issuer)) == NULL)
        *out = object_open_s3(&c, &location, &issuer);
    if (problem)
        snprintf(why, why_size, "%s", problem);
    if (!problem && hf_drill_is_on()) { /* whichever part of the node uses the store */
        (*out)->put = (*out)->create = refuse_put;
        (*out)->remove = refuse_remove;
        (*out)->remove_folder = NULL;
    }
    object_issuer_free(&issuer);
    hf_free(location.bucket_url);
    hf_free(location.prefix);
    return problem ? HF_E_INVALID : 0;
}

bool hf_object_has_credentials(const struct hf_object_config *config)
{
    struct hf_object_config c = with_defaults(config);
    struct object_issuer issuer;
    bool has_any = object_issuer_choose(&c, &issuer) != NULL || issuer.kind != ISSUER_FIXED || issuer.keys.access;

    object_issuer_free(&issuer);
    return has_any;
}
