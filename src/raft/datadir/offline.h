/* offline.h: operations of the command-line tool on a data directory while no node runs on it: inspecting it, forcing a
 * new cluster from a survivor, wiping it to rejoin under the same name, and creating it from a restored state. Each
 * takes the directory's lock first, and returns HF_E_LOCKED if a node is running. All block, on the thread that owns
 * env's loop; those that write the journal run that loop until they are done. */
#ifndef HF_DATADIR_OFFLINE_H
#define HF_DATADIR_OFFLINE_H

#include "base/buf.h"
#include "base/env.h"
#include "entry/attempt.h"

#include <stdint.h>

struct hf_log_entry;

/* The log of a restored or recovered state skips at least this many indexes. */
#define HF_OFFLINE_INDEX_STEP UINT64_C(1000000000)
/* No node starts in a directory with this file (members/duplicate.c). */
#define HF_DUPLICATE_NAME "second-cluster"

struct hf_offline_member {
    uint64_t id;
    char name[65], address[256];
    const char *role; /* voter, standby, spare; unknown without a configuration (forming, joining) */
};
/* The contents of a data directory. */
struct hf_offline_summary {
    uint64_t node_id, store_id;
    char name[65];
    char cluster_id[33], incarnation[33]; /* hex */
    bool is_formed, is_joining, is_removed, is_idle;
    bool is_unfinished; /* an offline command must be repeated */
    /* A running node has found that its leader lacks entries that it has applied, up to conflict_index if that is
     * known; or that writes are stopped because another member has found this. */
    bool has_conflict, is_write_stopped;
    uint64_t conflict_index;
    uint32_t shard;
    uint64_t term, vote;                         /* of the journal */
    uint64_t first_index, last_index, last_term; /* of the journal; last_index < first_index: empty */
    bool torn_tail;
    uint64_t generation; /* the file number of the database, under the name that the tool prints */
    uint64_t marker_index, marker_term;
    uint64_t configuration_index; /* of the newest configuration in journal or marker, committed or not */
    uint32_t n_members;
    struct hf_offline_member members[16];
    char state_path[512]; /* DIR/state-N.db */
};
/* Inspects the directory without changing it. On an error, `why` names the damaged file, what is known and the command
 * that repairs it, and *out still has what could be read. HF_E_NOENT: it contains no node; HF_E_AGAIN: an offline
 * command did not finish; also HF_E_LOCKED, HF_E_CORRUPT and HF_E_VERSION. */
HF_MUST_CHECK int hf_offline_look(struct hf_env *env, const char *dir, struct hf_offline_summary *out, char *why,
                                  size_t why_size);

/* Calls cb with each entry of the journal until it returns an error. Returns that or an error of hf_journal_look. */
HF_MUST_CHECK int hf_offline_visit_entries(struct hf_fs *fs, const char *dir,
                                           int (*cb)(void *data, struct hf_log_entry *e), void *data);
/* The same for the op of each command after this index. */
HF_MUST_CHECK int hf_offline_visit_ops(struct hf_fs *fs, const char *dir, uint64_t index,
                                       void (*cb)(void *data, uint16_t op), void *data);

/* Whether a restore ignores this directory entry: lost+found, or data that the script of `holdfast setup` has set
 * aside. */
bool hf_offline_is_ignored(const char *name);

/* Checks, before the server opens its directory, that a node may start there with these values of --peers, --join and
 * --cluster-id ("" = not given). Returns HF_E_FOREIGN and `why` if a restored cluster of one would be mistaken for a
 * member of an old cluster. */
HF_MUST_CHECK int hf_offline_check_start(struct hf_env *env, const char *dir, const char *peers, const char *join,
                                         const char *cluster_word, char *why, size_t why_size);

/* What an offline command did to the state since a node last ran on the directory. */
struct hf_offline_note {
    char what[16];        /* restore, recover */
    uint64_t index, term; /* of the state in the old log */
};
/* Returns the note once, when the server starts. False if there is none. */
bool hf_offline_take_note(struct hf_fs *fs, const char *dir, struct hf_offline_note *out);

/* Returns the record of the last start, with a position at which it has ended counted as fatal. It is zero if there is
 * none. The file is not synced, so the caller must ignore an entry that is applied or not in the journal. */
struct hf_attempt hf_offline_last_attempt(struct hf_fs *fs, const char *dir);

/* How offline functions run env's loop. `run` returns after a callback has called `stop`. */
struct hf_offline_loop {
    void *data;
    void (*run)(void *data);
    void (*stop)(void *data);
};

