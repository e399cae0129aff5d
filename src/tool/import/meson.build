sources = files(
  'aof.c',
  'aof_format.c',
  'catalog.c',
  'dump.c',
  'files.c',
  'import.c',
  'kafka_keys.c',
  'keys.c',
  'large.c',
  'link.c',
  'live.c',
  'offsets.c',
  'operand.c',
  'rdb.c',
  'report.c',
  'resume.c',
  'same_topic.c',
  'scratch.c',
  'source.c',
  'sql_target.c',
  'state.c',
  'stream.c',
  'table.c',
  'table_add.c',
  'table_rows.c',
  'table_schema.c',
  'table_sql.c',
  'tables.c',
  'tenant.c',
  'topic.c',
  'topic_check.c',
  'topic_ends.c',
)
# librdkafka is not linked: only its header is needed.
if cc.has_header_symbol('librdkafka/rdkafka.h', 'rd_kafka_ListConsumerGroups')
  sources += files(
    'kafka_catalog.c',
    'kafka_check.c',
    'kafka_compare.c',
    'kafka_groups.c',
    'kafka_move.c',
    'kafka_read.c',
    'kafka_records.c',
    'kafka_report.c',
    'kafka_retention.c',
    'kafka_source.c',
    'kafka_topics.c',
    'kafka_transactions.c',
    'kafka_verify.c',
    'librdkafka.c',
  )
else
  warning('the header of librdkafka 2.0 or later was not found, so holdfast cannot import from Kafka')
  sources += files('kafka_absent.c')
endif
import_lib = static_library('hf_import', sources, dependencies: tool_deps)
tool_libs += [import_lib]
