/* step.c: turns a step into commands, one for each listing. See plan.h. */
#include "rebalance/layout.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

struct context {
    const struct hf_listing *l;
    const struct rebalance_step *step;
    const struct hf_listed_shard *shard;
    uint32_t n_voters;
    struct rebalance_action *out;
};

/* Returns false, so that a function can end with the action that is still necessary. */
__attribute__((format(printf, 3, 4))) static bool act(const struct context *c, enum rebalance_verb verb,
                                                      const char *format, ...)
{
    char text[512];
    va_list args;

    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    c->out->verb = verb;
    hf_buf_printf(&c->out->text, "%s", text);
    return false;
}

static void put_names(struct hf_buf *out, const char *list, const char *separator)
{
    for (; *list; list++) {
        if (*list == ',')
            hf_buf_printf(out, "%s", separator);
        else
            hf_buf_put_u8(out, (uint8_t)*list);
    }
}

static void put_words(const struct context *c, const char *list)
{
    hf_buf_printf(&c->out->text, "%s", *list ? " " : "");
    put_names(&c->out->text, list, " ");
}

static bool is_member(const struct context *c, const struct hf_listed_node *n)
{
    return n && n->shard == c->step->shard;
}

/* Members are named by their ids, because a name that is a number may be the id of another member. */
static bool send_to_shard(const struct context *c, const char *command, const struct hf_listed_node *node,
                          const struct hf_listed_node *leaving)
{
    c->out->contact = hf_listing_contact(c->l, c->step->shard, leaving);
    if (!c->out->contact)
        return act(c, REBALANCE_BLOCKED, "no voter of shard %" PRIu32 " has a known address", c->step->shard);
    act(c, REBALANCE_SEND_TO_SHARD, "%s", command);
    if (leaving)
        hf_buf_printf(&c->out->text, " %" PRIu64, leaving->id);
    if (node)
        hf_buf_printf(&c->out->text, " %" PRIu64, node->id);
    return false;
}

/* ---- learners ------------------------------------------------------------------------------------------ */

/* The nodes that were staged for a later step remain so. */
static bool stage(const struct context *c)
{
    const struct hf_listing *l = c->l;

    act(c, REBALANCE_SEND, "HF.SHARD STAGE %" PRIu32 " %" PRIu32, c->step->shard, c->n_voters);
    put_words(c, c->step->names);
    for (const struct hf_listed_node *n = l->nodes; n < l->nodes + l->n_nodes; n++)
        if (is_member(c, n) && layout_is_staged(l, n) && !hf_names_have(c->step->names, n->name))
            put_words(c, n->name);
    return false;
}

/* The planner distinguishes a move from a split by the number of names, so none may remain from an earlier step. */
static bool is_staged(const struct context *c, const char *wanted)
{
    char name[HF_MAP_NAME_BYTES];

    for (const char *list = c->shard->staged; hf_names_next(&list, name);) {
        const struct hf_listed_node *n = hf_listing_find(c->l, name);

        if (!hf_names_have(c->step->names, name) && !(is_member(c, n) && layout_is_staged(c->l, n)))
            return false;
    }
    return hf_names_have(c->shard->staged, wanted) && c->shard->staged_voters == c->n_voters;
}

/* A staged learner is removed after an interruption, so one that is to stay must not be among them. */
static bool unstage(const struct context *c, const char *name)
{
    size_t len;

    if (!hf_names_have(c->shard->staged, name) && c->shard->staged_voters == c->n_voters)
        return true;
    act(c, REBALANCE_SEND, "HF.SHARD STAGE %" PRIu32 " %" PRIu32, c->step->shard, c->n_voters);
    len = c->out->text.len;
    for (const struct hf_listed_node *n = c->l->nodes; n < c->l->nodes + c->l->n_nodes; n++)
        if (is_member(c, n) && layout_is_staged(c->l, n))
            put_words(c, n->name);
    put_words(c, c->out->text.len == len ? NO_NODE : "");
    return false;
}

static bool assign(const struct context *c, const char *name)
{
    const struct hf_listed_node *n = hf_listing_find(c->l, name);

    if (!n || (n->role != HF_LISTED_IDLE && !is_member(c, n)))
        return act(c, REBALANCE_BLOCKED, "node %s is not idle or not running", name);
    if (c->step->kind == REBALANCE_LEARN || c->step->promotes) {
        if (!unstage(c, name))
            return false;
    } else if (!is_staged(c, name)) {
        return stage(c);
    }
    return is_member(c, n) || act(c, REBALANCE_SEND, "HF.SHARD ASSIGN %s %" PRIu32, name, c->step->shard);
}

