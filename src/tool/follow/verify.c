/* verify.c: `holdfast import --verify`, which compares the source with the cluster key by key. See compare.h.
 *
 * The source may take writes meanwhile, so a key that differs is only a suspect. It is read again at the source, and
 * then in the cluster as soon as that has reached the source's offset. One match acquits it. It is a difference if the
 * cluster returns the same mismatch several times in a row, because a later write would have changed it there too. */
#include "follow/compare.h"

#include "base/mem.h"
#include "follow/side.h"
#include "tool/info.h"
#include "tool/json.h"

#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>

#define SUSPECTS_MAX       4096u /* collected before they are read again, */
#define SUSPECT_BYTES_MAX  (4u << 20)
#define ATTEMPTS_MAX       16u
#define ATTEMPTS_MIN       3u     /* however long they take */
#define ATTEMPTS_MS        10000u /* after which no further one begins */
#define MISMATCHES         6u     /* in a row make a difference, */
#define MISMATCHES_AT_REST 2u     /* or this many if the cluster does not follow the source */
#define POLL_MS            5
#define NAMED_MAX          100u /* of each verdict */
#define TTL_TOLERANCE_MS   5000 /* for Redis 6, which reports and replicates relative times */

enum verdict { DIFFERENT, CHANGING, VERDICTS };

struct shard {
    const struct hf_upstream_shard *upstream;
    struct side side;
    struct hf_buf suspects; /* names in the current database */
    size_t n_suspects;
};

struct verify {
    struct side cluster;
    struct shard *shards;
    size_t n_shards;
    uint32_t database;
    struct hf_tool_progress progress;
    uint64_t n_keys, n_libraries, counts[VERDICTS];
    bool is_json;
    json_t *named;
};

struct suspect {
    struct summary ours; /* of the last attempt */
    unsigned mismatches;
};

/* ---- verdicts -------------------------------------------------------------------------------------------- */

/* Returns NULL if they match. */
static const char *find_mismatch(const struct summary *theirs, const struct summary *ours, bool has_exact_expiry)
{
    bool is_near =
        theirs->expiry_ms > 0 && ours->expiry_ms > 0 && llabs(theirs->expiry_ms - ours->expiry_ms) <= TTL_TOLERANCE_MS;

    if (strcmp(theirs->type, ours->type) != 0)
        return !*ours->type ? "missing" : !*theirs->type ? "extra" : "type";
    if (theirs->is_torn || ours->is_torn || theirs->value != ours->value || theirs->size != ours->size)
        return "value";
    if (theirs->expiry_ms != ours->expiry_ms && (has_exact_expiry || !is_near))
        return "expiry";
    if (theirs->extra != ours->extra)
        return strcmp(ours->type, "hash") == 0 ? "field-expiry" : "groups";
    return NULL;
}

static void describe(struct hf_buf *out, const char *mismatch, const struct summary *theirs, const struct summary *ours)
{
    const char *unit = strcmp(ours->type, "string") == 0 || strcmp(ours->type, "library") == 0 ? "bytes" : "items";

    if (strcmp(mismatch, "missing") == 0)
        hf_buf_printf(out, "only in the source");
    else if (strcmp(mismatch, "extra") == 0)
        hf_buf_printf(out, "only in the cluster");
    else if (strcmp(mismatch, "type") == 0)
        hf_buf_printf(out, "a %s in the source, a %s in the cluster", theirs->type, ours->type);
    else if (strcmp(mismatch, "expiry") == 0)
        hf_buf_printf(out, "PEXPIRETIME is %" PRId64 " in the source, %" PRId64 " in the cluster", theirs->expiry_ms,
                      ours->expiry_ms);
    else if (strcmp(mismatch, "field-expiry") == 0)
        hf_buf_printf(out, "the expiry times of the fields differ");
    else if (strcmp(mismatch, "groups") == 0)
        hf_buf_printf(out, "the last ID, the groups or their pending entries differ");
    else if (strcmp(mismatch, "changing") == 0)
        hf_buf_printf(out, "written too often to be compared");
    else if (theirs->size != ours->size)
        hf_buf_printf(out, "%" PRIu64 " %s in the source, %" PRIu64 " in the cluster", theirs->size, unit, ours->size);
    else
        hf_buf_printf(out, "the values differ");
}

