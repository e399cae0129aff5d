/* lost.c: `holdfast rebalance --lost`. It asks the survivors one by one, because no shard has a leader that could list
 * them, chooses one of each shard, and stores that choice in all of them (map/choice.h). */
#include "base/address.h"
#include "base/mem.h"
#include "config/processes.h"
#include "map/choice.h"
#include "rebalance/run.h"
#include "tool/info.h"

#include <inttypes.h>
#include <stdlib.h>

#define CONNECT_MS    3000u
#define REPLY_S       15
#define SURVIVORS_MAX (HF_SHARDS_MAX * HF_SHARD_NODES_MAX)

struct survivor {
    redisContext *link; /* kept, so that the choice reaches the process on whose answer it is based */
    redisReply *members;
    struct hf_map *map;                                                                     /* or NULL */
    char name[HF_MAP_NAME_BYTES], machine[HF_MAP_NAME_BYTES], peer_address[256], dir[1024]; /* of the machine */
    char awaited[HF_CHOICE_BYTES]; /* the successor, if it has carried out an earlier choice; otherwise "" */
    uint32_t shard;
    bool is_leader;
    struct hf_choice choice;
};

struct rescue {
    struct hf_tool *tool;
    const char *lost;
    char addresses[2 * SURVIVORS_MAX][HF_TOOL_SERVER_SIZE];
    struct survivor nodes[SURVIVORS_MAX], *best[HF_SHARDS_MAX];
    uint32_t n_addresses, n, n_shards;
};

static const struct survivor *find(struct rescue *r, const char *name)
{
    for (struct survivor *s = r->nodes; s < r->nodes + r->n; s++)
        if (strcmp(s->name, name) == 0)
            return s;
    return NULL;
}

static void add_address(struct rescue *r, const char *address)
{
    for (uint32_t i = 0; i < r->n_addresses; i++)
        if (strcmp(r->addresses[i], address) == 0)
            return;
    if (*address && r->n_addresses < 2 * SURVIVORS_MAX)
        snprintf(r->addresses[r->n_addresses++], HF_TOOL_SERVER_SIZE, "%s", address);
}

/* The nodes of a machine have consecutive ports, and their directories are below that of the first. */
static void add_siblings(struct rescue *r, struct survivor *s, const char *address)
{
    redisReply *reply = redisCommand(s->link, "CONFIG GET processes");
    unsigned long n = reply ? strtoul(hf_tool_text(reply, "processes"), NULL, 10) : 0;
    char *last = strrchr(s->dir, '/'), sibling[HF_TOOL_SERVER_SIZE];
    unsigned own = 0;

    if (n > 1 && last && sscanf(last, "/" HF_PROCESS_DIR, &own) == 1 && own < n)
        *last = 0;
    for (unsigned i = 0; n > 1 && own < n && i < n && i < HF_PROCESSES_MAX; i++) {
        hf_address_with_port(sibling, sizeof sibling, address, (unsigned)hf_address_port(address) - own + i);
        add_address(r, sibling);
    }
    freeReplyObject(reply);
}

static bool read_position(const redisReply *reply, struct hf_choice *out)
{
    return reply && reply->type == REDIS_REPLY_STATUS &&
           sscanf(reply->str, "OK %32s %" SCNu64 " %" SCNu64, out->incarnation, &out->term, &out->index) == 3;
}

/* A login may wait for a leader that the node has not given up yet. */
static redisContext *connect_to(const struct hf_tool *tool, const char *address, char *why, size_t why_size)
{
    redisContext *link = hf_tool_connect(tool, address, CONNECT_MS, why, why_size);

    if (!link && strstr(why, "no answer from") == why)
        link = hf_tool_connect(tool, address, REPLY_S * UINT64_C(1000), why, why_size);
    if (link)
        redisSetTimeout(link, (struct timeval){.tv_sec = REPLY_S});
    return link;
}

