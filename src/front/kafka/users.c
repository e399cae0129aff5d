/* users.c: see users.h. */
#include "kafka/users.h"

#include "kafka/rights.h"

#include <stdlib.h>

const char *users_check_name(struct hf_slice name)
{
    if (name.len == 0 || name.len > HF_ACL_NAME_MAX)
        return "The name of a user must have 1 to 255 bytes.";
    for (size_t i = 0; i < name.len; i++)
        if (name.ptr[i] == ' ' || name.ptr[i] == 0 || (name.ptr[i] >= '\t' && name.ptr[i] <= '\r'))
            return "The name of a user cannot contain spaces or null characters.";
    return NULL;
}

/* ---- reading -------------------------------------------------------------------------------------- */

static void on_listed(struct hf_kafka_call *call)
{
    const size_t head = strlen("user ");
    struct user_list *list = call->data;
    uint32_t n = hf_kafka_read_array(call);

    list->at = hf_kafka_alloc(call, n, sizeof *list->at);
    for (uint32_t i = 0; i < n; i++) {
        struct hf_slice line = hf_kafka_read_bytes(call);
        const uint8_t *end = line.len > head ? memchr(line.ptr + head, ' ', line.len - head) : NULL;

        if (end != NULL)
            list->at[list->n++] = (struct user_line){hf_slice(line.ptr + head, (size_t)(end - line.ptr) - head),
                                                     hf_slice(end, line.len - (size_t)(end - line.ptr))};
    }
    hf_kafka_work(call, list->work, list->next);
}

static void list_users(struct hf_kafka_call *call)
{
    if (!hf_kafka_may_run(call, "acl|list")) {
        hf_kafka_fail(call, HF_KAFKA_CLUSTER_AUTHORIZATION_FAILED, "The user has no permission for ACL LIST.");
        return;
    }
    hf_kafka_word_str(call, "acl");
    hf_kafka_word_str(call, "list");
    hf_kafka_submit_unchecked(call, on_listed);
}

void users_read(struct hf_kafka_call *call, hf_kafka_step *work, hf_kafka_step *next)
{
    struct user_list *list = call->data = hf_kafka_alloc(call, 1, sizeof *list);

    list->work = work;
    list->next = next;
    hf_kafka_refresh_rights(call, list_users);
}

static int compare_name(const void *name, const void *line)
{
    return hf_slice_cmp(*(const struct hf_slice *)name, ((const struct user_line *)line)->name);
}

const struct user_line *users_find(const struct user_list *list, struct hf_slice name)
{
    return bsearch(&name, list->at, list->n, sizeof *list->at, compare_name);
}

/* ---- changing ------------------------------------------------------------------------------------- */

struct user_edits *users_prepare(struct hf_kafka_call *call, const char *kind, uint32_t n, hf_kafka_step *fill)
{
    struct user_edits *edits = call->data = hf_kafka_alloc(call, 1, sizeof *edits);

    *edits = (struct user_edits){kind, hf_kafka_alloc(call, n, sizeof *edits->at), n, .fill = fill};
    return edits;
}

void users_refuse(struct user_edit *edit, int16_t error, const char *message)
{
    if (edit->error != HF_KAFKA_NONE || message == NULL)
        return;
    edit->error = error;
    edit->message = hf_slice_str(message);
}

static int compare_edits(const void *a, const void *b)
{
    const struct user_edit *x = *(struct user_edit *const *)a, *y = *(struct user_edit *const *)b;
    int order = hf_slice_cmp(x->user, y->user);

    return order != 0 ? order : (x > y) - (x < y);
}

struct user_edit **users_sorted(struct hf_kafka_call *call)
{
    const struct user_edits *edits = call->data;
    struct user_edit **sorted = hf_kafka_alloc(call, edits->n, sizeof(struct user_edit *));

    for (uint32_t i = 0; i < edits->n; i++)
        sorted[i] = &edits->at[i];
    qsort(sorted, edits->n, sizeof(struct user_edit *), compare_edits);
    return sorted;
}

static bool is_kind(const struct user_edits *edits, const char *kind)
{
    return strcmp(edits->kind, kind) == 0;
}

/* Returns the end of the sent edits that form one pair of the command with the one at `from`. */
static uint32_t end_of_pair(const struct user_edits *edits, uint32_t from)
{
    uint32_t end = from + 1;

    while (is_kind(edits, "rules") && end < edits->n_sent &&
           hf_slice_eq(edits->sent[end]->user, edits->sent[from]->user))
        end++;
    return end;
}

/* error: the first word of an error, or NULL. */
static void audit(struct hf_kafka_call *call, struct hf_slice user, const char *error)
{
    struct hf_slice words[] = {{0}, {0}, user};
    struct hf_reply reply = {0};

    if (!hf_audit_wants(HF_AUDIT_USERS) || is_kind(call->data, "validate"))
        return;
    if (error != NULL)
        hf_reply_error(&reply, error);
    else
        hf_reply_ok(&reply);
    hf_login_audit(&call->session->login, hf_command_find_full(hf_slice_str("acl|setuser")),
                   &(struct hf_args){words, user.len != 0 ? 3 : 2}, hf_buf_slice(&reply.buf), call->req.entry,
                   call->req.term);
    hf_reply_free(&reply);
}

static void audit_all(struct hf_kafka_call *call, const char *error)
{
    const struct user_edits *edits = call->data;

    for (uint32_t i = 0; i < edits->n_sent; i = end_of_pair(edits, i))
        audit(call, edits->sent[i]->user, error);
}

