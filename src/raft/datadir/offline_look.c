/* offline_look.c: inspects a data directory without changing it. See offline.h. */
#include "datadir/offline_internal.h"

#include "base/mem.h"
#include "datadir/damaged.h"
#include "datadir/sidefiles.h"

#include <inttypes.h>
#include <stdio.h>

/* ---- the contents of a directory ------------------------------------------------------------------ */

static int take_entry(void *data, struct hf_log_entry *e)
{
    struct hf_offline_found *f = data;

    f->last_term = e->term;
    if (e->type == HF_ENTRY_CONFIGURATION) {
        f->configuration_index = e->index;
        f->bytes.len = 0;
        hf_buf_put(&f->bytes, e->data, e->len);
    }
    return 0;
}

static void ignore_name(void *data, const char *name)
{
    (void)data;
    (void)name;
}

/* Appends the content of a file of consensus/sidefile.c. HF_E_NOENT: it is missing, or void. */
static int read_side(struct hf_fs *fs, const struct hf_offline_found *f, const char *name, struct hf_buf *out)
{
    char *path = hf_asprintf("%s/%s", f->dir, name);
    uint8_t *bytes = NULL;
    size_t n = 0;
    int rc = f->is_there ? hf_fs_read_small(fs, path, HF_SIDE_BYTES_MAX, &bytes, &n) : HF_E_NOENT;
    const struct hf_side_owner *owner = (const void *)bytes;

    if (rc == 0 &&
        (n < sizeof *owner ||
         (f->identity_rc == 0 && (memcmp(owner->incarnation, f->identity.incarnation, sizeof owner->incarnation) != 0 ||
                                  hf_load_u64(owner->store_id) != f->identity.store_id))))
        rc = HF_E_NOENT;
    if (rc == 0)
        hf_buf_put(out, owner + 1, n - sizeof *owner);
    hf_free(bytes);
    hf_free(path);
    return rc;
}

/* An unreadable record of a conflict counts, because the directory may have the last copy (R912). */
static void find_conflict(struct hf_fs *fs, struct hf_offline_found *f)
{
    struct hf_buf content = {0};

    f->has_conflict = read_side(fs, f, HF_CONFLICT_NAME, &content) != HF_E_NOENT;
    if (content.len >= sizeof(struct hf_stored_conflict))
        f->conflict_index = hf_load_u64(((const struct hf_stored_conflict *)content.data)->applied_index);
    content.len = 0;
    (void)read_side(fs, f, HF_STOPS_NAME, &content);
    for (size_t i = 0; i < content.len / sizeof(struct hf_stored_stop); i++) {
        const struct hf_stored_stop *s = (const struct hf_stored_stop *)content.data + i;
        bool is_active = s->state == HF_STOP_ACTIVE, has_term = hf_load_u64(s->entry.term) != 0;

        f->is_write_stopped |= is_active && has_term;
        if (is_active && !has_term)
            f->recovered_by = hf_load_u64(s->member);
    }
    hf_buf_free(&content);
}

void hf_offline_find(struct hf_fs *fs, const char *dir, struct hf_offline_found *f)
{
    char *path = hf_asprintf("%s/journal", dir);

    memset(f, 0, sizeof(*f));
    f->dir = dir;
    f->is_there = fs->list(fs, dir, ignore_name, NULL) == 0;
    f->journal.first_index = f->journal.next_index = 1;
    f->identity_rc = hf_identity_load_unfinished(fs, dir, &f->identity, f->identity_why, sizeof(f->identity_why));
    f->marker_rc = hf_marker_load(fs, dir, &f->marker, f->marker_why, sizeof(f->marker_why));
    f->journal_rc = hf_journal_look(fs, path, &f->journal, take_entry, f, f->journal_why, sizeof(f->journal_why));
    hf_free(path);
    find_conflict(fs, f);
    if (f->journal_rc != 0)
        f->configuration_index = 0; /* one that was read before the damage may not be the newest */
    /* A pending install counts as finished, since the next start would finish it and discard the old journal. */
    if (f->marker_rc == 0 && f->marker.install_pending) {
        f->configuration_index = 0;
        f->journal.first_index = f->journal.next_index = f->marker.index + 1;
    }
    if (f->marker_rc == 0 && f->journal.first_index == f->journal.next_index)
        f->last_term = f->marker.term;
    if (f->marker_rc == 0 && f->marker.configuration_index > f->configuration_index) {
        f->configuration_index = f->marker.configuration_index;
        f->bytes.len = 0;
        hf_buf_put(&f->bytes, f->marker.configuration.data, f->marker.configuration.len);
    }
    f->has_configuration =
        f->configuration_index != 0 && hf_configuration_decode(hf_buf_slice(&f->bytes), &f->configuration) == 0;
}

