/* kafka_transactions.c: finds the open transactions of the source. One of them hides all later records of its
 * partition, including those of other producers. See kafka.h. */
#include "import/kafka.h"

#include <inttypes.h>

#define POLL_MS    250u
#define TEXT_BYTES 512
#define OPEN_TEXT  "topic %s has an open transaction at offset %" PRId64 " of partition %" PRIu32

struct cursor {
    size_t topic;
    uint32_t next;
};

/* Returns the next partition with an open transaction, or NULL. */
static const struct kafka_partition *next_open(const struct kafka_move *m, struct cursor *at)
{
    for (; at->topic < m->n_topics; at->topic++, at->next = 0) {
        const struct kafka_topic *t = &m->topics[at->topic];

        while (!t->is_skipped && at->next < t->n_partitions) {
            const struct kafka_partition *p = &t->partitions[at->next++];

            if (p->is_known && p->source.end < p->high)
                return p;
        }
    }
    return NULL;
}

static void describe(const struct kafka_move *m, struct cursor at, char *text, size_t size)
{
    const struct kafka_topic *t = &m->topics[at.topic];

    snprintf(text, size, OPEN_TEXT, t->name, t->partitions[at.next - 1].source.end, at.next - 1);
}

bool kafka_has_old_transactions(const struct kafka_move *m)
{
    struct cursor at = {0};

    for (const struct kafka_partition *p; (p = next_open(m, &at)) != NULL;)
        if (p->source.end < p->watch.first_high)
            return true;
    return false;
}

bool kafka_await_transactions(struct kafka_move *m, uint64_t ms, void (*report)(struct kafka_move *m, const char *text))
{
    struct cursor at = {0};
    char text[TEXT_BYTES];

    for (uint64_t end_ms = hf_tool_now_ms() + ms; kafka_has_old_transactions(m) && hf_tool_now_ms() < end_ms;) {
        if (!m->im.plan->is_quiet && !kafka_note(m, "waiting"))
            hf_tool_error("waiting for open transactions of the source");
        if (!kafka_pause(m, POLL_MS) || !kafka_read_ranges(m))
            return false;
    }
    for (const struct kafka_partition *p; (p = next_open(m, &at)) != NULL;) {
        if (p->source.end < p->watch.first_high) {
            describe(m, at, text, sizeof text);
            report(m, text);
        }
    }
    return true;
}

void kafka_warn_of_transaction(struct kafka_move *m, const char *text)
{
    kafka_warn(m, "%s; no later record of that partition can be copied until it ends", text);
}

void kafka_watch_transactions(struct kafka_move *m, uint64_t ms)
{
    struct cursor at = {0};
    char text[TEXT_BYTES];

    for (const struct kafka_partition *p; (p = next_open(m, &at)) != NULL;) {
        m->lag += (uint64_t)(p->high - p->source.end);
        if (p->watch.read_ms - p->watch.since_ms >= ms) {
            describe(m, at, text, sizeof text);
            kafka_warn_of_transaction(m, text);
        }
    }
}

void kafka_find_transactions(struct kafka_move *m)
{
    struct cursor at = {0};

    if (next_open(m, &at))
        describe(m, at, m->busy, sizeof m->busy);
}
