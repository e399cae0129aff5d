"""Moves from Kafka, and topics that are being imported."""
from defects import defect

TOPICS, RECORDS = "src/tool/import/kafka_topics.c", "src/tool/import/kafka_records.c"
OPENED = "cluster/kafka_import test_a_move_keeps_the_topics_that_it_has_opened"
INTERRUPTED = "cluster/kafka_import test_compacted_topics_that_change_during_an_interruption"

defect("move-ends-at-stable-offset", "R440", "a copy seems complete although an open transaction hides records",
       ("src/tool/import/kafka_catalog.c", "read_offsets(m, m->uncommitted_client, END)",
        "read_offsets(m, $move-ends-at-stable-offset ? m->client : m->uncommitted_client, END)"),
       case="cluster/kafka_import test_every_step_notices_an_open_transaction")

defect("move-replaces-opened-topic", "R441", "--follow --replace deletes a topic that its move has opened",
       (TOPICS, "        } else if (was_opened(t)) {",
        "        } else if (was_opened(t) && !($move-replaces-opened-topic && m->options->follow.replaces)) {"),
       (TOPICS, "        if (t->is_skipped || !was_opened(t))\n",
        "        if (t->is_skipped || !was_opened(t) ||\n"
        "            ($move-replaces-opened-topic && m->options->follow.replaces))\n"),
       case=OPENED)

defect("cut-over-trusts-rehearsal", "R442", "a cut-over skips an opened topic whose source has received more records",
       (TOPICS, "        if (!m->is_incomplete && ends !=",
        "        if (!$cut-over-trusts-rehearsal && !m->is_incomplete && ends !="), case=OPENED)

defect("later-record-excuses-both", "R443", "a later record of one side excuses a value that the other side has lost",
       ("src/tool/import/kafka_keys.c", "!(key->later_sides & (1u << older)))",
        "!(key->later_sides & ($later-record-excuses-both ? 3u : 1u << older)))"),
       case="test_kafka_keys test_the_result_is_independent_of_the_memory")

defect("later-records-are-not-read", "R443", "a comparison reports a value that a later record has replaced",
       ("src/tool/import/kafka_compare.c", "    if (w->m->is_incomplete || !p->has_singles)\n",
        "    if (w->m->is_incomplete || !p->has_singles || $later-records-are-not-read)\n"),
       case="cluster/kafka_import test_verify_compares_the_last_value_of_each_key")

defect("copy-continues-in-doubt", "R444", "a copy continues although its compacted source may have been created again",
       (RECORDS, "    if (p->trust == KAFKA_TRUSTED)\n",
        "    if (p->trust == KAFKA_TRUSTED && !$copy-continues-in-doubt)\n"), case=INTERRUPTED)

defect("copy-misses-tombstones", "R445", "a key stays alive in a copy after the source has removed its tombstone",
       (RECORDS, "    return t->is_compacted && absent_ms >= kept_ms",
        "    return !$copy-misses-tombstones && t->is_compacted && absent_ms >= kept_ms"), case=INTERRUPTED)

defect("retention-during-import", "R637", "retention trims the topics of a tenant that is being imported",
       ("src/shard/broker/agenda.c", "    if (a->type->realms == HF_AGENDA_LIVE_AND_HIDDEN)\n",
        "    if (a->type->realms == HF_AGENDA_LIVE_AND_HIDDEN || $retention-during-import)\n"),
       case="cluster/tenant_duties test_r637_retention_begins_when_a_hidden_realm_becomes_live")
