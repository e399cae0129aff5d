/* send.c: messages to the other members. The core refers to entries by index only; here they are fetched from the
 * journal's memory, or from disk for a follower that lags. What remains to be sent to a member is one range of the log.
 * A message that cannot be queued is dropped, and Raft resends it.
 *
 * A new entry extends that range in send_entries or hf_consensus_send_new, and leaves through pump and send_append. Its
 * commit is announced by the next entry, or by hf_consensus_tell_commit. */
#include "consensus/internal.h"

#include <inttypes.h>
#include <stdio.h>

#define MESSAGE_KEEP_BYTES (64u << 10)
/* How long a new commit index waits for an entry to carry it. */
#define TELL_COMMIT_MS 4u
/* The core's window counts entries, so it may cover the whole journal. Nothing more is read from disk for a member
 * whose link has this many unsent bytes. A full read exceeds it, so the loop also serves its sockets before the next
 * one. */
#define UNSENT_BYTES_MAX (HF_APPEND_BYTES_MAX / 2)
#define UNSENT_RETRY_MS  1u

/* A leader whose disk hangs stops sending, because its heartbeats would prevent the election of another (R23). */
bool hf_consensus_is_mute(const struct hf_consensus *c)
{
    return c->raft.state == RAFT_LEADER &&
           (c->mute_term == c->raft.current_term || hf_journal_stall_ms(c->journal) > hf_consensus_hung_ms(c));
}

struct hf_buf *hf_consensus_message(struct hf_consensus *c)
{
    if (c->message.cap > MESSAGE_KEEP_BYTES)
        hf_buf_free(&c->message);
    c->message.len = 0;
    return &c->message;
}

void hf_consensus_send_simple(struct hf_consensus *c, uint64_t to, uint8_t type, struct hf_slice bytes)
{
    struct hf_link *link = hf_peers_link(c->peers, to, HF_CHANNEL_RAFT);

    if (!link || hf_link_send(link, type, true, &bytes, 1) < 0)
        hf_counter_add(c->appends_dropped, 1);
}

/* The core keeps the log's terms in a ring, each with its last index. Returns the slot of the term of `index`. */
static unsigned find_term(const struct raft_trail *t, uint64_t index)
{
    unsigned i = t->front;

    while (i != t->back && t->records[i].index < index)
        i = (i + 1) % t->size;
    return i;
}

/* An empty message may overtake entries that are queued in the link. The member would reject it because it lacks them,
 * and the core would resend them all. Therefore the message refers to the member's match index instead. */
static void stay_behind(const struct hf_consensus *c, const struct hf_link *link, struct raft_append_entries *m)
{
    const struct raft_trail *t = &c->raft.trail;
    raft_index match = 0;

    if (hf_link_queued(link) == 0 || raft_match_index(&c->raft, hf_link_node_id(link), &match) != 0 ||
        match <= t->offset || match >= m->prev_log_index)
        return;
    m->prev_log_index = match;
    m->prev_log_term = t->records[find_term(t, match)].term;
}

static void release_entry(void *entry)
{
    hf_log_entry_unref(entry);
}

/* `buf` contains the message's header. All links send the entry without copying it. */
static int send_shared(struct hf_link *link, struct hf_buf *buf, struct hf_log_entry *e)
{
    struct hf_link_loan loan = {
        .bytes = hf_slice(e->data, e->len), .release = release_entry, .data = hf_log_entry_ref(e)};
    int rc;

    hf_codec_put_entry_header(buf, e);
    rc = hf_link_send_loan(link, HF_MSG_APPEND_ENTRIES, hf_buf_slice(buf), &loan);
    if (rc != 0)
        hf_log_entry_unref(e);
    return rc;
}

