/* offline.c: the operator's commands that change a data directory while no node runs on it. See offline.h.
 *
 * Each command first writes DIR/identity with `unfinished` set, and finally without it. In between, the node refuses to
 * start (hf_identity_load) and names the command to repeat. So a crash at any step leaves the directory unchanged,
 * recognizably unfinished, or finished.
 *
 *   recover  1. ancestors; then identity: unfinished, a new incarnation, and this node as the only member
 *            2. redo files are deleted; the state applies the journal and skips ahead, and CURRENT is pending
 *            3. the install is completed as at a start: the journal is reset to after the marker, and CURRENT is no
 *               longer pending
 *            4. journal: term T+1, where T is the highest known term, and no vote; then a configuration entry of T+1,
 *               and the entry that fences clients
 *            5. DIR/restored is deleted if it exists
 *            6. identity: finished
 *            The configuration must never be combined with the old incarnation: such a node would lead a cluster of
 *            one among members that still accept it (R20). A repeated run picks another incarnation and appends
 *            another configuration, which no node has seen.
 *   rejoin   1. identity: unfinished, joining, node id 0, and a new store id
 *            2. journal, CURRENT, databases and copies are durably deleted
 *            3. identity: finished
 *            After step 1 the old node id and store id are gone, so nothing can start as the old voter with an empty
 *            log (R19).
 *   create   1. identity: unfinished, and a new cluster id, incarnation and store id
 *            2. the remains of an earlier attempt are deleted
 *            3. journal: the term, no vote, and a log that continues after the state's index, with the entry
 *               that fences clients
 *            4. the state is renamed into place, and CURRENT is written
 *            5. DIR/restored is written (offline_look.c)
 *            6. identity: finished */
#include "datadir/offline_internal.h"

#include "base/crashpoint.h"
#include "base/drill.h"
#include "base/mem.h"
#include "base/util.h"
#include "datadir/ancestors.h"
#include "map/choice.h"
#include "map/map.h"

#include <inttypes.h>
#include <stdio.h>

/* Small segments, so that they fit on a nearly full disk. The node uses its own size again when it starts. */
#define SEGMENT_BYTES (64u * 1024u)
#define TAIL_BYTES    (64u * 1024u)

/* Encodes a configuration with one voter. If a higher id was assigned before, it remains as a tombstone, as after the
 * removal of a member (members/change.c), because ids are never reused (R19). */
static void encode_configuration(const struct hf_member *only, uint64_t id_max, struct hf_buf *out)
{
    char text[HF_MEMBER_TEXT_BYTES], gone_text[HF_MEMBER_TEXT_BYTES];
    struct hf_configuration conf;

    hf_member_format(only, text, sizeof(text));
    conf.n = 1;
    conf.servers[0] = (struct hf_configuration_server){.id = only->id, .address = text, .role = HF_CONFIGURATION_VOTER};
    if (id_max > only->id) {
        struct hf_member gone = {.id = id_max};

        snprintf(gone.address, sizeof(gone.address), "removed-%" PRIu64 ":0", id_max);
        hf_member_format(&gone, gone_text, sizeof(gone_text));
        conf.n = 2;
        conf.servers[1] =
            (struct hf_configuration_server){.id = id_max, .address = gone_text, .role = HF_CONFIGURATION_SPARE};
    }
    hf_configuration_encode(&conf, out);
}

/* ---- the journal ---------------------------------------------------------------------------------- */

struct journal_work {
    const struct hf_offline_loop *loop;
    struct hf_journal *journal;
    struct hf_journal_events events;
    struct hf_stats *stats;
    struct hf_journal_state state;
    bool is_waiting, is_vote_durable;
    uint64_t durable, wanted;
    int rc;
};

static void stop_waiting(struct journal_work *w)
{
    if (!w->is_waiting)
        return;
    w->is_waiting = false;
    w->loop->stop(w->loop->data);
}

static void on_durable(void *data, uint64_t index)
{
    struct journal_work *w = data;

    w->durable = index;
    if (w->wanted != 0 && index >= w->wanted)
        stop_waiting(w);
}

static void on_vote_durable(void *data)
{
    struct journal_work *w = data;

    w->is_vote_durable = true;
    stop_waiting(w);
}

static void on_journal_failed(void *data, int err, const char *what)
{
    struct journal_work *w = data;

    (void)what;
    w->rc = err;
    stop_waiting(w);
}

static int wait_for_journal(struct journal_work *w)
{
    if (w->rc == 0) {
        w->is_waiting = true;
        w->loop->run(w->loop->data);
        /* The loop ended for another reason (a signal): the command is left unfinished. */
        if (w->is_waiting && w->rc == 0)
            w->rc = HF_E_CANCELED;
        w->is_waiting = false;
    }
    return w->rc;
}

static int open_journal(struct hf_env *env, const struct hf_offline_loop *loop, const char *dir, struct journal_work *w,
                        char *why, size_t why_size)
{
    char *path = hf_asprintf("%s/journal", dir);
    struct hf_journal_config config = {.dir = path, .segment_bytes = SEGMENT_BYTES, .tail_bytes_max = TAIL_BYTES};
    int rc;

    memset(w, 0, sizeof(*w));
    w->loop = loop;
    w->events = (struct hf_journal_events){
        .on_durable = on_durable, .on_vote_durable = on_vote_durable, .on_failed = on_journal_failed, .data = w};
    w->stats = hf_stats_new();
    rc = hf_journal_open(env, &config, &w->events, w->stats, &w->state, &w->journal, why, why_size);
    hf_free(path);
    if (rc != 0)
        hf_stats_free(w->stats);
    return rc;
}

