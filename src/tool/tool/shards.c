/* shards.c: reads the reply of HF.SHARD LIST, and prints it. See shards.h. */
#include "tool/shards.h"

#include "base/mem.h"
#include "tool/info.h"
#include "tool/table.h"
#include "tool/tools.h"

#include <inttypes.h>
#include <poll.h>

#define SAMPLE_MS         500
#define SAMPLE_TIMEOUT_MS 5000u
#define SLOTS_WIDTH       24 /* more ranges are shown as a number of slots */

static const char *const roles[] = {"idle", "assigned", "learner", "spare", "voter"};
static const char *const states[] = {"serving", "splitting", "cleaning", "unreachable"};

/* ---- the reply ----------------------------------------------------------------------------------------- */

/* Larger sizes count as this, so that the sums of a plan cannot overflow. */
#define BYTES_MAX (UINT64_C(1) << 50)

static uint64_t bytes_of(const redisReply *row, const char *name)
{
    uint64_t bytes = hf_tool_uint(row, name);

    return bytes < BYTES_MAX ? bytes : BYTES_MAX;
}

static uint32_t index_of(const char *const *words, uint32_t n, const char *word, uint32_t otherwise)
{
    for (uint32_t i = 0; i < n; i++)
        if (strcmp(words[i], word) == 0)
            return i;
    return otherwise;
}

/* Appends to a C string. The result is safe on a terminal, and as a word of a command. */
static void append_word(char *out, size_t size, struct hf_slice word)
{
    size_t len = strlen(out);

    for (size_t i = 0; i < word.len && len + 1 < size; i++)
        out[len++] = (char)(word.ptr[i] > ' ' && word.ptr[i] <= '~' ? word.ptr[i] : '?');
    out[len] = 0;
}

#define READ_WORD(out, map, name) append_word(out, sizeof(out), hf_tool_bytes(hf_tool_field(map, name)))

static void read_names(char *out, size_t size, const redisReply *array)
{
    for (size_t i = 0; i < hf_tool_count(array); i++) {
        append_word(out, size, hf_slice_str(i != 0 ? "," : ""));
        append_word(out, size, hf_tool_bytes(hf_tool_at(array, i)));
    }
}

/* A node can be listed twice for a moment: in a parent and its child, or as assigned and, after a restart, as idle. */
static void read_node(struct hf_listing *l, const redisReply *row, uint32_t shard)
{
    const redisReply *free_bytes = hf_tool_field(row, "free-bytes");
    bool has_free_bytes = free_bytes && free_bytes->type == REDIS_REPLY_INTEGER && free_bytes->integer >= 0;
    struct hf_listed_node n = {.shard = shard,
                               .id = hf_tool_uint(row, "number") -
                                     (shard != HF_SHARD_NONE ? hf_node_number(shard, 0) : 0),
                               .is_connected = shard == HF_SHARD_NONE || hf_tool_uint(row, "connected") != 0,
                               .is_ready = hf_tool_uint(row, "ready") != 0,
                               .must_vote = hf_tool_uint(row, "must-vote") != 0,
                               .level = (uint32_t)hf_tool_uint(row, "level"),
                               .free_bytes = has_free_bytes ? (int64_t)bytes_of(row, "free-bytes") : -1,
                               .copy_done = bytes_of(row, "copy-done"),
                               .copy_bytes = bytes_of(row, "copy-bytes"),
                               .reads = hf_tool_uint(row, "reads")};
    const struct hf_listed_node *known;

    if (shard != HF_SHARD_NONE)
        n.role = 1 + index_of(roles + 1, HF_LISTED_VOTER, hf_tool_text(row, "role"), HF_LISTED_SPARE - 1);
    READ_WORD(n.name, row, "name");
    READ_WORD(n.machine, row, "machine");
    READ_WORD(n.zone, row, "zone");
    READ_WORD(n.address, row, "address");
    if (!*n.machine)
        memcpy(n.machine, n.name, sizeof n.machine);
    known = hf_listing_find(l, n.name);
    if (!known)
        l->nodes[l->n_nodes++] = n;
    else if (n.role > known->role || known->role == HF_LISTED_ASSIGNED)
        l->nodes[known - l->nodes] = n;
}

