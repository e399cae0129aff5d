/* planned_keys.c: the keys that a planned command looks up, where its payload begins with them. */
#include "command/carrier.h"
#include "command/command.h"
#include "command/ops.h"

enum more { ONE = 0, ALL, PAIRS }; /* the first key; a list of them; each with a value behind it */

/* In the payloads of ops.h; `from` = 1 + number of bytes before the first key, 0 = the keys are not told. */
static const struct {
    uint8_t from;
    enum more more;
} forms[HF_OP_MAX + 1] = {
    [HF_OP_SET] = {3, ONE},          [HF_OP_SETNX] = {3, ONE},    [HF_OP_SETEX] = {3, ONE},
    [HF_OP_PSETEX] = {3, ONE},       [HF_OP_GETSET] = {3, ONE},   [HF_OP_GETDEL] = {1, ONE},
    [HF_OP_GETEX] = {2, ONE},        [HF_OP_MSET] = {1, PAIRS},   [HF_OP_MSETNX] = {1, PAIRS},
    [HF_OP_APPEND] = {1, ONE},       [HF_OP_SETRANGE] = {1, ONE}, [HF_OP_INCR] = {1, ONE},
    [HF_OP_DECR] = {1, ONE},         [HF_OP_INCRBY] = {1, ONE},   [HF_OP_DECRBY] = {1, ONE},
    [HF_OP_INCRBYFLOAT] = {1, ONE},  [HF_OP_DEL] = {1, ALL},      [HF_OP_UNLINK] = {1, ALL},
    [HF_OP_EXPIRE] = {2, ONE},       [HF_OP_PEXPIRE] = {2, ONE},  [HF_OP_EXPIREAT] = {2, ONE},
    [HF_OP_PEXPIREAT] = {2, ONE},    [HF_OP_PERSIST] = {1, ONE},  [HF_OP_HF_CAS] = {2, ONE},
    [HF_OP_DELIFEQ] = {1, ONE},      [HF_OP_HSET] = {1, ONE},     [HF_OP_HMSET] = {1, ONE},
    [HF_OP_HSETNX] = {1, ONE},       [HF_OP_HDEL] = {1, ONE},     [HF_OP_HINCRBY] = {1, ONE},
    [HF_OP_HINCRBYFLOAT] = {1, ONE}, [HF_OP_LPUSH] = {1, ONE},    [HF_OP_RPUSH] = {1, ONE},
    [HF_OP_LPOP] = {1, ONE},         [HF_OP_RPOP] = {1, ONE},     [HF_OP_SADD] = {1, ONE},
    [HF_OP_SREM] = {1, ONE},         [HF_OP_ZADD] = {3, ONE},     [HF_OP_ZINCRBY] = {3, ONE},
    [HF_OP_ZREM] = {1, ONE},         [HF_OP_PFADD] = {1, ONE},    [HF_OP_HREPLACE] = {1, ONE},
    [HF_OP_RESTORE] = {10, ONE},     [HF_OP_XADD] = {2, ONE},     [HF_OP_XTRIM] = {1, ONE},
    [HF_OP_XDEL] = {2, ONE},         [HF_OP_XDELEX] = {2, ONE},   [HF_OP_XACK] = {2, ONE},
    [HF_OP_XACKDEL] = {2, ONE},      [HF_OP_XCLAIM] = {2, ONE},
};

void hf_planned_keys(uint16_t op, struct hf_slice payload,
                     void (*cb)(void *data, unsigned database, struct hf_slice key), void *data)
{
    struct hf_reader in = hf_reader(payload);
    unsigned database = 0;

    if (op == HF_OP_IN) {
        database = hf_carrier_read(&in).database;
        op = hf_read_u16(&in);
        in = hf_reader(hf_read_slice(&in));
    }
    if (op > HF_OP_MAX || forms[op].from == 0 || database >= HF_DATABASES_MAX)
        return;
    hf_read_bytes(&in, forms[op].from - 1u);
    for (uint32_t n = forms[op].more == ONE ? 1 : hf_read_u32(&in); n != 0; n--) {
        struct hf_slice key = hf_read_slice(&in);

        if (in.failed)
            return;
        cb(data, database, key);
        if (forms[op].more == PAIRS)
            (void)hf_read_slice(&in);
    }
}
