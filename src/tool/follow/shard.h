/* shard.h: the thread that applies the snapshots and the stream of one shard of the source to the cluster. */
#ifndef HF_FOLLOW_SHARD_H
#define HF_FOLLOW_SHARD_H

#include "follow/follow.h"
#include "follow/receiver.h"

#include <pthread.h>
#include <stdatomic.h>

#define FOLLOW_RESHARDING_ADVICE                                                                                       \
    "a resharding cannot be followed. Let it finish, run `holdfast import --abandon`, and start again with --replace"

/* The owner sets the first group and zeroes the rest. Other threads may read the atomic members. */
struct follow_shard {
    const struct follow_options *options;
    struct hf_upstream_shard source;
    bool is_of_cluster;
    struct follow_applier *applier;
    struct follow_receiver *receiver;
    const atomic_bool *is_stopping;

    pthread_t thread;
    atomic_bool is_streaming; /* the snapshot is loaded, and `offset` is valid */
    atomic_bool has_ended;
    _Atomic uint64_t offset, n_commands;                   /* acknowledged by the cluster */
    _Atomic uint64_t snapshot_bytes, loaded_bytes, n_keys; /* of the latest load */
    int exit;                                              /* valid with has_ended */
};

/* The thread's function; the argument is the shard. */
void *follow_shard_run(void *arg);
/* Prints an error and returns false if the key belongs to another shard. */
bool follow_shard_owns(const struct follow_shard *shard, struct hf_slice key);

/* snapshot.c */

struct follow_image {
    struct hf_slice bytes;
    bool is_empty;
};

/* Maps a snapshot and verifies its checksum. Prints an error and returns false on failure. Call follow_image_close in
 * any case. */
bool follow_image_open(const struct follow_shard *shard, const struct follow_spool *file, struct follow_image *image);
void follow_image_close(struct follow_image *image);

enum follow_loaded { FOLLOW_LOADED, FOLLOW_INTERRUPTED /* by a newer snapshot, or to stop */, FOLLOW_NOT_LOADED };
/* Passes all keys and function libraries to the applier. */
enum follow_loaded follow_image_load(struct follow_shard *shard, const struct follow_image *image);

#endif