static void on_abandon(struct hf_kafka_call *call)
{
    audit_all(call, "UNKNOWN");
}

struct result {
    uint32_t index;
    int16_t error;
    struct hf_slice user, message;
};

static struct result read_result(struct hf_reader *in)
{
    struct result r = {.index = hf_read_u32(in)};
    uint8_t status = hf_read_u8(in);

    r.user = hf_read_slice(in);
    r.message = hf_read_slice(in);
    if (status == HF_EDIT_DONE)
        r.message = hf_slice(NULL, 0);
    else
        r.error = status == HF_EDIT_NOT_FOUND ? HF_KAFKA_RESOURCE_NOT_FOUND : HF_KAFKA_INVALID_REQUEST;
    return r;
}

static void read_changes(struct hf_kafka_call *call, struct hf_reader *in)
{
    const struct user_edits *edits = call->data;

    for (uint32_t i = 0; i < edits->n_sent;) {
        struct result r = read_result(in);

        audit(call, r.user, r.error != HF_KAFKA_NONE ? "ERR" : NULL);
        for (uint32_t end = end_of_pair(edits, i); i < end; i++) {
            edits->sent[i]->error = r.error;
            edits->sent[i]->message = r.message;
        }
    }
}

/* The matches of a user are adjacent. The audit log reports a change if any of them was deleted. */
static void audit_matches(struct hf_kafka_call *call)
{
    const struct user_edits *edits = call->data;
    bool has_changed = false;

    for (uint32_t i = 0; i < edits->n_matches; i++) {
        const struct user_match *m = &edits->matches[i];

        has_changed = has_changed || m->message.ptr == NULL;
        if (i + 1 == edits->n_matches || !hf_slice_eq(m->user, m[1].user)) {
            audit(call, m->user, has_changed ? NULL : "ERR");
            has_changed = false;
        }
    }
}

static void read_matches(struct hf_kafka_call *call, struct hf_reader *in)
{
    const size_t match_bytes_min = 21;
    struct user_edits *edits = call->data;

    edits->matches = hf_kafka_alloc(call, hf_reader_left(in) / match_bytes_min + 1, sizeof *edits->matches);
    while (hf_reader_left(in) != 0 && !in->failed) {
        struct result r = read_result(in);

        if (r.index >= edits->n_sent) {
            in->failed = true;
        } else if (r.user.len == 0) {
            edits->sent[r.index]->error = r.error;
            edits->sent[r.index]->message = r.message;
        } else {
            edits->matches[edits->n_matches++] =
                (struct user_match){edits->sent[r.index], r.user, r.message, hf_acl_entry_read(in)};
        }
    }
    audit_matches(call);
}

static void finish(struct hf_kafka_call *call)
{
    const struct user_edits *edits = call->data;
    struct hf_reader in = hf_reader(hf_kafka_read_bytes(call));

    if (is_kind(edits, "delete"))
        read_matches(call, &in);
    else
        read_changes(call, &in);
    call->reply.failed = call->reply.failed || !hf_reader_done(&in);
    edits->fill(call);
    hf_kafka_respond(call);
}

static struct hf_slice join_rules(struct hf_kafka_call *call, struct user_edit *const *edits, uint32_t n)
{
    struct hf_buf words = {0};
    struct hf_slice copy;

    for (uint32_t i = 0; i < n; i++)
        hf_buf_put_slice(&words, edits[i]->data);
    copy = hf_kafka_copy(call, hf_buf_slice(&words));
    hf_buf_free(&words);
    return copy;
}

/* The command is submitted even without edits, so that every request needs the permission. */
void users_submit(struct hf_kafka_call *call)
{
    struct user_edits *edits = call->data;

    if (edits->n > (is_kind(edits, "delete") ? HF_EDIT_FILTERS_MAX : USERS_EDITS_MAX)) {
        hf_kafka_fail(call, HF_KAFKA_INVALID_REQUEST, "A request can have 10,000 changes, or 1,000 filters.");
        return;
    }
    edits->sent = users_sorted(call);
    for (uint32_t i = 0; i < edits->n; i++)
        if (edits->sent[i]->error == HF_KAFKA_NONE)
            edits->sent[edits->n_sent++] = edits->sent[i];
    hf_kafka_word_str(call, HF_COMMAND_USERS_EDIT);
    hf_kafka_word_str(call, edits->kind);
    for (uint32_t i = 0, end; i < edits->n_sent; i = end) {
        end = end_of_pair(edits, i);
        hf_kafka_word(call, edits->sent[i]->user);
        hf_kafka_word(call,
                      is_kind(edits, "rules") ? join_rules(call, edits->sent + i, end - i) : edits->sent[i]->data);
    }
    call->on_abandon = on_abandon;
    hf_kafka_submit(call, finish);
}

void users_fail(struct hf_kafka_call *call, int16_t error, struct hf_slice message)
{
    struct user_edits *edits = call->data;

    if (error != HF_KAFKA_CLUSTER_AUTHORIZATION_FAILED)
        audit_all(call, call->req.outcome == HF_OUTCOME_UNKNOWN ? "UNKNOWN" : "ERR");
    for (uint32_t i = 0; i < edits->n; i++) {
        edits->at[i].error = error;
        edits->at[i].message = message;
    }
    edits->fill(call);
}
