/* page_job.c: see page_job.h. */
#include "tables/page_job.h"

void hf_page_view_free(struct hf_page_view *view)
{
    hf_pages_release(view->snapshot);
    hf_pages_rewind_free(view->rewind);
    *view = (struct hf_page_view){0};
}

static int read_range(const struct hf_page_view *view, struct hf_sql_pages_range range, bool may_wait,
                      struct hf_buf *out)
{
    int err = 0;

    for (uint32_t i = 0; i < range.count && err == 0; i++) {
        uint8_t *page = hf_buf_append(out, HF_PAGE_BYTES);

        err = (may_wait ? hf_pages_read : hf_pages_read_cached)(view->snapshot, range.first + i, page);
        if (err == 0 && view->rewind != NULL && !hf_pages_rewind(view->rewind, range.first + i, page))
            err = HF_E_NOENT;
    }
    return err;
}

static int read_pages(struct hf_page_job *job, bool may_wait)
{
    struct hf_page_view *view = job->view;
    struct hf_buf *out = &job->reply.buf;
    uint32_t len = job->request.n_pages * HF_PAGE_BYTES;
    /* A version without pages is always available, also after a tenant's first write has created its file. */
    bool needs_rewind = view->rewind == NULL && view->version.state.n_pages != 0 &&
                        !hf_pages_version_eq(view->version, hf_pages_version_of(view->snapshot));
    int err = 0;

    if (!may_wait && (needs_rewind || job->request.n_pages > HF_PAGE_JOB_QUICK_PAGES))
        return HF_E_AGAIN;
    hf_pages_watch(view->snapshot);
    if (needs_rewind)
        view->rewind = hf_pages_rewind_new(view->snapshot, view->version);
    if (needs_rewind && view->rewind == NULL)
        return HF_E_NOENT;
    hf_buf_put_u8(out, HF_REPLY_BULK);
    hf_buf_put_u32(out, len);
    (void)hf_buf_reserve(out, len);
    for (uint32_t i = 0; i < job->request.n_ranges && err == 0; i++)
        err = read_range(view, hf_sql_pages_range_at(job->args, i), may_wait, out);
    return err;
}

void hf_page_job_run(struct hf_page_job *job, bool may_wait)
{
    const struct hf_pages_version *since = job->request.has_version ? &job->request.version : NULL;

    if (job->request.kind == HF_SQL_PAGES_BEGIN) {
        hf_reply_array(&job->reply, 3);
        job->is_cache_lost = !hf_sql_pages_reply_version(job->view->snapshot, since, &job->reply) && since != NULL;
        return;
    }
    job->err = read_pages(job, may_wait);
    if (job->err != 0)
        hf_reply_free(&job->reply);
}
