/* cipher.h: authenticated encryption of archives, backup files and the tier with the keys of a key file.
 *
 * Sealed data has this format. Integers are little-endian.
 *
 *   header   8  "HFSEAL", 0, 1 (the version)
 *            8  the ID of the key: the beginning of HMAC-SHA-256(key, "name")
 *            8  the beginning of HMAC-SHA-256(key, "hint", salt, context), which distinguishes misplaced data from
 *               changed data
 *           32  random salt
 *            4  CRC-32C of the above, which distinguishes a changed byte from a wrong key
 *   chunks   u16 n, u16 ~n, n bytes of AES-256-GCM ciphertext, a tag of 16 bytes
 *
 * Every chunk has HF_CIPHER_CHUNK_BYTES, except the last one, which is shorter and may be empty. The nonce is the
 * number of the chunk. The AES key is HMAC-SHA-256(key, "data", header, context), so no two streams share one. The
 * context, such as the name of an object, is authenticated but not stored.
 *
 * Keys are immutable and may be shared by threads. Only hf_keys_read blocks. */
#ifndef HF_CIPHER_CIPHER_H
#define HF_CIPHER_CIPHER_H

#include "base/buf.h"
#include "base/err.h"

#define HF_CIPHER_HEADER_BYTES   60u
#define HF_CIPHER_CHUNK_BYTES    (32u << 10)
#define HF_CIPHER_CHUNK_OVERHEAD 20u
#define HF_KEY_ID_SIZE           17u /* in hex, with the terminator */

/* The size of n bytes after sealing. */
#define HF_SEALED_BYTES(n) (HF_CIPHER_HEADER_BYTES + (n) + ((n) / HF_CIPHER_CHUNK_BYTES + 1) * HF_CIPHER_CHUNK_OVERHEAD)

/* ---- keys ---------------------------------------------------------------------------------------------- */

struct hf_keys;

/* Reads a key file: a key of 32 bytes on each line, in hex or base64, and comments that begin with '#'. The first key
 * seals, and all of them unseal. `why` names the file and never quotes it. */
HF_MUST_CHECK int hf_keys_read(const char *path, struct hf_keys **out, char *why, size_t why_size);
/* The same for the content of such a file. `name` is used in messages. */
HF_MUST_CHECK int hf_keys_parse(struct hf_slice content, const char *name, struct hf_keys **out, char *why,
                                size_t why_size);
/* The ID of the key that seals. It is not secret. */
const char *hf_keys_id(const struct hf_keys *keys);
/* Whether any of the keys has this ID. */
bool hf_keys_contain(const struct hf_keys *keys, const char *id);
/* Erases the keys. Accepts NULL. */
void hf_keys_free(struct hf_keys *keys);

/* ---- sealing ------------------------------------------------------------------------------------------- */

/* These functions append to `out`, which the caller may empty between calls. */
struct hf_sealer;

struct hf_sealer *hf_sealer_new(const struct hf_keys *keys, struct hf_slice context, struct hf_buf *out);
void hf_sealer_write(struct hf_sealer *s, struct hf_slice plain, struct hf_buf *out);
void hf_sealer_finish(struct hf_sealer *s, struct hf_buf *out);
void hf_sealer_free(struct hf_sealer *s); /* accepts NULL */

void hf_seal(const struct hf_keys *keys, struct hf_slice context, struct hf_slice plain, struct hf_buf *out);

struct hf_salt {
    uint8_t bytes[32];
};
struct hf_salt hf_salt_new(void);
/* Like hf_seal, but repeatable, and with the key that has this ID, which `keys` must contain. Different data must never
 * be sealed with the same salt and context, because that would repeat a nonce. */
void hf_seal_with(const struct hf_keys *keys, const char *id, const struct hf_salt *salt, struct hf_slice context,
                  struct hf_slice plain, struct hf_buf *out);

/* ---- unsealing ----------------------------------------------------------------------------------------- */

/* Whether data with this beginning is sealed. A whole header is recognized even if one of its bytes has changed. If
 * key_id is not NULL, it receives the ID of the key, or "" if the header is incomplete or damaged. */
bool hf_is_sealed(struct hf_slice beginning, char *key_id);

/* Only authenticated bytes are appended to `out`, but the data is complete only if hf_unsealer_finish succeeds.
 * `why` is a predicate that follows the name of the object or file, such as "is truncated: ...". The errors are:
 *
 *   HF_E_PERM      `keys` is NULL, or lacks the key
 *   HF_E_CORRUPT   a byte has changed, or the data is truncated or has bytes after its end
 *   HF_E_FOREIGN   the data was sealed with another context
 *   HF_E_INVALID   the data is not sealed
 *   HF_E_VERSION   a later release has sealed it
 *
 * After an error, only hf_unsealer_free may be called. `keys` must outlive the unsealer. */
struct hf_unsealer;

struct hf_unsealer *hf_unsealer_new(const struct hf_keys *keys, struct hf_slice context);
HF_MUST_CHECK int hf_unsealer_write(struct hf_unsealer *u, struct hf_slice sealed, struct hf_buf *out, char *why,
                                    size_t why_size);
HF_MUST_CHECK int hf_unsealer_finish(const struct hf_unsealer *u, char *why, size_t why_size);
void hf_unsealer_free(struct hf_unsealer *u); /* accepts NULL */

/* Appends nothing after an error. */
HF_MUST_CHECK int hf_unseal(const struct hf_keys *keys, struct hf_slice context, struct hf_slice sealed,
                            struct hf_buf *out, char *why, size_t why_size);

#endif
