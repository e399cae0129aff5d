/* file.c: reads the records of a dump.rdb file. See rdb.h. */
#include "rdb/internal.h"

#include "base/mem.h"
#include "base/util.h"

#define HEAD_BYTES       9u /* "REDIS" or "VALKEY", and the digits of the version */
#define VERSION_WITH_SUM 5u

/* What stands where a type of value could. */
enum record {
    RECORD_NAMES = 242, /* of the fields that several hashes share */
    RECORD_MODULE_OF_KEY = 243,
    RECORD_SLOT = 244,
    RECORD_FUNCTIONS = 245,
    RECORD_MODULE = 247,
    RECORD_IDLE = 248,
    RECORD_FREQUENCY = 249,
    RECORD_ABOUT = 250,
    RECORD_SIZES = 251,
    RECORD_EXPIRY_MS = 252,
    RECORD_EXPIRY = 253,
    RECORD_DATABASE = 254,
    RECORD_END = 255,
};

/* Those that say nothing about keys, in the signs of kind.c. */
static const char *shape_of_other(uint8_t record)
{
    switch (record) {
    case RECORD_MODULE_OF_KEY:
        return "(4m)";
    case RECORD_SLOT:
        return "lll";
    case RECORD_MODULE:
        return "lllm";
    case RECORD_IDLE:
        return "l";
    case RECORD_ABOUT:
        return "ss";
    case RECORD_SIZES:
        return "ll";
    default:
        return NULL;
    }
}

bool hf_rdb_file_open(struct hf_rdb_file *f, struct hf_slice bytes)
{
    bool is_valkey = bytes.len != 0 && bytes.ptr[0] == 'V';
    const char *magic = is_valkey ? "VALKEY" : "REDIS";

    *f = (struct hf_rdb_file){.in = hf_reader(bytes)};
    if (bytes.len < HEAD_BYTES || memcmp(bytes.ptr, magic, strlen(magic)) != 0)
        return false;
    for (size_t i = strlen(magic); i < HEAD_BYTES; i++) {
        if (bytes.ptr[i] < '0' || bytes.ptr[i] > '9')
            return false;
        f->version = 10 * f->version + (bytes.ptr[i] - '0');
    }
    f->in.p += HEAD_BYTES;
    return is_valkey ? f->version >= HF_RDB_VALKEY_MIN && f->version <= HF_RDB_VALKEY_MAX
                     : f->version >= 1 && f->version <= HF_RDB_VERSION_MAX;
}

bool hf_rdb_file_find_number(struct hf_slice bytes, const char *name, int64_t *value)
{
    struct hf_rdb_file f;

    if (!hf_rdb_file_open(&f, bytes))
        return false;
    while (hf_read_u8(&f.in) == RECORD_ABOUT) {
        struct hf_rdb_text field = hf_rdb_take_text(&f.in), text = hf_rdb_take_text(&f.in);

        if (f.in.failed || field.form != TEXT_PLAIN || !hf_slice_eq(field.bytes, hf_slice_str(name)))
            continue;
        *value = text.number;
        return text.form == TEXT_NUMBER || (text.form == TEXT_PLAIN && hf_parse_int64(text.bytes, value));
    }
    return false;
}

void hf_rdb_file_close(struct hf_rdb_file *f)
{
    hf_free(f->templates);
    *f = (struct hf_rdb_file){0};
}

void hf_rdb_file_sum_up(struct hf_rdb_file *f, struct hf_slice bytes)
{
    size_t n = (size_t)(f->in.p - bytes.ptr);

    f->sum = hf_rdb_crc64(f->sum, bytes.ptr + f->summed, n - f->summed);
    f->summed = n;
}

bool hf_rdb_file_sum_is_right(struct hf_rdb_file *f, struct hf_slice bytes)
{
    uint64_t sum;

    if (f->version < VERSION_WITH_SUM)
        return true;
    hf_rdb_file_sum_up(f, bytes);
    sum = hf_read_u64(&f->in);
    return !f->in.failed && (sum == 0 || sum == f->sum);
}

/* ---- names that hashes share ------------------------------------------------------------------------------- */

struct hf_rdb_template {
    uint64_t id, n;
    struct hf_slice names; /* their number, and the strings */
};

static void take_names(struct hf_rdb_file *f)
{
    struct hf_rdb_template t = {.id = hf_rdb_take_length(&f->in)};
    const uint8_t *start = f->in.p;

    t.n = hf_rdb_take_length(&f->in);
    for (uint64_t i = 0; i < t.n && !f->in.failed; i++)
        (void)hf_rdb_take_text(&f->in);
    if (f->in.failed)
        return;
    t.names = hf_slice(start, (size_t)(f->in.p - start));
    if (f->n_templates == f->cap) {
        f->cap = f->cap ? 2 * f->cap : 16;
        f->templates = hf_realloc(f->templates, f->cap * sizeof t);
    }
    f->templates[f->n_templates++] = t;
}

/* Hashes of one kind often follow each other, and have the last names. */
static const struct hf_rdb_template *find_names(const struct hf_rdb_file *f, uint64_t id)
{
    for (size_t i = f->n_templates; i > 0; i--)
        if (f->templates[i - 1].id == id)
            return &f->templates[i - 1];
    return NULL;
}