static void close_journal(struct journal_work *w)
{
    hf_journal_close(w->journal);
    hf_stats_free(w->stats);
}

static int set_term(struct journal_work *w, uint64_t term)
{
    w->is_vote_durable = false;
    w->wanted = 0;
    hf_journal_set_vote(w->journal, term, 0);
    return wait_for_journal(w);
}

/* Empties the journal, which then continues after `index`. */
static int reset_journal(struct journal_work *w, uint64_t index)
{
    w->wanted = index;
    hf_journal_reset(w->journal, index + 1);
    return wait_for_journal(w);
}

static int append(struct journal_work *w, struct hf_log_entry *e, uint64_t term)
{
    e->index = w->wanted = hf_journal_next_index(w->journal);
    e->term = term;
    hf_journal_append(w->journal, &e, 1);
    return wait_for_journal(w);
}

static int append_configuration(struct journal_work *w, const struct hf_member *only, uint64_t id_max, uint64_t term)
{
    struct hf_buf bytes = {0};
    struct hf_log_entry *e;
    int rc;

    encode_configuration(only, id_max, &bytes);
    e = hf_log_entry_new(HF_ENTRY_CONFIGURATION, 0, 0, (uint32_t)bytes.len);
    memcpy(e->data, bytes.data, bytes.len);
    hf_buf_free(&bytes);
    rc = append(w, e, term);
    hf_log_entry_unref(e);
    return rc;
}

/* ---- helpers -------------------------------------------------------------------------------------- */

static uint64_t draw_nonzero(struct hf_prng *prng)
{
    uint64_t v;

    do
        v = hf_prng_next(prng);
    while (v == 0);
    return v;
}

static void draw_id(struct hf_prng *prng, uint8_t out[16])
{
    hf_store_u64(out, draw_nonzero(prng));
    hf_store_u64(out + 8, draw_nonzero(prng));
}

/* Parses "host:port,host:port". The ids are 0. */
static int parse_addresses(const char *list, struct hf_member *out, uint32_t *n, char *why, size_t why_size)
{
    struct hf_buf numbered = {0};
    char text[256];
    int id = 1, rc;

    for (const char *p = list;; id++) {
        size_t len = strcspn(p, ",");

        hf_buf_printf(&numbered, "%s%d=%.*s", id == 1 ? "" : ",", id, (int)len, p);
        if (p[len] == '\0')
            break;
        p += len + 1;
    }
    hf_buf_put_u8(&numbered, 0);
    rc = hf_members_parse((const char *)numbered.data, out, n, text, sizeof(text));
    hf_buf_free(&numbered);
    if (rc != 0) {
        snprintf(why, why_size, "\"%s\" is not a list of addresses (host:port,...) of at most %d members", list,
                 HF_MEMBERS_MAX);
        return rc;
    }
    for (uint32_t i = 0; i < *n; i++)
        out[i].id = 0;
    return 0;
}

static int check_address(const char *address, char *why, size_t why_size)
{
    struct hf_member one[HF_MEMBERS_MAX];
    char text[256];
    uint32_t n;

    if (strchr(address, ',') != NULL || parse_addresses(address, one, &n, text, sizeof(text)) != 0)
        snprintf(why, why_size, "\"%s\" is not host:port", address);
    else if (!hf_address_is_dialable(address))
        snprintf(why, why_size, "%s is a wildcard address; specify one that other nodes can connect to", address);
    else
        return 0;
    return HF_E_INVALID;
}

static int save_identity(struct hf_fs *fs, const char *dir, struct hf_identity *id, enum hf_unfinished unfinished,
                         char *why, size_t why_size)
{
    int rc;

    id->unfinished = unfinished;
    rc = hf_identity_save(fs, dir, id);
    if (rc != 0)
        snprintf(why, why_size, "cannot write %s/identity: %s", dir, hf_strerror(rc));
    return rc;
}

struct names {
    bool (*is_wanted)(const char *name);
    const char *keep; /* or NULL */
    char **at;
    size_t n;
};

static void add_name(void *data, const char *name)
{
    struct names *names = data;

    if ((names->keep != NULL && strcmp(name, names->keep) == 0) || !names->is_wanted(name))
        return;
    names->at = hf_realloc(names->at, (names->n + 1) * sizeof(char *));
    names->at[names->n++] = hf_strdup(name);
}

/* Durably deletes the files in `dir` that is_wanted selects, except `keep`. A missing directory is not an error. */
static int delete_files(struct hf_fs *fs, const char *dir, bool (*is_wanted)(const char *name), const char *keep)
{
    struct names names = {.is_wanted = is_wanted, .keep = keep};
    int rc = fs->list(fs, dir, add_name, &names);
    bool is_missing = rc == HF_E_NOENT;

    for (size_t i = 0; i < names.n; i++) {
        char *path = hf_asprintf("%s/%s", dir, names.at[i]);

        if (rc == 0)
            rc = fs->unlink(fs, path);
        hf_free(path);
        hf_free(names.at[i]);
    }
    hf_free(names.at);
    if (is_missing)
        return 0;
    return rc == 0 ? fs->sync_dir(fs, dir) : rc;
}

static bool is_any(const char *name)
{
    (void)name;
    return true;
}