static int send_copied(struct hf_link *link, struct hf_buf *buf, struct hf_log_entry *const *entries, uint32_t n)
{
    struct hf_slice parts[2] = {{0}};

    /* Only the link copies the last payload, which is usually the only one. */
    for (uint32_t i = 0; i + 1 < n; i++)
        hf_codec_put_entry(buf, entries[i]);
    if (n != 0) {
        hf_codec_put_entry_header(buf, entries[n - 1]);
        parts[1] = hf_slice(entries[n - 1]->data, entries[n - 1]->len);
    }
    parts[0] = hf_buf_slice(buf);
    return hf_link_send(link, HF_MSG_APPEND_ENTRIES, n == 0, parts, 2);
}

/* Sends one AppendEntries message, which receive_raft handles on the member. It accepts the entries only if its log has
 * the preceding index and term of the header. Returns false if the link has refused the message. */
static bool send_append(struct hf_consensus *c, struct hf_link *link, const struct raft_append_entries *header,
                        struct hf_log_entry *const *entries, uint32_t n)
{
    struct raft_message m = {.type = RAFT_APPEND_ENTRIES};
    struct hf_buf *buf = hf_consensus_message(c);
    int rc;

    HF_ASSERT(c->raft.state == RAFT_LEADER && header->term == c->raft.current_term);
    m.append_entries = *header;
    m.append_entries.n_entries = n;
    if (n == 0)
        stay_behind(c, link, &m.append_entries);
    /* The receiver's core sets its commit index to at most the end of this message, even if it was higher. */
    if (m.append_entries.leader_commit > m.append_entries.prev_log_index + n)
        m.append_entries.leader_commit = m.append_entries.prev_log_index + n;
    hf_codec_put_message(buf, &m);
    rc = n == 1 && entries[0]->len >= HF_ENTRY_SHARED_BYTES ? send_shared(link, buf, entries[0])
                                                            : send_copied(link, buf, entries, n);
    if (rc < 0)
        hf_counter_add(c->appends_dropped, 1);
    return rc == 0;
}

/* Sends the first n waiting entries. A new message begins at the size limit and at each configuration entry, because
 * the core tracks uncommitted configurations incorrectly otherwise. Returns false if the link refused a message. */
static bool send_in_pieces(struct hf_consensus *c, struct hf_other *o, struct hf_link *link,
                           struct hf_log_entry *const *entries, uint32_t n)
{
    struct raft_append_entries *waiting = &o->waiting;
    uint32_t from = 0;

    /* A learner's entries have waited for their commit. A voter with a nearly full journal would count the newer index
     * against its limit (hf_consensus_takes_message) and refuse entries that the leader needs for a commit. */
    if (waiting->leader_commit < c->commit_index && !hf_consensus_is_other_voter(c, o))
        waiting->leader_commit = c->commit_index;
    while (from < n) {
        uint32_t to = from;
        size_t bytes = 0;

        while (to < n) {
            if (to > from &&
                (entries[to]->type == HF_ENTRY_CONFIGURATION || bytes + entries[to]->len > HF_APPEND_BYTES_MAX))
                break;
            bytes += entries[to]->len;
            to++;
        }
        if (!send_append(c, link, waiting, entries + from, to - from))
            return false;
        if (hf_log_entry_is_large(entries[from]))
            o->large_index = entries[from]->index;
        waiting->prev_log_index = entries[to - 1]->index;
        waiting->prev_log_term = entries[to - 1]->term;
        waiting->n_entries -= to - from;
        from = to;
    }
    return true;
}

void hf_consensus_drop_sends(struct hf_other *o)
{
    memset(&o->waiting, 0, sizeof o->waiting);
}

/* Returns how many of the entries may be sent to this member now. A configuration waits until it is stored locally. A
 * learner receives only committed entries. It does not campaign (unlike the servers of the Raft dissertation, 4.2.2),
 * but the others may need its vote because of a change that it has not received. With entries that no other member has
 * any more, it would deny its vote to all of them, since their logs are older. */