void hf_offline_found_free(struct hf_offline_found *f)
{
    hf_marker_free(&f->marker);
    hf_buf_free(&f->bytes);
}

char *hf_offline_state_path(const char *dir, uint64_t file_number)
{
    return hf_asprintf("%s/state-%" PRIu64 ".db", dir, file_number);
}

bool hf_offline_is_file(struct hf_fs *fs, const char *path)
{
    struct hf_file *f;
    int rc = fs->open(fs, path, HF_FS_READ, &f);

    if (rc != 0)
        return false;
    fs->close(fs, f);
    return true;
}

#define REPAIR                                                                                                         \
    "put it back as it was, or rebuild this node from the other members: holdfast repair --dir %s --from-peers"

int hf_offline_judge(struct hf_fs *fs, const struct hf_offline_found *f, char *why, size_t why_size)
{
    bool is_pending = f->marker_rc == 0 && f->marker.install_pending;
    char *state;
    bool has_state;

    if (!f->is_there) {
        snprintf(why, why_size, "there is no directory %s", f->dir);
        return HF_E_NOENT;
    }
    if (f->identity_rc == HF_E_NOENT) {
        if (f->marker_rc == HF_E_NOENT && f->journal_rc == HF_E_NOENT) {
            snprintf(why, why_size, "%s holds no node: there is no file %s/identity", f->dir, f->dir);
            return HF_E_NOENT;
        }
        snprintf(why, why_size,
                 "%s/identity is missing, although other files of a node exist: " REPAIR
                 " --name NAME --join HOST:PORT",
                 f->dir, f->dir);
        return HF_E_CORRUPT;
    }
    if (f->identity_rc != 0) {
        snprintf(why, why_size, "%s", f->identity_why);
        return f->identity_rc;
    }
    if (f->marker_rc != 0 && (f->marker_rc != HF_E_NOENT || f->identity.is_formed)) {
        if (f->marker_rc == HF_E_NOENT)
            snprintf(why, why_size, "%s/CURRENT is missing, although node %" PRIu64 " was a member here: " REPAIR,
                     f->dir, f->identity.node_id, f->dir);
        else
            snprintf(why, why_size, "%s", f->marker_why);
        return f->marker_rc == HF_E_NOENT ? HF_E_CORRUPT : f->marker_rc;
    }
    if (f->journal_rc != 0 && (f->journal_rc != HF_E_NOENT || f->identity.is_formed)) {
        if (f->journal_rc == HF_E_NOENT)
            snprintf(why, why_size, "%s/journal is missing, although node %" PRIu64 " was a member here: " REPAIR,
                     f->dir, f->identity.node_id, f->dir);
        else
            snprintf(why, why_size, "%s", f->journal_why);
        return f->journal_rc == HF_E_NOENT ? HF_E_CORRUPT : f->journal_rc;
    }
    if (f->identity.is_formed && !is_pending && f->journal.next_index == 1) {
        snprintf(why, why_size, "%s/journal is empty, although node %" PRIu64 " was a member here: " REPAIR, f->dir,
                 f->identity.node_id, f->dir);
        return HF_E_CORRUPT;
    }
    if (!is_pending && (f->journal.next_index <= f->marker.index || f->journal.first_index > f->marker.index + 1)) {
        snprintf(why, why_size,
                 "%s/journal holds entries %" PRIu64 "..%" PRIu64 ", but CURRENT records a state at index %" PRIu64
                 ": " REPAIR,
                 f->dir, f->journal.first_index, f->journal.next_index - 1, f->marker.index, f->dir);
        return HF_E_CORRUPT;
    }
    if (f->configuration_index != 0 && !f->has_configuration) {
        snprintf(why, why_size, "the configuration of index %" PRIu64 " in %s cannot be decoded: " REPAIR,
                 f->configuration_index, f->dir, f->dir);
        return HF_E_CORRUPT;
    }
    state = hf_offline_state_path(f->dir, f->marker.file_number);
    has_state = f->marker.index == 0 || hf_offline_is_file(fs, state);
    if (!has_state)
        snprintf(why, why_size, "%s is missing: " REPAIR, state, f->dir);
    hf_free(state);
    return has_state ? 0 : HF_E_CORRUPT;
}