/* Whether a file belongs to the node's state. The lock, the identity and foreign files do not. */
static bool is_state(const char *name)
{
    return strncmp(name, "CURRENT", 7) == 0 || strncmp(name, "state-", 6) == 0 || strncmp(name, "copy-", 5) == 0 ||
           strncmp(name, "incoming.db", 11) == 0 || strcmp(name, "restored") == 0 || strcmp(name, "offline") == 0 ||
           strncmp(name, "damaged", 7) == 0 || strncmp(name, "scrubbed", 8) == 0 ||
           strncmp(name, "backed-up", 9) == 0 || strcmp(name, HF_ATTEMPT_FILE_NAME) == 0 ||
           strcmp(name, HF_DUPLICATE_NAME) == 0 || strcmp(name, HF_UNCONFIRMED_NAME) == 0 ||
           strcmp(name, HF_DISPUTED_NAME) == 0 || strcmp(name, "conflict") == 0 ||
           strcmp(name, HF_ANCESTORS_NAME) == 0 || strcmp(name, HF_CHOICE_REJOIN_NAME) == 0;
}

static bool is_scratch(const char *name)
{
    return strncmp(name, "state-0.db", 10) == 0;
}

int hf_offline_delete_scratch(struct hf_fs *fs, const char *dir)
{
    return delete_files(fs, dir, is_scratch, NULL);
}

/* If the journal has lost its end, redo files contain entries whose indexes the recovery reuses. The operator accepts
 * that loss, so the file `damaged` is deleted too. */
static bool is_void_after_recovery(const char *name)
{
    return (strncmp(name, "state-", 6) == 0 && strstr(name, ".db-redo-") != NULL) || strcmp(name, "damaged") == 0 ||
           strcmp(name, "conflict") == 0 || strcmp(name, HF_CHOICE_REJOIN_NAME) == 0;
}

int hf_offline_wipe(struct hf_fs *fs, const char *dir, const char *keep, char *why, size_t why_size)
{
    char *journal = hf_asprintf("%s/journal", dir);
    int rc = delete_files(fs, journal, is_any, NULL);

    hf_crash_point("offline-journal-wiped");
    if (rc == 0)
        rc = delete_files(fs, dir, is_state, keep);
    if (rc != 0)
        snprintf(why, why_size, "cannot delete the old state in %s: %s", dir, hf_strerror(rc));
    hf_free(journal);
    return rc;
}

/* ---- recover -------------------------------------------------------------------------------------- */

/* Returns this node as in the newest configuration, with its new address if one is given. */
static int survivor(const struct hf_offline_found *f, const char *address, struct hf_member *out, char *why,
                    size_t why_size)
{
    struct hf_member members[HF_MEMBERS_MAX];
    const char *roles[HF_MEMBERS_MAX];
    uint32_t n = hf_offline_members(f, members, roles);

    *out = (struct hf_member){0};
    for (uint32_t i = 0; i < n; i++) {
        if (members[i].id == f->identity.node_id)
            *out = members[i];
    }
    for (uint32_t i = 0; i < f->identity.n_members; i++) {
        const struct hf_member *m = &f->identity.members[i];

        /* An unfinished attempt has already recorded an address. */
        if (m->id == f->identity.node_id && (out->id == 0 || f->identity.unfinished != HF_UNFINISHED_NONE))
            *out = *m;
    }
    out->id = f->identity.node_id;
    out->store_id = f->identity.store_id;
    out->mark = HF_MARK_NONE;
    if (address[0] != '\0') {
        int rc = check_address(address, why, why_size);

        if (rc != 0)
            return rc;
        snprintf(out->address, sizeof(out->address), "%s", address);
    }
    if (out->address[0] == '\0') {
        snprintf(why, why_size, "the address of node %" PRIu64 " is not known: specify it as host:port",
                 f->identity.node_id);
        return HF_E_INVALID;
    }
    return 0;
}

static int may_recover(const struct hf_offline_found *f, char *why, size_t why_size)
{
    const struct hf_identity *id = &f->identity;

    if (id->unfinished != HF_UNFINISHED_NONE && id->unfinished != HF_UNFINISHED_RECOVER)
        snprintf(why, why_size,
                 "%s has an incomplete state, because another command did not finish: nothing can be recovered from it",
                 f->dir);
    else if (id->is_joining || !id->is_formed)
        snprintf(why, why_size, "%s was never a member of a cluster: there is nothing to recover from it", f->dir);
    else if (id->is_removed)
        snprintf(why, why_size,
                 "node %" PRIu64
                 " was removed from its cluster: its state is older than the cluster's; recover another node",
                 id->node_id);
    else
        return 0;
    return HF_E_INVALID;
}

static uint64_t greatest_term(const struct hf_offline_found *f)
{
    return f->journal.term > f->marker.term ? f->journal.term : f->marker.term;
}

static uint64_t greatest_id(const struct hf_offline_found *f)
{
    uint64_t max = f->identity.node_id;

    for (uint32_t i = 0; i < f->identity.n_members; i++)
        max = f->identity.members[i].id > max ? f->identity.members[i].id : max;
    for (unsigned i = 0; f->has_configuration && i < f->configuration.n; i++)
        max = f->configuration.servers[i].id > max ? f->configuration.servers[i].id : max;
    return max;
}