static bool await_learner(const struct context *c, const char *name)
{
    const struct hf_listed_node *n = hf_listing_find(c->l, name);

    if (n->role == HF_LISTED_ASSIGNED)
        return act(c, REBALANCE_BLOCKED, "node %s has not joined shard %" PRIu32 " yet", name, n->shard);
    if (!n->is_connected)
        return act(c, REBALANCE_BLOCKED, "node %s is not connected", name);
    if (n->is_ready)
        return true;
    if (n->copy_bytes != 0)
        return act(c, REBALANCE_WAIT, "copying to %s: %.0f%%, %.1f of %.1f MB", name,
                   100.0 * (double)n->copy_done / (double)n->copy_bytes, (double)n->copy_done / 1e6,
                   (double)n->copy_bytes / 1e6);
    return act(c, REBALANCE_WAIT, "node %s is catching up", name);
}

static bool for_each_name(const struct context *c, bool (*is_done)(const struct context *c, const char *name))
{
    char name[HF_MAP_NAME_BYTES];

    for (const char *list = c->step->names; hf_names_next(&list, name);)
        if (!is_done(c, name))
            return false;
    return true;
}

static bool prepare_learners(const struct context *c)
{
    return for_each_name(c, assign) && for_each_name(c, await_learner);
}

/* ---- steps --------------------------------------------------------------------------------------------- */

static bool await_split(const struct context *c)
{
    const struct hf_listing *l = c->l;

    if (l->is_splitting)
        return act(c, REBALANCE_WAIT, "shard %" PRIu32 " is being split", l->parent);
    for (uint32_t k = 0; k < l->n_shards; k++) {
        if (l->shards[k].state == HF_LISTED_UNREACHABLE)
            return act(c, REBALANCE_BLOCKED, "shard %" PRIu32 " has no leader", k);
        if (l->shards[k].state != HF_LISTED_SERVING)
            return act(c, REBALANCE_WAIT,
                       "shard %" PRIu32 " is deleting the data that it no longer owns; it has %" PRIu64 " keys", k,
                       l->shards[k].keys);
    }
    return true;
}

/* A lost voter is removed before the promotion, so that the quorum does not grow while it is missing. */
static bool move(const struct context *c)
{
    const struct hf_listed_node *from = hf_listing_find(c->l, c->step->from),
                                *to = hf_listing_find(c->l, c->step->names);

    if (!is_member(c, from))
        from = NULL;
    if (*c->step->names && !(is_member(c, to) && to->role == HF_LISTED_VOTER)) {
        if (!prepare_learners(c))
            return false;
        if (from && !from->is_connected && c->step->demotes)
            return act(c, REBALANCE_BLOCKED, "node %s is not connected", from->name);
        if (from && !from->is_connected)
            return send_to_shard(c, "HF.MEMBER REPLACE", to, from);
        return send_to_shard(c, "HF.MEMBER PROMOTE", to, NULL);
    }
    if (from && from->role == HF_LISTED_ASSIGNED)
        return act(c, REBALANCE_SEND, "HF.SHARD UNASSIGN %s", from->name);
    if (from && to && from->is_connected && !to->is_connected)
        return act(c, REBALANCE_BLOCKED, "node %s is not connected", to->name);
    if (from && c->step->demotes)
        return from->role != HF_LISTED_VOTER ||
               (unstage(c, from->name) && send_to_shard(c, "HF.MEMBER DEMOTE", NULL, from));
    return !from || send_to_shard(c, "HF.MEMBER REMOVE", NULL, from);
}

/* After a cancellation the nodes are idle again, and the step begins anew. */
static bool split(const struct context *c)
{
    const struct rebalance_step *step = c->step;

    if (c->l->n_shards > step->child && memcmp(&c->l->shards[step->child].slots, &step->slots, sizeof step->slots) != 0)
        return act(c, REBALANCE_REPLAN, "shard %" PRIu32 " was created by another split", step->child);
    if (c->l->n_shards > step->child || c->l->is_splitting)
        return await_split(c);
    if (!prepare_learners(c))
        return false;
    act(c, REBALANCE_SEND, "HF.SHARD SPLIT %" PRIu32 " ", step->shard);
    hf_slots_format(&step->slots, &c->out->text);
    put_words(c, step->names);
    return false;
}

static bool pin(const struct context *c)
{
    if (strcmp(c->shard->machines, c->step->names) == 0)
        return true;
    act(c, REBALANCE_SEND, "HF.SHARD PIN %" PRIu32, c->step->shard);
    put_words(c, c->step->names);
    return false;
}

static bool lead(const struct context *c)
{
    const char *name = c->step->names;
    const struct hf_listed_node *n = hf_listing_find(c->l, name);

    if (*name && !(is_member(c, n) && n->role == HF_LISTED_VOTER))
        return act(c, REBALANCE_REPLAN, "node %s is no longer a voter of shard %" PRIu32, name, c->step->shard);
    if (strcmp(c->shard->preferred, name) != 0) {
        act(c, REBALANCE_SEND, "HF.SHARD PREFER %" PRIu32, c->step->shard);
        put_words(c, name);
        return false;
    }
    return !*name || strcmp(c->shard->leader, name) == 0 || send_to_shard(c, "HF.TRANSFER", n, NULL);
}

