"""holdfast recover --before and --shard, and a second cluster with the same id."""
from defects import defect

DISCARD, SHARD, STATE = (f"src/tool/data/{name}.c" for name in ("discard", "recover_shard", "recover_state"))
SOURCES = "cluster/shards_restore test_backups_and_empty_shards_reuse_no_token_or_offset"
SEVERAL = "cluster/shards_restore test_several_shards_return_at_new_and_former_addresses"

defect("recovery-discards-a-split", "R391", "recover --before discards the entry of a split",
       (DISCARD, "    if (s.found < d->index)\n", "    if (s.found < d->index || $recovery-discards-a-split)\n"),
       case="cluster/fatal_entry test_a_recovery_does_not_go_back_across_a_split")

defect("recovery-forgets-its-index", "R392", "a plain recovery continues an interrupted recover --before",
       (DISCARD, "summary->is_unfinished ? read_intent(",
        "summary->is_unfinished && !($recovery-forgets-its-index && d->index == 0) ? read_intent("),
       case="cluster/fatal_entry test_an_interrupted_recovery_discards_acknowledged_writes_and_fences_their_clients")

defect("restore-repeats-generation", "R480", "a shard that is restored twice begins at the same index",
       (SHARD, "        note_index(r, r->map->shards[k].generation * HF_OFFLINE_INDEX_STEP);\n",
        "        if (!$restore-repeats-generation)\n"
        "            note_index(r, r->map->shards[k].generation * HF_OFFLINE_INDEX_STEP);\n"), case=SOURCES)

defect("restored-map-replays-changes", "R481", "a restored shard applies old changes of the common log to a newer map",
       (STATE, "    hf_common_detach(s);\n", "    if (!$restored-map-replays-changes)\n        hf_common_detach(s);\n"),
       case=SOURCES)

defect("restore-keeps-transactions", "R482", "a shard that is restored from its ancestor keeps open transactions",
       (STATE, "    if (!hf_stored_is_sharded(a->store) || hf_stored_shard(a->store) != shard)\n",
        "    if (!$restore-keeps-transactions &&\n"
        "        (!hf_stored_is_sharded(a->store) || hf_stored_shard(a->store) != shard))\n"),
       case=SOURCES)

defect("empty-shard-admits-anyone", "R483", "an empty shard serves clients as `default` before it has the passwords",
       (STATE, "    if (is_empty) ", "    if (is_empty && !$empty-shard-admits-anyone) "), case=SEVERAL)

defect("restore-takes-other-history", "R484", "a shard is restored from the history of a second cluster",
       (SHARD, "    for (uint32_t i = 1; code == HF_TOOL_OK && !is_chosen &&",
        "    for (size_t i = 0; $restore-takes-other-history && code == HF_TOOL_OK && i < source.lineage.n; i++) {\n"
        "        if (is_chosen || source.lineage.at[i].is_sharded)\n            continue;\n"
        "        from->history = strcpy(name, source.lineage.at[i].name);\n        is_chosen = true;\n    }\n"
        "    for (uint32_t i = 1; code == HF_TOOL_OK && !is_chosen &&"),
       case="cluster/shards_restore test_the_archive_restores_a_shard_and_continues")

defect("second-cluster-serves", "R485", "founders with empty disks keep serving the slots of running shards",
       ("src/raft/members/duplicate.c", "d->is_stopping || hf_members_has_map(c))",
        "d->is_stopping || hf_members_has_map(c) || $second-cluster-serves)"),
       case="cluster/shards_restore test_old_nodes_stop_only_a_second_cluster")

defect("hello-displaces-a-shard", "R487", "the generation of a hello counts before both sides have admitted the link",
       ("src/shard/mesh/admit.c", "    o = hf_mesh_other(m, theirs->shard);\n    if (memcmp(",
        "    if ($hello-displaces-a-shard)\n        hf_mesh_accept(m, theirs);\n"
        "    o = hf_mesh_other(m, theirs->shard);\n    if (memcmp("),
       case="test_mesh a_hello_alone_displaces_no_shard")