/* Describes the consequences of the recovery for the operator. */
static void describe(const struct hf_offline_found *f, const struct hf_member *self, uint64_t discarded_index,
                     bool is_drill, char *why, size_t why_size)
{
    struct hf_member members[HF_MEMBERS_MAX];
    const char *roles[HF_MEMBERS_MAX];
    uint32_t n = hf_offline_members(f, members, roles), n_others = 0;
    char name[HF_MEMBER_NAME_BYTES + 1];
    struct hf_buf text = {0};

    hf_buf_printf(&text, "node %s at %s becomes the only voter of a new incarnation of its cluster. ",
                  hf_member_name(self, name), self->address);
    if (discarded_index != 0)
        hf_buf_printf(&text, "It keeps the entries before %" PRIu64 ", and discards that entry and all later ones.",
                      discarded_index);
    else
        hf_buf_printf(&text,
                      "Its log ends at index %" PRIu64 " (term %" PRIu64 "); all of it counts as committed, including "
                      "writes at its end that were never acknowledged.",
                      f->journal.next_index - 1, f->last_term);
    hf_buf_printf(&text, " Writes that only other members had are lost, even if they were acknowledged.");
    for (uint32_t i = 0; i < n; i++) {
        if (members[i].id == self->id || strcmp(roles[i], "spare") == 0)
            continue;
        hf_buf_printf(&text, "%s%s (%s, %s)", n_others++ == 0 ? " Removed members: " : ", ",
                      hf_member_name(&members[i], name), members[i].address, roles[i]);
    }
    hf_buf_printf(&text, "%s", n_others == 0 ? "" : ".");
    if (!is_drill) /* whose members and addresses are those of production */
        hf_buf_printf(&text,
                      " A member that returns is refused until it has been wiped: holdfast repair --dir ITS-DIR "
                      "--from-peers --join %s",
                      self->address);
    snprintf(why, why_size, "%.*s", (int)text.len, (const char *)text.data);
    hf_buf_free(&text);
}

static int finish_install(struct hf_fs *fs, struct hf_offline_found *f, struct journal_work *w)
{
    int rc;

    if (!f->marker.install_pending)
        return 0;
    rc = reset_journal(w, f->marker.index);
    if (rc != 0)
        return rc;
    f->marker.install_pending = false;
    return hf_marker_save(fs, f->dir, &f->marker);
}

/* Leaves an install pending. */
static int advance_state(struct hf_fs *fs, struct hf_offline_found *f, const struct hf_offline_advance *advance,
                         struct hf_offline_start *start, char *why, size_t why_size)
{
    char *database = hf_offline_state_path(f->dir, f->marker.file_number);
    struct hf_marker *m = &f->marker;
    int rc =
        advance->run(advance->data, database, f->journal.next_index - 1, hf_buf_slice(&f->bytes), start, why, why_size);

    hf_free(database);
    hf_crash_point("offline-recover-advanced");
    if (rc != 0)
        return rc;
    m->install_pending = true;
    m->index = m->configuration_index = start->index;
    m->term = start->term;
    m->configuration.len = 0;
    hf_buf_put(&m->configuration, f->bytes.data, f->bytes.len);
    rc = hf_marker_save(fs, f->dir, m);
    if (rc != 0)
        snprintf(why, why_size, "cannot write %s/CURRENT: %s; run the same command again", f->dir, hf_strerror(rc));
    hf_crash_point("offline-recover-pending");
    return rc;
}

static int write_recovery(struct hf_env *env, const struct hf_offline_loop *loop, struct hf_offline_found *f,
                          const struct hf_member *self, struct hf_log_entry *first, char *why, size_t why_size)
{
    uint64_t term = greatest_term(f) + 1;
    struct journal_work w;
    int rc = open_journal(env, loop, f->dir, &w, why, why_size);

    if (rc != 0)
        return rc;
    rc = finish_install(env->fs, f, &w);
    if (rc == 0)
        rc = set_term(&w, term);
    hf_crash_point("offline-recover-term");
    if (rc == 0)
        rc = append_configuration(&w, self, greatest_id(f), term);
    if (rc == 0 && first != NULL)
        rc = append(&w, first, term);
    close_journal(&w);
    if (rc != 0)
        snprintf(why, why_size, "cannot write the journal in %s: %s; run the same command again", f->dir,
                 hf_strerror(rc));
    return rc;
}

static int recover(struct hf_env *env, const struct hf_offline_loop *loop, struct hf_offline_found *f,
                   const struct hf_member *self, uint64_t seed, const struct hf_offline_advance *advance, char *why,
                   size_t why_size)
{
    struct hf_identity id = f->identity;
    struct hf_offline_start start = {0};
    struct hf_prng prng;
    /* First, because a repeated run no longer finds the old incarnation in the identity. */
    int rc = hf_ancestors_descend(env->fs, f->dir, &id, why, why_size);

    if (rc != 0)
        return rc;
    hf_prng_seed(&prng, seed);
    draw_id(&prng, id.incarnation);
    hf_incarnation_inherit(id.incarnation, f->identity.incarnation);
    memset(id.members, 0, sizeof(id.members));
    id.members[0] = *self;
    id.n_members = 1;
    id.wants_vote = id.is_assigned = false;
    id.split_version = 0; /* a map with the old incarnation must not be taken for a canceled split */
    id.replaces[0] = '\0';
    rc = save_identity(env->fs, f->dir, &id, HF_UNFINISHED_RECOVER, why, why_size);
    hf_crash_point("offline-recover-begun");
    if (rc == 0) {
        rc = delete_files(env->fs, f->dir, is_void_after_recovery, NULL);
        if (rc != 0)
            snprintf(why, why_size, "cannot delete the redo files in %s: %s", f->dir, hf_strerror(rc));
    }
    if (rc == 0 && advance != NULL)
        rc = advance_state(env->fs, f, advance, &start, why, why_size);
    if (rc == 0)
        rc = write_recovery(env, loop, f, self, start.entry, why, why_size);
    hf_crash_point("offline-recover-written");
    if (rc == 0) {
        rc = hf_offline_forget_restored(env->fs, f->dir);
        if (rc != 0)
            snprintf(why, why_size, "cannot delete %s/restored: %s", f->dir, hf_strerror(rc));
    }
    if (rc == 0 && advance != NULL && advance->discarded_index != 0)
        rc = hf_offline_put_note(env->fs, f->dir, "recover", advance->discarded_index - 1, start.term, why, why_size);
    else if (rc == 0)
        rc = hf_offline_put_note(env->fs, f->dir, "recover", f->journal.next_index - 1, f->last_term, why, why_size);
    if (start.level != 0 && start.level < id.level) /* the entry that raised it is gone */
        id.level = start.level >= 2 ? start.level : 0;
    if (rc == 0)
        rc = save_identity(env->fs, f->dir, &id, HF_UNFINISHED_NONE, why, why_size);
    return rc;
}

