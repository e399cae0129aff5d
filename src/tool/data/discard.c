/* discard.c: see discard.h. DIR/discarding has the index, and counts only while the recovery is unfinished. */
#include "data/discard.h"

#include "base/crashpoint.h"
#include "base/mem.h"
#include "base/util.h"
#include "command/carrier.h"
#include "common/peek.h"
#include "map/ownership.h"
#include "placement/fork.h"
#include "placement/step.h"

#include <inttypes.h>
#include <stdio.h>

#define REFUSE(d, ...) (snprintf((d)->node.why, sizeof(d)->node.why, __VA_ARGS__), HF_E_INVALID)

/* ---- splits (R391) -------------------------------------------------------------------------------- */

/* Finds the last entry at which the shard has given slots to a child, or has begun as one. The end of a split may be
 * discarded in the parent, which learns it again as after any recovery. */
struct search {
    uint32_t shard;
    uint64_t index, found;
    int64_t version;
    bool has_slots, is_served[HF_KEY_SLOTS];
};

static void follow_map(void *data, struct hf_slice map)
{
    struct search *s = data;
    const uint8_t *end = map.len != 0 ? memchr(map.ptr, '\n', map.len) : NULL;
    bool had_slots = s->has_slots;
    int64_t version;

    if (!end || !hf_parse_int64(hf_slice(map.ptr, (size_t)(end - map.ptr)), &version) || version <= s->version)
        return; /* a batch may be repeated */
    s->version = version;
    for (uint32_t slot = 0; slot < HF_KEY_SLOTS; slot++) {
        bool is_served = hf_map_decode_ownership(map, s->shard, slot) == HF_OWNED;

        if (is_served ? !had_slots : s->is_served[slot])
            s->found = s->index;
        s->is_served[slot] = is_served;
        s->has_slots = s->has_slots || is_served;
    }
}

static int search_entry(void *data, struct hf_log_entry *e)
{
    struct search *s = data;
    struct hf_entry_reader reader;
    struct hf_slice payload;
    uint16_t op;

    if (e->type != HF_ENTRY_COMMAND || hf_entry_decode(&reader, hf_slice(e->data, e->len)) != 0)
        return 0;
    s->index = e->index;
    while (hf_entry_next(&reader, &op, &payload)) {
        if (op == HF_OP_IN) {
            struct hf_reader in = hf_reader(payload);

            (void)hf_carrier_read(&in);
            op = hf_read_u16(&in);
            payload = hf_read_slice(&in);
        }
        if (op == HF_OP_SHARD_SPLIT || op == HF_OP_FORK)
            s->found = e->index;
        hf_common_peek_setting(op, payload, HF_SETTING_MAP, follow_map, s);
    }
    return 0;
}

static int check_splits(struct hf_discard *d)
{
    struct search s = {.shard = d->node.shard};
    int rc;

    follow_map(&s, hf_slice_str(d->node.content.map));
    rc = hf_offline_visit_entries(d->node.fs, d->node.path, search_entry, &s);
    if (rc != 0)
        return REFUSE(d, "cannot read %s/journal: %s", d->node.path, hf_strerror(rc));
    if (s.found < d->index)
        return 0;
    return REFUSE(d,
                  "entry %" PRIu64 " belongs to a split, and a recovery cannot go back across it, because another "
                  "shard continues the same log: choose a later entry, or restore the whole cluster",
                  s.found);
}

/* ---- the index ------------------------------------------------------------------------------------ */

static char *intent_path(const struct hf_discard *d)
{
    return hf_asprintf("%s/discarding", d->node.path);
}

static int read_intent(struct hf_discard *d, uint64_t *index)
{
    char *path = intent_path(d);
    uint8_t *bytes = NULL;
    size_t n = 0;
    int rc = hf_fs_read_small(d->node.fs, path, sizeof *index, &bytes, &n);

    if (rc == 0 && n == sizeof *index)
        *index = hf_load_u64(bytes);
    else
        rc = rc == HF_E_NOENT ? 0 : REFUSE(d, "cannot read %s: %s", path, hf_strerror(rc != 0 ? rc : HF_E_CORRUPT));
    hf_free(bytes);
    hf_free(path);
    return rc;
}

int hf_discard_check(struct hf_discard *d, struct hf_fs *fs, const char *dir, const struct hf_offline_summary *summary)
{
    const struct hf_stopped *node = &d->node;
    uint64_t begun = 0;
    int state_rc = hf_stopped_adopt(&d->node, fs, dir, summary);
    int rc = summary->is_unfinished ? read_intent(d, &begun) : 0;

    d->is_saved = begun != 0 && begun == d->index;
    if (rc != 0 || begun == d->index)
        return rc;
    /* Another index is possible as long as the state is still one of the old log. */
    if (begun != 0 && (d->index == 0 || state_rc != 0 || node->stored_index >= begun))
        return REFUSE(d, "an earlier recovery of %s did not finish: repeat it with --before %" PRIu64, dir, begun);
    if (state_rc != 0)
        return state_rc;
    if (d->index > node->last_index)
        return REFUSE(d, "the journal ends at entry %" PRIu64 ": use a member that has entry %" PRIu64,
                      node->last_index, d->index);
    rc = check_splits(d);
    if (rc != 0 || node->stored_index < d->index)
        return rc;
    return REFUSE(d,
                  "the database already contains the entries up to %" PRIu64 ", so this node cannot go back before "
                  "entry %" PRIu64 ": use another member, or holdfast restore --before with an archive%s",
                  node->stored_index, d->index, *node->content.map ? ". No member can go back across a split" : "");
}

char *hf_discard_path(const struct hf_discard *d)
{
    return hf_asprintf("%s/discarded-%" PRIu64, d->node.path, d->index);
}

int hf_discard_begin(struct hf_discard *d)
{
    char *saved, *intent;
    uint8_t bytes[8];
    int rc;

    if (d->is_saved)
        return 0;
    if (d->index == 0)
        return hf_discard_end(d); /* an earlier run may have ended before it changed the identity */
    saved = hf_discard_path(d);
    intent = intent_path(d);
    hf_store_u64(bytes, d->index);
    rc = hf_stopped_save(&d->node, d->index, saved);
    if (rc == 0 && (rc = hf_fs_write_small(d->node.fs, intent, bytes, sizeof bytes)) != 0)
        rc = REFUSE(d, "cannot write %s: %s", intent, hf_strerror(rc));
    hf_crash_point("discard-saved");
    hf_free(saved);
    hf_free(intent);
    return rc;
}

int hf_discard_end(struct hf_discard *d)
{
    char *path = intent_path(d);
    int rc = d->node.fs->unlink(d->node.fs, path);

    if (rc == 0)
        rc = d->node.fs->sync_dir(d->node.fs, d->node.path);
    rc = rc == 0 || rc == HF_E_NOENT ? 0 : REFUSE(d, "cannot delete %s: %s", path, hf_strerror(rc));
    hf_free(path);
    return rc;
}
