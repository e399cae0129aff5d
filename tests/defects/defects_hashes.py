"""Hashes: their fields, and the trees that hold them."""
from defects import defect

ITEMS = "src/storage/store/items.c"
TREE = "src/storage/store/tree_change.c"
NODE = "src/storage/disk/tree_node.c"

MODEL = "test_store test_random_entries_match_sorted_arrays"

defect("due-field-is-dead-at-once", "R4", "a read takes a due field of a hash for dead without waiting for its tick",
       ("src/machine/command/lookup.c",
        "    return hf_store_item_get(cx->store, key, name, item) && !hf_read_is_due(cx, item->expires_at_ms);\n",
        "    if ($due-field-is-dead-at-once)\n"
        "        return hf_store_item_get(cx->store, key, name, item) &&\n"
        "               (item->expires_at_ms == 0 || item->expires_at_ms > cx->clock_ms);\n"
        "    return hf_store_item_get(cx->store, key, name, item) && !hf_read_is_due(cx, item->expires_at_ms);\n"),
       case="schedules test_r04_a_key_that_was_seen_dead_stays_dead")

defect("rename-forgets-due-fields", "", "nobody removes the fields that expire in a hash that was renamed",
       (ITEMS, "    store_subtract(s, cell->row);\n    store_erase(s, cell);\n    old = old ? cache_find(",
        "    if ($rename-forgets-due-fields && type_has_items(type)) {\n        struct item_sum sum;\n\n"
        "        sum_read(value.data, &sum);\n        sum.due = 0;\n        sum_write(value.data, &sum);\n    }\n"
        "    store_subtract(s, cell->row);\n    if ($renamed-tree-is-freed)\n        dropped_add(s, cell->row);\n"
        "    store_erase(s, cell);\n    old = old ? cache_find("),
       case=MODEL)

defect("renamed-tree-is-freed", "", "renaming a hash frees the nodes of its tree, which the new key still needs",
       case=MODEL)

defect("merged-node-keeps-its-sums", "I2", "a node that takes over its neighbour keeps the sums that it had",
       (TREE, "    sum_add(node_order(step_body(parent)), &children[0].sum, &children[1].sum);\n",
        "    if (!$merged-node-keeps-its-sums)\n"
        "        sum_add(node_order(step_body(parent)), &children[0].sum, &children[1].sum);\n"),
       case=MODEL)

defect("order-does-not-count", "R40", "the digest of a list is a sum, which its order does not change",
       (NODE, "static uint64_t power(uint64_t base, uint64_t n)\n",
        "static const uint64_t ones[2] = {1, 1};\n#define factors ($order-does-not-count ? ones : factors)\n\n"
        "static uint64_t power(uint64_t base, uint64_t n)\n"),
       case="schedules test_s11_the_digest_covers_the_order_of_a_list, "
            "test_store test_the_digest_of_a_list_depends_on_its_order")

defect("range-stays-in-the-sums", "R41", "a range of a list goes and its elements stay in the digest",
       (TREE, "    settle(s, p, &changed);\n    return s->err == 0 ? n_cut : 0;\n",
        "    if (!$range-stays-in-the-sums || p->n > 1)\n        settle(s, p, &changed);\n"
        "    return s->err == 0 ? n_cut : 0;\n"),
       case="schedules test_s12_a_range_leaves_the_digest_without_being_read, "
            "test_store test_random_entries_match_arrays_in_order")

defect("equal-scores-unchecked", "R42", "a sorted set with wrong ranks passes verification when scores are equal",
       ("src/storage/store/tree_check.c", "        if (a.last != b.first)\n",
        "        if (a.last != b.first || $equal-scores-unchecked)\n"),
       case="schedules test_s13_a_copy_with_scores_in_a_wrong_order_is_not_installed, "
            "test_store test_verify_finds_scores_in_a_wrong_order")

defect("numbers-of-nodes-run-out", "R43", "a node has only so many numbers for the parts of collections",
       (TREE, "    struct row *r = node_new((*next)++, 0);\n",
        "    struct row *r = node_new($numbers-of-nodes-run-out ? 1 + ((*next)++ & 1023) : (*next)++, 0);\n"),
       case="schedules test_s14_a_busy_queue_does_not_use_up_the_numbers, "
            "test_store test_random_entries_match_arrays_in_order")

defect("encoding-has-shape", "R56", "OBJECT ENCODING tells whether a collection lies in its key's row",
       (ITEMS, "    *out = (struct hf_items_info){sum.count, ",
        "    if ($encoding-has-shape && (row_value(root).ptr[SUM_BYTES] & 31u) != 0)\n"
        "        sum.longest = UINT32_MAX;\n    *out = (struct hf_items_info){sum.count, "),
       case="schedules test_s09_no_answer_tells_the_shape_of_a_tree")

defect("zeros-take-space", "R57", "the zeros before the offset of SETRANGE are kept like other bytes",
       ("src/storage/store/long.c", "    if (long_is_due(s, HF_TYPE_STRING, len)) {\n",
        "    if (long_is_due(s, HF_TYPE_STRING, len) && !$zeros-take-space) {\n"),
       ("src/storage/store/long.c", "    while (v.len != 0 && v.ptr[v.len - 1] == 0)\n",
        "    while (v.len != 0 && v.ptr[v.len - 1] == 0 && !$zeros-take-space)\n"),
       case="schedules test_s21_zeros_that_nobody_wrote_take_no_memory")