/* A node that gives no complete answer is not counted. */
static void ask(struct rescue *r, const char *address)
{
    struct survivor *s = &r->nodes[r->n];
    char why[HF_WHY_BYTES];
    redisContext *link = connect_to(r->tool, address, why, sizeof why);
    redisReply *info = link ? redisCommand(link, "INFO server raft members shards integrity") : NULL;
    redisReply *position = info ? redisCommand(link, "HF.MEMBER CHOICE") : NULL, *map;

    *s = (struct survivor){.link = link, .choice.action = HF_CHOICE_KEEP};
    if (info && info->type == REDIS_REPLY_STRING) {
        const char *waiting = strstr(info->str, HF_CHOICE_WAITING);

        if (waiting)
            (void)sscanf(waiting + strlen(HF_CHOICE_WAITING), "%255s", s->awaited);
        hf_info_text(info, "member_name", s->name, sizeof s->name);
        hf_info_text(info, "machine", s->machine, sizeof s->machine);
        hf_info_text(info, "member_address", s->peer_address, sizeof s->peer_address);
        hf_info_text(info, "data_dir", s->dir, sizeof s->dir);
        s->is_leader = hf_slice_is(hf_info_field(info, "raft_state"), "leader");
        s->shard = (uint32_t)hf_info_number(info, "shard");
        if (hf_info_number(info, "raft_drill") != 0)
            hf_tool_enter_drill();
        add_siblings(r, s, address);
    }
    if (!*s->name || !(*s->awaited || read_position(position, &s->choice)) || s->shard >= HF_SHARDS_MAX) {
        if (!link)
            hf_tool_error("%s", why);
        else if (!*s->name || !hf_slice_is(hf_info_field(info, "raft_state"), "idle"))
            hf_tool_error("%s does not report its log: %s", address,
                          position && hf_tool_is_error(position, NULL) ? position->str : hf_tool_trouble(link));
    } else if (r->n != 0 && !hf_slice_is(hf_info_field(info, "raft_cluster_id"), r->tool->client.cluster)) {
        hf_tool_error("%s is not a node of the same cluster", address);
    } else if (!find(r, s->name)) {
        hf_info_text(info, "raft_cluster_id", r->tool->client.cluster, sizeof r->tool->client.cluster);
        if (!*s->machine)
            memcpy(s->machine, s->name, sizeof s->machine);
        s->members = redisCommand(link, "HF.MEMBER LIST");
        for (size_t i = 0; i < hf_tool_count(s->members); i++)
            add_address(r, hf_tool_text(hf_tool_at(s->members, i), "client-address"));
        map = redisCommand(link, "HF.SHARD MAP");
        s->map = hf_map_decode(hf_tool_bytes(map));
        freeReplyObject(map);
        link = NULL;
        r->n++;
    }
    redisFree(link);
    freeReplyObject(position);
    freeReplyObject(info);
}

static bool is_lost(struct rescue *r, const char *name)
{
    char machine[HF_MAP_NAME_BYTES];
    uint32_t shard;

    hf_guess_machine(name, machine, sizeof machine); /* a restarted node may have no recent map */
    for (const struct survivor *s = r->nodes; s < r->nodes + r->n; s++) {
        const struct hf_map_node *row = s->map ? hf_map_find_node(s->map, hf_slice_str(name), &shard) : NULL;

        if (row && hf_names_have(r->lost, row->machine))
            return true;
    }
    return hf_names_have(r->lost, name) || hf_names_have(r->lost, machine);
}

/* A recovery skips many indexes, but its term is only above those that its own node has seen. */
static bool is_ahead(const struct survivor *a, const struct survivor *b)
{
    const struct hf_choice *x = &a->choice, *y = &b->choice;

    if (x->term != y->term && strcmp(x->incarnation, y->incarnation) == 0)
        return x->term > y->term;
    if (a->is_leader != b->is_leader && strcmp(x->incarnation, y->incarnation) == 0)
        return a->is_leader;
    return x->index != y->index ? x->index > y->index : strcmp(a->name, b->name) < 0;
}

/* R957: a shard that has a majority, such as one that is recovered already, keeps it. */
static bool choose(struct rescue *r, struct survivor *best)
{
    uint32_t n_voters = 0, n_answering = 0, n_lost = 0;

    for (size_t i = 0; i < hf_tool_count(best->members); i++) {
        const redisReply *member = hf_tool_at(best->members, i);
        const struct survivor *s = find(r, hf_tool_text(member, "name"));
        bool is_voter = strcmp(hf_tool_text(member, "role"), "voter") == 0;

        n_voters += is_voter;
        n_answering += is_voter && s && s->shard == best->shard;
        n_lost += is_lost(r, hf_tool_text(member, "name"));
    }
    if (2 * n_answering > n_voters && n_lost != 0)
        return hf_tool_fail(false, "a majority of the voters of shard %" PRIu32 " answers: use --without instead",
                            best->shard);
    if (2 * n_answering <= n_voters)
        snprintf(best->choice.action, HF_CHOICE_BYTES, HF_CHOICE_RECOVER);
    best->choice.n_shards = best->shard == 0 ? r->n_shards : 0;
    for (struct survivor *s = r->nodes; s < r->nodes + r->n; s++)
        if (s != best && !*s->awaited && s->shard == best->shard &&
            (2 * n_answering <= n_voters || strcmp(s->choice.incarnation, best->choice.incarnation) != 0))
            snprintf(s->choice.action, HF_CHOICE_BYTES, "%s", best->peer_address);
    return true;
}

