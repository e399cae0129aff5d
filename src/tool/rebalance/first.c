/* first.c: the checks before the first split, which cannot be undone. See run.h. */
#include "base/util.h"
#include "map/breakage.h"
#include "rebalance/run.h"
#include "rebalance/triggers.h"
#include "tool/client.h"
#include "tool/info.h"

#include <inttypes.h>
#include <stdlib.h>
#include <time.h>

#define FINDINGS_MAX 256u /* that are printed */
#define EXAMPLES_MAX 10u  /* of one finding */

struct finding {
    char name[HF_EXAMPLE_NAME_BYTES];
    bool is_warning;
    uint64_t count, last_s;
    uint32_t n_examples;
    struct hf_buf examples; /* lines */
};

struct check {
    enum hf_untagged untagged;
    bool divides; /* `cross-slot parts` is set */
    /* There is something that fails; that --untagged together would preserve; that `cross-slot parts` would. */
    bool fails, needs_together, needs_parts;
    uint32_t n;
    struct finding at[FINDINGS_MAX];
};

/* Returns NULL if this kind works under the chosen options, or there is no room. */
static struct finding *add_finding(struct check *c, struct hf_slice name, unsigned kind, uint64_t count)
{
    struct finding wanted = {.is_warning = (kind & HF_BREAKS_PERHAPS) != 0}, *f = c->at;

    if (!(kind >> c->untagged & 1) || (c->divides && (kind & HF_BREAKS_UNLESS_DIVIDED)) || count == 0)
        return NULL;
    c->fails |= !wanted.is_warning;
    c->needs_together |= !(kind & HF_BREAKS_TOGETHER);
    c->needs_parts |= (kind & HF_BREAKS_UNLESS_DIVIDED) != 0;
    snprintf(wanted.name, sizeof wanted.name, "%.*s", (int)name.len, (const char *)name.ptr);
    while (f < c->at + c->n && (f->is_warning != wanted.is_warning || strcmp(f->name, wanted.name) != 0))
        f++;
    if (f == c->at + FINDINGS_MAX)
        return NULL;
    if (f == c->at + c->n)
        c->at[c->n++] = wanted;
    f->count += count;
    return f;
}

static void add_example(struct finding *f, const char *user, struct hf_slice text)
{
    struct hf_buf line = {0};

    if (f == NULL || f->n_examples == EXAMPLES_MAX)
        return;
    hf_buf_printf(&line, "      %s", *user ? "user " : "");
    hf_tool_put_printable(&line, W(user));
    hf_buf_printf(&line, "%s", *user ? ": " : "");
    hf_tool_put_printable(&line, text);
    hf_buf_put_u8(&line, '\n');
    if (f->n_examples == 0 || memmem(f->examples.data, f->examples.len, line.data, line.len) == NULL) {
        hf_buf_put(&f->examples, line.data, line.len);
        f->n_examples++;
    }
    hf_buf_free(&line);
}

static void add_trigger(void *data, unsigned kind, struct hf_slice text)
{
    add_example(add_finding(data, W("commands in the definitions of triggers"), kind, 1), "", text);
}

/* From HF.SHARD CHECK. */
static void add_row(struct check *c, const redisReply *row)
{
    const redisReply *examples = hf_tool_field(row, "examples");
    unsigned kind = (hf_tool_uint(row, "fails-spread") ? HF_BREAKS_SPREAD : 0u) |
                    (hf_tool_uint(row, "fails-together") ? HF_BREAKS_TOGETHER : 0u) |
                    (hf_tool_uint(row, "divisible") ? HF_BREAKS_UNLESS_DIVIDED : 0u) |
                    (hf_tool_uint(row, "warning") ? HF_BREAKS_PERHAPS : 0u);
    struct finding *f = add_finding(c, W(hf_tool_text(row, "command")), kind, hf_tool_uint(row, "count"));

    if (f != NULL && f->last_s < hf_tool_uint(row, "last-time"))
        f->last_s = hf_tool_uint(row, "last-time");
    for (size_t i = 0; i < hf_tool_count(examples); i++)
        add_example(f, hf_tool_text(hf_tool_at(examples, i), "user"), W(hf_tool_text(hf_tool_at(examples, i), "text")));
}

static bool ask_node(const struct hf_tool *tool, const struct hf_listed_node *node, struct check *c)
{
    char why[512];
    redisContext *link = hf_tool_connect_member(tool, node->address, why, sizeof why);
    redisReply *reply = link ? redisCommand(link, "HF.SHARD CHECK") : NULL;
    bool ok = reply && reply->type != REDIS_REPLY_ERROR;

    if (!ok)
        hf_tool_error("cannot ask %s whether it has received commands on several slots: %s", node->name,
                      !link   ? why
                      : reply ? reply->str
                              : hf_tool_trouble(link));
    for (size_t i = 0; i < hf_tool_count(reply); i++)
        add_row(c, hf_tool_at(reply, i));
    freeReplyObject(reply);
    redisFree(link);
    return ok;
}

