/* rows.c: the commands of topics. */
#include "topic/handlers.h"

#include "command/budget.h"
#include "command/rows.h"
#include "topic/ops.h"

#define PREFIX "topic:"

static void visit_each(const struct hf_args *args, const struct hf_inside *inside, uint32_t first, uint32_t step,
                       unsigned access)
{
    for (uint32_t i = first; i < args->n; i += step)
        if ((i == first || !hf_slice_eq(args->at[i], args->at[i - step])) &&
            !hf_broker_visit(inside, PREFIX, args->at[i], access))
            return;
}

#define VISIT(name, first, step, access)                                                                               \
    static void name(const struct hf_args *args, const struct hf_inside *inside)                                       \
    {                                                                                                                  \
        visit_each(args, inside, first, step, access);                                                                 \
    }
#define ONCE args->n

VISIT(visit_produce, 1, ONCE, HF_ACCESS_WRITE)
VISIT(visit_client_fetch, 1, ONCE, HF_ACCESS_READ)
VISIT(visit_changed, 2, ONCE, HF_ACCESS_READ | HF_ACCESS_WRITE)
VISIT(visit_described, 2, ONCE, HF_ACCESS_READ)
VISIT(visit_append, 1, 4, HF_ACCESS_WRITE)
VISIT(visit_fetch, 5, 4, HF_ACCESS_READ)

/* Rules that deny the deletion or the creation of a topic also deny its replacement. */
static void visit_replace(const struct hf_args *args, const struct hf_inside *inside)
{
    struct hf_slice words[] = {args->at[0], hf_slice_str("DELETE"), args->at[2]};
    const struct hf_args part = {.at = words, .n = 3};

    visit_changed(args, inside);
    if (!inside->on_command || !inside->on_command(inside->data, &part))
        return;
    words[1] = hf_slice_str("CREATE");
    (void)inside->on_command(inside->data, &part);
}

#define PLAN(name, first, format)                                                                                      \
    static TOPIC_PLAN(name)                                                                                            \
    {                                                                                                                  \
        return plan_words(plan, args, first, format);                                                                  \
    }

PLAN(plan_append, 1, "bifb")
PLAN(plan_names, 1, "b")
PLAN(plan_delete, 2, "b")
PLAN(plan_trim_many, 1, "bii")
PLAN(plan_retain, 1, "iiiii")
PLAN(plan_producer_expire, 1, "ii")
PLAN(plan_compact_step, 1, "iiiibb")
PLAN(plan_compact_end, 1, "iiiiif")

/* A full disk must not prevent a shorter retention. */
static bool adds_partitions(const struct hf_args *args)
{
    for (uint32_t i = 3; i < args->n; i++)
        if (hf_arg_is(args, i, "PARTITIONS"))
            return true;
    return false;
}

#define WRITES(op_, flags_, plan_, apply_)                                                                             \
    .op = (op_), .level = HF_LEVEL_TOPICS, .flags = HF_CMD_WRITE | HF_CMD_TENANT | (flags_), .plan = (plan_),          \
    .apply = (apply_)

#define READS(flags_, read_) .level = HF_LEVEL_TOPICS, .flags = HF_CMD_READ | HF_CMD_TENANT | (flags_), .read = (read_)

#define DOC(complexity, args, summary) HF_DOC(HF_GROUP_TOPIC, "0.3.0", complexity, args, summary)
#define INTERNAL(name_, arity_, for_)                                                                                  \
    .name = (name_), .arity = (arity_), .stands_for = (for_), .doc.group = HF_GROUP_TOPIC
#define RETAGS(name_, arity_, op_, plan_, apply_)                                                                      \
    INTERNAL(name_, arity_, NULL), .op = (op_), .level = HF_LEVEL_ISOLATION,                                           \
        .flags = HF_CMD_WRITE | HF_CMD_NO_MULTI | HF_CMD_COMMON, .plan = (plan_), .apply = (apply_)
#define AUDITED .audit = {HF_AUDIT_TOPICS, 2, 1, 0, false}