static void note_missing(struct rescue *r, const char *name, struct hf_buf *list)
{
    if (!find(r, name) && !is_lost(r, name) && !hf_names_have(list->len != 0 ? (char *)list->data : "", name)) {
        hf_buf_printf(list, "%s%s%c", list->len != 0 ? "," : "", name, 0);
        list->len--;
    }
}

/* R958: a node that does not answer may be ahead of the others, or recovered already. */
static bool are_all_accounted_for(struct rescue *r)
{
    struct hf_buf list = {0};
    bool is_ok;

    for (struct survivor *s = r->nodes; s < r->nodes + r->n; s++) {
        if (is_lost(r, s->name) || hf_names_have(r->lost, s->machine))
            return hf_tool_fail(false, "%s is named as lost, but answers: stop it for good, or omit it", s->name);
    }
    for (struct survivor *s = r->nodes; s < r->nodes + r->n; s++) {
        for (size_t i = 0; i < hf_tool_count(s->members); i++)
            if (strcmp(hf_tool_text(hf_tool_at(s->members, i), "role"), "spare") != 0) /* a reservation */
                note_missing(r, hf_tool_text(hf_tool_at(s->members, i), "name"), &list);
        for (uint32_t k = 0; s->map && k < s->map->n_shards; k++)
            for (uint32_t i = 0; i < s->map->shards[k].n_nodes; i++)
                note_missing(r, s->map->shards[k].nodes[i].name, &list);
    }
    is_ok =
        list.len == 0 ||
        hf_tool_fail(
            false,
            "these members do not answer: %s. Start them, give their addresses with "
            "--server, or add them to --lost if they will never start again. If they reply LOADING after their "
            "machine's command, run the remaining commands, or undo it with holdfast recover --plan " HF_CHOICE_CANCEL,
            (char *)list.data);
    hf_buf_free(&list);
    return is_ok;
}

static bool has_work(const struct survivor *s)
{
    return strcmp(s->choice.action, HF_CHOICE_KEEP) != 0;
}

static bool decide(struct rescue *r)
{
    bool is_needed = false;

    for (struct survivor *s = r->nodes; s < r->nodes + r->n; s++) {
        uint32_t n_known = s->map && s->map->n_shards > s->shard ? s->map->n_shards : s->shard + 1;

        if (s->choice.index != 0 && (!r->best[s->shard] || is_ahead(s, r->best[s->shard])))
            r->best[s->shard] = s;
        if (s->choice.index != 0 && n_known > r->n_shards) /* only some may have seen a split */
            r->n_shards = n_known;
    }
    for (uint32_t k = 0; k < r->n_shards; k++)
        if (r->best[k] && !choose(r, r->best[k]))
            return false;
    if (!are_all_accounted_for(r))
        return false;
    for (const struct survivor *s = r->nodes; s < r->nodes + r->n; s++)
        if (*s->awaited && (!r->best[s->shard] || strcmp(s->awaited, r->best[s->shard]->peer_address) != 0))
            return hf_tool_fail(false,
                                "%s waits for the node at %s, which is not chosen now. Start that node, or run "
                                "holdfast recover --dir DIR --plan " HF_CHOICE_CANCEL
                                " on each machine, and restart its nodes",
                                s->name, s->awaited);
    for (uint32_t k = 0; k < r->n_shards; k++)
        if (r->best[k])
            hf_tool_error("shard %" PRIu32 " continues from %s, at entry %" PRIu64 "%s", k, r->best[k]->name,
                          r->best[k]->choice.index, has_work(r->best[k]) ? "" : ", and has a majority already");
        else
            hf_tool_error("warning: shard %" PRIu32 " has no survivor, and no shard serves until it is restored: after "
                          "the commands, restore it as docs/operate/second-site.md describes",
                          k);
    for (struct survivor *s = r->nodes; s < r->nodes + r->n; s++)
        is_needed = is_needed || has_work(s);
    return is_needed || hf_tool_fail(false, "no node that answers needs a recovery; after one, run holdfast rebalance");
}