int hf_offline_recover(struct hf_env *env, const struct hf_offline_loop *loop, const char *dir, const char *address,
                       uint64_t seed, bool dry_run, const struct hf_offline_advance *advance,
                       struct hf_offline_summary *before, char *why, size_t why_size)
{
    bool is_drill = hf_drill_is_copy(env->fs, dir);
    struct hf_member self;
    struct hf_file *lock;
    struct hf_offline_found f;
    int rc;

    memset(before, 0, sizeof(*before));
    rc = hf_offline_lock(env->fs, dir, !dry_run && hf_offline_has_identity(env->fs, dir), &lock, why, why_size);
    if (rc != 0)
        return rc;
    hf_offline_find(env->fs, dir, &f);
    hf_offline_summarise(&f, before);
    rc = f.identity_rc == 0 ? may_recover(&f, why, why_size) : 0;
    if (rc == 0)
        rc = hf_offline_judge(env->fs, &f, why, why_size);
    if (rc == 0)
        rc = survivor(&f, address, &self, why, why_size);
    if (rc == 0 && advance != NULL && advance->prepare != NULL)
        rc = advance->prepare(advance->data, before, dry_run, why, why_size);
    if (rc == 0 && !dry_run)
        rc = recover(env, loop, &f, &self, seed, advance, why, why_size);
    if (rc == 0)
        describe(&f, &self, advance ? advance->discarded_index : 0, is_drill, why, why_size);
    hf_offline_found_free(&f);
    hf_offline_unlock(env->fs, lock);
    return rc;
}

/* ---- rejoin --------------------------------------------------------------------------------------- */

static bool is_learner(const struct hf_offline_found *f, uint64_t id)
{
    /* Without the journal, the configuration is the marker's, which may precede the node's promotion. */
    for (unsigned i = 0; f->identity_rc == 0 && f->journal_rc == 0 && f->has_configuration && i < f->configuration.n;
         i++) {
        if (f->configuration.servers[i].id == id)
            return f->configuration.servers[i].role != HF_CONFIGURATION_VOTER;
    }
    return false;
}

/* Whether the node asks for promotion after it rejoins. A node that was deliberately a learner remains one. */
static bool wants_vote(const struct hf_offline_found *f)
{
    if (f->identity_rc == 0 && f->identity.is_removed)
        return true; /* its role in the remaining configuration is meaningless */
    if (f->identity_rc == 0 && (f->identity.is_joining || f->identity.wants_vote))
        return f->identity.wants_vote;
    return !is_learner(f, f->identity.node_id);
}

/* Sets the member to replace: a replacement that is still pending, or else the node's old id. A node without an id uses
 * the name that is given now, since a service starts on a new disk before the operator can repair it. */
static void copy_replaces(const struct hf_offline_found *f, const char *name, struct hf_identity *next)
{
    const struct hf_identity *old = &f->identity;

    if (f->identity_rc != 0)
        memcpy(next->replaces, next->name, sizeof(next->replaces));
    else if (old->is_removed)
        next->replaces[0] = '\0';
    else if (old->replaces[0] != '\0') /* that replacement has not happened yet */
        memcpy(next->replaces, old->replaces, sizeof(next->replaces));
    else if (old->node_id != 0) /* the number leads to its shard even if the map no longer has its name */
        snprintf(next->replaces, sizeof(next->replaces), "%" PRIu64, hf_node_number(old->shard, old->node_id));
    else
        snprintf(next->replaces, sizeof(next->replaces), "%s", name);
}

static int copy_name(const struct hf_offline_found *f, const char *name, struct hf_identity *next, char *why,
                     size_t why_size)
{
    const struct hf_identity *old = &f->identity;

    if (name[0] != '\0') {
        if (!hf_member_name_is_good(hf_slice_str(name))) {
            snprintf(why, why_size, "\"%s\" is not a valid name: use 1 to %u letters, digits, '.', '_' or '-'", name,
                     HF_MEMBER_NAME_BYTES);
            return HF_E_INVALID;
        }
        snprintf(next->name, sizeof(next->name), "%s", name);
    } else if (old->name[0] != '\0') {
        memcpy(next->name, old->name, sizeof(next->name));
    } else if (old->node_id != 0) {
        snprintf(next->name, sizeof(next->name), "%" PRIu64, old->node_id);
    }
    return 0;
}

static int check_members(const struct hf_offline_found *f, const struct hf_identity *next, char *why, size_t why_size)
{
    if (next->n_members > 0)
        return 0;
    snprintf(why, why_size, "%s lists no other member: specify one with --join HOST:PORT", f->dir);
    return HF_E_INVALID;
}

