/* internal.h: declarations shared by the files of rdb: Redis' encodings of lengths, strings and packed collections. */
#ifndef HF_RDB_INTERNAL_H
#define HF_RDB_INTERNAL_H

#include "rdb/file_write.h"

/* These numbers are part of the format of files and payloads. */
enum hf_rdb_type {
    TYPE_STRING = 0,
    TYPE_LIST = 1,
    TYPE_SET = 2,
    TYPE_ZSET_TEXT = 3, /* scores as text */
    TYPE_HASH = 4,
    TYPE_ZSET = 5,
    TYPE_MODULE = 7,
    TYPE_HASH_ZIPMAP = 9,
    TYPE_LIST_ZIPLIST = 10,
    TYPE_SET_INTSET = 11,
    TYPE_ZSET_ZIPLIST = 12,
    TYPE_HASH_ZIPLIST = 13,
    TYPE_LIST_ZIPLISTS = 14,
    TYPE_STREAM = 15,
    TYPE_HASH_LISTPACK = 16,
    TYPE_ZSET_LISTPACK = 17,
    TYPE_LIST_LISTPACKS = 18,
    TYPE_STREAM_2 = 19,
    TYPE_SET_LISTPACK = 20,
    TYPE_STREAM_3 = 21,
    TYPE_HASH_VALKEY = 22, /* each field has an expiry time */
    TYPE_HASH_EXPIRY = 24,
    TYPE_HASH_EXPIRY_LISTPACK = 25,
    TYPE_STREAM_4 = 26,
    TYPE_STREAM_5 = 27,
    TYPE_ARRAY = 28,
    TYPE_HASH_NAMES_LISTPACK = 29,  /* the names first, then the values */
    TYPE_HASH_SHARED_LISTPACK = 30, /* in files only: the names are in a separate record */
    TYPE_HASH_NAMES_ARRAY = 31,
    TYPE_HASH_SHARED_ARRAY = 32,
};

/* The encodings of a hash's field names, in the types that store them before the values. */
#define HF_RDB_NAMES_LISTPACK 0u
#define HF_RDB_NAMES_PLAIN    1u

/* ---- text.c: lengths, strings, scores ---------------------------------------------------------------------- */

#define HF_RDB_NUMBER_MAX 24u /* a 64-bit number as text */

/* Reads a length. Invalid input makes the reader fail. */
uint64_t hf_rdb_take_length(struct hf_reader *in);

/* An encoded string. */
struct hf_rdb_text {
    enum { TEXT_PLAIN, TEXT_NUMBER, TEXT_PACKED } form;
    struct hf_slice bytes; /* plain or compressed with LZF */
    int64_t number;
    uint64_t len; /* of the decoded text; never more than the compressed bytes can produce */
};
/* Reads a string without decoding it. Invalid input makes the reader fail. */
struct hf_rdb_text hf_rdb_take_text(struct hf_reader *in);
/* Decodes a string, into `room` if it cannot be borrowed. Returns false if the compressed bytes are damaged. */
bool hf_rdb_open_text(const struct hf_rdb_text *text, struct hf_buf *room, struct hf_slice *out);
/* Validates a string and returns its length, without decoding it. */
bool hf_rdb_check_text(const struct hf_rdb_text *text, size_t *len);

/* Returns false if the text is not a number. */
bool hf_rdb_parse_score(struct hf_slice text, double *score);

/* write.c: the type in which a string or a collection is written. */
uint8_t hf_rdb_oldest_type(enum hf_rdb_kind kind);

/* ---- kind.c: skipping values --------------------------------------------------------------------------------- */

/* Returns the layout of this type in the notation of kind.c, or NULL if the type is invalid or belongs to a newer
 * release. */
const char *hf_rdb_shape(uint8_t type);
void hf_rdb_skip(struct hf_reader *in, const char *shape);
/* The layout of the producer ids that a stream remembers. */
#define HF_RDB_STREAM_SEEN_SHAPE "(s(sll))"

