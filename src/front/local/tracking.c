/* tracking.c: CLIENT TRACKING, TRACKINGINFO, CACHING and GETREDIR, which configure invalidations for client-side
 * caching. Arguments are checked in the same order as in Redis. The tracking itself is described in
 * notify/tracking.h. */
#include "command/args.h"
#include "local/client.h"

#include "base/mem.h"
#include "command/local_ops.h"

#define MODES (HF_TRACKING_OPTIN | HF_TRACKING_OPTOUT)

/* What is shown of a text that may be anything. */
static int shown(struct hf_slice s)
{
    return (int)(s.len < 128 ? s.len : 128);
}

int64_t hf_tracking_redirect(const struct hf_client *c)
{
    return c->tracking.flags & HF_TRACKING_ON ? (int64_t)c->tracking.redirect : -1;
}

/* ---- options ------------------------------------------------------------------------------------- */

struct lookup {
    uint64_t id, realm;
    bool is_found;
};

static bool look_for(void *arg, struct hf_client *c)
{
    struct lookup *l = arg;

    l->is_found = c->id == l->id && c->realm == l->realm && c->protocol != 0; /* 0: not a Redis client */
    return !l->is_found;
}

/* 0, or the error. */
static const char *parse_redirect(struct hf_local_ctx *cx, const struct hf_args *args, uint32_t i, uint64_t *redirect)
{
    struct lookup l = {.realm = cx->client->realm};
    int64_t id;

    if (*redirect != 0)
        return "ERR A client can only redirect to a single other client";
    if (!hf_arg_int64(args, i, &id))
        return HF_ERR_NOT_INTEGER;
    l.id = (uint64_t)id;
    if (id > 0)
        cx->ops->clients(cx->ops->data, look_for, &l);
    *redirect = l.id;
    return l.is_found ? NULL : "ERR The client ID you want redirect to does not exist";
}

/* The prefixes become those of `prefixes`, which has room for them. */
static const char *parse(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_tracking *how,
                         struct hf_args *prefixes)
{
    for (uint32_t i = 3; i < args->n; i++) {
        bool has_more = i + 1 < args->n;
        const char *error;

        if (hf_arg_is(args, i, "REDIRECT") && has_more) {
            error = parse_redirect(cx, args, ++i, &how->redirect);
            if (error)
                return error;
        } else if (hf_arg_is(args, i, "PREFIX") && has_more) {
            prefixes->at[prefixes->n++] = args->at[++i];
        } else if (hf_arg_is(args, i, "BCAST")) {
            how->flags |= HF_TRACKING_BCAST;
        } else if (hf_arg_is(args, i, "OPTIN")) {
            how->flags |= HF_TRACKING_OPTIN;
        } else if (hf_arg_is(args, i, "OPTOUT")) {
            how->flags |= HF_TRACKING_OPTOUT;
        } else if (hf_arg_is(args, i, "NOLOOP")) {
            how->flags |= HF_TRACKING_NOLOOP;
        } else {
            return HF_ERR_SYNTAX;
        }
    }
    return NULL;
}

/* May this client, which tracks as `before` says, go on as `how` says? */
static const char *find_conflict(const struct hf_tracking *before, const struct hf_tracking *how, uint32_t n_prefixes)
{
    uint32_t flags = how->flags, changed = before->flags & HF_TRACKING_ON ? before->flags ^ flags : 0;

    if (n_prefixes != 0 && !(flags & HF_TRACKING_BCAST))
        return "ERR PREFIX option requires BCAST mode to be enabled";
    if (changed & HF_TRACKING_BCAST)
        return "ERR You can't switch BCAST mode on/off before disabling tracking for this client, and then re-enabling "
               "it with a different mode.";
    if ((flags & HF_TRACKING_BCAST) && (flags & MODES))
        return "ERR OPTIN and OPTOUT are not compatible with BCAST";
    if ((flags & MODES) == MODES)
        return "ERR You can't specify both OPTIN mode and OPTOUT mode";
    if ((changed & MODES) == MODES)
        return "ERR You can't switch OPTIN/OPTOUT mode before disabling tracking for this client, and then re-enabling "
               "it with a different mode.";
    return NULL;
}

/* ---- prefixes ------------------------------------------------------------------------------------ */

struct checking {
    const struct hf_args *prefixes;
    struct hf_reply *out;
    uint32_t n; /* that the client has already */
    size_t bytes;
    bool is_wrong;
};

static bool overlap(struct hf_slice a, struct hf_slice b)
{
    size_t n = a.len < b.len ? a.len : b.len;

    return n == 0 || memcmp(a.ptr, b.ptr, n) == 0;
}

static void compare(struct checking *c, struct hf_slice a, struct hf_slice b, const char *whose)
{
    if (c->is_wrong || !overlap(a, b))
        return;
    c->is_wrong = true;
    hf_reply_errorf(c->out,
                    "ERR Prefix '%.*s' overlaps with %s prefix '%.*s'. Prefixes for a single client must not overlap.",
                    shown(a), (const char *)a.ptr, whose, shown(b), (const char *)b.ptr);
}

static void compare_with_new(void *arg, struct hf_slice prefix)
{
    struct checking *c = arg;

    c->n++;
    c->bytes += prefix.len;
    for (uint32_t i = 0; i < c->prefixes->n; i++)
        compare(c, c->prefixes->at[i], prefix, "an existing");
}