static bool read_shard(struct hf_listing *l, const redisReply *row)
{
    const redisReply *nodes = hf_tool_field(row, "nodes");
    uint32_t id = l->n_shards++;
    struct hf_listed_shard *s = &l->shards[id];

    s->state = index_of(states, HF_LISTED_UNREACHABLE, hf_tool_text(row, "state"), HF_LISTED_UNREACHABLE);
    READ_WORD(s->leader, row, "leader");
    READ_WORD(s->preferred, row, "preferred");
    read_names(s->machines, sizeof s->machines, hf_tool_field(row, "machines"));
    read_names(s->staged, sizeof s->staged, hf_tool_field(row, "staged"));
    s->staged_voters = (uint32_t)hf_tool_uint(row, "staged-voters");
    s->level = (uint32_t)hf_tool_uint(row, "level");
    s->keys = hf_tool_uint(row, "keys");
    s->databases = hf_tool_uint(row, "databases");
    s->bytes = bytes_of(row, "bytes");
    s->writes = hf_tool_uint(row, "writes");
    s->reads = hf_tool_uint(row, "reads");
    s->common_lag = hf_tool_uint(row, "common-lag");
    for (size_t i = 0; i < hf_tool_count(nodes); i++)
        read_node(l, hf_tool_at(nodes, i), id);
    return hf_slots_parse(hf_slice_str(hf_tool_text(row, "slots")), &s->slots);
}

struct hf_listing *hf_listing_parse(const redisReply *reply)
{
    const redisReply *shards = reply ? hf_tool_field(reply, "shards") : NULL, *idle, *split;
    size_t n_nodes;
    struct hf_listing *l;
    bool ok = true;

    if (hf_tool_count(shards) == 0 || hf_tool_count(shards) > HF_SHARDS_MAX)
        return NULL;
    idle = hf_tool_field(reply, "idle");
    split = hf_tool_field(reply, "split");
    n_nodes = hf_tool_count(idle);
    for (size_t i = 0; i < hf_tool_count(shards); i++)
        n_nodes += hf_tool_count(hf_tool_field(hf_tool_at(shards, i), "nodes"));
    l = hf_calloc(1, sizeof *l + n_nodes * sizeof l->nodes[0]);
    l->version = hf_tool_uint(reply, "version");
    (void)hf_untagged_parse(hf_slice_str(hf_tool_text(reply, "untagged")), &l->untagged);
    READ_WORD(l->operator_name, reply, "operator");
    for (size_t i = 0; ok && i < hf_tool_count(shards); i++)
        ok = read_shard(l, hf_tool_at(shards, i));
    for (size_t i = 0; i < hf_tool_count(idle); i++)
        read_node(l, hf_tool_at(idle, i), HF_SHARD_NONE);
    read_names(l->spares, sizeof l->spares, hf_tool_field(reply, "spares"));
    l->may_lack_idle = hf_tool_uint(reply, "idle-complete") == 0;
    l->is_splitting = hf_tool_count(split) != 0;
    if (ok && l->is_splitting) {
        l->parent = (uint32_t)hf_tool_uint(split, "parent");
        ok = l->parent < l->n_shards && hf_slots_parse(hf_slice_str(hf_tool_text(split, "slots")), &l->gift);
    }
    for (uint32_t slot = 0; ok && slot < HF_KEY_SLOTS; slot++)
        ok = hf_listing_owner(l, slot) != HF_SHARD_NONE;
    if (ok)
        return l;
    hf_free(l);
    return NULL;
}

struct hf_listing *hf_listing_ask(redisContext *link)
{
    redisReply *reply = redisCommand(link, "HF.SHARD LIST");
    struct hf_listing *l = hf_listing_parse(reply);