/* The first entry of such a hash's listpack says which names it has. */
static bool read_names_id(const struct hf_rdb_text *text, uint64_t *id)
{
    char number[HF_RDB_NUMBER_MAX];
    struct hf_buf room = {0};
    struct hf_rdb_pack pack;
    struct hf_slice bytes, first;
    int64_t v = -1;
    bool is_good = hf_rdb_open_text(text, &room, &bytes) && hf_rdb_pack_open(&pack, FORM_LISTPACK, bytes, false) &&
                   hf_rdb_pack_next(&pack, number, &first) == ENTRY_FOUND && hf_parse_int64(first, &v) && v >= 0;

    hf_buf_free(&room);
    *id = (uint64_t)v;
    return is_good;
}

static bool take_shared(struct hf_rdb_file *f, struct hf_rdb_record *record)
{
    const struct hf_rdb_template *t;
    const uint8_t *start = f->in.p;
    struct hf_rdb_text text;
    uint64_t id;

    if (record->type == TYPE_HASH_SHARED_LISTPACK) {
        text = hf_rdb_take_text(&f->in);
        if (f->in.failed || !read_names_id(&text, &id))
            return false;
    } else {
        id = hf_rdb_take_length(&f->in);
        start = f->in.p;
    }
    t = find_names(f, id);
    if (!t)
        return false;
    for (uint64_t i = 0; record->type == TYPE_HASH_SHARED_ARRAY && i < t->n && !f->in.failed; i++)
        (void)hf_rdb_take_text(&f->in);
    record->kind = HF_RDB_HASH;
    record->names = t->names;
    record->rest = hf_slice(start, (size_t)(f->in.p - start));
    return !f->in.failed;
}

/* ---- records ----------------------------------------------------------------------------------------------- */

static enum hf_rdb_found take_key(struct hf_rdb_file *f, struct hf_buf *room, struct hf_rdb_record *record)
{
    const char *shape = hf_rdb_shape(record->type);
    bool is_shared = record->type == TYPE_HASH_SHARED_LISTPACK || record->type == TYPE_HASH_SHARED_ARRAY;
    struct hf_rdb_text text;
    const uint8_t *start;

    if (!shape && !is_shared)
        return HF_RDB_NEWER;
    text = hf_rdb_take_text(&f->in);
    if (f->in.failed || !hf_rdb_open_text(&text, room, &record->key))
        return HF_RDB_BROKEN;
    record->database = f->database;
    if (is_shared)
        return take_shared(f, record) ? HF_RDB_KEY : HF_RDB_BROKEN;
    start = f->in.p;
    hf_rdb_skip(&f->in, shape);
    record->kind = hf_rdb_kind(record->type);
    record->rest = hf_slice(start, (size_t)(f->in.p - start));
    return f->in.failed ? HF_RDB_BROKEN : HF_RDB_KEY;
}

enum hf_rdb_found hf_rdb_file_next(struct hf_rdb_file *f, struct hf_buf *room, struct hf_rdb_record *record)
{
    *record = (struct hf_rdb_record){0};
    while (!f->in.failed) {
        const char *shape;

        record->type = hf_read_u8(&f->in);
        if (f->in.failed)
            break;
        if (record->type < RECORD_SLOT && !hf_rdb_is_type_of(record->type, f->version >= HF_RDB_VALKEY_MIN))
            return HF_RDB_NEWER;
        switch (record->type) {
        case RECORD_END:
            return HF_RDB_END;
        case RECORD_DATABASE:
            f->database = hf_rdb_take_length(&f->in);
            break;
        case RECORD_EXPIRY:
            record->expires_at_ms = 1000ll * (int32_t)hf_read_u32(&f->in);
            break;
        case RECORD_EXPIRY_MS:
            record->expires_at_ms = (int64_t)hf_read_u64(&f->in);
            break;
        case RECORD_FREQUENCY:
            (void)hf_read_u8(&f->in);
            break;
        case RECORD_NAMES:
            take_names(f);
            break;
        case RECORD_FUNCTIONS:
            record->rest.ptr = f->in.p - 1;
            (void)hf_rdb_take_text(&f->in);
            record->rest.len = (size_t)(f->in.p - record->rest.ptr);
            return f->in.failed ? HF_RDB_BROKEN : HF_RDB_FUNCTIONS;
        default:
            shape = shape_of_other(record->type);
            if (!shape)
                return take_key(f, room, record);
            hf_rdb_skip(&f->in, shape);
            break;
        }
    }
    return HF_RDB_BROKEN;
}

void hf_rdb_put_record(struct hf_buf *out, const struct hf_rdb_record *record)
{
    if (record->names.ptr) { /* the number of the names, and the strings, is how a payload has them too */
        hf_buf_put_u8(out, record->type - 1);
        hf_rdb_put_length(out, HF_RDB_NAMES_PLAIN);
        hf_buf_put(out, record->names.ptr, record->names.len);
    } else {
        hf_buf_put_u8(out, record->type);
    }
    hf_buf_put(out, record->rest.ptr, record->rest.len);
}
