/* kind.c: classifies the types of values, and skips a value without decoding it. See internal.h. */
#include "rdb/internal.h"

/* How a value is written, one sign for each part of it:
 *
 *   s      a string
 *   l      a length
 *   f      a score as text
 *   4 8 i  that many bytes, 16 for i (the id of an entry in a stream)
 *   (...)  a length, and the parts inside as many times
 *   m      what a module wrote, with the mark at its end
 *   a      an array */
#define STREAM_HEAD    "(ss)lll"
#define STREAM_HEAD_2  STREAM_HEAD "lllll"
#define STREAM_PENDING "(i8l)"
#define STREAM_GROUP_2 "slll" STREAM_PENDING
#define STREAM_MEMORY  "ll" HF_RDB_STREAM_SEEN_SHAPE "ll"

static const struct {
    enum hf_rdb_kind kind;
    const char *shape; /* NULL: there is no such type */
} types[] = {
    [TYPE_STRING] = {HF_RDB_STRING, "s"},
    [TYPE_LIST] = {HF_RDB_LIST, "(s)"},
    [TYPE_SET] = {HF_RDB_SET, "(s)"},
    [TYPE_ZSET_TEXT] = {HF_RDB_ZSET, "(sf)"},
    [TYPE_HASH] = {HF_RDB_HASH, "(ss)"},
    [TYPE_ZSET] = {HF_RDB_ZSET, "(s8)"},
    [TYPE_MODULE] = {HF_RDB_MODULE, "lm"},
    [TYPE_HASH_ZIPMAP] = {HF_RDB_HASH, "s"},
    [TYPE_LIST_ZIPLIST] = {HF_RDB_LIST, "s"},
    [TYPE_SET_INTSET] = {HF_RDB_SET, "s"},
    [TYPE_ZSET_ZIPLIST] = {HF_RDB_ZSET, "s"},
    [TYPE_HASH_ZIPLIST] = {HF_RDB_HASH, "s"},
    [TYPE_LIST_ZIPLISTS] = {HF_RDB_LIST, "(s)"},
    [TYPE_STREAM] = {HF_RDB_STREAM, STREAM_HEAD "(sll" STREAM_PENDING "(s8(i)))"},
    [TYPE_HASH_LISTPACK] = {HF_RDB_HASH, "s"},
    [TYPE_ZSET_LISTPACK] = {HF_RDB_ZSET, "s"},
    [TYPE_LIST_LISTPACKS] = {HF_RDB_LIST, "(ls)"},
    [TYPE_STREAM_2] = {HF_RDB_STREAM, STREAM_HEAD_2 "(" STREAM_GROUP_2 "(s8(i)))"},
    [TYPE_SET_LISTPACK] = {HF_RDB_SET, "s"},
    [TYPE_STREAM_3] = {HF_RDB_STREAM, STREAM_HEAD_2 "(" STREAM_GROUP_2 "(s88(i)))"},
    [TYPE_HASH_VALKEY] = {HF_RDB_HASH, "(ss8)"},
    [TYPE_HASH_EXPIRY] = {HF_RDB_HASH, "8(lss)"},
    [TYPE_HASH_EXPIRY_LISTPACK] = {HF_RDB_HASH, "8s"},
    [TYPE_STREAM_4] = {HF_RDB_STREAM, STREAM_HEAD_2 "(" STREAM_GROUP_2 "(s88(i)))" STREAM_MEMORY},
    [TYPE_STREAM_5] = {HF_RDB_STREAM, STREAM_HEAD_2 "(" STREAM_GROUP_2 "(s88(i))(i))" STREAM_MEMORY},
    [TYPE_ARRAY] = {HF_RDB_ARRAY, "a"},
    [TYPE_HASH_NAMES_LISTPACK] = {HF_RDB_HASH, NULL}, /* not in files */
    [TYPE_HASH_NAMES_ARRAY] = {HF_RDB_HASH, NULL},
};
#define N_TYPES (sizeof types / sizeof types[0])

