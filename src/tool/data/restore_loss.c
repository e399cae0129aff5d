/* restore_loss.c: reports what each shard loses in the restore of a whole cluster. Restore points end when one shard
 * fails, so the others may have much later writes. */
#include "data/restore.h"

#include "base/mem.h"
#include "data/backup_set.h"
#include "tool/times.h"

#include <inttypes.h>

#define HEADING "\nEvery shard returns to that state:\n"
#define ADVICE                                                                                                         \
    "If some shards are still running, keep their later writes: do not start this cluster, and restore only\n"         \
    "the lost shards with holdfast recover --shard N --from SOURCE.\n"

struct loss {
    bool exists;
    uint64_t n_entries;
    int64_t last_ms;
};

/* The indexes of a shard also rise across a recovery. */
static void count_after(const struct hf_archive_catalog *c, uint64_t index, struct loss *loss)
{
    loss->exists = true;
    for (size_t i = 0; i < c->n_spans; i++) {
        const struct hf_archive_span *s = &c->spans[i];

        if (s->last_index <= index)
            continue;
        loss->n_entries += s->last_index - (s->first_index > index ? s->first_index - 1 : index);
        loss->last_ms = s->last_ms > loss->last_ms ? s->last_ms : loss->last_ms;
        index = s->last_index;
    }
}

void hf_restore_print_archive_loss(const struct hf_source *source, const struct hf_cut *cut)
{
    const struct hf_lineage *l = &source->lineage;
    const struct hf_history *first = hf_lineage_find(l, cut->parts[0].moment.catalog->archive.history);
    char time[HF_TIME_SIZE];

    if (!first || !first->is_sharded)
        return;
    printf(HEADING);
    for (uint32_t k = 0; k < HF_SHARDS_MAX; k++) {
        uint64_t index = k < cut->n_parts ? cut->parts[k].moment.index : 0;
        struct loss loss = {0};

        for (const struct hf_history *h = l->at; h < l->at + l->n; h++)
            if (h->catalog && h->cluster == first->cluster && h->place.shard == k)
                count_after(h->catalog, index, &loss);
        if (loss.n_entries != 0)
            printf("  shard %" PRIu32 " loses %" PRIu64 " archived %s after index %" PRIu64 ", up to %s\n", k,
                   loss.n_entries, loss.n_entries == 1 ? "entry" : "entries", index,
                   hf_time_format(loss.last_ms, time));
        else if (loss.exists)
            printf("  shard %" PRIu32 " loses nothing that the archive has\n", k);
    }
    printf("holdfast log prints the writes in those entries.\n" ADVICE);
}

/* A machine may have only the files of its own shards. */
void hf_restore_print_backup_loss(const char *dir)
{
    printf(HEADING);
    for (uint32_t k = 0; k < HF_SHARDS_MAX; k++) {
        char *path = hf_asprintf(HF_SET_FILE, dir, k), why[HF_WHY_BYTES];
        struct hf_backup_info info;

        if (hf_backup_look(path, &info, why, sizeof why) == 0)
            printf("  shard %" PRIu32 " loses all writes after index %" PRIu64 ", of %s\n", k, info.index,
                   info.created_at);
        hf_free(path);
    }
    printf(ADVICE);
}
