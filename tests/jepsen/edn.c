/* edn.c: writes histories as EDN, one vector of maps, in the forms that Jepsen, Knossos and Elle read. */
#include "jepsen/text.h"

#include "base/mem.h"

#include <inttypes.h>

static void edn_key(struct hf_buf *out, const char *key)
{
    hf_buf_printf(out, "\"%s\"", key);
}

/* A send or a poll, as the checker of Jepsen's tests for Kafka reads them: transactions of one micro-operation. */
static bool is_of_kafka(const struct hj_op *op)
{
    return op->fn == HJ_PRODUCE || op->fn == HJ_POLL;
}

static void kafka_value(const struct hj_history *h, const struct hj_op *op, bool is_ok, struct hf_buf *out)
{
    const struct hj_mop *m = op->n_mops ? &h->mops[op->first_mop] : NULL;
    const char *key = hj_key_text(h, op->key);
    bool is_first = true;

    if (op->fn == HJ_PRODUCE) {
        hf_buf_printf(out, "[[:send \"%s\" ", key);
        if (is_ok)
            hf_buf_printf(out, "[%" PRId64 " %" PRId64 "]]]", op->out[0], op->in[0]);
        else
            hf_buf_printf(out, "%" PRId64 "]]", op->in[0]);
        return;
    }
    hf_buf_printf(out, "[[:poll");
    if (is_ok) {
        hf_buf_printf(out, " {\"%s\" [", key);
        for (uint32_t i = 0; m && i < m->n; i++)
            if (h->vals[m->first + i] != HJ_NIL) {
                hf_buf_printf(out, "%s[%" PRId64 " %" PRId64 "]", is_first ? "" : " ", op->in[0] + i,
                              h->vals[m->first + i]);
                is_first = false;
            }
        hf_buf_printf(out, "]}");
    }
    hf_buf_printf(out, "]]");
}

static void elements_value(const struct hj_history *h, const struct hj_op *op, bool is_ok, struct hf_buf *out)
{
    const struct hj_mop *m = op->n_mops ? &h->mops[op->first_mop] : NULL;

    if (!is_ok || !m) {
        hf_buf_put(out, "nil", 3);
        return;
    }
    hf_buf_put(out, "#{", 2);
    for (uint32_t i = 0; i < m->n; i++)
        hf_buf_printf(out, "%s%" PRId64, i ? " " : "", h->vals[m->first + i]);
    hf_buf_put_u8(out, '}');
}

/* The name that Jepsen's own checkers know; NULL: they know nothing like it, and the operation is left out. */
static const char *edn_function(const struct hj_history *h, const struct hj_op *op)
{
    if (op->fn == HJ_PRODUCE)
        return "send";
    if (op->fn == HJ_INSERT)
        return "add";
    if (op->fn == HJ_ELEMENTS)
        return "read";
    if (op->fn == HJ_INCR)
        return strcmp(h->workload, "unique") == 0 ? "generate" : "add";
    /* An element counts as taken out when it is acknowledged. */
    if (op->fn == HJ_ACK)
        return "dequeue";
    if (op->fn == HJ_PUSH)
        return "enqueue";
    if (op->fn == HJ_POP)
        return "dequeue";
    if (op->fn == HJ_RAISE || op->fn == HJ_TAKE || op->fn == HJ_DRAIN || op->fn == HJ_COMMIT || op->fn == HJ_OFFSET)
        return NULL;
    return hj_functions[op->fn].name;
}

static void edn_value(const struct hj_history *h, const struct hj_op *op, bool is_completion, const char *key,
                      struct hf_buf *out)
{
    const struct hj_function *f = &hj_functions[op->fn];
    bool is_ok = is_completion && op->outcome == HJ_OK;