/* Sets the addresses to join through: `join` if given, otherwise the members that the directory knows. */
static int copy_members(const struct hf_offline_found *f, const char *join, struct hf_identity *next, char *why,
                        size_t why_size)
{
    struct hf_member members[HF_MEMBERS_MAX];
    const char *roles[HF_MEMBERS_MAX];
    uint32_t n;

    /* The known members are trusted only within the same cluster. A given address may belong to another cluster, where
     * the node's old id is that of a different node (members/join.c). */
    memcpy(next->cluster_id, f->identity.cluster_id, sizeof(next->cluster_id));
    if (join[0] != '\0')
        return parse_addresses(join, next->members, &next->n_members, why, why_size);
    if (f->identity_rc == 0 && f->identity.node_id == 0) {
        /* The node is already joining, or an earlier attempt has recorded that. All other files are older. */
        memcpy(next->members, f->identity.members, sizeof(next->members));
        next->n_members = f->identity.n_members;
        return check_members(f, next, why, why_size);
    }
    n = hf_offline_members(f, members, roles);
    for (uint32_t i = 0; i < n; i++) {
        if (members[i].id != f->identity.node_id && strcmp(roles[i], "spare") != 0)
            next->members[next->n_members++] = members[i];
    }
    return check_members(f, next, why, why_size);
}

static bool is_of_a_node(const char *name)
{
    return is_state(name) || strcmp(name, "journal") == 0;
}

/* On a new disk, the operator must specify which node this was. If the directory has files that would be deleted, it is
 * probably the wrong one. */
static int may_begin_anew(struct hf_fs *fs, const char *dir, const char *name, const char *join, char *why,
                          size_t why_size)
{
    struct names names = {.is_wanted = is_of_a_node};
    int rc = fs->list(fs, dir, add_name, &names);

    if (rc != 0) {
        snprintf(why, why_size, "cannot list %s: %s", dir, hf_strerror(rc));
    } else if (names.n > 0) {
        snprintf(why, why_size, "%s holds no node, but contains %s: if it is the right directory, empty it", dir,
                 names.at[0]);
        rc = HF_E_EXISTS;
    } else if (name[0] == '\0' || join[0] == '\0') {
        snprintf(why, why_size,
                 "%s holds no node: if its disk was replaced, specify the node's name and a member of its cluster: "
                 "--name NAME --join HOST:PORT",
                 dir);
        rc = HF_E_NOENT;
    }
    for (size_t i = 0; i < names.n; i++)
        hf_free(names.at[i]);
    hf_free(names.at);
    return rc;
}

/* With two voters, the other has no majority alone: this node could not be readmitted, and its data would be lost. */
static bool is_half_of_the_voters(const struct hf_offline_found *f)
{
    if (f->identity_rc != 0 || f->identity.node_id == 0 || f->identity.is_removed || f->journal_rc != 0 ||
        !f->has_configuration || hf_configuration_voters(&f->configuration) != 2)
        return false;
    for (unsigned i = 0; i < f->configuration.n; i++) {
        if (f->configuration.servers[i].id == f->identity.node_id)
            return f->configuration.servers[i].role == HF_CONFIGURATION_VOTER;
    }
    return false;
}

static int may_rejoin(struct hf_fs *fs, const struct hf_offline_found *f, const char *name, const char *join, char *why,
                      size_t why_size)
{
    if (!f->is_there) {
        snprintf(why, why_size, "there is no directory %s", f->dir);
        return HF_E_NOENT;
    }
    if (f->identity_rc == HF_E_NOENT && f->marker_rc == HF_E_NOENT && f->journal_rc == HF_E_NOENT)
        return may_begin_anew(fs, f->dir, name, join, why, why_size);
    if (f->identity_rc != 0 && (name[0] == '\0' || join[0] == '\0')) {
        snprintf(why, why_size,
                 "%s/identity cannot be read (%s): specify the node's name and a member of its cluster: --name NAME "
                 "--join HOST:PORT",
                 f->dir, hf_strerror(f->identity_rc));
        return f->identity_rc == HF_E_NOENT ? HF_E_CORRUPT : f->identity_rc;
    }
    if (f->identity_rc == 0 && f->identity.unfinished == HF_UNFINISHED_CREATE) {
        snprintf(why, why_size,
                 "%s was never a member of a cluster: a restore into it did not finish; repeat the restore", f->dir);
        return HF_E_INVALID;
    }
    if (join[0] == '\0' && is_half_of_the_voters(f)) {
        snprintf(
            why, why_size,
            "the node in %s is one of two voters: without it the other cannot become the leader and admit it again. If "
            "its data is lost, run holdfast recover on the other node first, then this command with --join HOST:PORT",
            f->dir);
        return HF_E_INVALID;
    }
    return 0;
}

int hf_offline_finish_rejoin(struct hf_fs *fs, const char *dir, struct hf_identity *id, char *why, size_t why_size)
{
    int rc = hf_offline_wipe(fs, dir, NULL, why, why_size);

    hf_crash_point("offline-rejoin-wiped");
    return rc == 0 ? save_identity(fs, dir, id, HF_UNFINISHED_NONE, why, why_size) : rc;
}

static int plan_rejoin(const struct hf_offline_found *f, const char *name, const char *join, uint64_t seed,
                       struct hf_identity *next, char *why, size_t why_size)
{
    struct hf_prng prng;
    int rc;

    *next = (struct hf_identity){.is_joining = true, .wants_vote = wants_vote(f)};
    rc = copy_name(f, name, next, why, why_size);
    if (rc == 0)
        rc = copy_members(f, join, next, why, why_size);
    copy_replaces(f, name, next);
    hf_prng_seed(&prng, seed);
    next->store_id = draw_nonzero(&prng);
    return rc;
}

