/* requests.c: HF.ARCHIVE BASE and SYNC. A follower passes them on to the leader. With several shards, shard.c
 * passes them on to the leader of shard 0 instead.
 *
 * The leader answers a request for a base at once, with its number. It answers SYNC after a round of the upload that
 * has begun later than the request, with the last archived index. */
#include "archiver/internal.h"

#include "base/mem.h"

#define BASE_MS 3000u
#define SYNC_MS 10000u

struct request {
    struct request *next;
    enum request_kind kind;
    struct hf_operation *op; /* NULL for the request of a follower */
    uint64_t member, id;     /* the follower, and its number for the request */
    uint64_t round;          /* on the leader, the round that SYNC waits for; otherwise 0 */
    uint64_t deadline_ms;
    bool is_flush; /* it concerns only this shard, even if there are several */
};

static void reply_failure(const struct hf_archiver *a, const struct request *r)
{
    struct hf_reply *out = &r->op->reply;

    if (r->kind == REQUEST_BASE)
        hf_reply_error(out, "UNKNOWN outcome: the leader has not confirmed the request for a base");
    else if (*a->errors[ACTIVITY_LOG])
        hf_reply_errorf(out, "ERR the log cannot be archived: %s", a->errors[ACTIVITY_LOG]);
    else
        hf_reply_error(out, "TIMEOUT the leader has not confirmed that the archive is current");
}

/* A result of 0 is a failure. */
static void finish(struct hf_archiver *a, struct request **at, uint64_t result)
{
    struct request *r = *at;

    *at = r->next;
    if (r->round != 0 && !r->is_flush && archiver_has_shards(a)) /* the first split has finished meanwhile (R351) */
        result = 0;
    if (!r->op) {
        archiver_notes_reply(a, r->member, r->id, result);
    } else {
        if (result != 0)
            hf_reply_int(&r->op->reply, (int64_t)result);
        else
            reply_failure(a, r);
        hf_operation_done(r->op);
    }
    hf_free(r);
}

void archiver_requests_base(struct hf_archiver *a)
{
    a->progress.bases_requested++;
    archiver_bases_wake(a->bases);
    archiver_notes_send(a);
}

static void begin(struct hf_archiver *a, struct request request)
{
    struct request *r = hf_memdup(&request, sizeof request);

    r->deadline_ms = archiver_boot_ms(a) + (r->kind == REQUEST_BASE ? BASE_MS : SYNC_MS);
    r->next = a->requests;
    a->requests = r;
    if (a->led_term == 0) {
        r->id = ++a->n_requests;
        archiver_notes_request(a, r->id, r->kind);
    } else if (r->kind == REQUEST_SYNC) {
        r->round = a->n_rounds + 1;
        if (a->upload)
            archiver_upload_flush(a->upload);
    } else {
        archiver_requests_base(a);
        finish(a, &a->requests, a->progress.bases_requested);
    }
}

static void operate(struct hf_archiver *a, struct hf_operation *op, enum request_kind kind)
{
    if (!*a->policy.url) {
        hf_reply_error(&op->reply, "ERR the cluster has no archive: set it with CONFIG SET archive");
    } else if (!a->is_stopped && archiver_has_shards(a)) {
        archiver_shard_forward(a, op, kind);
        return;
    } else if (a->is_stopped || (a->led_term == 0 && archiver_other_leader(a) == 0)) {
        hf_reply_error(&op->reply, "NOLEADER no leader is known");
    } else {
        begin(a, (struct request){.kind = kind, .op = op});
        return;
    }
    hf_operation_done(op);
}

void archiver_operate_base(void *archiver, struct hf_operation *op)
{
    operate(archiver, op, REQUEST_BASE);
}

void archiver_operate_sync(void *archiver, struct hf_operation *op)
{
    operate(archiver, op, REQUEST_SYNC);
}

void archiver_requests_flush(struct hf_archiver *a, struct hf_operation *op)
{
    begin(a, (struct request){.kind = REQUEST_SYNC, .op = op, .is_flush = true});
}

void archiver_requests_take(struct hf_archiver *a, uint64_t member, uint64_t id, enum request_kind kind)
{
    begin(a, (struct request){.kind = kind, .member = member, .id = id});
}

void archiver_requests_take_reply(struct hf_archiver *a, uint64_t id, uint64_t result)
{
    struct request **at = &a->requests;

    while (*at && !((*at)->op && (*at)->id == id))
        at = &(*at)->next;
    if (*at)
        finish(a, at, result);
}

void archiver_requests_end_round(struct hf_archiver *a, uint64_t round, uint64_t index)
{
    for (struct request **at = &a->requests; *at;) {
        if ((*at)->round != 0 && (*at)->round <= round)
            finish(a, at, index);
        else
            at = &(*at)->next;
    }
}

void archiver_requests_expire(struct hf_archiver *a, uint64_t now_ms)
{
    for (struct request **at = &a->requests; *at;) {
        if (now_ms >= (*at)->deadline_ms)
            finish(a, at, 0);
        else
            at = &(*at)->next;
    }
}