    if (is_of_kafka(op)) {
        kafka_value(h, op, is_ok, out);
        return;
    }
    if (f->has_mops && op->fn != HJ_ELEMENTS) {
        hf_buf_put_u8(out, '[');
        for (uint32_t i = 0; i < op->n_mops; i++) {
            const struct hj_mop *m = &h->mops[op->first_mop + i];

            hf_buf_printf(out, "%s[%s ", i ? " " : "", m->is_append ? ":append" : ":r");
            edn_key(out, hj_key_text(h, m->key));
            hf_buf_put_u8(out, ' ');
            if (m->is_append) {
                hj_put_value(out, m->value);
            } else if (!is_ok || !m->is_known) {
                hf_buf_put(out, "nil", 3);
            } else {
                hf_buf_put_u8(out, '[');
                for (uint32_t j = 0; j < m->n; j++) {
                    if (j)
                        hf_buf_put_u8(out, ' ');
                    hj_put_value(out, h->vals[m->first + j]);
                }
                hf_buf_put_u8(out, ']');
            }
            hf_buf_put_u8(out, ']');
        }
        hf_buf_put_u8(out, ']');
        return;
    }
    if (!key && op->key != HJ_NOKEY) {
        hf_buf_put_u8(out, '[');
        edn_key(out, hj_key_text(h, op->key));
        hf_buf_put_u8(out, ' ');
    }
    if (op->fn == HJ_READ || op->fn == HJ_BREAD) {
        hj_put_value(out, is_ok ? op->out[0] : HJ_NIL);
    } else if (op->fn == HJ_ELEMENTS) {
        elements_value(h, op, is_ok, out);
    } else if (op->fn == HJ_PUSH) {
        hj_put_value(out, op->in[0]);
    } else if (op->fn == HJ_POP) {
        hj_put_value(out, is_ok ? op->out[0] : HJ_NIL);
    } else if (op->fn == HJ_ACK) {
        hj_put_value(out, is_ok ? op->in[0] : HJ_NIL);
    } else if (op->fn == HJ_INCR && strcmp(h->workload, "unique") == 0) {
        hj_put_value(out, is_ok ? op->out[0] : HJ_NIL);
    } else if (f->n_in == 1) {
        hj_put_value(out, op->in[0]);
    } else {
        hf_buf_put_u8(out, '[');
        for (unsigned i = 0; i < f->n_in; i++) {
            if (i)
                hf_buf_put_u8(out, ' ');
            hj_put_value(out, op->in[i]);
        }
        hf_buf_put_u8(out, ']');
    }
    if (!key && op->key != HJ_NOKEY)
        hf_buf_put_u8(out, ']');
}

void hj_write_edn(const struct hj_history *h, const char *key, struct hf_buf *out)
{
    uint32_t n, index = 0;
    struct hj_event *all = hj_events_of(h, &n);

    hf_buf_put_u8(out, '[');
    for (uint32_t i = 0; i < n; i++) {
        const struct hj_op *op = &h->ops[all[i].op];
        bool is_completion = all[i].rank == 0;
        unsigned outcome = is_completion ? op->outcome : HJ_OPEN;

        const char *function = edn_function(h, op);

        if (!function || (key && strcmp(hj_key_text(h, op->key), key) != 0))
            continue;
        /* Every poll begins where it likes; after an assignment that is no gap. */
        if (op->fn == HJ_POLL && !is_completion) {
            static const char *const types[] = {"invoke", "ok"};

            for (unsigned t = 0; t < 2; t++, index++)
                hf_buf_printf(out,
                              "%s{:index %u, :type :%s, :process %u, :time %" PRId64 ", :f :assign, :value [\"%s\"]}",
                              index ? "\n " : "", index, types[t], op->process, all[i].time, hj_key_text(h, op->key));
        }
        /* For Knossos a compare-and-set that found another value is one that failed, and so is a dequeue of nothing. */
        if (outcome == HJ_OK &&
            (((op->fn == HJ_CAS || op->fn == HJ_ACK) && op->out[0] == 0) || (op->fn == HJ_POP && op->out[0] == HJ_NIL)))
            outcome = HJ_FAIL;
        hf_buf_printf(out, "%s{:index %u, :type :%s, :process %u, :time %" PRId64 ", :f :%s, :value ",
                      index ? "\n " : "", index, hj_outcome_name(outcome), op->process, all[i].time, function);
        edn_value(h, op, is_completion, key, out);
        if (is_completion && op->why) {
            hf_buf_put(out, ", :error \"", 10);
            for (const char *p = h->reasons.at[op->why]; *p; p++) {
                if (*p == '"' || *p == '\\')
                    hf_buf_put_u8(out, '\\');
                hf_buf_put_u8(out, (uint8_t)*p);
            }
            hf_buf_put_u8(out, '"');
        }
        hf_buf_put_u8(out, '}');
        index++;
    }
    hf_buf_put(out, "]\n", 2);
    hf_free(all);
}
