/* ops.h: the op numbers of the WRITE commands and their payload formats. The numbers are stored in the log, so they are
 * never changed or reused; new ones are appended. New behaviour needs a new op.
 *
 * Payload notation: `bytes` = a u32 length and that many bytes; u8, u16, u32 and i64 are little-endian; x* = a u32
 * count and that many x. A relative expiry is in milliseconds from the log time of the entry, an absolute one in
 * milliseconds since 1970. */
#ifndef HF_COMMAND_OPS_H
#define HF_COMMAND_OPS_H

enum hf_op {
    HF_OP_SET = 1,          /* u16 hf_set_flags, bytes key, bytes value, [i64 expiry], [bytes compare] */
    HF_OP_SETNX = 2,        /* as SET */
    HF_OP_SETEX = 3,        /* as SET */
    HF_OP_PSETEX = 4,       /* as SET */
    HF_OP_GETSET = 5,       /* as SET */
    HF_OP_GETDEL = 6,       /* bytes key */
    HF_OP_GETEX = 7,        /* u8 hf_expiry_kind, bytes key, i64 expiry */
    HF_OP_MSET = 8,         /* (bytes key, bytes value)* */
    HF_OP_MSETNX = 9,       /* (bytes key, bytes value)* */
    HF_OP_APPEND = 10,      /* bytes key, bytes value */
    HF_OP_SETRANGE = 11,    /* bytes key, i64 offset, bytes value */
    HF_OP_INCR = 12,        /* bytes key, i64 delta */
    HF_OP_DECR = 13,        /* as INCR */
    HF_OP_INCRBY = 14,      /* as INCR */
    HF_OP_DECRBY = 15,      /* as INCR; the delta is already negated */
    HF_OP_INCRBYFLOAT = 16, /* bytes key, bytes decimal text in the form of decimal.h */
    HF_OP_DEL = 17,         /* (bytes key)* */
    HF_OP_UNLINK = 18,      /* (bytes key)* */
    HF_OP_EXPIRE = 19,      /* u8 hf_expire_flags, bytes key, i64 expiry */
    HF_OP_PEXPIRE = 20,     /* as EXPIRE */
    HF_OP_EXPIREAT = 21,    /* as EXPIRE */
    HF_OP_PEXPIREAT = 22,   /* as EXPIRE */
    HF_OP_PERSIST = 23,     /* bytes key */
    HF_OP_RENAME = 24,      /* bytes from, bytes to */
    HF_OP_RENAMENX = 25,    /* bytes from, bytes to */
    HF_OP_COPY = 26,        /* u8 replace, bytes from, bytes to */
    HF_OP_FLUSHDB = 27,     /* nothing */
    HF_OP_FLUSHALL = 28,    /* nothing */
    HF_OP_HF_CAS = 29,      /* u8 hf_cas_kind, bytes key, i64 version | bytes old, bytes new */
    HF_OP_SETTING = 30,     /* bytes name, bytes value ("" deletes); level 2 */
    HF_OP_LEVEL = 31,       /* u32 level: raises setting "level" to it, never lowers it */
    /* Ops from here on need level 3, and from 48 on level 4. `command` = u16 op, bytes payload: a nested command
     * (nest.h). */
    HF_OP_READ = 32,              /* (bytes word)*: a READ command; nested only */
    HF_OP_REFUSED = 33,           /* bytes flat reply: the refusal of a plan; only inside EXEC */
    HF_OP_EXEC = 34,              /* (bytes key, u64 version)* watched, command*; all at one revision */
    HF_OP_TXN = 35,               /* compare*, command* then, command* else; compare: see txn.c */
    HF_OP_SESSION_OPEN = 36,      /* i64 ttl */
    HF_OP_SESSION_KEEPALIVE = 37, /* u64 session */
    HF_OP_SESSION_CLOSE = 38,     /* u64 session */
    HF_OP_ONCE = 39,             /* u64 session, u64 seq, u64 lowest unacknowledged seq (0 = unchanged), u64 u64 hash of
                                  * the arguments, command */
    HF_OP_LEASE_GRANT = 40,      /* i64 ttl */
    HF_OP_LEASE_KEEPALIVE = 41,  /* u64 lease */
    HF_OP_LEASE_REVOKE = 42,     /* u64 lease */
    HF_OP_LEASE_ATTACH = 43,     /* u64 lease, (bytes key)* */
    HF_OP_LOCK = 44,             /* bytes key, bytes owner, i64 ttl, u64 lease (0 = by ttl) */
    HF_OP_UNLOCK = 45,           /* bytes key, u64 token */
    HF_OP_FENCED = 46,           /* bytes lock, u64 token, command */
    HF_OP_DELIFEQ = 47,          /* bytes key, bytes value to compare with */
    HF_OP_HSET = 48,             /* bytes key, (bytes field, bytes value)* */
    HF_OP_HMSET = 49,            /* as HSET */
    HF_OP_HSETNX = 50,           /* bytes key, bytes field, bytes value */
    HF_OP_HDEL = 51,             /* bytes key, (bytes field)* */
    HF_OP_HINCRBY = 52,          /* bytes key, bytes field, i64 delta */
    HF_OP_HINCRBYFLOAT = 53,     /* bytes key, bytes field, bytes decimal text in the form of decimal.h */
    HF_OP_HEXPIRE = 54,          /* u8 hf_expire_flags, bytes key, i64 expiry, (bytes field)* */
    HF_OP_HPEXPIRE = 55,         /* as HEXPIRE */
    HF_OP_HEXPIREAT = 56,        /* as HEXPIRE */
    HF_OP_HPEXPIREAT = 57,       /* as HEXPIRE */
    HF_OP_HPERSIST = 58,         /* bytes key, (bytes field)* */
    HF_OP_HGETEX = 59,           /* u8 hf_expiry_kind, bytes key, i64 expiry, (bytes field)* */
    HF_OP_HGETDEL = 60,          /* bytes key, (bytes field)* */
    HF_OP_HSETEX = 61,           /* u8 hf_set_flags (NX: no field exists, XX: all exist), u8 hf_expiry_kind, bytes key,
                                  * i64 expiry, (bytes field, bytes value)* */
    HF_OP_LPUSH = 62,            /* bytes key, (bytes element)* */
    HF_OP_RPUSH = 63,            /* as LPUSH */
    HF_OP_LPUSHX = 64,           /* as LPUSH */
    HF_OP_RPUSHX = 65,           /* as LPUSH */
    HF_OP_LPOP = 66,             /* bytes key, i64 count (-1 = one, without an array) */
    HF_OP_RPOP = 67,             /* as LPOP */
    HF_OP_LREM = 68,             /* bytes key, i64 count, bytes element */
    HF_OP_LTRIM = 69,            /* bytes key, i64 first, i64 last */
    HF_OP_LSET = 70,             /* bytes key, i64 index, bytes element */
    HF_OP_LINSERT = 71,          /* u8 after, bytes key, bytes pivot, bytes element */
    HF_OP_LMOVE = 72,            /* u8 from the right, u8 to the right, bytes from, bytes to */
    HF_OP_RPOPLPUSH = 73,        /* as LMOVE */
    HF_OP_LMPOP = 74,            /* u8 from the right, i64 count, (bytes key)* */
    HF_OP_SADD = 75,             /* bytes key, (bytes member)* */
    HF_OP_SREM = 76,             /* as SADD */
    HF_OP_SPOP = 77,             /* bytes key, i64 count (-1 = one, without a set) */
    HF_OP_SMOVE = 78,            /* bytes from, bytes to, bytes member */
    HF_OP_SINTERSTORE = 79,      /* bytes to, (bytes key)* */
    HF_OP_SUNIONSTORE = 80,      /* as SINTERSTORE */
    HF_OP_SDIFFSTORE = 81,       /* as SINTERSTORE */
    HF_OP_ZADD = 82,             /* u16 hf_zadd_flags, bytes key, u32 n, n of (i64 bits of the double, bytes member) */
    HF_OP_ZINCRBY = 83,          /* as ZADD */
    HF_OP_ZREM = 84,             /* bytes key, (bytes member)* */
    HF_OP_ZREMRANGEBYRANK = 85,  /* bytes key, range: see zset_range.c */
    HF_OP_ZREMRANGEBYSCORE = 86, /* as ZREMRANGEBYRANK */
    HF_OP_ZREMRANGEBYLEX = 87,   /* as ZREMRANGEBYRANK */
    HF_OP_ZPOPMIN = 88,          /* bytes key, i64 count */
    HF_OP_ZPOPMAX = 89,          /* as ZPOPMIN */
    HF_OP_ZMPOP = 90,            /* u8 highest, i64 count, (bytes key)* */
    HF_OP_ZRANGESTORE = 91,      /* bytes to, bytes key, range */
    HF_OP_ZUNIONSTORE = 92,      /* u8 aggregate, bytes to, u32 n, n of (bytes key, i64 bits of the weight) */
    HF_OP_ZINTERSTORE = 93,      /* as ZUNIONSTORE */
    HF_OP_ZDIFFSTORE = 94,       /* as ZUNIONSTORE */
    HF_OP_SETBIT = 95,           /* i64 offset, u8 bit, bytes key */
    HF_OP_BITOP = 96,            /* u8 operation, bytes to, (bytes key)* */
    HF_OP_BITFIELD = 97,         /* bytes key, steps: see bitfield.c */
    HF_OP_PFADD = 98,            /* bytes key, (bytes element)* */
    HF_OP_PFMERGE = 99,          /* bytes to, (bytes key)* */
    HF_OP_GEOSEARCHSTORE = 100,  /* bytes to, bytes key, search: see geo.c */
    HF_OP_GEORADIUS = 101,       /* as GEOSEARCHSTORE */
    HF_OP_GEORADIUSBYMEMBER = 102, /* as GEOSEARCHSTORE */
    HF_OP_GEOADD = 103,            /* as ZADD */
    HF_OP_SORT = 104,              /* bytes to, bytes key, order: see sort.c */
    HF_OP_DELEX = 105,             /* u16 hf_set_flags, bytes key, bytes value or digest to compare with */
    HF_OP_MSETEX = 106,            /* u8 hf_set_flags, u8 hf_expiry_kind, i64 expiry, (bytes key, bytes value)* */
    HF_OP_INCREX = 107,            /* u8 hf_increx_flags, u8 hf_expiry_kind, i64 expiry, bytes key, then the increment
                                    * and both bounds, each i64 or bytes decimal text (may be "inf") */
    HF_OP_LMOVEM = 108,            /* u8 from the right, u8 to the right, u8 hf_lmovem_flags, i64 count, bytes from,
                                    * bytes to */
    HF_OP_HREPLACE = 109,          /* as HSET */
    HF_OP_RESTORE = 110,           /* u8 flags, i64 expiry, bytes key, bytes dump */
    HF_OP_IN = 111,                /* carrier (hf_carrier_put), u16 op, bytes payload */
    HF_OP_MOVE = 112,              /* u8 database, bytes key */
    HF_OP_SWAPDB = 113,            /* u8 database, u8 database */
    HF_OP_XADD = 114,              /* u8 hf_xadd_flags, bytes key, u64 u64 id, bytes producer, bytes its id, trim,
                                    * fields: see stream.c */
    HF_OP_XTRIM = 115,             /* bytes key, trim */
    HF_OP_XDEL = 116,              /* u8 refs, bytes key, bytes group (of XACK), u32 n, n of u64 u64 id */
    HF_OP_XDELEX = 117,            /* as XDEL */
    HF_OP_XACK = 118,              /* as XDEL */
    HF_OP_XACKDEL = 119,           /* as XDEL */
    HF_OP_XSETID = 120,            /* bytes key, u64 u64 last id, i64 entries added (-1 = unchanged), u64 u64 deleted id
                                    * (0 0 = unchanged) */
    HF_OP_XCFGSET = 121,           /* bytes key, u32 seconds, u32 ids; 0 = unchanged */
    HF_OP_XGROUP_CREATE = 122,     /* u8 hf_xgroup_flags, bytes key, bytes group, u64 u64 id, i64 entries read (-1 =
                                    * unknown) */
    HF_OP_XGROUP_SETID = 123,      /* as XGROUP_CREATE */
    HF_OP_XGROUP_DESTROY = 124,    /* bytes key, bytes group */
    HF_OP_XGROUP_CREATECONSUMER = 125, /* bytes key, bytes group, bytes consumer */
    HF_OP_XGROUP_DELCONSUMER = 126,    /* as XGROUP_CREATECONSUMER */
    HF_OP_XREADGROUP = 127,       /* u8 NOACK, i64 count (-1 = all), i64 idle time for CLAIM (-1 = none), bytes group,
                                   * bytes consumer, u32 n, n of (u8 new entries, bytes key, u64 u64 id) */
    HF_OP_XCLAIM = 128,           /* u8 hf_xclaim_flags, bytes key, bytes group, bytes consumer, i64 minimum idle time,
                                   * i64 time, i64 count (-1 = default), u64 u64 last id, u32 n, n of u64 u64 id */
    HF_OP_XAUTOCLAIM = 129,       /* u8 JUSTID, bytes key, bytes group, bytes consumer, i64 minimum idle time, u64 u64
                                   * start, i64 count */
    HF_OP_XNACK = 130,            /* u8 hf_xnack_mode, u8 force, bytes key, bytes group, i64 count (-1 = by the mode),
                                   * u32 n, n of u64 u64 id */
    HF_OP_BLPOP = 131,            /* (bytes key)* */
    HF_OP_BRPOP = 132,            /* as BLPOP */
    HF_OP_BLMOVE = 133,           /* as LMOVE */
    HF_OP_BRPOPLPUSH = 134,       /* as LMOVE */
    HF_OP_BLMPOP = 135,           /* as LMPOP */
    HF_OP_BZPOPMIN = 136,         /* as BLPOP */
    HF_OP_BZPOPMAX = 137,         /* as BLPOP */
    HF_OP_BZMPOP = 138,           /* as ZMPOP */
    HF_OP_TAKE = 139,             /* u64 session, u64 seq, bytes acknowledged seqs, each as u64, command */
    HF_OP_GIVE_BACK = 140,        /* u64 session, u64 seq, command */
    HF_OP_PUBLISH = 141,          /* bytes channel, bytes message */
    HF_OP_SPUBLISH = 142,         /* as PUBLISH */
    HF_OP_EVAL = 143,             /* 20 bytes SHA-1 of the script, bytes script, (bytes)* keys, (bytes)* arguments */
    HF_OP_EVALSHA = 144,          /* as EVAL, without the script */
    HF_OP_SCRIPT_LOAD = 145,      /* bytes script */
    HF_OP_SCRIPT_FLUSH = 146,     /* nothing */
    HF_OP_FCALL = 147,            /* bytes function, (bytes)* keys, (bytes)* arguments */
    HF_OP_FUNCTION_LOAD = 148,    /* u8 replace, bytes library */
    HF_OP_FUNCTION_DELETE = 149,  /* bytes name */
    HF_OP_FUNCTION_FLUSH = 150,   /* nothing */
    HF_OP_FUNCTION_RESTORE = 151, /* u8 policy, (bytes)* libraries */
    HF_OP_ACL_SETUSER = 152,      /* bytes user, bytes (bytes plain word of acl.h)... */
    HF_OP_ACL_DELUSER = 153,      /* (bytes user)* */
    HF_OP_USERS = 154,            /* u8 only if no user exists, (bytes user, bytes text)... sorted by name */
    HF_OP_SUBSCRIBERS = 155,      /* u64 node, u64 session, u64 number, (u8 kind, u32 count, bytes name)... */
    HF_OP_NODE_PASSWORD = 156,    /* u64 node, bytes hash ("" = none), u64 since; level 5 */
    HF_OP_VERIFIERS_ADD = 157,    /* bytes user, bytes salt and SCRAM verifiers; level 5 */
    HF_OP_EVICT = 158,            /* u64 maxmemory, u8 hf_policy, (u8 database, u64 version, bytes key)...; level 5 */
    HF_OP_ATOMIC = 159,           /* u8 has a reply; only as the first `command` of a list in EXEC or TXN; level 6 */
    HF_OP_MAX = 159,
    /* Level 5. The folders of the broker and of SQL define the ops of these ranges, each in its ops.h. */
    HF_OP_FIRST_TOPIC = 160,
    HF_OP_FIRST_TIER = 185,
    HF_OP_FIRST_GROUP = 195,
    HF_OP_FIRST_TRANSACTION = 215,
    HF_OP_FIRST_SQL = 230,
    /* Level 6, likewise. */
    HF_OP_FIRST_COMMON = 245,
    HF_OP_FIRST_PLACEMENT = 255,
    /* Level 7. */
    HF_OP_FIRST_TENANT = 275,
    HF_OP_LIMIT = 320,
};

