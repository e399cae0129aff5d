/* identity.h: the owner of a data directory and the marker of its state. Both are small checksummed files that are
 * replaced atomically (hf_fs_write_small):
 *
 *   identity  node id, random store id, cluster id, incarnation, whether the cluster has formed, the members
 *   CURRENT   file number of the database, and the marker: index, term, configuration and its index (R16)
 *
 * The running process also holds a lock on the file `lock`. */
#ifndef HF_DATADIR_IDENTITY_H
#define HF_DATADIR_IDENTITY_H

#include "base/buf.h"
#include "base/env.h"

#include <stdint.h>

/* Lower versions are read too, and are written as long as they suffice, so that a downgrade remains possible. */
#define HF_IDENTITY_VERSION  9
#define HF_MEMBERS_MAX       16
#define HF_MEMBER_NAME_BYTES 64u

/* What the configuration records about a learner (members/spare.c). */
enum hf_member_mark {
    HF_MARK_NONE = 0,
    HF_MARK_SPARE,
    HF_MARK_VACATED /* a spare that was a voter, and whose vote has not been given to another member yet */
};

struct hf_member {
    uint64_t id;
    char address[256];                   /* peer address host:port */
    uint64_t store_id;                   /* 0 = not known yet (forming, or reserved for a future member) */
    char name[HF_MEMBER_NAME_BYTES + 1]; /* letters, digits, . _ -; "" = none, shown as the id in digits */
    enum hf_member_mark mark;            /* not stored in the identity */
};

/* The offline command (offline.h) or the fork (convert.h) that is changing this directory. It is recorded before the
 * first change and cleared after the last. A node does not start while it is set. */
enum hf_unfinished {
    HF_UNFINISHED_NONE = 0,
    HF_UNFINISHED_RECOVER,
    HF_UNFINISHED_REJOIN,
    HF_UNFINISHED_CREATE,
    HF_UNFINISHED_FORK
};

struct hf_fork {
    uint32_t parent;
    uint64_t index, term; /* of the last entry of the parent that the child has */
    uint64_t file_number; /* of the database that has reached this entry */
    uint64_t id_max;      /* the highest id in the parent's configuration */
};

struct hf_identity {
    uint64_t node_id;
    uint64_t store_id;
    uint8_t cluster_id[16];
    uint8_t incarnation[16];
    bool is_formed;
    uint32_t n_members; /* of the initial list, later of a committed configuration */
    /* Sorted by id. While joining, members with id 0 may come first; they are only addresses to join through. */
    struct hf_member members[HF_MEMBERS_MAX];
    /* version 2 */
    char name[HF_MEMBER_NAME_BYTES + 1]; /* of this node; "" = the id in digits */
    bool is_joining; /* not a member yet; node_id and cluster_id are 0 until a leader supplies them */
    bool wants_vote; /* joined in order to vote, but is not a voter yet */
    uint32_t level;  /* the cluster's feature level, or 0; older releases must not start here (R26) */
    bool is_removed; /* no longer a member; must not start again */
    char replaces[HF_MEMBER_NAME_BYTES + 1]; /* name or id of the member to replace; "" = none */
    enum hf_unfinished unfinished;
    /* with shards; all are zero in a cluster without a map, except on an idle node */
    uint32_t shard;           /* of an idle node: the one that it has left */
    bool is_idle;             /* implies is_joining, and all members are only addresses */
    bool is_assigned;         /* a learner that joined by the map, and has not voted yet */
    uint64_t former_store_id; /* of an idle node that has left a shard; otherwise 0 */
    uint64_t split_version;   /* of the map at the fork, until the split is known to have finished; otherwise 0 */
    char address[256];        /* the peer address that the node had before it became idle; "" = none */
    struct hf_fork fork;      /* with HF_UNFINISHED_FORK */
};

/* Reads DIR/identity. HF_E_NOENT: the directory is new. HF_E_CORRUPT and HF_E_VERSION set `why`. HF_E_AGAIN: the
 * offline command named in `why` did not finish. */
HF_MUST_CHECK int hf_identity_load(struct hf_fs *fs, const char *dir, struct hf_identity *out, char *why,
                                   size_t why_size);
/* The same, but also returns an identity that has `unfinished` set. */
HF_MUST_CHECK int hf_identity_load_unfinished(struct hf_fs *fs, const char *dir, struct hf_identity *out, char *why,
                                              size_t why_size);
HF_MUST_CHECK int hf_identity_save(struct hf_fs *fs, const char *dir, const struct hf_identity *id);

struct hf_marker {
    uint64_t file_number; /* the file number: N of state-N.db */
    bool install_pending;
    uint64_t index, term; /* 0 = no marker yet */
    uint64_t configuration_index;
    struct hf_buf configuration; /* owned */
};
HF_MUST_CHECK int hf_marker_load(struct hf_fs *fs, const char *dir, struct hf_marker *out, char *why, size_t why_size);
HF_MUST_CHECK int hf_marker_save(struct hf_fs *fs, const char *dir, const struct hf_marker *m);
void hf_marker_free(struct hf_marker *m);
/* Durably creates the empty file that marks the state as a copy which no comparison has confirmed (R69). */
#define HF_UNCONFIRMED_NAME "unconfirmed"
HF_MUST_CHECK int hf_marker_note_unconfirmed(struct hf_fs *fs, const char *dir);
/* The empty file that marks the state as different from another member's, without a verdict (R69). */
#define HF_DISPUTED_NAME "disputed"
/* Durably creates the empty file `path`, which is in `dir`. */
HF_MUST_CHECK int hf_flag_create(struct hf_fs *fs, const char *dir, const char *path);

/* Parses "1=host:port,2=host:port,..." and sorts it by id. Ids start at 1, ids and addresses must be unique, and there
 * are at most HF_MEMBERS_MAX members. */
HF_MUST_CHECK int hf_members_parse(const char *list, struct hf_member *out, uint32_t *n, char *why, size_t why_size);
/* Whether other nodes can connect to host:port, that is, whether it is not a wildcard. */
bool hf_address_is_dialable(const char *address);
/* Computes the cluster id: a hash of the --cluster-id word, or of the sorted initial list if `word` is NULL or "". */
void hf_cluster_id(const char *word, const struct hf_member *members, uint32_t n, uint8_t out[16]);

/* A valid name has 1 to 64 letters, digits, '.', '_' and '-'. */
bool hf_member_name_is_good(struct hf_slice name);
/* Returns the member's name. If it has none, writes its id in digits to `buf` and returns that. */
const char *hf_member_name(const struct hf_member *m, char buf[HF_MEMBER_NAME_BYTES + 1]);

/* A member's address in the Raft configuration includes its store id and any name: "host:port#0123456789abcdef" or
 * "host:port#0123456789abcdef#name". So the identity of every voter is replicated state (R19). Names require feature
 * level 2. The form is canonical: a name that equals the id is omitted by format and refused by parse. A store id of
 * zeroes marks a reservation for a future member. "+spare" or "+vacated" may follow.
 * HF_MEMBER_TEXT_BYTES is always enough for out_size. */
#define HF_MEMBER_TEXT_BYTES (256u + 17u + 1u + HF_MEMBER_NAME_BYTES + 8u)
void hf_member_format(const struct hf_member *m, char *out, size_t out_size);
HF_MUST_CHECK int hf_member_parse(uint64_t id, const char *text, struct hf_member *out);

#endif