    freeReplyObject(reply);
    return l;
}

/* ---- rates --------------------------------------------------------------------------------------------- */

void hf_shard_view_sample(struct hf_shard_view *v, const struct hf_tool *tool, const char *server,
                          struct hf_listing *first)
{
    uint64_t began_ms = hf_tool_now_ms();
    struct hf_listing *second;
    redisContext *link;
    char why[512];

    *v = (struct hf_shard_view){.now = first};
    (void)poll(NULL, 0, SAMPLE_MS);
    link = hf_tool_connect(tool, server, SAMPLE_TIMEOUT_MS, why, sizeof why);
    second = link ? hf_listing_ask(link) : NULL;
    redisFree(link);
    if (second)
        *v = (struct hf_shard_view){.now = second, .before = first, .interval_ms = hf_tool_now_ms() - began_ms + 1};
}

void hf_shard_view_free(struct hf_shard_view *v)
{
    hf_free(v->now);
    hf_free(v->before);
    *v = (struct hf_shard_view){0};
}

/* The counters are those of the leader, so they are comparable only while it stays the same. */
static bool has_rates(const struct hf_shard_view *v, uint32_t k)
{
    const struct hf_listed_shard *now = &v->now->shards[k], *before = v->before ? &v->before->shards[k] : NULL;

    return before && *now->leader && strcmp(before->leader, now->leader) == 0 && now->writes >= before->writes &&
           now->reads >= before->reads;
}

/* Every member serves reads. A follower counts if it has reported them both times. */
static uint64_t reads_between(const struct hf_listing *before, const struct hf_listing *now, uint32_t shard)
{
    uint64_t sum = now->shards[shard].reads - before->shards[shard].reads;

    for (const struct hf_listed_node *n = now->nodes; n < now->nodes + now->n_nodes; n++) {
        const struct hf_listed_node *old = n->shard == shard ? hf_listing_find(before, n->name) : NULL;

        if (old && old->reads != 0 && n->reads > old->reads && strcmp(n->name, now->shards[shard].leader) != 0)
            sum += n->reads - old->reads;
    }
    return sum;
}

static uint64_t rate_of(const struct hf_shard_view *v, uint32_t k, bool of_writes)
{
    const struct hf_listed_shard *now = &v->now->shards[k], *before = &v->before->shards[k];

    return (of_writes ? now->writes - before->writes : reads_between(v->before, v->now, k)) * 1000 / v->interval_ms;
}

/* ---- text ---------------------------------------------------------------------------------------------- */

static void put_nodes(const struct hf_listing *l, uint32_t k, struct hf_buf *out)
{
    for (const struct hf_listed_node *n = l->nodes; n < l->nodes + l->n_nodes; n++) {
        bool is_down = !n->is_connected && n->role != HF_LISTED_ASSIGNED && *l->shards[k].leader;
        size_t len = strlen(n->machine);

        if (n->shard != k)
            continue;
        hf_buf_printf(out, "%s%s", out->len != 0 ? ", " : "", n->name);
        if (strncmp(n->name, n->machine, len) != 0 || (n->name[len] != 0 && n->name[len] != '-'))
            hf_buf_printf(out, " on %s", n->machine);
        if (n->role != HF_LISTED_VOTER)
            hf_buf_printf(out, " (%s%s)", roles[n->role], is_down ? ", down" : "");
        else if (is_down)
            hf_buf_printf(out, " (down)");
    }
}

#define OR_DASH(buf) (buf).len ? (int)(buf).len : 1, (buf).len ? (const char *)(buf).data : "-"

