/* ancestors.h: DIR/ancestors lists the incarnations from which a recovery has descended. An entry has the incarnation,
 * and a byte that only release 0.6.0 reads: 1 = its nodes must stop. The file begins with the store id, so it outlasts
 * further recoveries, but not a repair. Earlier releases ignore it. */
#ifndef HF_DATADIR_ANCESTORS_H
#define HF_DATADIR_ANCESTORS_H

#include "datadir/identity.h"

#define HF_ANCESTORS_NAME      "ancestors"
#define HF_ANCESTORS_BYTES_MAX (64u << 10)
#define HF_ANCESTORS_START     8u /* of the entries, after the store id */
#define HF_ANCESTOR_ID_BYTES   16u
#define HF_ANCESTOR_BYTES      (HF_ANCESTOR_ID_BYTES + 1)

/* Fills the empty `list` in the form of the file. It has no entries if the file is missing or void. An unreadable
 * file is an error, because it may supersede a node (R968), but never HF_E_CORRUPT, which starts a repair. Blocks. */
HF_MUST_CHECK int hf_ancestors_load(struct hf_fs *fs, const char *dir, const struct hf_identity *id,
                                    struct hf_buf *list, char *why, size_t why_size);
bool hf_ancestors_have(const struct hf_buf *list, const uint8_t incarnation[16]);
/* Returns whether the list has changed. */
bool hf_ancestors_add(struct hf_buf *list, const uint8_t incarnation[16]);
/* Durably adds the incarnation that a recovery is about to replace. */
HF_MUST_CHECK int hf_ancestors_descend(struct hf_fs *fs, const char *dir, const struct hf_identity *id, char *why,
                                       size_t why_size);

#endif
