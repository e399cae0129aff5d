"""The tier: objects that are named twice, trusted unread, or belong to another cluster."""
from defects import defect

UPLOAD = "src/shard/tier/upload.c"
TIER = "src/machine/topic/tier.c"

FOREIGN = "schedules test_the_objects_of_another_owner_stay_until_they_are_adopted"

defect("object-name-is-used-twice", "R85", "a new leader uploads a segment under the name that it has just abandoned",
       (UPLOAD, "g->segment.id, u->term,", "g->segment.id, $object-name-is-used-twice ? 0 : u->term,"),
       ("src/storage/records/table.c", "strcmp(found.object, object) != 0)",
        "($object-name-is-used-twice || strcmp(found.object, object) != 0))"),
       case="schedules test_the_objects_of_a_deposed_leader_are_not_its_successors")

defect("upload-is-not-read-back", "R86", "an upload counts as soon as the object store has accepted it",
       (UPLOAD, "err == 0 && first < up->n_blocks;", "err == 0 && first < up->n_blocks && !$upload-is-not-read-back;"),
       case="schedules test_an_upload_counts_only_after_it_was_read_back")

defect("file-goes-without-a-read", "R86",
       "a node deletes the file of a remote segment although it cannot read the tier",
       ("src/shard/tier/read.c", "? HF_SPARE_DELETE :", "|| $file-goes-without-a-read ? HF_SPARE_DELETE :"),
       case="schedules test_a_node_that_cannot_read_the_tier_keeps_its_files")

defect("foreign-objects-are-deleted", "R87", "a restored cluster deletes the objects of its predecessor",
       (TIER, "    return hf_tier_has_written(",
        "    return $foreign-objects-are-deleted || hf_tier_has_written("),
       case=FOREIGN)

defect("adoption-is-inherited", "R87", "a restored cluster inherits the adoption of its predecessor",
       (TIER, "state->has_adopted = false;", "state->has_adopted = state->has_adopted && $adoption-is-inherited;"),
       case=FOREIGN)
