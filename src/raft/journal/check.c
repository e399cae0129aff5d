/* check.c: the scrub of an open journal. Each step reads part of one segment on the reader thread, and the last step
 * reads the vote. The journal knows which bytes are synced, so damage at the end is not mistaken for a torn write. */
#include "base/mem.h"
#include "journal/internal.h"

#include <inttypes.h>
#include <stdio.h>

#define CHUNK_BYTES (256u * 1024u)

struct step {
    struct hf_job job;
    struct hf_journal *j;
    struct hf_log_check *check;
    struct hf_jsegment *segment; /* NULL: the last step */
    uint64_t id, salt, end;
    uint64_t vote_sequence; /* that is durable */
    int rc;
};

static int check_header(const struct step *s, struct hf_jwindow *w)
{
    struct hf_jseg_header h;
    int rc = HF_OK;
    const uint8_t *p = hf_jwindow_see(w, 0, HF_JSEG_HEADER_BYTES, &rc);

    if (p == NULL)
        return rc;
    return hf_jseg_decode(&h, p, HF_JSEG_HEADER_BYTES) == HF_OK && h.id == s->id && h.salt == s->salt ? HF_OK
                                                                                                      : HF_E_CORRUPT;
}

/* Advances *at past a good batch. */
static int check_batch(const struct step *s, struct hf_jwindow *w, uint64_t *at)
{
    int rc = HF_OK;
    const uint8_t *p = hf_jwindow_see(w, *at, HF_JBATCH_HEADER_BYTES, &rc);
    uint64_t body = *at + HF_JBATCH_HEADER_BYTES;
    struct hf_jbatch b;
    uint32_t crc = 0;

    if (p == NULL)
        return rc;
    if (hf_jbatch_decode(&b, p, HF_JBATCH_HEADER_BYTES) != HF_OK || b.segment != s->id || b.salt != s->salt ||
        b.offset != *at)
        return HF_E_CORRUPT;
    for (uint64_t done = 0; done < b.body_bytes; done += CHUNK_BYTES) {
        size_t n = b.body_bytes - done < CHUNK_BYTES ? (size_t)(b.body_bytes - done) : CHUNK_BYTES;

        p = hf_jwindow_see(w, body + done, n, &rc);
        if (p == NULL)
            return rc;
        crc = hf_crc32c(crc, p, n);
    }
    if (crc != b.body_crc)
        return HF_E_CORRUPT;
    *at = body + b.body_bytes;
    return HF_OK;
}

static int check_segment(const struct step *s)
{
    struct hf_log_check *c = s->check;
    struct hf_jwindow w = {.fs = s->j->fs, .end = s->end};
    char *path = hf_jfiles_segment_path(s->j->dir, s->id);
    uint64_t begin = c->offset;
    int rc = w.fs->open(w.fs, path, HF_FS_READ, &w.file);

    if (rc == HF_OK) {
        if (c->offset == 0 && (rc = check_header(s, &w)) == HF_OK)
            c->offset = HF_JSEG_HEADER_BYTES;
        while (rc == HF_OK && c->offset < s->end && (c->offset == begin || c->offset - begin < c->bytes_max))
            rc = check_batch(s, &w, &c->offset);
        w.fs->close(w.fs, w.file);
    }
    c->bytes = c->offset - begin;
    if (rc == HF_E_NOENT)
        snprintf(c->why, sizeof c->why, "journal damaged: %s is missing", path);
    else if (rc == HF_E_CORRUPT)
        snprintf(c->why, sizeof c->why, "journal damaged: %s at offset %" PRIu64 ": synced data fails its checksum",
                 path, c->offset);
    else if (rc != HF_OK)
        snprintf(c->why, sizeof c->why, "cannot read %s: %s", path, hf_strerror(rc));
    hf_buf_free(&w.bytes);
    hf_free(path);
    return rc == HF_E_NOENT ? HF_E_CORRUPT : rc;
}

/* One bad slot is not reported: it may be being written, and the other one is current. */
static int check_vote(const struct step *s)
{
    struct hf_log_check *c = s->check;
    char *path = hf_jfiles_path(s->j->dir, "vote");
    struct hf_jvote vote;
    unsigned from;
    int rc = hf_jvote_load(s->j->fs, path, &vote, &from);

    if (rc == HF_E_NOENT || rc == HF_E_CORRUPT || (rc == HF_OK && vote.sequence < s->vote_sequence)) {
        snprintf(c->why, sizeof c->why, "journal damaged: %s does not have the last vote of this node", path);
        rc = HF_E_CORRUPT;
    } else if (rc != HF_OK) {
        snprintf(c->why, sizeof c->why, "cannot read %s: %s", path, hf_strerror(rc));
    }
    hf_free(path);
    return rc;
}

static void run_step(struct hf_job *job)
{
    struct step *s = job->data;
    struct hf_log_check *c = s->check;

    if (s->segment != NULL) {
        s->rc = check_segment(s);
        return;
    }
    s->rc = s->j->vote_file != NULL ? check_vote(s) : HF_OK;
    if (s->rc == HF_OK && c->check_more != NULL)
        s->rc = c->check_more(c->more_data, c->why, sizeof c->why);
}

static void step_done(struct hf_job *job)
{
    struct step *s = job->data;
    struct hf_log_check *c = s->check;
    int rc = atomic_load(&s->j->stopping) ? HF_E_CLOSED : s->rc;

    c->is_done = s->segment == NULL;
    if (s->segment != NULL) {
        if (c->offset >= s->end) {
            c->segment++;
            c->offset = 0;
        }
        s->segment->reads--;
        hf_jsegments_clean(s->j);
    }
    hf_free(s);
    c->cb(c, rc);
}

void hf_journal_check(struct hf_journal *j, struct hf_log_check *c)
{
    struct step *s = hf_calloc(1, sizeof *s);

    if (c->segment == 0) { /* a pass ends where the journal ended at its start, however fast that grows */
        c->last_segment = j->durable_segment;
        c->last_offset = j->durable_offset;
    }
    c->bytes = 0;
    c->why[0] = 0;
    s->job = (struct hf_job){.data = s, .run = run_step, .done = step_done};
    s->j = j;
    s->check = c;
    s->vote_sequence = j->vote.sequence - j->vote_busy;
    for (size_t i = 0; i < j->n_segments && s->segment == NULL; i++)
        if (j->segments[i]->id >= c->segment && j->segments[i]->id <= c->last_segment)
            s->segment = j->segments[i];
    if (s->segment != NULL) {
        s->id = s->segment->id;
        s->salt = s->segment->salt;
        s->end = s->id == c->last_segment ? c->last_offset : s->segment->end;
        s->segment->reads++;
        if (s->id != c->segment) /* the beginning, or that segment was deleted */
            c->offset = 0;
        c->segment = s->id;
    }
    j->env->executor_submit(j->env, j->reader, &s->job);
}