static bool may_have(struct hf_local_ctx *cx, const struct hf_args *prefixes, struct hf_reply *out)
{
    struct checking c = {.prefixes = prefixes, .out = out};

    for (uint32_t i = 0; i < prefixes->n; i++)
        c.bytes += prefixes->at[i].len;
    if (prefixes->n <= HF_TRACKING_PREFIXES_MAX)
        cx->ops->tracked_prefixes(cx->ops->data, cx->client, compare_with_new, &c);
    if (!c.is_wrong && (c.n + prefixes->n > HF_TRACKING_PREFIXES_MAX || c.bytes > HF_TRACKING_PREFIX_BYTES_MAX)) {
        hf_reply_errorf(out, "ERR a client can have at most %u prefixes, of %u bytes in total",
                        HF_TRACKING_PREFIXES_MAX, HF_TRACKING_PREFIX_BYTES_MAX);
        return false;
    }
    for (uint32_t i = 0; i < prefixes->n; i++)
        for (uint32_t k = i + 1; k < prefixes->n; k++)
            compare(&c, prefixes->at[i], prefixes->at[k], "another provided");
    return !c.is_wrong;
}

/* ---- commands ------------------------------------------------------------------------------------ */

static void track(struct hf_local_ctx *cx, struct hf_tracking *how, struct hf_args *prefixes, struct hf_reply *out)
{
    struct hf_slice every = {0};
    struct hf_args all = {&every, 1};
    const char *error = find_conflict(&cx->client->tracking, how, prefixes->n);

    if (error) {
        hf_reply_error(out, error);
        return;
    }
    if (!may_have(cx, prefixes, out))
        return;
    how->flags |= HF_TRACKING_ON;
    cx->ops->track(cx->ops->data, cx->client, how,
                   (how->flags & HF_TRACKING_BCAST) && prefixes->n == 0 ? &all : prefixes);
    hf_reply_ok(out);
}

void hf_local_tracking(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_args prefixes = {hf_malloc(args->n * sizeof *args->at), 0};
    struct hf_tracking how = {0};
    const char *error = parse(cx, args, &how, &prefixes);
    int is_on = hf_arg_switch(args, 2, "ON", "OFF");

    if (error || is_on < 0) {
        hf_reply_error(out, error ? error : HF_ERR_SYNTAX);
    } else if (is_on) {
        track(cx, &how, &prefixes, out);
    } else {
        cx->ops->track(cx->ops->data, cx->client, &(struct hf_tracking){0}, &(struct hf_args){0});
        hf_reply_ok(out);
    }
    hf_free(prefixes.at);
}

static void put_prefix(void *arg, struct hf_slice prefix)
{
    hf_reply_bulk(arg, prefix);
}

static void count_prefix(void *arg, struct hf_slice prefix)
{
    (void)prefix;
    ++*(uint32_t *)arg;
}

void hf_local_trackinginfo(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    static const struct {
        uint32_t flags; /* all of these */
        const char *word;
    } words[] = {
        {HF_TRACKING_ON, "on"},         {HF_TRACKING_BCAST, "bcast"},
        {HF_TRACKING_OPTIN, "optin"},   {HF_TRACKING_OPTIN | HF_TRACKING_CACHING, "caching-yes"},
        {HF_TRACKING_OPTOUT, "optout"}, {HF_TRACKING_OPTOUT | HF_TRACKING_CACHING, "caching-no"},
        {HF_TRACKING_NOLOOP, "noloop"}, {HF_TRACKING_BROKEN, "broken_redirect"},
    };
    uint32_t flags = cx->client->tracking.flags, n = 0;
    size_t mark;

    (void)args;
    hf_reply_map(out, 3);
    hf_reply_bulk_str(out, "flags");
    mark = hf_reply_begin(out, HF_REPLY_SET);
    for (size_t i = 0; i < sizeof words / sizeof *words; i++) {
        if ((flags & words[i].flags) != words[i].flags)
            continue;
        hf_reply_bulk_str(out, words[i].word);
        n++;
    }
    if (n == 0) {
        hf_reply_bulk_str(out, "off");
        n++;
    }
    hf_reply_end(out, mark, n);
    hf_reply_bulk_str(out, "redirect");
    hf_reply_int(out, hf_tracking_redirect(cx->client));
    hf_reply_bulk_str(out, "prefixes");
    n = 0;
    cx->ops->tracked_prefixes(cx->ops->data, cx->client, count_prefix, &n);
    hf_reply_array(out, n);
    cx->ops->tracked_prefixes(cx->ops->data, cx->client, put_prefix, out);
}

void hf_local_caching(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    uint32_t *flags = &cx->client->tracking.flags;
    int is_yes = hf_arg_switch(args, 2, "YES", "NO");

    if (!(*flags & HF_TRACKING_ON)) {
        hf_reply_error(out, "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or "
                            "OPTOUT mode enabled");
    } else if (is_yes < 0) {
        hf_reply_error(out, HF_ERR_SYNTAX);
    } else if (is_yes && !(*flags & HF_TRACKING_OPTIN)) {
        hf_reply_error(out, "ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode.");
    } else if (!is_yes && !(*flags & HF_TRACKING_OPTOUT)) {
        hf_reply_error(out, "ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.");
    } else {
        *flags |= HF_TRACKING_CACHING;
        hf_reply_ok(out);
    }
}

void hf_local_getredir(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    (void)args;
    hf_reply_int(out, hf_tracking_redirect(cx->client));
}