/* Where the log of a restored or recovered state continues. */
struct hf_offline_start {
    uint64_t index, term;       /* of the state */
    uint64_t old_index;         /* of the state before it skipped ahead */
    struct hf_log_entry *entry; /* the first command entry, which gets its index and term here; borrowed, or NULL */
    uint32_t level;             /* of a state whose later entries are discarded; otherwise 0 */
    /* only for hf_offline_create */
    uint32_t shard;             /* that has the state */
    const uint8_t *incarnation; /* 16 bytes; NULL = random */
    const uint8_t *cluster_id;  /* 16 bytes, of the running cluster that the shard returns to; NULL = a new one */
};

/* The part of a recovery that concerns the state. `run` applies the journal up to last_index to the database, and then
 * durably gives it `configuration` as of a higher index, at which the log continues. It must be repeatable. It
 * returns 0, or an hf_err with a reason in `why`. */
struct hf_offline_advance {
    void *data;
    int (*run)(void *data, const char *database, uint64_t last_index, struct hf_slice configuration,
               struct hf_offline_start *out, char *why, size_t why_size);
    /* Called with the directory locked, before anything changes. An error ends the recovery. May be NULL. */
    int (*prepare)(void *data, const struct hf_offline_summary *summary, bool dry_run, char *why, size_t why_size);
    uint64_t discarded_index; /* `run` omits the entries from this one on; 0 = none */
};

/* An incarnation ends with the first bytes of its parent, so that the names in an archive show their descent. */
#define HF_INHERITED_BYTES 4u
static inline void hf_incarnation_inherit(uint8_t incarnation[16], const uint8_t parent[16])
{
    memcpy(incarnation + 16 - HF_INHERITED_BYTES, parent, HF_INHERITED_BYTES);
}

/* Makes the survivor in `dir` the only voter of a new incarnation of its cluster (R20). Everything in its journal
 * counts as committed; entries that only the lost members had are gone. An empty `address` keeps the member's own. The
 * incarnation is derived from `seed`. With dry_run nothing changes; otherwise the result is durable on return. On
 * success, `why` describes the consequences: where the log ends, what may be lost, and which nodes are no longer
 * members. May be repeated after a failure or a crash. Tests that have no state pass NULL for `advance`. */
HF_MUST_CHECK int hf_offline_recover(struct hf_env *env, const struct hf_offline_loop *loop, const char *dir,
                                     const char *address, uint64_t seed, bool dry_run,
                                     const struct hf_offline_advance *advance, struct hf_offline_summary *before,
                                     char *why, size_t why_size);

/* Deletes journal, databases and copies in `dir`, and prepares the node to rejoin under its name, replacing its old id.
 * `join` lists peer addresses ("host:port,..."); "" uses the other members that the directory knows. Works on a damaged
 * directory if the identity is readable, or if name and join are given. May be repeated after a failure or a crash. */
HF_MUST_CHECK int hf_offline_rejoin(struct hf_env *env, const char *dir, const char *name, const char *join,
                                    uint64_t seed, char *why, size_t why_size);
/* The same, but `prepare` is called with the directory locked, after all checks and before anything changes. An error
 * from it ends the command. */
HF_MUST_CHECK int hf_offline_rejoin_after(struct hf_env *env, const char *dir, const char *name, const char *join,
                                          uint64_t seed, int (*prepare)(void *data, const struct hf_offline_summary *s),
                                          void *data, char *why, size_t why_size);

/* Creates a data directory for a cluster of one voter, with a new random cluster id and incarnation. The database file
 * `state`, which has the index and term of `start`, is moved into place and must be on the same file system. `dir`
 * must be missing or empty, except for `state` and the remains of a failed attempt. name and address are those of the
 * new member; the name is "" or a valid name other than its id. */
HF_MUST_CHECK int hf_offline_create(struct hf_env *env, const struct hf_offline_loop *loop, const char *dir,
                                    uint64_t node_id, const char *name, const char *address, const char *cluster_word,
                                    const struct hf_offline_start *start, const char *state, uint64_t seed, char *why,
                                    size_t why_size);
/* Returns the configuration that hf_offline_create will write for this member, so that hf_store_rebase can put it into
 * the state first. Both functions derive the same store id from `seed`. */
void hf_offline_configuration(uint64_t node_id, const char *name, const char *address, uint64_t seed,
                              struct hf_buf *out);

#endif