static bool divides_commands(struct hf_tool *tool)
{
    struct hf_tool_request r = {0};
    bool divides;

    hf_tool_add(&r, WORDS(W("CONFIG"), W("GET"), W("cross-slot")));
    divides = hf_tool_send(tool, &r, HF_TOOL_ALWAYS) == HF_TOOL_ANSWERED &&
              hf_slice_is(W(hf_tool_text(r.replies[0], "cross-slot")), "parts");
    hf_tool_request_free(&r);
    return divides;
}

static void print_findings(const struct check *c, bool are_warnings, bool is_forced)
{
    bool has_title = false;

    for (const struct finding *f = c->at; f < c->at + c->n; f++) {
        time_t last = (time_t)f->last_s;
        struct hf_buf text = {0};
        char when[64] = "";
        struct tm tm;

        if (f->is_warning != are_warnings)
            continue;
        if (!has_title)
            hf_tool_error(
                "%sthe following %s after a split with --untagged %s%s:", are_warnings || is_forced ? "warning: " : "",
                are_warnings ? "may fail" : "would fail", hf_untagged_name(c->untagged),
                are_warnings ? "" : ", most with CROSSSLOT because they use several slots");
        has_title = true;
        if (last != 0 && gmtime_r(&last, &tm))
            (void)strftime(when, sizeof when, ", last at %Y-%m-%dT%H:%M:%SZ", &tm);
        hf_tool_put_printable(&text, W(f->name));
        hf_buf_printf(&text, ": %" PRIu64 "%s\n", f->count, when);
        hf_buf_put(&text, f->examples.data, f->examples.len);
        fprintf(stderr, "  %.*s", (int)text.len, (const char *)text.data);
        hf_buf_free(&text);
    }
}

static void print_remedies(const struct check *c)
{
    hf_tool_error("shards cannot be merged again, so nothing was changed. The remedies are:");
    if (c->needs_together)
        fprintf(stderr,
                "  - Add --untagged together (recommended), which keeps all keys without a hash tag in one slot.\n");
    if (c->needs_parts)
        fprintf(stderr, "  - Run CONFIG SET cross-slot parts, if MGET, MSET, DEL and the like need not be atomic.\n");
    fprintf(stderr,
            "  - Give the keys of each command the same hash tag, such as {user1}, and use HF.WATCH on the cluster\n"
            "    port. Then clear the record with CONFIG RESETSTAT on each node.\n"
            "  - Use --force.\n");
}

static bool check_commands(struct hf_tool *tool, const struct hf_listing *l, enum hf_untagged untagged, bool is_forced)
{
    struct check c = {.untagged = untagged, .divides = divides_commands(tool)};
    bool ok = true;

    rebalance_examine_triggers(tool, add_trigger, &c);
    for (const struct hf_listed_node *n = l->nodes; n < l->nodes + l->n_nodes; n++) {
        if (n->role < HF_LISTED_LEARNER || hf_names_have(l->shards[0].staged, n->name))
            continue;
        if (n->is_connected)
            ok &= ask_node(tool, n, &c);
        else
            hf_tool_error("warning: %s is not connected, so the commands of its clients are not checked", n->name);
    }
    print_findings(&c, true, is_forced);
    print_findings(&c, false, is_forced);
    ok = is_forced || (ok && !c.fails);
    if (!ok)
        print_remedies(&c);
    for (uint32_t i = 0; i < c.n; i++)
        hf_buf_free(&c.at[i].examples);
    return ok;
}

/* The cluster checks this too, but only after the copies have been made. */
static bool check_features(struct hf_tool *tool)
{
    struct hf_tool_request r = {0};
    const char *cause = NULL;

    hf_tool_add(&r, WORDS(W("INFO")));
    if (hf_tool_send(tool, &r, HF_TOOL_ALWAYS) != HF_TOOL_ANSWERED)
        cause = tool->client.why;
    else if (hf_info_field(r.replies[0], "followed0").len != 0)
        cause = "it follows a Redis server; finish that move first";
    hf_tool_request_free(&r);
    return !cause || hf_tool_fail(false, "the cluster cannot be split: %s", cause);
}

bool rebalance_may_split(struct hf_tool *tool, const struct hf_listing *l, enum hf_untagged untagged, bool is_forced)
{
    return check_features(tool) && check_commands(tool, l, untagged, is_forced);
}

bool rebalance_choose_untagged(struct hf_tool *tool, enum hf_untagged untagged)
{
    struct hf_tool_request r = {0};
    bool ok;

    hf_tool_add(&r, WORDS(W("HF.SHARD"), W("UNTAGGED"), W(hf_untagged_name(untagged))));
    ok = hf_tool_send(tool, &r, HF_TOOL_ALWAYS) == HF_TOOL_ANSWERED ||
         hf_tool_fail(false, "cannot set --untagged: %s", tool->client.why);
    if (ok && hf_tool_is_error(r.replies[0], NULL))
        ok = hf_tool_fail(false, "cannot set --untagged: %s", r.replies[0]->str);
    hf_tool_request_free(&r);
    return ok;
}
