/* carrier.c: the two encodings of hf_carrier, and the wrapping of replies with the keys that scripts read. */
#include "command/command.h"
#include "command/ops.h"

#include "base/util.h"
#include "command/carrier.h"
#include "command/placed.h"

#include <string.h>

/* In the byte of the database: the origin follows, then the user. */
#define HAS_ORIGIN  0x80u
#define HAS_USER    0x40u
#define WANTS_READS 0x20u /* also added to the number in the word */
#define IS_FULL     0x10u /* likewise */
#define IS_PASSIVE  0x40u /* only in the word */
/* The word has the claim above these flags. In the log, an origin of 0 precedes the claim, its topics and the origin.
 */
#define CLAIM_SHIFT 7u
/* A realm precedes the rest of the carrier. In the word, it is a u64 after this byte. In the log, it has the form of a
 * carrier whose origin has the highest bit. */
#define REALM_LETTER '@'
#define REALM_BYTES  9u
#define REALM_BIT    (UINT64_C(1) << 63)

/* The part up to the next slash, which leaves `rest`; false: there is none. */
static bool take_part(struct hf_slice *rest, struct hf_slice *part)
{
    const uint8_t *slash = rest->len != 0 ? memchr(rest->ptr, '/', rest->len) : NULL;
    size_t n = slash ? (size_t)(slash - rest->ptr) : rest->len;

    *part = hf_slice(rest->ptr, n);
    if (slash)
        n++;
    *rest = hf_slice(rest->ptr + n, rest->len - n);
    return slash != NULL;
}

static bool parse_rest(struct hf_slice word, struct hf_carrier *out)
{
    struct hf_slice part;
    int64_t database, origin = 0;
    bool has_origin = take_part(&word, &part), has_user = false;

    if (!hf_parse_int64(part, &database) || database < 0 ||
        (database >> CLAIM_SHIFT != 0 && !(database >> CLAIM_SHIFT & (int64_t)HF_CLAIM_MARK)))
        return false;
    if (has_origin) {
        has_user = take_part(&word, &part);
        if (!hf_parse_int64(part, &origin) || origin < 0 || (origin == 0 && !has_user))
            return false;
    }
    if (has_user && word.len == 0)
        return false;
    *out = (struct hf_carrier){.database = (uint8_t)(database % HF_DATABASES_MAX),
                               .origin = (uint64_t)origin,
                               .user = word,
                               .wants_reads = (database & WANTS_READS) != 0,
                               .is_full = (database & IS_FULL) != 0,
                               .is_passive = (database & IS_PASSIVE) != 0,
                               .claim = (uint64_t)database >> CLAIM_SHIFT};
    return true;
}

bool hf_carrier_parse(struct hf_slice word, struct hf_carrier *out)
{
    uint64_t realm;

    if (word.len < REALM_BYTES || word.ptr[0] != REALM_LETTER)
        return parse_rest(word, out);
    realm = hf_load_u64(word.ptr + 1);
    if (realm == 0 || (realm & REALM_BIT))
        return false;
    if (word.len == REALM_BYTES)
        *out = (struct hf_carrier){0};
    else if (!parse_rest(hf_slice(word.ptr + REALM_BYTES, word.len - REALM_BYTES), out))
        return false;
    out->realm = realm;
    return true;
}

static unsigned number_of(const struct hf_carrier *carrier)
{
    return carrier->database | (carrier->wants_reads ? WANTS_READS : 0) | (carrier->is_full ? IS_FULL : 0);
}

size_t hf_carrier_print(const struct hf_carrier *carrier, uint8_t *out)
{
    uint64_t number = number_of(carrier) | (carrier->is_passive ? IS_PASSIVE : 0) | carrier->claim << CLAIM_SHIFT;
    size_t n = 0;

    if (carrier->realm != 0) {
        out[0] = REALM_LETTER;
        hf_store_u64(out + 1, carrier->realm);
        n = REALM_BYTES;
        if ((number | carrier->origin | carrier->user.len) == 0)
            return n;
    }
    n += hf_format_int64((char *)out + n, (int64_t)number);
    if (carrier->origin != 0 || carrier->user.len != 0) {
        out[n++] = '/';
        n += hf_format_int64((char *)out + n, (int64_t)carrier->origin);
    }
    if (carrier->user.len != 0) {
        out[n++] = '/';
        memcpy(out + n, carrier->user.ptr, carrier->user.len);
    }
    return n + carrier->user.len;
}

