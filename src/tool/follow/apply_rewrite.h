/* apply_rewrite.h: translates the commands that Redis and Valkey write for a replica into those of a client. */
#ifndef HF_FOLLOW_APPLY_REWRITE_H
#define HF_FOLLOW_APPLY_REWRITE_H

#include "base/buf.h"

#define FOLLOW_PIECE_ITEMS 65536u /* a command with more elements is split */

/* A command for the cluster, whose words are those of `head` followed by those of `tail`. */
struct follow_piece {
    const struct hf_slice *head, *tail;
    size_t n_head, n_tail;
    bool is_optional; /* an error does not make the data differ from the source's */
};

/* Calls cb for each resulting command, of which there may be none, until it returns false. The result depends only on
 * the words: a stored position can count these commands. n must be at least 1. */
typedef bool (*follow_piece_cb)(void *data, const struct follow_piece *piece);
bool follow_rewrite(const struct hf_slice *words, size_t n, follow_piece_cb cb, void *data);

#endif
