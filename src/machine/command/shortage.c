/* shortage.c: classifies commands by their need of disk space, and reads the leader's decision. See shortage.h. */
#include "command/shortage.h"

#include "command/args.h"
#include "command/ops.h"
#include "command/realm_limit.h"

#define RENEWAL_BYTES_MAX 256u

/* Redis clients renew a lock or a heartbeat with a SET that has an expiry and cannot create the key. */
static bool is_renewal(const struct hf_args *args)
{
    bool must_exist = false, expires = false;

    for (uint32_t i = 3; i < args->n; i++) {
        if (hf_arg_is(args, i, "XX")) {
            must_exist = true;
        } else if (hf_arg_is(args, i, "IFEQ") || hf_arg_is(args, i, "IFDEQ")) {
            must_exist = true;
            i++;
        } else if (hf_arg_expiry_unit(args, i) != NULL) {
            expires = true;
            i++;
        } else if (!hf_arg_is(args, i, "GET")) {
            return false;
        }
    }
    return must_exist && expires && args->at[2].len <= RENEWAL_BYTES_MAX;
}

static bool is_planned_renewal(struct hf_reader in)
{
    unsigned flags = hf_read_u16(&in);

    (void)hf_read_slice(&in);
    return (flags & (HF_SET_XX | HF_SET_IFEQ | HF_SET_IFDEQ)) && (flags & (HF_SET_RELATIVE | HF_SET_ABSOLUTE)) &&
           hf_read_slice(&in).len <= RENEWAL_BYTES_MAX;
}

/* Of an op that may grow the state. */
static enum hf_need need_of(uint16_t op)
{
    switch (op) {
    case HF_OP_XREADGROUP:
    case HF_OP_LMOVE:
    case HF_OP_LMOVEM:
    case HF_OP_RPOPLPUSH:
    case HF_OP_BLMOVE:
    case HF_OP_BRPOPLPUSH:
    case HF_OP_LEASE_ATTACH:
    case HF_OP_SESSION_OPEN: /* SQL.PAGES needs one to delete rows, and their number is limited */
    case HF_OP_LOCK:         /* only apply can distinguish a renewal from a new lock */
        return HF_NEED_NONE;
    case HF_OP_XGROUP_CREATE:
    case HF_OP_XGROUP_CREATECONSUMER:
    case HF_OP_LEASE_GRANT:
    case HF_OP_SCRIPT_LOAD:
        return HF_NEED_LITTLE;
    case HF_OP_EVAL:
    case HF_OP_EVALSHA:
    case HF_OP_FCALL:
        return HF_NEED_SCRIPT;
    default:
        return HF_NEED_DATA;
    }
}

enum hf_need hf_row_need(const struct hf_command *row, const struct hf_args *args)
{
    if (row->may_grow != NULL ? !row->may_grow(args) : !(row->flags & HF_CMD_DENYOOM))
        return HF_NEED_NONE;
    return row->op == HF_OP_SET && is_renewal(args) ? HF_NEED_NONE : need_of(row->op);
}

bool hf_planned_needs_data(const struct hf_command *row, struct hf_reader payload)
{
    return (row->flags & HF_CMD_DENYOOM) && need_of(row->op) == HF_NEED_DATA &&
           !(row->op == HF_OP_SET && is_planned_renewal(payload));
}

/* Also takes the slash that may follow. */
static uint64_t take_number(struct hf_slice *text)
{
    uint64_t n = 0;

    while (text->len != 0 && text->ptr[0] != ' ') {
        uint8_t c = text->ptr[0];

        *text = hf_slice(text->ptr + 1, text->len - 1);
        if (c == '/')
            break;
        n = 10 * n + (unsigned)(c - '0');
    }
    return n;
}

struct hf_shortage hf_shortage_parse(struct hf_slice value)
{
    struct hf_shortage shortage = {.topics = value};

    shortage.flags = (unsigned)take_number(&shortage.topics);
    shortage.max_bytes = take_number(&shortage.topics);
    shortage.topics_max_bytes = take_number(&shortage.topics);
    return shortage;
}

uint64_t hf_shortage_held_bytes(struct hf_store *s, uint64_t realm)
{
    struct hf_realm_size size = hf_store_realm_size(s, realm);

    return size.bytes + size.garbage_bytes;
}

struct hf_shortage hf_shortage_of_tenant(struct hf_shortage shortage, uint64_t held_bytes)
{
    if (shortage.flags & HF_SHORTAGE_DIVIDED) {
        shortage.flags &= ~(unsigned)(HF_SHORTAGE_LOW | HF_SHORTAGE_TOPICS);
        shortage.flags |= held_bytes >= shortage.max_bytes ? HF_SHORTAGE_LOW : 0;
        shortage.flags |= held_bytes >= shortage.topics_max_bytes ? HF_SHORTAGE_TOPICS : 0;
    }
    return shortage;
}

struct hf_shortage hf_shortage_get(struct hf_store *s)
{
    struct hf_shortage shortage;
    struct hf_slice value;

    if (!hf_store_setting_get(s, hf_slice_str(HF_SETTING_SHORTAGE), &value))
        return (struct hf_shortage){0};
    shortage = hf_shortage_parse(value);
    if (!(shortage.flags & HF_SHORTAGE_DIVIDED) || hf_store_entered(s) == 0)
        return shortage;
    return hf_shortage_of_tenant(shortage, hf_shortage_held_bytes(s, hf_store_entered(s)));
}

bool hf_shortage_stops_topic(struct hf_shortage shortage, struct hf_slice name)
{
    for (struct hf_slice rest = shortage.topics; rest.len != 0;) {
        const uint8_t *word = rest.ptr + 1, *space = memchr(word, ' ', rest.len - 1);
        size_t n = space != NULL ? (size_t)(space - word) : rest.len - 1;

        if (hf_slice_eq(hf_slice(word, n), name))
            return true;
        rest = hf_slice(word + n, rest.len - 1 - n);
    }
    return (shortage.flags & HF_SHORTAGE_TOPICS) != 0;
}