static void put_row(const struct hf_shard_view *v, uint32_t k, struct hf_buf *table)
{
    const struct hf_listed_shard *s = &v->now->shards[k];
    struct hf_buf slots = {0}, nodes = {0};
    char size[32];

    hf_slots_format(&s->slots, &slots);
    if (slots.len > SLOTS_WIDTH)
        hf_buf_printf(table, "%" PRIu32 "\t%" PRIu32 " slots", k, hf_slots_count(&s->slots));
    else
        hf_buf_printf(table, "%" PRIu32 "\t%.*s", k, OR_DASH(slots));
    hf_tool_format_bytes(size, sizeof size, s->bytes);
    if (s->state == HF_LISTED_UNREACHABLE)
        hf_buf_printf(table, "\t%s\t-\t-\t-", states[s->state]);
    else
        hf_buf_printf(table, "\t%s\t%" PRIu64 "\t%" PRIu64 "\t%s", states[s->state], s->keys, s->databases, size);
    if (has_rates(v, k))
        hf_buf_printf(table, "\t%" PRIu64 "\t%" PRIu64, rate_of(v, k, true), rate_of(v, k, false));
    else
        hf_buf_printf(table, "\t-\t-");
    put_nodes(v->now, k, &nodes);
    hf_buf_printf(table, "\t%s\t%.*s\n", *s->leader ? s->leader : "-", OR_DASH(nodes));
    hf_buf_free(&slots);
    hf_buf_free(&nodes);
}

static void print_notes(const struct hf_listing *l, uint32_t k)
{
    const struct hf_listed_shard *s = &l->shards[k];

    if (*s->machines)
        printf("shard %" PRIu32 " is pinned to %s\n", k, s->machines);
    if (s->state == HF_LISTED_UNREACHABLE)
        printf("warning: shard %" PRIu32 " has no leader that can be reached, so its slots are unavailable\n", k);
    if (*s->leader && *s->preferred && strcmp(s->leader, s->preferred) != 0)
        printf("note: the preferred leader of shard %" PRIu32 " is %s\n", k, s->preferred);
    if (s->common_lag != 0)
        printf("note: shard %" PRIu32 " has not yet applied %" PRIu64 " changes of the common state\n", k,
               s->common_lag);
    for (const struct hf_listed_node *n = l->nodes; n < l->nodes + l->n_nodes; n++) {
        if (n->shard != k)
            continue;
        if (n->copy_bytes != 0)
            printf("%s is copying shard %" PRIu32 ": %.0f %%\n", n->name, k,
                   100.0 * (double)n->copy_done / (double)n->copy_bytes);
        else if (n->role != HF_LISTED_VOTER && hf_names_have(s->staged, n->name))
            printf("%s is being added to shard %" PRIu32 "\n", n->name, k);
        for (const struct hf_listed_node *o = l->nodes; n->role == HF_LISTED_VOTER && o < n; o++)
            if (o->shard == k && o->role == HF_LISTED_VOTER && strcmp(o->machine, n->machine) == 0)
                printf("warning: the voters %s and %s of shard %" PRIu32
                       " are on the same machine; holdfast rebalance separates them\n",
                       o->name, n->name, k);
    }
}

static void print_spares(const struct hf_listing *l)
{
    char machine[HF_MAP_NAME_BYTES];

    for (const char *list = l->spares; hf_names_next(&list, machine);) {
        uint32_t n_idle = 0;

        for (const struct hf_listed_node *n = l->nodes; n < l->nodes + l->n_nodes; n++)
            n_idle += n->role == HF_LISTED_IDLE && strcmp(n->machine, machine) == 0;
        printf("spare machine %s has %" PRIu32 " idle node%s\n", machine, n_idle, n_idle == 1 ? "" : "s");
    }
}