static uint32_t count_ready(const struct hf_consensus *c, const struct hf_other *o, struct hf_log_entry *const *entries,
                            uint32_t n)
{
    const struct raft_server *s = hf_consensus_server(c, o->id);
    bool is_voter = s && s->role == RAFT_VOTER;

    for (uint32_t i = 0; i < n; i++)
        if (entries[i]->index > c->commit_index &&
            (!is_voter || (entries[i]->type == HF_ENTRY_CONFIGURATION && entries[i]->index > c->durable_index)))
            return i;
    return n;
}

/* Sends those of the member's next entries that are ready. Returns false if nothing more can be sent now;
 * hf_consensus_send_held or the core continues later. */
static bool send_ready(struct hf_consensus *c, struct hf_other *o, struct hf_link *link,
                       struct hf_log_entry *const *entries, uint32_t n)
{
    n = count_ready(c, o, entries, n < o->waiting.n_entries ? n : o->waiting.n_entries);
    if (n > 0 && !send_in_pieces(c, o, link, entries, n)) {
        hf_consensus_drop_sends(o);
        return false;
    }
    return n > 0;
}

/* Returns the link for this member's waiting entries. If they cannot be sent, drops them and returns NULL. */
static struct hf_link *link_to(struct hf_consensus *c, struct hf_other *o)
{
    struct hf_link *link = hf_peers_link(c->peers, o->id, HF_CHANNEL_RAFT);

    if (link && hf_consensus_is_leader(c) && o->waiting.term == c->raft.current_term)
        return link;
    hf_consensus_drop_sends(o);
    return NULL;
}

/* The core resends everything when a member has been silent for a heartbeat interval, which is common while it receives
 * a large entry. Instead, an empty message asks whether it has that entry, which is resent only after a rejection
 * (hf_consensus_note_refusal). Returns false if no waiting entry was sent before. */
static bool pass_over_large(struct hf_consensus *c, struct hf_other *o, struct hf_link *link)
{
    const struct raft_trail *t = &c->raft.trail;
    struct raft_append_entries *w = &o->waiting;
    uint64_t end = w->prev_log_index + w->n_entries, index = o->large_index < end ? o->large_index : end;

    if (index <= w->prev_log_index || index <= t->offset)
        return false;
    w->n_entries = (unsigned)(end - index);
    w->prev_log_index = index;
    w->prev_log_term = t->records[find_term(t, index)].term;
    (void)!send_append(c, link, w, NULL, 0);
    return true;
}

static void on_read(struct hf_journal_read *req, int rc, struct hf_log_entry **entries, size_t n);
static void on_tell_timer(struct hf_timer *timer);

/* Schedules the sending of waiting entries and of the commit index, unless it is scheduled already. */
static void send_later(struct hf_consensus *c, uint64_t delay_ms)
{
    if (hf_timer_is_active(&c->tell_timer))
        return;
    c->tell_timer = (struct hf_timer){.data = c, .cb = on_tell_timer};
    c->env->timer_start(c->env, &c->tell_timer, delay_ms);
}

/* Sends the member's waiting entries in order, until one must first be read from disk, stored or committed. */
static void pump(struct hf_consensus *c, struct hf_other *o)
{
    bool goes_on = !o->room.is_withheld;

    while (goes_on && o->waiting.n_entries > 0 && !o->is_reading) {
        uint64_t first = o->waiting.prev_log_index + 1;
        struct hf_link *link = link_to(c, o);
        struct hf_log_entry *entries[HF_INFLIGHT_ENTRIES_MAX];
        uint32_t n = 0;
        int rc = 0;

        if (!link)
            return;
        if (pass_over_large(c, o, link))
            continue;
        while (n < o->waiting.n_entries && n < HF_INFLIGHT_ENTRIES_MAX) {
            rc = hf_journal_get(c->journal, first + n, &entries[n]);
            if (rc < 0)
                break;
            n++;
        }
        if (n == 0 && rc != HF_E_AGAIN) { /* cut meanwhile; the core will detect that */
            hf_consensus_drop_sends(o);
            return;
        }
        if (n == 0 && hf_link_queued(link) >= UNSENT_BYTES_MAX) {
            send_later(c, UNSENT_RETRY_MS);
            return;
        }
        if (n == 0) {
            o->is_reading = true;
            o->read.data = o;
            o->read.cb = on_read;
            o->read.first = first;
            o->read.n_max = o->waiting.n_entries;
            o->read.bytes_max = HF_APPEND_BYTES_MAX;
            hf_journal_read(c->journal, &o->read);
            return;
        }
        goes_on = send_ready(c, o, link, entries, n);
        for (uint32_t i = 0; i < n; i++)
            hf_log_entry_unref(entries[i]);
    }
}

