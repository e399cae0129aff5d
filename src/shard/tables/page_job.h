/* page_job.h: builds the reply to SQL.PAGES BEGIN or READ from a snapshot. Any thread. */
#ifndef HF_TABLES_PAGE_JOB_H
#define HF_TABLES_PAGE_JOB_H

#include "sql/pages.h"

#define HF_PAGE_JOB_QUICK_PAGES 16u /* a longer READ is part of a scan */

/* The pages of one version. A zeroed view has none. */
struct hf_page_view {
    struct hf_pages_version version;
    struct hf_pages_snapshot *snapshot;
    struct hf_pages_rewind *rewind; /* needed if the snapshot has another version */
};
void hf_page_view_free(struct hf_page_view *view);

struct hf_page_job {
    const struct hf_args *args;
    struct hf_sql_pages_request request;
    struct hf_page_view *view; /* the job adds its rewind */
    /* results */
    struct hf_reply reply;
    bool is_cache_lost; /* the changes since the client's version are not known */
    int err;            /* HF_E_NOENT if the version cannot be reconstructed, or an error of hf_pages_read */
};
/* Without may_wait, it ends with HF_E_AGAIN if it would need the disk or take long. It can then run again. */
void hf_page_job_run(struct hf_page_job *job, bool may_wait);

#endif