static const char *role_name(int role)
{
    switch (role) {
    case HF_CONFIGURATION_VOTER:
        return "voter";
    case HF_CONFIGURATION_STANDBY:
        return "standby";
    case HF_CONFIGURATION_SPARE:
        return "spare";
    default:
        return "unknown";
    }
}

uint32_t hf_offline_members(const struct hf_offline_found *f, struct hf_member *out, const char **roles)
{
    uint32_t n = 0;

    if (f->has_configuration) {
        for (unsigned i = 0; i < f->configuration.n && n < HF_MEMBERS_MAX; i++) {
            const struct hf_configuration_server *s = &f->configuration.servers[i];

            if (hf_member_parse(s->id, s->address, &out[n]) != 0)
                continue;
            /* A spare without a name and a store id is a tombstone, not a member. */
            if (s->role != HF_CONFIGURATION_SPARE || out[n].name[0] != '\0' || out[n].store_id != 0)
                roles[n++] = role_name(s->role);
        }
        return n;
    }
    if (f->identity_rc != 0)
        return 0;
    for (; n < f->identity.n_members; n++) {
        out[n] = f->identity.members[n];
        roles[n] = role_name(-1);
    }
    return n;
}

static void put_hex(char out[33], const uint8_t id[16])
{
    for (int i = 0; i < 16; i++)
        snprintf(out + 2 * (size_t)i, 3, "%02x", id[i]);
}

void hf_offline_summarise(const struct hf_offline_found *f, struct hf_offline_summary *out)
{
    struct hf_member members[HF_MEMBERS_MAX], self = {.id = f->identity.node_id};
    const char *roles[HF_MEMBERS_MAX];
    char digits[HF_MEMBER_NAME_BYTES + 1];

    memset(out, 0, sizeof(*out));
    out->first_index = 1;
    out->has_conflict = f->has_conflict;
    out->is_write_stopped = f->is_write_stopped;
    out->conflict_index = f->conflict_index;
    if (f->identity_rc == 0) {
        out->node_id = f->identity.node_id;
        out->store_id = f->identity.store_id;
        put_hex(out->cluster_id, f->identity.cluster_id);
        put_hex(out->incarnation, f->identity.incarnation);
        out->is_formed = f->identity.is_formed;
        out->is_joining = f->identity.is_joining;
        out->is_removed = f->identity.is_removed;
        out->is_unfinished = f->identity.unfinished != HF_UNFINISHED_NONE;
        out->is_idle = f->identity.is_idle;
        out->shard = out->is_idle ? 0 : f->identity.shard;
        memcpy(self.name, f->identity.name, sizeof(self.name));
        snprintf(out->name, sizeof(out->name), "%s", hf_member_name(&self, digits));
    }
    if (f->marker_rc == 0) {
        char *path = hf_offline_state_path(f->dir, f->marker.file_number);

        out->generation = f->marker.file_number;
        out->marker_index = f->marker.index;
        out->marker_term = f->marker.term;
        snprintf(out->state_path, sizeof(out->state_path), "%s", path);
        hf_free(path);
    }
    if (f->journal_rc == 0) {
        out->term = f->journal.term;
        out->vote = f->journal.vote;
        out->first_index = f->journal.first_index;
        out->last_index = f->journal.next_index - 1;
        out->last_term = f->last_term;
        out->torn_tail = f->journal.torn_tail;
    }
    out->configuration_index = f->configuration_index;
    out->n_members = hf_offline_members(f, members, roles);
    for (uint32_t i = 0; i < out->n_members; i++) {
        struct hf_offline_member *m = &out->members[i];

        m->id = members[i].id;
        m->role = roles[i];
        snprintf(m->name, sizeof(m->name), "%s", hf_member_name(&members[i], digits));
        snprintf(m->address, sizeof(m->address), "%s", members[i].address);
    }
}

/* ---- the lock ------------------------------------------------------------------------------------- */

bool hf_offline_has_identity(struct hf_fs *fs, const char *dir)
{
    char *path = hf_asprintf("%s/identity", dir);
    bool has = hf_offline_is_file(fs, path);

    hf_free(path);
    return has;
}