void hf_shard_view_print(const struct hf_shard_view *v)
{
    const struct hf_listing *l = v->now;
    struct hf_buf text = {0};

    hf_buf_printf(&text, ">SHARD\tSLOTS\tSTATE\t>KEYS\t>DATABASES\t>SIZE\t>WRITES/S\t>READS/S\tLEADER\tNODES\n");
    for (uint32_t k = 0; k < l->n_shards; k++)
        put_row(v, k, &text);
    hf_table_print(&text);
    for (const struct hf_listed_node *n = l->nodes; n < l->nodes + l->n_nodes; n++)
        if (n->role == HF_LISTED_IDLE)
            hf_buf_printf(&text, "%s%s", text.len != 0 ? ", " : "", n->name);
    hf_buf_printf(&text, "%s", text.len != 0 ? "" : l->may_lack_idle ? "not known yet" : "none");
    printf("\nidle nodes: %.*s\n", (int)text.len, (const char *)text.data);
    print_spares(l);
    for (uint32_t k = 0; k < l->n_shards; k++)
        print_notes(l, k);
    if (l->is_splitting) {
        text.len = 0;
        hf_slots_format(&l->gift, &text);
        printf("shard %" PRIu32 " is being split: slots %.*s wait for shard %" PRIu32 "\n", l->parent, (int)text.len,
               (const char *)text.data, l->n_shards);
    }
    if (*l->operator_name)
        printf("a rebalance is running (%s)\n", l->operator_name);
    else if (hf_listing_has_staged(l))
        printf("warning: a rebalance was interrupted; run it again\n");
    hf_buf_free(&text);
}

/* ---- JSON ---------------------------------------------------------------------------------------------- */

json_t *hf_names_json(const char *list)
{
    char name[HF_MAP_NAME_BYTES];
    json_t *names = json_array();

    while (hf_names_next(&list, name))
        json_array_append_new(names, hf_json_text(name));
    return names;
}

json_t *hf_slots_json(const struct hf_slots *slots)
{
    struct hf_buf text = {0};
    json_t *json;

    hf_slots_format(slots, &text);
    json = hf_json_bytes(hf_buf_slice(&text));
    hf_buf_free(&text);
    return json;
}

static json_t *nodes_json(const struct hf_listing *l, uint32_t k)
{
    json_t *list = json_array(), *json;

    for (const struct hf_listed_node *n = l->nodes; n < l->nodes + l->n_nodes; n++) {
        if (n->shard != k)
            continue;
        json = HF_JSON_OBJECT(JSON("name", n->name), JSON("machine", n->machine), JSON("zone", n->zone));
        if (k != HF_SHARD_NONE)
            HF_JSON_ADD(json, JSON("address", n->address), JSON("role", roles[n->role]),
                        JSON_FLAG("connected", n->is_connected), JSON_FLAG("ready", n->is_ready),
                        JSON("copy_done_bytes", n->copy_done), JSON("copy_bytes", n->copy_bytes));
        json_array_append_new(list, HF_JSON_ADD(json, JSON_OR_NULL(n->free_bytes >= 0, "free_bytes", n->free_bytes)));
    }
    return list;
}

json_t *hf_shard_view_shard_json(const struct hf_shard_view *v, uint32_t shard)
{
    const struct hf_listed_shard *s = &v->now->shards[shard];

    return HF_JSON_OBJECT(JSON("id", shard), JSON("slots", hf_slots_json(&s->slots)), JSON("state", states[s->state]),
                          JSON_OR_NULL(*s->leader, "leader", s->leader),
                          JSON_OR_NULL(*s->preferred, "preferred", s->preferred),
                          JSON("pinned", hf_names_json(s->machines)), JSON("keys", s->keys),
                          JSON("databases", s->databases), JSON("bytes", s->bytes), JSON("common_lag", s->common_lag),
                          JSON_OR_NULL(has_rates(v, shard), "writes_per_second", rate_of(v, shard, true)),
                          JSON_OR_NULL(has_rates(v, shard), "reads_per_second", rate_of(v, shard, false)),
                          JSON("nodes", nodes_json(v->now, shard)));
}

