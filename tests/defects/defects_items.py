"""Lists, sets and sorted sets: elements that are lost, doubled or in another order."""
from defects import defect

LIST = "src/machine/types/list.c"
SET = "src/machine/types/set.c"
ZSET = "src/machine/types/zset.c"
ITEMS = "src/storage/store/items.c"

defect("turning-a-list-loses-one", "", "LMOVE within one list removes the neighbour of the element that it moved",
       (LIST, "    if (hf_slice_eq(from, to))\n        hf_store_list_cut(",
        "    if (hf_slice_eq(from, to) && !$turning-a-list-loses-one)\n        hf_store_list_cut("),
       case="schedules test_i2_a_list_turns_in_place")

defect("pop-leaves-its-element", "", "LPOP and RPOP return the last element but one and leave it there",
       (LIST, "    hf_store_list_cut(cx->store, key, cx->revision, rank, 1);\n}\n",
        "    if (!$pop-leaves-its-element || n != 2)\n"
        "        hf_store_list_cut(cx->store, key, cx->revision, rank, 1);\n}\n"),
       case="schedules test_i2_what_was_popped_is_gone",
       jepsen="--workload list --faults pause")

defect("random-members-by-node", "I2", "each node chooses the member that SPOP removes by itself",
       (SET, "    struct hf_item item;\n    uint64_t rank;\n\n    if (count > sample.n)\n",
        "    struct hf_item item;\n    uint64_t rank;\n\n"
        "    if ($random-members-by-node && hf_defect_is_odd(cx->store))\n        (void)hf_prng_next(&cx->prng);\n"
        "    if (count > sample.n)\n"),
       case="schedules test_i2_random_members_leave_everywhere")

defect("least-is-greatest-after-a-restart", "I3", "a node that was started again takes ZPOPMIN's member from the end",
       ("src/storage/disk/writer.h", "struct hf_writer {\n", "struct hf_writer {\n    bool was_there;\n"),
       ("src/storage/disk/open.c", "        err = configure(r, w, config, is_new);\n",
        "        err = configure(r, w, config, is_new);\n    w->was_there = !is_new;\n"),
       (ITEMS, "    return root && tree_find_rank(s, root, rank, &p) && item_is_live(s, &p.item) && show_item(",
        "    if ($least-is-greatest-after-a-restart && s->writer->was_there && root &&\n"
        "        row_type(root) == HF_TYPE_ZSET &&\n"
        "        rank == 0) {\n"
        "        rank = hf_store_items(s, key) - 1;\n"
        "        root = find_root(s, key);\n    }\n"
        "    return root && tree_find_rank(s, root, rank, &p) && item_is_live(s, &p.item) && show_item("),
       case="schedules test_i3_a_sorted_set_begins_where_it_did_before_a_restart",
       jepsen="--workload zset --faults kill")

defect("raised-score-is-forgotten", "", "what is added to a score is answered and not kept",
       (ZSET, "    if (*score != old)\n        hf_store_score_put(",
        "    if (*score != old && !($raised-score-is-forgotten && flags & HF_ZADD_INCR))\n"
        "        hf_store_score_put("),
       case="schedules test_i2_a_raised_score_stays",
       jepsen="--workload zset --faults pause")
