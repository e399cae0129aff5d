/* worker.h: an executor that starts with its first job. While the system does not allow another thread, for example
 * because of systemd's TasksMax, the jobs wait and a warning is logged. Loop thread only.
 *
 * The accounts of the jobs take turns by time, and the node counts as one of them. Only jobs of the same account run
 * and complete in the order of their submission. */
#ifndef HF_BASE_WORKER_H
#define HF_BASE_WORKER_H

#include "base/env.h"

#define HF_WORKER_RETRY_MS 1000u

/* Threads that several workers share. HF_THREAD_FILES writes small files in the data directory. Files that the operator
 * names have a separate thread, because they may be on another mount, and that mount may hang. */
#define HF_THREAD_FILES    "hf-files"
#define HF_THREAD_EXTERNAL "hf-external"

/* Zero it, and set the name. */
struct hf_worker {
    const char *name; /* as in executor_open; static */
    /* private */
    struct hf_env *env;
    struct hf_executor *executor;
    struct hf_job *first_waiting, *last_waiting;
    struct hf_timer retry;
    struct hf_worker_turns *turns; /* NULL before the first job of a client */
    bool is_closing;
};

/* Starts the thread now, if the node must not run without it. */
HF_MUST_CHECK int hf_worker_open(struct hf_env *env, struct hf_worker *w);
void hf_worker_submit(struct hf_env *env, struct hf_worker *w, struct hf_job *job);
/* Takes back a job of a client, without any callback. Returns false if it has begun, or its account is 0. */
HF_MUST_CHECK bool hf_worker_cancel(struct hf_worker *w, struct hf_job *job);
/* Completes all jobs, as executor_close does. Those that still wait for the thread run on the caller's. */
void hf_worker_close(struct hf_worker *w);

#endif