int hf_offline_lock(struct hf_fs *fs, const char *dir, bool may_create, struct hf_file **lock, char *why,
                    size_t why_size)
{
    char *path = hf_asprintf("%s/lock", dir);
    int rc = fs->open(fs, path, may_create ? HF_FS_WRITE | HF_FS_CREATE : HF_FS_READ, lock);

    if (rc == HF_E_NOENT && !may_create) {
        *lock = NULL;
        hf_free(path);
        return 0;
    }
    if (rc == 0) {
        rc = fs->lock(fs, *lock);
        if (rc != 0)
            fs->close(fs, *lock);
    }
    if (rc != 0) {
        *lock = NULL;
        if (rc == HF_E_LOCKED)
            snprintf(why, why_size, "a node is running on %s: stop it first", dir);
        else
            snprintf(why, why_size, "cannot lock %s: %s", path, hf_strerror(rc));
    }
    hf_free(path);
    return rc;
}

void hf_offline_unlock(struct hf_fs *fs, struct hf_file *lock)
{
    if (lock != NULL)
        fs->close(fs, lock);
}

/* ---- inspection ----------------------------------------------------------------------------------- */

int hf_offline_look(struct hf_env *env, const char *dir, struct hf_offline_summary *out, char *why, size_t why_size)
{
    struct hf_file *lock;
    struct hf_offline_found f;
    int rc = hf_offline_lock(env->fs, dir, false, &lock, why, why_size);

    memset(out, 0, sizeof(*out));
    if (rc != 0)
        return rc;
    hf_offline_find(env->fs, dir, &f);
    hf_offline_summarise(&f, out);
    rc = hf_offline_judge(env->fs, &f, why, why_size);
    if (rc == 0)
        rc = hf_damaged_check(env->fs, dir, why, why_size);
    if (f.identity_rc == 0 && f.identity.unfinished != HF_UNFINISHED_NONE) {
        struct hf_identity again;

        rc = hf_identity_load(env->fs, dir, &again, why, why_size); /* for its message */
    }
    hf_offline_found_free(&f);
    hf_offline_unlock(env->fs, lock);
    return rc;
}

struct op_visit {
    uint64_t index;
    void (*cb)(void *data, uint16_t op);
    void *data;
};

static int visit_entry(void *data, struct hf_log_entry *e)
{
    const struct op_visit *v = data;
    struct hf_entry_reader reader;
    struct hf_slice payload;
    uint16_t op;
    int rc;

    if (e->type != HF_ENTRY_COMMAND || e->index <= v->index)
        return 0;
    rc = hf_entry_decode(&reader, (struct hf_slice){e->data, e->len});
    while (rc == 0 && hf_entry_next(&reader, &op, &payload))
        v->cb(v->data, op);
    return rc;
}

int hf_offline_visit_ops(struct hf_fs *fs, const char *dir, uint64_t index, void (*cb)(void *data, uint16_t op),
                         void *data)
{
    return hf_offline_visit_entries(fs, dir, visit_entry, &(struct op_visit){index, cb, data});
}

int hf_offline_visit_entries(struct hf_fs *fs, const char *dir, int (*cb)(void *data, struct hf_log_entry *e),
                             void *data)
{
    struct hf_journal_state state;
    char *path = hf_asprintf("%s/journal", dir);
    char why[HF_OFFLINE_WHY_BYTES];
    int rc = hf_journal_look(fs, path, &state, cb, data, why, sizeof why);

    hf_free(path);
    return rc;
}

struct hf_attempt hf_offline_last_attempt(struct hf_fs *fs, const char *dir)
{
    char *path = hf_asprintf("%s/" HF_ATTEMPT_FILE_NAME, dir);
    struct hf_attempt a = {0};
    struct hf_buf bytes = {0};

    if (hf_fs_read_all(fs, path, sizeof a, &bytes) == 0 && bytes.len == sizeof a)
        memcpy(&a, bytes.data, sizeof a);
    hf_buf_free(&bytes);
    hf_free(path);
    if (a.position == 0)
        return a;
    return (struct hf_attempt){.fatal_position = a.position,
                               .n_ends = a.position >> 16 == a.fatal_position >> 16 ? a.n_ends + 1 : 1};
}

/* ---- before a start ------------------------------------------------------------------------------- */