static bool are_together(const struct survivor *a, const struct survivor *b)
{
    return strcmp(a->machine, b->machine) == 0 && strcmp(a->dir, b->dir) == 0;
}

static bool store(const struct survivor *s)
{
    char *text = hf_choice_format(&s->choice);
    redisReply *reply = redisCommand(s->link, "HF.MEMBER CHOICE %s", text);
    struct hf_choice now;
    bool is_ok = read_position(reply, &now) ||
                 hf_tool_fail(false, "%s has not stored the choice: %s; repeat this command", s->name,
                              reply && hf_tool_is_error(reply, NULL) ? reply->str : hf_tool_trouble(s->link));

    freeReplyObject(reply);
    hf_free(text);
    return is_ok;
}

static void print_command(const struct survivor *s)
{
    bool is_service = strcmp(s->dir, HF_SERVICE_DATA) == 0;
    struct hf_buf line = {0}, out = {0};

    hf_buf_printf(&line, "%sholdfast recover --dir ", is_service ? "sudo systemctl stop holdfast && sudo " : "");
    hf_tool_print_word(&line, s->dir);
    hf_buf_printf(&line, " --plan %016" PRIx64 " --yes%s", s->choice.plan,
                  is_service ? "; sudo systemctl start holdfast" : "");
    hf_tool_put_printable(&out, hf_slice_str(s->machine));
    printf("# %.*s%s%s\n%.*s\n", (int)out.len, (char *)out.data, *hf_tool_drill_prefix() ? ", the drill's copy" : "",
           is_service ? "" : ", while its nodes are stopped", (int)line.len, (char *)line.data);
    hf_buf_free(&line);
    hf_buf_free(&out);
}

static bool carry_out(struct rescue *r)
{
    for (struct survivor *s = r->nodes; s < r->nodes + r->n; s++)
        for (const struct survivor *other = r->nodes; other < r->nodes + r->n; other++)
            s->choice.plan += are_together(s, other) && !*other->awaited ? hf_choice_hash(&other->choice) : 0;
    /* R955: the chosen nodes come last, so a shard never has two, even after an interruption. */
    for (int is_chosen = 0; is_chosen <= 1; is_chosen++)
        for (const struct survivor *s = r->nodes; s < r->nodes + r->n; s++)
            if ((s == r->best[s->shard]) == is_chosen && !*s->awaited && !store(s))
                return false;
    for (struct survivor *s = r->nodes; s < r->nodes + r->n; s++) {
        const struct survivor *first = r->nodes;

        while (first < s && !(has_work(first) && are_together(first, s)))
            first++;
        if (first == s && has_work(s))
            print_command(s);
    }
    fflush(stdout);
    hf_tool_error("%s, in any order, and then holdfast rebalance. The last writes of the lost site may be missing%s",
                  *hf_tool_drill_prefix() ? "Leave production running. Run each command on the copy of its machine"
                                          : "Keep the lost machines from starting. Run each command on its machine",
                  r->n_shards > 1 ? ", and the shards may be at different moments" : "");
    return true;
}

int rebalance_lost(struct hf_tool *tool, const char *lost, bool is_dry_run, bool is_quiet)
{
    struct rescue *r = hf_calloc(1, sizeof *r);
    struct hf_tool_progress progress;
    int code = HF_TOOL_NO_SERVER;

    r->tool = tool;
    r->lost = lost;
    for (uint32_t i = 0; i < tool->n_servers; i++)
        add_address(r, tool->servers[i]);
    hf_tool_progress_begin(&progress, "asking", 0, false, is_quiet);
    progress.unit = "nodes";
    for (uint32_t i = 0; i < r->n_addresses && r->n < SURVIVORS_MAX; i++) {
        ask(r, r->addresses[i]);
        progress.total = r->n_addresses;
        hf_tool_progress_step(&progress, i + 1);
    }
    hf_tool_progress_end(&progress);
    if (r->n != 0)
        code = decide(r) && (is_dry_run || carry_out(r)) ? HF_TOOL_OK : HF_TOOL_FAILED;
    for (struct survivor *s = r->nodes; s < r->nodes + r->n; s++) {
        redisFree(s->link);
        freeReplyObject(s->members);
        hf_free(s->map);
    }
    hf_free(r);
    return code;
}