static const struct hf_command subcommands[] = {
    {.name = "hf.topic|create",
     .arity = -3,
     WRITES(OP_CREATE, HF_CMD_DENYOOM | HF_CMD_COMMON, topic_plan_change, topic_apply_create),
     .visit = visit_changed,
     AUDITED,
     DOC("O(N) for N partitions", "topic:string [PARTITIONS partitions:integer] [SET (name:string value:string)]...",
         "Creates a topic, with settings such as retention.ms. Returns a TOPICEXISTS error if it exists.")},
    {.name = "hf.topic|alter",
     .arity = -5,
     WRITES(OP_ALTER, HF_CMD_DENYOOM | HF_CMD_COMMON, topic_plan_change, topic_apply_alter),
     .may_grow = adds_partitions,
     .visit = visit_changed,
     AUDITED,
     DOC("O(N) for N new partitions",
         "topic:string [PARTITIONS partitions:integer] [SET (name:string value:string)]... [RESET setting:string]...",
         "Increases the number of partitions of a topic, changes its settings, or restores their defaults "
         "(* for all).")},
    {.name = "hf.topic|delete",
     .arity = 3,
     WRITES(OP_DELETE, HF_CMD_COMMON, plan_delete, topic_apply_delete),
     .visit = visit_changed,
     .categories = HF_CATEGORY_DANGEROUS,
     AUDITED,
     DOC("O(N) for N partitions and segments", "topic:string",
         "Deletes a topic with its records and committed offsets. Returns 1, or 0 if it did not exist.")},
    {.name = "hf.topic|trim",
     .arity = 5,
     WRITES(OP_TRIM, 0, topic_plan_trim, topic_apply_trim),
     .placing = &topic_placing_partition,
     .visit = visit_changed,
     .categories = HF_CATEGORY_DANGEROUS,
     AUDITED,
     DOC("O(N) for N segments removed", "topic:string partition:integer (offset:integer | END)",
         "Deletes the records of a partition before an offset, and returns its first offset.")},
    {.name = "hf.topic|restore",
     .arity = -5,
     WRITES(OP_RESTORE, HF_CMD_DENYOOM | HF_CMD_ADMIN | HF_CMD_NO_MULTI, topic_plan_restore, topic_apply_restore),
     .placing = &topic_placing_partition,
     .visit = visit_changed,
     .categories = HF_CATEGORY_DANGEROUS,
     DOC("O(N) in the size of the batches", "topic:string partition:integer offset:integer [batches:string] [GAP]",
         "For holdfast import. Appends record batches with their original offsets to a partition that ends at offset, "
         "or without batches advances an empty partition to it. With GAP, the offsets before the first batch do "
         "not count as lag. Returns the new end.")},
    {.name = "hf.topic|replace",
     .arity = -5,
     .op = OP_REPLACE,
     .level = HF_LEVEL_GAPS,
     .flags = HF_CMD_WRITE | HF_CMD_DENYOOM | HF_CMD_COMMON | HF_CMD_ADMIN | HF_CMD_NO_MULTI | HF_CMD_TENANT,
     .plan = topic_plan_replace,
     .apply = topic_apply_replace,
     .visit = visit_replace,
     .categories = HF_CATEGORY_DANGEROUS,
     .audit = {HF_AUDIT_TOPICS, 2, 2, 0, false},
     HF_DOC(
         HF_GROUP_TOPIC, "0.5.0", "O(N) for N partitions and segments",
         "topic:string (APPLY | CHECK) ends:string [PARTITIONS partitions:integer] [SET (name:string value:string)]...",
         "For holdfast import. Deletes a topic if it exists, and creates an empty one whose new records continue its "
         "offsets. ends is empty, or has a lower limit for each partition in 8 bytes, little-endian. CHECK changes "
         "nothing. It also needs the permissions for DELETE and CREATE.")},
    {.name = "hf.topic|list",
     .arity = 2,
     READS(0, topic_read_list),
     DOC("O(N log N) for N topics", "", "Returns the names of the topics that the user may read or write, in order.")},
    {.name = "hf.topic|describe",
     .arity = 3,
     READS(0, topic_read_describe),
     .placing = &topic_placing_whole,
     .visit = visit_described,
     DOC("O(N) for N partitions", "topic:string",
         "Returns a map that describes a topic: name, id, partitions, bytes, settings, and as overrides the names of "
         "the settings that were given. With several shards, it also has the slots of the partitions.")},
    {.name = "hf.topic|offsets",
     .arity = 3,
     READS(0, topic_read_partitions),
     .placing = &topic_placing_whole,
     .visit = visit_described,
     DOC("O(N) for N partitions", "topic:string",
         "Returns a map for each partition: partition, first offset, stable offset (the start of the oldest open "
         "transaction), end and bytes. With several shards, it also has the slot and the shard. If restores "
         "have left gaps in the offsets, gaps has the first offset and the end of each. If the next record will follow "
         "a gap, next is its offset.")},
    {.name = "hf.topic|seek",
     .arity = 4,
     READS(HF_CMD_NO_MULTI, topic_read_seek),
     .placing = &topic_placing_whole,
     .visit = visit_described,
     DOC("O(N) for N partitions and segments", "topic:string milliseconds:unix-time",
         "Returns for each partition the offset of the first record with this or a later timestamp, or else its end.")},
    HF_ROW_HELP("hf.topic", HF_GROUP_TOPIC),
    {.name = NULL},
};

