/* hold.c: see hold.h. */
#include "datadir/hold.h"

#include "base/mem.h"
#include "datadir/identity.h"
#include "entry/level.h"
#include "journal/journal.h"

#include <stdio.h>

#define LINEAGE_BYTES_MAX (64u << 10)

struct last_term {
    uint64_t term;
    bool is_random; /* its first entry */
};

/* The file describes the entries before the marker, and ends with a term and the hash of its first entry. Release 0.5.0
 * leaves it as it was. */
static struct last_term read_lineage(struct hf_fs *fs, const char *dir)
{
    char *path = hf_asprintf("%s/lineage", dir), why[256];
    struct hf_marker marker = {0};
    struct last_term last = {0};
    uint8_t *bytes = NULL;
    size_t n = 0;

    if (hf_fs_read_small(fs, path, LINEAGE_BYTES_MAX, &bytes, &n) == 0 && n >= 16 &&
        hf_marker_load(fs, dir, &marker, why, sizeof why) == 0 && hf_load_u64(bytes + n - 16) >= marker.term)
        last = (struct last_term){hf_load_u64(bytes + n - 16), hf_load_u64(bytes + n - 8) != 0};
    hf_marker_free(&marker);
    hf_free(bytes);
    hf_free(path);
    return last;
}

static int note_entry(void *data, struct hf_log_entry *e)
{
    struct last_term *last = data;

    if (e->term > last->term)
        *last = (struct last_term){e->term, e->type == HF_ENTRY_BARRIER && e->len == 8 && hf_load_u64(e->data) != 0};
    return 0;
}

int hf_hold_check(struct hf_fs *fs, const char *dir, char *why, size_t why_size)
{
    struct hf_journal_state state;
    struct hf_identity id;
    struct last_term last;
    char *path, reason[256] = "";
    int rc;

    if (hf_identity_load(fs, dir, &id, reason, sizeof reason) != 0 || !hf_level_was_held(id.level))
        return 0;
    last = read_lineage(fs, dir);
    path = hf_asprintf("%s/journal", dir);
    rc = hf_journal_look(fs, path, &state, note_entry, &last, reason, sizeof reason);
    hf_free(path);
    if (last.is_random) {
        snprintf(why, why_size, "%s: " HF_LEVEL_UNFINALIZED_TEXT, dir);
        return HF_E_VERSION;
    }
    if (rc != 0)
        snprintf(why, why_size, "cannot determine whether an upgrade is held: %s", reason);
    return rc;
}