/* Flags and enums in the payloads above. */
enum hf_set_flags {
    HF_SET_NX = 1 << 0,
    HF_SET_XX = 1 << 1,
    HF_SET_GET = 1 << 2,
    HF_SET_KEEPTTL = 1 << 3,
    HF_SET_RELATIVE = 1 << 4, /* an expiry follows: relative */
    HF_SET_ABSOLUTE = 1 << 5, /* an expiry follows: absolute */
    HF_SET_IFEQ = 1 << 6,     /* a value to compare with follows */
    HF_SET_COUNT = 1 << 7,    /* reply 1 or 0 (SETNX) instead of OK or nil */
    HF_SET_IFNE = 1 << 8,     /* the negation of IFEQ; level 4 */
    HF_SET_IFDEQ = 1 << 9,    /* as IFEQ, but a digest in 16 hexadecimal digits follows; level 4 */
    HF_SET_IFDNE = 1 << 10,   /* the negation of IFDEQ; level 4 */
};

enum hf_lmovem_flags {
    HF_LMOVEM_EXACTLY = 1 << 0, /* move exactly `count` elements or none */
    HF_LMOVEM_BULK = 1 << 1,    /* the elements keep their order */
};

enum hf_xadd_flags {
    HF_XADD_AUTO_SEQ = 1 << 0,
    HF_XADD_AUTO_ID = 1 << 1,
    HF_XADD_NOMKSTREAM = 1 << 2,
    HF_XADD_IDMP = 1 << 3,
};

