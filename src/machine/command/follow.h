/* follow.h: the ops and errors with which a cluster follows a Redis server (coord/follow.c). All need HF_LEVEL_MOVING.
 * The notation is that of ops.h. */
#ifndef HF_COMMAND_FOLLOW_H
#define HF_COMMAND_FOLLOW_H

enum hf_follow_op {
    HF_OP_FOLLOW_CLAIM = 224, /* bytes name, u64 run, u64 previous run */
    HF_OP_FOLLOW_APPLY = 225, /* bytes name, u64 run, u64 seq, bytes id, u64 offset, u64 partial, u64 database,
                               * u64 source offset, (u8 database, u8 is optional, command)* */
    HF_OP_FOLLOW_END = 226,   /* (bytes name, u64 run)* */
    HF_OP_XIDMPRECORD = 227,  /* bytes key, bytes producer, bytes its id, u64 u64 entry id */
};

#define HF_FOLLOW_SOURCES_MAX 128u
#define HF_FOLLOW_NAME_MAX    300u
#define HF_FOLLOW_ID_MAX      40u

/* The first words of errors. REFUSED and STOPPED are followed by the number of a command in the batch, from 0, and its
 * error. */
#define HF_FOLLOW_ENDED   "FOLLOWENDED"   /* the source is not followed */
#define HF_FOLLOW_TAKEN   "FOLLOWTAKEN"   /* another run has claimed it */
#define HF_FOLLOW_GAP     "FOLLOWGAP"     /* an earlier batch is missing */
#define HF_FOLLOW_REFUSED "FOLLOWREFUSED" /* nothing of the batch was executed */
#define HF_FOLLOW_STOPPED "FOLLOWSTOPPED" /* the earlier commands were executed, so the position is lost */

/* An option of XADD directly after the key: the source has added this entry, so IDMP is allowed with an explicit id,
 * and never detects a duplicate. */
#define HF_FOLLOW_XADD_OPTION "HF.ADDED"

#endif