/* A restored directory is a new cluster of one node, which others join. Restoring the same backup on every machine and
 * starting the nodes with the old member list, as with other systems, would create as many clusters, each accepting
 * writes. Therefore DIR/restored exists from the restore until the node has other members, or until another offline
 * command changes the directory. Releases that do not know the file ignore it. */
bool hf_offline_is_restored(struct hf_fs *fs, const char *dir)
{
    char *path = hf_asprintf("%s/restored", dir);
    bool is_there = hf_offline_is_file(fs, path);

    hf_free(path);
    return is_there;
}

/* Whether this node is the only member of the newest configuration. */
static bool is_alone(const struct hf_offline_found *f)
{
    struct hf_member members[HF_MEMBERS_MAX];
    const char *roles[HF_MEMBERS_MAX];
    uint32_t n = hf_offline_members(f, members, roles);

    for (uint32_t i = 0; i < n; i++)
        if (members[i].id != f->identity.node_id && strcmp(roles[i], "spare") != 0)
            return false;
    return true;
}

static int judge_restored(const struct hf_offline_found *f, const char *peers, const char *join,
                          const char *cluster_word, char *why, size_t why_size)
{
    const struct hf_identity *id = &f->identity;
    const char *address = id->n_members > 0 ? id->members[0].address : "HOST:PORT";
    uint8_t cluster_id[16];

    if (strchr(peers, ',') != NULL) {
        snprintf(why, why_size,
                 "%s was restored from a backup: the node in it, %" PRIu64
                 ", is a new cluster of one, but --peers names others, which would not belong to it. Restore on one "
                 "machine only and start that node without --peers (neither in the configuration file nor in "
                 "HOLDFAST_PEERS). Start the others on empty directories, with --join %s in place of --peers",
                 f->dir, id->node_id, address);
        return HF_E_FOREIGN;
    }
    /* All machines may have the same `join`: a restored directory is still accepted on only one of them. */
    if (join[0] != '\0' && strcmp(join, address) != 0) {
        snprintf(why, why_size,
                 "%s was restored from a backup: the node in it, %" PRIu64
                 ", is a new cluster of one and joins no other. Restore on one machine only and start that node "
                 "without --join; the others join it on empty directories. To let this node join anyway, without the "
                 "restored data: holdfast repair --dir %s --from-peers --join %s",
                 f->dir, id->node_id, f->dir, join);
        return HF_E_FOREIGN;
    }
    if (cluster_word[0] == '\0')
        return 0;
    hf_cluster_id(cluster_word, NULL, 0, cluster_id);
    if (memcmp(cluster_id, id->cluster_id, sizeof(cluster_id)) == 0)
        return 0;
    snprintf(
        why, why_size,
        "%s was restored from a backup without this --cluster-id: start the node without it, or restore again with "
        "--cluster-id %s",
        f->dir, cluster_word);
    return HF_E_FOREIGN;
}

int hf_offline_check_start(struct hf_env *env, const char *dir, const char *peers, const char *join,
                           const char *cluster_word, char *why, size_t why_size)
{
    struct hf_offline_found f;
    int rc = 0;

    /* Read the journal only if necessary, because that can take seconds. */
    if ((strchr(peers, ',') == NULL && join[0] == '\0' && cluster_word[0] == '\0') ||
        !hf_offline_is_restored(env->fs, dir))
        return 0;
    hf_offline_find(env->fs, dir, &f);
    /* The start itself reports a damaged or unfinished directory. */
    if (f.identity_rc == 0 && f.identity.unfinished == HF_UNFINISHED_NONE && f.identity.is_formed && f.journal_rc == 0)
        rc = is_alone(&f) ? judge_restored(&f, peers, join, cluster_word, why, why_size)
                          : hf_offline_forget_restored(env->fs, dir);
    hf_offline_found_free(&f);
    if (rc != 0 && rc != HF_E_FOREIGN)
        snprintf(why, why_size, "cannot delete %s/restored: %s", dir, hf_strerror(rc));
    return rc;
}

int hf_offline_forget_restored(struct hf_fs *fs, const char *dir)
{
    char *path = hf_asprintf("%s/restored", dir);
    int rc = fs->unlink(fs, path);

    hf_free(path);
    if (rc == HF_E_NOENT)
        return 0;
    return rc == 0 ? fs->sync_dir(fs, dir) : rc;
}
