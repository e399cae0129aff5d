/* probe.c: see probe.h. */
#include "tables/probe.h"

#include "acl/tenants.h"
#include "command/realm.h"

static void read_realm(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    uint64_t realm = hf_load_u64(args->at[0].ptr);
    const char *refusal = hf_realm_refusal(cx->store, realm, args->at[0].ptr[8] != 0);
    struct hf_sql_allowance allowance = {0};
    struct hf_buf result = {0};

    if (refusal != NULL) {
        hf_reply_error(out, refusal);
        return;
    }
    if (realm != 0)
        allowance = hf_sql_allowance_of(cx->store, realm);
    hf_buf_put(&result, &allowance, sizeof allowance);
    if (realm != 0)
        hf_sql_get_migrations(cx->store, realm, &result);
    hf_reply_bulk(out, hf_buf_slice(&result));
    hf_buf_free(&result);
}

static void on_read(struct hf_state_read *read)
{
    struct hf_realm_probe *p = read->data;
    struct hf_reader in = hf_reader(hf_buf_slice(&read->reply.buf));
    enum hf_reply_tag tag = hf_read_u8(&in);
    struct hf_slice bytes = hf_read_slice(&in);

    p->is_running = false;
    p->is_failed = read->is_failed;
    if (tag == HF_REPLY_BULK && bytes.len >= sizeof p->allowance) {
        memcpy(&p->allowance, bytes.ptr, sizeof p->allowance);
        hf_buf_put(&p->migrations, bytes.ptr + sizeof p->allowance, bytes.len - sizeof p->allowance);
    } else if (!read->is_failed) {
        hf_buf_move(&p->error.buf, &read->reply.buf);
    }
    hf_reply_free(&read->reply);
    p->cb(p->data);
}

void hf_realm_probe_start(struct hf_realm_probe *p, struct hf_state *state, uint64_t realm, bool writes,
                          void (*cb)(void *data), void *data)
{
    static const struct hf_command row = {.name = "sql probe", .flags = HF_CMD_READ, .read = read_realm};

    hf_realm_probe_free(p);
    *p = (struct hf_realm_probe){.is_running = true, .word = {p->question, sizeof p->question}, .cb = cb, .data = data};
    hf_store_u64(p->question, realm);
    p->question[8] = writes;
    p->read =
        (struct hf_state_read){.data = p, .cb = on_read, .command = &row, .args = {&p->word, 1}, .is_bounded = true};
    hf_state_read(state, &p->read);
}

void hf_realm_probe_free(struct hf_realm_probe *p)
{
    hf_reply_free(&p->error);
    hf_buf_free(&p->migrations);
}

const struct hf_rights_tenant *hf_tables_live_tenant(const struct hf_dispatch_req *req)
{
    return req->user != NULL ? hf_tenants_of_realm(req->user->all, hf_tables_realm_of(req)) : NULL;
}