static bool end(const struct context *c)
{
    for (uint32_t k = 0; k < c->l->n_shards; k++)
        if (c->l->shards[k].staged_voters != 0)
            return act(c, REBALANCE_SEND, "HF.SHARD STAGE %" PRIu32, k);
    return true;
}

static bool undo_shard(const struct context *c)
{
    uint32_t n_voters = 0;

    for (const struct hf_listed_node *n = c->l->nodes; n < c->l->nodes + c->l->n_nodes; n++) {
        if (is_member(c, n) && layout_is_staged(c->l, n))
            return n->role == HF_LISTED_ASSIGNED ? act(c, REBALANCE_SEND, "HF.SHARD UNASSIGN %s", n->name)
                                                 : send_to_shard(c, "HF.MEMBER REMOVE", NULL, n);
        n_voters += is_member(c, n) && n->role == HF_LISTED_VOTER;
    }
    /* Otherwise the next run needs the intended number. */
    return n_voters != c->shard->staged_voters || act(c, REBALANCE_SEND, "HF.SHARD STAGE %" PRIu32, c->step->shard);
}

/* The cluster finishes or cancels a pending split itself. */
static bool undo(const struct context *c)
{
    for (struct rebalance_step step = {0}; step.shard < c->l->n_shards; step.shard++) {
        const struct hf_listed_shard *s = &c->l->shards[step.shard];

        if (s->staged_voters != 0 && (s->state == HF_LISTED_SERVING || s->state == HF_LISTED_CLEANING) &&
            !undo_shard(&(struct context){c->l, &step, s, c->n_voters, c->out}))
            return false;
    }
    return true;
}

void rebalance_next(const struct hf_listing *l, const struct rebalance_step *step, uint32_t n_voters,
                    struct rebalance_action *out)
{
    static bool (*const steps[])(const struct context *) = {
        [REBALANCE_AWAIT] = await_split, [REBALANCE_MOVE] = move,
        [REBALANCE_SPLIT] = split,       [REBALANCE_PIN] = pin,
        [REBALANCE_LEAD] = lead,         [REBALANCE_END] = end,
        [REBALANCE_UNDO] = undo,         [REBALANCE_LEARN] = prepare_learners};
    const struct context c = {l, step, &l->shards[step->shard], n_voters, out};

    out->verb = REBALANCE_DONE;
    out->text.len = 0;
    if (step->shard >= l->n_shards || c.shard->state == HF_LISTED_UNREACHABLE)
        act(&c, REBALANCE_BLOCKED, "shard %" PRIu32 " has no leader", step->shard);
    else if (step->kind != REBALANCE_ZONES)
        steps[step->kind](&c);
}

void rebalance_describe(const struct rebalance_step *step, struct hf_buf *out)
{
    switch (step->kind) {
    case REBALANCE_AWAIT:
        hf_buf_printf(out, "wait for the end of the split of shard %" PRIu32, step->shard);
        break;
    case REBALANCE_MOVE:
        if (!*step->names && step->demotes)
            hf_buf_printf(out, "make %s a learner of shard %" PRIu32, step->from, step->shard);
        else if (!*step->from && step->promotes)
            hf_buf_printf(out, "make %s a voter of shard %" PRIu32, step->names, step->shard);
        else if (step->promotes || step->demotes)
            hf_buf_printf(out, "move a vote of shard %" PRIu32 " from %s to %s, and %s %s", step->shard, step->from,
                          step->names, step->demotes ? "keep the learner" : "remove", step->from);
        else if (!*step->names)
            hf_buf_printf(out, "remove %s from shard %" PRIu32, step->from, step->shard);
        else if (!*step->from)
            hf_buf_printf(out, "add %s to shard %" PRIu32, step->names, step->shard);
        else
            hf_buf_printf(out, "move shard %" PRIu32 " from %s to %s", step->shard, step->from, step->names);
        break;
    case REBALANCE_LEARN:
        hf_buf_printf(out, "add %s to shard %" PRIu32 " as a learner", step->names, step->shard);
        break;
    case REBALANCE_ZONES:
        hf_buf_printf(out, "set leader-zones to \"%s\"", step->names);
        break;
    case REBALANCE_SPLIT:
        hf_buf_printf(out, "split shard %" PRIu32 ": shard %" PRIu32 " gets slot%s ", step->shard, step->child,
                      hf_slots_count(&step->slots) == 1 ? "" : "s");
        hf_slots_format(&step->slots, out);
        hf_buf_printf(out, " on ");
        put_names(out, step->names, ", ");
        break;
    case REBALANCE_PIN:
        hf_buf_printf(out, "pin shard %" PRIu32 " to ", step->shard);
        put_names(out, step->names, ", ");
        break;
    case REBALANCE_LEAD:
        if (*step->names)
            hf_buf_printf(out, "make %s the leader of shard %" PRIu32, step->names, step->shard);
        else
            hf_buf_printf(out, "clear the preferred leader of shard %" PRIu32, step->shard);
        break;
    case REBALANCE_END:
    case REBALANCE_UNDO:
        hf_buf_printf(out, "clear the staged nodes");
        break;
    }
}
