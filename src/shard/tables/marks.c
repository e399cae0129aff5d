/* marks.c: see marks.h. A mark carries an enum form, and with FORM_CARRIED the packed reply. The steps of a copy carry
 * nothing (dispatch/copy.c). Nodes of other releases read these bytes, so they are permanent.
 *
 * Replies consist mostly of small integers in wide fields. Packing replaces each run of zeros with one zero and its
 * length, which leaves about 12 of the 81 bytes of SQL.EXEC, and 25 of the 94 bytes of a statement in SQL.RUN. */
#include "tables/marks.h"

/* A write that has changed nothing is sent again instead, if its packed reply is longer. */
#define UNCHANGED_BYTES_MAX 256u

/* Where the reply is, if the command has changed the pages as planned. */
enum form { FORM_CARRIED = 1, FORM_TOO_LARGE, FORM_NESTED, FORM_PAGES };

/* Turns the constant parts of SQL.EXEC's reply without rows into zeros, or back. The first byte stays. */
static void toggle_names(uint8_t *reply, size_t len)
{
    static const uint8_t names[81] = "\0\4\0\0\0"
                                     "\3\7\0\0\0columns\7\0\0\0\0"
                                     "\3\4\0\0\0rows\7\0\0\0\0"
                                     "\3\7\0\0\0changes\4\0\0\0\0\0\0\0\0"
                                     "\3\12\0\0\0last-rowid\4";

    for (size_t i = 0; len == sizeof names && reply[0] == HF_REPLY_MAP && i < len; i++)
        reply[i] ^= names[i];
}

/* Returns false if `out` would exceed the size. */
static bool pack(struct hf_buf *reply, size_t bytes_max, struct hf_buf *out)
{
    toggle_names(reply->data, reply->len);
    for (size_t i = 0; i < reply->len && out->len <= bytes_max;) {
        uint8_t byte = reply->data[i++], n = 1;

        hf_buf_put_u8(out, byte);
        if (byte != 0)
            continue;
        for (; i < reply->len && reply->data[i] == 0 && n < UINT8_MAX; i++)
            n++;
        hf_buf_put_u8(out, n);
    }
    toggle_names(reply->data, reply->len);
    return out->len <= bytes_max;
}

static enum hf_finding unpack(struct hf_reader *in, struct hf_buf *out)
{
    static const uint8_t zeros[UINT8_MAX];
    struct hf_buf reply = {0};
    bool is_valid;

    while (hf_reader_left(in) != 0 && !in->failed) {
        uint8_t byte = hf_read_u8(in);

        hf_buf_put(&reply, byte != 0 ? &byte : zeros, byte != 0 ? 1 : hf_read_u8(in));
    }
    toggle_names(reply.data, reply.len);
    is_valid = !in->failed && hf_reply_is_valid(hf_buf_slice(&reply));
    if (is_valid && out != NULL)
        hf_buf_put(out, reply.data, reply.len);
    hf_buf_free(&reply);
    return is_valid ? HF_FINDING_REPLY : HF_FINDING_DOUBT;
}

/* Returns 0 if the request can run again, even if this command is applied. */
static enum form choose_form(struct hf_write *w, struct hf_buf *packed)
{
    struct hf_write_result *result = &w->request.result;
    bool has_effect = result->is_conditional || !hf_pages_sum_eq(result->before, result->sum);

    if (result->is_postponed)
        return 0;
    if (w->request.is_nested)
        return FORM_NESTED;
    if (w->request.pages != NULL) /* the session has the reply before any step of VACUUM */
        return w->request.is_vacuuming ? 0 : FORM_PAGES;
    if (result->needs_vacuum)
        return 0;
    /* The client is still there if only its node's link has broken. It gains nothing from an open transaction that
     * is lost with the link, or from the error of a statement that was interrupted for that reason. */
    if (!has_effect && !w->request.is_vacuuming &&
        (result->stays_open || (w->is_abandoned && atomic_load(&w->request.is_canceled))))
        return 0;
    if (pack(w->request.is_vacuuming ? &w->reply.buf : &result->reply.buf,
             has_effect ? HF_MARK_REPLY_BYTES_MAX : UNCHANGED_BYTES_MAX, packed))
        return FORM_CARRIED;
    packed->len = 1;
    return has_effect ? FORM_TOO_LARGE : 0;
}

void hf_write_mark(struct hf_write *w, struct hf_buf *scratch)
{
    enum form form;

    /* Such statements must not run again, but their reply is true only after the last step of VACUUM. */
    if (w->request.pages == NULL && (w->request.result.has_other_statements || w->is_partly_applied)) {
        w->proposal.mark_kind = HF_MARK_OPAQUE;
        return;
    }
    hf_buf_put_u8(scratch, 0);
    form = choose_form(w, scratch);
    scratch->data[0] = (uint8_t)form;
    w->proposal.mark_kind = form != 0 ? HF_MARK_CARRIED : HF_MARK_OMITTED;
    w->proposal.mark_reply = hf_buf_slice(scratch);
}

enum hf_finding hf_write_resolve(struct hf_slice applied, struct hf_slice carried, struct hf_buf *out)
{
    struct hf_reader in = hf_reader(carried);
    struct hf_slice reply = applied;

    if (carried.len == 0 && hf_sql_incomplete_copy(applied) != 0)
        return HF_FINDING_NOTHING;
    if (carried.len != 0) {
        enum form form = hf_read_u8(&in);
        enum hf_sql_fate fate = hf_sql_fate_of(applied, &reply);

        /* A failed commit of pages is not final until its refusal is stored. */
        if (fate == HF_SQL_MISSED || (form == FORM_PAGES && hf_sql_once_has_failed(applied)))
            return HF_FINDING_NOTHING;
        if (fate == HF_SQL_APPLIED && form != FORM_NESTED && form != FORM_PAGES)
            return form == FORM_CARRIED ? unpack(&in, out) : HF_FINDING_DOUBT;
    }
    if (out != NULL)
        hf_buf_put(out, reply.ptr, reply.len);
    return HF_FINDING_REPLY;
}