int hf_offline_rejoin_after(struct hf_env *env, const char *dir, const char *name, const char *join, uint64_t seed,
                            int (*prepare)(void *data, const struct hf_offline_summary *s), void *data, char *why,
                            size_t why_size)
{
    struct hf_fs *fs = env->fs;
    struct hf_file *lock;
    struct hf_offline_found f;
    struct hf_offline_summary summary;
    struct hf_identity next;
    struct hf_buf ancestors = {0};
    int rc = hf_offline_lock(fs, dir, hf_offline_has_identity(fs, dir), &lock, why, why_size);

    if (rc != 0)
        return rc;
    hf_offline_find(fs, dir, &f);
    hf_offline_summarise(&f, &summary);
    rc = may_rejoin(fs, &f, name, join, why, why_size);
    if (rc == 0)
        rc = plan_rejoin(&f, name, join, seed, &next, why, why_size);
    if (rc == 0 && f.identity_rc == 0)
        rc = hf_ancestors_load(fs, dir, &f.identity, &ancestors, why, why_size);
    if (hf_ancestors_have(&ancestors, f.identity.incarnation) || is_learner(&f, f.recovered_by))
        next.wants_vote = false; /* the votes stay at the site that has recovered */
    hf_buf_free(&ancestors);
    if (rc == 0 && prepare != NULL)
        rc = prepare(data, &summary);
    if (rc == 0) {
        rc = save_identity(fs, dir, &next, HF_UNFINISHED_REJOIN, why, why_size);
        hf_crash_point("offline-rejoin-begun");
    }
    if (rc == 0)
        rc = hf_offline_finish_rejoin(fs, dir, &next, why, why_size);
    hf_offline_found_free(&f);
    hf_offline_unlock(fs, lock);
    return rc;
}

int hf_offline_rejoin(struct hf_env *env, const char *dir, const char *name, const char *join, uint64_t seed, char *why,
                      size_t why_size)
{
    return hf_offline_rejoin_after(env, dir, name, join, seed, NULL, NULL, why, why_size);
}

/* ---- create --------------------------------------------------------------------------------------- */

static struct hf_member only_member(uint64_t node_id, const char *name, const char *address, struct hf_prng *prng)
{
    struct hf_member m = {.id = node_id, .store_id = draw_nonzero(prng)};

    snprintf(m.name, sizeof(m.name), "%s", name);
    snprintf(m.address, sizeof(m.address), "%s", address);
    return m;
}

void hf_offline_configuration(uint64_t node_id, const char *name, const char *address, uint64_t seed,
                              struct hf_buf *out)
{
    struct hf_member only;
    struct hf_prng prng;

    hf_prng_seed(&prng, seed);
    only = only_member(node_id, name, address, &prng);
    encode_configuration(&only, 0, out);
}

/* Returns the parent directory, which the caller frees. *last receives the last component of the path. */
static char *parent_of(const char *path, const char **last)
{
    const char *slash = strrchr(path, '/');
    char *parent;

    *last = slash == NULL ? path : slash + 1;
    if (slash == NULL)
        return hf_strdup(".");
    parent = hf_strdup(path);
    parent[slash == path ? 1 : slash - path] = '\0';
    return parent;
}

/* Returns the file name of `state` if it is directly in `dir`, otherwise NULL. */
static const char *name_within(const char *state, const char *dir)
{
    size_t n = strlen(dir);

    if (strncmp(state, dir, n) != 0 || state[n] != '/' || strchr(state + n + 1, '/') != NULL)
        return NULL;
    return state + n + 1;
}

bool hf_offline_is_ignored(const char *name)
{
    return strcmp(name, "lost+found") == 0 || strncmp(name, "unused.", 7) == 0;
}

/* A restore has written the directory "topics" already. The machine may have other nodes. */
static bool is_foreign(const char *name)
{
    return strcmp(name, "lock") != 0 && strcmp(name, "topics") != 0 && strcmp(name, "identity.tmp") != 0 &&
           strncmp(name, "node-", 5) != 0 && !hf_offline_is_ignored(name);
}

/* The directory must be empty, except for the remains of an earlier attempt, with or without an identity. */
static int check_vacant(struct hf_fs *fs, const char *dir, const char *keep, char *why, size_t why_size)
{
    struct names names = {.is_wanted = is_foreign, .keep = keep};
    struct hf_identity id;
    char text[HF_OFFLINE_WHY_BYTES];
    int rc;

    if (hf_identity_load_unfinished(fs, dir, &id, text, sizeof(text)) == 0 && id.unfinished == HF_UNFINISHED_CREATE)
        return 0;
    rc = fs->list(fs, dir, add_name, &names);
    if (rc != 0)
        snprintf(why, why_size, "cannot list %s: %s", dir, hf_strerror(rc));
    if (rc == 0 && names.n > 0) {
        snprintf(why, why_size, "%s is not empty (it contains %s): a new cluster needs a new directory", dir,
                 names.at[0]);
        rc = HF_E_EXISTS;
    }
    for (size_t i = 0; i < names.n; i++)
        hf_free(names.at[i]);
    hf_free(names.at);
    return rc;
}

static int make_dir(struct hf_fs *fs, const char *dir, char *why, size_t why_size)
{
    const char *last;
    char *parent = parent_of(dir, &last);
    int rc = fs->mkdir(fs, dir);

    if (rc == 0 || rc == HF_E_EXISTS)
        rc = fs->sync_dir(fs, parent);
    if (rc != 0)
        snprintf(why, why_size, "cannot create %s: %s", dir, hf_strerror(rc));
    hf_free(parent);
    return rc;
}

/* Moves the database file into place, and makes its content and its name durable. */
static int place_state(struct hf_fs *fs, const char *dir, const char *state, char *why, size_t why_size)
{
    char *to = hf_offline_state_path(dir, 1), *from_dir;
    const char *last;
    struct hf_file *f;
    int rc = fs->open(fs, state, HF_FS_WRITE, &f);

    from_dir = parent_of(state, &last);
    if (rc == 0) {
        rc = fs->sync(fs, f);
        fs->close(fs, f);
    }
    if (rc == 0)
        rc = fs->rename(fs, state, to);
    if (rc == 0)
        rc = fs->sync_dir(fs, dir);
    if (rc == 0)
        rc = fs->sync_dir(fs, from_dir);
    if (rc != 0)
        snprintf(why, why_size, "cannot move %s to %s: %s", state, to, hf_strerror(rc));
    hf_free(from_dir);
    hf_free(to);
    return rc;
}

