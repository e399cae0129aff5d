/* kafka_absent.c: replaces the other files for kafka:// in a build without the header of librdkafka. */
#include "import/internal.h"
#include "import/live.h"

int import_kafka_run(struct hf_tool *tool, const struct import_live *live, const struct import_plan *plan,
                     const char *url)
{
    (void)tool;
    (void)live;
    (void)plan;
    (void)url;
    return hf_tool_fail(HF_TOOL_FAILED, "an import from Kafka needs librdkafka, which this program was built without");
}
