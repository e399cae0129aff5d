/* remove.c: decides when a segment file is deleted. A crash returns to the committed state, and a reader may use an
 * older state than the present one, so a file passes through these queues:
 *
 *   dropped ------(commit)------------------------------------------> due --(older holds end)--> deleted
 *   remote_only --(commit)--> spare --(this node reads the tier)----> due
 *
 * The queues are not stored. A start, or the installation of a copy, judges all files in the directory again. */
#include "records/internal.h"

#define PAIR_BYTES 16u

static void push(struct segment_queue *q, uint64_t segment, uint64_t number)
{
    hf_buf_put_u64(&q->pairs, segment);
    hf_buf_put_u64(&q->pairs, number);
}

static void clear(struct segment_queue *q)
{
    hf_buf_free(&q->pairs);
    q->first = 0;
}

/* Removes and returns the first segment if its number is at most number_max, or else returns 0. */
static uint64_t pop(struct segment_queue *q, uint64_t number_max)
{
    uint64_t segment;

    if (q->first == q->pairs.len || hf_load_u64(q->pairs.data + q->first + 8) > number_max)
        return 0;
    segment = hf_load_u64(q->pairs.data + q->first);
    q->first += PAIR_BYTES;
    if (2 * q->first >= q->pairs.len) {
        hf_buf_consume(&q->pairs, q->first);
        q->first = 0;
    }
    return segment;
}

static void push_all(struct segment_queue *q, const struct hf_buf *segments, uint64_t number)
{
    for (size_t at = 0; at < segments->len; at += 8)
        push(q, hf_load_u64(segments->data + at), number);
}

static void add_file(void *data, const char *name)
{
    uint64_t segment;

    if (hf_segment_parse_name(name, &segment))
        hf_buf_put_u64(data, segment);
}

void hf_records_find_files(struct hf_fs *fs, const char *dir, struct hf_records_changes *changes)
{
    if (fs->list(fs, dir, add_file, &changes->released) != 0)
        changes->released.len = 0; /* usually there is no directory yet; otherwise the first read or write reports it */
}

void records_note_fetched(struct hf_records *r, uint64_t segment)
{
    if (r->fetched.len == 0 || hf_load_u64(r->fetched.data + r->fetched.len - 8) != segment)
        hf_buf_put_u64(&r->fetched, segment);
}

void hf_records_find_fetched(struct hf_records *r, struct hf_records_changes *changes)
{
    if (r->fetched.len == 0)
        return;
    hf_buf_put(&changes->released, r->fetched.data, r->fetched.len);
    hf_buf_free(&r->fetched);
}

void records_note_unneeded(struct hf_records *r, const struct hf_records_changes *changes)
{
    push_all(&r->dropped, &changes->dropped, changes->index);
    push_all(&r->remote_only, &changes->remote_only, changes->index);
}

void hf_records_on_durable(struct hf_records *r, uint64_t index)
{
    bool has_spare = false;
    uint64_t segment;

    while ((segment = pop(&r->dropped, index)) != 0)
        push(&r->due, segment, ++r->n_due);
    for (; (segment = pop(&r->remote_only, index)) != 0; has_spare = true)
        push(&r->spare, segment, 0);
    records_go_on(r);
    if (has_spare && r->remote.on_spare)
        r->remote.on_spare(r->remote.data);
}

void hf_records_keep_files(struct hf_records *r)
{
    hf_buf_free(&r->fetched);
    clear(&r->dropped);
    clear(&r->remote_only);
    clear(&r->spare);
    clear(&r->due);
    r->examined = r->deleting = 0;
}

uint64_t hf_records_next_spare(struct hf_records *r)
{
    r->examined = pop(&r->spare, 0);
    return r->examined;
}

void hf_records_end_spare(struct hf_records *r, enum hf_spare_fate fate)
{
    if (r->examined != 0 && fate == HF_SPARE_DELETE)
        push(&r->due, r->examined, ++r->n_due);
    else if (r->examined != 0 && fate == HF_SPARE_LATER)
        push(&r->spare, r->examined, 0);
    r->examined = 0;
    records_go_on(r);
}

uint64_t records_next_deletion(struct hf_records *r)
{
    const struct hf_records_hold *oldest = HF_LIST_FIRST(struct hf_records_hold, &r->holds, in_holds);

    if (r->deleting == 0)
        r->deleting = pop(&r->due, oldest ? oldest->mark : UINT64_MAX);
    return r->deleting;
}

void hf_records_hold(struct hf_records *r, struct hf_records_hold *hold)
{
    if (hold->is_taken)
        return;
    *hold = (struct hf_records_hold){.mark = r->n_due, .is_taken = true};
    hf_list_append(&r->holds, &hold->in_holds);
}

void hf_records_release(struct hf_records *r, struct hf_records_hold *hold)
{
    if (!hold->is_taken)
        return;
    hf_list_remove(&r->holds, &hold->in_holds);
    *hold = (struct hf_records_hold){0};
    records_go_on(r);
}
