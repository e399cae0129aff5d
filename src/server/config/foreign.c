/* foreign.c: what to use instead of a directive of redis.conf that is not a setting here. */
#include "base/util.h"
#include "config/table.h"

#define DURABLE    "not needed: every write is on disk before it is acknowledged"
#define REPLICATED "not needed: all members are replicated by Raft"
#define FOREGROUND "not needed: holdfastd runs in the foreground"
#define MAJORITY   "a write waits for a majority of the voters; for N replicas, run 2N+1 voters"
#define AT_RUNTIME "set it with CONFIG SET, which saves it"

/* The first pattern that matches counts. */
static const struct {
    const char *pattern, *advice;
} directives[] = {
    {"bind", "use listen HOST:PORT"},
    {"port", "use listen HOST:PORT"},
    {"rename-command", "use aclfile, or a line `user`, to forbid commands"},
    {"acl-pubsub-default", "give users the rule allchannels"},
    {"include", "put all settings into one file"},
    {"daemonize", FOREGROUND},
    {"pidfile", FOREGROUND},
    {"supervised", FOREGROUND},
    {"syslog-*", "use log-file, or standard error"},
    {"databases", "not needed: there are always 16 databases"},
    {"maxmemory-*", "not needed: see docs/use/caching.md"},
    {"lua-time-limit", "use script-steps"},
    {"busy-reply-threshold", "use script-steps"},
    {"slowlog-*", AT_RUNTIME},
    {"acllog-max-len", AT_RUNTIME},
    {"tracking-table-max-keys", AT_RUNTIME},
    {"dbfilename", "use dir, and holdfast backup for a copy of the data"},
    {"appenddirname", "use dir"},
    {"save", DURABLE},
    {"*append*", DURABLE},
    {"*aof*", DURABLE},
    {"rdb*", DURABLE},
    {"stop-writes-on-bgsave-error", "use min-free-disk"},
    {"replicaof", "use peers or join"},
    {"slaveof", "use peers or join"},
    {"masterauth", "use peer-secret"},
    {"masteruser", "use peer-secret"},
    {"replica-announce-*", "use advertise HOST:PORT"},
    {"slave-announce-*", "use advertise HOST:PORT"},
    {"repl-backlog-size", "use journal-retain-bytes"},
    {"repl-timeout", "use election-timeout"},
    {"repl*", REPLICATED},
    {"slave*", REPLICATED},
    {"min-*-to-write", AT_RUNTIME},
    {"min-replicas-*", MAJORITY},
    {"min-slaves-*", MAJORITY},
    {"cluster-enabled", "use cluster-listen HOST:PORT"},
    {"cluster-announce-*", "use cluster-advertise HOST:PORT"},
    {"cluster-node-timeout", "use election-timeout"},
    {"cluster-port", "use peer-listen HOST:PORT"},
    {"tls-cluster", "use tls-replication"},
};

const char *hf_redis_advice(const char *name)
{
    for (size_t i = 0; i < sizeof directives / sizeof directives[0]; i++)
        if (hf_glob_match(hf_slice_str(directives[i].pattern), hf_slice_str(name), true))
            return directives[i].advice;
    return NULL;
}
