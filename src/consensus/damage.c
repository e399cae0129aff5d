/* damage.c: a running member whose journal is damaged. */
#include "consensus/internal.h"

#include <inttypes.h>
#include <stdio.h>

/* Both files are replaced by a rename, so any thread may read them while they are written. */
static int check_small_files(void *data, char *why, size_t why_size)
{
    const struct hf_consensus *c = data;
    struct hf_identity identity;
    struct hf_marker marker = {0};
    int rc = hf_identity_load(c->env->fs, c->dir, &identity, why, why_size);

    if (rc == 0)
        rc = hf_marker_load(c->env->fs, c->dir, &marker, why, why_size);
    hf_marker_free(&marker);
    return rc == HF_E_NOENT ? HF_E_CORRUPT : rc;
}

void hf_consensus_check_log(struct hf_consensus *c, struct hf_log_check *check)
{
    check->check_more = check_small_files;
    check->more_data = c;
    hf_journal_check(c->journal, check);
}