static void fail_read(struct hf_consensus *c, struct hf_other *o, uint64_t index, int rc)
{
    char why[512];

    snprintf(why, sizeof why, "entry %" PRIu64 " cannot be read from the journal in %s: %s", index, c->dir,
             hf_strerror(rc));
    hf_consensus_drop_sends(o);
    c->hooks->on_unreadable(c, index, rc, why);
}

/* Continues pump with entries from the disk. The role, the term and the members may have changed during the read. */
static void on_read(struct hf_journal_read *req, int rc, struct hf_log_entry **entries, size_t n)
{
    struct hf_other *o = req->data;
    struct hf_consensus *c = o->owner;
    bool is_wanted = !o->is_leaving && !c->is_closing && !c->has_failed;
    struct hf_link *link = is_wanted && o->waiting.n_entries > 0 ? link_to(c, o) : NULL;
    bool goes_on = true;

    o->is_reading = o->is_leaving = false;
    if (is_wanted && rc < 0 && rc != HF_E_NOENT) {
        fail_read(c, o, req->first, rc);
        return;
    }
    /* The core may have moved to another index meanwhile, in which case these are not the next entries. */
    if (link && req->first == o->waiting.prev_log_index + 1) {
        if (rc == 0)
            goes_on = send_ready(c, o, link, entries, (uint32_t)n);
        else /* cut meanwhile */
            hf_consensus_drop_sends(o);
    }
    for (size_t i = 0; i < n; i++)
        hf_log_entry_unref(entries[i]);
    if (is_wanted && goes_on)
        pump(c, o);
}

void hf_consensus_note_refusal(struct hf_consensus *c, uint64_t from, uint64_t index)
{
    struct hf_other *o = hf_consensus_other(c, from);

    if (o && index != 0 && index <= o->large_index)
        o->large_index = 0;
}

void hf_consensus_send_held(struct hf_consensus *c)
{
    for (uint32_t i = 0; i < c->n_others; i++)
        if (c->others[i].waiting.n_entries > 0 && hf_consensus_is_leader(c))
            pump(c, &c->others[i]);
}

/* The core's message either continues the waiting range, or begins at another index and replaces it. Each message is
 * also a heartbeat, and one that begins elsewhere probes whether the member's log reaches that index. Neither may wait
 * for a disk, so an empty message is sent if no entry can be sent immediately. */
static void send_entries(struct hf_consensus *c, struct hf_other *o, const struct raft_append_entries *header)
{
    struct raft_append_entries *w = &o->waiting;
    bool goes_on = w->term == header->term && header->prev_log_index == w->prev_log_index + w->n_entries;
    uint64_t now = hf_consensus_now(c), from;
    struct hf_link *link;

    if (goes_on) {
        w->n_entries += header->n_entries;
        w->leader_commit = header->leader_commit;
    } else {
        *w = *header;
        w->entries = NULL;
    }
    from = w->prev_log_index;
    pump(c, o);
    if (w->prev_log_index != from)
        o->append_sent_ms = now;
    if (w->prev_log_index != from || !(link = link_to(c, o)) ||
        (goes_on && w->n_entries > 0 && now - o->append_sent_ms < c->config.heartbeat_ms / 2))
        return;
    o->append_sent_ms = now;
    (void)!send_append(c, link, w, NULL, 0);
}

