/* sweep.c: visits all partitions for a duty of the leader, a limited number in each read. */
#include "topic/handlers.h"

void sweep_begin(struct sweep *sweep, struct hf_store *s, int64_t now_ms, struct hf_slice cursor, uint32_t n_max)
{
    struct hf_reader in = hf_reader(cursor);

    *sweep = (struct sweep){.store = s, .now_ms = now_ms, .due_ms = INT64_MAX, .n_left = n_max};
    sweep->retention_ms = hf_topic_cluster_number(s, HF_DEFAULT_RETENTION_MS);
    sweep->retention_bytes = hf_topic_cluster_number(s, HF_DEFAULT_RETENTION_BYTES);
    if (cursor.len != 0) {
        sweep->id = hf_read_u64(&in);
        sweep->index = hf_read_u32(&in);
        sweep->due_ms = hf_payload_int64(&in);
    }
}

bool sweep_next(struct sweep *sweep, bool (*wants)(const struct topic *t), struct partition *out)
{
    struct topic *t = &sweep->topic;

    while (sweep->n_left != 0 && !sweep->is_done) {
        sweep->n_left--;
        if (t->id == 0 || t->id != sweep->id) {
            sweep->is_done = !topic_next(sweep->store, sweep->id, t);
            if (sweep->is_done)
                break;
            settings_extend_retention(sweep->store, t, sweep->retention_ms, sweep->retention_bytes);
            sweep->index = t->id == sweep->id ? sweep->index : 0;
            sweep->id = t->id;
        }
        if (sweep->index >= t->n_partitions || (wants != NULL && !wants(t))) {
            sweep->id++;
            sweep->index = 0;
        } else if (partition_get_owned(sweep->store, t, sweep->index++, out)) { /* R304 */
            return true;
        }
    }
    return false;
}

bool sweep_is_due(struct sweep *sweep, int64_t since_ms, int64_t duration_ms)
{
    int64_t time_ms = duration_ms > INT64_MAX - since_ms ? INT64_MAX : since_ms + duration_ms;

    if (time_ms > sweep->now_ms && time_ms < sweep->due_ms)
        sweep->due_ms = time_ms;
    return time_ms <= sweep->now_ms;
}

void sweep_reply_cursor(const struct sweep *sweep, struct hf_reply *out)
{
    uint8_t cursor[20];

    hf_store_u64(cursor, sweep->id);
    hf_store_u32(cursor + 8, sweep->index);
    hf_store_u64(cursor + 12, (uint64_t)sweep->due_ms);
    hf_reply_bulk(out, hf_slice(cursor, sweep->is_done ? 0 : sizeof cursor));
}