static int write_journal(struct hf_env *env, const struct hf_offline_loop *loop, const char *dir,
                         const struct hf_offline_start *start, char *why, size_t why_size)
{
    struct journal_work w;
    int rc = open_journal(env, loop, dir, &w, why, why_size);

    if (rc != 0)
        return rc;
    rc = set_term(&w, start->term);
    if (rc == 0)
        rc = reset_journal(&w, start->index);
    if (rc == 0 && start->entry != NULL)
        rc = append(&w, start->entry, start->term);
    close_journal(&w);
    if (rc != 0)
        snprintf(why, why_size, "cannot write the journal in %s: %s", dir, hf_strerror(rc));
    return rc;
}

static int mark_restored(struct hf_fs *fs, const char *dir, char *why, size_t why_size)
{
    static const char text[] = "Restored from a backup: this node is a new cluster, which others join.\n";
    char *path = hf_asprintf("%s/restored", dir);
    int rc = hf_fs_write_small(fs, path, text, sizeof(text) - 1);

    if (rc != 0)
        snprintf(why, why_size, "cannot write %s: %s", path, hf_strerror(rc));
    hf_free(path);
    return rc;
}

static int create(struct hf_env *env, const struct hf_offline_loop *loop, const char *dir, struct hf_identity *id,
                  struct hf_marker *marker, const struct hf_offline_start *start, const char *state, char *why,
                  size_t why_size)
{
    struct hf_fs *fs = env->fs;
    int rc = save_identity(fs, dir, id, HF_UNFINISHED_CREATE, why, why_size);

    hf_crash_point("offline-create-begun");
    if (rc == 0)
        rc = hf_offline_wipe(fs, dir, name_within(state, dir), why, why_size);
    if (rc == 0)
        rc = write_journal(env, loop, dir, start, why, why_size);
    hf_crash_point("offline-create-journal");
    if (rc == 0)
        rc = place_state(fs, dir, state, why, why_size);
    hf_crash_point("offline-create-state");
    if (rc == 0) {
        rc = hf_marker_save(fs, dir, marker);
        if (rc != 0)
            snprintf(why, why_size, "cannot write %s/CURRENT: %s", dir, hf_strerror(rc));
    }
    hf_crash_point("offline-create-current");
    if (rc == 0 && id->shard == 0 && start->cluster_id == NULL) /* the other nodes of its machine have `join` */
        rc = mark_restored(fs, dir, why, why_size);
    if (rc == 0)
        rc = hf_offline_put_note(fs, dir, "restore", start->old_index, marker->term, why, why_size);
    if (rc == 0)
        rc = save_identity(fs, dir, id, HF_UNFINISHED_NONE, why, why_size);
    return rc;
}

int hf_offline_create(struct hf_env *env, const struct hf_offline_loop *loop, const char *dir, uint64_t node_id,
                      const char *name, const char *address, const char *cluster_word,
                      const struct hf_offline_start *start, const char *state, uint64_t seed, char *why,
                      size_t why_size)
{
    uint64_t index = start->index, term = start->term;
    struct hf_marker marker = {.file_number = 1, .index = index, .term = term, .configuration_index = index};
    struct hf_identity id = {.node_id = node_id, .is_formed = true, .n_members = 1, .shard = start->shard};
    struct hf_fs *fs = env->fs;
    struct hf_file *lock;
    struct hf_prng prng;
    int rc = check_address(address, why, why_size);

    if (rc != 0)
        return rc;
    if (node_id == 0 || index == 0 || term == 0 || !hf_offline_is_file(fs, state)) {
        snprintf(why, why_size,
                 "cannot create a cluster with node %" PRIu64 " and %s at index %" PRIu64 " of term %" PRIu64, node_id,
                 state, index, term);
        return HF_E_INVALID;
    }
    rc = make_dir(fs, dir, why, why_size);
    if (rc != 0)
        return rc;
    rc = check_vacant(fs, dir, name_within(state, dir), why, why_size); /* before the lock file is created */
    if (rc != 0)
        return rc;
    rc = hf_offline_lock(fs, dir, true, &lock, why, why_size);
    if (rc != 0)
        return rc;
    rc = check_vacant(fs, dir, name_within(state, dir), why, why_size);
    hf_prng_seed(&prng, seed);
    id.members[0] = only_member(node_id, name, address, &prng);
    id.store_id = id.members[0].store_id;
    memcpy(id.name, id.members[0].name, sizeof(id.name));
    draw_id(&prng, id.incarnation);
    draw_id(&prng, id.cluster_id);
    if (start->incarnation != NULL)
        memcpy(id.incarnation, start->incarnation, sizeof(id.incarnation));
    if (cluster_word != NULL && cluster_word[0] != '\0')
        hf_cluster_id(cluster_word, NULL, 0, id.cluster_id);
    if (start->cluster_id != NULL)
        memcpy(id.cluster_id, start->cluster_id, sizeof(id.cluster_id));
    encode_configuration(&id.members[0], 0, &marker.configuration);
    if (rc == 0)
        rc = create(env, loop, dir, &id, &marker, start, state, why, why_size);
    hf_marker_free(&marker);
    hf_offline_unlock(fs, lock);
    return rc;
}