const struct hf_command hf_topic_commands[] = {
    {.name = "hf.topic",
     .arity = -2,
     .subcommands = subcommands,
     DOC("Depends on the subcommand", "", "Manages topics, which Redis and Kafka clients share.")},
    {.name = "hf.produce",
     .arity = -3,
     WRITES(OP_PRODUCE, HF_CMD_DENYOOM | HF_CMD_FAST, topic_plan_produce, topic_apply_produce),
     .placing = &topic_placing_produce,
     .visit = visit_produce,
     .weigh = hf_weigh_payload,
     DOC("O(1)",
         "topic:string [KEY key:string] [PARTITION partition:integer] [TIMESTAMP milliseconds:unix-time] "
         "[HEADER (name:string text:string)]... (VALUE value:string | TOMBSTONE)",
         "Appends a record to a topic, and returns its partition and offset. A key selects the same partition as in "
         "Kafka's Java client. An absent topic is created, unless topic-auto-create is off or there are several "
         "shards.")},
    {.name = "hf.fetch",
     .arity = -4,
     READS(HF_CMD_NO_MULTI, topic_read_client_fetch),
     .placing = &topic_placing_fetch,
     .waits = topic_client_fetch_waits,
     .visit = visit_client_fetch,
     DOC("O(N) in the size of the records returned",
         "topic:string (partition:integer (offset:integer | FIRST | END))... [COUNT count:integer] "
         "[BLOCK milliseconds:integer] [UNCOMMITTED]",
         "Returns up to count records (default 100) of each partition from an offset on, and can wait for them. "
         "Records of open and aborted transactions are returned only with UNCOMMITTED. With several shards, the "
         "partitions must have one slot.")},
    {.name = NULL},
};