static void report(struct verify *v, enum verdict verdict, struct hf_slice name, const char *mismatch,
                   const struct summary *theirs, const struct summary *ours)
{
    struct hf_buf text = {0}, line = {0};

    if (++v->counts[verdict] > NAMED_MAX)
        return;
    if (verdict == CHANGING)
        mismatch = "changing";
    if (v->is_json) {
        bool is_key = v->database != SIDE_LIBRARIES;

        json_array_append_new(v->named,
                              HF_JSON_OBJECT(JSON(is_key ? "key" : "library", name),
                                             JSON_IF(is_key, "database", v->database), JSON("kind", mismatch)));
        return;
    }
    hf_buf_printf(&text, "%s", v->database == SIDE_LIBRARIES ? "library " : "");
    hf_tool_print_quoted(&text, (const char *)name.ptr, name.len);
    if (v->database != 0 && v->database != SIDE_LIBRARIES)
        hf_buf_printf(&text, " of database %" PRIu32, v->database);
    hf_buf_printf(&text, ": ");
    describe(&text, mismatch, theirs, ours);
    hf_tool_put_printable(&line, hf_buf_slice(&text));
    hf_buf_put_u8(&line, '\n');
    fwrite(line.data, 1, line.len, stdout);
    hf_buf_free(&line);
    hf_buf_free(&text);
}

/* ---- the position ---------------------------------------------------------------------------------------- */

/* Reads the cluster's offset for the shard, which is UINT64_MAX if the cluster does not follow it. */
static bool read_offset(struct verify *v, const struct shard *shard, const redisReply *info, uint64_t *offset)
{
    redisReply *list = side_call(&v->cluster, "HF.FOLLOW LIST");

    *offset = UINT64_MAX;
    if (hf_tool_is_error(list, "NOPERM"))
        side_refuse(&v->cluster, list);
    for (size_t i = 0; list && i < list->elements; i++) {
        const redisReply *row = list->element[i];
        struct hf_slice id = hf_slice_str(hf_tool_text(row, "id"));

        if (strcmp(hf_tool_text(row, "name"), shard->upstream->name) != 0)
            continue;
        if (strcmp(hf_tool_text(row, "phase"), "loading") == 0)
            side_fail(&v->cluster, HF_TOOL_FAILED, "the full load from %s is not complete; verify after it",
                      shard->side.tool.link_server);
        else if (hf_slice_eq(id, hf_info_field(info, "master_replid")) ||
                 hf_slice_eq(id, hf_info_field(info, "master_replid2")))
            *offset = hf_tool_uint(row, "offset");
    }
    freeReplyObject(list);
    return v->cluster.exit == HF_TOOL_OK;
}

/* Waits until the cluster has all writes that the shard has executed so far. */
static bool catch_up(struct verify *v, struct shard *shard, bool *is_followed)
{
    redisReply *info = side_expect(&shard->side, REDIS_REPLY_STRING, "INFO replication");
    uint64_t offset = UINT64_MAX, previous = UINT64_MAX, advanced_ms = 0;

    while (info && read_offset(v, shard, info, &offset) && offset < hf_info_number(info, "master_repl_offset")) {
        if (offset != previous)
            advanced_ms = hf_tool_now_ms();
        previous = offset;
        if (hf_tool_now_ms() - advanced_ms >= v->cluster.tool.timeout_ms)
            side_fail(&v->cluster, HF_TOOL_FAILED,
                      "the cluster lags behind %s and does not advance; is `holdfast import --follow` running?",
                      shard->side.tool.link_server);
        poll(NULL, 0, POLL_MS);
    }
    freeReplyObject(info);
    *is_followed = offset != UINT64_MAX;
    return shard->side.exit == HF_TOOL_OK && v->cluster.exit == HF_TOOL_OK;
}

/* ---- suspects -------------------------------------------------------------------------------------------- */