void hf_carrier_put(struct hf_buf *to, const struct hf_carrier *carrier)
{
    bool has_origin = carrier->origin != 0 || carrier->claim != 0;

    if (carrier->realm != 0) {
        hf_buf_put_u8(to, HAS_ORIGIN);
        hf_buf_put_u64(to, REALM_BIT | carrier->realm);
    }
    hf_buf_put_u8(
        to, (uint8_t)(number_of(carrier) | (has_origin ? HAS_ORIGIN : 0) | (carrier->user.len != 0 ? HAS_USER : 0)));
    if (carrier->claim != 0) {
        hf_buf_put_u64(to, 0);
        hf_buf_put_u64(to, carrier->claim);
        hf_buf_put_slice(to, carrier->topics);
    }
    if (has_origin)
        hf_buf_put_u64(to, carrier->origin);
    if (carrier->user.len != 0)
        hf_buf_put_slice(to, carrier->user);
}

static uint64_t read_realm(struct hf_reader *in)
{
    if (hf_reader_left(in) < REALM_BYTES || in->p[0] != HAS_ORIGIN || !(hf_load_u64(in->p + 1) & REALM_BIT))
        return 0;
    (void)hf_read_u8(in);
    return hf_read_u64(in) & ~REALM_BIT;
}

struct hf_carrier hf_carrier_read(struct hf_reader *in)
{
    uint64_t realm = read_realm(in);
    unsigned first = hf_read_u8(in);
    struct hf_carrier carrier = {.database = (uint8_t)(first % HF_DATABASES_MAX),
                                 .realm = realm,
                                 .is_full = (first & IS_FULL) != 0,
                                 .wants_reads = (first & WANTS_READS) != 0};

    if (first & HAS_ORIGIN)
        carrier.origin = hf_read_u64(in);
    if ((first & HAS_ORIGIN) && carrier.origin == 0) {
        carrier.claim = hf_read_u64(in);
        carrier.topics = hf_read_slice(in);
        carrier.origin = hf_read_u64(in);
    }
    if (first & HAS_USER)
        carrier.user = hf_read_slice(in);
    return carrier;
}

/* ---- keys that scripts read ---------------------------------------------------------------------- */

/* The wrapped reply is an array of two: the command's own reply, and a string with the keys, or null for too many. */
#define ARRAY_BYTES 5u

void hf_reads_begin(struct hf_reads *r, struct hf_reply *out)
{
    r->start = out->buf.len;
    hf_reply_array(out, 2);
}

void hf_reads_note(struct hf_reads *r, const struct hf_command *cmd, const struct hf_args *args)
{
    for (uint32_t i = 0; r && !r->has_too_many && hf_command_next_key(cmd, args, &i);) {
        r->has_too_many = r->keys.len + args->at[i].len > HF_READS_BYTES_MAX;
        if (!r->has_too_many)
            hf_buf_put_slice(&r->keys, args->at[i]);
    }
}

void hf_reads_end(struct hf_reads *r, struct hf_reply *out)
{
    size_t own = r->start + ARRAY_BYTES;

    if (out->buf.len > own && out->buf.data[own] == HF_REPLY_ERROR) {
        memmove(out->buf.data + r->start, out->buf.data + own, out->buf.len - own);
        out->buf.len -= ARRAY_BYTES;
    } else if (r->has_too_many) {
        hf_reply_null(out);
    } else {
        hf_reply_bulk(out, hf_buf_slice(&r->keys));
    }
    hf_buf_free(&r->keys);
}

bool hf_reads_unwrap(struct hf_reply *reply, struct hf_buf *keys)
{
    struct hf_reader in = hf_reader(hf_buf_slice(&reply->buf));
    struct hf_slice noted = {0};
    bool is_complete;
    size_t end;

    if (hf_read_u8(&in) != HF_REPLY_ARRAY || hf_read_u32(&in) != 2)
        return true;
    hf_reply_skip(&in, 1);
    end = reply->buf.len - hf_reader_left(&in);
    is_complete = hf_read_u8(&in) == HF_REPLY_BULK;
    if (is_complete)
        noted = hf_read_slice(&in);
    hf_buf_put(keys, noted.ptr, noted.len);
    reply->buf.len = end;
    hf_buf_consume(&reply->buf, ARRAY_BYTES);
    return is_complete;
}