/* The core probes a member that has not replied between two of its timeouts, even if these are closer together than a
 * round trip. It then sends entries only with heartbeats, until the member has acknowledged a new one. A member that
 * has been sent all earlier entries therefore gets the new ones from here, within the core's window. */
void hf_consensus_send_new(struct hf_consensus *c, uint64_t index, uint32_t n)
{
    HF_ASSERT(index + n == hf_journal_next_index(c->journal)); /* pump takes them from the journal */
    for (struct hf_other *o = c->others; o < c->others + c->n_others; o++) {
        struct raft_append_entries *w = &o->waiting;
        raft_index match = 0;

        if (w->term != c->raft.current_term || w->prev_log_index + w->n_entries + 1 != index ||
            raft_match_index(&c->raft, o->id, &match) != 0 || match == 0 || match < c->raft.trail.offset ||
            index + n - 1 - match > HF_WINDOW_ENTRIES || hf_consensus_is_mute(c))
            continue;
        w->n_entries += n;
        w->leader_commit = c->commit_index;
        pump(c, o);
    }
}

static void send_commit(struct hf_consensus *c)
{
    for (uint32_t i = 0; i < c->n_others; i++) {
        struct raft_append_entries *w = &c->others[i].waiting;
        struct hf_link *link = link_to(c, &c->others[i]);

        /* Send an empty message that follows the last entry sent to the member. */
        if (!link || w->n_entries != 0 || w->prev_log_index < c->commit_index || w->leader_commit >= c->commit_index)
            continue;
        w->leader_commit = c->commit_index;
        (void)!send_append(c, link, w, NULL, 0);
    }
}

static void on_tell_timer(struct hf_timer *timer)
{
    if (!hf_consensus_is_leader(timer->data))
        return;
    hf_consensus_send_held(timer->data);
    send_commit(timer->data);
}

/* Reads and messages at other nodes wait for the commit index, and the next heartbeat would be late for them. On a busy
 * cluster, however, a separate message would wake every member twice for each entry. The next entry usually carries it
 * then, but over a distance that entry and the next commit may be a round trip away. */
void hf_consensus_tell_commit(struct hf_consensus *c)
{
    if (!hf_consensus_is_leader(c))
        return;
    if (c->commit_index == hf_journal_next_index(c->journal) - 1 &&
        !(c->events.has_next_entry && c->events.has_next_entry(c->events.data))) {
        send_commit(c);
    } else {
        send_later(c, TELL_COMMIT_MS);
    }
}

/* Returns the last index at which our log may match that of the leader, after we have rejected the entry at `rejected`.
 * The core returns the preceding index, so a conflicting suffix would cost one message per entry. This skips all
 * entries of the conflicting term (Raft paper, 5.3), except those known to be committed, which the leader has. The
 * result does not acknowledge any entry as stored. */
static uint64_t before_conflict(const struct hf_consensus *c, uint64_t rejected, uint64_t last)
{
    const struct raft_trail *t = &c->raft.trail;
    unsigned i = find_term(t, rejected);
    uint64_t before = i == t->front ? t->offset : t->records[(i + t->size - 1) % t->size].index;

    if (before < c->commit_index)
        before = c->commit_index;
    if (before < c->applied_at_start)
        before = c->applied_at_start;
    return before < last ? before : last;
}

static void send_message(struct hf_consensus *c, const struct raft_message *m)
{
    struct hf_buf *buf = hf_consensus_message(c);

    hf_codec_put_message(buf, m);
    hf_consensus_send_simple(c, m->server_id, (uint8_t)m->type, hf_buf_slice(buf));
}

/* This node has just denied a pre-vote while it is requesting one itself. The other node denied our request because it
 * had a leader then. It has none now, and cannot win against our newer log. The core would take up to two election
 * timeouts to ask again, so the request is resent here. Any network may duplicate a message, so this is safe. */