static bool judge_suspects(struct verify *v, struct shard *shard)
{
    size_t n;
    struct hf_slice *names = side_split_names(&shard->suspects, &n);
    struct suspect *suspects = hf_calloc(n + 1, sizeof *suspects);
    struct summary *theirs = hf_calloc(2 * n + 1, sizeof *theirs), *ours = theirs + n;
    uint64_t began_ms = hf_tool_now_ms();
    bool is_followed;

    for (unsigned attempt = 1; n != 0; attempt++) {
        bool is_last =
            attempt == ATTEMPTS_MAX || (attempt >= ATTEMPTS_MIN && hf_tool_now_ms() - began_ms > ATTEMPTS_MS);
        size_t left = 0;

        if (!side_summarize(&shard->side, names, n, true, theirs) || !catch_up(v, shard, &is_followed) ||
            !side_summarize(&v->cluster, names, n, true, ours))
            break;
        for (size_t i = 0; i < n; i++) {
            const char *mismatch = find_mismatch(&theirs[i], &ours[i], shard->side.has_expire_time);
            unsigned mismatches = find_mismatch(&suspects[i].ours, &ours[i], true) ? 1 : suspects[i].mismatches + 1;

            if (!mismatch)
                continue;
            if (mismatches >= (is_followed ? MISMATCHES : MISMATCHES_AT_REST) || (is_last && mismatches == attempt)) {
                report(v, DIFFERENT, names[i], mismatch, &theirs[i], &ours[i]);
            } else if (is_last) {
                report(v, CHANGING, names[i], mismatch, &theirs[i], &ours[i]);
            } else {
                names[left] = names[i];
                suspects[left++] = (struct suspect){ours[i], mismatches};
            }
        }
        n = left;
        poll(NULL, 0, n != 0 && is_followed ? POLL_MS * (int)attempt : 0);
    }
    hf_free(theirs);
    hf_free(suspects);
    hf_free(names);
    shard->suspects.len = shard->n_suspects = 0;
    return n == 0;
}

/* Compares those of the names that belong to the shard. Names that the cluster has listed need only exist in the
 * source, because the pass over the source has compared their values. */
static bool compare_names(struct verify *v, struct shard *shard, const struct hf_buf *listed, bool is_from_source)
{
    size_t n_listed, n = 0;
    struct hf_slice *names = side_split_names(listed, &n_listed);
    struct summary *theirs = hf_calloc(2 * n_listed + 1, sizeof *theirs), *ours = theirs + n_listed;
    bool is_ok;

    for (size_t i = 0; i < n_listed; i++)
        if (v->database == SIDE_LIBRARIES || hf_upstream_has_key(shard->upstream, names[i]))
            names[n++] = names[i];
    is_ok = side_summarize(&shard->side, names, n, is_from_source, theirs) &&
            (!is_from_source || side_summarize(&v->cluster, names, n, true, ours));
    for (size_t i = 0; is_ok && i < n; i++) {
        bool exists = *theirs[i].type != '\0';

        if (is_from_source && exists)
            ++*(v->database == SIDE_LIBRARIES ? &v->n_libraries : &v->n_keys);
        if (is_from_source ? exists && find_mismatch(&theirs[i], &ours[i], shard->side.has_expire_time) : !exists) {
            hf_buf_put_slice(&shard->suspects, names[i]);
            shard->n_suspects++;
        }
    }
    if (v->database != SIDE_LIBRARIES)
        side_advance(&v->progress, n);
    hf_free(theirs);
    hf_free(names);
    if (is_ok && (shard->n_suspects >= SUSPECTS_MAX || shard->suspects.len >= SUSPECT_BYTES_MAX))
        return judge_suspects(v, shard);
    return is_ok;
}

/* ---- passes ---------------------------------------------------------------------------------------------- */

/* Lists the names of one side, and compares them with these shards. */
static bool run_pass(struct verify *v, struct side *listing, struct shard *shards, size_t n)
{
    struct hf_buf names = {0};
    uint64_t cursor = 0;
    bool is_ok;

    do {
        names.len = 0;
        is_ok = side_scan(listing, &cursor, &names);
        for (size_t i = 0; is_ok && i < n; i++)
            is_ok = compare_names(v, &shards[i], &names, listing != &v->cluster);
    } while (is_ok && cursor != 0);
    hf_buf_free(&names);
    return is_ok;
}

