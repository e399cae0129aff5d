/* ops.h: the ops of transactions. Their numbers and payloads are permanent. A payload has the words of the command
 * (transaction.h) after its name, in order: each number as an i64, everything else as a u32 length and bytes. */
#ifndef HF_TRANSACTION_OPS_H
#define HF_TRANSACTION_OPS_H

#include "command/ops.h"

enum hf_transaction_op {
    HF_OP_TRANSACTION_INIT = HF_OP_FIRST_TRANSACTION,
    HF_OP_TRANSACTION_ADD,
    HF_OP_TRANSACTION_ADD_GROUP,
    HF_OP_TRANSACTION_OFFSETS,
    HF_OP_TRANSACTION_END,
    HF_OP_TRANSACTION_EXPIRE,
    HF_OP_RESTORED,
    HF_OP_RESTORED_GAP,
    HF_OP_OTHER_HISTORY,
};

#endif
