/* internal.h: what the parts of rdb share: lengths and strings as Redis writes them, and its packed collections. */
#ifndef HF_RDB_INTERNAL_H
#define HF_RDB_INTERNAL_H

#include "rdb/rdb.h"

/* Numbers for ever, in files and payloads. */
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
    TYPE_HASH_EXPIRY = 24,
    TYPE_HASH_EXPIRY_LISTPACK = 25,
    TYPE_STREAM_4 = 26,
    TYPE_STREAM_5 = 27,
    TYPE_ARRAY = 28,
    TYPE_HASH_NAMES_LISTPACK = 29,  /* the names first, then the values */
    TYPE_HASH_SHARED_LISTPACK = 30, /* in files only: the names stand in a record of their own */
    TYPE_HASH_NAMES_ARRAY = 31,
    TYPE_HASH_SHARED_ARRAY = 32,
};

/* How the names of a hash's fields are written where they stand before the values. */
#define HF_RDB_NAMES_LISTPACK 0u
#define HF_RDB_NAMES_PLAIN    1u

/* ---- text.c: lengths, strings, scores ---------------------------------------------------------------------- */

#define HF_RDB_NUMBER_MAX 24u /* a 64-bit number as text */

/* A length; what is none makes the reader fail. */
uint64_t hf_rdb_take_length(struct hf_reader *in);
void hf_rdb_put_length(struct hf_buf *out, uint64_t n);

/* A string as it stands. */
struct hf_rdb_text {
    enum { TEXT_PLAIN, TEXT_NUMBER, TEXT_PACKED } form;
    struct hf_slice bytes; /* plain or packed */
    int64_t number;
    uint64_t len; /* of the text, which the packed bytes can fill */
};
/* Steps over it; what is none makes the reader fail. */
struct hf_rdb_text hf_rdb_take_text(struct hf_reader *in);
/* The text, in `room` when it cannot be borrowed. False: the packed bytes are damaged. */
bool hf_rdb_open_text(const struct hf_rdb_text *text, struct hf_buf *room, struct hf_slice *out);
/* The same without the text: how long it is. */
bool hf_rdb_check_text(const struct hf_rdb_text *text, size_t *len);
void hf_rdb_put_text(struct hf_buf *out, struct hf_slice text);

/* False when it is no number. */
bool hf_rdb_parse_score(struct hf_slice text, double *score);

/* ---- kind.c: stepping over what is not read ------------------------------------------------------------------ */

/* How a value of this type is written in a file, in the signs of kind.c; NULL: not at all, or by newer releases only.
 */
const char *hf_rdb_shape(uint8_t type);
void hf_rdb_skip(struct hf_reader *in, const char *shape);
/* In a stream: the ids of producers that it remembers. */
#define HF_RDB_STREAM_SEEN_SHAPE "(s(sll))"

/* ---- pack.c: small collections in one string ---------------------------------------------------------------- */

enum hf_rdb_form { FORM_ZIPLIST, FORM_LISTPACK, FORM_INTSET, FORM_ZIPMAP };

struct hf_rdb_pack {
    enum hf_rdb_form form;
    struct hf_reader in; /* the entries that are left */
    uint64_t n, stated;  /* entries so far; in all, UINT64_MAX = not told */
    uint32_t width;      /* of an intset's numbers; of a ziplist the size of the last entry */
};
/* False: damaged. */
bool hf_rdb_pack_open(struct hf_rdb_pack *p, enum hf_rdb_form form, struct hf_slice bytes);
enum hf_rdb_entry { ENTRY_FOUND, ENTRY_NONE, ENTRY_DAMAGED };
/* The next entry; `number` keeps it when it is one. */
enum hf_rdb_entry hf_rdb_pack_next(struct hf_rdb_pack *p, char number[HF_RDB_NUMBER_MAX], struct hf_slice *out);
/* Appends an entry of a listpack, and what stands before the first one and behind the last. */
#define HF_RDB_LISTPACK_HEAD 6u
void hf_rdb_listpack_put(struct hf_buf *out, struct hf_slice word);
void hf_rdb_listpack_put_number(struct hf_buf *out, int64_t v);
void hf_rdb_listpack_put_head(struct hf_buf *out, uint64_t bytes, uint64_t entries); /* those of the entries */
void hf_rdb_listpack_put_end(struct hf_buf *out);

/* ---- stream.c, stream_group.c: reading streams ---------------------------------------------------------------------
 */

struct hf_rdb_stream_reading {
    struct hf_reader in;
    uint8_t type;
    const struct hf_rdb_limits *limits;
    struct hf_rdb_content *content;
    hf_rdb_stream_cb cb; /* may be NULL */
    void *data;
    uint64_t bytes;                 /* of all strings so far, unpacked */
    struct hf_rdb_stream_part part; /* the next one to be told */
    struct hf_buf words;            /* its words */
    uint64_t n_bytes;               /* of these */
    enum hf_rdb_result result;
};

/* Returns false, for the end of a function. */
bool hf_rdb_stream_fail(struct hf_rdb_stream_reading *r, enum hf_rdb_result result);
/* Whether to go on: nothing failed so far. */
bool hf_rdb_stream_is_open(struct hf_rdb_stream_reading *r);
bool hf_rdb_stream_tell(struct hf_rdb_stream_reading *r, enum hf_rdb_stream_what what);
bool hf_rdb_stream_take_text(struct hf_rdb_stream_reading *r, struct hf_buf *room, struct hf_slice *out);
struct hf_rdb_stream_id hf_rdb_take_stream_id(struct hf_reader *in);
struct hf_rdb_stream_id hf_rdb_take_stream_id_of_lengths(struct hf_reader *in);
int hf_rdb_stream_id_cmp(struct hf_rdb_stream_id a, struct hf_rdb_stream_id b);
void hf_rdb_stream_read_group(struct hf_rdb_stream_reading *r, struct hf_slice name); /* what follows the name */
/* Checks and measures a stream without its type, and tells its parts if cb is not NULL. */
enum hf_rdb_result hf_rdb_walk_stream(uint8_t type, struct hf_slice rest, const struct hf_rdb_limits *limits,
                                      hf_rdb_stream_cb cb, void *data, struct hf_rdb_content *content);

/* Names, which must all be different. */
struct hf_rdb_names {
    struct hf_buf bytes;
    size_t *at; /* where each begins, for hf_read_slice */
    uint64_t n, cap;
};
void hf_rdb_names_add(struct hf_rdb_names *names, struct hf_slice name);
struct hf_slice hf_rdb_names_get(const struct hf_rdb_names *names, uint64_t i);
bool hf_rdb_names_are_unique(const struct hf_rdb_names *names);
void hf_rdb_names_free(struct hf_rdb_names *names);

#endif
