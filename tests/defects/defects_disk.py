"""The disk that tenants share."""
from defects import defect

HOLDERS = "src/shard/quota/holders.c"

defect("disk-refuses-all-tenants", "R845", "a low disk refuses a tenant with one key",
       (HOLDERS, "bytes >= q->holders.max_bytes ?", "bytes >= q->holders.max_bytes || $disk-refuses-all-tenants ?"),
       case="cluster/tenant_disk test_the_largest_is_refused_first")

defect("admitted-bytes-are-forgotten", "R846", "a pipeline of a small tenant is admitted by its last measured size",
       (HOLDERS, "h->admitted_bytes += bytes;", "h->admitted_bytes += $admitted-bytes-are-forgotten ? 0 : bytes;"),
       case="cluster/tenant_disk test_a_small_tenant_cannot_take_the_room_of_the_others")

defect("full-tenant-cannot-commit", "R847", "a tenant beyond its margin cannot advance an offset",
       ("src/machine/topic/realm.c", "if (added_bytes <= 0)", "if (added_bytes <= 0 && !$full-tenant-cannot-commit)"),
       case="test_topic offsets_of_the_previous_level_count_and_can_advance")

defect("old-segment-is-refunded", "R848", "a segment of level 7 is refunded the charge for a file",
       ("src/machine/topic/trim.c", "if (g->is_charged)", "if (g->is_charged || $old-segment-is-refunded)"),
       case="test_topic a_segment_counts_with_its_file")