json_t *hf_shard_view_add_json(const struct hf_shard_view *v, json_t *object)
{
    const struct hf_listing *l = v->now;
    json_t *split = json_null();

    if (l->is_splitting)
        split = HF_JSON_OBJECT(JSON("parent", l->parent), JSON("child", l->n_shards),
                               JSON("slots", hf_slots_json(&l->gift)));
    return HF_JSON_ADD(object, JSON("map_version", l->version),
                       JSON_OR_NULL(*l->operator_name, "operator", l->operator_name), JSON("split", split),
                       JSON("idle", nodes_json(l, HF_SHARD_NONE)), JSON("spares", hf_names_json(l->spares)));
}

/* ---- subcommands for one shard ------------------------------------------------------------------------- */

/* Returns the number of shards, or 0 if it is unknown, and sets the shard of the connected node. With several, the tool
 * learns the ID of the cluster. */
static uint64_t ask_for_shard(struct hf_tool *tool, uint64_t *shard)
{
    redisReply *info = redisCommand(tool->link, "INFO raft shards");
    bool is_text = info && info->type == REDIS_REPLY_STRING;
    uint64_t n_shards = is_text ? hf_info_number(info, "shards") : 0;

    if (n_shards > 1)
        hf_info_text(info, "raft_cluster_id", tool->client.cluster, sizeof tool->client.cluster);
    *shard = is_text ? hf_info_number(info, "shard") : 0;
    freeReplyObject(info);
    return n_shards;
}

bool hf_tool_has_shards(struct hf_tool *tool)
{
    uint64_t shard;

    return ask_for_shard(tool, &shard) > 1;
}

void hf_tool_note_shard(struct hf_tool *tool)
{
    uint64_t shard, n_shards = ask_for_shard(tool, &shard);

    if (n_shards > 1)
        hf_tool_error("this concerns only shard %" PRIu64 " of %" PRIu64
                      " shards; for another, specify one of its nodes with --server (see holdfast status)",
                      shard, n_shards);
}

bool hf_tool_move_to_shard_of(struct hf_tool *tool, const char *name)
{
    uint64_t shard;
    bool is_id = name[strspn(name, "0123456789")] == 0, ok = true;
    struct hf_listing *l = !is_id && ask_for_shard(tool, &shard) > 1 ? hf_listing_ask(tool->link) : NULL;
    const struct hf_listed_node *node = l ? hf_listing_find(l, name) : NULL, *contact;

    if (node && node->role == HF_LISTED_IDLE) {
        ok = hf_tool_fail(false, "%s is idle, and not a member of any shard", name);
    } else if (node && node->shard != shard) {
        contact = hf_listing_contact(l, node->shard, NULL);
        ok = contact || hf_tool_fail(false, "%s belongs to shard %" PRIu32 ", which has no leader", name, node->shard);
        if (contact) {
            hf_tool_error("%s belongs to shard %" PRIu32 "; asking %s", name, node->shard, contact->address);
            hf_tool_disconnect(tool);
            tool->link = hf_tool_connect_member(tool, contact->address, tool->client.why, sizeof tool->client.why);
            snprintf(tool->neighbour, sizeof tool->neighbour, "%s", contact->address);
            tool->link_server = tool->neighbour;
            ok = tool->link || hf_tool_fail(false, "%s", tool->client.why);
        }
    }
    hf_free(l);
    return ok;
}

redisContext *hf_tool_connect_member(const struct hf_tool *tool, const char *address, char *why, size_t why_size)
{
    redisContext *link = hf_tool_connect(tool, address, hf_tool_probe_ms(tool), why, why_size);
    redisReply *info = NULL;
    bool ok = link && hf_tool_is_alive(tool, link) && (info = redisCommand(link, "INFO raft")) != NULL;

    if (link && !ok) {
        snprintf(why, why_size, "no answer from %s: %s", address, hf_tool_trouble(link));
    } else if (ok && *tool->client.cluster &&
               !hf_slice_eq(hf_info_field(info, "raft_cluster_id"), hf_slice_str(tool->client.cluster))) {
        snprintf(why, why_size, "%s is not a node of the same cluster", address);
        ok = false;
    }
    freeReplyObject(info);
    if (ok)
        return link;
    redisFree(link);
    return NULL;
}