enum hf_xgroup_flags {
    HF_XGROUP_MKSTREAM = 1 << 0,
    HF_XGROUP_LAST = 1 << 1, /* use the stream's last id instead of the given one */
};

enum hf_xclaim_flags {
    HF_XCLAIM_FORCE = 1 << 0,
    HF_XCLAIM_JUSTID = 1 << 1,
    HF_XCLAIM_IDLE = 1 << 2, /* the time is in milliseconds before the entry's log time */
    HF_XCLAIM_TIME = 1 << 3, /* the time is in milliseconds since 1970 */
};

enum hf_xnack_mode {
    HF_XNACK_SILENT = 0, /* as if it had not been delivered */
    HF_XNACK_FAIL = 1,
    HF_XNACK_FATAL = 2, /* sets the delivery count to the maximum */
};

enum hf_increx_flags {
    HF_INCREX_FLOAT = 1 << 0, /* the numbers are decimal */
    HF_INCREX_SATURATE = 1 << 1,
    HF_INCREX_ENX = 1 << 2, /* set the expiry only if the key has none */
};

enum hf_expiry_kind {
    HF_EXPIRY_UNCHANGED = 0, /* KEEPTTL in HSETEX and MSETEX */
    HF_EXPIRY_RELATIVE = 1,
    HF_EXPIRY_ABSOLUTE = 2,
    HF_EXPIRY_PERSIST = 3,
};

enum hf_expire_flags {
    HF_EXPIRE_NX = 1 << 0,
    HF_EXPIRE_XX = 1 << 1,
    HF_EXPIRE_GT = 1 << 2,
    HF_EXPIRE_LT = 1 << 3,
    HF_EXPIRE_ABSOLUTE = 1 << 4,
};

enum hf_zadd_flags {
    HF_ZADD_NX = 1 << 0,
    HF_ZADD_XX = 1 << 1,
    HF_ZADD_GT = 1 << 2,
    HF_ZADD_LT = 1 << 3,
    HF_ZADD_CH = 1 << 4,
    HF_ZADD_INCR = 1 << 5,
};

enum hf_cas_kind {
    HF_CAS_VERSION = 1,
    HF_CAS_VALUE = 2,
};

#endif
