/* compare_wire.c: see compare_wire.h. */
#include "integrity/compare_wire.h"

enum { FLAG_SUM = 1, FLAG_WITNESS = 2 };

static void put_range(struct hf_buf *out, struct hf_range range)
{
    hf_buf_put_u64(out, range.from);
    hf_buf_put_u64(out, range.to);
}

static struct hf_range read_range(struct hf_reader *in)
{
    struct hf_range range;

    range.from = hf_read_u64(in);
    range.to = hf_read_u64(in);
    if (range.from > range.to || (range.from == 0 && range.to != 0))
        in->failed = true;
    return range;
}

void hf_digest_question_put(struct hf_buf *out, struct hf_range range)
{
    put_range(out, range);
}

bool hf_digest_question_read(struct hf_slice bytes, struct hf_range *range)
{
    struct hf_reader in = hf_reader(bytes);

    *range = read_range(&in);
    return !in.failed;
}

void hf_digest_answer_put(struct hf_buf *out, const struct hf_digest_answer *a)
{
    put_range(out, a->asked);
    hf_buf_put_u8(out, (uint8_t)((a->has_sum ? FLAG_SUM : 0) | (a->is_witness ? FLAG_WITNESS : 0)));
    hf_buf_put_u64(out, a->sum);
    put_range(out, a->offer);
    hf_buf_put_u8(out, (uint8_t)a->fault);
    put_range(out, a->suspect);
}

bool hf_digest_answer_read(struct hf_slice bytes, struct hf_digest_answer *a)
{
    struct hf_reader in = hf_reader(bytes);
    uint8_t flags, kind;

    a->asked = read_range(&in);
    flags = hf_read_u8(&in);
    a->has_sum = (flags & FLAG_SUM) != 0;
    a->is_witness = (flags & FLAG_WITNESS) != 0;
    a->sum = hf_read_u64(&in);
    a->offer = read_range(&in);
    kind = hf_read_u8(&in);
    a->fault = kind < HF_FAULT_KINDS ? (enum hf_fault_kind)kind : HF_FAULT_STATE; /* a kind of a later release */
    a->suspect = read_range(&in);
    return !in.failed;
}