enum hf_rdb_kind hf_rdb_kind(uint8_t type)
{
    bool is_known = type < N_TYPES && (types[type].shape || type >= TYPE_HASH_NAMES_LISTPACK);

    return is_known && type != TYPE_HASH_SHARED_LISTPACK ? types[type].kind : HF_RDB_UNKNOWN;
}

bool hf_rdb_is_type_of(uint8_t type, bool is_valkey)
{
    return is_valkey ? type <= TYPE_HASH_VALKEY : type != TYPE_HASH_VALKEY;
}

const char *hf_rdb_kind_name(enum hf_rdb_kind kind)
{
    static const char *const names[] = {
        [HF_RDB_STRING] = "a string",
        [HF_RDB_LIST] = "a list",
        [HF_RDB_SET] = "a set",
        [HF_RDB_HASH] = "a hash",
        [HF_RDB_ZSET] = "a sorted set",
        [HF_RDB_STREAM] = "a stream",
        [HF_RDB_MODULE] = "a value of a module",
        [HF_RDB_ARRAY] = "an array",
        [HF_RDB_UNKNOWN] = "a value of a kind that only newer releases of Redis have",
    };

    return names[kind];
}

/* ---- stepping over ----------------------------------------------------------------------------------------- */

static void skip_module(struct hf_reader *in)
{
    enum { END, SIGNED, UNSIGNED, FLOAT, DOUBLE, STRING };

    while (!in->failed) {
        switch (hf_rdb_take_length(in)) {
        case END:
            return;
        case SIGNED:
        case UNSIGNED:
            (void)hf_rdb_take_length(in);
            break;
        case FLOAT:
            (void)hf_read_bytes(in, 4);
            break;
        case DOUBLE:
            (void)hf_read_bytes(in, 8);
            break;
        case STRING:
            (void)hf_rdb_take_text(in);
            break;
        default:
            in->failed = true;
            break;
        }
    }
}

static void skip_array(struct hf_reader *in)
{
    enum { STRING, INTEGER, DOUBLE, SHORT_STRING };
    uint64_t n = hf_rdb_take_length(in);

    if (hf_rdb_take_length(in) == 1)
        (void)hf_rdb_take_length(in); /* where the next element goes */
    for (; n > 0 && !in->failed; n--) {
        uint64_t form;

        (void)hf_rdb_take_length(in);
        form = hf_rdb_take_length(in);
        if (form == INTEGER || form == DOUBLE)
            (void)hf_read_bytes(in, 8);
        else if (form == STRING || form == SHORT_STRING)
            (void)hf_rdb_take_text(in);
        else
            in->failed = true;
    }
}

static void skip_score(struct hf_reader *in)
{
    uint8_t len = hf_read_u8(in);

    if (len < 253) /* three numbers that are none have no text */
        (void)hf_read_bytes(in, len);
}

/* The end of the parts that begin here: a closing parenthesis, or the end of all. */
static const char *end_of(const char *shape)
{
    for (int depth = 0; *shape && (depth > 0 || *shape != ')'); shape++)
        depth += *shape == '(' ? 1 : *shape == ')' ? -1 : 0;
    return shape;
}

void hf_rdb_skip(struct hf_reader *in, const char *shape)
{
    for (; *shape && *shape != ')' && !in->failed; shape++) {
        switch (*shape) {
        case 's':
            (void)hf_rdb_take_text(in);
            break;
        case 'l':
            (void)hf_rdb_take_length(in);
            break;
        case 'f':
            skip_score(in);
            break;
        case '4':
        case '8':
            (void)hf_read_bytes(in, (size_t)(*shape - '0'));
            break;
        case 'i':
            (void)hf_read_bytes(in, 16);
            break;
        case 'm':
            skip_module(in);
            break;
        case 'a':
            skip_array(in);
            break;
        default:
            for (uint64_t n = hf_rdb_take_length(in); n > 0 && !in->failed; n--)
                hf_rdb_skip(in, shape + 1);
            shape = end_of(shape + 1);
            break;
        }
    }
}

const char *hf_rdb_shape(uint8_t type)
{
    return type < N_TYPES ? types[type].shape : NULL;
}