static void ask_again(struct hf_consensus *c, uint64_t id)
{
    struct raft_message m = {.type = RAFT_REQUEST_VOTE, .server_id = id, .request_vote = c->pre_vote_asked};

    if (c->raft.state == RAFT_CANDIDATE && c->raft.candidate_state.in_pre_vote &&
        c->pre_vote_asked.term == c->raft.current_term + 1)
        send_message(c, &m);
}

/* Sends a message of the core's update: entries from the leader, or an acknowledgement from a follower. The other cases
 * correct fields that the core sets wrongly or not at all. */
void hf_consensus_send(struct hf_consensus *c, const struct raft_message *m)
{
    struct hf_other *o = hf_consensus_other(c, m->server_id);
    struct raft_message copy = *m;

    if (!o || hf_consensus_is_mute(c))
        return;
    if (m->type == RAFT_REQUEST_VOTE || (c->raft.state == RAFT_LEADER && o->told_term != c->raft.current_term))
        hf_consensus_send_lineage(c, o); /* first, because the receiver judges the message by it */
    switch (m->type) {
    case RAFT_APPEND_ENTRIES:
        send_entries(c, o, &m->append_entries);
        return;
    case RAFT_INSTALL_SNAPSHOT:
        hf_consensus_note_behind(c, o);
        /* The member may already have that state, with only its reply lost. If so, it reports its position. */
        if (o->level != 0 && c->marker.index == m->install_snapshot.last_index)
            hf_consensus_send_install(c, o->id, c->marker.index, c->marker.term, c->marker.configuration_index,
                                      hf_buf_slice(&c->marker.configuration));
        return;
    case RAFT_REQUEST_VOTE:
        /* disrupt_leader lets voters ignore a current leader. It applies only to the election that the leader's
         * TimeoutNow started, because the leader of a later term may hold a lease (R8). */
        if (copy.request_vote.term != c->timeout_now_term + 1)
            copy.request_vote.disrupt_leader = false;
        if (copy.request_vote.pre_vote)
            c->pre_vote_asked = copy.request_vote;
        break;
    case RAFT_REQUEST_VOTE_RESULT:
        hf_consensus_send_clock(c, o->id); /* the winner continues the cluster clock of its voters */
        if (m->request_vote_result.pre_vote && m->request_vote_result.vote_granted)
            hf_consensus_back(c, o);
        /* A denied pre-vote carries our term; otherwise a node with a longer log and a lower term could never win. */
        if (copy.request_vote_result.pre_vote && !copy.request_vote_result.vote_granted &&
            copy.request_vote_result.term < c->raft.current_term)
            copy.request_vote_result.term = c->raft.current_term;
        break;
    case RAFT_APPEND_ENTRIES_RESULT:
        /* The core replies to a leader of an older term without setting last_log_index. If that node has since been
         * reelected in our term, garbage in the field would count as acknowledged entries. rejected - 1 makes it retry
         * the same index, whereas 0 would make it look for entries that it may have cut. An InstallSnapshot is never
         * rejected, and in its reply 0 has no effect. */
        if (c->is_leader_stale) {
            uint64_t rejected = copy.append_entries_result.rejected;

            copy.append_entries_result.last_log_index = rejected > 0 ? rejected - 1 : 0;
        } else if (copy.append_entries_result.rejected > 0) {
            copy.append_entries_result.last_log_index =
                before_conflict(c, copy.append_entries_result.rejected, copy.append_entries_result.last_log_index);
        }
        break;
    case RAFT_TIMEOUT_NOW:
        break;
    }
    send_message(c, &copy);
    if (m->type == RAFT_REQUEST_VOTE_RESULT && m->request_vote_result.pre_vote && !m->request_vote_result.vote_granted)
        ask_again(c, m->server_id);
}