/* ---- pack.c: small collections in one string ---------------------------------------------------------------- */

enum hf_rdb_form { FORM_ZIPLIST, FORM_LISTPACK, FORM_INTSET, FORM_ZIPMAP };

struct hf_rdb_pack {
    enum hf_rdb_form form;
    struct hf_reader in; /* the remaining entries */
    uint64_t n, stated;  /* entries read so far; the declared total, UINT64_MAX = unknown */
    uint32_t width;      /* intset: the size of a number; ziplist: the size of the last entry */
    bool is_legacy;      /* as in hf_rdb_limits */
};
/* Returns false if the bytes are damaged. */
bool hf_rdb_pack_open(struct hf_rdb_pack *p, enum hf_rdb_form form, struct hf_slice bytes, bool is_legacy);
enum hf_rdb_entry { ENTRY_FOUND, ENTRY_NONE, ENTRY_DAMAGED };
/* Reads the next entry. A numeric entry is formatted into `number`. */
enum hf_rdb_entry hf_rdb_pack_next(struct hf_rdb_pack *p, char number[HF_RDB_NUMBER_MAX], struct hf_slice *out);
/* These append the entries, the header and the terminator of a listpack. */
#define HF_RDB_LISTPACK_HEAD 6u
void hf_rdb_listpack_put(struct hf_buf *out, struct hf_slice word);
void hf_rdb_listpack_put_number(struct hf_buf *out, int64_t v);
void hf_rdb_listpack_put_head(struct hf_buf *out, uint64_t bytes, uint64_t entries); /* of all entries */
void hf_rdb_listpack_put_end(struct hf_buf *out);

/* ---- stream.c, stream_group.c: reading streams ----------------------------------------------------------------------
 */

struct hf_rdb_stream_reading {
    struct hf_reader in;
    uint8_t type;
    const struct hf_rdb_limits *limits;
    struct hf_rdb_content *content;
    hf_rdb_stream_cb cb; /* may be NULL */
    void *data;
    uint64_t bytes;                 /* of all strings so far, decompressed */
    struct hf_rdb_stream_part part; /* the next part to report */
    struct hf_buf words;            /* its words */
    uint64_t n_bytes;               /* the size of those words */
    enum hf_rdb_result result;
};

/* Records the result and returns false. */
bool hf_rdb_stream_fail(struct hf_rdb_stream_reading *r, enum hf_rdb_result result);
/* Whether reading can continue, because nothing has failed. */
bool hf_rdb_stream_is_open(struct hf_rdb_stream_reading *r);
bool hf_rdb_stream_tell(struct hf_rdb_stream_reading *r, enum hf_rdb_stream_what what);
bool hf_rdb_stream_take_text(struct hf_rdb_stream_reading *r, struct hf_buf *room, struct hf_slice *out);
struct hf_rdb_stream_id hf_rdb_take_stream_id(struct hf_reader *in);
struct hf_rdb_stream_id hf_rdb_take_stream_id_of_lengths(struct hf_reader *in);
void hf_rdb_stream_read_group(struct hf_rdb_stream_reading *r, struct hf_slice name); /* starts after the name */
/* Validates and measures a stream, given without its type byte, and reports its parts to cb unless that is NULL. */
enum hf_rdb_result hf_rdb_walk_stream(uint8_t type, struct hf_slice rest, const struct hf_rdb_limits *limits,
                                      hf_rdb_stream_cb cb, void *data, struct hf_rdb_content *content);

/* A list of names that must be distinct. */
struct hf_rdb_names {
    struct hf_buf bytes;
    size_t *at; /* the offset of each name, for hf_read_slice */
    uint64_t n, cap;
};
void hf_rdb_names_add(struct hf_rdb_names *names, struct hf_slice name);
struct hf_slice hf_rdb_names_get(const struct hf_rdb_names *names, uint64_t i);
bool hf_rdb_names_are_unique(const struct hf_rdb_names *names);
void hf_rdb_names_free(struct hf_rdb_names *names);

#endif
