/* value.h: the arguments of a command and its reply, independent of any protocol. */
#ifndef HF_VALUE_VALUE_H
#define HF_VALUE_VALUE_H

#include "base/buf.h"
#include "value/reply.h"

#include <stdint.h>

/* The words of one command, borrowed from the input of the parser. */
struct hf_args {
    struct hf_slice *at;
    uint32_t n;
};

#endif