/* The front checks the rights for each topic of a request. Only the rows for records have them checked again. */
const struct hf_command hf_topic_internal_commands[] = {
    {INTERNAL("_produce", -1, "hf.produce"), WRITES(OP_APPEND, HF_CMD_DENYOOM, plan_append, topic_apply_append),
     .visit = visit_append},
    {INTERNAL("_producer-init", 1, "hf.produce"),
     WRITES(OP_PRODUCER_INIT, HF_CMD_COMMON, plan_names, topic_apply_producer_init)},
    {INTERNAL("_producer-expire", -3, NULL),
     WRITES(OP_PRODUCER_EXPIRE, 0, plan_producer_expire, topic_apply_producer_expire)},
    {INTERNAL("_topic-create", -2, "hf.topic|create"),
     WRITES(OP_CREATE_MANY, HF_CMD_DENYOOM | HF_CMD_COMMON, topic_plan_create_many, topic_apply_create_many)},
    {INTERNAL("_topic-ensure", -1, "hf.produce"),
     WRITES(OP_ENSURE, HF_CMD_DENYOOM | HF_CMD_COMMON, plan_names, topic_apply_ensure)},
    {INTERNAL("_topic-grow", -2, "hf.topic|alter"),
     WRITES(OP_GROW_MANY, HF_CMD_DENYOOM | HF_CMD_COMMON, topic_plan_grow_many, topic_apply_grow_many)},
    {INTERNAL("_topic-alter", -2, "hf.topic|alter"),
     WRITES(OP_ALTER_MANY, HF_CMD_COMMON, topic_plan_alter_many, topic_apply_alter_many)},
    {INTERNAL("_topic-delete", -1, "hf.topic|delete"),
     WRITES(OP_DELETE_MANY, HF_CMD_COMMON, plan_names, topic_apply_delete_many)},
    {RETAGS("_topic-hold", 2, OP_HOLD, topic_plan_retag, topic_apply_hold)},
    {RETAGS("_topic-retag", 3, OP_RETAG, topic_plan_retag, topic_apply_retag)},
    {RETAGS("_topic-release", 2, OP_RELEASE, plan_names, topic_apply_release)},
    {INTERNAL("_topic-unused", 2, NULL), .level = HF_LEVEL_TOPICS, .flags = HF_CMD_READ | HF_CMD_NO_MULTI,
     .read = topic_read_unused},
    {INTERNAL("_topic-trim", -1, "hf.topic|trim"), WRITES(OP_TRIM_MANY, 0, plan_trim_many, topic_apply_trim_many)},
    {INTERNAL("_topic-retain", -6, NULL), WRITES(OP_RETAIN, HF_CMD_NO_MULTI, plan_retain, topic_apply_retain)},
    {INTERNAL("_compact-blocks", 5, NULL), READS(HF_CMD_NO_MULTI, topic_read_compact_blocks)},
    {INTERNAL("_compact-step", 7, NULL),
     WRITES(OP_COMPACT_STEP, HF_CMD_NO_MULTI | HF_CMD_DENYOOM, plan_compact_step, topic_apply_compact_step)},
    {INTERNAL("_compact-end", 7, NULL),
     WRITES(OP_COMPACT_END, HF_CMD_NO_MULTI, plan_compact_end, topic_apply_compact_end)},
    {INTERNAL("_topic-settings", -1, "hf.topic|describe"), READS(0, topic_read_settings)},
    {INTERNAL("_broker-settings", -1, "config|get"), .level = HF_LEVEL_DEFAULTS, .flags = HF_CMD_READ,
     .read = topic_read_broker_settings},
    {INTERNAL("_broker-alter", -2, "config|set"), .op = OP_ALTER_BROKER, .level = HF_LEVEL_DEFAULTS,
     .flags = HF_CMD_WRITE | HF_CMD_NO_MULTI | HF_CMD_COMMON, .plan = topic_plan_alter_many,
     .apply = topic_apply_alter_broker},
    {INTERNAL("_partition-sizes", -1, "hf.topic|describe"), READS(HF_CMD_NO_MULTI, topic_read_sizes)},
    {INTERNAL("_partition-producers", -1, "hf.topic|describe"), READS(HF_CMD_NO_MULTI, topic_read_producers)},
    {INTERNAL("_topic-places", -1, NULL), READS(HF_CMD_NO_MULTI, topic_read_places)},
    {INTERNAL("_partitions", -1, NULL), READS(HF_CMD_NO_MULTI, topic_read_ranges)},
    {INTERNAL("_metadata", -2, NULL), READS(0, topic_read_metadata)},
    {INTERNAL("_fetch", -5, "hf.fetch"), READS(HF_CMD_NO_MULTI, topic_read_fetch), .waits = topic_fetch_waits,
     .visit = visit_fetch},
    {INTERNAL("_offsets", -2, NULL), READS(HF_CMD_NO_MULTI, topic_read_offsets)},
    {.name = NULL},
};