static bool compare_database(struct verify *v, uint32_t database)
{
    /* All shards of a Redis Cluster are expected to have the same libraries. */
    size_t n = database == SIDE_LIBRARIES ? 1 : v->n_shards;
    bool is_ok = side_select(&v->cluster, database);

    v->database = database;
    for (size_t i = 0; is_ok && i < n; i++)
        is_ok = side_select(&v->shards[i].side, database) && run_pass(v, &v->shards[i].side, &v->shards[i], 1);
    is_ok = is_ok && run_pass(v, &v->cluster, v->shards, n);
    for (size_t i = 0; is_ok && i < n; i++)
        is_ok = judge_suspects(v, &v->shards[i]);
    return is_ok;
}

/* Returns the lowest database from `first` on, or SIDE_LIBRARIES. */
static uint32_t next_database(const struct hf_buf *databases, uint32_t first)
{
    uint32_t next = SIDE_LIBRARIES;

    for (size_t i = 0; i < databases->len; i += 4) {
        uint32_t database = hf_load_u32(databases->data + i);

        if (database >= first && database < next)
            next = database;
    }
    return next;
}

static bool compare_all(struct verify *v, bool is_quiet)
{
    struct hf_buf databases = {0};
    uint64_t total = 0;
    bool is_ok = true, is_followed;

    for (size_t i = 0; is_ok && i < v->n_shards; i++)
        is_ok = catch_up(v, &v->shards[i], &is_followed) && side_list_databases(&v->shards[i].side, &databases, &total);
    is_ok = is_ok && side_list_databases(&v->cluster, &databases, &total);
    hf_tool_progress_begin(&v->progress, "reading both sides", total, false, is_quiet || !is_ok);
    v->progress.unit = "keys";
    for (uint32_t first = 0; is_ok && v->database != SIDE_LIBRARIES; first = v->database + 1)
        is_ok = compare_database(v, next_database(&databases, first));
    hf_tool_progress_end(&v->progress);
    hf_buf_free(&databases);
    return is_ok;
}

static int print_result(const struct verify *v)
{
    uint64_t different = v->counts[DIFFERENT], changing = v->counts[CHANGING];

    if (v->is_json) {
        hf_json_print(HF_JSON_OBJECT(JSON("keys", v->n_keys), JSON("function_libraries", v->n_libraries),
                                     JSON("differences", different), JSON("changing", changing),
                                     JSON("named", json_incref(v->named))));
    } else {
        printf("%" PRIu64 " key%s", v->n_keys, v->n_keys == 1 ? "" : "s");
        if (v->n_libraries != 0)
            printf(" and %" PRIu64 " function librar%s", v->n_libraries, v->n_libraries == 1 ? "y" : "ies");
        printf(" in the source, %" PRIu64 " difference%s", different, different == 1 ? "" : "s");
        if (different > NAMED_MAX)
            printf(" (the first %u are listed)", NAMED_MAX);
        if (changing != 0)
            printf(", %" PRIu64 " written too often to be compared", changing);
        printf("\n");
    }
    return different == 0 ? HF_TOOL_OK : HF_TOOL_FAILED;
}

int follow_verify(struct hf_tool *tool, const struct hf_upstream *source, bool is_quiet)
{
    struct hf_upstream_shards upstream = {0};
    struct verify v = {.is_json = tool->style == HF_TOOL_JSON, .named = json_array()};
    char why[HF_WHY_BYTES];
    bool is_ok = hf_upstream_find_shards(source, &upstream, why, sizeof why)
                     ? side_open_cluster(&v.cluster, tool)
                     : side_fail(&v.cluster, HF_TOOL_NO_SERVER, "%s", why);
    int code;

    v.n_shards = upstream.n;
    v.shards = hf_calloc(upstream.n + 1, sizeof *v.shards);
    for (size_t i = 0; is_ok && i < upstream.n; i++) {
        v.shards[i].upstream = &upstream.shard[i];
        is_ok = side_open_source(&v.shards[i].side, source, upstream.shard[i].server);
    }
    code = is_ok && compare_all(&v, is_quiet) ? print_result(&v) : v.cluster.exit;
    for (size_t i = 0; i < upstream.n; i++) {
        if (v.shards[i].side.exit != HF_TOOL_OK)
            code = v.shards[i].side.exit;
        hf_tool_disconnect(&v.shards[i].side.tool);
        hf_buf_free(&v.shards[i].suspects);
    }
    hf_tool_disconnect(&v.cluster.tool);
    hf_free(v.shards);
    json_decref(v.named);
    hf_upstream_free_shards(&upstream);
    return code;
}
